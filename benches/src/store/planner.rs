//! Benchmarks pure computations at the scale of a large cluster: repair planning after a zone failure,
//! redundancy grading after a node failure, and erasure coding.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bytes::Bytes;
use reed_solomon_erasure::galois_8::ReedSolomon;
use wmall_manifest::Stripe;
use wmall_placement::{
    Budget, Candidate, DiskFact, DiskState, GroupFact, GroupFacts, PieceFact, Policy, SlotFact,
    Snapshot, plan_repairs, propose_rows, tally,
};
use wmall_proto::chunk::PieceState;
use wmall_proto::{DiskId, NodeName, PgId, PoolId, Scheme, ZoneName};

use crate::report::{Report, median};
use crate::setup::Setup;
use crate::size::runs;

const NODES: u32 = 100;
const ZONES: u32 = 10;
const PG_BITS: u8 = 16;
/// Total number of chunks.
const TOTAL_CHUNKS: u64 = 10_000_000;
/// Chunk size, in bytes.
const CHUNK_BYTES: usize = 4 << 20;

/// Results of the `planner` benchmark.
struct PlannerResults {
    planning_time: Duration,
    moves: usize,
    grading_time: Duration,
}

fn build_cluster_snapshot() -> Result<(Snapshot, Scheme)> {
    let scheme: Scheme = "3x".parse()?;
    let candidate = |i: u32| {
        let node = NodeName::new(format!("data-{i}"))?;
        let zone = ZoneName::new(format!("zone-{}", i % ZONES))?;
        anyhow::Ok(Candidate {
            disk: DiskId(i + 1),
            node,
            zone,
            weight: 100,
        })
    };
    let candidates: Vec<Candidate> = (0..NODES).map(candidate).collect::<Result<_>>()?;
    let rows = propose_rows(&candidates, scheme.width(), PG_BITS, 7)?;

    let fact = |candidate: Candidate| {
        let disk = candidate.disk;
        let state = DiskState::Up;
        let free_bytes = 10 << 40;
        (
            disk,
            DiskFact {
                candidate,
                state,
                draining: false,
                drain_paused: false,
                successor: None,
                free_bytes,
                last_bytes: free_bytes,
                down_since_ms: None,
            },
        )
    };
    let disks: BTreeMap<DiskId, DiskFact> = candidates.into_iter().map(fact).collect();

    let slot = |disk| SlotFact {
        disk,
        sources: Vec::new(),
        arriving: false,
        piece: PieceState::Live,
    };
    let group = |(number, row): (usize, Vec<DiskId>)| GroupFact {
        key: (PoolId(1), PgId(number as u32)),
        row_version: 1,
        needed: scheme.needed(),
        slot_bytes: TOTAL_CHUNKS / (1 << PG_BITS) * CHUNK_BYTES as u64,
        slots: row.into_iter().map(slot).collect(),
    };
    let groups = rows.into_iter().enumerate().map(group).collect();

    Ok((
        Snapshot {
            disks,
            groups,
            zones: ZONES as usize,
            now_ms: 1 << 40,
        },
        scheme,
    ))
}

/// Marks the disks that match `gone` as down, and their pieces as suspect.
fn mark_down(snapshot: &mut Snapshot, gone: impl Fn(&Candidate) -> bool) {
    for fact in snapshot.disks.values_mut().filter(|f| gone(&f.candidate)) {
        fact.state = DiskState::Down;
        fact.down_since_ms = Some(0);
    }

    for slot in snapshot.groups.iter_mut().flat_map(|g| &mut g.slots) {
        if snapshot
            .disks
            .get(&slot.disk)
            .is_some_and(|f| f.state == DiskState::Down)
        {
            slot.piece = PieceState::Suspect;
        }
    }
}

