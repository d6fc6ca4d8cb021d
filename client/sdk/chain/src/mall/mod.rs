//! Shops and orders.

pub(crate) mod checkout;
pub(crate) mod delivery;
pub(crate) mod orders;
mod selling;
