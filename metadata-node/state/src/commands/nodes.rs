//! Registers data nodes and their disks: assigns disk IDs, and tracks incarnations and start counts.
//!
//! Each disk counts how often it has been opened, and the count is stored both on the disk and here. A disk
//! that registers with a lower count is a stale copy. One that registers with the same count from another
//! process is a duplicate. In both cases its pieces do not count until it has re-verified them. It is told to
//! continue above the highest count of any copy, so that the other copy is detected too.

use wmall_proto::event::EventKind;
use wmall_proto::rpc::{DiskRegistration, RegisteredDisk, Registration, Response};
use wmall_proto::sizing::DiskSizing;
use wmall_proto::status::CloneStatus;
use wmall_proto::topology::{DiskInfo, NodeInfo, Topology};
use wmall_proto::{Address, DiskId, ErrorCode, NodeName, Role, RpcError};

use crate::commands::admission::{
    TypicalWeights, check_registration_disks, configured_zone, disks_of_node,
    new_zone_changes_slot_limit,
};
use crate::commands::weights::WeightRequest;
use crate::context::{CommandResult, Context};
use crate::origins::{DiskOrigin, WeightSource};
use crate::recent::ChangedPart;
use crate::starts::{DuplicateProcess, NO_PROCESS, NodeStarts};
use crate::{State, keys};

/// How long the status shows a duplicate process. A day, since the process may return and the operator may be
/// asleep.
const DUPLICATE_PROCESS_SHOWN_MS: u64 = 86_400_000;
/// Minimum interval between Raft entries about the same duplicate process, which retries every five seconds.
const SAME_DUPLICATE_RECORD_INTERVAL_MS: u64 = 600_000;
/// Minimum interval between Raft entries about different duplicate processes of one node.
const OTHER_DUPLICATE_RECORD_INTERVAL_MS: u64 = 15_000;

