//! The calls with which a module reads and changes balances and assets.

use super::{Authority, Context, WORK_PER_LEDGER_OPERATION, WORK_PER_READ};
use crate::account::Holding;
use crate::asset::{
    ASSET_TERMS, Asset, AssetTerms, FROZEN, RECLAIMING_MODULE_BY_ASSET, SYMBOLS, is_symbol,
};
use crate::events::LedgerEvent;
use crate::fault::Fault;
use crate::freeze;
use crate::ids::{AccountId, AssetId};
use crate::module_account::{AcceptedPayments, accepted_payments};
use crate::money::{self, MoneyError};
use crate::rules::Rule;
use crate::{accrual, keys};

/// The number of the `reserve` module. It may take back units that it has issued, in order to
/// correct a mistaken attestation.
const RESERVE_MODULE_ID: u16 = 10;
/// The number of the `mall` module. It may pay a refund from a merchant's account.
const MALL_MODULE_ID: u16 = 17;

impl Context<'_, '_> {
    /// Returns an account's holding of an asset, with a zero balance if it never held any.
    pub fn holding(&self, account: &AccountId, asset: AssetId) -> Holding {
        self.charge(WORK_PER_READ);
        money::load_holding(self.state, account, asset)
    }

    /// Returns the asset with this id, if it exists.
    pub fn asset(&self, id: AssetId) -> Option<Asset> {
        self.read_key(&keys::asset(id))
    }

    /// Transfers units between accounts. A transfer to the same account is allowed, and leaves its balance
    /// unchanged.
    ///
    /// # Errors
    ///
    /// - [`MoneyError::UnknownAsset`] if the asset does not exist.
    /// - [`MoneyError::TooLittle`] if the balance of `from` is below `units`.
    /// - [`MoneyError::Overflow`] if the balance of `to` would exceed `u64::MAX`.
    /// - [`MoneyError::Denied`] if the module does not [act for](Self::acts_for) `from`, `from` is frozen, or `to` is
    ///   reserved.
    pub fn transfer(
        &mut self,
        (from, to): (&AccountId, &AccountId),
        asset: AssetId,
        units: u64,
    ) -> Result<(), MoneyError> {
        self.charge_and_authorize(|this| this.acts_for(from))?;
        self.check_not_frozen(from, asset)?;
        // When a module pays from its own account, it has already checked the recipient while
        // arranging the payment.
        if !self.pots.contains(from) {
            self.check_recipient(to)?;
        }

        self.move_units(*from, *to, asset, units)
    }

    /// Creates an asset with a supply of zero. Returns `None` if no asset ids are left.
    pub fn create_asset(
        &mut self,
        name: String,
        decimals: u8,
        issuer: AccountId,
    ) -> Option<AssetId> {
        self.charge(WORK_PER_LEDGER_OPERATION).then_some(())?;

        let next: u32 = self.state.read(&keys::asset_count_key()).unwrap_or(0);
        self.state
            .write(keys::asset_count_key(), &next.checked_add(1)?);
        self.state.write(
            keys::asset(AssetId(next)),
            &Asset {
                name,
                decimals,
                issuer,
                supply: 0,
            },
        );
        Some(AssetId(next))
    }

    /// Issues new units of an asset to an account.
    ///
    /// # Errors
    ///
    /// - [`MoneyError::UnknownAsset`] if the asset does not exist.
    /// - [`MoneyError::Overflow`] if the supply would exceed `u64::MAX`.
    /// - [`MoneyError::Denied`] if the module does not act for the issuer, the cap would be exceeded, or `to` is
    ///   reserved.
    pub fn issue(&mut self, to: &AccountId, asset: AssetId, units: u64) -> Result<(), MoneyError> {
        let supply = self.require_issuer(asset)?.supply.saturating_add(units);
        self.check_recipient(to)?;
        if self
            .state
            .get(&ASSET_TERMS, &asset)
            .and_then(|terms| terms.cap)
            .is_some_and(|cap| supply > cap)
        {
            return Err(Fault::AboveCap.into());
        }

        accrual::accrue_before_balance_change(
            self.state,
            self.protocol,
            self.time,
            None,
            Some(to),
            asset,
            units,
        );
        money::change_supply(self.state, asset, |supply| supply.checked_add(units))?;
        money::credit(self.state, to, to, asset, units, Some(&self.id))?;

        self.emit_ledger_event(&LedgerEvent::Issue {
            asset,
            to: *to,
            units,
        });
        Ok(())
    }

    /// Destroys units from an account's balance, and lowers the supply.
    ///
    /// # Errors
    ///
    /// - [`MoneyError::TooLittle`] if the balance is below `units`. The balance of an unknown asset is 0.
    /// - [`MoneyError::UnknownAsset`] if `units` is 0 and the asset does not exist.
    /// - [`MoneyError::Denied`] if the module does not act for `from`, or `from` is frozen.
    pub fn burn(&mut self, from: &AccountId, asset: AssetId, units: u64) -> Result<(), MoneyError> {
        self.charge_and_authorize(|this| this.acts_for(from))?;
        self.check_not_frozen(from, asset)?;
        self.burn_units(from, asset, units)
    }

