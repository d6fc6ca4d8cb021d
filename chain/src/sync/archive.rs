//! Catches up from the archive: restores a snapshot and replays segments and tails, so that peers supply only
//! the remaining blocks.
//!
//! The store guarantees a file's integrity, but not that the file belongs to the chain. Each segment is
//! therefore read twice: first to verify its hashes against a certified checkpoint, then block by block for
//! execution. The signers are verified from the genesis, through the epoch records. A file that fails
//! verification is skipped, and the next candidate is tried. The next segment is downloaded while the current
//! one is executed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use wmall_archive::{ArchiveName, Kind, SegmentProof};
use wmall_client_store::ClientConfig;
use wmall_ledger::{ArchiveRule, CertifiedCheckpoint, Header, LightClient};
use wmall_rbft::{Certificate, Epoch, Sequence};
use wmall_traces::Frame;

use super::Syncer;
use super::peers::fetch_snapshot_file_from_any_peer;
use super::progress::SyncStepProgress;
use super::verifier::{ProvenBlock, TrustedCheckpoint};
use crate::archive::buckets::ArchiveBuckets;
use crate::archive::candidates::{MAX_CANDIDATES, NameSet, StoredFile};
use crate::archive::error::ArchiveError;
use crate::archive::proofs::{follow_epochs, read_proof};
use crate::storage::ledger::Ledger;
use crate::storage::snapshots::{LocalSnapshot, NextSnapshotFile, SnapshotDownload};

/// How many blocks a validator must be behind before it catches up from the archive. A peer can
/// deliver fewer blocks in about one response.
const MIN_BLOCKS_BEHIND_TO_USE_ARCHIVE: u64 = 256;
/// How long the archive is not used for catch-up after a failure.
const ARCHIVE_BACKOFF: Duration = Duration::from_secs(60);
/// Time limit for finding the certificate of one checkpoint. A hostile validator may have added any
/// number of invalid files.
const CERTIFICATE_SEARCH_TIMEOUT: Duration = Duration::from_secs(60);
/// Time limit for finding a valid snapshot or checkpoint among the candidate files.
const CANDIDATE_SEARCH_TIMEOUT: Duration = Duration::from_secs(600);

/// How far ahead a checkpoint must be for blocks to be fetched from the archive.
#[derive(Debug, Clone, Copy)]
pub(crate) enum MinimumLagToUseArchive {
    /// Use the archive only for a large gap. Peers deliver a small one.
    Far,
    /// Use the archive for any gap, because no peer may have the blocks.
    Any,
}

/// A certified checkpoint, the last checkpoints of all earlier epochs, and a light client that has followed
/// them.
type ProvenCheckpoint = (CertifiedCheckpoint, Vec<CertifiedCheckpoint>, LightClient);

/// The archive as a source of snapshots and blocks for catching up.
pub(crate) struct ArchiveRecovery {
    pub(super) rule: ArchiveRule,
    pub(super) store: ClientConfig,
    pub(super) directory: PathBuf,
    /// A light client that trusts the genesis validators.
    genesis_client: LightClient,
    known: Mutex<ArchiveCatchUpState>,
}

/// What earlier catch-up attempts have learnt about the archive.
pub(super) struct ArchiveCatchUpState {
    /// A light client that knows the validator sets up to the epoch of the last verified segment.
    pub(super) client: LightClient,
    /// Files whose content does not match their names.
    pub(super) invalid: NameSet,
    /// After a failure, the earliest time at which to use the archive again.
    retry_at: Option<Instant>,
}

impl ArchiveRecovery {
    pub(crate) fn new((rule, store): (ArchiveRule, ClientConfig), ledger: &Ledger) -> Self {
        let directory = &ledger.directory;
        let client = ledger.client.clone();
        Self {
            rule,
            store,
            directory: directory.join("archive"),
            genesis_client: client.clone(),
            known: Mutex::new(ArchiveCatchUpState {
                client,
                invalid: NameSet::default(),
                retry_at: None,
            }),
        }
    }

