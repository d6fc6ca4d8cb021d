//! Stores the history of the cluster's load, so that charts keep their past when the leader changes.

use wmall_kv::StoreError;
use wmall_proto::insight::LoadSeries;
use wmall_proto::rpc::Response;

use crate::context::{CommandResult, Context};
use crate::txn::Txn;
use crate::{State, keys};

/// Returns the number of records to keep: a day of minutes, or 31 days of hours. Records are pruned by count
/// rather than age, so that a wrong clock cannot erase them.
fn records_kept(series: LoadSeries) -> usize {
    match series {
        LoadSeries::Minutes => 24 * 60,
        LoadSeries::Hours => 31 * 24,
    }
}

impl Context<'_> {
    pub(crate) fn append_load_record(
        &mut self,
        series: LoadSeries,
        at_ms: u64,
        json: &String,
    ) -> CommandResult {
        self.txn.put(keys::load_record_key(series, at_ms), json);

        let all = self
            .txn
            .keys_with_prefix(&keys::load_series_prefix(series), usize::MAX)?;
        let surplus = all.len().saturating_sub(records_kept(series));
        for key in all.into_iter().take(surplus) {
            self.txn.remove(key);
        }
        Ok(Response::Done)
    }
}

impl State {
    /// Returns the records of a series as JSON, oldest first. Internal and unstable.
    #[doc(hidden)]
    pub fn load_records(&self, series: LoadSeries) -> Result<Vec<String>, StoreError> {
        Txn::new(&*self.store).values_with_prefix(&keys::load_series_prefix(series))
    }
}