    /// Lets the module [reclaim](Self::reclaim) the units of a new asset that one of its own accounts issues.
    ///
    /// # Errors
    ///
    /// [`Fault::Forbidden`] if the issuer is another account, or the asset has a supply.
    pub fn allow_reclaim(&mut self, asset: AssetId) -> Result<(), MoneyError> {
        let known = self.require_issuer(asset)?;
        self.charge_and_authorize(|this| known.supply == 0 && this.pots.contains(&known.issuer))?;
        self.state
            .put(&RECLAIMING_MODULE_BY_ASSET, &asset, &self.module);
        Ok(())
    }

    /// Like [`Self::burn`], without the holder's signature.
    ///
    /// # Errors
    ///
    /// [`Fault::Forbidden`] unless this module has called [`Self::allow_reclaim`] for the asset, or is `reserve`
    /// and issues it.
    pub fn reclaim(
        &mut self,
        from: &AccountId,
        asset: AssetId,
        units: u64,
    ) -> Result<(), MoneyError> {
        if self.is_rule_active(Rule::AttestationCorrections) && self.module == RESERVE_MODULE_ID {
            self.require_issuer(asset)?;
        } else {
            self.charge_and_authorize(|this| {
                this.state.get(&RECLAIMING_MODULE_BY_ASSET, &asset) == Some(this.module)
            })?;
        }
        self.burn_units(from, asset, units)
    }

    /// Burns units. The caller has checked that it may debit `from`.
    fn burn_units(
        &mut self,
        from: &AccountId,
        asset: AssetId,
        units: u64,
    ) -> Result<(), MoneyError> {
        accrual::accrue_before_balance_change(
            self.state,
            self.protocol,
            self.time,
            Some(from),
            None,
            asset,
            units,
        );

        let taken = money::debit(self.state, from, from, asset, units, Some(&self.id));
        self.record_failure_reason(taken)?;
        money::change_supply(self.state, asset, |supply| supply.checked_sub(units))?;

        self.emit_ledger_event(&LedgerEvent::Burn {
            asset,
            from: *from,
            units,
        });
        Ok(())
    }

    /// Sets an asset's symbol, its supply cap and whether it is freezable. Except at genesis, an
    /// asset can be capped or made freezable only while its supply is zero.
    ///
    /// # Errors
    ///
    /// [`Fault::BadSymbol`] or [`Fault::SymbolTaken`]; [`Fault::AboveCap`] if the supply exceeds the cap;
    /// [`Fault::Forbidden`] if the module does not act for the issuer, or the asset already has terms.
    pub fn set_terms(&mut self, asset: AssetId, terms: &AssetTerms) -> Result<(), MoneyError> {
        let known = self.require_issuer(asset)?;
        let is_new = known.supply == 0 || matches!(self.authority, Authority::Genesis);
        let binds_holders = terms.cap.is_some() || terms.freezable;
        self.charge_and_authorize(|this| {
            this.state.get(&ASSET_TERMS, &asset).is_none() && (is_new || !binds_holders)
        })?;

        if !is_symbol(&terms.symbol) {
            return Err(Fault::BadSymbol.into());
        }
        if self.state.get(&SYMBOLS, &terms.symbol).is_some() {
            return Err(Fault::SymbolTaken.into());
        }
        if terms.cap.is_some_and(|cap| known.supply > cap) {
            return Err(Fault::AboveCap.into());
        }

        self.state.put(&SYMBOLS, &terms.symbol, &asset);
        self.state.put(&ASSET_TERMS, &asset, terms);
        Ok(())
    }

    /// Makes another account the issuer of an asset.
    ///
    /// # Errors
    ///
    /// [`Fault::Forbidden`] if the module does not act for the current issuer.
    pub fn set_issuer(&mut self, asset: AssetId, issuer: AccountId) -> Result<(), MoneyError> {
        let known = self.require_issuer(asset)?;
        self.check_account(&issuer)?;
        self.state
            .write(keys::asset(asset), &Asset { issuer, ..known });
        Ok(())
    }

    /// Freezes or unfreezes an account. A frozen account can receive the asset and pay fees, but not spend it.
    ///
    /// # Errors
    ///
    /// [`Fault::Forbidden`] if the module does not act for the issuer, or the asset is not freezable.
    pub fn set_frozen(
        &mut self,
        asset: AssetId,
        account: &AccountId,
        frozen: bool,
    ) -> Result<(), MoneyError> {
        self.require_issuer(asset)?;
        self.charge_and_authorize(|this| this.is_freezable(asset))?;

        let key = FROZEN.key(&(asset, account.prefix()));
        if frozen {
            self.state.write(key, &())
        } else {
            self.state.remove(key)
        }
        Ok(())
    }

    /// Returns an asset, if the module acts for its issuer.
    pub(super) fn require_issuer(&mut self, asset: AssetId) -> Result<Asset, MoneyError> {
        let known: Asset = self
            .state
            .read(&keys::asset(asset))
            .ok_or(MoneyError::UnknownAsset(asset))?;
        self.charge_and_authorize(|this| this.acts_for(&known.issuer))?;
        Ok(known)
    }

