//! Frozen accounts. No funds can leave a frozen account. An asset that the account's money backs,
//! such as a frozen merchant's loyalty points, cannot be moved either.
//!
//! [`SUSPENDED`] lists the frozen accounts. The context checks the list on every debit. A user's
//! scheduled action that fails this check is postponed until a freeze is lifted.

use std::sync::LazyLock;

use bincode::{Decode, Encode};

use crate::ids::{AccountId, AssetId};
use crate::keys::Key;
use crate::state::Overlay;
use crate::table::Table;

/// The accounts that can neither send nor pay. The list is a single entry, so that a block reads it
/// only once. From protocol 5 on, an account whose key is replaced stays listed, but can send
/// transactions again.
pub const SUSPENDED: Table<(), Vec<AccountId>> = Table::new(0, "suspended");

/// The details of each freeze. Needs protocol 5. Internal and unstable.
#[doc(hidden)]
pub const FREEZES: Table<AccountId, Freeze> = Table::new(0, "freezes");

/// The assets that cannot move because the account that must honour them is frozen, such as the
/// loyalty points of a frozen merchant.
pub(crate) const ASSETS_OF_FROZEN_ISSUERS: Table<AssetId, ()> = Table::new(0, "frozen-claims");

/// The details of a freeze. Internal and unstable.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Freeze {
    /// The time at which the account was frozen.
    pub since_ms: u64,
    /// The asset whose holders have a claim on the account's money, such as a merchant's points.
    pub claims: Option<AssetId>,
    /// Whether the key has been replaced since the freeze. The new key can undo actions that the
    /// old key left pending.
    pub has_new_key: bool,
}

fn frozen_accounts(state: &Overlay<'_>) -> Vec<AccountId> {
    static KEY: LazyLock<Key> = LazyLock::new(|| SUSPENDED.key(&()));
    state.read(&KEY).unwrap_or_default()
}

pub(crate) fn is_frozen(state: &Overlay<'_>, account: &AccountId) -> bool {
    frozen_accounts(state).contains(account)
}

/// Whether an account is frozen, and its key has not been replaced since the freeze.
pub(crate) fn is_locked_out(state: &Overlay<'_>, account: &AccountId) -> bool {
    is_frozen(state, account)
        && !state
            .get(&FREEZES, account)
            .is_some_and(|freeze| freeze.has_new_key)
}

/// Whether a freeze keeps an asset from leaving an account.
pub(crate) fn is_debit_blocked(state: &Overlay<'_>, account: &AccountId, asset: AssetId) -> bool {
    let frozen = frozen_accounts(state);
    frozen.contains(account)
        || !frozen.is_empty() && state.get(&ASSETS_OF_FROZEN_ISSUERS, &asset).is_some()
}
