//! Tests of plans and their notation.

use std::collections::BTreeMap;

use wmall_placement::{Candidate, DiskFact, DiskSpace, GroupFact, SlotFact, Snapshot};
use wmall_proto::chunk::PieceState;
use wmall_proto::{DiskId, ErrorCode, PgId, Pool, PoolId, RpcError};

use crate::inventory::{DAY_MS, Inventory, PoolFacts};
use crate::plan::{PlanOutcome, plan, validate_scenario};
use crate::scenario::Scenario;

const GIB: u64 = 1 << 30;

fn parse_scenario(options: &[(&str, &str)]) -> Result<Scenario, String> {
    let mut scenario = Scenario::default();
    options
        .iter()
        .try_for_each(|(option, text)| scenario.set(option, text))?;
    Ok(scenario)
}

/// Three zones of one node each. The nodes have 1000, 1000 and 2000 GiB, and each holds 512 GiB.
fn three_zone_cluster() -> (Inventory, Snapshot) {
    let pool = Pool {
        id: PoolId(1),
        name: "3x".parse().unwrap(),
        scheme: "3x".parse().unwrap(),
        pg_bits: 7,
    };
    let facts = PoolFacts {
        pool,
        bytes: 512 * GIB,
        growth_per_day: None,
        slots: BTreeMap::new(),
    };
    let mut inventory = Inventory {
        now_ms: DAY_MS,
        disks: BTreeMap::new(),
        pools: vec![facts],
        trend: None,
        level: wmall_proto::capacity::CapacityLevel::Safe,
    };
    let mut snapshot = Snapshot::default();

    for (number, weight) in (1..).zip([100, 100, 200]) {
        let candidate = Candidate {
            disk: DiskId(number),
            node: format!("data-{number}").parse().unwrap(),
            zone: format!("zone-{number}").parse().unwrap(),
            weight,
        };
        let space = DiskSpace {
            disk: "disk-1".into(),
            node: candidate.node.clone(),
            zone: candidate.zone.clone(),
            max_bytes: u64::from(weight) * 10 * GIB,
            reserved_bytes: 0,
            used_bytes: 512 * GIB,
            dead_bytes: 0,
            counts: true,
        };
        snapshot.disks.insert(
            DiskId(number),
            DiskFact::empty(candidate, space.max_bytes - space.used_bytes),
        );
        inventory.disks.insert(DiskId(number), space);
    }

    let slots = [1, 2, 3].map(|number| SlotFact {
        disk: DiskId(number),
        sources: Vec::new(),
        arriving: false,
        piece: PieceState::Live,
    });
    let group = |number| GroupFact {
        key: (PoolId(1), PgId(number)),
        row_version: 1,
        needed: 1,
        slot_bytes: 4 * GIB,
        slots: slots.to_vec(),
    };
    snapshot.groups = (0..128).map(group).collect();

    (inventory, snapshot)
}

fn plan_with_options(options: &[(&str, &str)]) -> Result<PlanOutcome, RpcError> {
    let (inventory, snapshot) = three_zone_cluster();
    let scenario = parse_scenario(options).unwrap();
    validate_scenario(&scenario)?;
    plan(inventory, snapshot, &scenario, &[], &|| true)
}

#[test]
fn each_part_has_its_own_alarm_date() {
    let parts = plan_with_options(&[("grow", "1G")]).unwrap().parts;
    let days = |alarm_ms: Option<u64>| (alarm_ms.unwrap() - DAY_MS / 2) / DAY_MS;

    assert_eq!(days(parts.pools[0].fill.alarm_ms), 700 - 512);
    assert_eq!(days(parts.disks[0].fill.alarm_ms), 700 - 512);
    assert_eq!(days(parts.zones[2].fill.alarm_ms), 1400 - 512);
    assert_eq!(parts.pools[0].fill.writable_bytes, (900 - 512) * GIB);
}

#[test]
fn recommended_nodes_are_enough_and_none_is_spare() {
    let growth = [("grow", "1G"), ("until", "400days")];
    let zones = plan_with_options(&growth)
        .unwrap()
        .parts
        .to_add
        .unwrap()
        .zones
        .unwrap();
    assert_eq!(zones, [("zone-1".into(), 1), ("zone-2".into(), 1)].into());

    for (nodes, lasts) in [
        ("1x1000G@zone-1, 1x1000G@zone-2", true),
        ("2x1000G@zone-1", false),
    ] {
        let forecast = plan_with_options(&[growth[0], ("add", nodes)])
            .unwrap()
            .whole
            .forecast
            .unwrap();
        assert_eq!(
            forecast.crossings[0].p50_ms > Some(401 * DAY_MS),
            lasts,
            "{nodes}"
        );
    }
}

