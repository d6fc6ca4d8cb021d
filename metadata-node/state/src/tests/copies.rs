//! Tests the rules of feature level 8: copies of versions, undeletes, dates and guarded expiry.

use proptest::prelude::*;
use wmall_proto::attributes::Purpose;
use wmall_proto::health::MirrorReport;
use wmall_proto::lifecycle::Action;
use wmall_proto::pool::BucketChange;
use wmall_proto::rpc::UpkeepCommand;
use wmall_proto::versions::{VersionChange, VersionId, Versioning};

use super::garbage::{commit_object_command, remove_command, restore_command};
use super::versions::{
    DELETE_VERSION, change_version_command, lifecycle_rule, set_versioning_command,
};
use super::*;

fn store_command(content: u64, purpose: Purpose) -> Command {
    let Command::CommitFile { file, chunks } =
        commit_object_command(&[content], "x", Condition::None)
    else {
        panic!()
    };
    Command::Store {
        file,
        chunks,
        annotation: (purpose, Default::default()),
    }
}

/// Builds a command that copies source version `origin` to the object `x`. If `origin` is a
/// multiple of three, the copied version is a delete marker.
fn copy_version_command(origin: u64) -> Command {
    match origin % 3 {
        0 => change_version_command("x", None, VersionChange::CopyMarker(origin)),
        content => store_command(
            content,
            Purpose::Copy {
                origin,
                has_attributes: false,
            },
        ),
    }
}

impl Machine {
    fn all_version_ids(&mut self) -> Vec<VersionId> {
        self.visit_all_versions("", 3, |_, _| {})
            .iter()
            .map(|entry| entry.version)
            .collect()
    }

    fn set_bucket_retention(&mut self, ms: u64) {
        let change = BucketChange {
            retention_ms: Some(ms),
            ..Default::default()
        };
        self.run(Command::ChangeBucket {
            name: test_bucket_name(),
            change,
        })
        .unwrap();
    }
}

proptest! {
    #[test]
    fn copies_sort_by_origin(steps in prop::collection::vec((1..9u64, any::<bool>()), 1..30)) {
        let mut m = Machine::at_newest_feature_level();
        m.run(set_versioning_command(Versioning::Enabled)).unwrap();

        let mut origins = std::collections::BTreeSet::new();
        for (origin, adds) in steps {
            if adds {
                assert_eq!(m.run(copy_version_command(origin)).is_ok(), origins.insert(origin));
            } else if origins.remove(&origin) {
                m.run(change_version_command("x", Some(VersionId::Number(origin)), DELETE_VERSION)).unwrap();
            }
            assert_eq!(m.all_version_ids(), Vec::from_iter(origins.iter().rev().copied().map(VersionId::Number)));
        }
        m.assert_recount_matches();
    }
}

#[test]
fn copy_cannot_bypass_retention() {
    let mut m = Machine::at_newest_feature_level();
    m.run(set_versioning_command(Versioning::Enabled)).unwrap();
    m.set_bucket_retention(1000);
    m.advance_test_clock(5000);
    m.run(copy_version_command(2)).unwrap();

    for command in [
        copy_version_command(3),
        copy_version_command(4),
        remove_command("x", true),
    ] {
        assert_eq!(ok_or_error_code(m.run(command)), Err(ErrorCode::Locked));
    }
}

#[test]
fn repair_adds_no_file_and_no_name() {
    let mut m = Machine::at_newest_feature_level();
    assert_eq!(
        ok_or_error_code(m.run(store_command(1, Purpose::Repair))),
        Err(ErrorCode::NotFound)
    );

    m.put_version("other", 1);
    m.run(store_command(1, Purpose::Repair)).unwrap();
    m.run(remove_command("other", true)).unwrap();
    assert_eq!(m.state.counters().1.files, 0);
}

