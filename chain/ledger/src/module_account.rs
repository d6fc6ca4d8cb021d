//! The mark of an account for which no key signs. Such an account earns no income, because nobody
//! could claim it. Needs protocol 5.

use bincode::{Decode, Encode};

use crate::ids::AccountId;
use crate::state::Overlay;
use crate::table::Table;

/// The marked accounts, by [`AccountId::prefix`].
pub(crate) const MODULE_ACCOUNTS: Table<[u8; 16], Intake> = Table::new(0, "module-accounts");

/// Which payments a module's account accepts. Internal and unstable.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Intake {
    /// Any payment, because a decision or a contract can pay out the whole balance.
    Open,
    /// Only the payments that a module books, because nothing else could leave.
    Booked,
}

pub(crate) fn intake(state: &Overlay<'_>, account: &AccountId) -> Option<Intake> {
    state.get(&MODULE_ACCOUNTS, &account.prefix())
}
