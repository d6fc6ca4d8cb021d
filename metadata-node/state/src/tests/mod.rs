//! Tests that drive the state machine directly, one Raft entry at a time.

mod answers;
mod copies;
mod crash;
mod dump;
mod garbage;
mod gateway;
mod grants;
mod identity;
mod leases;
mod levels;
mod lifecycle;
mod moves;
mod nodes;
mod operations;
mod parts;
mod rebuild;
mod simulation;
mod stripes;
mod versions;
mod weights;

use std::collections::BTreeMap;

use wmall_kv::MemoryStore;
use wmall_manifest::Manifest;
use wmall_proto::chunk::{MAX_CHUNKS_PER_COMMIT, PieceDigest, PieceState};
use wmall_proto::feed::PoolChunk;
use wmall_proto::pool::BucketRules;
use wmall_proto::rpc::{
    Ack, Condition, DiskRegistration, Query, QueryReply, Registration, Response,
};
use wmall_proto::{
    BucketName, ChunkId, DiskId, ErrorCode, Incarnation, NodeName, PgId, PoolId, Release,
    RequestId, RpcError, UploadId, codec,
};

use super::*;
use crate::command::{
    Batch, Command, Envelope, FetchedPiece, FileCommit, PartCommit, Promise, PromisedChunk,
};

const REPLICATED_POOL: PoolId = PoolId(1);
const TEST_CHUNK_BYTES: u32 = 65_536;

/// Returns the user that uploads files in these tests.
fn user() -> wmall_proto::identity::Actor {
    wmall_proto::identity::Actor {
        role: wmall_proto::Role::Client,
        name: "user".parse().unwrap(),
    }
}

/// Test harness that applies entries to a state machine at consecutive indexes.
struct Machine {
    state: State,
    index: u64,
    /// Offset of the clock: an entry's time in milliseconds is its index plus this.
    ahead_ms: u64,
}

impl Machine {
    /// Creates a cluster of four single-disk nodes in two zones, with a `3x` pool of one placement group and
    /// a bucket `b`.
    fn new() -> Self {
        let state = State::open(Box::new(MemoryStore::default())).unwrap();
        let mut machine = Self {
            state,
            index: 0,
            ahead_ms: 0,
        };
        for i in 1..=4u8 {
            machine.register(i, i).unwrap();
        }

        let based_on = machine.state.topology().version;
        let rows = vec![vec![DiskId(1), DiskId(2), DiskId(3)]];
        let name = "3x".parse().unwrap();
        let scheme = "3x".parse().unwrap();
        machine
            .run(Command::CreatePool {
                name,
                scheme,
                pg_bits: 0,
                rows,
                based_on,
            })
            .unwrap();

        let name = "b".parse().unwrap();
        let pool = "3x".parse().unwrap();
        let rules = BucketRules {
            undelete_ms: 100,
            ..BucketRules::default()
        };
        machine
            .run(Command::CreateBucket { name, pool, rules })
            .unwrap();
        machine
    }

    /// Like `new`, at the newest feature level.
    fn at_newest_feature_level() -> Self {
        let mut machine = Self::new();
        let level = wmall_proto::Release::own().newest_level;
        machine
            .run(Command::Operate(
                crate::command::Operate::RaiseFeatureLevel(level),
            ))
            .unwrap();
        machine
    }

    fn apply(&mut self, items: Vec<Envelope>) -> Vec<Result<Response, RpcError>> {
        self.index += 1;
        let log_id = LogId::new(1, 1, self.index);
        let bytes = codec::encode(&Batch {
            now_ms: self.index + self.ahead_ms,
            items,
        });

        let outputs = self
            .state
            .apply(vec![(log_id, Entry::Commands(bytes.into()))])
            .unwrap();
        let answers: Vec<Vec<u8>> = codec::decode(&outputs[0]).unwrap();
        answers.iter().map(|a| codec::decode(a).unwrap()).collect()
    }

    fn run(&mut self, command: Command) -> Result<Response, RpcError> {
        self.apply(vec![Envelope {
            request: None,
            by: None,
            command,
        }])
        .remove(0)
    }

