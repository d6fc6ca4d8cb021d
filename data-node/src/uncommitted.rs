//! Bounds the space that one principal's uncommitted chunks take, so that a client that never commits cannot
//! fill the cluster.
//!
//! A chunk is charged to its sender on the node that receives it first, with the pieces that the node relays.
//! The charges are in memory only, and start at zero when the node starts.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use wmall_proto::feed::{FeedItem, PoolChunk};
use wmall_proto::{ErrorCode, RpcError, UploadId};
use wmall_transport::Holder;

/// An upload that has sent this node nothing for this long counts as abandoned.
const ABANDONED_AFTER: Duration = Duration::from_secs(10);
/// Maximum number of uncommitted chunks of one principal, abandoned or not: 1 TiB at the default chunk size.
const MAX_CHUNKS_PER_PRINCIPAL: u64 = 1 << 18;
/// Maximum number of chunks that are charged to all principals together.
const MAX_CHARGED_CHUNKS: usize = 1 << 21;

struct UploadCharge {
    holder: Holder,
    bytes: u64,
    chunks: u64,
    last_put: Instant,
    /// Whether `bytes` is included in the principal's `abandoned_bytes`.
    is_abandoned: bool,
}

#[derive(Default)]
struct PrincipalCharge {
    abandoned_bytes: u64,
    chunks: u64,
}

#[derive(Default)]
struct Charges {
    chunks: HashMap<PoolChunk, (UploadId, u64)>,
    uploads: HashMap<UploadId, UploadCharge>,
    /// The totals at the last [`UncommittedChunks::review`].
    principals: BTreeMap<Holder, PrincipalCharge>,
    max_abandoned_bytes: u64,
}

impl Charges {
    /// Removes a chunk's charge, and returns its bytes.
    fn release(&mut self, chunk: &PoolChunk) -> Option<u64> {
        let (id, bytes) = self.chunks.remove(chunk)?;
        let upload = self.uploads.get_mut(&id)?;
        upload.bytes -= bytes;
        upload.chunks -= 1;
        if upload.chunks == 0 {
            self.uploads.remove(&id);
        }
        Some(bytes)
    }

    fn charge(
        &mut self,
        holder: &Holder,
        id: UploadId,
        chunk: PoolChunk,
        bytes: u64,
        now: Instant,
    ) {
        let upload = self.uploads.entry(id).or_insert_with(|| UploadCharge {
            holder: holder.clone(),
            bytes: 0,
            chunks: 0,
            last_put: now,
            is_abandoned: false,
        });
        upload.bytes += bytes;
        upload.chunks += 1;
        upload.last_put = now;
        self.chunks.insert(chunk, (id, bytes));
    }

    fn check_limits(&self, holder: &Holder, id: &UploadId) -> Result<(), RpcError> {
        let Some(totals) = self.principals.get(holder) else {
            return Ok(());
        };

        // An upload that has paused may continue.
        let own = self.uploads.get(id).filter(|own| own.is_abandoned);
        let abandoned = totals
            .abandoned_bytes
            .saturating_sub(own.map_or(0, |own| own.bytes));
        if abandoned <= self.max_abandoned_bytes && totals.chunks < MAX_CHUNKS_PER_PRINCIPAL {
            return Ok(());
        }

        let reason = format!(
            "{holder} has too much uncommitted data on this data node: {} chunks, with {abandoned} bytes in \
             abandoned uploads",
            totals.chunks
        );
        Err(RpcError::new(ErrorCode::Busy, reason).hint(
            "find out why its uploads fail; resume them, or wait until their data is deleted",
        ))
    }
}

#[derive(Default)]
pub(crate) struct UncommittedChunks(Mutex<Charges>);

impl UncommittedChunks {
    fn lock(&self) -> MutexGuard<'_, Charges> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Charges a chunk that takes `bytes` to its sender, or rejects it if the sender is over a limit.
    pub(crate) fn admit(
        &self,
        holder: &Holder,
        upload: UploadId,
        chunk: PoolChunk,
        bytes: u64,
        now: Instant,
    ) -> Result<(), RpcError> {
        // Operators and the store's own nodes have no limit.
        if holder.role.is_privileged() {
            return Ok(());
        }

        // A chunk that is sent again takes no more space, and its new upload takes over the charge.
        let mut charges = self.lock();
        let before = charges.release(&chunk);
        if before.is_none() {
            charges.check_limits(holder, &upload)?;
        }
        if charges.chunks.len() < MAX_CHARGED_CHUNKS {
            charges.charge(holder, upload, chunk, before.unwrap_or(0).max(bytes), now);
        }
        Ok(())
    }

