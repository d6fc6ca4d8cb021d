//! Measures the file systems of the node's disks for heartbeats. A hung disk must not block the heartbeat or
//! the measurements of other disks.
//!
//! The latest measurement of each disk is cached. Only one measurement per disk runs at a time, so a hung
//! disk blocks only one thread. Each measurement first checks that the disk's files still exist.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::task::JoinHandle;

use crate::capacity::FileSystemSample;
use crate::disk::DiskStore;

/// How long a heartbeat waits for the measurements that it started. A slower result goes into a later
/// heartbeat.
const MEASURE_TIMEOUT: Duration = Duration::from_millis(100);

/// The last measurement of one disk's file system.
#[derive(Default)]
pub(crate) struct FileSystemGauge {
    latest: Arc<Mutex<FileSystemSample>>,
    running: Option<JoinHandle<()>>,
}

impl FileSystemGauge {
    /// Returns the latest measurement, or the default value before the first.
    pub(crate) fn latest_measurement(&self) -> FileSystemSample {
        *self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a measurement unless one is still running. Returns true if it started one.
    fn start_measurement(
        &mut self,
        measure: impl FnOnce() -> FileSystemSample + Send + 'static,
    ) -> bool {
        let idle = self.running.as_ref().is_none_or(JoinHandle::is_finished);
        if idle {
            let known = self.latest.clone();
            self.running = Some(tokio::task::spawn_blocking(move || {
                let measured = measure();
                *known.lock().unwrap_or_else(PoisonError::into_inner) = measured;
            }));
        }
        idle
    }

    async fn wait_for_measurement(&mut self) {
        if let Some(running) = &mut self.running {
            let _ = running.await;
            self.running = None;
        }
    }
}

/// Starts a measurement of each disk that has none running, and waits briefly for the results.
pub(crate) async fn measure_file_systems(gauges: &mut [FileSystemGauge], disks: &[Arc<DiskStore>]) {
    let mut begun = Vec::new();
    for (gauge, disk) in gauges.iter_mut().zip(disks) {
        let disk = disk.clone();
        let measure = move || {
            disk.check_files();
            disk.measure_file_system()
        };
        if gauge.start_measurement(measure) {
            begun.push(gauge);
        }
    }

    let all = async {
        for gauge in begun {
            gauge.wait_for_measurement().await;
        }
    };
    // A late result goes into the next heartbeat.
    let _ = tokio::time::timeout(MEASURE_TIMEOUT, all).await;
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn hung_disk_blocks_one_thread_and_keeps_last_value() {
        let mut gauge = FileSystemGauge::default();
        assert_eq!(gauge.latest_measurement(), FileSystemSample::default());

        let first = FileSystemSample {
            ballast_bytes: 7,
            total_bytes: Some(1000),
            file_system: Some((1, 500)),
        };
        assert!(gauge.start_measurement(move || first));
        gauge.wait_for_measurement().await;
        assert_eq!(gauge.latest_measurement(), first);

        let (answer, hung) = mpsc::channel::<FileSystemSample>();
        assert!(gauge.start_measurement(move || hung.recv().unwrap_or_default()));
        assert!(
            !gauge.start_measurement(FileSystemSample::default),
            "one at a time"
        );
        assert_eq!(gauge.latest_measurement(), first);

        let later = FileSystemSample {
            file_system: Some((1, 400)),
            ..first
        };
        answer.send(later).unwrap();
        gauge.wait_for_measurement().await;
        assert_eq!(gauge.latest_measurement(), later);
        assert!(gauge.start_measurement(move || later));
    }
}
