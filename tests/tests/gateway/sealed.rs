//! Tests sealed (encrypted) buckets through the CLI and a gateway.

use wmall_tests::canary::find_files_containing;
use wmall_tests::{wmall, wmall_fails};

use super::*;

/// Plaintext marker that the tests search for in the cluster's files.
const PLAINTEXT_CANARY: &str = "canary-in-a-sealed-bucket";

fn bytes_with_canary(seed: u64, length: usize) -> Vec<u8> {
    [
        PLAINTEXT_CANARY.as_bytes(),
        &seeded_bytes(seed, length),
        PLAINTEXT_CANARY.as_bytes(),
    ]
    .concat()
}

fn run_as(config: &str, command: &str) -> Vec<u8> {
    let output = wmall(&Vec::from_iter(
        ["--config", config].into_iter().chain(command.split(' ')),
    ));
    assert!(
        output.status.success(),
        "{command}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    output.stdout
}

fn fails_as(config: &str, command: &str) -> String {
    wmall_fails(&Vec::from_iter(
        ["--config", config].into_iter().chain(command.split(' ')),
    ))
    .stderr
}

#[test]
#[ignore = "test-all"]
fn only_readers_decrypt_but_repair_needs_no_key() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    let owner = cluster.config();
    let content = bytes_with_canary(1, 9 * MIB);
    let file = cluster.write("large", &content);
    let small = cluster.write("small", PLAINTEXT_CANARY.as_bytes());
    cluster.run(&["bucket", "create", "orders", "--sealed"]);

    let cid = cluster.put(&file, &["orders/large"]);
    let again = cluster.run_json(&["put", &file, "orders/again"]);
    assert_eq!(
        (again["id"].as_str(), again["known_chunks"].as_u64()),
        (Some(cid.as_str()), Some(3))
    );
    assert_eq!(
        cluster.run_json(&["ls", "orders"])[0]["size"],
        content.len()
    );

    assert!(
        run_as(&owner, "get orders/large -O - --range 4190000-4300000")
            == content[4_190_000..=4_300_000]
    );

    let bob = cluster.create_user("client", "bob", &["orders:admin"]);
    for command in [
        "get orders/large -O -",
        &format!("put {small} orders/small"),
    ] {
        assert!(fails_as(&bob, command).contains("not among its readers"));
    }
    run_as(&bob, "verify orders/large --deep");
    run_as(&bob, &format!("proof {cid} --chunk 1"));

    cluster.wipe_data_node("data-1");
    cluster.wait_json(
        &["bucket", "grades", "orders"],
        "the repair ends",
        WAIT_TIMEOUT,
        |grades| grades["stable"] == 2,
    );

    let reader = String::from_utf8(run_as(&bob, "seal key")).unwrap();
    cluster.run(&["seal", "add", "orders", reader.trim()]);
    assert!(run_as(&bob, "get orders/large -O -") == content);
    assert!(fails_as(&bob, "seal rotate orders").contains("only the owner"));

    let before = cluster.put(&small, &["orders/small"]);
    let copy = cluster.path("copy");
    cluster.run(&["seal", "rm", "orders", reader.trim()]);
    assert_ne!(
        cluster.put(&small, &["orders/small"]),
        before,
        "the key has changed"
    );
    assert!(fails_as(&bob, "get orders/small -O -").contains("not among its readers"));
    assert!(run_as(&owner, &format!("get {cid} --keys-of orders -O -")) == content);

    cluster.run(&["sync", "orders/", &copy]);
    assert!(std::fs::read(format!("{copy}/large")).unwrap() == content);
    let unchanged = [
        cluster.run_json(&["sync", "orders/", &copy]),
        cluster.run_json(&["sync", &copy, "orders/"]),
    ];
    assert!(
        unchanged.iter().all(|report| report["unchanged"] == 3),
        "files under both keys match: {unchanged:?}"
    );

    check_resumed_download_and_reencryption(&cluster, &copy);
    cluster.assert_content("orders/large", &content);

    assert_eq!(find_files_containing(&cluster, PLAINTEXT_CANARY), [""; 0]);
    cluster.run(&["bucket", "create", "plain"]);
    cluster.put(&small, &["plain/small"]);
    assert!(
        !find_files_containing(&cluster, PLAINTEXT_CANARY).is_empty(),
        "the search finds what is not sealed"
    );
    cluster
        .run_expecting_failure(&["seal", "init", "plain"])
        .expect(1, "not_empty");
}

