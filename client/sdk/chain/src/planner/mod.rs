//! Prepares, checks, prices and describes transactions for every front end.

pub(crate) mod cosigning;
pub(crate) mod error;
pub(crate) mod plan;
pub(crate) mod simulate;
pub(crate) mod trade;
