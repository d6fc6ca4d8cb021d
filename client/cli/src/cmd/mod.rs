//! The commands, grouped by subject. Each file defines a command's arguments next to its code, and `crate::areas`
//! registers them.

pub(crate) mod cluster;
mod consent;
pub(crate) mod context;
mod files;
pub(crate) mod manual;
pub(crate) mod nodes;
pub(crate) mod objects;
pub(crate) mod parse;
pub(crate) mod reference;
mod render;
pub(crate) mod schemas;

#[cfg(feature = "ledger")]
pub(crate) mod chain;
#[cfg(feature = "ledger")]
mod prelude;

#[cfg(feature = "business")]
pub(crate) mod equity;
#[cfg(feature = "business")]
pub(crate) mod extensions;
#[cfg(feature = "business")]
pub(crate) mod loyalty;
#[cfg(feature = "business")]
pub(crate) mod mall;
#[cfg(feature = "business")]
pub(crate) mod privacy;
#[cfg(feature = "business")]
pub(crate) mod web;
