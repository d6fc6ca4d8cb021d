//! Streams final blocks and history entries to subscribers, without gaps.

use std::time::Duration;

use jsonrpsee::core::SubscriptionResult;
use jsonrpsee::{PendingSubscriptionSink, SubscriptionMessage, SubscriptionSink};
use serde::Serialize;
use wmall_chain_api::{EntryView, PlaceView, Subject};

use super::unread::UnreadResponses;
use super::{Api, MAX_ITEMS_PER_CALL, state_unavailable_error};

/// A subscription ends if its client does not accept a message within this time.
const SUBSCRIBER_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval between attempts to send a notification while the client's memory budget for unread
/// responses is exhausted.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The JSON-RPC envelope of a notification, without the method, the subscription id and the result.
const EMPTY_NOTIFICATION_JSON: &str =
    r#"{"jsonrpc":"2.0","method":"","params":{"subscription":,"result":}}"#;

fn slow_subscriber_message(height: u64) -> String {
    format!("the subscriber reads too slowly; resume from block {height}")
}

impl Api {
    /// Sends one notification to a subscriber. If the subscriber does not accept it in time, fails
    /// with an error that names `height` as the block from which to resume.
    async fn notify_subscriber(
        &self,
        sink: &SubscriptionSink,
        item: &(impl Serialize + Sync),
        height: u64,
    ) -> SubscriptionResult {
        let result = serde_json::value::to_raw_value(item)?;
        let id = serde_json::to_string(&sink.subscription_id())?;
        let length = EMPTY_NOTIFICATION_JSON.len()
            + sink.method_name().len()
            + id.len()
            + result.get().len();

        let sent = async {
            while self
                .unread
                .as_ref()
                .is_some_and(|unread| !unread.try_charge_to_budget(length))
            {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            sink.send(SubscriptionMessage::from(result)).await.ok()
        };
        Ok(tokio::time::timeout(SUBSCRIBER_TIMEOUT, sent)
            .await
            .ok()
            .flatten()
            .ok_or_else(|| slow_subscriber_message(height))?)
    }

    pub(super) async fn stream_history(
        &self,
        pending: PendingSubscriptionSink,
        of: Subject,
        from: PlaceView,
        redact: impl Fn(EntryView) -> EntryView + Send + Sync,
    ) -> SubscriptionResult {
        let index = match self.require_transaction_index() {
            Ok(index) => index,
            Err(error) => {
                pending.reject(error).await;
                return Ok(());
            }
        };

        let sink = pending.accept().await?;
        let mut heights = self.node.ledger.subscribe_to_heights();
        let mut indexed = index.subscribe_to_indexed_range();
        let mut next = from;

        loop {
            // Mark the heights and the indexed range as seen before reading. If either changes
            // during the read, the next wait for a change returns immediately.
            heights.mark_unchanged();
            indexed.mark_unchanged();
            loop {
                self.check_not_forked_or_diverged()
                    .map_err(state_unavailable_error)?;
                let building = match &self.unread {
                    Some(unread) => Some(unread.acquire_large_response_permits().await),
                    None => None,
                };
                let page = index.clone().read_history_page(
                    &self.node.reader,
                    of.clone(),
                    next,
                    MAX_ITEMS_PER_CALL,
                );
                let page = self.subscribers.run_within_quota(page).await?;
                drop(building);

                // Charge the page to the client's memory budget until its last entry is sent. Each
                // entry holds its transaction both encoded and decoded, hence the factor of two.
                let bytes = page
                    .entries
                    .iter()
                    .map(|entry| 2 * entry.transaction.0.len())
                    .sum();
                let reserve = |unread: &UnreadResponses| {
                    unread
                        .reserve_bytes(bytes)
                        .ok_or_else(|| slow_subscriber_message(next.height))
                };
                let _held = self
                    .unread
                    .as_deref()
                    .filter(|_| bytes > 0)
                    .map(reserve)
                    .transpose()?;

                let is_last = page.entries.len() < MAX_ITEMS_PER_CALL;
                for entry in page.entries.into_iter().map(&redact) {
                    self.notify_subscriber(&sink, &entry, entry.place.height)
                        .await?;
                }

                next = page.next;
                if is_last {
                    break;
                }
            }

            tokio::select! {
                changed = heights.changed() => changed?,
                changed = indexed.changed() => changed?,
                () = sink.closed() => return Ok(()),
            }
        }
    }

    pub(super) async fn stream_blocks(
        &self,
        pending: PendingSubscriptionSink,
        from: u64,
    ) -> SubscriptionResult {
        let sink = pending.accept().await?;
        let mut heights = self.node.ledger.subscribe_to_heights();
        let mut next = from.max(1);

        loop {
            let stable = heights.borrow_and_update().stable;
            while next <= stable {
                let Some(block) = self
                    .subscribers
                    .run_within_quota(self.block_at(next))
                    .await?
                else {
                    break;
                };
                self.notify_subscriber(&sink, &block, next).await?;
                next += 1;
            }

            tokio::select! {
                changed = heights.changed() => changed?,
                () = sink.closed() => return Ok(()),
            }
        }
    }
}
