//! The names of the accounts that the ledger and the modules keep.

use wmall_ledger::{AccountId, fee_pot, held};

use super::prelude::*;
use crate::reserve::{basket_account, withdrawals_account};
use crate::{assets, points, settlement, wmall};

/// Returns the name of an account for which no key can sign, such as "the basket".
pub fn account_name(account: &AccountId) -> Option<&'static str> {
    all()
        .into_iter()
        .find(|(id, _)| id == account)
        .map(|(_, name)| name)
}

pub(crate) fn all() -> Vec<(AccountId, &'static str)> {
    let all = [
        (pot(CHANNELS_MODULE, "locked"), "the bridges"),
        (
            pot(CREDENTIALS_MODULE, "budgets"),
            "the budgets of purposes",
        ),
        (pot(SHIELDED_MODULE, "pool"), "the hidden amounts"),
        (pot(EVM_MODULE, "locked"), "the EVM bridge"),
        (pot(GROWTH_MODULE, "rewards"), "the growth rewards"),
        (fee_pot(), "the fees"),
        (held(), "the holds"),
        (assets::scheduled(), "the scheduled transfers"),
        (points::members_account(), "the member numbers"),
        (basket_account(), "the basket"),
        (withdrawals_account(), "the withdrawals"),
        (settlement::deposits_account(), "the deposits"),
    ];
    all.into_iter().chain(wmall::module_accounts()).collect()
}

/// Whether [`check_invariants`](crate::check_invariants) may read a state key. Users' accounts and references, which are
/// most of the state, are not needed.
pub fn is_audited(key: &Key) -> bool {
    static OWN: std::sync::LazyLock<Vec<[u8; 16]>> =
        std::sync::LazyLock::new(|| all().iter().map(|(id, _)| id.prefix()).collect());
    let id = AccountId(*key);
    OWN.contains(&id.prefix())
        || wmall_ledger::is_reserved(&id)
            && !crate::payments::REFERENCES.contains(key)
            && !points::ENTRIES.contains(key)
            && !crate::bills::PAYMENTS.contains(key)
            && !crate::contracts::SLOTS.contains(key)
            && !crate::contracts::CODE.contains(key)
}
