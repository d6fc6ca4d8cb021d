//! Records sales on the ledger. A sale that the ledger rejects does not keep the others from being recorded.

use std::sync::Arc;
use std::time::Duration;

use wmall_chain_api::{KeyFile, MemberIds, MemberSecret};
use wmall_chain_runtime::points::{ENTRY_CONFLICT, Entry, MAX_ENTRIES, Program};
use wmall_chain_runtime::{Code, explain};
use wmall_client::{ChainClient, ChainError, RecordError, Recording};

use crate::planner::SalePlanner;
use crate::sale::Sale;

pub(crate) const DAILY_LIMIT_CODE: u16 = 804;
const UNKNOWN_SALE_CODE: u16 = 903;
pub(crate) const REFUND_EXCEEDS_SALE_CODE: u16 = 904;
/// The ledger's rejection codes that are caused by one entry of a batch. Any other code means a
/// problem with the signing key or the merchant, and so affects every entry.
const PER_ENTRY_REJECTION_CODES: [u16; 6] = [
    ENTRY_CONFLICT,
    UNKNOWN_SALE_CODE,
    REFUND_EXCEEDS_SALE_CODE,
    DAILY_LIMIT_CODE,
    Code::OutOfBounds as u16,
    Code::Overflow as u16,
];
/// Attempts per batch while the chain is unreachable or slow.
const MAX_BATCH_ATTEMPTS: u32 = 3;
pub(crate) const REFUND_SKIPPED_MESSAGE: &str = "the refund is skipped, because its sale was recorded with a refunded total; if that total lacks it, import the sale again with the new total";

/// The connection and the keys that record a merchant's sales.
pub struct Till {
    /// The connection to the ledger.
    pub chain: Arc<ChainClient>,
    /// The key of the merchant, or of its till staff.
    pub key: KeyFile,
    /// The merchant's points.
    pub program: Program,
    /// The secret that hashes member numbers into the ids on the ledger. `program` holds its
    /// fingerprint.
    pub secret: MemberSecret,
}

/// The outcome of a batch.
#[derive(Default)]
pub(crate) struct BatchOutcome {
    pub(crate) entries: Recording,
    /// The index of each rejected sale, with its result code.
    pub(crate) rejected: Vec<(usize, u16)>,
    /// The indexes of the refunds that were skipped because their sale is already recorded with a
    /// refunded total, which may include them. See [`REFUND_SKIPPED_MESSAGE`].
    pub(crate) skipped: Vec<usize>,
    /// The indexes of the refunds that cannot be attributed to anyone: they name no member, and no
    /// points are recorded for the refunded sale.
    pub(crate) unmatched: Vec<usize>,
}

/// Whether the sale `next` can be added to `batch`. The batch must have room. A refund must also
/// not share a batch with another entry for the same sale, because it is computed from the ledger's
/// state before the batch.
pub(crate) fn fits_in_batch<M>(batch: &[Sale<M>], next: &Sale<M>) -> bool {
    // A sale with a refund can take two entries.
    let entries = batch.len()
        + batch
            .iter()
            .chain([next])
            .filter(|sale| sale.refund.is_some())
            .count();
    entries < MAX_ENTRIES
        && (next.refund.is_none()
            || batch
                .iter()
                .all(|sale| sale.sale_reference() != next.sale_reference()))
}

pub(crate) fn rejection_reason(reference: &str, code: u16) -> String {
    match code {
        ENTRY_CONFLICT => {
            format!(
                "the reference {reference:?} was recorded before with another member or other points"
            )
        }
        UNKNOWN_SALE_CODE => {
            format!("the refund {reference:?} names a sale that has not been recorded")
        }
        _ => format!("{reference:?}: {}", explain(code)),
    }
}

