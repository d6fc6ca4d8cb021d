//! The chain's transaction modules, and the dispatch to them. To add a module, add a file and a match arm in
//! [`Modules::run`].
//!
//! | number | module | what it does |
//! |---|---|---|
//! | 1 | [`assets`] | creates assets, and issues, burns and transfers their units |
//! | 2 | [`records`] | publishes data under a topic |
//! | 3 | [`keys`] | replaces an account's keys |
//! | 4 | [`council`] | sets the validators and parameters of the next epoch |
//! | 5 | [`duties`] | records validators' addresses, rejoin requests and evidence of equivocation |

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
pub mod keys;
pub mod records;
mod statement;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use bincode::{Decode, Encode};
use wmall_ledger::{AccountId, AssetId, Body, Context, Runtime, Transaction, Unsigned, decode, encode};

pub use codes::{Code, explain};
pub use statement::{BadStatement, Change, Statement};

/// A module that executes one family of transactions.
trait Module {
    /// The module's number in transaction bodies. It must never change.
    const NUMBER: u16;
    /// The actions that the module accepts.
    type Act: Encode + Decode<()>;

    /// Executes an action.
    fn run(act: Self::Act, context: &mut Context<'_, '_>) -> Result<(), Code>;

    /// Runs an action that the module scheduled earlier.
    fn run_due(_: &[u8], _: &mut Context<'_, '_>) -> Result<(), Code> {
        Err(Code::Malformed)
    }

    /// Returns the accounts that an action involves, other than the sender.
    fn named(_: Self::Act) -> Vec<AccountId> {
        Vec::new()
    }
}

/// The runtime with all modules of this release.
#[derive(Debug, Clone, Copy, Default)]
pub struct Modules;

fn run<M: Module>(payload: &[u8], context: &mut Context<'_, '_>) -> Result<(), Code> {
    M::run(decode(payload).map_err(|_| Code::Malformed)?, context)
}

/// Returns the accounts that a transaction involves: the sender, the recipients and the fee payer.
pub fn accounts(unsigned: &Unsigned) -> BTreeSet<AccountId> {
    let Body { module, payload } = &unsigned.body;
    let named = match *module {
        assets::Assets::NUMBER => decode(payload).map(assets::Assets::named),
        _ => Ok(Vec::new()),
    };
    named.unwrap_or_default().into_iter().chain([unsigned.sender]).chain(unsigned.fee_payer).collect()
}

/// Returns how many units of `asset` a transaction can take from its sender, apart from the fee.
///
/// A change of keys counts as everything, because it can invalidate all other pending transactions.
pub fn outgoing(body: &Body, asset: AssetId) -> u64 {
    match body.module {
        assets::Assets::NUMBER => decode(&body.payload).map_or(0, |act: assets::Act| act.outgoing(asset)),
        keys::Keys::NUMBER => u64::MAX,
        _ => 0,
    }
}

/// Returns a short human-readable description of a transaction body.
pub fn describe(body: &Body) -> String {
    let described = match body.module {
        assets::Assets::NUMBER => decode(&body.payload).map(|act: assets::Act| act.to_string()),
        records::Records::NUMBER => decode(&body.payload).map(|record: records::Record| record.to_string()),
        keys::Keys::NUMBER => Ok("other keys for its account".into()),
        council::Council::NUMBER => Ok("a decision of the council".into()),
        duties::Duties::NUMBER => Ok("a duty of a validator".into()),
        _ => Ok(format!("an act of module {}", body.module)),
    };
    described.unwrap_or_else(|_| "malformed".into())
}

fn body<M: Module>(act: &M::Act) -> Body {
    Body { module: M::NUMBER, payload: encode(act) }
}

impl Runtime for Modules {
    fn run(&self, transaction: &Transaction, context: &mut Context<'_, '_>) -> Result<(), u16> {
        let Body { module, payload } = &transaction.unsigned.body;
        let done = match *module {
            assets::Assets::NUMBER => run::<assets::Assets>(payload, context),
            records::Records::NUMBER => run::<records::Records>(payload, context),
            keys::Keys::NUMBER => run::<keys::Keys>(payload, context),
            council::Council::NUMBER => run::<council::Council>(payload, context),
            duties::Duties::NUMBER => run::<duties::Duties>(payload, context),
            _ => Err(Code::UnknownModule),
        };
        done.map_err(|code| code as u16)
    }

    fn run_due(&self, act: &Body, context: &mut Context<'_, '_>) -> Result<(), u16> {
        let done = match act.module {
            assets::Assets::NUMBER => assets::Assets::run_due(&act.payload, context),
            _ => Err(Code::UnknownModule),
        };
        done.map_err(|code| code as u16)
    }

    fn is_duty(&self, unsigned: &Unsigned) -> bool {
        let Body { module, payload } = &unsigned.body;
        match *module {
            council::Council::NUMBER => unsigned.sender == wmall_ledger::council(),
            duties::Duties::NUMBER => payload.len() <= duties::MAX_BYTES,
            _ => false,
        }
    }
}
