//! Performs a replica's outputs in the simulated world: syncs, sends, block execution and state transfers. It
//! plays the role of the real validator's engine, without disks or sockets.

use wmall_rbft::{Batch, Certificate, Committed, Digest, Input, Message, Output, Record, To};

use crate::adversary::ValidatorPosition;
use crate::fault::FaultKind;
use crate::ledger::{Ledger, Request, encode_requests};
use crate::node::Node;
use crate::report::Count;
use crate::streams::RngStreamId;
use crate::world::{Event, World};

impl World {
    /// Performs a replica's outputs in order. Records are written immediately, and later outputs wait until
    /// they are synced. Outputs of any step that this triggers are queued after those already waiting.
    pub(super) fn perform_outputs(&mut self, index: usize, outputs: Vec<Output>) {
        for record in self.nodes[index].outbox.take(outputs) {
            self.write_record(index, record);
        }
        self.start_sync(index);
        self.drain_outbox(index);
    }

    fn write_record(&mut self, index: usize, record: Record) {
        self.trace(|| {
            format!("{index} persists {record:?}")
                .chars()
                .take(300)
                .collect()
        });

        let prepared = matches!(record, Record::Prepared { .. });
        if prepared && !self.healed && self.now >= self.isolated.1 {
            let mut rng = self.streams.fork(RngStreamId::Node(index));
            if rng.one_in(self.mix.cuts) && self.faults.should_inject(FaultKind::Cut, index) {
                self.isolated = (index, self.now + 200 + rng.random_below(4_000));
                self.report[Count::Cuts] += 1;
            }
        }

        self.nodes[index].unsynced.push(record);
    }

    /// Starts syncing the written records, unless a sync is running. Records written meanwhile need another
    /// sync.
    fn start_sync(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        if node.syncing > 0 || node.unsynced.is_empty() {
            return;
        }

        node.syncing = node.unsynced.len();
        let life = node.incarnation;
        let doomed = std::mem::take(&mut node.crashes_in_next_sync);

        let mut rng = self.streams.fork(RngStreamId::Node(index));
        let ms = if self.mix.sync_ms == 0 {
            0
        } else {
            rng.random_below(self.mix.sync_ms + 1)
        };
        self.report[Count::SlowSyncs] += u64::from(ms > self.mix.delay_ms);

        if doomed {
            let crash_after_ms = rng.random_below(ms + 1);
            self.schedule_after(crash_after_ms, Event::Crash { node: index, life });
        }
        self.schedule_after(ms, Event::Synced { node: index, life });
    }

    /// Completes a sync: makes the covered records durable, and performs the outputs that waited
    /// for them.
    pub(super) fn on_synced(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let covered = std::mem::take(&mut node.syncing);
        node.outbox.synced(covered as u64);

        for record in node.unsynced.drain(..covered) {
            node.disk.apply(&record);
            if let Some(spec) = self.spec.as_mut().filter(|_| !node.byzantine) {
                spec.on_persisted(index, &record);
            }
            if let Record::Stable(_) = record {
                self.report[Count::Checkpoints] += 1;
            }
            if let Record::Entered(_) = record {
                self.report[Count::Views] += 1;
            }
        }

        self.start_sync(index);
        self.drain_outbox(index);
    }

    /// Performs the outputs that are no longer waiting for a sync, including any new ones that they cause.
    fn drain_outbox(&mut self, index: usize) {
        if std::mem::replace(&mut self.nodes[index].draining, true) {
            return;
        }
        while let Some(output) = self.nodes[index].outbox.pop() {
            self.perform_output(index, output);
        }
        self.nodes[index].draining = false;
    }

