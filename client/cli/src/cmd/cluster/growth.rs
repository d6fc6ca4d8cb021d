//! Measures how fast a chain's archive grows, from the sizes of its segments and the timestamps of their
//! blocks.

use schemars::JsonSchema;
use serde::Serialize;
use wmall_archive::{ArchiveName, Kind, long_bucket};
use wmall_client_store::Client;
use wmall_proto::capacity::{CapacityLevel, CapacityReport};
use wmall_proto::status::ClusterStatus;
use wmall_rbft::Sequence;

use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::output::{format_bytes, format_capacity_ratio, format_forecast_date, format_table};

/// Number of most recent archive segments from which the chain's growth rate is measured.
const SEGMENTS_PER_GROWTH_MEASUREMENT: u64 = 100;
const PAGE_SIZE: u32 = 1000;
/// Milliseconds per day.
const DAY_MS: u128 = 86_400_000;
/// Forecast horizon in days. Later dates are not reported.
const FORECAST_HORIZON_DAYS: u128 = 100 * 365;

/// Growth rate of a chain's archive.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct ChainGrowth {
    /// Number of blocks measured: all blocks in the most recent segments.
    blocks: u64,
    /// Average size of a measured block, in bytes.
    bytes_per_block: u64,
    /// Bytes of blocks produced per day, at the measured rate.
    bytes_per_day: u64,
    /// Disk space used per day, in bytes, including the redundancy of the archive's pool.
    stored_per_day: u64,
    /// When the cluster will be 70%, 85% and 100% full (its completeness ratio), if the chain's
    /// archive is the only data that grows.
    alone: Vec<ChainCrossing>,
}

/// Forecast of when the cluster's fullness (its completeness ratio) will reach a threshold, if the
/// chain's archive is the only data that grows.
#[derive(Debug, PartialEq, Eq, Serialize, JsonSchema)]
struct ChainCrossing {
    /// The threshold for how full the cluster is, in millionths.
    ratio_ppm: u64,
    /// Whether the threshold has already been reached.
    reached: bool,
    /// When the threshold will be reached, in milliseconds since the Unix epoch; null if it is already
    /// reached or more than 100 years away.
    at_ms: Option<u64>,
}

impl ChainCrossing {
    /// Estimates when the cluster will be `ratio_ppm` millionths full, if it grows by `per_day`
    /// bytes a day. Assumes that its fullness is proportional to the bytes that its data needs.
    fn extrapolate(ratio_ppm: u64, capacity: &CapacityReport, per_day: u64, now_ms: u64) -> Self {
        // If too few nodes are in service for a pool's redundancy, the completeness ratio does not
        // measure disk space. Use the actual fill level of the disks instead.
        let present_ppm = if capacity.lacks_nodes() {
            capacity.held_ppm
        } else {
            capacity.ratio_ppm
        };
        let needed = u128::from(capacity.needed_bytes);
        let present = u128::from(present_ppm.max(1));

        let left = (needed * u128::from(ratio_ppm) / present).saturating_sub(needed);
        let ms = (left * DAY_MS).checked_div(u128::from(per_day));
        let reached = present_ppm >= ratio_ppm;
        let within_horizon = ms.filter(|ms| !reached && *ms < FORECAST_HORIZON_DAYS * DAY_MS);
        Self {
            ratio_ppm,
            reached,
            at_ms: within_horizon.map(|ms| now_ms + ms as u64),
        }
    }
}

