//! Tests rebuilding the state from the pieces on the data nodes.

use std::collections::BTreeMap;

use wmall_manifest::file_of_one_chunk;
use wmall_proto::FileId;
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;

use super::*;

fn manifest_of_chunks(chunks: &[u64]) -> Manifest {
    let ids = chunks.iter().map(|&n| test_chunk_id(n)).collect();
    Manifest::new(
        u64::from(TEST_CHUNK_BYTES) * chunks.len() as u64,
        TEST_CHUNK_BYTES,
        ids,
    )
    .unwrap()
}

fn query_file_chunks(state: &State, id: FileId) -> Option<Vec<ChunkId>> {
    match state.query(&Query::File { id, first: 0 }, &UnavailableDisks::new()) {
        Ok(QueryReply::File(page)) => Some(page.chunks),
        _ => None,
    }
}

#[test]
fn rebuild_recovers_files_and_opens_repair_tickets() {
    let old = Machine::new();
    let map = old.state.topology();

    // Chunk 1 is on every disk of its replica set. Chunk 2 is on one of them and on an unrelated disk. Chunk
    // 3 is on none.
    let mut holders: BTreeMap<(PoolId, ChunkId), Vec<DiskId>> = BTreeMap::new();
    holders.insert(
        (REPLICATED_POOL, test_chunk_id(1)),
        vec![DiskId(1), DiskId(2), DiskId(3)],
    );
    holders.insert(
        (REPLICATED_POOL, test_chunk_id(2)),
        vec![DiskId(2), DiskId(4)],
    );
    let one = Manifest::new(100, DEFAULT_CHUNK_SIZE, vec![test_chunk_id(9)]).unwrap();
    holders.insert(
        (REPLICATED_POOL, test_chunk_id(9)),
        vec![DiskId(1), DiskId(2), DiskId(3)],
    );
    let many = manifest_of_chunks(&[1, 2, 3, 1]);
    for block in many.block_ids() {
        holders.insert(
            (REPLICATED_POOL, block),
            vec![DiskId(1), DiskId(2), DiskId(3)],
        );
    }

    let state = State::open(Box::new(MemoryStore::default())).unwrap();
    state.adopt_map(&map).unwrap();
    let found = |manifest: &Manifest| FoundFile {
        pool: REPLICATED_POOL,
        manifest: manifest.clone(),
    };
    state
        .adopt_files(&[found(&many), found(&one)], &map, &holders, &Shards::new())
        .unwrap();
    state
        .adopt_derived(&[(REPLICATED_POOL, test_chunk_id(1), TEST_CHUNK_BYTES)])
        .unwrap();
    let m = Machine {
        state,
        index: map.version + 1,
        ahead_ms: 0,
    };

    let now = m.state.topology();
    assert_eq!(
        (&now.pools[&REPLICATED_POOL].rows, &now.disks, &now.nodes),
        (&map.pools[&REPLICATED_POOL].rows, &map.disks, &map.nodes)
    );
    assert_eq!(
        query_file_chunks(&m.state, many.id()),
        Some(many.chunks().to_vec())
    );
    assert_eq!(
        query_file_chunks(&m.state, one.id()),
        Some(vec![test_chunk_id(9)])
    );

    use PieceState::{Live, Missing};
    assert_eq!(m.piece_states(test_chunk_id(1)), [Live; 3]);
    assert_eq!(m.piece_states(test_chunk_id(2)), [Missing, Live, Missing]);
    assert_eq!(m.piece_states(test_chunk_id(3)), [Missing; 3]);
    assert_eq!(m.repair_ticket_count(), 5);

    let mut auditor = Auditor::default();
    m.database_contents()
        .iter()
        .for_each(|(key, value)| auditor.take(key, value).unwrap());
    let audit = auditor.finish();
    assert_eq!((audit.files, audit.chunks, audit.troubles), (2, 5, vec![]));

    // As long as chunk 1 exists, it can be read as a single-chunk file. That file does not add to
    // the chunk's reference count.
    let alone = file_of_one_chunk(test_chunk_id(1), TEST_CHUNK_BYTES).unwrap();
    assert_eq!(
        query_file_chunks(&m.state, alone),
        Some(vec![test_chunk_id(1)])
    );
    assert_eq!(
        query_file_chunks(
            &m.state,
            file_of_one_chunk(test_chunk_id(2), TEST_CHUNK_BYTES).unwrap()
        ),
        None
    );
    m.assert_same_after_reload();
}

#[test]
fn commit_must_include_its_manifest_blocks() {
    let mut m = Machine::new();
    let Command::CommitFile { file, chunks } =
        super::commit_file_command(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
    else {
        panic!()
    };

    let without = Command::CommitFile {
        file: file.clone(),
        chunks: chunks[..1].to_vec(),
    };
    assert_eq!(ok_or_error_code(m.run(without)), Err(ErrorCode::BadRequest));

    let other = vec![chunks[0].clone(), chunk_with_receipts(7, &[0, 1, 2])];
    assert_eq!(
        ok_or_error_code(m.run(Command::CommitFile {
            file: file.clone(),
            chunks: other
        })),
        Err(ErrorCode::BadRequest)
    );

    let mut few_receipts = chunks.clone();
    few_receipts[1].promises.truncate(1);
    assert_eq!(
        ok_or_error_code(m.run(Command::CommitFile {
            file: file.clone(),
            chunks: few_receipts
        })),
        Err(ErrorCode::TooFewReceipts)
    );

    m.run(Command::CommitFile {
        file,
        chunks: chunks.clone(),
    })
    .unwrap();
    assert_eq!(m.piece_states(chunks[1].id), [PieceState::Live; 3]);
}