    /// Registers node `i` with one disk of incarnation `life`. Nodes alternate between zones `z0` and `z1`.
    fn register(&mut self, i: u8, life: u8) -> Result<Response, RpcError> {
        self.register_as(registration(i, life), &[])
    }

    /// Applies a registration. `older` lists the disks that the leader found to be stale copies.
    fn register_as(
        &mut self,
        registration: Registration,
        older: &[DiskId],
    ) -> Result<Response, RpcError> {
        let replaces = self.state.process_of(&registration.node);
        self.run(Command::Register {
            registration,
            replaces,
            older: older.to_vec(),
        })
    }

    /// Returns every key-value pair in the database.
    fn database_contents(&self) -> BTreeMap<Vec<u8>, Vec<u8>> {
        self.state
            .store
            .scan(b"", None, usize::MAX)
            .unwrap()
            .into_iter()
            .collect()
    }

    /// Asserts that the in-memory state equals what a restart would load from the database.
    fn assert_same_after_reload(&self) {
        let fresh = State::open(Box::new(MemoryStore::default())).unwrap();
        fresh
            .load(self.database_contents().into_iter().map(Ok))
            .unwrap();

        let live = self.state.read();
        let reloaded = fresh.read();
        assert_eq!(live.join_tokens, reloaded.join_tokens);
        assert_eq!(live.topology, reloaded.topology);
        assert_eq!(live.counters, reloaded.counters);
        assert_eq!(live.waiting, reloaded.waiting);
        assert_eq!(live.leases, reloaded.leases);
        assert_eq!(live.disk_origins, reloaded.disk_origins);
    }

    fn commit(&mut self, chunks: Vec<PromisedChunk>, ack: Ack) -> Result<Response, RpcError> {
        self.run(commit_file_command(chunks, ack))
    }

    fn piece_states(&self, chunk: ChunkId) -> Vec<PieceState> {
        match self
            .state
            .query(&Query::Chunk(chunk), &UnavailableDisks::new())
        {
            Ok(QueryReply::Chunk(views)) => views[0].pieces.iter().map(|p| p.state).collect(),
            other => panic!("{other:?}"),
        }
    }

    /// Lists everything that a disk is missing. Returns the chunks, the dirty placement groups, and the Raft
    /// index of the first page.
    fn list_all_missing(&self, disk: u32) -> (Vec<ChunkId>, Vec<(PoolId, PgId)>, u64) {
        let disk = DiskId(disk);
        let mut all = Vec::new();
        let mut seen = Vec::new();
        let mut first = None;

        loop {
            let (pieces, groups, as_of) = self.list_most_urgent_repairs(disk, &seen);
            let first = *first.get_or_insert(as_of);
            all.extend(pieces);
            if groups.is_empty() {
                let topology = self.state.topology();
                let dirty = |(pool, pg): &(PoolId, PgId)| {
                    let row = &topology.pools[pool].rows[pg.0 as usize];
                    row.dirty_at[usize::from(row.slot_of(disk).unwrap())].is_some()
                };
                seen.retain(dirty);
                seen.sort_unstable();
                return (all, seen, first);
            }
            seen.extend(groups);
        }
    }

    /// Reads all pages of one listing of a disk's most urgent groups, skipping the excluded groups.
    /// Returns the chunks, the groups and the Raft index.
    fn list_most_urgent_repairs(
        &self,
        disk: DiskId,
        excluded: &[(PoolId, PgId)],
    ) -> (Vec<ChunkId>, Vec<(PoolId, PgId)>, u64) {
        let mut all = Vec::new();
        let mut after = None;
        let mut first = None;

        loop {
            let known = first
                .as_ref()
                .map_or_else(Vec::new, |(groups, _): &(Vec<_>, u64)| groups.clone());
            let listing = Listing {
                groups: &known,
                exclude: excluded,
                after: after.as_ref(),
            };
            let listed = self
                .state
                .list_missing(disk, listing, &UnavailableDisks::new())
                .unwrap();
            let Response::Missing {
                pieces,
                next,
                groups,
                as_of,
                ..
            } = listed
            else {
                panic!("{listed:?}")
            };

            first.get_or_insert((groups, as_of));
            all.extend(pieces.into_iter().map(|p| p.chunk));
            after = next;
            if after.is_none() {
                let (groups, as_of) = first.unwrap();
                return (all, groups, as_of);
            }
        }
    }

