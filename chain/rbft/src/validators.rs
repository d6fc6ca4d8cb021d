//! The validator set of an epoch: public keys in order of validator index.

use std::collections::BTreeSet;

use bincode::{Decode, Encode};

use crate::ids::{Digest, Epoch, Seat, View};
use crate::quorum::{Quorum, QuorumError};
use crate::signature::PublicKey;

/// Maximum size of a validator set. It bounds the size of certificates and messages.
pub const MAX_VALIDATORS: usize = 128;

/// Why a list of keys is not a valid validator set.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ValidatorSetError {
    /// There are too few validators to tolerate a fault.
    #[error(transparent)]
    Quorum(#[from] QuorumError),
    /// There are more than [`MAX_VALIDATORS`] validators.
    #[error("{0} validators exceed the limit of {MAX_VALIDATORS}")]
    TooMany(usize),
    /// The key at this index appears earlier in the list, and would have two votes.
    #[error("validator {0} has the same key as another validator")]
    Twice(Seat),
}

/// The validators of one epoch. A validator's index (its `Seat`) is the position of its key in the list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidatorSet {
    epoch: Epoch,
    quorum: Quorum,
    keys: Vec<PublicKey>,
}

impl Encode for ValidatorSet {
    fn encode<E: bincode::enc::Encoder>(
        &self,
        encoder: &mut E,
    ) -> Result<(), bincode::error::EncodeError> {
        self.epoch.encode(encoder)?;
        self.keys.encode(encoder)
    }
}

// Decode through `ValidatorSet::new`, so that a set read from disk gets the same validation as a
// newly created one.
impl<C> Decode<C> for ValidatorSet {
    fn decode<D: bincode::de::Decoder<Context = C>>(
        decoder: &mut D,
    ) -> Result<Self, bincode::error::DecodeError> {
        let epoch = Epoch::decode(decoder)?;
        let keys = Vec::decode(decoder)?;
        Self::new(epoch, keys).map_err(|e| bincode::error::DecodeError::OtherString(e.to_string()))
    }
}

bincode::impl_borrow_decode!(ValidatorSet);

impl ValidatorSet {
    /// Creates a set from keys in order of validator index. Fails unless there are 4 to [`MAX_VALIDATORS`]
    /// distinct keys.
    pub fn new(epoch: Epoch, keys: Vec<PublicKey>) -> Result<Self, ValidatorSetError> {
        if keys.len() > MAX_VALIDATORS {
            return Err(ValidatorSetError::TooMany(keys.len()));
        }
        let quorum = Quorum::new(keys.len() as u32)?;

        let mut seen = BTreeSet::new();
        if let Some(seat) = keys.iter().position(|key| !seen.insert(key)) {
            return Err(ValidatorSetError::Twice(Seat(seat as u16)));
        }

        Ok(Self {
            epoch,
            quorum,
            keys,
        })
    }

    /// Returns the same validators with another epoch number.
    pub(crate) fn with_epoch(self, epoch: Epoch) -> Self {
        Self { epoch, ..self }
    }

    /// Returns the keys in order of validator index.
    pub fn keys(&self) -> &[PublicKey] {
        &self.keys
    }

    /// Returns the epoch of this set.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Returns the quorum size Q.
    pub fn quorum(&self) -> usize {
        self.quorum.quorum() as usize
    }

    /// Returns F, the number of faulty validators tolerated.
    pub fn faulty(&self) -> usize {
        self.quorum.faulty() as usize
    }

    /// Returns N, the number of validators.
    pub fn size(&self) -> usize {
        self.keys.len()
    }

    /// Iterates over all validator indexes.
    pub fn seats(&self) -> impl Iterator<Item = Seat> + use<> {
        (0..self.keys.len() as u16).map(Seat)
    }

    /// Returns the key of the validator with this index.
    pub fn key(&self, seat: Seat) -> Option<&PublicKey> {
        self.keys.get(usize::from(seat.0))
    }

    /// Returns the index of the validator with this key, if it is in the set.
    pub fn seat_of(&self, key: &PublicKey) -> Option<Seat> {
        self.keys
            .iter()
            .position(|k| k == key)
            .map(|seat| Seat(seat as u16))
    }

    /// Returns the primary of a view: `view mod N` (PBFT section 4).
    pub fn primary(&self, view: View) -> Seat {
        Seat((view.0 % self.keys.len() as u64) as u16)
    }

    /// Returns the digest that identifies the set: BLAKE3 over `wmall.rbft.set.1`, epoch (u64), count (u32)
    /// and keys.
    pub fn digest(&self) -> Digest {
        let mut hasher = blake3::Hasher::new();
        hasher.update(b"wmall.rbft.set.1");
        hasher.update(&self.epoch.0.to_le_bytes());
        hasher.update(&(self.keys.len() as u32).to_le_bytes());
        self.keys.iter().for_each(|key| {
            hasher.update(key);
        });
        Digest(*hasher.finalize().as_bytes())
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::signature::Ed25519Signer;
    use ed25519_zebra::{SigningKey, VerificationKey};

    /// Returns the fixed test key of a validator index.
    pub(crate) fn signing_key(seat: u16) -> SigningKey {
        let mut seed = [7u8; 32];
        seed[..2].copy_from_slice(&seat.to_le_bytes());
        SigningKey::from(seed)
    }

    pub(crate) fn test_signer(seat: u16) -> Ed25519Signer {
        Ed25519Signer(signing_key(seat))
    }

    pub(crate) fn test_public_keys(count: u16) -> Vec<PublicKey> {
        (0..count)
            .map(|seat| VerificationKey::from(&signing_key(seat)).into())
            .collect()
    }

    pub(crate) fn test_validator_set(count: u16) -> ValidatorSet {
        ValidatorSet::new(Epoch(3), test_public_keys(count)).unwrap()
    }

    #[test]
    fn primary_rotates_and_set_digests_differ() {
        let four = test_validator_set(4);
        assert_eq!(
            (0..6).map(|v| four.primary(View(v)).0).collect::<Vec<_>>(),
            [0, 1, 2, 3, 0, 1]
        );
        assert_eq!(four.primary(View(u64::MAX)), Seat(3));
        assert_eq!(four.seat_of(four.key(Seat(2)).unwrap()), Some(Seat(2)));

        let other = ValidatorSet::new(Epoch(4), test_public_keys(4)).unwrap();
        let mut turned = test_public_keys(4);
        turned.swap(0, 1);
        let turned = ValidatorSet::new(Epoch(3), turned).unwrap();
        assert_eq!(
            BTreeSet::from([
                four.digest(),
                other.digest(),
                turned.digest(),
                test_validator_set(5).digest()
            ])
            .len(),
            4
        );
    }

    #[test]
    fn invalid_validator_set_is_rejected() {
        assert_eq!(
            ValidatorSet::new(Epoch(0), test_public_keys(3)),
            Err(ValidatorSetError::Quorum(QuorumError(3)))
        );

        let mut twice = test_public_keys(4);
        twice[3] = twice[0];
        assert_eq!(
            ValidatorSet::new(Epoch(0), twice),
            Err(ValidatorSetError::Twice(Seat(3)))
        );

        let many = vec![[0u8; 32]; MAX_VALIDATORS + 1];
        assert_eq!(
            ValidatorSet::new(Epoch(0), many),
            Err(ValidatorSetError::TooMany(MAX_VALIDATORS + 1))
        );
    }
}
