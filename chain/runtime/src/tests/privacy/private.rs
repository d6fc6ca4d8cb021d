//! Who may change a collection of private records.

use wmall_ledger::Reader;

use super::shielded::{protocol_3_genesis, register_reader_key};
use crate::private::{Act, RECORDS, record_position};
use crate::tests::*;

#[test]
fn only_members_commit_and_purge_keeps_commitment() {
    let mut chain = Chain::from_genesis(&protocol_3_genesis(FeeRule::FREE));
    let collection = || String::from("invoices");
    let id = [7; 32];
    let create = Act::Create {
        collection: collection(),
        bucket: "files".into(),
    };
    let member = |who, is_member| Act::SetMember {
        collection: collection(),
        account: account(who),
        is_member,
    };
    let commit = Act::Commit {
        collection: collection(),
        id,
    };
    let purge = Act::Purge {
        collection: collection(),
        id,
    };

    assert_eq!(
        chain.send(1, Act::Register { key: [0; 32] }.body()),
        Code::OutOfBounds as u16
    );
    (1..4).for_each(|who| register_reader_key(&mut chain, who));

    let steps = [
        (1, &create, 0),
        (2, &create, 1903),
        (2, &commit, 1902),
        (2, &member(2, true), 1902),
        (1, &member(5, true), 1900),
        (1, &member(1, false), Code::OutOfBounds as u16),
        (1, &member(2, true), 0),
        (1, &member(3, true), 0),
        (2, &commit, 0),
        (3, &commit, 1903),
        (3, &purge, 1902),
        (1, &purge, 0),
        (2, &commit, 0),
        (1, &member(2, false), 0),
        (2, &commit, 1902),
    ];
    steps.iter().for_each(|(who, act, code)| {
        assert_eq!(chain.send(*who, act.body()), *code, "{who}: {act:?}")
    });

    let record = Reader(&chain.state)
        .get(&RECORDS, &record_position(0, &id))
        .unwrap()
        .unwrap();
    assert_eq!(
        (record.id, record.author, record.purged_ms.is_some()),
        (id, account(2), true)
    );
}
