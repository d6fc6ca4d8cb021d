//! With all validators down, a wiped validator recovers from the store alone: across many epochs,
//! despite misnamed files, and with a crash at each step. Finally it recovers while its only peer
//! is a lying validator.

use super::*;

/// Number of epochs that the chain goes through. It exceeds the number of past validator sets that
/// consensus remembers.
const EPOCH_COUNT: u64 = 12;
/// The validator that is wiped and recovers alone.
const WIPED_VALIDATOR: &str = "validator-4";

/// Advances the chain through `EPOCH_COUNT` epochs by council decisions.
fn advance_through_epochs(cluster: &Cluster) {
    let council = cluster
        .devnet_dir()
        .join("accounts/operator.key")
        .display()
        .to_string();
    let users = ChainUsers::of(cluster);
    let file = cluster.path("decision");

    for epoch in 1..=EPOCH_COUNT {
        cluster.run(&["chain", "council", "seats", "--out", &file]);
        cluster.run(&["chain", "council", "sign", "--key", &council, &file]);
        std::thread::scope(|scope| {
            scope.spawn(|| cluster.run(&["--timeout", "120s", "chain", "submit", &file]));
            wait_until("all are in the next epoch", WAIT_TIMEOUT, || {
                // Submit transactions, because empty blocks are produced more slowly.
                (0..8).for_each(|_| users.submit());
                chain_status(cluster)["validators"]
                    .as_array()
                    .is_some_and(|all| all.iter().all(|v| v["epoch"] == epoch))
            });
        });
    }

    users.submit_and_await_finality();
}

/// Crashes the archive writer during an upload, then kills the metadata leader and a data node. Another
/// validator must finish the upload.
fn crash_writer_during_upload(cluster: &Cluster, tails: &str) {
    let users = ChainUsers::of(cluster);
    let writer = next_archive_writer(cluster);
    let leader = cluster.leader();
    cluster.control_node("stop", &writer, &[]);
    let mut crashing =
        ExtraNode::start_with_fault(&cluster.node_config(&writer), &["abort-at", "ChunkPut"]);
    wait_for_validator_status(cluster, &writer, |v| {
        v["state"] == "active" && v["connected"] == 4
    });

    let mut at = 0;
    wait_until("the writer has ended", WAIT_TIMEOUT, || {
        // If another validator archived the block first, submit more until it is the writer's turn again.
        if height_from_status(cluster, "persisted_height") >= at {
            at = users.submit_and_await_finality();
        }
        crashing.has_exited()
    });
    assert!(
        crashing.log().contains("aborted at ChunkPut"),
        "{}",
        crashing.log()
    );

    [&leader, "data-1"]
        .iter()
        .for_each(|node| cluster.control_node("kill", node, &[]));
    wait_until("another one has brought it in", WAIT_TIMEOUT, || {
        height_from_status(cluster, "persisted_height") >= at
    });
    assert!(
        list_archive_files(cluster, tails, Kind::Tail)
            .is_sorted_by(|one, next| one.last < next.last),
        "one object"
    );

    [&leader, "data-1", &writer]
        .iter()
        .for_each(|node| cluster.control_node("start", node, &[]));
}

fn wipe_and_reinit_validator(cluster: &Cluster) {
    let config = cluster.node_config(WIPED_VALIDATOR);
    std::fs::remove_dir_all(config.with_file_name("data")).unwrap();
    let made = wmall_tests::wmall(&[
        "validator",
        "init",
        "--config",
        &config.display().to_string(),
    ]);
    assert!(made.status.success(), "{made:?}");
}

/// Stores an archive file under a second name.
fn store_under_second_name(cluster: &Cluster, bucket: &str, name: ArchiveName) {
    let path = cluster.path("alias");
    cluster.run(&["get", &name.file.to_string(), "-O", &path]);
    let size = wmall_archive::CHUNK_SIZE.to_string();
    assert_eq!(
        cluster.put(&path, &[&format!("{bucket}/{name}"), "--chunk-size", &size]),
        name.file.to_string()
    );
}

