//! The handshake that authenticates a connection. Both ends sign keying material exported from the TLS
//! session with their consensus keys. Each thus learns the other's key, and a man in the middle is detected.
//!
//! A node whose token fails signs with its session key instead, and adds that key's certificate. Its peers then treat it
//! as a follower, so it keeps up with the chain, and the session key cannot speak for a validator.

use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use quinn::{Connection, RecvStream, SendStream};
use wmall_chain_base::NodeCertificate;
use wmall_keys::SigningKey;
use wmall_ledger::{decode, encode};
use wmall_rbft::{ChainId, Checker, PublicKey, Signature, Signer, Zip215};

use super::wire::{read_frame, write_frame};
use crate::session_key::SessionKeys;

/// Timeout for the handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a handshake waits for a token.
const SIGNATURE_TIMEOUT: Duration = Duration::from_secs(4);
const MAX_HELLO_BYTES: usize = 4096;

/// The identity that this process presents in the handshake.
#[derive(Clone)]
pub(super) struct LocalIdentity {
    pub(super) chain: ChainId,
    pub(super) key: SigningKey,
    /// Random id of this process, which distinguishes two processes that use the same key.
    pub(super) process: [u8; 16],
    pub(super) session_keys: Arc<SessionKeys>,
}

/// The authenticated identity of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PeerIdentity {
    pub(super) key: PublicKey,
    pub(super) process: [u8; 16],
    /// Set if `key` is only the session key of this node.
    pub(super) node: Option<PublicKey>,
}

/// The key with which this node has signed its `Hello`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyUsed {
    Node,
    Session,
}

/// The handshake message that each end sends.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Hello {
    chain: [u8; 32],
    key: PublicKey,
    process: [u8; 16],
    signature: Signature,
}

/// Which end signs a `Hello`. It is bound into the signature, so that neither end can reflect the other's
/// message.
#[derive(Debug, Clone, Copy)]
enum HandshakeRole {
    Dialer = 1,
    Acceptor = 2,
}

/// Returns the digest that one end signs. It binds the `Hello` to this TLS session.
fn signing_digest(
    connection: &Connection,
    end: HandshakeRole,
    hello: &Hello,
) -> Result<[u8; 32], String> {
    let mut derived = [0u8; 32];
    let exported = connection.export_keying_material(
        &mut derived,
        b"EXPERIMENTAL wmall validator",
        &[end as u8],
    );
    exported.map_err(|_| "cannot export keying material from the TLS session")?;

    let content = encode(&(derived, hello.chain, hello.key, hello.process));
    Ok(blake3::derive_key(
        "wmall 2026 validator hello v1",
        &content,
    ))
}

/// Returns a `Hello`, and the node that has certified its key if that is a session key.
fn decode_hello(bytes: &[u8]) -> Result<(Hello, Option<PublicKey>), String> {
    if let Ok(hello) = decode(bytes) {
        return Ok((hello, None));
    }

    let (hello, certificate): (Hello, Vec<u8>) = decode(bytes).map_err(|e| e.to_string())?;
    let certificate = NodeCertificate::verify(&certificate).filter(|certificate| {
        certificate.session == hello.key && certificate.expires_ms > wmall_runtime::clock::now_ms()
    });
    let certificate = certificate.ok_or("the peer's session key has no valid certificate")?;
    Ok((hello, Some(certificate.node)))
}

impl LocalIdentity {
    fn unsigned_hello(&self, key: PublicKey) -> Hello {
        Hello {
            chain: self.chain.0.0,
            key,
            process: self.process,
            signature: [0; 64],
        }
    }

    async fn sign_with_node_key(&self, digest: &[u8]) -> Result<Signature, String> {
        let (reply, signed) = tokio::sync::oneshot::channel();
        self.key
            .sign_in_background(digest, move |signed| drop(reply.send(signed)));

        match tokio::time::timeout(SIGNATURE_TIMEOUT, signed).await {
            Ok(Ok(signed)) => signed.map_err(|e| e.to_string()),
            _ => Err("the token does not respond".into()),
        }
    }

    async fn send_hello(
        &self,
        connection: &Connection,
        end: HandshakeRole,
        stream: &mut SendStream,
    ) -> Result<KeyUsed, String> {
        let mut hello = self.unsigned_hello(self.key.public());
        let digest = signing_digest(connection, end, &hello)?;

        let (used, frame) = match self.sign_with_node_key(&digest).await {
            Ok(signature) => (KeyUsed::Node, encode(&Hello { signature, ..hello })),
            Err(why) => {
                let session = self.session_keys.current().ok_or(why)?;
                hello = self.unsigned_hello(session.key.public());
                let digest = signing_digest(connection, end, &hello)?;
                hello.signature = session.key.signer().sign(&digest);
                (KeyUsed::Session, encode(&(hello, &session.certificate)))
            }
        };

        let written = write_frame(stream, frame).await;
        written.map(|()| used).map_err(|e| e.to_string())
    }

    async fn receive_hello(
        &self,
        connection: &Connection,
        end: HandshakeRole,
        stream: &mut RecvStream,
    ) -> Result<PeerIdentity, String> {
        let bytes = read_frame(stream, MAX_HELLO_BYTES)
            .await
            .map_err(|e| e.to_string())?;
        let (hello, node) = decode_hello(&bytes)?;

        if hello.chain != self.chain.0.0 {
            return Err("the peer belongs to a different chain".into());
        }
        if !Zip215.check(
            &hello.key,
            &signing_digest(connection, end, &hello)?,
            &hello.signature,
        ) {
            return Err("the peer's handshake signature does not match its key".into());
        }

        Ok(PeerIdentity {
            key: hello.key,
            process: hello.process,
            node,
        })
    }

    /// Performs the handshake as the dialling end, and returns the peer's identity.
    pub(super) async fn handshake_as_dialler(
        &self,
        connection: &Connection,
    ) -> Result<(PeerIdentity, KeyUsed), String> {
        let handshake = async {
            let (mut send, mut receive) = connection.open_bi().await.map_err(|e| e.to_string())?;
            let used = self
                .send_hello(connection, HandshakeRole::Dialer, &mut send)
                .await?;
            let peer = self
                .receive_hello(connection, HandshakeRole::Acceptor, &mut receive)
                .await?;
            Ok((peer, used))
        };

        tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake)
            .await
            .map_err(|_| "the handshake timed out")?
    }

    /// Performs the handshake as the accepting end, and returns the peer's identity.
    pub(super) async fn handshake_as_acceptor(
        &self,
        connection: &Connection,
    ) -> Result<PeerIdentity, String> {
        let handshake = async {
            let (mut send, mut receive) =
                connection.accept_bi().await.map_err(|e| e.to_string())?;
            let peer = self
                .receive_hello(connection, HandshakeRole::Dialer, &mut receive)
                .await?;
            self.send_hello(connection, HandshakeRole::Acceptor, &mut send)
                .await?;
            Ok(peer)
        };

        tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake)
            .await
            .map_err(|_| "the handshake timed out")?
    }
}
