//! Marks the accounts that have no signing key. Such an account earns no income, because nobody
//! could claim it. Needs protocol 5.

use std::sync::LazyLock;

use bincode::{Decode, Encode};

use crate::ids::AccountId;
use crate::keys::{self, Key};
use crate::state::Overlay;
use crate::table::{Position, Table};

/// The accounts that belong to a module and have no signing key, by [`AccountId::prefix`], with the
/// payments that each accepts.
const MODULE_ACCOUNTS: Table<Position, AcceptedPayments> = Table::new(0, "module-accounts");

/// Which payments a module's account accepts. Internal and unstable.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum AcceptedPayments {
    /// The account accepts any payment, because a governance decision or a contract can pay out its
    /// whole balance.
    Open,
    /// The account accepts only payments that its module keeps a record of. The account has no key,
    /// so funds that the module does not know about could never be paid out.
    Booked,
}

/// Returns the state key of an account's entry in `MODULE_ACCOUNTS`. Every transfer reads that
/// entry, so the table's hashed prefix is computed only once.
pub(crate) fn module_account_key(account: &AccountId) -> Key {
    static TABLE: LazyLock<Key> = LazyLock::new(|| MODULE_ACCOUNTS.key(&Position(0)));
    keys::key_from_halves(&*TABLE, &account.prefix())
}

/// Returns which payments an account accepts, or `None` if it is not marked as a module account.
pub(crate) fn accepted_payments(
    state: &Overlay<'_>,
    account: &AccountId,
) -> Option<AcceptedPayments> {
    state.read(&module_account_key(account))
}
