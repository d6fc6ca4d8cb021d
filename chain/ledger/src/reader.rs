//! Reading the state for people, wallets and the node itself: one value at a time, as of one block.

use bincode::Decode;
use wmall_rbft::{Epoch, PublicKey, SetChange, Time};

use crate::account::{Account, Holding};
use crate::asset::Asset;
use crate::due;
use crate::execute::enter_epoch;
use crate::history::Frontier;
use crate::ids::{AccountId, AssetId};
use crate::keys::{self, Key};
use crate::parameters::Parameters;
use crate::seats::Seats;
use crate::state::{Overlay, State, StateError, Writes};

/// A state with the validators and parameters of an epoch in force.
///
/// The stored state changes only with an epoch's first block, which an idle chain does not produce. Admission
/// and estimates use this type to apply the rules that the next block will apply.
pub struct InEpoch<'a> {
    below: &'a dyn State,
    changes: Writes,
}

impl<'a> InEpoch<'a> {
    /// Enters `epoch` on top of `below`. Changes nothing if `below` is already in that epoch.
    pub fn new(below: &'a dyn State, epoch: Epoch) -> Result<Self, StateError> {
        let mut state = Overlay::new(below);
        enter_epoch(&mut state, epoch);
        state.keep();
        Ok(Self { below, changes: state.finish()? })
    }
}

impl State for InEpoch<'_> {
    fn get(&self, key: &Key) -> Result<Option<Vec<u8>>, StateError> {
        self.changes.get(key).map_or_else(|| self.below.get(key), |value| Ok(value.clone()))
    }
}

/// A state to be read.
#[derive(Clone, Copy)]
pub struct Reader<'a>(pub &'a dyn State);

impl Reader<'_> {
    fn read<T: Decode<()>>(&self, key: &Key) -> Result<Option<T>, StateError> {
        let state = Overlay::new(self.0);
        let value = state.read(key);
        state.finish().map(|_| value)
    }

    /// An account; none if it was never used.
    pub fn account(&self, id: &AccountId) -> Result<Option<Account>, StateError> {
        self.read(&keys::account(id))
    }

    /// An account's balance of an asset; none if it never had any.
    pub fn holding(&self, id: &AccountId, asset: AssetId) -> Result<Option<Holding>, StateError> {
        self.read(&keys::holding(id, asset))
    }

    /// An asset.
    pub fn asset(&self, id: AssetId) -> Result<Option<Asset>, StateError> {
        self.read(&keys::asset(id))
    }

    /// The parameters that are in force.
    pub fn parameters(&self) -> Result<Parameters, StateError> {
        Ok(self.read(&keys::parameters())?.unwrap_or_default())
    }

    /// The validators, and those that are to come.
    pub fn seats(&self) -> Result<Seats, StateError> {
        let state = Overlay::new(self.0);
        let seats = Seats::of(&state);
        state.finish().map(|_| seats)
    }

    /// The validators and the parameters as the next block finds them, if it is of this epoch. The state has
    /// those of an epoch only from its first block on, and an idle chain makes none.
    pub fn in_epoch(&self, epoch: Epoch) -> Result<(Seats, Parameters), StateError> {
        let state = InEpoch::new(self.0, epoch)?;
        Ok((Reader(&state).seats()?, Reader(&state).parameters()?))
    }

    /// When a block is needed next, though there may be no transactions.
    pub fn wake_at(&self) -> Result<Option<Time>, StateError> {
        let state = Overlay::new(self.0);
        let next = due::next(&state);
        state.finish().map(|_| next)
    }

    /// The change of validators that is due, as consensus wants to hear of it.
    pub fn change(&self) -> Result<Option<SetChange>, StateError> {
        self.seats()?.change()
    }

    /// Where a validator is reached, as `HOST:PORT`.
    pub fn address(&self, key: &PublicKey) -> Result<Option<String>, StateError> {
        self.read(&keys::address(key))
    }

    /// Whether a table of a module has this entry.
    pub fn has_entry(&self, module: u16, table: &str, entry: &[u8]) -> Result<bool, StateError> {
        Ok(self.0.get(&keys::entry(module, table, entry))?.is_some())
    }

    /// The tree over the chain's id and the hashes of all blocks but the last.
    pub fn history(&self) -> Result<Frontier, StateError> {
        Ok(self.read(&keys::history())?.unwrap_or_default())
    }
}
