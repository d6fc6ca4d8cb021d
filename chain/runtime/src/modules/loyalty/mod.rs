//! Merchants' points, and their exchange through POINT.

pub mod bills;
pub mod currencies;
pub mod exchange;
pub mod point;
pub mod points;
pub mod reserve;
pub mod settlement;
