//! The simulated world of one seed: an event queue in virtual time, links that drop, duplicate, delay and
//! partition, slow disks that lose writes, and adversaries. All but the adversaries then heal, and every
//! correct validator must execute every request that any of them holds.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use wmall_rbft::{
    Batch, ChainId, Config, Digest, Epoch, InjectableBug, Input, Message, PublicKey, Rejected,
    Rules, Sequence, Time, ValidatorSet, verify,
};

use crate::adversary::Adversary;
use crate::fault::{Fault, FaultSelector};
use crate::invariants::InvariantChecker;
use crate::keys::SignatureScheme;
use crate::ledger::Ledger;
use crate::mix::FaultMix;
use crate::node::Node;
use crate::report::{Count, Report};
use crate::rng::Rng;
use crate::spec::ProtocolSpecChecker;
use crate::streams::{RngStreamId, RngStreams};
use crate::twins::Twins;

/// Validator counts that seeds choose from.
pub const VALIDATOR_SET_SIZES: [usize; 6] = [4, 5, 6, 7, 10, 21];
/// Returns the duration of the fault phase in virtual milliseconds. It is shorter for large sets, where a
/// block takes a thousand messages.
pub(super) fn fault_phase_ms(size: usize) -> u64 {
    if size > 10 { 7_000 } else { 20_000 }
}
/// Time allowed after healing for all requests to execute, in virtual milliseconds.
const LIVENESS_TIMEOUT_MS: u64 = 300_000;

/// An event in virtual time. An event that names a node's incarnation is ignored if the node has
/// crashed since.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Event {
    Deliver {
        to: usize,
        from: PublicKey,
        message: Box<Message>,
    },
    Tick {
        node: usize,
        life: u64,
    },
    Synced {
        node: usize,
        life: u64,
    },
    BatchSynced {
        node: usize,
        life: u64,
        batch: Box<Batch>,
    },
    Executed {
        node: usize,
        life: u64,
        input: Box<Input>,
    },
    Update {
        node: usize,
        life: u64,
        certificate: Box<wmall_rbft::Certificate>,
    },
    Signed {
        node: usize,
        life: u64,
        bytes: Vec<u8>,
    },
    Client,
    Fault,
    Crash {
        node: usize,
        life: u64,
    },
    Restart {
        node: usize,
    },
    Archive,
    Heal,
}

/// A queued event, with its time and a serial number that orders simultaneous events.
struct ScheduledEvent(u64, u64, Event);

impl PartialEq for ScheduledEvent {
    fn eq(&self, other: &Self) -> bool {
        (self.0, self.1) == (other.0, other.1)
    }
}
impl Eq for ScheduledEvent {}
impl PartialOrd for ScheduledEvent {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for ScheduledEvent {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.0, self.1).cmp(&(other.0, other.1))
    }
}

/// The state of one simulation run.
pub struct World {
    /// Whether the ledger also takes checkpoints outside the regular checkpoint interval.
    pub has_extra_checkpoints: bool,
    pub(super) chain: ChainId,
    pub(super) config: Config,
    pub(super) streams: RngStreams,
    pub(super) mix: FaultMix,
    pub(super) now: u64,
    pub(super) event_serial: u64,
    queue: BinaryHeap<Reverse<ScheduledEvent>>,
    pub(super) nodes: Vec<Node>,
    pub(super) by_key: BTreeMap<PublicKey, usize>,
    pub(super) keys: SignatureScheme,
    pub(super) adversaries: BTreeMap<usize, Adversary>,
    pub(super) twins: Twins,
    pub(super) faults: FaultSelector,
    /// The specification checker, which only some worlds use.
    pub(super) spec: Option<ProtocolSpecChecker>,
    /// Each node's side of the network partition, if there is one.
    pub(super) partition: Option<Vec<bool>>,
    /// The isolated node, and the time until which it is isolated.
    pub(super) isolated: (usize, u64),
    pub(super) invariants: InvariantChecker,
    pub(super) report: Report,
    pub(super) bug: Option<InjectableBug>,
    pub(super) genesis: (ValidatorSet, Ledger),
    /// Checkpoint states that correct nodes reached, by sequence and digest. The archive serves these.
    pub(super) states: BTreeMap<(Sequence, Digest), Ledger>,
    /// Batches that correct validators created from client requests.
    pub(super) created_batches: BTreeSet<Digest>,
    pub(super) next_request: u64,
    pub(super) healed: bool,
    pub(super) archive_up_to: u64,
    /// Range of virtual milliseconds to print a trace for, from `WMALL_TRACE=from-to`.
    pub(super) trace_range: std::ops::Range<u64>,
    /// Validators that lost their disks and have not yet rejoined.
    pub(super) awaiting_rejoin: BTreeSet<usize>,
    /// Delivery time of the last message sent on each link.
    pub(super) links: BTreeMap<(usize, usize), u64>,
    /// Chain height when all requests were first executed. The run ends once that height is stable.
    completion_height: Option<Sequence>,
}