    /// Reports that a disk has backfilled `pieces` and the `clean` groups, from a listing at Raft
    /// index `as_of`.
    fn close_tickets(
        &mut self,
        disk: u32,
        pieces: &[ChunkId],
        clean: Vec<(PoolId, PgId)>,
        as_of: u64,
    ) {
        let slot = |c: &ChunkId| {
            self.state
                .topology()
                .row_of(REPLICATED_POOL, c)
                .unwrap()
                .1
                .slot_of(DiskId(disk))
                .unwrap()
        };
        let pieces = pieces.iter().map(|c| fetched_piece(slot(c), *c)).collect();
        let incarnation = self.state.topology().disks[&DiskId(disk)].incarnation;
        let disk = DiskId(disk);

        self.run(Command::CloseTickets {
            disk,
            incarnation,
            pieces,
            clean,
            as_of,
        })
        .unwrap();
    }

    /// Releases all queued chunk lists, as the garbage collector would.
    fn release_lists(&mut self) {
        loop {
            let lists = self.state.waiting_lists(8192).unwrap();
            if lists.is_empty() {
                return;
            }
            self.run(Command::ReleaseLists(lists)).unwrap();
        }
    }

    fn repair_ticket_count(&self) -> u64 {
        self.state.counters().1.tickets.values().sum()
    }
}

/// Builds the registration of node `i`, with one disk that has been opened once. `life` sets both the process
/// ID and the disk's incarnation.
fn registration(i: u8, life: u8) -> Registration {
    let disk = DiskRegistration {
        name: NodeName::new("d").unwrap(),
        weight: 1,
        max_bytes: 1 << 30,
        incarnation: Incarnation([life; 16]),
        public_key: [i; 32],
        starts: 1,
        end: (0, 0),
    };
    Registration {
        node: NodeName::new(format!("data-{i}")).unwrap(),
        zone: format!("z{}", i % 2).parse().unwrap(),
        address: ([127, 0, 0, 1], u16::from(i)).into(),
        process: [life; 16],
        release: Release::own(),
        disks: vec![disk],
    }
}

fn test_chunk_id(n: u64) -> ChunkId {
    ChunkId::of(&n.to_le_bytes())
}

/// Builds a backfilled replica of `chunk` for `slot`.
fn fetched_piece(slot: u8, chunk: ChunkId) -> FetchedPiece {
    FetchedPiece {
        pool: REPLICATED_POOL,
        chunk,
        slot,
        digest: chunk.0,
    }
}

/// Builds chunk `n` with a receipt for each of `slots`, from the slot's original disk.
fn chunk_with_receipts(n: u64, slots: &[u8]) -> PromisedChunk {
    let promise = |&slot: &u8| Promise {
        slot,
        disk: DiskId(u32::from(slot) + 1),
        incarnation: Incarnation([slot + 1; 16]),
    };
    let promises = slots.iter().map(promise).collect();
    PromisedChunk {
        id: test_chunk_id(n),
        length: TEST_CHUNK_BYTES,
        row_version: 1,
        digests: vec![],
        promises,
    }
}

/// Builds the blocks of a manifest, each with receipts for all slots.
fn manifest_blocks_with_receipts(manifest: &Manifest) -> Vec<PromisedChunk> {
    let promised = |block: &Vec<u8>| PromisedChunk {
        id: ChunkId::of(block),
        length: block.len() as u32,
        row_version: 1,
        digests: vec![],
        promises: chunk_with_receipts(0, &[0, 1, 2]).promises,
    };
    manifest.blocks().iter().map(promised).collect()
}

