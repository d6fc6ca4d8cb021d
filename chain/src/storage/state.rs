//! The chain's state: a state database on disk, with the changes of recent blocks in memory.
//!
//! The database holds the trie pages of the last stable checkpoint. Later blocks change in-memory layers, one
//! for each checkpoint that is not stable yet. The database therefore holds only final state, and can be
//! rebuilt from the blocks.

use std::collections::{BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, PoisonError};

use wmall_archive::Leaf;
use wmall_chain_runtime::mall::PRODUCTS;
use wmall_chain_runtime::{Sections, launch};
use wmall_kv::{Changes, Freeze, Store, StoreError};
use wmall_ledger::{
    AccountId, AccountProof, AssetId, CertifiedCheckpoint, Checkpoint, Genesis, Header, Holding,
    Key, KeyProof, PageId, PagedState, Pages, State, StateError, WithWrites, Writes, decode,
    encode, page_leaves, update,
};
use wmall_rbft::{Certificate, Digest, Epoch, Sequence};

use super::stable::{PAGE_KEY_PREFIX, StablePages, StateHead, page_key};
use super::upper_pages::UpperTriePageCache;
use super::view::{DatabaseGeneration, NextRules, PageSet, StateView};
use crate::error::RunError;

/// Database key of the last block that was applied to the stored trie pages.
const HEAD_KEY: &[u8] = b"H";
/// Database key under which older releases store the head. Those releases cannot read the current
/// format of trie pages, which has shortcuts. Writing `HEAD_KEY` therefore deletes this key, so that
/// after a downgrade they find no head and rebuild the state.
const LEGACY_HEAD_KEY: &[u8] = b"h";
/// Database key of the last stable checkpoint.
const STABLE_CHECKPOINT_KEY: &[u8] = b"c";
/// Key prefix of the checkpoints that name the next epoch's validators, one per epoch.
const EPOCH_END_KEY_PREFIX: u8 = b'e';
/// Number of previous stable checkpoints that are kept in memory.
const PREVIOUS_CHECKPOINTS_KEPT: usize = 640;

/// The pages that changed between the previous checkpoint and one that is not stable yet.
pub(crate) struct CheckpointLayer {
    head: StateHead,
    checkpoint: Checkpoint,
    pages: Arc<PageSet>,
    page_bytes: usize,
}

/// The state after the last executed block.
pub(crate) struct LedgerState {
    store: Arc<dyn Freeze>,
    upper: Arc<UpperTriePageCache>,
    generation: Arc<DatabaseGeneration>,
    /// One layer for each checkpoint that is not stable yet, oldest first.
    layers: VecDeque<CheckpointLayer>,
    /// Writes since the newest checkpoint.
    recent: Arc<Writes>,
    head: StateHead,
    /// The last block in the database. After [`Self::write_older_layers_to_database`], it is ahead of the stable checkpoint.
    stored_height: Sequence,
    stable: Option<CertifiedCheckpoint>,
    /// Previous stable checkpoints, for peers that learn of a checkpoint and request it shortly afterwards.
    previous_checkpoints: VecDeque<Checkpoint>,
    /// Ids of the mall's products that have changed since the last [`Self::take_changed_products`].
    /// `None` means that any product may have changed.
    changed_products: Mutex<Option<BTreeSet<u32>>>,
}

fn to_state_error(error: StoreError) -> StateError {
    StateError(error.to_string())
}

fn pages_to_database_changes(pages: PageSet) -> Changes {
    pages
        .into_iter()
        .map(|(id, page)| (page_key(&id), page))
        .collect()
}

fn epoch_end_checkpoint_key(epoch: Epoch) -> Vec<u8> {
    [&[EPOCH_END_KEY_PREFIX][..], &epoch.0.to_be_bytes()].concat()
}

fn set_head(changes: &mut Changes, head: &StateHead) {
    changes.insert(HEAD_KEY.to_vec(), Some(encode(head)));
    changes.insert(LEGACY_HEAD_KEY.to_vec(), None);
}

/// A point-in-time copy of the stable state, which can be read while the chain keeps running.
pub(crate) struct FrozenState {
    pub(crate) checkpoint: CertifiedCheckpoint,
    /// The last checkpoint of each earlier epoch, in order.
    pub(crate) ends: Vec<CertifiedCheckpoint>,
    /// The state's leaves in key order, one page at a time.
    pub(crate) leaves: Box<dyn Iterator<Item = Result<Vec<Leaf>, StateError>> + Send>,
}

