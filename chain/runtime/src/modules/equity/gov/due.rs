//! The module's scheduled actions.

use crate::modules::prelude::*;

#[derive(Encode, Decode)]
pub(crate) enum Due {
    Unlock(AccountId),
    OpenRollCall(u64),
    CloseRollCall,
    /// Retries a change of the validator set that had to wait for another change. Does nothing
    /// unless these keys are still the validators.
    Rotate(Vec<PublicKey>),
    OpenElection,
    CloseElection,
    Tally(u64),
    Enact(u64),
    /// Runs after `Enact`, and marks the proposal as failed if that action was rolled back.
    Review {
        proposal: u64,
        due_ms: u64,
    },
    /// Checks a page of the consumers' ballots, starting at this position.
    Recount {
        from: u128,
    },
}
