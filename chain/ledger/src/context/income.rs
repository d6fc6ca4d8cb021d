//! The calls with which a module pays income to the holders of an asset. They need protocol 3.

use wmall_rbft::Time;

use super::Context;
use crate::accrual::{SHARES, STREAM, Stream};
use crate::fault::Fault;
use crate::ids::{AccountId, AssetId};
use crate::money::MoneyError;
use crate::rules::Rule;

impl Context<'_, '_> {
    /// Opens the chain's only stream of income, for the holders of a new asset. The accounts in `idle` earn nothing.
    ///
    /// # Errors
    ///
    /// [`Fault::Forbidden`] if there is a stream, the asset has a supply, or the module does not act for its issuer.
    pub fn open_stream(&mut self, asset: AssetId, idle: &[AccountId]) -> Result<(), MoneyError> {
        let supply = self.require_issuer(asset)?.supply;
        self.charge_and_authorize(|this| {
            this.is_rule_active(Rule::Dividends)
                && supply == 0
                && this.state.get(&STREAM, &()).is_none()
        })?;

        let module = self.module;
        let idle = idle.iter().map(AccountId::prefix).collect();
        let stream = Stream {
            module,
            asset,
            idle,
            earning: 0,
            index: 0,
            pending: 0,
            from_ms: 0,
            until_ms: 0,
        };
        self.state.put(&STREAM, &(), &stream);
        Ok(())
    }

    /// Loads the income stream, and releases the income that is due by this block's time. Fails if
    /// there is no stream, or if `is_allowed` says that the running module may not change it.
    fn load_income_stream_for_update(
        &mut self,
        is_allowed: impl FnOnce(&Self, &Stream) -> bool,
    ) -> Result<Stream, Fault> {
        let stream = self.state.get(&STREAM, &());
        self.charge_and_authorize(|this| {
            stream
                .as_ref()
                .is_some_and(|stream| is_allowed(this, stream))
        })?;
        let mut stream = stream.ok_or(Fault::Forbidden)?;
        stream.release_income_until(self.time);
        Ok(stream)
    }

    /// Adds income, and releases all pending income evenly from now until `until`.
    ///
    /// # Errors
    ///
    /// [`Fault::Forbidden`] unless the module has opened the stream.
    pub fn fund_stream(&mut self, units: u64, until: Time) -> Result<(), Fault> {
        let mut stream =
            self.load_income_stream_for_update(|this, stream| stream.module == this.module)?;
        stream.pending = stream.pending.saturating_add(units);
        stream.until_ms = until.0;
        self.state.put(&STREAM, &(), &stream);
        Ok(())
    }

    /// Returns the income that an account has accrued, and resets it. The module must pay it.
    ///
    /// # Errors
    ///
    /// As [`Self::fund_stream`], and if the account is idle.
    pub fn take_accrued(&mut self, account: &AccountId) -> Result<u64, Fault> {
        let stream = self.load_income_stream_for_update(|this, stream| {
            stream.module == this.module && !stream.is_excluded_from_income(this.state, account)
        })?;

        let mut share = stream.current_share_of(self.state, account);
        let units = share.take_whole_units();
        self.state.put(&SHARES, &account.prefix(), &share);
        self.state.put(&STREAM, &(), &stream);
        Ok(units)
    }

    /// Records that `owner` has deposited `units` in the module's account `pot`, replacing the
    /// previous amount. `pot` is idle, which means that it earns no income itself; `owner` earns
    /// the income on the deposit.
    ///
    /// # Errors
    ///
    /// [`Fault::Forbidden`] unless `pot` is idle and belongs to the module, and `owner` is not idle.
    pub fn set_deposited(
        &mut self,
        pot: &AccountId,
        owner: &AccountId,
        units: u64,
    ) -> Result<(), Fault> {
        let mut stream = self.load_income_stream_for_update(|this, stream| {
            this.pots.contains(pot)
                && stream.is_excluded_from_income(this.state, pot)
                && !stream.is_excluded_from_income(this.state, owner)
        })?;

        let mut share = stream.current_share_of(self.state, owner);
        stream.earning = stream
            .earning
            .saturating_sub(share.deposited)
            .saturating_add(units);
        share.deposited = units;

        self.state.put(&SHARES, &owner.prefix(), &share);
        self.state.put(&STREAM, &(), &stream);
        Ok(())
    }

    /// Excludes a module's account from earning income on its balance.
    ///
    /// From protocol 4 on, an account is also excluded automatically when its module pays the
    /// income-earning asset into it. The module can use [`Self::set_deposited`] to let the
    /// depositors earn that income instead.
    ///
    /// # Errors
    ///
    /// As [`Self::fund_stream`].
    pub fn set_idle(&mut self, account: &AccountId) -> Result<(), Fault> {
        let asset = self
            .load_income_stream_for_update(|this, stream| stream.module == this.module)?
            .asset;
        crate::accrual::exclude_from_income(self.state, self.time, account, asset);
        Ok(())
    }
}
