//! The validator process: initialisation, start-up, the wiring of the parts, and the operator's commands.

pub(crate) mod check;
pub(crate) mod init;
pub(crate) mod monitor;
pub(crate) mod ops;
pub(crate) mod parts;
mod prune;
pub(crate) mod resume;
pub(crate) mod run;
pub(crate) mod snapshot;
pub(crate) mod start;
