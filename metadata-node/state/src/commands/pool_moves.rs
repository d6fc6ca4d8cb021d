//! Jobs that move objects to another pool, and the commit that completes the move of one file.

use wmall_kv::StoreError;
use wmall_proto::job::{Job, JobChange, JobKind, JobState};
use wmall_proto::lifecycle::{Cursor, MoveJob, MovePlan, MoveRequest, Selection};
use wmall_proto::pool::Bucket;
use wmall_proto::rpc::Response;
use wmall_proto::{ChunkId, ErrorCode, FileId, PoolId, RpcError};

use super::operations::{change_job_state, mark_job_ended};
use crate::context::{CommandError, CommandResult, Context};
use crate::file_pools::{
    check_move_destination, disk_bytes_in_pools, load_pool_by_bucket, unneeded_pools,
};
use crate::keys;
use crate::lists::{StoredFile, chunk_list_lengths};

/// Maximum number of stored jobs that move objects between pools. At the limit, the oldest finished
/// job is deleted to make room for a new job.
const MAX_STORED_MOVE_JOBS: usize = 64;

impl Context<'_> {
    pub(crate) fn unfinished_move_jobs(
        &self,
    ) -> Result<impl Iterator<Item = MoveJob> + use<>, StoreError> {
        Ok(self
            .txn
            .values_with_prefix::<MoveJob>(keys::MOVE_JOBS_PREFIX)?
            .into_iter()
            .filter(|stored| !stored.job.state.has_ended()))
    }

    pub(crate) fn start_move_job(&mut self, request: MoveRequest, plan: MovePlan) -> CommandResult {
        let bucket = self.require_bucket(&request.bucket)?;
        let pool = check_move_destination(&self.derived.topology, &bucket, &request.to)?;
        request.objects.check()?;

        if let Some(other) = self
            .unfinished_move_jobs()?
            .find(|other| other.request.bucket == bucket.name)
        {
            let number = other.job.number;
            let reason = format!(
                "job {number} is already moving objects of bucket {}",
                bucket.name
            );
            return Err(RpcError::new(ErrorCode::AlreadyExists, reason)
                .hint(format!("wait for it, or run `wmall job cancel {number}`"))
                .into());
        }

        let all = self
            .txn
            .values_with_prefix::<MoveJob>(keys::MOVE_JOBS_PREFIX)?;
        if all.len() >= MAX_STORED_MOVE_JOBS {
            let full = || {
                RpcError::new(
                    ErrorCode::OutOfBounds,
                    format!("{MAX_STORED_MOVE_JOBS} moves are active"),
                )
                .hint("wait for one to end")
            };
            let oldest = all
                .iter()
                .find(|stored| stored.job.state.has_ended())
                .ok_or_else(full)?;
            self.txn.remove(keys::move_job_key(oldest.job.number));
        }

        self.start_reference_index()?;
        // Moving the whole bucket also sends its new uploads to the new pool.
        if request.objects == Selection::default() && pool != bucket.pool {
            self.txn.put(
                keys::previous_pool_key(&bucket.name),
                &(bucket.pool, self.now_ms),
            );
            self.txn
                .put(keys::bucket_key(&bucket.name), &Bucket { pool, ..bucket });
        }

        self.derived.counters.jobs += 1;
        let number = self.derived.counters.jobs;
        let job = Job {
            number,
            kind: JobKind::Move,
            what: format!(
                "{}/{} to {}",
                request.bucket, request.objects.prefix, request.to.pool
            ),
            disks: Vec::new(),
            successor: None,
            state: JobState::Running,
            slots: plan.objects,
            bytes: plan.bytes,
            created_ms: self.new_record_timestamp_ms(),
            ended_ms: None,
            ran_ms: 0,
            running_since_ms: Some(self.now_ms),
        };

        self.txn.put(
            keys::move_job_key(number),
            &MoveJob {
                job,
                request,
                moved: 0,
                cursor: Cursor::default(),
            },
        );
        Ok(Response::Job(number))
    }

    pub(crate) fn change_move_job(
        &mut self,
        mut stored: MoveJob,
        change: JobChange,
    ) -> CommandResult {
        change_job_state(&mut stored.job, change, self.now_ms)?;
        self.txn.put(keys::move_job_key(stored.job.number), &stored);
        Ok(Response::Done)
    }

    /// Saves a running job's position or, with `None`, completes the job.
    pub(crate) fn advance_move_job(
        &mut self,
        number: u64,
        cursor: Option<Cursor>,
    ) -> CommandResult {
        let key = keys::move_job_key(number);
        if let Some(mut stored) = self
            .txn
            .get::<MoveJob>(&key)?
            .filter(|stored| stored.job.state == JobState::Running)
        {
            match cursor {
                Some(cursor) => stored.cursor = cursor,
                None => mark_job_ended(&mut stored.job, JobState::Done, self.now_ms),
            }
            self.txn.put(key, &stored);
        }
        Ok(Response::Done)
    }

    /// Completes the move of a file that this command has committed to `pool`. Records that the
    /// bucket now uses that pool for the file, and releases the pools that are no longer needed.
    /// `before` lists the file's pools before the commit.
    pub(crate) fn complete_file_move(
        &mut self,
        id: &FileId,
        before: &[PoolId],
        pool: PoolId,
        bucket: u64,
        job: Option<u64>,
    ) -> Result<(), CommandError> {
        let (stored, _) = self.file_record_and_key(id)?;
        let mut placed = load_pool_by_bucket(&self.txn, id)?;
        placed.insert(bucket, pool);
        self.txn.put(keys::pool_by_bucket_key(id), &placed);

        let unneeded = if self.is_reference_index_complete()? {
            unneeded_pools(&self.txn, id, &stored.record, &placed)?
        } else {
            Vec::new()
        };
        let space = |pools: &[PoolId]| {
            disk_bytes_in_pools(&self.derived.topology, pools, stored.record.size) as i64
        };
        self.record_freed_bytes(space(before) + space(&unneeded) - space(&stored.record.pools))?;

        if let Some(key) = job.map(keys::move_job_key)
            && let Some(job) = self.txn.get::<MoveJob>(&key)?
        {
            self.txn.put(
                key,
                &MoveJob {
                    moved: job.moved + 1,
                    ..job
                },
            );
        }

        Ok(self.remove_file_from_pools(id, stored, &unneeded)?)
    }

    /// Removes a file from `pools`. Chunk references are released by discarding a chunk list, but
    /// the file still needs its lists for its other pools. So each list is copied, and the copy is
    /// discarded.
    pub(crate) fn remove_file_from_pools(
        &mut self,
        id: &FileId,
        mut stored: StoredFile,
        pools: &[PoolId],
    ) -> Result<(), StoreError> {
        for (list, chunks) in stored
            .lists
            .iter()
            .zip(chunk_list_lengths(&stored.record))
            .filter(|_| !pools.is_empty())
        {
            let ids: Vec<ChunkId> = self
                .txn
                .get(&keys::chunk_list_key(*list))?
                .unwrap_or_default();
            let copy = self.store_chunk_list(&ids);
            self.discard_chunk_list(copy, chunks, pools)?;
        }

        stored.record.pools.retain(|pool| !pools.contains(pool));
        self.txn.put(keys::file_key(id), &stored);
        Ok(())
    }

    /// Resets a file's placement for `bucket` to the bucket's own pool. Called when the content is
    /// uploaded again.
    pub(crate) fn reset_file_to_bucket_pool(
        &mut self,
        id: &FileId,
        bucket: &Bucket,
    ) -> Result<(), StoreError> {
        let mut placed = load_pool_by_bucket(&self.txn, id)?;
        if placed.remove(&bucket.made_at).is_some() {
            self.txn.put(keys::pool_by_bucket_key(id), &placed);
        }
        Ok(())
    }

    /// Adds `bytes` to the disk space that moves and expiries have freed since the last usage
    /// sample. The capacity forecast adds this space back, so that it does not mistake the drop in
    /// usage for slower growth.
    pub(crate) fn record_freed_bytes(&mut self, bytes: i64) -> Result<(), StoreError> {
        let Some(key) = self
            .derived
            .samples
            .back()
            .map(|sample| keys::freed_bytes_key(sample.at_ms))
        else {
            return Ok(());
        };

        let sum = bytes.saturating_add(self.txn.get(&key)?.unwrap_or(0));
        self.txn.put(key, &sum);
        Ok(())
    }
}
