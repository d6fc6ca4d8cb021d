//! Tests what callers and `wmall health` see when data, the quorum or a gateway is lost, and when certificates change.

use std::io::Write;
use std::process::Command;

use rustix::process::Signal;
use wmall_tests::beside::ExtraNode;
use wmall_tests::s3::{Reply, S3Client};
use wmall_tests::{Cluster, http_get, seeded_bytes, wait_until, wmall, wmall_fails};

use super::{MIB, WAIT_TIMEOUT, cluster_with_gateways};

/// Returns the text of the health finding with this code, if there is one.
fn health_finding_text(cluster: &Cluster, code: &str) -> Option<String> {
    let findings = cluster.run_json_ignoring_exit_code(&["health"]);
    Some(
        findings
            .as_array()?
            .iter()
            .find(|finding| finding["code"] == code)?["what"]
            .as_str()?
            .into(),
    )
}

fn wait_for_finding(cluster: &Cluster, code: &str, text: &str) {
    wait_until(code, WAIT_TIMEOUT, || {
        health_finding_text(cluster, code).is_some_and(|what| what.contains(text))
    });
}

#[test]
#[ignore = "test-all"]
fn lost_data_or_quorum_truncates_or_returns_503() {
    let (cluster, s3) =
        cluster_with_gateways(&["--metadata", "1", "--data", "1", "--scheme", "1x"]);
    let content = seeded_bytes(1, 8 * MIB);
    s3.put("/blocks/large", &content);

    // Damage the second chunk on the only disk.
    let marker = &content[5 * MIB..5 * MIB + 64];
    let mut damaged = 0;
    for path in String::from_utf8(
        Command::new("find")
            .arg(cluster.first_disk_dir("data-1"))
            .args(["-type", "f", "-size", "+4M"])
            .output()
            .unwrap()
            .stdout,
    )
    .unwrap()
    .lines()
    {
        let mut start = vec![0; 16 * MIB];
        let file = std::fs::File::options()
            .read(true)
            .write(true)
            .open(path)
            .unwrap();
        std::os::unix::fs::FileExt::read_at(&file, &mut start, 0).unwrap();
        if let Some(at) = start.windows(64).position(|window| window == marker) {
            damaged +=
                std::os::unix::fs::FileExt::write_at(&file, &[!marker[0]], at as u64).unwrap();
        }
    }
    assert_eq!(damaged, 1);

    let range = format!("bytes={0}-{0}", 5 * MIB);
    let part = s3.send_request_head("GET /blocks/large", &[("range", &range)], 0);
    let truncated = s3.call("GET /blocks/large").assert_status(200);
    Reply::read(&part).assert_error(503, "SlowDown");
    assert_eq!(
        truncated.header("content-length"),
        content.len().to_string()
    );
    assert!(truncated.body.len() <= 4 * MIB && content.starts_with(&truncated.body));
    wait_for_finding(&cluster, "GATEWAY_FAILING", "gateway-1 failed 2");

    cluster.control_node("kill", "metadata-1", &[]);
    s3.send("PUT /blocks/x", &[], b"x")
        .assert_error(503, "SlowDown");
    wait_until("the gateway is not ready", WAIT_TIMEOUT, || {
        http_get(&cluster.ops_address("gateway-1"), "/readyz")
            .unwrap()
            .contains("not ready")
    });
    cluster.control_node("start", "metadata-1", &[]);
    wait_until("writes resume", WAIT_TIMEOUT, || {
        s3.send("PUT /blocks/x", &[], b"x").status == 200
    });
}

