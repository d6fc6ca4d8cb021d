//! Commands that inspect and operate a running cluster.

pub(crate) mod audit;
pub(crate) mod ca;
pub(crate) mod capacity;
pub(crate) mod drain;
pub(crate) mod events;
pub(crate) mod grants;
pub(crate) mod growth;
pub(crate) mod health;
pub(crate) mod identity;
pub(crate) mod insight;
pub(crate) mod job;
pub(crate) mod keys;
pub(crate) mod layout;
pub(crate) mod lost;
pub(crate) mod meta;
pub(crate) mod process;
pub(crate) mod recover;
pub(crate) mod repair;
pub(crate) mod restore;
pub(crate) mod restored;
mod scenario;
pub(crate) mod status;
pub(crate) mod support;
pub(crate) mod top;
pub(crate) mod topology;
pub(crate) mod upgrade;
