//! Tests that a dump does not block applying, and that a load does not block queries.

use std::cell::{Cell, RefCell};

use super::*;

/// Builds an entry that changes keys throughout the database.
fn commit_log_entry(index: u64, n: u64) -> (LogId, Entry) {
    let mut put = commit_file_command(
        vec![
            chunk_with_receipts(n, &[0, 1]),
            chunk_with_receipts(n + 1, &[0, 1, 2]),
        ],
        Ack::Quorum,
    );
    if let Command::CommitFile { file, .. } = &mut put {
        file.object = Some((test_bucket_name(), format!("n{}", n % 7).parse().unwrap()));
    }

    let items = vec![Envelope {
        request: None,
        by: None,
        command: put,
    }];
    let bytes = codec::encode(&Batch {
        now_ms: index,
        items,
    });
    (LogId::new(1, 1, index), Entry::Commands(bytes.into()))
}

#[test]
fn dump_stays_consistent_while_entries_are_applied() {
    let mut m = Machine::new();
    m.commit(
        (0..3000)
            .map(|n| chunk_with_receipts(n, &[0, 1, 2]))
            .collect(),
        Ack::All,
    )
    .unwrap();
    let expected = m.database_contents();
    let before = m.state.applied();

    let index = Cell::new(m.index);
    let mut count = 0u64;
    let mut dumped = BTreeMap::new();
    let applied = m.state.dump(|key, value| {
        // Apply from inside the dump callback. This would deadlock if a dump blocked applying.
        if count.is_multiple_of(100) {
            index.set(index.get() + 1);
            m.state
                .apply(vec![commit_log_entry(index.get(), 5 * count)])
                .unwrap();
        }
        count += 1;
        dumped.insert(key.to_vec(), value.to_vec());
        Ok(())
    });

    assert_eq!(applied.unwrap(), before);
    assert!(
        dumped == expected,
        "the dump is not the map of its beginning"
    );
    assert_eq!(m.state.read().last_applied_index(), index.get());
    assert!(m.database_contents() != expected);

    let copy = State::open(Box::new(MemoryStore::default())).unwrap();
    copy.load(dumped.into_iter().map(Ok)).unwrap();
    assert_eq!(copy.applied(), before);
}

#[test]
fn queries_are_answered_during_a_load() {
    let mut m = Machine::new();
    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();
    let pairs = m.database_contents();
    m.commit(vec![chunk_with_receipts(2, &[0, 1, 2])], Ack::All)
        .unwrap();

    let queries = RefCell::new(0);
    let pairs = pairs.into_iter().map(|pair| {
        // Query from inside the load. The old state is visible until the load completes.
        assert!(
            m.state
                .query(&Query::Chunk(test_chunk_id(2)), &UnavailableDisks::new())
                .is_ok()
        );
        assert_eq!(m.state.read().last_applied_index(), m.index);
        *queries.borrow_mut() += 1;
        Ok(pair)
    });
    m.state.load(pairs).unwrap();

    assert!(queries.into_inner() > 10);
    assert!(
        m.state
            .query(&Query::Chunk(test_chunk_id(2)), &UnavailableDisks::new())
            .is_err()
    );
    assert!(
        m.state
            .query(&Query::Chunk(test_chunk_id(1)), &UnavailableDisks::new())
            .is_ok()
    );
}

#[test]
fn interrupted_load_keeps_the_old_state() {
    let mut m = Machine::new();
    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();
    let before = m.database_contents();

    let broken = before.clone().into_iter().take(5).map(Ok);
    let broken = broken.chain([Err(StoreError("it ends early".into()))]);
    assert!(m.state.load(broken).is_err());

    assert!(m.database_contents() == before && m.state.failed().is_none());
    m.commit(vec![chunk_with_receipts(2, &[0, 1, 2])], Ack::All)
        .unwrap();
}
