//! Tests of the completeness ratio against hand-computed values, and of how far one node's report can shift
//! it.

use super::*;
use proptest::prelude::*;

fn single_disk_nodes(spec: &[(u32, u64, u64)]) -> Vec<DiskSpace> {
    let disk = |(i, &(zone, max_bytes, used_bytes)): (usize, &(u32, u64, u64))| DiskSpace {
        disk: "disk-1".into(),
        node: NodeName::new(format!("data-{}", i + 1)).unwrap(),
        zone: ZoneName::new(format!("z{zone}")).unwrap(),
        max_bytes,
        reserved_bytes: 0,
        used_bytes,
        dead_bytes: 0,
        counts: true,
    };
    spec.iter().enumerate().map(disk).collect()
}

fn pool_with_bytes(scheme: &str, bytes: u64) -> PoolNeed {
    PoolNeed {
        scheme: scheme.parse().unwrap(),
        bytes,
    }
}

#[test]
fn equal_disks_reach_alarm_at_70_percent() {
    let five = single_disk_nodes(&[
        (1, 100, 0),
        (2, 100, 0),
        (3, 100, 0),
        (4, 100, 0),
        (5, 100, 0),
    ]);
    let at = |bytes| capacity(&five, &[pool_with_bytes("3x", bytes)]);

    let report = at(116);
    assert_eq!(
        (report.total_bytes, report.needed_bytes, report.level),
        (498, 348, CapacityLevel::Safe)
    );

    // The usable capacity is 498 bytes rather than 500, because all three slots must hold the same
    // number of bytes.
    assert_eq!(at(117).level, CapacityLevel::Warning);
    assert_eq!(at(142).level, CapacityLevel::Danger);
    assert!(at(166).ratio_ppm <= 1_000_000 && at(167).ratio_ppm > 1_000_000);
    assert_eq!(at(0).ratio_ppm, 0);
}

#[test]
fn zone_rule_limits_usable_capacity() {
    // With two copies in two zones, the large zone can hold no more than the small one.
    let uneven = single_disk_nodes(&[(1, 1000, 0), (1, 1000, 0), (2, 100, 0)]);
    assert_eq!(
        capacity(&uneven, &[pool_with_bytes("2x", 10)]).total_bytes,
        200
    );

    // Three copies on two nodes do not fit at all.
    let two = single_disk_nodes(&[(1, 1000, 0), (2, 1000, 0)]);
    let report = capacity(&two, &[pool_with_bytes("3x", 10)]);
    assert_eq!(
        (report.total_bytes, report.ratio_ppm),
        (0, CapacityReport::NO_ROOM_PPM)
    );
    assert_eq!(
        report.level,
        CapacityLevel::Danger,
        "no reason to stop writes"
    );

    // Erasure coding uses all the capacity of six nodes in three zones, with two shards per zone.
    let six = single_disk_nodes(&[
        (1, 60, 0),
        (1, 60, 0),
        (2, 60, 0),
        (2, 60, 0),
        (3, 60, 0),
        (3, 60, 0),
    ]);
    assert_eq!(
        capacity(&six, &[pool_with_bytes("rs:4+2", 100)]).total_bytes,
        360
    );
    assert_eq!(
        capacity(&six, &[pool_with_bytes("rs:4+2", 100)]).needed_bytes,
        150
    );
}

#[test]
fn report_counts_usage_dead_bytes_and_losses() {
    let mut four = single_disk_nodes(&[(1, 100, 90), (2, 100, 90), (3, 100, 90), (4, 200, 10)]);
    let report = capacity(&four, &[pool_with_bytes("2x", 60)]);
    // The metadata accounts for 120 bytes and the disks report 280, out of 500 usable.
    assert_eq!(
        (report.overall_ppm, report.held_ppm, report.ratio_ppm),
        (240_000, 560_000, 900_000)
    );
    assert_eq!(
        (report.fullest_ppm, report.fullest_disk),
        (900_000, Some("data-3/disk-1".into()))
    );

    let node = report.without_largest_node.unwrap();
    assert_eq!((node.name.as_str(), node.ratio_ppm), ("data-4", 400_000));

    four[1].dead_bytes = 30;
    assert_eq!(
        capacity(&four, &[pool_with_bytes("2x", 60)]).overall_ppm,
        300_000
    );

    four[3].counts = false;
    assert_eq!(
        capacity(&four, &[pool_with_bytes("2x", 60)]).total_bytes,
        300
    );
}

#[test]
fn one_full_disk_does_not_stop_writes() {
    let mut five = single_disk_nodes(&[
        (1, 100, 10),
        (2, 100, 10),
        (3, 100, 10),
        (4, 100, 10),
        (5, 1, 1),
    ]);
    five[4].dead_bytes = u64::MAX;
    let report = capacity(&five, &[pool_with_bytes("3x", 10)]);
    assert_eq!(
        (report.level, report.fullest_ppm),
        (CapacityLevel::Danger, 1_000_000)
    );
    assert_eq!(report.limiting_disk(), Some("data-5/disk-1"));
    assert!(report.combined_ppm() < 150_000, "{report:?}");

    // Three copies on three nodes need every node, so a full node is treated like a missing one.
    let mut three = single_disk_nodes(&[(1, 100, 50), (2, 100, 50), (3, 1, 1)]);
    for said in [1, 40, 100] {
        three[2].max_bytes = said;
        three[2].used_bytes = said;
        assert!(
            capacity(&three, &[pool_with_bytes("3x", 50)]).level < CapacityLevel::WritesStopped,
            "{said}"
        );
    }

    three[0].used_bytes = 92;
    three[1].used_bytes = 92;
    assert_eq!(
        capacity(&three, &[pool_with_bytes("3x", 92)]).level,
        CapacityLevel::WritesStopped,
        "all are full"
    );
}

