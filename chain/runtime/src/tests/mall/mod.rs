//! Tests of shops, catalogues and orders.

mod model;
mod order_cleanup;
mod orders;
mod refunds;
mod selling;
mod storefront;
