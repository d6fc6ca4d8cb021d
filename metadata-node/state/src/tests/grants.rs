//! Tests the policy for read grants, and the index of references.

use wmall_proto::access_key::Secret;
use wmall_proto::grant::Enforcement;
use wmall_proto::identity::User;

use super::garbage::{commit_object_command, remove_command, restore_command};
use super::*;

fn committed_file_id(command: &Command) -> wmall_proto::FileId {
    let Command::CommitFile { file, .. } = command else {
        panic!()
    };
    file.id
}

fn put_object_command(number: u64, name: u64) -> Command {
    commit_object_command(&[number], &format!("{name:04}"), Condition::None)
}

impl Machine {
    fn may_read(&self, number: u64, scope: &str) -> bool {
        self.state
            .is_readable(
                &committed_file_id(&put_object_command(number, 0)),
                &[scope.parse().unwrap()],
            )
            .unwrap()
    }
}

#[test]
fn existing_objects_are_indexed_while_names_change() {
    let mut m = Machine::new();
    (0..1500).for_each(|number| drop(m.run(put_object_command(number, number)).unwrap()));
    m.run(remove_command("0007", false)).unwrap();

    m.run(Command::SetGrants(true)).unwrap();
    m.run(Command::PrepareGrants(Secret([1; 20]))).unwrap();
    assert_eq!(
        (m.state.enforcement().unwrap(), m.state.grant_key().unwrap()),
        (Enforcement::Indexing, None)
    );

    // Change both names that the scan has already passed and names that it has yet to reach.
    for command in [
        remove_command("0001", true),
        remove_command("1400", true),
        put_object_command(2000, 2),
        put_object_command(3, 1401),
        remove_command("0003", true),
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

    m.run(restore_command("0007")).unwrap();
    m.assert_same_after_reload();
    let mut auditor = crate::Auditor::default();
    m.database_contents()
        .iter()
        .for_each(|(key, value)| auditor.take(key, value).unwrap());
    assert_eq!(auditor.finish().troubles, [""; 0]);
}

#[test]
fn taking_a_permission_away_changes_the_key() {
    let mut m = Machine::new();
    m.run(put_object_command(1, 1)).unwrap();
    m.run(Command::SetGrants(true)).unwrap();
    m.run(Command::PrepareGrants(Secret([1; 20]))).unwrap();

    let scopes = Command::SetScopes(User {
        name: "alice".parse().unwrap(),
        scopes: Vec::new(),
    });
    for (command, voids, is_published) in [
        (put_object_command(2, 2), false, false),
        (Command::SetPublic(test_bucket_name(), true), false, true),
        (remove_command("0001", false), false, false),
        (scopes, true, false),
    ] {
        let before = m.state.grant_key().unwrap().unwrap();
        m.run(command).unwrap();
        assert_eq!(m.state.grant_key().unwrap().unwrap() != before, voids);
        assert_eq!(
            m.state
                .is_published(&committed_file_id(&put_object_command(1, 1)), true)
                .unwrap(),
            is_published
        );
    }
}
