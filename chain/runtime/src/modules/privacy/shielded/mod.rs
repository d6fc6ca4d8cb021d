//! The shielded module: notes whose amounts are hidden in Pedersen commitments. Their owners are public.
//!
//! One action spends notes and creates notes, and may move a public amount into or out of the asset's pool. The
//! commitments must balance, and a range proof shows that no new amount is negative. The pool's total is public, so even
//! a broken proof cannot take out more than was put in.

mod action;
mod error;
mod execute;
mod positions;
mod query;
mod state;

use self::action::idempotency_body;
pub use self::action::{Act, Move, payee, reference_content};
use self::error::Error;
use self::execute::{apply_shielded_transfer, enable_hidden_amounts};
use self::query::Query;
use self::state::POOL_ACCOUNT;
pub use self::state::{
    HiddenNote, MAX_INPUTS, NOTES, Output, POOLS, Pool, SEALED_BYTES, note_position,
};
use crate::modules::prelude::*;
use crate::payments::run_once_per_reference;

pub(crate) struct Shielded;

impl Module for Shielded {
    const NUMBER: u16 = SHIELDED_MODULE;
    const NAME: &'static str = "shielded";
    const SINCE: u16 = 3;
    const HAS_DECISIONS: bool = true;
    const HAS_PROOFS: bool = true;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] = &[&POOLS];

    type Act = Act;
    type Due = NoScheduledAction;
    type Event = ();
    type Query = Query;
    type Positions = Self;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        match act {
            Act::Enable { asset, auditor } => enable_hidden_amounts(context, asset, auditor),
            Act::Move(action) => {
                let payee = payee(
                    &context.sender,
                    action.outputs.first().map(|output| output.owner),
                );
                let content =
                    idempotency_body(action.asset, payee, (action.shield, action.unshield));
                run_once_per_reference(context, &action.reference, &content, |context| {
                    apply_shielded_transfer(context, &action)
                })
            }
        }
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        for Pool { asset, total, .. } in read_all_values(state, &POOLS)? {
            if balance(state, &pot(SHIELDED_MODULE, POOL_ACCOUNT), asset)? < total.into() {
                return Ok(Some(format!("the pool of asset {asset} is not covered")));
            }
        }
        Ok(None)
    }

    fn readers(key: &Key, state: Reader<'_>) -> Result<Vec<Audience>, StateError> {
        let Some(at) = NOTES.position_of(key) else {
            return Ok(Vec::new());
        };
        Ok(vec![
            state.get(&NOTES, &at)?.map_or(Audience::Everyone, |note| {
                Audience::Account(note.output.owner)
            }),
        ])
    }
}
