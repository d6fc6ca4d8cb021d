//! Tests of the archive formats on the golden chain, which has failed transactions, epoch changes and idle
//! blocks.

use std::collections::BTreeMap;

use wmall_chain_runtime::Modules;
use wmall_ledger::{
    ArchiveRule, Block, Checkpoint, Executed, Genesis, Key, Outcome, Transaction, decode, execute,
    join_batch, state_root,
};
use wmall_rbft::{ChainId, Digest, Epoch, Sequence, Time};

use super::*;
use crate::block::build_proposal;

/// A chain's blocks, with the history root that a checkpoint after each block would have.
struct TestChain {
    id: ChainId,
    time: Time,
    blocks: Vec<StoredBlock>,
    roots: Vec<Digest>,
}

/// Executes the golden chain, inserting an idle block after each of its blocks.
fn execute_golden_chain() -> TestChain {
    let (genesis, blocks): (Genesis, Vec<Vec<Transaction>>) =
        decode(include_bytes!("../../runtime/golden/chain.bin")).unwrap();
    let id = genesis.id();
    let mut state: BTreeMap<Key, Vec<u8>> = genesis.state().unwrap();
    let mut chain = TestChain {
        id,
        time: genesis.time,
        blocks: Vec::new(),
        roots: Vec::new(),
    };
    let mut parent = id.0;
    let mut time = genesis.time;
    let mut epoch = Epoch(0);

    // Repeat the first transaction of each block. The duplicate is skipped and gets no receipt.
    let twice = |mut block: Vec<Transaction>| {
        block.extend(block.first().cloned());
        [block, Vec::new()]
    };

    for (number, transactions) in (1..).zip(blocks.into_iter().flat_map(twice)) {
        // Every seventh proposal has a timestamp earlier than the previous block's.
        let proposed_ms = if number % 7 == 0 {
            time.0 - 3
        } else {
            time.0 + 1
        };
        let half = transactions.len() / 2;
        let parts = [&transactions[..half], &transactions[half..]];
        let parts = parts
            .iter()
            .zip([1, 2])
            .filter(|(part, _)| !part.is_empty());
        let batches: Vec<StoredBatch> = parts
            .map(|(part, origin)| StoredBatch {
                origin: [origin; 32],
                payload: join_batch(part),
            })
            .collect();

        let sequence = Sequence(number);
        let block = Block {
            sequence,
            epoch,
            time: Time(proposed_ms.max(time.0 + 1)),
            parent,
            proposal: build_proposal(epoch, sequence, proposed_ms, &batches).digest(&id),
            transactions,
        };
        let Executed {
            header,
            outcomes,
            writes,
            change,
            ..
        } = execute(&Modules, &state, &block).unwrap();

        for (key, value) in writes {
            match value {
                Some(value) => state.insert(key, value),
                None => state.remove(&key),
            };
        }

        let receipts = outcomes.into_iter().filter_map(|outcome| match outcome {
            Outcome::Done(receipt) => Some(receipt),
            Outcome::Skipped(..) => None,
        });
        let checkpoint = Checkpoint::behind(&header, &state, (state_root(&state), 0)).unwrap();
        chain.roots.push(checkpoint.history);
        if change
            .is_some_and(|due| checkpoint.parameters.config().epoch_end(due.asked()) == sequence)
        {
            epoch.0 += 1;
        }

        parent = header.hash();
        time = header.time;
        chain.blocks.push(StoredBlock {
            proposed_ms,
            header,
            batches,
            receipts: receipts.collect(),
        });
    }
    chain
}

/// Returns the checkpoint at block `height`, as if `state` were the state there.
fn checkpoint_of(chain: &TestChain, height: usize, state: &BTreeMap<Key, Vec<u8>>) -> Checkpoint {
    let header = &chain.blocks[height - 1].header;
    let behind =
        Checkpoint::behind(header, state, (state_root(state), state.len() as u64)).unwrap();
    Checkpoint {
        history: chain.roots[height - 1],
        ..behind
    }
}

