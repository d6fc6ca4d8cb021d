//! Assets, payments, accounts and the administration of the chain.

pub mod assets;
pub mod council;
pub mod duties;
pub mod issuers;
pub mod keys;
pub mod members;
pub mod payments;
pub mod records;
pub mod recovery;
