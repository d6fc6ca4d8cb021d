//! Tests that weights follow the sizes of disks, unless somebody has set them.

use wmall_proto::sizing::{DEFAULT_WEIGHT, DiskSizing};

use super::*;
use crate::command::Operate;

fn registration_of_size(i: u8, gib: u64, weight: Option<u32>) -> Registration {
    let mut registration = registration(i, i);
    registration.disks[0].max_bytes = gib << 30;
    registration.disks[0].weight = weight.unwrap_or(DEFAULT_WEIGHT);
    registration
}

impl Machine {
    /// Creates a cluster whose disks of 1, 1, 1 and 4 GiB got the default weight from an earlier release.
    fn upgraded_with_unequal_disks() -> Self {
        let mut m = Self::at_newest_feature_level();
        for (i, gib) in [(1, 1), (2, 1), (3, 1), (4, 4)] {
            m.fit_weight(i.into(), DEFAULT_WEIGHT);
            m.register_as(registration_of_size(i, gib, None), &[])
                .unwrap();
        }
        m
    }

    /// Registers node `i`, and returns its disk's weight and whether a higher weight awaits approval.
    fn register_sized(&mut self, i: u8, gib: u64, weight: Option<u32>) -> (u32, bool) {
        let registration = registration_of_size(i, gib, weight);
        self.run(Command::RegisterSized {
            replaces: self.state.process_of(&registration.node),
            registration,
            older: Vec::new(),
            sizing: vec![DiskSizing {
                has_weight: weight.is_some(),
                file_system: Some([i / 2; 16]),
            }],
        })
        .unwrap();

        self.assert_same_after_reload();
        let disk = &self.state.topology().disks[&DiskId(i.into())];
        (disk.weight, disk.weight_waits)
    }

    fn fit_weight(&mut self, disk: u32, weight: u32) {
        let fit = Operate::FitWeights(vec![(DiskId(disk), weight)]);
        self.run(Command::Operate(fit)).unwrap();
    }
}

#[test]
fn upgrade_keeps_weights_until_they_are_fitted() {
    let mut m = Machine::upgraded_with_unequal_disks();
    assert_eq!(m.register_sized(4, 4, None).0, 100);

    m.fit_weight(4, 400);
    assert_eq!(m.register_sized(4, 4, None).0, 400);
    assert_eq!(m.register_sized(4, 6, None).0, 600);
}

#[test]
fn new_and_enlarged_disks_get_weights_by_size() {
    let mut m = Machine::upgraded_with_unequal_disks();

    assert_eq!(m.register_sized(5, 16, None), (1600, false));
    assert_eq!(m.register_sized(5, 8, None), (800, false));
    assert_eq!(m.register_sized(6, 1, None), (100, false));
    assert!(m.register_sized(7, 1000, None).1, "the size is implausible");
}

#[test]
fn configured_weight_does_not_follow_the_size() {
    let mut m = Machine::upgraded_with_unequal_disks();

    assert_eq!(m.register_sized(5, 4, Some(70)).0, 70);
    assert_eq!(m.register_sized(5, 8, Some(70)).0, 70);
    assert_eq!(m.register_sized(5, 8, None).0, 800);
}

#[test]
fn nodes_on_one_file_system_are_counted() {
    let mut m = Machine::upgraded_with_unequal_disks();
    for i in 1..=3 {
        m.register_sized(i, 1, None);
    }

    let counts = [1, 2, 3, 4].map(|disk| m.state.nodes_on_file_system_of(DiskId(disk)));
    assert_eq!(counts, [1, 2, 2, 1]);
}