fn trace_range_from_env() -> std::ops::Range<u64> {
    let wanted = std::env::var("WMALL_TRACE").unwrap_or_default();
    let (from, to) = wanted.split_once('-').unwrap_or_default();
    from.parse().unwrap_or(0)..to.parse().unwrap_or(0)
}

/// Summarizes a message for the trace.
fn summarize_message(message: &Message) -> String {
    match message {
        Message::PrePrepare { vote, .. } => format!("pre-prepare {:?}", vote.vote),
        Message::Prepare(vote) | Message::Commit(vote) | Message::Checkpoint { vote, .. } => {
            format!("{:?} from {:?}", vote.vote, vote.seat)
        }
        Message::Stored(digests) | Message::FetchBatches(digests) => {
            format!("{} {digests:?}", message.kind())
        }
        other => other.kind().into(),
    }
}

/// Runs a seed and returns its report.
pub fn run(seed: u64, bug: Option<InjectableBug>) -> Report {
    let mut world = World::new(
        &RunParameters {
            seed,
            bug,
            ..RunParameters::default()
        },
        FaultSelector::inject_all(),
    );
    world.run_events();
    world.finish().0
}

/// Parameters of a run, for variations on a seed.
#[derive(Debug, Clone, Default)]
pub struct RunParameters {
    /// The seed that defines the world.
    pub seed: u64,
    /// The bug to inject into the correct replicas, if any.
    pub bug: Option<InjectableBug>,
    /// Selects another message order for the same faults. 0 is the seed's default.
    pub order: u64,
    /// If set, only these faults are injected.
    pub only: Option<BTreeSet<Fault>>,
}

/// Performs a run, and returns its report and the faults that were injected.
pub fn run_with(run: &RunParameters) -> (Report, Vec<Fault>) {
    let faults = run.only.clone().map_or_else(
        FaultSelector::inject_and_record_all,
        FaultSelector::inject_only,
    );
    let mut world = World::new(run, faults);
    world.run_events();
    world.finish()
}

