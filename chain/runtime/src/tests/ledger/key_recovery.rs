//! Recovery from lost or stolen keys, and corrections of mistakes.

use crate::payments::Act as Payment;
use crate::private::{self, READERS};
use crate::tests::fixtures::upgrades::*;

fn recover(who: u8, key: u8) -> Body {
    Recovery::Recover {
        account: account(who),
        key: public(key),
    }
    .body()
}

fn guardians(all: &[u8], threshold: u8) -> Body {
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
        key: public(NEW_KEY),
        reader_key: new,
        address_key: new,
    }
    .body();
    let set_keys = SetKeys {
        keys: vec![public(NEW_KEY)],
        threshold: 1,
    }
    .body();

    for (who, body, expected) in [(TEA, rotate, Some(new)), (NOODLE, set_keys, None)] {
        chain.ok(who, private::Act::Register { key: old }.body());
        chain.ok(who, guardians(&[CAROL], 1));
        chain.ok(who, body);
        chain.fails(CAROL, recover(who, CAROL), "not_guardian");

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
        assert_eq!(chain.outcome(who, NEW_KEY, deposit(who, 1)), "ok");
    }
}

#[test]
fn guardians_replace_key_unless_owner_objects() {
    let mut chain = Chain::consortium().upgraded();
    chain.ok(ALICE, guardians(&[BOB, CAROL], 2));
    chain.fails(DAVE, recover(ALICE, NEW_KEY), "not_guardian");
    chain.fails(COUNCIL, recover(ALICE, NEW_KEY), "not_member");
    chain.ok(COUNCIL, admit(ALICE, Role::Holder));
    chain.fails(COUNCIL, recover(ALICE, NEW_KEY), "out_of_bounds");

    let agreed = [
        (BOB, recover(ALICE, NEW_KEY)),
        (CAROL, recover(ALICE, NEW_KEY)),
    ];
    for (last, key) in [
        ((ALICE, Recovery::Object.body()), ALICE),
        ((BOB, recover(ALICE, DAVE)), ALICE),
        ((ALICE, transfer(BOB, 1)), NEW_KEY),
    ] {
        agreed
            .iter()
            .cloned()
            .chain([last])
            .for_each(|(who, body)| chain.ok(who, body));
        chain.pass(HOUR);
        assert_eq!(chain.outcome(ALICE, key, transfer(BOB, 1)), "ok");
    }
}

#[test]
fn suspension_stops_thief_until_key_is_replaced() {
    let mut chain = Chain::listed(&[TEA]).upgraded();
    let later = Act::Schedule {
        asset: POINT,
        to: account(CAROL),
        units: 9,
        at_ms: chain.time() + HOUR,
    }
    .body();
    for body in [
        award(TEA, "gift", wallet(CAROL), 500),
        offer_link(TEA, 1, CAROL),
        guardians(&[CAROL], 1),
        later,
        place(terms(Side::Sell, 100, 100)),
    ] {
        chain.ok(TEA, body);
    }
    chain.ok(CAROL, recover(TEA, CAROL));
    chain.ok(
        TEA,
        Payment::Hold {
            asset: POINT,
            to: account(CAROL),
            units: 7,
            duration_ms: 9 * DAY,
            note: Default::default(),
        }
        .body(),
    );

    chain.ok(COUNCIL, set_status(TEA, Status::Suspended));
    chain.ok(COUNCIL, recover(TEA, NEW_KEY));
    chain.fails(TEA, Recovery::Object.body(), "Suspended");
    for (who, body) in [
        (CAROL, sell(TEA, 500)),
        (CAROL, accept_link(TEA)),
        (TILL, offer_link(TEA, 2, CAROL)),
    ] {
        chain.fails(who, body, "member_not_active");
    }

    chain.ok(ALICE, place(terms(Side::Buy, 100, 100)));
    [MINUTE, HOUR].into_iter().for_each(|ms| chain.pass(ms));
    assert_eq!([chain.has(CAROL, POINT), chain.has(ALICE, WMALL)], [0, 0]);

    chain.pass(3 * DAY);
    chain.fails(
        CAROL,
        Payment::Capture { hold: 2, units: 7 }.body(),
        "suspended",
    );
    assert_eq!(
        chain.outcome(TEA, NEW_KEY, Payment::Void { hold: 2 }.body()),
        "ok"
    );

    let undo = record(
        TEA,
        "undo",
        Change::Reverse {
            sale: "gift".into(),
            units: None,
        },
    );
    assert_eq!(chain.outcome(TEA, NEW_KEY, undo), "ok");
    chain.fails(CAROL, recover(TEA, CAROL), "not_guardian");
}

