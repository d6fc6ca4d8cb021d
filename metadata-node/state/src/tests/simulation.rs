//! Randomized simulation of the real state machine and repair planner on simulated disks.
//!
//! Each seed generates a history of uploads, purges, deletions, fences, restores, slot moves, backfills and
//! repair halts. It mixes in disk faults (outages, permanent failures, wipes, bit rot, full disks), joins,
//! drains, quarantine, late plans from previous leaders, and a client that replays old commits
//! (`replays.rs`).
//!
//! After every step, `oracle.rs` checks that every piece that counts exists, that no grade is better than the
//! disks justify, and that the totals equal the sum of the per-chunk grades. At the end, all surviving disks
//! return and the cluster must heal on its own.
//!
//! `WMALL_HISTORIES=n` sets the number of histories and `WMALL_FROM=seed` the first seed. A failure prints
//! its seed.

mod mishaps;
mod operators;
mod oracle;
mod replays;

use std::collections::BTreeSet;

use wmall_placement::{
    Budget, Candidate, DiskFact, DiskState, Policy, Reason, Snapshot, plan_repairs,
};
use wmall_proto::feed::{FeedItem, FeedPage};
use wmall_proto::grade::{Grade, GradeCounts};
use wmall_proto::job::{JobChange, JobKind};
use wmall_proto::pg::PgKey;
use wmall_proto::topology::DiskInfo;
use wmall_proto::{Scheme, Topology};

use super::*;
use crate::command::{Operate, SlotMove};

const SIMULATED_POOL: PoolId = PoolId(2);

struct Rng(u64);

impl Rng {
    fn random_below(&mut self, sides: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % sides
    }

    fn one_in(&mut self, n: u64) -> bool {
        self.random_below(n) == 0
    }
}

#[derive(Debug, Clone, Copy)]
struct SimPiece {
    slot: u8,
    /// Whether the chunk is known to be committed.
    committed: bool,
    row_version: u64,
    /// Retention timestamp: the latest start time of any upload that got a receipt for the piece.
    held_until_ms: u64,
}

#[derive(Default)]
struct SimDisk {
    incarnation: u8,
    alive: bool,
    /// Whether the disk has failed permanently.
    dead: bool,
    /// Whether the disk is full and rejects writes.
    full: bool,
    down_since_ms: Option<u64>,
    pieces: BTreeMap<ChunkId, SimPiece>,
    feed_position: u64,
    feed_epoch: u64,
    fenced_before_ms: u64,
}

impl SimDisk {
    /// Stores a piece and returns a receipt, as `data-node/src/disk/index.rs` does. A write under an older
    /// replica set version does not replace a piece of another slot.
    fn store_piece(
        &mut self,
        chunk: ChunkId,
        upload: UploadId,
        slot: u8,
        disk: DiskId,
        row_version: u64,
    ) -> Option<Promise> {
        let before = self.pieces.get(&chunk);
        let started_ms = upload.started_ms();
        if !self.alive
            || self.full
            || started_ms < self.fenced_before_ms
            || before.is_some_and(|b| b.slot != slot && b.row_version > row_version)
        {
            return None;
        }

        let committed = before.is_some_and(|b| b.committed);
        let held_until_ms = before.map_or(0, |b| b.held_until_ms).max(started_ms);
        self.pieces.insert(
            chunk,
            SimPiece {
                slot,
                committed,
                row_version,
                held_until_ms,
            },
        );
        Some(Promise {
            slot,
            disk,
            incarnation: Incarnation([self.incarnation; 16]),
        })
    }
}

struct Sim {
    seed: u64,
    m: Machine,
    rng: Rng,
    scheme: Scheme,
    disks: BTreeMap<DiskId, SimDisk>,
    committed: BTreeSet<ChunkId>,
    replays: replays::CommitReplayState,
    next_chunk: u64,
    /// An earlier cluster map, for uploads that started under it.
    old_map: Option<std::sync::Arc<Topology>>,
    moves: u64,
    /// Moves planned by a previous leader that have not been applied yet.
    late: Vec<SlotMove>,
    late_moves: u64,
    stale_moves: u64,
    joins: u64,
    quarantines: u64,
    deaths: u64,
    full: u64,
    halts: u64,
    /// Number of events that can destroy data: wipes, corrupted pieces, restores, and failures of too many
    /// disks between an upload and its commit.
    destructive_events: u64,
    /// Chunks that lost pieces to a wipe, to corruption, or to a deletion that a restored snapshot does not
    /// know of.
    damaged: BTreeSet<ChunkId>,
    /// Pieces that were corrupted.
    rotted: BTreeSet<(DiskId, ChunkId)>,
    /// The cluster map of a simulated data node that applies deltas.
    follower: Topology,
    deltas_applied: u64,
    /// Whether the history excludes wipes, corruption and restores, so that no data may ever be lost.
    strict: bool,
}

