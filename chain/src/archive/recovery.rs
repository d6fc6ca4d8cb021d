//! Coming back by the archive: segments and tails of the store bring the state forward, and peers only the
//! rest.
//!
//! The store proves content, and not that it is the chain's. So each segment is read twice: first all its
//! hashes, up to a checkpoint that a quorum has signed; then, block by block, for execution. The validators
//! who signed are known from the genesis on, by the ends of the epochs between. A file that does not prove
//! itself costs that file, and the next candidate is tried. While one is executed, the next one comes.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use wmall_archive::{ArchiveName, Kind, MAX_INDEX, SegmentProof, SnapshotIndex};
use wmall_client::ClientConfig;
use wmall_ledger::{ArchiveRule, CertifiedCheckpoint, LightClient};
use wmall_rbft::{Certificate, Digest, Epoch, Sequence, Zip215};
use wmall_traces::Frame;

use super::candidates::{Junk, MOST_NEWEST, Placed};
use super::error::ArchiveError;
use super::proofs::{follow, read_proof};
use super::shelf::Shelf;
use crate::execution::{Task, restore};
use crate::peers::Peers;
use crate::progress::Progress;
use crate::shared::Shared;
use crate::snapshots::{Fetching, LocalSnapshot, NextFile};
use crate::sync::fetch_from_any;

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
    peers: Arc<Peers>,
    pub(super) folder: PathBuf,
    /// Knows the validators of the genesis.
    first: LightClient,
    known: Mutex<ArchiveMemory>,
}

/// Facts that were learnt of the archive.
pub(super) struct ArchiveMemory {
    /// Knows the validators up to the epoch of the last segment that was checked.
    pub(super) client: LightClient,
    /// Files that are not what their names say.
    pub(super) junk: Junk,
    /// The store was away: it is not asked again before.
    asked_from: Option<Instant>,
}

impl Recovery {
    pub(crate) fn new(
        (rule, store): (ArchiveRule, ClientConfig),
        peers: Arc<Peers>,
        folder: &Path,
        client: LightClient,
    ) -> Self {
        Self {
            rule,
            store,
            peers,
            folder: folder.join("archive"),
            first: client.clone(),
            known: Mutex::new(ArchiveMemory { client, junk: Junk::default(), asked_from: None }),
        }
    }

    /// Brings the state forward as far as the archive goes, at most to this block. Does nothing if that is
    /// not far enough.
    pub(crate) async fn advance(
        &self,
        (wanted, least): (Sequence, Distance),
        shared: &Arc<Shared>,
        executor: &Sender<Task>,
    ) -> Result<(), ArchiveError> {
        let head = || shared.state().head().sequence;
        // The history that was found in the archive at start is taken from the archive.
        let is_adopting = shared.conditions.adopting().is_some();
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
        let shelf = Shelf::open(&self.store, &shared.chain).await?;
        if let Err(error) = self.restore(&shelf, &mut known, wanted, (shared, executor)).await {
            tracing::warn!(%error, "no snapshot of the archive is of use; all blocks are executed");
        }
        let advanced = self.take_segments(&shelf, &mut known, wanted, (shared, executor)).await;
        known.asked_from = advanced.is_err().then(|| Instant::now() + AWAY);
        self.tidy();
        shelf.close().await;
        advanced
    }

    /// Begins with the newest snapshot, in a folder that has nothing yet. Returns true if there was one.
    pub(crate) async fn begin(
        &self,
        shared: &Arc<Shared>,
        executor: &Sender<Task>,
    ) -> Result<bool, ArchiveError> {
        let mut known = self.known.lock().await;
        let shelf = Shelf::open(&self.store, &shared.chain).await?;
        // How far the chain is, the others will say later.
        let restored = self.restore(&shelf, &mut known, Sequence(u64::MAX), (shared, executor)).await;
        shelf.close().await;
        restored
    }

