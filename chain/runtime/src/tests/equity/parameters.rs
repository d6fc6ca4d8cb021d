//! Sets every parameter to both ends of its range by a proposal, and checks that the seats can set it back.

use wmall_ledger::{ModuleParameter, Runtime};

use crate::tests::fixtures::association::*;

/// Executes the harmful action `harm` through a proposal. Then asserts that elections continue, and
/// that the validators can still pass a proposal that executes `repair`.
fn assert_recovers(mut chain: Chain, harm: Body, repair: Body) {
    assert_eq!(chain.resolve(vec![harm], &SEATS[1..]), Stage::Executed);

    let election = chain.association().election.unwrap().number;
    for ms in [DAY, 9 * DAY, 800 * DAY] {
        chain.answer_roll_call(&SEATS);
        chain.pass(ms);
    }

    assert!(chain.association().election.unwrap().number > election);
    assert_eq!(
        (chain.resolve(vec![repair], &SEATS[..3]), chain.seats()),
        (Stage::Executed, SEATS.into())
    );
    chain.burnt();
}

#[test]
fn no_value_halts_the_chain_or_locks_governance() {
    let mut base = Chain::handed_over();
    assert_eq!(
        base.resolve(vec![base.upgrade(4, &SEATS).body()], &SEATS),
        Stage::Executed
    );

    base.pass(180 * DAY);
    base.ok(TEA, Gov::Stand(base.node(TEA, 20)).body());
    base.ok(
        TEA,
        Gov::Elect {
            candidates: vec![account(TEA)],
        }
        .body(),
    );
    base.ok(BOB, give(income_account(), POINT, 1000));

    // Upgrade only after the transfer, because later protocols reject plain transfers to the income
    // account.
    for protocol in 5..=wmall_ledger::NEWEST_PROTOCOL {
        assert_eq!(
            base.resolve(vec![base.upgrade(protocol, &SEATS).body()], &SEATS),
            Stage::Executed
        );
    }

    let all = Modules.parameters();

    for ModuleParameter {
        name,
        default,
        range: (min, max),
        ..
    } in all.iter().copied()
    {
        println!("{name}");
        [min, max]
            .into_iter()
            .for_each(|value| assert_recovers(base.copy(), set(name, value), set(name, default)));
    }

    let every = |value: fn(&ModuleParameter) -> u64| {
        Decision::ModuleParameters(
            all.iter()
                .map(|one| (one.name.into(), value(one)))
                .collect(),
        )
        .body()
    };
    for extreme in [every(|one| one.range.0), every(|one| one.range.1)] {
        assert_recovers(base.copy(), extreme, every(|one| one.default));
    }

    let fees = FeeRule {
        asset: WMALL,
        base: u64::MAX,
        per_byte: u64::MAX,
        per_leaf: u64::MAX,
    };
    let [harm, repair] = [
        Parameters {
            fees,
            max_batches: 1,
            ..Parameters::default()
        },
        Parameters::default(),
    ];
    assert_recovers(
        base,
        Decision::Parameters(harm).body(),
        Decision::Parameters(repair).body(),
    );
}