#[test]
fn upgrade_freezes_suspended_and_adds_rates_right() {
    let mut chain = Chain::consortium();
    chain.ok(NOODLE, hire(DAVE, Right::Till, 0));
    chain.ok(COUNCIL, set_status(NOODLE, Status::Suspended));
    let mut chain = chain.upgraded();

    assert_eq!(
        Reader(&chain.state)
            .get(&wmall_ledger::PERMITS, &account(DAVE))
            .unwrap(),
        None
    );
    chain.fails(NOODLE, transfer(BOB, 1), "Suspended");

    chain.ok(COUNCIL, set_status(NOODLE, Status::Active));
    chain.ok(NOODLE, Membership::Leave.body());
    chain.ok(COUNCIL, set_status(NOODLE, Status::Suspended));
    chain.ok(COUNCIL, set_status(NOODLE, Status::Revoked));
    chain.fails(NOODLE, transfer(BOB, 1), "Suspended");

    chain.fails(FINANCE, set_rate(TEA, PRICES[0], DAY), "no_right");
    chain.ok(TEA, hire(CAROL, Right::Rates, 0));
    chain.ok(CAROL, set_rate(TEA, PRICES[0], DAY));
    chain.fails(CAROL, take_excess(TEA, 1), "no_right");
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
    let refund = record(
        TEA,
        "refund",
        Change::Reverse {
            sale: "sale".into(),
            units: Some(20),
        },
    );

    for body in [
        award(TEA, "sale", member_number(1), 100),
        offer_link(TEA, 1, CAROL),
        rekey(1, 2),
        rekey(1, 2),
        award(TEA, "sale", member_number(2), 100),
        refund,
    ] {
        chain.ok(TEA, body);
    }
    assert_eq!(
        [1, 2].map(|id| chain.card(TEA, member_number(id)).balance),
        [0, 80]
    );

    chain.fails(
        TEA,
        award(TEA, "sale", member_number(3), 100),
        "entry_conflict",
    );
    chain.fails(TEA, rekey(2, 1), "out_of_bounds");

    chain.ok(CAROL, accept_link(TEA));
    assert_eq!(chain.has(CAROL, asset(TEA)), 80);

    chain.ok(
        TEA,
        record(
            TEA,
            "debt",
            Change::Deduct {
                member: MemberId([3; 16]),
                units: 7,
            },
        ),
    );
    chain.ok(TEA, offer_link(TEA, 3, DAVE));
    chain.ok(DAVE, accept_link(TEA));

    let totals = |chain: &Chain| {
        let at = crate::points::MemberTotals::position(asset(TEA));
        Reader(&chain.state)
            .get(&crate::points::MEMBER_TOTALS, &at)
            .unwrap()
            .map(|found| [found.debt, found.links])
    };
    assert_eq!(totals(&chain), Some([7, 2]));
    chain.ok(TEA, rekey(2, 3));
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

    chain.ok(GATEWAY, attest(CAROL, 9000, "typo"));
    chain.fails(BOB, correct(0), "cannot_correct");
    (0..2).for_each(|_| chain.ok(GATEWAY, correct(900)));

    chain.pass(DAY);
    chain.fails(GATEWAY, correct(0), "cannot_correct");
    chain.ok(COUNCIL, correct(800));
    assert_eq!(chain.has(CAROL, POINT), 800);

    chain.ok(CAROL, give(account(BOB), POINT, 1));
    chain.fails(COUNCIL, correct(0), "already_spent");
    chain.ok(BOB, give(account(CAROL), POINT, 1));

    let moved = Reserve::Move {
        from: account(GATEWAY),
        to: account(DAVE),
        units: 5000,
    }
    .body();
    chain.ok(COUNCIL, admit(DAVE, Role::Gateway));
    chain.fails(COUNCIL, moved.clone(), "out_of_bounds");
    [set_status(GATEWAY, Status::Revoked), moved]
        .into_iter()
        .for_each(|body| chain.ok(COUNCIL, body));

    chain.ok(
        ALICE,
        Reserve::Withdraw {
            gateway: account(DAVE),
            units: 5000,
            reference: "out".into(),
        }
        .body(),
    );
    chain.ok(DAVE, Reserve::Pay { withdrawal: 1 }.body());
    chain.fails(DAVE, Reserve::Pay { withdrawal: 1 }.body(), "already_paid");
}

