//! The accounts that the ledger and the modules keep, as the modules declare them.

use super::prelude::*;
use crate::framework::positions::all::first_underfunded_account;
use crate::framework::registry::{Modules, Registry};
use crate::members::MEMBER_ACCOUNTS_BY_ID;

const LEDGER_ACCOUNTS: [ModuleAccount; 2] = [
    ModuleAccount::for_any_payment("fees", "the fees"),
    ModuleAccount::for_recorded_payments("holds", "the holds"),
];

/// Returns the name of an account for which no key can sign, such as "the basket".
pub fn account_name(account: &AccountId) -> Option<&'static str> {
    module_account_ids_and_names()
        .into_iter()
        .find(|(id, _)| id == account)
        .map(|(_, name)| name)
}

/// Returns each account with its module's number, in the order of the modules.
pub(crate) fn declared_module_accounts() -> impl Iterator<Item = (u16, ModuleAccount)> {
    let of_modules = Modules::ALL.iter().flat_map(|module| {
        module
            .accounts
            .iter()
            .map(|account| (module.number, *account))
    });
    LEDGER_ACCOUNTS
        .map(|account| (0, account))
        .into_iter()
        .chain(of_modules)
}

/// Returns the id and display name of every module account. The order must not change, because
/// protocol 4 writes the accounts to the state in this order.
pub(crate) fn module_account_ids_and_names() -> Vec<(AccountId, &'static str)> {
    let mut all = Vec::from_iter(declared_module_accounts());
    all.sort_by_key(|(module, _)| *module < CHANNELS_MODULE);
    all.into_iter()
        .map(|(module, account)| (pot(module, account.name), account.title))
        .collect()
}

/// Describes the first module account whose balance is less than the total that it should be
/// keeping for its users.
pub(super) fn describe_underfunded_account(state: Reader<'_>) -> StateReadResult<Option<String>> {
    let members = read_page(state, &MEMBER_ACCOUNTS_BY_ID, 0..=u128::MAX, usize::MAX)?;
    let describe = |(account, asset): (AccountId, AssetId)| {
        let name = account_name(&account).map_or_else(|| account.address(), String::from);
        format!("the account of {name} has less of asset {asset} than it holds for others")
    };
    Ok(first_underfunded_account(state, &members)?.map(describe))
}

/// Whether [`check_invariants`](crate::check_invariants) may read a state key. Users' accounts and references, which are
/// most of the state, are not needed.
pub fn is_audited(key: &Key) -> bool {
    static MODULE_ACCOUNT_PREFIXES: std::sync::LazyLock<Vec<[u8; 16]>> =
        std::sync::LazyLock::new(|| {
            module_account_ids_and_names()
                .iter()
                .map(|(id, _)| id.prefix())
                .collect()
        });
    let id = AccountId(*key);
    MODULE_ACCOUNT_PREFIXES.contains(&id.prefix())
        || wmall_ledger::is_reserved(&id)
            && !crate::payments::REFERENCES.contains(key)
            && !crate::points::ENTRIES.contains(key)
            && !crate::bills::PAYMENTS.contains(key)
            && !crate::bills::REFUNDED_AMOUNTS.contains(key)
            && !crate::contracts::SLOTS.contains(key)
            && !crate::contracts::CODE.contains(key)
}
