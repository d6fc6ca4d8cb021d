//! Tests erasure-coded chunks: shard digests are fixed by the first commit, and other digests are rejected.

use super::*;

const ERASURE_CODED_POOL: PoolId = PoolId(2);

/// Returns a machine with a second pool, `rs:2+1`, on disks 2, 3 and 4.
fn machine_with_erasure_coded_pool() -> Machine {
    let mut m = Machine::new();
    let based_on = m.state.topology().version;
    let rows = vec![vec![DiskId(2), DiskId(3), DiskId(4)]];
    let name = "rs".parse().unwrap();
    let scheme = "rs:2+1".parse().unwrap();
    m.run(Command::CreatePool {
        name,
        scheme,
        pg_bits: 0,
        rows,
        based_on,
    })
    .unwrap();
    m
}

fn test_shard_digest(n: u64, slot: u8) -> PieceDigest {
    let mut digest = test_chunk_id(n).0;
    digest[31] = slot + 1;
    digest
}

fn shard_chunk(n: u64, slots: &[u8]) -> PromisedChunk {
    let promise = |&slot: &u8| Promise {
        slot,
        disk: DiskId(u32::from(slot) + 2),
        incarnation: Incarnation([slot + 2; 16]),
    };
    let digests = (0..3).map(|slot| test_shard_digest(n, slot)).collect();
    let promises = slots.iter().map(promise).collect();
    PromisedChunk {
        id: test_chunk_id(n),
        length: TEST_CHUNK_BYTES,
        row_version: 1,
        digests,
        promises,
    }
}

/// Commits a single-chunk file to the erasure-coded pool. Its manifest block has receipts for all slots.
fn commit_erasure_coded_file(
    m: &mut Machine,
    chunk: PromisedChunk,
    ack: Ack,
) -> Result<Response, RpcError> {
    let Command::CommitFile {
        mut file,
        mut chunks,
    } = commit_file_command(vec![chunk], ack)
    else {
        panic!()
    };
    file.pool = ERASURE_CODED_POOL;

    let mut block = shard_chunk(1000, &[0, 1, 2]);
    block.id = chunks[1].id;
    block.length = chunks[1].length;
    chunks[1] = block;
    m.run(Command::CommitFile { file, chunks })
}

fn close_ticket_with_digest(m: &mut Machine, disk: u32, chunk: ChunkId, digest: PieceDigest) {
    m.run(Command::CloseTickets {
        disk: DiskId(disk),
        incarnation: Incarnation([disk as u8; 16]),
        pieces: vec![FetchedPiece {
            pool: ERASURE_CODED_POOL,
            chunk,
            slot: disk as u8 - 2,
            digest,
        }],
        clean: vec![],
        as_of: u64::MAX,
    })
    .unwrap();
}

