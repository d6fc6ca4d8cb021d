//! The commands of the mall: `mall`, `order`, `ads`, `message` and `data`.

pub(crate) mod ads;
pub(crate) mod buy;
pub(crate) mod catalogue;
mod customers;
pub(crate) mod data;
mod inventory;
pub(crate) mod message;
pub(crate) mod order;
pub(crate) mod policy;
mod prices;
mod promotions;
mod providers;
pub(crate) mod reports;
pub(crate) mod shop;
