//! Measures peak resident memory, as reported by the kernel (`VmHWM`).

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use wmall_devnet::{Devnet, NodeKind};

/// Returns the peak resident memory of a process so far, in bytes.
pub(crate) fn peak_resident_bytes(pid: u32) -> Result<u64> {
    status_field_bytes(pid, "VmHWM:")
}

/// Returns the current resident memory of a process, in bytes.
pub(crate) fn resident_bytes(pid: u32) -> Result<u64> {
    status_field_bytes(pid, "VmRSS:")
}

fn status_field_bytes(pid: u32, name: &str) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status
        .lines()
        .find(|l| l.starts_with(name))
        .with_context(|| format!("the process status has no {name} line"))?;
    let kib: u64 = line
        .split_whitespace()
        .nth(1)
        .context("the process status line has no value")?
        .parse()?;
    Ok(kib << 10)
}

/// Returns the highest peak memory among the metadata nodes and among the data nodes, in bytes.
pub(crate) fn peak_bytes_of_nodes(devnet: &Devnet) -> Result<(u64, u64)> {
    let mut metadata = 0;
    let mut data = 0;
    for node in devnet.nodes() {
        let bytes = peak_resident_bytes(node.entry.pid)?;
        match node.entry.kind {
            NodeKind::MetadataNode { .. } => metadata = bytes.max(metadata),
            NodeKind::DataNode { .. } => data = bytes.max(data),
            NodeKind::Validator { .. } | NodeKind::Gateway | NodeKind::Explorer => {}
        }
    }
    Ok((metadata, data))
}

/// Runs a command to completion while polling its memory. Returns its peak memory in bytes and its stdout.
pub(crate) fn run_with_peak_memory(binary: &Path, args: &[&str]) -> Result<(u64, String)> {
    peak_memory_of(Command::new(binary).args(args))
}

/// Like [`run_with_peak_memory`], for a prepared command.
pub(crate) fn peak_memory_of(command: &mut Command) -> Result<(u64, String)> {
    let mut child = command.stdout(Stdio::piped()).spawn()?;

    let mut highest = 0;
    while child.try_wait()?.is_none() {
        // The process may have exited since `try_wait`.
        highest = peak_resident_bytes(child.id()).unwrap_or(0).max(highest);
        std::thread::sleep(Duration::from_millis(5));
    }

    let output = child.wait_with_output()?;
    ensure!(output.status.success(), "{command:?} failed");
    Ok((highest, String::from_utf8(output.stdout)?))
}
