//! Benchmarks the consensus core without sockets or disks: inputs per second, the cost of a committed batch
//! as the validator set grows, and the CPU time of a view change with a full window.

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use wmall_rbft::{
    Batch, ChainId, Checker, Config, Digest, Durable, Epoch, Input, Message, Nonce, Output,
    PublicKey, Rbft, Rules, Signature, Signer, Time, To, ValidatorSet, ValidatorSets, Zip215,
    verify,
};
use wmall_rbft_sim::SignatureScheme;

use crate::report::Report;
use crate::setup::Setup;

/// Payload size of a batch, in bytes.
const BATCH_BYTES: usize = 1024;
/// Batches submitted in one burst, split evenly among four validators.
const BURST_BATCHES: u64 = 400;
/// Validator set sizes to measure.
const VALIDATOR_SET_SIZES: [usize; 4] = [4, 7, 21, 100];
const CHAIN_ID: ChainId = ChainId(Digest([5; 32]));

/// A signature checker that accepts every signature and counts the calls.
#[derive(Default)]
struct CountingChecker(AtomicU64);

impl Checker for CountingChecker {
    fn check(&self, _: &PublicKey, _: &[u8], _: &Signature) -> bool {
        self.0.fetch_add(1, Ordering::Relaxed);
        true
    }
}

struct ZeroSigner;

impl Signer for ZeroSigner {
    fn sign(&self, _: &[u8]) -> Signature {
        [0; 64]
    }
}

/// A signature checker that caches valid signatures, as a real validator does.
#[derive(Default)]
struct CachingChecker {
    valid_signatures: Mutex<HashSet<[u8; 32]>>,
    checked: AtomicU64,
}

impl Checker for CachingChecker {
    fn check(&self, key: &PublicKey, bytes: &[u8], signature: &Signature) -> bool {
        let mut hasher = blake3::Hasher::new();
        hasher.update(key).update(signature).update(bytes);
        let cache_key = *hasher.finalize().as_bytes();
        if self
            .valid_signatures
            .lock()
            .is_ok_and(|good| good.contains(&cache_key))
        {
            return true;
        }

        self.checked.fetch_add(1, Ordering::Relaxed);
        let good = Zip215.check(key, bytes, signature);
        if good && let Ok(mut known) = self.valid_signatures.lock() {
            known.insert(cache_key);
        }
        good
    }
}

/// Validators that run in one thread, connected by lossless links.
struct InMemoryNetwork<'a> {
    replicas: Vec<Rbft>,
    keys: Vec<PublicKey>,
    sets: ValidatorSets,
    config: Config,
    checkers: Vec<&'a dyn Checker>,
    batches: BTreeMap<Digest, Batch>,
    /// Per validator, the batches that it has executed but not yet dropped.
    executed_batches: Vec<BTreeSet<Digest>>,
    /// Undelivered messages, as (sender, receiver, message).
    queue: VecDeque<(usize, usize, Message)>,
    now: u64,
    /// Whether `Commit` votes of the first view, and all `Pqc` messages, are dropped.
    drops_commits: bool,
    /// A validator that is cut off and neither sends nor receives.
    dead: Option<usize>,
    /// Whether to count message bytes, which costs an extra encoding.
    counts_bytes: bool,
    inputs: u64,
    messages: u64,
    bytes: u64,
    executed: u64,
    /// Busy time of each validator, including message verification outside the consensus core.
    busy: Vec<Duration>,
    /// Total time that all validators spent in the consensus core.
    core_time: Duration,
}

impl<'a> InMemoryNetwork<'a> {
    fn new(
        size: usize,
        has_real_keys: bool,
        config: Config,
        checkers: Vec<&'a dyn Checker>,
    ) -> Result<Self> {
        let kind = if has_real_keys {
            SignatureScheme::Real
        } else {
            SignatureScheme::Stub
        };
        let keys: Vec<PublicKey> = (0..size).map(|n| kind.public_key_of_node(n)).collect();
        let set = ValidatorSet::new(Epoch(0), keys.clone())?;

        let replica = |n: usize| {
            let signer = if has_real_keys {
                kind.signer(n)
            } else {
                Box::new(ZeroSigner) as Box<dyn Signer>
            };
            Rbft::new(
                CHAIN_ID,
                config,
                (keys[n], signer),
                Durable::new(set.clone()),
            )
        };
        let replicas = (0..size).map(replica).collect::<Result<_, _>>()?;

        let sets = ValidatorSets::of(set);
        let mut net = Self {
            replicas,
            keys,
            sets,
            config,
            checkers,
            batches: BTreeMap::new(),
            executed_batches: vec![BTreeSet::new(); size],
            queue: VecDeque::new(),
            now: 1_000,
            drops_commits: false,
            dead: None,
            counts_bytes: false,
            inputs: 0,
            messages: 0,
            bytes: 0,
            executed: 0,
            busy: vec![Duration::ZERO; size],
            core_time: Duration::ZERO,
        };

        for n in 0..size {
            net.process_input(
                n,
                Input::Start {
                    secret: Nonce(n as u64 + 1),
                    change: None,
                    batches: Vec::new(),
                },
            );
        }
        net.run()?;
        Ok(net)
    }