    /// Catches up from the archive to block `wanted`, or as far towards it as the archive reaches.
    /// Does nothing if the ledger is fewer blocks behind `wanted` than the minimum lag `least`.
    pub(crate) async fn catch_up_to(
        &self,
        wanted: Sequence,
        least: MinimumLagToUseArchive,
        syncer: &Syncer,
    ) -> Result<(), ArchiveError> {
        let head = || syncer.ledger.state().head().sequence;
        // A validator is "adopting" if it found newer blocks in the archive at start-up, and must
        // execute them before it votes. It then uses the archive however few blocks are missing.
        let is_adopting = syncer.consensus.height_required_to_vote().is_some();
        let least = match least {
            MinimumLagToUseArchive::Far if !is_adopting => {
                self.rule.blocks.min(MIN_BLOCKS_BEHIND_TO_USE_ARCHIVE)
            }
            _ => 1,
        };
        if wanted.0.saturating_sub(head().0) < least {
            return Ok(());
        }

        // Only one call uses the archive at a time. A call that is adopting the archive's history
        // waits for its turn. Any other call returns, and its caller fetches the blocks from peers.
        let known = if is_adopting {
            Some(self.known.lock().await)
        } else {
            self.known.try_lock().ok()
        };
        let Some(mut known) = known else {
            return Ok(());
        };
        if known.retry_at.is_some_and(|at| Instant::now() < at) {
            return Ok(());
        }

        let buckets = ArchiveBuckets::open(&self.store, &syncer.ledger).await?;
        if let Err(error) = self
            .restore_newest_snapshot(&buckets, &mut known, wanted, syncer)
            .await
        {
            tracing::warn!(
                name: "no_snapshot_of_the_archive_is_of_use_all_blocks_are_executed",
                %error,
                "cannot restore a snapshot from the archive; replaying blocks instead"
            );
        }

        let advanced = self
            .replay_segments(&buckets, &mut known, wanted, syncer)
            .await;
        known.retry_at = advanced.is_err().then(|| Instant::now() + ARCHIVE_BACKOFF);

        self.remove_fetched_segments();
        buckets.close().await;
        advanced
    }

    /// Initialises an empty data directory from the archive's newest snapshot. Returns true if a snapshot was
    /// restored.
    pub(crate) async fn bootstrap_from_snapshot(
        &self,
        syncer: &Syncer,
    ) -> Result<bool, ArchiveError> {
        let mut known = self.known.lock().await;
        let buckets = ArchiveBuckets::open(&self.store, &syncer.ledger).await?;
        // There is no upper bound, because the chain's height is learnt from peers only later.
        let restored = self
            .restore_newest_snapshot(&buckets, &mut known, Sequence(u64::MAX), syncer)
            .await;
        buckets.close().await;
        restored
    }

    /// Returns the certificate of the current epoch's newest checkpoint in the archive, which is the epoch's
    /// last if the epoch has ended. Returns `None` if the archive has none above the local head.
    ///
    /// This is needed if more than F validators have lost their data, because then no peer can report how the
    /// chain continued.
    pub(crate) async fn newest_checkpoint(
        &self,
        ledger: &Ledger,
    ) -> Result<Option<Certificate>, ArchiveError> {
        let known = self.known.lock().await;
        let (next, epoch) = {
            let state = ledger.state();
            (state.head().sequence.next(), state.next_block_epoch())
        };

        let buckets = ArchiveBuckets::open(&self.store, ledger).await?;
        let found = self
            .newest_certificate_in_epoch(epoch, next, &buckets, &known.invalid)
            .await;
        buckets.close().await;
        found
    }

    /// Returns the certificate of the archive's newest checkpoint in `epoch`, at height `next` or
    /// above.
    async fn newest_certificate_in_epoch(
        &self,
        epoch: Epoch,
        next: Sequence,
        buckets: &ArchiveBuckets,
        invalid: &NameSet,
    ) -> Result<Option<Certificate>, ArchiveError> {
        // An epoch without a record in the archive is treated as still running.
        let ends = follow_epochs(
            Epoch(epoch.0 + 1),
            buckets,
            &mut self.genesis_client.clone(),
        )
        .await
        .unwrap_or_default();
        if let Some(end) = ends
            .into_iter()
            .next_back()
            .filter(|end| end.checkpoint.sequence >= next)
        {
            return Ok(Some(end.certificate));
        }

        let mut heights = BTreeSet::new();
        for kind in [Kind::Segment, Kind::Tail] {
            let files = buckets.list_files_ending_between(kind, next, Sequence(u64::MAX))?;
            let note = |StoredFile { name, .. }: StoredFile| {
                if !invalid.has(&name) {
                    heights.insert(name.last);
                }
            };
            files.for_each(note).await?;
        }

        let until = Instant::now() + CANDIDATE_SEARCH_TIMEOUT;
        for height in heights
            .into_iter()
            .rev()
            .take_while(|_| Instant::now() < until)
        {
            if let Ok((found, ..)) = self.checkpoint_at(height, buckets).await
                && found.checkpoint.epoch == epoch
            {
                return Ok(Some(found.certificate));
            }
        }

        Ok(None)
    }

