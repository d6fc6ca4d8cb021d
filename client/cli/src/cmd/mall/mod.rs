//! The commands of the mall: `mall`, `order` and `ads`.

pub(crate) mod ads;
pub(crate) mod buy;
pub(crate) mod catalogue;
pub(crate) mod order;
pub(crate) mod reports;
pub(crate) mod shop;
