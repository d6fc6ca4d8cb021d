//! The calls that freeze accounts, and that mark module accounts as having no key.

use super::Context;
use super::governance::{MEMBERS_MODULE_ID, RECOVERY_MODULE_ID, SYSTEM_MODULE_IDS};
use crate::accrual;
use crate::fault::Fault;
use crate::freeze::{self, ASSETS_OF_FROZEN_ISSUERS, FREEZES, Freeze, SUSPENDED};
use crate::ids::AccountId;
use crate::module_account::{AcceptedPayments, module_account_key};
use crate::money;

impl Context<'_, '_> {
    /// Suspends an account or lifts its suspension. A suspended account cannot send, sign for
    /// others or pay. Needs protocol 4.
    ///
    /// # Errors
    ///
    /// [`Fault::Forbidden`] unless the module is `members` or `recovery`.
    pub fn set_suspended(&mut self, account: &AccountId, is_suspended: bool) -> Result<(), Fault> {
        self.charge_and_authorize(|this| {
            [MEMBERS_MODULE_ID, RECOVERY_MODULE_ID].contains(&this.module)
        })?;

        // Never suspend the council's account, because nobody could lift that suspension.
        if self.is_suspended(account) != is_suspended && *account != crate::genesis::council() {
            let mut suspended = self.state.get(&SUSPENDED, &()).unwrap_or_default();
            suspended.retain(|other| other != account);
            suspended.extend(is_suspended.then_some(*account));
            self.state.put(&SUSPENDED, &(), &suspended);
        }
        Ok(())
    }

    /// Freezes an account, or replaces the details of its freeze. Needs protocol 5.
    ///
    /// # Errors
    ///
    /// As [`Self::set_suspended`].
    #[doc(hidden)]
    pub fn freeze(&mut self, account: &AccountId, freeze: Freeze) -> Result<(), Fault> {
        self.set_suspended(account, true)?;

        if freeze::is_frozen(self.state, account) {
            self.state.put(&FREEZES, account, &freeze);
            if let Some(asset) = freeze.claims {
                self.state.put(&ASSETS_OF_FROZEN_ISSUERS, &asset, &());
            }
        }
        Ok(())
    }

    /// Lifts a freeze, and lets the scheduled actions that have waited for it run. Needs protocol 5.
    ///
    /// # Errors
    ///
    /// As [`Self::set_suspended`].
    #[doc(hidden)]
    pub fn unfreeze(&mut self, account: &AccountId) -> Result<(), Fault> {
        self.set_suspended(account, false)?;

        if let Some(freeze) = self.state.get(&FREEZES, account) {
            self.state.remove(FREEZES.key(account));
            if let Some(asset) = freeze.claims {
                self.state.remove(ASSETS_OF_FROZEN_ISSUERS.key(&asset));
            }
            self.resume_postponed_actions(0);
        }
        Ok(())
    }

    /// Marks a module's account as having no key, and stops it from earning income. Needs protocol
    /// 5.
    ///
    /// # Errors
    ///
    /// [`Fault::Forbidden`] unless the caller is that module or a system module.
    #[doc(hidden)]
    pub fn register_module_account(
        &mut self,
        module: u16,
        name: &str,
        intake: AcceptedPayments,
    ) -> Result<(), Fault> {
        self.charge_and_authorize(|this| {
            this.module == module || SYSTEM_MODULE_IDS.contains(&this.module)
        })?;

        let account = money::pot(module, name);
        accrual::forfeit_accrued_income(self.state, self.time, &account);
        self.state.write(module_account_key(&account), &intake);
        Ok(())
    }
}
