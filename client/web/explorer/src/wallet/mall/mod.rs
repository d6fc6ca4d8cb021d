//! The wallet's part of the mall: the cart, the forms of buyers and shops, and delivery addresses.

pub(super) mod address;
pub(super) mod cart;
pub(super) mod cart_page;
pub(super) mod checkout;
pub(super) mod import;
pub(super) mod messages;
