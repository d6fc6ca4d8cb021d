//! The calls with which a module runs user-written code, such as a contract, with limited authority
//! and a limited execution budget.

use std::mem::{replace, take};

use super::{Authority, Context};
use crate::money;

impl Context<'_, '_> {
    /// Runs `guest`, such as a contract's code, as if the module's account `name` had sent the
    /// transaction. While it runs, the transaction's real signers cannot be debited.
    ///
    /// A module that serves a [call](Self::call) normally cannot call another module. When `guest`
    /// is the caller it can, just as if it were handling a transaction from any other sender.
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

    /// Runs `guest`, such as a contract's code, with an execution budget of `limit` units of work.
    /// The transaction is charged the whole budget in advance.
    ///
    /// Returns the result of `guest` and the work that it used, or `None` if this budget or the
    /// transaction's own was exceeded. Some writes may then be missing, so the caller must fail the
    /// transaction unless `guest` only reads.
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