/// Builds the commit of an unnamed file with these chunks and its root manifest block.
fn commit_file_command(mut chunks: Vec<PromisedChunk>, ack: Ack) -> Command {
    let ids: Vec<ChunkId> = chunks.iter().map(|c| c.id).collect();
    let size = u64::from(TEST_CHUNK_BYTES) * ids.len() as u64;
    let manifest = Manifest::new(size, TEST_CHUNK_BYTES, ids).unwrap();
    let file = FileCommit {
        upload: UploadId([1; 16]),
        pool: REPLICATED_POOL,
        id: manifest.id(),
        size,
        chunk_size: TEST_CHUNK_BYTES,
        object: None,
        condition: Condition::None,
        parts: 0,
        ack,
    };

    chunks.extend(manifest_blocks_with_receipts(&manifest).pop());
    Command::CommitFile { file, chunks }
}

fn ok_or_error_code(answer: Result<Response, RpcError>) -> Result<(), ErrorCode> {
    answer.map(|_| ()).map_err(|e| e.code)
}

#[test]
fn receipts_must_match_the_current_replica_set() {
    let mut m = Machine::new();
    let few = Err(ErrorCode::TooFewReceipts);
    assert_eq!(
        ok_or_error_code(m.commit(vec![chunk_with_receipts(1, &[0])], Ack::Quorum)),
        few
    );
    assert_eq!(
        ok_or_error_code(m.commit(vec![chunk_with_receipts(1, &[0, 2])], Ack::Quorum)),
        few,
        "both in one zone"
    );
    assert_eq!(
        ok_or_error_code(m.commit(vec![chunk_with_receipts(1, &[0, 1])], Ack::All)),
        few
    );

    let mut twice = chunk_with_receipts(1, &[0, 0]);
    twice.promises[1].slot = 1;
    assert_eq!(
        ok_or_error_code(m.commit(vec![twice], Ack::Quorum)),
        few,
        "one disk is not two slots"
    );

    let mut old = chunk_with_receipts(1, &[0, 1]);
    old.promises[1].incarnation = Incarnation([99; 16]);
    assert_eq!(
        ok_or_error_code(m.commit(vec![old], Ack::Quorum)),
        few,
        "a promise of a wiped disk"
    );

    assert_eq!(m.state.counters().1.files, 0);
    assert_eq!(
        m.state.read().groups.values().sum::<u64>(),
        0,
        "refusals change nothing"
    );

    assert_eq!(
        ok_or_error_code(m.commit(vec![chunk_with_receipts(1, &[0, 1])], Ack::Quorum)),
        Ok(())
    );
    assert_eq!(
        ok_or_error_code(m.commit(vec![chunk_with_receipts(2, &[0, 1, 2])], Ack::All)),
        Ok(())
    );
    assert_eq!(
        m.piece_states(test_chunk_id(1)),
        [PieceState::Live, PieceState::Live, PieceState::Missing]
    );
    assert_eq!(m.piece_states(test_chunk_id(2)), [PieceState::Live; 3]);
    assert_eq!(
        (m.repair_ticket_count(), m.list_all_missing(3).0),
        (1, vec![test_chunk_id(1)])
    );
}

#[test]
fn receipts_close_only_missed_write_tickets() {
    let mut m = Machine::new();
    m.commit(vec![chunk_with_receipts(1, &[0, 1])], Ack::Quorum)
        .unwrap();

    // Committing the same chunk with all three receipts closes the ticket.
    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();
    assert_eq!(m.repair_ticket_count(), 0);

    let disk = DiskId(2);
    let reported = [1, 77].map(|n| PoolChunk {
        pool: REPLICATED_POOL,
        chunk: test_chunk_id(n),
    });
    assert_eq!(m.state.unreported(disk, &reported).unwrap(), reported[..1]);

    m.run(Command::ReportBad {
        disk,
        chunks: vec![
            (REPLICATED_POOL, test_chunk_id(1)),
            (REPLICATED_POOL, test_chunk_id(77)),
        ],
    })
    .unwrap();
    assert_eq!(
        m.list_all_missing(2).0,
        [test_chunk_id(1)],
        "and nothing for a chunk that nobody committed"
    );
    assert!(
        m.state.unreported(disk, &reported).unwrap().is_empty(),
        "who says it again makes no entry"
    );

    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();
    assert_eq!(
        m.repair_ticket_count(),
        1,
        "a receipt from before the rot was found proves nothing"
    );

    m.close_tickets(2, &[test_chunk_id(1)], vec![], 0);
    assert_eq!(
        m.repair_ticket_count(),
        1,
        "a ticket from after the listing stays"
    );
    m.close_tickets(2, &[test_chunk_id(1)], vec![], m.index);
    assert_eq!(m.repair_ticket_count(), 0);

    let wrong_incarnation = Command::CloseTickets {
        disk,
        incarnation: Incarnation([9; 16]),
        pieces: vec![fetched_piece(0, test_chunk_id(1))],
        clean: vec![],
        as_of: 0,
    };
    assert_eq!(
        ok_or_error_code(m.run(wrong_incarnation)),
        Err(ErrorCode::BadReceipt)
    );
}

