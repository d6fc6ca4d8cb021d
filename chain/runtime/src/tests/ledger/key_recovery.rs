//! Recovery from lost or stolen keys, and corrections of mistakes.

use crate::payments::Act as Payment;
use crate::private::{self, READERS};
use crate::tests::fixtures::upgrades::*;

fn recover_key_action(who: u8, key: u8) -> Body {
    Recovery::Recover {
        account: account(who),
        key: test_public_key(key),
    }
    .body()
}

fn set_guardians_action(all: &[u8], threshold: u8) -> Body {
    Recovery::SetGuardians(Guardians {
        accounts: all.iter().copied().map(account).collect(),
        threshold,
        delay_s: 3600,
    })
    .body()
}

#[test]
fn nothing_is_encrypted_to_a_replaced_key() {
    let mut chain = Chain::with_shops().upgraded();
    let [old, new] = [9, 16].map(|x| std::array::from_fn(|at| if at == 0 { x } else { 0 }));
    let rotate = Recovery::Rotate {
        key: test_public_key(NEW_KEY),
        reader_key: new,
        address_key: new,
    }
    .body();
    let set_keys = SetKeys {
        keys: vec![test_public_key(NEW_KEY)],
        threshold: 1,
    }
    .body();

    for (who, body, expected) in [(TEA_SHOP, rotate, Some(new)), (NOODLE_SHOP, set_keys, None)] {
        chain.send_ok(who, private::Act::Register { key: old }.body());
        chain.send_ok(who, set_guardians_action(&[CAROL], 1));
        chain.send_ok(who, body);
        chain.fails(CAROL, recover_key_action(who, CAROL), "not_guardian");

        let shop = Reader(&chain.state)
            .get(&crate::mall::SHOPS, &account(who))
            .unwrap()
            .unwrap();
        assert_eq!(shop.is_open.then_some(shop.terms.address_key), expected);
        assert_eq!(
            Reader(&chain.state).get(&READERS, &account(who)).unwrap(),
            expected
        );

        chain.fails(who, deposit(who, 1), "NotAllowed");
        assert_eq!(
            chain.send_for_result_name(who, NEW_KEY, deposit(who, 1)),
            "ok"
        );
    }
}

#[test]
fn guardians_replace_key_unless_owner_objects() {
    let mut chain = Chain::consortium().upgraded();
    chain.send_ok(ALICE, set_guardians_action(&[BOB, CAROL], 2));
    chain.fails(DAVE, recover_key_action(ALICE, NEW_KEY), "not_guardian");
    chain.fails(COUNCIL, recover_key_action(ALICE, NEW_KEY), "not_member");
    chain.send_ok(COUNCIL, admit_member(ALICE, Role::Holder));
    chain.fails(COUNCIL, recover_key_action(ALICE, NEW_KEY), "out_of_bounds");

    let agreed = [
        (BOB, recover_key_action(ALICE, NEW_KEY)),
        (CAROL, recover_key_action(ALICE, NEW_KEY)),
    ];
    for (last, key) in [
        ((ALICE, Recovery::Object.body()), ALICE),
        ((BOB, recover_key_action(ALICE, DAVE)), ALICE),
        ((ALICE, transfer(BOB, 1)), NEW_KEY),
    ] {
        agreed
            .iter()
            .cloned()
            .chain([last])
            .for_each(|(who, body)| chain.send_ok(who, body));
        chain.advance_time(HOUR);
        assert_eq!(
            chain.send_for_result_name(ALICE, key, transfer(BOB, 1)),
            "ok"
        );
    }
}

