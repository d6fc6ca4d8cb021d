//! Code outside the validator's release: members' contracts, and the token and vaults on an EVM chain.

pub mod contracts;
pub mod evm;
