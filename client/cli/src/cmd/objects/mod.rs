//! Commands for files, objects and buckets.

pub(crate) mod buckets;
pub(crate) mod inspect;
pub(crate) mod list;
pub(crate) mod migrate;
pub(crate) mod proof;
pub(crate) mod transfer;
