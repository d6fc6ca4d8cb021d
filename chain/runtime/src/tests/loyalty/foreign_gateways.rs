//! Tests of gateways that hold a foreign currency.

use crate::reserve::{GATEWAYS, WITHDRAWALS};
use crate::tests::fixtures::currencies::*;

const SGD_GATEWAY: u8 = DAVE;

impl Chain {
    /// Returns a chain on which `ALICE` has paid SGD 100 to `SGD_GATEWAY`.
    fn with_sgd_gateway() -> Self {
        let mut chain = Self::with_currencies();
        chain.send_ok(COUNCIL, admit_member(SGD_GATEWAY, Role::Gateway));
        chain.send_ok(SGD_GATEWAY, Reserve::NameCurrency { held: sgd(0) }.body());
        chain.send_ok(SGD_GATEWAY, attest_sgd(ALICE, 1_000_000, "first"));
        chain
    }

    fn attested_by(&self, who: u8) -> u64 {
        let all = Reader(&self.state)
            .scan(&GATEWAYS, 0..=u128::MAX, 9)
            .unwrap();
        let own = all.iter().find(|(_, one)| one.account == account(who));
        own.unwrap().1.attested
    }

    /// Has `ALICE` ask for money, and returns the id of her withdrawal.
    fn withdraw_sgd(&mut self, units: u64) -> u64 {
        self.send_ok(ALICE, sgd_withdrawal(units));
        let open = Reader(&self.state).scan(&WITHDRAWALS, 0..=u128::MAX, 9);
        open.unwrap().pop().unwrap().1.id
    }
}

fn sgd_withdrawal(units: u64) -> Body {
    Reserve::Withdraw {
        gateway: account(SGD_GATEWAY),
        units,
        reference: format!("for {units}"),
    }
    .body()
}

fn take_surplus(units: u64) -> Body {
    Reserve::TakeSurplus {
        money: sgd(units),
        reference: String::new(),
    }
    .body()
}

#[test]
fn fall_of_a_tenth_shows_in_the_backing_and_stops_minting() {
    let mut chain = Chain::with_sgd_gateway();
    assert_eq!(chain.attested_by(SGD_GATEWAY), 696_500);
    chain.fails(
        SGD_GATEWAY,
        attest_gateway_deposit(BOB, 1, "b"),
        "wrong_currency",
    );
    chain.fails(GATEWAY, attest_sgd(BOB, 100, "b"), "wrong_currency");
    chain.fails(
        SGD_GATEWAY,
        Reserve::NameCurrency { held: sgd(9) }.body(),
        "has_currency",
    );

    chain.report(&[("SGD", SGD_RATE * 9 / 10)]);
    let backing = chain.foreign_gateway();
    assert_eq!((backing.value, backing.gap), (630_000, 66_500));
    chain.fails(SGD_GATEWAY, attest_sgd(BOB, 10_000, "b"), "backing_gap");
    chain.fails(SGD_GATEWAY, take_surplus(1), "backing_gap");
    chain.send_ok(GATEWAY, attest_gateway_deposit(BOB, 1, "b"));

    // Holders can still withdraw what the gateway has.
    chain.fails(ALICE, sgd_withdrawal(690_000), "not_attested");
    let withdrawal = chain.withdraw_sgd(100_000);
    chain.send_ok(SGD_GATEWAY, Reserve::Decline { withdrawal }.body());

    chain.send_ok(SGD_GATEWAY, top_up_sgd(105_555));
    chain.fails(SGD_GATEWAY, attest_sgd(BOB, 10_000, "b"), "backing_gap");
    chain.send_ok(SGD_GATEWAY, top_up_sgd(1));
    chain.send_ok(SGD_GATEWAY, attest_sgd(BOB, 10_000, "b"));

    chain.report(&[("SGD", SGD_RATE)]);
    chain.fails(SGD_GATEWAY, take_surplus(120_000), "backing_gap");
    chain.send_ok(SGD_GATEWAY, take_surplus(100_000));
}

