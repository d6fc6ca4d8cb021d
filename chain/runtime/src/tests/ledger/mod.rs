//! Tests of the ledger itself and of the core modules.

mod allowances;
pub(super) mod assets_and_payments;
mod confinement;
mod council;
mod freezes;
mod key_recovery;
pub(super) mod light_client;
mod members;
mod rule_changes;
mod scheduler;
mod statements;
mod transactions;
