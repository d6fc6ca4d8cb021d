//! The calls with which a module runs user-written code, such as a contract, with limited authority
//! and a limited execution budget.

use std::mem::{replace, take};

use super::{Authority, Context};
use crate::money;

impl Context<'_, '_> {
    /// Runs `guest` as if the module's account `name` had sent the transaction. No signer can be
    /// debited meanwhile. A module that serves the guest's [call](Self::call) may call a third
    /// module, as it could for any other sender.
    pub fn as_pot<T>(&mut self, name: &str, guest: impl FnOnce(&mut Self) -> T) -> T {
        let account = money::pot(self.module, name);
        let sender = replace(&mut self.sender, account);
        let authority = replace(&mut self.authority, Authority::Account(account));
        let pots = take(&mut self.pots);
        let payees = take(&mut self.payees);
        let may_nest = replace(&mut self.may_nest, true);

        let result = guest(self);

        self.sender = sender;
        self.authority = authority;
        self.pots = pots;
        self.payees = payees;
        self.may_nest = may_nest;
        result
    }

    /// Charges `limit` up front, and runs `guest` with that work budget.
    ///
    /// Returns the guest's result and the work used, or `None` if a limit was exceeded. In that
    /// case some of the guest's writes may be missing, so the caller must fail unless the guest
    /// only reads.
    pub fn prepaid<T>(
        &mut self,
        limit: u64,
        guest: impl FnOnce(&mut Self) -> T,
    ) -> Option<(T, u64)> {
        self.charge(limit).then_some(())?;
        let paid = self.work.take();
        let max_work = replace(&mut self.max_work, limit);

        let result = guest(self);
        let used = self.work.replace(paid);
        self.max_work = max_work;
        (used <= limit).then_some((result, used))
    }

    /// Returns how much of the action's work budget, its limit on execution cost, is still unused.
    pub fn work_left(&self) -> u64 {
        self.max_work.saturating_sub(self.work.get())
    }
}
