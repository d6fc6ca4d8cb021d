//! Coming back by the archive: segments and tails of the store bring the state forward, and peers only the
//! rest.
//!
//! The store proves content, and not that it is the chain's. So each segment is read twice: first all its
//! hashes, up to a checkpoint that a quorum has signed; then, block by block, for execution. The validators
//! who signed are known from the genesis on, by the ends of the epochs between. A file that does not prove
//! itself costs that file, and the next candidate is tried. While one is executed, the next one comes.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use wmall_archive::{ArchiveName, Kind, MAX_INDEX, SegmentProof, SnapshotIndex};
use wmall_client::ClientConfig;
use wmall_ledger::{ArchiveRule, CertifiedCheckpoint, Header, LightClient};
use wmall_rbft::{Certificate, Epoch, Sequence};
use wmall_traces::Frame;

use super::Syncer;
use super::peers::fetch_from_any;
use super::progress::Progress;
use super::verifier::{ProvenBlock, TrustedCheckpoint};
use crate::archive::buckets::Buckets;
use crate::archive::candidates::{MOST_NEWEST, NameSet, Placed};
use crate::archive::error::ArchiveError;
use crate::archive::proofs::{follow, read_proof};
use crate::storage::ledger::Ledger;
use crate::storage::snapshots::{Fetching, LocalSnapshot, NextFile};

/// A gap of so many blocks is filled from the store; a peer has fewer in one answer.
const FAR: u64 = 256;
/// A store that did not answer is left alone for so long.
const AWAY: Duration = Duration::from_secs(60);
/// How long the signatures for one checkpoint are looked for, and how long a snapshot that is one: others may
/// have put junk without number there.
const PROVING: Duration = Duration::from_secs(60);
const CHOOSING: Duration = Duration::from_secs(600);

/// How far ahead a checkpoint has to be for the archive to be asked for blocks.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Distance {
    /// Many blocks: a peer has fewer in one answer.
    Far,
    /// Any: there may be no peer that has them.
    Any,
}

/// A checkpoint that a quorum has signed, the ends of all epochs before it, and a client that knows these.
type ProvenCheckpoint = (CertifiedCheckpoint, Vec<CertifiedCheckpoint>, LightClient);

/// The archive as a source of blocks.
pub(crate) struct Recovery {
    pub(super) rule: ArchiveRule,
    pub(super) store: ClientConfig,
    pub(super) directory: PathBuf,
    /// Knows the validators of the genesis.
    first: LightClient,
    known: Mutex<ArchiveMemory>,
}

/// Facts that were learnt of the archive.
pub(super) struct ArchiveMemory {
    /// Knows the validators up to the epoch of the last segment that was checked.
    pub(super) client: LightClient,
    /// Files that are not what their names say.
    pub(super) invalid: NameSet,
    /// The store was away: it is not asked again before.
    asked_from: Option<Instant>,
}

impl Recovery {
    pub(crate) fn new((rule, store): (ArchiveRule, ClientConfig), ledger: &Ledger) -> Self {
        let (directory, client) = (&ledger.directory, ledger.client.clone());
        Self {
            rule,
            store,
            directory: directory.join("archive"),
            first: client.clone(),
            known: Mutex::new(ArchiveMemory { client, invalid: NameSet::default(), asked_from: None }),
        }
    }

    /// Brings the state forward as far as the archive goes, at most to this block. Does nothing if that is
    /// not far enough.
    pub(crate) async fn advance(
        &self,
        (wanted, least): (Sequence, Distance),
        syncer: &Syncer,
    ) -> Result<(), ArchiveError> {
        let head = || syncer.ledger.state().head().sequence;
        // The history that was found in the archive at start is taken from the archive.
        let is_adopting = syncer.consensus.adopting().is_some();
        let least = match least {
            Distance::Far if !is_adopting => self.rule.blocks.min(FAR),
            _ => 1,
        };
        if wanted.0.saturating_sub(head().0) < least {
            return Ok(());
        }
        // One at a time. Otherwise a second call goes straight to the other validators.
        let known = if is_adopting { Some(self.known.lock().await) } else { self.known.try_lock().ok() };
        let Some(mut known) = known else { return Ok(()) };
        if known.asked_from.is_some_and(|at| Instant::now() < at) {
            return Ok(());
        }
        let buckets = Buckets::open(&self.store, &syncer.ledger.chain).await?;
        if let Err(error) = self.restore(&buckets, &mut known, wanted, syncer).await {
            tracing::warn!(%error, "cannot restore a snapshot from the archive; replaying blocks instead");
        }
        let advanced = self.take_segments(&buckets, &mut known, wanted, syncer).await;
        known.asked_from = advanced.is_err().then(|| Instant::now() + AWAY);
        self.tidy();
        buckets.close().await;
        advanced
    }

