//! Errors of the EVM client.

use wmall_chain_api::Hex;
use wmall_chain_runtime::evm::{EvmAddress, keccak};
use wmall_client::{ChainError, PlanError};

pub(crate) type Result<T, E = EvmError> = std::result::Result<T, E>;

/// Why a contract rejects a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs)] // The error messages document the variants.
pub enum Revert {
    #[error("it is paused")]
    Paused,
    #[error("the deadline has passed")]
    Expired,
    #[error("this was done before")]
    AlreadyDone,
    #[error("the signatures are not those of a quorum of its committee")]
    NoQuorum,
    #[error("this EVM key may not do that")]
    NotAuthorized,
    #[error("a committee needs 4 to 21 distinct signers")]
    WeakCommittee,
    #[error("the recipient cannot receive funds")]
    BadRecipient,
    #[error("the amount is below its minimum, or above the rest of its daily limit")]
    OutsideLimits,
    #[error("the balance is too low")]
    Underfunded,
    #[error("the stablecoin takes a fee on transfers")]
    InexactCoin,
    #[error("the cause is not one of Wmall's; a stablecoin may have blocked the address")]
    Other,
}

impl Revert {
    /// Identifies the error by the selector at the start of the revert data.
    pub(crate) fn from_revert_data(data: &[u8]) -> Self {
        let known = [
            ("Paused()", Self::Paused),
            ("Expired()", Self::Expired),
            ("AlreadyDone()", Self::AlreadyDone),
            ("NoQuorum()", Self::NoQuorum),
            ("NotAuthorized()", Self::NotAuthorized),
            ("OwnableUnauthorizedAccount(address)", Self::NotAuthorized),
            ("WeakCommittee()", Self::WeakCommittee),
            ("BadRecipient()", Self::BadRecipient),
            ("OutsideLimits()", Self::OutsideLimits),
            ("Underfunded()", Self::Underfunded),
            ("InexactCoin()", Self::InexactCoin),
            (
                "ERC20InsufficientBalance(address,uint256,uint256)",
                Self::Underfunded,
            ),
        ];

        let found = known
            .into_iter()
            .find(|(signature, _)| data.starts_with(&keccak(signature.as_bytes())[..4]));
        found.map_or(Self::Other, |(_, revert)| revert)
    }
}

/// A failure on either chain, or on this machine.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs)] // The error messages document the variants.
pub enum EvmError {
    #[error(transparent)]
    Ledger(#[from] Box<PlanError>),
    #[error("the EVM node gives no valid response: {0}")]
    Unreachable(String),
    #[error("the EVM node rejects the request: {0:?}")]
    Rejected(String),
    #[error("the EVM node serves chain {found}, but the contract is on chain {expected}")]
    OtherChain { expected: u64, found: u64 },
    #[error("the EVM chain does not have the contract, or has not finalized it yet")]
    NoContract,
    #[error("the contract rejects the call: {0}")]
    Reverted(Revert),
    #[error("{0} has too little ether for gas")]
    NoGas(EvmAddress),
    #[error("the base fee of {0} gwei is above the limit")]
    TooExpensive(u128),
    #[error(
        "EVM transaction 0x{hash}, with nonce {nonce}, is not in a block; it or an earlier version may still execute"
    )]
    InDoubt { hash: Hex, nonce: u64 },
    #[error("EVM transaction 0x{0} failed in its block")]
    Failed(Hex),
    #[error("the stablecoin does not let the vault pay out; its issuer may have frozen the vault")]
    VaultFrozen,
    #[error("{0}")]
    Invalid(String),
}

impl EvmError {
    /// Returns a machine-readable error code, and a hint for the user.
    pub fn code_and_hint(&self) -> (&'static str, &'static str) {
        match self {
            Self::Unreachable(_)
            | Self::Rejected(_)
            | Self::OtherChain { .. }
            | Self::NoContract => (
                "evm_node",
                "check the node's URL, and that the node is in sync",
            ),
            Self::Reverted(_) | Self::Failed(_) => (
                "evm_reverted",
                "`wmall evm status` shows the state and the limits",
            ),
            Self::VaultFrozen => (
                "evm_reverted",
                "use another gateway; `wmall evm status` lists them",
            ),
            Self::NoGas(_) => ("evm_gas", "send ether to that address"),
            Self::TooExpensive(_) => (
                "evm_gas",
                "wait, or raise --max-fee-gwei; for a daemon, that is `max_fee_gwei` in evm.toml",
            ),
            Self::InDoubt { .. } => (
                "evm_pending",
                "do not pay again until a block explorer shows what used that nonce",
            ),
            Self::Ledger(_) | Self::Invalid(_) => ("refused", "see docs/business/guides/evm.md"),
        }
    }
}

impl From<PlanError> for EvmError {
    fn from(error: PlanError) -> Self {
        Box::new(error).into()
    }
}

impl From<ChainError> for EvmError {
    fn from(error: ChainError) -> Self {
        PlanError::from(error).into()
    }
}

pub(crate) fn invalid_error(why: impl ToString) -> EvmError {
    EvmError::Invalid(why.to_string())
}

/// Error messages for individual items, such as one deposit, whose failure did not stop the other
/// items from being processed.
#[derive(Debug, Default)]
pub(crate) struct NonFatalProblems(pub(crate) Vec<String>);

impl NonFatalProblems {
    const MAX_RECORDED: usize = 16;

    pub(crate) fn add(&mut self, problem: impl ToString) {
        self.0
            .extend((self.0.len() < Self::MAX_RECORDED).then(|| problem.to_string()));
    }

    /// Returns the value of `result`, or records its error as a problem of `item`.
    pub(crate) fn ok_or_record<T>(
        &mut self,
        item: impl std::fmt::Display,
        result: Result<T>,
    ) -> Option<T> {
        result
            .map_err(|why| self.add(format!("{item}: {why}")))
            .ok()
    }
}
