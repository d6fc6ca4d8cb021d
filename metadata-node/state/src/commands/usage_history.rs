//! Stores the history of the cluster's space usage. The newest records are all kept, and older
//! records are thinned out to one per day.

use wmall_kv::StoreError;
use wmall_proto::insight::UsageRecord;
use wmall_proto::rpc::Response;

use crate::context::{CommandResult, Context};
use crate::txn::Txn;
use crate::{State, keys};

const RECENT_RECORDS_KEPT: usize = 48;
/// Number of daily records to keep: more than 13 months. Records are pruned by count rather than
/// age, so that a wrong clock cannot erase them.
const DAILY_RECORDS_KEPT: usize = 400;
const DAY_MS: u64 = 86_400_000;

impl Context<'_> {
    pub(crate) fn append_usage_record(&mut self, record: &UsageRecord) -> CommandResult {
        self.txn.put(keys::usage_record_key(record.at_ms), record);

        let all = self
            .txn
            .keys_with_prefix(keys::USAGE_HISTORY_PREFIX, usize::MAX)?;
        let older = &all[..all.len().saturating_sub(RECENT_RECORDS_KEPT)];
        let day = |key: &[u8]| {
            key.last_chunk()
                .map(|time| u64::from_be_bytes(*time) / DAY_MS)
        };
        let days = older.chunk_by(|one, next| day(one) == day(next));

        for (age, of_day) in days.rev().enumerate() {
            for key in of_day.iter().skip(usize::from(age < DAILY_RECORDS_KEPT)) {
                self.txn.remove(key.clone());
            }
        }
        Ok(Response::Done)
    }
}

impl State {
    /// Returns the history of usage, oldest first.
    /// Internal and unstable.
    #[doc(hidden)]
    pub fn usage_history(&self) -> Result<Vec<UsageRecord>, StoreError> {
        Txn::new(&*self.store).values_with_prefix(keys::USAGE_HISTORY_PREFIX)
    }
}
