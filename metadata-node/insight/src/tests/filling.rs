//! Fills generated clusters until they reject writes, and checks the capacity invariants of ARCHITECTURE.md.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use wmall_proto::capacity::CapacityLevel;

use super::simulated::SimulatedCluster;
use crate::inventory::DAY_MS;
use crate::space_checks::CoarsePool;
use crate::usage::Parts;

const TIB: u64 = 1 << 40;
/// The clients write what `capacity` first calls writable in this many days.
const DAYS_TO_FILL: u64 = 50;

#[derive(Debug, Clone)]
struct Hardware {
    scheme: &'static str,
    /// The sizes of the disks of each node in each zone.
    zones: Vec<Vec<Vec<u64>>>,
}

#[derive(Debug, Clone)]
enum Event {
    DiskIsEnlarged(prop::sample::Index),
    /// Another program takes this percentage of a disk's free space.
    OtherProgramWrites(prop::sample::Index, u64),
    /// The day's uploads are aborted, rejected by a quota, or deleted at once.
    UploadsAreWasted,
    GarbageIsCollected,
}

fn hardware(nodes_per_zone: std::ops::Range<usize>) -> impl Strategy<Value = Hardware> {
    let disk = prop::sample::select(vec![TIB, 2 * TIB, 4 * TIB, 10 * TIB, 16 * TIB]);
    let node = prop::collection::vec(disk, 1..4);
    let zones = prop::collection::vec(prop::collection::vec(node, nodes_per_zone), 3..5);
    let scheme = prop::sample::select(vec!["2x", "3x", "rs:4+2"]);
    (scheme, zones).prop_map(|(scheme, zones)| Hardware { scheme, zones })
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        any::<prop::sample::Index>().prop_map(Event::DiskIsEnlarged),
        (any::<prop::sample::Index>(), 5..90u64)
            .prop_map(|(disk, percent)| Event::OtherProgramWrites(disk, percent)),
        Just(Event::UploadsAreWasted),
        Just(Event::GarbageIsCollected),
    ]
}

fn install(hardware: &Hardware) -> SimulatedCluster {
    let mut cluster = SimulatedCluster::new(hardware.scheme);
    for (zone, nodes) in hardware.zones.iter().enumerate() {
        for sizes in nodes {
            cluster.add_node(&format!("zone-{zone}"), sizes);
        }
    }

    cluster.create_pool();
    cluster.settle();
    cluster
}

fn parts(cluster: &SimulatedCluster) -> Parts {
    Parts::of(&cluster.inventory(), None, None)
}

fn writable_bytes(cluster: &SimulatedCluster) -> u64 {
    parts(cluster).pools[0].fill.writable_bytes
}

/// Applies an event, and returns whether the day's uploads are committed.
fn apply(cluster: &mut SimulatedCluster, event: &Event) -> bool {
    match event {
        Event::DiskIsEnlarged(disk) => cluster.double_disk(disk.index(cluster.disks.len())),
        Event::OtherProgramWrites(disk, percent) => {
            let index = disk.index(cluster.disks.len());
            let used = cluster.used_bytes()[index];
            let disk = &mut cluster.disks[index];
            disk.foreign += (disk.size - disk.foreign - used) / 100 * percent;
        }
        Event::UploadsAreWasted => return false,
        Event::GarbageIsCollected => cluster.garbage_per_slot = 0,
    }
    true
}

/// Does once what `health` and `capacity` say, and returns whether they said anything.
fn follow_advice(cluster: &mut SimulatedCluster) -> bool {
    let advice = parts(cluster).to_add.unwrap();
    let zones = advice.zones.unwrap();
    let must_fit = advice.needs_rebalancing || cluster.has_uneven_weights();

    if must_fit {
        cluster.fit_weights();
    }
    for (zone, count) in &zones {
        for _ in 0..*count {
            cluster.add_node(zone, &[advice.node_bytes]);
        }
    }
    cluster.settle();
    must_fit || !zones.is_empty()
}

