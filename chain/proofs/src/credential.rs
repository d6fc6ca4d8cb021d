//! BBS credentials with one pseudonym per context, in the suite BLS12-381-SHA-256.
//!
//! The holder commits to a secret once. The issuer signs that commitment and the attributes without learning the secret,
//! so not even the issuer can compute the holder's pseudonyms.

use bls12_381_plus::{G1Affine, G2Affine};
use zkryptium::bbsplus::commitment::BlindFactor;
use zkryptium::bbsplus::keys::BBSplusPublicKey;
use zkryptium::bbsplus::pseudonym::{BBSplusPseudonym, PseudonymSecret};
use zkryptium::keys::pair::KeyPair;
use zkryptium::schemes::algorithms::BbsBls12381Sha256 as Suite;
use zkryptium::schemes::generics::{BlindSignature, Commitment, PoKSignature};

use crate::{Binding, ProofError};

/// Maximum number of signed messages.
pub const MAX_MESSAGES: usize = 16;
/// Length of a holder's commitment with its proof.
pub const REQUEST_BYTES: usize = G1_POINT_BYTES + 3 * SCALAR_BYTES;
/// Length of a signature.
pub const SIGNATURE_BYTES: usize = G1_POINT_BYTES + SCALAR_BYTES;
/// Length of a pseudonym.
pub const PSEUDONYM_BYTES: usize = G1_POINT_BYTES;
const G1_POINT_BYTES: usize = 48;
const SCALAR_BYTES: usize = 32;

/// Whether `bytes` start with `count` points of G1, none of them the identity. The library accepts the identity, with
/// which anyone could forge a proof.
fn starts_with_valid_g1_points(bytes: &[u8], count: usize) -> bool {
    let is_valid = |point: &[u8; G1_POINT_BYTES]| {
        G1Affine::from_compressed(point)
            .into_option()
            .is_some_and(|point| !bool::from(point.is_identity()))
    };
    bytes
        .as_chunks()
        .0
        .get(..count)
        .is_some_and(|points| points.iter().all(is_valid))
}

fn parse_issuer_public_key(bytes: &[u8]) -> Option<BBSplusPublicKey> {
    let point = G2Affine::from_compressed(bytes.try_into().ok()?).into_option()?;
    (!bool::from(point.is_identity())).then(|| BBSplusPublicKey::from_bytes(bytes).ok())?
}

/// Whether `bytes` are an issuer's public key.
pub fn is_issuer_key(bytes: &[u8]) -> bool {
    parse_issuer_public_key(bytes).is_some()
}

/// Returns zero as the issuer's contribution to the holder's secret, so that a pseudonym stays the
/// same from one credential to the next.
fn zero_issuer_entropy() -> Result<PseudonymSecret, ProofError> {
    PseudonymSecret::from_bytes(&[0; SCALAR_BYTES]).map_err(ProofError::from_reason)
}

/// An issuer's secret key.
pub struct IssuerKey(KeyPair<Suite>);

impl IssuerKey {
    /// Derives the key from a secret seed.
    ///
    /// # Errors
    ///
    /// Fails only if the library does.
    pub fn of_seed(seed: &[u8; 32]) -> Result<Self, ProofError> {
        KeyPair::<Suite>::generate(
            &blake3::derive_key("wmall 2026 issuer key v1", seed),
            None,
            None,
        )
        .map(Self)
        .map_err(ProofError::from_reason)
    }

    /// Returns the public key.
    pub fn public(&self) -> Vec<u8> {
        self.0.public_key().to_bytes().into()
    }

    /// Signs `messages` together with the secret that `request` commits to.
    ///
    /// # Errors
    ///
    /// Fails if the request is invalid.
    pub fn sign(
        &self,
        request: &[u8],
        header: &[u8],
        messages: &[Vec<u8>],
    ) -> Result<Vec<u8>, ProofError> {
        if request.len() != REQUEST_BYTES || !starts_with_valid_g1_points(request, 1) {
            return Err(ProofError::from_reason("the holder's request is malformed"));
        }

        let secret = self.0.private_key();
        let public = self.0.public_key();
        BlindSignature::<Suite>::blind_sign_with_nym(
            secret,
            public,
            Some(request),
            1,
            Some(header),
            &zero_issuer_entropy()?,
            Some(messages),
        )
        .map(|signature| signature.to_bytes().into())
        .map_err(ProofError::from_reason)
    }
}

/// A holder's secret, and the factor that blinds it in the request.
pub type HolderSecret = [u8; 2 * SCALAR_BYTES];

/// Generates a holder's secret, and the request that commits to it.
///
/// # Errors
///
/// Fails only if the library does.
pub fn request() -> Result<(HolderSecret, Vec<u8>), ProofError> {
    let secret = PseudonymSecret::random();
    let (request, blind) = Commitment::<Suite>::commit_with_nym(None, vec![secret.clone()])
        .map_err(ProofError::from_reason)?;
    let both = [secret.to_bytes(), blind.to_bytes()].concat();
    Ok((
        both.try_into()
            .map_err(|_| ProofError::from_reason("a scalar has another length"))?,
        request.to_bytes(),
    ))
}

