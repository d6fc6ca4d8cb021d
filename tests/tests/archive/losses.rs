//! Tests that validators heal a segment whose chunks have rotted on every disk.

use wmall_proto::ChunkId;
use wmall_tests::segments;

use super::*;

/// Corrupts every replica of an object's first chunk, and has the cluster grade it.
fn lose_first_chunk(cluster: &Cluster, object: &str) {
    wait_until("every replica is stored", WAIT_TIMEOUT, || {
        cluster.run_json_ignoring_exit_code(&["verify", object, "--deep"])["pieces_absent"] == 0
    });

    let shown = cluster.run_json(&["file", "show", object]);
    let chunk: ChunkId = shown["chunks"][0].as_str().unwrap().parse().unwrap();
    let nodes = ["data-1", "data-2", "data-3"];
    let pieces = nodes.map(|node| segments::read_live_pieces(&cluster.first_disk_dir(node)));
    for (_, piece) in pieces
        .iter()
        .flatten()
        .filter(|((_, id), _)| *id == chunk.0)
    {
        piece.corrupt();
    }

    let report = cluster.run_json_ignoring_exit_code(&["verify", object]);
    assert_eq!(report["unreadable"], 1, "{report}");
}

fn is_readable(cluster: &Cluster, object: &str) -> bool {
    cluster.run_json_ignoring_exit_code(&["verify", object])["unreadable"] == 0
}

#[test]
#[ignore = "test-all"]
fn validators_heal_a_lost_segment_before_they_prune_it() {
    let options = "--metadata 1 --data 3 --validators 4 --segment-blocks 10 --snapshot-blocks 10";
    let cluster = Cluster::up_with(&Vec::from_iter(options.split(' ')));
    let genesis = GenesisFiles::new(&cluster.devnet_dir().join("genesis"))
        .load()
        .unwrap();
    let bucket = wmall_archive::long_bucket(&genesis.id()).unwrap();
    let first_segment = || {
        list_archive_files(&cluster, bucket.as_str(), Kind::Segment)
            .first()
            .copied()
    };

    grow_chain_to_height(&cluster, 12);
    wait_until("a segment is archived", WAIT_TIMEOUT, || {
        first_segment().is_some()
    });
    let segment = first_segment().unwrap();
    let object = format!("{bucket}/{}", segment.object().unwrap());

    // A validator looks for losses when it starts, and then every ten minutes.
    lose_first_chunk(&cluster, &object);
    cluster.control_node("stop", "validator-1", &[]);
    cluster.control_node("start", "validator-1", &[]);
    wait_until("the segment is healed", WAIT_TIMEOUT, || {
        is_readable(&cluster, &object)
    });

    lose_first_chunk(&cluster, &object);
    grow_chain_to_height(&cluster, 60);
    wait_for_validator_status(&cluster, "validator-2", |status| {
        status["first_block"].as_u64() >= Some(segment.last.0)
    });
    assert!(is_readable(&cluster, &object));
}
