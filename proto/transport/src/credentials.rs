//! The identity that a process currently presents. It can be renewed at run time: new handshakes use the
//! newest certificate, and established connections keep the one they started with.

use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use crate::error::TlsError;
use crate::identity::{Identity, Peer, certified_key};
use crate::trust::{Trust, TrustedCas};

struct CurrentIdentity {
    key: Arc<CertifiedKey>,
    peer: Peer,
    /// Number of renewals so far. Connections dialled before the latest renewal are replaced.
    generation: u64,
}

/// Supplies the process's current certificate and key to TLS handshakes, as a server and as a
/// client.
pub(crate) struct Credentials {
    current: RwLock<CurrentIdentity>,
    pub(crate) trust: Arc<Trust>,
}

impl Credentials {
    pub(crate) fn new(identity: &Identity) -> Result<Arc<Self>, TlsError> {
        let current = CurrentIdentity {
            key: certified_key(identity)?,
            peer: identity.peer().clone(),
            generation: 0,
        };
        Ok(Arc::new(Self {
            current: RwLock::new(current),
            trust: Trust::new(identity)?,
        }))
    }

    pub(crate) fn peer(&self) -> Peer {
        self.current
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .peer
            .clone()
    }

    pub(crate) fn renewal_count(&self) -> u64 {
        self.current
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .generation
    }

    /// Uses `identity` for all later handshakes.
    pub(crate) fn renew(&self, identity: &Identity) -> Result<(), TlsError> {
        let key = certified_key(identity)?;
        let cas = TrustedCas::of(identity)?;

        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        *current = CurrentIdentity {
            key,
            peer: identity.peer().clone(),
            generation: current.generation + 1,
        };
        drop(current);

        // Replace the CAs last: that closes connections, whose peers must then see the new certificate.
        self.trust.replace(cas);
        Ok(())
    }

    fn key(&self) -> Arc<CertifiedKey> {
        self.current
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .key
            .clone()
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credentials({:?})", self.peer())
    }
}

impl ResolvesServerCert for Credentials {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.key())
    }
}

impl ResolvesClientCert for Credentials {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.key())
    }

    fn has_certs(&self) -> bool {
        true
    }
}
