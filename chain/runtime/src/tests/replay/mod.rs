//! Tests that recorded chains replay to the same hashes in every release.

mod every_action;
mod golden;
mod recorded;
pub(super) mod recorder;
