//! Catches up to a certified checkpoint with snapshots and blocks from peers.
//!
//! The checkpoint is fetched first, and must match the digest that a quorum signed. Each run of blocks is
//! then verified before it is executed, by the Merkle path from its last block to the checkpoint's history
//! root. A lying peer therefore wastes only one response before the next peer is tried.

use std::collections::BTreeMap;
use std::sync::PoisonError;
use std::time::{Duration, Instant};

use tokio::io::AsyncWriteExt;
use wmall_chain_api::Hex;
use wmall_rbft::{Certificate, PublicKey, Sequence};
use wmall_traces::Frame;

use super::Syncer;
use super::progress::SyncStepProgress;
use super::verifier::{BlockRejection, TrustedCheckpoint};
use crate::network::{Peers, Request, Response};
use crate::storage::snapshots::{NextSnapshotFile, SnapshotDownload};

/// Number of passes over all peers before catch-up fails. Consensus then requests it again.
const MAX_PASSES_OVER_PEERS: usize = 20;
/// Number of those passes after which a node that keeps history accepts a snapshot.
const PASSES_BEFORE_SKIPPING_BLOCKS: usize = 2;
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// How long to wait for the first peer to connect. Peers reject a restarted validator while the connections
/// of its previous process linger.
const FIRST_PEER_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Minimum transfer rate of a peer, in bytes per second. A slower peer is abandoned once it has been waited
/// on for `SLOW_PEER_GRACE_PERIOD`.
const MIN_BYTES_PER_SECOND: u64 = 32 << 10;
const SLOW_PEER_GRACE_PERIOD: Duration = Duration::from_secs(30);

/// Measures a peer's transfer rate: the bytes received and the time spent waiting for them.
#[derive(Default)]
struct TransferRate {
    waited: Duration,
    bytes: u64,
}

impl TransferRate {
    fn add(&mut self, waited: Duration, bytes: u64) {
        self.waited += waited;
        self.bytes += bytes;
    }

    fn is_slow(&self) -> bool {
        self.waited > SLOW_PEER_GRACE_PERIOD
            && self.bytes / MIN_BYTES_PER_SECOND < self.waited.as_secs()
    }
}

/// Fetches and executes all blocks up to the checkpoint of `certificate`, starting from a peer's snapshot if
/// that is worthwhile.
pub(crate) async fn sync_to_checkpoint(
    certificate: &Certificate,
    syncer: &Syncer,
) -> Result<(), String> {
    let _frame = Frame::enter("fetching from peers");
    let Syncer { ledger, peers, .. } = syncer;
    let wanted = certificate.vote.sequence;
    let mut last_error = String::from("no peer is connected");
    let mut failures: BTreeMap<PublicKey, u32> = BTreeMap::new();
    let last_source = || {
        syncer
            .last_source
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    };

    // A snapshot would discard the local blocks, of which the peers may have fewer.
    let head = ledger.state().head().sequence.0;
    let prefers_blocks = head > 0 && wanted.0.saturating_sub(head) < syncer.unarchived_history;

    for pass in 0..MAX_PASSES_OVER_PEERS {
        if ledger.state().head().sequence >= wanted {
            return Ok(());
        }

        let mut connected = peers.connected_validators();
        // Try the peers with the fewest failures first.
        connected.sort_by_key(|peer| (failures.get(peer).copied(), *last_source() != Some(*peer)));
        for peer in connected {
            if (!prefers_blocks || pass >= PASSES_BEFORE_SKIPPING_BLOCKS)
                && let Err(why) = restore_snapshot_from_peer(&peer, syncer).await
            {
                tracing::warn!(
                    name: "failed_to_fetch_a_snapshot_from_another_validator",
                    peer = %Hex(peer), why,
                    "cannot fetch a snapshot from a peer"
                );
                *failures.entry(peer).or_default() += 1;
            }
            if ledger.restored_snapshot_height() > wanted {
                return Ok(());
            }

            match sync_blocks_from_peer(&peer, certificate, syncer).await {
                Ok(()) if ledger.state().head().sequence >= wanted => {
                    *last_source() = Some(peer);
                    return Ok(());
                }
                Ok(()) => {}
                Err(why) => {
                    tracing::warn!(
                        name: "failed_to_fetch_blocks_from_another_validator",
                        peer = %Hex(peer), why,
                        "cannot fetch blocks from a peer"
                    );
                    last_error = why;
                    *failures.entry(peer).or_default() += 1;
                }
            }
        }

        tokio::time::sleep(RETRY_DELAY).await;
    }

    Err(last_error)
}

