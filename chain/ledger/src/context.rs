//! The interface through which a module executes a transaction: it can read and write tables, move funds and
//! emit events.

use bincode::{Decode, Encode};
use wmall_rbft::{ChainId, Epoch, Nonce, PublicKey, Sequence, Time, ValidatorSet};

use crate::account::{Account, BadKeys, Holding};
use crate::asset::Asset;
use crate::block::Event;
use crate::due;
use crate::ids::{AccountId, AssetId, TransactionId};
use crate::keys;
use crate::money::{self, MoneyError};
use crate::parameters::{BadParameters, Parameters};
use crate::seats::{NextSeats, Seats, SeatsError, is_address};
use crate::state::Overlay;
use crate::transaction::Body;

/// The execution context of one transaction. All its changes are rolled back if the module returns an error.
pub struct Context<'a, 'b> {
    pub(crate) state: &'a mut Overlay<'b>,
    pub(crate) events: Vec<Event>,
    pub(crate) module: u16,
    /// Why the transaction was rejected. Simulations report it; it is not part of any receipt or hash.
    pub(crate) reason: Option<String>,
    /// Id of the chain.
    pub chain: ChainId,
    /// Height of the current block.
    pub sequence: Sequence,
    /// Time of the current block.
    pub time: Time,
    /// The account that sent the transaction.
    pub sender: AccountId,
    /// Id of the transaction.
    pub id: TransactionId,
}

impl Context<'_, '_> {
    /// Records why the transaction is rejected with `code`, for [`crate::simulate`], and returns `code`.
    pub fn reject<C>(&mut self, code: C, reason: impl ToString) -> C {
        self.reason = Some(reason.to_string());
        code
    }

    /// Records the error of a failed step as the reason. See [`Self::reject`].
    fn explained<E: ToString>(&mut self, step: Result<(), E>) -> Result<(), E> {
        step.inspect_err(|error| self.reason = Some(error.to_string()))
    }

    /// Reads an entry of a module's table, or returns `None` if there is none.
    pub fn read<T: Decode<()>>(&self, module: u16, table: &str, entry: &[u8]) -> Option<T> {
        self.state.read(&keys::entry(module, table, entry))
    }

    /// Writes an entry of a module's table. A module should pass its own number as `module`.
    pub fn write<T: Encode>(&mut self, module: u16, table: &str, entry: &[u8], value: &T) {
        self.state.write(keys::entry(module, table, entry), value);
    }

    /// Emits an event under `topic`.
    pub fn emit(&mut self, topic: String, data: Vec<u8>) {
        self.events.push(Event { module: self.module, topic, data });
    }

    /// Schedules an action for the first block whose time is `at` or later. It runs through
    /// [`crate::Runtime::run_due`].
    pub fn schedule(&mut self, at: Time, payload: Vec<u8>) {
        let body = Body { module: self.module, payload };
        due::push(self.state, at, (&self.chain, self.sender, self.id), body);
    }

    /// Returns an account's holding of an asset, with a zero balance if it never held any.
    pub fn holding(&self, account: &AccountId, asset: AssetId) -> Holding {
        money::holding(self.state, account, asset)
    }

    /// Returns the asset with this id, if it exists.
    pub fn asset(&self, id: AssetId) -> Option<Asset> {
        self.state.read(&keys::asset(id))
    }

    /// Transfers units between accounts. A transfer to the same account is allowed, and leaves its balance
    /// unchanged.
    ///
    /// # Errors
    ///
    /// - [`MoneyError::UnknownAsset`] if the asset does not exist.
    /// - [`MoneyError::TooLittle`] if the balance of `from` is below `units`.
    /// - [`MoneyError::Overflow`] if the balance of `to` would exceed `u64::MAX`.
    pub fn transfer(
        &mut self,
        (from, to): (&AccountId, &AccountId),
        asset: AssetId,
        units: u64,
    ) -> Result<(), MoneyError> {
        if self.asset(asset).is_none() {
            return self.explained(Err(MoneyError::UnknownAsset(asset)));
        }
        let taken = money::take(self.state, (from, to), (asset, units), Some(&self.id));
        self.explained(taken)?;
        money::give(self.state, (to, from), (asset, units), Some(&self.id))
    }

