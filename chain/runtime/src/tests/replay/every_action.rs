//! Runs random sequences of all actions in the registry. The actions come from the recorded chains,
//! with some senders and numbers changed.

use proptest::prelude::Rng;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::recorded::recorded_transactions_by_action;
use crate::tests::fixtures::upgrades::*;

#[test]
fn any_sequence_of_actions_keeps_the_invariants() {
    let open = Chain::with_shops().upgraded_to(wmall_ledger::NEWEST_PROTOCOL);
    let starts = [
        open.copy().with_module_parameter("ledger.restricted", 1),
        open,
    ];

    #[expect(
        clippy::disallowed_methods,
        reason = "the variable only sets the number of runs"
    )]
    let runs =
        std::env::var("WMALL_LEDGERS").map_or(12, |count| count.parse::<usize>().unwrap() / 100);

    let samples = recorded_transactions_by_action();
    for seed in 0..runs {
        run_random_actions(starts[seed % 2].copy(), &samples, seed);
    }
}

/// An audit must accept whatever the protocol of the time allowed.
#[test]
fn invariants_hold_under_earlier_protocols() {
    let samples = recorded_transactions_by_action();
    for protocol in 3..wmall_ledger::NEWEST_PROTOCOL {
        let start = Chain::with_shops().upgraded_to(protocol);
        for seed in 0..2 {
            run_random_actions(start.copy(), &samples, seed);
        }
    }
}

fn run_random_actions(mut chain: Chain, samples: &[Vec<Transaction>], seed: usize) {
    let mut random = TestRng::from_seed(
        RngAlgorithm::ChaCha,
        blake3::hash(&seed.to_le_bytes()).as_bytes(),
    );
    let mut below = |count: usize| random.next_u32() as usize % count;
    let mut succeeded = 0;

    for _ in 0..600 {
        let kind = &samples[below(samples.len())];
        let Unsigned {
            sender, mut body, ..
        } = kind[below(kind.len())].unsigned.clone();
        // The first field is usually an asset, an amount or the number of an order.
        if let Some(byte) = body.payload.get_mut(4).filter(|_| below(3) == 0) {
            *byte = below(5) as u8;
        }
        let who = if below(4) == 0 {
            1 + below(10) as u8
        } else {
            (0..44)
                .find(|who| account(*who) == sender)
                .unwrap_or(COUNCIL)
        };

        chain.now += [0, 0, 0, MINUTE, HOUR, 3 * DAY][below(6)];
        let sent = chain.signed_by(who, body.clone());
        let done = chain.execute_block_unchecked(&Modules, vec![sent]);
        succeeded +=
            usize::from(matches!(&done.outcomes[0], Outcome::Done(receipt) if receipt.code == 0));

        let mut audited = chain.state.clone();
        audited.retain(|key, _| crate::is_audited(key));
        assert_eq!(
            crate::check_invariants(&audited),
            Ok(()),
            "seed {seed}: {}",
            crate::describe(&body)
        );

        let failed = Reader(&chain.state)
            .get(&wmall_ledger::FAILED_ACTIONS, &())
            .unwrap()
            .unwrap_or_default();
        let is_newest = chain.protocol_version() == wmall_ledger::NEWEST_PROTOCOL;
        assert!(
            !is_newest || failed.iter().all(|action| action.body.module == 16),
            "seed {seed}: only proposals may fail: {failed:?}"
        );
    }

    assert!(succeeded > 20, "seed {seed}: {succeeded}");
}
