//! Tests that the ledger confines and meters a module that misbehaves.

use wmall_ledger::{
    BLOCK_WORK, Context, Fault, HoldTerms, Position, Runtime, TRANSACTION_WORK, Table, held,
};

use super::assets_and_payments::protocol_2_genesis;
use crate::tests::*;

const ROGUE_MODULE_TABLE: Table<Position, u8> = Table::new(99, "own");

type Action = fn(&mut Context<'_, '_>);

/// Runs one function as every module's action, and ignores its errors.
struct MisbehavingRuntime(Action);

impl Runtime for MisbehavingRuntime {
    fn run(&self, _: &Transaction, context: &mut Context<'_, '_>) -> Result<(), u16> {
        self.0(context);
        Ok(())
    }

    fn run_due(&self, _: &Body, context: &mut Context<'_, '_>) -> Result<(), u16> {
        self.0(context);
        Ok(())
    }

    fn is_duty(&self, unsigned: &Unsigned) -> bool {
        Modules.is_duty(unsigned)
    }
}

/// Returns the result codes of a block with one transaction of `module`, which accounts 1 and 2 sign.
fn run_for_result_codes(chain: &mut Chain, module: u16, action: Action) -> Vec<u16> {
    let transaction = chain.sign_with_next_nonce(
        account(1),
        0,
        &[1, 2],
        Body {
            module,
            payload: vec![],
        },
    );

    let code = |outcome| {
        if let Outcome::Done(receipt) = outcome {
            receipt.code
        } else {
            u16::MAX
        }
    };
    chain
        .execute_block_with_runtime(&MisbehavingRuntime(action), vec![transaction])
        .outcomes
        .into_iter()
        .map(code)
        .collect()
}

fn try_to_take_one_point(context: &mut Context<'_, '_>, from: AccountId) {
    let _ = context.transfer((&from, &account(4)), POINTS_ASSET_ID, 1);
}

#[test]
fn module_cannot_write_foreign_tables_or_debit_non_signers() {
    let mut chain = Chain::from_genesis(&protocol_2_genesis(FeeRule::FREE));
    let forbidden: [Action; 11] = [
        |context| try_to_take_one_point(context, account(3)),
        |context| try_to_take_one_point(context, held()),
        |context| try_to_take_one_point(context, pot(1, "scheduled")),
        |context| {
            context.sender = account(3);
            try_to_take_one_point(context, account(3));
        },
        |context| _ = context.burn(&account(3), POINTS_ASSET_ID, 1),
        |context| _ = context.issue(&account(1), POINTS_ASSET_ID, 1),
        |context| _ = context.spend_fees(&account(1), POINTS_ASSET_ID, 0),
        |context| _ = context.change_seats(sorted_keys(0..4)),
        |context| _ = context.set_keys(sorted_keys(5..6), 1),
        |context| context.write(0, "asset-count", &[], &9u32),
        |context| context.delete(&wmall_ledger::PERMITS, &account(1)),
    ];
    for (number, action) in forbidden.into_iter().enumerate() {
        assert_eq!(
            run_for_result_codes(&mut chain, 99, action),
            [Fault::Forbidden as u16],
            "action {number}"
        );
    }

    let allowed: Action = |context| {
        let pot = context.pot("own");
        context
            .transfer((&account(2), &pot), POINTS_ASSET_ID, 1)
            .unwrap();
        try_to_take_one_point(context, pot);

        let terms = HoldTerms {
            payer: account(1),
            payee: account(4),
            asset: POINTS_ASSET_ID,
            units: 7,
            until_ms: START_TIME_MS + 900,
        };
        assert_eq!(context.place_hold(terms), Ok(1));

        [3, 1, 2]
            .iter()
            .for_each(|at| context.put(&ROGUE_MODULE_TABLE, &Position(*at), &0));
        context.delete(&ROGUE_MODULE_TABLE, &Position(2));
        assert_eq!(
            context.scan(&ROGUE_MODULE_TABLE, 0..=9, 5),
            [(Position(1), 0), (Position(3), 0)]
        );

        let cancelled = context.schedule_cancellable(context.time, vec![]);
        assert!(context.cancel(cancelled) && !context.cancel(cancelled));
    };
    assert_eq!(run_for_result_codes(&mut chain, 99, allowed), [0]);

    assert_eq!(
        run_for_result_codes(&mut chain, 98, |context| assert_eq!(
            context.capture(1, 7),
            Err(Fault::UnknownHold.into())
        )),
        [0]
    );

    assert_eq!(
        run_for_result_codes(&mut chain, 99, |context| context
            .schedule(context.time, vec![])),
        [0]
    );

    // A scheduled action has no signers, and leaves a receipt.
    assert_eq!(
        run_for_result_codes(&mut chain, 99, |context| try_to_take_one_point(
            context,
            account(1)
        )),
        [0, Fault::Forbidden as u16]
    );
    assert_eq!(chain.balance(&account(4)), 1002);
}

#[test]
fn work_is_limited_per_transaction_and_per_block() {
    let mut chain = Chain::from_genesis(&protocol_2_genesis(FeeRule::FREE));
    let endless: Action = |context| {
        context.put(&ROGUE_MODULE_TABLE, &Position(0), &0);
        while context.get(&ROGUE_MODULE_TABLE, &Position(0)).is_some() {}
    };
    let next = |ahead| {
        chain.sign_with_next_nonce(
            account(1),
            ahead,
            &[1],
            Body {
                module: 99,
                payload: vec![],
            },
        )
    };

    let fitting = (BLOCK_WORK / TRANSACTION_WORK) as usize;
    let mut transactions: Vec<_> = (0..=fitting as u64).map(next).collect();
    transactions
        .push(chain.signed_council_decision(&crate::council::Act::ModuleParameters(vec![])));
    let outcomes = chain
        .execute_block_with_runtime(&MisbehavingRuntime(endless), transactions)
        .outcomes;

    let is_cut_off = |outcome: &Outcome| matches!(outcome, Outcome::Done(r) if r.code == Fault::OutOfWork as u16);
    assert!(outcomes[..fitting].iter().all(is_cut_off));
    assert!(matches!(
        outcomes[fitting..],
        [Outcome::Skipped(_, Skipped::BlockFull), Outcome::Done(_)]
    ));
    assert!(
        !chain
            .state
            .contains_key(&ROGUE_MODULE_TABLE.key(&Position(0)))
    );

    // The transaction itself costs 256 units of work.
    assert_eq!(
        run_for_result_codes(&mut chain, 99, |context| _ =
            context.charge(TRANSACTION_WORK - 256)),
        [0]
    );
    let too_much: Action = |context| _ = context.charge(TRANSACTION_WORK - 255);
    assert_eq!(
        run_for_result_codes(&mut chain, 99, too_much),
        [Fault::OutOfWork as u16]
    );
}
