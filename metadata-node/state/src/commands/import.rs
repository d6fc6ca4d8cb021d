//! Imports objects, removed versions and pins with the times that they had in another cluster.

use wmall_proto::file::{FileRecord, ObjectRecord, Pin, TrashRecord};
use wmall_proto::pool::Bucket;
use wmall_proto::rpc::{Condition, Reference, Response};
use wmall_proto::versions::VersionId;
use wmall_proto::{BucketName, ErrorCode, FileId, RpcError};

use super::buckets::check_quota;
use super::names::ObjectDisposition;
use crate::command::Due;
use crate::context::{CommandError, CommandResult, Context};
use crate::keys;

impl Context<'_> {
    pub(crate) fn import(&mut self, file: FileId, reference: Reference) -> CommandResult {
        let (mut stored, file_key) = self.file_record_and_key(&file)?;
        let size = stored.record.size;

        match reference {
            Reference::Object {
                bucket,
                name,
                modified_ms,
            } => {
                let rules = self
                    .bucket_storing_file(&bucket, &file, &stored.record)?
                    .rules;
                let key = keys::object_key(&bucket, &name);
                if self
                    .txn
                    .get::<ObjectRecord>(&key)?
                    .is_some_and(|object| object.file == file)
                {
                    return Ok(Response::Done);
                }

                let place = (bucket, name);
                self.check_set_name(&place, Condition::Absent, &file, size, (0, 0))?;
                if rules.retention_ms > 0 {
                    let reason = format!(
                        "cannot import objects into bucket {} because it has a retention period",
                        place.0
                    );
                    return Err(RpcError::new(ErrorCode::Locked, reason).into());
                }

                self.set_name_target(&place, file, size, 0)?;
                self.txn.put(
                    key,
                    &ObjectRecord {
                        file,
                        size,
                        modified_ms,
                    },
                );
            }
            Reference::Removed {
                bucket,
                name,
                modified_ms,
                removed_ms,
                due_ms,
            } => {
                let mut record = self.bucket_storing_file(&bucket, &file, &stored.record)?;
                check_quota(
                    &bucket,
                    "objects",
                    record.objects + record.trash + 1,
                    record.rules.max_objects,
                )?;
                check_quota(
                    &bucket,
                    "bytes",
                    record.all_bytes().saturating_add(size),
                    record.rules.max_bytes,
                )?;

                self.adjust_file_reference_count(&file, 1)?;
                let object = ObjectRecord {
                    file,
                    size,
                    modified_ms,
                };
                self.add_removed_version(
                    &mut record,
                    &name,
                    VersionId::Null,
                    &TrashRecord {
                        object,
                        removed_ms,
                        due_ms,
                    },
                    ObjectDisposition::Removed { shared: 0 },
                )?;
                self.txn.put(keys::bucket_key(&bucket), &record);
            }
            Reference::Pin(pin) if pin_expiry_ms(pin) > pin_expiry_ms(stored.record.pin) => {
                self.cancel_pin_expiry(&file, &stored.record);
                if let Pin::Until(due_ms) = pin {
                    self.txn
                        .put(keys::expiry_queue_key(due_ms, &Due::Pin(file)), &());
                }
                stored.record.pin = pin;
                self.txn.put(file_key, &stored);
            }
            Reference::Pin(_) => {}
        }

        Ok(Response::Done)
    }

    /// Returns the bucket if its pool stores the file.
    fn bucket_storing_file(
        &self,
        name: &BucketName,
        id: &FileId,
        file: &FileRecord,
    ) -> Result<Bucket, CommandError> {
        let bucket = self.require_bucket(name)?;
        if !file.pools.contains(&bucket.pool) {
            return Err(
                RpcError::not_found(format!("file {id} in the pool of bucket {name}")).into(),
            );
        }
        Ok(bucket)
    }
}

/// Returns the time until which a pin keeps its file from deletion, for comparing pins: 0 for no
/// pin, and the maximum for a pin that never expires.
fn pin_expiry_ms(pin: Pin) -> u128 {
    match pin {
        Pin::None => 0,
        Pin::Until(due_ms) => due_ms.into(),
        Pin::Held => u128::MAX,
    }
}