    /// Moves the charge of a stored chunk to the upload that resumes with it.
    pub(crate) fn claim(&self, holder: &Holder, upload: UploadId, chunk: PoolChunk, now: Instant) {
        let mut charges = self.lock();
        if let Some(bytes) = charges.release(&chunk) {
            charges.charge(holder, upload, chunk, bytes, now);
        }
    }

    pub(crate) fn apply_feed(&self, items: &[FeedItem]) {
        let mut charges = self.lock();
        for item in items {
            if let FeedItem::Committed { chunk, .. } = item {
                charges.release(chunk);
            }
        }
    }

    /// Forgets all charges, because the node has missed commits.
    pub(crate) fn clear(&self) {
        *self.lock() = Charges::default();
    }

    /// Drops the charges of expired uploads, and updates each principal's totals. A principal's abandoned
    /// uploads may take half as much space as the node has free.
    pub(crate) fn review(
        &self,
        has_expired: impl Fn(&UploadId) -> bool,
        free_bytes: u64,
        now: Instant,
    ) {
        let charges = &mut *self.lock();
        let before = charges.uploads.len();
        charges.uploads.retain(|id, _| !has_expired(id));
        if charges.uploads.len() < before {
            charges
                .chunks
                .retain(|_, (id, _)| charges.uploads.contains_key(id));
        }

        charges.max_abandoned_bytes = free_bytes / 2;
        charges.principals.clear();
        for upload in charges.uploads.values_mut() {
            upload.is_abandoned = now.saturating_duration_since(upload.last_put) >= ABANDONED_AFTER;
            let totals = charges.principals.entry(upload.holder.clone()).or_default();
            totals.chunks += upload.chunks;
            totals.abandoned_bytes += if upload.is_abandoned { upload.bytes } else { 0 };
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use wmall_proto::identity::Actor;
    use wmall_proto::{ChunkId, PoolId, Role};

    use super::*;

    fn client(name: &str) -> Holder {
        Arc::new(Actor {
            role: Role::Client,
            name: name.parse().unwrap(),
        })
    }

    fn chunk(number: u8) -> PoolChunk {
        PoolChunk {
            pool: PoolId(1),
            chunk: ChunkId([number; 32]),
        }
    }

    fn upload(number: u64) -> UploadId {
        UploadId::new(number, [0; 10])
    }

    /// Returns charges in which upload 1 of `backup` has abandoned 60 bytes, with 100 bytes free.
    fn over_the_limit() -> (UncommittedChunks, Instant) {
        let begun = Instant::now();
        let all = UncommittedChunks::default();
        all.admit(&client("backup"), upload(1), chunk(1), 60, begun)
            .unwrap();

        all.review(|_| false, 100, begun);
        assert!(may_start(&all, "backup", begun), "upload 1 is active");

        let later = begun + ABANDONED_AFTER;
        all.review(|_| false, 100, later);
        assert!(!may_start(&all, "backup", later));
        (all, later)
    }

    fn may_start(all: &UncommittedChunks, name: &str, now: Instant) -> bool {
        let admitted = all.admit(&client(name), upload(9), chunk(9), 1, now);
        all.lock().release(&chunk(9));
        admitted.is_ok()
    }

    #[test]
    fn abandoned_uploads_block_only_new_uploads_of_their_principal() {
        let (all, now) = over_the_limit();

        assert!(may_start(&all, "shop", now));
        assert!(
            all.admit(&client("backup"), upload(1), chunk(2), 1, now)
                .is_ok()
        );
    }

    #[test]
    fn commit_expiry_and_resumption_end_the_block() {
        let committed = FeedItem::Committed {
            chunk: chunk(1),
            counted: Vec::new(),
        };
        type Remedy<'a> = &'a dyn Fn(&UncommittedChunks, Instant);
        let remedies: [Remedy<'_>; 3] = [
            &|all, _| all.apply_feed(std::slice::from_ref(&committed)),
            &|all, now| all.review(|id| *id == upload(1), 100, now),
            &|all, now| all.claim(&client("backup"), upload(2), chunk(1), now),
        ];

        for remedy in remedies {
            let (all, now) = over_the_limit();
            remedy(&all, now);
            all.review(|_| false, 100, now);
            assert!(may_start(&all, "backup", now));
        }
    }
}