    /// Begins with the newest snapshot, in a folder that has nothing yet. Returns true if there was one.
    pub(crate) async fn begin(&self, syncer: &Syncer) -> Result<bool, ArchiveError> {
        let mut known = self.known.lock().await;
        let buckets = Buckets::open(&self.store, &syncer.ledger.chain).await?;
        // How far the chain is, the others will say later.
        let restored = self.restore(&buckets, &mut known, Sequence(u64::MAX), syncer).await;
        buckets.close().await;
        restored
    }

    /// The newest checkpoint of the present epoch that a quorum has signed, by the archive; that at the
    /// epoch's end, if it has one. None if the state has come so far. More validators than may fail may have
    /// lost everything: then no peer tells how the chain went on.
    pub(crate) async fn newest_checkpoint(
        &self,
        ledger: &Ledger,
    ) -> Result<Option<Certificate>, ArchiveError> {
        let known = self.known.lock().await;
        let (next, epoch) = {
            let state = ledger.state();
            (state.head().sequence.next(), state.next_block_epoch())
        };
        let buckets = Buckets::open(&self.store, &ledger.chain).await?;
        let found = self.newest_of(epoch, next, (&buckets, &known.invalid)).await;
        buckets.close().await;
        found
    }

    async fn newest_of(
        &self,
        epoch: Epoch,
        next: Sequence,
        (buckets, invalid): (&Buckets, &NameSet),
    ) -> Result<Option<Certificate>, ArchiveError> {
        // An epoch whose end is not there goes on.
        let ends = follow(Epoch(epoch.0 + 1), buckets, &mut self.first.clone()).await.unwrap_or_default();
        if let Some(end) = ends.into_iter().next_back().filter(|end| end.checkpoint.sequence >= next) {
            return Ok(Some(end.certificate));
        }
        let mut heights = BTreeSet::new();
        for kind in [Kind::Segment, Kind::Tail] {
            let files = buckets.between(kind, next, Sequence(u64::MAX))?;
            let note = |Placed { name, .. }: Placed| {
                if !invalid.has(&name) {
                    heights.insert(name.last);
                }
            };
            files.each(note).await?;
        }
        let until = Instant::now() + CHOOSING;
        for height in heights.into_iter().rev().take_while(|_| Instant::now() < until) {
            if let Ok((found, ..)) = self.checkpoint_at(height, buckets).await
                && found.checkpoint.epoch == epoch
            {
                return Ok(Some(found.certificate));
            }
        }
        Ok(None)
    }

    /// Puts the state of the newest snapshot in the place of this one, if that spares many blocks.
    async fn restore(
        &self,
        buckets: &Buckets,
        known: &mut ArchiveMemory,
        wanted: Sequence,
        syncer: &Syncer,
    ) -> Result<bool, ArchiveError> {
        let _frame = Frame::enter("restoring a snapshot");
        let _one = syncer.restoring.lock().await;
        let least = syncer.ledger.snapshots.first_of_use(syncer.ledger.state().head().sequence);
        let until = Instant::now() + CHOOSING;
        loop {
            let (known_invalid, fits) = (known.invalid.len(), |name: &ArchiveName| !known.invalid.has(name));
            let found = buckets.between(Kind::Snapshot, least, wanted)?.newest(fits).await?;
            if self.restore_one_of(&found, until, (buckets, known), syncer).await {
                return Ok(true);
            }
            // Older ones are behind as much junk as is tried at once.
            let has_more = found.len() >= MOST_NEWEST && known.invalid.len() > known_invalid;
            if !has_more || Instant::now() > until {
                return Ok(false);
            }
        }
    }

    /// Takes the state of the newest of these snapshots that is one. Returns false if none is, or if none was
    /// found to be one in time.
    async fn restore_one_of(
        &self,
        found: &[Placed],
        until: Instant,
        (buckets, known): (&Buckets, &mut ArchiveMemory),
        syncer: &Syncer,
    ) -> bool {
        for placed in found.iter().rev() {
            let name = &placed.name;
            if Instant::now() > until {
                break;
            }
            match self.restore_from(name, buckets, syncer).await {
                Ok(client) => {
                    tracing::info!(height = %name.last, "restored the state from a snapshot in the archive");
                    syncer.status.record_from_archive(name.last);
                    known.client = client;
                    return true;
                }
                // An older one may be whole, whatever is wrong with this one.
                Err(error) => {
                    tracing::warn!(%name, %error, "skipping an unusable snapshot in the archive");
                    if error.is_for_good() {
                        known.invalid.add(*name);
                    }
                }
            }
        }
        false
    }

