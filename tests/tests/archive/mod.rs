//! Tests a chain that archives its blocks and snapshots in its own cluster. Every block, including pruned
//! ones, can be found by name and verified offline, and the chain survives storage outages and node failures.

mod incidents;
mod losses;
mod recovery;

use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::Value;
use wmall_archive::{ArchiveName, FinalBlock, Kind, SegmentProof, SegmentReader, turn_delay_ms};
use wmall_chain_api::GenesisFiles;
use wmall_client::{Client, ClientConfig};
use wmall_ledger::{CertifiedCheckpoint, Genesis, LightClient, decode};
use wmall_proto::rpc::Ack;
use wmall_proto::{ErrorCode, Scheme};
use wmall_rbft::{Sequence, Zip215};
use wmall_rbft_sim::Rng;
use wmall_tests::beside::ExtraNode;
use wmall_tests::byzantine::ByzantineNode;
use wmall_tests::chain::ChainUsers;
use wmall_tests::{Cluster, wait_until};

const WAIT_TIMEOUT: Duration = Duration::from_secs(120);
/// Blocks per segment.
const BLOCKS_PER_SEGMENT: u64 = 30;
/// Blocks between state snapshots.
const BLOCKS_BETWEEN_SNAPSHOTS: u64 = 60;
/// Duration of the storage outage.
const STORE_OUTAGE_DURATION: Duration = Duration::from_secs(65);
/// Number of random transactions to verify offline.
const TRANSACTIONS_TO_VERIFY: usize = 100;

/// Starts a cluster with three replicas and three metadata nodes, so that any one node may fail.
fn start_archiving_cluster(bound: &str, snapshot: u64) -> Cluster {
    let segment = BLOCKS_PER_SEGMENT.to_string();
    let snapshot = snapshot.to_string();
    let chain = [
        "--validators",
        "4",
        "--segment-blocks",
        &segment,
        "--archive-bound",
        bound,
    ];
    let chain = [&chain[..], &["--snapshot-blocks", &snapshot]].concat();
    Cluster::up_with(&[&["--metadata", "3", "--data", "5"], &chain[..]].concat())
}

fn chain_status(cluster: &Cluster) -> Value {
    cluster.run_json_ignoring_exit_code(&["chain", "status"])
}

fn height_from_status(cluster: &Cluster, which: &str) -> u64 {
    chain_status(cluster)[which].as_u64().unwrap_or(0)
}

/// Submits records until the chain reaches height `blocks`. Returns the last transaction's ID and height.
fn grow_chain_to_height(cluster: &Cluster, blocks: u64) -> (String, u64) {
    let key = cluster
        .devnet_dir()
        .join("accounts/operator.key")
        .display()
        .to_string();
    let file = cluster.write("record", &[7; 1000]);

    loop {
        let sent = cluster.run_json(&["chain", "record", "--key", &key, "--topic", "t", &file]);
        let at = sent["height"].as_u64().unwrap();
        if at >= blocks {
            return (sent["id"].as_str().unwrap().into(), at);
        }
    }
}

/// Lists the archive files of one kind in a bucket.
fn list_archive_files(cluster: &Cluster, bucket: &str, kind: Kind) -> Vec<ArchiveName> {
    let listed = cluster.run_json(&["ls", &format!("{bucket}/{}", kind.prefix())]);
    let names = listed
        .as_array()
        .unwrap_or_else(|| panic!("{listed}"))
        .iter();
    names
        .map(|entry| entry["name"].as_str().unwrap().parse().unwrap())
        .collect()
}

/// Returns the validator whose turn it is to write the next archive file.
fn next_archive_writer(cluster: &Cluster) -> String {
    let now = chain_status(cluster);
    let interval = wmall_ledger::Parameters::default().checkpoint_interval;
    let first = Sequence(now["persisted_height"].as_u64().unwrap() + 1);
    let is_next =
        |v: &&Value| turn_delay_ms(first, v["seat"].as_u64().unwrap() as u16, 4, interval) == 0;
    now["validators"]
        .as_array()
        .unwrap()
        .iter()
        .find(is_next)
        .unwrap()["name"]
        .as_str()
        .unwrap()
        .into()
}

