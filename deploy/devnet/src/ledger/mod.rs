//! The parts of a devnet that need the Cargo feature `ledger`: validators, merchants and the explorer.

pub(crate) mod demo_chain;
pub(crate) mod demo_points;
mod equity;
pub(crate) mod explorer;
pub(crate) mod founding;
mod merchants;
pub(crate) mod production;
pub(crate) mod start;
pub(crate) mod validators;
