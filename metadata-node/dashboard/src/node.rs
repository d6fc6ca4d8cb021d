//! The page of a data node and its disks.

use askama::Template;
use wmall_insight::tables::Table;
use wmall_proto::status::{DiskStatus, NodeState, NodeStatus};

use crate::{Head, render, tr, word, words};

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
struct NodePageTemplate<'a> {
    title: String,
    head: Head<'a>,
    node: NodeRow,
    zone: String,
    release: String,
    heard: String,
    disks: Vec<DiskRow>,
}

/// Returns the bytes of a disk's segment files that hold no live piece.
fn unused_segment_bytes(disk: &DiskStatus) -> u64 {
    disk.segment_bytes.saturating_sub(disk.used_bytes)
}

pub(crate) fn node_row(node: &NodeStatus) -> NodeRow {
    let (icon, class) = match node.state {
        NodeState::Up => ("●", "stable"),
        NodeState::Suspect => ("▲", "warning"),
        NodeState::Down => ("◆", "danger"),
    };
    let maintenance = if node.maintenance_until_ms.is_some() {
        word(", in maintenance")
    } else {
        ""
    };
    let draining = if node.disks.iter().any(|disk| disk.draining) {
        word(", draining")
    } else {
        ""
    };

    NodeRow {
        name: node.name.to_string(),
        state: format!("{}{maintenance}{draining}", word(node.state.as_str())),
        icon,
        class,
        address: node.address.to_string(),
        used: tr!(
            "{} of {}",
            words::bytes(node.sum(|disk| disk.used_bytes)),
            words::bytes(node.sum(|disk| disk.capacity_bytes))
        ),
        preallocated: words::bytes(node.sum(unused_segment_bytes)),
        missing: node.sum(|disk| disk.tickets),
    }
}

pub(crate) fn data_nodes_table(all: &[NodeStatus]) -> Table {
    let row = |node: &NodeStatus| {
        let NodeRow {
            name,
            state,
            icon,
            address,
            used,
            preallocated,
            missing,
            ..
        } = node_row(node);
        vec![
            name,
            format!("{icon} {state}"),
            node.zone.to_string(),
            used,
            preallocated,
            missing.to_string(),
            address,
        ]
    };

    Table::new(
        word("node|state|zone|used|preallocated|missing pieces|address"),
        all.iter().map(row),
    )
}

pub(crate) fn disk_state(disk: &DiskStatus) -> &'static str {
    match disk {
        disk if disk.quarantined => word("quarantined"),
        disk if disk.failed => word("failed"),
        disk if disk.draining => word("draining"),
        disk if !disk.writable => word("not writable"),
        _ => word("ok"),
    }
}

fn disk_row(disk: &DiskStatus) -> DiskRow {
    DiskRow {
        name: disk.name.clone(),
        state: disk_state(disk),
        weight: disk.weight,
        used: tr!(
            "{} of {}",
            words::bytes(disk.used_bytes),
            words::bytes(disk.capacity_bytes)
        ),
        preallocated: words::bytes(unused_segment_bytes(disk)),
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
        .map_or_else(|| tr!("not yet"), |ms| tr!("{} ago", words::span(ms)));

    Some(render(&NodePageTemplate {
        title: node.name.to_string(),
        head,
        node: node_row(node),
        zone: node.zone.to_string(),
        release: node
            .release
            .as_ref()
            .map_or_else(|| tr!("unknown"), ToString::to_string),
        heard,
        disks: node.disks.iter().map(disk_row).collect(),
    }))
}