    fn is_freezable(&self, asset: AssetId) -> bool {
        self.is_rule_active(Rule::AssetTerms)
            && self
                .state
                .get(&ASSET_TERMS, &asset)
                .is_some_and(|terms| terms.freezable)
    }

    /// Like [`Self::transfer`], but returns funds that the module's account `pot` has been keeping
    /// for `owner`.
    ///
    /// A frozen merchant's points normally cannot move. This call moves them anyway, because their
    /// owner does not change. Internal and unstable.
    #[doc(hidden)]
    pub fn return_to_owner(
        &mut self,
        pot: &AccountId,
        owner: &AccountId,
        asset: AssetId,
        units: u64,
    ) -> Result<(), MoneyError> {
        if !self.is_rule_active(Rule::Freezes) || !freeze::is_debit_blocked(self.state, pot, asset)
        {
            return self.transfer((pot, owner), asset, units);
        }

        self.charge_and_authorize(|this| this.pots.contains(pot))?;
        self.move_units(*pot, *owner, asset, units)
    }

    /// Like [`Self::transfer`], without the signature of `merchant`. The caller has checked that the
    /// merchant's staff returns a payment of `customer`. Internal and unstable.
    #[doc(hidden)]
    pub fn refund_from_merchant(
        &mut self,
        merchant: &AccountId,
        customer: &AccountId,
        asset: AssetId,
        units: u64,
    ) -> Result<(), MoneyError> {
        self.charge_and_authorize(|this| {
            this.is_rule_active(Rule::StaffRefunds) && this.module == MALL_MODULE_ID
        })?;
        self.check_not_frozen(merchant, asset)?;
        self.check_recipient(customer)?;

        self.move_units(*merchant, *customer, asset, units)
    }

    /// Fails if a freeze of any kind keeps an asset from leaving an account.
    /// Internal and unstable.
    #[doc(hidden)]
    pub fn check_not_frozen(&self, account: &AccountId, asset: AssetId) -> Result<(), Fault> {
        if self.is_rule_active(Rule::Suspensions)
            && freeze::is_debit_blocked(self.state, account, asset)
        {
            return Err(Fault::Suspended);
        }

        let is_frozen = self.is_freezable(asset)
            && self
                .state
                .get(&FROZEN, &(asset, account.prefix()))
                .is_some();
        if is_frozen {
            Err(Fault::Frozen)
        } else {
            Ok(())
        }
    }

    /// Checks that an id can be an account. A module that will pay the account later should check this first.
    ///
    /// # Errors
    ///
    /// [`Fault::ReservedAccount`] if the id lies in the key range of a table, or [`Fault::ModuleAccount`] if
    /// a payment could never leave the account.
    pub fn check_account(&self, id: &AccountId) -> Result<(), Fault> {
        self.check_not_reserved(id)?;

        let is_closed = self.is_rule_active(Rule::ModuleAccounts)
            && accepted_payments(self.state, id) == Some(AcceptedPayments::Booked);
        if is_closed {
            Err(Fault::ModuleAccount)
        } else {
            Ok(())
        }
    }

    /// Checks that `id` may receive a payment. Like [`Self::check_account`], but also accepts the
    /// module accounts that the running module has obtained from `pot` or `payable_module_account`.
    pub(super) fn check_recipient(&self, id: &AccountId) -> Result<(), Fault> {
        if self.pots.contains(id) || self.payees.contains(id) {
            Ok(())
        } else {
            self.check_account(id)
        }
    }

    /// Fails if the account's state keys would fall into the range that is reserved for module
    /// tables. Internal and unstable.
    #[doc(hidden)]
    pub fn check_not_reserved(&self, id: &AccountId) -> Result<(), Fault> {
        if self.is_rule_active(Rule::ReservedAccounts) && keys::is_reserved(id) {
            Err(Fault::ReservedAccount)
        } else {
            Ok(())
        }
    }

    /// Moves units. The caller has checked that it may debit `from`.
    pub(super) fn move_units(
        &mut self,
        from: AccountId,
        to: AccountId,
        asset: AssetId,
        units: u64,
    ) -> Result<(), MoneyError> {
        self.check_not_reserved(&to)?;
        if self.state.read::<Asset>(&keys::asset(asset)).is_none() {
            return self.record_failure_reason(Err(MoneyError::UnknownAsset(asset)));
        }

        if self.is_rule_active(Rule::IdleModuleAccounts) && self.pots.contains(&to) {
            accrual::exclude_from_income(self.state, self.time, &to, asset);
        }
        accrual::accrue_before_balance_change(
            self.state,
            self.protocol,
            self.time,
            Some(&from),
            Some(&to),
            asset,
            units,
        );

        let taken = money::debit(self.state, &from, &to, asset, units, Some(&self.id));
        self.record_failure_reason(taken)?;
        money::credit(self.state, &to, &from, asset, units, Some(&self.id))?;

        self.emit_ledger_event(&LedgerEvent::Transfer {
            asset,
            from,
            to,
            units,
        });
        Ok(())
    }
}
