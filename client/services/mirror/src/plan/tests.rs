//! Tests the mirror's planner on every combination of a short version history in the source and one
//! in the destination.

use super::*;
use crate::object::Object;

/// Builds a history with one version for each set bit, where bit 0 is millisecond 1. The versions
/// at multiples of 3 ms are delete markers.
fn history_from_bits(bits: u32) -> Vec<Version> {
    let version = |ms: u64| Version {
        origin: ms * 1000,
        object: (!ms.is_multiple_of(3)).then_some(Object {
            size: ms,
            cid: None,
            chunk_size: 0,
            attributes: None,
            s3_etag: None,
            s3_path: None,
        }),
        ..Version::default()
    };

    (1..=6)
        .rev()
        .filter(|ms| bits & (1 << (ms - 1)) != 0)
        .map(version)
        .collect()
}

fn destination_after_pass(
    rules: &PassRules,
    originals: &[Version],
    mut copies: Vec<Version>,
) -> Vec<Version> {
    let NamePlan {
        changes, removals, ..
    } = plan(rules, originals, &copies, 0);
    let has_history = rules.destination.has_history;

    for change in changes.into_iter().chain(removals) {
        match change {
            DestinationChange::Add(version, _) if has_history => copies.push(version),
            DestinationChange::Add(version, _) => copies = vec![version],
            DestinationChange::Remove(version) if has_history => copies.push(Version {
                origin: version.origin + 1,
                ..Version::default()
            }),
            DestinationChange::Delete(version) | DestinationChange::Remove(version) => {
                copies.retain(|copy| *copy != version)
            }
            DestinationChange::Relabel(..) => {}
        }
    }

    copies.sort_by_key(|copy| std::cmp::Reverse(copy.origin));
    copies
}

fn pass_rules(has_history: bool, deletes: bool, unreconciled_before_ms: u64) -> PassRules {
    let side = SideStatus {
        has_history,
        ..SideStatus::default()
    };
    PassRules {
        source: side.clone(),
        destination: side,
        deletes,
        deletes_versions: deletes,
        knows_restores: true,
        unreconciled_before_ms,
        ..PassRules::default()
    }
}

fn all_history_pairs() -> impl Iterator<Item = (Vec<Version>, Vec<Version>)> {
    (0..1 << 12).map(|bits| (history_from_bits(bits), history_from_bits(bits >> 6)))
}

fn has_all_content(after: &[Version], before: &[Version]) -> bool {
    before
        .iter()
        .all(|version| version.object.is_none() || after.contains(version))
}

fn current_content(history: &[Version]) -> Option<&Object> {
    history.first()?.object.as_ref()
}

#[test]
fn one_deleting_pass_makes_histories_equal() {
    for (originals, copies) in all_history_pairs() {
        assert_eq!(
            destination_after_pass(&pass_rules(true, true, 0), &originals, copies),
            originals
        );
    }
}

#[test]
fn plain_delete_keeps_all_versions() {
    let rules = PassRules {
        deletes_versions: false,
        ..pass_rules(true, true, 0)
    };

    for (originals, copies) in all_history_pairs() {
        // Removing a delete marker can expose a surplus version, which the second pass hides.
        let first = destination_after_pass(&rules, &originals, copies.clone());
        let second = destination_after_pass(&rules, &originals, first);

        assert_eq!(current_content(&second), current_content(&originals));
        assert!(has_all_content(&second, &copies));
        assert_eq!(
            destination_after_pass(&rules, &originals, second.clone()),
            second
        );
    }
}

#[test]
fn no_content_is_lost_without_delete_or_after_a_restore() {
    for (originals, copies) in all_history_pairs() {
        for rules in [pass_rules(true, false, 0), pass_rules(true, true, 7)] {
            let after = destination_after_pass(&rules, &originals, copies.clone());
            assert!(has_all_content(&after, &originals) && has_all_content(&after, &copies));
        }
    }
}

#[test]
fn restored_source_hides_no_current_copy() {
    for (originals, copies) in
        all_history_pairs().filter(|(_, copies)| current_content(copies).is_some())
    {
        let after = destination_after_pass(&pass_rules(true, true, 7), &originals, copies);
        assert!(current_content(&after).is_some());
    }
}

#[test]
fn restored_source_keeps_later_delete_markers() {
    for deletes in [false, true] {
        assert_eq!(
            destination_after_pass(
                &pass_rules(true, deletes, 7),
                &history_from_bits(0b001),
                history_from_bits(0b101)
            ),
            history_from_bits(0b101)
        );
    }
}

#[test]
fn copy_back_removes_only_pre_restore_markers() {
    for (revived_before_ms, expected) in [(2, 0b101), (7, 0b001)] {
        let rules = PassRules {
            if_newer: IfNewer::Keep,
            revived_before_ms,
            ..pass_rules(true, false, 0)
        };
        assert_eq!(
            destination_after_pass(&rules, &history_from_bits(0b001), history_from_bits(0b101)),
            history_from_bits(expected)
        );
    }
}

#[test]
fn write_to_a_reused_name_does_not_replace_a_forgotten_object() {
    let forgotten = history_from_bits(0b0010);
    let rewritten = history_from_bits(0b1000);
    let mut rules = pass_rules(false, false, 3);

    assert!(plan(&rules, &[], &forgotten, 0).is_unreconciled);
    assert_eq!(
        plan(&rules, &rewritten, &forgotten, 0).conflict,
        Some(Conflict::Reused)
    );
    assert_eq!(
        destination_after_pass(&rules, &rewritten, forgotten.clone()),
        forgotten
    );

    let remembered = history_from_bits(0b1010);
    assert_eq!(
        destination_after_pass(&rules, &remembered, forgotten.clone()),
        rewritten
    );
    rules.if_newer = IfNewer::Replace;
    assert_eq!(
        destination_after_pass(&rules, &rewritten, forgotten),
        rewritten
    );
}

#[test]
fn undated_copy_is_newer_only_after_a_restore() {
    let copies = [Version {
        is_undated: true,
        ..history_from_bits(2).remove(0)
    }];
    for (restored_ms, conflict) in [(0, None), (7, Some(Conflict::Forgotten))] {
        let rules = pass_rules(false, false, restored_ms);
        assert_eq!(
            plan(&rules, &history_from_bits(1), &copies, 0).conflict,
            conflict
        );
    }
}

#[test]
fn older_object_replaces_newer_one_only_on_request() {
    let older = history_from_bits(0b01);
    let newer = history_from_bits(0b10);
    for (has_history, deletes_versions) in [(false, false), (true, false), (true, true)] {
        let mut rules = PassRules {
            knows_restores: false,
            deletes_versions,
            ..pass_rules(has_history, true, 0)
        };
        for if_newer in [IfNewer::Fail, IfNewer::Keep] {
            rules.if_newer = if_newer;
            assert_eq!(
                plan(&rules, &older, &newer, 0).conflict,
                Some(Conflict::Newer)
            );
            assert_eq!(
                destination_after_pass(&rules, &older, newer.clone())[0],
                newer[0]
            );
        }

        rules.if_newer = IfNewer::Replace;
        let after = destination_after_pass(&rules, &older, newer.clone());
        assert_eq!(current_content(&after), current_content(&older));
    }
}
