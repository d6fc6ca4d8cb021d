//! The benchmarks that need validators: the Cargo feature `ledger`.

mod accounts;
mod consensus;
mod currencies;
mod ledger;
mod older;
mod recovery;
mod shops;
mod snapshots;
mod state;
mod token;
mod transfers;
mod wan;

use crate::setup::Benchmark;

pub(crate) const BENCHMARKS: &[Benchmark] = &[
    ("accounts", accounts::run),
    ("consensus", consensus::run),
    ("currencies", currencies::run),
    ("ledger", ledger::run),
    ("older", older::run),
    ("snapshots", snapshots::run),
    ("state", state::run),
    ("token", token::run),
    ("wan", wan::run),
];
