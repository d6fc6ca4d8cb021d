//! Injects load and faults into a world: client requests, crashes, disk loss, partitions and archive stalls.
//! Finally heals everything.

use wmall_rbft::{Input, Nonce, Sequence};

use crate::fault::FaultKind;
use crate::ledger::Request;
use crate::report::Count;
use crate::rng::Rng;
use crate::streams::RngStreamId;
use crate::world::{Event, World, fault_phase_ms};

impl World {
    /// Submits client requests to a random validator.
    pub(super) fn submit_client_requests(&mut self) {
        let mut rng = self.streams.fork(RngStreamId::Client);
        let index = rng.random_below(self.report.size as u64) as usize;
        let count = 1 + rng.random_below(4);
        let numbers: Vec<u64> = (0..count).map(|i| self.next_request + i).collect();
        self.next_request += count;

        if self.nodes[index].replica.is_some() && self.faults.should_inject(FaultKind::Request, 0) {
            let mut requests: Vec<Request> = numbers.iter().map(|n| Request::Plain(*n)).collect();
            if self.mix.changes && rng.one_in(12) {
                let seat = rng.random_below(self.report.size as u64) as u16;
                let spare = self.report.size + rng.random_below(2) as usize;
                requests.push(Request::Swap(seat, self.keys.public_key_of_node(spare)));
            }
            self.submit_batch(index, &requests);
        }

        if self.now < fault_phase_ms(self.report.size) + 2_000 {
            // Slow down with more validators, since each block takes more messages.
            let pause = 20
                + self
                    .streams
                    .rng_of(RngStreamId::Client)
                    .random_below(self.mix.pause_ms);
            let ms = pause * (1 + self.report.size as u64 / 6);
            self.schedule_after(ms, Event::Client);
        }
    }

    /// Injects a random fault: crashes nodes, starts or ends a partition, or changes which peers
    /// each twin talks to. Twins are two nodes that share one validator key.
    pub(super) fn inject_fault(&mut self) {
        let mut rng = self.streams.fork(RngStreamId::Fault);
        if self.healed || !self.faults.should_inject(FaultKind::Break, 0) {
            return;
        }
        if self.has_twins() && rng.one_in(2) {
            self.reassign_twin_peers(&mut rng);
            return;
        }

        let choice = rng.random_below(self.mix.crashes + self.mix.partitions);
        if choice < self.mix.crashes {
            let index = rng.random_below(self.nodes.len() as u64) as usize;
            // Occasionally cut the power to all nodes.
            let all = rng.one_in(8);
            self.report[Count::PowerCuts] += u64::from(all);
            for index in if all {
                0..self.nodes.len()
            } else {
                index..index + 1
            } {
                // Crash either during the next sync, or right now.
                if !all && self.mix.sync_ms > 0 && rng.one_in(2) {
                    self.nodes[index].crashes_in_next_sync = true;
                } else {
                    self.crash_node(index, &mut rng);
                }
            }
        } else {
            let halves = (0..self.nodes.len()).map(|_| rng.one_in(2)).collect();
            self.partition = if self.partition.is_some() {
                None
            } else {
                Some(halves)
            };
            self.report[Count::Partitions] += u64::from(self.partition.is_some());
        }
    }

    /// Crashes a running, correct node, possibly wipes its disk, and schedules its restart.
    pub(super) fn crash_node(&mut self, index: usize, rng: &mut Rng) {
        if self.healed || self.nodes[index].replica.is_none() || self.nodes[index].byzantine {
            return;
        }

        self.report[Count::Crashes] += 1;
        // A prefix of the unsynced records may survive the crash.
        let surviving = rng.random_below(self.nodes[index].unsynced.len() as u64 + 1) as usize;
        self.report[Count::Torn] += u64::from(surviving < self.nodes[index].unsynced.len());
        for record in self.nodes[index].crash(surviving) {
            if let Some(spec) = &mut self.spec {
                spec.on_persisted(index, &record);
            }
        }
        self.trace(|| format!("{index} crashes"));

        // Wipe the disk only if the wiped nodes and the adversaries together stay within F, the
        // number of faults that consensus tolerates. Beyond that, recovery would need an operator.
        let set = &self.genesis.0;
        let seats = 0..self.report.size;
        let faulty =
            self.nodes[seats].iter().filter(|n| n.byzantine).count() + self.awaiting_rejoin.len();
        let loses_disk = self.mix.amnesia && faulty < set.faulty() && rng.one_in(2);
        if loses_disk && index < self.report.size && !self.awaiting_rejoin.contains(&index) {
            let (set, ledger) = self.genesis.clone();
            let nonce = Nonce(rng.next_u64());
            self.nodes[index].wipe_disk(&set, ledger, nonce);
            self.awaiting_rejoin.insert(index);
            self.report[Count::Forgotten] += 1;
        }

        let ms = rng.random_below(4_000);
        self.schedule_after(ms, Event::Restart { node: index });
    }

    /// Archives the chain up to the highest stable checkpoint unless the archive stalls, and notifies all
    /// nodes.
    pub(super) fn archive_stable_blocks(&mut self) {
        let stable = self
            .correct_nodes()
            .filter_map(|n| n.replica.as_ref())
            .map(|r| r.stable().0)
            .max()
            .unwrap_or(0);

        let holds_up = !self.healed
            && self.streams.rng_of(RngStreamId::Archive).random_below(100) < self.mix.archive;
        let holds_up = holds_up && self.faults.should_inject(FaultKind::Hold, 0);
        self.report[Count::Held] += u64::from(holds_up);
        if !holds_up {
            self.archive_up_to = self.archive_up_to.max(stable);
        }

        for index in 0..self.nodes.len() {
            let up_to = self.archive_up_to.min(self.nodes[index].ledger.sequence.0);
            if self.nodes[index].replica.is_some() {
                self.step_replica(index, Input::Archived(Sequence(up_to)));
            }
        }

        self.schedule_after(300, Event::Archive);
    }

    /// Heals the network and restarts all nodes; only the adversaries keep misbehaving. Every batch that a
    /// correct validator holds at this point must eventually be executed.
    pub(super) fn heal_network_and_restart_nodes(&mut self) {
        self.healed = true;
        self.partition = None;
        for index in 0..self.nodes.len() {
            if self.nodes[index].replica.is_none() {
                self.start_node(index);
            }
        }

        for node in self.nodes.iter_mut().filter(|n| !n.byzantine) {
            let held: Vec<_> = node.batches.values().cloned().collect();
            held.iter().for_each(|batch| node.track_requests(batch));
        }
    }
}
