//! WMALL, its market and rewards, and the association.

#[expect(clippy::module_inception, reason = "a module's name is permanent")]
pub mod equity;
pub mod gov;
pub mod growth;
pub mod market;
pub mod rewards;
pub mod wmall;
