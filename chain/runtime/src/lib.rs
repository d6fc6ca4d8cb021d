//! The chain's [`modules`], and the dispatch to them. docs/design/modules.md explains how to add one.

#![warn(missing_docs)]
#![cfg_attr(
    not(test),
    deny(
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::panic,
        clippy::indexing_slicing,
        clippy::arithmetic_side_effects,
        clippy::float_arithmetic
    )
)]

mod framework;
pub mod modules;
#[doc(hidden)]
pub mod queries;
mod statement;

#[cfg(test)]
mod tests;

pub use framework::access::{Sight, audience_of_supply};
pub use framework::audience::{Audience, Viewer};
pub use framework::description::{Description, Message, Part, Style, show_amount, show_trimmed};
pub use framework::error::{Code, ResultCode};
pub use framework::module::{QueryError, Sections};
pub use framework::positions::{ClosingAction, OpenPosition, OpenPositions};
pub use framework::registry::{
    Modules, add_proof, audience_of_query, check_invariants, late_disputes, launch, query,
};
pub use framework::views::{
    accounts, check, cosigner_of, decode_act, decode_event, describe, describe_event, description,
    details_of, electorate_of, error_code, explain, first_use, has_decisions, outgoing,
    result_code, result_codes, schemas, surcharge, topics,
};
pub use modules::accounts::{account_name, is_audited};
pub use modules::core::{
    assets, council, duties, issuers, keys, members, payments, records, recovery,
};
pub use modules::equity::{equity, gov, growth, market, rewards, wmall};
pub use modules::extensions::{contracts, evm};
pub use modules::loyalty::{bills, currencies, exchange, point, points, reserve, settlement};
pub use modules::mall;
pub use modules::privacy::{channels, credentials, private, shielded};
pub use statement::{BadStatement, Change, Served, Statement};
