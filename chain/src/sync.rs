//! Bringing the state to a certified checkpoint by snapshots and blocks of peers.
//!
//! The checkpoint's body comes first and has the digest that a quorum signed. Then each part of the blocks is
//! proven by the way from its last hash to the history root in that body, before any of it is executed. So a
//! peer that lies costs one answer, and another one is asked.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use tokio::io::AsyncWriteExt;
use wmall_archive::StoredBlock;
use wmall_chain_api::Hex;
use wmall_ledger::{Checkpoint, verify_inclusion};
use wmall_rbft::{Certificate, Digest, PublicKey, Sequence};
use wmall_traces::Frame;

use crate::execution::{Task, replay, restore};
use crate::peers::{Answer, Peers, Question};
use crate::progress::Progress;
use crate::shared::Shared;
use crate::snapshots::{Fetching, NextFile};

/// Rounds over all peers before it is given up; consensus asks again.
const ROUNDS: usize = 20;
const PAUSE: Duration = Duration::from_millis(250);
/// How long the first peers are waited for. They refuse a validator while connections of its former process
/// linger.
const FIRST_PEERS: Duration = Duration::from_secs(10);
/// A peer that sends slower than this, in bytes a second, is given up after a while.
const LEAST_PACE: u64 = 128 << 10;
const PATIENCE: Duration = Duration::from_secs(30);

/// The bytes that a peer has sent, and how long they were waited for.
#[derive(Default)]
struct Pace {
    waited: Duration,
    bytes: u64,
}

impl Pace {
    fn add(&mut self, waited: Duration, bytes: u64) {
        (self.waited, self.bytes) = (self.waited + waited, self.bytes + bytes);
    }

    fn is_slow(&self) -> bool {
        self.waited > PATIENCE && self.bytes / LEAST_PACE < self.waited.as_secs()
    }
}

