//! Detects problems that would prevent a data node from starting, without changing anything.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use wmall_runtime::files::{check_limit, raise_limit};
use wmall_runtime::listeners;

use crate::config::Config;
use crate::disk::{FormatError, KnownDisks, Superblock, max_open_files};
use crate::node::load_identity;
use crate::topology_file;

/// Checks the files and addresses that the configuration names. Returns whether every disk is formatted.
///
/// The node may be running, so a lock or port that is in use is not an error.
pub fn check(config: &Config) -> Result<bool, Box<dyn std::error::Error>> {
    let raw = &config.raw;
    load_identity(config)?;
    listeners::check([("listen", Some(raw.listen))])?;
    listeners::check([("ops.listen", raw.ops.as_ref().map(|ops| ops.listen))])?;
    raw.ops.iter().try_for_each(|ops| ops.check_files())?;
    check_limit(raise_limit(), raw.disks.iter().map(max_open_files).sum())?;

    let known = KnownDisks::load(&raw.identity_dir).ok();
    let has_lost_all = known.as_ref().is_some_and(|known| !known.is_empty())
        && raw
            .disks
            .iter()
            .all(|disk| Superblock::load(&disk.path).is_err());

    let mut is_formatted = true;
    for disk in &raw.disks {
        match (
            Superblock::load(&disk.path),
            known.as_ref().and_then(|known| known.last_seen(disk)),
        ) {
            (Err(FormatError::NotFormatted(_)), Some(before)) => {
                return Err(FormatError::missing_disk(disk, before).into());
            }
            // If the node has had disks before and now finds none of them, treat that as a wrong
            // path, and not as new disks that need formatting.
            (Err(error @ FormatError::NotFormatted(_)), None) if has_lost_all => {
                return Err(error.into());
            }
            (Err(FormatError::NotFormatted(_)), None) => is_formatted = false,
            (loaded, _) => _ = loaded?,
        }
    }

    Ok(is_formatted)
}

/// Returns whether the first release wrote this disk, judging by its segment headers or, if it has no
/// segments, by its copy of the cluster map.
pub fn is_format_1(disk: &Path) -> bool {
    let version = |entry: std::io::Result<fs::DirEntry>| {
        let mut start = [0; 16];
        File::open(entry.ok()?.path())
            .ok()?
            .read_exact(&mut start)
            .ok()?;
        wmall_journal::segment_version(&start)
    };

    let mut versions = fs::read_dir(disk.join("segments"))
        .into_iter()
        .flatten()
        .filter_map(version)
        .peekable();
    if versions.peek().is_none() {
        return topology_file::is_first_release_map_file(disk);
    }

    // One damaged header must not make a current disk look old.
    versions.all(|version| version == 1)
}
