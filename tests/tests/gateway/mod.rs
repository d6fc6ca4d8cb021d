//! Tests the S3 and HTTP gateway: objects, multipart uploads, permissions and public buckets.

mod clients;
mod incidents;
mod limits;
mod sealed;
mod shards;
mod sharing;
mod slow_uploads;
mod versions;

use std::process::Command;
use std::time::Duration;

use wmall_tests::s3::{S3Client, gateway_env_vars};
use wmall_tests::{Cluster, seeded_bytes, wait_until, wmall_binary_path};

const MIB: usize = 1 << 20;
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts a cluster with two gateways and the bucket `blocks`. Also returns an S3 client for the
/// first gateway.
fn cluster_with_gateways(options: &[&str]) -> (Cluster, S3Client) {
    let cluster = Cluster::up_with(&[options, &["--gateway", "2"]].concat());
    let s3 = S3Client::with_devnet_key(&cluster, "gateway-1");
    s3.call("PUT /blocks").assert_status(200);
    (cluster, s3)
}

fn small_cluster() -> (Cluster, S3Client) {
    cluster_with_gateways(&["--metadata", "1", "--data", "3"])
}

/// Returns the number of chunk writes that the data nodes have served.
fn chunk_write_count(cluster: &Cluster) -> u64 {
    data_node_call_count(cluster, "put")
}

/// Returns the number of successful RPCs of one kind, summed over the first three data nodes.
fn data_node_call_count(cluster: &Cluster, kind: &str) -> u64 {
    let name = format!("wmall_calls_total{{call=\"{kind}\",outcome=\"ok\"}}");
    (1..=3)
        .map(|n| cluster.metric(&format!("data-{n}"), &name))
        .sum()
}

#[test]
fn objects_keep_their_bytes_headers_and_cid() {
    let (cluster, s3) = small_cluster();
    let stored = [
        ("content-type", "text/plain"),
        ("cache-control", "no-cache"),
        ("x-amz-meta-height", "7"),
    ];

    let put = s3
        .send(
            "PUT /blocks/a%20b",
            &[&stored[..], &[("x-amz-checksum-crc32", "NhCmhg==")]].concat(),
            b"hello",
        )
        .assert_status(200);
    let etag = "\"5d41402abc4b2a76b9719d911017c592\"";
    assert_eq!(put.header("etag"), etag);

    let got = s3
        .send(
            "GET /blocks/a%20b",
            &[
                ("x-amz-checksum-mode", "ENABLED"),
                ("x-amz-request-payer", "requester"),
            ],
            b"",
        )
        .assert_status(200);
    assert!(
        stored
            .iter()
            .all(|(name, value)| got.header(name) == *value)
    );
    assert_eq!(
        (got.text().as_str(), got.header("x-amz-checksum-crc32")),
        ("hello", "NhCmhg==")
    );

    let unchanged = s3.send(
        "GET /blocks/a%20b",
        &[("if-none-match", etag), ("x-amz-checksum-mode", "ENABLED")],
        b"",
    );
    assert_eq!(
        unchanged.assert_status(304).header("x-amz-checksum-crc32"),
        ""
    );
    s3.send(
        "GET /blocks/a%20b",
        &[("if-modified-since", got.header("last-modified"))],
        b"",
    )
    .assert_status(304);

    let clamped = s3
        .send("GET /blocks/a%20b", &[("range", "bytes=3-999")], b"")
        .assert_status(206);
    assert_eq!(
        (clamped.text().as_str(), clamped.header("content-range")),
        ("lo", "bytes 3-4/5")
    );
    s3.send("GET /blocks/a%20b", &[("range", "bytes=5-")], b"")
        .assert_error(416, "InvalidRange");

    s3.call("GET /blocks/missing")
        .assert_error(404, "NoSuchKey");
    s3.call("GET /missing/a").assert_error(404, "NoSuchBucket");

    // The same bytes get the same CID through the SDK and through S3, but an SDK upload's ETag is
    // not an MD5 hash.
    let content = seeded_bytes(1, 9 * MIB);
    let cid = cluster.put(
        &cluster.write("in", &content),
        &["blocks/sdk", "--ack", "all"],
    );
    assert!(s3.call("HEAD /blocks/sdk").header("etag").ends_with("-1\""));

    // A short range reads Merkle leaves instead of whole pieces, even across a chunk boundary.
    let first = 4 * MIB - 100;
    let last = 4 * MIB + 100;
    let whole_reads = data_node_call_count(&cluster, "read_piece");
    let range = s3
        .send(
            "GET /blocks/sdk",
            &[("range", &format!("bytes={first}-{last}"))],
            b"",
        )
        .assert_status(206);
    assert!(range.body == content[first..=last]);
    assert_eq!(
        (
            data_node_call_count(&cluster, "read_leaf"),
            data_node_call_count(&cluster, "read_piece")
        ),
        (2, whole_reads)
    );

    let before = chunk_write_count(&cluster);
    let copy = s3
        .send(
            "PUT /blocks/copy",
            &[("x-amz-copy-source", "/blocks/sdk")],
            b"",
        )
        .assert_status(200);
    assert!(
        chunk_write_count(&cluster) - before <= 3,
        "only the manifest is written"
    );
    assert_eq!(
        [
            copy.header("x-wmall-cid"),
            s3.put("/blocks/s3", &content).header("x-wmall-cid")
        ],
        [&cid; 2]
    );

    assert!(s3.call(&format!("GET /_cid/{cid}")).assert_status(200).body == content);
    let proof = cluster.write(
        "proof",
        &s3.call("GET /blocks/s3?proof=2").assert_status(200).body,
    );
    cluster.run(&["verify-proof", &proof, "--cid", &cid]);

    // A name resolves to its current object, although the old content is cached.
    S3Client::with_devnet_key(&cluster, "gateway-2").put("/blocks/s3", b"new");
    assert_eq!(s3.call("GET /blocks/s3").text(), "new");

    let empty = s3
        .send("PUT /blocks/d/1", &[("expect", "100-continue")], b"")
        .assert_status(200);
    assert_eq!(empty.header("connection"), "close");

    let page = s3
        .call("GET /blocks?list-type=2&delimiter=%2F&start-after=a%20b&max-keys=2")
        .assert_status(200);
    assert_eq!(
        (page.xml_values("Key"), page.xml_values("IsTruncated")),
        (vec!["copy".into()], vec!["true".into()])
    );
    assert!(page.xml_values("Prefix").contains(&"d/".into()));
    assert_eq!(
        s3.call("GET /blocks?encoding-type=url&prefix=a")
            .xml_values("Key"),
        ["a%20b"]
    );

    s3.call("DELETE /blocks")
        .assert_error(409, "BucketNotEmpty");
    for (request, header) in [
        ("PUT /blocks?website", ("a", "")),
        (
            "PUT /blocks/n?x-amz-server-side-encryption=AES256",
            ("a", ""),
        ),
        ("PUT /blocks/n", ("x-amz-storage-class", "GLACIER")),
        ("PUT /blocks/n", ("x-amz-server-side-encryption", "AES256")),
    ] {
        s3.send(request, &[header], b"x")
            .assert_error(501, "NotImplemented");
    }
}

