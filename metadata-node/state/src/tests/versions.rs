//! Tests versioning against a model of S3, and the locks and lifecycle rules of versions.

use proptest::prelude::*;
use wmall_proto::FileId;
use wmall_proto::lifecycle::{Action, LifecycleRule, RuleFilter, RuleVersions, Selection};
use wmall_proto::pool::{BucketChange, DEFAULT_UNDELETE_MS};
use wmall_proto::rpc::NameCommand;
use wmall_proto::sharing::Setting;
use wmall_proto::versions::*;

use super::garbage::{commit_object_command, file_id_of_chunks, remove_command, restore_command};
use super::*;

pub(super) const DELETE_VERSION: VersionChange = VersionChange::Delete {
    condition: Condition::None,
    bypass: false,
};
const DELETE_WITH_LOCK_BYPASS: VersionChange = VersionChange::Delete {
    condition: Condition::None,
    bypass: true,
};

pub(super) fn set_versioning_command(wanted: Versioning) -> Command {
    Command::Configure(test_bucket_name(), Setting::Versioning(wanted))
}

pub(super) fn change_version_command(
    name: &str,
    version: Option<VersionId>,
    change: VersionChange,
) -> Command {
    Command::Name(NameCommand::Version(
        VersionRef {
            bucket: test_bucket_name(),
            name: name.parse().unwrap(),
            version,
        },
        change,
    ))
}

pub(super) fn lifecycle_rule(
    action: Action,
    older_than_ms: u64,
    filter: RuleFilter,
) -> LifecycleRule {
    LifecycleRule {
        id: "rule".into(),
        objects: Selection {
            prefix: String::new(),
            older_than_ms,
        },
        action,
        filter,
    }
}

fn expire_noncurrent(keep: u32) -> LifecycleRule {
    lifecycle_rule(
        Action::Expire,
        100,
        RuleFilter {
            versions: RuleVersions::Noncurrent { keep },
            ..Default::default()
        },
    )
}

impl Machine {
    fn run_and_get_version_id(&mut self, command: Command) -> VersionId {
        let Response::Version(_, outcome) = self.run(command).unwrap() else {
            panic!()
        };
        outcome.id.unwrap_or_default()
    }

    pub(super) fn put_version(&mut self, name: &str, content: u64) -> VersionId {
        let Command::CommitFile { file, chunks } =
            commit_object_command(&[content], name, Condition::None)
        else {
            panic!()
        };
        self.run_and_get_version_id(Command::StoreVersion(
            file,
            chunks,
            (wmall_proto::attributes::Purpose::Object, Default::default()),
            Box::default(),
        ))
    }

    /// Lists all versions page by page, and passes each entry to `visit` before the next page is
    /// read.
    pub(super) fn visit_all_versions(
        &mut self,
        delimiter: &str,
        limit: u32,
        visit: impl Fn(&mut Self, &VersionEntry),
    ) -> Vec<VersionEntry> {
        let mut all = Vec::<VersionEntry>::new();
        loop {
            let listing = VersionListing {
                bucket: test_bucket_name(),
                prefix: String::new(),
                delimiter: delimiter.into(),
                after: all.last().map(|last| last.name.clone()),
                after_version: all.last().map(|last| last.version),
                with_history: true,
                limit,
            };
            let Ok(QueryReply::Versions(page, more)) = self
                .state
                .query(&Query::Versions(listing), &UnavailableDisks::new())
            else {
                panic!()
            };

            page.iter().for_each(|entry| visit(self, entry));
            all.extend(page);
            assert!(all.len() < 100, "the listing does not end");
            if !more {
                return all;
            }
        }
    }

    pub(super) fn ids_after_rules(&mut self, wait_ms: u64) -> Vec<VersionId> {
        self.advance_test_clock(wait_ms);
        self.apply_rules();
        self.visit_all_versions("", 10, |_, _| {})
            .iter()
            .map(|entry| entry.version)
            .collect()
    }
}

proptest! {
    #[test]
    fn any_history_lists_as_on_s3_and_can_be_deleted_page_by_page(
        steps in prop::collection::vec((0..10, 0..3usize, 0..3u64), 1..40),
        limit in 1..4u32,
    ) {
        compare_with_model_at_both_levels(&steps, limit);
    }
}

