//! A Byzantine validator for tests and benchmarks. It sends conflicting votes, garbage, complete and
//! truncated messages of the maximum size, and floods of requests and batches.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use tokio::task::JoinSet;
use wmall_chain_api::KeyFile;
use wmall_ledger::{Body, Genesis, Unsigned, join_batch};
use wmall_rbft::{
    Batch, Digest, Epoch, MAX_MESSAGE, Message, NewView, Seat, Sequence, ValidatorSet, View,
    ViewChange, Vote, VoteKind,
};
use wmall_tasks::SpawnBoxed;

use super::hello::LocalIdentity;
use super::socket::Socket;
use super::wire::{Request, StreamClass, send_request, write_frame};

/// Attacks `victims` as the first-epoch validator with this key, until the future is dropped.
pub async fn run_byzantine_validator(
    genesis: &Genesis,
    key: &KeyFile,
    victims: &[SocketAddr],
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let chain = genesis.id();
    let set = ValidatorSet::new(Epoch(0), genesis.validators.iter().map(|v| v.key).collect())?;
    let seat = set
        .seat_of(&key.public())
        .ok_or("the key is not in the genesis validator set")?;

    let vote = |sequence: u64, digest: u8| {
        let kind = VoteKind::Commit;
        let digest = Digest([digest; 32]);
        let vote = Vote {
            epoch: Epoch(0),
            kind,
            view: View(0),
            sequence: Sequence(sequence),
            digest,
        };
        Message::Commit(vote.sign(&chain, seat, &key.signer())).encode()
    };
    // A validator ignores votes outside its current range of sequence numbers. That range may have
    // advanced before the attacker connects, so vote for many sequence numbers.
    let votes: Vec<_> = (8..200)
        .step_by(10)
        .flat_map(|at| [vote(at, 1), vote(at, 2)])
        .collect();
    let view = max_size_new_view_message(seat);

    let socket = Socket::bind(([127, 0, 0, 1], 0).into())?;
    let mut attacks = JoinSet::new();
    for victim in victims {
        let own = LocalIdentity {
            session_keys: Default::default(),
            chain,
            key: key.clone().into(),
            process: [9; 16],
        };
        attacks.spawn_boxed(attack_one_validator(
            socket.clone(),
            own,
            *victim,
            votes.clone(),
            view.clone(),
        ));
    }

    while attacks.join_next().await.is_some() {}
    Ok(())
}

/// Builds a `NewView` of the maximum message size. It decodes, but fails verification.
fn max_size_new_view_message(seat: Seat) -> Bytes {
    let epoch = Epoch(0);
    let view = View(1);
    let signature = [0; 64];
    let change = ViewChange {
        epoch,
        view,
        stable: None,
        prepared: Vec::new(),
        seat,
        signature,
    };
    let changes = vec![change.clone(); MAX_MESSAGE / Message::ViewChange(change).encode().len()];
    Message::NewView(NewView {
        epoch,
        view,
        changes,
        signature,
    })
    .encode()
    .into()
}

/// Builds a well-formed batch whose transaction expired long ago.
fn batch_with_expired_transaction(
    LocalIdentity { chain, key, .. }: &LocalIdentity,
    nonce: u64,
) -> Vec<u8> {
    let body = Body {
        module: u16::MAX,
        payload: vec![7; 60 << 10],
    };
    let Some(key) = key.file() else {
        return Vec::new();
    };

    let payload = join_batch(&[key.sign(Unsigned::new(chain, key.account(), nonce, 0, body))]);
    Message::encode_batch(&Batch::sign(chain, key.public(), payload, &key.signer()))
}

/// Keeps `count` followers with new keys connected to each of `victims`, until the future is dropped.
pub async fn occupy_follower_slots(
    genesis: &Genesis,
    victims: &[SocketAddr],
    count: usize,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let mut followers = JoinSet::new();
    for victim in victims {
        let socket = Socket::bind((victim.ip(), 0).into())?;
        for _ in 0..count {
            let own = LocalIdentity {
                session_keys: Default::default(),
                chain: genesis.id(),
                key: KeyFile::generate()?.into(),
                process: [9; 16],
            };
            followers.spawn_boxed(stay_connected(socket.clone(), own, *victim));
        }
    }

    while followers.join_next().await.is_some() {}
    Ok(())
}

async fn stay_connected(socket: Socket, own: LocalIdentity, victim: SocketAddr) {
    while let Ok(connecting) = socket.connect(victim) {
        if let Ok(connection) = connecting.await
            && own.handshake_as_dialler(&connection).await.is_ok()
        {
            connection.closed().await;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Reconnects to one victim in a loop. Each connection sends the conflicting votes, then one of
/// five attacks.
async fn attack_one_validator(
    socket: Socket,
    own: LocalIdentity,
    victim: SocketAddr,
    votes: Vec<Vec<u8>>,
    view: Bytes,
) {
    for round in 0u64.. {
        let Ok(connecting) = socket.connect(victim) else {
            return;
        };
        let Ok(connection) = connecting.await else {
            continue;
        };
        if own.handshake_as_dialler(&connection).await.is_err() {
            continue;
        }

        let open = async |class: StreamClass| {
            let mut stream = connection.open_uni().await.ok()?;
            stream.write_all(&[class as u8]).await.ok()?;
            Some(stream)
        };
        let Some(mut stream) = open(StreamClass::Votes).await else {
            continue;
        };
        for vote in &votes {
            let _ = write_frame(&mut stream, vote.clone()).await;
        }

        match round % 5 {
            // Send garbage until the victim disconnects.
            0 => while write_frame(&mut stream, vec![7; 1000]).await.is_ok() {},
            // Start a message of the maximum size, and never finish it.
            1 => {
                let _ = stream.write_all(&(32u32 << 20).to_le_bytes()).await;
                let _ = stream.write_all(&vec![1; 31 << 20]).await;
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            2 => {
                let _ = write_frame(&mut stream, view.clone()).await;
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            3 => {
                let Some(mut stream) = open(StreamClass::Batches).await else {
                    continue;
                };
                for nonce in 0..200 {
                    let _ = write_frame(
                        &mut stream,
                        batch_with_expired_transaction(&own, round << 8 | nonce),
                    )
                    .await;
                }
            }
            // Request all blocks repeatedly.
            _ => {
                for _ in 0..200 {
                    let request = Request::Blocks {
                        from: 1,
                        checkpoint: Sequence(10),
                    };
                    let Ok(stream) = connection.open_bi().await else {
                        break;
                    };
                    let _ = send_request(stream, &request).await;
                }
            }
        }

        connection.close(0u32.into(), b"");
    }
}
