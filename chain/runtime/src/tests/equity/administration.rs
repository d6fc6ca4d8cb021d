//! Tests of occasional actions: the treasury, the committee, followers, symbols and the next upgrade.

use crate::tests::fixtures::association::*;
use crate::{issuers, payments};

#[test]
fn only_council_spends_and_replaces_committee() {
    let mut chain = Chain::with_listed_wmall(&[ALICE]);
    chain.send_ok(ALICE, transfer_asset_action(treasury(), POINT, 50));
    let spend = Equity::Spend {
        asset: POINT,
        to: account(BOB),
        units: 30,
    };
    let replace = Equity::SetCommittee(Committee {
        keys: vec![test_public_key(18)],
        threshold: 1,
    });

    for act in [spend, replace] {
        assert_eq!(
            [ALICE, COUNCIL].map(|who| chain.send_for_result_code(who, act.body())),
            [24, 0]
        );
    }

    assert_eq!(
        (
            chain.balance_of(BOB, POINT),
            chain.account_balance(&treasury(), POINT)
        ),
        (STARTING_FUNDS + 30, 20)
    );
    assert_eq!(
        Reader(&chain.state)
            .account(&foundation())
            .unwrap()
            .unwrap()
            .keys()
            .0,
        [test_public_key(18)]
    );
}

#[test]
fn new_follower_replaces_previous_follower() {
    let mut chain = Chain::after_council_handover();
    for node in [40, 41] {
        chain.send_ok(
            TEA_SHOP,
            Gov::Follow(chain.signed_candidate_node(TEA_SHOP, node)).body(),
        );
    }
    let may_follow = |node| gov::may_follow(Reader(&chain.state), &test_public_key(node)).unwrap();
    assert_eq!([40, 41].map(may_follow), [false, true]);
}

#[test]
fn symbol_is_set_once_and_issue_is_idempotent() {
    let mut chain = Chain::with_unlisted_wmall();
    chain.send_ok(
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
    chain.send_ok(0, name("PTS"));
    assert_eq!(chain.send_for_result_code(0, name("OTHER")), 601);

    let note = payments::Note {
        memo: "茶".into(),
        reference: "gift".into(),
    };
    let issue = payments::Act::Issue {
        asset: POINTS_ASSET_ID,
        to: account(BOB),
        units: 5,
        note,
    };
    (0..2).for_each(|_| chain.send_ok(0, issue.body()));
    assert_eq!(chain.balance_of(BOB, POINTS_ASSET_ID), 1005);
}

#[test]
fn council_schedules_upgrade_before_handover() {
    let mut chain = Chain::with_unlisted_wmall();
    let (current, _) = Reader(&chain.state).protocol().unwrap();
    chain.send_ok(
        COUNCIL,
        chain
            .upgrade_decision(current + 1, &GENESIS_VALIDATORS)
            .body(),
    );
    assert_eq!(
        Reader(&chain.state).protocol(),
        Ok((current, Some(current + 1)))
    );
}
