//! Transaction fees.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;

use crate::ids::AssetId;
use crate::json::Decimal;

/// The fee schedule for transactions. Every component may be 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct FeeRule {
    /// The asset in which fees are paid.
    pub asset: AssetId,
    /// Flat fee per transaction, in units.
    #[serde(with = "Decimal")]
    pub base: u64,
    /// Fee per byte of the encoded transaction, in units.
    #[serde(with = "Decimal")]
    pub per_byte: u64,
    /// Fee per key that the transaction adds to the state, in units.
    #[serde(with = "Decimal")]
    pub per_leaf: u64,
}

impl FeeRule {
    /// The schedule under which all transactions are free.
    pub const FREE: Self = Self {
        asset: AssetId(0),
        base: 0,
        per_byte: 0,
        per_leaf: 0,
    };

    /// Returns the fee schedule for a transaction whose zero-knowledge proof has this
    /// [weight](crate::Runtime::proof_weight). Each unit of weight raises the base fee by the fee
    /// of a plain transfer of 256 bytes.
    #[must_use]
    pub fn with_proof(self, weight: u32) -> Self {
        Self {
            base: self
                .plain_transfer_fee()
                .saturating_mul(weight.into())
                .saturating_add(self.base),
            ..self
        }
    }

    /// Returns the fee for a transaction of `bytes` bytes that adds `new_leaves` keys. Saturates at
    /// `u64::MAX`, which is unpayable in practice.
    pub fn fee(&self, bytes: usize, new_leaves: u64) -> u64 {
        let sum = u128::from(self.per_byte)
            .saturating_mul(bytes as u128)
            .saturating_add(u128::from(self.per_leaf).saturating_mul(u128::from(new_leaves)))
            .saturating_add(u128::from(self.base));
        u64::try_from(sum).unwrap_or(u64::MAX)
    }

    /// Returns the fee of a 256-byte transaction that adds no state. The fees for proofs and for
    /// execution work are multiples of this amount.
    pub(crate) fn plain_transfer_fee(&self) -> u64 {
        self.fee(256, 0)
    }
}
