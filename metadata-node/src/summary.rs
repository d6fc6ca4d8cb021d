//! The sentences of the status summary.

use wmall_proto::Topology;
use wmall_proto::capacity::{CapacityLevel, CapacityReport, Forecast};
use wmall_proto::grade::{Grade, GradeCounts};
use wmall_proto::status::{DiskStatus, NodeState, NodeStatus};

/// Returns the summary's sentence about the completeness ratio, or an empty string if the level is safe.
fn describe_fullness(capacity: &CapacityReport) -> String {
    let ratio = match capacity.ratio_ppm {
        CapacityReport::NO_ROOM_PPM => "there is no usable capacity".to_string(),
        ppm => format!("the completeness ratio is {:.2}", ppm as f64 / 1e6),
    };

    match capacity.level {
        CapacityLevel::Safe => String::new(),
        CapacityLevel::Warning | CapacityLevel::Danger if capacity.limiting_disk().is_some() => {
            let disk = capacity.limiting_disk().unwrap_or_default();
            format!(" A disk is filling up: {ratio} on {disk}; the alarm threshold is 0.70.")
        }
        CapacityLevel::Warning => format!(" Filling up: {ratio}; the alarm threshold is 0.70."),
        CapacityLevel::Danger => format!(" Nearly full: {ratio}; writes stop at 0.90."),
        CapacityLevel::WritesStopped => {
            format!(" Full: {ratio}; only validators can write, up to 0.95.")
        }
        CapacityLevel::LedgerStopped => format!(" Full: {ratio}; all writes are rejected."),
    }
}

/// Returns the summary's sentence about pools that keep a single copy, or an empty string if there are none.
pub(crate) fn describe_pools_without_redundancy(topology: &Topology) -> String {
    let pools = topology.pools.values().map(|table| &table.pool);
    let single = pools.filter(|pool| pool.scheme.width() == pool.scheme.needed());
    let names = Vec::from_iter(single.map(|pool| pool.name.as_str()));

    match names.is_empty() {
        true => String::new(),
        false => format!(
            " No redundancy in pool {}: a failed disk loses data.",
            names.join(", ")
        ),
    }
}

/// Returns the summary's sentences about the days left until the capacity alarm, and about whether the data
/// would fit without the largest node.
pub(crate) fn describe_capacity_outlook(
    capacity: &CapacityReport,
    forecast: Option<&Forecast>,
    now_ms: u64,
) -> String {
    const DAY_MS: u64 = 86_400_000;
    let days = match forecast {
        Some(forecast) if capacity.level == CapacityLevel::Safe => {
            match forecast.alarm_in_ms(now_ms) {
                Some(ms) => {
                    format!(
                        " The completeness ratio will reach 0.70 in {} days at the earliest.",
                        ms / DAY_MS
                    )
                }
                None => " The completeness ratio is not growing.".into(),
            }
        }
        _ => String::new(),
    };

    let largest = match &capacity.without_largest_node {
        _ if capacity.lacks_nodes() => {
            " Too few nodes are in service for the pools' redundancy schemes.".into()
        }
        Some(loss)
            if capacity.needed_bytes == 0 || loss.ratio_ppm < CapacityLevel::WRITES_STOP_PPM =>
        {
            format!(
                " The data would still fit without the largest node, {}.",
                loss.name
            )
        }
        Some(loss) if loss.ratio_ppm >= CapacityReport::NO_ROOM_PPM => {
            format!(
                " Without {}, there would be too few nodes for the pools' redundancy schemes.",
                loss.name
            )
        }
        Some(loss) => {
            format!(
                " Without {}, the completeness ratio would be {:.2}.",
                loss.name,
                loss.ratio_ppm as f64 / 1e6
            )
        }
        None => String::new(),
    };

    days + &largest
}

/// Returns the status summary: whether the data is safe and, if not, why.
pub(crate) fn describe_data_safety(
    chunks: &GradeCounts,
    nodes: &[NodeStatus],
    capacity: &CapacityReport,
) -> String {
    let silent: Vec<&str> = nodes
        .iter()
        .filter(|n| n.state != NodeState::Up)
        .map(|n| n.name.as_str())
        .collect();
    let mut because = match silent.len() {
        0 => String::new(),
        _ => format!(
            " {} of {} data nodes are not responding: {}.",
            silent.len(),
            nodes.len(),
            silent.join(", ")
        ),
    };

    let disks = || {
        let up = nodes
            .iter()
            .filter(|n| n.state == NodeState::Up && n.silent_ms.is_some());
        up.flat_map(|n| n.disks.iter().map(move |d| (n, d)))
    };
    let named = |which: &dyn Fn(&DiskStatus) -> bool| {
        let names = disks()
            .filter(|(_, d)| which(d))
            .map(|(n, d)| format!("{}/{}", n.name, d.name));
        names.collect::<Vec<_>>().join(", ")
    };

    let failed = named(&|d| d.failed);
    if !failed.is_empty() {
        because += &format!(" Failed disks: {failed}.");
    }
    let full = named(&|d| !d.failed && !d.writable);
    if !full.is_empty() {
        because += &format!(" Full disks: {full}.");
    }

    let worst = chunks.worst();
    let verdict = match worst {
        Grade::Stable => "Safe: every chunk has all its pieces.".to_string(),
        Grade::Warning => {
            format!(
                "Safe for now: {} chunks lack a piece or have too many in one zone, but one more failure would not lose data.",
                chunks.warning
            )
        }
        Grade::Danger => format!(
            "In danger: one more failure could lose {} chunks.",
            chunks.danger
        ),
        Grade::Unavailable => {
            format!(
                "Unavailable: {} chunks cannot be read until their disks come back.",
                chunks.unavailable
            )
        }
        Grade::Lost => format!("Lost: {} chunks have too few pieces left.", chunks.lost),
    };

    verdict + &because + &describe_fullness(capacity)
}
