//! The commands of WMALL: `equity`, `market` and `gov`, and the storage rewards under `node`.

mod classes;
mod committee;
pub(crate) mod gov;
pub(crate) mod growth;
pub(crate) mod market;
mod measurements;
pub(crate) mod proposals;
pub(crate) mod shares;
pub(crate) mod storage;
pub(crate) mod units;
