//! Archiving: final blocks go into the store, and count as archived once this validator has seen them
//! there.
//!
//! The order: (1) blocks are under a stable checkpoint and in the block log; (2) a file with them is in the
//! store, put by this validator or by another; (3) disks enough have signed for each of its chunks, and some
//! were read back; (4) only then consensus hears of it, and makes that durable before the others do.
//!
//! No file is believed for its name: this validator derives its own bytes from its own blocks, and only a
//! file with the id of these counts. Deliberately absent: any agreement on who writes. Two who write the same
//! make one file.

pub(crate) mod buckets;
mod calls;
pub(crate) mod candidates;
mod catalog;
mod compare;
mod context;
mod draft;
pub(crate) mod error;
mod join;
mod level;
mod pipe;
pub(crate) mod proofs;
mod prune;
mod reader;
mod repair;
mod scan;
pub(crate) mod segments;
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
use wmall_client::ClientConfig;
use wmall_ledger::{ArchiveRule, CertifiedCheckpoint};
use wmall_rbft::{Epoch, Sequence, Time};
use wmall_traces::Frame;

use crate::clock::Clock;
use crate::index::Index;
use crate::network::Peers;
use crate::storage::ledger::Ledger;
use crate::storage::reader::BlockReader;
use buckets::Buckets;
use candidates::{FIRST_ANSWER, NameSet, Placed};
use draft::{Draft, Extent};
use error::ArchiveError;
use proofs::put_proof;
use scan::Sealed;
use status::ArchivePart;

pub(crate) use self::catalog::Catalog;
pub(crate) use self::context::ArchiveContext;
pub(crate) use self::level::outgrown;
pub(crate) use self::reader::ArchiveReader;
pub(crate) use self::snapshots::archive_snapshots;
pub(crate) use self::status::ArchiveStatus;

/// Between looks at the chain and at the store.
const POLL: Duration = Duration::from_millis(500);
/// Between checks that the tail is still in the store.
const CHECK_TAIL: Duration = Duration::from_secs(3);
/// After an error.
const PAUSE: Duration = Duration::from_secs(2);
/// How long outdated tails may be removed in one round. A hostile validator may have put names without number
/// among them.
const TIDYING: Duration = Duration::from_secs(2);
/// Blocks that are final and in no file for so long become a tail.
const TAIL_AFTER_MS: u64 = 5_000;

/// A file that this validator would write.
#[derive(Clone)]
struct Due {
    name: ArchiveName,
    path: PathBuf,
    /// The checkpoint at its last block, if that was the newest when the file was cut.
    certified: Option<CertifiedCheckpoint>,
}

