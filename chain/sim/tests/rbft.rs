//! Simulation tests of the consensus core. Each seed determines the number of validators, the load, the
//! faults and the adversaries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

use wmall_rbft::InjectableBug;
use wmall_rbft_sim::{
    Count, Fault, FuzzedReplica, Report, RunParameters, VALIDATOR_SET_SIZES, run, run_with,
    shrink_failing_run,
};

/// Number of seeds that `make test` runs. `WMALL_SEEDS` and `WMALL_FROM` select others.
const DEFAULT_SEED_COUNT: u64 = 100;
/// A run of at least this many seeds must also reach the minimum count of every kind of fault.
const MIN_SEEDS_FOR_FAULT_COVERAGE: u64 = 5_000;
/// Maximum number of runs spent on shrinking a failure.
const MAX_SHRINK_RUNS: usize = 400;
/// Number of seeds within which each injected bug must be found.
const MAX_SEEDS_TO_FIND_PLANTED_BUG: u64 = MIN_SEEDS_FOR_FAULT_COVERAGE;

fn env_number(name: &str, default: u64) -> u64 {
    std::env::var(name)
        .ok()
        .and_then(|n| n.parse().ok())
        .unwrap_or(default)
}

/// Number of seeds between progress lines, so that an interrupted run still shows results.
const SEEDS_PER_PROGRESS_LINE: u64 = 1_000;

/// Runs seeds on all CPU cores. Stops at the first failure, and reports it shrunk to as few faults as
/// possible.
fn run_seeds_in_parallel(from: u64, seeds: u64) -> (BTreeMap<usize, Report>, Vec<String>) {
    let next = AtomicU64::new(from);
    let done = AtomicU64::new(0);
    let events = AtomicU64::new(0);
    let found = Mutex::new(Vec::new());
    let workers = std::thread::available_parallelism().map_or(1, usize::from);

    let work = || {
        let mut sums: BTreeMap<usize, Report> = BTreeMap::new();
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= from + seeds {
                return sums;
            }

            let report = run_single_seed(seed);
            if let Some(violation) = &report.violation {
                // Move past the last seed, so that all workers stop.
                next.store(u64::MAX / 2, Ordering::Relaxed);
                found
                    .lock()
                    .unwrap()
                    .push(shrink_and_describe_failure(seed, violation));
            }

            let all =
                events.fetch_add(report[Count::Events], Ordering::Relaxed) + report[Count::Events];
            let ended = done.fetch_add(1, Ordering::Relaxed) + 1;
            if ended.is_multiple_of(SEEDS_PER_PROGRESS_LINE) {
                let found = found.lock().unwrap().len();
                println!(
                    "{ended} seeds of {seeds} from {from}: some {all} events, {found} violations"
                );
            }
            sums.entry(report.size).or_default().add(&report);
        }
    };

    let parts: Vec<_> = std::thread::scope(|scope| {
        let running: Vec<_> = (0..workers).map(|_| scope.spawn(work)).collect();
        running
            .into_iter()
            .map(|worker| worker.join().unwrap())
            .collect()
    });

    let mut sums: BTreeMap<usize, Report> = BTreeMap::new();
    for (size, report) in parts.into_iter().flatten() {
        sums.entry(size).or_default().add(&report);
    }
    (sums, found.into_inner().unwrap())
}

/// Shrinks a failure, and describes how to reproduce it.
fn shrink_and_describe_failure(seed: u64, violation: &str) -> String {
    let again = format!("WMALL_FROM={seed} WMALL_SEEDS=1");
    let Some(shrunk) = shrink_failing_run(seed, None, MAX_SHRINK_RUNS) else {
        return format!(
            "seed {seed} ({again} shows it again), and only if nobody counts: {violation}"
        );
    };

    format!(
        "seed {seed} ({again} shows it again): {violation}\n\n{} of its {} troubles and requests are enough \
         (after {} runs; WMALL_ORDER={} WMALL_ONLY={} with it shows that): {}",
        shrunk.remaining_faults().len(),
        shrunk.original_faults,
        shrunk.runs,
        shrunk.run.order,
        Fault::format_list(shrunk.remaining_faults()),
        shrunk.violation
    )
}

/// Runs a seed, with only the faults in `WMALL_ONLY` if that is set.
fn run_single_seed(seed: u64) -> Report {
    match std::env::var("WMALL_ONLY") {
        Ok(list) => {
            let order = env_number("WMALL_ORDER", 0);
            let only = Some(Fault::parse_list(&list));
            run_with(&RunParameters {
                seed,
                bug: None,
                order,
                only,
            })
            .0
        }
        Err(_) => run(seed, None),
    }
}

#[test]
fn no_seed_violates_an_invariant() {
    let seeds = env_number("WMALL_SEEDS", DEFAULT_SEED_COUNT);
    let from = env_number("WMALL_FROM", 0);
    let started = Instant::now();
    let (sums, found) = run_seeds_in_parallel(from, seeds);

    let mut all = Report::default();
    for (size, report) in &sums {
        println!("N = {size}: {report}");
        all.add(report);
    }

    let seconds = started.elapsed().as_secs_f64();
    let summary = format!(
        "{seeds} seeds from {from} in {seconds:.0} s, {} violations: {all}",
        found.len()
    );
    println!("{summary}");
    if let Ok(file) = std::env::var("WMALL_SUMMARY") {
        std::fs::write(file, summary + "\n").unwrap();
    }

    assert!(found.is_empty(), "{}", found.join("\n\n"));
    if seeds < MIN_SEEDS_FOR_FAULT_COVERAGE {
        return;
    }

    // A pass proves nothing unless the faults really occurred.
    for (size, sum) in &sums {
        let below = sum.counters_below_minimum();
        assert!(below.is_empty(), "N = {size}: {below:?}");
    }
    assert_eq!(sums.len(), VALIDATOR_SET_SIZES.len());
    assert!(
        all[Count::Events] >= 50_000_000,
        "only {} events",
        all[Count::Events]
    );

    // Require enough state transfers that found no source. Count them over all validator set sizes
    // together, because in a large set some node always has the requested state.
    let missed = all[Count::NoSource];
    assert!(missed >= 100, "only {missed} times nobody had a state");
    let sealed = all[Count::Sealed];
    assert!(sealed >= 20, "only {sealed} worlds had real signatures");
}