/// A replacement state that is being built from leaves, next to the current one.
pub(crate) struct ReplacementState(Box<dyn Store>);

impl ReplacementState {
    /// Inserts leaves whose keys are not present yet.
    pub(crate) fn add_leaves(&self, leaves: Vec<Leaf>) -> Result<(), StateError> {
        let writes: Writes = leaves
            .into_iter()
            .map(|(key, value)| (key, Some(value)))
            .collect();
        let pages = update(&StablePages(&*self.0), &writes)?.pages;
        self.0
            .apply_owned(pages_to_database_changes(pages))
            .map_err(to_state_error)
    }
}

impl Pages for LedgerState {
    fn page(&self, id: &PageId) -> Result<Option<Vec<u8>>, StateError> {
        match self
            .layers
            .iter()
            .rev()
            .find_map(|layer| layer.pages.get(id))
        {
            Some(page) => Ok(page.clone()),
            None => self.upper.page(id, &StablePages(&*self.store)),
        }
    }
}

impl State for LedgerState {
    fn get(&self, key: &Key) -> Result<Option<Vec<u8>>, StateError> {
        WithWrites(&PagedState(self), &self.recent).get(key)
    }

    fn entries(&self, keys: RangeInclusive<Key>, max: usize) -> Result<Vec<Leaf>, StateError> {
        WithWrites(&PagedState(self), &self.recent).entries(keys, max)
    }
}

impl NextRules for LedgerState {
    fn next_epoch(&self) -> Option<Epoch> {
        let newest = self.layers.back().map(|layer| &layer.checkpoint);
        let newest = newest.or(self.stable.as_ref().map(|stable| &stable.checkpoint));
        let (end, _) = newest?.next.as_ref()?;
        (*end == self.head.sequence).then(|| Epoch(self.head.epoch.0 + 1))
    }
}

impl LedgerState {
    /// Opens the state database. An empty one is initialised by calling `inherit`, which adds a predecessor
    /// chain's state, and then applying the genesis.
    pub(crate) fn open(
        store: Box<dyn Freeze>,
        (genesis, sections): (&Genesis, &Sections),
        inherit: impl FnOnce(&ReplacementState) -> Result<(), StateError>,
    ) -> Result<Self, RunError> {
        let read = |key: &[u8]| store.get(key);
        let damaged = |e: wmall_ledger::Malformed| StateError(e.to_string());
        if let Some(head) =
            read(HEAD_KEY)?.map_or_else(|| read(LEGACY_HEAD_KEY), |head| Ok(Some(head)))?
        {
            let head = decode(&head).map_err(damaged)?;
            let stable = read(STABLE_CHECKPOINT_KEY)?
                .map(|bytes| decode(&bytes))
                .transpose()
                .map_err(damaged)?;
            return Ok(Self::new(store, head, stable));
        }

        let new = ReplacementState(store.beside()?);
        inherit(&new)?;
        let before = StablePages(&*new.0);
        let writes = launch(genesis, sections, &PagedState(&before))
            .map_err(wmall_chain_api::GenesisError::from)?;
        let pages = update(&before, &writes)?.pages;

        let chain = genesis.id().0;
        let head = StateHead {
            sequence: Sequence(0),
            hash: chain,
            time: genesis.time,
            epoch: Epoch(0),
        };
        let mut changes = pages_to_database_changes(pages);
        set_head(&mut changes, &head);
        new.0.apply_owned(changes)?;

        drop(new);
        store.swap_in()?;
        store.tidy();
        Ok(Self::new(store, head, None))
    }

    fn new(store: Box<dyn Freeze>, head: StateHead, stable: Option<CertifiedCheckpoint>) -> Self {
        let layers = VecDeque::new();
        let former = VecDeque::new();
        Self {
            store: store.into(),
            upper: Arc::default(),
            generation: Arc::default(),
            layers,
            recent: Arc::default(),
            stored_height: head.sequence,
            head,
            stable,
            previous_checkpoints: former,
            changed_products: Mutex::default(),
        }
    }

    /// Returns the last block applied to the state.
    pub(crate) fn head(&self) -> &StateHead {
        &self.head
    }

    /// Returns the newest stable checkpoint.
    pub(crate) fn stable_checkpoint(&self) -> Option<&CertifiedCheckpoint> {
        self.stable.as_ref()
    }

    /// Whether the state database holds changes from blocks after the stable checkpoint, as happens
    /// while catching up. That checkpoint's state can then be neither proven nor copied, and
    /// callers must wait for the next certificate.
    pub(crate) fn is_database_past_stable_checkpoint(&self) -> bool {
        let stable = self
            .stable_checkpoint()
            .map_or(0, |stable| stable.checkpoint.sequence.0);
        self.stored_height.0 > stable
    }

