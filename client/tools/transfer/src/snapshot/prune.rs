//! Commits a catalog, and removes the blocks that none of its snapshots uses.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use wmall_proto::{ErrorCode, FileId};
use wmall_snapshot::{Catalog, Entry, Snapshot};

use super::observer::SnapshotObserver;
use super::repository::{LogEntry, Repository, superseded, with_retries};
use super::source::BlockSource;
use super::tree::Tree;
use crate::error::TransferError;

/// The snapshots that use a block, by their positions in the catalog.
#[derive(Clone, Copy, Default, PartialEq)]
enum Users {
    #[default]
    None,
    One(u16),
    Several,
}

impl Users {
    /// Adds a user, and returns whether that changed anything.
    fn add(&mut self, snapshot: u16) -> bool {
        let before = *self;
        *self = match before {
            Self::None => Self::One(snapshot),
            Self::One(only) if only == snapshot => before,
            Self::One(_) | Self::Several => Self::Several,
        };
        *self != before
    }
}

struct StoredBlock {
    key: FileId,
    size: u32,
    users: Users,
}

/// Which snapshots use each stored block.
struct Usage {
    source: Arc<BlockSource>,
    /// Sorted by key.
    blocks: Vec<StoredBlock>,
    /// The snapshots whose use of each page has been followed. A file's content may equal a page, so `blocks` cannot tell.
    pages: HashMap<FileId, Users>,
}

impl Usage {
    async fn list(repository: &Repository, catalog: &Catalog) -> Result<Self, TransferError> {
        let mut blocks = Vec::new();
        let listing = repository.list_blocks(async |key, record| {
            blocks.push(StoredBlock {
                key,
                size: record.size as u32,
                users: Users::None,
            });
            Ok(())
        });
        listing.await?;

        blocks.sort_unstable_by_key(|block| block.key);
        Ok(Self {
            source: Arc::new(BlockSource::Repository(repository.clone(), catalog.clone())),
            blocks,
            pages: HashMap::new(),
        })
    }

    /// Marks the blocks of one snapshot, and returns how many of them are absent.
    async fn mark(&mut self, catalog: &Catalog, position: usize) -> Result<usize, TransferError> {
        let user = position as u16;
        let mut absent = 0;
        let mut mark = |id: &FileId| {
            let key = catalog.block_key(*id);
            match self.blocks.binary_search_by_key(&key, |block| block.key) {
                Ok(at) => drop(self.blocks[at].users.add(user)),
                Err(_) => absent += 1,
            }
        };

        let tree = Tree::open(self.source.clone(), catalog.snapshots[position].cid).await?;
        mark(&tree.cid());
        for page in &tree.root().pages {
            if !self.pages.entry(page.id).or_default().add(user) {
                continue;
            }

            mark(&page.id);
            for content in tree.page(page).await?.iter().filter_map(Entry::content) {
                content.ids.iter().for_each(&mut mark);
                for number in 0..content.list_count() {
                    let listed = tree.id_list(content, number).await?;
                    listed.iter().for_each(&mut mark);
                }
            }
        }
        Ok(absent)
    }

    fn used_keys(&self) -> impl Iterator<Item = FileId> {
        let used = self
            .blocks
            .iter()
            .filter(|block| block.users != Users::None);
        used.map(|block| block.key)
    }

    fn unused_keys(&self) -> impl Iterator<Item = FileId> {
        let unused = self
            .blocks
            .iter()
            .filter(|block| block.users == Users::None);
        unused.map(|block| block.key)
    }

    /// Returns whether the repository still has every block that is in use.
    async fn is_still_stored(&self, repository: &Repository) -> Result<bool, TransferError> {
        let mut missing = self.used_keys().count();
        let listing = repository.list_blocks(async |key, _| {
            let found = self.blocks.binary_search_by_key(&key, |block| block.key);
            if found.is_ok_and(|at| self.blocks[at].users != Users::None) {
                missing = missing.saturating_sub(1);
            }
            Ok(())
        });
        listing.await?;
        Ok(missing == 0)
    }

    fn record_exclusive_bytes(&self, snapshots: &mut [Snapshot]) {
        for snapshot in snapshots.iter_mut() {
            snapshot.exclusive_bytes = 0;
        }
        for block in &self.blocks {
            if let Users::One(position) = block.users {
                snapshots[usize::from(position)].exclusive_bytes += u64::from(block.size);
            }
        }
    }
}

/// A catalog that is about to follow its writer's claim.
pub(super) struct Commit<'a> {
    pub(super) repository: &'a Repository,
    pub(super) claim: LogEntry,
    pub(super) catalog: Catalog,
    /// Whether the newest snapshot is new, and must have all its blocks.
    pub(super) adds_snapshot: bool,
    pub(super) purge: bool,
}

