//! Writes final blocks to the store. They count as archived once this validator has verified them there.
//!
//! The steps, in order:
//!
//! 1. The blocks are in the block log and covered by a stable checkpoint.
//! 2. This validator or another one writes a file with the blocks to the store.
//! 3. Enough disks attest to each chunk of the file, and a sample of the chunks is read back.
//! 4. Only then is consensus notified. It makes the height durable before announcing it to peers.
//!
//! File names are not trusted. Each validator derives the file's bytes from its own blocks, and accepts only
//! a file with that id. Validators need no agreement on who writes, because identical writes produce one
//! file.

pub(crate) mod buckets;
mod calls;
pub(crate) mod candidates;
mod catalog;
mod compare;
mod context;
mod draft;
pub(crate) mod error;
mod heal;
mod join;
mod keys;
mod level;
mod pipe;
pub(crate) mod proofs;
mod prune;
mod reader;
mod repair;
mod scan;
pub(crate) mod segments;
mod snapshot_files;
mod snapshots;
mod status;
mod tail;
#[cfg(test)]
mod tests;
mod upkeep;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use tracing::Instrument;
use wmall_archive::{ArchiveName, Kind};
use wmall_client_store::ClientConfig;
use wmall_ledger::{ArchiveRule, CertifiedCheckpoint};
use wmall_rbft::{Epoch, Sequence, Time};
use wmall_traces::Frame;

use crate::clock::Clock;
use crate::index::TransactionIndex;
use crate::network::Peers;
use crate::storage::ledger::Ledger;
use crate::storage::reader::BlockReader;
use buckets::ArchiveBuckets;
use candidates::{NameSet, PAGE_TIMEOUT, StoredFile};
use draft::{DraftStatus, SegmentDraft};
use error::ArchiveError;
use proofs::put_proof;
use scan::SealedArchive;
use status::ArchivePart;

pub(crate) use self::catalog::SegmentCatalog;
pub(crate) use self::context::ArchiveContext;
pub(crate) use self::level::wait_for_unsupported_level;
pub(crate) use self::reader::ArchiveReader;
pub(crate) use self::snapshot_files::read_index;
pub(crate) use self::snapshots::archive_snapshots;
pub(crate) use self::status::ArchiveStatus;

/// Interval between polls of the chain and the store.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Interval between checks that the tail, the archived copy of the still unsealed segment, is still
/// in the store.
const TAIL_CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// Delay before retrying after an error.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// Time limit for removing outdated tail files in one round of archiving. The limit is needed
/// because a hostile validator may have stored any number of files that are named like tails.
const TAIL_REMOVAL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long final blocks may stay unarchived before they are written as a tail segment, in milliseconds.
const WRITE_TAIL_AFTER_MS: u64 = 5_000;

/// A locally built segment or tail that has yet to be archived.
#[derive(Clone)]
struct PendingFile {
    name: ArchiveName,
    path: PathBuf,
    /// The certified checkpoint at the file's last block. Set only if that was the newest
    /// checkpoint when the file was built.
    certified: Option<CertifiedCheckpoint>,
}

/// The task that writes segments and tails to the store.
pub(crate) struct Archiver {
    context: ArchiveContext,
    clock: Arc<Clock>,
    notify: ArchiveEventCallback,
    rule: ArchiveRule,
    buckets: Arc<ArchiveBuckets>,
    catalog: Arc<SegmentCatalog>,
    /// The genesis time.
    genesis_time: Time,
    /// The local draft of the segment that is still being filled. `None` while a blocking thread
    /// owns the draft, and after an error, in which case the draft is rebuilt.
    draft: Option<SegmentDraft>,
    /// The highest block that this validator has seen archived.
    archived: Sequence,
    /// The newest tail of the open segment that this process has verified in the store.
    tail: Option<ArchiveName>,
    check_tail_at: Instant,
    pending: Option<PendingFile>,
    /// When this validator began to wait for the pending file to appear in the store. It writes the
    /// file itself once its `write_delay` has passed since then.
    pending_since: Option<Instant>,
    /// The height below which tail files can be removed because a longer file has their blocks, and
    /// the time since which that has been so.
    outdated: Option<(Sequence, Instant)>,
    /// Tails and segments whose content does not match their names.
    invalid: NameSet,
    peers: Arc<Peers>,
    /// The first epoch whose record this process has not archived yet.
    epoch: Epoch,
}

