//! The join port, where a process exchanges a join token for a certificate. Only the server is authenticated,
//! and each connection carries one request. Flow control windows are small, so that unauthenticated peers
//! cannot exhaust memory.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quinn::{ClientConfig, ServerConfig, TransportConfig, VarInt};
use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::CertificateDer;
use wmall_proto::join::{
    IssuedCertificate, JoinAddress, JoinReply, JoinRequest, JoinToken, MAX_JOIN_MESSAGE,
};
use wmall_proto::share::Bounds;
use wmall_proto::{ErrorCode, NodeName, RpcError, codec};

use crate::certificate::{CA_FILE, CERT_FILE, KEY_FILE, PREVIOUS_CERT_FILE, generate_key};
use crate::clock::now_ms;
use crate::connection_id::ephemeral_config;
use crate::dial::{DialError, Resolver, dial};
use crate::endpoint::BindError;
use crate::error::{AuthorityError, IdentityError, TlsError};
use crate::files::{remove_if_exists, write_private};
use crate::identity::Identity;
use crate::issuer::{certificate_to_pem, write_chain};
use crate::member_errors::MemberErrors;
use crate::room::Room;
use crate::serve::admit;
use crate::sockets::Sockets;
use crate::{tls, tuning};

/// Maximum number of concurrent join connections. `JOIN_LIMITS` adds the limit per source address.
const MAX_CONNECTIONS: usize = 32;
const JOIN_LIMITS: Bounds = Bounds {
    room: MAX_CONNECTIONS as u64,
    most: MAX_CONNECTIONS as u64 / 2,
    kept: 8,
    first: 2,
    reserve: 0,
};
/// Timeout for a whole join connection, from handshake to response.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for the handshake and the request together.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Total time that a joining process keeps trying the metadata nodes.
const JOIN_TIMEOUT: Duration = Duration::from_secs(45);
/// Pause between rounds over the metadata nodes.
const RETRY_PAUSE: Duration = Duration::from_millis(300);

/// Handles join requests from unauthenticated peers.
pub trait JoinHandler: Send + Sync + 'static {
    /// Handles one join request.
    fn join(&self, request: JoinRequest) -> impl Future<Output = JoinReply> + Send;
}

/// A bound join port.
pub struct JoinServer(quinn::Endpoint);

impl JoinServer {
    /// Binds the join port. Must be called within a tokio runtime.
    pub fn bind(address: SocketAddr, identity: &Identity) -> Result<Self, BindError> {
        let config = server_config(identity)?;
        let failed = |source| BindError::Socket { address, source };
        let socket = tuning::open(address).map_err(failed)?;
        let endpoint = ephemeral_config();
        let runtime = Arc::new(quinn::TokioRuntime);
        Ok(Self(
            quinn::Endpoint::new(endpoint, Some(config), socket, runtime).map_err(failed)?,
        ))
    }

    /// Presents `identity` in all later handshakes.
    pub fn renew(&self, identity: &Identity) -> Result<(), BindError> {
        self.0.set_server_config(Some(server_config(identity)?));
        Ok(())
    }

    /// Serves join requests until the future is dropped.
    pub async fn serve<H: JoinHandler>(&self, handler: Arc<H>) {
        let budget = Room::new(JOIN_LIMITS);
        while let Some(incoming) = self.0.accept().await {
            let Some((incoming, reservation)) = admit(incoming, &budget) else {
                continue;
            };

            let handler = handler.clone();
            wmall_tasks::spawn(async move {
                let from = incoming.remote_address();
                match tokio::time::timeout(
                    CONNECTION_TIMEOUT,
                    serve_connection(incoming, &*handler),
                )
                .await
                {
                    Ok(Ok(())) => {}
                    Ok(Err(error)) => tracing::info!(%from, error, "join request failed"),
                    Err(_) => tracing::info!(
                        name: "a_join_request_took_too_long",
                        %from,
                        "join request timed out"
                    ),
                }
                drop(reservation);
            });
        }
    }
}

fn server_config(identity: &Identity) -> Result<ServerConfig, TlsError> {
    let mut config = ServerConfig::with_crypto(tls::join_server_config(identity)?);
    config
        .transport_config(join_transport_config())
        .migration(false)
        .max_incoming(MAX_CONNECTIONS)
        .incoming_buffer_size(MAX_JOIN_MESSAGE as u64)
        .incoming_buffer_size_total((MAX_CONNECTIONS * MAX_JOIN_MESSAGE) as u64);
    Ok(config)
}