/// Returns the primary's name and the current view.
fn primary_and_view(cluster: &Cluster) -> (String, u64) {
    let now = chain_status(cluster);
    let view = now["view"].as_u64().unwrap();
    let is_primary = |v: &&Value| v["seat"].as_u64() == Some(view % 4);
    (
        now["validators"]
            .as_array()
            .unwrap()
            .iter()
            .find(is_primary)
            .unwrap()["name"]
            .as_str()
            .unwrap()
            .into(),
        view,
    )
}

/// Waits until a validator's status satisfies `holds`.
fn wait_for_validator_status(cluster: &Cluster, validator: &str, holds: impl Fn(&Value) -> bool) {
    wait_until(validator, WAIT_TIMEOUT, || {
        has_status(cluster, validator, &holds)
    });
}

fn has_status(cluster: &Cluster, validator: &str, holds: impl Fn(&Value) -> bool) -> bool {
    chain_status(cluster)["validators"]
        .as_array()
        .is_some_and(|all| all.iter().any(|v| v["name"] == validator && holds(v)))
}

/// Counts the occurrences of `what` in a validator's log.
fn count_in_log(cluster: &Cluster, validator: &str, what: &str) -> usize {
    let log = cluster.devnet_dir().join(format!("logs/{validator}.log"));
    std::fs::read_to_string(log).unwrap().matches(what).count()
}