#[test]
fn alarm_ends_only_clearly_below_its_threshold() {
    let level = |used, previous| {
        let disks = single_disk_nodes(&[(1, 1000, used), (2, 1000, 0)]);
        capacity(&disks, &[]).with_hysteresis(previous).level
    };

    assert_eq!(level(690, CapacityLevel::Safe), CapacityLevel::Safe);
    assert_eq!(level(690, CapacityLevel::Warning), CapacityLevel::Warning);
    assert_eq!(level(679, CapacityLevel::Warning), CapacityLevel::Safe);
    assert_eq!(level(840, CapacityLevel::Warning), CapacityLevel::Warning);
    assert_eq!(level(840, CapacityLevel::Danger), CapacityLevel::Danger);
    assert_eq!(
        level(890, CapacityLevel::WritesStopped),
        CapacityLevel::Danger
    );
}

proptest! {
    /// One node shifts the figure that stops writes by at most its share, whatever usage it reports.
    #[test]
    fn one_node_shifts_the_ratio_by_at_most_its_share(
        spec in proptest::collection::vec((0u32..3, 1u64..1000, 0u64..1000, 0u64..1000), 2..9),
        width in 1u8..4,
        stored in 0u64..300,
        said in (any::<u64>(), any::<u64>()),
    ) {
        let plain: Vec<(u32, u64, u64)> = spec.iter().map(|s| (s.0, s.1, s.2)).collect();
        let mut before = single_disk_nodes(&plain);
        before.iter_mut().zip(&spec).for_each(|(disk, s)| disk.dead_bytes = s.3);
        let need = [PoolNeed { scheme: Scheme::Replicated { copies: width }, bytes: stored }];
        let report = capacity(&before, &need);
        prop_assume!(report.total_bytes > 0);

        let counting: Vec<&DiskSpace> = before.iter().collect();
        let room = UsableSpace::of(&counting, &need);
        for liar in 0..before.len() {
            let share = to_ppm(room.sum_capped_per_node_and_zone(&counting[liar..=liar], |_| u64::MAX), report.total_bytes);
            let mut after = before.clone();
            (after[liar].used_bytes, after[liar].dead_bytes) = said;
            let moved = capacity(&after, &need);
            prop_assert!(moved.combined_ppm().abs_diff(report.combined_ppm()) <= share + 1, "{share}: {moved:?}");
        }
    }

    /// Whatever capacity a node reports, it cannot stop writes that would continue without it.
    #[test]
    fn misreported_capacity_is_no_worse_than_a_missing_node(
        nodes in 3usize..9,
        width in 1u8..4,
        fill in 0u64..80,
        claimed in any::<u64>(),
    ) {
        let spec: Vec<(u32, u64, u64)> = (0..nodes as u32).map(|zone| (zone, 1000, fill * 10)).collect();
        let before = single_disk_nodes(&spec);
        let bytes = fill * 10 * nodes as u64 / u64::from(width);
        let need = [PoolNeed { scheme: Scheme::Replicated { copies: width }, bytes }];

        let mut denies = before.clone();
        (denies[0].max_bytes, denies[0].used_bytes) = (claimed, 0);
        let mut gone = before.clone();
        gone[0].counts = false;

        let denied = capacity(&denies, &need);
        let gone = capacity(&gone, &need);
        prop_assert!(denied.level <= gone.level.max(CapacityLevel::Danger), "{denied:?} {gone:?}");
    }

    /// Compares with a greedy simulation that places one byte at a time, on the emptiest nodes or in the
    /// emptiest zones that the rule allows.
    #[test]
    fn usable_capacity_matches_greedy_placement(
        spec in proptest::collection::vec((0u32..3, 0u64..12), 1..7),
        width in 1u8..4,
    ) {
        let spec: Vec<(u32, u64, u64)> = spec.into_iter().map(|(zone, room)| (zone, room, 0)).collect();
        let all = single_disk_nodes(&spec);
        let zones: std::collections::BTreeSet<u32> = spec.iter().map(|s| s.0).collect();
        let per_zone = usize::from(width).div_ceil(zones.len());

        let place = |by_zone: bool| {
            let mut rooms: Vec<(u32, u64)> = spec.iter().map(|s| (s.0, s.1)).collect();
            let mut placed = 0;
            loop {
                let zone = |zone: u32| rooms.iter().filter(|r| r.0 == zone).map(|r| r.1).sum::<u64>();
                let mut order: Vec<usize> = (0..rooms.len()).filter(|&i| rooms[i].1 > 0).collect();
                order.sort_by_key(|&i| {
                    let first = if by_zone { zone(rooms[i].0) } else { 0 };
                    std::cmp::Reverse((first, rooms[i].1))
                });

                let mut taken: Vec<usize> = Vec::new();
                for i in order {
                    let in_zone = taken.iter().filter(|&&t| rooms[t].0 == rooms[i].0).count();
                    if taken.len() < usize::from(width) && in_zone < per_zone {
                        taken.push(i);
                    }
                }
                if taken.len() < usize::from(width) {
                    return placed;
                }

                taken.iter().for_each(|&i| rooms[i].1 -= 1);
                placed += u64::from(width);
            }
        };

        let placed = place(false).max(place(true));
        let total = capacity(&all, &[PoolNeed { scheme: Scheme::Replicated { copies: width }, bytes: 1 }]).total_bytes;
        prop_assert!(total >= placed, "{} placed where {} should fit", placed, total);
        // The greedy simulation may stop slightly early when zones are nearly full.
        prop_assert!(total - placed <= u64::from(width) * 3, "{} of {}", placed, total);
    }
}