/// What the archive tasks report to consensus.
#[derive(Debug)]
pub(crate) enum ArchiveEvent {
    /// This validator has verified that the store has all blocks up to this one.
    Archived(Sequence),
    /// The archive has these verified checkpoints above the local stable checkpoint.
    NewerCertificates(Vec<CertifiedCheckpoint>),
}

pub(crate) type ArchiveEventCallback = Arc<dyn Fn(ArchiveEvent) + Send + Sync>;

/// The archiver's settings from the genesis and the validator's configuration, and the handles that it needs.
pub(crate) struct ArchiveSettings {
    pub(crate) rule: ArchiveRule,
    /// The genesis time.
    pub(crate) genesis_time: Time,
    pub(crate) store: ClientConfig,
    pub(crate) peers: Arc<Peers>,
    pub(crate) clock: Arc<Clock>,
    pub(crate) reader: BlockReader,
    /// The transaction index, if it is enabled. A block is not pruned until it has been indexed.
    pub(crate) index: Option<Arc<TransactionIndex>>,
    /// The highest block that this validator had seen archived before it started.
    pub(crate) archived: Sequence,
    pub(crate) catalog: Arc<SegmentCatalog>,
    /// The channel on which to send the archive's certificates that are newer than the local
    /// checkpoint. Consensus waits for them before it starts.
    pub(crate) newer_certificates: oneshot::Sender<Vec<CertifiedCheckpoint>>,
}

/// Runs three tasks until the process stops: writing new blocks to the archive, comparing the
/// archive with the local history, and upkeep (scanning for gaps, repairing them and pruning).
pub(crate) async fn run_archive_tasks(
    context: ArchiveContext,
    notify: ArchiveEventCallback,
    settings: ArchiveSettings,
) {
    let ArchiveSettings {
        rule,
        genesis_time: time,
        store,
        peers,
        clock,
        reader,
        index,
        archived,
        catalog,
        mut newer_certificates,
    } = settings;

    let buckets = loop {
        match ArchiveBuckets::open(&store, &context.ledger).await {
            Ok(buckets) => break Arc::new(buckets),
            Err(error) => context
                .status
                .record_archiving_outcome(Some(error.to_string())),
        }
        // Closing the channel lets consensus start without the archive.
        newer_certificates = oneshot::channel().0;
        tokio::time::sleep(RETRY_DELAY).await;
    };

    // The records of epochs before the first local block are already archived, because an epoch's record is
    // written before any later block.
    let first = context
        .ledger
        .blocks
        .read(context.ledger.blocks.first_retained_height())
        .ok()
        .flatten();
    let epoch = first.map_or_else(
        || context.ledger.state().head().epoch,
        |block| block.header.epoch,
    );

    let mut archiver = Archiver {
        context: context.clone(),
        clock,
        notify: notify.clone(),
        rule,
        buckets: buckets.clone(),
        catalog: catalog.clone(),
        genesis_time: time,
        draft: None,
        archived,
        tail: None,
        check_tail_at: Instant::now(),
        pending: None,
        pending_since: None,
        // Schedule a removal of old tail files now. The validator that wrote the newest tail may
        // have stopped before it removed the older ones.
        outdated: Some((archived, Instant::now())),
        invalid: NameSet::default(),

        peers,
        epoch,
    };

    let buckets = &*buckets;
    let catalog = &*catalog;
    let sealed = SealedArchive {
        context: &context,
        reader: &reader,
        index: &index,
        buckets,
        catalog,
        rule,
    };

    tokio::join!(
        Box::pin(archiver.run()),
        Box::pin(compare::run_comparison_loop(
            &context,
            buckets,
            archived,
            newer_certificates,
            &notify
        )),
        Box::pin(upkeep::run_upkeep(sealed, time)),
    );
    buckets.close().await;
}

