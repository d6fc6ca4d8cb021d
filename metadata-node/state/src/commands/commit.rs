//! Commits files: validates receipts against the current replica sets, counts chunk references, and opens a
//! repair ticket for every slot without a receipt.

mod chunks;

use wmall_manifest::{Outline, has_blocks};
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::chunk::{MAX_CHUNKS_PER_COMMIT, MAX_PIECES_PER_COMMIT, PieceDigest};
use wmall_proto::file::{FileRecord, Pin};
use wmall_proto::pg::PgKey;
use wmall_proto::rpc::{CommitOutcome, Response};
use wmall_proto::versions::{ObjectLock, Properties, VersionId, VersionRef};
use wmall_proto::{BucketName, ChunkId, DiskId, ErrorCode, ObjectName, PoolId, RpcError, UploadId};

use crate::command::{FileCommit, PromisedChunk};
use crate::context::{CommandError, CommandResult, Context};
use crate::derived::NO_EPOCH;
use crate::keys;
use crate::lists::StoredFile;
use crate::staged::StagedPart;

/// A validated chunk, with everything needed to write its records.
pub(crate) struct CheckedChunk {
    group: PgKey,
    chunk: ChunkId,
    length: u32,
    /// Digest of each shard. Empty in a replicated pool, and for a chunk claimed to be already committed.
    digests: Vec<PieceDigest>,
    /// Slots whose current disk gave no receipt.
    missing: Vec<u8>,
    /// Slots whose current disk gave a receipt.
    held: Vec<u8>,
    /// Slots in `missing` for which a previous disk of the slot gave a receipt, each with that disk.
    former: Vec<(u8, DiskId)>,
    /// Disks whose pieces the commit relies on.
    counted: Vec<DiskId>,
    /// Number of times the chunk occurs in the commit.
    pub(crate) occurrences: u64,
}

impl CheckedChunk {
    pub(crate) fn with_occurrences(self, occurrences: u64) -> Self {
        Self {
            occurrences,
            ..self
        }
    }
}

/// Result of validating all chunks of a commit.
pub(crate) enum CommitCheck {
    Good(Vec<CheckedChunk>),
    /// The client must upload these chunks: the cluster does not have them, or cannot rely on its pieces.
    Need(Vec<ChunkId>),
}

