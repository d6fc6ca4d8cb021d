//! Commands for files, objects and buckets.

pub(crate) mod buckets;
pub(crate) mod inspect;
pub(crate) mod list;
pub(crate) mod migrate;
mod part_file;
pub(crate) mod proof;
pub(crate) mod remove;
pub(crate) mod seal;
pub(crate) mod transfer;
pub(crate) mod tree;
pub(crate) mod verify;