#[test]
#[ignore = "test-all"]
fn exactly_one_conditional_writer_wins() {
    let (cluster, s3) = small_cluster();
    let gateways = [s3, S3Client::with_devnet_key(&cluster, "gateway-2")];
    let race = |condition: (&str, &str), round: usize| {
        let write = |n: usize| {
            gateways[n % 2]
                .send(
                    "PUT /blocks/lock",
                    &[condition],
                    format!("{round}/{n}").as_bytes(),
                )
                .status
        };
        let statuses: Vec<u16> = std::thread::scope(|scope| {
            let writers: Vec<_> = (0..100).map(|n| scope.spawn(move || write(n))).collect();
            writers
                .into_iter()
                .map(|writer| writer.join().unwrap())
                .collect()
        });

        assert_eq!(
            statuses.iter().filter(|status| **status == 412).count(),
            99,
            "{statuses:?}"
        );
        let winner = statuses.iter().position(|status| *status == 200).unwrap();
        let got = gateways[0].call("GET /blocks/lock");
        assert_eq!(got.text(), format!("{round}/{winner}"));
        got.header("etag").to_string()
    };

    let etag = race(("if-none-match", "*"), 1);
    race(("if-match", &etag), 2);
}

#[test]
#[ignore = "test-all"]
fn any_gateway_continues_a_multipart_upload() {
    let (cluster, first) = small_cluster();
    let second = S3Client::with_devnet_key(&cluster, "gateway-2");
    // Completing stores the manifest, and the last chunk of unaligned parts. A part's third replica may be late.
    for (seed, part_bytes, most_writes) in [(1, 8 * MIB, 6), (2, 5 * MIB, 11)] {
        let content = seeded_bytes(seed, 17 * MIB);
        let upload = first.begin_multipart("/blocks/large");
        let put = |(part, n): (&[u8], usize)| {
            [&first, &second][n % 2]
                .put(&format!("{upload}&partNumber={n}"), part)
                .header("etag")
                .into()
        };
        let etags: Vec<String> = content.chunks(part_bytes).zip(1..).map(put).collect();
        assert_eq!(
            second
                .call(&format!("GET {upload}"))
                .xml_values("PartNumber")
                .len(),
            etags.len()
        );

        second
            .complete_multipart(&upload, &etags[1..])
            .assert_error(400, "InvalidPart");

        let before = chunk_write_count(&cluster);
        let done = second
            .complete_multipart(&upload, &etags)
            .assert_status(200);
        assert!(
            chunk_write_count(&cluster) - before <= most_writes,
            "completing rewrites no part"
        );
        assert_eq!(
            first
                .complete_multipart(&upload, &etags)
                .assert_status(200)
                .xml_values("ETag"),
            done.xml_values("ETag"),
            "a retry"
        );

        let got = first.call("GET /blocks/large");
        assert!(
            got.body == content && got.header("etag").ends_with(&format!("-{}\"", etags.len()))
        );
        assert_eq!(
            got.header("x-wmall-cid"),
            cluster.put(&cluster.write("in", &content), &["--ack", "all"])
        );
    }

    // Uploaded parts count against the quota until the upload is aborted.
    cluster.run(&["bucket", "create", "quota", "--max-bytes", "1M"]);
    let upload = first.begin_multipart("/quota/x");
    let half = vec![1; 600_000];
    first.put(&format!("{upload}&partNumber=1"), &half);
    first
        .send("PUT /quota/y", &[], &half)
        .assert_error(403, "QuotaExceeded");
    assert_eq!(second.call("GET /quota?uploads").xml_values("Key"), ["x"]);

    second.call(&format!("DELETE {upload}")).assert_status(204);
    first
        .call(&format!("GET {upload}"))
        .assert_error(404, "NoSuchUpload");
    first.put("/quota/y", &half);
}

