//! Typed, read-only access to the state as of one block, for RPC clients, wallets and the node itself.

use std::ops::RangeInclusive;

use bincode::{Decode, Encode};
use wmall_rbft::{Epoch, PublicKey, SetChange, Time};

use crate::account::{Account, Holding};
use crate::accrual::STREAM;
use crate::asset::Asset;
use crate::due;
use crate::execute::enter_epoch;
use crate::history::Frontier;
use crate::ids::{AccountId, AssetId};
use crate::keys::{self, Key};
use crate::parameters::Parameters;
use crate::protocol::{self, ModuleParameter, NEXT_MODULE_PARAMETERS, NEXT_PROTOCOL_VERSION_TABLE};
use crate::seats::Seats;
use crate::state::{Overlay, State, StateError, WithWrites, Writes};
use crate::table::{Position, Table, TableKey};

/// A view of the state with the validators and parameters of a given epoch in effect.
///
/// The stored state switches only with an epoch's first block, which an idle chain does not produce.
/// Transaction admission and fee estimates use this type to apply the same rules as the next block.
pub struct InEpoch<'a> {
    below: &'a dyn State,
    changes: Writes,
}

impl<'a> InEpoch<'a> {
    /// Enters `epoch` on top of `below`. Changes nothing if `below` is already in that epoch.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the state cannot be read or holds a corrupt value.
    pub fn new(below: &'a dyn State, epoch: Epoch) -> Result<Self, StateError> {
        let mut state = Overlay::new(below);
        enter_epoch(&mut state, epoch);
        state.commit();
        Ok(Self {
            below,
            changes: state.finish()?,
        })
    }
}

impl State for InEpoch<'_> {
    fn get(&self, key: &Key) -> Result<Option<Vec<u8>>, StateError> {
        WithWrites(self.below, &self.changes).get(key)
    }

    fn entries(
        &self,
        keys: RangeInclusive<Key>,
        max: usize,
    ) -> Result<Vec<(Key, Vec<u8>)>, StateError> {
        WithWrites(self.below, &self.changes).entries(keys, max)
    }
}

/// Typed queries over a [`State`].
#[derive(Clone, Copy)]
pub struct Reader<'a>(pub &'a dyn State);

