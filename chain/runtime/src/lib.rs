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
//! | 13 | [`equity`] | 3 | creates and releases WMALL, and splits the network's income |
//! | 14 | [`rewards`] | 3 | rewards validators, merchants, communities and data nodes |
//! | 15 | [`market`] | 3 | clears limit orders in auctions; swaps, buyback and the treasury's offer |
//! | 16 | [`gov`] | 3 | elects the validators, and decides on proposals |
//! | 17 | [`mall`] | 3 | keeps catalogues, orders with their escrow, ratings and advertising |
//! | 18 | [`channels`] | 3 | marks a chain as a channel, and moves an asset between two chains |
//! | 19 | [`private`] | 3 | keeps readers' keys, and commitments to private records |
//! | 20 | [`credentials`] | 3 | enrols pseudonyms with anonymous credentials, for payments and polls |
//! | 21 | [`shielded`] | 3 | moves notes whose amounts are hidden |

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

mod access;
pub mod assets;
mod audience;
pub mod channels;
mod codes;
pub mod council;
pub mod credentials;
pub mod duties;
pub mod equity;
pub mod exchange;
pub mod gov;
pub mod issuers;
pub mod keys;
pub mod mall;
pub mod market;
pub mod members;
mod module;
pub mod payments;
pub mod point;
pub mod points;
pub mod private;
mod proof;
pub mod records;
mod registry;
pub mod reserve;
pub mod rewards;
pub mod settlement;
pub mod shielded;
mod statement;
pub mod wmall;

#[cfg(test)]
mod tests;

pub use access::{Sight, audience_of_supply};
pub use audience::{Audience, Viewer};
pub use codes::{Code, error_code};
pub use module::{QueryError, Sections};
pub use registry::{
    Modules, accounts, add_proof, audience_of_query, check, check_invariants, decode_act, decode_event,
    describe, electorate_of, explain, first_use, launch, outgoing, query, schemas, topics,
};
pub use statement::{BadStatement, Change, Served, Statement};