/// The task.
pub(crate) struct Archiver {
    context: ArchiveContext,
    clock: Arc<Clock>,
    notify: Notifier,
    rule: ArchiveRule,
    buckets: Arc<Buckets>,
    catalog: Arc<Catalog>,
    /// The time of the genesis.
    time: Time,
    /// None while a thread has it, and after an error: then it is made anew.
    draft: Option<Draft>,
    /// Up to where this validator has seen the chain archived.
    archived: Sequence,
    /// The newest tail of the open segment that this process has verified in the store.
    tail: Option<ArchiveName>,
    check_tail_at: Instant,
    due: Option<Due>,
    /// Since when something is due that is not archived.
    due_since: Option<Instant>,
    /// Tails before this block have no use any more, since this time.
    outdated: Option<(Sequence, Instant)>,
    /// Tails and segments that are not what their names say.
    invalid: NameSet,
    peers: Arc<Peers>,
    /// The first epoch whose end is not archived by this process.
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

pub(crate) type Notifier = Arc<dyn Fn(ArchiveEvent) + Send + Sync>;

/// The archive of a chain, as its genesis and this validator's configuration have it.
pub(crate) struct ArchiveSettings {
    pub(crate) rule: ArchiveRule,
    /// The time of the genesis.
    pub(crate) time: Time,
    pub(crate) store: ClientConfig,
    pub(crate) peers: Arc<Peers>,
    pub(crate) clock: Arc<Clock>,
    pub(crate) reader: BlockReader,
    /// Blocks are not pruned before this index has them.
    pub(crate) index: Option<Arc<Index>>,
    /// Up to where this validator had seen the chain archived when it started.
    pub(crate) archived: Sequence,
    pub(crate) catalog: Arc<Catalog>,
    /// Receives the archive's certificates above the local checkpoint. Consensus starts after that.
    pub(crate) newer_certificates: oneshot::Sender<Vec<CertifiedCheckpoint>>,
}

/// Archives until the process stops.
pub(crate) async fn archive(context: ArchiveContext, notify: Notifier, settings: ArchiveSettings) {
    let ArchiveSettings {
        rule,
        time,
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
        match Buckets::open(&store, &context.ledger.chain).await {
            Ok(buckets) => break Arc::new(buckets),
            Err(error) => context.status.record_outcome(Some(error.to_string())),
        }
        // Closing the channel lets consensus start without the archive.
        newer_certificates = oneshot::channel().0;
        tokio::time::sleep(PAUSE).await;
    };
    // Ends of earlier epochs are archived: blocks go only behind these.
    let first = context.ledger.blocks.read(context.ledger.blocks.first()).ok().flatten();
    let epoch = first.map_or_else(|| context.ledger.state().head().epoch, |block| block.header.epoch);
    let mut archiver = Archiver {
        context: context.clone(),
        clock,
        notify: notify.clone(),
        rule,
        buckets: buckets.clone(),
        catalog: catalog.clone(),
        time,
        draft: None,
        archived,
        tail: None,
        check_tail_at: Instant::now(),
        due: None,
        due_since: None,
        // The writer of the newest tail may have stopped before it removed the others.
        outdated: Some((archived, Instant::now())),
        invalid: NameSet::default(),

        peers,
        epoch,
    };
    let (buckets, catalog) = (&*buckets, &*catalog);
    let sealed = Sealed { context: &context, reader: &reader, index: &index, buckets, catalog, rule };
    tokio::join!(
        Box::pin(archiver.run()),
        Box::pin(compare::compare((&context, buckets), archived, newer_certificates, &notify)),
        Box::pin(upkeep::upkeep(sealed, time)),
    );
    buckets.close().await;
}

impl Archiver {
    async fn run(&mut self) {
        let _frame = Frame::enter("archive");
        let mut heights = self.context.ledger.subscribe();
        while self.context.ledger.fork().is_none() {
            let outcome = self.round().instrument(wmall_traces::task("archive", None, None)).await;
            // Until the first comparison succeeds, its error is the reason why nothing is archived.
            if outcome.is_err() || self.context.status.has_compared() {
                self.context.status.record_outcome(outcome.as_ref().err().map(ToString::to_string));
            }
            let pause = match outcome {
                Ok(true) => Duration::ZERO,
                Ok(false) => POLL,
                Err(_) => PAUSE,
            };
            tokio::time::sleep(pause).await;
            // An idle chain has nothing to archive, but its tail is still checked.
            let is_tidy = self.outdated.is_none_or(|(before, _)| self.context.turn(before).is_none());
            let is_done = self.verified().0 >= heights.borrow_and_update().stable && is_tidy;
            if is_done && matches!(outcome, Ok(false)) {
                let _ = tokio::time::timeout(CHECK_TAIL, heights.changed()).await;
            }
        }
    }

    /// Returns the last block that this process has verified in the store, in a tail or a sealed segment.
    fn verified(&self) -> Sequence {
        let sealed = self.draft.as_ref().map_or(0, |draft| draft.first().0.saturating_sub(1));
        self.tail.map_or(Sequence(sealed), |tail| tail.last)
    }