#[test]
#[ignore = "test-all"]
fn reader_detects_and_restores_replaced_keyring() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    let other = cluster.create_user("admin", "other", &[]);
    let file = cluster.write("file", PLAINTEXT_CANARY.as_bytes());
    cluster.run(&["bucket", "create", "orders", "--sealed"]);
    let own = cluster.run(&["seal", "key"]);
    let cid = cluster.put(&file, &["orders/file"]);

    for command in ["rm orders/file", "bucket rm orders --purge"] {
        run_as(&other, command);
    }
    wait_until("the bucket is recreated", WAIT_TIMEOUT, || {
        wmall(&["--config", &other, "bucket", "create", "orders"])
            .status
            .success()
    });

    assert!(
        cluster
            .run_expecting_failure(&["put", &file, "orders/file"])
            .stderr
            .contains("no longer sealed")
    );

    for command in [
        "seal init orders",
        &format!("seal add orders {}", own.trim()),
    ] {
        run_as(&other, command);
    }
    assert!(
        cluster
            .run_expecting_failure(&["put", &file, "orders/file"])
            .stderr
            .contains("another owner")
    );

    cluster
        .run_expecting_failure(&["seal", "restore", "orders"])
        .expect(5, "unsafe");

    run_as(&other, "bucket rm orders");
    run_as(&other, "bucket create orders");
    cluster.run(&["seal", "restore", "orders"]);
    assert_eq!(cluster.put(&file, &["orders/file"]), cid);
}

#[test]
#[ignore = "test-all"]
fn gateway_serves_sealed_bucket_only_as_reader() {
    let (cluster, s3) = small_cluster();
    cluster.run(&["bucket", "create", "orders", "--sealed"]);
    s3.send("PUT /orders/early", &[], PLAINTEXT_CANARY.as_bytes())
        .assert_error(403, "AccessDenied");

    let identity = cluster.node_config("gateway-1").with_file_name("identity");
    cluster.run(&[
        "seal",
        "add",
        "orders",
        cluster
            .run(&["seal", "key", "--identity-dir", identity.to_str().unwrap()])
            .trim(),
    ]);

    let put = || {
        s3.send(
            "PUT /orders/small",
            &[("x-amz-meta-note", PLAINTEXT_CANARY)],
            PLAINTEXT_CANARY.as_bytes(),
        )
    };
    wait_until("the gateway has the key", WAIT_TIMEOUT, || {
        put().status == 200
    });
    let etag = put().header("etag").to_string();
    let read = s3.call("GET /orders/small").assert_status(200);
    assert_eq!(
        (
            read.text().as_str(),
            read.header("x-amz-meta-note"),
            read.header("etag")
        ),
        (PLAINTEXT_CANARY, PLAINTEXT_CANARY, etag.as_str())
    );

    let parts = [bytes_with_canary(1, 5 * MIB), bytes_with_canary(2, 70_000)];
    let upload = s3.begin_multipart("/orders/large");
    let send = |(part, number): (&Vec<u8>, u8)| {
        s3.put(&format!("{upload}&partNumber={number}"), part)
            .assert_status(200)
            .header("etag")
            .to_string()
    };
    s3.complete_multipart(&upload, &Vec::from_iter(parts.iter().zip(1..).map(send)))
        .assert_status(200);
    let whole = parts.concat();
    cluster.assert_content("orders/large", &whole);

    let range = s3
        .send(
            "GET /orders/large",
            &[("range", "bytes=4190000-4200000")],
            b"",
        )
        .assert_status(206);
    assert!(range.body == whole[4_190_000..=4_200_000]);

    let listed = s3.call("GET /orders?list-type=2").assert_status(200);
    assert_eq!(
        listed.xml_values("Size"),
        [whole.len(), PLAINTEXT_CANARY.len()].map(|size| size.to_string())
    );
    assert!(listed.xml_values("ETag")[1].contains(etag.trim_matches('"')));

    S3Client::with_devnet_key(&cluster, "gateway-2")
        .call("GET /orders/small")
        .assert_error(403, "AccessDenied");
    assert_eq!(
        find_files_containing(
            &cluster,
            &format!("{PLAINTEXT_CANARY}|{}", etag.trim_matches('"'))
        ),
        [""; 0]
    );

    for (from, to) in [
        ("/orders/large", "/blocks/copy"),
        ("/blocks/copy", "/orders/copy"),
    ] {
        s3.send(&format!("PUT {to}"), &[("x-amz-copy-source", from)], b"")
            .assert_status(200);
        assert!(s3.call(&format!("GET {to}")).assert_status(200).body == whole);
    }

    // The gateway has cached the keyring that this rotation replaces.
    cluster.run(&["seal", "rotate", "orders"]);
    let cid = cluster.put(&cluster.write("new", b"new"), &["orders/new"]);
    assert_eq!(s3.call("GET /orders/new").assert_status(200).text(), "new");

    cluster.run(&["seal", "reencrypt", "orders"]);
    let read = s3.call("GET /orders/small").assert_status(200);
    assert_eq!(
        [read.header("x-amz-meta-note"), read.header("etag")],
        [PLAINTEXT_CANARY, &etag]
    );

    // An import needs no key, so it can give existing content another name. Readers must detect the
    // swap.
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let config = wmall_client::ClientConfig::load(cluster.config().as_ref()).unwrap();
        let swapped = wmall_proto::rpc::Reference::Object {
            bucket: "orders".parse().unwrap(),
            name: "swapped".parse().unwrap(),
            modified_ms: 0,
        };
        wmall_client::Client::open(&config)
            .await
            .unwrap()
            .import(cid.parse().unwrap(), swapped)
            .await
            .unwrap();
    });

    assert!(
        cluster
            .run_expecting_failure(&["get", "orders/swapped", "-O", "-"])
            .stderr
            .contains("swapped or spliced")
    );
    s3.call("GET /orders/swapped").assert_status(500);
}

