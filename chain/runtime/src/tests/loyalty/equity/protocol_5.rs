//! The rules of protocol 5 that the lifecycle model does not decide, on chains that were upgraded to it.

mod freezes;
mod refunds;

use super::protocol_4::contracts::{call, deploy_promotion, deploy_stamp_card, send};
use super::protocol_4::{CAROL, NEW_KEY};
use super::*;
use crate::contracts::{self, Act as Contracts, Funds, account_of};
use crate::gov::{Node, RANKING};
use crate::members::Staff;

fn latest() -> Chain {
    Chain::with_shops().upgraded_to(5)
}

#[test]
fn module_accounts_take_only_what_can_leave() {
    let mut chain = Chain::with_shops().upgraded();
    chain.ok(TEA, deploy_stamp_card());
    let mut chain = chain.upgraded_to(5);
    chain.ok(TEA, deploy_stamp_card());

    for (to, name) in crate::modules::accounts::all()
        .into_iter()
        .chain([(account_of(2), "a new contract")])
    {
        let expected = if ["the treasury", "the fees"].contains(&name) {
            "ok"
        } else {
            "module_account"
        };
        let at_ms = chain.time() + DAY;
        for body in [
            give(to, POINT, 1),
            Act::Schedule {
                asset: POINT,
                to,
                units: 1,
                at_ms,
            }
            .body(),
        ] {
            assert_eq!(chain.outcome(ALICE, ALICE, body), expected, "{name}");
        }
    }
    chain.fails(
        TEA,
        award(TEA, "a", Customer::Account(account_of(2)), 1),
        "module_account",
    );
    chain.fails(
        COUNCIL,
        Equity::Spend {
            asset: POINT,
            to: income_account(),
            units: 1,
        }
        .body(),
        "module_account",
    );

    // A contract from before the upgrade still takes transfers, but earns nothing.
    chain.ok(TEA, give(account_of(1), WMALL, 1_000_000 * ONE_WMALL));
    chain.buy_and_close(ALICE, &[("pot", 2)]);
    (0..3).for_each(|_| chain.pass(DAY));
    let accrued = |id| {
        Reader(&chain.state)
            .accrued(&id, Time(chain.time()))
            .unwrap()
    };
    assert!(accrued(account(TEA)) > 0 && accrued(account_of(1)) == 0);
}

#[test]
fn owner_sees_payers_and_returns_only_their_payments() {
    let mut chain = latest();
    chain.ok(TEA, deploy_promotion());
    let fund = || send(call(1, "fund", &[], 100), 80_000, "");
    [TEA, NOODLE]
        .into_iter()
        .for_each(|who| chain.ok(who, fund()));
    let buying = chain.by(
        ALICE,
        send(
            call(1, "buy", &[&account(TEA).address()], 100),
            80_000,
            "sale-17",
        ),
    );
    let Outcome::Done(receipt) = chain.run(vec![buying]).outcomes.remove(0) else {
        panic!("skipped")
    };

    let seen_by = |who| {
        let part = crate::Viewer {
            accounts: vec![account(who)],
            ..Default::default()
        }
        .own_part(&receipt);
        contracts::Event::of(&part).any(|event| matches!(event, contracts::Event::Paid { payer, reference, .. } if payer == account(ALICE) && reference == "sale-17"))
    };
    assert_eq!([TEA, BOB].map(seen_by), [true, false]);

    let funds = |units| Funds {
        asset: POINT,
        units,
    };
    let give_back = |to, units| {
        Contracts::Return {
            contract: 1,
            to: account(to),
            funds: funds(units),
        }
        .body()
    };
    chain.fails(TEA, give_back(NOODLE, 100), "contract_enabled");
    chain.fails(
        NOODLE,
        Contracts::Stop { contract: 1 }.body(),
        "not_contract_owner",
    );
    chain.ok(TEA, Contracts::Stop { contract: 1 }.body());
    chain.fails(NOODLE, fund(), "contract_disabled");

    // The contract has passed this payment on.
    chain.fails(TEA, give_back(ALICE, 1), "above_payments");
    chain.fails(TEA, give_back(TEA, 101), "above_payments");
    chain.ok(TEA, give_back(TEA, 100));
    chain.fails(TEA, give_back(TEA, 1), "above_payments");

    let before = chain.has(NOODLE, POINT);
    let release = Contracts::Release {
        contract: 1,
        to: account(NOODLE),
        funds: funds(100),
    }
    .body();
    chain.fails(TEA, release.clone(), "not_council");
    chain.ok(COUNCIL, release);
    assert_eq!(chain.has(NOODLE, POINT), before + 100);
}

