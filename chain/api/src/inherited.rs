//! The balances with which a successor chain begins.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_chain_base::{Bytes, Hex};

/// An account's inherited balance of one asset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InheritedBalanceView {
    /// The account's id. The state has only the first half of the id of an account that has never sent a
    /// transaction, so the second half is then zero.
    pub account: Hex,
    /// The encoded holding.
    pub holding: Bytes,
}

/// One page of all inherited balances.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct InheritedBalancesView {
    /// Up to 10,000 balances, by account. A page before the last can be empty.
    pub balances: Vec<InheritedBalanceView>,
    /// The state key at which the next page starts, or null after the last page.
    pub next: Option<Hex>,
}