fn missing_slots_and_digests(m: &Machine, disk: u32) -> Vec<(u8, Vec<PieceDigest>)> {
    match m
        .state
        .list_missing(DiskId(disk), Listing::default(), &UnavailableDisks::new())
        .unwrap()
    {
        Response::Missing { pieces, .. } => {
            pieces.into_iter().map(|p| (p.slot, p.digests)).collect()
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn shards_need_a_quorum_and_repairs_a_valid_digest() {
    let mut m = machine_with_erasure_coded_pool();
    let few = Err(ErrorCode::TooFewReceipts);
    assert_eq!(
        ok_or_error_code(commit_erasure_coded_file(
            &mut m,
            shard_chunk(1, &[0, 1]),
            Ack::Quorum
        )),
        few,
        "width 3 has a quorum of 3"
    );

    assert_eq!(
        ok_or_error_code(commit_erasure_coded_file(
            &mut m,
            shard_chunk(1, &[0, 1, 2]),
            Ack::Quorum
        )),
        Ok(())
    );
    assert_eq!(
        m.state
            .digests(ERASURE_CODED_POOL, &test_chunk_id(1))
            .unwrap(),
        shard_chunk(1, &[]).digests
    );

    m.run(Command::ReportBad {
        disk: DiskId(3),
        chunks: vec![(ERASURE_CODED_POOL, test_chunk_id(1))],
    })
    .unwrap();
    assert_eq!(
        missing_slots_and_digests(&m, 3),
        [(1, shard_chunk(1, &[]).digests)]
    );

    close_ticket_with_digest(&mut m, 3, test_chunk_id(1), test_shard_digest(1, 2));
    assert_eq!(
        m.repair_ticket_count(),
        1,
        "another slot's piece closes no ticket"
    );
    close_ticket_with_digest(&mut m, 3, test_chunk_id(1), test_shard_digest(1, 1));
    assert_eq!(m.repair_ticket_count(), 0);
    m.assert_same_after_reload();
}

#[test]
fn digests_are_bound_by_the_first_commit() {
    let mut m = machine_with_erasure_coded_pool();
    let mut other = shard_chunk(1, &[0, 1, 2]);
    other.digests.pop();
    assert_eq!(
        ok_or_error_code(commit_erasure_coded_file(&mut m, other, Ack::Quorum)),
        Err(ErrorCode::BadRequest),
        "one a slot"
    );
    assert_eq!(
        ok_or_error_code(m.commit(vec![shard_chunk(1, &[0, 1, 2])], Ack::Quorum)),
        Err(ErrorCode::BadRequest),
        "not where there are copies"
    );

    commit_erasure_coded_file(&mut m, shard_chunk(1, &[0, 1, 2]), Ack::All).unwrap();
    let mut other = shard_chunk(1, &[0, 1, 2]);
    other.digests[2][0] ^= 1;
    assert_eq!(
        ok_or_error_code(commit_erasure_coded_file(&mut m, other, Ack::All)),
        Err(ErrorCode::BadReceipt)
    );
    commit_erasure_coded_file(&mut m, shard_chunk(1, &[0, 1, 2]), Ack::All).unwrap();
}

#[test]
fn digests_are_recounted_and_deleted_with_the_chunk() {
    let mut m = machine_with_erasure_coded_pool();
    commit_erasure_coded_file(&mut m, shard_chunk(1, &[0, 1, 2]), Ack::All).unwrap();
    let audit = |m: &Machine, without: &[u8]| {
        let mut auditor = Auditor::default();
        let pairs = m.database_contents();
        let kept = pairs.iter().filter(|(key, _)| key.as_slice() != without);
        kept.for_each(|(key, value)| auditor.take(key, value).unwrap());
        auditor.finish().troubles
    };

    assert_eq!(audit(&m, b""), Vec::<String>::new());
    assert_eq!(
        audit(
            &m,
            &keys::shard_digests_key(ERASURE_CODED_POOL, &test_chunk_id(1))
        )
        .len(),
        1
    );

    let Command::CommitFile { file, .. } = commit_file_command(vec![shard_chunk(1, &[])], Ack::All)
    else {
        panic!()
    };
    m.run(Command::Name(wmall_proto::rpc::NameCommand::Unpin {
        file: file.id,
        purge: true,
    }))
    .unwrap();

    let at = m.index;
    let condemned = |chunk| crate::command::CondemnedChunk {
        pool: ERASURE_CODED_POOL,
        chunk,
        at,
    };
    let chunks: Vec<_> = m
        .database_contents()
        .keys()
        .filter(|k| k[0] == b's')
        .map(|k| k[3..].try_into().unwrap())
        .collect();
    m.run(Command::DeleteChunks(
        chunks.into_iter().map(|c| condemned(ChunkId(c))).collect(),
    ))
    .unwrap();

    assert!(
        m.database_contents().keys().all(|key| key[0] != b's'),
        "nothing of them is left"
    );
    assert_eq!(audit(&m, b""), Vec::<String>::new());
}

#[test]
fn digest_unknown_after_a_rebuild_is_learned_from_backfill() {
    let m = machine_with_erasure_coded_pool();
    let map = m.state.topology();
    let manifest = Manifest::new(
        u64::from(TEST_CHUNK_BYTES),
        TEST_CHUNK_BYTES,
        vec![test_chunk_id(1)],
    )
    .unwrap();
    let block = manifest.block_ids()[0];
    let holders = [
        (test_chunk_id(1), vec![DiskId(2), DiskId(4)]),
        (block, vec![DiskId(2), DiskId(3), DiskId(4)]),
    ];
    let holders = holders
        .into_iter()
        .map(|(chunk, disks)| ((ERASURE_CODED_POOL, chunk), disks))
        .collect();
    let shards = |n: u64, slots: &[u8]| {
        slots
            .iter()
            .map(|&s| (s, test_shard_digest(n, s)))
            .collect::<Vec<_>>()
    };
    let shards = [
        ((ERASURE_CODED_POOL, test_chunk_id(1)), shards(1, &[0, 2])),
        ((ERASURE_CODED_POOL, block), shards(1000, &[0, 1, 2])),
    ]
    .into_iter()
    .collect();

    let state = State::open(Box::new(MemoryStore::default())).unwrap();
    state.adopt_map(&map).unwrap();
    state
        .adopt_files(
            &[FoundFile {
                pool: ERASURE_CODED_POOL,
                manifest,
            }],
            &map,
            &holders,
            &shards,
        )
        .unwrap();
    let mut m = Machine {
        state,
        index: map.version + 1,
        ahead_ms: 0,
    };

    assert_eq!(
        missing_slots_and_digests(&m, 3),
        [(
            1,
            vec![
                test_shard_digest(1, 0),
                wmall_proto::chunk::UNKNOWN_DIGEST,
                test_shard_digest(1, 2)
            ]
        )]
    );

    close_ticket_with_digest(&mut m, 3, test_chunk_id(1), test_shard_digest(1, 1));
    assert_eq!(
        (
            m.repair_ticket_count(),
            m.state
                .digests(ERASURE_CODED_POOL, &test_chunk_id(1))
                .unwrap()
        ),
        (0, shard_chunk(1, &[]).digests)
    );
    assert_eq!(
        ok_or_error_code(commit_erasure_coded_file(
            &mut m,
            shard_chunk(1, &[0, 1, 2]),
            Ack::All
        )),
        Ok(())
    );
}

#[test]
fn doubted_shard_is_bad_only_if_its_digest_differs() {
    let mut m = machine_with_erasure_coded_pool();
    commit_erasure_coded_file(&mut m, shard_chunk(1, &[0, 1, 2]), Ack::Quorum).unwrap();
    let doubted = |n, slot, digest| wmall_proto::rpc::DoubtedPiece {
        key: wmall_proto::feed::PoolChunk {
            pool: ERASURE_CODED_POOL,
            chunk: test_chunk_id(n),
        },
        slot,
        digest,
    };
    let contradicts = |piece| m.state.contradicts(&piece).unwrap();

    assert!(
        !contradicts(doubted(1, 1, test_shard_digest(1, 1))),
        "whatever a caller says of it"
    );
    assert!(
        contradicts(doubted(1, 1, test_shard_digest(1, 2))),
        "another slot's"
    );
    assert!(
        !contradicts(doubted(7, 1, test_shard_digest(7, 1))),
        "of a chunk that nobody has committed"
    );
    assert!(
        !contradicts(doubted(1, 9, test_shard_digest(1, 1))),
        "of a slot that there is not"
    );
}

#[test]
fn bad_piece_events_are_limited_to_one_per_minute() {
    use wmall_proto::event::EventKind;
    let mut m = Machine::new();
    let report = |m: &mut Machine, n| {
        m.commit(vec![chunk_with_receipts(n, &[0, 1, 2])], Ack::All)
            .unwrap();
        m.run(Command::ReportBad {
            disk: DiskId(2),
            chunks: vec![(REPLICATED_POOL, test_chunk_id(n))],
        })
        .unwrap();
    };
    let reported_counts = |m: &Machine| match m.state.query(
        &Query::Events {
            first: 1,
            limit: 100,
        },
        &UnavailableDisks::new(),
    ) {
        Ok(QueryReply::Events { events, .. }) => events
            .iter()
            .filter_map(|e| match e.what {
                EventKind::PiecesBad {
                    disk: DiskId(2),
                    pieces,
                } => Some(pieces),
                _ => None,
            })
            .collect::<Vec<_>>(),
        other => panic!("{other:?}"),
    };

    (1..=5).for_each(|n| report(&mut m, n));
    assert_eq!(reported_counts(&m), [1], "the first at once");

    m.index += 60_000;
    report(&mut m, 6);
    assert_eq!(reported_counts(&m), [1, 5], "and the rest together");
    m.assert_same_after_reload();
}
