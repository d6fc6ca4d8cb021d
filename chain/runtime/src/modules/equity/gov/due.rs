//! The module's scheduled actions.

use crate::modules::prelude::*;

#[derive(Encode, Decode)]
pub(crate) enum Due {
    Unlock(AccountId),
    OpenRollCall(u64),
    CloseRollCall,
    /// Repeats a step of the rotation that had to wait, if these are still the validators.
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
}