#[test]
fn withdrawal_keeps_the_amount_of_its_request() {
    let mut chain = Chain::with_sgd_gateway();
    chain.fails(ALICE, sgd_withdrawal(70), "out_of_bounds");

    // The deposit's POINT buys back less than was paid in.
    let withdrawal = chain.withdraw_sgd(696_500);
    let amount_for = |chain: &Chain, holder: Option<u8>| {
        let query = json!({ "gateway": account(SGD_GATEWAY), "withdrawals": [withdrawal], "holder": holder.map(account) });
        let all: Vec<Option<Money>> =
            chain.query_module("reserve", json!({ "withdrawal_amounts": query }));
        all[0].clone()
    };
    assert_eq!(amount_for(&chain, Some(ALICE)), Some(sgd(990_000)));
    assert_eq!(amount_for(&chain, Some(BOB)), None);

    let mut expired = chain.copy();
    expired.advance_time(3 * DAY);
    assert_eq!(expired.foreign_gateway().funds.reserved, 0);
    assert_eq!(amount_for(&expired, None), None);
    expired.advance_time(3 * DAY);
    expired.fails(ALICE, sgd_withdrawal(1000), "stale_currency");

    chain.report(&[("SGD", SGD_RATE / 2)]);
    assert_eq!(chain.foreign_gateway().gap, 0);
    chain.send_ok(SGD_GATEWAY, Reserve::Pay { withdrawal }.body());
    assert_eq!(amount_for(&chain, None), Some(sgd(990_000)));
    assert_eq!(chain.foreign_gateway().funds.held, 10_000);
}

#[test]
fn correction_removes_the_money_that_was_attested() {
    let mut chain = Chain::with_sgd_gateway();
    chain.report(&[("SGD", SGD_RATE * 11 / 10)]);

    for (units, held) in [(348_250, 500_000), (0, 0)] {
        let correction = Reserve::Correct {
            gateway: account(SGD_GATEWAY),
            reference: "first".into(),
            units,
        };
        chain.send_ok(COUNCIL, correction.body());
        assert_eq!(chain.foreign_gateway().funds.held, held);
    }
}

#[test]
fn existing_gateway_states_what_it_holds() {
    let mut chain = Chain::with_currencies();
    let attested = chain.attested_by(GATEWAY);
    let naming = Reserve::NameCurrency {
        held: sgd(2 * attested),
    };

    chain.send_ok(ALICE, withdraw(1000, "open"));
    chain.fails(GATEWAY, naming.body(), "out_of_bounds");
    chain.advance_time(3 * DAY);
    let too_little = Reserve::NameCurrency {
        held: sgd(attested),
    };
    chain.fails(GATEWAY, too_little.body(), "backing_gap");
    chain.send_ok(GATEWAY, naming.body());

    assert_eq!(chain.foreign_gateway().value, attested * 14 / 10);
}

#[test]
fn reserves_move_when_both_gateways_sign() {
    let mut chain = Chain::with_sgd_gateway();
    let transfer = |to, units| {
        Reserve::Transfer {
            to: account(to),
            units,
            reference: format!("{units}"),
        }
        .body()
    };
    let result = |code| crate::result_code(code).name;
    let domestic = chain.attested_by(GATEWAY);

    chain.fails(
        GATEWAY,
        transfer(SGD_GATEWAY, 70_000),
        "transfer_not_signed",
    );
    let to_merchant = chain.run_with_signers(&[GATEWAY, TEA_SHOP], transfer(TEA_SHOP, 1));
    assert_eq!(result(to_merchant), "wrong_role");

    for _ in 0..2 {
        let code = chain.run_with_signers(&[GATEWAY, SGD_GATEWAY], transfer(SGD_GATEWAY, 70_000));
        assert_eq!(code, 0);
    }
    assert_eq!(chain.attested_by(GATEWAY), domestic - 70_000);
    assert_eq!(chain.foreign_gateway().funds.held, 1_100_000);

    // A gap stays with the gateway that has it.
    chain.report(&[("SGD", SGD_RATE * 9 / 10)]);
    let all = chain.run_with_signers(&[SGD_GATEWAY, GATEWAY], transfer(GATEWAY, 766_500));
    assert_eq!(result(all), "not_attested");

    chain.send_ok(COUNCIL, set_status(SGD_GATEWAY, Status::Revoked));
    let rest = Reserve::Move {
        from: account(SGD_GATEWAY),
        to: account(GATEWAY),
        units: 693_000,
    };
    chain.send_ok(COUNCIL, rest.body());
    let left = chain.foreign_gateway();
    assert_eq!((left.funds.held, left.gap), (0, 73_500));

    // The council can reassign that gap, even without a valid rate.
    chain.send_ok(COUNCIL, set_reporters(&[]));
    let gap = Reserve::Move {
        from: account(SGD_GATEWAY),
        to: account(GATEWAY),
        units: 73_500,
    };
    chain.send_ok(COUNCIL, gap.body());
    assert_eq!(chain.foreign_gateway().gap, 0);
}

fn restate(recorded: u64, held: u64) -> Body {
    Reserve::Restate {
        gateway: account(SGD_GATEWAY),
        recorded: sgd(recorded),
        held: sgd(held),
        reference: String::new(),
    }
    .body()
}