    fn perform_output(&mut self, index: usize, output: Output) {
        match output {
            Output::Persist(_) => {}
            Output::Send { to, message } => self.send(index, to, message),
            Output::SendBatch { to, digest } => {
                if let Some(batch) = self.nodes[index].batches.get(&digest).cloned() {
                    self.send(index, to, Message::Batch(batch));
                }
            }
            Output::StoreBatch(_, batch) => {
                let ms = self
                    .streams
                    .rng_of(RngStreamId::Node(index))
                    .random_below(self.mix.sync_ms + 2);
                let life = self.nodes[index].incarnation;
                self.schedule_after(
                    ms,
                    Event::BatchSynced {
                        node: index,
                        life,
                        batch: Box::new(batch),
                    },
                );
            }
            Output::Busy(_) => self.report[Count::Busy] += 1,
            Output::DropBatch(digest) => {
                self.trace(|| format!("{index} drops {digest:?}"));
                self.nodes[index].batches.remove(&digest);
            }
            Output::Execute(block) => self.execute_block(index, &block),
            Output::SyncState(certificate) => {
                let node = &mut self.nodes[index];
                // If the node is already fetching this checkpoint's state, do not start a second
                // transfer.
                if node.fetching.replace(certificate.vote.sequence)
                    != Some(certificate.vote.sequence)
                {
                    self.schedule_state_transfer(index, certificate);
                }
            }
            Output::Rejoin(nonce) => {
                let key = self.nodes[index].key;
                self.next_request += 1;
                self.submit_batch(
                    index,
                    &[
                        Request::Rejoin(key, nonce),
                        Request::Plain(self.next_request - 1),
                    ],
                );
            }
            Output::Evidence(evidence) => {
                self.report[Count::Evidence] += 1;
                // Look up the accused validator in the set of the epoch in which it voted, because
                // a new epoch may have started since.
                let set = self.nodes[index].sets.get(evidence.first.vote.epoch);
                let accused_key = set.and_then(|set| set.key(evidence.seat).copied());
                let guilty = accused_key
                    .and_then(|key| self.by_key.get(&key))
                    .is_some_and(|n| self.nodes[*n].byzantine);
                if !guilty && !self.nodes[index].byzantine {
                    self.invariants.record_violation(format!(
                        "node {index} accused a correct validator: {evidence:?}"
                    ));
                }
            }
            Output::Diverged { sequence, .. } => {
                if !self.nodes[index].byzantine {
                    self.invariants.record_violation(format!(
                        "node {index} diverged from the quorum's state at sequence {sequence}"
                    ));
                }
            }
            Output::Epoch(set) => {
                self.report[Count::Epochs] += 1;
                if !self.nodes[index].byzantine {
                    self.invariants.check_new_epoch(index, &set);
                }
                self.nodes[index].sets.insert(set);
                let replica = self.nodes[index].replica.as_ref();
                if replica.is_some_and(wmall_rbft::Rbft::takes_part)
                    && self.awaiting_rejoin.remove(&index)
                {
                    self.report[Count::Rejoins] += 1;
                }
            }
        }
    }

    /// Executes a block on a node's ledger, checks the invariants, and reports the result to the
    /// replica.
    pub(super) fn execute_block(&mut self, index: usize, block: &Committed) {
        self.trace(|| {
            format!(
                "{index} executes {} {:?}",
                block.proposal.sequence, block.proposal.batches
            )
        });

        let node = &mut self.nodes[index];
        if block.proposal.sequence <= node.ledger.sequence {
            // A state transfer has already covered this block.
            return;
        }
        if block.proposal.sequence != node.ledger.sequence.next() {
            if !node.byzantine {
                self.invariants.record_violation(format!(
                    "node {index} executed block {} out of order",
                    block.proposal.sequence
                ));
            }
            return;
        }

        let correct = !node.byzantine;
        if let Some(batch) = self.find_forged_batch(index, block).filter(|_| correct) {
            self.invariants.record_violation(format!(
                "node {index} executed a batch that its origin never created: {batch:?}"
            ));
        }

        let node = &mut self.nodes[index];
        if correct {
            let bound = self.archive_up_to + self.config.archive_bound;
            self.invariants
                .check_archive_bound(index, block.proposal.sequence, bound);
            self.invariants
                .check_executed(node, block, &self.chain, &node.batches);
            if let Some(spec) = &mut self.spec {
                spec.on_executed(index, block);
            }
        }

        let has_all_batches = block
            .proposal
            .batches
            .iter()
            .all(|digest| node.batches.contains_key(digest));
        if !has_all_batches {
            return;
        }

        let digest = block.proposal.digest(&self.chain);
        node.ledger.execute(block, &node.batches, &digest);
        let sequence = node.ledger.sequence;
        let state = node.ledger.digest;
        let change = node.ledger.change.clone();

        // Like the real ledger, take an extra checkpoint after an empty or small block, in addition
        // to those at the regular interval.
        let is_extra = self.has_extra_checkpoints && block.proposal.batches.len() <= 1;
        if is_extra {
            node.replica
                .iter_mut()
                .for_each(|replica| replica.request_checkpoint(sequence));
            self.spec
                .iter_mut()
                .for_each(|spec| spec.allow_checkpoint(sequence));
        }

        if is_extra || sequence.0.is_multiple_of(self.config.checkpoint_interval) {
            node.snapshots.insert(sequence, node.ledger.clone());
            // Prune the snapshots below the stable checkpoint.
            let stable = node.disk.low();
            node.snapshots.retain(|at, _| *at >= stable);
            if !node.byzantine {
                self.states.insert((sequence, state), node.ledger.clone());
            }
        }

        if !node.byzantine {
            self.invariants.check_state(index, sequence, state);
        }

        let done = node.executed_batches();
        let input = Input::Executed {
            sequence,
            state,
            change,
            done,
        };
        if self.mix.execute_ms == 0 {
            return self.step_replica(index, input);
        }

        let ms = self
            .streams
            .rng_of(RngStreamId::Node(index))
            .random_below(self.mix.execute_ms + 1);
        let node = &mut self.nodes[index];
        node.executed_at = node.executed_at.max(self.now) + ms;
        let at = node.executed_at;
        let life = node.incarnation;
        self.schedule_at(
            at,
            Event::Executed {
                node: index,
                life,
                input: Box::new(input),
            },
        );
    }

