//! Tests the policy for read grants, and the index of references.

use wmall_proto::access_key::Secret;
use wmall_proto::grant::Enforcement;
use wmall_proto::identity::User;

use super::garbage::{named, remove, restore};
use super::*;

fn file_of(command: &Command) -> wmall_proto::FileId {
    let Command::CommitFile { file, .. } = command else {
        panic!()
    };
    file.id
}

fn put(number: u64, name: u64) -> Command {
    named(&[number], &format!("{name:04}"), Condition::None)
}

impl Machine {
    fn may_read(&self, number: u64, scope: &str) -> bool {
        self.state
            .is_readable(&file_of(&put(number, 0)), &[scope.parse().unwrap()])
            .unwrap()
    }
}

#[test]
fn existing_objects_are_indexed_while_names_change() {
    let mut m = Machine::new();
    (0..1500).for_each(|number| drop(m.run(put(number, number)).unwrap()));
    m.run(remove("0007", false)).unwrap();

    m.run(Command::SetGrants(true)).unwrap();
    m.run(Command::PrepareGrants(Secret([1; 20]))).unwrap();
    assert_eq!(
        (m.state.enforcement().unwrap(), m.state.grant_key().unwrap()),
        (Enforcement::Indexing, None)
    );

    // Change both names that the scan has already passed and names that it has yet to reach.
    for command in [
        remove("0001", true),
        remove("1400", true),
        put(2000, 2),
        put(3, 1401),
        remove("0003", true),
    ] {
        m.run(command).unwrap();
    }

    m.run(Command::PrepareGrants(Secret([2; 20]))).unwrap();
    assert_eq!(m.state.enforcement().unwrap(), Enforcement::On);
    assert!(
        (0..1500)
            .chain([2000])
            .all(|number| m.may_read(number, "b:read") != [1, 1400].contains(&number))
    );
    assert!(!m.may_read(0, "other:admin") && m.may_read(0, "*:read"));

    m.run(restore("0007")).unwrap();
    m.assert_same_after_reload();
    let mut auditor = crate::Auditor::default();
    m.pairs()
        .iter()
        .for_each(|(key, value)| auditor.take(key, value).unwrap());
    assert_eq!(auditor.finish().troubles, [""; 0]);
}

#[test]
fn taking_a_permission_away_changes_the_key() {
    let mut m = Machine::new();
    m.run(put(1, 1)).unwrap();
    m.run(Command::SetGrants(true)).unwrap();
    m.run(Command::PrepareGrants(Secret([1; 20]))).unwrap();

    let scopes = Command::SetScopes(User {
        name: "alice".parse().unwrap(),
        scopes: Vec::new(),
    });
    for (command, voids, is_published) in [
        (put(2, 2), false, false),
        (Command::SetPublic(b(), true), false, true),
        (remove("0001", false), false, false),
        (scopes, true, false),
    ] {
        let before = m.state.grant_key().unwrap().unwrap();
        m.run(command).unwrap();
        assert_eq!(m.state.grant_key().unwrap().unwrap() != before, voids);
        assert_eq!(
            m.state.is_published(&file_of(&put(1, 1)), true).unwrap(),
            is_published
        );
    }
}