impl Sim {
    fn new(seed: u64) -> Self {
        let mut m = Machine::new();
        let mut rng = Rng(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
        let strict = rng.one_in(2);
        let scheme: Scheme = ["2x", "3x", "rs:2+1", "rs:2+2"][rng.random_below(4) as usize]
            .parse()
            .unwrap();

        let nodes = scheme.width() as u64 + 1 + rng.random_below(3);
        for i in 5..=nodes {
            m.register(i as u8, i as u8).unwrap();
        }

        let topology = m.state.topology();
        let candidates: Vec<Candidate> = topology
            .disks
            .values()
            .map(|d| placement_candidate(&topology, d.id))
            .collect();
        let pg_bits = rng.random_below(3) as u8;
        let rows =
            wmall_placement::propose_rows(&candidates, scheme.width(), pg_bits, seed).unwrap();
        let name = "sim".parse().unwrap();
        let based_on = topology.version;
        m.run(Command::CreatePool {
            name,
            scheme,
            pg_bits,
            rows,
            based_on,
        })
        .unwrap();

        let name = "s".parse().unwrap();
        let pool = "sim".parse().unwrap();
        m.run(Command::CreateBucket {
            name,
            pool,
            rules: BucketRules::default(),
        })
        .unwrap();

        let disk = |i: u32| {
            (
                DiskId(i),
                SimDisk {
                    incarnation: i as u8,
                    alive: true,
                    feed_position: m.index,
                    ..SimDisk::default()
                },
            )
        };
        let disks = (1..=topology.disks.len() as u32).map(disk).collect();

        Self {
            seed,
            m,
            rng,
            scheme,
            disks,
            committed: BTreeSet::new(),
            replays: replays::CommitReplayState::default(),
            next_chunk: 0,
            old_map: None,
            moves: 0,
            late: Vec::new(),
            late_moves: 0,
            stale_moves: 0,
            joins: 0,
            quarantines: 0,
            deaths: 0,
            full: 0,
            halts: 0,
            destructive_events: 0,
            damaged: BTreeSet::new(),
            rotted: BTreeSet::new(),
            follower: Topology::empty(),
            deltas_applied: 0,
            strict,
        }
    }

    fn unavailable_disks(&self) -> UnavailableDisks {
        let topology = self.m.state.topology();
        let counts =
            |id: &DiskId, d: &SimDisk| d.alive && topology.disks[id].quarantined_ms.is_none();
        self.disks
            .iter()
            .filter(|(id, d)| !counts(id, d))
            .map(|(id, _)| *id)
            .collect()
    }

    fn any_disk(&mut self) -> DiskId {
        let n = self.rng.random_below(self.disks.len() as u64) as usize;
        *self.disks.keys().nth(n).unwrap()
    }

    /// Uploads and commits a chunk, using the current or an earlier cluster map. Some disks miss the write.
    fn put(&mut self) {
        let n = if self.next_chunk > 0 && self.rng.one_in(5) {
            self.rng.random_below(self.next_chunk)
        } else {
            self.next_chunk
        };
        self.next_chunk = self.next_chunk.max(n + 1);
        let chunk = test_chunk_id(n);

        let topology = match &self.old_map {
            Some(old) if self.rng.one_in(2) => old.clone(),
            _ => self.m.state.topology(),
        };
        let (_, row) = topology.row_of(SIMULATED_POOL, &chunk).unwrap();
        let upload = UploadId::new(self.m.index, [self.rng.random_below(256) as u8; 10]);

        let mut promises = Vec::new();
        let row_version = row.version;
        for (slot, &disk) in row.slots.iter().enumerate() {
            let sim_disk = self.disks.get_mut(&disk).unwrap();
            if !self.rng.one_in(6) {
                promises.extend(sim_disk.store_piece(chunk, upload, slot as u8, disk, row.version));
            }
        }

        let digests = if self.scheme.is_striped() {
            (0..row.slots.len())
                .map(|slot| [slot as u8 + 1; 32])
                .collect()
        } else {
            vec![]
        };
        let Command::CommitFile {
            mut file,
            mut chunks,
        } = commit_file_command(
            vec![PromisedChunk {
                id: chunk,
                length: TEST_CHUNK_BYTES,
                row_version,
                digests: digests.clone(),
                promises,
            }],
            Ack::Quorum,
        )
        else {
            panic!()
        };
        file.pool = SIMULATED_POOL;
        file.upload = upload;
        file.object = Some(("s".parse().unwrap(), format!("n{n}").parse().unwrap()));

        // Upload the manifest block as another chunk, reusing the same digests.
        let block = chunks[1].id;
        let mut promises = Vec::new();
        let (_, row) = topology.row_of(SIMULATED_POOL, &block).unwrap();
        for (slot, &disk) in row.slots.iter().enumerate() {
            let sim_disk = self.disks.get_mut(&disk).unwrap();
            promises.extend(sim_disk.store_piece(block, upload, slot as u8, disk, row.version));
        }
        let length = chunks[1].length;
        let row_version = row.version;
        chunks[1] = PromisedChunk {
            id: block,
            length,
            row_version,
            digests,
            promises,
        };

        let commit = Command::CommitFile { file, chunks };
        self.send_commit(commit.clone());
        self.replays.seen.push((n, commit));
    }

    /// Makes a disk process the commit feed up to the latest entry.
    fn follow_feed(&mut self, disk: DiskId) {
        let sim_disk = self.disks.get_mut(&disk).unwrap();
        let (epoch, page) = self
            .m
            .state
            .feed((sim_disk.feed_epoch, sim_disk.feed_position), &[disk]);
        let FeedPage::Items {
            position, items, ..
        } = page
        else {
            self.resync_disk(disk, epoch);
            return;
        };

        sim_disk.feed_position = position;
        let mut removed = Vec::new();
        let mut absent = Vec::new();
        let mut fenced = false;

        for item in items {
            match item {
                FeedItem::Committed { chunk, counted } if chunk.pool == SIMULATED_POOL => {
                    match sim_disk.pieces.get_mut(&chunk.chunk) {
                        Some(piece) => piece.committed = true,
                        None if counted.contains(&disk) => {
                            absent.push((SIMULATED_POOL, chunk.chunk))
                        }
                        None => {}
                    }
                }
                FeedItem::Deleted(chunk) if chunk.pool == SIMULATED_POOL => {
                    sim_disk.release_piece(&chunk.chunk)
                }
                FeedItem::Released {
                    pool: SIMULATED_POOL,
                    pg,
                    pg_bits,
                    disk: released,
                } if released == disk => {
                    let (low, high) = pg.range(pg_bits);
                    let of_group = sim_disk
                        .pieces
                        .range(low..=high)
                        .map(|(c, _)| *c)
                        .collect::<Vec<_>>();
                    of_group
                        .iter()
                        .for_each(|chunk| sim_disk.release_piece(chunk));
                    removed.extend(
                        of_group
                            .into_iter()
                            .filter(|c| !sim_disk.pieces.contains_key(c)),
                    );
                }
                FeedItem::Fenced { before_ms } => {
                    sim_disk.fenced_before_ms = before_ms;
                    fenced = true;
                }
                _ => {}
            }
        }

        if !absent.is_empty() {
            self.m
                .run(Command::ReportBad {
                    disk,
                    chunks: absent,
                })
                .unwrap();
        }
        if fenced {
            self.release_uncommitted_pieces(disk, |piece| !piece.committed);
        }

        // Every chunk that the disk dropped must still have enough pieces elsewhere.
        for chunk in removed.iter().filter(|c| self.committed.contains(c)) {
            let left = self.count_existing_pieces(chunk);
            let needed = self.scheme.needed();
            assert!(
                left >= needed || self.destructive_events > 0,
                "seed {}: {disk} dropped one of the last pieces of {chunk}",
                self.seed
            );
        }
    }

    /// Counts a chunk's pieces on all disks, whether up or down. Duplicates of one shard count once.
    fn count_existing_pieces(&self, chunk: &ChunkId) -> usize {
        let pieces = self.disks.values().filter_map(|d| d.pieces.get(chunk));
        if self.scheme.is_striped() {
            pieces.map(|p| p.slot).collect::<BTreeSet<_>>().len()
        } else {
            pieces.count()
        }
    }

    /// Counts a chunk's pieces on the disks of its replica set, including disks that a slot is
    /// moving away from. Permanently failed disks are ignored, and duplicates of one shard count
    /// once.
    fn count_reachable_pieces(&self, chunk: &ChunkId) -> usize {
        let topology = self.m.state.topology();
        let (_, row) = topology.row_of(SIMULATED_POOL, chunk).unwrap();
        let is_there = |(slot, disk): &(u8, DiskId)| {
            !self.disks[disk].dead && self.has_piece(*disk, chunk, *slot)
        };
        let there = row.holders().filter(is_there);
        if self.scheme.is_striped() {
            there.map(|(slot, _)| slot).collect::<BTreeSet<_>>().len()
        } else {
            there.count()
        }
    }

    fn has_any_piece_of(&self, disk: DiskId, chunk: &ChunkId) -> bool {
        self.disks[&disk].pieces.contains_key(chunk)
    }

    fn has_piece(&self, disk: DiskId, chunk: &ChunkId, slot: u8) -> bool {
        let piece = self.disks[&disk].pieces.get(chunk);
        piece.is_some_and(|p| !self.scheme.is_striped() || p.slot == slot)
    }

    /// Returns whether `disk` has the piece, or can copy or reconstruct it from disks that are up.
    fn can_obtain_piece(&self, chunk: &ChunkId, disk: DiskId, slot: u8) -> bool {
        if self.has_piece(disk, chunk, slot) {
            return true;
        }

        let topology = self.m.state.topology();
        let (_, row) = topology.row_of(SIMULATED_POOL, chunk).unwrap();
        let is_readable =
            |(s, d): &(u8, DiskId)| self.disks[d].alive && self.has_piece(*d, chunk, *s);
        let slots: BTreeSet<u8> = row
            .holders()
            .filter(|(_, d)| *d != disk)
            .filter(is_readable)
            .map(|h| h.0)
            .collect();
        slots.contains(&slot) || slots.len() >= self.scheme.needed()
    }

    /// Backfills a disk's missing pieces. The backfill may be interrupted at random.
    fn backfill(&mut self, disk: DiskId) {
        if !self.disks[&disk].alive || self.m.state.work_of(&[disk]).is_empty() {
            return;
        }
        self.follow_feed(disk);

        // Stop asking for a placement group once its backfill has failed or it has been listed
        // twice.
        let mut exclude = BTreeSet::new();
        let mut seen = BTreeSet::new();
        loop {
            let asked: Vec<(PoolId, PgId)> = exclude.iter().copied().collect();
            match self.backfill_batch(disk, &asked) {
                Some((groups, failed)) if !groups.is_empty() => {
                    exclude.extend(failed);
                    exclude.extend(groups.into_iter().filter(|group| !seen.insert(*group)));
                }
                _ => return,
            }
        }
    }

    /// Backfills the most urgent placement groups. Returns the groups listed and those that failed, or `None`
    /// if interrupted.
    fn backfill_batch(
        &mut self,
        disk: DiskId,
        exclude: &[PgKey],
    ) -> Option<(Vec<PgKey>, BTreeSet<PgKey>)> {
        let mut after = None;
        let mut first_page = None;
        let mut failed = BTreeSet::new();

        loop {
            let known: Vec<(PoolId, PgId)> = first_page
                .as_ref()
                .map_or_else(Vec::new, |(_, groups, _): &(u64, Vec<_>, Vec<_>)| {
                    groups.clone()
                });
            let listing = Listing {
                groups: &known,
                exclude,
                after: after.as_ref(),
            };
            let silent = self.unavailable_disks();
            let listed = self.m.state.list_missing(disk, listing, &silent).unwrap();
            let Response::Missing {
                pieces,
                next,
                groups,
                dirty,
                as_of,
                ..
            } = listed
            else {
                panic!()
            };
            let (first, _, _) = first_page.get_or_insert((as_of, groups, dirty));
            let first = *first;

            let mut got = Vec::new();
            for piece in pieces {
                let group = self
                    .m
                    .state
                    .topology()
                    .row_of(SIMULATED_POOL, &piece.chunk)
                    .unwrap()
                    .0;
                if piece.pool != SIMULATED_POOL
                    || !self.can_obtain_piece(&piece.chunk, disk, piece.slot)
                    || self.disks[&disk].full
                    || self.rng.one_in(20)
                {
                    failed.insert(group);
                    continue;
                }

                let sim_disk = self.disks.get_mut(&disk).unwrap();
                let held_until_ms = sim_disk
                    .pieces
                    .get(&piece.chunk)
                    .map_or(0, |p| p.held_until_ms);
                let slot = piece.slot;
                let row_version = piece.row_version;
                sim_disk.pieces.insert(
                    piece.chunk,
                    SimPiece {
                        slot,
                        committed: true,
                        row_version,
                        held_until_ms,
                    },
                );

                let digest = piece
                    .digests
                    .get(usize::from(piece.slot))
                    .copied()
                    .unwrap_or(piece.chunk.0);
                got.push(FetchedPiece {
                    pool: SIMULATED_POOL,
                    chunk: piece.chunk,
                    slot: piece.slot,
                    digest,
                });
            }

            if self.rng.one_in(8) {
                return None;
            }
            self.close_tickets(disk, got, vec![], as_of);
            after = next;
            if after.is_none() {
                let (_, groups, dirty) = first_page.unwrap_or_default();
                let clean = dirty
                    .iter()
                    .filter(|g| !failed.contains(*g))
                    .copied()
                    .collect();
                self.close_tickets(disk, vec![], clean, first);
                return Some((groups, failed));
            }
        }
    }

    fn close_tickets(
        &mut self,
        disk: DiskId,
        pieces: Vec<FetchedPiece>,
        clean: Vec<(PoolId, PgId)>,
        as_of: u64,
    ) {
        let incarnation = Incarnation([self.disks[&disk].incarnation; 16]);
        self.m
            .run(Command::CloseTickets {
                disk,
                incarnation,
                pieces,
                clean,
                as_of,
            })
            .unwrap();
    }

    /// Runs the repair planner and applies its moves, or sometimes delays them if `may_be_late` is
    /// set. Returns whether any move was planned.
    fn run_repair_planner(&mut self, may_be_late: bool) -> bool {
        let topology = self.m.state.topology();
        let fact = |(id, d): (&DiskId, &SimDisk)| {
            let quarantined_ms = topology.disks[id].quarantined_ms;
            let state = match d.down_since_ms {
                _ if quarantined_ms.is_some() => DiskState::Down,
                _ if d.alive => DiskState::Up,
                Some(since) if since + 5 > self.m.index => DiskState::Suspect,
                _ => DiskState::Down,
            };
            let since = quarantined_ms.or(d.down_since_ms);
            let down_since_ms = if state == DiskState::Down {
                since
            } else {
                None
            };
            let &DiskInfo {
                draining,
                drain_paused,
                successor,
                ..
            } = &topology.disks[id];
            let room = if d.full { 0 } else { 1 << 40 };
            (
                *id,
                DiskFact {
                    candidate: placement_candidate(&topology, *id),
                    state,
                    draining,
                    drain_paused,
                    successor,
                    free_bytes: room,
                    last_bytes: room,
                    down_since_ms,
                },
            )
        };

        let mut groups = self.m.state.group_facts(&self.unavailable_disks());
        groups.retain(|g| g.key.0 == SIMULATED_POOL);
        let snapshot = Snapshot {
            disks: self.disks.iter().map(fact).collect(),
            groups,
            zones: topology.zone_count(),
            now_ms: self.m.index,
        };

        // Let the planner halt repairs only at every third Raft index. During the repairs that end
        // the simulation, always override a halt, as an operator would.
        let policy = Policy {
            together_ms: 3,
            override_halt: !may_be_late || !self.m.index.is_multiple_of(3),
        };
        let plan = plan_repairs(
            &snapshot,
            &policy,
            &Budget {
                to_disk: 2,
                from_disk: 2,
                ..Budget::ALL
            },
        );
        self.halts += u64::from(plan.halted.is_some());
        assert!(
            plan.halted.is_none() || plan.moves.is_empty(),
            "a halt that moves slots"
        );

        let lost = plan
            .moves
            .iter()
            .filter(|m| m.reason == Reason::Lost)
            .count();
        let moves: Vec<SlotMove> = plan.moves.iter().map(SlotMove::from).collect();
        self.moves += moves.len() as u64;
        if !moves.is_empty() && may_be_late && self.rng.one_in(4) {
            // Delay the moves: they are applied after their leader has been replaced and others have made new
            // plans.
            self.late = moves;
        } else if !moves.is_empty() {
            self.m.run(Command::MoveSlots(moves)).unwrap();
        }
        lost > 0 || !plan.moves.is_empty()
    }

    fn step(&mut self) {
        let disk = self.any_disk();
        match self.rng.random_below(32) {
            0..=6 => self.put(),
            7..=9 => drop(self.run_repair_planner(true)),
            10..=14 => self.backfill(disk),
            15 | 16 => self.follow_feed(disk),
            17 => self.old_map = Some(self.m.state.topology()),
            18 if !self.strict => self.corrupt_piece(disk),
            19 if !self.strict && self.rng.one_in(3) => self.wipe(disk),
            20 | 21 => self.toggle_outage(disk),
            22 => self.start_or_change_job(disk),
            // A failed disk returns and has to re-verify its pieces.
            23 if self.rng.one_in(3) => drop(self.m.run(Command::MarkUnverified(disk)).unwrap()),
            23 if self.rng.one_in(3) => self.add_empty_node(),
            23 if self.rng.one_in(4) => self.fail_permanently(disk),
            23 if self.rng.one_in(3) => self.toggle_full(disk),
            23 if self.rng.one_in(3) => self.quarantine_or_release(disk),
            23 => self.apply_late_moves(),
            24 | 25 => self.purge_random_object(),
            26 => self.delete_condemned(),
            27 => self.advance_upload_fence(),
            28..=30 => self.replay_earlier_commit(),
            31 if !self.strict => self.snapshot_or_restore(),
            _ => {}
        }
    }
}

fn placement_candidate(topology: &Topology, disk: DiskId) -> Candidate {
    let info = &topology.disks[&disk];
    let zone = topology.nodes[&info.node].zone.clone();
    Candidate {
        disk,
        node: info.node.clone(),
        zone,
        weight: info.weight,
    }
}

#[test]
#[allow(clippy::disallowed_methods)] // The environment is not an input of the state machine.
fn random_histories_keep_invariants_and_heal() {
    let number =
        |name: &str, default: u64| std::env::var(name).map_or(default, |n| n.parse().unwrap());
    let count = number("WMALL_HISTORIES", 3_000);
    let from = number("WMALL_FROM", 0);

    let run_history = |seed: u64| {
        let mut sim = Sim::new(seed);
        for _ in 0..80 {
            sim.step();
            sim.check_invariants(seed);
        }
        sim.repair_all_and_verify(seed);
        [
            sim.moves,
            sim.joins,
            sim.quarantines,
            sim.late_moves,
            sim.stale_moves,
            sim.deaths,
            sim.full,
            sim.halts,
            sim.deltas_applied,
            sim.replays.deletions,
            sim.replays.accepted,
            sim.replays.refused,
            sim.replays.restores,
            sim.replays.expired,
        ]
    };

    let add = |a: [u64; 14], b: [u64; 14]| std::array::from_fn(|i| a[i] + b[i]);
    let half = |half: u64| {
        (from..from + count)
            .filter(|s| s % 2 == half)
            .map(run_history)
            .fold([0; 14], add)
    };
    let sums = std::thread::scope(|scope| {
        let halves = [0, 1].map(|n| scope.spawn(move || half(n)));
        halves
            .map(|h| h.join().unwrap())
            .into_iter()
            .fold([0; 14], add)
    });

    let words = [
        "moves",
        "joins",
        "quarantines",
        "moves that came late",
        "of rows of before",
        "deaths for good",
        "full disks",
        "halts",
        "maps brought up by changes",
        "chunks deleted",
        "repeated commits that were taken",
        "and that were refused",
        "restores",
        "requests whose answers were forgotten",
    ];
    // Each kind of event must occur often enough for the histories to test it.
    let tenth = count / 10;
    let floors = [
        count,
        tenth,
        tenth / 2,
        tenth / 2,
        tenth / 5,
        tenth,
        tenth,
        tenth,
        count,
        count,
        count,
        count,
        tenth / 2,
        tenth,
    ];

    println!("{count} histories: {sums:?} {words:?}");
    for ((sum, word), floor) in sums.iter().zip(words).zip(floors) {
        assert!(*sum > floor, "only {sum} {word} in {count} histories");
    }
}
