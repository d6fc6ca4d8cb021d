//! The signed tokens that their issuers have revoked.
//!
//! A node signs each name that its token file revokes, and the nodes pass these signatures on. A revocation therefore
//! reaches followers and later validators, whose operators have never heard of the token.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use bincode::{Decode, Encode};
use wmall_chain_base::SignedToken;
use wmall_keys::SigningKey;
use wmall_ledger::{decode, encode};
use wmall_rbft::{ChainId, Checker, PublicKey, Signature, Zip215};
use wmall_runtime::folder::write_durably;

const FILE: &str = "revocations";
/// An issuer's further revocations apply only to the nodes whose token files list them.
const MAX_REVOCATIONS_PER_ISSUER: usize = 1000;

/// The tokens that one issuer has signed under one name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct TokenName {
    issuer: PublicKey,
    name_hash: [u8; 32],
}

impl TokenName {
    pub(crate) fn new(issuer: PublicKey, name: &str) -> Self {
        let name_hash = *blake3::hash(name.as_bytes()).as_bytes();
        Self { issuer, name_hash }
    }

    fn signing_digest(&self, chain: &ChainId) -> [u8; 32] {
        blake3::derive_key(
            "wmall 2027 token revocation v1",
            &encode(&(chain.0.0, self)),
        )
    }
}

pub(crate) type SignedRevocations = BTreeMap<TokenName, Signature>;

pub(crate) struct Revocations {
    directory: PathBuf,
    chain: ChainId,
    known: Mutex<SignedRevocations>,
}

impl Revocations {
    /// Loads the revocations of a data directory. Peers replace those of a missing or damaged file.
    pub(crate) fn load(directory: &Path, chain: ChainId) -> Self {
        let bytes = std::fs::read(directory.join(FILE)).unwrap_or_default();
        Self {
            directory: directory.into(),
            chain,
            known: Mutex::new(decode(&bytes).unwrap_or_default()),
        }
    }

    fn lock(&self) -> MutexGuard<'_, SignedRevocations> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn contains(&self, name: &TokenName) -> bool {
        self.lock().contains_key(name)
    }

    /// Returns the revocations that are worth passing on. Nobody accepts the tokens of another issuer.
    pub(crate) fn of_validators(&self, validators: &[PublicKey]) -> SignedRevocations {
        let mut known = self.lock().clone();
        known.retain(|name, _| validators.contains(&name.issuer));
        known
    }

    fn has_room_for(&self, name: &TokenName) -> bool {
        let known = self.lock();
        let [first, last] = [0, 0xff].map(|byte| TokenName {
            issuer: name.issuer,
            name_hash: [byte; 32],
        });
        !known.contains_key(name) && known.range(first..=last).count() < MAX_REVOCATIONS_PER_ISSUER
    }

    /// Keeps the new revocations that one of `issuers` has signed. Stops at the first forgery. Can block on the disk.
    pub(crate) fn merge(&self, offered: SignedRevocations, issuers: &[PublicKey]) {
        let count = self.lock().len();
        for (name, signature) in offered {
            if !issuers.contains(&name.issuer) || !self.has_room_for(&name) {
                continue;
            }
            if !Zip215.check(&name.issuer, &name.signing_digest(&self.chain), &signature) {
                break;
            }
            self.lock().insert(name, signature);
        }

        let changed = Some(self.lock()).filter(|known| known.len() > count);
        if let Some(bytes) = changed.map(|known| encode(&*known))
            && let Err(error) = write_durably(&self.directory, FILE, &bytes, 0o644)
        {
            tracing::warn!(%error, "cannot record the revoked tokens");
        }
    }

    /// Signs the revocations of a token file that are not signed yet. Can block on a PKCS#11 token.
    pub(crate) fn sign_listed(&self, token_file: &str, key: &SigningKey) {
        let revoked =
            SignedToken::revoked_names(token_file).map(|name| TokenName::new(key.public(), name));

        let new = revoked.filter(|name| self.has_room_for(name));
        let sign =
            |name: TokenName| Some((name, key.sign(&name.signing_digest(&self.chain)).ok()?));
        self.merge(new.map_while(sign).collect(), &[key.public()]);
    }
}

/// Returns a hash by which two nodes find out that they have the same revocations.
pub(crate) fn fingerprint(revocations: &SignedRevocations) -> [u8; 32] {
    *blake3::hash(&encode(&Vec::from_iter(revocations.keys()))).as_bytes()
}

#[cfg(test)]
mod tests {
    use wmall_chain_api::KeyFile;
    use wmall_rbft::Digest;

    use super::*;

    #[test]
    fn only_the_issuers_revocation_spreads_and_survives_a_restart() {
        let chain = ChainId(Digest([1; 32]));
        let [issuer, other] = [1, 2].map(|seed| SigningKey::from(KeyFile::of_seed([seed; 32])));
        let validators = [issuer.public(), other.public()];
        let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let load = |index: usize| Revocations::load(directories[index].path(), chain);
        let shop = TokenName::new(issuer.public(), "shop");

        let origin = load(0);
        origin.sign_listed("accept signed\r\n revoked  shop\r\n", &issuer);
        let offered = origin.of_validators(&validators);

        let forged = TokenName::new(other.public(), "shop");
        load(1).merge([(forged, offered[&shop])].into(), &validators);
        load(1).merge(offered.clone(), &validators[1..]);
        assert_eq!(load(1).of_validators(&validators), [].into());

        load(1).merge(offered, &validators);
        assert!(load(1).contains(&shop));
    }
}
