//! The handshake that authenticates a connection. Both ends sign keying material exported from the TLS
//! session with their consensus keys. Each thus learns the other's key, and a man in the middle is detected.

use std::time::Duration;

use bincode::{Decode, Encode};
use quinn::{Connection, RecvStream, SendStream};
use wmall_keys::SigningKey;
use wmall_ledger::{decode, encode};
use wmall_rbft::{ChainId, Checker, PublicKey, Signature, Zip215};

use super::wire::{read_frame, write_frame};

/// Timeout for the handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_HELLO_BYTES: usize = 1024;

/// The identity that this process presents in the handshake.
#[derive(Clone)]
pub(super) struct LocalIdentity {
    pub(super) chain: ChainId,
    pub(super) key: SigningKey,
    /// Random id of this process, which distinguishes two processes that use the same key.
    pub(super) process: [u8; 16],
}

/// The authenticated identity of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PeerIdentity {
    pub(super) key: PublicKey,
    pub(super) process: [u8; 16],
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

impl LocalIdentity {
    async fn send_hello(
        &self,
        connection: &Connection,
        end: HandshakeRole,
        stream: &mut SendStream,
    ) -> Result<(), String> {
        let chain = self.chain.0.0;
        let key = self.key.public();
        let process = self.process;
        let mut hello = Hello {
            chain,
            key,
            process,
            signature: [0; 64],
        };

        let digest = signing_digest(connection, end, &hello)?;
        let key = self.key.clone();
        let signed = wmall_tasks::blocking(move || key.sign(&digest)).await;
        hello.signature = signed
            .map_err(|e| e.to_string())?
            .map_err(|e| e.to_string())?;

        write_frame(stream, encode(&hello))
            .await
            .map_err(|e| e.to_string())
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
        let hello: Hello = decode(&bytes).map_err(|e| e.to_string())?;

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
        })
    }

    /// Performs the handshake as the dialling end, and returns the peer's identity.
    pub(super) async fn handshake_as_dialler(
        &self,
        connection: &Connection,
    ) -> Result<PeerIdentity, String> {
        let handshake = async {
            let (mut send, mut receive) = connection.open_bi().await.map_err(|e| e.to_string())?;
            self.send_hello(connection, HandshakeRole::Dialer, &mut send)
                .await?;
            self.receive_hello(connection, HandshakeRole::Acceptor, &mut receive)
                .await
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