impl World {
    fn new(
        &RunParameters {
            seed, bug, order, ..
        }: &RunParameters,
        faults: FaultSelector,
    ) -> Self {
        let mut rng = Rng::new(seed);
        let size = VALIDATOR_SET_SIZES[(seed % VALIDATOR_SET_SIZES.len() as u64) as usize];
        let config = Config {
            checkpoint_interval: rng.pick(&[1, 2, 5, 10]),
            archive_bound: 1000,
            max_batches: 8,
            drift_ms: 2_000,
            request_timeout_ms: 1_500,
            max_timeout_ms: 20_000,
            resend_ms: 400,
            batches_per_seat: rng.pick(&[4, 32, 32]),
            idle_ms: 100,
            // A long pipeline fills the window, which stresses view changes and checkpoints.
            pipeline: [1, 2, 1000, 1000][(seed / VALIDATOR_SET_SIZES.len() as u64 % 4) as usize],
        };
        let mix = FaultMix::choose_randomly(size, &mut rng);
        let config = Config {
            archive_bound: if mix.archive > 0 {
                4 * config.window()
            } else {
                100_000
            },
            ..config
        };

        let chain = ChainId(Digest([3; 32]));
        // Real signatures are slow, so only one in 64 of the small worlds uses them.
        let keys = if seed / 6 % 64 == 5 && size <= 7 {
            SignatureScheme::Real
        } else {
            SignatureScheme::Stub
        };
        let seats: Vec<PublicKey> = (0..size).map(|n| keys.public_key_of_node(n)).collect();
        let set =
            ValidatorSet::new(Epoch(0), seats.clone()).expect("the keys should form a valid set");
        let ledger = Ledger::new(seats, config);
        // Add two spare nodes that can join the validator set later.
        let mut nodes: Vec<Node> = (0..size + 2)
            .map(|n| Node::new(n, (keys, n), &set, ledger.clone()))
            .collect();
        // In one world of five, two thirds of the keys are slow.
        for node in nodes
            .iter_mut()
            .filter(|node| seed % 5 == 3 && node.index % 3 != 2)
        {
            node.slow_key = Some(Default::default());
        }
        let by_key = nodes.iter().map(|n| (n.key, n.index)).collect();

        let mut report = Report::for_validator_count(size);
        report[Count::Sealed] = u64::from(keys == SignatureScheme::Real);
        let mut world = Self {
            chain,
            config,
            mix,
            now: 0,
            event_serial: 0,
            queue: BinaryHeap::new(),
            nodes,
            by_key,
            keys,
            adversaries: BTreeMap::new(),
            twins: Twins::default(),
            faults,
            spec: None,
            partition: None,
            isolated: (0, 0),
            invariants: InvariantChecker::new(keys.checker()),
            report,
            bug,
            genesis: (set.clone(), ledger),
            states: BTreeMap::new(),
            created_batches: BTreeSet::new(),
            next_request: 0,
            healed: false,
            archive_up_to: 0,
            trace_range: trace_range_from_env(),
            awaiting_rejoin: BTreeSet::new(),
            links: BTreeMap::new(),
            completion_height: None,
            has_extra_checkpoints: seed % 5 >= 3,
            streams: RngStreams::new(seed, order),
        };

        let faulty = rng.random_below(set.faulty() as u64 + 1) as usize;
        for _ in 0..faulty {
            let index = rng.random_below(size as u64) as usize;
            let adversary = Adversary::new(chain, keys.signer(index), &mut rng);
            world.nodes[index].byzantine = true;
            world.adversaries.insert(index, adversary);
        }
        if seed / 6 % 3 == 2 {
            world.replace_adversaries_with_twins(&mut Rng::new(!seed));
        }

        if seed / 6 % 3 == 1 || keys == SignatureScheme::Real {
            let correct = world.correct_nodes().map(|n| (n.key, n.index)).collect();
            let interval = config.checkpoint_interval;
            world.spec = Some(ProtocolSpecChecker::new(
                chain,
                keys.checker(),
                interval,
                set.clone(),
                correct,
            ));
        }

        if world.mix.skew_ms > 0 {
            let mut rng = Rng::new(seed.rotate_left(17));
            for node in &mut world.nodes {
                node.ahead_ms = rng.random_below(world.mix.skew_ms);
                node.clock_rate = 999 + rng.random_below(3);
                world.report[Count::Skewed] += 1;
            }
        }

        for index in 0..world.nodes.len() {
            world.start_node(index);
        }

        let faults = world.mix.crashes + world.mix.partitions;
        for _ in 0..faults * 2 {
            let at = rng.random_below(fault_phase_ms(size));
            world.schedule_at(at, Event::Fault);
        }
        world.schedule_at(0, Event::Client);
        world.schedule_at(500, Event::Archive);
        world.schedule_at(fault_phase_ms(size), Event::Heal);
        world
    }

    pub(super) fn schedule_at(&mut self, time: u64, event: Event) {
        self.event_serial += 1;
        self.queue
            .push(Reverse(ScheduledEvent(time, self.event_serial, event)));
    }

    pub(super) fn schedule_after(&mut self, ms: u64, event: Event) {
        self.schedule_at(self.now + ms, event);
    }

    /// Processes events until the run completes, times out or violates an invariant.
    fn run_events(&mut self) {
        while let Some(Reverse(ScheduledEvent(time, _, event))) = self.queue.pop() {
            if time > fault_phase_ms(self.report.size) + LIVENESS_TIMEOUT_MS {
                let what = self.describe_stall();
                self.invariants.record_violation(format!(
                    "no liveness: the run did not finish long after healing: {what}"
                ));
            }

            let violates_spec = self
                .spec
                .as_ref()
                .is_some_and(|spec| spec.violation.is_some());
            if self.invariants.violation.is_some()
                || violates_spec
                || (self.healed && self.is_done())
            {
                return;
            }

            self.now = time;
            self.report[Count::Events] += 1;
            self.handle_event(event);
        }

        self.invariants
            .record_violation("the event queue ran empty before the run finished".into());
    }

