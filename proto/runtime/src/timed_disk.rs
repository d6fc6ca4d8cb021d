//! Disk I/O metrics: latency histograms and error counters, per disk, for each read, write and sync of a
//! journal.
//!
//! The metrics are process-wide, since a process runs one role. They do not cover database files, which the
//! key-value engines access directly.

use std::io;
use std::ops::Range;
use std::sync::{Arc, LazyLock};
use std::time::Instant;

use bytes::Bytes;
use prometheus::{Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, Opts};
use wmall_journal::{Disk, DiskFile};

/// Bucket bounds of latency histograms, in seconds: 100 µs to 10 s.
pub(crate) const LATENCY_BUCKETS: &[f64] = &[
    1e-4, 2.5e-4, 5e-4, 1e-3, 2.5e-3, 5e-3, 1e-2, 2.5e-2, 5e-2, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0,
];

/// Metric name of the latency histograms.
pub(crate) const LATENCY_METRIC: &str = "wmall_disk_seconds";

static LATENCY_HISTOGRAMS: LazyLock<prometheus::Result<HistogramVec>> = LazyLock::new(|| {
    let options = HistogramOpts::new(
        LATENCY_METRIC,
        "Latency of journal reads, writes and syncs, by disk.",
    );
    HistogramVec::new(
        options.buckets(LATENCY_BUCKETS.to_vec()),
        &["disk", "operation"],
    )
});

/// Returns the latency histograms, for registration.
pub(crate) fn latency_histograms() -> prometheus::Result<HistogramVec> {
    LATENCY_HISTOGRAMS
        .as_ref()
        .map(Clone::clone)
        .map_err(|error| prometheus::Error::Msg(error.to_string()))
}

/// Metric name of the error counters.
pub(crate) const ERRORS_METRIC: &str = "wmall_disk_errors_total";

static ERROR_COUNTERS: LazyLock<prometheus::Result<IntCounterVec>> = LazyLock::new(|| {
    let options = Opts::new(
        ERRORS_METRIC,
        "Number of failed journal reads, writes and syncs, by disk.",
    );
    IntCounterVec::new(options, &["disk", "operation"])
});

/// Returns the error counters, for registration.
pub(crate) fn error_counters() -> prometheus::Result<IntCounterVec> {
    ERROR_COUNTERS
        .as_ref()
        .map(Clone::clone)
        .map_err(|error| prometheus::Error::Msg(error.to_string()))
}

/// Metrics for one kind of operation on one disk.
#[derive(Clone)]
struct OperationMetrics {
    times: Histogram,
    errors: IntCounter,
}

/// Metrics for all operations on one disk.
#[derive(Clone)]
struct DiskMetrics {
    read: OperationMetrics,
    write: OperationMetrics,
    sync: OperationMetrics,
}

fn run_and_record_metrics<T>(
    operation: Option<&OperationMetrics>,
    work: impl FnOnce() -> io::Result<T>,
) -> io::Result<T> {
    let started = Instant::now();
    let done = work();
    if let Some(operation) = operation {
        operation.times.observe(started.elapsed().as_secs_f64());
        operation.errors.inc_by(u64::from(done.is_err()));
    }
    done
}

/// A disk wrapper that records the latency and errors of reads, writes and syncs.
pub struct TimedDisk {
    disk: Arc<dyn Disk>,
    times: Option<DiskMetrics>,
}

impl TimedDisk {
    /// Wraps `disk`, using `name` as the `disk` label of its metrics.
    pub fn new(disk: impl Disk, name: &str) -> Self {
        // A failure to create the metrics is reported when they are registered.
        let made = LATENCY_HISTOGRAMS
            .as_ref()
            .ok()
            .zip(ERROR_COUNTERS.as_ref().ok());
        let times = made.map(|(times, errors)| {
            let of = |operation| {
                let labels = [name, operation];
                OperationMetrics {
                    times: times.with_label_values(&labels),
                    errors: errors.with_label_values(&labels),
                }
            };
            DiskMetrics {
                read: of("read"),
                write: of("write"),
                sync: of("sync"),
            }
        });

        Self {
            disk: Arc::new(disk),
            times,
        }
    }

