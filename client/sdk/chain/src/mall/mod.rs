//! Client calls for the mall: reads shops and catalogues, and places and updates orders.

pub(crate) mod checkout;
pub(crate) mod delivery;
pub(crate) mod orders;
pub(crate) mod prices;
mod selling;