    /// Gives the draft to a thread for a while: files are read and written there.
    async fn with_draft<T: Send + 'static>(
        &mut self,
        step: impl FnOnce(&mut Draft, &Ledger) -> Result<T, ArchiveError> + Send + 'static,
    ) -> Result<T, ArchiveError> {
        let (known, ledger, time) = (self.draft.take(), self.context.ledger.clone(), self.time);
        let stepped = tokio::task::spawn_blocking(move || {
            let mut draft = match known {
                Some(draft) => draft,
                None => {
                    Draft::open(&ledger.directory.join("archive"), (&ledger.chain, time), &ledger.blocks)?
                }
            };
            let done = step(&mut draft, &ledger)?;
            Ok::<_, ArchiveError>((draft, done))
        });
        let (draft, done) = stepped.await.map_err(|_| ArchiveError::Ended)??;
        self.draft = Some(draft);
        Ok(done)
    }

    /// One look at the chain and at the store. Returns true if there is more to do at once.
    async fn round(&mut self) -> Result<bool, ArchiveError> {
        let _frame = Frame::enter("round");
        self.buckets.check_rules().await?;
        // The next round goes on with them. Blocks go into the archive all the same.
        if let Ok(Err(error)) = tokio::time::timeout(TIDYING, self.remove_outdated()).await {
            tracing::warn!(%error, "cannot remove outdated tail segments");
            self.outdated = None;
        }
        let stable = Sequence(self.context.ledger.heights().stable);
        let (rule, interval) = (self.rule, self.context.ledger.config.checkpoint_interval);
        let extent = self
            .with_draft(move |draft, ledger| draft.extend(&ledger.blocks, stable, (&rule, interval)))
            .await?;
        if let Extent::Lacks(block) = extent {
            // An old cut of this validator must not outvote the present one of others.
            self.context.status.record_segment(None);
            return self.join(block).await;
        }
        let Some(start) = self.draft.as_ref().map(|draft| draft.start().clone()) else { return Ok(false) };
        let first = start.first;
        self.context.status.record_segment(Some(start));
        self.check_tail(first).await?;
        if let Extent::Full(last) = extent {
            if !self.keep(Kind::Segment, last).await? {
                return Ok(false);
            }
            self.with_draft(|draft, _| draft.seal()).await?;
            return Ok(true);
        }
        if stable <= self.verified() || self.take_tail(stable).await? {
            return Ok(false);
        }
        let oldest = self.draft.as_ref().and_then(|draft| draft.time_of(self.verified().next()));
        // The chain's time is ahead of the clock after the clocks were set back.
        let age = oldest.map_or(0, |time| self.clock.now().0.abs_diff(time.0));
        if age >= TAIL_AFTER_MS {
            let last =
                self.due.as_ref().filter(|due| due.name.kind == Kind::Tail).map_or(stable, |d| d.name.last);
            self.keep(Kind::Tail, last).await?;
        }
        Ok(false)
    }

    /// The segment of all blocks of the draft up to this one, in a file.
    async fn cut(&mut self, kind: Kind, last: Sequence) -> Result<(ArchiveName, PathBuf), ArchiveError> {
        self.with_draft(move |draft, _| {
            let (path, file) = draft.cut(last)?;
            Ok((ArchiveName { kind, last, first: draft.first(), file }, path))
        })
        .await
    }

    /// Has a file of these blocks in the store: by another validator, or by this one when its turn has come.
    /// Returns true once they count as archived.
    async fn keep(&mut self, kind: Kind, last: Sequence) -> Result<bool, ArchiveError> {
        if self.due.as_ref().is_none_or(|due| (due.name.kind, due.name.last) != (kind, last)) {
            let certified = self.context.ledger.state().stable().cloned();
            let certified = certified.filter(|certified| certified.checkpoint.sequence == last);
            let (name, path) = self.cut(kind, last).await?;
            self.due = Some(Due { name, path, certified });
        }
        let since = *self.due_since.get_or_insert_with(Instant::now);
        let Some(Due { name, path, certified }) = self.due.clone() else { return Ok(false) };
        let found = self.buckets.find(&name).await?;
        let is_turn =
            || self.context.turn(self.verified().next()).is_some_and(|delay| since.elapsed() >= delay);
        if found.is_none() && !is_turn() {
            return Ok(false);
        }
        if found.is_none() || kind == Kind::Segment {
            // Where the file is, its proof is, and all that leads to that. Those of segments come from all
            // validators: one that leaves them out does no harm.
            self.put_epochs().await?;
            put_proof(&self.context.ledger, &self.buckets, (kind, last), certified).await?;
        }
        let placed = match found {
            Some(placed) => placed,
            None => self.buckets.put(&name, &path).await?,
        };
        self.accept(&placed).await?;
        Ok(true)
    }