impl Reader<'_> {
    fn with_overlay<T>(&self, read: impl FnOnce(&Overlay<'_>) -> T) -> Result<T, StateError> {
        let state = Overlay::new(self.0);
        let value = read(&state);
        state.finish().map(|_| value)
    }

    fn read<T: Decode<()>>(&self, key: &Key) -> Result<Option<T>, StateError> {
        self.with_overlay(|state| state.read(key))
    }

    /// Returns an entry of a table.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if an entry is unreadable or corrupt.
    pub fn get<K: TableKey, V: Encode + Decode<()>>(
        &self,
        table: &Table<K, V>,
        key: &K,
    ) -> Result<Option<V>, StateError> {
        self.read(&table.key(key))
    }

    /// Returns the first `max` entries of an ordered table within `range`.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if an entry is unreadable or corrupt.
    pub fn scan<V: Encode + Decode<()>>(
        &self,
        table: &Table<Position, V>,
        range: RangeInclusive<u128>,
        max: usize,
    ) -> Result<Vec<(Position, V)>, StateError> {
        self.with_overlay(|state| state.scan(table, range, max))
    }

    /// Returns the protocol version in force, and the next epoch's version if it differs.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if an entry is unreadable or corrupt.
    pub fn protocol(&self) -> Result<(u16, Option<u16>), StateError> {
        self.with_overlay(|state| {
            (
                protocol::current_protocol_version(state),
                state.get(&NEXT_PROTOCOL_VERSION_TABLE, &()),
            )
        })
    }

    /// Returns the value of a module parameter, and its value in the next epoch if the council has set one.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if an entry is unreadable or corrupt.
    pub fn module_parameter(
        &self,
        parameter: &ModuleParameter,
    ) -> Result<(u64, Option<u64>), StateError> {
        let next = self
            .get(&NEXT_MODULE_PARAMETERS, &())?
            .and_then(|next| next.get(parameter.name).copied());
        self.with_overlay(|state| (parameter.current_value(state), next))
    }

    /// Returns the number of assets. Their ids count up from 0.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if an entry is unreadable or corrupt.
    pub fn asset_count(&self) -> Result<u32, StateError> {
        Ok(self.read(&keys::asset_count_key())?.unwrap_or(0))
    }

    /// Returns an account, or `None` if it has never sent a transaction.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the entry is unreadable or corrupt.
    pub fn account(&self, id: &AccountId) -> Result<Option<Account>, StateError> {
        self.read(&keys::account(id))
    }

    /// Returns an account's holding of an asset, or `None` if it never held any.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the entry is unreadable or corrupt.
    pub fn holding(&self, id: &AccountId, asset: AssetId) -> Result<Option<Holding>, StateError> {
        self.read(&keys::holding(id, asset))
    }

    /// Returns an asset, or `None` if it does not exist.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the entry is unreadable or corrupt.
    pub fn asset(&self, id: AssetId) -> Result<Option<Asset>, StateError> {
        self.read(&keys::asset(id))
    }

    /// Returns the current chain parameters.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the entry is unreadable or corrupt.
    pub fn parameters(&self) -> Result<Parameters, StateError> {
        Ok(self.read(&keys::parameters_key())?.unwrap_or_default())
    }

    /// Returns the current validators and any pending change.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the entry is unreadable or corrupt.
    pub fn seats(&self) -> Result<Seats, StateError> {
        self.with_overlay(Seats::load)
    }

    /// Returns the validators and parameters that apply to the next block if it is in `epoch`. The stored
    /// state switches only with an epoch's first block, which an idle chain does not produce.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if an entry is unreadable or corrupt.
    pub fn in_epoch(&self, epoch: Epoch) -> Result<(Seats, Parameters), StateError> {
        let state = InEpoch::new(self.0, epoch)?;
        Ok((Reader(&state).seats()?, Reader(&state).parameters()?))
    }

    /// Returns the time of the next scheduled action. A block is needed then, even if there are no
    /// transactions.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the entry is unreadable or corrupt.
    pub fn wake_at(&self) -> Result<Option<Time>, StateError> {
        self.with_overlay(due::next_due_time)
    }

    /// Returns the pending validator set change, in the form that consensus takes.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the entry is unreadable or corrupt, or holds an invalid validator set.
    pub fn change(&self) -> Result<Option<SetChange>, StateError> {
        self.seats()?.pending_change()
    }

    /// Returns a validator's network address as `HOST:PORT`, if one is recorded.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the entry is unreadable or corrupt.
    pub fn address(&self, key: &PublicKey) -> Result<Option<String>, StateError> {
        self.read(&keys::validator_address_key(key))
    }

    /// Whether a module's table has this entry.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the state cannot be read.
    pub fn has_entry(&self, module: u16, table: &str, entry: &[u8]) -> Result<bool, StateError> {
        Ok(self
            .0
            .get(&keys::legacy_entry_key(module, table, entry))?
            .is_some())
    }

    /// Returns the history tree over the chain id and the hashes of all blocks except the latest.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the entry is unreadable or corrupt.
    pub fn history(&self) -> Result<Frontier, StateError> {
        Ok(self.read(&keys::block_history_key())?.unwrap_or_default())
    }

    /// Returns what is left of an account's allowance on a restricted chain.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the state cannot be read.
    pub fn allowance(&self, account: &AccountId) -> Result<u64, StateError> {
        self.with_overlay(|state| {
            crate::allowance::Allowance::load(state, account)
                .unwrap_or_default()
                .left
        })
    }
}

impl Reader<'_> {
    /// Returns the units of income that an account could claim at a time, if no balance changes until then.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if an entry is unreadable or corrupt.
    pub fn accrued(&self, account: &AccountId, at: Time) -> Result<u64, StateError> {
        self.with_overlay(|state| {
            let earning = state
                .get(&STREAM, &())
                .filter(|stream| !stream.is_excluded_from_income(state, account));
            earning.map_or(0, |mut stream| {
                stream.release_income_until(at);
                stream.current_share_of(state, account).take_whole_units()
            })
        })
    }

    /// Lists users' scheduled actions: up to `max` that a freeze has postponed, then up to `max`
    /// others.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if an entry is unreadable or corrupt.
    #[doc(hidden)]
    pub fn scheduled_user_actions(
        &self,
        max: usize,
    ) -> Result<Vec<due::ScheduledAction>, StateError> {
        self.with_overlay(|state| due::list_user_actions(state, max))
    }
}