impl Commit<'_> {
    pub(super) async fn run(
        mut self,
        observer: &dyn SnapshotObserver,
    ) -> Result<Catalog, TransferError> {
        observer.start_phase("commit", 0);
        let mut usage = Usage::list(self.repository, &self.catalog).await?;
        let is_known = self.mark_all(&mut usage, observer).await?;
        usage.record_exclusive_bytes(&mut self.catalog.snapshots);

        let appending = self.repository.append(Some(self.claim), &self.catalog);
        let own = appending.await?;

        // `remove_without_claim` may have run since the listing. It cannot run beyond the new entry.
        if self.adds_snapshot && !usage.is_still_stored(self.repository).await? {
            return Err(superseded());
        }

        let pruning = async {
            let keys = usage.unused_keys().filter(|_| is_known);
            self.repository.remove_blocks(own, keys, self.purge).await?;
            self.repository.prune_log(own, self.purge).await
        };
        match pruning.await {
            // The writer that has superseded this one removes the rest.
            Err(error) if error.has_code(ErrorCode::PreconditionFailed) => {}
            Err(error) if self.adds_snapshot => observer.warn(&format!(
                "unused blocks remain until the next publication: {}",
                error.reason
            )),
            pruned => pruned?,
        }
        Ok(self.catalog)
    }

    /// Protects a new snapshot for the whole retention period, although most of its blocks are older. `usage` has
    /// marked only that snapshot.
    async fn renew_retention(&self, usage: &Usage) -> Result<(), TransferError> {
        let Repository { client, bucket, .. } = self.repository;
        if client.has_renewable_retention(bucket).await? {
            self.repository.renew_retention(usage.used_keys()).await?;
        }
        Ok(())
    }

    /// Returns whether the blocks of every snapshot are known.
    async fn mark_all(
        &self,
        usage: &mut Usage,
        observer: &dyn SnapshotObserver,
    ) -> Result<bool, TransferError> {
        let mut is_known = true;
        let snapshots = &self.catalog.snapshots;

        // The newest comes first, because a page that two snapshots have marked is not checked again.
        for (position, Snapshot { cid, .. }) in snapshots.iter().enumerate().rev() {
            let is_new = self.adds_snapshot && position + 1 == snapshots.len();
            match usage.mark(&self.catalog, position).await {
                Ok(0) if is_new => self.renew_retention(usage).await?,
                Ok(0) => {}
                Ok(_) if is_new => return Err(superseded()),
                Err(error) if is_new && error.has_code(ErrorCode::NotFound) => {
                    return Err(superseded());
                }
                Err(error) if is_new => return Err(error),
                Ok(absent) => observer.warn(&format!("the snapshot {cid} lacks {absent} blocks")),
                Err(error) => {
                    is_known = false;
                    observer.warn(&format!(
                        "no space is freed while the snapshot {cid} is listed but unreadable: {}",
                        error.reason
                    ));
                }
            }
        }
        Ok(is_known)
    }
}

/// The snapshots that [`remove`] removes.
#[derive(Clone, Copy)]
pub enum Removal {
    One(FileId),
    /// All but this many of the newest.
    AllBut(NonZeroU32),
    All,
}

/// Removes snapshots, and returns them. With `purge`, their blocks cannot be undeleted.
pub async fn remove(
    repository: &Repository,
    removal: Removal,
    purge: bool,
    observer: Arc<dyn SnapshotObserver>,
) -> Result<Vec<Snapshot>, TransferError> {
    let catalog = repository.catalog().await?;
    let mut current = catalog.ok_or_else(|| repository.no_such_snapshot())?;
    let removed = match removal {
        Removal::All => current.snapshots,
        Removal::AllBut(keep) => {
            current.keep = Some(keep);
            current.expire(|_| false)
        }
        Removal::One(cid) => {
            let found = current.find(Some(cid), &Default::default()).cloned();
            vec![found.ok_or_else(|| repository.no_such_snapshot())?]
        }
    };

    check_unprotected(repository, &removed).await?;

    let is_kept = |kept: &Snapshot| removed.iter().all(|snapshot| snapshot.cid != kept.cid);
    let attempt = async || {
        let (claim, mut catalog) = repository.claim().await?;
        catalog.snapshots.retain(is_kept);

        let commit = Commit {
            repository,
            claim,
            catalog,
            adds_snapshot: false,
            purge,
        };
        commit.run(&*observer).await
    };

    let outcome = match with_retries(&attempt).await {
        Err(error) if lacks_space(&error) && purge => {
            with_retries(async || remove_without_claim(repository, is_kept).await).await?;
            with_retries(&attempt).await
        }
        outcome => outcome,
    };
    match outcome {
        Err(error) if lacks_space(&error) => Err(error.with_hint(match purge {
            true => "the blocks are removed; run the command again once writes succeed, to update the list",
            false => "add --purge, which frees the space before it writes",
        })),
        outcome => outcome.map(|_| removed),
    }
}

/// Fails if the bucket still protects one of the snapshots. Its blocks would stay, and nobody could find them.
async fn check_unprotected(
    repository: &Repository,
    snapshots: &[Snapshot],
) -> Result<(), TransferError> {
    let protection_ms = repository.protection_ms().await?;
    let now_ms = wmall_runtime::clock::now_ms();
    let is_protected = |snapshot: &&Snapshot| {
        protection_ms > 0 && now_ms < snapshot.published_ms.saturating_add(protection_ms)
    };

    let Some(protected) = snapshots.iter().find(is_protected) else {
        return Ok(());
    };
    let reason = format!(
        "the bucket's retention still protects the snapshot {}",
        protected.cid
    );
    Err(TransferError::new(ErrorCode::Locked, reason).with_hint(
        "`wmall snapshot publish --keep N` removes each snapshot once its retention has ended",
    ))
}

fn lacks_space(error: &TransferError) -> bool {
    use ErrorCode::{ClusterFull, DiskFull, QuotaExceeded};
    [ClusterFull, DiskFull, QuotaExceeded]
        .into_iter()
        .any(|code| error.has_code(code))
}

/// Purges the blocks that no kept snapshot uses, when not even a log entry can be written.
async fn remove_without_claim(
    repository: &Repository,
    is_kept: impl Fn(&Snapshot) -> bool,
) -> Result<(), TransferError> {
    let newest = repository.read_newest_entry().await?;
    let (entry, mut catalog) = newest.ok_or_else(|| repository.no_such_snapshot())?;
    catalog.snapshots.retain(is_kept);

    let mut usage = Usage::list(repository, &catalog).await?;
    for position in 0..catalog.snapshots.len() {
        usage.mark(&catalog, position).await?;
    }
    repository
        .remove_blocks(entry, usage.unused_keys(), true)
        .await
}