    /// Whether the state is exactly at a certified checkpoint, with no later block applied.
    pub(crate) fn is_at_certified_checkpoint(&self) -> bool {
        self.stable
            .as_ref()
            .is_some_and(|stable| stable.checkpoint.sequence == self.head.sequence)
    }

    /// Returns the epoch of the next block.
    pub(crate) fn next_block_epoch(&self) -> Epoch {
        let has_ended = self.is_at_certified_checkpoint()
            && self
                .stable_checkpoint()
                .is_some_and(CertifiedCheckpoint::is_last_of_its_epoch);
        Epoch(self.head.epoch.0 + u64::from(has_ended))
    }

    /// Returns a view of this state, which later blocks do not change.
    pub(crate) fn view(&self) -> StateView {
        StateView {
            head: self.head.clone(),
            next_epoch: self.next_epoch(),
            recent: self.recent.clone(),
            layers: self
                .layers
                .iter()
                .map(|layer| layer.pages.clone())
                .collect(),
            store: self.store.clone(),
            upper: self.upper.clone(),
            generation: self.generation.clone(),
        }
    }

    /// Returns the newest certified checkpoint of `epoch` that names the next epoch's validators, in encoded
    /// form.
    pub(crate) fn encoded_epoch_end_checkpoint(
        &self,
        epoch: Epoch,
    ) -> Result<Option<Vec<u8>>, StateError> {
        self.store
            .get(&epoch_end_checkpoint_key(epoch))
            .map_err(to_state_error)
    }

    /// Returns, for each epoch, the newest certified checkpoint that names the next epoch's validators.
    pub(crate) fn epoch_end_checkpoints(&self) -> Result<Vec<CertifiedCheckpoint>, StateError> {
        let ends = self
            .store
            .scan(&[EPOCH_END_KEY_PREFIX], None, usize::MAX)
            .map_err(to_state_error)?;
        let damaged = |e: wmall_ledger::Malformed| StateError(e.to_string());
        ends.iter()
            .map(|(_, bytes)| decode(bytes).map_err(damaged))
            .collect()
    }

    /// Returns a point-in-time copy of the stable checkpoint's state, or `None` if there is no such checkpoint
    /// or the database [is past it](Self::is_past_stable).
    pub(crate) fn freeze_stable_state(&self) -> Result<Option<FrozenState>, StateError> {
        let Some(checkpoint) = self
            .stable
            .clone()
            .filter(|_| !self.is_database_past_stable_checkpoint())
        else {
            return Ok(None);
        };

        let epoch = checkpoint.checkpoint.epoch;
        let ends = self
            .epoch_end_checkpoints()?
            .into_iter()
            .filter(|end| end.checkpoint.epoch < epoch)
            .collect();

        let pages = self
            .store
            .freeze(&[PAGE_KEY_PREFIX])
            .map_err(to_state_error)?;
        let leaves = Box::new(pages.map(|page| page_leaves(&page.map_err(to_state_error)?.1)));
        Ok(Some(FrozenState {
            checkpoint,
            ends,
            leaves,
        }))
    }

    /// Creates an empty state next to this one, to be filled and passed to [`Self::replace`].
    pub(crate) fn begin_replacement_state(&self) -> Result<ReplacementState, StateError> {
        self.store
            .beside()
            .map(ReplacementState)
            .map_err(to_state_error)
    }

    /// Replaces this state with `new`, after checking that its root matches the certified checkpoint.
    pub(crate) fn replace(
        &mut self,
        new: ReplacementState,
        certified: &CertifiedCheckpoint,
        ends: &[CertifiedCheckpoint],
    ) -> Result<(), StateError> {
        let checkpoint = &certified.checkpoint;
        if update(&StablePages(&*new.0), &Writes::new())?.root != checkpoint.state {
            return Err(StateError(format!(
                "the rebuilt state does not match checkpoint {}",
                checkpoint.sequence
            )));
        }

        let sequence = checkpoint.sequence;
        let hash = checkpoint.block;
        let head = StateHead {
            sequence,
            hash,
            time: checkpoint.time,
            epoch: checkpoint.epoch,
        };

        let mut changes: Changes = ends
            .iter()
            .map(|end| {
                (
                    epoch_end_checkpoint_key(end.checkpoint.epoch),
                    Some(encode(end)),
                )
            })
            .collect();
        if checkpoint.next.is_some() {
            changes.insert(
                epoch_end_checkpoint_key(checkpoint.epoch),
                Some(encode(certified)),
            );
        }
        set_head(&mut changes, &head);
        changes.insert(STABLE_CHECKPOINT_KEY.to_vec(), Some(encode(certified)));
        new.0.apply_owned(changes).map_err(to_state_error)?;
        drop(new);

        self.generation.advance(|| None);
        self.store.swap_in().map_err(to_state_error)?;

        self.upper = Arc::default();
        self.changed_products = Mutex::default();
        self.stored_height = head.sequence;
        self.head = head;
        self.stable = Some(certified.clone());
        (self.recent, self.layers, self.previous_checkpoints) = Default::default();
        Ok(())
    }

