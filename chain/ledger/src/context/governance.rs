//! The calls that change keys, validators, parameters and the protocol. From protocol 2 on, only the system
//! modules may make those changes.

use std::ops::RangeInclusive;

use wmall_rbft::{Epoch, Nonce, PublicKey, ValidatorSet};

use super::{Authority, Context, WORK_PER_READ};
use crate::account::KEY_RETIREMENT_TIMES;
use crate::account::{Account, BadKeys};
use crate::fault::Fault;
use crate::freeze::{FREEZES, Freeze};
use crate::ids::{AccountId, AssetId};
use crate::keys;
use crate::money::{MoneyError, fee_pot, pot};
use crate::parameters::{BadParameters, Parameters};
use crate::protocol::{
    self, ModuleParameter, NEXT_MODULE_PARAMETERS, NEXT_PROTOCOL_VERSION_TABLE, PERMITS,
};
use crate::rules::Rule;
use crate::seats::{NextSeats, Seats, SeatsError, is_address};

/// The ids of the system modules `keys`, `council` and `duties`, which may change account keys,
/// validators and chain parameters.
pub(super) const SYSTEM_MODULE_IDS: RangeInclusive<u16> = 3..=5;
/// The module `members`, which grants permits to members and their staff.
pub(super) const MEMBERS_MODULE_ID: u16 = 8;
/// The module `equity`, which creates the foundation's account.
const EQUITY_MODULE_ID: u16 = 13;
/// The module `gov`, which turns elections into validator changes.
pub(crate) const GOVERNANCE_MODULE_ID: u16 = 16;
/// The module `recovery`, which replaces lost keys.
pub(super) const RECOVERY_MODULE_ID: u16 = 22;

impl Context<'_, '_> {
    /// Charges `WORK_PER_LEDGER_OPERATION`, and checks that the caller is a system module or `gov`.
    /// For any other module, the transaction fails and is rolled back, even if this error is
    /// ignored.
    fn require_governance(&mut self) -> Result<(), Fault> {
        self.charge_and_authorize(|this| {
            SYSTEM_MODULE_IDS.contains(&this.module) || this.module == GOVERNANCE_MODULE_ID
        })
    }

    /// Requests a new epoch with the same validators, in which the next protocol version is in force. The caller
    /// has checked that all validators support it.
    ///
    /// # Errors
    ///
    /// [`SeatsError::Due`] if a change of the validators is pending.
    pub fn upgrade(&mut self) -> Result<(), SeatsError> {
        self.change_seats(self.seats().keys)?;
        self.state.put(
            &NEXT_PROTOCOL_VERSION_TABLE,
            &(),
            &self.protocol.saturating_add(1),
        );
        Ok(())
    }

    /// Sets module parameters, with effect from the next epoch.
    ///
    /// # Errors
    ///
    /// Returns the reason if a parameter is unknown or out of range.
    pub fn change_module_parameters(&mut self, changes: Vec<(String, u64)>) -> Result<(), String> {
        self.require_governance()
            .map_err(|fault| fault.to_string())?;

        // From protocol 4, `changes` may also name individual chain parameters. Apply them on top
        // of any pending change, so that a second decision in an epoch does not undo the first.
        if self.is_rule_active(Rule::NamedChainParameters) {
            let pending = self
                .state
                .read(&keys::next_parameters_key())
                .unwrap_or_else(|| Parameters::load(self.state));
            if let Some(next) = pending.with_all(&changes) {
                return self.change_parameters(&next).map_err(|why| why.to_string());
            }
        }

        for (name, value) in &changes {
            ModuleParameter::check(self.parameters, self.protocol, name, *value)?;
        }
        protocol::merge_parameter_values(self.state, &NEXT_MODULE_PARAMETERS, changes);
        Ok(())
    }

    /// Grants or withdraws an account's permission to grow the state of a restricted chain for free.
    ///
    /// # Errors
    ///
    /// [`Fault::Forbidden`] unless this is a system module or `members`.
    pub fn set_permit(&mut self, account: &AccountId, permitted: bool) -> Result<(), Fault> {
        self.charge_and_authorize(|this| {
            SYSTEM_MODULE_IDS.contains(&this.module) || this.module == MEMBERS_MODULE_ID
        })?;
        if permitted {
            self.state.put(&PERMITS, account, &())
        } else {
            self.state.remove(PERMITS.key(account))
        }
        Ok(())
    }

    /// Pays collected fees to an account.
    ///
    /// # Errors
    ///
    /// As [`Self::transfer`].
    pub fn spend_fees(
        &mut self,
        to: &AccountId,
        asset: AssetId,
        units: u64,
    ) -> Result<(), MoneyError> {
        self.require_governance()?;
        self.check_account(to)?;
        self.move_units(fee_pot(), *to, asset, units)
    }

    /// Returns the current validators and any pending change.
    pub fn seats(&self) -> Seats {
        self.charge(WORK_PER_READ);
        Seats::load(self.state)
    }

    /// Returns the validator set of the current epoch or one of the seven before it, and otherwise `None`.
    pub fn validators_of(&self, epoch: Epoch) -> Option<ValidatorSet> {
        self.seats().validator_set(self.state, epoch)
    }