#[test]
fn new_null_version_is_listed_once_during_deletes() {
    compare_with_model_at_both_levels(
        &[
            (7, 0, 1),
            (0, 0, 0),
            (0, 0, 0),
            (0, 0, 0),
            (7, 0, 0),
            (0, 0, 0),
        ],
        1,
    );
}

fn compare_with_model_at_both_levels(steps: &[(i32, usize, u64)], limit: u32) {
    compare_with_s3_model(Machine::new(), steps, limit);
    compare_with_s3_model(Machine::at_newest_feature_level(), steps, limit);
}

fn compare_with_s3_model(mut m: Machine, steps: &[(i32, usize, u64)], limit: u32) {
    let mut model = BTreeMap::<&str, Vec<(VersionId, Option<FileId>)>>::new();
    let mut state = Versioning::Off;

    for &(step, name, choice) in steps {
        let name = ["a", "a/b", "a/c"][name];
        let stack = model.entry(name).or_default();
        let mut added = None;
        match step {
            0..=3 => {
                added = Some((
                    m.put_version(name, choice),
                    Some(file_id_of_chunks(&[choice])),
                ))
            }
            4 if state != Versioning::Off => {
                added = Some((
                    m.run_and_get_version_id(change_version_command(name, None, DELETE_VERSION)),
                    None,
                ))
            }
            5..=6 if !stack.is_empty() => {
                _ = m.run_and_get_version_id(change_version_command(
                    name,
                    Some(stack.remove(choice as usize % stack.len()).0),
                    DELETE_VERSION,
                ))
            }
            7..=8 => {
                state = if choice == 0 {
                    Versioning::Suspended
                } else {
                    Versioning::Enabled
                };
                m.run(set_versioning_command(state)).unwrap();
            }
            _ => {
                m.advance_test_clock(DEFAULT_UNDELETE_MS + 1);
                m.collect_garbage();
            }
        }

        if let Some(version) = added {
            assert_eq!(version.0 != VersionId::Null, state.is_enabled());
            stack.retain(|(id, _)| state.is_enabled() || *id != VersionId::Null);
            stack.insert(0, version);
        }

        let expected = model.iter().flat_map(|(name, stack)| {
            stack
                .iter()
                .enumerate()
                .map(|(at, version)| (name.to_string(), at == 0, *version))
        });
        let listed = m
            .visit_all_versions("", limit, |_, _| {})
            .into_iter()
            .map(|entry| {
                let file = if let VersionKind::Object { record, .. } = entry.kind {
                    Some(record.file)
                } else {
                    None
                };
                (
                    entry.name.to_string(),
                    entry.is_latest,
                    (entry.version, file),
                )
            });
        assert_eq!(Vec::from_iter(listed), Vec::from_iter(expected));
    }

    m.assert_recount_matches();
    let has_directory = model
        .iter()
        .any(|(name, stack)| name.contains('/') && !stack.is_empty());
    assert_eq!(
        m.visit_all_versions("/", limit, |_, _| {}).len(),
        model.get("a").map_or(0, Vec::len) + usize::from(has_directory)
    );

    if steps.len().is_multiple_of(2) {
        let prune = |m: &mut Machine, entry: &VersionEntry| {
            if !entry.is_latest {
                m.run_and_get_version_id(change_version_command(
                    entry.name.as_str(),
                    Some(entry.version),
                    DELETE_VERSION,
                ));
            }
        };
        assert_eq!(
            m.visit_all_versions("", limit, prune).len(),
            model.values().flatten().count()
        );
    }

    m.visit_all_versions("", limit, |m, entry| {
        _ = m.run_and_get_version_id(change_version_command(
            entry.name.as_str(),
            Some(entry.version),
            DELETE_VERSION,
        ))
    });
    assert_eq!(m.visit_all_versions("", limit, |_, _| {}), []);

    m.run(Command::RemoveBucket {
        name: test_bucket_name(),
        purge: true,
    })
    .unwrap();
    m.assert_recount_matches();
    assert!(
        !m.database_contents()
            .keys()
            .any(|key| b"AVXYZx".contains(&key[0])
                || key.starts_with(b"Eb")
                || key.starts_with(b"Eo"))
    );
}