    /// Returns the ids of the mall's products that have changed since the last call. `None` means
    /// that any product may have changed: on the first call, and after the state was replaced.
    pub(crate) fn take_changed_products(&self) -> Option<BTreeSet<u32>> {
        self.changed_products
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .replace(BTreeSet::new())
    }

    /// Deletes the files of a replaced state. This can be slow.
    pub(crate) fn delete_replaced_state(&self) {
        self.store.tidy();
    }

    /// Returns the checkpoint at `sequence` if it is not stable yet, was stable recently, or ends an epoch.
    pub(crate) fn checkpoint_at(
        &self,
        sequence: Sequence,
    ) -> Result<Option<Checkpoint>, StateError> {
        let above = self.layers.iter().map(|layer| &layer.checkpoint);
        let stable = self.stable.iter().map(|stable| &stable.checkpoint);
        if let Some(found) = above
            .chain(stable)
            .chain(&self.previous_checkpoints)
            .find(|c| c.sequence == sequence)
        {
            return Ok(Some(found.clone()));
        }

        Ok(self
            .epoch_end_checkpoints()?
            .into_iter()
            .map(|end| end.checkpoint)
            .find(|c| c.sequence == sequence))
    }

    /// Returns the heights of the stable checkpoint and of those shortly before it.
    pub(crate) fn recent_checkpoint_heights(&self) -> Vec<Sequence> {
        let stable = self.stable.iter().map(|stable| &stable.checkpoint);
        self.previous_checkpoints
            .iter()
            .chain(stable)
            .map(|checkpoint| checkpoint.sequence)
            .collect()
    }

    /// Applies a block's writes. If the block has a checkpoint, [`Self::compute_checkpoint`] must follow.
    pub(crate) fn apply_writes(&mut self, header: &Header, writes: Writes) {
        let Header {
            sequence,
            epoch,
            time,
            ..
        } = *header;
        let hash = header.hash();
        self.head = StateHead {
            sequence,
            hash,
            time,
            epoch,
        };

        if let Some(changed) = self
            .changed_products
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner)
        {
            changed.extend(
                writes
                    .keys()
                    .filter_map(|key| Some(PRODUCTS.position_of(key)?.0 as u32)),
            );
        }