#[test]
#[ignore = "test-all"]
fn every_block_is_archived_once_and_verifiable() {
    let cluster = start_archiving_cluster("1000", BLOCKS_BETWEEN_SNAPSHOTS);
    let genesis = GenesisFiles::new(&cluster.devnet_dir().join("genesis"))
        .load()
        .unwrap();
    let id = genesis.id();
    let [long, short] = [
        wmall_archive::long_bucket(&id),
        wmall_archive::short_bucket(&id),
    ]
    .map(Result::unwrap);

    // Archiving continues after killing the next segment's writer, a data node and the metadata leader.
    let (old, old_at) = grow_chain_to_height(&cluster, BLOCKS_PER_SEGMENT);
    let leader = cluster.leader();
    let writer = next_archive_writer(&cluster);
    for node in [&writer, "data-1", &leader] {
        cluster.control_node("kill", node, &[]);
    }
    let (_, at) = grow_chain_to_height(&cluster, 2 * BLOCKS_PER_SEGMENT + 15);
    wait_until("two segments are archived", WAIT_TIMEOUT, || {
        list_archive_files(&cluster, long.as_str(), Kind::Segment).len() >= 2
    });

    // Plant invalid files under valid names: one with a made-up range, and one that ends where the second
    // segment does.
    let junk = cluster.write("junk", &[9; 5000]);
    let junk_file = cluster.put(&junk, &[]).parse().unwrap();
    let forge = |bucket: &str, kind, first, last| {
        let name = ArchiveName {
            kind,
            last: Sequence(last),
            first: Sequence(first),
            file: junk_file,
        };
        cluster.run(&["put", &junk, &format!("{bucket}/{name}")]);
    };
    forge(
        long.as_str(),
        Kind::Segment,
        20,
        2 * BLOCKS_PER_SEGMENT - 10,
    );
    forge(long.as_str(), Kind::Segment, 20, 2 * BLOCKS_PER_SEGMENT);

    for node in [&writer, "data-1", &leader] {
        cluster.control_node("start", node, &[]);
    }
    // The writer is not far enough behind to need a snapshot. It fetches blocks from the archive
    // and skips the invalid files.
    wait_for_validator_status(&cluster, &writer, |v| v["height"].as_u64() >= Some(at));
    assert!(count_in_log(&cluster, &writer, "replayed blocks from the archive") > 0);
    assert_eq!(
        count_in_log(
            &cluster,
            &writer,
            "skipping an invalid segment in the archive"
        ),
        2,
        "each name once"
    );

    // The writer of a segment is killed while it cannot upload the file. Another validator takes over.
    let down = ["data-1", "data-2", "data-3", "data-4"];
    down.iter()
        .for_each(|node| cluster.control_node("kill", node, &[]));
    let full = height_from_status(&cluster, "height") + BLOCKS_PER_SEGMENT;
    grow_chain_to_height(&cluster, full);
    assert!(height_from_status(&cluster, "persisted_height") < full);

    let writer = next_archive_writer(&cluster);
    cluster.control_node("kill", &writer, &[]);
    down.iter()
        .for_each(|node| cluster.control_node("start", node, &[]));
    wait_until("another one has brought it in", WAIT_TIMEOUT, || {
        height_from_status(&cluster, "persisted_height") >= full
    });
    cluster.control_node("start", &writer, &[]);

    // Segments do not depend on which validator was the primary.
    let (primary, view) = primary_and_view(&cluster);
    cluster.control_node("kill", &primary, &[]);
    let (transaction, at) = grow_chain_to_height(&cluster, 4 * BLOCKS_PER_SEGMENT + 5);
    assert!(self::primary_and_view(&cluster).1 > view);
    cluster.control_node("start", &primary, &[]);
    wait_until("all is archived", WAIT_TIMEOUT, || {
        height_from_status(&cluster, "persisted_height") >= at
    });

    // A validator counts a file as archived only if it has produced the same bytes itself.
    for validator in 1..=4 {
        wait_for_validator_status(&cluster, &format!("validator-{validator}"), |v| {
            v["persisted_height"].as_u64() >= Some(at)
        });
    }

    let segments = list_archive_files(&cluster, long.as_str(), Kind::Segment);
    let segments: Vec<_> = segments
        .into_iter()
        .filter(|name| name.file != junk_file)
        .collect();
    assert!(segments.len() >= 4, "{segments:?}");

    let proofs = list_archive_files(&cluster, long.as_str(), Kind::Checkpoint);
    let mut next = Sequence(1);
    for name in &segments {
        assert_eq!(
            name.first, next,
            "each block is in one segment: {segments:?}"
        );
        next = name.last.next();

        let path = cluster.path("segment");
        cluster.run(&["get", &name.file.to_string(), "-O", &path]);
        let mut reader = SegmentReader::open(std::fs::File::open(&path).unwrap(), &id).unwrap();
        let mut last = None;
        while let Some(block) = reader.next_block().unwrap() {
            last = Some(block.header);
        }
        let last = last.unwrap();
        assert_eq!(last.sequence, name.last);

        // The segment's proof links its last block to a checkpoint signed by a quorum.
        let proof = proofs
            .iter()
            .find(|proof| proof.last == name.last)
            .expect("a proof of each segment");
        cluster.run(&["get", &proof.file.to_string(), "-O", &path]);
        let proof: SegmentProof = decode(&std::fs::read(&path).unwrap()).unwrap();
        let light = LightClient::new(&genesis).unwrap();
        light
            .check_block(
                (last.sequence, &last.hash()),
                &proof.path,
                &proof.checkpoint,
                &Zip215,
            )
            .unwrap();
    }

    wait_until("one tail is left", WAIT_TIMEOUT, || {
        list_archive_files(&cluster, short.as_str(), Kind::Tail).len() <= 1
    });

    // Ingesting a file twice stores its parts on the chain only once.
    let key = cluster
        .devnet_dir()
        .join("accounts/operator.key")
        .display()
        .to_string();
    let file = cluster.write("file", &wmall_tests::seeded_bytes(5, 300_000));
    let ingest = ["chain", "ingest", "--key", &key, "--check", &file];
    let sent = [cluster.run_json(&ingest), cluster.run_json(&ingest)]
        .map(|files| files[0]["sent"].clone());
    assert_eq!((sent[0].as_u64(), sent[1].as_u64()), (Some(5), Some(0)));

    let growth = cluster.run_json(&["capacity", "forecast"])["chain"].clone();
    assert!(
        growth["bytes_per_day"].as_u64() > Some(0)
            && growth["blocks"].as_u64() >= Some(BLOCKS_PER_SEGMENT),
        "{growth}"
    );

    // A wiped validator starts from the newest valid snapshot, even though a data node serves corrupt bytes.
    let newest = || list_archive_files(&cluster, short.as_str(), Kind::Snapshot).pop();
    wait_until("two snapshots are archived", WAIT_TIMEOUT, || {
        newest().is_some_and(|name| name.last >= Sequence(2 * BLOCKS_BETWEEN_SNAPSHOTS))
    });
    let newest_snapshot = newest().unwrap();
    let beyond = newest_snapshot.last.0 + BLOCKS_BETWEEN_SNAPSHOTS;
    forge(short.as_str(), Kind::Snapshot, beyond, beyond);

    // Purge one of the snapshot's files, so that it must come from another validator.
    let history = list_archive_files(&cluster, short.as_str(), Kind::History)
        .pop()
        .unwrap();
    assert_eq!(history.last, newest_snapshot.last);
    cluster.run(&["rm", "--purge", &format!("{short}/{history}")]);

    // Plant an invalid, oversized proof that sorts before the checkpoint's real proof.
    let proofs = list_archive_files(&cluster, long.as_str(), Kind::Checkpoint);
    let proof = proofs
        .iter()
        .find(|proof| proof.last == newest_snapshot.last)
        .unwrap();
    let path = cluster.write("no-proof", &wmall_tests::seeded_bytes(0, 2 << 20));
    let before = ArchiveName {
        first: Sequence(0),
        file: cluster.put(&path, &[]).parse().unwrap(),
        ..*proof
    };
    cluster.put(&path, &[&format!("{long}/{before}")]);

    cluster.control_node("kill", "validator-3", &[]);
    let liar_name = first_read_node(&cluster, &newest_snapshot.file.to_string());
    let liar = ByzantineNode::replace_node(&cluster, &liar_name, &["wrong-bytes"]);
    cluster.control_node("start", "validator-3", &["--wipe"]);
    wait_for_validator_status(&cluster, "validator-3", |v| {
        v["height"].as_u64() >= Some(at)
    });

    // A validator that had not yet seen the file in the store may have uploaded it again.
    let is_back = list_archive_files(&cluster, short.as_str(), Kind::History).contains(&history);
    // A validator that lagged takes its snapshot at a later checkpoint, and no peer has that one.
    let is_unique = !newest_snapshot
        .last
        .0
        .is_multiple_of(BLOCKS_BETWEEN_SNAPSHOTS);
    assert!(
        is_back || is_unique || count_in_log(&cluster, "validator-3", "fetched it from a peer") > 0
    );
    assert!(
        count_in_log(
            &cluster,
            "validator-3",
            "restored the state from a snapshot in the archive"
        ) > 0
    );
    assert!(
        count_in_log(
            &cluster,
            "validator-3",
            "fails its hash check; trying another node"
        ) > 0
    );

    drop(liar);
    cluster.control_node("start", &liar_name, &[]);
    assert!(
        count_in_log(
            &cluster,
            "validator-3",
            "skipping an unusable snapshot in the archive"
        ) > 0
    );

    // The rejoin starts a new epoch in the middle of a segment, which must still be identical on all
    // validators.
    wait_for_validator_status(&cluster, "validator-3", |v| {
        v["state"] == "active" && v["epoch"].as_u64() >= Some(1)
    });

    // A segment's name contains its hash, so equal names mean that all validators produced the same bytes.
    wait_until("all make the same segment again", WAIT_TIMEOUT, || {
        grow_chain_to_height(
            &cluster,
            height_from_status(&cluster, "height") + BLOCKS_PER_SEGMENT / 2,
        );
        let segments = list_archive_files(&cluster, long.as_str(), Kind::Segment);
        let newest = segments
            .iter()
            .rfind(|name| name.file != junk_file)
            .unwrap()
            .to_string();
        (1..=4).all(|n| count_in_log(&cluster, &format!("validator-{n}"), &newest) > 0)
    });

    // The other validators prune archived blocks, and every block stays readable with its proof.
    wait_for_validator_status(&cluster, "validator-1", |v| {
        v["first_block"].as_u64() > Some(old_at)
    });
    assert_eq!(
        cluster.run_json(&["chain", "audit", "--to", &at.to_string()])["blocks"],
        at
    );

    for (transaction, at) in [(&transaction, at), (&old, old_at)] {
        let dir = export_block_with_proof(&cluster, at);
        let height = at.to_string();
        let verify = [
            "chain",
            "verify",
            "--height",
            &height,
            "--from",
            &dir,
            "--tx",
            transaction,
        ];
        let trust = cluster.path("trust");
        cluster.run(&[&verify[..], &["--save", &trust]].concat());
        cluster.run(&[&verify[..], &["--trust", &trust]].concat());

        let file = Path::new(&dir).join(format!("block-{at}.bin"));
        let bytes = std::fs::read(&file).unwrap();
        std::fs::write(&file, [&bytes[..], &[0]].concat()).unwrap();
        cluster
            .run_expecting_failure(&verify)
            .expect(1, "bad_proof");

        let ends = std::fs::read(Path::new(&dir).join("epochs.bin")).unwrap();
        assert!(block_verifies(&genesis, &bytes, &ends));
        let flipped = |bytes: &[u8], at: usize| {
            let mut changed = bytes.to_vec();
            changed[at] ^= 1;
            changed
        };
        assert!((0..bytes.len()).all(|at| !block_verifies(&genesis, &flipped(&bytes, at), &ends)));

        // Only the final checkpoints of epochs before the block's own are verified; later ones are not
        // needed.
        let has_earlier_epochs = decode::<FinalBlock>(&bytes)
            .unwrap()
            .checkpoint
            .checkpoint
            .epoch
            .0
            > 0;
        assert!(
            !has_earlier_epochs
                || (0..ends.len()).all(|at| !block_verifies(&genesis, &bytes, &flipped(&ends, at)))
        );
    }

    // A trusted checkpoint that was saved much earlier is still part of the chain.
    let end = at.to_string();
    let trust = cluster.path("trust");
    assert_eq!(
        cluster.run_json(&["chain", "audit", "--to", &end, "--trust", &trust])["blocks"],
        at
    );

    let mut random = Rng::new(18);
    let mut proven = 0;
    while proven < TRANSACTIONS_TO_VERIFY {
        let at = 1 + random.random_below(at);
        let block = cluster.run_json(&["chain", "block", &at.to_string()]);
        // Blocks produced by the timer are empty.
        let Some(transaction) = block["transactions"][0].as_str() else {
            continue;
        };

        let height = at.to_string();
        let dir = export_block_with_proof(&cluster, at);
        let verify = [
            "chain",
            "verify",
            "--height",
            &height,
            "--from",
            &dir,
            "--tx",
            transaction,
        ];
        assert_eq!(cluster.run_json(&verify)["code"], 0);
        proven += 1;
    }
}