#[test]
fn funds_are_restated_into_a_gap() {
    let mut chain = Chain::with_sgd_gateway().upgraded_to(6);
    chain.report(&[("SGD", SGD_RATE * 9 / 10)]);
    chain.send_ok(SGD_GATEWAY, top_up_sgd(1_000_000));
    chain.fails(GATEWAY, restate(2_000_000, 1_010_000), "not_own_funds");

    // A deposit that comes while the council decides still counts.
    chain.send_ok(SGD_GATEWAY, attest_sgd(BOB, 10_000, "b"));
    chain.send_ok(COUNCIL, restate(2_000_000, 1_010_000));
    assert_eq!(chain.foreign_gateway().funds.held, 1_020_000);
    chain.fails(SGD_GATEWAY, attest_sgd(BOB, 10_000, "c"), "backing_gap");

    // Money that an open withdrawal needs is missing too.
    chain.withdraw_sgd(100_000);
    chain.send_ok(SGD_GATEWAY, restate(1_020_000, 0));
    assert!(chain.foreign_gateway().gap > chain.attested_by(SGD_GATEWAY) - 1000);
}

#[test]
fn funds_are_valued_at_the_reports_beyond_the_daily_bound() {
    let mut chain = Chain::with_sgd_gateway();
    chain.report(&[("SGD", SGD_RATE / 2)]);
    assert_eq!(chain.foreign_gateway().value, 350_000);

    let query = json!({ "unreachable_at": { "at_ms": chain.last_block_time_ms() } });
    let unreachable: Vec<crate::reserve::Gateway> = chain.query_module("reserve", query);
    assert_eq!(unreachable[0].account, account(SGD_GATEWAY));
}

#[test]
fn foreign_withdrawal_pays_the_named_amount_once() {
    let mut chain = Chain::with_sgd_gateway().upgraded_to(6);
    let withdraw = |units, limit| {
        let withdrawal = Reserve::WithdrawForeign {
            gateway: account(SGD_GATEWAY),
            money: sgd(units),
            limit,
            reference: "w".into(),
        };
        withdrawal.body()
    };

    chain.fails(ALICE, withdraw(100_050, 80_000), "out_of_bounds");
    chain.fails(ALICE, withdraw(100_000, 70_349), "slippage");
    chain.send_ok(ALICE, withdraw(100_000, 70_350));

    chain.report(&[("SGD", SGD_RATE * 11 / 10)]);
    chain.send_ok(ALICE, withdraw(100_000, 80_000));
    chain.fails(ALICE, withdraw(200_000, 160_000), "reference_used");
    assert_eq!(chain.foreign_gateway().funds.reserved, 100_000);
}

#[test]
fn foreign_attestation_is_corrected_in_its_currency() {
    let mut chain = Chain::with_sgd_gateway().upgraded_to(6);
    let correct = |units| {
        let correction = Reserve::CorrectForeign {
            gateway: account(SGD_GATEWAY),
            reference: "first".into(),
            money: sgd(units),
        };
        correction.body()
    };

    chain.fails(SGD_GATEWAY, correct(1_000_100), "out_of_bounds");
    for _ in 0..2 {
        chain.send_ok(SGD_GATEWAY, correct(12_300));
        assert_eq!(chain.foreign_gateway().funds.held, 12_300);
        assert_eq!(chain.attested_by(SGD_GATEWAY), 8566);
    }
}

#[test]
fn gateways_sign_the_money_of_a_transfer() {
    let mut chain = Chain::with_sgd_gateway().upgraded_to(6);
    let transfer = |chain: &mut Chain, units, sent: Option<u64>| {
        let transfer = Reserve::TransferFunds {
            to: account(GATEWAY),
            units,
            sent: sent.map(sgd),
            received: None,
            reference: String::new(),
        };
        match chain.run_with_signers(&[SGD_GATEWAY, GATEWAY], transfer.body()) {
            0 => "ok",
            code => crate::result_code(code).name,
        }
    };

    assert_eq!(transfer(&mut chain, 70_000, None), "wrong_currency");
    assert_eq!(
        transfer(&mut chain, 70_000, Some(10_100)),
        "unequal_transfer"
    );
    assert_eq!(transfer(&mut chain, 70_000, Some(101_000)), "ok");
    assert_eq!(chain.foreign_gateway().funds.held, 899_000);

    let retirement = Currencies::Retire {
        currency: "SGD".into(),
    };
    chain.send_ok(COUNCIL, retirement.body());
    chain.fails(ALICE, sgd_withdrawal(10_000), "retired_currency");
    assert_eq!(transfer(&mut chain, 626_500, Some(899_000)), "ok");
    chain.send_ok(SGD_GATEWAY, Membership::Leave.body());
}
