//! Sets every parameter to both ends of its range by a proposal, and checks that the seats can set it back.

use wmall_ledger::{ModuleParameter, Runtime};

use crate::tests::fixtures::association::*;

/// Executes the harmful action `harm` through a proposal. Then asserts that elections continue, and
/// that the validators can still pass a proposal that executes `repair`.
fn assert_harmful_measure_is_reversible(mut chain: Chain, harm: Body, repair: Body) {
    assert_eq!(
        chain.run_validator_proposal(vec![harm], &GENESIS_VALIDATORS[1..]),
        Stage::Executed
    );

    let election = chain.association().election.unwrap().number;
    for ms in [DAY, 9 * DAY, 800 * DAY] {
        chain.answer_roll_call(&GENESIS_VALIDATORS);
        chain.advance_time(ms);
    }

    assert!(chain.association().election.unwrap().number > election);
    assert_eq!(
        (
            chain.run_validator_proposal(vec![repair], &GENESIS_VALIDATORS[..3]),
            chain.current_validators()
        ),
        (Stage::Executed, GENESIS_VALIDATORS.into())
    );
    chain.check_supply_and_count_burnt_wmall();
}

#[test]
fn no_value_halts_the_chain_or_locks_governance() {
    let mut base = Chain::after_council_handover();
    assert_eq!(
        base.run_validator_proposal(
            vec![base.upgrade_decision(4, &GENESIS_VALIDATORS).body()],
            &GENESIS_VALIDATORS
        ),
        Stage::Executed
    );

    base.advance_time(180 * DAY);
    base.send_ok(
        TEA_SHOP,
        Gov::Stand(base.signed_candidate_node(TEA_SHOP, 20)).body(),
    );
    base.send_ok(
        TEA_SHOP,
        Gov::Elect {
            candidates: vec![account(TEA_SHOP)],
        }
        .body(),
    );
    base.send_ok(BOB, transfer_asset_action(income_account(), POINT, 1000));

    // Upgrade only after the transfer, because later protocols reject plain transfers to the income
    // account.
    for protocol in 5..=wmall_ledger::NEWEST_PROTOCOL {
        assert_eq!(
            base.run_validator_proposal(
                vec![base.upgrade_decision(protocol, &GENESIS_VALIDATORS).body()],
                &GENESIS_VALIDATORS
            ),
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
        [min, max].into_iter().for_each(|value| {
            assert_harmful_measure_is_reversible(
                base.copy(),
                set_parameter_action(name, value),
                set_parameter_action(name, default),
            )
        });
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
        assert_harmful_measure_is_reversible(base.copy(), extreme, every(|one| one.default));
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
    assert_harmful_measure_is_reversible(
        base,
        Decision::Parameters(harm).body(),
        Decision::Parameters(repair).body(),
    );
}
