//! Tells a client whether an upload could fit in its bucket's quota, before the client sends the data.

use wmall_proto::attributes::Part;
use wmall_proto::file::ObjectRecord;
use wmall_proto::sizing::QuotaCheck;

use super::QueryError;
use crate::commands::buckets::check_quota;
use crate::txn::Txn;
use crate::{State, keys};

impl State {
    /// Returns the largest size that the upload could have, and fails if the upload is larger.
    ///
    /// Only the commit knows the exact charge. This check assumes the most favourable case, so it never
    /// rejects an upload that would commit.
    pub(super) fn check_upload_quota(&self, check: &QuotaCheck) -> Result<u64, QueryError> {
        let bucket = self.bucket(&check.bucket)?;
        let txn = Txn::new(&*self.store);

        let uncharged = match &check.part {
            Some((id, number)) => {
                let replaced = txn.get::<Part>(&keys::multipart_part_key(id, *number))?;
                replaced.map_or(0, |part| part.size)
            }
            // The new object may share all of the old object's chunks, and the staged bytes may be its own.
            None => {
                let key = keys::object_key(&check.bucket, &check.name);
                let replaced = txn.get::<ObjectRecord>(&key)?;
                replaced.map_or(0, |object| object.size) + bucket.staged_bytes
            }
        };

        let used = bucket.all_bytes().saturating_sub(uncharged);
        let quota = bucket.rules.max_bytes;
        check_quota(
            &check.bucket,
            "bytes",
            used.saturating_add(check.bytes),
            quota,
        )?;
        Ok(quota.map_or(u64::MAX, |quota| quota - used))
    }
}