impl Context<'_> {
    /// Commits a file and makes it visible. `annotation` is set if the file has attributes.
    pub(crate) fn commit_file(
        &mut self,
        mut file: FileCommit,
        chunks: Vec<PromisedChunk>,
        annotation: Option<(Purpose, Attributes)>,
    ) -> CommandResult {
        self.check_upload_fence(&file.upload)?;

        // A commit that moves a file to another pool requires that the file still exists. Otherwise
        // it would bring back a file that was deleted while it was being copied.
        let is_move = matches!(annotation, Some((Purpose::Move { .. }, _)));
        let pools_before = if is_move {
            self.file_record_and_key(&file.id)?.0.record.pools
        } else {
            Vec::new()
        };

        let is_repair = matches!(annotation, Some((Purpose::Repair, _)));
        if is_repair {
            if !self
                .file_record_and_key(&file.id)?
                .0
                .record
                .pools
                .contains(&file.pool)
            {
                return Err(RpcError::not_found(format!("file {} in that pool", file.id)).into());
            }
            // A commit that repairs a file must not change any object name. The request includes a
            // name only so that the caller can be authorised.
            file.object = None;
        }

        let parts = self.staged_parts(&file)?;
        let root = check_manifest(&file, &parts, &chunks)?;

        // The pieces of a part committed in an earlier metadata incarnation may have been deleted since.
        let rows_from = self.derived.counters.rows_from;
        if let Some(part) = parts.iter().find(|part| part.rows_from != rows_from) {
            return Ok(Response::NeedChunks(vec![part.block]));
        }

        let checked = match self.validate_chunks(file.pool, &chunks, file.ack)? {
            CommitCheck::Good(checked) => checked,
            CommitCheck::Need(chunks) => return Ok(Response::NeedChunks(chunks)),
        };

        let lists: Vec<u64> = parts.iter().map(|part| part.list).collect();
        let rest: Vec<ChunkId> = chunks.iter().map(|chunk| chunk.id).collect();
        let shared = match annotation {
            Some((purpose, _)) if purpose.part().is_some() => 0,
            _ => self.bytes_shared_with_replaced_object(&file, &lists, &rest)?,
        };
        if let Some(place) = &file.object {
            let bucket = self.require_bucket_in_pool(&place.0, file.pool)?;
            let is_charged =
                |part: &&StagedPart| part.bucket.as_ref().is_some_and(|b| b.1 == bucket.made_at);
            let staged: u64 = parts
                .iter()
                .filter(is_charged)
                .map(StagedPart::total_chunk_bytes)
                .sum();
            self.check_can_store_under_name(place, &file, annotation.as_ref(), staged + shared)?;
        }

        for (number, part) in parts.iter().enumerate() {
            self.txn.remove(keys::upload_part_key(
                &file.upload,
                file.pool,
                number as u32,
            ));
            self.release_owner_charge(&file.upload, file.pool, number as u32)?;
            self.release_part_quota(part)?;
        }

        let (new_file, tickets) = self.write_file(
            &file,
            root,
            lists,
            rest,
            checked,
            file.object.is_none() && !is_move && !is_repair,
        )?;

        if let Some((Purpose::Move { bucket, job }, _)) = annotation {
            self.complete_file_move(&file.id, &pools_before, file.pool, bucket, job)?;
        } else if let Some(place) = &file.object {
            if !new_file {
                self.reset_file_to_bucket_pool(&file.id, &self.require_bucket(&place.0)?)?;
            }
            self.store_under_name(place, &file, annotation, shared)?;
        }

        self.end_lease(&file.upload);
        Ok(Response::Committed(CommitOutcome {
            index: self.index,
            new_file,
            tickets,
        }))
    }

    /// Commits a file as an object, and stores the object's `properties`, such as its tags and its
    /// lock.
    pub(crate) fn commit_version(
        &mut self,
        file: FileCommit,
        chunks: Vec<PromisedChunk>,
        annotation: (Purpose, Attributes),
        properties: Properties,
    ) -> CommandResult {
        let (
            Some((bucket, name)),
            Purpose::Object
            | Purpose::Completion(_)
            | Purpose::PlacedCompletion(_)
            | Purpose::Copy { .. },
        ) = (file.object.clone(), annotation.0)
        else {
            return Err(RpcError::new(
                ErrorCode::BadRequest,
                "only an object can have tags or a lock",
            )
            .into());
        };
        if properties.lock != ObjectLock::default() {
            self.check_lockable(&bucket, properties.lock.retention)?;
        }

        let version = match annotation.0 {
            Purpose::Copy { origin, .. } if self.txn.versioning(&bucket)?.is_enabled() => {
                Some(VersionId::Number(origin))
            }
            _ => None,
        };
        let written = VersionRef {
            bucket,
            name,
            version,
        };

        Ok(match self.commit_file(file, chunks, Some(annotation))? {
            Response::Committed(commit) => {
                Response::Version(Some(commit), self.set_properties(&written, properties)?)
            }
            other => other,
        })
    }

    /// Checks that the file may be stored under the bucket and object name `place`, as an object or
    /// as a part of a multipart upload. `staged` is the number of its bytes that already count
    /// towards the bucket's quota.
    fn check_can_store_under_name(
        &self,
        place: &(BucketName, ObjectName),
        file: &FileCommit,
        annotation: Option<&(Purpose, Attributes)>,
        mut staged: u64,
    ) -> Result<(), CommandError> {
        match annotation {
            Some((Purpose::Part(id, number), _)) => {
                return self.check_part(place, id, *number, file.size - staged);
            }
            Some((
                Purpose::PlacedPart {
                    upload,
                    number,
                    size,
                    ..
                },
                _,
            )) => {
                return self.check_placed_part(place, upload, *number, *size, file.condition);
            }
            Some((Purpose::Completion(id), _)) => {
                staged += self.require_unfinished_multipart(place, id)?.bytes;
                self.check_parts_are_plain(id)?;
            }
            Some((Purpose::PlacedCompletion(id), _)) => {
                staged += self.require_unfinished_multipart(place, id)?.bytes;
            }
            Some((Purpose::Copy { origin, .. }, _)) => {
                if !self.check_copy_version_number(&place.0, &place.1, *origin, Some(file.id))? {
                    return self.check_history_quota(&place.0, file.size.saturating_sub(staged));
                }
            }
            Some((Purpose::Object | Purpose::Move { .. } | Purpose::Repair, _)) | None => {}
        }

        self.check_set_name(place, file.condition, &file.id, file.size, (0, staged))?;
        annotation.map_or(Ok(()), |(_, attributes)| {
            self.check_attributes(place, attributes)
        })
    }

    /// Stores a committed file at `place`: as a multipart part, a mirror's copy or the current
    /// object.
    fn store_under_name(
        &mut self,
        place: &(BucketName, ObjectName),
        file: &FileCommit,
        annotation: Option<(Purpose, Attributes)>,
        shared: u64,
    ) -> Result<(), CommandError> {
        let part = annotation.as_ref().and_then(|(purpose, _)| purpose.part());
        if let Some((id, number)) = part
            && let Some(annotation) = annotation
        {
            return self.add_part(place, &id, number, file, annotation);
        }
        if let Some((
            Purpose::Copy {
                origin,
                has_attributes,
            },
            attributes,
        )) = annotation
        {
            return self.store_mirrored_version(
                place,
                file,
                origin,
                has_attributes.then_some(attributes),
                shared,
            );
        }

        self.set_name_target(place, file.id, file.size, shared)?;
        let Some((purpose, attributes)) = annotation else {
            return Ok(());
        };
        self.txn.put(
            keys::attributes_key(&keys::object_key(&place.0, &place.1)),
            &attributes,
        );
        if let Purpose::Completion(id) | Purpose::PlacedCompletion(id) = purpose {
            self.end_multipart(&id)
        } else {
            Ok(())
        }
    }

    /// Rejects an upload that started before the upload fence, or whose lease has ended: its receipts are invalid and its pieces may be
    /// gone. Also rejects all uploads between a restore and the start of the new incarnation.
    pub(crate) fn check_upload_fence(&self, upload: &UploadId) -> Result<(), CommandError> {
        if self.derived.counters.feed_epoch == NO_EPOCH {
            let reason = "the metadata nodes are still recovering from a restore";
            return Err(RpcError::new(ErrorCode::Busy, reason)
                .hint("try again")
                .into());
        }
        if self.derived.may_commit(upload) {
            return Ok(());
        }

        let reason = match upload.started_ms() < self.derived.counters.fenced_before_ms {
            true => format!(
                "upload {upload} started too long ago to commit; its data may have been deleted"
            ),
            false => format!(
                "the lease of upload {upload} has ended, because its client did not reach the metadata \
                 nodes for several minutes; its data may have been deleted"
            ),
        };
        Err(RpcError::new(ErrorCode::UploadFenced, reason)
            .hint("upload the file again")
            .into())
    }

    /// Writes the file record and the chunks that no part contains: the remaining data chunks and the root
    /// manifest block. Returns whether the file is new, and the number of repair tickets opened.
    pub(crate) fn write_file(
        &mut self,
        file: &FileCommit,
        merkle_root: [u8; 32],
        parts: Vec<u64>,
        rest: Vec<ChunkId>,
        checked: Vec<CheckedChunk>,
        pins: bool,
    ) -> Result<(bool, u32), CommandError> {
        let key = keys::file_key(&file.id);
        let before: Option<StoredFile> = self.txn.get(&key)?;
        let new_file = before.is_none();
        let new_in_pool = before
            .as_ref()
            .is_none_or(|b| !b.record.pools.contains(&file.pool));

        let mut tickets = 0;
        for chunk in checked {
            let places = if new_in_pool { chunk.occurrences } else { 0 };
            tickets += self.write_chunk(file.pool, chunk, places)?;
        }

        let mut stored = match before {
            Some(before) => {
                self.drop_duplicate_chunk_lists(&parts, file.pool, new_in_pool)?;
                before
            }
            None => {
                self.derived.counters.files += 1;
                let mut lists = parts;
                lists.push(self.store_chunk_list(&rest));
                let record = FileRecord {
                    size: file.size,
                    chunk_size: file.chunk_size,
                    merkle_root,
                    pools: Vec::new(),
                    references: 0,
                    pin: Pin::None,
                    created_ms: self.new_record_timestamp_ms(),
                };
                StoredFile { record, lists }
            }
        };

        if new_in_pool {
            stored.record.pools.push(file.pool);
        }
        if pins {
            self.cancel_pin_expiry(&file.id, &stored.record);
            stored.record.pin = Pin::Held;
        }

        self.txn.put(key, &stored);
        Ok((new_file, tickets))
    }

    /// Discards the chunk lists of the uploaded `parts`, because the file already exists with
    /// identical lists. If the file is new to `pool`, the chunk references that the parts added
    /// there are kept for the file. Otherwise they are released.
    fn drop_duplicate_chunk_lists(
        &mut self,
        parts: &[u64],
        pool: PoolId,
        new_in_pool: bool,
    ) -> Result<(), CommandError> {
        for &list in parts {
            if new_in_pool {
                self.txn.remove(keys::chunk_list_key(list));
            } else {
                self.discard_chunk_list(list, MAX_PIECES_PER_COMMIT as u64, &[pool])?;
            }
        }
        Ok(())
    }
}

