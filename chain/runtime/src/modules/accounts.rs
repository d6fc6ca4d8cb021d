//! The names of the accounts that the ledger and the modules keep.

use wmall_ledger::{AccountId, fee_pot, held};

use crate::{assets, points, reserve, settlement, wmall};

/// Returns the name of an account for which no key can sign, such as "the basket".
pub fn account_name(account: &AccountId) -> Option<&'static str> {
    let all = [
        (fee_pot(), "the fees"),
        (held(), "the holds"),
        (assets::scheduled(), "the scheduled transfers"),
        (points::members_account(), "the member numbers"),
        (reserve::basket_account(), "the basket"),
        (reserve::withdrawals_account(), "the withdrawals"),
        (settlement::deposits_account(), "the deposits"),
    ];
    all.into_iter().chain(wmall::module_accounts()).find(|(id, _)| id == account).map(|(_, name)| name)
}
