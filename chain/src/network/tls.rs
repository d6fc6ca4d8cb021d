//! TLS configuration for peer connections. Each process generates a self-signed certificate, which proves
//! nothing. Peers are authenticated by their consensus keys, in the handshake of `hello.rs`.

use std::sync::Arc;
use std::time::Duration;

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{ClientConfig, IdleTimeout, ServerConfig, TransportConfig, VarInt};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, SignatureScheme};

use super::budget::MAX_STREAM_WINDOW_BYTES;
use super::wire::StreamClass;

/// Name and version of the protocol between validators.
const ALPN: &[u8] = b"wmall-chain/1";
pub(super) const SERVER_NAME: &str = "validator";
/// Idle timeout, after which a connection counts as dead.
const IDLE_TIMEOUT: Duration = Duration::from_secs(4);
/// Maximum number of concurrent request streams that a peer may open on one connection.
const MAX_REQUEST_STREAMS: u32 = 16;

/// A certificate verifier that accepts any certificate.
#[derive(Debug)]
struct AcceptAnyCertificate;

impl ServerCertVerifier for AcceptAnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::Error::General("TLS 1.3 only".into()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = default_provider().signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signed, &algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        default_provider()
            .signature_verification_algorithms
            .supported_schemes()
    }
}

/// Returns the QUIC limits of a connection. `send` and `receive` are the flow-control windows in bytes.
pub(super) fn transport_config(send: u32, receive: u32) -> TransportConfig {
    let mut config = TransportConfig::default();
    config
        .max_concurrent_uni_streams(VarInt::from_u32(StreamClass::ALL.len() as u32))
        .max_concurrent_bidi_streams(VarInt::from_u32(MAX_REQUEST_STREAMS))
        .receive_window(VarInt::from_u32(2 * receive))
        .send_window(u64::from(send))
        .stream_receive_window(VarInt::from_u32(receive))
        .datagram_receive_buffer_size(None)
        .max_idle_timeout(IdleTimeout::try_from(IDLE_TIMEOUT).ok());
    config
}

fn error_to_string(error: impl ToString) -> String {
    error.to_string()
}

/// Returns the server and client configurations, without the tuning for a particular peer.
pub(super) fn server_and_client_configs() -> Result<(ServerConfig, ClientConfig), String> {
    let key_pair =
        rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(error_to_string)?;
    let certificate = rcgen::CertificateParams::new([SERVER_NAME.into()])
        .and_then(|parameters| parameters.self_signed(&key_pair))
        .map_err(error_to_string)?;
    let key = PrivatePkcs8KeyDer::from(key_pair.serialize_der());
    let provider = Arc::new(default_provider());
    let tls13 = &[&rustls::version::TLS13];

    let server = rustls::ServerConfig::builder_with_provider(provider.clone());
    let server = server
        .with_protocol_versions(tls13)
        .map_err(error_to_string)?
        .with_no_client_auth();
    let mut server = server
        .with_single_cert(vec![certificate.der().clone()], key.into())
        .map_err(error_to_string)?;
    server.alpn_protocols = vec![ALPN.to_vec()];

    let client = rustls::ClientConfig::builder_with_provider(provider);
    let client = client
        .with_protocol_versions(tls13)
        .map_err(error_to_string)?;
    let client = client
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AcceptAnyCertificate));
    let mut client = client.with_no_client_auth();
    client.alpn_protocols = vec![ALPN.to_vec()];

    let mut server = ServerConfig::with_crypto(Arc::new(
        QuicServerConfig::try_from(server).map_err(error_to_string)?,
    ));
    server.transport_config(Arc::new(transport_config(
        MAX_STREAM_WINDOW_BYTES,
        MAX_STREAM_WINDOW_BYTES,
    )));
    let client = QuicClientConfig::try_from(client).map_err(error_to_string)?;
    Ok((server, ClientConfig::new(Arc::new(client))))
}