impl Archiver {
    async fn run(&mut self) {
        let _frame = Frame::enter("archive");
        let mut heights = self.context.ledger.subscribe_to_heights();
        while self.context.ledger.fork_description().is_none() {
            let outcome = self
                .run_round()
                .instrument(wmall_traces::task("archive", None, None))
                .await;

            // Nothing is archived until the archive has been compared with the local history. Until
            // then, a successful round must not clear the comparison's error from the status.
            if outcome.is_err() || self.context.status.is_compared_with_local_history() {
                self.context
                    .status
                    .record_archiving_outcome(outcome.as_ref().err().map(ToString::to_string));
            }

            let pause = match outcome {
                Ok(true) => Duration::ZERO,
                Ok(false) => POLL_INTERVAL,
                Err(_) => RETRY_DELAY,
            };
            tokio::time::sleep(pause).await;

            // An idle chain has nothing to archive, but its tail is still checked.
            let has_nothing_to_remove = self
                .outdated
                .is_none_or(|(before, _)| self.context.write_delay(before).is_none());
            let is_done = self.verified_height().0 >= heights.borrow_and_update().stable
                && has_nothing_to_remove;
            if is_done && matches!(outcome, Ok(false)) {
                let _ = tokio::time::timeout(TAIL_CHECK_INTERVAL, heights.changed()).await;
            }
        }
    }

    /// Returns the last block that this process has verified in the store, in a tail or a sealed segment.
    fn verified_height(&self) -> Sequence {
        let sealed = self
            .draft
            .as_ref()
            .map_or(0, |draft| draft.first_height().0.saturating_sub(1));
        self.tail.map_or(Sequence(sealed), |tail| tail.last)
    }

