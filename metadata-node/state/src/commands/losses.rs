//! Records the damage that the leader has found by reading, and removes what an operator has given up.

use wmall_kv::StoreError;
use wmall_proto::chunk::{PieceDigest, Ticket, UNKNOWN_DIGEST};
use wmall_proto::damage::LossTarget;
use wmall_proto::feed::PoolChunk;
use wmall_proto::file::ObjectRecord;
use wmall_proto::pg::UNVERIFIED;
use wmall_proto::rpc::Response;
use wmall_proto::versions::{VersionId, VersionRef};
use wmall_proto::{BucketName, DiskId, FileId, ObjectName};

use super::names::ObjectDisposition;
use crate::command::Item;
use crate::context::{CommandError, CommandResult, Context};
use crate::txn::decode;
use crate::{State, keys};

impl Context<'_> {
    /// Forgets the `wrong` shard digests of a chunk, and opens repair tickets for `disks`. Each disk then rebuilds its
    /// shard from a chunk that matches its id, and reports the right digest.
    pub(crate) fn record_damage(
        &mut self,
        PoolChunk { pool, chunk }: PoolChunk,
        wrong: &[(u8, PieceDigest)],
        disks: &[DiskId],
    ) -> CommandResult {
        let key = keys::shard_digests_key(pool, &chunk);
        if let Some(mut stored) = self.txn.get::<Vec<PieceDigest>>(&key)? {
            for (slot, digest) in wrong {
                // A repair may have replaced the digest since the leader read it.
                if let Some(stored) = stored.get_mut(usize::from(*slot)).filter(|d| *d == digest) {
                    *stored = UNKNOWN_DIGEST;
                }
            }
            self.txn.put(key, &stored);
        }

        for disk in disks {
            if self.derived.topology.disks.contains_key(disk) {
                self.open_tickets_for_bad_pieces(*disk, &[(pool, chunk)])?;
            }
        }
        Ok(Response::Done)
    }

    /// Returns whether too few pieces of a chunk are left, even if every disk comes back.
    pub(crate) fn is_chunk_lost(
        &self,
        PoolChunk { pool, chunk }: PoolChunk,
    ) -> Result<bool, StoreError> {
        let topology = &self.derived.topology;
        let (Some((group, row)), Some(table)) =
            (topology.row_of(pool, &chunk), topology.pools.get(&pool))
        else {
            return Ok(false);
        };

        let mut left = 0;
        for (slot, own) in row.slots.iter().enumerate() {
            let source = row.vouching_source(slot).map(|source| source.disk);
            let mut is_gone =
                source.is_none() && row.dirty_at[slot].is_some_and(|at| at != UNVERIFIED);
            for disk in source.into_iter().chain([*own]) {
                is_gone |= self.derived.tickets.contains_key(&(disk, group))
                    && self
                        .txn
                        .get::<Ticket>(&keys::ticket_key(disk, pool, &chunk))?
                        .is_some();
            }
            left += usize::from(!is_gone);
        }
        Ok(left < table.pool.scheme.needed())
    }

    /// Deletes whatever keeps one of `files` under `target`. Locks hold unless the loss `is_certain`.
    pub(crate) fn accept_loss(
        &mut self,
        target: &LossTarget,
        files: &[FileId],
        is_certain: bool,
    ) -> CommandResult {
        let (bucket, name) = match target {
            LossTarget::File(id) => return self.unpin_file(id, true),
            LossTarget::Object(bucket, name) => (bucket, name),
        };

        let mut lost = self.txn.files_of_name(bucket, name)?;
        lost.retain(|(_, file)| files.contains(file));
        for (item, _) in &lost {
            self.check_may_give_up(bucket, name, *item, is_certain)?;
        }

        for (item, _) in lost {
            match item {
                Item::Numbered(number) => self.drop_version(bucket, name, number)?,
                Item::Upload(id) => self.end_multipart(&id)?,
                Item::Current => self.give_up_current_object(bucket, name)?,
            }
        }
        self.remove_stale_null_version_number(bucket, name)?;
        Ok(Response::Done)
    }

    fn check_may_give_up(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
        item: Item,
        is_certain: bool,
    ) -> Result<(), CommandError> {
        match item {
            Item::Current => {
                self.check_replaced_version_not_retained(bucket, name)?;
                let latest = VersionRef::latest(bucket, name);
                let current = self.require_version(&latest)?;
                let unlocked =
                    current.check_unlocked(&self.require_bucket(bucket)?, name, self.now_ms, false);
                Ok(unlocked.or_else(|locked| is_certain.then_some(()).ok_or(locked))?)
            }
            Item::Numbered(number) if !is_certain => {
                let entry = self
                    .txn
                    .history_entry(bucket, name, VersionId::Number(number))?;
                entry.map_or(Ok(()), |entry| {
                    self.check_entry_unlocked(bucket, name, entry)
                })
            }
            Item::Numbered(_) | Item::Upload(_) => Ok(()),
        }
    }

    /// Purges the current object. An older version must not take its place unnoticed, so a delete marker hides it.
    fn give_up_current_object(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<(), CommandError> {
        let Some(object) = self
            .txn
            .get::<ObjectRecord>(&keys::object_key(bucket, name))?
        else {
            return Ok(());
        };

        self.remove_current_object(bucket, name, object, ObjectDisposition::Purged)?;
        if !self.txn.newest_history_entries(bucket, name, 1)?.is_empty() {
            self.add_delete_marker(bucket, name)?;
        }
        Ok(())
    }

    /// Records or withdraws an operator's decision to repair after a mass failure.
    pub(crate) fn set_repair_decision(&mut self, until_ms: Option<u64>) -> CommandResult {
        let key = keys::REPAIR_DECISION_KEY.to_vec();
        match until_ms {
            Some(until_ms) => self.txn.put(key, &(self.now_ms, until_ms)),
            None => self.txn.remove(key),
        }
        Ok(Response::Done)
    }
}

impl State {
    /// Returns when an operator decided to repair after a mass failure, unless that decision has expired. Internal and
    /// unstable.
    #[doc(hidden)]
    pub fn repair_decided_ms(&self, now_ms: u64) -> Result<Option<u64>, StoreError> {
        let stored = self.store.get(keys::REPAIR_DECISION_KEY)?;
        let decision = stored.map(|bytes| decode::<(u64, u64)>(&bytes));
        let valid = decision
            .transpose()?
            .filter(|(_, until_ms)| now_ms < *until_ms);
        Ok(valid.map(|(decided_ms, _)| decided_ms))
    }
}