    fn process_input(&mut self, at: usize, input: Input) {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            self.inputs += 1;
            let started = Instant::now();
            let outputs = self.replicas[at].step(Time(self.now), input);
            let elapsed = started.elapsed();
            self.busy[at] += elapsed;
            self.core_time += elapsed;

            for output in outputs {
                match output {
                    Output::Send { to, message } => self.send(at, to, message),
                    Output::SendBatch { to, digest } => {
                        let batch = self.batches[&digest].clone();
                        self.send(at, to, Message::Batch(batch));
                    }
                    Output::StoreBatch(digest, batch) => {
                        self.batches.insert(digest, batch);
                        inputs.push_back(Input::BatchStored {
                            digest,
                            done: false,
                        });
                    }
                    Output::Execute(block) => {
                        self.executed += 1;
                        let sequence = block.proposal.sequence;
                        let state = block.certificate.vote.digest;
                        let done = block.proposal.batches;
                        self.executed_batches[at].extend(&done);
                        inputs.push_back(Input::Executed {
                            sequence,
                            state,
                            change: None,
                            done,
                        });
                        inputs.push_back(Input::Archived(sequence));
                    }
                    Output::DropBatch(digest) => {
                        self.executed_batches[at].remove(&digest);
                    }
                    _ => {}
                }
            }
        }
    }

    fn send(&mut self, from: usize, to: To, message: Message) {
        let of_first_view = matches!(&message, Message::Commit(vote) if vote.vote.view.0 == 0);
        if self.drops_commits && (of_first_view || matches!(message, Message::Pqc(_))) {
            return;
        }

        let dead = self.dead;
        let receivers: Vec<usize> = match to {
            To::All => (0..self.keys.len())
                .filter(|n| *n != from && Some(*n) != dead)
                .collect(),
            To::One(key) => self
                .keys
                .iter()
                .position(|k| *k == key)
                .filter(|n| Some(*n) != dead)
                .into_iter()
                .collect(),
        };

        self.messages += receivers.len() as u64;
        if self.counts_bytes {
            self.bytes += (message.encode().len() * receivers.len()) as u64;
        }
        self.queue
            .extend(receivers.into_iter().map(|to| (from, to, message.clone())));
    }

    /// Delivers the next message. Returns false if the queue was empty.
    fn deliver(&mut self) -> Result<bool> {
        let Some((from, to, message)) = self.queue.pop_front() else {
            return Ok(false);
        };

        let rules = Rules {
            chain: &CHAIN_ID,
            sets: &self.sets,
            checker: self.checkers[to % self.checkers.len()],
            max_batches: self.config.max_batches,
            window: self.config.window(),
        };
        let started = Instant::now();
        let verified = verify(rules, self.keys[from], message)?;
        self.busy[to] += started.elapsed();

        self.process_input(to, Input::Message(verified));
        Ok(true)
    }

    /// Delivers messages until the queue is empty.
    fn run(&mut self) -> Result<()> {
        while self.deliver()? {}
        Ok(())
    }

    fn submit_and_run(&mut self, at: usize, number: u64, signer: &dyn Signer) -> Result<()> {
        self.submit_batch(at, number, signer);
        self.run()
    }

    /// Submits a batch to validator `at`, without delivering the resulting messages.
    fn submit_batch(&mut self, at: usize, number: u64, signer: &dyn Signer) {
        let mut payload = vec![0; BATCH_BYTES];
        payload[..8].copy_from_slice(&number.to_le_bytes());
        let batch = Batch::sign(&CHAIN_ID, self.keys[at], payload, signer);
        self.now += 1;
        self.process_input(at, Input::Submit(batch));
    }
}

/// Returns the inputs per second of four validators in one thread: for the core alone, and including message
/// verification, which is mostly hashing batches.
///
/// `burst_size` is the number of batches per burst. With 1, each batch gets its own block; with many, proposals
/// fill the window.
fn inputs_per_second(burst_size: u64) -> Result<[f64; 2]> {
    let checker = CountingChecker::default();
    let mut net = InMemoryNetwork::new(4, false, Config::default(), vec![&checker])?;

    let started = Instant::now();
    let mut number = 0;
    while started.elapsed() < Duration::from_secs(3) {
        for _ in 0..500u64.div_ceil(burst_size) {
            for _ in 0..burst_size {
                number += 1;
                net.submit_batch(number as usize % 4, number, &ZeroSigner);
            }
            net.run()?;
        }
        net.batches.clear();
    }

    let over = net
        .executed_batches
        .iter()
        .map(BTreeSet::len)
        .max()
        .unwrap_or(0);
    ensure!(
        over <= 20 * net.config.max_batches,
        "{over} executed batches were not dropped"
    );
    ensure!(
        net.executed >= number * 3 / burst_size,
        "{number} batches led to only {} block executions",
        net.executed
    );

    let busy: Duration = net.busy.iter().sum();
    Ok([net.core_time, busy].map(|time| net.inputs as f64 / time.as_secs_f64()))
}

