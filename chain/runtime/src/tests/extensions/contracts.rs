//! Contracts and voting scripts.

use crate::contracts::{
    Act as Contracts, Call, Funds, MAX_LIMIT, SLOTS, Trial, account_of, slot_position,
};
use crate::tests::fixtures::upgrades::*;

macro_rules! code {
    ($name:literal) => {
        include_bytes!(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../client/contracts/build/",
            $name,
            ".wasm"
        ))
    };
}

fn to_owned_strings(all: &[&str]) -> Vec<String> {
    all.iter().map(ToString::to_string).collect()
}

fn deploy_contract_action(code: &[u8], arguments: &[&str]) -> Body {
    Contracts::Deploy {
        name: "集点卡".into(),
        code: code.into(),
        arguments: to_owned_strings(arguments),
    }
    .body()
}

pub(crate) fn contract_call(contract: u32, method: &str, arguments: &[&str], units: u64) -> Call {
    Call {
        contract,
        method: method.into(),
        arguments: to_owned_strings(arguments),
        funds: (units > 0).then_some(Funds {
            asset: POINT,
            units,
        }),
    }
}

pub(crate) fn contract_call_action(call: Call, limit: u64, reference: &str) -> Body {
    Contracts::Call {
        call,
        limit,
        reference: reference.into(),
    }
    .body()
}

pub(crate) fn deploy_stamp_card() -> Body {
    deploy_contract_action(code!("stamp-card"), &["10", "2", "20"])
}

pub(crate) fn deploy_promotion() -> Body {
    deploy_contract_action(
        code!("joint-promotion"),
        &[&account(NOODLE_SHOP).address(), "100", "10", "366"],
    )
}

impl Chain {
    /// Simulates a call without sending a transaction.
    fn simulate_contract_call(&self, who: u8, call: &Call) -> Trial {
        self.query_module(
            "contracts",
            json!({ "try": { "call": call, "caller": account(who), "at_ms": self.last_block_time_ms() } }),
        )
    }

    /// Returns a chain with the contracts `stamp-card` (number 1) and `misbehave` (number 2).
    fn with_contracts() -> Self {
        let mut chain = Self::consortium()
            .upgraded()
            .with_module_parameter("ledger.restricted", 1);
        chain.send_ok(TEA_SHOP, deploy_stamp_card());
        chain.send_ok(NOODLE_SHOP, deploy_contract_action(code!("misbehave"), &[]));
        chain
    }
}

#[test]
fn contract_awards_only_as_staff_within_limit() {
    let mut chain = Chain::with_contracts();
    let buy = |reference| contract_call_action(contract_call(1, "buy", &[], 10), 60_000, reference);
    (0..2).for_each(|_| chain.send_ok(ALICE, buy("a")));
    chain.fails(ALICE, buy(""), "contract_not_till");

    // The caller's own rights do not pass to the contract.
    chain.send_ok(TEA_SHOP, buy(""));
    chain.fails(TEA_SHOP, buy(""), "contract_not_till");

    chain.send_ok(
        TEA_SHOP,
        Membership::Delegate {
            account: account_of(1),
            right: Right::Till,
            daily_limit: 39,
        }
        .body(),
    );
    (0..2).for_each(|_| chain.send_ok(ALICE, buy("")));
    chain.fails(ALICE, buy(""), "daily_limit");
    assert_eq!(
        [POINT, points_asset_of(TEA_SHOP)].map(|asset| chain.balance_of(ALICE, asset)),
        [STARTING_FUNDS - 30, 20]
    );

    let switch = |is_enabled| {
        Contracts::SetEnabled {
            contract: 1,
            is_enabled,
        }
        .body()
    };
    chain.fails(TEA_SHOP, switch(false), "not_council");
    chain.send_ok(COUNCIL, switch(false));
    chain.fails(BOB, buy(""), "contract_disabled");
    chain.send_ok(COUNCIL, switch(true));
    chain.send_ok(BOB, buy(""));

    chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Suspended));
    chain.fails(BOB, buy(""), "contract_disabled");

    let key = SLOTS.key(&slot_position(
        1,
        &format!("stamps/{}", account(ALICE).address()),
    ));
    let may_prove = |who| {
        crate::Viewer {
            accounts: vec![account(who)],
            ..Default::default()
        }
        .may_prove(&key, Reader(&chain.state))
        .unwrap()
    };
    assert_eq!(
        [TEA_SHOP, ALICE, BOB, NOODLE_SHOP].map(may_prove),
        [true, true, false, false]
    );

    let listed = |who| {
        chain
            .query_module::<Vec<Value>>(
                "contracts",
                json!({ "slots": { "contract": 1, "owner": account(who) } }),
            )
            .len()
    };
    assert_eq!([TEA_SHOP, NOODLE_SHOP].map(listed), [6, 0]);
}