#[test]
fn suspension_stops_thief_until_key_is_replaced() {
    let mut chain = Chain::with_listed_wmall(&[TEA_SHOP]).upgraded();
    let later = Act::Schedule {
        asset: POINT,
        to: account(CAROL),
        units: 9,
        at_ms: chain.last_block_time_ms() + HOUR,
    }
    .body();
    for body in [
        award(TEA_SHOP, "gift", wallet_customer(CAROL), 500),
        offer_link(TEA_SHOP, 1, CAROL),
        set_guardians_action(&[CAROL], 1),
        later,
        place_limit_order(wmall_order_terms(Side::Sell, 100, 100)),
    ] {
        chain.send_ok(TEA_SHOP, body);
    }
    chain.send_ok(CAROL, recover_key_action(TEA_SHOP, CAROL));
    chain.send_ok(
        TEA_SHOP,
        Payment::Hold {
            asset: POINT,
            to: account(CAROL),
            units: 7,
            duration_ms: 9 * DAY,
            note: Default::default(),
        }
        .body(),
    );

    chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Suspended));
    chain.send_ok(COUNCIL, recover_key_action(TEA_SHOP, NEW_KEY));
    chain.fails(TEA_SHOP, Recovery::Object.body(), "Suspended");
    for (who, body) in [
        (CAROL, sell(TEA_SHOP, 500)),
        (CAROL, accept_link(TEA_SHOP)),
        (TILL, offer_link(TEA_SHOP, 2, CAROL)),
    ] {
        chain.fails(who, body, "member_not_active");
    }

    chain.send_ok(
        ALICE,
        place_limit_order(wmall_order_terms(Side::Buy, 100, 100)),
    );
    [MINUTE, HOUR]
        .into_iter()
        .for_each(|ms| chain.advance_time(ms));
    assert_eq!(
        [
            chain.balance_of(CAROL, POINT),
            chain.balance_of(ALICE, WMALL)
        ],
        [0, 0]
    );

    chain.advance_time(3 * DAY);
    chain.fails(
        CAROL,
        Payment::Capture { hold: 2, units: 7 }.body(),
        "suspended",
    );
    assert_eq!(
        chain.send_for_result_name(TEA_SHOP, NEW_KEY, Payment::Void { hold: 2 }.body()),
        "ok"
    );

    let undo = record_till_entry(
        TEA_SHOP,
        "undo",
        Change::Reverse {
            sale: "gift".into(),
            units: None,
        },
    );
    assert_eq!(chain.send_for_result_name(TEA_SHOP, NEW_KEY, undo), "ok");
    chain.fails(CAROL, recover_key_action(TEA_SHOP, CAROL), "not_guardian");
}

#[test]
fn upgrade_freezes_suspended_and_adds_rates_right() {
    let mut chain = Chain::consortium();
    chain.send_ok(NOODLE_SHOP, grant_staff_right(DAVE, Right::Till, 0));
    chain.send_ok(COUNCIL, set_status(NOODLE_SHOP, Status::Suspended));
    let mut chain = chain.upgraded();

    assert_eq!(
        Reader(&chain.state)
            .get(&wmall_ledger::PERMITS, &account(DAVE))
            .unwrap(),
        None
    );
    chain.fails(NOODLE_SHOP, transfer(BOB, 1), "Suspended");

    chain.send_ok(COUNCIL, set_status(NOODLE_SHOP, Status::Active));
    chain.send_ok(NOODLE_SHOP, Membership::Leave.body());
    chain.send_ok(COUNCIL, set_status(NOODLE_SHOP, Status::Suspended));
    chain.send_ok(COUNCIL, set_status(NOODLE_SHOP, Status::Revoked));
    chain.fails(NOODLE_SHOP, transfer(BOB, 1), "Suspended");

    chain.fails(
        FINANCE_STAFF,
        set_rate(TEA_SHOP, MERCHANT_RATES[0], DAY),
        "no_right",
    );
    chain.send_ok(TEA_SHOP, grant_staff_right(CAROL, Right::Rates, 0));
    chain.send_ok(CAROL, set_rate(TEA_SHOP, MERCHANT_RATES[0], DAY));
    chain.fails(CAROL, withdraw_excess_deposit(TEA_SHOP, 1), "no_right");
}