#[test]
fn undelete_skips_a_version_deleted_by_id() {
    let mut m = Machine::at_newest_feature_level();
    m.run(set_versioning_command(Versioning::Enabled)).unwrap();
    let [first, second] = [1, 2].map(|content| m.put_version("x", content));
    m.run(remove_command("x", false)).unwrap();
    m.run(change_version_command("x", Some(second), DELETE_VERSION))
        .unwrap();

    m.run(restore_command("x")).unwrap();
    assert_eq!(m.all_version_ids(), [first]);
}

#[test]
fn wall_clock_starts_periods_but_ends_none() {
    let mut m = Machine::at_newest_feature_level();
    m.set_bucket_retention(100);
    let at = |m: &mut Machine, wall_ms, command| {
        let items = [Command::WallClock(wall_ms), command].map(|command| Envelope {
            request: None,
            by: None,
            command,
        });
        ok_or_error_code(m.apply(items.into()).remove(1))
    };
    at(
        &mut m,
        1000,
        commit_object_command(&[1], "x", Condition::None),
    )
    .unwrap();

    m.advance_test_clock(1000);
    assert_eq!(
        at(&mut m, 9000, remove_command("x", false)),
        Err(ErrorCode::Locked)
    );
    m.advance_test_clock(100);
    m.run(remove_command("x", false)).unwrap();
}

#[test]
fn expiry_needs_a_mirror_pass_that_began_after_the_write() {
    let mut m = Machine::at_newest_feature_level();
    let report = |completed_in_ms| {
        Command::Upkeep(UpkeepCommand::ReportMirror(
            test_bucket_name(),
            "m".into(),
            Some(MirrorReport {
                max_lag_ms: 1,
                completed_in_ms,
            }),
        ))
    };
    m.run(Command::Upkeep(UpkeepCommand::SetRule(
        test_bucket_name(),
        lifecycle_rule(Action::Expire, 1, Default::default()),
    )))
    .unwrap();

    m.run(report(None)).unwrap();
    m.put_version("x", 1);
    m.run(report(Some(0))).unwrap();
    assert_eq!(m.ids_after_rules(10).len(), 1);

    m.run(report(None)).unwrap();
    m.run(report(Some(0))).unwrap();
    assert_eq!(m.ids_after_rules(10), []);

    let count = |query| match m.state.query(&query, &UnavailableDisks::new()) {
        Ok(QueryReply::Events { events, .. }) => events.len(),
        _ => panic!(),
    };
    let for_older_clients = count(Query::Events {
        first: 1,
        limit: 99,
    });
    assert_eq!(
        count(Query::AllEvents {
            first: 1,
            limit: 99
        }),
        for_older_clients + 1
    );
}

#[test]
fn expiries_within_a_minute_share_a_later_event() {
    let mut m = Machine::at_newest_feature_level();
    m.run(Command::Upkeep(UpkeepCommand::SetRule(
        test_bucket_name(),
        lifecycle_rule(Action::Expire, 1, Default::default()),
    )))
    .unwrap();
    for content in 0..3 {
        m.put_version("x", content);
        m.ids_after_rules(10);
    }
    m.advance_test_clock(120_000);
    m.run(Command::Tick).unwrap();

    let Ok(QueryReply::Events { events, .. }) = m.state.query(
        &Query::AllEvents {
            first: 1,
            limit: 99,
        },
        &UnavailableDisks::new(),
    ) else {
        panic!()
    };
    let counts = events.into_iter().filter_map(|event| match event.what {
        wmall_proto::event::EventKind::ObjectsExpired { objects, .. } => Some(objects),
        _ => None,
    });
    assert_eq!(Vec::from_iter(counts), [1, 2]);
}

#[test]
fn version_ids_follow_the_clock_at_any_log_index() {
    let mut m = Machine::at_newest_feature_level();
    m.run(set_versioning_command(Versioning::Enabled)).unwrap();
    m.index = 1 << 40;

    assert_eq!(m.put_version("x", 1), VersionId::Number(m.index * 1000));
    assert_eq!(
        ok_or_error_code(m.run(copy_version_command(1 << 52))),
        Err(ErrorCode::OutOfBounds)
    );
}