#[test]
fn no_command_deletes_a_version_in_compliance_mode_early() {
    let mut m = Machine::new();
    m.run(Command::ChangeBucket {
        name: test_bucket_name(),
        change: BucketChange {
            undelete_ms: Some(0),
            ..Default::default()
        },
    })
    .unwrap();
    m.run(set_versioning_command(Versioning::Enabled)).unwrap();
    m.run(set_versioning_command(Versioning::Locking(Some(
        DefaultRetention {
            mode: LockMode::Compliance,
            period_ms: 10_000,
        },
    ))))
    .unwrap();
    let id @ VersionId::Number(number) = m.put_version("x", 1) else {
        panic!()
    };

    assert_eq!(
        ok_or_error_code(m.run(remove_command("x", true))),
        Err(ErrorCode::Locked)
    );
    let marker = m.run_and_get_version_id(change_version_command("x", None, DELETE_VERSION));
    for (command, expected) in [
        (
            change_version_command("x", Some(id), DELETE_WITH_LOCK_BYPASS),
            ErrorCode::Locked,
        ),
        (
            change_version_command(
                "x",
                Some(id),
                VersionChange::Retain {
                    retention: None,
                    bypass: true,
                },
            ),
            ErrorCode::Locked,
        ),
        (
            Command::Name(NameCommand::Purge {
                bucket: test_bucket_name(),
                versions: vec![("x".parse().unwrap(), number)],
            }),
            ErrorCode::Locked,
        ),
        (
            Command::RemoveBucket {
                name: test_bucket_name(),
                purge: true,
            },
            ErrorCode::NotEmpty,
        ),
        (
            set_versioning_command(Versioning::Suspended),
            ErrorCode::PreconditionFailed,
        ),
    ] {
        assert_eq!(ok_or_error_code(m.run(command)), Err(expected));
    }

    m.run(Command::Configure(
        test_bucket_name(),
        Setting::Lifecycle(vec![
            expire_noncurrent(0),
            lifecycle_rule(Action::PruneMarkers, 0, Default::default()),
        ]),
    ))
    .unwrap();
    assert_eq!(m.ids_after_rules(1000), [marker, id]);

    m.run(Command::ExpireObjects(
        test_bucket_name(),
        vec![("x".parse().unwrap(), crate::command::Item::Numbered(number))],
    ))
    .unwrap();
    m.collect_garbage();

    m.run(change_version_command(
        "x",
        Some(id),
        VersionChange::Hold(true),
    ))
    .unwrap();
    assert_eq!(m.ids_after_rules(10_000), [marker, id]);

    m.run(change_version_command(
        "x",
        Some(id),
        VersionChange::Hold(false),
    ))
    .unwrap();
    assert_eq!(m.ids_after_rules(0), [marker]);
    assert_eq!(m.ids_after_rules(0), []);
    m.assert_recount_matches();
}

#[test]
fn noncurrent_version_ages_from_its_replacement() {
    let mut m = Machine::new();
    m.run(set_versioning_command(Versioning::Enabled)).unwrap();
    m.run(Command::Configure(
        test_bucket_name(),
        Setting::Lifecycle(vec![expire_noncurrent(1)]),
    ))
    .unwrap();

    let first = m.put_version("x", 1);
    m.advance_test_clock(1000);
    let [second, third] = [2, 3].map(|content| m.put_version("x", content));
    assert_eq!(m.ids_after_rules(0), [third, second, first]);
    assert_eq!(m.ids_after_rules(100), [third, second]);

    let mistake = m.put_version("x", 4);
    m.run_and_get_version_id(change_version_command("x", Some(mistake), DELETE_VERSION));
    m.run(remove_command("x", false)).unwrap();
    m.run(restore_command("x")).unwrap();
    assert!(
        matches!(&m.visit_all_versions("", 9, |_, _| {})[0].kind, VersionKind::Object { record, .. } if record.file == file_id_of_chunks(&[3]))
    );
    assert_eq!(
        m.ids_after_rules(0)[2],
        third,
        "a restore keeps the version that it copies"
    );
    m.assert_recount_matches();
}