    /// Returns a batch of the block that names a correct validator as its origin, but that this validator
    /// never created.
    fn find_forged_batch(&self, index: usize, block: &Committed) -> Option<Digest> {
        let held = block
            .proposal
            .batches
            .iter()
            .filter_map(|digest| self.nodes[index].batches.get(digest));
        let is_genuine = |batch: &Batch| {
            let is_byzantine = self
                .by_key
                .get(&batch.origin)
                .is_some_and(|n| self.nodes[*n].byzantine);
            is_byzantine || self.created_batches.contains(&batch.digest())
        };
        held.filter(|batch| !is_genuine(batch))
            .map(Batch::digest)
            .next()
    }

    /// Schedules an attempt to fetch the state of a checkpoint, after a random delay.
    fn schedule_state_transfer(&mut self, index: usize, certificate: Certificate) {
        let ms = 5 + self
            .streams
            .rng_of(RngStreamId::Node(index))
            .random_below(200);
        let life = self.nodes[index].incarnation;
        self.schedule_after(
            ms,
            Event::Update {
                node: index,
                life,
                certificate: Box::new(certificate),
            },
        );
    }

    /// Fetches a checkpoint's state from the archive, or from a reachable peer that has it or claims to.
    /// Rejects a state with the wrong digest.
    fn fetch_state(&mut self, index: usize, certificate: &Certificate) -> Option<Ledger> {
        let wanted = (certificate.vote.sequence, certificate.vote.digest);
        let is_partitioned = |n: usize| {
            self.partition
                .as_ref()
                .is_some_and(|halves| halves[n] != halves[index])
        };
        let has = |n: &Node| n.byzantine || n.snapshots.contains_key(&wanted.0);
        let within_reach = |n: &&Node| {
            n.index != index && n.replica.is_some() && !is_partitioned(n.index) && has(n)
        };

        let mut sources: Vec<Option<usize>> = self
            .nodes
            .iter()
            .filter(within_reach)
            .map(|n| Some(n.index))
            .collect();
        // The archive is a source too, since archived blocks can be replayed.
        sources.extend((wanted.0.0 <= self.archive_up_to).then_some(None));
        if sources.is_empty() {
            self.report[Count::NoSource] += 1;
            return None;
        }

        let Some(peer) = self.streams.rng_of(RngStreamId::Node(index)).pick(&sources) else {
            return self.states.get(&wanted).cloned();
        };

        let mut state = self.nodes[peer].snapshots.get(&wanted.0);
        if self.nodes[peer].byzantine && self.faults.should_inject(FaultKind::Lie, peer) {
            // The adversary passes off its newest state as the requested one.
            state = self.nodes[peer].snapshots.values().next_back();
            self.report[Count::LiedAboutState] += 1;
        }
        state
            .filter(|state| (state.sequence, state.digest) == wanted)
            .cloned()
    }

    /// Fetches and installs the state of a checkpoint. Schedules a retry if the fetch fails.
    pub(super) fn try_state_transfer(&mut self, index: usize, certificate: &Certificate) {
        let sequence = certificate.vote.sequence;
        if self.nodes[index].fetching != Some(sequence) {
            return;
        }
        let Some(state) = self.fetch_state(index, certificate) else {
            return self.schedule_state_transfer(index, certificate.clone());
        };

        self.report[Count::Updates] += 1;
        self.nodes[index].fetching = None;
        let node = &mut self.nodes[index];
        if sequence > node.ledger.sequence {
            node.ledger = state.clone();
        }
        node.snapshots.insert(sequence, state.clone());
        if let Some(spec) = self.spec.as_mut().filter(|_| !node.byzantine) {
            spec.on_state_transfer(index, sequence);
        }

        let change = state.change;
        let done = node.executed_batches();
        self.step_replica(
            index,
            Input::StateSynced {
                certificate: certificate.clone(),
                change,
                done,
            },
        );
    }

