//! Tests that files read back unchanged, through every user-facing command.

use std::path::Path;

use wmall_client::{Client, ClientConfig, Source};
use wmall_tests::{Cluster, seeded_bytes, wmall, wmall_fails};

#[path = "../../../client/examples/put_get.rs"]
#[allow(dead_code)] // The example's `main` is unused here.
mod put_get;

#[test]
fn files_of_all_sizes_round_trip_and_are_reported() {
    let cluster = Cluster::up();
    cluster.run(&["bucket", "create", "blocks"]);
    assert_eq!(cluster.run_json(&["ls"])[0]["name"], "blocks");
    let sizes = [
        0usize,
        1,
        65_535,
        65_536,
        65_537,
        4 << 20,
        (4 << 20) + 1,
        30_000_000,
    ];
    for (i, size) in sizes.into_iter().enumerate() {
        let content = seeded_bytes(i as u64, size);
        let file = cluster.write("in", &content);
        let name = format!("blocks/dir/{i}.blk");
        let cid = cluster.put(&file, &[&name, "--ack", "all"]);
        cluster.assert_content(&cid, &content);
        cluster.assert_content(&name, &content);
        cluster.run(&["verify", &cid, "--deep"]);

        let shown = cluster.run_json(&["file", "show", &cid]);
        assert_eq!(shown["size"], size);
        assert_eq!(
            shown["chunks"].as_array().unwrap().len(),
            size.div_ceil(4 << 20)
        );
    }

    let listing = cluster.run_json(&["ls", "blocks/dir/"]);
    assert_eq!(listing.as_array().unwrap().len(), sizes.len());
    assert_eq!(
        cluster
            .run_json(&["ls", "blocks", "--limit", "3"])
            .as_array()
            .unwrap()
            .len(),
        3
    );

    let bucket = &cluster.run_json(&["bucket", "show", "blocks"])[0];
    assert_eq!(bucket["objects"], sizes.len());
    assert_eq!(bucket["bytes"], sizes.iter().sum::<usize>());
    let status = cluster.run_json(&["status"]);
    assert_eq!(status["files"], sizes.len());
    assert_eq!(status["tickets"], 0);

    // These count chunks, not files: equal chunks are stored once, and the empty file has none. A manifest is
    // stored as an extra chunk, unless the file has exactly one chunk.
    let chunks = |size: usize| size.div_ceil(4 << 20);
    let manifest = |size: usize| {
        if chunks(size) == 1 {
            0
        } else {
            32 + 32 * chunks(size)
        }
    };
    let stored = |size: &usize| chunks(*size) + usize::from(chunks(*size) != 1);
    assert_eq!(
        status["chunks"]["stable"],
        sizes.iter().map(stored).sum::<usize>()
    );
    assert_eq!(
        status["chunk_bytes"],
        sizes.iter().map(|s| s + manifest(*s)).sum::<usize>()
    );

    for format in ["table", "yaml"] {
        assert!(
            cluster
                .run(&["-o", format, "node", "ls"])
                .contains("data-5")
        );
        assert!(cluster.run(&["-o", format, "pool", "ls"]).contains("3x"));
        assert!(
            cluster
                .run(&["-o", format, "status"])
                .contains("metadata-1")
        );
    }
    assert_eq!(cluster.run_json(&["node", "show", "data-1"])["state"], "up");

    cluster
        .run_expecting_failure(&["bucket", "rm", "blocks"])
        .expect(1, "not_empty");
    cluster.run(&["bucket", "create", "empty"]);
    cluster.run(&["bucket", "rm", "empty"]);
    cluster
        .run_expecting_failure(&["bucket", "show", "empty"])
        .expect(1, "not_found");

    // The SDK's example program works.
    let config = cluster.config();
    let file = cluster.write("in", &seeded_bytes(99, 300_000));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime
        .block_on(put_get::put_get(Path::new(&config), Path::new(&file)))
        .unwrap();
}

/// These scenarios share a cluster. The first scenario counts all stored bytes, so it needs an empty cluster.
#[test]
#[ignore = "test-all"]
fn cids_ranges_and_proofs_match_the_content() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);

    cids_are_stable_and_chunks_are_deduplicated(&cluster);
    ranges_are_inclusive_and_end_with_the_file(&cluster);
    download_reads_are_cancel_safe(&cluster);
    proofs_are_checked_offline(&cluster);
}

