//! The first words on a connection: both ends sign, with their consensus keys, what TLS derives for this
//! connection alone. So each knows the other's key, and no third party can stand between them.

use std::time::Duration;

use bincode::{Decode, Encode};
use quinn::{Connection, RecvStream, SendStream};
use wmall_chain_api::KeyFile;
use wmall_ledger::{decode, encode};
use wmall_rbft::{ChainId, PublicKey, Signature, Zip215};
use wmall_rbft::{Checker, Signer};

use super::wire::{read_frame, write_frame};

/// How long the first words may take.
const LIMIT: Duration = Duration::from_secs(5);
const MAX_HELLO: usize = 1024;

/// This process, as it introduces itself.
#[derive(Clone)]
pub(super) struct Introduction {
    pub(super) chain: ChainId,
    pub(super) key: KeyFile,
    /// Drawn by each process anew: two that have one key are told apart.
    pub(super) process: [u8; 16],
}

/// The peer, as it proved to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Peer {
    pub(super) key: PublicKey,
    pub(super) process: [u8; 16],
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Hello {
    chain: [u8; 32],
    key: PublicKey,
    process: [u8; 16],
    signature: Signature,
}

/// The end that speaks, so that neither can repeat the other's words.
#[derive(Debug, Clone, Copy)]
enum End {
    Dialer = 1,
    Acceptor = 2,
}

fn signed(connection: &Connection, end: End, hello: &Hello) -> Result<[u8; 32], String> {
    let mut derived = [0u8; 32];
    let exported =
        connection.export_keying_material(&mut derived, b"EXPERIMENTAL wmall validator", &[end as u8]);
    exported.map_err(|_| "cannot export keying material from the TLS session")?;
    let content = encode(&(derived, hello.chain, hello.key, hello.process));
    Ok(blake3::derive_key("wmall 2026 validator hello v1", &content))
}

impl Introduction {
    async fn say(&self, connection: &Connection, end: End, stream: &mut SendStream) -> Result<(), String> {
        let (chain, key, process) = (self.chain.0.0, self.key.public(), self.process);
        let mut hello = Hello { chain, key, process, signature: [0; 64] };
        hello.signature = self.key.signer().sign(&signed(connection, end, &hello)?);
        write_frame(stream, encode(&hello)).await.map_err(|e| e.to_string())
    }

    async fn hear(&self, connection: &Connection, end: End, stream: &mut RecvStream) -> Result<Peer, String> {
        let bytes = read_frame(stream, MAX_HELLO).await.map_err(|e| e.to_string())?;
        let hello: Hello = decode(&bytes).map_err(|e| e.to_string())?;
        if hello.chain != self.chain.0.0 {
            return Err("the peer belongs to a different chain".into());
        }
        if !Zip215.check(&hello.key, &signed(connection, end, &hello)?, &hello.signature) {
            return Err("the peer's handshake signature does not match its key".into());
        }
        Ok(Peer { key: hello.key, process: hello.process })
    }

    /// Introduces the dialing end, and returns who answers.
    pub(super) async fn dial(&self, connection: &Connection) -> Result<Peer, String> {
        let talk = async {
            let (mut send, mut receive) = connection.open_bi().await.map_err(|e| e.to_string())?;
            self.say(connection, End::Dialer, &mut send).await?;
            self.hear(connection, End::Acceptor, &mut receive).await
        };
        tokio::time::timeout(LIMIT, talk).await.map_err(|_| "the handshake timed out")?
    }

    /// Answers on the accepting end, and returns who dialled.
    pub(super) async fn accept(&self, connection: &Connection) -> Result<Peer, String> {
        let talk = async {
            let (mut send, mut receive) = connection.accept_bi().await.map_err(|e| e.to_string())?;
            let peer = self.hear(connection, End::Dialer, &mut receive).await?;
            self.say(connection, End::Acceptor, &mut send).await?;
            Ok(peer)
        };
        tokio::time::timeout(LIMIT, talk).await.map_err(|_| "the handshake timed out")?
    }
}
