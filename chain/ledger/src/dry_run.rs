//! Runs a module's code for a query: with a context, but without signatures, fees or a lasting effect.

use wmall_rbft::{ChainId, Digest, Sequence, Time};

use crate::block::Receipt;
use crate::context::{Authority, Context, ModuleCall, TRANSACTION_WORK};
use crate::ids::{AccountId, TransactionId};
use crate::protocol::BlockRules;
use crate::runtime::Runtime;
use crate::state::{Overlay, State, StateError};
use crate::transaction::Body;

/// Runs `run` as part of `module`, for `sender` at `time`. Returns the receipt, and the cause of a failure if a step
/// gave one.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read or holds a corrupt value.
pub fn dry_run(
    runtime: &dyn Runtime,
    below: &dyn State,
    module: u16,
    sender: AccountId,
    time: Time,
    run: impl FnOnce(&mut Context<'_, '_>) -> Result<(), u16>,
) -> Result<(Receipt, Option<String>), StateError> {
    let mut state = Overlay::new(below);
    let id = TransactionId([0; 32]);
    let serve = |caller: u16, request: &Body, context: &mut Context<'_, '_>| {
        runtime.serve(caller, request, context)
    };
    let call = ModuleCall {
        module,
        protocol: BlockRules::load(&state)?.protocol,
        authority: Authority::Account(sender),
        parameters: runtime.parameters(),
        serve: Some(&serve),
        block: (ChainId(Digest([0; 32])), Sequence(0), time),
        origin: (sender, id),
        max_work: TRANSACTION_WORK,
    };

    let outcome = call.run(&mut state, run);
    state.discard();
    state.finish()?;

    let code = outcome.result.as_ref().err().copied().unwrap_or(0);
    Ok((
        Receipt {
            id,
            code,
            fee: 0,
            events: outcome.result.unwrap_or_default(),
        },
        outcome.reason,
    ))
}
