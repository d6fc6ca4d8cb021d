//! The node's session key, which the node's own key certifies for a month. It serves TLS for RPC, and opens connections
//! to peers while a token is absent. It is kept on disk, so that both work after a restart without the token.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use rustls::ServerConfig;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use serde::{Deserialize, Serialize};
use wmall_chain_api::{Bytes, Hex, KeyFile};
use wmall_chain_base::NodeCertificate;
use wmall_keys::SigningKey;
use wmall_runtime::clock::now_ms;
use wmall_runtime::folder::write_durably;

const FILE: &str = "session-key.json";
const DAY_MS: u64 = 86_400_000;
const LIFETIME_MS: u64 = 30 * DAY_MS;
const RENEWAL_INTERVAL_MS: u64 = DAY_MS;
/// A certificate starts this early, for clients whose clocks are behind.
const BACKDATING_MS: u64 = DAY_MS;
/// What precedes the secret in the PKCS#8 encoding of an Ed25519 key (RFC 8410).
const PKCS8_PREFIX: [u8; 16] = *b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

#[derive(Serialize, Deserialize)]
struct SessionKeyFile {
    seed: Hex,
    certificate: Bytes,
    hosts: Vec<String>,
}

pub(crate) struct SessionKey {
    pub(crate) key: KeyFile,
    /// The certificate, in DER.
    pub(crate) certificate: Vec<u8>,
    pub(crate) tls: Arc<ServerConfig>,
    hosts: Vec<String>,
    expires_ms: u64,
}

impl SessionKey {
    /// Returns `None` unless `node` has certified the file's key.
    fn from_file(file: SessionKeyFile, node: &SigningKey) -> Option<Self> {
        let key = KeyFile::of_seed(file.seed.0);
        let verified = NodeCertificate::verify(&file.certificate.0)?;
        if verified.node != node.public() || verified.session != key.public() {
            return None;
        }

        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let builder = ServerConfig::builder_with_provider(provider);
        let builder = builder.with_safe_default_protocol_versions().ok()?;
        let secret = PrivatePkcs8KeyDer::from([&PKCS8_PREFIX[..], &file.seed.0].concat());
        let chain = vec![CertificateDer::from(file.certificate.0.clone())];
        let tls = builder
            .with_no_client_auth()
            .with_single_cert(chain, secret.into());

        Some(Self {
            key,
            certificate: file.certificate.0,
            tls: Arc::new(tls.ok()?),
            hosts: file.hosts,
            expires_ms: verified.expires_ms,
        })
    }

    fn is_recent(&self) -> bool {
        // A certificate from the future was made while the clock was wrong.
        let issued_ms = self.expires_ms.saturating_sub(LIFETIME_MS);
        (issued_ms..issued_ms + RENEWAL_INTERVAL_MS).contains(&now_ms())
    }
}

#[derive(Default)]
pub(crate) struct SessionKeys {
    directory: PathBuf,
    current: Mutex<Option<Arc<SessionKey>>>,
}

impl SessionKeys {
    /// Loads the last session key from a data directory. A missing or damaged file is replaced by [`Self::renew`].
    pub(crate) fn load(directory: &Path, node: &SigningKey) -> Self {
        let json = std::fs::read(directory.join(FILE)).unwrap_or_default();
        let file = serde_json::from_slice(&json).ok();
        let current = file.and_then(|file| SessionKey::from_file(file, node));
        Self {
            directory: directory.into(),
            current: Mutex::new(current.map(Arc::new)),
        }
    }

    pub(crate) fn current(&self) -> Option<Arc<SessionKey>> {
        let current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        current.clone()
    }

    /// Renews the certificate if it is old, or names other hosts. Blocks while a token works.
    pub(crate) fn renew(&self, node: &SigningKey, hosts: Vec<String>) -> Result<(), String> {
        if self
            .current()
            .is_some_and(|current| current.is_recent() && current.hosts == hosts)
        {
            return Ok(());
        }

        let key = KeyFile::generate().map_err(|e| e.to_string())?;
        let validity_ms = now_ms().saturating_sub(BACKDATING_MS)..now_ms() + LIFETIME_MS;
        let certificate = node.certify(key.public(), &hosts, validity_ms);
        let file = SessionKeyFile {
            seed: Hex(key.seed()),
            certificate: Bytes(certificate.map_err(|e| e.to_string())?),
            hosts,
        };

        let json = serde_json::to_vec(&file).map_err(|e| e.to_string())?;
        let renewed = SessionKey::from_file(file, node).ok_or("the certificate is invalid")?;
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(renewed));

        // On a full disk the key still serves this process.
        write_durably(&self.directory, FILE, &json, 0o600).map_err(|e| e.to_string())
    }
}
