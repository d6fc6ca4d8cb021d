//! CPU time and context switches, as reported by the kernel.

use std::path::Path;

use anyhow::{Context, Result};

/// Returns the user and system CPU seconds of a process or thread, given its directory in `/proc`.
pub(crate) fn cpu_seconds_of(directory: &Path) -> Option<[f64; 2]> {
    let stat = std::fs::read_to_string(directory.join("stat")).ok()?;
    let mut ticks = stat
        .rsplit_once(')')?
        .1
        .split_whitespace()
        .skip(11)
        .flat_map(str::parse::<f64>);
    Some([ticks.next()? / 100.0, ticks.next()? / 100.0])
}

/// Returns the number of context switches on the whole machine since boot.
pub(crate) fn context_switches() -> Result<u64> {
    let stat = std::fs::read_to_string("/proc/stat")?;
    Ok(stat
        .lines()
        .find_map(|line| line.strip_prefix("ctxt "))
        .context("/proc/stat has no context switch count")?
        .parse()?)
}
