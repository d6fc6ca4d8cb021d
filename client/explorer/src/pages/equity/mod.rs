//! Pages of WMALL, its market and the association.

pub(super) mod gov;
pub(super) mod market;
pub(super) mod shares;
