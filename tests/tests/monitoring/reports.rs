//! Tests the operators' reports on real nodes: root causes of findings, the breakdown of used
//! space, usage history, and the accuracy of capacity plans.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use wmall_proto::{ChunkId, PgId};
use wmall_tests::reader::DashboardClient;
use wmall_tests::{Cluster, seeded_bytes, status, wait_until, wmall};

const WAIT_TIMEOUT: Duration = Duration::from_secs(90);

fn split_args(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

fn json_array_items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().unwrap().iter()
}

/// Starts a cluster with the bucket `hot` in the default pool and the bucket `coded` in the
/// erasure-coded pool `cold`.
fn cluster_with_buckets(options: &str) -> Cluster {
    let cluster = Cluster::up_with(&split_args(options));
    cluster.run(&split_args("pool create cold --scheme rs:2+1 --pgs 128"));
    cluster.run(&split_args("bucket create hot"));
    cluster.run(&split_args("bucket create coded --pool cold"));
    cluster
}

fn put_object(cluster: &Cluster, name: &str, content: &[u8]) {
    cluster.put(
        &cluster.write("input", content),
        &[name, "--chunk-size", "64K", "--ack", "all"],
    );
}

/// Runs a command with a user's configuration. Returns its JSON output, or `null` if there is none.
fn run_json_as_user(config: &str, line: &str) -> Value {
    let output = wmall(&[&["--config", config, "-o", "json"], &split_args(line)[..]].concat());
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

fn sign_in(config: &str) -> DashboardClient {
    DashboardClient::sign_in(run_json_as_user(config, "dashboard")[0].as_str().unwrap())
}

#[test]
fn dead_node_during_drain_has_one_cause_and_remedy() {
    let cluster = &cluster_with_buckets("--metadata 1 --data 4 --down-grace 4s");
    put_object(cluster, "hot/a", &seeded_bytes(1, 1 << 20));
    put_object(cluster, "coded/a", &seeded_bytes(1, 1 << 20));

    cluster.limit_concurrent_slot_moves("metadata-1", 1);
    cluster.wait_heartbeats(1);
    cluster.run(&split_args("node drain data-4 --yes"));
    cluster.control_node("kill", "data-1", &[]);

    cluster.wait_status("the drain stalls for lack of nodes", WAIT_TIMEOUT, |s| {
        json_array_items(&s["findings"]).any(|finding| finding["code"] == "TOO_FEW_NODES")
            && s["active_jobs"][0]["stalled"].is_string()
            && s["endangered"][0].is_object()
    });
    let shown = cluster.run_json(&["status"]);
    assert_eq!(shown["capacity"]["level"], "safe");
    assert!(
        shown["capacity"]["ratio_ppm"].as_u64() < Some(1000),
        "{shown}"
    );
    assert_eq!(shown["recovery"]["state"], "blocked");
    assert_eq!(
        Vec::from_iter(json_array_items(&shown["endangered"]).map(|one| &one["bucket"])),
        ["coded"]
    );
    assert!(cluster.run(&split_args("job ls")).contains("stalled: "));

    let findings = cluster.run_json_ignoring_exit_code(&["health"]);
    assert_eq!(
        [&findings[0]["code"], &findings[0]["subjects"][0]],
        ["NODES_DOWN", "data-1"]
    );
    assert!(
        json_array_items(&findings)
            .all(|one| one["severity"] == "warning" || one["cause"].is_string()),
        "{findings}"
    );
    let cause = r#"wmall_health_cause{cause="NODES_DOWN",code="TOO_FEW_NODES",severity="error"}"#;
    assert_eq!(cluster.metric("metadata-1", cause), 1);

    let remedy = findings[0]["remedies"][0]["command"].as_str().unwrap();
    let mut operator = sign_in(&cluster.config());
    operator.cookie += "; wmall_language=zh";
    let page = operator.page("/");
    assert!(
        [remedy, "数据节点无响应", ">coded<"]
            .iter()
            .all(|text| page.contains(text)),
        "{page}"
    );

    // Only operators see buckets.
    let viewer = cluster.create_user("viewer", "eve", &[]);
    assert!(!sign_in(&viewer).page("/").contains(">coded<"));
    assert_eq!(sign_in(&viewer).get("/plan?move=hot@cold").0, 403);
    for config in [viewer, cluster.create_user("client", "bob", &["hot:read"])] {
        assert_eq!(run_json_as_user(&config, "status")["endangered"], json!([]));
        assert_eq!(run_json_as_user(&config, "capacity")["buckets"], json!([]));
        assert_eq!(
            run_json_as_user(&config, "capacity plan --move hot@cold"),
            Value::Null
        );
    }

    cluster.run(&split_args(remedy)[1..]);
    cluster.run(&split_args("node set metadata-1 repair.slots_to_disk=64"));
    cluster.wait_status(
        "the remedy restores redundancy",
        WAIT_TIMEOUT,
        status::all_stable,
    );
}

#[test]
fn usage_is_exact_and_history_survives_failover() {
    let cluster = &cluster_with_buckets("--data 3");
    for member in ["metadata-1", "metadata-2", "metadata-3"] {
        cluster.reconfigure(member, |config| {
            config
                .extend(["usage_sample_every", "reach_every"].map(|key| (key.into(), "1s".into())));
        });
    }
    cluster.wait_status("traffic is measured", WAIT_TIMEOUT, |s| {
        s["activity"][1].is_object()
    });

    // Each file also has a manifest block of 64 bytes.
    let content = |size: usize| seeded_bytes(size as u64, size - 64);
    cluster.run(&split_args("bucket set hot --versioning"));
    for (name, size) in [
        ("hot/v", 1000),
        ("hot/v", 2000),
        ("coded/kept", 4000),
        ("coded/twin", 4000),
        ("coded/removed", 8000),
        ("coded/purged", 16_000),
    ] {
        put_object(cluster, name, &content(size));
    }
    for removal in [
        "rm coded/twin",
        "rm coded/removed",
        "rm coded/purged --purge",
    ] {
        cluster.run(&split_args(removal));
    }

    let expected = BTreeMap::from([
        ("live", 6000),
        ("redundancy", 6000),
        ("old_versions", 3000),
        ("removed", 12_000),
        ("awaiting_deletion", 24_000),
    ]);
    cluster.wait_json(
        &["capacity"],
        "every byte has its account",
        WAIT_TIMEOUT,
        |usage| {
            let accounts = json_array_items(&usage["accounts"]).map(|one| {
                (
                    one["kind"].as_str().unwrap(),
                    one["bytes"].as_i64().unwrap(),
                )
            });
            BTreeMap::from_iter(accounts.filter(|(_, bytes)| *bytes != 0)) == expected
        },
    );

    let due_ms = cluster.run_json(&split_args("ls coded/removed --removed"))[0]["due_ms"]
        .as_u64()
        .unwrap();
    assert_eq!(
        cluster.run_json(&["capacity"])["accounts"][3]["deleted_by_ms"],
        due_ms + 600_000
    );

    cluster.assert_content("hot/v", &content(2000));
    cluster.wait_status("reads and writes are charted", WAIT_TIMEOUT, |s| {
        ["read", "written", "added", "requests_per_second"]
            .iter()
            .all(|kind| json_array_items(&s["activity"]).any(|one| one[kind].as_f64() > Some(0.0)))
    });

    let history = || cluster.run_json(&split_args("capacity history"));
    wait_until("the bucket is recorded", WAIT_TIMEOUT, || {
        json_array_items(&history()).any(|one| one["buckets"]["hot"] == 3000 - 2 * 64)
    });

    let last = json_array_items(&history()).last().unwrap().clone();
    cluster.control_node("kill", &cluster.leader(), &[]);
    cluster.wait_json(
        &split_args("capacity history"),
        "the next leader continues it",
        WAIT_TIMEOUT,
        |all| {
            json_array_items(all)
                .skip_while(|one| **one != last)
                .count()
                > 3
        },
    );
}

#[track_caller]
fn assert_close(what: &str, predicted: f64, actual: f64) {
    eprintln!("{what}: predicted {predicted}, and found {actual}");
    assert!(
        actual > 0.0 && (predicted / actual - 1.0).abs() <= 0.05,
        "{what}"
    );
}

/// Returns the fraction of the total capacity that would be needed once compaction has reclaimed
/// the space of deleted data.
fn usage_ratio_after_compaction(report: &Value) -> f64 {
    let [needed, dead, total] =
        ["needed_bytes", "dead_bytes", "total_bytes"].map(|key| report[key].as_f64().unwrap());
    (needed - dead) / total
}

fn wait_until_no_data_moves(cluster: &Cluster) {
    // The status alone is not enough, because the planner can be idle for one round after repairs
    // end and before rebalancing starts. Check the layout too.
    wait_until("nothing moves any more", WAIT_TIMEOUT, || {
        let layout = cluster.run_json(&split_args("layout show"));
        let shown = cluster.run_json(&["status"]);
        layout["slots"] == 0
            && status::is_redundant_and_idle(&shown)
            && status::all_stable(&shown)
            && shown["jobs"] == 0
            && shown["condemned_chunks"] == 0
    });
}

/// Returns one chunk for each of 128 placement groups, so that the groups are as even as in a large cluster.
fn one_chunk_per_placement_group(first_seed: u64) -> Vec<u8> {
    let mut by_group = BTreeMap::new();
    for chunk in (first_seed..).map(|seed| seeded_bytes(seed, 64 << 10)) {
        by_group.insert(PgId::of(&ChunkId(blake3::hash(&chunk).into()), 7), chunk);
        if by_group.len() == 128 {
            break;
        }
    }
    Vec::from_iter(by_group.into_values()).concat()
}

#[test]
fn capacity_plans_match_actual_results() {
    let cluster = &cluster_with_buckets(
        "--metadata 1 --data 6 --pgs 128 --disk-bytes 1G --down-grace 12s --condemned-grace 1s",
    );
    // A slow restart must not start repairs that no plan has predicted.
    cluster.reconfigure("metadata-1", |config| {
        drop(config.insert("suspect_after".into(), "11s".into()))
    });

    put_object(cluster, "hot/a", &one_chunk_per_placement_group(0));
    put_object(cluster, "coded/a", &one_chunk_per_placement_group(1 << 20));
    cluster.wait_heartbeats(1);

    let backfilled = |nodes: std::ops::Range<u32>| {
        nodes
            .map(|number| cluster.metric(&format!("data-{number}"), "wmall_backfilled_bytes_total"))
            .sum::<u64>()
    };
    let cold_bytes = || {
        cluster.run_json(&["capacity"])["pools"][1]["used_bytes"]
            .as_f64()
            .unwrap()
    };

    let check_plan = |options: &str, nodes: std::ops::Range<u32>, change: &dyn Fn()| {
        let plan = cluster.run_json(&split_args(&format!("capacity plan {options}")));
        let before = backfilled(nodes.clone()) as f64 + 1.5 * cold_bytes();
        change();
        wait_until_no_data_moves(cluster);

        let transfers = &plan["transfers"];
        let predicted = [
            &transfers["rebalanced_bytes"]["3x"],
            &transfers["rebalanced_bytes"]["cold"],
            &transfers["reencoded_bytes"],
        ];
        let moved = backfilled(nodes) as f64 + 1.5 * cold_bytes() - before;
        assert_close(
            options,
            predicted.into_iter().filter_map(Value::as_f64).sum(),
            moved,
        );
        assert_close(
            options,
            usage_ratio_after_compaction(&plan["capacity"]),
            usage_ratio_after_compaction(&cluster.run_json(&["capacity"])),
        );
    };

    // None of the changes below moves a slot back to a disk that still has the slot's pieces,
    // because such a move would copy nothing. The range passed to `check_plan` gives the numbers of
    // the data nodes that receive data.
    check_plan("--remove data-6", 1..6, &|| {
        drop(cluster.run(&split_args("node drain data-6 --yes")))
    });
    check_plan("--lose-zone zone-5", 1..5, &|| {
        cluster.control_node("kill", "data-5", &[]);
        cluster.wait_status("the node is down", WAIT_TIMEOUT, |s| {
            status::find_data_node(s, "data-5")["state"] == "down"
        });
    });

    // Adding a disk restarts the node, which resets its counter.
    cluster.reconfigure("data-1", |_| {});
    cluster.wait_heartbeats(1);
    check_plan("--add-disks 1x1G@data-1", 1..5, &|| {
        cluster.add_disk(
            "data-1",
            "disk-2",
            Path::new(&cluster.path("disk-2")),
            1 << 30,
        );
        cluster.wait_status("the disk gets slots", WAIT_TIMEOUT, |s| {
            status::find_data_node(s, "data-1")["disks"][1]["slots"].as_u64() > Some(0)
        });
    });
    check_plan("--move hot@cold", 1..5, &|| {
        drop(cluster.run(&split_args("bucket move hot --pool cold --wait")))
    });
}

#[test]
fn last_gateway_may_not_stop() {
    let cluster = Cluster::up_with(&split_args("--metadata 1 --data 1 --scheme 1x --gateway=2"));
    cluster.wait_json(
        &split_args("node ok-to-stop gateway-1"),
        "the other gateway reports",
        WAIT_TIMEOUT,
        |_| true,
    );
    cluster.assert_refused(
        &split_args("node ok-to-stop gateway-1 gateway-2"),
        5,
        "unsafe",
    );
}