/// Returns the node that readers try first for the first chunk of a file.
fn first_read_node(cluster: &Cluster, file: &str) -> String {
    let chunk = cluster.run_json(&["file", "show", file])["chunks"][0]
        .as_str()
        .unwrap()
        .to_string();
    let slot = Scheme::Replicated { copies: 3 }.first_slot(&chunk.parse().unwrap());
    cluster.run_json(&["chunk", "show", &chunk])[0]["pieces"][slot]["node"]
        .as_str()
        .unwrap()
        .into()
}

/// Returns whether `block` verifies, given the final checkpoints of earlier epochs in `ends`.
fn block_verifies(genesis: &Genesis, block: &[u8], ends: &[u8]) -> bool {
    let mut light = LightClient::new(genesis).unwrap();
    let (Ok(found), Ok(ends)) = (
        decode::<FinalBlock>(block),
        decode::<Vec<CertifiedCheckpoint>>(ends),
    ) else {
        return false;
    };

    let epoch = found.checkpoint.checkpoint.epoch;
    let needed = ends.iter().filter(|end| end.checkpoint.epoch < epoch);
    let epochs_verify = needed
        .into_iter()
        .all(|end| light.follow(end, &Zip215).is_ok());
    epochs_verify && found.check(&light, &Zip215).is_ok()
}