/// Completes the handshake, reads one join request and sends the handler's response.
async fn serve_connection<H: JoinHandler>(
    incoming: quinn::Incoming,
    handler: &H,
) -> Result<(), String> {
    let read_request = async {
        let connection = incoming.await.map_err(|e| e.to_string())?;
        let (send, mut receive) = connection.accept_bi().await.map_err(|e| e.to_string())?;
        let bytes = receive
            .read_to_end(MAX_JOIN_MESSAGE)
            .await
            .map_err(|e| e.to_string())?;
        Ok::<_, String>((connection, send, bytes))
    };

    // Limit how long a peer that sends no request can occupy a connection slot.
    let received = tokio::time::timeout(REQUEST_TIMEOUT, read_request).await;
    let (connection, mut send, bytes) =
        received.map_err(|_| "timed out waiting for the request".to_string())??;

    let reply = match JoinRequest::decode(&bytes) {
        Ok(request) => handler.join(request).await,
        Err(error) => Err(RpcError::new(ErrorCode::BadRequest, error.to_string())),
    };
    send.write_all(&codec::encode(&reply))
        .await
        .map_err(|e| e.to_string())?;
    send.finish().map_err(|e| e.to_string())?;

    // The client closes the connection after reading the response. `CONNECTION_TIMEOUT` bounds the wait.
    connection.closed().await;
    Ok(())
}

fn join_transport_config() -> Arc<TransportConfig> {
    let window = VarInt::from_u32(MAX_JOIN_MESSAGE as u32);
    let mut config = TransportConfig::default();
    config
        .receive_window(window)
        .stream_receive_window(window)
        .send_window(MAX_JOIN_MESSAGE as u64)
        .max_concurrent_bidi_streams(VarInt::from_u32(1))
        .max_concurrent_uni_streams(VarInt::from_u32(0))
        .datagram_receive_buffer_size(None)
        .max_idle_timeout(quinn::IdleTimeout::try_from(CONNECTION_TIMEOUT).ok());
    Arc::new(config)
}

