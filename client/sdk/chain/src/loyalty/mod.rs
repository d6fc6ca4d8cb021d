//! Merchants' points, POINT and settlement.

pub(crate) mod points;
pub(crate) mod settlement;
