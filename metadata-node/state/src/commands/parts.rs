//! Commits the parts of a file that is too large for one commit.
//!
//! A part's chunks are validated and referenced when the part arrives, and only a small summary is staged for
//! the final commit. The final commit therefore touches none of those chunks, and takes no longer for a large
//! file.
//!
//! A staged part counts toward the quota of its target bucket, unless it adds no data. It is dropped when its upload
//! is fenced.

use wmall_kv::StoreError;
use wmall_manifest::{Block, merkle_root};
use wmall_proto::chunk::{MAX_CHUNKS_PER_COMMIT, MAX_PIECES_PER_COMMIT};
use wmall_proto::exact::lower;
use wmall_proto::identity::Actor;
use wmall_proto::pool::Bucket;
use wmall_proto::release::LARGE_UPLOADS_LEVEL;
use wmall_proto::rpc::{CommitOutcome, Response};
use wmall_proto::{ChunkId, ErrorCode, PoolId, RpcError, UploadId};

use crate::command::{FileCommit, PartCommit, PromisedChunk};
use crate::commands::buckets::check_quota;
use crate::commands::commit::CommitCheck;
use crate::context::{CommandError, CommandResult, Context};
use crate::keys;
use crate::staged::StagedPart;

/// Maximum number of parts per upload, enough for files of about four million chunks.
const MAX_PARTS_PER_UPLOAD: u32 = 1024;

/// Approximate bytes that a staged part takes in the database: its chunk list, summary and owner record.
const STAGED_PART_METADATA_BYTES: u64 = MAX_PIECES_PER_COMMIT as u64 * 32 + 200;

impl Context<'_> {
    /// Commits a part: validates and references its chunks, and stages its summary under the upload.
    pub(crate) fn commit_part(
        &mut self,
        part: PartCommit,
        chunks: Vec<PromisedChunk>,
    ) -> CommandResult {
        let PartCommit {
            owner,
            upload,
            pool,
            part: number,
            bucket,
            ack,
        } = part;

        let mut staged = summarize_part(number, &chunks)?;
        staged.rows_from = self.derived.counters.rows_from;
        self.check_upload_fence(&upload)?;
        if let Some(name) = bucket {
            staged.bucket = Some((
                name.clone(),
                self.require_bucket_in_pool(&name, pool)?.made_at,
            ));
        }

        let place = self.check_staged_part_limits(
            &owner,
            upload,
            pool,
            number,
            STAGED_PART_METADATA_BYTES,
        )?;
        let key = keys::upload_part_key(&upload, pool, number);
        let before: Option<StagedPart> = self.txn.get(&key)?;

        let counts_once = self.derived.counters.feature_level >= LARGE_UPLOADS_LEVEL;
        let duplicate = match counts_once {
            true => self.find_charged_duplicate(&owner, upload, pool, number, &staged)?,
            false => None,
        };
        // A completion or a copy lists chunks that are stored already, and the final commit checks the quota.
        let adds_no_data = chunks[..MAX_CHUNKS_PER_COMMIT]
            .iter()
            .all(|chunk| chunk.promises.is_empty());
        match duplicate {
            Some(_) => {}
            None if counts_once && adds_no_data => staged.exempt_from_quota(),
            None => self.check_part_fits_quota(&staged, before.as_ref())?,
        }

        let checked = match self.validate_chunks(pool, &chunks, ack)? {
            CommitCheck::Good(checked) => checked,
            CommitCheck::Need(chunks) => return Ok(Response::NeedChunks(chunks)),
        };

        let mut tickets = 0;
        for chunk in checked {
            let occurrences = chunk.occurrences;
            tickets += self.write_chunk(pool, chunk, occurrences)?;
        }
        staged.list = self.store_chunk_list(&chunks.iter().map(|c| c.id).collect());

        // Add the new references before dropping the old ones, so that no chunk is condemned in between.
        if let Some(before) = before {
            self.release_part_quota(&before)?;
            self.discard_chunk_list(before.list, MAX_PIECES_PER_COMMIT as u64, &[pool])?;
        }

        if let Some((duplicate_key, mut duplicate)) = duplicate {
            self.release_part_quota(&duplicate)?;
            duplicate.exempt_from_quota();
            self.txn.put(duplicate_key, &duplicate);
        }

        self.update_staged_bytes(&staged, |staged, bytes| staged.saturating_add(bytes))?;
        self.txn.put(key, &staged);
        self.charge_part_to_owner(upload, pool, number, &place)?;
        Ok(Response::Committed(CommitOutcome {
            index: self.index,
            new_file: false,
            tickets,
        }))
    }

    /// Returns the key and the record of an equal part that another of the owner's uploads has charged to the same
    /// bucket. A resumed upload takes over that charge from the interrupted one.
    fn find_charged_duplicate(
        &self,
        owner: &Actor,
        upload: UploadId,
        pool: PoolId,
        number: u32,
        staged: &StagedPart,
    ) -> Result<Option<(Vec<u8>, StagedPart)>, StoreError> {
        let others = self.derived.waiting.uploads_of(owner);
        for other in others.filter(|other| *other != upload && staged.bucket.is_some()) {
            let key = keys::upload_part_key(&other, pool, number);
            if let Some(part) = self.txn.get::<StagedPart>(&key)?
                && part.block == staged.block
                && part.bucket == staged.bucket
            {
                return Ok(Some((key, part)));
            }
        }
        Ok(None)
    }

    /// Checks that a part fits the byte quota of its target bucket. `before` is the part that it replaces, if
    /// any.
    fn check_part_fits_quota(
        &self,
        staged: &StagedPart,
        before: Option<&StagedPart>,
    ) -> Result<(), CommandError> {
        let Some((name, _)) = &staged.bucket else {
            return Ok(());
        };

        let bucket = self.require_bucket(name)?;
        let replaced = before
            .filter(|b| b.bucket == staged.bucket)
            .map_or(0, StagedPart::total_chunk_bytes);
        let bytes = bucket
            .all_bytes()
            .saturating_sub(replaced)
            .saturating_add(staged.total_chunk_bytes());
        Ok(check_quota(name, "bytes", bytes, bucket.rules.max_bytes)?)
    }

    /// Returns a file's staged parts in order. Fails if one is missing, or has a different bucket or chunk
    /// size.
    pub(crate) fn staged_parts(&self, file: &FileCommit) -> Result<Vec<StagedPart>, CommandError> {
        let bucket = file.object.as_ref().map(|(bucket, _)| bucket);
        let mut parts = Vec::new();
        for number in 0..file.parts.min(MAX_PARTS_PER_UPLOAD + 1) {
            let stored: Option<StagedPart> =
                self.txn
                    .get(&keys::upload_part_key(&file.upload, file.pool, number))?;
            let missing =
                || RpcError::not_found(format!("part {number} of upload {}", file.upload));
            let part = stored.ok_or_else(missing)?;

            if part.bucket.as_ref().map(|(name, _)| name) != bucket {
                let reason =
                    format!("part {number} was committed for a different bucket than the file");
                return Err(RpcError::new(ErrorCode::BadRequest, reason).into());
            }
            if part.chunk_size != file.chunk_size {
                let reason = format!(
                    "part {number} has a chunk size of {} bytes, but the file has {}",
                    part.chunk_size, file.chunk_size
                );
                return Err(RpcError::new(ErrorCode::BadRequest, reason).into());
            }

            parts.push(part);
        }
        Ok(parts)
    }

    /// Stops charging a staged part to its bucket's quota.
    pub(crate) fn release_part_quota(&mut self, part: &StagedPart) -> Result<(), StoreError> {
        self.update_staged_bytes(part, |mut bytes, by| {
            lower(&mut bytes, by);
            bytes
        })
    }

    /// Sets the `staged_bytes` of the part's bucket to `change(staged_bytes, part.bytes())`.
    fn update_staged_bytes(
        &mut self,
        part: &StagedPart,
        change: fn(u64, u64) -> u64,
    ) -> Result<(), StoreError> {
        let Some((name, made_at)) = &part.bucket else {
            return Ok(());
        };

        let key = keys::bucket_key(name);
        // The bucket may have been removed and recreated since the part was staged. The part does not count
        // for the new one.
        if let Some(mut bucket) = self
            .txn
            .get::<Bucket>(&key)?
            .filter(|b| b.made_at == *made_at)
        {
            bucket.staged_bytes = change(bucket.staged_bytes, part.total_chunk_bytes());
            self.txn.put(key, &bucket);
        }
        Ok(())
    }

    /// Drops the staged parts of uploads that can no longer commit.
    pub(crate) fn drop_parts(&mut self, parts: &[(UploadId, PoolId, u32)]) -> CommandResult {
        for (upload, pool, number) in parts {
            let key = keys::upload_part_key(upload, *pool, *number);
            if self.derived.may_commit(upload) {
                continue;
            }
            let Some(part) = self.txn.get::<StagedPart>(&key)? else {
                continue;
            };

            self.txn.remove(key);
            self.release_owner_charge(upload, *pool, *number)?;
            self.release_part_quota(&part)?;
            self.discard_chunk_list(part.list, MAX_PIECES_PER_COMMIT as u64, &[*pool])?;
        }
        Ok(Response::Done)
    }
}