#[test]
fn wiped_disk_is_dirty_until_backfilled() {
    let mut m = Machine::new();
    let chunks: Vec<PromisedChunk> = (0..2500)
        .map(|n| chunk_with_receipts(n, &[0, 1, 2]))
        .collect();
    let Command::CommitFile { chunks, .. } = commit_file_command(chunks, Ack::All) else {
        panic!("a file")
    };
    // The manifest block is stored like any other chunk.
    let mut expected: Vec<ChunkId> = chunks.iter().map(|c| c.id).collect();
    m.commit(chunks[..2500].to_vec(), Ack::All).unwrap();

    m.register(3, 33).unwrap();
    assert_eq!(m.piece_states(test_chunk_id(7))[2], PieceState::Missing);
    let (listed, groups, as_of) = m.list_all_missing(3);
    expected.sort();
    assert_eq!(listed, expected, "every chunk, once, over all pages");

    m.close_tickets(3, &listed, groups, as_of);
    assert_eq!(m.piece_states(test_chunk_id(7)), [PieceState::Live; 3]);
    assert!(m.list_all_missing(3).0.is_empty());
}

#[test]
fn ticket_overflow_sets_and_renews_a_dirty_mark() {
    let mut m = Machine::new();
    m.commit(
        (0..1024).map(|n| chunk_with_receipts(n, &[0, 1])).collect(),
        Ack::Quorum,
    )
    .unwrap();
    assert_eq!(
        (m.repair_ticket_count(), m.list_all_missing(3).1.len()),
        (1024, 0)
    );

    m.commit(vec![chunk_with_receipts(5000, &[0, 1])], Ack::Quorum)
        .unwrap();
    assert_eq!(
        (m.repair_ticket_count(), m.list_all_missing(3).1.len()),
        (1024, 1)
    );
    let (listed, groups, as_of) = m.list_all_missing(3);
    assert!(listed.contains(&test_chunk_id(5000)));

    // The disk misses another write during its backfill, so its placement group must stay dirty
    // after `CloseTickets`.
    m.commit(vec![chunk_with_receipts(6000, &[0, 1])], Ack::Quorum)
        .unwrap();
    m.close_tickets(3, &listed, groups, as_of);
    assert_eq!(m.repair_ticket_count(), 0);

    let (listed, groups, as_of) = m.list_all_missing(3);
    assert!(listed.contains(&test_chunk_id(6000)) && groups.len() == 1);
    m.close_tickets(3, &listed, groups, as_of);
    assert!(m.list_all_missing(3).0.is_empty() && m.list_all_missing(3).1.is_empty());
}

