//! Members' keys, staff and cards over time, and a gateway's departure.

use crate::members::Staff;
use crate::tests::fixtures::upgrades::*;
use crate::tests::fixtures::upgrades::{CAROL, NEW_KEY};

#[test]
fn old_staff_query_omits_newer_rights() {
    let mut chain = protocol_5_chain_with_shops();
    chain.send_ok(TEA_SHOP, grant_staff_right(CAROL, Right::Rates, 0));

    let has_rates = |query: &str| {
        chain
            .query_module::<Vec<Staff>>("members", json!({ query: account(TEA_SHOP) }))
            .iter()
            .any(|staff| staff.right == Right::Rates)
    };
    assert_eq!(["staff", "all_staff"].map(has_rates), [false, true]);
}

#[test]
fn signature_check_uses_historical_keys_and_staff() {
    let mut chain = protocol_5_chain_with_shops();
    let before_ms = chain.last_block_time_ms();
    chain.send_ok(
        TEA_SHOP,
        Membership::Dismiss {
            account: account(TILL),
        }
        .body(),
    );
    chain.send_ok(
        TEA_SHOP,
        crate::recovery::Act::Rotate {
            key: test_public_key(NEW_KEY),
            reader_key: [9; 32],
            address_key: [9; 32],
        }
        .body(),
    );

    let signed = |author, key, at_ms: u64| {
        let key = blake3::Hash::from_bytes(test_public_key(key)).to_string();
        chain.query_module::<bool>("members", json!({ "signed": { "account": account(TEA_SHOP), "author": account(author), "key": key, "at_ms": at_ms } }))
    };
    for who in [TEA_SHOP, TILL] {
        assert_eq!(
            [before_ms, chain.last_block_time_ms()].map(|at_ms| signed(who, who, at_ms)),
            [true, false]
        );
    }
    assert!(
        signed(TEA_SHOP, NEW_KEY, chain.last_block_time_ms())
            && !signed(TEA_SHOP, CAROL, before_ms)
            && !signed(CAROL, CAROL, before_ms)
    );
}

#[test]
fn funded_gateway_cannot_leave_and_is_reported() {
    let mut chain = protocol_5_chain_with_shops();
    let unreachable = |chain: &Chain| {
        chain
            .query_module::<Vec<crate::reserve::Gateway>>("reserve", json!("unreachable"))
            .len()
    };
    chain.fails(GATEWAY, Membership::Leave.body(), "open_debt");
    assert_eq!(unreachable(&chain), 0);

    for change in [
        set_status(GATEWAY, Status::Suspended),
        admit_member(GATEWAY, Role::Broker),
        set_status(GATEWAY, Status::Revoked),
    ] {
        let mut chain = chain.copy();
        chain.send_ok(COUNCIL, change);
        assert_eq!(unreachable(&chain), 1);
    }
}

#[test]
fn card_moves_once_for_each_secret() {
    let mut chain = protocol_5_chain_with_shops();
    let rekey = |secret, old, new| {
        let moves = vec![(MemberId([old; 16]), MemberId([new; 16]))];
        Points::Rekey {
            fingerprint: [secret; 32],
            moves,
        }
        .body()
    };
    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "sale", member_number(1), 100));

    (0..2).for_each(|_| chain.send_ok(TEA_SHOP, rekey(7, 1, 2)));
    for old in [1, 2] {
        chain.fails(TEA_SHOP, rekey(7, old, 3), "card_taken");
    }

    chain.send_ok(TEA_SHOP, rekey(8, 1, 4));
    assert_eq!(
        [2, 3, 4].map(|id| chain.card(TEA_SHOP, member_number(id)).balance),
        [0, 0, 100]
    );
}