#[test]
#[ignore = "test-all"]
fn gateway_drains_on_stop_and_is_reported_if_killed() {
    let (cluster, s3) =
        cluster_with_gateways(&["--metadata", "1", "--data", "1", "--scheme", "1x"]);
    let beats = || {
        cluster.metric(
            "metadata-1",
            "wmall_calls_total{call=\"gateway_beat\",outcome=\"ok\"}",
        )
    };
    let before = beats();
    wait_until("both gateways have reported", WAIT_TIMEOUT, || {
        beats() >= before + 4
    });

    let mut upload = s3.send_request_head("PUT /blocks/late", &[], 4);
    upload.write_all(b"la").unwrap();
    wait_until("the upload has begun", WAIT_TIMEOUT, || {
        cluster.metric("gateway-1", "wmall_gateway_free_memory_bytes") < 1 << 30
    });

    cluster.signal("gateway-1", Signal::TERM);
    wait_until("new connections are refused", WAIT_TIMEOUT, || {
        std::net::TcpStream::connect(&s3.address).is_err()
    });

    upload.write_all(b"te").unwrap();
    Reply::read(&upload).assert_status(200);
    assert_eq!(
        S3Client::with_devnet_key(&cluster, "gateway-2")
            .call("GET /blocks/late")
            .text(),
        "late"
    );

    wait_until("it has exited", WAIT_TIMEOUT, || {
        cluster.process("gateway-1")["running"] == false
    });
    let log = std::fs::read_to_string(cluster.devnet_dir().join("logs/gateway-1.log")).unwrap();
    assert!(
        log.contains(r#""method":"PUT","path":"/blocks/late""#),
        "{log}"
    );

    // A killed gateway is reported even if the leader has restarted since.
    cluster.control_node("kill", "gateway-2", &[]);
    cluster.reconfigure("metadata-1", |_| ());
    wait_for_finding(&cluster, "GATEWAYS_DOWN", "gateway-2");
    assert!(
        !health_finding_text(&cluster, "GATEWAYS_DOWN")
            .unwrap()
            .contains("gateway-1")
    );
    assert_eq!(
        cluster.metric(
            "metadata-1",
            "wmall_health{code=\"GATEWAYS_DOWN\",severity=\"warning\"}"
        ),
        1
    );

    cluster.run(&["node", "revoke", "gateway-2"]);
    assert_eq!(health_finding_text(&cluster, "GATEWAYS_DOWN"), None);
}

#[test]
#[ignore = "test-all: needs curl"]
fn gateway_joins_by_token_and_reloads_certificate() {
    let (cluster, s3) =
        cluster_with_gateways(&["--metadata", "1", "--data", "1", "--scheme", "1x"]);
    s3.put("/blocks/x", b"over TLS");
    cluster.run(&["bucket", "set", "blocks", "--public"]);

    let issue = |name: &str, last_year: i32| {
        let mut parameters = rcgen::CertificateParams::new(["blocks.s3.test".to_string()]).unwrap();
        parameters.not_after = rcgen::date_time_ymd(last_year, 1, 1);
        let key = rcgen::KeyPair::generate().unwrap();
        let pem = parameters.self_signed(&key).unwrap().pem();
        cluster.write("tls.key", key.serialize_pem().as_bytes());
        cluster.write("tls.pem", pem.as_bytes());
        cluster.write(name, pem.as_bytes())
    };
    issue("expired.pem", 2020);

    let token = cluster.run(&[
        "node", "token", "create", "--role", "gateway", "--name", "edge",
    ]);
    assert_eq!(
        cluster.run_json(&["node", "token", "ls"])[0]["role"],
        "gateway"
    );

    let home = cluster.path("edge");
    let address = wmall_runtime::ports::free().unwrap();
    let init = [
        "gateway",
        "init",
        "--join",
        token.lines().last().unwrap(),
        "--dir",
        &home,
        "--listen",
    ];
    assert!(
        wmall_fails(&[&init[..], &["0.0.0.0:1"]].concat())
            .stderr
            .contains("--allow-plain-http")
    );

    let listen = address.to_string();
    let certificate = cluster.path("tls.pem");
    let key = cluster.path("tls.key");
    let joined = wmall(
        &[
            &init[..],
            &[
                &listen,
                "--tls-certificate",
                &certificate,
                "--tls-key",
                &key,
            ],
        ]
        .concat(),
    );
    assert!(joined.status.success(), "{joined:?}");

    let config = format!("{home}/gateway.toml");
    std::fs::write(
        &config,
        format!(
            "domain = 's3.test'\n{}",
            std::fs::read_to_string(&config).unwrap()
        ),
    )
    .unwrap();
    assert!(
        wmall(&["--config", &config, "gateway", "check-config"])
            .status
            .success()
    );

    let _edge = ExtraNode::start_gateway(config.as_ref());
    wait_for_finding(
        &cluster,
        "GATEWAY_CERTIFICATE",
        "edge has an HTTPS certificate that has expired",
    );

    let mut curl = Command::new("curl");
    curl.args([
        "-fsS",
        "--noproxy",
        "*",
        "--cacert",
        &issue("renewed.pem", 4000),
    ]);
    curl.args([
        "--connect-to",
        &format!("::{address}"),
        "https://blocks.s3.test/x",
    ]);
    assert_eq!(
        String::from_utf8_lossy(&curl.output().unwrap().stdout),
        "over TLS"
    );
    wait_until("the finding clears", WAIT_TIMEOUT, || {
        health_finding_text(&cluster, "GATEWAY_CERTIFICATE").is_none()
    });
}

#[test]
#[ignore = "test-all"]
fn full_cluster_returns_507() {
    let (_cluster, s3) = cluster_with_gateways(&[
        "--metadata",
        "1",
        "--data",
        "1",
        "--scheme",
        "1x",
        "--disk-bytes",
        "256M",
    ]);

    let mut seed = 0;
    wait_until("a write is rejected", WAIT_TIMEOUT, || {
        seed += 1;
        let reply = s3.send(
            &format!("PUT /blocks/{seed}"),
            &[],
            &seeded_bytes(seed, 6 * MIB),
        );
        reply.status == 507 && reply.xml_values("Code") == ["InsufficientStorage"]
    });
    assert!(s3.call("GET /blocks/1").body == seeded_bytes(1, 6 * MIB));
}