/// Validates a part's chunks against its manifest block and returns its summary. The caller fills in `list`,
/// `bucket` and `rows_from`.
fn summarize_part(number: u32, chunks: &[PromisedChunk]) -> Result<StagedPart, RpcError> {
    let bad = |reason: String| Err(RpcError::new(ErrorCode::BadRequest, reason));
    if number >= MAX_PARTS_PER_UPLOAD {
        let reason = format!(
            "part number {number} is out of range; an upload can have at most {MAX_PARTS_PER_UPLOAD} parts"
        );
        return Err(RpcError::new(ErrorCode::OutOfBounds, reason).hint("use a larger chunk size"));
    }

    let (block, chunks) = match chunks.split_last() {
        Some((block, rest)) if rest.len() == MAX_CHUNKS_PER_COMMIT => (block, rest),
        _ => {
            let found = chunks.len();
            return bad(format!(
                "a part must have exactly {MAX_CHUNKS_PER_COMMIT} chunks plus one manifest block, but has \
                 {found} in total"
            ));
        }
    };

    let chunk_size = chunks.first().map_or(0, |chunk| chunk.length);
    if let Some(other) = chunks.iter().find(|chunk| chunk.length != chunk_size) {
        return bad(format!(
            "all chunks of a part must have the same length, but found {chunk_size} and {} bytes",
            other.length
        ));
    }

    let ids: Vec<ChunkId> = chunks.iter().map(|chunk| chunk.id).collect();
    let root = merkle_root(&ids);
    if ChunkId::of(&Block::Part(ids).encode()) != block.id {
        return bad("the part's manifest block does not match its chunks".into());
    }

    Ok(StagedPart {
        list: 0,
        bucket: None,
        chunk_size,
        root,
        block: block.id,
        rows_from: 0,
    })
}