/// Downloads a snapshot file from a peer to `next.path`, without verifying it.
async fn fetch_file(
    peer: &PublicKey,
    peers: &Peers,
    next: &NextSnapshotFile,
    pace: &mut TransferRate,
) -> Result<(), String> {
    let mut out = tokio::fs::File::create(&next.path)
        .await
        .map_err(|e| e.to_string())?;
    let mut offset = 0;

    loop {
        let asked = Instant::now();
        let Response::File(bytes) = peers
            .send_request(
                peer,
                &Request::File {
                    file: next.file,
                    offset,
                },
            )
            .await?
        else {
            return Err("the peer does not have the snapshot file".into());
        };
        if bytes.is_empty() {
            return out.flush().await.map_err(|e| e.to_string());
        }

        offset += bytes.len() as u64;
        pace.add(asked.elapsed(), bytes.len() as u64);
        if pace.is_slow() {
            return Err("the peer is too slow".into());
        }
        if offset > next.max_bytes {
            return Err("the snapshot file exceeds its maximum size".into());
        }

        out.write_all(&bytes).await.map_err(|e| e.to_string())?;
    }
}

/// Downloads the next file of a snapshot from a peer, and verifies it.
async fn fetch_next_snapshot_file(
    peer: &PublicKey,
    peers: &Peers,
    next: &NextSnapshotFile,
    fetching: &mut SnapshotDownload,
    pace: &mut TransferRate,
) -> Result<(), String> {
    if let Err(why) = fetch_file(peer, peers, next, pace).await {
        let _ = tokio::fs::remove_file(&next.path).await;
        return Err(why);
    }
    fetching.accept_file().await
}

/// Downloads the next file of a snapshot from the first peer that has it. Waits up to [`FIRST_PEER_CONNECT_TIMEOUT`] if no
/// peer is connected yet.
pub(crate) async fn fetch_snapshot_file_from_any_peer(
    peers: &Peers,
    next: &NextSnapshotFile,
    fetching: &mut SnapshotDownload,
) -> Result<(), String> {
    let begun = Instant::now();
    while peers.connected_validators().is_empty() && begun.elapsed() < FIRST_PEER_CONNECT_TIMEOUT {
        tokio::time::sleep(RETRY_DELAY).await;
    }

    let mut last_error = String::from("no peer is connected");
    let mut connected = peers.connected_validators();
    connected.sort_by_key(|peer| fetching.failed_peers.contains(peer));
    for peer in connected {
        match fetch_next_snapshot_file(&peer, peers, next, fetching, &mut TransferRate::default())
            .await
        {
            Ok(()) => return Ok(()),
            Err(why) => {
                tracing::warn!(
                    name: "failed_to_fetch_a_file_of_a_snapshot_from_another_validator",
                    peer = %Hex(peer), why,
                    "cannot fetch a snapshot file from a peer"
                );
                fetching.failed_peers.insert(peer);
                last_error = why;
            }
        }
    }

    Err(last_error)
}