#[test]
fn faulty_contract_fails_only_its_transaction() {
    let mut chain = Chain::with_contracts();
    for (call, result) in [
        (contract_call(2, "spin", &[], 5), "over_limit"),
        (contract_call(2, "read", &[], 0), "over_limit"),
        (contract_call(2, "fill", &[], 0), "over_limit"),
        (contract_call(2, "recurse", &[], 0), "contract_trapped"),
        (contract_call(2, "grow", &[], 0), "contract_trapped"),
        (contract_call(2, "escape", &[], 0), "contract_trapped"),
        (
            contract_call(2, "overdraw", &[&account(BOB).address()], 0),
            "insufficient_balance",
        ),
        (contract_call(2, "peek", &["size"], 5), "unwanted_funds"),
        (contract_call(2, "peek", &["a\0b"], 0), "out_of_bounds"),
        (
            contract_call(1, "init", &["1", "1", "999"], 0),
            "unknown_method",
        ),
        (contract_call(3, "buy", &[], 5), "unknown_contract"),
    ] {
        assert_eq!(
            crate::result_code(chain.simulate_contract_call(ALICE, &call).code).name,
            result
        );
        chain.fails(ALICE, contract_call_action(call, 200_000, ""), result);
    }

    assert_eq!(chain.balance_of(ALICE, POINT), STARTING_FUNDS);
    assert_eq!(
        ["spun", "size"].map(|key| chain
            .simulate_contract_call(ALICE, &contract_call(2, "peek", &[key], 0))
            .output),
        ["", ""]
    );

    chain.fails(
        TEA_SHOP,
        deploy_contract_action(&code!("misbehave")[..200], &[]),
        "invalid_code",
    );
    chain.fails(TILL, deploy_contract_action(&[], &[]), "not_member");
}

#[test]
fn call_pays_for_limit_and_trial_work_is_exact() {
    let mut chain = Chain::with_contracts();
    chain.send_ok(GATEWAY, attest_gateway_deposit(CAROL, 1, "first"));

    let stamps = contract_call(1, "stamps", &[], 0);
    let work = chain.simulate_contract_call(CAROL, &stamps).work;
    chain.fails(
        CAROL,
        contract_call_action(stamps.clone(), work - 1, ""),
        "over_limit",
    );
    chain.send_ok(CAROL, contract_call_action(stamps.clone(), work, ""));

    let before = chain.allowance(CAROL);
    let expensive = contract_call_action(stamps, MAX_LIMIT, "repeated");
    (0..4).for_each(|_| chain.send_ok(CAROL, expensive.clone()));
    assert_eq!((before, before - chain.allowance(CAROL)), (253, 4 * 61 + 1));

    let unpayable = chain.signed_by(CAROL, expensive.clone());
    let admission = wmall_ledger::would_skip(
        &Modules,
        &chain.state,
        &unpayable,
        wmall_rbft::Time(chain.last_block_time_ms()),
    );
    assert_eq!(admission, Ok(Some(Skipped::NotPermitted)));
    chain.fails(CAROL, expensive, "no_allowance");
}

#[test]
fn poll_damps_weights_and_refunds_on_failure() {
    let mut chain = Chain::with_listed_wmall(&[TEA_SHOP, NOODLE_SHOP, BROKER]).upgraded();
    chain.send_ok(
        TEA_SHOP,
        deploy_contract_action(code!("ranked-choice"), &[]),
    );
    chain.send_ok(TEA_SHOP, deploy_contract_action(code!("misbehave"), &[]));
    let approve = |contract, is_approved| {
        Contracts::SetApproved {
            contract,
            is_approved,
        }
        .body()
    };

    chain.fails(COUNCIL, approve(2, true), "not_script");
    chain.send_ok(COUNCIL, approve(1, true));
    chain.send_ok(COUNCIL, Gov::HandOver.body());

    // `TEA_SHOP` has most of the locked WMALL, but only 50 of the total voting weight of 110.
    [(TEA_SHOP, 2500), (NOODLE_SHOP, 1225), (BROKER, 625)]
        .into_iter()
        .for_each(|(who, whole)| chain.send_ok(who, lock_wmall_action(whole)));

    let poll = |electorate| {
        let motion = Motion {
            electorate,
            ..Motion::new("title", "", Vec::new()).unwrap()
        };
        Gov::ProposePoll {
            motion,
            script: 1,
            options: to_owned_strings(&["甲", "b", "c"]),
        }
        .body()
    };
    let cast = |proposal, ballot: &str| {
        Gov::Cast {
            proposal,
            ballot: ballot.into(),
        }
        .body()
    };

    chain.fails(TEA_SHOP, poll(Electorate::Seats), "out_of_bounds");
    (0..3).for_each(|_| chain.send_ok(TEA_SHOP, poll(Electorate::Weight)));
    chain.fails(TEA_SHOP, vote(1, true), "wrong_ballot");
    chain.fails(TEA_SHOP, cast(1, "4"), "contract_rejected");

    for (who, proposal, ballot) in [
        (TEA_SHOP, 1, "3"),
        (TEA_SHOP, 1, "2"),
        (NOODLE_SHOP, 1, "1"),
        (BROKER, 1, "3，1"),
        (TEA_SHOP, 2, "2"),
    ] {
        chain.send_ok(who, cast(proposal, ballot));
    }

    chain.advance_time(10 * DAY);
    let polls: Vec<(u64, gov::Poll)> = chain.query_module("gov", json!({ "polls": { "from": 1 } }));
    let results = polls
        .iter()
        .map(|(id, poll)| (chain.proposal(*id).stage, poll.turnout, poll.winner));
    assert_eq!(
        Vec::from_iter(results),
        [
            (Stage::Executed, 110, Some(1)),
            (Stage::Rejected, 50, Some(2)),
            (Stage::Rejected, 0, None)
        ]
    );

    let before = chain.balance_of(TEA_SHOP, WMALL);
    chain.send_ok(TEA_SHOP, poll(Electorate::Weight));
    chain.run_validator_proposal(vec![approve(1, false)], &GENESIS_VALIDATORS[..3]);
    chain.fails(TEA_SHOP, poll(Electorate::Weight), "script_not_approved");
    chain.advance_time(10 * DAY);
    assert_eq!(
        (chain.proposal(4).stage, chain.balance_of(TEA_SHOP, WMALL)),
        (Stage::Failed, before)
    );
}