    /// Replaces the state with the archive's newest valid snapshot, if that is far enough ahead to be
    /// worthwhile. Returns true if it did.
    async fn restore_newest_snapshot(
        &self,
        buckets: &ArchiveBuckets,
        known: &mut ArchiveCatchUpState,
        wanted: Sequence,
        syncer: &Syncer,
    ) -> Result<bool, ArchiveError> {
        let _frame = Frame::enter("restoring a snapshot");
        let _restoring = syncer.restoring.lock().await;
        let least = syncer
            .ledger
            .snapshots
            .min_height_worth_restoring(syncer.ledger.state().head().sequence);
        let until = Instant::now() + CANDIDATE_SEARCH_TIMEOUT;

        loop {
            let known_invalid = known.invalid.len();
            let fits = |name: &ArchiveName| !known.invalid.has(name);
            let found = buckets
                .list_files_ending_between(Kind::Snapshot, least, wanted)?
                .collect_newest(fits)
                .await?;
            if self
                .restore_first_valid_snapshot(&found, until, buckets, known, syncer)
                .await
            {
                return Ok(true);
            }

            // A listing has only the newest `MAX_CANDIDATES` snapshots. If this one was full and
            // some proved invalid, list again: those are now excluded, so older snapshots take
            // their place.
            let has_more = found.len() >= MAX_CANDIDATES && known.invalid.len() > known_invalid;
            if !has_more || Instant::now() > until {
                return Ok(false);
            }
        }
    }

    /// Tries the snapshots in `found`, newest first, until one is restored. Returns false if all fail or the
    /// deadline `until` passes.
    async fn restore_first_valid_snapshot(
        &self,
        found: &[StoredFile],
        until: Instant,
        buckets: &ArchiveBuckets,
        known: &mut ArchiveCatchUpState,
        syncer: &Syncer,
    ) -> bool {
        for candidate in found.iter().rev() {
            let name = &candidate.name;
            if Instant::now() > until {
                break;
            }

            match self
                .download_and_restore_snapshot(name, buckets, syncer)
                .await
            {
                Ok(client) => {
                    tracing::info!(
                        name: "the_state_came_from_the_archive",
                        height = %name.last,
                        "restored the state from a snapshot in the archive"
                    );
                    syncer.status.record_height_from_archive(name.last);
                    known.client = client;
                    return true;
                }
                // Whatever is wrong with this snapshot, an older one may be intact.
                Err(error) => {
                    tracing::warn!(
                        name: "a_snapshot_of_the_archive_is_passed_over",
                        %name, %error,
                        "skipping an unusable snapshot in the archive"
                    );
                    if error.is_permanent() {
                        known.invalid.add(*name);
                    }
                }
            }
        }

        false
    }

    /// Downloads, verifies and restores one snapshot. Returns a light client that knows the
    /// validators of its epoch.
    async fn download_and_restore_snapshot(
        &self,
        name: &ArchiveName,
        buckets: &ArchiveBuckets,
        syncer: &Syncer,
    ) -> Result<LightClient, ArchiveError> {
        let (index, stored_ids) = crate::archive::read_index(&syncer.ledger, buckets, name).await?;
        let (checkpoint, ends, client) = self.checkpoint_at(name.last, buckets).await?;
        let offered = LocalSnapshot {
            index,
            checkpoint,
            ends,
        };

        // A full local disk must not mark the snapshot as invalid.
        let classify_error = |why| match syncer.ledger.snapshots.check_can_write() {
            Ok(()) => ArchiveError::NotProven(why),
            Err(full) => ArchiveError::Io(full),
        };

        let fetching = SnapshotDownload::begin(
            syncer.ledger.snapshots.clone(),
            offered,
            self.genesis_client.clone(),
        )
        .await;
        let mut fetching = fetching.map_err(classify_error)?;
        while let Some(next) = fetching.next_missing_file() {
            syncer
                .status
                .record_snapshot_download_progress(fetching.progress());
            if let Err(error) =
                fetch_next_snapshot_file(name, &stored_ids, buckets, &next, &mut fetching).await
            {
                syncer.ledger.snapshots.check_can_write()?;
                // Fetch a lost file from a peer instead of abandoning the whole snapshot.
                let other =
                    fetch_snapshot_file_from_any_peer(&syncer.peers, &next, &mut fetching).await;
                other.map_err(|_| error)?;
                tracing::warn!(
                    name: "a_file_of_a_snapshot_is_not_in_the_archive_another_validator_had_it",
                    file = %next.file,
                    "a snapshot file is unavailable in the archive; fetched it from a peer"
                );
            }
        }

        let snapshot = fetching.finish().await.map_err(classify_error)?;
        syncer.status.record_progress(Some(SyncStepProgress {
            step: "building the state",
            done: 0,
            total: 1,
        }));
        syncer
            .executor
            .restore(snapshot)
            .await
            .map_err(classify_error)?;
        Ok(client)
    }