impl Context<'_> {
    /// Registers a data node. Known disks keep their IDs. A disk with a new incarnation has lost its data, so
    /// all its slots are marked dirty. `sizing` is empty below feature level 9.
    pub(crate) fn register_data_node(
        &mut self,
        registration: Registration,
        replaces: Option<[u8; 16]>,
        older: &[DiskId],
        sizing: &[DiskSizing],
    ) -> CommandResult {
        check_registration_disks(&registration, &self.derived.topology)?;
        self.check_release(&registration)?;

        let registered_process = self
            .derived
            .starts
            .get(&registration.node)
            .map(|s| s.process)
            .filter(|p| *p != NO_PROCESS);
        if registered_process != replaces {
            let reason = format!(
                "another process registered as node {} at the same time",
                registration.node
            );
            return Err(RpcError::new(ErrorCode::Busy, reason).into());
        }

        let Registration {
            node,
            zone,
            address,
            process,
            release,
            disks,
        } = registration;
        self.record_known_principal(Role::Data, &node)?;

        let topology = &self.derived.topology;
        let before = topology.nodes.get(&node);
        let maintenance_until_ms = before.and_then(|n| n.maintenance_until_ms);
        let effective_zone = before.map_or_else(|| zone.clone(), |before| before.zone.clone());
        // If the node's zone would give it a slot of every placement group, it starts with no weight.
        let has_weight = disks_of_node(topology, &node).any(|d| d.weight > 0);
        let needs_approval = self
            .derived
            .starts
            .get(&node)
            .is_some_and(|known| known.waits)
            || (!has_weight && new_zone_changes_slot_limit(&node, &effective_zone, topology));

        let waiting_zone = (zone != effective_zone).then_some(zone);
        let info = NodeInfo {
            name: node.clone(),
            zone: effective_zone,
            address,
            waiting_zone,
            maintenance_until_ms,
        };
        if self.derived.topology.nodes.get(&node) != Some(&info) {
            self.txn.put(keys::node_key(node.as_str()), &info);
            self.change_topology(ChangedPart::Rest)
                .nodes
                .insert(node.clone(), info);
        }

        let known = self.derived.starts.get(&node).cloned().unwrap_or_default();
        let mut updated = NodeStarts {
            process,
            release: Some(release),
            ..known.clone()
        };

        let mut registered = Vec::with_capacity(disks.len());
        for (number, disk) in disks.into_iter().enumerate() {
            let sizing = sizing.get(number).copied();
            let (id, is_new_incarnation) = self.register_disk(&node, &disk, sizing, needs_approval);
            let mut starts = disk.starts;
            let is_copy =
                known.is_stale_or_duplicate_disk(id, &process, starts) || older.contains(&id);
            if !is_new_incarnation && is_copy {
                starts = known
                    .disks
                    .get(&id)
                    .map_or(starts, |known| starts.max(known.saturating_add(1)));
                self.handle_copied_disk(id);
            }

            updated.disks.insert(id, starts);
            registered.push(RegisteredDisk { id, starts });
        }

        if updated != known {
            self.txn.put(keys::node_starts_key(&node), &updated);
            self.derived.starts.insert(node, updated);
        }
        Ok(Response::Registered(registered))
    }

    /// Handles a disk that is a stale or duplicate copy: marks it unverified and logs an event.
    fn handle_copied_disk(&mut self, disk: DiskId) {
        self.mark_disk_slots_unverified(disk);
        self.emit_event(EventKind::DiskCopied { disk });
    }

    /// Adds or updates a disk in the cluster map. Returns its ID, and whether its incarnation changed.
    fn register_disk(
        &mut self,
        node: &NodeName,
        disk: &DiskRegistration,
        sizing: Option<DiskSizing>,
        needs_approval: bool,
    ) -> (DiskId, bool) {
        let known = disk_named(&self.derived.topology, node, disk.name.as_str()).cloned();
        let id = known
            .as_ref()
            .map_or_else(|| self.allocate_disk_id(), |d| d.id);
        let is_new_incarnation = known
            .as_ref()
            .is_some_and(|d| d.incarnation != disk.incarnation);

        let request = self.weight_request(disk, sizing, known.as_ref());
        let (weight, weight_waits) =
            self.granted_disk_weight(node, disk, request, known.as_ref(), needs_approval);
        let origin = sizing.map(|sizing| DiskOrigin {
            weight: request.source,
            file_system: sizing.file_system,
        });
        self.set_disk_origin(id, origin);

        let info = DiskInfo {
            id,
            node: node.clone(),
            name: disk.name.to_string(),
            weight,
            configured_weight: request.weight,
            weight_waits,
            max_bytes: disk.max_bytes,
            incarnation: disk.incarnation,
            public_key: disk.public_key,
            draining: known.as_ref().is_some_and(|d| d.draining),
            drain_paused: known.as_ref().is_some_and(|d| d.drain_paused),
            successor: known.as_ref().and_then(|d| d.successor),
            // Wiping a disk ends its quarantine, since the suspect data is gone.
            quarantined_ms: known
                .as_ref()
                .filter(|_| !is_new_incarnation)
                .and_then(|d| d.quarantined_ms),
            // A disk stays marked as down when it registers again. The leader clears the mark once
            // a heartbeat includes the disk.
            down_since_ms: known.as_ref().and_then(|d| d.down_since_ms),
        };

        if known.as_ref() != Some(&info) {
            self.txn.put(keys::disk_key(id), &info);
            self.change_topology(ChangedPart::Rest)
                .disks
                .insert(id, info);
        }
        if is_new_incarnation {
            self.mark_disk_slots_dirty(id);
        }
        (id, is_new_incarnation)
    }

    /// Returns the weight granted to a registering disk, and whether its requested weight is pending
    /// approval. A weight set by an operator stays until the disk's configured weight changes.
    fn granted_disk_weight(
        &self,
        node: &NodeName,
        disk: &DiskRegistration,
        request: WeightRequest,
        known: Option<&DiskInfo>,
        needs_approval: bool,
    ) -> (u32, bool) {
        if let Some(known) = known.filter(|known| known.configured_weight == request.weight) {
            return (known.weight, known.weight_waits);
        }

        let present = known.map(|known| known.weight);
        if needs_approval {
            let present = present.unwrap_or(0);
            return (present, present != request.weight);
        }

        let topology = &self.derived.topology;
        // Any weight is granted until the first pool exists: no data is placed yet, and pool creation sees
        // the weights.
        if topology.pools.is_empty() {
            return (request.weight, false);
        }

        let others = disks_of_node(topology, node).filter(|d| d.name != disk.name.as_str());
        let of_others = others.map(|d| u64::from(d.weight)).sum();
        let mut typical = TypicalWeights::from_nodes_except(node, topology);
        if request.source == WeightSource::Size {
            typical = typical.allowing_for_size();
        }
        typical.grant_weight(request.weight, of_others, present)
    }

    /// Records a duplicate process of a known node, to be shown in the status.
    pub(crate) fn record_duplicate_process(
        &mut self,
        node: NodeName,
        address: Option<Address>,
    ) -> CommandResult {
        let runs_at = self
            .derived
            .topology
            .nodes
            .get(&node)
            .map(|known| known.address.clone());
        let starts = self.derived.starts.get(&node).cloned();

        if let Some((known, runs_at)) = starts.zip(runs_at)
            && known.should_record_duplicate_process(address.as_ref(), self.now_ms)
        {
            let clone = Some(DuplicateProcess {
                at_ms: self.now_ms,
                address,
                runs_at,
            });
            let starts = NodeStarts { clone, ..known };
            self.txn.put(keys::node_starts_key(&node), &starts);
            self.derived.starts.insert(node, starts);
        }
        Ok(Response::Done)
    }

    /// Requires operator approval for every weight that this node requests from now on.
    pub(crate) fn require_weight_approval(&mut self, node: &NodeName) {
        let known = self.derived.starts.get(node).cloned().unwrap_or_default();
        let waits = NodeStarts {
            waits: true,
            ..known
        };
        self.txn.put(keys::node_starts_key(node), &waits);
        self.derived.starts.insert(node.clone(), waits);
    }

    fn allocate_disk_id(&mut self) -> DiskId {
        self.derived.counters.next_disk += 1;
        DiskId(self.derived.counters.next_disk)
    }
}