#[test]
#[ignore = "test-all"]
fn access_follows_key_rights_or_public_setting() {
    let (cluster, admin) = small_cluster();
    cluster.run(&["bucket", "create", "locked", "--retain", "1h"]);
    let cid = admin
        .put("/locked/secret", b"secret")
        .header("x-wmall-cid")
        .to_string();
    admin
        .call("DELETE /locked/secret")
        .assert_error(403, "AccessDenied");

    cluster.run(&["user", "set", "tool", "blocks:write"]);
    let writer = admin.with_new_key(&cluster, &["--user", "tool"]);
    let reader = admin.with_new_key(&cluster, &["--user", "tool", "--scope", "*:read"]);
    for name in ["b.era1", "a%22%3Cb%3E", "sub/c"] {
        writer
            .send(
                &format!("PUT /blocks/era/{name}"),
                &[("content-type", "text/html")],
                b"<script>",
            )
            .assert_status(200);
    }
    assert_eq!(reader.call("GET /").xml_values("Name"), ["blocks"]);

    let anonymous = admin.anonymous();
    let by_cid = format!("GET /_cid/{cid}");
    for (caller, request) in [
        (&reader, "PUT /blocks/x"),
        (&reader, "DELETE /blocks/era/b.era1"),
        (&reader, "GET /locked/secret"),
        (&writer, "PUT /other"),
        (&anonymous, "GET /blocks/era/b.era1"),
        (&anonymous, "GET /blocks/era/"),
        (&anonymous, &by_cid),
    ] {
        caller.call(request).assert_error(403, "AccessDenied");
    }
    writer
        .send(
            "PUT /blocks/x",
            &[("x-amz-copy-source", "locked/secret")],
            b"",
        )
        .assert_error(403, "AccessDenied");

    let forged = S3Client {
        key: Some((writer.key.clone().unwrap().0, "0".repeat(40))),
        ..writer.clone()
    };
    forged
        .call("GET /blocks/era/b.era1")
        .assert_error(403, "SignatureDoesNotMatch");
    S3Client {
        region: "eu-west-1",
        ..writer.clone()
    }
    .call("GET /blocks/x")
    .assert_error(400, "AuthorizationHeaderMalformed");

    let mut share = Command::new(wmall_binary_path());
    let url = share
        .args(["share", "locked/secret", "--ttl", "1h"])
        .envs(gateway_env_vars(&cluster))
        .output()
        .unwrap()
        .stdout;
    let shared = format!(
        "GET {}",
        String::from_utf8(url)
            .unwrap()
            .trim()
            .split_once(&admin.address)
            .unwrap()
            .1
    );

    assert_eq!(anonymous.call(&shared).text(), "secret");
    anonymous
        .call(&shared.replace("/secret?", "/other?"))
        .assert_error(403, "SignatureDoesNotMatch");
    anonymous
        .send(&shared, &[("x-amz-checksum-mode", "ENABLED")], b"")
        .assert_error(403, "AccessDenied");

    let public_read = [("x-amz-acl", "public-read")];
    writer
        .send("PUT /blocks/x", &public_read, b"")
        .assert_error(403, "AccessDenied");

    cluster.run(&["bucket", "set", "blocks", "--public"]);
    assert_eq!(
        cluster.run_json(&["bucket", "show", "blocks"])[0]["public"],
        true
    );
    writer
        .send("PUT /blocks/x", &public_read, b"")
        .assert_status(200);
    writer
        .send("PUT /blocks/x", &[("x-amz-acl", "private")], b"")
        .assert_error(403, "AccessDenied");

    let index = anonymous.call("GET /blocks/era/").assert_status(200).text();
    let links: Vec<&str> = index.lines().filter(|line| line.contains("<a ")).collect();
    assert_eq!(
        links,
        [
            r#"<a href="a%22%3Cb%3E">a&quot;&lt;b&gt;</a>"#,
            r#"<a href="b.era1">b.era1</a>"#,
            r#"<a href="sub/">sub/</a>"#
        ]
    );
    assert!(
        anonymous
            .call("GET /blocks/era/b.era1")
            .assert_status(200)
            .header("content-security-policy")
            .starts_with("sandbox")
    );

    assert!(
        anonymous
            .call("GET /blocks/era/b.era1?manifest")
            .assert_status(200)
            .text()
            .contains("\"chunks\"")
    );
    assert_eq!(
        anonymous
            .call("GET /blocks?list-type=2")
            .xml_values("Key")
            .len(),
        4
    );
    anonymous
        .call("GET /blocks/missing")
        .assert_error(404, "NoSuchKey");

    for request in [
        "DELETE /blocks/x",
        "GET /blocks?uploads",
        "GET /locked/secret",
        &by_cid,
    ] {
        anonymous.call(request).assert_error(403, "AccessDenied");
    }

    cluster.run(&["bucket", "set", "blocks", "--public=false"]);
    anonymous
        .call("GET /blocks/era/b.era1")
        .assert_error(403, "AccessDenied");

    // The metadata nodes check the key of every request, so a cached secret does not delay a removal.
    cluster.run(&["key", "rm", &writer.key.as_ref().unwrap().0]);
    writer.call("GET /blocks/x").assert_status(403);
    reader.call("GET /blocks/x").assert_status(200);

    cluster.run(&["node", "revoke", "tool"]);
    reader.call("GET /blocks/x").assert_status(403);
    assert_eq!(
        cluster.run_json(&["key", "ls"]).as_array().unwrap().len(),
        1
    );

    cluster.run(&["node", "revoke", "gateway-1"]);
    wait_until("a revoked gateway serves nothing", WAIT_TIMEOUT, || {
        [&admin, &anonymous]
            .iter()
            .all(|caller| caller.call("GET /blocks/x").status == 503)
    });
}

