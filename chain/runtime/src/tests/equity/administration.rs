//! Tests of occasional actions: the treasury, the committee, followers, symbols and the next upgrade.

use crate::tests::fixtures::association::*;
use crate::{issuers, payments};

#[test]
fn only_council_spends_and_replaces_committee() {
    let mut chain = Chain::listed(&[ALICE]);
    chain.ok(ALICE, give(treasury(), POINT, 50));
    let spend = Equity::Spend {
        asset: POINT,
        to: account(BOB),
        units: 30,
    };
    let replace = Equity::SetCommittee(Committee {
        keys: vec![public(18)],
        threshold: 1,
    });

    for act in [spend, replace] {
        assert_eq!(
            [ALICE, COUNCIL].map(|who| chain.code(who, act.body())),
            [24, 0]
        );
    }

    assert_eq!(
        (chain.has(BOB, POINT), chain.held(&treasury(), POINT)),
        (FUNDS + 30, 20)
    );
    assert_eq!(
        Reader(&chain.state)
            .account(&foundation())
            .unwrap()
            .unwrap()
            .keys()
            .0,
        [public(18)]
    );
}

#[test]
fn new_follower_replaces_previous_follower() {
    let mut chain = Chain::handed_over();
    for node in [40, 41] {
        chain.ok(TEA, Gov::Follow(chain.node(TEA, node)).body());
    }
    let may_follow = |node| gov::may_follow(Reader(&chain.state), &public(node)).unwrap();
    assert_eq!([40, 41].map(may_follow), [false, true]);
}

#[test]
fn symbol_is_set_once_and_issue_is_idempotent() {
    let mut chain = Chain::unlisted();
    chain.ok(
        0,
        Act::Create {
            name: "plain".into(),
            decimals: 0,
        }
        .body(),
    );
    let asset = AssetId(WMALL.0 + 1);

    let name = |symbol: &str| {
        issuers::Act::SetSymbol {
            asset,
            symbol: symbol.into(),
        }
        .body()
    };
    chain.ok(0, name("PTS"));
    assert_eq!(chain.code(0, name("OTHER")), 601);

    let note = payments::Note {
        memo: "茶".into(),
        reference: "gift".into(),
    };
    let issue = payments::Act::Issue {
        asset: POINTS,
        to: account(BOB),
        units: 5,
        note,
    };
    (0..2).for_each(|_| chain.ok(0, issue.body()));
    assert_eq!(chain.has(BOB, POINTS), 1005);
}

#[test]
fn council_schedules_upgrade_before_handover() {
    let mut chain = Chain::unlisted();
    let (current, _) = Reader(&chain.state).protocol().unwrap();
    chain.ok(COUNCIL, chain.upgrade(current + 1, &SEATS).body());
    assert_eq!(
        Reader(&chain.state).protocol(),
        Ok((current, Some(current + 1)))
    );
}