fn measure_planning() -> Result<PlannerResults> {
    let (whole, scheme) = build_cluster_snapshot()?;
    let mut zone_lost = whole.clone();
    mark_down(&mut zone_lost, |c| c.zone.as_str() == "zone-3");
    let policy = Policy {
        together_ms: 60_000,
        override_halt: true,
    };
    let budget = Budget {
        to_disk: 64,
        from_disk: 64,
        ..Budget::ALL
    };

    let mut plans = Vec::new();
    let mut moves = 0;
    for _ in 0..runs() {
        let begun = Instant::now();
        moves = plan_repairs(&zone_lost, &policy, &budget).moves.len();
        plans.push(begun.elapsed().as_secs_f64());
    }

    let mut node_lost = whole;
    mark_down(&mut node_lost, |c| c.node.as_str() == "data-3");
    let facts = |group: &GroupFact| GroupFacts {
        scheme,
        rule_kept: true,
        row: group
            .slots
            .iter()
            .map(|s| PieceFact { state: s.piece })
            .collect(),
        chunks: TOTAL_CHUNKS / (1 << PG_BITS),
        ticketed: Vec::new(),
    };

    let mut grades = Vec::new();
    for _ in 0..runs() {
        let begun = Instant::now();
        let counts = tally(node_lost.groups.iter().map(facts));
        grades.push(begun.elapsed().as_secs_f64());
        anyhow::ensure!(
            counts.warning > 0,
            "the node failure did not degrade any chunk"
        );
    }

    let time = |values| Duration::from_secs_f64(median(values));
    Ok(PlannerResults {
        planning_time: time(plans),
        moves,
        grading_time: time(grades),
    })
}

/// Returns the bytes per second of splitting chunks into 4+2 shards, and of the bare Reed-Solomon library on
/// the same data.
fn erasure_coding_rates() -> Result<(f64, f64)> {
    const REPETITIONS: usize = 200;
    let chunk: Vec<u8> = (0..CHUNK_BYTES as u32)
        .map(|i| (i.wrapping_mul(2_654_435_761) >> 13) as u8)
        .collect();
    let stripe = Stripe::new("rs:4+2".parse()?)?;
    let code = ReedSolomon::new(4, 2).map_err(|e| anyhow::anyhow!("{e:?}"))?;
    let parts = [Bytes::from(chunk.clone())];

    let mut cut = Vec::new();
    let mut alone = Vec::new();
    for _ in 0..runs() {
        let begun = Instant::now();
        for _ in 0..REPETITIONS {
            let pieces = stripe.cut(&parts)?;
            std::hint::black_box(pieces.last().context("no piece")?);
        }
        cut.push((CHUNK_BYTES * REPETITIONS) as f64 / begun.elapsed().as_secs_f64());

        let data: Vec<&[u8]> = chunk.chunks(CHUNK_BYTES / 4).collect();
        let mut parity = vec![vec![0u8; CHUNK_BYTES / 4]; 2];
        let begun = Instant::now();
        for _ in 0..REPETITIONS {
            code.encode_sep(&data, &mut parity)
                .map_err(|e| anyhow::anyhow!("{e:?}"))?;
            std::hint::black_box(&parity);
        }
        alone.push((CHUNK_BYTES * REPETITIONS) as f64 / begun.elapsed().as_secs_f64());
    }
    Ok((median(cut), median(alone)))
}

pub(crate) fn run(_: &Setup, report: &mut Report) -> Result<()> {
    let PlannerResults {
        planning_time: plan,
        moves,
        grading_time: grades,
    } = measure_planning()?;
    let what =
        format!("planning {moves} moves after a zone failure, 100 nodes, 65,536 placement groups");
    report.add_row_with_maximum(&what, plan.as_secs_f64(), 1.0, "s");
    report.add_row_with_maximum(
        "computing redundancy grades after a node failure, same cluster",
        grades.as_secs_f64() * 1e3,
        50.0,
        "ms",
    );

    let (cut, code) = erasure_coding_rates()?;
    report.add_throughput_row(
        "erasure-coding a chunk at 4+2, one core",
        cut,
        "Reed-Solomon library alone",
        code,
        0.9,
    );
    Ok(())
}