/// Encodes a segment with the blocks from `start` through `last`.
fn encode_segment(chain: &TestChain, start: SegmentStart, last: u64) -> Vec<u8> {
    let first = start.first.0;
    let (mut writer, mut bytes) = SegmentWriter::begin(&chain.id, start);
    for block in &chain.blocks[first as usize - 1..last as usize] {
        bytes.extend(writer.add(block.clone()).unwrap());
    }
    let (end, table) = writer.finish(Sequence(last)).unwrap();
    assert_eq!(end as usize, bytes.len());
    bytes.extend(table);
    bytes
}

fn read_segment(chain: &TestChain, bytes: &[u8]) -> Result<(Vec<StoredBlock>, Digest), BadSegment> {
    let mut reader = SegmentReader::open(bytes, &chain.id)?;
    let mut blocks = Vec::new();
    while let Some(block) = reader.next_block()? {
        blocks.push(block);
    }
    assert!(reader.next_block()?.is_none(), "the end stays the end");
    Ok((blocks, reader.history_root()))
}

/// Returns the end offset of the last block. Four zero bytes, the table and its length follow.
fn last_block_end_offset(segment: &[u8]) -> usize {
    let (rest, length) = segment.split_last_chunk().unwrap();
    rest.len() - u64::from_le_bytes(*length) as usize - 4
}

#[test]
fn table_locates_blocks_by_height() {
    let chain = execute_golden_chain();
    let mut bytes = encode_segment(&chain, SegmentStart::genesis(&chain.id, chain.time), 30);
    assert_eq!(
        SegmentTable::read(&bytes[bytes.len() - 9..]).unwrap(),
        Err((bytes.len() - last_block_end_offset(&bytes) - 4) as u64)
    );

    let table = SegmentTable::read(&bytes).unwrap().unwrap();
    for height in 1..=30 {
        let place = table.place(Sequence(height)).unwrap();
        let range = place.bytes.start as usize..place.bytes.end as usize;
        let mut reader = SegmentReader::resume(&bytes[range], &chain.id, &place);
        let wanted = &chain.blocks[height as usize - 1];
        let found = std::iter::from_fn(|| reader.next_block().unwrap())
            .find(|block| block.header.sequence.0 == height);
        assert_eq!(found.as_ref(), Some(wanted));
    }
    assert!(table.place(Sequence(0)).is_none() && table.place(Sequence(31)).is_none());

    bytes.truncate(7);
    assert!(SegmentTable::read(&bytes).is_err());
}

/// Reading one block of a large segment needs only the bytes from the preceding waypoint.
#[test]
fn reading_starts_at_preceding_waypoint() {
    let start = |first| SegmentStart {
        first: Sequence(first),
        parent: Digest([first as u8; 32]),
        time: Time(first),
        history: Default::default(),
    };
    let mut table = SegmentTable::starting_at(&start(1), 100);
    (1..=50).for_each(|height| table.add_block(&start(height), 100_000));

    let place = table.place(Sequence(45)).unwrap();
    assert_eq!(
        (place.bytes.end, place.start.first),
        (100 + 45 * 100_000, Sequence(45 - 45 % 11 + 1))
    );
    assert!(place.bytes.end - place.bytes.start <= (1 << 20) + 100_000);

    assert_eq!(
        table.truncated(20).unwrap().place(Sequence(20)),
        table.place(Sequence(20))
    );
    assert_eq!(table.truncated(20).unwrap().place(Sequence(21)), None);
}

