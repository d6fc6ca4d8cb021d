//! The map of zones, nodes and disks. Each disk is a bar whose height shows how full the disk is.

use std::collections::BTreeMap;

use askama::Template;
use wmall_insight::usage::DiskUsage;
use wmall_proto::capacity::CapacityLevel;
use wmall_proto::status::{ClusterStatus, DiskStatus, NodeState, NodeStatus};

use crate::node::{NodeRow, disk_state, node_row};
use crate::{render, word};

/// With more nodes or zones than this, their names appear only as tooltips.
const MAX_VISIBLE_NAME_LABELS: usize = 14;
/// The width of a disk's bar in pixels. Bars are narrower on a map with many disks.
const BAR_WIDTH: usize = 14;
/// The width in pixels that the bars of all disks share. With many disks, each bar is narrowed to
/// fit, down to 2 pixels.
const TOTAL_BAR_WIDTH_PIXELS: usize = 2400;

struct DiskBar {
    class: &'static str,
    percent: u64,
    title: String,
}

struct NodeTile {
    node: NodeRow,
    bars: Vec<DiskBar>,
    fullest_percent: u64,
}

#[derive(Template)]
#[template(path = "map.html")]
struct ClusterMapTemplate<'a> {
    zones: BTreeMap<&'a str, Vec<NodeTile>>,
    is_dense: bool,
    names_zones: bool,
    bar_width: usize,
}

fn disk_bar(node: &NodeStatus, disk: &DiskStatus, ratio_ppm: u64) -> DiskBar {
    let percent = (ratio_ppm.saturating_add(5_000) / 10_000).min(100);
    let class = match CapacityLevel::of(ratio_ppm) {
        _ if node.state != NodeState::Up || disk.failed || disk.quarantined => "gone",
        _ if disk.draining => "drained",
        CapacityLevel::Safe => "stable",
        CapacityLevel::Warning => "warning",
        _ => "danger",
    };
    let state = if node.state == NodeState::Up {
        disk_state(disk)
    } else {
        word(node.state.as_str())
    };

    DiskBar {
        class,
        percent,
        title: format!(
            "{}/{} ({}): {percent}%, {state}",
            node.name, disk.name, node.zone
        ),
    }
}

pub(crate) fn render_cluster_map(status: &ClusterStatus, usage: &[DiskUsage]) -> String {
    let ratios = BTreeMap::from_iter(
        usage
            .iter()
            .map(|disk| ((&disk.node, &disk.name), disk.fill.ratio_ppm)),
    );

    let mut zones = BTreeMap::<&str, Vec<NodeTile>>::new();
    for node in &status.nodes {
        let bars = Vec::from_iter(node.disks.iter().map(|disk| {
            let piece_ratio_ppm =
                (disk.used_bytes as f64 * 1e6 / disk.capacity_bytes as f64) as u64;
            disk_bar(
                node,
                disk,
                ratios
                    .get(&(&node.name, &disk.name))
                    .copied()
                    .unwrap_or(piece_ratio_ppm),
            )
        }));

        let fullest_percent = bars.iter().map(|bar| bar.percent).max().unwrap_or(0);
        zones.entry(node.zone.as_str()).or_default().push(NodeTile {
            node: node_row(node),
            bars,
            fullest_percent,
        });
    }

    let disks: usize = status.nodes.iter().map(|node| node.disks.len()).sum();
    render(&ClusterMapTemplate {
        is_dense: status.nodes.len() > MAX_VISIBLE_NAME_LABELS,
        names_zones: zones.len() <= MAX_VISIBLE_NAME_LABELS,
        bar_width: (TOTAL_BAR_WIDTH_PIXELS / disks.max(1)).clamp(2, BAR_WIDTH),
        zones,
    })
}
