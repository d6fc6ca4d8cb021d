//! Computes each disk's effective capacity from its configured limit and the free space of its file system.

/// Measurement of the file system that holds a disk's directory. The default value stands in until the first
/// measurement completes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct FileSystemSample {
    /// Size of the disk's ballast file, in bytes.
    pub(crate) ballast_bytes: u64,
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