#[test]
fn suspended_validator_sends_only_free_duties() {
    let mut chain = Chain::consortium().upgraded();
    let seat = SEATS[0];
    chain.ok(COUNCIL, admit(seat, Role::Holder));
    chain.ok(COUNCIL, set_status(seat, Status::Suspended));

    let duty = Body {
        module: 5,
        payload: Vec::new(),
    };
    for _ in 0..wmall_ledger::FREE_ACTS {
        assert_ne!(chain.outcome(seat, seat, duty.clone()), "Suspended");
    }
    chain.fails(seat, duty, "Suspended");
}

#[test]
fn thief_market_orders_stay_idle_after_recovery() {
    let mut chain = Chain::listed(&[TEA]).upgraded().with("recovery.delay_s", 1);
    chain.ok(TEA, place(terms(Side::Sell, 100, 100)));
    [set_status(TEA, Status::Suspended), recover(TEA, NEW_KEY)]
        .into_iter()
        .for_each(|body| chain.ok(COUNCIL, body));
    chain.pass(MINUTE);
    assert_eq!(chain.outcome(TEA, NEW_KEY, transfer(BOB, 1)), "ok");

    chain.ok(ALICE, place(terms(Side::Buy, 100, 100)));
    chain.pass(MINUTE);
    assert_eq!(chain.has(ALICE, WMALL), 0);
}

#[test]
fn order_of_suspended_buyer_cannot_be_shipped() {
    let mut chain = Chain::with_shops().upgraded();
    chain.ok(COUNCIL, admit(ALICE, Role::Holder));
    chain.ok(ALICE, order(purchase(&[("mug", 1)])));
    chain.ok(TEA, step(1, crate::mall::Step::Accept));

    chain.ok(COUNCIL, set_status(ALICE, Status::Suspended));
    chain.fails(TEA, step(1, ship()), "suspended");
    chain.pass(30 * DAY);
    assert_eq!(chain.has(ALICE, POINT), FUNDS);
}

#[test]
fn staff_have_no_permit_from_a_suspended_merchant() {
    let mut chain = Chain::consortium().upgraded();
    for (merchant, staff) in [(TEA, CAROL), (TEA, DAVE), (NOODLE, DAVE)] {
        chain.ok(merchant, hire(staff, Right::Till, 0));
    }

    for status in [
        Status::Suspended,
        Status::Suspended,
        Status::Active,
        Status::Suspended,
        Status::Revoked,
    ] {
        chain.ok(COUNCIL, set_status(TEA, status));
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
    chain.ok(COUNCIL, admit(DAVE, Role::Gateway));
    chain.ok(DAVE, attest(CAROL, 9000, "false"));
    chain.ok(COUNCIL, set_status(DAVE, Status::Revoked));
    chain.ok(
        COUNCIL,
        Reserve::Move {
            from: account(DAVE),
            to: account(GATEWAY),
            units: 8000,
        }
        .body(),
    );

    chain.ok(
        COUNCIL,
        Reserve::Correct {
            gateway: account(DAVE),
            reference: "false".into(),
            units: 5,
        }
        .body(),
    );
    assert_eq!(chain.has(CAROL, POINT), 5);
}
