//! Pages of WMALL, its market and the association.

pub(crate) mod evm;
pub(super) mod gov;
pub(super) mod market;
pub(super) mod shares;
