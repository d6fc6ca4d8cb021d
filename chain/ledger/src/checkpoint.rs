//! The checkpoint body that validators sign. It is enough to resume the chain from, and to verify proofs of
//! any earlier block.

use bincode::{Decode, Encode};
use wmall_rbft::{Digest, Epoch, PublicKey, Sequence, Time};

use crate::block::Header;
use crate::codec::encode;
use crate::history::Frontier;
use crate::keys;
use crate::parameters::Parameters;
use crate::seats::Seats;
use crate::state::{Overlay, State, StateError};

/// A summary of the chain and its state at a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Checkpoint {
    /// Height of the checkpoint's block.
    pub sequence: Sequence,
    /// Epoch of the checkpoint's block.
    pub epoch: Epoch,
    /// Time of the checkpoint's block.
    pub time: Time,
    /// Hash of the checkpoint's block.
    pub block: Digest,
    /// Merkle root over the chain id and the hashes of all blocks up to this one (see [`crate::Frontier`]).
    /// The block at height n is leaf n.
    pub history: Digest,
    /// State root after the block (see [`crate::state_root`]).
    pub state: Digest,
    /// Number of keys in the state.
    pub leaves: u64,
    /// Keys of the epoch's validators, in order of validator index.
    pub validators: Vec<PublicKey>,
    /// The last sequence of this epoch and the validators of the next, if a validator set change is pending.
    pub next: Option<(Sequence, Vec<PublicKey>)>,
    /// Chain parameters in effect in this epoch.
    pub parameters: Parameters,
}

impl Checkpoint {
    /// Builds the checkpoint after the block of `header`, from the state after that block and that state's
    /// root and key count.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the state cannot be read or holds a corrupt value.
    pub fn behind(
        header: &Header,
        state: &dyn State,
        (root, leaves): (Digest, u64),
    ) -> Result<Self, StateError> {
        let state = Overlay::new(state);
        let mut history: Frontier = state.read(&keys::block_history_key()).unwrap_or_default();
        history.push(&header.hash());

        let Seats {
            keys: validators,
            next,
            ..
        } = Seats::load(&state);
        let parameters = Parameters::load(&state);
        state.finish()?;

        Ok(Self {
            sequence: header.sequence,
            epoch: header.epoch,
            time: header.time,
            block: header.hash(),
            history: history.root(),
            state: root,
            leaves,
            validators,
            next: next.map(|next| (parameters.config().epoch_end(next.asked), next.keys)),
            parameters,
        })
    }

    /// Returns the digest that validators sign.
    pub fn digest(&self) -> Digest {
        Digest(blake3::derive_key(
            "wmall 2026 checkpoint v1",
            &encode(self),
        ))
    }
}