#[test]
fn snapshot_is_verified_part_by_part() {
    let state: BTreeMap<Key, Vec<u8>> = (0..999u32)
        .map(|n| {
            (
                *blake3::hash(&n.to_le_bytes()).as_bytes(),
                vec![n as u8; 1 + n as usize % 40],
            )
        })
        .collect();
    let chain = execute_golden_chain();
    let hashes = chain
        .blocks
        .iter()
        .take(30)
        .map(|block| block.header.hash());
    let mut leaves: Vec<Digest> = std::iter::once(chain.id.0)
        .chain(hashes)
        .map(|hash| wmall_ledger::leaf(&hash))
        .collect();
    let checkpoint = checkpoint_of(&chain, 30, &state);

    let mut part = Vec::new();
    state
        .iter()
        .for_each(|(key, value)| write_leaf(&mut part, &(*key, value.clone())));
    let file = wmall_proto::FileId([1; 32]);
    let root = wmall_ledger::part_root(0, &state);
    let index = SnapshotIndex {
        ranges: Vec::new(),
        sequence: Sequence(30),
        history: file,
        parts: vec![SnapshotPart {
            file,
            root,
            leaves: 999,
        }],
    };

    assert_eq!(
        SnapshotIndex::read(&index.to_bytes(&chain.id), &chain.id).as_ref(),
        Ok(&index)
    );
    assert!(SnapshotIndex::read(&index.to_bytes(&chain.id), &ChainId(Digest([1; 32]))).is_err());

    index.check(&checkpoint).unwrap();
    assert_eq!(
        index.read_part(0, &part).unwrap(),
        state.clone().into_iter().collect::<Vec<_>>()
    );

    for at in (0..part.len()).step_by(97) {
        let mut changed = part.clone();
        changed[at] ^= 1;
        assert_eq!(
            index.read_part(0, &changed),
            Err(BadSnapshot::Part(0)),
            "byte {at}"
        );
    }
    assert!(index.read_part(0, &part[1..]).is_err() && index.read_part(1, &part).is_err());

    let mut other = index.clone();
    other.parts[0].leaves -= 1;
    assert_eq!(other.check(&checkpoint), Err(BadSnapshot::OtherState));

    check_history(leaves.iter().copied(), &checkpoint).unwrap();
    leaves.swap(3, 4);
    assert_eq!(
        check_history(leaves.into_iter(), &checkpoint),
        Err(BadSnapshot::History)
    );
}

#[test]
fn segment_round_trips_and_matches_checkpoint() {
    let chain = execute_golden_chain();
    let skipped = |block: &StoredBlock| {
        let all = block
            .batches
            .iter()
            .map(|b| wmall_ledger::read_batch(&b.payload).unwrap().len());
        all.sum::<usize>() - block.receipts.len()
    };
    let skipped = chain.blocks.iter().map(skipped).sum::<usize>();
    let epoch = chain.blocks[399].header.epoch;
    assert!(
        skipped > 0 && epoch >= Epoch(1),
        "{skipped} transactions passed over, {epoch:?}"
    );

    let mut start = SegmentStart::genesis(&chain.id, chain.time);
    for cut in [[1, 90], [91, 400]] {
        let bytes = encode_segment(&chain, start.clone(), cut[1]);
        let (blocks, root) = read_segment(&chain, &bytes).unwrap();
        assert_eq!(blocks, chain.blocks[cut[0] as usize - 1..cut[1] as usize]);
        assert_eq!(root, chain.roots[cut[1] as usize - 1]);
        blocks.iter().for_each(|block| start.advance(block));
        assert_eq!(start.history_root(), root);
    }
}

#[test]
fn longer_segment_shares_prefix_with_shorter() {
    let chain = execute_golden_chain();
    let start = || SegmentStart::genesis(&chain.id, chain.time);
    let short = encode_segment(&chain, start(), 60);
    let long = encode_segment(&chain, start(), 61);
    let end = last_block_end_offset(&short);
    assert_eq!(short[..end], long[..end]);

    // The 61st block has transactions; the 62nd is idle.
    let longer = encode_segment(&chain, start(), 62);
    assert!(
        longer.len() - long.len() <= 24,
        "an idle block takes {} bytes",
        longer.len() - long.len()
    );
}

/// Validators of different releases must write identical files.
#[test]
fn segment_encoding_is_stable() {
    let chain = execute_golden_chain();
    let bytes = encode_segment(&chain, SegmentStart::genesis(&chain.id, chain.time), 100);
    let known = "bafkr4ig7x6gktqyni54solr4upnytykiu45ud6lvgyqnxnxait7kvuyjlu";
    assert_eq!(wmall_proto::ChunkId::of(&bytes).to_string(), known);
}

