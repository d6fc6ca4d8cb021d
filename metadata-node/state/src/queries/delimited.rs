//! Lists a bucket by delimiter. The listing seeks past each common prefix, so its cost depends on the number of
//! entries returned and not on the number of objects below them.

use wmall_proto::file::{ListEntry, common_prefix};
use wmall_proto::rpc::QueryReply;
use wmall_proto::{BucketName, ErrorCode, ObjectName, RpcError};

use super::{MAX_ITEMS_PER_PAGE, QueryError, object_entry};
use crate::{State, keys};

/// Number of keys that a listing reads in its first scan after a seek. Each further scan reads
/// twice as many keys, until the listing meets a common prefix and has to seek again.
const INITIAL_KEYS_PER_SCAN: usize = 2;

impl State {
    pub(super) fn list_delimited(
        &self,
        bucket: &BucketName,
        prefix: &str,
        delimiter: &str,
        after: Option<&ObjectName>,
        limit: u32,
    ) -> Result<QueryReply, QueryError> {
        if delimiter.is_empty() {
            return Err(
                RpcError::new(ErrorCode::OutOfBounds, "the delimiter must not be empty").into(),
            );
        }
        self.bucket(bucket)?;

        let limit = limit.clamp(1, MAX_ITEMS_PER_PAGE) as usize;
        let base = keys::bucket_objects_prefix(bucket);
        let start = [&base, prefix.as_bytes()].concat();
        let key_after = |name: &ObjectName| match common_prefix(name.as_str(), prefix, delimiter) {
            // UTF-8 never contains 0xff, so this key sorts after every name with the prefix.
            Some(common) => [&base, common.as_bytes(), &[0xff]].concat(),
            None => keys::object_key(bucket, name),
        };

        let mut entries = Vec::new();
        let mut cursor = after.map(key_after);
        let mut step = INITIAL_KEYS_PER_SCAN;
        while entries.len() <= limit {
            let pairs = self.store.scan(
                &start,
                cursor.as_deref(),
                step.min(limit + 1 - entries.len()),
            )?;
            if pairs.is_empty() {
                break;
            }

            step *= 2;
            for pair in &pairs {
                entries.push(ListEntry::of(object_entry(&base, pair)?, prefix, delimiter));
                if matches!(entries.last(), Some(ListEntry::Prefix { .. })) {
                    step = INITIAL_KEYS_PER_SCAN;
                    break;
                }
            }
            cursor = entries.last().map(|entry| key_after(entry.name()));
        }

        let more = entries.len() > limit;
        entries.truncate(limit);
        Ok(QueryReply::Delimited { entries, more })
    }
}
