//! The replicated state of [upload leases](wmall_proto::lease): the lease fence, and the extended leases.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use wmall_kv::{Store, StoreError};
use wmall_proto::UploadId;
use wmall_proto::identity::Actor;
use wmall_proto::lease::{MAX_UPLOAD_MS, OpenLeases};

use crate::keys;
use crate::txn::{decode, for_each_pair};

/// The start times, in milliseconds, of the leased uploads that need an extension to commit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct LeaseFence {
    /// The client of an earlier upload could not extend its lease in time.
    pub(crate) enabled_ms: u64,
    pub(crate) fence_ms: u64,
}

/// The extension of one upload's lease.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Extension {
    pub(crate) upload: UploadId,
    pub(crate) owner: Actor,
    pub(crate) until_ms: u64,
    /// When the upload last reported progress, or first extended its lease.
    pub(crate) progressed_ms: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Leases {
    pub(crate) fence: LeaseFence,
    pub(crate) extended: BTreeMap<UploadId, Extension>,
}

impl Leases {
    pub(crate) fn load(store: &dyn Store) -> Result<Self, StoreError> {
        let fence = store.get(keys::LEASE_FENCE_KEY)?;
        let fence = fence.map(|bytes| decode(&bytes)).transpose()?;

        let mut extended = BTreeMap::new();
        for_each_pair(store, keys::LEASES_PREFIX, |_, value| {
            let extension: Extension = decode(value)?;
            extended.insert(extension.upload, extension);
            Ok(())
        })?;

        Ok(Self {
            fence: fence.unwrap_or_default(),
            extended,
        })
    }

    /// Returns whether the upload had a lease, and the lease has ended.
    pub(crate) fn has_ended(&self, upload: &UploadId) -> bool {
        let fenced = self.fence.enabled_ms..self.fence.fence_ms;
        upload.is_leased()
            && fenced.contains(&upload.started_ms())
            && !self.extended.contains_key(upload)
    }

    /// Returns `before_ms`, or the start time of the oldest upload that has made progress since `before_ms` if that is
    /// earlier. Uploads older than `MAX_UPLOAD_MS` are ignored.
    pub(crate) fn limit_upload_fence(&self, before_ms: u64) -> u64 {
        let is_advancing = |one: &&Extension| {
            let age_ms = one.progressed_ms.saturating_sub(one.upload.started_ms());
            one.progressed_ms >= before_ms && age_ms < MAX_UPLOAD_MS
        };
        let advancing = self.extended.values().filter(is_advancing);
        advancing.fold(before_ms, |limit, one| limit.min(one.upload.started_ms()))
    }

    pub(crate) fn open(&self) -> OpenLeases {
        OpenLeases {
            enabled_ms: self.fence.enabled_ms,
            fence_ms: self.fence.fence_ms,
            extended_ms: self.extended.keys().map(UploadId::started_ms).collect(),
        }
    }
}
