//! Tells the merchant's system when its points are redeemed, sold or bought.
//!
//! One task queues a notice for each change in the supply of points, and then saves the next block
//! height. A second task posts the queued notices. A crash at any point can repeat a notice, under
//! the same `id`, but cannot lose a notice.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use aws_lc_rs::hmac;
use serde::{Deserialize, Serialize};
use serde_json::json;
use wmall_chain_api::{
    ActivityEntry, ActivityFilter, ChainApiClient, Feed, PlaceView, Subject, normalise_id,
    show_amount,
};
use wmall_chain_runtime::points::{self, Change, MemberId, Program};
use wmall_chain_runtime::queries;
use wmall_chain_runtime::{bills, exchange, reserve};
use wmall_ledger::{AccountId, LedgerEvent, Receipt, Transaction, Unsigned, decode};
use wmall_runtime::folder::write_durably;

use crate::http::{is_loopback, root_cause};
use crate::queue::{self, PushOutcome, Queue, QueueItem};
use crate::till::Till;

/// The file that holds the height of the next block to read.
const CURSOR_FILE: &str = "height";
/// Maximum number of blocks that are read before their notices are stored.
const MAX_BLOCKS_PER_POLL: u64 = 500;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const POST_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) type BoxError = Box<dyn std::error::Error + Send + Sync>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum NoticeKind {
    Redeemed,
    Sold,
    Bought,
    Burnt,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Notice {
    id: String,
    kind: NoticeKind,
    points: String,
    account: Option<String>,
    member_id: Option<MemberId>,
    reference: String,
    transaction: String,
    time_ms: u64,
    proven: bool,
}

impl QueueItem for Notice {
    fn key(&self) -> String {
        self.id.clone()
    }
}

/// Returns a notice for each redemption, sale, purchase or burn of the merchant's points in a
/// transaction receipt. `unsigned` is `None` if the merchant may not see the whole transaction, as
/// when its points were spent at another merchant.
fn notices_from_receipt(
    program: &Program,
    unsigned: Option<&Unsigned>,
    receipt: &Receipt,
    time_ms: u64,
) -> Vec<Notice> {
    let body = unsigned.map(|unsigned| &unsigned.body);
    let reference = body.map(|body| {
        wmall_chain_runtime::description(body, None)
            .text("reference")
            .into()
    });

    let notice = |index: usize, kind, units, account: Option<AccountId>| Notice {
        id: format!("{}-{index}", receipt.id),
        kind,
        points: show_amount(units, program.decimals),
        account: account.map(|account| account.address()),
        member_id: None,
        reference: reference.clone().unwrap_or_default(),
        transaction: receipt.id.to_string(),
        time_ms,
        proven: unsigned.is_some(),
    };

    let kind = match (
        body.and_then(points::Act::of),
        body.and_then(bills::Act::of),
    ) {
        (Some(points::Act::Record { merchant, entries }), _) if merchant == program.merchant => {
            let redemption = |(index, (entry, event)): (usize, (points::Entry, _))| match (
                entry.change,
                event,
            ) {
                (Change::Redeem { member, units }, points::Event::Recorded { .. }) => {
                    Some(Notice {
                        member_id: Some(member),
                        reference: entry.reference,
                        ..notice(index, NoticeKind::Redeemed, units, None)
                    })
                }
                _ => None,
            };
            return entries
                .into_iter()
                .zip(points::Event::of(receipt))
                .enumerate()
                .filter_map(redemption)
                .collect();
        }
        (Some(points::Act::Redeem { .. }), _) => NoticeKind::Redeemed,
        (Some(_), _) => return Vec::new(),
        (_, Some(bills::Act::Pay { bill, .. })) if bill.in_points => NoticeKind::Redeemed,
        _ if unsigned.is_some()
            && !receipt
                .ledger_events()
                .any(|event| matches!(event, LedgerEvent::Transfer { .. })) =>
        {
            NoticeKind::Burnt
        }
        _ => NoticeKind::Sold,
    };

    let is_trade = exchange::Event::of(receipt).next().is_some();
    let basket = reserve::basket_account();
    let moves = receipt.ledger_events().filter_map(|event| match event {
        LedgerEvent::Transfer {
            asset,
            from,
            to,
            units,
        } if asset == program.asset && to == basket => Some((NoticeKind::Sold, units, from)),
        LedgerEvent::Transfer {
            asset,
            from,
            to,
            units,
        } if asset == program.asset && from == basket => Some((NoticeKind::Bought, units, to)),
        // These points were already reported as sold when they were transferred to the reserve's
        // basket account.
        LedgerEvent::Burn { from, .. } if from == basket => None,
        LedgerEvent::Burn { asset, from, units } if asset == program.asset => {
            Some((kind, units, from))
        }
        LedgerEvent::Issue { asset, to, units } if asset == program.asset && is_trade => {
            Some((NoticeKind::Bought, units, to))
        }
        _ => None,
    });

    moves
        .enumerate()
        .map(|(index, (kind, units, account))| notice(index, kind, units, Some(account)))
        .collect()
}

/// Returns the notices of an activity entry. If the merchant may see the whole transaction, they
/// are built from its proof.
async fn notices_from_activity_entry(
    till: &Till,
    entry: &ActivityEntry,
) -> Result<Vec<Notice>, BoxError> {
    let receipt: Receipt = decode(&entry.receipt.0)?;
    let reported = entry
        .transaction
        .as_ref()
        .map(|bytes| decode::<Transaction>(&bytes.0))
        .transpose()?;
    let mut all = notices_from_receipt(
        &till.program,
        reported.as_ref().map(|found| &found.unsigned),
        &receipt,
        entry.time_ms,
    );

    if reported.is_some() && !all.is_empty() {
        let (proof, transaction) = till
            .chain
            .receipt_in_block(receipt.id.into(), entry.height)
            .await?;
        let unsigned = transaction
            .ok_or("the validator has not returned the transaction")?
            .unsigned;
        all = notices_from_receipt(
            &till.program,
            Some(&unsigned),
            &proof.receipt,
            proof.header.time.0,
        );
    }

    for notice in &mut all {
        if let Some(address) = &notice.account {
            let account = address.parse()?;
            let query = queries::LinkedMember {
                merchant: till.program.merchant,
                account,
            };
            notice.member_id = till.chain.run_query(query).await?;
        }
    }
    Ok(all)
}

/// Collects notices from the chain, and posts them to the merchant's URL.
pub(crate) struct Notifier {
    directory: PathBuf,
    url: reqwest::Url,
    client: reqwest::Client,
    key: hmac::Key,
    /// A file with one member number per line, for translating member ids back into numbers.
    members_file: Option<PathBuf>,
    pub(crate) queue: Arc<Mutex<Queue<Notice>>>,
}

impl Notifier {
    /// Opens the queue of notices in `directory`. On its first start, the notifier begins with the
    /// next block.
    pub(crate) async fn open(
        till: &Till,
        directory: &Path,
        url: &str,
        secret: &[u8],
        members_file: Option<PathBuf>,
    ) -> Result<Self, BoxError> {
        let url: reqwest::Url = url.parse()?;
        let mut client = reqwest::Client::builder()
            .timeout(POST_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none());
        match url.scheme() {
            "http" if is_loopback(&url) => client = client.no_proxy().tls_certs_only([]),
            "https" => {}
            _ => {
                return Err(
                    "notices contain member numbers, so the URL needs https, or http on loopback"
                        .into(),
                );
            }
        }

        let queue = Arc::new(Mutex::new(Queue::open(directory, &till.program.merchant)?));
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret);
        let this = Self {
            directory: directory.into(),
            url,
            client: client.build()?,
            key,
            members_file,
            queue,
        };

        // Fail at startup if the file of member numbers is unreadable.
        this.member_numbers_by_id(till).await?;
        if !directory.join(CURSOR_FILE).exists() {
            this.save_cursor(till.chain.block(None).await?.height + 1)?;
        }
        Ok(this)
    }

    fn save_cursor(&self, height: u64) -> io::Result<()> {
        write_durably(
            &self.directory,
            CURSOR_FILE,
            format!("{height}\n").as_bytes(),
            0o600,
        )
    }

    /// Queues the notices of the next final blocks. Waits a while if there are none.
    pub(crate) async fn queue_new_notices(&self, till: &Till) -> Result<(), BoxError> {
        let cursor = self.directory.join(CURSOR_FILE);
        let from_height: u64 = std::fs::read_to_string(&cursor)?
            .trim()
            .parse()
            .map_err(|_| format!("{} has no height", cursor.display()))?;
        if till.chain.block(None).await?.height < from_height {
            tokio::time::sleep(POLL_INTERVAL).await;
            return Ok(());
        }

        let rpc = till.chain.any_indexed(from_height).await?;
        let status = rpc.status().await?;
        let last = status
            .final_height
            .min(from_height.saturating_add(MAX_BLOCKS_PER_POLL));
        if let Some(first) = status
            .first_indexed
            .filter(|first| *first > from_height.max(1))
        {
            return Err(format!("no validator indexes block {from_height}; raise `rpc.index_blocks`, or write {first} into {} to skip the gap", cursor.display()).into());
        }

        // Check that the validator has indexed all blocks up to `last`, or notices could be missed.
        // This needs a `history` call, because `activity` does not report the index's progress.
        let end = PlaceView {
            height: last,
            index: u32::MAX,
        };
        if last >= from_height
            && rpc
                .history(Subject::Account(till.program.merchant.into()), end, 1)
                .await?
                .next
                > end
        {
            let mut before = Some(PlaceView {
                height: last + 1,
                index: 0,
            });
            let mut found = Vec::new();
            while before.is_some() {
                let filter = ActivityFilter {
                    before,
                    from_height,
                    ..ActivityFilter::default()
                };
                let page = rpc
                    .activity(Feed::Supply(till.program.asset.0), filter, 100)
                    .await?;
                for entry in &page.entries {
                    found.push(notices_from_activity_entry(till, entry).await?);
                }
                before = page.next.filter(|next| Some(*next) < before);
            }

            for notice in found.into_iter().rev().flatten() {
                if queue::with_lock(&self.queue, move |queue| queue.push(&notice)).await?
                    == PushOutcome::Full
                {
                    return Err("the queue of notices is full".into());
                }
            }
            self.save_cursor(last + 1)?;
        }

        if last == status.final_height {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Reads the file of member numbers, and returns a map from each hashed member id to its member
    /// number.
    async fn member_numbers_by_id(
        &self,
        till: &Till,
    ) -> Result<BTreeMap<[u8; 16], String>, BoxError> {
        let Some(path) = self.members_file.clone() else {
            return Ok(BTreeMap::new());
        };
        let secret = till.secret.clone();
        let read = move || {
            let text = wmall_runtime::text::read(&path)
                .map_err(|why| format!("{}: {why}", path.display()))?;
            Ok(text
                .lines()
                .map(normalise_id)
                .flat_map(|number| {
                    [number, &wmall_chain_api::canonical_member(number)]
                        .map(|spelling| (secret.exact_member(spelling).0, number.into()))
                })
                .collect())
        };
        tokio::task::spawn_blocking(read).await?
    }

    /// Posts the oldest notices. Waits a while if there are none.
    pub(crate) async fn post_queued_notices(&self, till: &Till) -> Result<(), BoxError> {
        let waiting = queue::with_lock(&self.queue, |queue| queue.peek_items(0, 256)).await?;
        if waiting.is_empty() {
            tokio::time::sleep(POLL_INTERVAL / 4).await;
            return Ok(());
        }

        let numbers = self.member_numbers_by_id(till).await?;
        for notice in waiting {
            let mut body = json!(notice);
            body["member"] = json!(notice.member_id.and_then(|id| numbers.get(&id.0)));
            let body = body.to_string();
            let tag =
                data_encoding::HEXLOWER.encode(hmac::sign(&self.key, body.as_bytes()).as_ref());

            let request = self
                .client
                .post(self.url.clone())
                .header("content-type", "application/json");
            let sent = request
                .header("x-wmall-signature", format!("sha256={tag}"))
                .body(body)
                .send()
                .await;

            match sent.map_err(root_cause)?.status().as_u16() {
                200..=299 => queue::with_lock(&self.queue, |queue| queue.remove(0)).await?,
                422 => {
                    queue::with_lock(&self.queue, |queue| {
                        queue.reject(0, "the receiver responded with 422")
                    })
                    .await?
                }
                status => return Err(format!("the receiver responded with {status}").into()),
            }
        }
        Ok(())
    }
}