    /// Finds and verifies the certified checkpoint at `height`, with the records of all earlier epochs.
    async fn checkpoint_at(
        &self,
        height: Sequence,
        buckets: &ArchiveBuckets,
    ) -> Result<ProvenCheckpoint, ArchiveError> {
        let found = tokio::time::timeout(
            CERTIFICATE_SEARCH_TIMEOUT,
            self.find_checkpoint(height, buckets),
        )
        .await;
        found.unwrap_or(Err(ArchiveError::Late(CERTIFICATE_SEARCH_TIMEOUT)))
    }

    async fn find_checkpoint(
        &self,
        height: Sequence,
        buckets: &ArchiveBuckets,
    ) -> Result<ProvenCheckpoint, ArchiveError> {
        let why = format!("the archive has no valid certificate for checkpoint {height}");
        let mut failed = ArchiveError::NotProven(why);

        let mut candidates = buckets.list_files_ending_at(Kind::Checkpoint, height)?;
        while let Some(candidate) = candidates.next().await? {
            match self
                .read_verified_checkpoint(&candidate.name, buckets)
                .await
            {
                Ok(Some(found)) => return Ok(found),
                Ok(None) => {}
                Err(error) if error.is_permanent() => buckets.report_invalid(candidate),
                // Remember this error, which may be transient. If no other file verifies, it is
                // returned instead of an error that says that the certificate is missing.
                Err(error) => failed = error,
            }
        }

        Err(failed)
    }

    /// Reads a certificate file from the archive and verifies its checkpoint. Returns `None` if
    /// that checkpoint is not at the height in the file's name, as happens when a later checkpoint
    /// proves the named block.
    async fn read_verified_checkpoint(
        &self,
        name: &ArchiveName,
        buckets: &ArchiveBuckets,
    ) -> Result<Option<ProvenCheckpoint>, ArchiveError> {
        let checkpoint = read_proof(name, buckets).await?.checkpoint;
        let mut client = self.genesis_client.clone();
        if checkpoint.checkpoint.sequence != name.last {
            return Ok(None);
        }

        let ends = follow_epochs(checkpoint.checkpoint.epoch, buckets, &mut client).await?;
        TrustedCheckpoint::verify_signatures(&checkpoint, &client)?;
        Ok(Some((checkpoint, ends, client)))
    }

    /// Proves that a block is part of the chain, using a certificate from the archive.
    pub(super) async fn prove_block(
        &self,
        header: &Header,
        buckets: &ArchiveBuckets,
        client: &LightClient,
    ) -> Result<ProvenBlock, ArchiveError> {
        let mut permanent_error =
            ArchiveError::NotProven("the archive has no certificate for the segment".into());
        let mut transient_error = None;

        let mut candidates = buckets.list_files_ending_at(Kind::Checkpoint, header.sequence)?;
        while let Some(candidate) = candidates.next().await? {
            // Advance only a clone of the client: the proof may be forged, or may use a much later
            // checkpoint.
            match self
                .prove_with_certificate_file(&candidate.name, header, buckets, &mut client.clone())
                .await
            {
                Ok(proven) => return Ok(proven),
                Err(error) if error.is_permanent() => permanent_error = error,
                Err(error) => transient_error = Some(error),
            }
        }

        Err(transient_error.unwrap_or(permanent_error))
    }

    async fn prove_with_certificate_file(
        &self,
        name: &ArchiveName,
        header: &Header,
        buckets: &ArchiveBuckets,
        client: &mut LightClient,
    ) -> Result<ProvenBlock, ArchiveError> {
        let SegmentProof { checkpoint, path } = read_proof(name, buckets).await?;
        follow_epochs(checkpoint.checkpoint.epoch, buckets, client).await?;
        Ok(
            TrustedCheckpoint::verify_signatures(&checkpoint, client)?
                .prove_block(header, &path)?,
        )
    }
}

/// Downloads the next file of a snapshot from the archive, and verifies it.
async fn fetch_next_snapshot_file(
    name: &ArchiveName,
    stored_ids: &BTreeMap<wmall_proto::FileId, wmall_proto::FileId>,
    buckets: &ArchiveBuckets,
    next: &NextSnapshotFile,
    fetching: &mut SnapshotDownload,
) -> Result<(), ArchiveError> {
    let file = ArchiveName {
        kind: Kind::Part,
        file: *stored_ids.get(&next.file).unwrap_or(&next.file),
        ..*name
    };
    buckets
        .download_to_file(&file, &next.path, (next.max_bytes, next.max_bytes))
        .await?;
    fetching
        .accept_file()
        .await
        .map_err(ArchiveError::NotProven)
}