fn check_resumed_download_and_reencryption(cluster: &Cluster, copy: &str) {
    std::fs::rename(format!("{copy}/large"), format!("{copy}/.large.wmall-part")).unwrap();
    let reads = data_node_call_count(cluster, "read_piece");
    cluster.run(&["sync", "orders/", copy, "--include", "large"]);
    assert!(
        data_node_call_count(cluster, "read_piece") - reads < 3,
        "the three chunks were downloaded again"
    );

    // Runs `seal reencrypt`, and counts the objects and removed versions that still use an earlier
    // key.
    let counts = |options: &[&str]| {
        let report = cluster
            .run_json_ignoring_exit_code(&[&["seal", "reencrypt", "orders"], options].concat());
        let earlier = report["keys"]
            .as_object()
            .unwrap()
            .iter()
            .filter(|(id, _)| report["current_key"] != **id);
        ["objects", "removed_versions"].map(|count| {
            earlier
                .clone()
                .map(|(_, key)| key[count].as_u64().unwrap())
                .sum::<u64>()
        })
    };

    assert_eq!(counts(&["--dry-run"]), [2, 1]);
    assert_eq!(counts(&[]), [0, 3]);
    assert_eq!(counts(&["--purge-removed", "--strict"]), [0, 0]);
    assert_eq!(counts(&["--dry-run"]), [0, 0]);

    cluster.run(&["seal", "rotate", "orders"]);
    assert_eq!(
        cluster.run_json(&["put", "-r", copy, "orders/"])["copied"],
        3
    );
}

#[test]
#[ignore = "test-all"]
fn no_command_loses_the_keys_of_a_recreated_bucket() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    let bob = cluster.create_user("client", "bob", &["orders:admin"]);
    let reader = String::from_utf8(run_as(&bob, "seal key")).unwrap();
    let file = cluster.write("file", b"precious");
    let create = || {
        cluster.run(&["bucket", "create", "orders", "--sealed"]);
        cluster.run(&["seal", "add", "orders", reader.trim()]);
    };

    create();
    cluster.run(&["seal", "rotate", "orders"]);
    run_as(&bob, &format!("put {file} orders/old"));
    let cid = cluster.run_json(&["ls", "orders"])[0]["file"]
        .as_str()
        .unwrap()
        .to_string();
    cluster.put(
        &cluster.write("sealed", &run_as(&bob, &format!("get {cid} -O -"))),
        &[],
    );

    cluster.run(&["rm", "orders/old", "--purge"]);
    cluster.run(&["bucket", "rm", "orders"]);
    create();
    cluster.put(&file, &["orders/new"]);
    assert!(fails_as(&bob, "get orders/new -O -").contains("another lineage"));
    assert!(fails_as(&bob, "seal restore orders").contains("nothing was changed"));

    run_as(&bob, "seal accept orders");
    assert_eq!(run_as(&bob, "get orders/new -O -"), b"precious");

    let mut copies =
        std::fs::read_dir(cluster.devnet_dir().join("identities/admin/keyrings")).unwrap();
    let earlier = copies.find_map(|entry| {
        Some(entry.unwrap().path().display().to_string()).filter(|path| path.contains('~'))
    });
    cluster.run(&["seal", "restore", "orders", "--from", &earlier.unwrap()]);
    for source in ["orders/new", &format!("{cid} --keys-of orders")] {
        assert_eq!(
            run_as(&cluster.config(), &format!("get {source} -O -")),
            b"precious"
        );
    }
}
