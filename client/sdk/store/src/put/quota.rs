//! Rejects an upload that cannot fit in its bucket's quota, before or while its data is sent.

use wmall_proto::rpc::{Query, QueryReply};
use wmall_proto::sizing::QuotaCheck;
use wmall_proto::{BucketName, ErrorCode, ObjectName, RpcError, UploadId};

use crate::store::ClientInner;

/// A smaller upload is sent without a check, which would take about as long.
const MIN_CHECKED_BYTES: u64 = 1 << 20;

/// Checks the size of one upload against its bucket's quota. The commit checks again, and decides.
#[derive(Clone)]
pub(super) struct QuotaGuard {
    object: (BucketName, ObjectName),
    pub(super) part: Option<(UploadId, u32)>,
    /// The upload needs no check up to this size.
    allowed_bytes: u64,
}

impl QuotaGuard {
    pub(super) fn new(object: &(BucketName, ObjectName)) -> Self {
        Self {
            object: object.clone(),
            part: None,
            allowed_bytes: MIN_CHECKED_BYTES,
        }
    }

    /// Fails with `QuotaExceeded` if an upload of at least `bytes` could not commit.
    pub(super) async fn check(&mut self, store: &ClientInner, bytes: u64) -> Result<(), RpcError> {
        if bytes <= self.allowed_bytes {
            return Ok(());
        }

        // Other uploads may have used some of the room since.
        let (bucket, name) = &self.object;
        if let Some(room) = store.quotas.room(bucket).filter(|room| bytes <= room / 16) {
            self.allowed_bytes = room / 16;
            return Ok(());
        }

        let query = Query::Quota(QuotaCheck {
            bucket: bucket.clone(),
            name: name.clone(),
            part: self.part,
            bytes,
        });
        self.allowed_bytes = match Box::pin(store.read(query)).await {
            Ok(QueryReply::Quota(room)) => room,
            Err(error) if error.code == ErrorCode::QuotaExceeded => return Err(error),
            // An earlier release does not know the query, and the commit reports any other error.
            _ => u64::MAX,
        };
        store.quotas.insert(bucket, self.allowed_bytes);
        Ok(())
    }
}
