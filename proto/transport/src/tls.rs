//! TLS 1.3 with mutual authentication, without session resumption or early data. The join port is the
//! exception: its client has no certificate yet, and identifies the cluster by the fingerprint of the CA.

use std::sync::Arc;

use quinn::crypto::rustls::{HandshakeData, QuicClientConfig, QuicServerConfig};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio_rustls::{TlsAcceptor, TlsConnector};
use wmall_proto::join::JOIN_ALPN;
use wmall_proto::{ALPN, Role, TRACED_ALPN, WIDE_AREA_ALPN};

use crate::certificate::fingerprint;
use crate::credentials::Credentials;
use crate::error::TlsError;
use crate::identity::{Identity, Peer};
use crate::provider::provider;

/// The first version of the wire protocol in which a data node may listen on TCP. From this version
/// on, it also accepts shards directly from a gateway, and batches for erasure-coded pools.
pub(crate) const TCP_AND_SHARDS_PROTOCOL_VERSION: u16 = 4;
const TCP_AND_SHARDS_ALPN: &[u8] = b"wmall/4";
const TCP_ALPN: &[u8] = b"wmall-tcp/1";

#[derive(Clone)]
pub(crate) struct ServerTls {
    pub(crate) quic: Arc<QuicServerConfig>,
    pub(crate) tcp: TlsAcceptor,
}

/// Returns the identity in the certificate of a TCP connection's peer.
pub(crate) fn tcp_peer(connection: &rustls::CommonState) -> Option<Peer> {
    Peer::of_certificate(connection.peer_certificates()?.first()?).ok()
}

fn root_cert_store(ca: &CertificateDer<'static>) -> Result<Arc<RootCertStore>, rustls::Error> {
    let mut roots = RootCertStore::empty();
    roots.add(ca.clone())?;
    Ok(Arc::new(roots))
}

/// Returns the ALPN protocols that this release supports, newest first.
fn supported_alpn_protocols() -> Vec<Vec<u8>> {
    [TCP_AND_SHARDS_ALPN, WIDE_AREA_ALPN, TRACED_ALPN, ALPN]
        .map(Vec::from)
        .into()
}

/// Returns the version of the wire protocol that a connection has negotiated.
pub(crate) fn negotiated_version(connection: &quinn::Connection) -> u16 {
    let data = connection
        .handshake_data()
        .and_then(|data| data.downcast::<HandshakeData>().ok());
    match data.and_then(|data| data.protocol).as_deref() {
        Some(TCP_AND_SHARDS_ALPN) => TCP_AND_SHARDS_PROTOCOL_VERSION,
        Some(WIDE_AREA_ALPN) => 3,
        Some(TRACED_ALPN) => 2,
        _ => 1,
    }
}

fn without_resumption(
    mut config: rustls::ServerConfig,
    protocols: Vec<Vec<u8>>,
) -> Arc<rustls::ServerConfig> {
    config.alpn_protocols = protocols;
    config.send_tls13_tickets = 0;
    config.max_early_data_size = 0;
    Arc::new(config)
}

pub(crate) fn server_tls_configs(credentials: Arc<Credentials>) -> Result<ServerTls, TlsError> {
    let config = rustls::ServerConfig::builder_with_provider(Arc::new(provider()))
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_client_cert_verifier(credentials.trust.clone())
        .with_cert_resolver(credentials);

    Ok(ServerTls {
        quic: Arc::new(without_resumption(config.clone(), supported_alpn_protocols()).try_into()?),
        tcp: without_resumption(config, vec![TCP_ALPN.to_vec()]).into(),
    })
}

pub(crate) fn client_tls_configs(
    credentials: Arc<Credentials>,
) -> Result<(Arc<QuicClientConfig>, TlsConnector), TlsError> {
    let mut config = rustls::ClientConfig::builder_with_provider(Arc::new(provider()))
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(credentials.trust.clone())
        .with_client_cert_resolver(credentials);
    config.alpn_protocols = supported_alpn_protocols();
    config.resumption = Resumption::disabled();
    config.enable_early_data = false;
    let quic = QuicClientConfig::try_from(config.clone())?;

    config.alpn_protocols = vec![TCP_ALPN.to_vec()];
    Ok((Arc::new(quic), Arc::new(config).into()))
}

/// Builds the TLS configuration of the join port. It requests no client certificate, and appends the CA
/// certificate to the chain, so that a client that knows the CA fingerprint can verify the chain.
pub(crate) fn join_server_config(identity: &Identity) -> Result<Arc<QuicServerConfig>, TlsError> {
    let mut chain = identity.chain.clone();
    chain.push(identity.ca.clone());
    let provider = provider();
    let key = CertifiedKey::from_der(chain, identity.key.clone_key(), &provider)?;

    let config = rustls::ServerConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(key)));
    Ok(Arc::new(
        without_resumption(config, vec![JOIN_ALPN.to_vec()]).try_into()?,
    ))
}

pub(crate) fn join_client_config(
    ca_fingerprint: [u8; 32],
) -> Result<Arc<QuicClientConfig>, TlsError> {
    let provider = Arc::new(provider());
    let verifier = Arc::new(PinnedCaVerifier {
        fingerprint: ca_fingerprint,
        provider: provider.clone(),
    });

    let mut config = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    config.alpn_protocols = vec![JOIN_ALPN.to_vec()];
    config.resumption = Resumption::disabled();
    Ok(Arc::new(QuicClientConfig::try_from(config)?))
}

/// A verifier that finds the CA in the server's chain by its fingerprint, and then checks the signatures,
/// name and validity period as usual.
#[derive(Debug)]
struct PinnedCaVerifier {
    fingerprint: [u8; 32],
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for PinnedCaVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        // Only metadata nodes may see join tokens, so reject any other role.
        let peer = Peer::of_certificate(end_entity)
            .map_err(|_| CertificateError::ApplicationVerificationFailure)?;
        if peer.role != Role::Metadata {
            return Err(CertificateError::ApplicationVerificationFailure.into());
        }

        let pinned = |c: &&CertificateDer<'_>| fingerprint(c) == self.fingerprint;
        let ca = intermediates
            .iter()
            .find(pinned)
            .ok_or(CertificateError::UnknownIssuer)?;

        let roots = root_cert_store(&ca.clone().into_owned())?;
        let verifier = WebPkiServerVerifier::builder_with_provider(roots, self.provider.clone())
            .build()
            .map_err(|e| rustls::Error::General(e.to_string()))?;
        verifier.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::Error::General("TLS 1.2 is not supported".into()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider
            .signature_verification_algorithms
            .supported_schemes()
    }
}