fn disk_named<'a>(topology: &'a Topology, node: &NodeName, name: &str) -> Option<&'a DiskInfo> {
    topology
        .disks
        .values()
        .find(|d| d.node == *node && d.name == name)
}

impl NodeStarts {
    /// Returns whether a duplicate process should be recorded. False if the same one was recorded within
    /// [`SAME_DUPLICATE_RECORD_INTERVAL_MS`], or a different one within [`OTHER_DUPLICATE_RECORD_INTERVAL_MS`].
    fn should_record_duplicate_process(&self, address: Option<&Address>, now_ms: u64) -> bool {
        self.clone.as_ref().is_none_or(|seen| {
            let same = seen.address.as_ref() == address;
            let pause = if same {
                SAME_DUPLICATE_RECORD_INTERVAL_MS
            } else {
                OTHER_DUPLICATE_RECORD_INTERVAL_MS
            };
            seen.at_ms.saturating_add(pause) <= now_ms
        })
    }
}

impl State {
    /// Returns the ID of the process registered under a node's name, or `None` if the node has to register
    /// again.
    pub fn process_of(&self, node: &NodeName) -> Option<[u8; 16]> {
        self.read()
            .starts
            .get(node)
            .map(|starts| starts.process)
            .filter(|process| *process != NO_PROCESS)
    }

    /// Returns the duplicate processes recorded in the last `DUPLICATE_PROCESS_SHOWN_MS` milliseconds.
    pub fn clones(&self, now_ms: u64) -> Vec<CloneStatus> {
        let derived = self.read();
        let clone_status = |(name, starts): (&NodeName, &NodeStarts)| {
            let shown = |seen: &DuplicateProcess| {
                seen.at_ms.saturating_add(DUPLICATE_PROCESS_SHOWN_MS) > now_ms
            };
            let DuplicateProcess {
                at_ms,
                address,
                runs_at,
            } = starts.clone.clone().filter(shown)?;
            Some(CloneStatus {
                name: name.clone(),
                address: runs_at,
                refused: address,
                seen_ms: at_ms,
            })
        };
        derived.starts.iter().filter_map(clone_status).collect()
    }

    /// Returns whether a duplicate process of this node should be recorded. Repeated reports are
    /// rate-limited.
    pub fn is_news(&self, node: &NodeName, address: Option<&Address>, now_ms: u64) -> bool {
        self.read()
            .starts
            .get(node)
            .is_some_and(|starts| starts.should_record_duplicate_process(address, now_ms))
    }

    /// Returns whether every known disk in a registration has a higher start count than the recorded one.
    pub fn starts_after(&self, registration: &Registration) -> bool {
        let derived = self.read();
        let Some(known) = derived.starts.get(&registration.node) else {
            return true;
        };

        registration.disks.iter().all(|disk| {
            let info = disk_named(&derived.topology, &registration.node, disk.name.as_str());
            let info = info.filter(|info| info.incarnation == disk.incarnation);
            info.and_then(|info| known.disks.get(&info.id))
                .is_none_or(|starts| disk.starts > *starts)
        })
    }

    /// Returns the response to a registration that would change nothing, and so needs no Raft entry. Returns
    /// `None` otherwise.
    pub fn registered(&self, registration: &Registration) -> Option<Vec<RegisteredDisk>> {
        let derived = self.read();
        let node = derived.topology.nodes.get(&registration.node)?;
        let starts = derived.starts.get(&registration.node)?;
        if *configured_zone(node) != registration.zone
            || node.address != registration.address
            || starts.process != registration.process
            || starts.release.as_ref() != Some(&registration.release)
        {
            return None;
        }

        let same = |disk: &DiskRegistration| {
            let known = disk_named(&derived.topology, &registration.node, disk.name.as_str())?;
            let equal = known.configured_weight == disk.weight
                && known.max_bytes == disk.max_bytes
                && known.incarnation == disk.incarnation
                && known.public_key == disk.public_key
                && starts.disks.get(&known.id) == Some(&disk.starts);
            equal.then_some(RegisteredDisk {
                id: known.id,
                starts: disk.starts,
            })
        };
        registration.disks.iter().map(same).collect()
    }
}