#[test]
fn new_member_secret_keeps_cards_sales_and_links() {
    let mut chain = Chain::consortium().upgraded();
    let rekey = |old, new| {
        Points::Rekey {
            fingerprint: [new; 32],
            moves: vec![(MemberId([old; 16]), MemberId([new; 16]))],
        }
        .body()
    };
    let refund = record_till_entry(
        TEA_SHOP,
        "refund",
        Change::Reverse {
            sale: "sale".into(),
            units: Some(20),
        },
    );

    for body in [
        award(TEA_SHOP, "sale", member_number(1), 100),
        offer_link(TEA_SHOP, 1, CAROL),
        rekey(1, 2),
        rekey(1, 2),
        award(TEA_SHOP, "sale", member_number(2), 100),
        refund,
    ] {
        chain.send_ok(TEA_SHOP, body);
    }
    assert_eq!(
        [1, 2].map(|id| chain.card(TEA_SHOP, member_number(id)).balance),
        [0, 80]
    );

    chain.fails(
        TEA_SHOP,
        award(TEA_SHOP, "sale", member_number(3), 100),
        "entry_conflict",
    );
    chain.fails(TEA_SHOP, rekey(2, 1), "out_of_bounds");

    chain.send_ok(CAROL, accept_link(TEA_SHOP));
    assert_eq!(chain.balance_of(CAROL, points_asset_of(TEA_SHOP)), 80);

    chain.send_ok(
        TEA_SHOP,
        record_till_entry(
            TEA_SHOP,
            "debt",
            Change::Deduct {
                member: MemberId([3; 16]),
                units: 7,
            },
        ),
    );
    chain.send_ok(TEA_SHOP, offer_link(TEA_SHOP, 3, DAVE));
    chain.send_ok(DAVE, accept_link(TEA_SHOP));

    let totals = |chain: &Chain| {
        let at = crate::points::MemberTotals::position(points_asset_of(TEA_SHOP));
        Reader(&chain.state)
            .get(&crate::points::MEMBER_TOTALS, &at)
            .unwrap()
            .map(|found| [found.debt, found.links])
    };
    assert_eq!(totals(&chain), Some([7, 2]));
    chain.send_ok(TEA_SHOP, rekey(2, 3));
    assert_eq!(totals(&chain), Some([7, 1]));
}

#[test]
fn attested_money_can_be_corrected_and_moved() {
    let mut chain = Chain::consortium().upgraded();
    let correct = |units| {
        Reserve::Correct {
            gateway: account(GATEWAY),
            reference: "typo".into(),
            units,
        }
        .body()
    };

    chain.send_ok(GATEWAY, attest_gateway_deposit(CAROL, 9000, "typo"));
    chain.fails(BOB, correct(0), "cannot_correct");
    (0..2).for_each(|_| chain.send_ok(GATEWAY, correct(900)));

    chain.advance_time(DAY);
    chain.fails(GATEWAY, correct(0), "cannot_correct");
    chain.send_ok(COUNCIL, correct(800));
    assert_eq!(chain.balance_of(CAROL, POINT), 800);

    chain.send_ok(CAROL, transfer_asset_action(account(BOB), POINT, 1));
    chain.fails(COUNCIL, correct(0), "already_spent");
    chain.send_ok(BOB, transfer_asset_action(account(CAROL), POINT, 1));

    let moved = Reserve::Move {
        from: account(GATEWAY),
        to: account(DAVE),
        units: 5000,
    }
    .body();
    chain.send_ok(COUNCIL, admit_member(DAVE, Role::Gateway));
    chain.fails(COUNCIL, moved.clone(), "out_of_bounds");
    [set_status(GATEWAY, Status::Revoked), moved]
        .into_iter()
        .for_each(|body| chain.send_ok(COUNCIL, body));

    chain.send_ok(
        ALICE,
        Reserve::Withdraw {
            gateway: account(DAVE),
            units: 5000,
            reference: "out".into(),
        }
        .body(),
    );
    chain.send_ok(DAVE, Reserve::Pay { withdrawal: 1 }.body());
    chain.fails(DAVE, Reserve::Pay { withdrawal: 1 }.body(), "already_paid");
}