    /// The newest checkpoint of the present epoch that a quorum has signed, by the archive; that at the
    /// epoch's end, if it has one. None if the state has come so far. More validators than may fail may have
    /// lost everything: then no peer tells how the chain went on.
    pub(crate) async fn newest_checkpoint(
        &self,
        shared: &Shared,
    ) -> Result<Option<Certificate>, ArchiveError> {
        let known = self.known.lock().await;
        let (next, epoch) = {
            let state = shared.state();
            (state.head().sequence.next(), state.next_block_epoch())
        };
        let shelf = Shelf::open(&self.store, &shared.chain).await?;
        let found = self.newest_of(epoch, next, (&shelf, &known.junk)).await;
        shelf.close().await;
        found
    }

    async fn newest_of(
        &self,
        epoch: Epoch,
        next: Sequence,
        (shelf, junk): (&Shelf, &Junk),
    ) -> Result<Option<Certificate>, ArchiveError> {
        // An epoch whose end is not there goes on.
        let ends = follow(Epoch(epoch.0 + 1), shelf, &mut self.first.clone()).await.unwrap_or_default();
        if let Some(end) = ends.into_iter().next_back().filter(|end| end.checkpoint.sequence >= next) {
            return Ok(Some(end.certificate));
        }
        let mut heights = BTreeSet::new();
        for kind in [Kind::Segment, Kind::Tail] {
            let files = shelf.between(kind, next, Sequence(u64::MAX))?;
            let note = |Placed { name, .. }: Placed| {
                if !junk.has(&name) {
                    heights.insert(name.last);
                }
            };
            files.each(note).await?;
        }
        let until = Instant::now() + CHOOSING;
        for height in heights.into_iter().rev().take_while(|_| Instant::now() < until) {
            if let Ok((found, ..)) = self.checkpoint_at(height, shelf).await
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
        shelf: &Shelf,
        known: &mut ArchiveMemory,
        wanted: Sequence,
        (shared, executor): (&Arc<Shared>, &Sender<Task>),
    ) -> Result<bool, ArchiveError> {
        let _frame = Frame::enter("restoring a snapshot");
        let _one = shared.restoring.lock().await;
        let least = shared.snapshots.first_of_use(shared.state().head().sequence);
        let until = Instant::now() + CHOOSING;
        loop {
            let (known_junk, fits) = (known.junk.len(), |name: &ArchiveName| !known.junk.has(name));
            let found = shelf.between(Kind::Snapshot, least, wanted)?.newest(fits).await?;
            if self.restore_one_of(&found, until, (shelf, known), (shared, executor)).await {
                return Ok(true);
            }
            // Older ones are behind as much junk as is tried at once.
            let has_more = found.len() >= MOST_NEWEST && known.junk.len() > known_junk;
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
        (shelf, known): (&Shelf, &mut ArchiveMemory),
        (shared, executor): (&Arc<Shared>, &Sender<Task>),
    ) -> bool {
        for placed in found.iter().rev() {
            let name = &placed.name;
            if Instant::now() > until {
                break;
            }
            match self.restore_from(name, shelf, (shared, executor)).await {
                Ok(client) => {
                    tracing::info!(height = %name.last, "the state came from the archive");
                    shared.conditions.record_from_archive(name.last);
                    known.client = client;
                    return true;
                }
                // An older one may be whole, whatever is wrong with this one.
                Err(error) => {
                    tracing::warn!(%name, %error, "a snapshot of the archive is passed over");
                    if error.is_for_good() {
                        known.junk.add(*name);
                    }
                }
            }
        }
        false
    }

    async fn restore_from(
        &self,
        name: &ArchiveName,
        shelf: &Shelf,
        (shared, executor): (&Arc<Shared>, &Sender<Task>),
    ) -> Result<LightClient, ArchiveError> {
        let index = SnapshotIndex::read(&shelf.read(name, MAX_INDEX).await?, &shared.chain)?;
        let (checkpoint, ends, client) = self.checkpoint_at(name.last, shelf).await?;
        let offered = LocalSnapshot { index, checkpoint, ends };
        // A full disk says nothing of the snapshot.
        let judged = |why| match shared.snapshots.check_room() {
            Ok(()) => ArchiveError::NotProven(why),
            Err(full) => ArchiveError::Io(full),
        };
        let fetching = Fetching::begin(shared.snapshots.clone(), offered, self.first.clone()).await;
        let mut fetching = fetching.map_err(judged)?;
        while let Some(next) = fetching.next() {
            shared.record_progress(Some(fetching.progress()));
            if let Err(error) = fetch_next(name, shelf, (&next, &mut fetching)).await {
                shared.snapshots.check_room()?;
                // One file that is lost costs no more than that file.
                let other = fetch_from_any(&self.peers, (&next, &mut fetching)).await;
                other.map_err(|_| error)?;
                tracing::warn!(file = %next.file, "a file of a snapshot is not in the archive; another validator had it");
            }
        }
        let snapshot = fetching.finish().await.map_err(judged)?;
        shared.record_progress(Some(Progress { step: "building the state", done: 0, of: 1 }));
        restore(executor, snapshot).await.map_err(judged)?;
        Ok(client)
    }

    /// The certified checkpoint of a height, with the ends of all epochs before it.
    async fn checkpoint_at(&self, height: Sequence, shelf: &Shelf) -> Result<ProvenCheckpoint, ArchiveError> {
        let found = tokio::time::timeout(PROVING, self.find_checkpoint(height, shelf)).await;
        found.unwrap_or(Err(ArchiveError::Late(PROVING)))
    }

    async fn find_checkpoint(
        &self,
        height: Sequence,
        shelf: &Shelf,
    ) -> Result<ProvenCheckpoint, ArchiveError> {
        let why = format!("no quorum's word for checkpoint {height} is in the archive");
        let mut failed = ArchiveError::NotProven(why);
        let mut candidates = shelf.at(Kind::Checkpoint, height)?;
        while let Some(placed) = candidates.next().await? {
            match self.checkpoint_in(&placed.name, shelf).await {
                Ok(Some(found)) => return Ok(found),
                Ok(None) => {}
                Err(error) if error.is_for_good() => shelf.report(placed),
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
        shelf: &Shelf,
    ) -> Result<Option<ProvenCheckpoint>, ArchiveError> {
        let (checkpoint, mut client) = (read_proof(name, shelf).await?.checkpoint, self.first.clone());
        if checkpoint.checkpoint.sequence != name.last {
            return Ok(None);
        }
        let ends = follow(checkpoint.checkpoint.epoch, shelf, &mut client).await?;
        let checked = client.check(&checkpoint, &Zip215);
        checked.map_err(|why| ArchiveError::NotProven(why.to_string()))?;
        Ok(Some((checkpoint, ends, client)))
    }

    /// Looks for signatures of a quorum by which a block is the chain's.
    pub(super) async fn prove(
        &self,
        (height, hash): (Sequence, Digest),
        shelf: &Shelf,
        client: &LightClient,
    ) -> Result<(), ArchiveError> {
        let (mut last, mut failed) = (ArchiveError::NotProven("there is no proof of it".into()), None);
        let mut candidates = shelf.at(Kind::Checkpoint, height)?;
        while let Some(placed) = candidates.next().await? {
            // A clone learns from a proof that may be made up, or by a far later checkpoint.
            match self.prove_by(&placed.name, (height, &hash), shelf, &mut client.clone()).await {
                Ok(()) => return Ok(()),
                Err(error) if error.is_for_good() => last = error,
                Err(error) => failed = Some(error),
            }
        }
        Err(failed.unwrap_or(last))
    }

    async fn prove_by(
        &self,
        name: &ArchiveName,
        place: (Sequence, &Digest),
        shelf: &Shelf,
        client: &mut LightClient,
    ) -> Result<(), ArchiveError> {
        let SegmentProof { checkpoint, path } = read_proof(name, shelf).await?;
        follow(checkpoint.checkpoint.epoch, shelf, client).await?;
        let proven = client.check_block(place, &path, &checkpoint, &Zip215);
        proven.map_err(|why| ArchiveError::NotProven(why.to_string()))
    }
}

/// Fetches the next file of a snapshot, and checks it.
async fn fetch_next(
    name: &ArchiveName,
    shelf: &Shelf,
    (next, fetching): (&NextFile, &mut Fetching),
) -> Result<(), ArchiveError> {
    let file = ArchiveName { kind: Kind::Part, file: next.file, ..*name };
    shelf.fetch(&file, &next.path, (next.most, next.most)).await?;
    fetching.written().await.map_err(ArchiveError::NotProven)
}
