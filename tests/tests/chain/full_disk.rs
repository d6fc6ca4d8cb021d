//! Tests a validator on a real file system that fills up.

use std::io::Write;

use wmall_runtime::volume::free_bytes;
use wmall_tests::power::{LoopDisk, is_root};

use super::*;

/// Grows `filler` until at most `left` bytes are free on its file system.
fn fill_file_system(filler: &Path, left: u64) {
    let mut file = std::fs::File::options()
        .create(true)
        .append(true)
        .open(filler)
        .unwrap();
    while free_bytes(filler).unwrap() > left {
        file.write_all(&[7; 1 << 20]).unwrap();
    }
}

/// Runs a validator under load until it exits, because its next batch segment would use the space reserved
/// for votes.
fn run_validator_until_disk_full(cluster: &Cluster, config: &Path, filler: &Path) {
    fill_file_system(filler, 120 << 20);
    let mut victim = ExtraNode::run(config);
    let key = cluster.devnet_dir().join("accounts/operator.key");
    wait_for_all_validators(cluster, "it starts on that disk", is_active);

    for seed in 0.. {
        if victim.has_exited() {
            break;
        }
        assert!(seed < 20, "it runs on: {}", victim.log());
        let file = cluster.write("large", &wmall_tests::seeded_bytes(seed, 17 << 20));
        cluster.run(&[
            "chain",
            "ingest",
            "--key",
            &key.display().to_string(),
            &file,
        ]);
    }

    assert!(
        victim.wait_for_exit_code() == 1 && victim.log().contains("cannot write to the `b"),
        "{}",
        victim.log()
    );
    assert!(
        free_bytes(filler).unwrap() > 64 << 20,
        "the room for votes is taken"
    );
}

/// With a nearly full disk, a validator rejects its own users' transactions but keeps voting, so nobody else
/// is affected. With a full disk it exits, leaving the space reserved for votes intact.
#[test]
#[ignore = "test-all: needs root"]
fn validator_votes_until_its_disk_is_full() {
    if !is_root() {
        return;
    }

    let cluster = start_minimal_chain();
    let disk = LoopDisk::new(1000);
    let victim = VALIDATORS[3];
    let home = validator_dir(&cluster, victim);
    let data = disk.path().join("data");

    cluster.control_node("stop", victim, &[]);
    copy_dir(&home.join("data"), &data);
    let config = home.join("validator.toml");
    let text = std::fs::read_to_string(&config).unwrap();
    std::fs::write(&config, format!("data_dir = '{}'\n{text}", data.display())).unwrap();
    cluster.control_node("start", victim, &[]);
    wait_for_all_validators(&cluster, "it is back", is_active);

    // Leave enough space for the first batch and block segments, and for votes.
    let filler = disk.path().join("filler");
    fill_file_system(&filler, 320 << 20);

    let config = ClientConfig::load(Path::new(&cluster.config()))
        .unwrap()
        .chain
        .unwrap();
    let only = wmall_client::ChainConfig {
        validators: config.validators[3..].to_vec(),
        ..config
    };
    let client = ChainClient::new(&only, Duration::from_secs(2)).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let body = Record {
        topic: "full".into(),
        data: Vec::new(),
    }
    .body();
    let key = KeyFile::generate().unwrap();

    let refused = runtime
        .block_on(client.act(&key, body.clone()))
        .unwrap_err()
        .to_string();
    assert!(refused.contains("disk is nearly full"), "{refused}");

    // With another validator down, the chain continues only if this one votes.
    cluster.control_node("kill", VALIDATORS[0], &[]);
    let load = TransactionLoad::begin(&cluster, 2);
    let height = |validator: usize| {
        cluster.run_json_ignoring_exit_code(&["chain", "status"])["validators"][validator]["final_height"]
            .as_u64()
            .unwrap_or(0)
    };
    let before = height(3);
    wait_until("it goes on", WAIT_TIMEOUT, || height(3) > before + 20);
    cluster.control_node("start", VALIDATORS[0], &[]);
    let (_, acknowledged) = load.end();

    cluster.control_node("stop", victim, &[]);
    run_validator_until_disk_full(&cluster, &home.join("validator.toml"), &filler);

    std::fs::remove_file(filler).unwrap();
    cluster.control_node("start", victim, &[]);
    wait_for_all_validators(&cluster, "it is back with room", is_active);
    let patient = ChainClient::new(&only, WAIT_TIMEOUT).unwrap();
    assert_eq!(
        runtime
            .block_on(patient.act(&key, body))
            .unwrap()
            .receipt
            .code,
        0
    );

    assert_validators_have_same_blocks(&cluster, &acknowledged);
    cluster.control_node("stop", victim, &[]);
}
