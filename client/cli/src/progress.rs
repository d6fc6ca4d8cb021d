//! Reports progress on stderr: a bar on a terminal, otherwise a line every 30 seconds, and nothing with
//! `--quiet`.

use std::io::IsTerminal;
use std::sync::Arc;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use wmall_client::Progress;

/// Interval between progress lines when stderr is not a terminal.
const LINE_EVERY: Duration = Duration::from_secs(30);

/// A progress display. Its bar is hidden when stderr is not a terminal.
pub(crate) struct Shown {
    bar: ProgressBar,
}

impl Shown {
    /// Creates a progress display for `total` units, or for an unknown total if it is 0. With `in_bytes`, the
    /// units are formatted as bytes.
    pub(crate) fn new(what: &'static str, total: u64, in_bytes: bool, quiet: bool) -> Self {
        let bar = ProgressBar::with_draw_target(
            (total > 0).then_some(total),
            if quiet || !std::io::stderr().is_terminal() {
                ProgressDrawTarget::hidden()
            } else {
                ProgressDrawTarget::stderr_with_hz(10)
            },
        );
        let style = match (in_bytes, total > 0) {
            (true, true) => "{msg} {wide_bar} {bytes}/{total_bytes} {binary_bytes_per_sec} {eta}",
            (true, false) => "{msg} {spinner} {bytes} {binary_bytes_per_sec}",
            (false, _) => "{msg} {wide_bar} {pos}/{len} {eta}",
        };
        if let Ok(style) = ProgressStyle::with_template(style) {
            bar.set_style(style);
        }
        bar.set_message(what);
        Self { bar }
    }

    /// Returns a progress callback to pass to the SDK.
    pub(crate) fn callback(&self, quiet: bool) -> Progress {
        let bar = self.bar.clone();
        let last = Mutex::new(Instant::now());
        let lines = !quiet && !std::io::stderr().is_terminal();
        Arc::new(move |done| {
            bar.set_position(done);
            if lines
                && let Ok(mut last) = last.lock()
                && last.elapsed() >= LINE_EVERY
            {
                *last = Instant::now();
                eprintln!("{}: {done} of {}", bar.message(), bar.length().unwrap_or(0));
            }
        })
    }
}

impl Drop for Shown {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
