//! Extends, ends and expires [upload leases](wmall_proto::lease).

use wmall_proto::identity::Actor;
use wmall_proto::lease::{EXTENSION_MS, LeaseChange, OpenLeases};
use wmall_proto::rpc::Response;
use wmall_proto::{ErrorCode, RpcError, UploadId};

use crate::context::{CommandResult, Context};
use crate::derived::Derived;
use crate::leases::{Extension, LeaseFence};
use crate::{State, keys};

/// Maximum number of extended leases. Every data node fetches their start times.
const MAX_EXTENDED_LEASES: usize = 32_768;
const MAX_EXTENDED_LEASES_PER_PRINCIPAL: usize = 4_096;

impl Derived {
    /// Returns whether the upload's receipts are still valid.
    pub(crate) fn may_commit(&self, upload: &UploadId) -> bool {
        upload.started_ms() >= self.counters.fenced_before_ms && !self.leases.has_ended(upload)
    }
}

impl Context<'_> {
    pub(crate) fn enable_leases(&mut self) {
        self.set_lease_fence(LeaseFence {
            enabled_ms: self.now_ms,
            fence_ms: 0,
        });
    }

    fn set_lease_fence(&mut self, fence: LeaseFence) {
        self.txn.put(keys::LEASE_FENCE_KEY.to_vec(), &fence);
        self.derived.leases.fence = fence;
    }

    pub(crate) fn change_lease(
        &mut self,
        owner: Actor,
        upload: UploadId,
        change: LeaseChange,
    ) -> CommandResult {
        let known = self.derived.leases.extended.get(&upload);
        if known.is_some_and(|known| known.owner != owner) {
            let reason = format!("upload {upload} belongs to another principal");
            return Err(RpcError::new(ErrorCode::Denied, reason).into());
        }

        let extended_ms = self.now_ms.saturating_add(EXTENSION_MS);
        let until_ms = match change {
            LeaseChange::Extend | LeaseChange::RecordProgress => {
                known.map_or(0, |known| known.until_ms).max(extended_ms)
            }
            LeaseChange::KeepForResuming => u64::MAX,
            LeaseChange::End => {
                self.end_lease(&upload);
                return Ok(Response::Done);
            }
        };

        // Disks may already have deleted the pieces of an upload whose lease has ended.
        self.check_upload_fence(&upload)?;
        if known.is_none() {
            self.check_lease_limits(&owner)?;
        }

        let unchanged = known.filter(|_| change != LeaseChange::RecordProgress);
        let extension = Extension {
            upload,
            owner,
            until_ms,
            progressed_ms: unchanged.map_or(self.now_ms, |known| known.progressed_ms),
        };
        self.txn.put(keys::lease_key(&upload), &extension);
        self.derived.leases.extended.insert(upload, extension);
        Ok(Response::Done)
    }

    fn check_lease_limits(&self, owner: &Actor) -> Result<(), RpcError> {
        let extended = &self.derived.leases.extended;
        let own = extended.values().filter(|one| one.owner == *owner).count();
        if own < MAX_EXTENDED_LEASES_PER_PRINCIPAL && extended.len() < MAX_EXTENDED_LEASES {
            return Ok(());
        }

        let reason = format!(
            "too many long uploads are unfinished: {own} of {owner}, and {} in all",
            extended.len()
        );
        Err(RpcError::new(ErrorCode::OutOfBounds, reason).hint("run fewer uploads at once"))
    }

    /// Removes the upload's extension, if it has one.
    pub(crate) fn end_lease(&mut self, upload: &UploadId) {
        if self.derived.leases.extended.remove(upload).is_some() {
            self.txn.remove(keys::lease_key(upload));
        }
    }

    /// Advances the lease fence, and removes the extensions that have run out. Does nothing while
    /// deletion is suspended.
    pub(crate) fn expire_leases(&mut self, fence_ms: u64) -> CommandResult {
        let Derived {
            counters, leases, ..
        } = &*self.derived;
        if counters.deletion_held {
            return Ok(Response::Done);
        }

        let has_run_out = |one: &&Extension| {
            one.until_ms <= self.now_ms || one.upload.started_ms() < counters.fenced_before_ms
        };
        let expired = leases.extended.values().filter(has_run_out);
        let expired = Vec::from_iter(expired.map(|one| one.upload));
        let fence = LeaseFence {
            fence_ms: leases.fence.fence_ms.max(fence_ms),
            ..leases.fence
        };

        expired.iter().for_each(|upload| self.end_lease(upload));
        self.set_lease_fence(fence);
        Ok(Response::Done)
    }
}

impl State {
    /// Returns the leased uploads that may still commit. Internal and unstable.
    #[doc(hidden)]
    pub fn open_leases(&self) -> OpenLeases {
        self.read().leases.open()
    }

    /// Returns how far the upload fence may advance towards `before_ms`. Internal and unstable.
    #[doc(hidden)]
    pub fn limit_upload_fence(&self, before_ms: u64) -> u64 {
        self.read().leases.limit_upload_fence(before_ms)
    }

    /// Returns the lease fence. Internal and unstable.
    #[doc(hidden)]
    pub fn lease_fence_ms(&self) -> u64 {
        self.read().leases.fence.fence_ms
    }
}
