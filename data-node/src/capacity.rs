//! Computes each disk's size and effective capacity from its configured limit and its file system.

use std::sync::LazyLock;

use wmall_proto::sizing::FileSystemId;

use crate::config::DiskConfig;

/// Returns the bytes of a file system that a disk without a limit leaves to other files: 2%, up to 16 GiB.
pub(crate) fn file_system_reserve(total_bytes: u64) -> u64 {
    (total_bytes / 50).min(16 << 30)
}

/// Returns an id that all data nodes on this machine, also in containers, compute for one file system.
pub(crate) fn file_system_id(device: u64) -> Option<FileSystemId> {
    static BOOT_ID: LazyLock<Option<Vec<u8>>> =
        LazyLock::new(|| std::fs::read("/proc/sys/kernel/random/boot_id").ok());

    let hash = blake3::hash(&[BOOT_ID.as_deref()?, &device.to_le_bytes()].concat());
    hash.as_bytes().first_chunk().copied()
}

/// A disk's configured limit, and the device id and size of its file system.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SizeInputs {
    pub(crate) max_bytes: u64,
    pub(crate) device: u64,
    pub(crate) file_system_bytes: u64,
}

/// Returns the size that each disk offers. Disks without a limit divide their file system equally, after
/// its reserve. Other files do not change a disk's size, and so move no data.
pub(crate) fn offered_sizes(disks: &[SizeInputs]) -> Vec<u64> {
    let size = |disk: &SizeInputs| {
        if disk.max_bytes != DiskConfig::WHOLE_FILE_SYSTEM {
            return disk.max_bytes;
        }

        let sharing = disks.iter().filter(|other| other.device == disk.device);
        let has_limit = |other: &&SizeInputs| other.max_bytes != DiskConfig::WHOLE_FILE_SYSTEM;
        let (limited, unlimited): (Vec<&SizeInputs>, Vec<&SizeInputs>) =
            sharing.partition(has_limit);
        let limits = limited
            .iter()
            .map(|other| other.max_bytes)
            .fold(0, u64::saturating_add);

        let all = disk.file_system_bytes - file_system_reserve(disk.file_system_bytes);
        let equal_share = all / (limited.len() + unlimited.len()) as u64;
        equal_share.max(all.saturating_sub(limits) / unlimited.len() as u64)
    };
    disks.iter().map(size).collect()
}

/// Measurement of the file system that holds a disk's directory. The default value stands in until the first
/// measurement completes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct FileSystemSample {
    /// Size of the disk's ballast file, in bytes.
    pub(crate) ballast_bytes: u64,
    /// Size of the file system, in bytes; `None` if unknown.
    pub(crate) total_bytes: Option<u64>,
    /// Device id and free bytes of the file system; `None` if unknown.
    pub(crate) file_system: Option<(u64, u64)>,
}

impl FileSystemSample {
    /// Combines this measurement with the disk's configured limit and the total size of its segments.
    pub(crate) fn capacity_inputs(self, max_bytes: u64, segment_bytes: u64) -> CapacityInputs {
        let has_bytes = segment_bytes.saturating_add(self.ballast_bytes);
        CapacityInputs {
            max_bytes,
            used_bytes: has_bytes,
            file_system: self.file_system,
        }
    }
}

/// One disk's inputs to the capacity calculation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CapacityInputs {
    /// Configured size limit, in bytes.
    pub(crate) max_bytes: u64,
    /// Bytes occupied by the disk's segments and ballast file.
    pub(crate) used_bytes: u64,
    /// Device id and free bytes of the file system; `None` if unknown.
    pub(crate) file_system: Option<(u64, u64)>,
}

