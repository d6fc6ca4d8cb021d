//! Diagnostics of a process for support bundles: its settings, its metrics, the tail of its log, and where
//! its tasks and threads are waiting.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::sync::{LazyLock, Mutex, OnceLock, PoisonError};

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;
use wmall_proto::status::ProcessReport;

use crate::config::Setting;
use crate::live;
use crate::ops::Telemetry;

/// Maximum size of the log tail kept in memory, in bytes.
const MAX_LOG_BYTES: usize = 256 << 10;

static STARTUP_SETTINGS_TEXT: OnceLock<String> = OnceLock::new();
/// The most recent log lines, oldest first, and their total size in bytes.
static LOG_TAIL: Mutex<(VecDeque<String>, usize)> = Mutex::new((VecDeque::new(), 0));

/// Records the settings that this process started with, for later reports.
pub fn keep_settings(settings: &[Setting]) {
    let origin = |setting: &Setting| format!("{:?}", setting.origin).to_lowercase();
    let line = |s: &Setting| format!("{} = {} # {}\n", s.key, s.value, origin(s));
    // Only the first call has an effect: a process starts one role.
    let _ = STARTUP_SETTINGS_TEXT.set(settings.iter().map(line).collect());
}

/// Returns the tail of the log.
fn recent_log_lines() -> String {
    LOG_TAIL
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .0
        .iter()
        .map(String::as_str)
        .collect()
}

/// Builds the diagnostic report of this process, with current metrics.
pub fn report(telemetry: &Telemetry) -> ProcessReport {
    ProcessReport {
        settings: STARTUP_SETTINGS_TEXT.get().cloned().unwrap_or_default()
            + &live::changed_setting_lines(),
        // If the metrics cannot be encoded, include the error instead, so that the rest of the
        // report is still delivered.
        metrics: telemetry
            .metrics_text()
            .unwrap_or_else(|error| format!("# {error}\n")),
        log: recent_log_lines() + &wmall_traces::stacks() + &describe_threads(),
    }
}

/// Lists each thread with its state, its kernel wait channel and its CPU time in ticks (see `proc(5)`). This
/// shows where a process hangs.
fn describe_threads() -> String {
    let mut lines = String::from("--- threads: state, wait channel, user + system CPU ticks\n");
    for thread in std::fs::read_dir("/proc/self/task")
        .into_iter()
        .flatten()
        .flatten()
    {
        let read = |name| std::fs::read_to_string(thread.path().join(name)).unwrap_or_default();
        let name = read("comm");
        let stat = read("stat");
        let place = read("wchan");

        // The thread name before these fields may contain spaces.
        let rest: Vec<&str> = stat
            .rsplit(')')
            .next()
            .unwrap_or_default()
            .split_whitespace()
            .collect();
        let [state, user, system] = [0, 11, 12].map(|at| rest.get(at).copied().unwrap_or("?"));
        let place = if matches!(place.as_str(), "" | "0") {
            "-"
        } else {
            &place
        };

        lines += &format!("{}: {state}, {place}, {user} + {system}\n", name.trim());
    }
    lines
}

/// A log writer that writes to stderr and keeps the most recent lines in memory.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LogTailWriter(Level);

impl LogTailWriter {
    /// Creates a writer for lines without a level, which are treated as `INFO`.
    pub(crate) const fn new() -> Self {
        Self(Level::INFO)
    }

    /// Returns the priority prefix for a line, which journald strips and stores: see `sd-daemon(3)`.
    fn journald_priority_prefix(self) -> &'static [u8] {
        match self.0 {
            Level::ERROR => b"<3>",
            Level::WARN => b"<4>",
            Level::INFO => b"<6>",
            _ => b"<7>",
        }
    }
}

/// Whether stderr is connected to journald: see `systemd.exec(5)`.
static STDERR_IS_JOURNALD: LazyLock<bool> = LazyLock::new(|| {
    let stream = std::env::var("JOURNAL_STREAM").unwrap_or_default();
    let stderr = io::stderr()
        .as_fd()
        .try_clone_to_owned()
        .and_then(|fd| File::from(fd).metadata());
    stderr.is_ok_and(|file| stream == format!("{}:{}", file.dev(), file.ino()))
});

impl Write for LogTailWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut tail = LOG_TAIL.lock().unwrap_or_else(PoisonError::into_inner);
        tail.0
            .push_back(String::from_utf8_lossy(bytes).into_owned());
        tail.1 += bytes.len();
        while tail.1 > MAX_LOG_BYTES
            && let Some(oldest) = tail.0.pop_front()
        {
            tail.1 = tail.1.saturating_sub(oldest.len());
        }
        drop(tail);

        let mut stderr = io::stderr().lock();
        if *STDERR_IS_JOURNALD {
            stderr.write_all(self.journald_priority_prefix())?;
        }
        stderr.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

impl MakeWriter<'_> for LogTailWriter {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        *self
    }

    fn make_writer_for(&self, line: &Metadata<'_>) -> Self {
        Self(*line.level())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_are_listed() {
        let waits = std::thread::Builder::new()
            .name("a b) c".into())
            .spawn(std::thread::park)
            .unwrap();

        let is_there = || describe_threads().contains("a b) c: S, ");
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(10);
        while !is_there() {
            assert!(
                std::time::Instant::now() < deadline,
                "{}",
                describe_threads()
            );
        }

        waits.thread().unpark();
        waits.join().unwrap();
    }

    #[test]
    fn log_tail_is_bounded() {
        let line = "x".repeat(MAX_LOG_BYTES / 4) + "\n";
        for number in 0..9 {
            LogTailWriter::new()
                .write_all(format!("{number}{line}").as_bytes())
                .unwrap();
        }

        let log = recent_log_lines();
        assert!(log.len() <= MAX_LOG_BYTES && log.contains("\n8x") && !log.contains("\n4x"));
    }
}