#[test]
#[ignore = "test-all"]
fn unsupported_request_changes_nothing() {
    let (cluster, s3) = small_cluster();
    let cid = s3
        .put("/blocks/kept", b"precious")
        .header("x-wmall-cid")
        .to_string();
    s3.call("PUT /empty").assert_status(200);

    for request in [
        "PUT /blocks/kept?new",
        "PUT /blocks/kept?uploadId=0",
        "DELETE /blocks/kept?new=1",
        "GET /blocks/kept?new",
        "DELETE /empty?new",
    ] {
        s3.call(request).assert_error(501, "NotImplemented");
    }

    for header in [("x-amz-new", "false"), ("content-range", "bytes 0-0/8")] {
        s3.send("PUT /blocks/kept", &[header], b"x")
            .assert_error(501, "NotImplemented");
    }

    s3.send("PUT /blocks/kept", &[("host", "empty.s3.test")], b"x")
        .assert_error(400, "InvalidRequest");
    for host in ["s3.test", "blocks.test"] {
        assert_eq!(
            s3.send("GET /blocks/kept?v=2", &[("host", host)], b"")
                .assert_status(200)
                .text(),
            "precious"
        );
    }

    cluster.run(&["bucket", "set", "blocks", "--public"]);
    let by_cid = format!("GET /_cid/{cid}");
    s3.call(&by_cid).assert_status(200);
    s3.call("DELETE /blocks/kept").assert_status(204);
    s3.call(&by_cid).assert_error(404, "NoSuchKey");
}