/// Verifies the file's ID, size and manifest against its chunks and parts. Returns the Merkle root over all
/// chunks.
fn check_manifest(
    file: &FileCommit,
    parts: &[StagedPart],
    chunks: &[PromisedChunk],
) -> Result<[u8; 32], RpcError> {
    let bad = |reason: String| RpcError::new(ErrorCode::BadRequest, reason);
    let (rest, blocks) = match chunks.split_last() {
        Some((root, rest)) if has_blocks(file.size, file.chunk_size) => (rest, Some(root.id)),
        _ => (chunks, None),
    };

    let sums = parts.iter().map(StagedPart::manifest_summary).collect();
    let ids = rest.iter().map(|chunk| chunk.id).collect();
    let outline = Outline::verified(file.id, file.size, file.chunk_size, sums, ids)
        .map_err(|e| bad(e.to_string()))?;

    if let Some(i) = (0..rest.len()).find(|&i| outline.rest_length(i) != rest[i].length) {
        let wanted = outline.rest_length(i);
        let found = rest[i].length;
        let number = parts.len() * MAX_CHUNKS_PER_COMMIT + i;
        return Err(bad(format!(
            "chunk {number} of the file should be {wanted} bytes long, but is {found}"
        )));
    }
    if blocks != outline.root_block() {
        return Err(bad(
            "the manifest blocks in the commit do not match the file".into(),
        ));
    }

    Ok(*outline.root())
}
