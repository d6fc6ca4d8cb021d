//! Builds the records of the usage history.

use wmall_kv::StoreError;
use wmall_proto::capacity::CapacityReport;
use wmall_proto::insight::UsageRecord;
use wmall_proto::pool::Bucket;
use wmall_state::State;

/// Maximum number of buckets reported. Bounds the size of a record and the number of series per
/// metric.
const MAX_REPORTED_BUCKETS: usize = 256;

pub(crate) fn largest_buckets(state: &State) -> Result<Vec<Bucket>, StoreError> {
    let mut all = state.all_buckets()?;
    all.sort_by_key(|bucket| std::cmp::Reverse(bucket.all_bytes()));
    all.truncate(MAX_REPORTED_BUCKETS);
    Ok(all)
}

pub(super) fn build_usage_record(
    state: &State,
    report: &CapacityReport,
    at_ms: u64,
) -> Result<UsageRecord, StoreError> {
    let topology = state.topology();
    let (_, counters) = state.counters();
    let pools = topology.pools.iter().map(|(id, table)| {
        (
            table.pool.name.to_string(),
            counters.pools.get(id).map_or(0, |pool| pool.bytes),
        )
    });
    let buckets = largest_buckets(state)?
        .into_iter()
        .map(|bucket| (bucket.name.to_string(), bucket.all_bytes()));

    Ok(UsageRecord {
        at_ms,
        ratio_ppm: report.ratio_ppm,
        needed_bytes: report.needed_bytes,
        total_bytes: report.total_bytes,
        pools: pools.collect(),
        buckets: buckets.collect(),
    })
}