/// An error from joining a cluster.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)] // The variants' messages and wrapped errors explain them.
pub enum JoinError {
    #[error("{0} already contains an identity, which joining would replace")]
    HasIdentity(String),
    #[error("the token is for the name {0}; use that name or omit the name")]
    OtherName(NodeName),
    #[error("the token is for the {token} role, not the {wanted} role")]
    OtherRole {
        token: wmall_proto::Role,
        wanted: wmall_proto::Role,
    },
    #[error(transparent)]
    Refused(#[from] RpcError),
    #[error(transparent)]
    Authority(#[from] AuthorityError),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("cannot open a UDP socket")]
    Socket(#[source] std::io::Error),
    #[error("the received certificate is not for {0}, or does not match the token")]
    WrongCertificate(NodeName),
}

/// Exchanges a join token for a certificate and stores the identity in `directory`. The key is generated
/// locally, once. An interrupted join retries with the same key, for which the token remains valid.
pub async fn join(
    directory: &std::path::Path,
    token: &JoinToken,
    name: &NodeName,
) -> Result<Identity, JoinError> {
    if Identity::exists(directory) {
        return Err(JoinError::HasIdentity(directory.display().to_string()));
    }
    join_again(directory, token, name).await
}

/// Like [`join`], but replaces the certificate of an identity that exists. The key is kept, and the old
/// certificate may have expired. Nothing changes if the token is rejected.
pub async fn join_again(
    directory: &std::path::Path,
    token: &JoinToken,
    name: &NodeName,
) -> Result<Identity, JoinError> {
    if let Some(bound) = token.name.as_ref().filter(|n| *n != name) {
        return Err(JoinError::OtherName(bound.clone()));
    }

    let key = match crate::identity::read_pem_file(directory, KEY_FILE) {
        Ok(pem) => {
            KeyPair::from_pem(&String::from_utf8_lossy(&pem)).map_err(AuthorityError::from)?
        }
        Err(crate::IdentityError::Read { source, .. })
            if source.kind() == std::io::ErrorKind::NotFound =>
        {
            let key = generate_key().map_err(AuthorityError::from)?;
            write_private(&directory.join(KEY_FILE), key.serialize_pem().as_bytes())?;
            key
        }
        Err(error) => return Err(error.into()),
    };

    let csr = certificate_request(&key).map_err(AuthorityError::from)?;
    let request = JoinRequest {
        secret: token.secret,
        name: name.clone(),
        csr,
    };
    let issued = request_certificate(token, &request).await?;

    if wmall_proto::ChunkId::of(&issued.ca).0 != token.ca {
        return Err(JoinError::WrongCertificate(name.clone()));
    }
    let peer = crate::Peer::of_certificate(&CertificateDer::from(issued.certificate.as_slice()))?;
    if peer.node != *name || peer.role != token.role || peer.cluster != token.cluster {
        return Err(JoinError::WrongCertificate(name.clone()));
    }

    if peer.is_ahead(now_ms()) {
        tracing::warn!(
            name: "the_certificate_lies_ahead_check_the_clocks_here_and_on_the_metadata_nodes",
            "the new certificate is not valid yet; check the clocks here and on the metadata nodes"
        );
    }

    write_private(
        &directory.join(CA_FILE),
        certificate_to_pem(&issued.ca).as_bytes(),
    )?;
    remove_if_exists(&directory.join(PREVIOUS_CERT_FILE))?;
    // Write the certificate last, because its presence marks the identity as complete.
    write_chain(directory, CERT_FILE, &[&issued.certificate, &issued.issuer])?;
    Ok(Identity::load(directory)?)
}

/// Builds a certificate signing request (PKCS #10) for `key`. It has no subject, because the issuer decides
/// the role and name.
pub(crate) fn certificate_request(key: &KeyPair) -> Result<Vec<u8>, rcgen::Error> {
    Ok(CertificateParams::new(Vec::new())?
        .serialize_request(key)?
        .der()
        .to_vec())
}

/// Tries the metadata nodes in turn, continuing after any error, until one issues a certificate, the
/// rejection is final or `JOIN_TIMEOUT` expires.
async fn request_certificate(
    token: &JoinToken,
    request: &JoinRequest,
) -> Result<IssuedCertificate, JoinError> {
    let sockets =
        Sockets::bind(SocketAddr::from(([0, 0, 0, 0], 0)), None).map_err(JoinError::Socket)?;
    let mut config = ClientConfig::new(tls::join_client_config(token.ca)?);
    config.transport_config(join_transport_config());
    let client = JoinClient {
        sockets,
        resolver: Resolver::default(),
        config,
    };

    let deadline = Instant::now() + JOIN_TIMEOUT;
    let mut all_errors = MemberErrors::default();
    while Instant::now() < deadline {
        let mut round_errors = MemberErrors::default();
        for member in &token.metadata {
            match client.call_with_timeout(member, request).await {
                Ok(issued) => {
                    client.sockets.close().await;
                    return Ok(issued);
                }
                Err(error) => {
                    // Only the leader validates tokens and names. Treat these errors as the
                    // leader's decision, even if a follower relayed them.
                    if matches!(error.code, ErrorCode::BadToken | ErrorCode::AlreadyExists) {
                        round_errors.set_forwarder(&member.name);
                    }
                    round_errors.record(&member.name, error);
                }
            }
        }

        if round_errors.all_rejected_permanently(token.metadata.len())
            || round_errors.leader_refused()
        {
            return Err(round_errors.merged_error().into());
        }

        all_errors.merge(round_errors);
        tokio::time::sleep(RETRY_PAUSE).await;
    }

    Err(join_timeout_error(&all_errors).into())
}

/// Builds the error to return when `JOIN_TIMEOUT` expires.
fn join_timeout_error(errors: &MemberErrors) -> RpcError {
    let error = errors.merged_error();
    if !error.code.is_transient() {
        return error;
    }

    let reason = format!(
        "no metadata node accepted the token; {}",
        errors.format_reasons()
    );
    RpcError::new(ErrorCode::Unreachable, reason).hint(
        "check that the join ports of the metadata nodes are reachable from here, and that the clocks \
             are in sync",
    )
}

/// The client side of the join protocol.
struct JoinClient {
    sockets: Sockets,
    resolver: Resolver,
    config: ClientConfig,
}

impl JoinClient {
    async fn call_with_timeout(&self, member: &JoinAddress, request: &JoinRequest) -> JoinReply {
        match tokio::time::timeout(CONNECTION_TIMEOUT, self.call(member, request)).await {
            Ok(reply) => reply,
            Err(_) => {
                let reason = format!("{} at {} did not respond", member.name, member.join);
                Err(RpcError::new(ErrorCode::Timeout, reason))
            }
        }
    }

    async fn call(&self, member: &JoinAddress, request: &JoinRequest) -> JoinReply {
        let failed = |e: &dyn std::fmt::Display| {
            RpcError::new(
                ErrorCode::Unreachable,
                format!("{} at {}: {e}", member.name, member.join),
            )
        };

        let configure = |_| self.config.clone();
        let addresses = [member.join.clone()];
        let candidates = (addresses.as_slice(), None);
        let name = member.name.as_str();
        let dialling = dial(
            &self.resolver,
            &self.sockets,
            &configure,
            candidates,
            name,
            |_| Ok(()),
        );
        let (connection, ()) = dialling.await.map_err(|error| match error {
            DialError::Refused(error) => failed(&error),
            DialError::Nowhere(why) => failed(&why),
            DialError::Stranger(error) => failed(&error),
            DialError::Late => failed(&"no response"),
        })?;

        let (mut send, mut receive) = connection.open_bi().await.map_err(|e| failed(&e))?;
        send.write_all(&codec::encode(request))
            .await
            .map_err(|e| failed(&e))?;
        send.finish().map_err(|e| failed(&e))?;

        let bytes = receive
            .read_to_end(MAX_JOIN_MESSAGE)
            .await
            .map_err(|e| failed(&e))?;
        connection.close(0u32.into(), b"done");
        codec::decode::<JoinReply>(&bytes).map_err(|e| failed(&e))?
    }
}

#[cfg(test)]
mod tests;
