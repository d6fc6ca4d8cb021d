//! Tests that bad requests get typed responses, store nothing, and do not keep other callers out.

use std::io::Write;
use std::net::{Shutdown, TcpStream};

use wmall_tests::s3::{Reply, sha256};
use wmall_tests::{seeded_bytes, wait_until};

use super::{MIB, WAIT_TIMEOUT, small_cluster};

#[test]
#[ignore = "test-all"]
fn bad_upload_leaves_no_object() {
    let (cluster, s3) = small_cluster();
    let other_sha256 = sha256(b"other");
    for (header, code) in [
        (("content-md5", "AAAAAAAAAAAAAAAAAAAAAA=="), "BadDigest"),
        (("x-amz-checksum-crc32c", "AAAAAA=="), "BadDigest"),
        (
            ("x-amz-content-sha256", &other_sha256),
            "XAmzContentSHA256Mismatch",
        ),
    ] {
        s3.send("PUT /blocks/bad", &[header], b"hello")
            .assert_error(400, code);
        s3.put("/blocks/kept", b"");
        let xml = b"<Delete><Object><Key>kept</Key></Object></Delete>";
        s3.send("POST /blocks?delete", &[header], xml)
            .assert_error(400, code);
    }

    let chunked = |name: &str, length: &str, body: &[u8]| {
        let headers = [
            ("x-amz-content-sha256", "STREAMING-UNSIGNED-PAYLOAD-TRAILER"),
            ("content-encoding", "aws-chunked"),
            ("x-amz-trailer", "x-amz-checksum-crc32"),
            ("x-amz-decoded-content-length", length),
        ];
        s3.send(&format!("PUT /blocks/{name}"), &headers, body)
    };
    chunked(
        "good",
        "5",
        b"2\r\nhe\r\n3\r\nllo\r\n0\r\nx-amz-checksum-crc32:NhCmhg==\r\n\r\n",
    )
    .assert_status(200);
    chunked(
        "bad",
        "5",
        b"5\r\nhellO\r\n0\r\nx-amz-checksum-crc32:NhCmhg==\r\n\r\n",
    )
    .assert_error(400, "BadDigest");
    chunked("bad", "5", b"5\r\nhello\r\n0\r\n\r\n").assert_error(400, "InvalidRequest");
    chunked(
        "bad",
        "6",
        b"5\r\nhello\r\n0\r\nx-amz-checksum-crc32:NhCmhg==\r\n\r\n",
    )
    .assert_error(400, "IncompleteBody");
    chunked("bad", "5", b"7fffffff\r\nhello").assert_error(400, "IncompleteBody");

    // One unsigned chunk may hold the whole object. The trailer has the CRC32 of 17 MiB of zeros.
    let whole = [
        b"1100000\r\n",
        &vec![0; 17 * MIB][..],
        b"\r\n0\r\nx-amz-checksum-crc32:j3cJCw==\r\n\r\n",
    ]
    .concat();
    chunked("good", "17825792", &whole).assert_status(200);

    // An oversized signed chunk is rejected before its data arrives.
    let signed = [
        ("x-amz-content-sha256", "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"),
        ("x-amz-decoded-content-length", "1073741824"),
    ];
    let mut stream = s3.send_request_head("PUT /blocks/bad", &signed, 1 << 31);
    write!(stream, "40000000;chunk-signature={other_sha256}\r\n").unwrap();
    Reply::read(&stream).assert_error(400, "EntityTooLarge");
    Reply::read(&s3.send_request_head("PUT /blocks/bad", &[], 6 << 30))
        .assert_error(400, "EntityTooLarge");

    let mut truncated = s3.send_request_head("PUT /blocks/bad", &[], 9 << 20);
    truncated
        .write_all(&seeded_bytes(1, 8 * MIB))
        .and_then(|()| truncated.shutdown(Shutdown::Write))
        .unwrap();
    let _ = std::io::copy(&mut truncated, &mut std::io::sink());

    s3.send("PUT /blocks/bad", &[("x-pad", &"x".repeat(40_000))], b"")
        .assert_error(400, "RequestHeaderSectionTooLarge");
    s3.send(
        "PUT /blocks/bad",
        &[("x-amz-meta-pad", &"x".repeat(9000))],
        b"",
    )
    .assert_error(400, "MetadataTooLarge");

    let entities = br#"<!DOCTYPE d [<!ENTITY a "kept"><!ENTITY b "&a;&a;">]><Delete><Object><Key>&b;</Key></Object></Delete>"#;
    s3.send("POST /blocks?delete", &[], entities)
        .assert_error(400, "MalformedXML");
    s3.send(
        "POST /blocks?delete",
        &[],
        "<Delete>".repeat(100_000).as_bytes(),
    )
    .assert_error(400, "MalformedXML");
    Reply::read(&s3.send_request_head("POST /blocks?delete", &[], 1 << 30))
        .assert_error(400, "MaxMessageLengthExceeded");

    assert_eq!(s3.call("GET /blocks").xml_values("Key"), ["good", "kept"]);

    s3.call("GET /blocks/bad").assert_error(404, "NoSuchKey");
    let log = || std::fs::read_to_string(cluster.devnet_dir().join("logs/gateway-1.log")).unwrap();
    wait_until("the access log has both errors", WAIT_TIMEOUT, || {
        [
            r#""operation":"PutObject","status":400,"error":"BadDigest""#,
            r#""operation":"GetObject","status":404,"error":"NoSuchKey""#,
        ]
        .iter()
        .all(|fields| log().contains(fields))
    });
}

