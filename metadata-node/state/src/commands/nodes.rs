//! Data nodes and their disks as they come up: their numbers, their incarnations, and how often each has been
//! opened.
//!
//! A disk's number of starts is durable on the disk and here. A disk that comes with a lower one is an older
//! copy of what it was, and one with the same number in another process is a second copy: what it holds does
//! not count before it has been looked through. It is told to go on above all numbers that any copy has had,
//! so the other one is told apart as well.

use wmall_proto::event::EventKind;
use wmall_proto::rpc::{DiskRegistration, RegisteredDisk, Registration, Response};
use wmall_proto::status::CloneStatus;
use wmall_proto::topology::{DiskInfo, NodeInfo, Topology};
use wmall_proto::{Address, DiskId, ErrorCode, NodeName, Role, RpcError};

use crate::commands::admission::{Usual, check_disks, of_node, said_zone, zone_changes_rows};
use crate::context::{Context, Outcome};
use crate::recent::ChangedPart;
use crate::starts::{CloneSeen, NO_PROCESS, NodeStarts};
use crate::{State, keys};

/// A second process may come back, and an operator may be asleep: the status names it for a day.
const CLONE_SHOWN_MS: u64 = 86_400_000;
/// A process that is refused asks again every five seconds, which is worth no entry each time.
const CLONE_RECORD_MS: u64 = 600_000;
/// Nor are several that take turns.
const OTHER_CLONE_RECORD_MS: u64 = 15_000;

impl Context<'_> {
    /// A node comes up. Known disks keep their numbers; one with a new incarnation has lost what it held,
    /// so every group it is in becomes dirty as of now.
    pub(crate) fn register(
        &mut self,
        registration: Registration,
        replaces: Option<[u8; 16]>,
        older: &[DiskId],
    ) -> Outcome {
        check_disks(&registration, &self.derived.topology)?;
        self.check_release(&registration)?;
        let runs =
            self.derived.starts.get(&registration.node).map(|s| s.process).filter(|p| *p != NO_PROCESS);
        if runs != replaces {
            let reason = format!("another process registered as node {} at the same time", registration.node);
            return Err(RpcError::new(ErrorCode::Busy, reason).into());
        }
        let Registration { node, zone, address, process, release, disks } = registration;
        self.record_holder(Role::Data, &node)?;
        let topology = &self.derived.topology;
        let before = topology.nodes.get(&node);
        let maintenance_until_ms = before.and_then(|n| n.maintenance_until_ms);
        let counts = before.map_or_else(|| zone.clone(), |before| before.zone.clone());
        // A node whose zone would give it a part of every group begins without weight.
        let has_weight = of_node(topology, &node).any(|d| d.weight > 0);
        let waits = self.derived.starts.get(&node).is_some_and(|known| known.waits)
            || (!has_weight && zone_changes_rows(&node, &counts, topology));
        let waiting_zone = (zone != counts).then_some(zone);
        let info = NodeInfo { name: node.clone(), zone: counts, address, waiting_zone, maintenance_until_ms };
        if self.derived.topology.nodes.get(&node) != Some(&info) {
            self.txn.put(keys::node(node.as_str()), &info);
            self.change_topology(ChangedPart::Rest).nodes.insert(node.clone(), info);
        }
        let known = self.derived.starts.get(&node).cloned().unwrap_or_default();
        let mut now = NodeStarts { process, release: Some(release), ..known.clone() };
        let mut registered = Vec::with_capacity(disks.len());
        for disk in disks {
            let (id, new_life) = self.register_disk(&node, &disk, waits);
            let mut starts = disk.starts;
            let is_copy = known.is_copy(id, &process, starts) || older.contains(&id);
            if !new_life && is_copy {
                starts = known.disks.get(&id).map_or(starts, |known| starts.max(known.saturating_add(1)));
                self.emit_copy(id);
            }
            now.disks.insert(id, starts);
            registered.push(RegisteredDisk { id, starts });
        }
        if now != known {
            self.txn.put(keys::starts(&node), &now);
            self.derived.starts.insert(node, now);
        }
        Ok(Response::Registered(registered))
    }

    /// The pieces of an older copy of a disk count only once they have been looked through.
    fn emit_copy(&mut self, disk: DiskId) {
        self.mark_unverified(disk);
        self.emit(EventKind::DiskCopied { disk });
    }

    /// Enters a disk in the map. Returns its number, and whether it is in another life than it was.
    fn register_disk(&mut self, node: &NodeName, disk: &DiskRegistration, waits: bool) -> (DiskId, bool) {
        let known = disk_named(&self.derived.topology, node, disk.name.as_str()).cloned();
        let id = known.as_ref().map_or_else(|| self.next_disk(), |d| d.id);
        let new_life = known.as_ref().is_some_and(|d| d.incarnation != disk.incarnation);
        let (weight, weight_waits) = self.admit_disk(node, disk, known.as_ref(), waits);
        let info = DiskInfo {
            id,
            node: node.clone(),
            name: disk.name.to_string(),
            weight,
            configured_weight: disk.weight,
            weight_waits,
            max_bytes: disk.max_bytes,
            incarnation: disk.incarnation,
            public_key: disk.public_key,
            draining: known.as_ref().is_some_and(|d| d.draining),
            drain_paused: known.as_ref().is_some_and(|d| d.drain_paused),
            successor: known.as_ref().and_then(|d| d.successor),
            // A wiped disk begins anew; what it did wrong is gone with its content.
            quarantined_ms: known.as_ref().filter(|_| !new_life).and_then(|d| d.quarantined_ms),
            // The leader ends that when it hears the disk.
            down_since_ms: known.as_ref().and_then(|d| d.down_since_ms),
        };
        if known.as_ref() != Some(&info) {
            self.txn.put(keys::disk(id), &info);
            self.change_topology(ChangedPart::Rest).disks.insert(id, info);
        }
        if new_life {
            self.mark_all_dirty(id);
        }
        (id, new_life)
    }

    /// The weight of a disk that registers, and whether the one that it asks for waits. An operator's layout
    /// holds until the configuration says something new.
    fn admit_disk(
        &self,
        node: &NodeName,
        disk: &DiskRegistration,
        known: Option<&DiskInfo>,
        waits: bool,
    ) -> (u32, bool) {
        if let Some(known) = known.filter(|known| known.configured_weight == disk.weight) {
            return (known.weight, known.weight_waits);
        }
        let present = known.map(|known| known.weight);
        if waits {
            let present = present.unwrap_or(0);
            return (present, present != disk.weight);
        }
        let topology = &self.derived.topology;
        // Rows are drawn when the first pool is made. It sees the weights.
        if topology.pools.is_empty() {
            return (disk.weight, false);
        }
        let others = of_node(topology, node).filter(|d| d.name != disk.name.as_str());
        let of_others = others.map(|d| u64::from(d.weight)).sum();
        Usual::beside(node, topology).admit(disk.weight, of_others, present)
    }

    /// Notes a second process of a known node, for the status.
    pub(crate) fn record_clone(&mut self, node: NodeName, address: Option<Address>) -> Outcome {
        let runs_at = self.derived.topology.nodes.get(&node).map(|known| known.address.clone());
        let starts = self.derived.starts.get(&node).cloned();
        if let Some((known, runs_at)) = starts.zip(runs_at)
            && known.lacks_clone(address.as_ref(), self.now_ms)
        {
            let clone = Some(CloneSeen { at_ms: self.now_ms, address, runs_at });
            let starts = NodeStarts { clone, ..known };
            self.txn.put(keys::starts(&node), &starts);
            self.derived.starts.insert(node, starts);
        }
        Ok(Response::Done)
    }

    /// All that the node of this name asks for waits for an operator from now on.
    pub(crate) fn wait_for_layout(&mut self, node: &NodeName) {
        let known = self.derived.starts.get(node).cloned().unwrap_or_default();
        let waits = NodeStarts { waits: true, ..known };
        self.txn.put(keys::starts(node), &waits);
        self.derived.starts.insert(node.clone(), waits);
    }

    fn next_disk(&mut self) -> DiskId {
        self.derived.counters.next_disk += 1;
        DiskId(self.derived.counters.next_disk)
    }
}

