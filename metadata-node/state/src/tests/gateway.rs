//! Tests what gateways store: attributes, multipart uploads, access keys and the list of gateways.

use wmall_proto::Role;
use wmall_proto::access_key::{AccessKey, KeyId, Secret};
use wmall_proto::attributes::{Attributes, MULTIPART_EXPIRY_MS, Purpose};
use wmall_proto::identity::User;
use wmall_proto::pool::BucketChange;
use wmall_proto::rpc::NameCommand;

use super::garbage::{commit_object_command, remove_command, restore_command};
use super::*;

fn attributes_with_etag(etag: &str) -> Attributes {
    Attributes {
        etag: etag.into(),
        headers: vec![],
    }
}

fn store_command(chunks: &[u64], name: &str, purpose: Purpose, etag: &str) -> Command {
    let Command::CommitFile { file, chunks } = commit_object_command(chunks, name, Condition::None)
    else {
        panic!()
    };
    Command::Store {
        file,
        chunks,
        annotation: (purpose, attributes_with_etag(etag)),
    }
}

fn begin_multipart_command(name: &str, id: UploadId) -> Command {
    Command::Name(NameCommand::BeginMultipart(
        test_bucket_name(),
        name.parse().unwrap(),
        id,
        attributes_with_etag(""),
    ))
}

fn abort_multipart_command(name: &str, id: UploadId) -> Command {
    Command::Name(NameCommand::AbortMultipart(
        test_bucket_name(),
        name.parse().unwrap(),
        id,
    ))
}

impl Machine {
    fn etag(&self, name: &str) -> Option<String> {
        match self.state.query(
            &Query::Described(test_bucket_name(), name.parse().unwrap()),
            &UnavailableDisks::new(),
        ) {
            Ok(QueryReply::Described(found)) => found.attributes.map(|attributes| attributes.etag),
            other => panic!("{other:?}"),
        }
    }

    fn change_rules(&mut self, change: BucketChange) {
        self.run(Command::ChangeBucket {
            name: test_bucket_name(),
            change,
        })
        .unwrap();
    }

    fn collect_everything(&mut self) {
        for _ in 0..12 {
            self.advance_test_clock(MULTIPART_EXPIRY_MS + 1);
            self.collect_garbage();
        }
    }

    /// Returns whether any record of an attribute or a multipart upload is left.
    fn has_attribute_or_multipart_records(&self) -> bool {
        self.database_contents()
            .keys()
            .any(|key| b"AmNP".contains(&key[0]))
    }
}

#[test]
fn attributes_follow_their_version() {
    let mut m = Machine::new();
    m.run(store_command(&[1], "x", Purpose::Object, "one"))
        .unwrap();
    m.run(commit_object_command(&[2], "x", Condition::None))
        .unwrap();
    assert_eq!(m.etag("x"), None, "the ETag of the old content");

    m.run(remove_command("x", true)).unwrap();
    m.run(restore_command("x")).unwrap();
    assert_eq!(m.etag("x").as_deref(), Some("one"));

    m.run(remove_command("x", true)).unwrap();
    m.run(commit_object_command(&[3], "x", Condition::None))
        .unwrap();
    assert_eq!(m.etag("x"), None);
}

#[test]
fn retention_protects_attributes() {
    let mut m = Machine::new();
    m.change_rules(BucketChange {
        retention_ms: Some(1000),
        ..BucketChange::default()
    });
    m.run(store_command(&[1], "x", Purpose::Object, "one"))
        .unwrap();

    assert_eq!(
        ok_or_error_code(m.run(store_command(&[1], "x", Purpose::Object, "one"))),
        Ok(()),
        "a retry"
    );
    assert_eq!(
        ok_or_error_code(m.run(store_command(&[1], "x", Purpose::Object, "two"))),
        Err(ErrorCode::Locked)
    );

    m.run(commit_object_command(&[1], "y", Condition::None))
        .unwrap();
    assert_eq!(
        ok_or_error_code(m.run(store_command(&[1], "y", Purpose::Object, "one"))),
        Err(ErrorCode::Locked)
    );
}