#[test]
fn consumers_share_equal_ballots_and_cannot_fail_a_poll() {
    let mut chain = Chain::with_certified_consumers();
    let approval = Contracts::SetApproved {
        contract: 1,
        is_approved: true,
    };
    chain.send_ok(
        TEA_SHOP,
        deploy_contract_action(code!("ranked-choice"), &[]),
    );
    chain.send_ok(COUNCIL, approval.body());
    chain.send_ok(COUNCIL, Gov::HandOver.body());

    let poll = Gov::ProposePoll {
        motion: Motion::new("title", "", Vec::new()).unwrap(),
        script: 1,
        options: to_owned_strings(&["a", "b", "c"]),
    };
    chain.send_ok(TEA_SHOP, poll.body());
    let cast = |ballot: &str| {
        let ballot = ballot.into();
        Gov::Cast {
            proposal: 1,
            ballot,
        }
        .body()
    };

    chain.send_ok(TEA_SHOP, cast("1"));
    for who in [ALICE, BOB] {
        chain.send_ok(who, lock_wmall_action(900));
    }
    chain.certify(&[(DAVE, "d")]);
    chain.send_ok(DAVE, lock_wmall_action(900));

    // A consumer holds one of the two places, however often it changes its ballot.
    for ballot in ["1", "3", "3,1", "1,3", "2,3"] {
        chain.send_ok(ALICE, cast(ballot));
    }
    chain.send_ok(BOB, cast("2,1"));
    chain.fails(DAVE, cast("3,1"), "too_many_consumer_ballots");
    chain.send_ok(DAVE, cast("2,1"));
    chain.send_ok(DAVE, cast("2"));

    chain.advance_time(8 * DAY);
    let polls: Vec<(u64, gov::Poll)> = chain.query_module("gov", json!({ "polls": { "from": 1 } }));
    let gov::Poll {
        ballots,
        turnout,
        winner,
        ..
    } = polls[0].1;
    assert_eq!((ballots, turnout, winner), (4, 140, Some(2)));
}

#[test]
fn ranked_choice_counts_max_ballots_within_limit() {
    let mut chain = Chain::with_listed_wmall(&[TEA_SHOP]).upgraded();
    chain.send_ok(
        TEA_SHOP,
        deploy_contract_action(code!("ranked-choice"), &[]),
    );
    chain.send_ok(
        COUNCIL,
        Contracts::SetApproved {
            contract: 1,
            is_approved: true,
        }
        .body(),
    );
    chain.send_ok(COUNCIL, Gov::HandOver.body());

    let options = Vec::from_iter((1..=9).map(|number| number.to_string()));
    let motion = Motion::new("title", "", Vec::new()).unwrap();
    chain.send_ok(
        TEA_SHOP,
        Gov::ProposePoll {
            motion,
            script: 1,
            options: options.clone(),
        }
        .body(),
    );

    let ballots = wmall_ledger::Table::<Position, (u64, String)>::new(16, "poll-ballots");
    for place in 0..1000 {
        let ballot = [&options[place % 9..], &options[..place % 9]]
            .concat()
            .join("，");
        chain.state.insert(
            ballots.key(&Position(1 << 64 | place as u128)),
            encode(&(31_623u64, ballot)),
        );
    }
    let poll = gov::Poll {
        script: 1,
        options,
        ballots: 1000,
        turnout: 1,
        winner: None,
    };
    chain
        .state
        .insert(gov::POLLS.key(&Position(1)), encode(&poll));

    chain.advance_time(8 * DAY);
    assert_eq!(
        Reader(&chain.state)
            .get(&gov::POLLS, &Position(1))
            .unwrap()
            .unwrap()
            .winner,
        Some(3)
    );
}
