//! Tests of contracts and of the EVM bridge.

mod contract_funds;
pub(super) mod contracts;
pub(super) mod evm;