    /// Requests a new epoch with these validators.
    ///
    /// # Errors
    ///
    /// - [`SeatsError::Due`] if another change is pending.
    /// - [`SeatsError::Set`] if the keys are not a valid validator set.
    pub fn change_seats(&mut self, keys: Vec<PublicKey>) -> Result<(), SeatsError> {
        let _ = self.require_governance();

        let mut seats = self.seats();
        self.record_failure_reason(seats.request_change(NextSeats {
            asked: self.sequence,
            keys,
            rejoined: Vec::new(),
        }))?;
        self.state.write(keys::validator_set_key(), &seats);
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
        let _ = self.require_governance();

        let mut seats = self.seats();
        let keys = seats.keys.clone();
        seats.request_change(NextSeats {
            asked: self.sequence,
            keys,
            rejoined: vec![(key, nonce)],
        })?;
        seats.record_rejoin(self.time)?;

        self.state.write(keys::validator_set_key(), &seats);
        Ok(())
    }

    /// Sets the parameters that take effect with the next epoch.
    ///
    /// # Errors
    ///
    /// Returns [`BadParameters`] if `next` is invalid, changes `checkpoint_interval`, or charges fees in an
    /// asset that does not exist.
    pub fn change_parameters(&mut self, next: &Parameters) -> Result<(), BadParameters> {
        let _ = self.require_governance();
        self.record_failure_reason(Parameters::load(self.state).check_change_to(next, self.state))?;
        self.state.write(keys::next_parameters_key(), next);
        Ok(())
    }

    /// Sets a validator's network address. Returns false if it is empty, too long or not visible ASCII.
    pub fn set_address(&mut self, key: &PublicKey, address: &String) -> bool {
        let is_accepted = self.require_governance().is_ok() && is_address(address);
        if is_accepted {
            self.state.write(keys::validator_address_key(key), address);
        }
        is_accepted
    }

    /// Sets the keys that sign for the module's own account with this name. Its nonces do not change.
    ///
    /// # Errors
    ///
    /// Returns [`BadKeys`] if the keys are invalid, or the module is not `equity`.
    pub fn set_keys_of_pot(
        &mut self,
        name: &str,
        keys: Vec<PublicKey>,
        threshold: u8,
    ) -> Result<(), BadKeys> {
        self.charge_and_authorize(|this| this.module == EQUITY_MODULE_ID)
            .map_err(|_| BadKeys)?;

        let id = pot(self.module, name);
        let mut account = match self.state.read(&keys::account(&id)) {
            Some(known) => known,
            None => Account::with_id_and_keys(id, keys.clone(), threshold)?,
        };

        account.set_keys(keys, threshold)?;
        self.state.write(keys::account(&id), &account);
        Ok(())
    }

    /// Replaces the sender's keys and signature threshold.
    ///
    /// # Errors
    ///
    /// Returns [`BadKeys`] if they are invalid (see [`Account::set_keys`]).
    pub fn set_keys(&mut self, keys: Vec<PublicKey>, threshold: u8) -> Result<(), BadKeys> {
        let (Ok(()), Authority::Transaction(transaction)) =
            (self.require_governance(), self.authority)
        else {
            return Err(BadKeys);
        };

        // The sender's account exists, because it has just used a nonce.
        let key = keys::account(&transaction.unsigned.sender);
        let mut account: Account = self.state.read(&key).ok_or(BadKeys)?;
        self.retire_keys(&account, &keys);
        account.set_keys(keys, threshold)?;
        self.state.write(key, &account);
        Ok(())
    }

    /// Returns an account's keys, or `None` if it has never sent a transaction.
    pub fn account(&self, id: &AccountId) -> Option<Account> {
        self.read_key(&keys::account(id))
    }

    /// Makes `key` the only key of an account. A frozen account can then send again. Before
    /// protocol 5, replacing the key also lifts the freeze.
    ///
    /// # Errors
    ///
    /// Returns [`BadKeys`] unless the module is `recovery`.
    pub fn replace_key(&mut self, id: &AccountId, key: PublicKey) -> Result<(), BadKeys> {
        self.charge_and_authorize(|this| this.module == RECOVERY_MODULE_ID)
            .map_err(|_| BadKeys)?;

        let mut account = self
            .account(id)
            .map_or_else(|| Account::with_id_and_keys(*id, vec![key], 1), Ok)?;
        self.retire_keys(&account, &[key]);
        account.set_keys(vec![key], 1)?;
        self.state.write(keys::account(id), &account);

        if !self.is_rule_active(Rule::Freezes) {
            return self.set_suspended(id, false).map_err(|_| BadKeys);
        }

        if let Some(freeze) = self.state.get(&FREEZES, id) {
            self.state.put(
                &FREEZES,
                id,
                &Freeze {
                    has_new_key: true,
                    ..freeze
                },
            );
        }
        Ok(())
    }

    /// Records in `KEY_RETIREMENT_TIMES` when each key of `account` that is not in `kept` stopped being
    /// valid. That time is now, unless the account is frozen and has no new key yet: then it is the
    /// start of the freeze.
    fn retire_keys(&mut self, account: &Account, kept: &[PublicKey]) {
        if !self.is_rule_active(Rule::KeyHistory) {
            return;
        }

        let lockout = self
            .state
            .get(&FREEZES, account.id())
            .filter(|freeze| !freeze.has_new_key);
        let until_ms = lockout.map_or(self.time.0, |freeze| freeze.since_ms);
        for key in account.keys().0.iter().filter(|key| !kept.contains(key)) {
            self.state
                .put(&KEY_RETIREMENT_TIMES, &(*account.id(), *key), &until_ms);
        }
    }

    /// Raises an account's allowance to `units`, and returns the increase.
    ///
    /// # Errors
    ///
    /// [`Fault::Forbidden`] unless the module is `members`.
    pub fn grant_allowance(&mut self, account: &AccountId, units: u64) -> Result<u64, Fault> {
        self.charge_and_authorize(|this| this.module == MEMBERS_MODULE_ID)?;
        Ok(crate::allowance::raise_allowance_to(
            self.state, account, units,
        ))
    }
}