    /// Creates an asset with a supply of zero. Returns `None` if no asset ids are left.
    pub fn create_asset(&mut self, name: String, decimals: u8, issuer: AccountId) -> Option<AssetId> {
        let next: u32 = self.state.read(&keys::asset_count()).unwrap_or(0);
        self.state.write(keys::asset_count(), &next.checked_add(1)?);
        self.state.write(keys::asset(AssetId(next)), &Asset { name, decimals, issuer, supply: 0 });
        Some(AssetId(next))
    }

    /// Issues new units of an asset to an account. The caller must check that the sender is the issuer.
    ///
    /// # Errors
    ///
    /// - [`MoneyError::UnknownAsset`] if the asset does not exist.
    /// - [`MoneyError::Overflow`] if the supply would exceed `u64::MAX`.
    pub fn issue(&mut self, to: &AccountId, asset: AssetId, units: u64) -> Result<(), MoneyError> {
        money::change_supply(self.state, asset, |supply| supply.checked_add(units))?;
        money::give(self.state, (to, to), (asset, units), Some(&self.id))
    }

    /// Destroys units from an account's balance, and lowers the supply.
    ///
    /// # Errors
    ///
    /// - [`MoneyError::TooLittle`] if the balance is below `units`. The balance of an unknown asset is 0.
    /// - [`MoneyError::UnknownAsset`] if `units` is 0 and the asset does not exist.
    pub fn burn(&mut self, from: &AccountId, asset: AssetId, units: u64) -> Result<(), MoneyError> {
        let taken = money::take(self.state, (from, from), (asset, units), Some(&self.id));
        self.explained(taken)?;
        money::change_supply(self.state, asset, |supply| supply.checked_sub(units))
    }

    /// Returns the current validators and any pending change.
    pub fn seats(&self) -> Seats {
        Seats::of(self.state)
    }

    /// Returns the validator set of the current epoch or one of the seven before it, and otherwise `None`.
    pub fn validators_of(&self, epoch: Epoch) -> Option<ValidatorSet> {
        self.seats().set(self.state, epoch)
    }

    /// Requests a new epoch with these validators.
    ///
    /// # Errors
    ///
    /// - [`SeatsError::Due`] if another change is pending.
    /// - [`SeatsError::Set`] if the keys are not a valid validator set.
    pub fn change_seats(&mut self, keys: Vec<PublicKey>) -> Result<(), SeatsError> {
        let mut seats = self.seats();
        self.explained(seats.ask(NextSeats { asked: self.sequence, keys, rejoined: Vec::new() }))?;
        self.state.write(keys::seats(), &seats);
        Ok(())
    }

    /// Requests a new epoch with the same validators, in which a validator that lost its vote log may vote
    /// again.
    ///
    /// # Errors
    ///
    /// - [`SeatsError::Due`] if another change is pending.
    /// - [`SeatsError::TooSoon`] if the last rejoin was less than ten minutes ago.
    pub fn rejoin(&mut self, key: PublicKey, nonce: Nonce) -> Result<(), SeatsError> {
        let mut seats = self.seats();
        let keys = seats.keys.clone();
        seats.ask(NextSeats { asked: self.sequence, keys, rejoined: vec![(key, nonce)] })?;
        seats.rejoin(self.time)?;
        self.state.write(keys::seats(), &seats);
        Ok(())
    }

    /// Sets the parameters that take effect with the next epoch.
    ///
    /// # Errors
    ///
    /// Returns [`BadParameters`] if `next` is invalid, changes `checkpoint_interval`, or charges fees in an
    /// asset that does not exist.
    pub fn change_parameters(&mut self, next: &Parameters) -> Result<(), BadParameters> {
        self.explained(Parameters::of(self.state).check_next(next, self.state))?;
        self.state.write(keys::next_parameters(), next);
        Ok(())
    }

    /// Sets a validator's network address. Returns false if it is empty, too long or not visible ASCII.
    pub fn set_address(&mut self, key: &PublicKey, address: &String) -> bool {
        let fine = is_address(address);
        if fine {
            self.state.write(keys::address(key), address);
        }
        fine
    }

    /// Replaces the sender's keys and signature threshold.
    ///
    /// # Errors
    ///
    /// Returns [`BadKeys`] if they are invalid (see [`Account::set_keys`]).
    pub fn set_keys(&mut self, keys: Vec<PublicKey>, threshold: u8) -> Result<(), BadKeys> {
        // The sender's account exists, because it has just used a nonce.
        let key = keys::account(&self.sender);
        let mut account: Account = self.state.read(&key).ok_or(BadKeys)?;
        account.set_keys(keys, threshold)?;
        self.state.write(key, &account);
        Ok(())
    }
}
