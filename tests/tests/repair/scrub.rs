//! Tests that readers and scrubs find corrupt pieces, and that those pieces are repaired.

use std::time::Duration;

use wmall_tests::status::all_stable;
use wmall_tests::{Cluster, StoredFiles, segments, wait_until};

use crate::objects::lifecycle::split_args;

const WAIT_TIMEOUT: Duration = Duration::from_secs(90);

/// Corrupts every hundredth piece on a stopped node's disk, starting with the first. Returns how many.
fn corrupt_pieces(cluster: &Cluster, node: &str) -> usize {
    let held = segments::read_live_pieces(&cluster.first_disk_dir(node));
    held.values()
        .step_by(100)
        .map(segments::Piece::corrupt)
        .count()
}

/// Waits until `verify --deep` finds every piece intact, and checks that the files read back.
fn wait_until_healed(cluster: &Cluster, files: &StoredFiles) {
    wait_until("all of it is healed", WAIT_TIMEOUT, || {
        files.iter().all(|(cid, _)| {
            let deep = cluster.run_json_ignoring_exit_code(&["verify", cid, "--deep"]);
            [
                "pieces_bad",
                "pieces_unasked",
                "pieces_absent",
                "unreadable",
            ]
            .iter()
            .all(|n| deep[n] == 0)
        })
    });
    for (cid, content) in files {
        cluster.assert_content(cid, content);
    }
}

#[test]
#[ignore = "test-all"]
fn read_bypasses_and_reports_corrupt_replicas_and_shards() {
    let cluster = Cluster::up_with(&split_args(
        "--metadata 1 --data 6 --scheme 3x --scheme rs:4+2",
    ));
    let rotten_nodes = ["data-2", "data-5"];
    let pieces_of = |node| segments::read_live_pieces(&cluster.first_disk_dir(node));
    let repaired = || -> u64 {
        let counts = rotten_nodes.map(|node| cluster.metric(node, "wmall_backfilled_pieces_total"));
        counts.iter().sum()
    };

    for (seed, scheme) in [(1, "3x"), (2, "rs:4+2")] {
        let earlier = rotten_nodes.map(pieces_of);
        let options = ["--chunk-size", "64K", "--scheme", scheme];
        let files = cluster.put_files(seed..seed + 1, 3 << 20, &options);
        cluster.wait_status("the file is stable", WAIT_TIMEOUT, all_stable);
        let repaired_before = repaired();

        // The nodes keep running, because a node checks the end of its journal when it starts.
        for (node, earlier) in rotten_nodes.into_iter().zip(earlier) {
            let mut pieces = pieces_of(node);
            pieces.retain(|key, _| !earlier.contains_key(key));
            pieces.values().for_each(segments::Piece::corrupt);
        }

        // `verify --deep` also reports corrupt pieces, so it runs only after the read's repairs have begun.
        let (cid, content) = &files[0];
        cluster.assert_content(cid, content);
        wait_until("the read causes repairs", WAIT_TIMEOUT, || {
            repaired() > repaired_before
        });

        wait_until_healed(&cluster, &files);
        cluster.wait_status("the file is stable again", WAIT_TIMEOUT, all_stable);
    }
}

#[test]
#[ignore = "test-all"]
fn scrub_repairs_corrupt_replicas_and_shards() {
    let cluster = Cluster::up_with(&split_args(
        "--metadata 1 --data 7 --scrub-pass 6s --pgs 64 --scheme 3x --scheme rs:4+2",
    ));
    // Each node gets over a hundred pieces of each pool, so both replicas and shards are corrupted.
    let put = |seeds, scheme| {
        cluster.put_files(seeds, 3 << 20, &["--chunk-size", "64K", "--scheme", scheme])
    };
    let files = [put(1..9, "3x"), put(9..17, "rs:4+2")].concat();

    let metric = |node: &str, name: &str| -> u64 { cluster.metric(node, name) };
    let nodes: Vec<String> = (1..=7).map(|i| format!("data-{i}")).collect();
    let passes = |least: u64| {
        nodes
            .iter()
            .all(|n| metric(n, "wmall_scrub_passes_total") >= least)
    };
    wait_until("everything has been scrubbed once", WAIT_TIMEOUT, || {
        passes(1)
    });
    assert!(
        nodes
            .iter()
            .all(|n| metric(n, "wmall_scrub_bad_pieces_total") == 0),
        "nothing is wrong yet"
    );

    // Corrupt pieces while the node is stopped. At startup it trusts its index and reads only the end of its
    // journal.
    let mut rotten = 0;
    for node in &nodes[..2] {
        cluster.control_node("stop", node, &[]);
        rotten += corrupt_pieces(&cluster, node);
        cluster.control_node("start", node, &[]);
    }
    assert!(rotten >= 4, "{rotten}");

    let log = |node| {
        std::fs::read_to_string(cluster.devnet_dir().join(format!("logs/{node}.log"))).unwrap()
    };
    let at_start: usize = nodes
        .iter()
        .map(|node| {
            log(node)
                .matches("found a damaged region in the disk's journal")
                .count()
        })
        .sum();
    assert!(
        at_start < rotten,
        "the starts have left nothing to the scrub"
    );

    // No client reads meanwhile. A peer's scrub of the stripe may find a corrupt shard before its own disk does.
    let total = |name: &str| nodes.iter().map(|n| metric(n, name)).sum::<u64>();
    wait_until("all of it is found and replaced", WAIT_TIMEOUT, || {
        total("wmall_replaced_corrupt_pieces_total") >= (rotten - at_start) as u64
    });
    let challenged = metric("metadata-1", "wmall_challenges_total{outcome=\"failed\"}");
    assert!(total("wmall_scrub_bad_pieces_total") + challenged > 0);

    wait_until_healed(&cluster, &files);
}

/// An interrupted scrub pass resumes where it stopped, without rereading the pieces from before the restart.
#[test]
#[ignore = "test-all"]
fn scrub_resumes_after_restart() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3", "--scrub-pass", "1h"]);
    cluster.put_files(1..5, 4 << 20, &["--chunk-size", "64K"]);
    let all = segments::read_live_pieces(&cluster.first_disk_dir("data-1")).len() as u64;
    assert!(all > 250, "{all}");

    // Fast enough to make progress, but slow enough to be observed halfway.
    cluster.reconfigure("data-1", |config| {
        config.insert("scrub_pass".into(), "20s".into());
    });
    let read = || cluster.metric("data-1", "wmall_scrubbed_pieces_total");
    wait_until("it is in the middle", WAIT_TIMEOUT, || read() > all / 4);
    let first = read();
    assert!(
        first < all * 3 / 4,
        "{first} of {all} were read before anybody looked"
    );

    cluster.control_node("stop", "data-1", &[]);
    cluster.control_node("start", "data-1", &[]);
    let passes = || cluster.metric("data-1", "wmall_scrub_passes_total");
    wait_until("the pass ends", WAIT_TIMEOUT, || passes() == 1);
    let second = read();
    // A few more pieces were read between sampling the metric and stopping the node.
    let both = first + second;
    assert!(
        both <= all + 1 && both >= all - all / 3,
        "{first} and {second} of {all}"
    );
}
