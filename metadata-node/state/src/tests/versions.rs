//! Tests versioning against a model of S3, and the locks and lifecycle rules of versions.

use proptest::prelude::*;
use wmall_proto::FileId;
use wmall_proto::lifecycle::{Action, LifecycleRule, RuleFilter, RuleVersions, Selection};
use wmall_proto::pool::{BucketChange, DEFAULT_UNDELETE_MS};
use wmall_proto::rpc::NameCommand;
use wmall_proto::sharing::Setting;
use wmall_proto::versions::*;

use super::garbage::{file_of, named, remove, restore};
use super::*;

pub(super) const DELETE: VersionChange = VersionChange::Delete {
    condition: Condition::None,
    bypass: false,
};
const BYPASS: VersionChange = VersionChange::Delete {
    condition: Condition::None,
    bypass: true,
};

pub(super) fn versioning(wanted: Versioning) -> Command {
    Command::Configure(b(), Setting::Versioning(wanted))
}

pub(super) fn change(name: &str, version: Option<VersionId>, change: VersionChange) -> Command {
    Command::Name(NameCommand::Version(
        VersionRef {
            bucket: b(),
            name: name.parse().unwrap(),
            version,
        },
        change,
    ))
}

pub(super) fn rule(action: Action, older_than_ms: u64, filter: RuleFilter) -> LifecycleRule {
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
    rule(
        Action::Expire,
        100,
        RuleFilter {
            versions: RuleVersions::Noncurrent { keep },
            ..Default::default()
        },
    )
}

impl Machine {
    fn id_from(&mut self, command: Command) -> VersionId {
        let Response::Version(_, outcome) = self.run(command).unwrap() else {
            panic!()
        };
        outcome.id.unwrap_or_default()
    }

    pub(super) fn put_version(&mut self, name: &str, content: u64) -> VersionId {
        let Command::CommitFile { file, chunks } = named(&[content], name, Condition::None) else {
            panic!()
        };
        self.id_from(Command::StoreVersion(
            file,
            chunks,
            (wmall_proto::attributes::Purpose::Object, Default::default()),
            Box::default(),
        ))
    }