#[test]
fn plan_reports_too_few_nodes_and_lost_data() {
    let one = plan_with_options(&[("lose-zone", "zone-1")]).unwrap();
    assert!(one.whole.capacity.ratio_ppm > 1_000_000);
    assert_eq!(
        one.parts.to_add.unwrap().zones,
        Some([("zone-1".into(), 1)].into())
    );
    assert_eq!(
        one.transfers.map(|all| [all.stuck_slots, all.lost_bytes]),
        Some([128, 0])
    );

    let all = plan_with_options(&[("lose", "data-1, data-2/disk-1, data-3")]).unwrap();
    assert_eq!(all.transfers.unwrap().lost_bytes, 512 * GIB);
}

#[test]
fn node_shortage_is_not_forecast_as_full() {
    let planned = plan_with_options(&[("lose", "data-1"), ("grow", "1G")]).unwrap();
    assert!(!planned.whole.forecast.unwrap().crossings[0].reached);
}

#[test]
fn invalid_plans_fail_and_extreme_plans_succeed() {
    for (option, expected) in [
        (("lose", "data-1/disk-9"), Some(ErrorCode::NotFound)),
        (("grow", "1G@cold"), Some(ErrorCode::NotFound)),
        (("add", "1001x1T@zone-1"), Some(ErrorCode::OutOfBounds)),
        (("until", "1970-01-01"), Some(ErrorCode::OutOfBounds)),
        (("add", "9x16000000T@zone-9, 1x0@zone-1"), None),
        (("grow", "16000000T"), None),
        (("node-size", "0"), None),
    ] {
        assert_eq!(
            plan_with_options(&[option]).err().map(|error| error.code),
            expected,
            "{option:?}"
        );
    }
}

#[test]
fn notation_variants_parse_alike() {
    let clean =
        parse_scenario(&[("add", "2x16T@a"), ("grow", "5G"), ("until", "2030-06-01")]).unwrap();
    assert_eq!(clean.add[0].bytes, 16 << 40);
    assert_eq!(
        parse_scenario(&[
            ("add", " 2 × 16 TiB @ a，"),
            ("grow", "5g/day"),
            ("until", "2030/6/1 ")
        ]),
        Ok(clean)
    );

    for bad in ["2x16T", "x16T@a", "2@a", "2x16Q@a", "2x1T@"] {
        assert!(parse_scenario(&[("add", bad)]).is_err(), "{bad}");
    }

    for ambiguous in [
        ("until", "01/06/30"),
        ("until", "2030"),
        ("until", "6m"),
        ("node-size", "1,5T"),
        ("grow", "1,5T@3x"),
    ] {
        assert!(parse_scenario(&[ambiguous]).is_err(), "{ambiguous:?}");
    }
}

#[test]
fn pieces_on_a_restarting_node_are_not_lost() {
    let (inventory, mut snapshot) = three_zone_cluster();
    snapshot.disks.get_mut(&DiskId(3)).unwrap().state = wmall_placement::DiskState::Suspect;
    snapshot
        .groups
        .iter_mut()
        .for_each(|group| group.slots[2].piece = PieceState::Suspect);

    let changes = parse_scenario(&[("lose", "data-1, data-2")]).unwrap();
    let outcome = plan(inventory, snapshot, &changes, &[], &|| true).unwrap();
    assert_eq!(outcome.transfers.unwrap().lost_bytes, 0);
}

#[test]
fn growth_override_keeps_other_pools_growing() {
    let (mut inventory, snapshot) = three_zone_cluster();
    inventory
        .trend
        .get_or_insert_default()
        .add_daily_growth(3000.0);
    let mut cold = inventory.pools[0].clone();
    cold.pool.name = "cold".parse().unwrap();
    cold.bytes = 0;
    inventory.pools.push(cold);

    let changes = parse_scenario(&[("grow", "10@cold")]).unwrap();
    let outcome = plan(inventory, snapshot, &changes, &[], &|| true).unwrap();
    assert_eq!(outcome.whole.forecast.unwrap().growth_per_day, 3030);
}
