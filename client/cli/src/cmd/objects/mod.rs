//! Commands for files, objects and buckets.

pub(crate) mod buckets;
pub(crate) mod inspect;
pub(crate) mod lifecycle;
pub(crate) mod list;
pub(crate) mod migrate;
pub(crate) mod mirror;
pub(crate) mod proof;
pub(crate) mod remove;
mod rights;
pub(crate) mod seal;
pub(crate) mod snapshot;
pub(crate) mod transfer;
pub(crate) mod tree;
pub(crate) mod verify;