/// Returns the messages, bytes and signature checks needed to commit a block with one batch, summed over all
/// validators.
fn cost_of_a_batch(size: usize) -> Result<[f64; 3]> {
    let checker = CountingChecker::default();
    let batches = 40;
    let mut net = InMemoryNetwork::new(size, false, Config::default(), vec![&checker])?;
    net.counts_bytes = true;

    let messages = net.messages;
    let bytes = net.bytes;
    let checks = checker.0.load(Ordering::Relaxed);
    for number in 0..batches {
        net.submit_and_run(number as usize % size, number, &ZeroSigner)?;
    }
    ensure!(
        net.executed == batches * size as u64,
        "unexpected number of block executions: {}",
        net.executed
    );

    let each = |sum: u64| sum as f64 / batches as f64;
    let checked = checker.0.load(Ordering::Relaxed) - checks;
    Ok([
        each(net.messages - messages),
        each(net.bytes - bytes),
        each(checked),
    ])
}

/// Measures a view change among 21 validators in one thread, with a full window of prepared proposals.
///
/// Returns the busiest validator's time until all have entered the new view, its time until the whole window
/// is executed, and the highest number of signatures that one validator checked.
fn view_change() -> Result<(Duration, Duration, u64)> {
    let size = 21;
    let checkers: Vec<CachingChecker> = (0..size).map(|_| CachingChecker::default()).collect();
    let window = Config::default().window();
    // With a shorter pipeline, the batches would share a few proposals instead of filling the window.
    let config = Config {
        pipeline: window,
        ..Config::default()
    };
    let mut net = InMemoryNetwork::new(
        size,
        true,
        config,
        checkers.iter().map(|c| c as &dyn Checker).collect(),
    )?;

    net.drops_commits = true;
    for number in 0..window {
        net.submit_and_run(1, number, &*SignatureScheme::Real.signer(1))?;
    }
    ensure!(
        net.executed == 0,
        "a block was committed before the view change"
    );

    let checked = |n: &CachingChecker| n.checked.load(Ordering::Relaxed);
    let before: Vec<u64> = checkers.iter().map(checked).collect();
    net.busy.fill(Duration::ZERO);
    net.dead = Some(0);

    let longest =
        |net: &InMemoryNetwork<'_>| net.busy.iter().max().copied().context("no validators");
    let mut time_to_new_view = None;
    while net.executed < window * (size as u64 - 1) {
        ensure!(
            net.now < 100_000,
            "the view change did not complete, or the new view made no progress"
        );
        net.now += 250;
        for n in 1..size {
            net.process_input(n, Input::Tick);
        }

        while net.deliver()? {
            let is_in_new_view = |r: &Rbft| r.view().0 > 0 && r.doing() == "active";
            if time_to_new_view.is_none() && net.replicas[1..].iter().all(is_in_new_view) {
                time_to_new_view = Some(longest(&net)?);
            }
        }
    }

    let most = checkers
        .iter()
        .zip(before)
        .map(|(c, b)| checked(c) - b)
        .max()
        .unwrap_or(0);
    Ok((
        time_to_new_view.context("the validators did not enter a new view")?,
        longest(&net)?,
        most,
    ))
}

/// Runs the `consensus` benchmark.
pub(crate) fn run(_: &Setup, report: &mut Report) -> Result<()> {
    for (at_once, load) in [
        (1, "one batch at a time"),
        (BURST_BATCHES, "bursts of 400 batches"),
    ] {
        let [alone, checked] = inputs_per_second(at_once)?;
        let what = format!("consensus inputs per second, N = 4, one core, {load}");
        report.add_row_with_minimum(&what, alone, 1e6, "/s");
        report.add_row_without_target(
            "same, including message verification",
            &format!("{checked:.0}/s"),
            "",
        );
    }

    let mut first = None;
    for size in VALIDATOR_SET_SIZES {
        let [messages, bytes, checks] = cost_of_a_batch(size)?;
        let [m, b, c] = *first.get_or_insert([messages, bytes, checks]);
        let figure = format!(
            "{messages:.0} messages, {:.1} KiB, {checks:.0} signature checks",
            bytes / 1024.0
        );
        let growth = format!(
            "{:.1}x, {:.1}x, {:.1}x the cost at N = 4",
            messages / m,
            bytes / b,
            checks / c
        );
        report.add_row_without_target(
            &format!("cost of a block with one 1 KiB batch, N = {size}"),
            &figure,
            &growth,
        );
    }

    let (begun, executed, checks) = view_change()?;
    let figure = format!(
        "{:.0} ms to the new view, {:.0} ms until all are executed",
        begun.as_secs_f64() * 1e3,
        executed.as_secs_f64() * 1e3
    );
    let what = "view change, N = 21, 40 prepared proposals, ed25519: busiest validator, one core";
    report.add_row_without_target(what, &figure, &format!("{checks} signatures checked"));
    Ok(())
}
