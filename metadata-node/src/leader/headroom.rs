//! Admission control for moves between pools: reserves disk space for each move, so that users can
//! still write.
//!
//! A move takes its space at once, but its old pieces may stay on disk for as long as
//! `upload_grace`. So only the disks' reports show what has been freed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use wmall_proto::capacity::CapacityReport;
use wmall_proto::lifecycle::MovePlan;
use wmall_state::State;

use super::liveness::Liveness;
use super::space::ClusterSpace;

/// The time that written bytes take to appear in the disks' reports.
const DISK_USAGE_REPORT_DELAY: Duration = Duration::from_secs(3);
const CAPACITY_MEASUREMENT_INTERVAL: Duration = Duration::from_millis(250);

struct CapacityMeasurement {
    at: Instant,
    capacity: CapacityReport,
    /// Disk space of the chunks that await deletion.
    released_bytes: u64,
}

impl CapacityMeasurement {
    fn take(state: &State, liveness: &Liveness) -> Self {
        let at = Instant::now();
        let (_, counters) = state.counters();
        let space = ClusterSpace::capture(&state.topology(), &counters, liveness, at);

        let released = space
            .pools
            .iter()
            .map(|pool| pool.scheme.stored_bytes(counters.condemned.bytes));
        Self {
            at,
            capacity: space.report(),
            released_bytes: released.max().unwrap_or(0),
        }
    }
}

#[derive(Default)]
pub(super) struct MoveSpaceReserver {
    measured: Mutex<Option<CapacityMeasurement>>,
    /// Disk space reserved for moves between pools, whose writes may not yet appear in the usage
    /// that the disks report.
    reserved_bytes: Arc<AtomicU64>,
}

/// The space reserved for one move. It is released [`DISK_USAGE_REPORT_DELAY`] after the reservation is
/// dropped.
pub(super) struct Reservation {
    total_reserved: Arc<AtomicU64>,
    bytes: u64,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let total_reserved = self.total_reserved.clone();
        let bytes = self.bytes;
        wmall_tasks::spawn(async move {
            tokio::time::sleep(DISK_USAGE_REPORT_DELAY).await;
            total_reserved.fetch_sub(bytes, Relaxed);
        });
    }
}

impl MoveSpaceReserver {
    /// Reserves the disk space for a move. Waits if the move would fit without the reservations of
    /// other moves, which eventually finish or fail. The error is a message for the operator.
    pub(super) async fn reserve(
        &self,
        state: &State,
        liveness: &Liveness,
        plan: &MovePlan,
    ) -> Result<Reservation, String> {
        // A new leader must first wait for the disks to report their usage.
        let led_for = liveness.time_as_leader(Instant::now()).unwrap_or_default();
        if led_for < DISK_USAGE_REPORT_DELAY {
            tokio::time::sleep(DISK_USAGE_REPORT_DELAY - led_for).await;
        }

        let bytes = plan.needed_bytes;
        loop {
            let mut measured = self.measured.lock().await;
            measured.take_if(|last| last.at.elapsed() >= CAPACITY_MEASUREMENT_INTERVAL);
            let CapacityMeasurement {
                capacity,
                released_bytes,
                ..
            } = measured.get_or_insert_with(|| CapacityMeasurement::take(state, liveness));
            if bytes > 0 && capacity.lacks_nodes() {
                return Err("too few data nodes are in service, so moves wait".into());
            }
            let ceiling =
                capacity.max_fullness_ppm_for_moves(plan.released_bytes > bytes, *released_bytes);

            if bytes == 0
                || capacity.fullness_ppm_after_writing(self.reserved_bytes.load(Relaxed) + bytes)
                    <= ceiling
            {
                self.reserved_bytes.fetch_add(bytes, Relaxed);
                return Ok(Reservation {
                    total_reserved: self.reserved_bytes.clone(),
                    bytes,
                });
            }
            if capacity.fullness_ppm_after_writing(bytes) > ceiling {
                return Err(format!(
                    "the cluster is {}, so moves wait until old pieces are deleted or disks are added",
                    capacity.fullness()
                ));
            }

            drop(measured);
            tokio::time::sleep(CAPACITY_MEASUREMENT_INTERVAL).await;
        }
    }
}