impl ChainGrowth {
    /// Measures the growth of the configured chain. Returns `None` if no chain is configured, or if the chain
    /// has no archive or no sealed segments yet.
    pub(crate) async fn measure(
        context: &Context,
        store: &Client,
        status: &ClusterStatus,
    ) -> Result<Option<Self>, Failure> {
        let Some(chain) = context.validators()? else {
            return Ok(None);
        };
        let Some(rule) = chain.genesis.archive else {
            return Ok(None);
        };

        let name = long_bucket(&chain.genesis.id()).map_err(Failure::usage)?;
        let height = chain.block(None).await?.height;
        let from = Sequence(
            height.saturating_sub(SEGMENTS_PER_GROWTH_MEASUREMENT.saturating_mul(rule.blocks)),
        );
        let after = ArchiveName::before(Kind::Segment, from).map_err(Failure::usage)?;
        let prefix = Kind::Segment.prefix().to_string();
        let (entries, _) = store
            .list(name.clone(), prefix, Some(after), PAGE_SIZE)
            .await?;

        let size = |entry: &wmall_proto::file::ObjectEntry| {
            let name: ArchiveName = entry.name.as_str().parse().ok()?;
            (name.file == entry.record.file).then_some((name, entry.record.size))
        };
        // Ignore a segment file whose name claims blocks above the chain's current height. It
        // cannot belong to this chain.
        let known = |(name, _): &(ArchiveName, u64)| name.last.0 <= height;
        let all: Vec<(ArchiveName, u64)> = entries
            .iter()
            .rev()
            .filter_map(size)
            .filter(known)
            .collect();

        // Measure the longest run of contiguous segments.
        let segments = (0..all.len())
            .map(|at| contiguous_segments(&all[at..]))
            .max_by_key(Vec::len)
            .unwrap_or_default();
        let Some(((last, _), (first, _))) = segments.first().zip(segments.last()) else {
            return Ok(None);
        };

        let first = first.first.0;
        let last = last.last.0;
        let times = [
            chain.block(Some(first)).await?.time_ms,
            chain.block(Some(last)).await?.time_ms,
        ];
        let blocks = last - first + 1;
        let total = segments.iter().map(|(_, size)| size).sum::<u64>();
        let per_day = |bytes: u64| {
            let span = u128::from(times[1].saturating_sub(times[0]).max(1));
            (u128::from(bytes) * DAY_MS / span) as u64
        };

        let pool = store.bucket(name).await?.pool;
        let scheme = store
            .current_topology()
            .await?
            .pools
            .get(&pool)
            .map(|table| table.pool.scheme);
        let bytes_per_day = per_day(total);
        let stored_per_day =
            scheme.map_or(bytes_per_day, |scheme| scheme.stored_bytes(bytes_per_day));

        let alone = [
            CapacityLevel::WARNING_PPM,
            CapacityLevel::DANGER_PPM,
            1_000_000,
        ]
        .map(|ratio| {
            ChainCrossing::extrapolate(ratio, &status.capacity, stored_per_day, status.now_ms)
        });
        let bytes_per_block = total / blocks;
        Ok(Some(Self {
            blocks,
            bytes_per_block,
            bytes_per_day,
            stored_per_day,
            alone: alone.into(),
        }))
    }

    /// Formats the growth as text to append to the capacity forecast.
    pub(crate) fn describe(&self, now_ms: u64) -> String {
        let rows = self.alone.iter().map(|crossing| {
            let at = if crossing.reached {
                "reached".into()
            } else {
                format_forecast_date(crossing.at_ms, now_ms)
            };
            vec![format_capacity_ratio(crossing.ratio_ppm), at]
        });

        format!(
            "\n\nthe chain  {} per day on disk: {} per day of blocks averaging {}, measured over the last \
             {} blocks\n\n{}",
            format_bytes(self.stored_per_day),
            format_bytes(self.bytes_per_day),
            format_bytes(self.bytes_per_block),
            self.blocks,
            format_table(&["ratio", "if only the chain grows"], rows)
        )
    }
}

/// Returns `all[0]` and the segments that precede it without a gap in block heights, newest first.
/// Entries that do not fit are skipped, because a validator may have uploaded files with arbitrary
/// names.
fn contiguous_segments(all: &[(ArchiveName, u64)]) -> Vec<(ArchiveName, u64)> {
    let mut run: Vec<(ArchiveName, u64)> = Vec::new();
    for (name, size) in all {
        if run
            .last()
            .is_none_or(|(next, _)| name.last.next() == next.first)
        {
            run.push((*name, *size));
        }
    }
    run
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crossing_time_follows_chain_growth_rate() {
        let capacity = CapacityReport {
            ratio_ppm: 750_000,
            needed_bytes: 750_000,
            ..CapacityReport::default()
        };
        let day = DAY_MS as u64;
        let at = |ratio, per_day| ChainCrossing::extrapolate(ratio, &capacity, per_day, 7).at_ms;

        assert_eq!(at(850_000, 10_000), Some(7 + 10 * day));
        assert_eq!(at(700_000, 10_000), None, "reached");
        assert_eq!(
            [at(1_000_000, 0), at(1_000_000, 1)],
            [None; 2],
            "never, and in centuries"
        );
    }
}
