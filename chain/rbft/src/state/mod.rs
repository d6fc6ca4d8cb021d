//! The parts of a replica's state. Each maintains its own invariants, and only its methods change it.

pub(crate) mod agenda;
pub(crate) mod archive;
pub(crate) mod batch_entry;
pub(crate) mod batches;
pub(crate) mod checkpoints;
pub(crate) mod execution;
pub(crate) mod log;
pub(crate) mod member;
pub(crate) mod proposer;
pub(crate) mod recovery;
mod reports;
pub(crate) mod timers;
pub(crate) mod view;
pub(crate) mod view_changes;
