//! Client calls for loyalty: merchants' own points, the shared asset POINT, and settlement between
//! merchants.

mod currencies;
pub(crate) mod points;
pub(crate) mod settlement;
