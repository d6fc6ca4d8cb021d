//! A validator that does all that it can against others, for tests and benchmarks: two votes for one place,
//! rubbish, messages of the greatest length that never end, and questions without number.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::task::JoinSet;
use wmall_chain_api::KeyFile;
use wmall_ledger::Genesis;
use wmall_rbft::{Digest, Epoch, Message, Sequence, ValidatorSet, View, Vote, VoteKind};

use super::hello::Introduction;
use super::socket::Socket;
use super::wire::{Class, Question, ask, write_frame};

/// Attacks these validators of a chain's first epoch in the name of this key, until the future is dropped.
pub async fn attack(
    genesis: &Genesis,
    key: &KeyFile,
    victims: &[SocketAddr],
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let chain = genesis.id();
    let set = ValidatorSet::new(Epoch(0), genesis.validators.iter().map(|v| v.key).collect())?;
    let seat = set.seat_of(&key.public()).ok_or("the key has no seat")?;
    let vote = |digest: u8| {
        let (kind, digest) = (VoteKind::Commit, Digest([digest; 32]));
        let vote = Vote { epoch: Epoch(0), kind, view: View(0), sequence: Sequence(8), digest };
        Message::Commit(vote.sign(&chain, seat, &key.signer())).encode()
    };
    let votes = [vote(1), vote(2)];
    let socket = Socket::bind(([127, 0, 0, 1], 0).into())?;
    let mut attacks = JoinSet::new();
    for victim in victims {
        let own = Introduction { chain, key: key.clone(), process: [9; 16] };
        attacks.spawn(attack_one(socket.clone(), own, *victim, votes.clone()));
    }
    while attacks.join_next().await.is_some() {}
    Ok(())
}

async fn attack_one(socket: Socket, own: Introduction, victim: SocketAddr, votes: [Vec<u8>; 2]) {
    for round in 0u64.. {
        let Ok(connecting) = socket.connect(victim) else { return };
        let Ok(connection) = connecting.await else { continue };
        if own.dial(&connection).await.is_err() {
            continue;
        }
        let open = async |class: Class| {
            let mut stream = connection.open_uni().await.ok()?;
            stream.write_all(&[class as u8]).await.ok()?;
            Some(stream)
        };
        let Some(mut stream) = open(Class::Votes).await else { continue };
        for vote in &votes {
            let _ = write_frame(&mut stream, vote).await;
        }
        match round % 3 {
            // Rubbish, until it is cut off.
            0 => while write_frame(&mut stream, &[7; 1000]).await.is_ok() {},
            // The longest message that there may be, slowly and never whole.
            1 => {
                let _ = stream.write_all(&(32u32 << 20).to_le_bytes()).await;
                let _ = stream.write_all(&vec![1; 31 << 20]).await;
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            // All blocks, over and over.
            _ => {
                for _ in 0..200 {
                    let question = Question::Blocks { from: 1, checkpoint: Sequence(10) };
                    let Ok(stream) = connection.open_bi().await else { break };
                    let _ = ask(stream, &question).await;
                }
            }
        }
        connection.close(0u32.into(), b"");
    }
}