/// Exports a block with its proof, and returns the directory.
fn export_block_with_proof(cluster: &Cluster, at: u64) -> String {
    let dir = cluster.path(&format!("export-{at}"));
    cluster.run(&["chain", "export", "--height", &at.to_string(), "-O", &dir]);
    dir
}

#[test]
#[ignore = "test-all"]
fn chain_stalls_on_archive_and_resumes() {
    const MAX_UNARCHIVED_BLOCKS: u64 = 40;
    let cluster = start_archiving_cluster(
        &MAX_UNARCHIVED_BLOCKS.to_string(),
        BLOCKS_BETWEEN_SNAPSHOTS / 3,
    );
    grow_chain_to_height(&cluster, 5);
    wait_until("something is archived", WAIT_TIMEOUT, || {
        height_from_status(&cluster, "persisted_height") > 0
    });

    let view = height_from_status(&cluster, "view");
    let since = Instant::now();
    for node in ["metadata-1", "metadata-2", "metadata-3"] {
        cluster.control_node("kill", node, &[]);
    }

    // After all validators restart during the storage outage, the chain continues up to the archive bound.
    let validators = ["validator-1", "validator-2", "validator-3", "validator-4"];
    validators
        .iter()
        .for_each(|v| cluster.control_node("kill", v, &[]));
    validators
        .iter()
        .for_each(|v| cluster.control_node("start", v, &[]));

    let users = ChainUsers::of(&cluster);
    users.submit_until_stalled();
    let stands_at = height_from_status(&cluster, "height");
    let persisted = height_from_status(&cluster, "persisted_height");
    assert!(
        persisted > 0 && stands_at == persisted + MAX_UNARCHIVED_BLOCKS,
        "{stands_at}, archived up to {persisted}"
    );

    // After a restart at the bound, the validators still know their height and persisted height.
    validators
        .iter()
        .for_each(|v| cluster.control_node("kill", v, &[]));
    validators
        .iter()
        .for_each(|v| cluster.control_node("start", v, &[]));
    wait_until("they are where they were", WAIT_TIMEOUT, || {
        height_from_status(&cluster, "persisted_height") == persisted
            && height_from_status(&cluster, "height") == stands_at
    });

    // A wiped validator starts from another validator's snapshot.
    let all = chain_status(&cluster)["validators"].clone();
    let wiped = all
        .as_array()
        .unwrap()
        .iter()
        .find(|v| v["seat"] == 3)
        .expect("no primary of the first views");
    let wiped = wiped["name"].as_str().unwrap();
    cluster.control_node("kill", wiped, &[]);
    cluster.control_node("start", wiped, &["--wipe"]);
    wait_for_validator_status(&cluster, wiped, |v| v["height"] == stands_at);
    assert_eq!(
        count_in_log(&cluster, wiped, "restored the state from a peer's snapshot"),
        1
    );

    // Outlast both the timeout of calls to the store and the backoff after a failure.
    wait_until("the store has been away for long", WAIT_TIMEOUT, || {
        since.elapsed() > STORE_OUTAGE_DURATION
    });
    for node in ["metadata-1", "metadata-2", "metadata-3"] {
        cluster.control_node("start", node, &[]);
    }
    assert!(
        users.submit_and_await_finality() > stands_at,
        "the chain goes on by itself"
    );
    assert_eq!(
        height_from_status(&cluster, "view"),
        view,
        "nobody was voted out for it"
    );

    wait_until("all is archived", WAIT_TIMEOUT, || {
        height_from_status(&cluster, "persisted_height") >= stands_at
    });
    assert_eq!(
        cluster.run_json(&["chain", "audit", "--to", &stands_at.to_string()])["blocks"],
        stands_at
    );

    assert_only_signed_copies_count(&cluster);
    assert_archive_bucket_needs_retention(&cluster);
}

