//! The keys of sealed content, and which of them may decrypt an object that has no *binding*: the
//! MAC that ties an object's content to its name.
//!
//! Release 0.2.0 seals with a keyring's last secret, and writes no binding. Each secret is
//! therefore preceded by a *bound twin*: a secret derived from it, with which later releases seal.
//! Content sealed with a twin must have a binding, so stripping the binding cannot make an object
//! look as if 0.2.0 had written it.

use std::sync::Arc;

use wmall_proto::marks::Mark;
use wmall_proto::{ErrorCode, RpcError};

/// Prefix of the reason in every decryption error.
pub(crate) const DECRYPTION_ERROR_PREFIX: Mark = Mark::UNDECRYPTABLE;
pub(crate) const KEY_ID_BYTES: usize = 8;

pub(super) type KeyId = [u8; KEY_ID_BYTES];

/// Derives a second key from `secret`, called its bound twin. Content sealed with the twin is
/// accepted only with a binding, the MAC that ties it to its object name.
pub(crate) fn derive_bound_twin_key(secret: &[u8; 32]) -> [u8; 32] {
    blake3::derive_key("wmall 2026 bound key v1", secret)
}

/// Derives the value that marks a keyring as strict when it directly follows `secret` in the list
/// of secrets. With a strict keyring, readers reject every object that is not bound to its name,
/// whichever key sealed it.
pub(crate) fn derive_strict_keyring_marker(secret: &[u8; 32]) -> [u8; 32] {
    blake3::derive_key("wmall 2026 strict keyring v1", secret)
}

#[derive(Clone, Copy)]
pub(super) struct SealKey {
    pub(super) id: KeyId,
    pub(super) secret: [u8; 32],
    needs_binding: bool,
}

/// The keys of sealed content. The current one encrypts, and all of them decrypt.
#[derive(Clone)]
pub struct SealKeys {
    keys: Arc<[SealKey]>,
    /// Whether these keys are meant for an object that has no valid binding, the MAC that ties its
    /// content to its name.
    lacks_binding: bool,
}

impl SealKeys {
    /// Creates the set from random secrets, the current one last.
    pub fn new(secrets: impl IntoIterator<Item = [u8; 32]>) -> Self {
        let secrets = Vec::from_iter(secrets);
        let is_strict = secrets
            .windows(2)
            .any(|pair| pair[1] == derive_strict_keyring_marker(&pair[0]));

        let mut keys = Vec::from_iter(secrets.iter().map(|secret| {
            let hash = blake3::derive_key("wmall 2026 seal key id v1", secret);
            SealKey {
                id: std::array::from_fn(|at| hash[at]),
                secret: *secret,
                needs_binding: is_strict,
            }
        }));

        // A keyring lists each derived key (see `derive_bound_twin_key`) before the secret that it comes from.
        // Swap each such pair, so that the newest derived key comes last and encrypts new content.
        for at in
            (1..secrets.len()).filter(|at| secrets[at - 1] == derive_bound_twin_key(&secrets[*at]))
        {
            keys.swap(at - 1, at);
            keys[at].needs_binding = true;
        }

        Self {
            keys: keys.into(),
            lacks_binding: false,
        }
    }

    /// Returns the number of keys.
    pub fn count(&self) -> usize {
        self.keys.len()
    }

    /// Returns the ids of the keys, the current one last. Each stored segment starts with the id of its key.
    pub fn ids(&self) -> Vec<[u8; KEY_ID_BYTES]> {
        self.keys.iter().map(|key| key.id).collect()
    }

    /// Returns whether objects sealed with the current key are bound to their names. Readers then
    /// detect content that was swapped with another object's, or spliced together from several.
    pub fn binds(&self) -> bool {
        self.keys.last().is_some_and(|key| key.needs_binding)
    }

    /// Returns whether readers reject every object that lacks a binding, the MAC that ties its
    /// content to its name.
    pub fn is_strict(&self) -> bool {
        self.keys.iter().all(|key| key.needs_binding)
    }

    pub(super) fn for_unbound_object(self) -> Self {
        Self {
            lacks_binding: true,
            ..self
        }
    }

    pub(super) fn current(&self) -> Result<&SealKey, RpcError> {
        self.keys
            .last()
            .ok_or_else(|| RpcError::internal("there is no key to seal with"))
    }

    pub(super) fn find_usable_key(&self, id: &[u8]) -> Result<&SealKey, RpcError> {
        let key = self.keys.iter().find(|key| key.id == id).ok_or_else(|| {
            RpcError::new(ErrorCode::Denied, format!("{DECRYPTION_ERROR_PREFIX} with any key that this client has"))
                .hint("check the keyring with `wmall seal show`; `wmall get CID` downloads the stored bytes")
        })?;

        if key.needs_binding && self.lacks_binding {
            let reason = format!(
                "{DECRYPTION_ERROR_PREFIX}: nothing shows that a reader stored it under this name, so it may be swapped or spliced"
            );
            return Err(RpcError::new(ErrorCode::Corrupt, reason)
                .hint("`wmall ls --removed` lists earlier versions; `wmall get CID --keys-of BUCKET` skips this check"));
        }
        Ok(key)
    }

    /// Returns each key as a set of its own, the current one first. Internal and unstable.
    #[doc(hidden)]
    pub fn each_alone(&self) -> Vec<Self> {
        let ids = self.ids().into_iter().rev();
        Vec::from_iter(ids.filter_map(|id| self.restricted_to_key(&id).ok()))
    }

    /// Returns only the key with this id.
    pub(crate) fn restricted_to_key(&self, id: &[u8]) -> Result<Self, RpcError> {
        Ok(Self {
            keys: [*self.find_usable_key(id)?].into(),
            lacks_binding: self.lacks_binding,
        })
    }
}
