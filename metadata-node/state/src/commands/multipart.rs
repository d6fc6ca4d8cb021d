//! Multipart uploads. Each part is a file that the upload refers to, and counts towards the bucket's byte quota.
//!
//! An upload ends when it is completed, aborted or expired. It then stops counting at once, and releases its parts in
//! bounded steps through the expiry queue.

use bincode::{Decode, Encode};
use wmall_proto::attributes::{
    Attributes, MAX_MULTIPART_BYTES, MAX_PART_NUMBER, MULTIPART_EXPIRY_MS, Multipart, Part, Purpose,
};
use wmall_proto::marks::Mark;
use wmall_proto::pool::Bucket;
use wmall_proto::rpc::{Condition, Response};
use wmall_proto::{BucketName, ErrorCode, ObjectName, RpcError, UploadId};

use super::buckets::check_quota;
use crate::command::{Due, FileCommit};
use crate::context::{CommandError, CommandResult, Context, already_exists_error};
use crate::keys;

/// Maximum number of unfinished uploads per bucket. Their records count towards no quota.
const MAX_OPEN_UPLOADS_PER_BUCKET: usize = 10_000;
/// Maximum number of parts released per step.
const PARTS_RELEASED_PER_STEP: usize = 256;

/// Maximum stored bytes of an upload's placed parts. The margin covers the overhead of sealing.
const MAX_PLACED_BYTES: u64 = MAX_MULTIPART_BYTES + MAX_MULTIPART_BYTES / 2048;

type BucketAndName = (BucketName, ObjectName);

/// The stored record of a multipart upload.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct StoredMultipart {
    pub(crate) place: BucketAndName,
    /// Distinguishes the upload's bucket from other buckets that had or will have the same name.
    /// See [`Bucket::made_at`].
    pub(crate) made_at: u64,
    pub(crate) attributes: Attributes,
    /// Bytes charged to the bucket.
    pub(crate) bytes: u64,
    /// Time at which the upload is due in the expiry queue.
    due_ms: u64,
    ended: bool,
}

impl StoredMultipart {
    /// Returns the record if it is an unfinished upload of `name` in `bucket`.
    pub(crate) fn require_unfinished(
        found: Option<Self>,
        bucket: &Bucket,
        name: &ObjectName,
        id: &UploadId,
    ) -> Result<Self, RpcError> {
        let found = found.filter(|upload| {
            !upload.ended && upload.made_at == bucket.made_at && upload.place.1 == *name
        });
        found.ok_or_else(|| {
            RpcError::new(
                ErrorCode::NotFound,
                format!("{} {id} of {}/{name}", Mark::NO_UPLOAD, bucket.name),
            )
        })
    }
}

