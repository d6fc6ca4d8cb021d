//! The CAs that a process trusts. They can change while it runs (`rotation.rs`).
//!
//! A process learns of a change from the certificate chain that a metadata node shows in a handshake, and then renews
//! its own certificate, which brings the new set of CAs. A metadata node closes its connections when its own stage
//! changes, so nobody has to poll.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, RootCertStore, SignatureScheme};
use tokio::sync::watch;
use wmall_proto::Role;
use wmall_proto::identity::{Actor, Revocation};
use wmall_proto::trust::{Sighting, TrustReport, TrustStage};

use crate::certificate::{fingerprint, stage_of_chain};
use crate::clock::now_ms;
use crate::error::TlsError;
use crate::identity::{Identity, Peer};
use crate::provider::provider;

/// Maximum number of pairs of a principal and a stage whose last call a metadata node remembers.
const MAX_SIGHTINGS: usize = 16_384;

/// The CAs of one identity, ready to verify chains.
#[derive(Debug)]
pub(crate) struct TrustedCas {
    pub(crate) stage: TrustStage,
    pub(crate) oldest_fingerprint: [u8; 32],
    newest_fingerprint: [u8; 32],
    pub(crate) ends_ms: u64,
    servers: Arc<WebPkiServerVerifier>,
    clients: Arc<dyn ClientCertVerifier>,
}

impl TrustedCas {
    pub(crate) fn of(identity: &Identity) -> Result<Self, TlsError> {
        let mut roots = RootCertStore::empty();
        for ca in identity.cas() {
            roots.add(ca.clone())?;
        }

        let roots = Arc::new(roots);
        let provider = Arc::new(provider());
        Ok(Self {
            stage: identity.trust_stage(),
            oldest_fingerprint: identity.ca_fingerprint(),
            newest_fingerprint: fingerprint(identity.newest_ca()),
            ends_ms: identity.ca_ends_ms(),
            servers: WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone())
                .build()?,
            clients: WebPkiClientVerifier::builder_with_provider(roots, provider).build()?,
        })
    }

    /// Returns whether a caller with this chain would be accepted now.
    pub(crate) fn accepts(&self, chain: &[CertificateDer<'_>]) -> bool {
        chain.split_first().is_some_and(|(own, issuers)| {
            self.clients
                .verify_client_cert(own, issuers, UnixTime::now())
                .is_ok()
        })
    }
}

type Sightings = BTreeMap<(Actor, TrustStage), (Peer, Instant)>;

/// Verifies the peers of all handshakes with the process's current CAs.
#[derive(Debug)]
pub(crate) struct Trust {
    /// Notifies its receivers when the stage changes.
    pub(crate) cas: watch::Sender<Arc<TrustedCas>>,
    /// The latest stage that a metadata node has shown.
    pub(crate) announced: watch::Sender<TrustStage>,
    pub(crate) is_metadata_node: bool,
    sightings: Mutex<Sightings>,
}

impl Trust {
    pub(crate) fn new(identity: &Identity) -> Result<Arc<Self>, TlsError> {
        Ok(Arc::new(Self {
            cas: watch::Sender::new(Arc::new(TrustedCas::of(identity)?)),
            announced: watch::Sender::new(TrustStage::FIRST),
            is_metadata_node: identity.peer().role == Role::Metadata,
            sightings: Mutex::default(),
        }))
    }

    pub(crate) fn current(&self) -> Arc<TrustedCas> {
        self.cas.borrow().clone()
    }

    pub(crate) fn replace(&self, cas: TrustedCas) {
        self.cas.send_if_modified(|current| {
            let before = std::mem::replace(current, Arc::new(cas));
            before.stage != current.stage
        });
    }

    /// Wakes the renewal if `stage` is later than this process's, also if an earlier attempt to reach it has failed.
    pub(crate) fn announce(&self, stage: TrustStage) {
        if stage > self.current().stage {
            self.announced
                .send_modify(|latest| *latest = stage.max(*latest));
        }
    }

    /// Returns whether a metadata node has shown a later stage than this process's.
    pub(crate) fn is_behind(&self) -> bool {
        let announced = *self.announced.borrow();
        announced > self.current().stage
    }

    /// Takes note of an authenticated peer's chain, and returns the peer's stage.
    pub(crate) fn observe(&self, peer: &Peer, chain: &[CertificateDer<'_>]) -> TrustStage {
        let stage = stage_of_chain(chain);
        if peer.role == Role::Metadata {
            self.announce(stage);
        }
        stage
    }

    fn sightings(&self) -> MutexGuard<'_, Sightings> {
        self.sightings
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Remembers that a peer has just called, if this process is a metadata node.
    pub(crate) fn record_call(&self, peer: &Peer, stage: TrustStage) {
        if !self.is_metadata_node || peer.role == Role::Metadata {
            return;
        }

        let mut sightings = self.sightings();
        sightings.insert((peer.actor(), stage), (peer.clone(), Instant::now()));
        if sightings.len() > MAX_SIGHTINGS {
            let oldest = sightings.iter().min_by_key(|(_, (_, at))| *at);
            if let Some(key) = oldest.map(|(key, _)| key.clone()) {
                sightings.remove(&key);
            }
        }
    }

    /// Leaves out the callers whose certificates have ended anyway.
    pub(crate) fn report(&self, revoked: &[Revocation]) -> TrustReport {
        let cas = self.current();
        let now = now_ms();
        let sightings = self.sightings();
        let valid = sightings
            .iter()
            .filter(|(_, (peer, _))| peer.is_valid(now) && !peer.is_revoked(revoked));

        TrustReport {
            stage: cas.stage,
            ca: cas.newest_fingerprint,
            ends_ms: cas.ends_ms,
            sightings: Vec::from_iter(valid.map(|((actor, stage), (_, at))| Sighting {
                actor: actor.clone(),
                stage: *stage,
                age_ms: at.elapsed().as_millis() as u64,
            })),
        }
    }
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let servers = &self.current().servers;
        servers.verify_server_cert(own, issuers, name, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let servers = &self.current().servers;
        servers.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let servers = &self.current().servers;
        servers.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.current().servers.supported_verify_schemes()
    }
}

impl ClientCertVerifier for Trust {
    /// A caller has only one certificate, and needs no hint to choose it.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.current().clients.verify_client_cert(own, issuers, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let clients = &self.current().clients;
        clients.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let clients = &self.current().clients;
        clients.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.current().clients.supported_verify_schemes()
    }
}
