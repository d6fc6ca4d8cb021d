//! Transactions and their stateless validation. Signatures verified here need no further verification during
//! execution.

use bincode::{Decode, Encode};
use wmall_rbft::{ChainId, Checker, PublicKey, Signature};

use crate::account::{MAX_KEYS, MAX_LANES};
use crate::codec::{Malformed, decode, encode, encoded_len};
use crate::ids::{AccountId, TransactionId};

/// Maximum size of an encoded transaction in bytes.
pub const MAX_TRANSACTION: usize = 66 << 10;
/// Maximum time from the block time to a transaction's expiry, in milliseconds: one day.
pub const MAX_VALID_MS: u64 = 86_400_000;
/// Version of the transaction format.
const TRANSACTION_FORMAT_VERSION: u8 = 1;

/// The action that a transaction requests from a module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Body {
    /// Number of the module that executes the action.
    pub module: u16,
    /// The action, in the module's own encoding.
    pub payload: Vec<u8>,
}

/// The part of a transaction that the signatures cover.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Unsigned {
    /// Version of the transaction format. Must be 1.
    pub version: u8,
    /// Chain id (the genesis digest), which prevents replay on another chain.
    pub chain: [u8; 32],
    /// The account that sends the transaction.
    pub sender: AccountId,
    /// Nonce lane of the transaction, less than [`MAX_LANES`].
    pub lane: u8,
    /// Nonce, which must equal the lane's next nonce at execution.
    pub nonce: u64,
    /// Expiry: the latest block time at which the transaction may execute, in milliseconds since the Unix
    /// epoch.
    pub valid_until_ms: u64,
    /// Maximum fee that may be charged, in units of the fee asset.
    pub max_fee: u64,
    /// The account that pays the fee, if not the sender. It must sign too.
    pub fee_payer: Option<AccountId>,
    /// Number of signatures. It is signed so that no one can raise the fee by adding a signature.
    pub signatures: u8,
    /// The action to execute.
    pub body: Body,
}

impl Unsigned {
    /// Creates a transaction in lane 0 with one signature, no separate fee payer and a maximum fee of 0.
    pub fn new(
        chain: &ChainId,
        sender: AccountId,
        nonce: u64,
        valid_until_ms: u64,
        body: Body,
    ) -> Self {
        Self {
            version: TRANSACTION_FORMAT_VERSION,
            chain: chain.0.0,
            sender,
            lane: 0,
            nonce,
            valid_until_ms,
            max_fee: 0,
            fee_payer: None,
            signatures: 1,
            body,
        }
    }

    /// Returns the transaction id, which is what the signers sign.
    pub fn id(&self) -> TransactionId {
        id_from_signed_bytes(&encode(self))
    }
}

/// Computes a transaction id from the encoding of its signed part.
fn id_from_signed_bytes(signed: &[u8]) -> TransactionId {
    TransactionId(blake3::derive_key("wmall 2026 transaction v1", signed))
}

/// A signature over a transaction's id, with the signer's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Signed {
    /// The signer's public key.
    pub key: PublicKey,
    /// An ed25519 signature over the 32 bytes of the [`TransactionId`], verified under the ZIP-215 rules.
    pub signature: Signature,
}

/// A signed transaction, as sent over the network.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Transaction {
    /// The part that the signatures cover.
    pub unsigned: Unsigned,
    /// Signatures by the sender's and the fee payer's keys, in strictly ascending order of key.
    pub signatures: Vec<Signed>,
}

/// Why a transaction failed stateless validation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejected {
    /// The transaction exceeds [`MAX_TRANSACTION`] bytes.
    #[error("the transaction has {0} bytes, but the limit is {MAX_TRANSACTION}")]
    TooLong(usize),
    /// The bytes cannot be decoded as a transaction.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// The transaction format version is not supported.
    #[error("transaction version {0} is not supported")]
    Version(u8),
    /// The transaction is for another chain.
    #[error("the transaction is for another chain")]
    OtherChain,
    /// The nonce lane is out of range.
    #[error("nonce lane {0} does not exist; lanes must be less than {MAX_LANES}")]
    Lane(u8),
    /// There are no signatures, too many, or not the declared number, or their keys are duplicated or out of
    /// order.
    #[error("a transaction needs 1 to {} signatures, as many as it declares, from distinct keys in ascending \
         order", 2 * MAX_KEYS)]
    Signers,
    /// The signature at this zero-based index is invalid.
    #[error("the signature at index {0} is invalid")]
    Signature(usize),
}

impl Transaction {
    /// Decodes a transaction and computes its id. Does not verify the signatures.
    ///
    /// # Errors
    ///
    /// Returns [`Malformed`] if `bytes` is not exactly one encoded transaction.
    pub fn read(bytes: &[u8]) -> Result<(Self, TransactionId), Malformed> {
        let this: Self = decode(bytes)?;
        // The signatures are encoded last, so the signed part is a prefix.
        let signed = bytes.len().saturating_sub(encoded_len(&this.signatures));
        let id = id_from_signed_bytes(bytes.get(..signed).unwrap_or(bytes));
        Ok((this, id))
    }

    /// Decodes a transaction and runs all stateless checks, including signature verification. A transaction
    /// that passes may still be skipped because of its nonce, expiry, signers or fee.
    ///
    /// # Errors
    ///
    /// Returns [`Rejected`] for the first check that fails: size, encoding, version, chain id, lane, list of
    /// signers, then each signature.
    pub fn check(bytes: &[u8], chain: &ChainId, checker: &dyn Checker) -> Result<Self, Rejected> {
        Self::check_with_id(bytes, chain, checker).map(|(transaction, _)| transaction)
    }

    /// Like [`Self::check`], and also returns the id. Internal and unstable.
    #[doc(hidden)]
    pub fn check_with_id(
        bytes: &[u8],
        chain: &ChainId,
        checker: &dyn Checker,
    ) -> Result<(Self, TransactionId), Rejected> {
        if bytes.len() > MAX_TRANSACTION {
            return Err(Rejected::TooLong(bytes.len()));
        }

        let (this, id) = Self::read(bytes)?;
        let Unsigned {
            version,
            chain: own,
            lane,
            ..
        } = this.unsigned;
        if version != TRANSACTION_FORMAT_VERSION {
            return Err(Rejected::Version(version));
        }
        if own != chain.0.0 {
            return Err(Rejected::OtherChain);
        }
        if usize::from(lane) >= MAX_LANES {
            return Err(Rejected::Lane(lane));
        }

        let is_ascending = this
            .signatures
            .windows(2)
            .all(|pair| matches!(pair, [a, b] if a.key < b.key));
        let count = this.signatures.len();
        if !(1..=2 * MAX_KEYS).contains(&count)
            || count != usize::from(this.unsigned.signatures)
            || !is_ascending
        {
            return Err(Rejected::Signers);
        }

        let is_valid = |signed: &Signed| checker.check(&signed.key, &id.0, &signed.signature);
        match this.signatures.iter().position(|signed| !is_valid(signed)) {
            Some(bad) => Err(Rejected::Signature(bad)),
            None => Ok((this, id)),
        }
    }

    /// Returns the public keys of the signers.
    pub(crate) fn signers(&self) -> impl Iterator<Item = &PublicKey> {
        self.signatures.iter().map(|signed| &signed.key)
    }
}
