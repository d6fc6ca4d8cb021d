//! Reads a page of an activity feed, and computes its running balances. A feed lists the
//! transactions that concern one account, or one asset's supply or rates.

use std::sync::Arc;
use std::time::Duration;

use wmall_chain_api::{
    ActivityEntry, ActivityFilter, ActivityView, Bytes, ChangeView, Direction, Feed, PlaceView,
};
use wmall_ledger::{AccountId, AssetId, Reader, StateError, encode};
use wmall_rbft::Sequence;

use super::feeds::{BalanceDeltas, SORT_AFTER_SCHEDULED_ACTIONS_BIT};
use super::store::{TransactionIndex, executed_transactions};
use crate::storage::reader::BlockReader;

/// Maximum number of entries that the filter examines for one page.
const MAX_ENTRIES_FILTERED_PER_PAGE: usize = 100_000;
/// Maximum number of entries that are summed to compute one page's balances.
const MAX_ENTRIES_SUMMED_PER_PAGE: usize = 1_000_000;
/// How long a request for a page of activity waits for the index to catch up with the ledger.
/// Running balances can be computed only once it has.
const INDEX_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

type FeedPage = Vec<(PlaceView, BalanceDeltas)>;

fn deltas_match_filter(filter: &ActivityFilter, deltas: &BalanceDeltas) -> bool {
    let fits = |(asset, units): (&AssetId, &i128)| {
        filter.asset.is_none_or(|wanted| wanted == asset.0)
            && filter
                .direction
                .is_none_or(|wanted| (wanted == Direction::In) == (*units > 0))
    };
    filter.asset.is_none() && filter.direction.is_none() || deltas.iter().any(fits)
}

fn position_after_block(height: u64) -> PlaceView {
    PlaceView {
        height: height + 1,
        index: 0,
    }
}

fn state_error(error: impl ToString) -> StateError {
    StateError(error.to_string())
}

impl TransactionIndex {
    /// Returns at most `max` feed entries that match `filter`, newest first, ignoring blocks above
    /// `stable`. Also returns the cursor to pass as `filter.before` for the next page.
    fn select_feed_page(
        &self,
        feed: Feed,
        filter: ActivityFilter,
        stable: u64,
        max: usize,
    ) -> Result<(FeedPage, Option<PlaceView>), StateError> {
        let newest = position_after_block(stable);
        let mut page = FeedPage::new();
        let mut last = filter.before.map_or(newest, |before| before.min(newest));

        for (examined, entry) in self.feed_entries_before(feed, last).enumerate() {
            let (rank, deltas) = entry?;
            if rank.height < filter.from_height {
                break;
            }
            if page.len() == max || examined == MAX_ENTRIES_FILTERED_PER_PAGE {
                return Ok((page, Some(last)));
            }

            last = rank;
            if deltas_match_filter(&filter, &deltas) {
                page.push((rank, deltas));
            }
        }
        Ok((page, None))
    }

    /// Returns the balance changes of each entry in `page`, with the balances that resulted. These
    /// are computed backwards from `balances`, the balances after block `head`.
    fn compute_running_balances(
        &self,
        feed: Feed,
        page: &FeedPage,
        (head, mut balances): (u64, BalanceDeltas),
    ) -> Result<Vec<Vec<ChangeView>>, StateError> {
        let mut newer = self
            .feed_entries_before(feed, position_after_block(head))
            .take(if self.next_block() > head {
                MAX_ENTRIES_SUMMED_PER_PAGE
            } else {
                0
            });

        let mut all = Vec::new();
        for (rank, deltas) in page {
            // Walk back from the head, undoing each entry's changes, until this entry is reached.
            let mut after = BalanceDeltas::new();
            for entry in newer.by_ref() {
                let (found, undone) = entry?;
                if found == *rank {
                    after.clone_from(&balances);
                }
                for (asset, units) in undone {
                    balances
                        .entry(asset)
                        .and_modify(|balance| *balance -= units);
                }
                if found <= *rank {
                    break;
                }
            }

            let change = |(asset, units): (&AssetId, &i128)| {
                ChangeView::new(
                    asset.0,
                    *units,
                    after
                        .get(asset)
                        .and_then(|balance| (*balance).try_into().ok()),
                )
            };
            all.push(deltas.iter().map(change).collect());
        }
        Ok(all)
    }

    /// Returns up to `max` final entries of a feed, newest first.
    pub(crate) async fn read_activity_page(
        self: Arc<Self>,
        reader: &BlockReader,
        feed: Feed,
        filter: ActivityFilter,
        max: usize,
    ) -> Result<ActivityView, StateError> {
        let ledger = reader.ledger.clone();
        let index = self.clone();
        let mut indexed = self.subscribe_to_indexed_range();
        let stable = ledger.heights().stable;
        drop(
            tokio::time::timeout(
                INDEX_CATCH_UP_TIMEOUT,
                indexed.wait_for(|(_, next)| *next > stable),
            )
            .await,
        );

        let select = move || {
            let (page, next) = index.select_feed_page(feed, filter, stable, max)?;
            let state = ledger.state();
            let mut balances = BalanceDeltas::new();
            for asset in page.iter().flat_map(|(_, deltas)| deltas.keys()) {
                let units = match feed {
                    Feed::Account(id) => Reader(&*state)
                        .holding(&AccountId(id.0), *asset)?
                        .map(|held| held.balance),
                    _ => Reader(&*state).asset(*asset)?.map(|asset| asset.supply),
                };
                balances.insert(*asset, units.unwrap_or(0).into());
            }
            Ok::<_, StateError>((page, next, (state.head().sequence.0, balances)))
        };
        let (page, next, current) = reader
            .workers
            .users
            .run(select)
            .await
            .map_err(state_error)??;

        drop(
            tokio::time::timeout(
                INDEX_CATCH_UP_TIMEOUT,
                indexed.wait_for(|(_, next)| *next > current.0),
            )
            .await,
        );
        let ranks = Vec::from_iter(page.iter().map(|(rank, _)| *rank));
        let first_indexed = self.first_block();
        let changes = reader
            .workers
            .users
            .run(move || self.compute_running_balances(feed, &page, current));
        let mut changes = changes.await.map_err(state_error)??.into_iter();

        let mut entries = Vec::new();
        for ranks in ranks.chunk_by(|one, other| one.height == other.height) {
            let height = ranks.first().map_or(0, |rank| rank.height);
            let missing =
                || StateError(format!("block {height} is not available on this validator"));
            let block = reader
                .read_block(Sequence(height))
                .await?
                .ok_or_else(missing)?;
            let all = executed_transactions(&block)?;

            for at in ranks
                .iter()
                .map(|rank| (rank.index & !SORT_AFTER_SCHEDULED_ACTIONS_BIT) as usize)
            {
                entries.push(ActivityEntry {
                    height,
                    time_ms: block.header.time.0,
                    transaction: all.get(at).map(|transaction| Bytes(encode(transaction))),
                    receipt: Bytes(encode(block.receipts.get(at).ok_or_else(missing)?)),
                    changes: changes.next().unwrap_or_default(),
                });
            }
        }

        Ok(ActivityView {
            entries,
            next,
            first_indexed,
        })
    }
}