#[test]
#[ignore = "test-all"]
fn validator_recovers_from_store_despite_crashes() {
    let cluster = start_archiving_cluster("1000", BLOCKS_BETWEEN_SNAPSHOTS);
    let id = GenesisFiles::new(&cluster.devnet_dir().join("genesis"))
        .load()
        .unwrap()
        .id();
    let [long, short] = [
        wmall_archive::long_bucket(&id),
        wmall_archive::short_bucket(&id),
    ]
    .map(|name| name.unwrap().to_string());

    crash_writer_during_upload(&cluster, &short);
    advance_through_epochs(&cluster);

    // Make the archive end with a snapshot, then a segment, then a tail segment.
    let base =
        (height_from_status(&cluster, "height") + 1).next_multiple_of(BLOCKS_BETWEEN_SNAPSHOTS);
    let (_, end) = grow_chain_to_height(&cluster, base + BLOCKS_PER_SEGMENT + 1);
    let newest = |bucket: &str, kind| list_archive_files(&cluster, bucket, kind).pop();
    wait_until("all is archived", WAIT_TIMEOUT, || {
        height_from_status(&cluster, "persisted_height") >= end
            && newest(&short, Kind::Snapshot).is_some_and(|name| name.last.0 >= base)
    });
    (1..=4).for_each(|n| cluster.control_node("kill", &format!("validator-{n}"), &[]));

    // Store valid archive files under false names, which the recovering validator tries first. For
    // example, a tail segment is named as a segment with a different range of blocks.
    let snapshot = newest(&short, Kind::Snapshot).unwrap();
    let segments = list_archive_files(&cluster, &long, Kind::Segment);
    let last = *segments.last().unwrap();
    let later = Sequence(base + BLOCKS_BETWEEN_SNAPSHOTS);
    store_under_second_name(
        &cluster,
        &short,
        ArchiveName {
            first: later,
            last: later,
            ..snapshot
        },
    );
    store_under_second_name(
        &cluster,
        &long,
        ArchiveName {
            last: Sequence(last.last.0 - 1),
            ..last
        },
    );
    store_under_second_name(
        &cluster,
        &long,
        ArchiveName {
            first: Sequence(1),
            last: Sequence(10),
            ..segments[1]
        },
    );
    store_under_second_name(
        &cluster,
        &long,
        ArchiveName {
            kind: Kind::Segment,
            ..newest(&short, Kind::Tail).unwrap()
        },
    );

    // Each case starts from a wiped directory. Once a snapshot is stored locally, a restart
    // finishes installing it, so the crash points after that need separate cases.
    let crash_cases: [(&[&str], u64); 4] = [
        (&["SnapshotFileKept", "SnapshotKept"], base),
        (&["StateBuilt"], base),
        (&["StateReplaced"], base),
        (&["LogBegun", "SegmentFetched", "BlockReplayed"], end),
    ];
    for (points, reached) in crash_cases {
        wipe_and_reinit_validator(&cluster);
        for point in points {
            let mut crashing = ExtraNode::start_with_fault(
                &cluster.node_config(WIPED_VALIDATOR),
                &["abort-at", point],
            );
            crashing.wait_for_exit_code();
            assert!(
                crashing.log().contains(&format!("aborted at {point}")),
                "{}",
                crashing.log()
            );
        }

        let seen = count_in_log(&cluster, WIPED_VALIDATOR, &last.to_string());
        cluster.control_node("start", WIPED_VALIDATOR, &[]);
        wait_for_validator_status(&cluster, WIPED_VALIDATOR, |v| {
            v["final_height"].as_u64() >= Some(reached) && v["epoch"] == EPOCH_COUNT
        });
        if reached == end {
            // The validator must derive the segment boundaries without help from a peer.
            wait_until("it derives the true segments", WAIT_TIMEOUT, || {
                count_in_log(&cluster, WIPED_VALIDATOR, &last.to_string()) > seen
            });
        }
        cluster.control_node("kill", WIPED_VALIDATOR, &[]);
    }
    assert_eq!(
        list_archive_files(&cluster, &long, Kind::Segment).len(),
        segments.len() + 3,
        "it has cut none elsewhere"
    );

    // The store has lost a file of the snapshot, and the only other validator forges it.
    cluster.run(&[
        "rm",
        "--purge",
        &format!("{short}/{}", newest(&short, Kind::History).unwrap()),
    ]);
    // Give both validators read-only access, or they would upload the snapshot again.
    for name in ["validator-1", WIPED_VALIDATOR] {
        cluster.run(&[
            "user",
            "set",
            name,
            &format!("{long}:read"),
            &format!("{short}:read"),
        ]);
    }

    let _liar = ExtraNode::start_with_fault(&cluster.node_config("validator-1"), &["lies"]);
    wait_for_validator_status(&cluster, "validator-1", |v| v["height"].is_u64());
    cluster.control_node("start", WIPED_VALIDATOR, &["--wipe"]);
    wait_until("the lie is reported", WAIT_TIMEOUT, || {
        count_in_log(
            &cluster,
            WIPED_VALIDATOR,
            "the snapshot's block history does not match the checkpoint",
        ) > 0
    });

    // The liar forges only its first response, so the second attempt succeeds.
    cluster.control_node("stop", WIPED_VALIDATOR, &[]);
    cluster.control_node("start", WIPED_VALIDATOR, &["--wipe"]);
    wait_for_validator_status(&cluster, WIPED_VALIDATOR, |v| {
        v["final_height"].as_u64() >= Some(end)
    });
    assert!(count_in_log(&cluster, WIPED_VALIDATOR, "fetched it from a peer") > 0);
}
