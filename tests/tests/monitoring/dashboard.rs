//! Tests that the dashboard on every member agrees with the CLI, and requires signing in.

use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use wmall_tests::chain::ChainUsers;
use wmall_tests::reader::DashboardClient;
use wmall_tests::{Cluster, config_section_mut, seeded_bytes, wait_until, wmall};

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns one sign-in link per member.
fn sign_in_links(cluster: &Cluster) -> Vec<String> {
    let links = cluster.run_json(&["dashboard"]);
    links
        .as_array()
        .unwrap()
        .iter()
        .map(|link| link.as_str().unwrap().to_string())
        .collect()
}

#[test]
#[ignore = "test-all: needs script and curl"]
fn dashboard_matches_cli_and_enforces_access() {
    let cluster = Cluster::up_with(&["--data", "4", "--validators", "4"]);
    let height = ChainUsers::of(&cluster).submit_and_await_finality();
    cluster.run(&["bucket", "create", "b"]);
    let file = cluster.write("file", &seeded_bytes(1, 300_000));
    let cid = cluster.put(
        &file,
        &["b/one & two", "--chunk-size", "64K", "--ack", "all"],
    );

    let links = sign_in_links(&cluster);
    assert_eq!(links.len(), 3);
    let stranger = DashboardClient {
        address: links[0].split('/').nth(2).unwrap().into(),
        cookie: "wmall=x".into(),
    };
    for path in [
        "/",
        "/live",
        "/capacity",
        "/plan",
        "/nodes/data-1",
        "/buckets",
        "/buckets/b",
        &format!("/files/{cid}"),
        "/login?key=x",
    ] {
        assert_eq!(stranger.get(path).0, 401, "{path}");
    }

    let readers: Vec<DashboardClient> = links
        .iter()
        .map(|link| DashboardClient::sign_in(link))
        .collect();
    let used = links[0]
        .strip_prefix("http://")
        .unwrap()
        .split_once('/')
        .unwrap()
        .1;
    assert_eq!(
        stranger.get(&format!("/{used}")).0,
        401,
        "a link is good once"
    );

    let agree = |readers: &[&DashboardClient]| {
        let status = cluster.run_json(&["status"]);
        let capacity = &status["capacity"]["ratio_ppm"].as_f64().unwrap() / 1e6;
        let wanted = [
            format!("<strong>{}</strong> stable", status["chunks"]["stable"]),
            format!("Completeness ratio: {capacity:.2}"),
            status["summary"].as_str().unwrap().to_string(),
        ];
        readers.iter().all(|reader| {
            let page = reader.page("/");
            wanted.iter().all(|words| page.contains(words.as_str()))
        })
    };
    let all: Vec<&DashboardClient> = readers.iter().collect();
    wait_until("all members and the command agree", WAIT_TIMEOUT, || {
        agree(&all)
    });

    // The metrics and `wmall top` show the same numbers.
    let metrics_and_top_agree = || {
        let stable = cluster.run_json(&["status"])["chunks"]["stable"]
            .as_u64()
            .unwrap();
        let (exit, seen) = cluster.run_in_terminal(&["top"], "q");
        let shown = seen
            .split(" stable")
            .next()
            .and_then(|text| text.rsplit(|c: char| !c.is_numeric()).next());
        let leader = cluster.leader();
        exit == 0
            && shown == Some(&stable.to_string())
            && cluster.metric(&leader, "wmall_chunks{grade=\"stable\"}") == stable
    };
    wait_until(
        "so do the metrics and `top`",
        WAIT_TIMEOUT,
        metrics_and_top_agree,
    );

    let killed = cluster.leader();
    cluster.control_node("kill", &killed, &[]);
    cluster.wait_status("another member leads", WAIT_TIMEOUT, |s| {
        s["members"]
            .as_array()
            .unwrap()
            .iter()
            .any(|m| m["leader"] == true)
    });

    let survivors: Vec<&DashboardClient> = readers
        .iter()
        .filter(|r| TcpStream::connect(&r.address).is_ok())
        .collect();
    assert_eq!(survivors.len(), 2);
    wait_until("they tell of the silent one", WAIT_TIMEOUT, || {
        survivors
            .iter()
            .all(|reader| reader.page("/").contains("MEMBERS_SILENT"))
    });
    wait_until("all agree under the new leader", WAIT_TIMEOUT, || {
        agree(&survivors) && metrics_and_top_agree()
    });

    // Detail pages, including the commands that they suggest.
    let reader = survivors[0];
    let seats = reader.page("/");
    assert!(
        seats.contains("id=\"validators\"") && seats.matches("4 of 4").count() == 4,
        "{seats}"
    );

    let block = reader.page(&format!("/blocks/{height}"));
    assert!(
        block.contains("validators have signed") && block.matches(">succeeded</td>").count() == 1,
        "{block}"
    );
    assert_eq!(reader.get("/blocks/999999").0, 404);

    cluster.control_node("kill", "validator-4", &[]);
    wait_until("the page has the chain's findings", WAIT_TIMEOUT, || {
        reader.page("/").contains("CHAIN_AT_RISK")
    });

    assert!(
        reader
            .page("/nodes/data-1")
            .contains("wmall node drain data-1")
    );
    for reader in &survivors {
        assert!(reader.page("/capacity").contains("data-4/disk-1"));
        assert!(
            reader
                .page("/plan?lose=data-1%2C+data-2")
                .contains("with these changes: too few nodes")
        );
        let (status, page) = reader.get("/plan?lose=%22%3E%3Cb%3E");
        assert!(status == 422 && !page.contains("<b>"), "{page}");
    }
    assert_eq!(reader.get("/nodes/data-9").0, 404);

    let bucket = reader.page("/buckets/b");
    assert!(
        bucket.contains("one &#38; two") && bucket.contains(&format!("/files/{cid}")),
        "{bucket}"
    );
    assert!(
        bucket.contains("Signed in as admin on")
            && reader.page("/buckets/b?prefix=one+%26").contains(&cid)
    );
    assert!(!reader.page("/buckets/b?prefix=two").contains(&cid));

    cluster.put(&cluster.write("note", b"a note"), &["b/notes/\"n\" & m"]);
    wait_until("this member has the note", WAIT_TIMEOUT, || {
        reader.page("/buckets/b").contains("notes/")
    });
    let download = "/buckets/b/download?name=notes%2F%22n%22%20%26%20m";
    assert!(
        reader.page("/buckets/b").contains(download)
            && reader.page(download).ends_with("\r\n\r\na note")
    );

    let page = reader.page(&format!("/files/{cid}"));
    assert!(
        page.contains("5 chunks of 64.0 KiB") && page.matches("<circle").count() == 9,
        "{page}"
    );
    assert_eq!(
        page.matches(", data-").count(),
        10,
        "three holders of each chunk: {page}"
    );

    // A viewer can see the cluster's status, but no buckets or files.
    let config = cluster.create_user("viewer", "eve", &[]);
    let asked = wmall(&["--config", &config, "-o", "json", "dashboard"]);
    let link: Value = serde_json::from_slice(&asked.stdout).unwrap();
    let eve = DashboardClient::sign_in(link[0].as_str().unwrap());
    assert!(eve.page("/").contains("eve (viewer)"));
    assert_eq!(
        (eve.get("/buckets").0, eve.get(&format!("/files/{cid}")).0),
        (403, 403)
    );

    assert_eq!(eve.get(download).0, 403);

    // With TLS, a browser may present the viewer's certificate instead of using a sign-in link.
    let mut url = String::new();
    cluster.control_node("start", &killed, &[]);
    cluster.reconfigure(&killed, |config| {
        let files = [
            ("certificate", "identity/cert.pem"),
            ("key", "identity/key.pem"),
        ];
        let dashboard = config_section_mut(config, "dashboard");
        dashboard.insert(
            "tls".into(),
            toml::Table::from_iter(files.map(|(k, v)| (k.into(), v.into()))).into(),
        );
        url = format!("https://{}/", dashboard["listen"].as_str().unwrap());
    });

    let identity = Path::new(&config).with_file_name("identity");
    let browse = |with: &[&str]| {
        let mut curl = Command::new("curl");
        let output = curl
            .args(["-sk", "-m", "10"])
            .args(with)
            .arg(&url)
            .output()
            .expect("no curl");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    let [certificate, key] =
        ["cert.pem", "key.pem"].map(|file| identity.join(file).display().to_string());
    let as_eve = || browse(&["--cert", &certificate, "--key", &key]);

    wait_until("her certificate is enough", WAIT_TIMEOUT, || {
        as_eve().contains("eve (viewer)")
    });
    assert!(browse(&[]).contains("Sign in"));

    cluster.run(&["node", "revoke", "eve"]);
    wait_until(
        "her session ends with her certificate",
        WAIT_TIMEOUT,
        || eve.get("/").0 == 401,
    );
    wait_until("and the certificate is refused", WAIT_TIMEOUT, || {
        as_eve().contains("Sign in")
    });
}

/// Drives the dashboard in Chromium.
#[test]
#[ignore = "test-all: needs Chromium"]
fn browser_shows_node_failure_without_reload() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3", "--validators", "4"]);
    wmall_tests::chain::ChainUsers::of(&cluster).submit_and_await_finality();
    cluster.run(&["bucket", "create", "blocks"]);
    cluster.put(
        &cluster.write("file", &seeded_bytes(1, 3_000_000)),
        &["blocks/1.blk", "--chunk-size", "64K"],
    );

    let link = sign_in_links(&cluster).remove(0);
    let url = link.split_once("/login").unwrap().0;
    let tests_dir = wmall_tests::repository_root().join("tests");
    let program = wmall_tests::wmall_binary_path().display().to_string();
    let net = cluster.devnet_dir().display().to_string();
    let output = Command::new("node")
        .arg(tests_dir.join("browser/look.cjs"))
        .args([
            url, &link, &program, "devnet", "kill", "data-1", "--dir", &net,
        ])
        .env(
            "NODE_PATH",
            tests_dir.join("../target/tools/browser/node_modules"),
        )
        .output()
        .expect("no node; `make test-tools` installs it");

    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stdout}{stderr}");
    print!("{stderr}");
}

#[test]
fn every_text_and_finding_has_a_translation() {
    let root = wmall_tests::repository_root().join("metadata-node");
    let catalogue = std::fs::read_to_string(root.join("insight/zh.tsv")).unwrap();
    let chinese = std::collections::BTreeMap::from_iter(
        catalogue.lines().filter_map(|line| line.split_once('\t')),
    );

    let files = ["insight/src", "dashboard/src", "dashboard/templates"]
        .map(|directory| wmall_tests::fixture::files_below(&root.join(directory)));
    let source = String::from_iter(
        files
            .concat()
            .iter()
            .map(|file| std::fs::read_to_string(file).unwrap()),
    )
    .replace("include_str!", "");

    let calls = ["tr!(", "word("]
        .into_iter()
        .flat_map(|call| source.split(call).skip(1));
    let texts = calls.filter_map(|rest| rest.trim_start().strip_prefix('"')?.split('"').next());
    for english in texts.chain(wmall_client::finding_codes()) {
        let placeholders = chinese.get(english).map(|text| text.matches('{').count());
        assert_eq!(
            placeholders,
            Some(english.matches('{').count()),
            "{english}"
        );
    }
}