#[test]
fn segment_corruption_is_detected() {
    let chain = execute_golden_chain();
    let bytes = encode_segment(&chain, SegmentStart::genesis(&chain.id, chain.time), 12);
    let (blocks, root) = read_segment(&chain, &bytes).unwrap();
    let end = last_block_end_offset(&bytes) + 4;

    for at in 0..end {
        let mut changed = bytes.clone();
        changed[at] ^= 1;
        let found = read_segment(&chain, &changed);
        // Some integers have an alternative, longer encoding, which decodes to the same blocks.
        let is_same = found.as_ref().is_ok_and(|(found, _)| *found == blocks);
        assert!(
            is_same || found.is_err() || found.is_ok_and(|(_, other)| other != root),
            "byte {at}"
        );
    }

    for cut in 0..end {
        assert!(read_segment(&chain, &bytes[..cut]).is_err(), "{cut} bytes");
    }

    let other = ChainId(Digest([1; 32]));
    assert!(matches!(
        SegmentReader::open(&bytes[..], &other),
        Err(BadSegment::OtherChain)
    ));
}

#[test]
fn names_sort_by_last_height_and_parse_strictly() {
    let file = wmall_proto::FileId([7; 32]);
    let name = |kind, first, last| ArchiveName {
        kind,
        last: Sequence(last),
        first: Sequence(first),
        file,
    };
    let mut all: Vec<String> = [(1, 9), (10, 99), (100, 100)]
        .map(|(first, last)| name(Kind::Segment, first, last).to_string())
        .into();
    all.sort();

    let before = ArchiveName::before(Kind::Segment, Sequence(10)).unwrap();
    let found = all
        .iter()
        .find(|other| other.as_str() > before.as_str())
        .unwrap();
    assert_eq!(found.parse(), Ok(name(Kind::Segment, 10, 99)));

    let tail = name(Kind::Tail, 1, 9);
    assert_eq!(tail.object_with(7).unwrap().as_str().parse(), Ok(tail));

    let valid = tail.to_string();
    for junk in [
        "",
        "tails/",
        &valid[..valid.len() - 1],
        &valid.replace("tails", "heads"),
        &valid.replacen('0', "", 1),
    ] {
        assert!(junk.parse::<ArchiveName>().is_err(), "{junk:?}");
    }
    assert!(
        name(Kind::Tail, 9, 1)
            .to_string()
            .parse::<ArchiveName>()
            .is_err()
    );

    let chain = ChainId(Digest([0xab; 32]));
    assert_eq!(
        long_bucket(&chain).unwrap().as_str(),
        "chain-abababababababab"
    );
    assert_eq!(
        short_bucket(&chain).unwrap().as_str(),
        "chain-abababababababab-short"
    );
}

#[test]
fn segment_is_sealed_by_age_size_or_block_count() {
    let rule = ArchiveRule::default();
    // One block per second and a checkpoint every ten blocks, up to the first checkpoint after one hour.
    let mut sealed = 0;
    let mut open = Open {
        bytes: 0,
        blocks: 0,
        since: Time(0),
    };
    for second in 0..3610u64 {
        if open.blocks == 0 {
            open.since = Time(second * 1000);
        }
        open.bytes += 600;
        open.blocks += 1;
        if second % 10 == 9 && open.is_full(&rule, Time(second * 1000)) {
            sealed += 1;
            open.blocks = 0;
            open.bytes = 0;
        }
    }
    assert_eq!((sealed, open.blocks), (1, 0));

    let full = |bytes, blocks, age| {
        Open {
            bytes,
            blocks,
            since: Time(0),
        }
        .is_full(&rule, Time(age))
    };
    assert!(full(64 << 20, 1, 0) && full(1, 10_000, 0) && full(1, 1, 3_600_000));
    assert!(!full((64 << 20) - 1, 9_999, 3_599_999));
}

#[test]
fn write_turns_rotate_among_validators() {
    let delays = |first| {
        (0..4)
            .map(|seat| turn_delay_ms(Sequence(first), seat, 4, 128))
            .collect::<Vec<_>>()
    };
    assert_eq!(delays(1), [0, 2000, 4000, 6000]);
    assert_eq!(delays(129), [6000, 0, 2000, 4000]);
    assert_eq!(delays(128 * 6 + 1), [4000, 6000, 0, 2000]);
}