/// Checks that a file counts as archived only while enough disks attest to it.
fn assert_only_signed_copies_count(cluster: &Cluster) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let config = ClientConfig::load(Path::new(&cluster.config())).unwrap();
    let store = runtime.block_on(Client::open(&config)).unwrap();

    let file = cluster.put(&cluster.write("signed-for", &[3; 5000]), &["--ack", "all"]);
    let check = || runtime.block_on(store.check(file.parse().unwrap(), Ack::Quorum, 1));
    check().unwrap();

    let chunk = cluster.run_json(&["file", "show", &file])["chunks"][0]
        .as_str()
        .unwrap()
        .to_string();
    let pieces = cluster.run_json(&["chunk", "show", &chunk])[0]["pieces"].clone();
    let two: Vec<&str> = (0..2)
        .map(|slot| pieces[slot]["node"].as_str().unwrap())
        .collect();
    two.iter()
        .for_each(|node| cluster.control_node("kill", node, &[]));
    assert_eq!(check().unwrap_err().code(), ErrorCode::TooFewReceipts);

    two.iter()
        .for_each(|node| cluster.control_node("start", node, &[]));
    wait_until("they sign again", WAIT_TIMEOUT, || check().is_ok());
    runtime.block_on(store.close());
}

/// Starts a validator of another chain, whose archive bucket has no retention period. The validator must
/// report this, and start archiving once an operator sets one.
fn assert_archive_bucket_needs_retention(cluster: &Cluster) {
    let home = cluster.devnet_dir().join("nodes/validator-1");
    let genesis = cluster.path("other-genesis");
    let new_key = |name: &str| {
        let key = cluster.path(name);
        (
            cluster.run_json(&["chain", "key", "new", &key])["key"]
                .as_str()
                .unwrap()
                .to_string(),
            key,
        )
    };

    let council = new_key("council.key").0;
    cluster.run(&[
        "chain",
        "genesis",
        "new",
        "--dir",
        &genesis,
        "--archive",
        "--council",
        &council,
    ]);
    let keys = ["a.key", "b.key", "c.key", "d.key"].map(|name| new_key(name).1);
    for (n, key) in keys.iter().enumerate() {
        let address = format!("127.0.0.1:{}", n + 1);
        cluster.run(&[
            "chain",
            "genesis",
            "add",
            "--dir",
            &genesis,
            "--key",
            key,
            "--address",
            &address,
        ]);
    }

    let id = GenesisFiles::new(Path::new(&genesis)).load().unwrap().id();
    let long = wmall_archive::long_bucket(&id).unwrap().to_string();
    cluster.run(&["bucket", "create", &long]);
    cluster.run(&[
        "bucket",
        "create",
        wmall_archive::short_bucket(&id).unwrap().as_str(),
    ]);

    let data = cluster.path("other-data");
    let store = cluster.config();
    let validator = ExtraNode::from_template(
        &home.join("validator.toml"),
        &home.join("other.toml"),
        |raw| {
            let changes = [
                ("genesis", &genesis),
                ("key", &keys[0]),
                ("data_dir", &data),
                ("archive", &store),
            ];
            changes
                .into_iter()
                .for_each(|(name, value)| drop(raw.insert(name.into(), value.as_str().into())));
        },
    );
    wait_until("it says what is wrong", WAIT_TIMEOUT, || {
        validator
            .log()
            .contains("has a retention period of less than one year")
    });

    cluster.run(&["bucket", "set", &long, "--retain", "10years"]);
    wait_until("it archives", WAIT_TIMEOUT, || {
        validator.log().contains("archiving has resumed")
    });
}