#[test]
#[ignore = "test-all"]
fn slow_clients_neither_block_others_nor_leak_memory() {
    const GATEWAY_MEMORY_BYTES: u64 = 128 << 20;
    let (cluster, s3) = small_cluster();
    cluster.reconfigure("gateway-1", |config| {
        drop(config.insert("memory".into(), "128MiB".into()))
    });
    let content = seeded_bytes(1, 40 * MIB);
    s3.put("/blocks/large", &content);

    // Copies that exceed the memory budget together are queued.
    let upload = s3.begin_multipart("/blocks/copy");
    let source = [
        ("x-amz-copy-source", "blocks/large"),
        ("x-amz-copy-source-range", "bytes=0-9"),
    ];
    let copies: Vec<_> = (1..=12)
        .map(|n| s3.send_request_head(&format!("PUT {upload}&partNumber={n}"), &source, 0))
        .collect();
    copies
        .iter()
        .for_each(|stream| drop(Reply::read(stream).assert_status(200)));

    let stalled_sender = s3.send_request_head("PUT /blocks/slow", &[], 1000);
    // Start downloads that are never read. If the gateway filled a whole read-ahead buffer for
    // each, seven of them would use up its memory budget.
    let stalled_readers: Vec<_> = (0..12)
        .map(|_| s3.send_request_head("GET /blocks/large", &[], 0))
        .collect();
    stalled_readers
        .iter()
        .for_each(|stream| assert_eq!(stream.peek(&mut [0]).unwrap(), 1));
    let count = (wmall_runtime::files::raise_limit() / 2).min(5000);
    let idle: Vec<_> = (0..count)
        .map(|_| TcpStream::connect(&s3.address).unwrap())
        .collect();

    assert!(s3.call("GET /blocks/large").assert_status(200).body == content);
    let free = || cluster.metric("gateway-1", "wmall_gateway_free_memory_bytes");
    assert!(
        free() < GATEWAY_MEMORY_BYTES - 12 * MIB as u64,
        "the stalled downloads are not counted"
    );

    drop((stalled_readers, idle));
    Reply::read(&stalled_sender).assert_error(400, "RequestTimeout");
    wait_until("all memory is returned", WAIT_TIMEOUT, || {
        free() == GATEWAY_MEMORY_BYTES
    });
}

#[test]
#[ignore = "test-all"]
fn stalled_uploads_use_little_memory_and_are_logged() {
    let (cluster, s3) = small_cluster();
    let settings =
        "memory = '128MiB'\ntrusted_proxies = ['127.0.0.1', '::1']\nlimits.anonymous.requests = 1";
    cluster.reconfigure("gateway-1", |config| {
        config.extend(settings.parse::<toml::Table>().unwrap())
    });

    let stalled = Vec::from_iter((0..100).map(|_| {
        s3.send_request_head(
            "PUT /blocks/slow",
            &[("x-forwarded-for", "192.0.2.7")],
            16 << 20,
        )
    }));
    stalled
        .iter()
        .for_each(|mut stream| stream.write_all(&[0; 1000]).unwrap());
    let used = || (128 << 20) - cluster.metric("gateway-1", "wmall_gateway_free_memory_bytes");
    wait_until("each upload holds a small buffer", WAIT_TIMEOUT, || {
        used() == 100 * (64 << 10)
    });
    s3.put("/blocks/fast", &seeded_bytes(1, 9 * MIB));

    drop(stalled);
    let log = || std::fs::read_to_string(cluster.devnet_dir().join("logs/gateway-1.log")).unwrap();
    wait_until("every upload is logged", WAIT_TIMEOUT, || {
        log().matches(r#""from":"192.0.2.7""#).count() == 100
    });

    // These uploads exceed the memory budget together, so they are queued.
    std::thread::scope(|scope| {
        (0..30).for_each(|_| drop(scope.spawn(|| s3.put("/blocks/many", &vec![1; 5 * MIB]))))
    });

    let status = |from| {
        s3.anonymous()
            .send("GET /blocks/fast", &[("x-forwarded-for", from)], b"")
            .status
    };
    wait_until("an address exceeds its rate", WAIT_TIMEOUT, || {
        std::thread::scope(|scope| {
            [(); 8]
                .map(|()| scope.spawn(|| status("192.0.2.1")))
                .map(|call| call.join().unwrap())
        })
        .contains(&503)
    });
    assert_eq!(
        ["192.0.2.2"; 4].map(status),
        [403; 4],
        "consecutive requests are only delayed"
    );

    wait_until("the status shows the traffic", WAIT_TIMEOUT, || {
        let traffic = &cluster.run_json(&["status"])["gateways"][0]["last_minute"];
        traffic["received_bytes"].as_u64() > Some(5 << 20) && traffic["throttled"] != 0
    });
    wait_until("all memory is returned", WAIT_TIMEOUT, || used() == 0);
}