#[test]
fn suspended_validator_sends_only_free_duties() {
    let mut chain = Chain::consortium().upgraded();
    let seat = GENESIS_VALIDATORS[0];
    chain.send_ok(COUNCIL, admit_member(seat, Role::Holder));
    chain.send_ok(COUNCIL, set_status(seat, Status::Suspended));

    let duty = Body {
        module: 5,
        payload: Vec::new(),
    };
    for _ in 0..wmall_ledger::FREE_ACTS {
        assert_ne!(
            chain.send_for_result_name(seat, seat, duty.clone()),
            "Suspended"
        );
    }
    chain.fails(seat, duty, "Suspended");
}

#[test]
fn thief_market_orders_stay_idle_after_recovery() {
    let mut chain = Chain::with_listed_wmall(&[TEA_SHOP])
        .upgraded()
        .with_module_parameter("recovery.delay_s", 1);
    chain.send_ok(
        TEA_SHOP,
        place_limit_order(wmall_order_terms(Side::Sell, 100, 100)),
    );
    [
        set_status(TEA_SHOP, Status::Suspended),
        recover_key_action(TEA_SHOP, NEW_KEY),
    ]
    .into_iter()
    .for_each(|body| chain.send_ok(COUNCIL, body));
    chain.advance_time(MINUTE);
    assert_eq!(
        chain.send_for_result_name(TEA_SHOP, NEW_KEY, transfer(BOB, 1)),
        "ok"
    );

    chain.send_ok(
        ALICE,
        place_limit_order(wmall_order_terms(Side::Buy, 100, 100)),
    );
    chain.advance_time(MINUTE);
    assert_eq!(chain.balance_of(ALICE, WMALL), 0);
}

#[test]
fn order_of_suspended_buyer_cannot_be_shipped() {
    let mut chain = Chain::with_shops().upgraded();
    chain.send_ok(COUNCIL, admit_member(ALICE, Role::Holder));
    chain.send_ok(ALICE, order(purchase(&[("mug", 1)])));
    chain.send_ok(TEA_SHOP, order_step_action(1, crate::mall::Step::Accept));

    chain.send_ok(COUNCIL, set_status(ALICE, Status::Suspended));
    chain.fails(TEA_SHOP, order_step_action(1, ship()), "suspended");
    chain.advance_time(30 * DAY);
    assert_eq!(chain.balance_of(ALICE, POINT), STARTING_FUNDS);
}

#[test]
fn staff_have_no_permit_from_a_suspended_merchant() {
    let mut chain = Chain::consortium().upgraded();
    for (merchant, staff) in [(TEA_SHOP, CAROL), (TEA_SHOP, DAVE), (NOODLE_SHOP, DAVE)] {
        chain.send_ok(merchant, grant_staff_right(staff, Right::Till, 0));
    }

    for status in [
        Status::Suspended,
        Status::Suspended,
        Status::Active,
        Status::Suspended,
        Status::Revoked,
    ] {
        chain.send_ok(COUNCIL, set_status(TEA_SHOP, status));
        let has_permit = |who| {
            Reader(&chain.state)
                .get(&wmall_ledger::PERMITS, &account(who))
                .unwrap()
                .is_some()
        };
        assert_eq!(
            [CAROL, DAVE].map(has_permit),
            [status == Status::Active, true]
        );
    }
}

#[test]
fn council_corrects_attestation_after_money_moved() {
    let mut chain = Chain::consortium().upgraded();
    chain.send_ok(COUNCIL, admit_member(DAVE, Role::Gateway));
    chain.send_ok(DAVE, attest_gateway_deposit(CAROL, 9000, "false"));
    chain.send_ok(COUNCIL, set_status(DAVE, Status::Revoked));
    chain.send_ok(
        COUNCIL,
        Reserve::Move {
            from: account(DAVE),
            to: account(GATEWAY),
            units: 8000,
        }
        .body(),
    );

    chain.send_ok(
        COUNCIL,
        Reserve::Correct {
            gateway: account(DAVE),
            reference: "false".into(),
            units: 5,
        }
        .body(),
    );
    assert_eq!(chain.balance_of(CAROL, POINT), 5);
}