impl Context<'_> {
    pub(crate) fn begin_multipart(
        &mut self,
        place: BucketAndName,
        id: &UploadId,
        attributes: Attributes,
    ) -> CommandResult {
        let made_at = self.require_bucket(&place.0)?.made_at;
        if self
            .txn
            .get::<StoredMultipart>(&keys::multipart_key(id))?
            .is_some()
        {
            return Err(already_exists_error(format!("multipart upload {id}")).into());
        }

        if self
            .txn
            .keys_with_prefix(
                &keys::bucket_multiparts_prefix(made_at),
                MAX_OPEN_UPLOADS_PER_BUCKET,
            )?
            .len()
            == MAX_OPEN_UPLOADS_PER_BUCKET
        {
            let reason = format!(
                "bucket {} has {MAX_OPEN_UPLOADS_PER_BUCKET} unfinished multipart uploads; abort some",
                place.0
            );
            return Err(RpcError::new(ErrorCode::QuotaExceeded, reason).into());
        }

        self.txn.put(
            keys::multipart_listing_key(made_at, &place.1, id),
            &Multipart {
                name: place.1.clone(),
                id: *id,
            },
        );

        let upload = StoredMultipart {
            place,
            made_at,
            attributes,
            bytes: 0,
            due_ms: 0,
            ended: false,
        };
        self.store_multipart_with_expiry(id, upload, MULTIPART_EXPIRY_MS);
        Ok(Response::Done)
    }

    pub(crate) fn require_unfinished_multipart(
        &self,
        (bucket, name): &BucketAndName,
        id: &UploadId,
    ) -> Result<StoredMultipart, CommandError> {
        Ok(StoredMultipart::require_unfinished(
            self.txn.get(&keys::multipart_key(id))?,
            &self.require_bucket(bucket)?,
            name,
            id,
        )?)
    }

    /// Checks that an upload accepts a part that adds `bytes` to its bucket.
    pub(crate) fn check_part(
        &self,
        place: &BucketAndName,
        id: &UploadId,
        number: u32,
        bytes: u64,
    ) -> Result<(), CommandError> {
        if !(1..=MAX_PART_NUMBER).contains(&number) {
            let reason = format!("part number {number} is not between 1 and {MAX_PART_NUMBER}");
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason).into());
        }
        self.require_unfinished_multipart(place, id)?;

        let bucket = self.require_bucket(&place.0)?;
        let replaced = self
            .txn
            .get::<Part>(&keys::multipart_part_key(id, number))?;
        let wanted = bucket
            .all_bytes()
            .saturating_add(bytes)
            .saturating_sub(replaced.map_or(0, |part| part.size));
        Ok(check_quota(
            &place.0,
            "bytes",
            wanted,
            bucket.rules.max_bytes,
        )?)
    }

    /// Like [`Context::check_part`], for a [`Purpose::PlacedPart`] of `size` bytes.
    pub(crate) fn check_placed_part(
        &self,
        place: &BucketAndName,
        id: &UploadId,
        number: u32,
        size: u64,
        condition: Condition,
    ) -> Result<(), CommandError> {
        let upload = self.require_unfinished_multipart(place, id)?;
        let replaced = self
            .txn
            .get::<Part>(&keys::multipart_part_key(id, number))?;

        if let Condition::Match(expected) = condition
            && replaced.as_ref().is_none_or(|part| part.file != expected)
        {
            let reason = format!("part {number} was replaced meanwhile");
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason).into());
        }

        let other_bytes = upload.bytes - replaced.map_or(0, |part| part.size);
        if other_bytes.saturating_add(size) > MAX_PLACED_BYTES {
            let reason = "the parts of an upload can have at most 5 TiB";
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason).into());
        }
        self.check_part(place, id, number, size)
    }

    /// Rejects a completion by a caller that would take the files of placed parts for their content.
    pub(crate) fn check_parts_are_plain(&self, id: &UploadId) -> Result<(), CommandError> {
        if self.txn.get::<()>(&keys::placed_parts_key(id))?.is_none() {
            return Ok(());
        }

        let reason = "a gateway of a later release has stored parts of this upload, and only such a gateway can \
                      complete it";
        Err(RpcError::new(ErrorCode::OtherRelease, reason)
            .hint("upgrade this gateway")
            .into())
    }

    /// Adds a file to an upload as part `number`, replacing any earlier part with that number. The
    /// caller must have called [`Context::check_part`] first.
    pub(crate) fn add_part(
        &mut self,
        place: &BucketAndName,
        id: &UploadId,
        number: u32,
        file: &FileCommit,
        (purpose, attributes): (Purpose, Attributes),
    ) -> Result<(), CommandError> {
        let mut upload = self.require_unfinished_multipart(place, id)?;
        let key = keys::multipart_part_key(id, number);
        let (size, is_plain, is_rewrite) = match purpose {
            Purpose::PlacedPart { size, is_plain, .. } => {
                (size, is_plain, file.condition != Condition::None)
            }
            _ => (file.size, true, false),
        };
        if !is_plain {
            self.txn.put(keys::placed_parts_key(id), &());
        }

        let mut bytes = upload.bytes + size;
        let mut modified_ms = self.new_record_timestamp_ms();

        self.adjust_file_reference_count(&file.id, 1)?;
        if let Some(replaced) = self.txn.get::<Part>(&key)? {
            bytes -= replaced.size;
            if is_rewrite {
                modified_ms = replaced.modified_ms;
            }
            self.adjust_file_reference_count(&replaced.file, -1)?;
            self.update_file_reference_index(&place.0, &key, &replaced.file, false)?;
        }

        self.update_file_reference_index(&place.0, &key, &file.id, true)?;
        self.txn.put(
            key,
            &Part {
                number,
                file: file.id,
                size,
                modified_ms,
                attributes,
            },
        );

        self.set_multipart_quota_charge(&mut upload, bytes)?;
        self.store_multipart_with_expiry(id, upload, MULTIPART_EXPIRY_MS);
        Ok(())
    }

    /// Ends a multipart upload, if it is still open, and releases up to `PARTS_RELEASED_PER_STEP`
    /// of its parts. If parts may remain, the upload is put back in the expiry queue so that a
    /// later call continues.
    pub(crate) fn end_multipart(&mut self, id: &UploadId) -> Result<(), CommandError> {
        let Some(mut upload) = self.txn.get::<StoredMultipart>(&keys::multipart_key(id))? else {
            return Ok(());
        };

        self.txn.remove(keys::multipart_listing_key(
            upload.made_at,
            &upload.place.1,
            id,
        ));
        self.set_multipart_quota_charge(&mut upload, 0)?;
        if self.txn.get::<()>(&keys::placed_parts_key(id))?.is_some() {
            self.txn.remove(keys::placed_parts_key(id));
        }

        let parts = self
            .txn
            .keys_with_prefix(&keys::multipart_parts_prefix(id), PARTS_RELEASED_PER_STEP)?;
        let bucket = upload.place.0.clone();
        if parts.len() < PARTS_RELEASED_PER_STEP {
            self.txn
                .remove(keys::expiry_queue_key(upload.due_ms, &Due::Multipart(*id)));
            self.txn.remove(keys::multipart_key(id));
        } else {
            self.store_multipart_with_expiry(
                id,
                StoredMultipart {
                    ended: true,
                    ..upload
                },
                0,
            );
        }

        for key in parts {
            if let Some(part) = self.txn.get::<Part>(&key)? {
                self.adjust_file_reference_count(&part.file, -1)?;
                self.update_file_reference_index(&bucket, &key, &part.file, false)?;
            }
            self.txn.remove(key);
        }
        Ok(())
    }

    /// Sets the bytes that an upload charges to its bucket, unless that bucket has been removed.
    fn set_multipart_quota_charge(
        &mut self,
        upload: &mut StoredMultipart,
        bytes: u64,
    ) -> Result<(), CommandError> {
        let key = keys::bucket_key(&upload.place.0);
        if let Some(mut bucket) = self
            .txn
            .get::<Bucket>(&key)?
            .filter(|b| b.made_at == upload.made_at)
        {
            bucket.staged_bytes = (bucket.staged_bytes + bytes).saturating_sub(upload.bytes);
            self.txn.put(key, &bucket);
        }

        upload.bytes = bytes;
        Ok(())
    }

    /// Stores a multipart upload's record, and reschedules its expiry to `delay_ms` from now.
    fn store_multipart_with_expiry(
        &mut self,
        id: &UploadId,
        mut upload: StoredMultipart,
        delay_ms: u64,
    ) {
        self.txn
            .remove(keys::expiry_queue_key(upload.due_ms, &Due::Multipart(*id)));
        upload.due_ms = self.period_end_ms(delay_ms);
        self.txn.put(
            keys::expiry_queue_key(upload.due_ms, &Due::Multipart(*id)),
            &(),
        );
        self.txn.put(keys::multipart_key(id), &upload);
    }
}
