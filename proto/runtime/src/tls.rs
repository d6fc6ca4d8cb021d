//! TLS for HTTP endpoints, with the certificate loaded from files. If the files are replaced, the next
//! connection uses the new certificate.

use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::SystemTime;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// Paths of a TLS certificate and its key, both in PEM format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsFiles {
    /// The server certificate, followed by any intermediate certificates.
    pub certificate: PathBuf,
    /// The certificate's private key.
    pub key: PathBuf,
    /// The CAs that verify optional client certificates. Set by the endpoint's code, not by the
    /// configuration.
    #[serde(skip)]
    pub callers: Option<PathBuf>,
}

impl TlsFiles {
    /// Resolves relative paths against the directory of the configuration file `file`.
    pub fn beside(&mut self, file: &Path) {
        crate::config::beside(file, &mut self.certificate);
        crate::config::beside(file, &mut self.key);
    }

    /// Loads the files, and returns a TLS acceptor with its certificate. The error is a message for the operator.
    fn load_acceptor(&self) -> Result<(TlsAcceptor, Vec<u8>), String> {
        let path_error =
            |path: &Path, why: &dyn std::fmt::Display| format!("{}: {why}", path.display());
        let pem = |path: &Path| crate::text::read_trimmed(path).map_err(|e| path_error(path, &e));

        let certificates: Result<Vec<_>, _> =
            CertificateDer::pem_slice_iter(pem(&self.certificate)?.as_bytes()).collect();
        let certificates = certificates
            .map_err(|_| path_error(&self.certificate, &"no certificate in PEM format"))?;
        let key = PrivateKeyDer::from_pem_slice(pem(&self.key)?.as_bytes());
        let key = key.map_err(|_| path_error(&self.key, &"no private key in PEM format"))?;

        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let server = rustls::ServerConfig::builder_with_provider(provider.clone());
        let server = server
            .with_safe_default_protocol_versions()
            .map_err(|e| e.to_string())?;
        let server = match &self.callers {
            None => server.with_no_client_auth(),
            Some(authority) => {
                let mut roots = rustls::RootCertStore::empty();
                for known in CertificateDer::pem_slice_iter(pem(authority)?.as_bytes()) {
                    let known = known.map_err(|e| path_error(authority, &e))?;
                    roots.add(known).map_err(|e| path_error(authority, &e))?;
                }
                let verifier =
                    WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
                let verifier = verifier
                    .allow_unauthenticated()
                    .build()
                    .map_err(|e| path_error(authority, &e))?;
                server.with_client_cert_verifier(verifier)
            }
        };

        let own = certificates
            .first()
            .map(|own| own.to_vec())
            .unwrap_or_default();
        let server = server.with_single_cert(certificates, key);
        let mut server = server.map_err(|e| path_error(&self.certificate, &e))?;
        if self.callers.is_some() {
            // Disable session resumption, which would accept a client certificate without verifying it again.
            server.session_storage = Arc::new(NoServerSessionStorage {});
            server.send_tls13_tickets = 0;
        }

        Ok((TlsAcceptor::from(Arc::new(server)), own))
    }
}

/// A TLS acceptor that reloads its certificate when the files change.
pub struct Tls {
    files: TlsFiles,
    /// Modification times of the files at the last attempt to load them.
    modified_at: [Option<SystemTime>; 3],
    acceptor: TlsAcceptor,
    certificate: Vec<u8>,
    has_invalid_files: bool,
}

impl Tls {
    /// Loads the certificate and key. The error is a message for the operator.
    pub fn new(files: TlsFiles) -> Result<Self, String> {
        let modified_at = modification_times(&files);
        let (acceptor, certificate) = files.load_acceptor()?;
        Ok(Self {
            files,
            modified_at,
            acceptor,
            certificate,
            has_invalid_files: false,
        })
    }

    /// Returns the acceptor for the next connection, reloading the files if they have changed. If the new
    /// files are invalid, the previous certificate stays in use.
    pub fn acceptor(&mut self) -> &TlsAcceptor {
        let now = modification_times(&self.files);
        if now != self.modified_at {
            self.modified_at = now;
            let loaded = self.files.load_acceptor();
            self.has_invalid_files = loaded.is_err();
            match loaded {
                Ok(loaded) => (self.acceptor, self.certificate) = loaded,
                Err(error) => {
                    tracing::error!(
                        name: "the_new_certificate_can_t_be_used_the_old_one_stays",
                        %error,
                        "cannot load the new TLS certificate; keeping the previous one"
                    )
                }
            }
        }
        &self.acceptor
    }

    /// Returns whether the files have been replaced by ones that cannot be loaded.
    pub fn has_invalid_files(&mut self) -> bool {
        self.acceptor();
        self.has_invalid_files
    }

    /// Returns the certificate that the next connection gets, in DER.
    pub fn certificate(&mut self) -> &[u8] {
        self.acceptor();
        &self.certificate
    }

    /// Starts the handshake. The connection's first read drives it, so a slow client does not block other
    /// connections. When it completes, `client_certificate` is set to the client certificate, if any.
    pub(crate) fn accept(
        &mut self,
        stream: TcpStream,
        client_certificate: Arc<OnceLock<Vec<u8>>>,
    ) -> MaybeTlsStream {
        MaybeTlsStream::Handshake(Box::new(self.acceptor().accept(stream)), client_certificate)
    }
}

/// Returns the modification times of the files. They are tracked separately, because one file may be
/// replaced later but carry an older timestamp.
fn modification_times(files: &TlsFiles) -> [Option<SystemTime>; 3] {
    let of = |path: &Path| {
        std::fs::metadata(path)
            .and_then(|meta| meta.modified())
            .ok()
    };
    [
        of(&files.certificate),
        of(&files.key),
        files.callers.as_deref().and_then(of),
    ]
}

/// A plain TCP or TLS connection.
pub(crate) enum MaybeTlsStream {
    Plain(TcpStream),
    Handshake(Box<tokio_rustls::Accept<TcpStream>>, Arc<OnceLock<Vec<u8>>>),
    Tls(Box<TlsStream<TcpStream>>),
}

/// A stream that is ready for reading and writing.
trait ReadyStream: AsyncRead + AsyncWrite + Unpin {}
impl<T: AsyncRead + AsyncWrite + Unpin> ReadyStream for T {}

impl MaybeTlsStream {
    /// Completes a pending TLS handshake, and returns the stream once it is usable.
    fn poll_finish_handshake(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<Pin<&mut dyn ReadyStream>>> {
        if let Self::Handshake(accept, client_certificate) = self {
            let stream = ready!(Pin::new(&mut **accept).poll(cx))?;
            if let Some([certificate, ..]) = stream.get_ref().1.peer_certificates() {
                // Cannot fail: the handshake completes only once.
                let _ = client_certificate.set(certificate.to_vec());
            }
            *self = Self::Tls(Box::new(stream));
        }

        Poll::Ready(match self {
            Self::Plain(stream) => Ok(Pin::new(stream)),
            Self::Tls(stream) => Ok(Pin::new(&mut **stream)),
            Self::Handshake(..) => Err(io::ErrorKind::NotConnected.into()),
        })
    }
}

impl AsyncRead for MaybeTlsStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_finish_handshake(cx))?.poll_read(cx, buf)
    }
}

impl AsyncWrite for MaybeTlsStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_finish_handshake(cx))?.poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_finish_handshake(cx))?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_finish_handshake(cx))?.poll_shutdown(cx)
    }
}