fn cids_are_stable_and_chunks_are_deduplicated(cluster: &Cluster) {
    let content = seeded_bytes(7, 300_000);
    let file = cluster.write("in", &content);

    // This CID was computed by an independent implementation of proto/FORMAT.md.
    let cid = cluster.put(&file, &["--chunk-size", "64K"]);
    assert_eq!(
        cid,
        "bagaybqabdyql6cw274ijorunqr7eos2f3tsojw6glfo54dmvwefifo64c3ftgwq"
    );

    assert_eq!(
        cluster.put(&file, &["--chunk-size", "64K", "--ack", "all"]),
        cid,
        "twice is once"
    );
    let manifest = 32 + 5 * 32;
    assert_eq!(
        cluster.run_json(&["status"])["chunk_bytes"],
        300_000 + manifest
    );
    assert_eq!(cluster.run_json(&["status"])["files"], 1);

    let other = cluster.put(&file, &["--chunk-size", "128K"]);
    assert_ne!(other, cid, "the chunk size is part of the name");

    let stdin = std::process::Command::new(wmall_tests::wmall_binary_path())
        .args([
            "--config",
            &cluster.config(),
            "-q",
            "put",
            "-",
            "--chunk-size",
            "64K",
        ])
        .stdin(std::fs::File::open(&file).unwrap())
        .output()
        .unwrap();
    assert_eq!(String::from_utf8(stdin.stdout).unwrap().trim(), cid);

    let chunk = cluster.run_json(&["file", "show", &cid])["chunks"][0]
        .as_str()
        .unwrap()
        .to_string();
    let view = &cluster.run_json(&["chunk", "show", &chunk])[0];
    assert_eq!(view["grade"], "stable");
    assert_eq!(view["pieces"].as_array().unwrap().len(), 3);
}

fn ranges_are_inclusive_and_end_with_the_file(cluster: &Cluster) {
    let content = seeded_bytes(9, 200_000);
    let file = cluster.write("in", &content);
    let cid = cluster.put(&file, &["--chunk-size", "64K"]);
    let get = |range: &str| {
        let out = cluster.path("range");
        cluster.run(&["get", &cid, "--range", range, "-O", &out]);
        std::fs::read(out).unwrap()
    };

    for (first, last) in [
        (0, 0),
        (0, 99),
        (65_530, 65_545),
        (131_072, 199_999),
        (0, 199_999),
    ] {
        assert_eq!(get(&format!("{first}-{last}")), content[first..=last]);
    }
    assert_eq!(get("199990-"), content[199_990..]);
    assert_eq!(get("199990-999999"), content[199_990..]);

    for range in ["200000-200000", "200000-"] {
        cluster
            .run_expecting_failure(&["get", &cid, "--range", range, "-O", "-"])
            .expect(1, "range_out_of_bounds");
    }
    assert_eq!(
        cluster
            .run_expecting_failure(&["get", &cid, "--range", "9-5", "-O", "-"])
            .exit,
        2
    );
}

fn download_reads_are_cancel_safe(cluster: &Cluster) {
    let content = seeded_bytes(10, 400_000);
    let id = cluster
        .put(&cluster.write("in", &content), &["--chunk-size", "64K"])
        .parse()
        .unwrap();
    let config = ClientConfig::load(Path::new(&cluster.config())).unwrap();

    // On one thread, no fetch can finish before the first poll.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let read = runtime.block_on(async {
        let client = Client::connect(&config).await.unwrap();
        let mut download = client.get(&Source::File(id), None).await.unwrap();
        let mut read = Vec::new();
        loop {
            tokio::select! {
                biased;
                part = download.next() => match part.unwrap() {
                    Some(part) => read.extend_from_slice(&part),
                    None => return read,
                },
                () = tokio::task::yield_now() => {}
            }
        }
    });

    assert!(read == content, "{} of {} bytes", read.len(), content.len());
}

fn proofs_are_checked_offline(cluster: &Cluster) {
    let content = seeded_bytes(3, 5 * 65_536 + 10);
    let file = cluster.write("in", &content);
    let cid = cluster.put(&file, &["--chunk-size", "64K"]);
    let other = cluster.put(&file, &["--chunk-size", "128K"]);
    let chunk = cluster.write("chunk", &content[4 * 65_536..5 * 65_536]);

    let proof = cluster.write(
        "p.json",
        cluster.run(&["proof", &cid, "--chunk", "4"]).as_bytes(),
    );
    cluster
        .run_expecting_failure(&["proof", &cid, "--chunk", "6"])
        .expect(1, "not_found");
    drop(cluster.run(&["status"]));

    // The remaining commands need neither a cluster nor a configuration.
    let ok = |args: &[&str]| assert!(wmall(args).status.success(), "{args:?}");
    ok(&["verify-proof", &proof, "--cid", &cid]);
    ok(&["verify-proof", &proof, "--cid", &cid, "--data", &chunk]);

    wmall_fails(&["verify-proof", &proof, "--cid", &other]).expect(1, "bad_proof");
    let wrong = cluster.write("wrong", &content[..65_536]);
    wmall_fails(&["verify-proof", &proof, "--cid", &cid, "--data", &wrong]).expect(1, "bad_proof");
    let broken = cluster.write("broken.json", b"{\"version\":1}");
    wmall_fails(&["verify-proof", &broken, "--cid", &cid]).expect(1, "bad_proof");
}
