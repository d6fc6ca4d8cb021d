//! Writes the cluster's load to the replicated state, as means of minutes and of hours, and reads it back.

use wmall_insight::work::Activity;
use wmall_proto::RpcError;
use wmall_proto::insight::LoadSeries;
use wmall_proto::release::LOAD_HISTORY_LEVEL;
use wmall_state::State;
use wmall_state::command::Command;

use super::Proposer;

const HOUR_MS: u64 = 3_600_000;
/// Probe rounds per record of `LoadSeries::Minutes`. They take a minute at the default interval.
const ROUNDS_PER_RECORD: usize = 6;

/// Returns the stored records of a series since `since_ms`, oldest first.
pub(crate) fn stored_load(state: &State, series: LoadSeries, since_ms: u64) -> Vec<Activity> {
    // The error can be ignored here, because an unreadable state database stops the process.
    let records = state.load_records(series).unwrap_or_default();
    let newest_first = records.iter().rev();
    let parsed = newest_first.filter_map(|json| serde_json::from_str::<Activity>(json).ok());

    let mut recent = Vec::from_iter(parsed.take_while(|one| one.at_ms >= since_ms));
    recent.reverse();
    recent
}

/// Returns the load since `since_ms`, with about as many points as a chart can show.
pub(crate) fn load_since(state: &State, since_ms: u64) -> Vec<Activity> {
    const MAX_POINTS: usize = 360;
    let thinned = |all: &[Activity]| {
        let step = all.len().div_ceil(MAX_POINTS).max(1);
        Vec::from_iter(all.chunks(step).map(Activity::mean))
    };

    let minutes = stored_load(state, LoadSeries::Minutes, since_ms);
    let mut hours = stored_load(state, LoadSeries::Hours, since_ms);
    hours.retain(|one| minutes.first().is_none_or(|first| one.at_ms < first.at_ms));
    [thinned(&hours), thinned(&minutes)].concat()
}

/// Stores the mean of `rounds` once enough are not stored yet, and the mean of an hour once it has ended.
pub(super) async fn record_load(
    state: &State,
    proposer: &Proposer,
    rounds: &[Activity],
    stored_until_ms: &mut u64,
) -> Result<(), RpcError> {
    let new = &rounds[rounds.partition_point(|one| one.at_ms <= *stored_until_ms)..];
    if new.len() < ROUNDS_PER_RECORD || state.counters().1.feature_level < LOAD_HISTORY_LEVEL {
        return Ok(());
    }

    let minute = Activity::mean(new);
    let mut records = vec![(LoadSeries::Minutes, minute.clone())];
    let earlier = stored_load(
        state,
        LoadSeries::Minutes,
        minute.at_ms.saturating_sub(2 * HOUR_MS),
    );
    let hour_of = |one: &Activity| one.at_ms / HOUR_MS;
    if let Some(hour) = earlier
        .chunk_by(|a, b| hour_of(a) == hour_of(b))
        .next_back()
        && hour_of(&hour[0]) < hour_of(&minute)
    {
        records.insert(0, (LoadSeries::Hours, Activity::mean(hour)));
    }

    for (series, record) in records {
        let json = serde_json::to_string(&record).map_err(RpcError::internal)?;
        let command = Command::RecordLoad(series, record.at_ms, json);
        proposer.propose(None, command).await?;
    }
    *stored_until_ms = minute.at_ms;
    Ok(())
}