        Arc::make_mut(&mut self.recent).extend(writes);
    }

    /// Updates the trie with the writes since the last checkpoint. This is the slow part of a block, and needs no
    /// exclusive access.
    pub(crate) fn compute_checkpoint(
        &self,
        header: &Header,
    ) -> Result<CheckpointLayer, StateError> {
        let updated = update(self, &self.recent)?;
        Ok(CheckpointLayer {
            head: self.head.clone(),
            checkpoint: Checkpoint::behind(header, self, (updated.root, updated.leaves))?,
            page_bytes: updated.pages.values().flatten().map(Vec::len).sum(),
            pages: Arc::new(updated.pages),
        })
    }

    /// Adds the checkpoint of the last block, and returns its digest.
    pub(crate) fn add_checkpoint(&mut self, layer: CheckpointLayer) -> Digest {
        let digest = layer.checkpoint.digest();
        self.recent = Arc::default();
        self.layers.push_back(layer);
        digest
    }

    /// Applies a block that has a checkpoint, and returns the checkpoint's digest.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn apply_block_with_checkpoint(
        &mut self,
        header: &Header,
        writes: Writes,
    ) -> Result<Digest, StateError> {
        self.apply_writes(header, writes);
        let layer = self.compute_checkpoint(header)?;
        Ok(self.add_checkpoint(layer))
    }

    /// Atomically writes the pages of a checkpoint that has become stable to the state database.
    pub(crate) fn write_stable_checkpoint(
        &mut self,
        certificate: &Certificate,
    ) -> Result<(), StoreError> {
        let sequence = certificate.vote.sequence;
        let Some(last) = self
            .layers
            .iter()
            .position(|layer| layer.head.sequence == sequence)
        else {
            return Ok(());
        };

        let checkpoint = self.layers[last].checkpoint.clone();
        let mut changes = self.take_oldest_layers(last + 1);

        let certified = CertifiedCheckpoint {
            checkpoint,
            certificate: certificate.clone(),
        };
        let bytes = encode(&certified);
        if certified.checkpoint.next.is_some() {
            changes.insert(
                epoch_end_checkpoint_key(certified.checkpoint.epoch),
                Some(bytes.clone()),
            );
        }
        changes.insert(STABLE_CHECKPOINT_KEY.to_vec(), Some(bytes));
        self.store.apply_owned(changes)?;

        self.previous_checkpoints.extend(
            self.stable
                .replace(certified)
                .map(|before| before.checkpoint),
        );
        let too_many = self
            .previous_checkpoints
            .len()
            .saturating_sub(PREVIOUS_CHECKPOINTS_KEPT);
        self.previous_checkpoints.drain(..too_many);
        Ok(())
    }

    /// Writes all layers but the newest to the state database, without their certificates.
    ///
    /// This bounds memory during catch-up, when the blocks are proven to be part of the chain but no
    /// certificates arrive for the intermediate checkpoints.
    pub(crate) fn write_older_layers_to_database(&mut self) -> Result<(), StoreError> {
        // Keep the newest layer, because its certificate may be about to arrive.
        let changes = self.take_oldest_layers(self.layers.len().saturating_sub(1));
        self.store.apply_owned(changes)
    }

    /// Removes the oldest `count` layers, and returns the changes that must now be written to the database. The
    /// process exits if that write fails.
    fn take_oldest_layers(&mut self, count: usize) -> Changes {
        let stored = StablePages(&*self.store);
        let ids = self
            .layers
            .range(..count)
            .flat_map(|layer| layer.pages.keys());
        let read = |id: &PageId| Some((*id, self.upper.page(id, &stored).ok()?));
        self.generation.advance(|| ids.map(read).collect());

        let mut changes = Changes::new();
        for CheckpointLayer { head, pages, .. } in self.layers.drain(..count) {
            self.upper.update_cached_pages(&pages);
            changes.append(&mut pages_to_database_changes(Arc::unwrap_or_clone(pages)));
            set_head(&mut changes, &head);
            self.stored_height = head.sequence;
        }

        changes
    }

    /// Returns the number of checkpoints whose changes are only in memory.
    pub(crate) fn unflushed_checkpoint_count(&self) -> usize {
        self.layers.len()
    }

    /// Returns the size of the pages that [`Self::write_older_layers_to_database`] would write.
    pub(crate) fn bytes_in_older_layers(&self) -> usize {
        self.layers
            .iter()
            .rev()
            .skip(1)
            .map(|layer| layer.page_bytes)
            .sum()
    }

    /// Reads up to `max` holdings of an account, starting after the asset `after`. Uses the stable
    /// checkpoint's state, or the genesis state if there is no checkpoint yet.
    pub(crate) fn holdings(
        &self,
        account: &AccountId,
        after: Option<AssetId>,
        max: usize,
    ) -> Result<Vec<Holding>, StateError> {
        PagedState(&StablePages(&*self.store)).holdings(account, after, max)
    }

    /// Proves all entries of an account in the stable checkpoint's state.
    pub(crate) fn prove_account(&self, account: &AccountId) -> Result<AccountProof, StateError> {
        PagedState(&StablePages(&*self.store)).prove(account)
    }

    /// Proves a page of at most `max` entries of an account under the stable checkpoint.
    pub(crate) fn prove_account_page(
        &self,
        account: &AccountId,
        from: Option<&Key>,
        max: usize,
    ) -> Result<AccountProof, StateError> {
        PagedState(&StablePages(&*self.store)).prove_page(account, from, max)
    }

    /// Proves one entry of the stable checkpoint's state.
    pub(crate) fn prove_key(&self, key: &Key) -> Result<KeyProof, StateError> {
        PagedState(&StablePages(&*self.store)).prove_key(key)
    }

    /// Adds a leaf that no block wrote, to simulate memory corruption.
    #[cfg(test)]
    pub(crate) fn corrupt_for_test(&mut self) {
        Arc::make_mut(&mut self.recent).insert([7; 32], Some(vec![7]));
    }

    /// Flushes the state database, so that the next start has less to replay.
    pub(crate) fn flush(&self) {
        self.store.flush();
    }
}
