//! The powers of a module while it carries out a transaction: read and change its own tables, move money, and
//! tell what happened.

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

/// A transaction while it is executed. Its changes are dropped if the module refuses it.
pub struct Context<'a, 'b> {
    pub(crate) state: &'a mut Overlay<'b>,
    pub(crate) events: Vec<Event>,
    pub(crate) module: u16,
    /// Why the transaction is rejected. Simulations report it; it is no part of any receipt or hash.
    pub(crate) reason: Option<String>,
    /// The chain.
    pub chain: ChainId,
    /// The block's place.
    pub sequence: Sequence,
    /// The block's time.
    pub time: Time,
    /// The account that acts.
    pub sender: AccountId,
    /// The transaction.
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

    /// An entry of a table of this module.
    pub fn read<T: Decode<()>>(&self, module: u16, table: &str, entry: &[u8]) -> Option<T> {
        self.state.read(&keys::entry(module, table, entry))
    }

    /// Changes an entry of a table of this module.
    pub fn write<T: Encode>(&mut self, module: u16, table: &str, entry: &[u8], value: &T) {
        self.state.write(keys::entry(module, table, entry), value);
    }

    /// Tells followers of a topic what happened.
    pub fn emit(&mut self, topic: String, data: Vec<u8>) {
        self.events.push(Event { module: self.module, topic, data });
    }

    /// Has the module carry out an act at the first block of this time or later: [`crate::Runtime::run_due`].
    pub fn schedule(&mut self, at: Time, payload: Vec<u8>) {
        let body = Body { module: self.module, payload };
        due::push(self.state, at, (&self.chain, self.sender, self.id), body);
    }

    /// An account's balance of an asset.
    pub fn holding(&self, account: &AccountId, asset: AssetId) -> Holding {
        money::holding(self.state, account, asset)
    }

    /// An asset, if there is one of that number.
    pub fn asset(&self, id: AssetId) -> Option<Asset> {
        self.state.read(&keys::asset(id))
    }

    /// Moves units from one account to another. A move to the same account is no error, and moves nothing.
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

    /// Makes an asset, without any units yet.
    pub fn create_asset(&mut self, name: String, decimals: u8, issuer: AccountId) -> Option<AssetId> {
        let next: u32 = self.state.read(&keys::asset_count()).unwrap_or(0);
        self.state.write(keys::asset_count(), &next.checked_add(1)?);
        self.state.write(keys::asset(AssetId(next)), &Asset { name, decimals, issuer, supply: 0 });
        Some(AssetId(next))
    }

    /// Makes units of an asset for an account.
    pub fn issue(&mut self, to: &AccountId, asset: AssetId, units: u64) -> Result<(), MoneyError> {
        money::change_supply(self.state, asset, |supply| supply.checked_add(units))?;
        money::give(self.state, (to, to), (asset, units), Some(&self.id))
    }

    /// Destroys units that an account has.
    pub fn burn(&mut self, from: &AccountId, asset: AssetId, units: u64) -> Result<(), MoneyError> {
        let taken = money::take(self.state, (from, from), (asset, units), Some(&self.id));
        self.explained(taken)?;
        money::change_supply(self.state, asset, |supply| supply.checked_sub(units))
    }

    /// The validators, and those that are to come.
    pub fn seats(&self) -> Seats {
        Seats::of(self.state)
    }

    /// The validators of an epoch, if it is the present one or one of the seven before it.
    pub fn validators_of(&self, epoch: Epoch) -> Option<ValidatorSet> {
        self.seats().set(self.state, epoch)
    }

    /// Asks for an epoch with these validators.
    pub fn change_seats(&mut self, keys: Vec<PublicKey>) -> Result<(), SeatsError> {
        let mut seats = self.seats();
        self.explained(seats.ask(NextSeats { asked: self.sequence, keys, rejoined: Vec::new() }))?;
        self.state.write(keys::seats(), &seats);
        Ok(())
    }

    /// Asks for an epoch in which a validator begins anew that has lost the memory of its votes.
    pub fn rejoin(&mut self, key: PublicKey, nonce: Nonce) -> Result<(), SeatsError> {
        let mut seats = self.seats();
        let keys = seats.keys.clone();
        seats.ask(NextSeats { asked: self.sequence, keys, rejoined: vec![(key, nonce)] })?;
        seats.rejoin(self.time)?;
        self.state.write(keys::seats(), &seats);
        Ok(())
    }

    /// Sets the parameters of the next epoch.
    pub fn change_parameters(&mut self, next: &Parameters) -> Result<(), BadParameters> {
        self.explained(Parameters::of(self.state).check_next(next, self.state))?;
        self.state.write(keys::next_parameters(), next);
        Ok(())
    }

    /// Says where a validator is reached. False if the text can't be an address.
    pub fn set_address(&mut self, key: &PublicKey, address: &String) -> bool {
        let fine = is_address(address);
        if fine {
            self.state.write(keys::address(key), address);
        }
        fine
    }

    /// Gives the sender other keys.
    pub fn set_keys(&mut self, keys: Vec<PublicKey>, threshold: u8) -> Result<(), BadKeys> {
        // The sender has used a nonce, so it is there.
        let key = keys::account(&self.sender);
        let mut account: Account = self.state.read(&key).ok_or(BadKeys)?;
        account.set_keys(keys, threshold)?;
        self.state.write(key, &account);
        Ok(())
    }
}