#[test]
fn rule_expires_only_if_every_filter_matches() {
    let tags = |value: &str| Tags::from([("门店".into(), value.into())]);
    let all = RuleFilter {
        tags: tags("a"),
        larger_than: Some(0),
        smaller_than: Some(u64::MAX),
        from_ms: Some(1),
        ..Default::default()
    };

    for (filter, left) in [
        (all.clone(), 0),
        (
            RuleFilter {
                tags: tags("b"),
                ..all.clone()
            },
            1,
        ),
        (
            RuleFilter {
                larger_than: Some(1 << 30),
                ..all.clone()
            },
            1,
        ),
        (
            RuleFilter {
                smaller_than: Some(1),
                ..all.clone()
            },
            1,
        ),
        (
            RuleFilter {
                from_ms: Some(1 << 30),
                ..all.clone()
            },
            1,
        ),
        (
            RuleFilter {
                is_disabled: true,
                ..all.clone()
            },
            1,
        ),
    ] {
        let mut m = Machine::new();
        m.put_version("x", 1);
        m.run(change_version_command(
            "x",
            None,
            VersionChange::Tags(tags("a")),
        ))
        .unwrap();
        m.run(Command::Configure(
            test_bucket_name(),
            Setting::Lifecycle(vec![lifecycle_rule(Action::Expire, 1, filter.clone())]),
        ))
        .unwrap();

        assert_eq!(m.ids_after_rules(10).len(), left, "{filter:?}");
    }
}

#[test]
fn rule_aborts_old_uploads_and_keeps_objects() {
    let mut m = Machine::new();
    m.put_version("x", 1);
    m.run(Command::Name(NameCommand::BeginMultipart(
        test_bucket_name(),
        "x".parse().unwrap(),
        UploadId::new(m.index, [1; 10]),
        Default::default(),
    )))
    .unwrap();
    m.run(Command::Configure(
        test_bucket_name(),
        Setting::Lifecycle(vec![lifecycle_rule(
            Action::AbortUploads,
            100,
            Default::default(),
        )]),
    ))
    .unwrap();

    for (wait_ms, is_open) in [(0, true), (100, false)] {
        assert_eq!(m.ids_after_rules(wait_ms).len(), 1);
        assert_eq!(
            m.database_contents().keys().any(|key| key[0] == b'N'),
            is_open
        );
    }
}

#[test]
fn guarded_removal_needs_both_guards_and_skips_held_objects() {
    let mut m = Machine::at_newest_feature_level();
    m.run(set_versioning_command(Versioning::Enabled)).unwrap();
    m.run(set_versioning_command(Versioning::Locking(None)))
        .unwrap();
    for (content, name) in (1..).zip(["own", "block", "held"]) {
        m.put_version(name, content);
    }
    m.run(change_version_command(
        "held",
        None,
        VersionChange::Hold(true),
    ))
    .unwrap();

    let remove = |own: u64, absent: &str| {
        Command::Name(NameCommand::RemoveGuarded {
            bucket: test_bucket_name(),
            names: Vec::from(["held", "missing", "block"].map(|name| name.parse().unwrap())),
            guards: [
                (
                    "own".parse().unwrap(),
                    Condition::Match(file_id_of_chunks(&[own])),
                ),
                (absent.parse().unwrap(), Condition::Absent),
            ],
            purge: true,
        })
    };
    let names = |m: &mut Machine| {
        let versions = m.visit_all_versions("", 10, |_, _| {});
        Vec::from_iter(versions.iter().map(|version| version.name.to_string()))
    };

    for superseded in [remove(9, "next"), remove(1, "held")] {
        assert_eq!(
            ok_or_error_code(m.run(superseded)),
            Err(ErrorCode::PreconditionFailed)
        );
        assert_eq!(names(&mut m), ["block", "held", "own"]);
    }
    m.run(remove(1, "next")).unwrap();
    assert_eq!(names(&mut m), ["held", "own"]);
}
