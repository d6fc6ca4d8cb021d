//! The page of a data node and its disks.

use askama::Template;
use wmall_proto::status::{DiskStatus, NodeState, NodeStatus};

use crate::{Head, render, words};

/// A data node's row in a table.
pub(crate) struct NodeRow {
    pub(crate) name: String,
    pub(crate) state: String,
    pub(crate) icon: &'static str,
    pub(crate) class: &'static str,
    pub(crate) address: String,
    pub(crate) used: String,
    pub(crate) preallocated: String,
    pub(crate) missing: u64,
}

struct DiskRow {
    name: String,
    state: &'static str,
    weight: u32,
    used: String,
    preallocated: String,
    slots: u64,
    pieces: u64,
    missing: u64,
    delay: String,
}

#[derive(Template)]
#[template(path = "node.html")]
struct Page<'a> {
    title: String,
    head: Head<'a>,
    node: NodeRow,
    zone: String,
    release: String,
    heard: String,
    disks: Vec<DiskRow>,
}

/// Returns the bytes of a disk's segment files that hold no live piece.
fn preallocated(disk: &DiskStatus) -> u64 {
    disk.segment_bytes.saturating_sub(disk.used_bytes)
}

pub(crate) fn node_row(node: &NodeStatus) -> NodeRow {
    let (icon, class) = match node.state {
        NodeState::Up => ("●", "stable"),
        NodeState::Suspect => ("▲", "warning"),
        NodeState::Down => ("◆", "danger"),
    };
    let maintenance = if node.maintenance_until_ms.is_some() {
        ", in maintenance"
    } else {
        ""
    };
    let draining = if node.disks.iter().any(|disk| disk.draining) {
        ", draining"
    } else {
        ""
    };
    NodeRow {
        name: node.name.to_string(),
        state: format!("{}{maintenance}{draining}", node.state.as_str()),
        icon,
        class,
        address: node.address.to_string(),
        used: format!(
            "{} of {}",
            words::bytes(node.sum(|disk| disk.used_bytes)),
            words::bytes(node.sum(|disk| disk.capacity_bytes))
        ),
        preallocated: words::bytes(node.sum(preallocated)),
        missing: node.sum(|disk| disk.tickets),
    }
}

fn disk_row(disk: &DiskStatus) -> DiskRow {
    let state = match disk {
        disk if disk.quarantined => "quarantined",
        disk if disk.failed => "failed",
        disk if disk.draining => "draining",
        disk if !disk.writable => "not writable",
        _ => "ok",
    };
    DiskRow {
        name: disk.name.clone(),
        state,
        weight: disk.weight,
        used: format!(
            "{} of {}",
            words::bytes(disk.used_bytes),
            words::bytes(disk.capacity_bytes)
        ),
        preallocated: words::bytes(preallocated(disk)),
        slots: disk.slots,
        pieces: disk.pieces,
        missing: disk.tickets,
        delay: format!("{} ms", disk.delay_ms),
    }
}

/// Renders the page of a data node. Returns `None` if no node has this name.
pub fn node_page(head: Head<'_>, name: &str) -> Option<String> {
    let node = head
        .status
        .nodes
        .iter()
        .find(|node| node.name.as_str() == name)?;
    let heard = node
        .silent_ms
        .map_or_else(|| "not yet".into(), |ms| format!("{} ago", words::span(ms)));
    Some(render(&Page {
        title: node.name.to_string(),
        head,
        node: node_row(node),
        zone: node.zone.to_string(),
        release: node
            .release
            .as_ref()
            .map_or_else(|| "unknown".into(), ToString::to_string),
        heard,
        disks: node.disks.iter().map(disk_row).collect(),
    }))
}