    async fn restore_from(
        &self,
        name: &ArchiveName,
        buckets: &Buckets,
        syncer: &Syncer,
    ) -> Result<LightClient, ArchiveError> {
        let index = SnapshotIndex::read(&buckets.read(name, MAX_INDEX).await?, &syncer.ledger.chain)?;
        let (checkpoint, ends, client) = self.checkpoint_at(name.last, buckets).await?;
        let offered = LocalSnapshot { index, checkpoint, ends };
        // A full disk says nothing of the snapshot.
        let judged = |why| match syncer.ledger.snapshots.check_room() {
            Ok(()) => ArchiveError::NotProven(why),
            Err(full) => ArchiveError::Io(full),
        };
        let fetching = Fetching::begin(syncer.ledger.snapshots.clone(), offered, self.first.clone()).await;
        let mut fetching = fetching.map_err(judged)?;
        while let Some(next) = fetching.next() {
            syncer.status.record_fetching(fetching.progress());
            if let Err(error) = fetch_next(name, buckets, (&next, &mut fetching)).await {
                syncer.ledger.snapshots.check_room()?;
                // One file that is lost costs no more than that file.
                let other = fetch_from_any(&syncer.peers, (&next, &mut fetching)).await;
                other.map_err(|_| error)?;
                tracing::warn!(file = %next.file, "a snapshot file is unavailable in the archive; fetched it from a peer");
            }
        }
        let snapshot = fetching.finish().await.map_err(judged)?;
        syncer.status.record_progress(Some(Progress { step: "building the state", done: 0, of: 1 }));
        syncer.executor.restore(snapshot).await.map_err(judged)?;
        Ok(client)
    }

    /// The certified checkpoint of a height, with the ends of all epochs before it.
    async fn checkpoint_at(
        &self,
        height: Sequence,
        buckets: &Buckets,
    ) -> Result<ProvenCheckpoint, ArchiveError> {
        let found = tokio::time::timeout(PROVING, self.find_checkpoint(height, buckets)).await;
        found.unwrap_or(Err(ArchiveError::Late(PROVING)))
    }

    async fn find_checkpoint(
        &self,
        height: Sequence,
        buckets: &Buckets,
    ) -> Result<ProvenCheckpoint, ArchiveError> {
        let why = format!("the archive has no valid certificate for checkpoint {height}");
        let mut failed = ArchiveError::NotProven(why);
        let mut candidates = buckets.at(Kind::Checkpoint, height)?;
        while let Some(placed) = candidates.next().await? {
            match self.checkpoint_in(&placed.name, buckets).await {
                Ok(Some(found)) => return Ok(found),
                Ok(None) => {}
                Err(error) if error.is_for_good() => buckets.report(placed),
                // The store may tell more at the next try.
                Err(error) => failed = error,
            }
        }
        Err(failed)
    }

    /// The checkpoint of a proof. None if the proof goes by a later checkpoint than its own height.
    async fn checkpoint_in(
        &self,
        name: &ArchiveName,
        buckets: &Buckets,
    ) -> Result<Option<ProvenCheckpoint>, ArchiveError> {
        let (checkpoint, mut client) = (read_proof(name, buckets).await?.checkpoint, self.first.clone());
        if checkpoint.checkpoint.sequence != name.last {
            return Ok(None);
        }
        let ends = follow(checkpoint.checkpoint.epoch, buckets, &mut client).await?;
        TrustedCheckpoint::signed(&checkpoint, &client)?;
        Ok(Some((checkpoint, ends, client)))
    }

    /// Looks for signatures of a quorum by which a block is the chain's.
    pub(super) async fn prove(
        &self,
        header: &Header,
        buckets: &Buckets,
        client: &LightClient,
    ) -> Result<ProvenBlock, ArchiveError> {
        let (mut last, mut failed) =
            (ArchiveError::NotProven("the archive has no certificate for the segment".into()), None);
        let mut candidates = buckets.at(Kind::Checkpoint, header.sequence)?;
        while let Some(placed) = candidates.next().await? {
            // A clone learns from a proof that may be made up, or by a far later checkpoint.
            match self.prove_by(&placed.name, header, buckets, &mut client.clone()).await {
                Ok(proven) => return Ok(proven),
                Err(error) if error.is_for_good() => last = error,
                Err(error) => failed = Some(error),
            }
        }
        Err(failed.unwrap_or(last))
    }

    async fn prove_by(
        &self,
        name: &ArchiveName,
        header: &Header,
        buckets: &Buckets,
        client: &mut LightClient,
    ) -> Result<ProvenBlock, ArchiveError> {
        let SegmentProof { checkpoint, path } = read_proof(name, buckets).await?;
        follow(checkpoint.checkpoint.epoch, buckets, client).await?;
        Ok(TrustedCheckpoint::signed(&checkpoint, client)?.prove(header, &path)?)
    }
}

/// Fetches the next file of a snapshot, and checks it.
async fn fetch_next(
    name: &ArchiveName,
    buckets: &Buckets,
    (next, fetching): (&NextFile, &mut Fetching),
) -> Result<(), ArchiveError> {
    let file = ArchiveName { kind: Kind::Part, file: next.file, ..*name };
    buckets.fetch(&file, &next.path, (next.max, next.max)).await?;
    fetching.written().await.map_err(ArchiveError::NotProven)
}