/// Runs `step` up to `MAX_BATCH_ATTEMPTS` times, retrying while the chain is unreachable or slow.
pub(crate) async fn with_retries<T, F: Future<Output = Result<T, RecordError>>>(
    step: impl Fn() -> F,
) -> Result<T, RecordError> {
    use ChainError::{NotProven, Refused, Timeout, Unreachable};
    for _ in 1..MAX_BATCH_ATTEMPTS {
        match step().await {
            Err(RecordError::Chain(
                NotProven(_) | Refused(_) | Timeout { .. } | Unreachable(_),
            )) => {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            result => return result,
        }
    }

    step().await
}

impl Till {
    /// Replaces a sale's member number with the hashed id that the ledger stores.
    pub(crate) fn hash_member(
        &self,
        Sale {
            reference,
            member,
            points,
            refund,
        }: Sale<String>,
    ) -> Sale<MemberIds> {
        Sale {
            reference,
            member: member.map(|number| self.secret.member_ids(&number)),
            points,
            refund,
        }
    }

    /// Records one batch of sales, which must have been assembled with [`fits_in_batch`].
    pub(crate) async fn record_sales(
        &self,
        sales: &[Sale<MemberIds>],
    ) -> Result<BatchOutcome, RecordError> {
        let planner = SalePlanner::new(&self.chain, self.program);
        let plans = planner.plan_batch(sales).await?;
        let skipped = (0..plans.len())
            .filter(|index| plans[*index].is_none())
            .collect();
        let is_unmatched = |at: &usize| {
            sales[*at].member.is_none() && plans[*at].as_ref().is_some_and(Vec::is_empty)
        };
        let unmatched = (0..plans.len()).filter(is_unmatched).collect();

        let plans = Vec::from_iter(plans.into_iter().map(Option::unwrap_or_default));
        let mut batch = BatchOutcome {
            skipped,
            unmatched,
            ..self
                .record_entry_groups(plans.iter().cloned().enumerate().collect())
                .await?
        };

        let mut replanned = Vec::new();
        for (index, code) in std::mem::take(&mut batch.rejected) {
            if code == ENTRY_CONFLICT
                && let Some(entries) = planner
                    .resolve_conflict(&sales[index], &plans[index])
                    .await?
            {
                replanned.push((index, entries));
            } else {
                batch.rejected.push((index, code));
            }
        }

        let second = self.record_entry_groups(replanned).await?;
        add_entry_counts(&mut batch.entries, second.entries);
        batch.rejected.extend(second.rejected);
        batch.rejected.sort_unstable();
        Ok(batch)
    }

    /// Records each numbered group of entries atomically. A rejected batch is bisected to find the
    /// groups that caused the rejection.
    pub(crate) async fn record_entry_groups(
        &self,
        mut groups: Vec<(usize, Vec<Entry>)>,
    ) -> Result<BatchOutcome, RecordError> {
        groups.retain(|(_, entries)| !entries.is_empty());
        let mut batch = BatchOutcome::default();
        let mut parts = Vec::from_iter((!groups.is_empty()).then_some(&groups[..]));

        while let Some(part) = parts.pop() {
            let entries = Vec::from_iter(part.iter().flat_map(|(_, entries)| entries).cloned());
            let code = match self
                .chain
                .record_entries(&self.key, self.program.merchant, &entries)
                .await
            {
                Ok(done) => {
                    add_entry_counts(&mut batch.entries, done);
                    continue;
                }
                Err(RecordError::Conflict(_)) => ENTRY_CONFLICT,
                Err(RecordError::Rejected { code, .. })
                    if PER_ENTRY_REJECTION_CODES.contains(&code) =>
                {
                    code
                }
                Err(error) => return Err(error),
            };

            match part.split_at(part.len() / 2) {
                ([], [(index, _)]) => batch.rejected.push((*index, code)),
                (first, second) => parts.extend([second, first]),
            }
        }

        Ok(batch)
    }
}

pub(crate) fn add_entry_counts(sum: &mut Recording, more: Recording) {
    sum.recorded += more.recorded;
    sum.repeated += more.repeated;
}