    pub(super) fn send(&mut self, from: usize, to: To, message: Message) {
        if let Message::Negotiate { nonce, .. } | Message::RecoveryInit { nonce, .. } = &message {
            self.nodes[from].request_nonce = Some(*nonce);
        }

        let node = &self.nodes[from];
        if !node.byzantine {
            self.invariants.check_sent_message(node, &message);
            if let Some(spec) = &mut self.spec {
                spec.on_sent(from, &message);
            }
        }

        let receivers: Vec<usize> = match to {
            To::One(key) => self.by_key.get(&key).copied().into_iter().collect(),
            To::All => {
                let Some(replica) = &node.replica else { return };
                let seats = replica
                    .set()
                    .seats()
                    .filter_map(|seat| replica.set().key(seat));
                let others = seats.filter(|key| **key != node.key);
                others
                    .filter_map(|key| self.by_key.get(key))
                    .copied()
                    .collect()
            }
        };

        for receiver in receivers {
            for message in self.outgoing_messages(from, receiver, &message) {
                self.transmit(from, receiver, message);
            }
        }
    }

    /// Returns the messages that a node really sends: the original message, unless the node is an
    /// adversary.
    fn outgoing_messages(&mut self, from: usize, to: usize, message: &Message) -> Vec<Message> {
        let node = &self.nodes[from];
        if let Some(adversary) = self.adversaries.get_mut(&from)
            && let Some(replica) = &node.replica
        {
            let mut rng = self.streams.fork(RngStreamId::Lie(from));
            let view = replica.view();
            let stable = replica.stable();
            let window = self.config.window();
            let at = ValidatorPosition {
                set: replica.set(),
                key: node.key,
                view,
                stable,
                window,
            };

            let output = adversary.intercept(message.clone(), to, &at, &mut rng);
            if output.misbehaviours.is_empty() || self.faults.should_inject(FaultKind::Lie, from) {
                output
                    .misbehaviours
                    .iter()
                    .for_each(|act| self.report[*act] += 1);
                return output.messages;
            }
        }
        vec![message.clone()]
    }

    /// Sends a message over the simulated network, which may drop, duplicate or delay it.
    pub(super) fn transmit(&mut self, from: usize, to: usize, message: Message) {
        let Some(to) = self.resolve_receiver(from, to) else {
            return;
        };

        let is_partitioned = self
            .partition
            .as_ref()
            .is_some_and(|halves| halves[from] != halves[to]);
        let loss = if self.healed { 0 } else { self.mix.loss };
        let link = from << 8 | to;
        let mut rng = self.streams.fork(RngStreamId::Link(from, to));
        let is_dropped_kind =
            !self.healed && self.mix.dropped_kinds.contains(&message.kind()) && !rng.one_in(3);
        let cut = self.now < self.isolated.1
            && !self.healed
            && (from == self.isolated.0 || to == self.isolated.0);
        let lost = is_dropped_kind || rng.one_in(loss);
        if is_partitioned || cut || lost && self.faults.should_inject(FaultKind::Loss, link) {
            self.report[Count::Lost] += 1;
            return;
        }

        let twice = !self.healed && rng.one_in(self.mix.repeat);
        let copies = if twice && self.faults.should_inject(FaultKind::Repeat, link) {
            2
        } else {
            1
        };
        self.report[Count::Repeated] += copies - 1;

        let key = self.nodes[from].key;
        for _ in 0..copies {
            let max_delay_ms = if self.healed {
                self.mix.delay_ms.min(20)
            } else {
                self.mix.delay_ms
            };
            let ms = 1 + rng.random_below(max_delay_ms);
            let before = self.links.entry((from, to)).or_default();
            self.report[Count::Overtaken] += u64::from(*before > self.now + ms);
            *before = self.now + ms;
            self.schedule_after(
                ms,
                Event::Deliver {
                    to,
                    from: key,
                    message: Box::new(message.clone()),
                },
            );
        }
    }

    pub(super) fn submit_batch(&mut self, index: usize, requests: &[Request]) {
        let node = &self.nodes[index];
        let batch = Batch::sign(
            &self.chain,
            node.key,
            encode_requests(requests),
            &*node.signer(),
        );
        let is_validator = node
            .replica
            .as_ref()
            .is_some_and(|r| r.set().seat_of(&node.key).is_some());
        if !is_validator {
            return;
        }

        if !node.byzantine {
            self.created_batches.insert(batch.digest());
        }
        self.step_replica(index, Input::Submit(batch));
    }
}
