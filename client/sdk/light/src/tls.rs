//! Authenticates a remote node: by its key, if that is a validator's or is listed in `authorities`, or else by a
//! certificate authority.
//!
//! The handshake only proves which key the node has. [`NodeTls::connect`] then decides whether to trust that key, before
//! anything is sent.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, SignatureScheme};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use wmall_chain_base::{Hex, NODE_SERVER_NAME, NodeCertificate, is_unset};
use wmall_ledger::{CertifiedCheckpoint, Genesis, LightClient, decode};
use wmall_proto::Address;
use wmall_rbft::PublicKey;

use crate::epochs::{Epochs, advance_light_client_past_epoch};
use crate::error::ChainError;
use crate::tcp::{DIAL_TIMEOUT, connect, host_name_or_ip};

const MAX_EPOCHS_RESPONSE_BYTES: u64 = 4 << 20;

#[derive(Debug)]
struct Verifier {
    authorities: Option<Arc<WebPkiServerVerifier>>,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        match (NodeCertificate::verify(certificate), &self.authorities) {
            (Some(node), _) if node.expires_ms / 1000 < now.as_secs() => Err(CertificateError::Expired.into()),
            (Some(_), _) => Ok(ServerCertVerified::assertion()),
            (None, Some(authorities)) => {
                authorities.verify_server_cert(certificate, intermediates, name, ocsp, now)
            }
            (None, None) => Err(rustls::Error::General(
                "the node's release is older than 0.5.0, so `authorities` must name its certificate".into(),
            )),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(
            message,
            certificate,
            signed,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(
            message,
            certificate,
            signed,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider
            .signature_verification_algorithms
            .supported_schemes()
    }
}

pub(crate) struct NodeTls {
    connector: TlsConnector,
    /// Whether `authorities` has a certificate authority, so that a node may show its operator's own certificate.
    has_authorities: bool,
    /// The nodes that `authorities` lists by their keys.
    listed: Vec<PublicKey>,
    genesis: Genesis,
    epochs: Arc<Mutex<Epochs>>,
}

fn read_authorities(path: &Path) -> Result<(rustls::RootCertStore, Vec<PublicKey>), String> {
    let mut roots = rustls::RootCertStore::empty();
    let mut nodes = Vec::new();
    if is_unset(path) {
        return Ok((roots, nodes));
    }

    let pem = wmall_base::text::read_trimmed(path).map_err(|e| e.to_string())?;
    for certificate in CertificateDer::pem_slice_iter(pem.as_bytes()) {
        let certificate = certificate.map_err(|_| "not a valid PEM certificate")?;
        match NodeCertificate::node_of_authority(&certificate) {
            Some(node) => nodes.push(node),
            None => roots.add(certificate).map_err(|e| e.to_string())?,
        }
    }
    Ok((roots, nodes))
}

impl NodeTls {
    /// The error describes what is wrong with the file `authorities`.
    pub(crate) fn new(
        authorities: &Path,
        genesis: Genesis,
        epochs: Arc<Mutex<Epochs>>,
    ) -> Result<Self, String> {
        let (roots, listed) = read_authorities(authorities)?;
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let has_authorities = !roots.is_empty();
        let authorities = has_authorities.then(|| {
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone()).build()
        });
        let verifier = Verifier {
            authorities: authorities.transpose().map_err(|e| e.to_string())?,
            provider: provider.clone(),
        };

        let client = rustls::ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|e| e.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_no_client_auth();
        Ok(Self {
            connector: TlsConnector::from(Arc::new(client)),
            has_authorities,
            listed,
            genesis,
            epochs,
        })
    }

    /// Whether every node is authenticated by its key.
    pub(crate) fn uses_only_keys(&self) -> bool {
        !self.has_authorities
    }

    /// Returns the validators of the newest epoch that this client has verified.
    pub(crate) fn validators(&self) -> Vec<PublicKey> {
        let epochs = self.epochs.lock().unwrap_or_else(PoisonError::into_inner);
        let of_genesis = || {
            self.genesis
                .validators
                .iter()
                .map(|validator| validator.key)
                .collect()
        };
        epochs.validators().map_or_else(of_genesis, <[_]>::to_vec)
    }

    /// Returns a connection, and the key that the node has proven unless an authority vouches for the node.
    pub(crate) async fn handshake(
        &self,
        node: &Address,
    ) -> io::Result<(TlsStream<TcpStream>, Option<PublicKey>)> {
        let name = match self.has_authorities {
            true => host_name_or_ip(node),
            false => NODE_SERVER_NAME.into(),
        };
        let name = ServerName::try_from(name).map_err(io::Error::other)?;
        let connected = tokio::time::timeout(DIAL_TIMEOUT, connect(node)).await;
        let connected = connected.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
        let stream = self.connector.connect(name, connected).await?;

        let certificate = stream
            .get_ref()
            .1
            .peer_certificates()
            .and_then(<[_]>::first);
        let certificate =
            certificate.ok_or_else(|| io::Error::other("the node has no certificate"))?;
        let key = NodeCertificate::verify(certificate).map(|verified| verified.node);
        Ok((stream, key))
    }

    /// Returns a connection to a node that may see the client's token.
    pub(crate) async fn connect(&self, node: &Address) -> io::Result<TlsStream<TcpStream>> {
        loop {
            let (stream, key) = self.handshake(node).await?;
            let is_trusted =
                |key: &PublicKey| self.listed.contains(key) || self.validators().contains(key);
            let Some(key) = key.filter(|key| !is_trusted(key)) else {
                return Ok(stream);
            };

            // A concurrent connection may have learnt the epoch meanwhile.
            if !self.learn_epochs(stream).await? && !is_trusted(&key) {
                return Err(io::Error::other(format!(
                    "its key {} is not a validator's; to trust a follower, set `authorities` to the output of `wmall chain authorities KEY`",
                    Hex(key)
                )));
            }
        }
    }

    /// Asks an untrusted node to prove later epochs. Returns whether it has.
    async fn learn_epochs(&self, mut stream: TlsStream<TcpStream>) -> io::Result<bool> {
        let known = self
            .epochs
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .ends
            .clone();
        let chain = Hex::from(self.genesis.id().0);
        let first = known.len();
        let request = format!("GET /epochs/{chain}/{first} HTTP/1.0\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;

        // The server may close the connection without a TLS alert. A truncated body fails to decode.
        let mut response = Vec::new();
        let _ = stream
            .take(MAX_EPOCHS_RESPONSE_BYTES)
            .read_to_end(&mut response)
            .await;
        let body = response.windows(4).position(|bytes| bytes == b"\r\n\r\n");
        let later: Option<Vec<Vec<u8>>> = body.and_then(|at| decode(&response[at + 4..]).ok());

        let later = later.unwrap_or_default();
        self.record_epochs(known, &later)
            .map_err(io::Error::other)?;
        Ok(!later.is_empty())
    }

    fn record_epochs(
        &self,
        mut ends: Vec<CertifiedCheckpoint>,
        later: &[Vec<u8>],
    ) -> Result<(), ChainError> {
        for encoded in later {
            ends.push(decode(encoded)?);
        }

        let mut light = LightClient::new(&self.genesis)?;
        for (epoch, end) in (0..).zip(&ends) {
            advance_light_client_past_epoch(&mut light, epoch, end)?;
            let mut epochs = self.epochs.lock().unwrap_or_else(PoisonError::into_inner);
            if epochs.current() == epoch {
                epochs.record_verified_checkpoint(end)?;
            }
        }
        Ok(())
    }
}