    fn finish(mut self) -> (Report, Vec<Fault>) {
        if let Some(spec) = self.spec {
            self.report[Count::Reviewed] = spec.checked_actions;
            self.invariants.violation = self.invariants.violation.or(spec.violation);
        }
        self.report[Count::Blocks] = self.invariants.highest_executed_sequence().0;
        self.report.violation = self.invariants.violation;
        (self.report, self.faults.into_injected())
    }

    pub(super) fn correct_nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|n| !n.byzantine)
    }

    /// Whether all correct current validators have executed every request that any of them stored, and those
    /// blocks are final.
    fn is_done(&mut self) -> bool {
        // The check is expensive, so run it only every 64 events.
        if !self.report[Count::Events].is_multiple_of(64) || !self.unfinished_reason().is_empty() {
            return false;
        }

        let heights = self
            .correct_validators()
            .into_iter()
            .map(|node| (node.ledger.sequence, node.disk.stable_sequence()));
        let (executed, stable): (Vec<_>, Vec<_>) = heights.unzip();
        let complete = *self
            .completion_height
            .get_or_insert(executed.into_iter().max().unwrap_or_default());
        stable.into_iter().all(|stable| stable >= complete)
    }

    /// Returns the correct nodes in the latest validator set.
    fn correct_validators(&self) -> Vec<&Node> {
        let newest = self
            .correct_nodes()
            .filter_map(|n| n.replica.as_ref())
            .max_by_key(|r| r.epoch());
        let Some(newest) = newest else {
            return Vec::new();
        };
        self.correct_nodes()
            .filter(|n| newest.set().seat_of(&n.key).is_some())
            .collect()
    }

    /// Returns a node's possibly skewed clock reading.
    pub(super) fn node_clock_time(&self, index: usize) -> Time {
        let node = &self.nodes[index];
        Time(self.now * node.clock_rate / 1000 + node.ahead_ms)
    }

    /// Returns the virtual time at which a node's clock reads `clock`.
    fn virtual_time_at(&self, index: usize, clock: Time) -> u64 {
        let node = &self.nodes[index];
        (clock.0.saturating_sub(node.ahead_ms) as u128 * 1000).div_ceil(u128::from(node.clock_rate))
            as u64
    }

    /// Describes the missing requests and the state of every node.
    fn describe_stall(&self) -> String {
        let describe_node = |node: &Node| {
            let Some(r) = &node.replica else {
                return format!("\n  {}: down", node.index);
            };

            let member = r.set().seat_of(&node.key).is_some();
            let byzantine = node.byzantine;
            let epoch = r.epoch();
            let view = r.view();
            let executed = r.executed();
            let stable = r.stable();
            format!(
                "\n  {}: {}, epoch {epoch}, view {view}, executed {executed}, stable {stable}, member {member}, adversary {byzantine}, size {}, {}",
                node.index,
                r.doing(),
                r.size(),
                r.describe()
            )
        };

        self.unfinished_reason() + &self.nodes.iter().map(describe_node).collect::<String>()
    }

    /// Describes the first reason why the run is unfinished, or returns an empty string if there is
    /// none.
    fn unfinished_reason(&self) -> String {
        let members = self.correct_validators();
        if members.is_empty() {
            return "all nodes are down".into();
        }

        for node in &members {
            let Some(replica) = &node.replica else {
                return format!("node {} is down", node.index);
            };
            if !replica.takes_part() {
                return format!(
                    "node {} is not voting: {}, epoch {}",
                    node.index,
                    replica.doing(),
                    replica.epoch()
                );
            }

            for other in &members {
                if let Some(request) = other
                    .accepted_requests
                    .iter()
                    .find(|r| !node.ledger.done.contains(r))
                {
                    let epoch = replica.epoch();
                    let view = replica.view();
                    let place = (replica.executed(), replica.stable());
                    return format!(
                        "node {} has not executed request {request} of node {}; epoch {epoch}, view \
                         {view}, (executed, stable) {place:?}",
                        node.index, other.index
                    );
                }
            }
        }
        String::new()
    }

    pub(super) fn start_node(&mut self, index: usize) {
        let secret = self.streams.rng_of(RngStreamId::Node(index)).next_u64();
        let chain = self.chain;
        let config = self.config;
        let now = self.node_clock_time(index);
        let node = &mut self.nodes[index];
        let (mut replica, outputs) = node.start_replica(chain, config, secret, now);
        replica.plant(if node.byzantine { None } else { self.bug });
        node.is_recovering = node.incarnation > 0;
        node.replica = Some(replica);
        node.sets = node.disk.sets.clone();

        if let Some(spec) = self.spec.as_mut().filter(|_| !node.byzantine) {
            spec.on_restart(index, node.ledger.sequence);
        }

        self.perform_outputs(index, outputs);
        self.after_step(index);
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Deliver { to, from, message } => self.deliver(to, from, *message),
            Event::Tick { node, life } => {
                if self.is_current_incarnation(node, life)
                    && self.nodes[node].tick_at.is_some_and(|at| at.0 <= self.now)
                {
                    self.nodes[node].tick_at = None;
                    self.step_replica(node, Input::Tick);
                }
            }
            Event::Synced { node, life } if self.is_current_incarnation(node, life) => {
                self.on_synced(node)
            }
            Event::BatchSynced { node, life, batch } if self.is_current_incarnation(node, life) => {
                let digest = batch.digest();
                if self.healed {
                    self.nodes[node].track_requests(&batch);
                }
                if let Some(spec) = &mut self.spec {
                    spec.on_batch_stored(node, digest);
                }

                let done = self.nodes[node].ledger.has_executed_batch(&batch);
                self.nodes[node].batches.insert(digest, *batch);
                self.step_replica(node, Input::BatchStored { digest, done });
            }
            Event::Update {
                node,
                life,
                certificate,
            } if self.is_current_incarnation(node, life) => {
                self.try_state_transfer(node, &certificate)
            }
            Event::Executed { node, life, input } if self.is_current_incarnation(node, life) => {
                self.step_replica(node, *input)
            }
            Event::Signed { node, life, bytes } if self.is_current_incarnation(node, life) => {
                self.finish_signature(node, bytes)
            }
            Event::Executed { .. }
            | Event::Signed { .. }
            | Event::Synced { .. }
            | Event::BatchSynced { .. }
            | Event::Update { .. } => {}
            Event::Client => self.submit_client_requests(),
            Event::Fault => self.inject_fault(),
            Event::Crash { node, life } => {
                if !self.is_current_incarnation(node, life) {
                    return;
                }
                let mut rng = self.streams.fork(RngStreamId::Fault);
                self.crash_node(node, &mut rng);
            }
            Event::Restart { node } => {
                if self.nodes[node].replica.is_none() {
                    self.start_node(node);
                }
            }
            Event::Archive => self.archive_stable_blocks(),
            Event::Heal => self.heal_network_and_restart_nodes(),
        }
    }

    fn is_current_incarnation(&self, node: usize, life: u64) -> bool {
        self.nodes[node].incarnation == life && self.nodes[node].replica.is_some()
    }

    pub(super) fn trace(&self, what: impl Fn() -> String) {
        if self.trace_range.contains(&self.now) {
            println!("{:>8} {}", self.now, what());
        }
    }

    fn deliver(&mut self, to: usize, from: PublicKey, message: Message) {
        self.trace(|| {
            format!(
                "{} -> {to}: {}",
                self.by_key[&from],
                summarize_message(&message)
            )
        });
        if self.nodes[to].replica.is_none() {
            return;
        }

        if let Some(adversary) = self.adversaries.get_mut(&to) {
            adversary.record_message(&message, self.streams.rng_of(RngStreamId::Lie(to)));
        }

        let rules = Rules {
            chain: &self.chain,
            sets: &self.nodes[to].sets,
            checker: self.keys.checker(),
            max_batches: self.config.max_batches,
            window: self.config.window(),
        };
        match verify(rules, from, message) {
            Ok(verified) => {
                let stale = match verified.message() {
                    Message::Negotiated { nonce, .. } | Message::Recovery { nonce, .. } => {
                        self.nodes[to].request_nonce != Some(*nonce)
                    }
                    _ => false,
                };
                let doing = |world: &Self| {
                    world.nodes[to]
                        .replica
                        .as_ref()
                        .map(wmall_rbft::Rbft::doing)
                };
                let before = doing(self);

                if let Some(spec) = self.spec.as_mut().filter(|_| !self.nodes[to].byzantine) {
                    spec.on_received(to, verified.message());
                }
                self.step_replica(to, Input::Message(verified));
                self.check_peer_limits(to, &from);

                if stale && !self.nodes[to].byzantine && doing(self) != before {
                    self.invariants.record_violation(format!(
                        "node {to} acted on a recovery response with a stale nonce"
                    ));
                }
            }
            Err(Rejected::UnknownEpoch(epoch)) => {
                let own = self.nodes[to].replica.as_ref().map(wmall_rbft::Rbft::epoch);
                if own.is_some_and(|own| epoch > own) {
                    self.step_replica(to, Input::FutureEpoch(from));
                }
            }
            Err(why) => {
                let sender = self.by_key.get(&from).map(|n| &self.nodes[*n]);
                if sender.is_some_and(|sender| !sender.byzantine) {
                    self.invariants.record_violation(format!(
                        "node {to} rejected a message from a correct node: {why}"
                    ));
                }
            }
        }
    }

    pub(super) fn step_replica(&mut self, index: usize, input: Input) {
        let now = self.node_clock_time(index);
        let Some(replica) = &mut self.nodes[index].replica else {
            return;
        };
        let outputs = replica.step(now, input);
        self.perform_outputs(index, outputs);
        self.after_step(index);
    }

    /// Returns the limits on the entries that one peer may make a replica hold, in this order:
    ///
    /// - votes: a window of votes, a checkpoint vote per block and one beyond the window, and a
    ///   view change
    /// - batches in the peer's two accounts
    /// - batch reports
    fn per_peer_limits(&self) -> [usize; 3] {
        let batches = self.config.batches_per_seat;
        [
            4 * self.config.window() as usize + 8,
            2 * batches,
            self.config.reports_per_seat(),
        ]
    }

    fn check_peer_limits(&mut self, index: usize, peer: &PublicKey) {
        let node = &self.nodes[index];
        let adversary = self
            .by_key
            .get(peer)
            .is_some_and(|n| self.nodes[*n].byzantine);
        // Check after every message from an adversary, but only at every 16th event for a correct
        // peer.
        if node.byzantine || !(adversary || self.report[Count::Events].is_multiple_of(16)) {
            return;
        }

        let held = node
            .replica
            .as_ref()
            .map_or([0; 3], |replica| replica.entry_counts_for_peer(peer));
        if held
            .iter()
            .zip(self.per_peer_limits())
            .any(|(held, most)| *held > most)
        {
            let peer = self.by_key[peer];
            self.invariants.record_violation(format!(
                "node {index} holds {held:?} entries for node {peer}, above the per-peer bound"
            ));
        }
    }

    /// Checks a node's invariants after a step, and schedules its next tick and its signatures.
    pub(super) fn after_step(&mut self, index: usize) {
        self.schedule_signatures(index);

        let per_peer: usize = self.per_peer_limits().iter().sum();
        let bound = (self.report.size + 2) * (per_peer + self.config.window() as usize);
        let window = self.config.window();
        let node = &mut self.nodes[index];

        if node.is_recovering
            && node
                .replica
                .as_ref()
                .is_some_and(|r| !["negotiating", "locating", "updating"].contains(&r.doing()))
        {
            node.is_recovering = false;
            self.report[Count::Recoveries] += 1;
        }

        if !node.byzantine {
            self.invariants.check_step(node, window, bound);
            // Periodically compare the replica's indexes with a full recomputation.
            if self.report[Count::Events].is_multiple_of(64)
                && let Some(Err(why)) = node
                    .replica
                    .as_ref()
                    .map(wmall_rbft::Rbft::check_index_consistency)
            {
                self.invariants
                    .record_violation(format!("node {index}: {why}"));
            }
        }

        let Some(next) = node
            .replica
            .as_ref()
            .and_then(wmall_rbft::Rbft::next_deadline)
        else {
            return;
        };
        let next = Time(
            self.virtual_time_at(index, next)
                .clamp(self.now + 1, self.now + 5_000),
        );
        let node = &mut self.nodes[index];
        if node.tick_at.is_none_or(|at| next < at) {
            node.tick_at = Some(next);
            let life = node.incarnation;
            self.schedule_at(next.0, Event::Tick { node: index, life });
        }
    }
}
