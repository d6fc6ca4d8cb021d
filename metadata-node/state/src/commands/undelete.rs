//! Restores removed objects. In a bucket with versioning, this removes the delete markers.

use wmall_proto::file::{ObjectRecord, TrashRecord};
use wmall_proto::release::DELETE_MARKER_UNDO_LEVEL;
use wmall_proto::rpc::{Condition, Response};
use wmall_proto::versions::VersionId;
use wmall_proto::{BucketName, ErrorCode, ObjectName, RpcError};

use crate::context::{CommandError, CommandResult, Context};
use crate::keys;

/// Maximum number of a name's versions and markers that one command looks at.
const MAX_HISTORY_ENTRIES_SCANNED: usize = 1000;

impl Context<'_> {
    /// Makes a removed version the current object. An older version that is still in the history is
    /// copied.
    pub(super) fn restore_removed_object(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
        version: Option<u64>,
    ) -> CommandResult {
        self.require_bucket(bucket)?;
        let current = keys::object_key(bucket, name);
        if self.txn.get::<ObjectRecord>(&current)?.is_some() {
            let reason = format!("object {bucket}/{name} already exists; remove it first");
            let hint = "to undo an overwrite, note the earlier version in `wmall ls --removed`, \
                        and pass it to --former after the removal";
            return Err(RpcError::new(ErrorCode::AlreadyExists, reason)
                .hint(hint)
                .into());
        }

        let missing = || {
            RpcError::not_found(format!("removed object {bucket}/{name}"))
                .hint("`wmall ls --removed` lists the objects that can be restored")
        };
        let version = match version {
            Some(version) => version,
            None => self
                .default_version_to_restore(bucket, name)?
                .ok_or_else(missing)?,
        };
        let key = keys::noncurrent_version_key(bucket, name, version);
        let object = self
            .txn
            .get::<TrashRecord>(&key)?
            .ok_or_else(missing)?
            .object;
        if self.has_feature_level(DELETE_MARKER_UNDO_LEVEL)
            && self.restore_by_removing_delete_markers(bucket, name, version)?
        {
            return Ok(Response::Done);
        }

        let place = (bucket.clone(), name.clone());
        let is_in_history = self
            .txn
            .history_entry(bucket, name, VersionId::Number(version))?
            .is_some();
        if self.has_feature_level(DELETE_MARKER_UNDO_LEVEL) && !is_in_history {
            // Skip the quota check. The bucket already stores the removed object, so restoring it
            // is allowed even if the quota has since been lowered.
            self.check_replaced_version_not_retained(bucket, name)?;
        } else {
            let counted = if is_in_history {
                (0, 0)
            } else {
                (1, object.size - self.bytes_shared_with_successor(&key)?)
            };
            self.check_set_name(
                &place,
                Condition::Absent,
                &object.file,
                object.size,
                counted,
            )?;
        }

        // Add the new reference before dropping the old one, so that the file is not released in between.
        self.set_name_target(&place, object.file, object.size, 0)?;
        self.copy_attributes(&key, &current)?;
        if !is_in_history {
            self.drop_version(bucket, name, version)?;
        }
        Ok(Response::Done)
    }

    /// Makes a version current if all newer history entries are delete markers. Returns whether the
    /// version became current.
    fn restore_by_removing_delete_markers(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
        version: u64,
    ) -> Result<bool, CommandError> {
        let history = self
            .txn
            .newest_history_entries(bucket, name, MAX_HISTORY_ENTRIES_SCANNED)?;
        let markers = history
            .iter()
            .take_while(|entry| entry.marker_ms.is_some())
            .count();
        if history
            .get(markers)
            .is_none_or(|entry| entry.number != version)
        {
            return Ok(false);
        }

        for marker in &history[..markers] {
            self.remove_history_entry(bucket, name, *marker)?;
        }
        self.make_newest_version_current(bucket, name)?;
        Ok(true)
    }

    /// Returns the number of the version to restore when the caller names none.
    fn default_version_to_restore(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<Option<u64>, CommandError> {
        let mut prefix = keys::noncurrent_version_key(bucket, name, 0);
        prefix.truncate(prefix.len() - 8);
        let number_of =
            |key: &[u8]| keys::parse_noncurrent_version_key(key).map(|(.., number)| number);

        let history = self
            .txn
            .newest_history_entries(bucket, name, MAX_HISTORY_ENTRIES_SCANNED)?;
        let Some(kept) = history.iter().find(|entry| entry.marker_ms.is_none()) else {
            return Ok(self
                .txn
                .last_key_with_prefix(&prefix)?
                .and_then(|key| number_of(&key)));
        };

        // While versioning is suspended, a removal takes the version `null` out of the history, so
        // look for it here. A version that was deleted by its id is restored only if the caller
        // names it.
        let before_kept = keys::noncurrent_version_key(bucket, name, kept.number - 1);
        let mut newest = None;
        for key in self.txn.keys_with_prefix_after(
            &prefix,
            Some(&before_kept),
            MAX_HISTORY_ENTRIES_SCANNED,
        )? {
            let number = number_of(&key);
            let is_hidden_null = history[0].id == VersionId::Null
                && self.txn.version_labels(&key)?.id == VersionId::Null;
            if number != Some(kept.number)
                && !is_hidden_null
                && self.has_feature_level(DELETE_MARKER_UNDO_LEVEL)
            {
                continue;
            }

            let removed_ms = self
                .txn
                .get::<TrashRecord>(&key)?
                .map(|record| record.removed_ms);
            newest = newest.max(removed_ms.zip(number));
        }
        Ok(newest.map(|(_, number)| number))
    }
}