/// A signed credential with its holder's secret.
#[derive(Clone)]
#[expect(
    missing_docs,
    reason = "the fields are the arguments and the result of `IssuerKey::sign`"
)]
pub struct Credential {
    pub issuer_key: Vec<u8>,
    pub header: Vec<u8>,
    pub messages: Vec<Vec<u8>>,
    pub signature: Vec<u8>,
    pub secret: HolderSecret,
}

/// Returns the length of a proof that hides `hidden` of the signed messages.
pub fn proof_length(hidden: usize) -> usize {
    // A proof has three points, and one scalar for each hidden message. Of its six other scalars,
    // four are in every BBS proof, and two hide the holder's secret and its blinding factor.
    3 * G1_POINT_BYTES + (hidden.min(MAX_MESSAGES) + 6) * SCALAR_BYTES
}

impl Credential {
    /// Parses the issuer's key, the holder's secret and the blinding factor.
    fn parse_key_and_secrets(
        &self,
    ) -> Result<(BBSplusPublicKey, Vec<PseudonymSecret>, BlindFactor), ProofError> {
        let key = parse_issuer_public_key(&self.issuer_key)
            .filter(|_| starts_with_valid_g1_points(&self.signature, 1));
        let (Some(key), [secret, blind]) = (key, self.secret.as_chunks().0) else {
            return Err(ProofError::from_reason("the credential is malformed"));
        };

        let secret = PseudonymSecret::from_bytes(secret).map_err(ProofError::from_reason)?;
        Ok((
            key,
            vec![secret],
            BlindFactor::from_bytes(blind).map_err(ProofError::from_reason)?,
        ))
    }

    /// Whether the issuer has signed these messages for this secret.
    pub fn is_valid(&self) -> bool {
        let check = || {
            let (key, secret, blind) = self.parse_key_and_secrets().ok()?;
            let signature =
                BlindSignature::<Suite>::from_bytes(self.signature.as_slice().try_into().ok()?)
                    .ok()?;
            let header = Some(&self.header[..]);
            let messages = Some(&self.messages[..]);
            signature
                .verify_finalize_with_nym(&key, header, messages, None, secret, None, Some(&blind))
                .ok()
        };
        check().is_some()
    }

    /// Returns the holder's pseudonym in `context`, and a proof that discloses the messages at `disclosed`.
    ///
    /// # Errors
    ///
    /// Fails if the credential is malformed, or an index is out of range.
    pub fn show(
        &self,
        binding: &Binding,
        context: &[u8],
        disclosed: &[usize],
    ) -> Result<(Vec<u8>, Vec<u8>), ProofError> {
        let (key, secret, blind) = self.parse_key_and_secrets()?;
        let (proof, pseudonym) = PoKSignature::<Suite>::proof_gen_with_nym(
            &key,
            &self.signature,
            Some(&self.header),
            Some(binding),
            &secret,
            context,
            Some(&self.messages),
            None,
            Some(disclosed),
            None,
            Some(&blind),
        )
        .map_err(ProofError::from_reason)?;
        Ok((pseudonym.to_bytes(), proof.to_bytes()))
    }
}

/// A presentation of a credential: proves that the holder of a credential with these messages has
/// this pseudonym.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Showing {
    /// The hash of the transaction to which the proof is bound.
    pub binding: Binding,
    /// The issuer's public key.
    pub issuer_key: Vec<u8>,
    /// The header that the issuer signed.
    pub header: Vec<u8>,
    /// Every signed message, or `None` for one that stays hidden.
    pub messages: Vec<Option<Vec<u8>>>,
    /// The scope of the pseudonym. A holder has one pseudonym per context.
    pub context: Vec<u8>,
    /// The holder's pseudonym in the context.
    pub pseudonym: Vec<u8>,
    /// The proof.
    pub proof: Vec<u8>,
}

impl Showing {
    /// Verifies the proof.
    pub fn is_valid(&self) -> bool {
        let disclosed = self
            .messages
            .iter()
            .enumerate()
            .filter_map(|(at, message)| Some((at, message.clone()?)));
        let (indexes, messages): (Vec<_>, Vec<_>) = disclosed.unzip();
        let count = self.messages.len();

        let check = || {
            let fits =
                count <= MAX_MESSAGES && self.proof.len() == proof_length(count - indexes.len());
            (fits && self.pseudonym.len() == G1_POINT_BYTES).then_some(())?;
            (starts_with_valid_g1_points(&self.proof, 3)
                && starts_with_valid_g1_points(&self.pseudonym, 1))
            .then_some(())?;

            let key = parse_issuer_public_key(&self.issuer_key)?;
            let pseudonym = BBSplusPseudonym::from_bytes(&self.pseudonym).ok()?;
            let proof = PoKSignature::<Suite>::from_bytes(&self.proof).ok()?;

            let header = Some(&self.header[..]);
            let messages = Some(&messages[..]);
            let indexes = Some(&indexes[..]);
            let binding = Some(&self.binding[..]);
            proof
                .proof_verify_with_nym(
                    &key,
                    header,
                    binding,
                    &pseudonym,
                    &self.context,
                    1,
                    Some(count),
                    messages,
                    None,
                    indexes,
                    None,
                )
                .ok()
        };
        check().is_some()
    }
}

#[cfg(test)]
mod tests;