#[test]
fn election_keeps_the_rules_of_its_start() {
    let mut chain = latest();
    chain.ok(TEA, lock(1_000_000));
    chain.ok(NOODLE, lock(4_000_000));
    chain.ok(COUNCIL, Gov::HandOver.body());

    let signer = Ed25519Signer(key(24));
    let node = Node::sign(
        &chain.id,
        &account(TEA),
        "tea:7500".into(),
        (public(24), &signer),
    );
    chain.ok(TEA, Gov::Stand(node).body());
    chain.ok(
        20,
        propose(
            Electorate::Seats,
            vec![set("gov.voting_s", 10), set("gov.delay_s", 0)],
        ),
    );
    (20..23).for_each(|seat| chain.ok(seat, vote(1, true)));
    chain.pass(10 * DAY);
    chain.pass(1);
    chain.pass_until(chain.association().election.unwrap().next_ms);

    let stricter = vec![set("gov.turnout_bps", 6000), set("gov.max_weight", 1)];
    assert_eq!(chain.resolve(stricter, &SEATS), Stage::Executed);
    chain.ok(
        TEA,
        Gov::Elect {
            candidates: vec![account(TEA)],
        }
        .body(),
    );
    assert_eq!(
        chain.association().election.unwrap().votes,
        [(account(TEA), 1000)]
    );

    chain.pass(8 * DAY);
    assert_eq!(
        Reader(&chain.state).get(&RANKING, &()).unwrap(),
        Some(vec![account(TEA)])
    );
}

#[test]
fn old_staff_query_has_only_the_rights_of_its_release() {
    let mut chain = latest();
    chain.ok(TEA, mall::hire(CAROL, Right::Rates, 0));

    let has_rates = |query: &str| {
        chain
            .ask::<Vec<Staff>>("members", json!({ query: account(TEA) }))
            .iter()
            .any(|staff| staff.right == Right::Rates)
    };
    assert_eq!(["staff", "all_staff"].map(has_rates), [false, true]);
}

#[test]
fn signature_counts_by_the_key_and_the_staff_of_its_time() {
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
fn gateway_leaves_only_without_money_and_the_books_show_a_revoked_one() {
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
fn payers_share_what_a_contract_has_spent() {
    let mut chain = latest();
    chain.ok(TEA, deploy_promotion());
    [TEA, NOODLE]
        .into_iter()
        .for_each(|who| chain.ok(who, send(call(1, "fund", &[], 1000), 80_000, "")));

    chain.ok(
        COUNCIL,
        Contracts::SetEnabled {
            contract: 1,
            is_enabled: false,
        }
        .body(),
    );
    let funds = |units| Funds {
        asset: POINT,
        units,
    };
    chain.ok(
        COUNCIL,
        Contracts::Release {
            contract: 1,
            to: account(BOB),
            funds: funds(1200),
        }
        .body(),
    );

    let give_back = |to, units| {
        Contracts::Return {
            contract: 1,
            to: account(to),
            funds: funds(units),
        }
        .body()
    };
    chain.fails(TEA, give_back(TEA, 401), "above_payments");
    chain.ok(TEA, give_back(TEA, 400));
    chain.fails(TEA, give_back(TEA, 1), "above_payments");
    chain.ok(TEA, give_back(NOODLE, 400));
}

/// The ledger gives such an action no exemption, because the last release cannot decode it.
#[test]
fn later_action_is_unknown_under_an_earlier_protocol() {
    use wmall_ledger::Runtime;

    let stop = Contracts::Stop { contract: 1 }.body();
    assert_eq!(
        [4, 5].map(|protocol| crate::Modules.knows(&stop, protocol)),
        [false, true]
    );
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
    chain.ok(TEA, award(TEA, "sale", number(1), 100));

    (0..2).for_each(|_| chain.ok(TEA, rekey(7, 1, 2)));
    for old in [1, 2] {
        chain.fails(TEA, rekey(7, old, 3), "card_taken");
    }

    chain.ok(TEA, rekey(8, 1, 4));
    assert_eq!(
        [2, 3, 4].map(|id| chain.card(TEA, number(id)).balance),
        [0, 0, 100]
    );
}
