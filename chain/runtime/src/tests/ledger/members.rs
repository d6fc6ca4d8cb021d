//! Members' keys, staff and cards over time, and a gateway's departure.

use crate::members::Staff;
use crate::tests::fixtures::upgrades::*;
use crate::tests::fixtures::upgrades::{CAROL, NEW_KEY};

#[test]
fn old_staff_query_omits_newer_rights() {
    let mut chain = latest();
    chain.ok(TEA, hire(CAROL, Right::Rates, 0));

    let has_rates = |query: &str| {
        chain
            .ask::<Vec<Staff>>("members", json!({ query: account(TEA) }))
            .iter()
            .any(|staff| staff.right == Right::Rates)
    };
    assert_eq!(["staff", "all_staff"].map(has_rates), [false, true]);
}

#[test]
fn signature_check_uses_historical_keys_and_staff() {
    let mut chain = latest();
    let before_ms = chain.time();
    chain.ok(
        TEA,
        Membership::Dismiss {
            account: account(TILL),
        }
        .body(),
    );
    chain.ok(
        TEA,
        crate::recovery::Act::Rotate {
            key: public(NEW_KEY),
            reader_key: [9; 32],
            address_key: [9; 32],
        }
        .body(),
    );

    let signed = |author, key, at_ms: u64| {
        let key = blake3::Hash::from_bytes(public(key)).to_string();
        chain.ask::<bool>("members", json!({ "signed": { "account": account(TEA), "author": account(author), "key": key, "at_ms": at_ms } }))
    };
    for who in [TEA, TILL] {
        assert_eq!(
            [before_ms, chain.time()].map(|at_ms| signed(who, who, at_ms)),
            [true, false]
        );
    }
    assert!(
        signed(TEA, NEW_KEY, chain.time())
            && !signed(TEA, CAROL, before_ms)
            && !signed(CAROL, CAROL, before_ms)
    );
}

#[test]
fn funded_gateway_cannot_leave_and_is_reported() {
    let mut chain = latest();
    let unreachable = |chain: &Chain| {
        chain
            .ask::<Vec<crate::reserve::Gateway>>("reserve", json!("unreachable"))
            .len()
    };
    chain.fails(GATEWAY, Membership::Leave.body(), "open_debt");
    assert_eq!(unreachable(&chain), 0);

    for change in [
        set_status(GATEWAY, Status::Suspended),
        admit(GATEWAY, Role::Broker),
        set_status(GATEWAY, Status::Revoked),
    ] {
        let mut chain = chain.copy();
        chain.ok(COUNCIL, change);
        assert_eq!(unreachable(&chain), 1);
    }
}

#[test]
fn card_moves_once_for_each_secret() {
    let mut chain = latest();
    let rekey = |secret, old, new| {
        let moves = vec![(MemberId([old; 16]), MemberId([new; 16]))];
        Points::Rekey {
            fingerprint: [secret; 32],
            moves,
        }
        .body()
    };
    chain.ok(TEA, award(TEA, "sale", member_number(1), 100));

    (0..2).for_each(|_| chain.ok(TEA, rekey(7, 1, 2)));
    for old in [1, 2] {
        chain.fails(TEA, rekey(7, old, 3), "card_taken");
    }

    chain.ok(TEA, rekey(8, 1, 4));
    assert_eq!(
        [2, 3, 4].map(|id| chain.card(TEA, member_number(id)).balance),
        [0, 0, 100]
    );
}