    /// Removes tails whose blocks are all in a longer file, unless others have by this validator's turn. Each
    /// one takes part: a writer may have stopped, or may have put its tail after a longer one was there.
    async fn remove_outdated(&mut self) -> Result<(), ArchiveError> {
        let Some((before, since)) = self.outdated else { return Ok(()) };
        if self.context.turn(before).is_none_or(|delay| since.elapsed() < delay) {
            return Ok(());
        }
        // After a restore of the store the longer file may be gone, and these are all there is.
        let last = Sequence(before.0.saturating_sub(1));
        let is_there = self.buckets.has_beyond(Kind::Tail, before).await?
            || self.buckets.has_beyond(Kind::Segment, last).await?;
        if is_there {
            self.buckets.remove(&[Kind::Tail, Kind::Checkpoint], before).await?;
        }
        self.outdated = None;
        Ok(())
    }

    /// Looks for a tail of another validator that has more than what is archived. Returns true if one counts.
    async fn take_tail(&mut self, stable: Sequence) -> Result<bool, ArchiveError> {
        let first = self.draft.as_ref().map(Draft::first);
        let interval = self.context.ledger.config.checkpoint_interval;
        let fits = |name: &ArchiveName| {
            let is_at_checkpoint = name.last.0.is_multiple_of(interval);
            Some(name.first) == first && is_at_checkpoint && !self.invalid.has(name)
        };
        let found = self.buckets.between(Kind::Tail, self.verified().next(), stable)?.newest(fits);
        // Names that lead nowhere may be without number. They are no reason to wait with an own tail.
        let mut found = tokio::time::timeout(FIRST_ANSWER, found).await.unwrap_or(Ok(Vec::new()))?;
        let Some(theirs) = found.pop() else { return Ok(false) };
        // There is one file for what is cut.
        self.due = None;
        if self.cut(Kind::Tail, theirs.name.last).await?.0 == theirs.name {
            // One that is gone or not durable is no reason to wait with an own one.
            return Ok(self.accept(&theirs).await.is_ok());
        }
        tracing::warn!(name = %theirs.name, "ignoring a tail segment in the archive whose content does not match the local blocks");
        self.invalid.add(theirs.name);
        Ok(false)
    }

    /// Checks that the store has a file for good, and tells consensus of it.
    async fn accept(&mut self, placed: &Placed) -> Result<(), ArchiveError> {
        let manifest = self.buckets.check(placed).await?;
        let name = placed.name;
        self.tail = Some(name).filter(|name| name.kind == Kind::Tail);
        if name.last >= self.archived || name.kind == Kind::Segment {
            self.context.status.set_gap(ArchivePart::Tail, None);
        }
        (self.due, self.due_since) = (None, None);
        let before = if name.kind == Kind::Tail { name.last } else { name.last.next() };
        self.outdated = Some((before, Instant::now()));
        if name.last > self.archived {
            self.archived = name.last;
            (self.notify)(ArchiveEvent::Archived(name.last));
        }
        if name.kind == Kind::Segment {
            self.catalog.add(&name, &manifest)?;
            tracing::info!(%name, "segment archived and verified against the local blocks");
        }
        Ok(())
    }

    /// Puts the checkpoints that end epochs: by them a client comes from the genesis to the present
    /// validators.
    async fn put_epochs(&mut self) -> Result<(), ArchiveError> {
        while self.epoch < self.context.ledger.state().head().epoch {
            let ended = self.context.ledger.state().end_of(self.epoch)?;
            if let Some(bytes) = ended {
                self.buckets.put_epoch_end(self.epoch, bytes).await?;
            }
            self.epoch.0 += 1;
        }
        Ok(())
    }
}