fn disk_named<'a>(topology: &'a Topology, node: &NodeName, name: &str) -> Option<&'a DiskInfo> {
    topology.disks.values().find(|d| d.node == *node && d.name == name)
}

impl NodeStarts {
    /// False if this second process was noted less than [`CLONE_RECORD_MS`] ago, or any less than
    /// [`OTHER_CLONE_RECORD_MS`].
    fn lacks_clone(&self, address: Option<&Address>, now_ms: u64) -> bool {
        self.clone.as_ref().is_none_or(|seen| {
            let same = seen.address.as_ref() == address;
            let pause = if same { CLONE_RECORD_MS } else { OTHER_CLONE_RECORD_MS };
            seen.at_ms.saturating_add(pause) <= now_ms
        })
    }
}

impl State {
    /// The process that goes by a node's name; none if it has to register again.
    pub fn process_of(&self, node: &NodeName) -> Option<[u8; 16]> {
        self.read().starts.get(node).map(|starts| starts.process).filter(|process| *process != NO_PROCESS)
    }

    /// Second processes of the last `CLONE_SHOWN_MS` milliseconds.
    pub fn clones(&self, now_ms: u64) -> Vec<CloneStatus> {
        let derived = self.read();
        let of = |(name, starts): (&NodeName, &NodeStarts)| {
            let shown = |seen: &CloneSeen| seen.at_ms.saturating_add(CLONE_SHOWN_MS) > now_ms;
            let CloneSeen { at_ms, address, runs_at } = starts.clone.clone().filter(shown)?;
            Some(CloneStatus { name: name.clone(), address: runs_at, refused: address, seen_ms: at_ms })
        };
        derived.starts.iter().filter_map(of).collect()
    }

    /// Whether a second process of this node is worth an entry.
    pub fn is_news(&self, node: &NodeName, address: Option<&Address>, now_ms: u64) -> bool {
        self.read().starts.get(node).is_some_and(|starts| starts.lacks_clone(address, now_ms))
    }

    /// Whether all known disks of a registration have been opened after what is known of them.
    pub fn starts_after(&self, registration: &Registration) -> bool {
        let derived = self.read();
        let Some(known) = derived.starts.get(&registration.node) else { return true };
        registration.disks.iter().all(|disk| {
            let info = disk_named(&derived.topology, &registration.node, disk.name.as_str());
            let info = info.filter(|info| info.incarnation == disk.incarnation);
            info.and_then(|info| known.disks.get(&info.id)).is_none_or(|starts| disk.starts > *starts)
        })
    }

    /// The answer to a registration that changes nothing, and so costs no entry.
    pub fn registered(&self, registration: &Registration) -> Option<Vec<RegisteredDisk>> {
        let derived = self.read();
        let node = derived.topology.nodes.get(&registration.node)?;
        let starts = derived.starts.get(&registration.node)?;
        if *said_zone(node) != registration.zone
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
            equal.then_some(RegisteredDisk { id: known.id, starts: disk.starts })
        };
        registration.disks.iter().map(same).collect()
    }
}
