//! The chain's modules, and the dispatch to them. docs/design/modules.md explains how to add one.
//!
//! | number | module | protocol | what it does |
//! |---|---|---|---|
//! | 1 | [`assets`] | 1 | creates assets, and issues, burns and transfers their units |
//! | 2 | [`records`] | 1 | publishes data under a topic |
//! | 3 | [`keys`] | 1 | replaces an account's keys |
//! | 4 | [`council`] | 1 | sets the validators, parameters and protocol version of the next epoch |
//! | 5 | [`duties`] | 1 | records validators' addresses, rejoin requests and evidence of equivocation |
//! | 6 | [`issuers`] | 2 | creates assets with a symbol, changes issuers and freezes accounts |
//! | 7 | [`payments`] | 2 | makes payments that count once, and holds |
//! | 8 | [`members`] | 2 | admits merchants, gateways and other members, and their staff |
//! | 9 | [`points`] | 2 | awards, reverses and redeems merchants' points |
//! | 10 | [`reserve`] | 2 | mints POINT against money and a basket of points |
//! | 11 | [`exchange`] | 2 | trades points at their merchants' rates |
//! | 12 | [`settlement`] | 2 | keeps merchants' deposits and statements |

#![warn(missing_docs)]
#![cfg_attr(
    not(test),
    deny(
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::panic,
        clippy::indexing_slicing,
        clippy::arithmetic_side_effects,
        clippy::float_arithmetic
    )
)]

pub mod assets;
mod codes;
pub mod council;
pub mod duties;
pub mod exchange;
pub mod issuers;
pub mod keys;
pub mod members;
mod module;
pub mod payments;
pub mod point;
pub mod points;
pub mod records;
mod registry;
pub mod reserve;
pub mod settlement;
mod statement;

#[cfg(test)]
mod tests;

pub use codes::Code;
pub use module::QueryError;
pub use registry::{
    Modules, Sections, accounts, check, check_invariants, decode_act, decode_event, describe, explain,
    launch, outgoing, query, schemas, topics,
};
pub use statement::{BadStatement, Change, Served, Statement};