    /// Runs `step` on the local draft of the open segment, opening the draft if necessary. The step
    /// does file I/O, so it runs on a blocking thread.
    async fn with_draft<T: Send + 'static>(
        &mut self,
        step: impl FnOnce(&mut SegmentDraft, &Ledger) -> Result<T, ArchiveError> + Send + 'static,
    ) -> Result<T, ArchiveError> {
        let known = self.draft.take();
        let ledger = self.context.ledger.clone();
        let time = self.genesis_time;
        let stepped = wmall_tasks::blocking(move || {
            let mut draft = match known {
                Some(draft) => draft,
                None => SegmentDraft::open(
                    &ledger.directory.join("archive"),
                    &ledger.chain,
                    time,
                    &ledger.blocks,
                )?,
            };
            let done = step(&mut draft, &ledger)?;
            Ok::<_, ArchiveError>((draft, done))
        });

        let (draft, done) = stepped.await.map_err(|_| ArchiveError::Ended)??;
        self.draft = Some(draft);
        Ok(done)
    }

    /// Runs one round of archiving. Returns true if the next round should start immediately.
    async fn run_round(&mut self) -> Result<bool, ArchiveError> {
        let _frame = Frame::enter("round");
        self.buckets.check_buckets_and_retention().await?;

        // On timeout, the next round continues the removal. A failure must not hold up archiving.
        if let Ok(Err(error)) =
            tokio::time::timeout(TAIL_REMOVAL_TIMEOUT, self.remove_outdated_tails()).await
        {
            tracing::warn!(
                name: "tails_that_have_no_use_any_more_can_t_be_removed",
                %error,
                "cannot remove outdated tail segments"
            );
            self.outdated = None;
        }

        let stable = Sequence(self.context.ledger.heights().stable);
        // A channel's new members need the next epoch's keys even if it has no block yet.
        if self.context.write_delay(stable).is_some() {
            self.buckets
                .encryption_key_at_height(&self.context.ledger, stable.next())
                .await?;
        }

        let rule = self.rule;
        let interval = self.context.ledger.config.checkpoint_interval;
        let extent = self
            .with_draft(move |draft, ledger| {
                draft.append_final_blocks(&ledger.blocks, stable, (&rule, interval))
            })
            .await?;
        if let DraftStatus::Lacks(block) = extent {
            // Stop telling peers where the open segment starts. This validator's value is stale,
            // and a peer accepts any start that F + 1 validators report.
            self.context.status.set_open_segment_start(None);
            return self.resume_draft(block).await;
        }

        let Some(start) = self
            .draft
            .as_ref()
            .map(|draft| draft.start_position().clone())
        else {
            return Ok(false);
        };
        let first = start.first;
        self.context.status.set_open_segment_start(Some(start));
        self.check_tail(first).await?;

        if let DraftStatus::Full(last) = extent {
            if !self.ensure_archived(Kind::Segment, last).await? {
                return Ok(false);
            }
            self.with_draft(|draft, _| draft.start_next_segment())
                .await?;
            return Ok(true);
        }

        if stable <= self.verified_height() || self.accept_peer_tail(stable).await? {
            return Ok(false);
        }

        let oldest = self
            .draft
            .as_ref()
            .and_then(|draft| draft.block_time(self.verified_height().next()));
        // Block times can be ahead of the clock if the clocks were set back.
        let age = oldest.map_or(0, |time| self.clock.now().0.abs_diff(time.0));
        if age >= WRITE_TAIL_AFTER_MS {
            let last = self
                .pending
                .as_ref()
                .filter(|due| due.name.kind == Kind::Tail)
                .map_or(stable, |d| d.name.last);
            self.ensure_archived(Kind::Tail, last).await?;
        }
        Ok(false)
    }

    /// Writes the draft's blocks up to `last` to a local segment file. Returns its archive name and its path.
    async fn build_segment_file(
        &mut self,
        kind: Kind,
        last: Sequence,
    ) -> Result<(ArchiveName, PathBuf), ArchiveError> {
        let key = self
            .buckets
            .encryption_key_at_height(&self.context.ledger, last)
            .await?;
        self.with_draft(move |draft, _| {
            let (path, file) = draft.write_segment_file(last, key)?;
            Ok((
                ArchiveName {
                    kind,
                    last,
                    first: draft.first_height(),
                    file,
                },
                path,
            ))
        })
        .await
    }

    /// Makes sure that the store has the file that ends at block `last`. Writes it if no other validator has
    /// done so by this validator's turn. Returns true once the blocks count as archived.
    async fn ensure_archived(&mut self, kind: Kind, last: Sequence) -> Result<bool, ArchiveError> {
        if self
            .pending
            .as_ref()
            .is_none_or(|due| (due.name.kind, due.name.last) != (kind, last))
        {
            let certified = self.context.ledger.state().stable_checkpoint().cloned();
            let certified = certified.filter(|certified| certified.checkpoint.sequence == last);
            let (name, path) = self.build_segment_file(kind, last).await?;
            self.pending = Some(PendingFile {
                name,
                path,
                certified,
            });
        }

        let since = *self.pending_since.get_or_insert_with(Instant::now);
        let Some(PendingFile {
            name,
            path,
            certified,
        }) = self.pending.clone()
        else {
            return Ok(false);
        };

        let found = self.buckets.find(&name).await?;
        let is_turn = || {
            self.context
                .write_delay(self.verified_height().next())
                .is_some_and(|delay| since.elapsed() >= delay)
        };
        if found.is_none() && !is_turn() {
            return Ok(false);
        }

        if found.is_none() || kind == Kind::Segment {
            // Write the epoch records and the certificate first, so that they exist whenever the file does.
            // Every validator writes them for a sealed segment, so a writer that omits them does no harm.
            self.put_missing_epoch_records().await?;
            put_proof(&self.context.ledger, &self.buckets, (kind, last), certified).await?;
        }

        let stored = match found {
            Some(stored) => stored,
            None => self.buckets.put(&name, &path).await?,
        };
        self.confirm_archived(&stored).await?;
        Ok(true)
    }

    /// Removes the tail files whose blocks are also in a longer file, once this validator's
    /// `write_delay` has passed.
    ///
    /// Every validator does this, because the one that wrote a tail may have stopped, or may have
    /// written it when a longer tail already existed.
    async fn remove_outdated_tails(&mut self) -> Result<(), ArchiveError> {
        let Some((before, since)) = self.outdated else {
            return Ok(());
        };
        if self
            .context
            .write_delay(before)
            .is_none_or(|delay| since.elapsed() < delay)
        {
            return Ok(());
        }

        // After a restore of the store, the longer file may be gone, leaving these tails as the only copy.
        let last = Sequence(before.0.saturating_sub(1));
        let has_longer_file = self
            .buckets
            .has_file_ending_at_or_after(Kind::Tail, before)
            .await?
            || self
                .buckets
                .has_file_ending_at_or_after(Kind::Segment, last)
                .await?;
        if has_longer_file {
            self.buckets
                .remove_files_before(&[Kind::Tail, Kind::Checkpoint], before)
                .await?;
        }

        self.outdated = None;
        Ok(())
    }

    /// Looks for another validator's tail that extends beyond the verified height. Returns true if one was
    /// verified and accepted.
    async fn accept_peer_tail(&mut self, stable: Sequence) -> Result<bool, ArchiveError> {
        let first = self.draft.as_ref().map(SegmentDraft::first_height);
        let interval = self.context.ledger.config.checkpoint_interval;
        let recent = self.context.ledger.state().recent_checkpoint_heights();
        let fits = |name: &ArchiveName| {
            let is_at_checkpoint =
                name.last.0.is_multiple_of(interval) || recent.contains(&name.last);
            Some(name.first) == first && is_at_checkpoint && !self.invalid.has(name)
        };

        let found = self
            .buckets
            .list_files_ending_between(Kind::Tail, self.verified_height().next(), stable)?
            .collect_newest(fits);
        // The store may hold any number of invalid tail files. Limit the search time, so that they
        // cannot keep this validator from writing its own tail.
        let mut found = tokio::time::timeout(PAGE_TIMEOUT, found)
            .await
            .unwrap_or(Ok(Vec::new()))?;
        let Some(peer_tail) = found.pop() else {
            return Ok(false);
        };

        // Building the tail for comparison overwrites the local file that `pending` refers to.
        self.pending = None;
        if self
            .build_segment_file(Kind::Tail, peer_tail.name.last)
            .await?
            .0
            == peer_tail.name
        {
            // A tail that is gone or not durable must not delay this validator's own tail.
            return Ok(self.confirm_archived(&peer_tail).await.is_ok());
        }

        tracing::warn!(
            name: "a_file_in_the_archive_is_not_what_its_name_says",
            name = %peer_tail.name,
            "ignoring a tail segment in the archive whose content does not match the local blocks"
        );
        self.invalid.add(peer_tail.name);
        Ok(false)
    }

    /// Verifies that the store holds a file durably, then reports the archived height to consensus.
    async fn confirm_archived(&mut self, stored: &StoredFile) -> Result<(), ArchiveError> {
        let manifest = self.buckets.verify_durable(stored).await?;
        let name = stored.name;

        self.tail = Some(name).filter(|name| name.kind == Kind::Tail);
        if name.last >= self.archived || name.kind == Kind::Segment {
            self.context.status.set_gap(ArchivePart::Tail, None);
        }

        self.pending = None;
        self.pending_since = None;
        let before = if name.kind == Kind::Tail {
            name.last
        } else {
            name.last.next()
        };
        self.outdated = Some((before, Instant::now()));

        if name.last > self.archived {
            self.archived = name.last;
            (self.notify)(ArchiveEvent::Archived(name.last));
        }

        if name.kind == Kind::Segment {
            self.catalog.add(&name, &manifest)?;
            tracing::info!(
                name: "a_segment_is_archived_and_its_bytes_are_those_that_this_validator_made",
                %name,
                "segment archived and verified against the local blocks"
            );
        }
        Ok(())
    }

    /// Writes the missing epoch records: the checkpoints that end epochs. A client follows them from the
    /// genesis to the current validator set.
    async fn put_missing_epoch_records(&mut self) -> Result<(), ArchiveError> {
        while self.epoch < self.context.ledger.state().head().epoch {
            let ended = self
                .context
                .ledger
                .state()
                .encoded_epoch_end_checkpoint(self.epoch)?;
            if let Some(bytes) = ended {
                self.buckets.put_epoch_end(self.epoch, bytes).await?;
            }
            self.epoch.0 += 1;
        }
        Ok(())
    }
}