/// A disk with a large backlog starts with the groups that would lose data after one more failure,
/// regardless of key order.
#[test]
fn groups_closest_to_data_loss_are_listed_first() {
    let mut m = Machine::new();
    let other = PoolId(2);
    let rows = [[1, 2, 4], [1, 2, 3]];
    let rows = rows.map(|row| row.map(DiskId).to_vec()).to_vec();
    let name = "other".parse().unwrap();
    let scheme = "3x".parse().unwrap();
    let based_on = m.state.topology().version;
    m.run(Command::CreatePool {
        name,
        scheme,
        pg_bits: 1,
        rows,
        based_on,
    })
    .unwrap();

    m.register(1, 11).unwrap();
    m.register(3, 33).unwrap();

    let (_, first, _) = m.list_most_urgent_repairs(DiskId(1), &[]);
    assert_eq!(
        first,
        [(REPLICATED_POOL, PgId(0)), (other, PgId(1))],
        "one copy is left of these"
    );

    let (_, second, _) = m.list_most_urgent_repairs(DiskId(1), &first);
    assert_eq!(second, [(other, PgId(0))], "and two of this one");
    let all = [first, second].concat();
    assert_eq!(m.list_most_urgent_repairs(DiskId(1), &all).1, []);

    // Groups with no reachable source must not delay the others.
    let unavailable: UnavailableDisks = [DiskId(2), DiskId(3)].into();
    let listed = m
        .state
        .list_missing(DiskId(1), Listing::default(), &unavailable)
        .unwrap();
    let Response::Missing { groups, dirty, .. } = listed else {
        panic!("{listed:?}")
    };
    assert_eq!((&groups, &dirty), (&vec![(other, PgId(0))], &groups));
}

/// A listing of missing pieces must say which groups are dirty. Comparing Raft indexes later is not
/// enough: a restore or a disk failure marks a group dirty without an index, so a mark set after
/// the listing can look older than the listing.
#[test]
fn group_with_only_tickets_is_not_listed_as_dirty() {
    let mut m = Machine::new();
    m.commit(vec![chunk_with_receipts(1, &[0, 1])], Ack::Quorum)
        .unwrap();

    let listed = m
        .state
        .list_missing(DiskId(3), Listing::default(), &UnavailableDisks::new())
        .unwrap();
    let Response::Missing {
        groups,
        dirty,
        pieces,
        ..
    } = listed
    else {
        panic!("{listed:?}")
    };
    assert_eq!(
        (groups.len(), dirty.len(), pieces.is_empty()),
        (1, 0, false)
    );
}

#[test]
fn retried_request_gets_the_first_response() {
    let mut m = Machine::new();
    let item = || Envelope {
        by: None,
        request: Some(RequestId::new(5, [5; 10])),
        command: Command::CreateBucket {
            name: "twice".parse().unwrap(),
            pool: "3x".parse().unwrap(),
            rules: BucketRules::default(),
        },
    };

    // Retries get the first response, both within one entry and in a later one.
    assert_eq!(
        m.apply(vec![item(), item()]),
        [Ok(Response::Done), Ok(Response::Done)]
    );
    assert_eq!(m.apply(vec![item()]), [Ok(Response::Done)]);

    let other = Envelope {
        request: Some(RequestId::new(6, [6; 10])),
        ..item()
    };
    assert_eq!(
        ok_or_error_code(m.apply(vec![other]).remove(0)),
        Err(ErrorCode::AlreadyExists)
    );
}

#[test]
fn staged_parts_are_invisible_until_the_commit() {
    let mut m = Machine::new();
    let all: Vec<PromisedChunk> = (0..MAX_CHUNKS_PER_COMMIT as u64 + 10)
        .map(|n| chunk_with_receipts(n, &[0, 1, 2]))
        .collect();
    let whole = commit_file_command(all.clone(), Ack::All);
    let Command::CommitFile { file: whole, .. } = whole else {
        panic!("a file")
    };

    let ids = all.iter().map(|c| c.id).collect();
    let blocks =
        manifest_blocks_with_receipts(&Manifest::new(whole.size, TEST_CHUNK_BYTES, ids).unwrap());
    let (first, rest) = all.split_at(MAX_CHUNKS_PER_COMMIT);
    let first = [first, &blocks[..1]].concat();
    let rest = [rest, &blocks[1..]].concat();
    let FileCommit {
        upload,
        id: file_id,
        ack,
        ..
    } = whole;
    let last = |parts| Command::CommitFile {
        file: FileCommit {
            parts,
            ..whole.clone()
        },
        chunks: rest.clone(),
    };

    assert_eq!(
        ok_or_error_code(m.run(last(1))),
        Err(ErrorCode::NotFound),
        "the part has not come"
    );

    let part = |pool| Command::CommitPart {
        part: PartCommit {
            owner: user(),
            upload,
            pool,
            part: 0,
            bucket: None,
            ack,
        },
        chunks: first.clone(),
    };
    assert_eq!(
        ok_or_error_code(m.run(part(PoolId(9)))),
        Err(ErrorCode::NotFound)
    );
    m.run(part(REPLICATED_POOL)).unwrap();
    assert!(
        m.state
            .query(
                &Query::File {
                    id: file_id,
                    first: 0
                },
                &UnavailableDisks::new()
            )
            .is_err()
    );
    assert_eq!(
        ok_or_error_code(m.run(last(0))),
        Err(ErrorCode::BadRequest),
        "another file without its part"
    );

    m.run(last(1)).unwrap();
    let page = |first| match m.state.query(
        &Query::File { id: file_id, first },
        &UnavailableDisks::new(),
    ) {
        Ok(QueryReply::File(page)) => page.chunks,
        other => panic!("{other:?}"),
    };
    let mut ids = page(0);
    ids.extend(page(ids.len() as u64));
    assert_eq!(ids, all.iter().map(|c| c.id).collect::<Vec<_>>());

    assert_eq!(
        ok_or_error_code(m.run(last(1))),
        Err(ErrorCode::NotFound),
        "the part is gone with its commit"
    );
}

