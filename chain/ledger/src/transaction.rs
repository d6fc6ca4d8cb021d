//! Transactions, and what is checked of one without any state: then its signatures are good wherever it is
//! executed.

use bincode::{Decode, Encode};
use wmall_rbft::{ChainId, Checker, PublicKey, Signature};

use crate::account::{MAX_KEYS, MAX_LANES};
use crate::codec::{Malformed, decode, encode, length};
use crate::ids::{AccountId, TransactionId};

/// The most bytes that a transaction may have.
pub const MAX_TRANSACTION: usize = 66 << 10;
/// How far ahead of the block's time its end may lie, in milliseconds: a day.
pub const MAX_VALID_MS: u64 = 86_400_000;
/// The version of this form.
const VERSION: u8 = 1;

/// The act that a transaction asks for, in the words of one module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Body {
    /// The module.
    pub module: u16,
    /// Its own words.
    pub payload: Vec<u8>,
}

/// All that is signed of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Unsigned {
    /// 1.
    pub version: u8,
    /// The digest of the chain's genesis: on another chain it is nothing.
    pub chain: [u8; 32],
    /// The account that acts.
    pub sender: AccountId,
    /// The lane that it comes in, below [`MAX_LANES`].
    pub lane: u8,
    /// The lane's next nonce.
    pub nonce: u64,
    /// The last block time at which it may be executed, in milliseconds since the Unix epoch.
    pub valid_until_ms: u64,
    /// The most units that it may cost.
    pub max_fee: u64,
    /// The account that pays, if it is another one; it signs as well.
    pub fee_payer: Option<AccountId>,
    /// The number of its signatures. It is signed, so that a signature can't be added to make the transaction
    /// dearer.
    pub signatures: u8,
    /// The act.
    pub body: Body,
}

impl Unsigned {
    /// A transaction of this chain, in the first lane, with one signature, that costs nothing.
    pub fn new(chain: &ChainId, sender: AccountId, nonce: u64, valid_until_ms: u64, body: Body) -> Self {
        Self {
            version: VERSION,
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

    /// Its name.
    pub fn id(&self) -> TransactionId {
        id_of(&encode(self))
    }
}

/// The name of a transaction with these signed bytes.
fn id_of(signed: &[u8]) -> TransactionId {
    TransactionId(blake3::derive_key("wmall 2026 transaction v1", signed))
}

/// A key and its signature of the transaction's id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Signed {
    /// The key.
    pub key: PublicKey,
    /// ed25519 by the rules of ZIP-215, over the 32 bytes of the [`TransactionId`].
    pub signature: Signature,
}

/// A transaction as it travels.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Transaction {
    /// The signed part.
    pub unsigned: Unsigned,
    /// Signatures of the sender's keys, and of the payer's. In the rising order of the keys, each once.
    pub signatures: Vec<Signed>,
}

/// Why a transaction is refused before it is in any block.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejected {
    /// It has too many bytes.
    #[error("the transaction has {0} bytes, but the limit is {MAX_TRANSACTION}")]
    TooLong(usize),
    /// It is no transaction.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// It is of another version.
    #[error("transaction version {0} is not supported")]
    Version(u8),
    /// It is for another chain.
    #[error("the transaction is for another chain")]
    OtherChain,
    /// Its lane does not exist.
    #[error("nonce lane {0} does not exist; lanes must be less than {MAX_LANES}")]
    Lane(u8),
    /// Keys are missing, double or out of order, or others than it says in number.
    #[error("a transaction needs 1 to {} signatures, as many as it declares, from distinct keys in ascending \
         order", 2 * MAX_KEYS)]
    Signers,
    /// A signature is not that key's of this transaction.
    #[error("the signature at index {0} is invalid")]
    Signature(usize),
}

impl Transaction {
    /// Decodes a transaction, and names it. Its signatures are not checked.
    pub fn read(bytes: &[u8]) -> Result<(Self, TransactionId), Malformed> {
        let this: Self = decode(bytes)?;
        // The signatures come last.
        let signed = bytes.len().saturating_sub(length(&this.signatures));
        let id = id_of(bytes.get(..signed).unwrap_or(bytes));
        Ok((this, id))
    }

    /// Decodes and checks a transaction. One that passes may still be refused by the state: its nonce, its
    /// keys, its fee.
    pub fn check(bytes: &[u8], chain: &ChainId, checker: &dyn Checker) -> Result<Self, Rejected> {
        if bytes.len() > MAX_TRANSACTION {
            return Err(Rejected::TooLong(bytes.len()));
        }
        let (this, id) = Self::read(bytes)?;
        let Unsigned { version, chain: own, lane, .. } = this.unsigned;
        if version != VERSION {
            return Err(Rejected::Version(version));
        }
        if own != chain.0.0 {
            return Err(Rejected::OtherChain);
        }
        if usize::from(lane) >= MAX_LANES {
            return Err(Rejected::Lane(lane));
        }
        let rising = this.signatures.windows(2).all(|pair| matches!(pair, [a, b] if a.key < b.key));
        let count = this.signatures.len();
        if !(1..=2 * MAX_KEYS).contains(&count) || count != usize::from(this.unsigned.signatures) || !rising {
            return Err(Rejected::Signers);
        }
        let good = |signed: &Signed| checker.check(&signed.key, &id.0, &signed.signature);
        match this.signatures.iter().position(|signed| !good(signed)) {
            Some(bad) => Err(Rejected::Signature(bad)),
            None => Ok(this),
        }
    }

    /// The keys that signed it.
    pub(crate) fn signers(&self) -> impl Iterator<Item = &PublicKey> {
        self.signatures.iter().map(|signed| &signed.key)
    }
}