/// No message, whatever its content and signature, may cause a panic or unbounded memory use. Meanwhile the
/// replica recovers, votes, changes views, executes, rejoins and changes epochs.
#[test]
fn replica_survives_arbitrary_messages() {
    const MESSAGES_PER_REPLICA: u64 = 1_500;
    let messages = env_number("WMALL_MESSAGES", 600_000);
    let mut taken = 0u64;
    let mut kinds = BTreeMap::new();
    let mut said = BTreeMap::new();

    for seed in 0..messages / MESSAGES_PER_REPLICA {
        let mut replica = FuzzedReplica::new(seed);
        for _ in 0..MESSAGES_PER_REPLICA {
            let (kind, was_taken) = replica.deliver_random_message();
            let count: &mut [u64; 2] = kinds.entry(kind).or_default();
            count[usize::from(!was_taken)] += 1;
            taken += u64::from(was_taken);
        }
        for (what, times) in replica.output_counts {
            *said.entry(what).or_insert(0u64) += times;
        }
    }

    println!("taken and refused: {kinds:?}; said: {said:?}");
    assert!(taken > messages / 3, "nearly all were refused: {kinds:?}");
    assert!(
        kinds.len() == 16 && kinds.values().all(|[taken, _]| *taken > 0),
        "{kinds:?}"
    );

    for what in [
        "prepare",
        "commit",
        "checkpoint",
        "view_change",
        "execute",
        "update",
        "epoch",
        "rejoin",
        "pqc",
    ] {
        let least = messages / 100_000;
        assert!(
            said.get(what).is_some_and(|n| *n >= least),
            "{what}: of {said:?}"
        );
    }
}

/// The ordinary seeds of a full run must find each bug, without seeds tailored to it.
#[test]
#[ignore = "soak: tests the simulator"]
fn soak_every_planted_bug_is_found() {
    let seeds = env_number("WMALL_HUNT", MAX_SEEDS_TO_FIND_PLANTED_BUG);
    let from = env_number("WMALL_FROM", 0);
    let only = std::env::var("WMALL_BUG").unwrap_or_default();
    let bugs: Vec<InjectableBug> = InjectableBug::ALL
        .into_iter()
        .filter(|bug| format!("{bug:?}").contains(&only))
        .collect();

    let next = AtomicUsize::new(0);
    let hunt = || {
        let mut missed = Vec::new();
        while let Some(&bug) = bugs.get(next.fetch_add(1, Ordering::Relaxed)) {
            match (from..from + seeds)
                .find_map(|seed| run(seed, Some(bug)).violation.map(|v| (seed, v)))
            {
                Some((seed, violation)) => {
                    let first = violation.lines().next().unwrap_or_default();
                    println!(
                        "{bug:?}: seed {seed}: {}",
                        first.chars().take(120).collect::<String>()
                    );
                }
                None => missed.push(bug),
            }
        }
        missed
    };

    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    let missed: Vec<InjectableBug> = std::thread::scope(|scope| {
        let running: Vec<_> = (0..workers).map(|_| scope.spawn(hunt)).collect();
        running
            .into_iter()
            .flat_map(|worker| worker.join().unwrap())
            .collect()
    });
    assert!(missed.is_empty(), "not found in {seeds} seeds: {missed:?}");
}

/// A shrunk failure keeps only the faults that it needs, and reproduces the same violation.
#[test]
fn shrunk_failure_reproduces() {
    let bug = Some(InjectableBug::CheckpointByFew);
    let seed = (0..MAX_SEEDS_TO_FIND_PLANTED_BUG)
        .find(|seed| run(*seed, bug).violation.is_some())
        .expect("a seed that finds it");

    let shrunk = shrink_failing_run(seed, bug, MAX_SHRINK_RUNS).expect("it fails");
    let list = Fault::format_list(shrunk.remaining_faults());
    println!(
        "seed {seed}: {} of {} in {} runs: {list}",
        shrunk.remaining_faults().len(),
        shrunk.original_faults,
        shrunk.runs
    );

    assert!(
        shrunk.remaining_faults().len() * 10 < shrunk.original_faults,
        "{} of {} are left",
        shrunk.remaining_faults().len(),
        shrunk.original_faults
    );
    assert_eq!(Fault::parse_list(&list), *shrunk.remaining_faults());

    let (again, injected) = run_with(&shrunk.run);
    assert_eq!(again.violation.as_deref(), Some(&*shrunk.violation));
    assert_eq!(
        injected.iter().copied().collect::<BTreeSet<_>>(),
        *shrunk.remaining_faults(),
        "all that is kept happens"
    );

    let without_bug = RunParameters {
        bug: None,
        ..shrunk.run
    };
    assert_eq!(
        run_with(&without_bug).0.violation,
        None,
        "and it is the bug"
    );
}