#[test]
fn parts_count_towards_the_quota_once() {
    let mut m = Machine::new();
    let id = UploadId([7; 16]);
    m.change_rules(BucketChange {
        max_bytes: Some(Some(2 * u64::from(TEST_CHUNK_BYTES))),
        ..BucketChange::default()
    });

    m.run(begin_multipart_command("x", id)).unwrap();
    for (chunk, number) in [(1, 1), (9, 2), (2, 2)] {
        m.run(store_command(&[chunk], "x", Purpose::Part(id, number), ""))
            .unwrap();
    }

    for over in [
        store_command(&[3], "x", Purpose::Part(id, 3), ""),
        commit_object_command(&[3], "y", Condition::None),
    ] {
        assert_eq!(ok_or_error_code(m.run(over)), Err(ErrorCode::QuotaExceeded));
    }
    assert_eq!(
        ok_or_error_code(m.run(store_command(&[1], "y", Purpose::Part(id, 1), ""))),
        Err(ErrorCode::NotFound),
        "another name"
    );

    m.run(store_command(&[1, 2], "x", Purpose::Completion(id), "both"))
        .unwrap();
    assert_eq!(
        ok_or_error_code(m.run(abort_multipart_command("x", id))),
        Err(ErrorCode::NotFound)
    );

    m.collect_everything();
    assert_eq!([1, 2, 9].map(|n| m.chunk_exists(n)), [true, true, false]);
    m.assert_recount_matches();
}

#[test]
fn placed_part_is_charged_its_own_size_and_rewritten_only_if_unchanged() {
    let mut m = Machine::new();
    let upload = UploadId([7; 16]);
    let place = |chunks: &[u64], number, size, expected: Option<&[u64]>| {
        let purpose = Purpose::PlacedPart {
            upload,
            number,
            size,
            is_plain: false,
        };
        let mut command = store_command(chunks, "x", purpose, "");
        if let (Command::Store { file, .. }, Some(expected)) = (&mut command, expected)
            && let Command::Store { file: old, .. } = store_command(expected, "x", purpose, "")
        {
            file.condition = Condition::Match(old.id);
        }
        command
    };
    let size = u64::from(TEST_CHUNK_BYTES);
    m.change_rules(BucketChange {
        max_bytes: Some(Some(2 * size)),
        ..BucketChange::default()
    });
    m.run(begin_multipart_command("x", upload)).unwrap();

    let steps = [
        (place(&[1, 2], 1, size, None), Ok(())),
        (place(&[2, 3], 2, size, None), Ok(())),
        (place(&[4], 3, 1, None), Err(ErrorCode::QuotaExceeded)),
        (place(&[4], 3, 6 << 40, None), Err(ErrorCode::OutOfBounds)),
        (place(&[2, 4], 2, size, Some(&[2, 3])), Ok(())),
        (
            place(&[2, 5], 2, size, Some(&[2, 3])),
            Err(ErrorCode::PreconditionFailed),
        ),
        (
            store_command(&[1, 2], "x", Purpose::Completion(upload), ""),
            Err(ErrorCode::OtherRelease),
        ),
        (
            store_command(&[1, 2], "x", Purpose::PlacedCompletion(upload), ""),
            Ok(()),
        ),
    ];
    for (command, expected) in steps {
        assert_eq!(ok_or_error_code(m.run(command)), expected);
        m.assert_recount_matches();
    }

    m.collect_everything();
    assert_eq!(
        [1, 2, 3, 4].map(|n| m.chunk_exists(n)),
        [true, true, false, false]
    );
    assert!(
        !m.database_contents()
            .keys()
            .any(|key| key.starts_with(b"Ez"))
    );
}

#[test]
fn abandoned_upload_expires_in_bounded_steps() {
    let mut m = Machine::new();
    let id = UploadId([7; 16]);
    m.run(begin_multipart_command("x", id)).unwrap();
    m.advance_test_clock(MULTIPART_EXPIRY_MS - 1000);
    for n in 1..=600 {
        m.run(store_command(&[n.into()], "x", Purpose::Part(id, n), ""))
            .unwrap();
    }

    m.advance_test_clock(2000);
    m.collect_garbage();
    assert_eq!(m.state.counters().1.files, 600);

    m.advance_test_clock(MULTIPART_EXPIRY_MS);
    m.collect_garbage();
    assert_eq!(m.state.counters().1.files, 600 - 256);
    assert_eq!(
        ok_or_error_code(m.run(store_command(&[1], "x", Purpose::Part(id, 1), ""))),
        Err(ErrorCode::NotFound)
    );
    m.assert_recount_matches();

    m.collect_everything();
    assert!(!m.has_attribute_or_multipart_records() && !m.chunk_exists(600));
}