#[test]
fn overwrites_update_bucket_and_reference_counts() {
    let mut m = Machine::new();
    let name = |n: u64, object: &str| {
        let mut command = commit_file_command(vec![chunk_with_receipts(n, &[0, 1, 2])], Ack::All);
        if let Command::CommitFile { file, .. } = &mut command {
            file.object = Some(("b".parse().unwrap(), object.parse().unwrap()));
        }
        command
    };

    for (n, object) in [(1, "x"), (2, "x"), (2, "x"), (2, "y")] {
        m.run(name(n, object)).unwrap();
    }

    let bucket = |m: &Machine| match m
        .state
        .query(&Query::Bucket(test_bucket_name()), &UnavailableDisks::new())
    {
        Ok(QueryReply::Bucket(bucket)) => (bucket.objects, bucket.bytes),
        other => panic!("{other:?}"),
    };
    assert_eq!(bucket(&m), (2, 2 * u64::from(TEST_CHUNK_BYTES)));

    let references = |m: &Machine, n: u64| {
        let Command::CommitFile { file, .. } =
            commit_file_command(vec![chunk_with_receipts(n, &[])], Ack::All)
        else {
            panic!()
        };
        let id = file.id;
        match m
            .state
            .query(&Query::File { id, first: 0 }, &UnavailableDisks::new())
        {
            Ok(QueryReply::File(page)) => page.record.references,
            other => panic!("{other:?}"),
        }
    };
    // The noncurrent version of `x` still references its file.
    assert_eq!((references(&m, 1), references(&m, 2)), (1, 2));

    assert_eq!(
        ok_or_error_code(m.run(Command::RemoveBucket {
            name: test_bucket_name(),
            purge: true
        })),
        Err(ErrorCode::NotEmpty)
    );
}

/// Returns the name of the bucket that `Machine::new` creates.
fn test_bucket_name() -> BucketName {
    "b".parse().unwrap()
}

#[test]
fn dump_loads_into_the_same_state() {
    let mut m = Machine::new();
    m.commit(
        (0..50).map(|n| chunk_with_receipts(n, &[0, 1])).collect(),
        Ack::Quorum,
    )
    .unwrap();
    m.register(3, 44).unwrap();

    let mut pairs = Vec::new();
    let applied = m.state.dump(|k, v| {
        pairs.push((k.to_vec(), v.to_vec()));
        Ok(())
    });
    let copy = State::open(Box::new(MemoryStore::default())).unwrap();
    copy.load(pairs.into_iter().map(Ok)).unwrap();

    assert_eq!(copy.applied(), applied.unwrap());
    assert_eq!(copy.counters(), m.state.counters());
    assert_eq!(copy.topology(), m.state.topology());
    assert_eq!(
        copy.grades(&UnavailableDisks::new()).unwrap(),
        m.state.grades(&UnavailableDisks::new()).unwrap()
    );
    assert_eq!(copy.read().groups, m.state.read().groups);
    assert_eq!(copy.read().tickets, m.state.read().tickets);
}
