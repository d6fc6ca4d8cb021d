//! Follows the upload leases, so that the pieces of ended uploads are deleted within minutes.

use std::time::{Duration, Instant};

use wmall_proto::UploadId;
use wmall_proto::rpc::{DiskHeartbeat, MetadataRequest, Response};

use super::HeartbeatLoop;

const LEASE_POLL_INTERVAL: Duration = Duration::from_secs(5);

impl HeartbeatLoop {
    /// Fetches the open leases if that is due. After a failure, the last copy is still safe to use.
    pub(super) async fn poll_leases(&mut self) {
        let is_due = self
            .leases_polled
            .is_none_or(|at| at.elapsed() >= LEASE_POLL_INTERVAL);
        if !is_due || !self.is_registered_with_sizing() {
            return;
        }

        self.leases_polled = Some(Instant::now());
        let response = self
            .metadata
            .call(&MetadataRequest::OpenLeases.into())
            .await;
        if let Ok(Response::OpenLeases(leases)) = response {
            let before = self.leases.as_ref().map(|known| known.fence_ms);
            self.is_lease_scan_due |= before.is_some_and(|fence_ms| fence_ms != leases.fence_ms);
            self.leases = Some(leases.into());
        }
    }

    /// Updates the limits on uncommitted chunks.
    pub(super) fn review_uncommitted_chunks(&self, disks: &[DiskHeartbeat]) {
        let free = |disk: &DiskHeartbeat| {
            let usable = disk.capacity_bytes.saturating_sub(disk.reserved_bytes);
            usable.saturating_sub(disk.used_bytes)
        };
        let fence_ms = disks
            .iter()
            .map(|disk| disk.fenced_before_ms)
            .max()
            .unwrap_or(0);

        let has_expired = |upload: &UploadId| {
            let start = upload.started_ms();
            let leases = self.leases.as_ref().filter(|_| upload.is_leased());
            start < fence_ms || leases.is_some_and(|leases| !leases.may_commit(start..=start))
        };
        let free_bytes = disks.iter().map(free).fold(0, u64::saturating_add);
        self.uncommitted
            .review(has_expired, free_bytes, Instant::now());
    }
}