#[test]
fn random_commands_keep_counters_and_leak_nothing() {
    for seed in 0..40u64 {
        let mut m = Machine::new();
        let mut state = seed;
        let mut random_below = |limit: u64| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % limit
        };

        for _ in 0..150 {
            let which = random_below(4);
            let chunks = [random_below(5), random_below(5)];
            let id = UploadId([which as u8; 16]);
            let name = ["x", "y"][which as usize % 2];
            let command = match random_below(12) {
                0 | 1 => begin_multipart_command(name, id),
                2 | 3 => store_command(
                    &chunks[..=random_below(2) as usize],
                    name,
                    Purpose::Part(id, 1 + random_below(3) as u32),
                    "",
                ),
                4 => store_command(&chunks, name, Purpose::Completion(id), "c"),
                5 => store_command(&chunks, name, Purpose::Object, "o"),
                6 => abort_multipart_command(name, id),
                7 => remove_command(name, random_below(2) == 0),
                8 => restore_command(name),
                9 => Command::RemoveBucket {
                    name: test_bucket_name(),
                    purge: true,
                },
                10 => Command::CreateBucket {
                    name: test_bucket_name(),
                    pool: "3x".parse().unwrap(),
                    rules: BucketRules::default(),
                },
                _ => {
                    m.advance_test_clock(random_below(MULTIPART_EXPIRY_MS));
                    m.collect_garbage();
                    continue;
                }
            };

            assert_ne!(
                ok_or_error_code(m.run(command)),
                Err(ErrorCode::Internal),
                "seed {seed}"
            );
            m.assert_recount_matches();
        }

        ["x", "y"]
            .into_iter()
            .for_each(|name| drop(m.run(remove_command(name, true))));
        m.collect_everything();
        assert!(
            !m.has_attribute_or_multipart_records() && m.state.counters().1.files == 0,
            "seed {seed}"
        );
    }
}

#[test]
fn access_key_ends_on_expiry_removal_or_revocation() {
    let mut m = Machine::new();
    let user = user().name;
    let create = |n: u8, expires_ms| {
        let key = AccessKey {
            id: KeyId([n; 9]),
            user: user.clone(),
            scopes: vec![],
            created_ms: 0,
            expires_ms,
        };
        Command::CreateKey(key, Secret([n; 20]))
    };

    assert_eq!(
        ok_or_error_code(m.run(create(1, None))),
        Err(ErrorCode::NotFound),
        "an unknown user"
    );

    m.run(Command::SetScopes(User {
        name: user.clone(),
        scopes: vec!["b:read".parse().unwrap()],
    }))
    .unwrap();
    for (n, expires_ms) in [(1, Some(100)), (2, None), (3, None)] {
        m.run(create(n, expires_ms)).unwrap();
    }

    let valid = |m: &Machine, at| {
        [1, 2, 3].map(|n| m.state.key_grant(&KeyId([n; 9]), at).unwrap().is_some())
    };
    m.run(Command::RemoveKey(KeyId([2; 9]))).unwrap();
    assert_eq!(
        (valid(&m, 99), valid(&m, 100)),
        ([true, false, true], [false, false, true])
    );

    m.run(Command::Revoke {
        name: user.clone(),
        role: None,
        by: None,
    })
    .unwrap();
    assert_eq!(valid(&m, 0), [false; 3]);
}

#[test]
fn gateway_revocation_keeps_the_map_compatible() {
    let mut m = Machine::new();
    let name: NodeName = "gateway-1".parse().unwrap();
    m.run(Command::SetGateway(name.clone(), true)).unwrap();
    assert_eq!(m.state.gateways().unwrap(), std::slice::from_ref(&name));

    m.run(Command::Revoke {
        name,
        role: None,
        by: None,
    })
    .unwrap();
    assert!(m.state.gateways().unwrap().is_empty());
    // The map must list the revocation under a role that older clients can decode.
    let roles: Vec<Role> = m
        .state
        .topology()
        .revoked
        .iter()
        .map(|revoked| revoked.actor.role)
        .collect();
    assert!(
        matches!(roles[..], [role] if Role::ALL.contains(&role)),
        "{roles:?}"
    );
    m.assert_same_after_reload();
}