/// Fetches and restores a peer's newest snapshot, if that is far enough ahead to be worthwhile.
async fn restore_snapshot_from_peer(peer: &PublicKey, syncer: &Syncer) -> Result<(), String> {
    let Syncer {
        ledger,
        peers,
        executor,
        ..
    } = syncer;
    // If a restore from the archive holds the lock for too long, go on to fetch blocks from this peer.
    let Ok(_restoring) =
        tokio::time::timeout(SLOW_PEER_GRACE_PERIOD, syncer.restoring.lock()).await
    else {
        return Ok(());
    };

    let snapshots = ledger.snapshots.clone();
    let Response::Snapshot(offered) = peers.send_request(peer, &Request::Snapshot).await? else {
        return Ok(());
    };
    let sequence = offered.index.sequence;
    if sequence < snapshots.min_height_worth_restoring(ledger.state().head().sequence) {
        return Ok(());
    }

    let mut fetching =
        SnapshotDownload::begin(snapshots.clone(), *offered, ledger.client.clone()).await?;
    let mut pace = TransferRate::default();
    while let Some(next) = fetching.next_missing_file() {
        syncer
            .status
            .record_snapshot_download_progress(fetching.progress());
        fetch_next_snapshot_file(peer, peers, &next, &mut fetching, &mut pace).await?;
    }

    executor.restore(fetching.finish().await?).await?;
    tracing::info!(
        name: "the_state_came_from_another_validator",
        height = %sequence,
        "restored the state from a peer's snapshot"
    );
    Ok(())
}

/// Fetches, verifies and executes one peer's blocks up to the checkpoint of `certificate`.
async fn sync_blocks_from_peer(
    peer: &PublicKey,
    certificate: &Certificate,
    syncer: &Syncer,
) -> Result<(), String> {
    let Syncer {
        ledger,
        peers,
        executor,
        ..
    } = syncer;
    let vote = &certificate.vote;
    let checkpoint = match peers
        .send_request(peer, &Request::Checkpoint(vote.sequence))
        .await?
    {
        Response::Checkpoint(checkpoint) => checkpoint,
        Response::Nothing => return Err("the peer does not have the requested checkpoint".into()),
        _ => return Err("the peer sent an unexpected response to a checkpoint request".into()),
    };
    let trusted = TrustedCheckpoint::from_verified_certificate(&checkpoint, certificate)?;

    let ask = async |from: u64| {
        let request = Request::Blocks {
            from,
            checkpoint: vote.sequence,
        };
        let asked = Instant::now();
        match peers.send_request(peer, &request).await? {
            Response::Blocks(blocks, path) => Ok((blocks, path, asked.elapsed())),
            _ => Err(String::from("the peer does not have the requested blocks")),
        }
    };

    let mut pace = TransferRate::default();
    let mut prefetched = None;
    loop {
        let next = ledger.state().head().sequence.next();
        if next > vote.sequence {
            return Ok(());
        }

        let (blocks, path, waited) = match prefetched.take() {
            Some((from, response)) if from == next.0 => response?,
            _ => ask(next.0).await?,
        };
        // Count 1000 bytes for each header, so that empty blocks also count as progress.
        pace.add(
            waited,
            blocks
                .iter()
                .map(|block| 1000 + block.payload_bytes() as u64)
                .sum(),
        );

        let checked = trusted
            .prove_consecutive_blocks(&ledger.chain, next, &blocks, &path)?
            .check_extends_local_chain(&blocks, ledger);
        if let Err(BlockRejection::Detached(_)) = checked {
            // The certified blocks do not continue from the local head. Fetch again from just after
            // the last final block, so that `check_extends_local_chain` records a fork if that final block
            // differs too.
            let first = Sequence(ledger.heights().stable).next();
            let (blocks, path, _) = ask(first.0).await?;
            trusted
                .prove_consecutive_blocks(&ledger.chain, first, &blocks, &path)?
                .check_extends_local_chain(&blocks, ledger)?;
        }
        checked?;

        let step = "executing blocks";
        let done = next.0 - 1;
        let of = vote.sequence.0;
        syncer.status.record_progress(Some(SyncStepProgress {
            step,
            done,
            total: of,
        }));

        // Fetch the next run of blocks while this one is executed.
        let next_run_start = next.0 + blocks.len() as u64;
        let fetching = async {
            if next_run_start <= vote.sequence.0 {
                Some(ask(next_run_start).await)
            } else {
                None
            }
        };
        let (replayed, fetched) = tokio::join!(executor.replay(blocks), fetching);
        replayed?;
        prefetched = fetched.map(|response| (next_run_start, response));

        if pace.is_slow() {
            return Err("the peer is too slow".into());
        }
    }
}