/// Returns each disk's capacity in bytes: the space it occupies plus its share of the free space, up to
/// `max_bytes`.
///
/// Each file system keeps `kept` bytes free. Disks on the same file system share the rest equally, and a
/// share that one disk cannot use goes to the others.
pub(crate) fn compute_disk_capacities(disks: &[CapacityInputs], kept: u64) -> Vec<u64> {
    let mut capacities: Vec<u64> = disks.iter().map(|d| d.max_bytes).collect();
    let wants = |i: usize| disks[i].max_bytes.saturating_sub(disks[i].used_bytes);
    let mut order: Vec<usize> = (0..disks.len())
        .filter(|&i| disks[i].file_system.is_some())
        .collect();
    order.sort_by_key(|&i| (disks[i].file_system.map(|(device, _)| device), wants(i)));

    for file_system in order.chunk_by(|&a, &b| device_id(disks, a) == device_id(disks, b)) {
        let free = file_system
            .iter()
            .filter_map(|&i| disks[i].file_system)
            .map(|(_, free)| free)
            .min();
        let mut left = free.unwrap_or(0).saturating_sub(kept);

        // Start with the disk that needs least, so that the others can share what it leaves.
        for (n, &i) in file_system.iter().enumerate() {
            let share = wants(i).min(left / (file_system.len() - n) as u64);
            left -= share;
            capacities[i] = disks[i]
                .max_bytes
                .min(disks[i].used_bytes.saturating_add(share));
        }
    }

    capacities
}

fn device_id(disks: &[CapacityInputs], i: usize) -> Option<u64> {
    disks[i].file_system.map(|(device, _)| device)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disks_without_a_limit_divide_their_file_system() {
        let disk = |max_bytes, device| SizeInputs {
            max_bytes,
            device,
            file_system_bytes: 1000,
        };
        let whole = DiskConfig::WHOLE_FILE_SYSTEM;

        assert_eq!(offered_sizes(&[disk(whole, 1), disk(whole, 2)]), [980, 980]);
        assert_eq!(offered_sizes(&[disk(whole, 1), disk(whole, 1)]), [490, 490]);
        assert_eq!(offered_sizes(&[disk(whole, 1), disk(80, 1)]), [900, 80]);
        assert_eq!(offered_sizes(&[disk(whole, 1), disk(5000, 1)]), [490, 5000]);
    }

    fn disk_capacity_inputs(
        max_bytes: u64,
        has_bytes: u64,
        file_system: (u64, u64),
    ) -> CapacityInputs {
        CapacityInputs {
            max_bytes,
            used_bytes: has_bytes,
            file_system: Some(file_system),
        }
    }

    #[test]
    fn capacity_is_limited_by_free_space_and_max_bytes() {
        assert_eq!(
            compute_disk_capacities(&[disk_capacity_inputs(100, 20, (1, 500))], 10),
            [100]
        );
        assert_eq!(
            compute_disk_capacities(&[disk_capacity_inputs(100, 20, (1, 30))], 10),
            [40]
        );
        assert_eq!(
            compute_disk_capacities(&[disk_capacity_inputs(100, 20, (1, 5))], 10),
            [20],
            "what it has stays"
        );
        assert_eq!(
            compute_disk_capacities(&[disk_capacity_inputs(100, 120, (1, 5))], 10),
            [100]
        );
        assert_eq!(
            compute_disk_capacities(
                &[CapacityInputs {
                    file_system: None,
                    ..disk_capacity_inputs(100, 20, (1, 0))
                }],
                10
            ),
            [100]
        );
    }

    #[test]
    fn disks_on_one_file_system_share_free_space() {
        let three = [
            disk_capacity_inputs(1000, 0, (7, 100)),
            disk_capacity_inputs(10, 0, (7, 100)),
            disk_capacity_inputs(1000, 50, (7, 100)),
        ];
        assert_eq!(compute_disk_capacities(&three, 10), [40, 10, 90]);

        let mixed = [
            disk_capacity_inputs(1000, 0, (7, 100)),
            disk_capacity_inputs(1000, 0, (8, 50)),
            disk_capacity_inputs(1000, 0, (7, 100)),
        ];
        assert_eq!(compute_disk_capacities(&mixed, 0), [50, 50, 50]);
    }
}