fn assert_advice_ends_alarm(mut cluster: SimulatedCluster) {
    let before = cluster.report();
    assert!(follow_advice(&mut cluster), "no advice for {before:#?}");

    let after = cluster.report();
    assert_eq!(after.level, CapacityLevel::Safe, "{before:#?} {after:#?}");
    assert!(!cluster.has_uneven_weights());
}

fn assert_within_factor_two(promised_ms: Option<u64>, from_day: u64, day: u64) {
    let promised = (promised_ms.unwrap() / DAY_MS - from_day) as f64;
    let actual = (day - from_day) as f64;
    assert!(
        (0.5..=2.0).contains(&((promised + 1.0) / (actual + 1.0))),
        "{promised} days were promised, and it took {actual}"
    );
}

/// The seed is fixed unless `PROPTEST_RNG_SEED` is set.
fn config(cases: u32) -> ProptestConfig {
    let mut config = ProptestConfig {
        max_shrink_iters: 50,
        failure_persistence: None,
        ..ProptestConfig::default()
    };
    if config.rng_seed == RngSeed::Random {
        config.rng_seed = RngSeed::Fixed(1);
        config.cases = cases;
    }
    config
}

proptest! {
    #![proptest_config(config(12))]

    #[test]
    fn alarm_precedes_rejection_and_advice_ends_it(
        hardware in hardware(2..6),
        events in prop::collection::vec(prop::option::weighted(0.2, event()), 40),
    ) {
        let mut cluster = install(&hardware);
        let daily = cluster.per_slot(writable_bytes(&cluster) / DAYS_TO_FILL);

        let mut events = events.iter();
        let mut was_raised = false;
        loop {
            let event = events.next().and_then(Option::as_ref);
            let is_committed = event.is_none_or(|event| apply(&mut cluster, event));
            cluster.end_day();

            let is_raised = cluster.level > CapacityLevel::Safe;
            if !cluster.write(daily, is_committed) {
                prop_assert!(is_raised, "{:#?}", cluster.report());
                break;
            }
            if is_raised && !was_raised {
                assert_advice_ends_alarm(cluster.clone());
            }
            was_raised = is_raised;
        }
        assert_advice_ends_alarm(cluster);
    }

    #[test]
    fn forecast_dates_come_true(hardware in hardware(2..6), is_upgraded: bool) {
        let mut cluster = install(&hardware);
        if is_upgraded {
            cluster.disks.iter_mut().for_each(|disk| disk.candidate.weight = 100);
            cluster.settle();
        }
        let daily = cluster.per_slot(writable_bytes(&cluster) / DAYS_TO_FILL) / 2;

        let mut forecast = None;
        let mut alarm_day = None;
        while cluster.write(daily, true) {
            cluster.end_day();
            if cluster.day() == 4 {
                forecast = Some(cluster.forecast());
            }
            if cluster.level > CapacityLevel::Safe {
                alarm_day.get_or_insert(cluster.day());
            }
        }

        let forecast = forecast.unwrap();
        if !forecast.crossings[0].reached {
            assert_within_factor_two(forecast.crossings[0].p50_ms, 4, alarm_day.unwrap());
        }
        assert_within_factor_two(forecast.writes_stop_ms(), 4, cluster.day());
    }
}

proptest! {
    #![proptest_config(config(3))]

    #[test]
    fn hundred_mixed_nodes_accept_the_writable_bytes(hardware in hardware(33..35)) {
        let mut cluster = install(&hardware);
        let writable = writable_bytes(&cluster);
        prop_assert_eq!(cluster.moved_slots, 0, "a new pool is balanced");

        while cluster.write(cluster.per_slot(writable / DAYS_TO_FILL), true) {
            cluster.end_day();
        }

        let inventory = cluster.inventory();
        let accepted = cluster.content_bytes() as f64 / writable as f64;
        let filled = cluster.report().combined_ppm();
        println!("{} disks accepted {accepted:.2}, and filled {filled} ppm", cluster.disks.len());
        prop_assert!(accepted >= 0.9 && filled >= 800_000, "{accepted} {filled}");
        prop_assert_eq!(CoarsePool::find(&inventory.pools, &inventory.disk_spaces()), []);
    }
}
