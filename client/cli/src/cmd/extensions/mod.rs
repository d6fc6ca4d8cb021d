//! Commands for contracts and for EVM chains.

pub(crate) mod contract;
pub(crate) mod evm;
mod evm_daemon;
pub(crate) mod evm_options;
mod evm_owner;
pub(crate) mod evm_status;
mod project;
pub(crate) mod scenario;
