//! Stages changes of disk weights in a draft, and applies the draft.

use wmall_proto::layout::{LayoutDraft, MAX_WEIGHT, is_weight};
use wmall_proto::rpc::Response;
use wmall_proto::topology::NodeInfo;
use wmall_proto::{DiskId, ErrorCode, NodeName, RpcError};

use crate::commands::admission::disks_of_node;
use crate::context::{CommandResult, Context};
use crate::keys;
use crate::recent::ChangedPart;

impl Context<'_> {
    pub(super) fn stage_disk_weight(&mut self, disk: DiskId, weight: u32) -> CommandResult {
        let known = self.require_disk(disk)?;
        let present = known.weight;
        let waits = known.weight_waits;
        if !is_weight(weight) {
            let reason =
                format!("weight {weight} is out of range; it must be between 1 and {MAX_WEIGHT}");
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason)
                .hint("to empty a disk, use `wmall disk drain NODE/DISK`")
                .into());
        }

        let mut draft = self.derived.draft.clone();
        draft.weights.retain(|(d, _)| *d != disk);
        // An unchanged weight is staged only if the disk has requested another weight that awaits
        // approval. Applying the draft then declines that request.
        if weight != present || waits {
            draft.weights.push((disk, weight));
            draft.weights.sort_unstable();
        }

        self.store_layout_draft(draft);
        Ok(Response::Done)
    }

    /// Copies a node's pending weights and zone into the draft. Later requests from the node do not change
    /// the draft, so they cannot be applied unreviewed.
    pub(super) fn stage_pending_node_changes(&mut self, node: &NodeName) -> CommandResult {
        let topology = &self.derived.topology;
        let info = topology.nodes.get(node).ok_or_else(|| {
            RpcError::not_found(format!("data node named {node}"))
                .hint("`wmall node ls` lists the nodes")
        })?;

        let mut draft = self.derived.draft.clone();
        let disks: Vec<(DiskId, u32)> = disks_of_node(topology, node)
            .filter(|d| d.weight_waits)
            .map(|d| (d.id, d.configured_weight))
            .collect();
        if disks.is_empty() && info.waiting_zone.is_none() {
            let reason = format!("node {node} has no pending weight or zone change");
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason)
                .hint("`wmall layout show` lists the pending changes")
                .into());
        }

        draft
            .weights
            .retain(|(disk, _)| disks.iter().all(|(waits, _)| waits != disk));
        draft.weights.extend(disks);
        draft.weights.sort_unstable();

        if let Some(zone) = &info.waiting_zone {
            draft.zones.retain(|(staged, _)| staged != node);
            draft.zones.push((node.clone(), zone.clone()));
            draft.zones.sort_unstable();
        }

        self.store_layout_draft(draft);
        Ok(Response::Done)
    }

    pub(super) fn store_layout_draft(&mut self, mut draft: LayoutDraft) {
        draft.version = self.index;
        self.txn.put(keys::LAYOUT_DRAFT_KEY.to_vec(), &draft);
        self.derived.draft = draft;
    }

    /// Applies the layout draft if it is still at `version`, so that only a reviewed draft is applied.
    pub(super) fn apply_layout(&mut self, version: u64) -> CommandResult {
        let draft = self.derived.draft.clone();
        if draft.is_empty() {
            let reason = "no layout changes are staged";
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason)
                .hint("stage one with `wmall layout stage NODE/DISK --weight N`")
                .into());
        }
        if draft.version != version {
            let reason = format!(
                "the layout draft is at version {}, not {version}",
                draft.version
            );
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason)
                .hint("review it again with `wmall layout show`")
                .into());
        }

        for (disk, weight) in draft.weights {
            self.record_operator_weight(disk, weight);
            self.change_disk(disk, |d| {
                d.weight = weight;
                d.weight_waits = false;
            });
        }

        for (node, zone) in draft.zones {
            let Some(info) = self.derived.topology.nodes.get(&node) else {
                continue;
            };
            // If the node has requested yet another zone since, that request stays pending.
            let waiting_zone = info.waiting_zone.clone().filter(|waits| *waits != zone);
            let info = NodeInfo {
                zone,
                waiting_zone,
                ..info.clone()
            };
            self.txn.put(keys::node_key(node.as_str()), &info);
            self.change_topology(ChangedPart::Rest)
                .nodes
                .insert(node, info);
        }

        self.store_layout_draft(LayoutDraft::default());
        Ok(Response::Done)
    }
}
