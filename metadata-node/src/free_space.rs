//! Monitors free space on this member's volumes and maintains a ballast file on the data volume. If that
//! volume fills up, the ballast file is released so that the member can still start and log deletions.
//!
//! Each volume has its own task, so that a hung directory, such as a network mount, does not block monitoring
//! of the other.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use wmall_proto::volume::VolumeRoom;
use wmall_runtime::ballast::{Ballast, held_in};
use wmall_runtime::volume;

use crate::backup::snapshot_files;
use crate::config::{BackupConfig, VolumeConfig};
use crate::leader::VolumeSpaceTracker;

/// Interval between free-space checks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Sets up the ballast file in the data directory, or releases it if the volume is full. Call this before
/// opening anything else in the directory.
pub(crate) fn set_up_ballast_file(data_dir: &Path, config: &VolumeConfig) -> Ballast {
    Ballast::new(
        data_dir.to_path_buf(),
        config.ballast_bytes,
        config.ballast_bytes / 2,
    )
}

/// Measures free space on the data volume periodically, until aborted.
pub(crate) async fn monitor_data_volume(
    folder: PathBuf,
    config: VolumeConfig,
    ballast: Ballast,
    volumes: Arc<VolumeSpaceTracker>,
) {
    let ballast = Arc::new(ballast);
    loop {
        let folder = folder.clone();
        let ballast = ballast.clone();
        let measure = move || {
            if !ballast.relieve() {
                ballast.restore();
            }

            let room = measure_volume(&folder, &folder.join("snapshots"), config.reserve_bytes)?;
            // The ballast file can be released, so it counts as free space.
            Some(VolumeRoom {
                free_bytes: room.free_bytes.saturating_add(held_in(&folder)),
                ..room
            })
        };

        let data = wmall_tasks::blocking(measure).await.unwrap_or_default();
        volumes.update_own_measurements(|own| own.data = data);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Measures free space on the backup volume periodically, until aborted.
pub(crate) async fn monitor_backup_volume(config: BackupConfig, volumes: Arc<VolumeSpaceTracker>) {
    loop {
        let config = config.clone();
        let measure = move || measure_volume(&config.dir, &config.dir, config.reserve_bytes);
        let backup = wmall_tasks::blocking(measure).await.unwrap_or_default();
        volumes.update_own_measurements(|own| own.backup = backup);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the free space on the volume of `folder` and the minimum it should have. The minimum includes the
/// size of the newest snapshot, because the next one is written before the old one is deleted.
fn measure_volume(folder: &Path, snapshots: &Path, reserve_bytes: u64) -> Option<VolumeRoom> {
    let free_bytes = volume::free_bytes(folder).ok()?;
    let newest = snapshot_files(snapshots)
        .ok()
        .and_then(|files| files.last().cloned());
    let next = newest
        .and_then(|path| std::fs::metadata(path).ok())
        .map_or(0, |meta| meta.len());

    Some(VolumeRoom {
        free_bytes,
        bound_bytes: reserve_bytes.saturating_add(next),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserve_includes_next_snapshot() {
        let folder = tempfile::tempdir().unwrap();
        let snapshots = folder.path().join("snapshots");
        let bound = || {
            measure_volume(folder.path(), &snapshots, 1000)
                .unwrap()
                .bound_bytes
        };
        assert_eq!(bound(), 1000);

        std::fs::create_dir(&snapshots).unwrap();
        std::fs::write(snapshots.join("1.snap"), [0; 70]).unwrap();
        std::fs::write(snapshots.join("2.snap"), [0; 50]).unwrap();
        assert_eq!(bound(), 1050);
        assert!(
            measure_volume(folder.path(), &snapshots, 0)
                .unwrap()
                .free_bytes
                > 0
        );
        assert_eq!(
            measure_volume(&folder.path().join("gone"), &snapshots, 0),
            None
        );
    }
}