/// Fetches and executes all blocks up to a checkpoint.
pub(crate) async fn sync_to(
    certificate: &Certificate,
    shared: &Arc<Shared>,
    peers: &Arc<Peers>,
    executor: &Sender<Task>,
) -> Result<(), String> {
    let _frame = Frame::enter("fetching from peers");
    let wanted = certificate.vote.sequence;
    let mut last = String::from("no validator is connected");
    let mut failures: BTreeMap<PublicKey, u32> = BTreeMap::new();
    for _ in 0..ROUNDS {
        if shared.state().head().sequence >= wanted {
            return Ok(());
        }
        let mut connected = peers.connected();
        // Those that were of no use come last.
        connected.sort_by_key(|peer| failures.get(peer).copied());
        for peer in connected {
            if let Err(why) = restore_from(&peer, shared, peers, executor).await {
                tracing::warn!(peer = %Hex(peer), why, "failed to fetch a snapshot from another validator");
                *failures.entry(peer).or_default() += 1;
            }
            if shared.restored() > wanted {
                return Ok(());
            }
            match sync_from(&peer, certificate, shared, peers, executor).await {
                Ok(()) if shared.state().head().sequence >= wanted => return Ok(()),
                Ok(()) => {}
                Err(why) => {
                    tracing::warn!(peer = %Hex(peer), why, "failed to fetch blocks from another validator");
                    last = why;
                    *failures.entry(peer).or_default() += 1;
                }
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
    Err(last)
}

/// Writes a file of a snapshot that a peer has.
async fn fetch_file(peer: &PublicKey, peers: &Peers, next: &NextFile, pace: &mut Pace) -> Result<(), String> {
    let mut out = tokio::fs::File::create(&next.path).await.map_err(|e| e.to_string())?;
    let mut offset = 0;
    loop {
        let asked = Instant::now();
        let Answer::File(bytes) = peers.ask(peer, &Question::File { file: next.file, offset }).await? else {
            return Err("the peer does not have the file".into());
        };
        if bytes.is_empty() {
            return out.flush().await.map_err(|e| e.to_string());
        }
        offset += bytes.len() as u64;
        pace.add(asked.elapsed(), bytes.len() as u64);
        if pace.is_slow() {
            return Err("the peer is too slow".into());
        }
        if offset > next.most {
            return Err("the file is too long".into());
        }
        out.write_all(&bytes).await.map_err(|e| e.to_string())?;
    }
}

/// Fetches the next file of a snapshot from a peer, and checks it.
async fn fetch_next(
    peer: &PublicKey,
    peers: &Peers,
    (next, fetching): (&NextFile, &mut Fetching),
    pace: &mut Pace,
) -> Result<(), String> {
    if let Err(why) = fetch_file(peer, peers, next, pace).await {
        let _ = tokio::fs::remove_file(&next.path).await;
        return Err(why);
    }
    fetching.written().await
}

/// Fetches the next file of a snapshot from the first peer that has it. A validator that has just begun waits
/// for the first ones a little.
pub(crate) async fn fetch_from_any(
    peers: &Peers,
    (next, fetching): (&NextFile, &mut Fetching),
) -> Result<(), String> {
    let begun = Instant::now();
    while peers.connected().is_empty() && begun.elapsed() < FIRST_PEERS {
        tokio::time::sleep(PAUSE).await;
    }
    let mut last = String::from("no validator is connected");
    let mut connected = peers.connected();
    connected.sort_by_key(|peer| fetching.set_aside.contains(peer));
    for peer in connected {
        match fetch_next(&peer, peers, (next, fetching), &mut Pace::default()).await {
            Ok(()) => return Ok(()),
            Err(why) => {
                tracing::warn!(peer = %Hex(peer), why, "failed to fetch a file of a snapshot from another validator");
                fetching.set_aside.insert(peer);
                last = why;
            }
        }
    }
    Err(last)
}

/// Takes the newest snapshot of a peer, if that spares many blocks.
async fn restore_from(
    peer: &PublicKey,
    shared: &Arc<Shared>,
    peers: &Arc<Peers>,
    executor: &Sender<Task>,
) -> Result<(), String> {
    // While one comes from the archive, blocks may come from here.
    let Ok(_one) = tokio::time::timeout(PATIENCE, shared.restoring.lock()).await else { return Ok(()) };
    let snapshots = shared.snapshots.clone();
    let Answer::Snapshot(offered) = peers.ask(peer, &Question::Snapshot).await? else { return Ok(()) };
    let sequence = offered.index.sequence;
    if sequence < snapshots.first_of_use(shared.state().head().sequence) {
        return Ok(());
    }
    let mut fetching = Fetching::begin(snapshots.clone(), *offered, shared.client.clone()).await?;
    let mut pace = Pace::default();
    while let Some(next) = fetching.next() {
        shared.record_progress(Some(fetching.progress()));
        fetch_next(peer, peers, (&next, &mut fetching), &mut pace).await?;
    }
    restore(executor, fetching.finish().await?).await?;
    tracing::info!(height = %sequence, "the state came from another validator");
    Ok(())
}

async fn sync_from(
    peer: &PublicKey,
    certificate: &Certificate,
    shared: &Arc<Shared>,
    peers: &Arc<Peers>,
    executor: &Sender<Task>,
) -> Result<(), String> {
    let vote = &certificate.vote;
    let checkpoint = match peers.ask(peer, &Question::Checkpoint(vote.sequence)).await? {
        Answer::Checkpoint(checkpoint) if checkpoint.digest() == vote.digest => checkpoint,
        Answer::Nothing => return Err("the peer does not have that checkpoint".into()),
        _ => return Err("the peer has sent something else than the checkpoint".into()),
    };
    let ask = async |from: u64| {
        let (question, asked) = (Question::Blocks { from, checkpoint: vote.sequence }, Instant::now());
        match peers.ask(peer, &question).await? {
            Answer::Blocks(blocks, path) => Ok((blocks, path, asked.elapsed())),
            _ => Err(String::from("the peer does not have the blocks")),
        }
    };
    let (mut pace, mut ahead) = (Pace::default(), None);
    loop {
        let (next, parent) = {
            let state = shared.state();
            (state.head().sequence.next(), state.head().hash)
        };
        if next > vote.sequence {
            return Ok(());
        }
        let (blocks, path, waited) = match ahead.take() {
            Some((from, answer)) if from == next.0 => answer?,
            _ => ask(next.0).await?,
        };
        // An empty block has its header.
        pace.add(waited, blocks.iter().map(|block| 1000 + block.payload_bytes() as u64).sum());
        if check_blocks(next.0, &blocks, &path, &checkpoint, shared)? != parent {
            // The certified history does not extend the local one. It is a fork if a final block differs.
            let stable = Sequence(shared.heights.borrow().stable);
            let (blocks, path, _) = ask(stable.0 + 1).await?;
            shared.check_final(stable, &check_blocks(stable.0 + 1, &blocks, &path, &checkpoint, shared)?)?;
            return Err(format!("block {next} does not follow the one before it"));
        }
        let (step, done, of) = ("executing blocks", next.0 - 1, vote.sequence.0);
        shared.record_progress(Some(Progress { step, done, of }));
        // The next ones come while these are executed.
        let behind = next.0 + blocks.len() as u64;
        let fetching = async { if behind <= vote.sequence.0 { Some(ask(behind).await) } else { None } };
        let (replayed, fetched) = tokio::join!(replay(executor, blocks), fetching);
        replayed?;
        ahead = fetched.map(|answer| (behind, answer));
        if pace.is_slow() {
            return Err("the peer is too slow".into());
        }
    }
}

/// Checks that `blocks` start at height `first` and belong to the checkpoint's history. Returns the hash of
/// the block before them.
fn check_blocks(
    first: u64,
    blocks: &[StoredBlock],
    path: &[Digest],
    checkpoint: &Checkpoint,
    shared: &Shared,
) -> Result<Digest, String> {
    let parent = blocks.first().ok_or("the peer has sent no blocks")?.header.parent;
    let (mut height, mut before) = (first, parent);
    for block in blocks {
        let header = &block.header;
        if header.sequence.0 != height || header.parent != before {
            return Err(format!("block {height} does not follow the one before it"));
        }
        if block.proposal().digest(&shared.chain) != header.proposal {
            return Err(format!("block {height} has other batches than were agreed on"));
        }
        (height, before) = (height + 1, header.hash());
    }
    let place = (height - 1, checkpoint.sequence.0 + 1);
    if !verify_inclusion(&checkpoint.history, place, &before, path) {
        return Err(format!("block {} is not part of the chain", height - 1));
    }
    Ok(parent)
}