    /// Lists all versions page by page, and passes each entry to `visit` before the next page is
    /// read.
    pub(super) fn walk(
        &mut self,
        delimiter: &str,
        limit: u32,
        visit: impl Fn(&mut Self, &VersionEntry),
    ) -> Vec<VersionEntry> {
        let mut all = Vec::<VersionEntry>::new();
        loop {
            let listing = VersionListing {
                bucket: b(),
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
        self.wait(wait_ms);
        self.apply_rules();
        self.walk("", 10, |_, _| {})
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
        run_history(&steps, limit);
    }
}

#[test]
fn new_null_version_is_listed_once_during_deletes() {
    run_history(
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

fn run_history(steps: &[(i32, usize, u64)], limit: u32) {
    run_history_on(Machine::new(), steps, limit);
    run_history_on(Machine::upgraded(), steps, limit);
}

fn run_history_on(mut m: Machine, steps: &[(i32, usize, u64)], limit: u32) {
    let mut model = BTreeMap::<&str, Vec<(VersionId, Option<FileId>)>>::new();
    let mut state = Versioning::Off;

    for &(step, name, choice) in steps {
        let name = ["a", "a/b", "a/c"][name];
        let stack = model.entry(name).or_default();
        let mut added = None;
        match step {
            0..=3 => added = Some((m.put_version(name, choice), Some(file_of(&[choice])))),
            4 if state != Versioning::Off => {
                added = Some((m.id_from(change(name, None, DELETE)), None))
            }
            5..=6 if !stack.is_empty() => {
                _ = m.id_from(change(
                    name,
                    Some(stack.remove(choice as usize % stack.len()).0),
                    DELETE,
                ))
            }
            7..=8 => {
                state = if choice == 0 {
                    Versioning::Suspended
                } else {
                    Versioning::Enabled
                };
                m.run(versioning(state)).unwrap();
            }
            _ => {
                m.wait(DEFAULT_UNDELETE_MS + 1);
                m.collect();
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
        let listed = m.walk("", limit, |_, _| {}).into_iter().map(|entry| {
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

    m.recount();
    let has_directory = model
        .iter()
        .any(|(name, stack)| name.contains('/') && !stack.is_empty());
    assert_eq!(
        m.walk("/", limit, |_, _| {}).len(),
        model.get("a").map_or(0, Vec::len) + usize::from(has_directory)
    );

    if steps.len().is_multiple_of(2) {
        let prune = |m: &mut Machine, entry: &VersionEntry| {
            if !entry.is_latest {
                m.id_from(change(entry.name.as_str(), Some(entry.version), DELETE));
            }
        };
        assert_eq!(
            m.walk("", limit, prune).len(),
            model.values().flatten().count()
        );
    }

    m.walk("", limit, |m, entry| {
        _ = m.id_from(change(entry.name.as_str(), Some(entry.version), DELETE))
    });
    assert_eq!(m.walk("", limit, |_, _| {}), []);

    m.run(Command::RemoveBucket {
        name: b(),
        purge: true,
    })
    .unwrap();
    m.recount();
    assert!(!m.pairs().keys().any(|key| b"AVXYZx".contains(&key[0])
        || key.starts_with(b"Eb")
        || key.starts_with(b"Eo")));
}

#[test]
fn no_command_deletes_a_version_in_compliance_mode_early() {
    let mut m = Machine::new();
    m.run(Command::ChangeBucket {
        name: b(),
        change: BucketChange {
            undelete_ms: Some(0),
            ..Default::default()
        },
    })
    .unwrap();
    m.run(versioning(Versioning::Enabled)).unwrap();
    m.run(versioning(Versioning::Locking(Some(DefaultRetention {
        mode: LockMode::Compliance,
        period_ms: 10_000,
    }))))
    .unwrap();
    let id @ VersionId::Number(number) = m.put_version("x", 1) else {
        panic!()
    };

    assert_eq!(code(m.run(remove("x", true))), Err(ErrorCode::Locked));
    let marker = m.id_from(change("x", None, DELETE));
    for (command, expected) in [
        (change("x", Some(id), BYPASS), ErrorCode::Locked),
        (
            change(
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
                bucket: b(),
                versions: vec![("x".parse().unwrap(), number)],
            }),
            ErrorCode::Locked,
        ),
        (
            Command::RemoveBucket {
                name: b(),
                purge: true,
            },
            ErrorCode::NotEmpty,
        ),
        (
            versioning(Versioning::Suspended),
            ErrorCode::PreconditionFailed,
        ),
    ] {
        assert_eq!(code(m.run(command)), Err(expected));
    }

    m.run(Command::Configure(
        b(),
        Setting::Lifecycle(vec![
            expire_noncurrent(0),
            rule(Action::PruneMarkers, 0, Default::default()),
        ]),
    ))
    .unwrap();
    assert_eq!(m.ids_after_rules(1000), [marker, id]);

    m.run(Command::ExpireObjects(
        b(),
        vec![("x".parse().unwrap(), crate::command::Item::Numbered(number))],
    ))
    .unwrap();
    m.collect();

    m.run(change("x", Some(id), VersionChange::Hold(true)))
        .unwrap();
    assert_eq!(m.ids_after_rules(10_000), [marker, id]);

    m.run(change("x", Some(id), VersionChange::Hold(false)))
        .unwrap();
    assert_eq!(m.ids_after_rules(0), [marker]);
    assert_eq!(m.ids_after_rules(0), []);
    m.recount();
}

#[test]
fn noncurrent_version_ages_from_its_replacement() {
    let mut m = Machine::new();
    m.run(versioning(Versioning::Enabled)).unwrap();
    m.run(Command::Configure(
        b(),
        Setting::Lifecycle(vec![expire_noncurrent(1)]),
    ))
    .unwrap();

    let first = m.put_version("x", 1);
    m.wait(1000);
    let [second, third] = [2, 3].map(|content| m.put_version("x", content));
    assert_eq!(m.ids_after_rules(0), [third, second, first]);
    assert_eq!(m.ids_after_rules(100), [third, second]);

    let mistake = m.put_version("x", 4);
    m.id_from(change("x", Some(mistake), DELETE));
    m.run(remove("x", false)).unwrap();
    m.run(restore("x")).unwrap();
    assert!(
        matches!(&m.walk("", 9, |_, _| {})[0].kind, VersionKind::Object { record, .. } if record.file == file_of(&[3]))
    );
    assert_eq!(
        m.ids_after_rules(0)[2],
        third,
        "a restore keeps the version that it copies"
    );
    m.recount();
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
        m.run(change("x", None, VersionChange::Tags(tags("a"))))
            .unwrap();
        m.run(Command::Configure(
            b(),
            Setting::Lifecycle(vec![rule(Action::Expire, 1, filter.clone())]),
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
        b(),
        "x".parse().unwrap(),
        UploadId::new(m.index, [1; 10]),
        Default::default(),
    )))
    .unwrap();
    m.run(Command::Configure(
        b(),
        Setting::Lifecycle(vec![rule(Action::AbortUploads, 100, Default::default())]),
    ))
    .unwrap();

    for (wait_ms, is_open) in [(0, true), (100, false)] {
        assert_eq!(m.ids_after_rules(wait_ms).len(), 1);
        assert_eq!(m.pairs().keys().any(|key| key[0] == b'N'), is_open);
    }
}
