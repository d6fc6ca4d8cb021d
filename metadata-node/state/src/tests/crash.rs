//! Tests crash recovery: a database persisted up to any entry reaches the same state by replaying the rest.

use wmall_proto::identity::{Actor, TokenId, TokenRecord, User};
use wmall_proto::rpc::NameCommand;
use wmall_proto::{ObjectName, Role};

use super::*;

/// Generates a fixed pseudo-random log with many kinds of command.
fn pseudo_random_log() -> Vec<(LogId, bytes::Bytes)> {
    let mut rng = 11u64;
    let mut roll = |sides: u64| {
        rng = rng
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (rng >> 33) % sides
    };
    let name = |n: u64| ObjectName::new(format!("n{n}")).unwrap();

    let mut entries = Vec::new();
    for n in 0..160u64 {
        let command = match roll(13) {
            0..=3 => {
                let slots: &[u8] = if roll(3) == 0 { &[0, 1] } else { &[0, 1, 2] };
                let mut put = commit_file_command(
                    vec![
                        chunk_with_receipts(roll(12), slots),
                        chunk_with_receipts(roll(12), slots),
                    ],
                    Ack::Quorum,
                );
                if let Command::CommitFile { file, .. } = &mut put {
                    file.object = Some((test_bucket_name(), name(roll(5))));
                }
                put
            }
            4 => Command::Name(NameCommand::Remove {
                bucket: test_bucket_name(),
                name: name(roll(5)),
                condition: Condition::None,
                purge: roll(2) == 0,
            }),
            5 => Command::MarkDirty(DiskId(1 + roll(3) as u32)),
            6 => Command::FenceUploads { before_ms: n / 4 },
            7 => Command::Revoke {
                name: NodeName::new(format!("u{}", roll(4))).unwrap(),
                role: (roll(2) == 0).then_some(Role::Client),
                by: None,
            },
            8 => Command::SetScopes(User {
                name: NodeName::new("alice").unwrap(),
                scopes: vec!["b:read".parse().unwrap()],
            }),
            9 => Command::MoveSlots(vec![crate::command::SlotMove {
                group: (REPLICATED_POOL, PgId(0)),
                slot: roll(3) as u8,
                to: DiskId(1 + roll(4) as u32),
                row_version: 1 + roll(5),
                reason: wmall_placement::Reason::Lost,
            }]),
            10 => Command::RecordDisks {
                down: vec![DiskId(1 + roll(4) as u32)],
                back: vec![DiskId(1)],
            },
            11 => Command::CloseTickets {
                disk: DiskId(4),
                incarnation: Incarnation([4; 16]),
                pieces: (0..12)
                    .map(|n| fetched_piece(roll(3) as u8, test_chunk_id(n)))
                    .collect(),
                clean: vec![(REPLICATED_POOL, PgId(0))],
                as_of: u64::MAX,
            },
            _ => Command::CreateToken(TokenRecord {
                id: TokenId([roll(200) as u8; 32]),
                role: Role::Data,
                name: None,
                scopes: vec![],
                expires_ms: n + 20,
                created_by: None,
                wait_for_layout: false,
                used: None,
            }),
        };

        let by = (n % 3 == 0).then(|| Actor {
            role: Role::Admin,
            name: NodeName::new("ops").unwrap(),
        });
        let item = Envelope {
            request: Some(RequestId::new(100 + n, [n as u8; 10])),
            by,
            command,
        };
        let now_ms = 100 + n;
        let bytes = codec::encode(&Batch {
            now_ms,
            items: vec![item],
        });
        entries.push((LogId::new(1, 1, 1000 + n), bytes.into()));
    }
    entries
}

fn initial_state() -> State {
    let m = Machine::new();
    let state = State::open(Box::new(MemoryStore::default())).unwrap();
    state
        .load(m.database_contents().into_iter().map(Ok))
        .unwrap();
    state
}

fn database_contents(state: &State) -> BTreeMap<Vec<u8>, Vec<u8>> {
    state
        .store
        .scan(b"", None, usize::MAX)
        .unwrap()
        .into_iter()
        .collect()
}

fn apply_one_by_one(state: &State, entries: &[(LogId, bytes::Bytes)]) {
    for (id, bytes) in entries {
        state
            .apply(vec![(*id, Entry::Commands(bytes.clone()))])
            .unwrap();
    }
}

#[test]
fn replay_from_any_entry_reaches_the_same_state() {
    let entries = pseudo_random_log();
    let whole = initial_state();
    apply_one_by_one(&whole, &entries);
    let expected = database_contents(&whole);

    for cut in 0..=entries.len() {
        let before = initial_state();
        apply_one_by_one(&before, &entries[..cut]);

        // Simulate a restart: keep the database and lose the in-memory state.
        let after = State::open(Box::new(MemoryStore::default())).unwrap();
        after
            .load(database_contents(&before).into_iter().map(Ok))
            .unwrap();
        apply_one_by_one(&after, &entries[cut..]);
        assert!(
            database_contents(&after) == expected,
            "cut after {cut} entries"
        );

        // Applying several entries in one batch gives the same result as applying them one by one.
        let together = initial_state();
        apply_one_by_one(&together, &entries[..cut]);
        let rest = entries[cut..]
            .iter()
            .map(|(id, bytes)| (*id, Entry::Commands(bytes.clone())));
        together.apply(rest.collect()).unwrap();
        assert!(
            database_contents(&together) == expected,
            "one batch after {cut} entries"
        );
    }
}