    fn wrap_file(&self, file: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        Arc::new(TimedFile {
            file,
            times: self.times.clone(),
        })
    }
}

impl Disk for TimedDisk {
    fn create(&self, name: &str, size: u64) -> io::Result<Arc<dyn DiskFile>> {
        self.disk
            .create(name, size)
            .map(|file| self.wrap_file(file))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.disk.open(name).map(|file| self.wrap_file(file))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.disk.list()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.disk.remove(name)
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.disk.sync_dir()
    }
}

struct TimedFile {
    file: Arc<dyn DiskFile>,
    times: Option<DiskMetrics>,
}

impl DiskFile for TimedFile {
    fn write_at(&self, parts: &[Bytes], offset: u64) -> io::Result<()> {
        run_and_record_metrics(self.times.as_ref().map(|times| &times.write), || {
            self.file.write_at(parts, offset)
        })
    }

    fn write_past_cache(&self, parts: &[Bytes], offset: u64) -> io::Result<()> {
        run_and_record_metrics(self.times.as_ref().map(|times| &times.write), || {
            self.file.write_past_cache(parts, offset)
        })
    }

    fn write_zeros(&self, range: Range<u64>) -> io::Result<()> {
        run_and_record_metrics(self.times.as_ref().map(|times| &times.write), || {
            self.file.write_zeros(range)
        })
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        run_and_record_metrics(self.times.as_ref().map(|times| &times.read), || {
            self.file.read_at(buffer, offset)
        })
    }

    fn read_vec(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        run_and_record_metrics(self.times.as_ref().map(|times| &times.read), || {
            self.file.read_vec(offset, length)
        })
    }

    /// Not timed: a read from the page cache does not reach the disk.
    fn read_cached(&self, buffer: &mut [u8], offset: u64) -> bool {
        self.file.read_cached(buffer, offset)
    }

    fn next_unwritten(&self, offset: u64) -> Option<Range<u64>> {
        self.file.next_unwritten(offset)
    }

    fn forget_cached(&self, offset: u64, length: u64) {
        self.file.forget_cached(offset, length);
    }

    fn sync_data(&self) -> io::Result<()> {
        run_and_record_metrics(self.times.as_ref().map(|times| &times.sync), || {
            self.file.sync_data()
        })
    }

    fn sync_all(&self) -> io::Result<()> {
        run_and_record_metrics(self.times.as_ref().map(|times| &times.sync), || {
            self.file.sync_all()
        })
    }

    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }
}

#[cfg(test)]
mod tests {
    use wmall_journal::RealDisk;

    use super::*;

    #[test]
    fn each_operation_of_a_disk_is_counted_once() {
        let directory = tempfile::tempdir().unwrap();
        let disk = TimedDisk::new(RealDisk::open(directory.path()).unwrap(), "timed");
        let file = disk.create("log", 4096).unwrap();

        file.write_at(&[Bytes::from_static(b"one"), Bytes::from_static(b"two")], 8)
            .unwrap();
        file.sync_data().unwrap();
        assert_eq!(disk.open("log").unwrap().read_vec(8, 6).unwrap(), b"onetwo");

        let count = |operation| {
            latency_histograms()
                .unwrap()
                .with_label_values(&["timed", operation])
                .get_sample_count()
        };
        assert_eq!(["read", "write", "sync"].map(count), [1, 1, 1]);

        let failed = |operation| {
            error_counters()
                .unwrap()
                .with_label_values(&["timed", operation])
                .get()
        };
        assert!(file.read_at(&mut [0; 8], 1 << 40).is_err());
        assert_eq!(["read", "write", "sync"].map(failed), [1, 0, 0]);
    }
}
