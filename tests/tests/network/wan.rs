//! Tests the store, a gateway and the chain on a simulated wide-area network with slow, lossy and
//! broken links.

use std::io::Write;
use std::process::Stdio;

use wmall_tests::reader::DashboardClient;
use wmall_tests::sites::{MultiSiteCluster, OFFICE_SITE, WAIT_TIMEOUT};
use wmall_tests::wan::{LinkQuality, run_at_site};
use wmall_tests::{seeded_bytes, skip, wait_until};

const MIB: usize = 1 << 20;

/// Starts the sites on a simulated network, or returns `None` if the test must be skipped.
fn start_sites(quality: LinkQuality) -> Option<MultiSiteCluster> {
    let can_run =
        rustix::process::geteuid().is_root() && std::path::Path::new("/dev/net/tun").exists();
    skip::unless(
        can_run,
        "a simulated wide-area network needs root and /dev/net/tun",
    )
    .then(|| MultiSiteCluster::up(quality))
}

#[track_caller]
fn assert_reads(sites: &MultiSiteCluster, site: usize, name: &str, content: &[u8]) {
    let output = sites.try_run(site, &format!("-q get files/{name} -O -"));
    assert!(
        output.stdout == content,
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[track_caller]
fn assert_writes_and_reads(sites: &MultiSiteCluster, site: usize) {
    let content = sites.random_file("small", 4096);
    sites.run(site, "put small files/small");
    assert_reads(sites, site, "small", &content);
}

/// Returns the traffic between the sites during `work`, as a multiple of `length`.
fn traffic_ratio(sites: &MultiSiteCluster, length: usize, work: impl FnOnce()) -> f64 {
    let before = sites.wan.sent_bytes();
    work();
    (sites.wan.sent_bytes() - before) as f64 / length as f64
}

fn wait_healthy(sites: &MultiSiteCluster, site: usize) {
    wait_until("the cluster is healthy", WAIT_TIMEOUT, || {
        let findings = sites.run_json(site, "health");
        println!("{findings}");
        findings == serde_json::json!([])
    });
}

fn wait_finding(sites: &MultiSiteCluster, site: usize, code: &str, text: &str) {
    wait_until(code, WAIT_TIMEOUT, || {
        let findings = sites.run_json(site, "health");
        findings
            .as_array()
            .into_iter()
            .flatten()
            .any(|one| one["code"] == code && one["what"].as_str().unwrap().contains(text))
    });
}

#[test]
#[ignore = "test-all: needs root"]
fn store_gateway_and_chain_work_on_worst_network() {
    let Some(sites) = start_sites(LinkQuality::WORST_SUPPORTED) else {
        return;
    };
    let [_, follower, _] = sites.leader_and_followers();
    let s3 = sites.start_gateway(follower);
    sites.start_chain();

    // Relaying this chunk takes longer than both the put timeout and the relay timeout. The chain
    // uses the same link meanwhile.
    let content = seeded_bytes(1, 4 * MIB);
    std::thread::scope(|scope| {
        scope.spawn(|| run_at_site(follower, || drop(s3.put("/files/large", &content))));
        sites.pay(follower);
    });
    sites.wait_repaired(follower);

    assert!(
        traffic_ratio(&sites, content.len(), || assert_reads(
            &sites, follower, "large", &content
        )) < 0.25
    );
    assert!(
        traffic_ratio(&sites, content.len(), || assert_reads(
            &sites,
            OFFICE_SITE,
            "large",
            &content
        )) < 1.9
    );
    assert!(
        run_at_site(follower, || s3.call("GET /files/large").assert_status(200)).body == content
    );

    let height = sites.pay(OFFICE_SITE);
    assert!(height < 10, "two payments took {height} blocks");
    sites.wait_validators("the payments are archived", |status| {
        status["persisted_height"].as_u64() >= Some(height)
    });
}

#[test]
#[ignore = "test-all: needs root"]
fn broken_link_to_leader_is_bypassed_and_reported() {
    let Some(sites) = start_sites(LinkQuality::BETWEEN_CITIES) else {
        return;
    };
    sites.start_chain();
    let [leader, cut, third] = sites.leader_and_followers();
    sites.join(
        cut,
        "--role client --name reader --scope files:read",
        "user init --dir reader",
    );

    // The least privileged token is enough to see the links.
    let full_token = std::fs::read(sites.path("token")).unwrap();
    std::fs::write(
        sites.path("token"),
        sites.run(OFFICE_SITE, "chain token tokens ops --role visitor"),
    )
    .unwrap();

    sites.wan.set_broken_links(&[[leader, cut]]);
    let pair = |role: &str| format!("{role}-{} and {role}-{}", leader.min(cut), leader.max(cut));
    wait_finding(&sites, third, "LINK_BROKEN", &pair("metadata"));
    wait_finding(&sites, third, "VALIDATOR_LINK_BROKEN", &pair("validator"));
    assert_writes_and_reads(&sites, cut);
    wait_finding(
        &sites,
        cut,
        "VALIDATOR_LINK_BROKEN",
        &format!("validator-{cut}"),
    );
    wait_finding(&sites, third, "LINK_BROKEN", &pair("data"));

    let links = sites.run(cut, "dashboard login");
    let link = links
        .lines()
        .find(|link| link.contains(&format!(":808{cut}/")))
        .unwrap();
    let dashboard = run_at_site(cut, || DashboardClient::sign_in(link));
    wait_until("the site's dashboard names the link", WAIT_TIMEOUT, || {
        run_at_site(cut, || dashboard.get("/").1).contains(&pair("metadata"))
    });

    let config = wmall_client::ClientConfig::load(&sites.path("net/client.toml"))
        .unwrap()
        .chain
        .unwrap();
    let network = wmall_client_light::Network::open(&config, WAIT_TIMEOUT).unwrap();
    let home = run_at_site(cut, || {
        tokio::runtime::Runtime::new()
            .unwrap()
            .block_on(network.home_or_nearest(leader - 1))
    });
    assert_ne!(home, leader - 1);

    for (node, code) in [
        (format!("data-{third}"), 5),
        (format!("validator-{third}"), 5),
        (format!("metadata-{third}"), 5),
        (format!("validator-{cut}"), 0),
    ] {
        let output = sites.try_run(third, &format!("node ok-to-stop {node}"));
        assert_eq!(output.status.code(), Some(code), "{node}: {output:?}");
    }

    let doctor = sites.run_json(third, "doctor").to_string();
    assert!(
        doctor.contains("no connection") && doctor.contains("round trip 6"),
        "{doctor}"
    );

    std::fs::write(sites.path("token"), full_token).unwrap();
    sites.pay(cut);

    // A forwarded call has the caller's rights, and not the follower's.
    let reader = |command: &str| {
        sites.try_run(
            cut,
            &format!("--config reader/client.toml --timeout 5s {command}"),
        )
    };
    assert!(reader("get files/small -O -").status.success());
    assert!(String::from_utf8_lossy(&reader("rm files/small").stderr).contains("files:write"));

    sites.run(third, "node revoke reader");
    assert!(!reader("get files/small -O -").status.success());

    sites.wan.set_broken_links(&[]);
    wait_healthy(&sites, cut);
}

#[test]
#[ignore = "test-all: needs root"]
fn worst_network_survives_large_commit_and_site_loss() {
    let Some(sites) = start_sites(LinkQuality {
        mbit: 1000.0,
        loss: 0.0,
        ..LinkQuality::WORST_SUPPORTED
    }) else {
        return;
    };
    let roles @ [leader, follower, _] = sites.leader_and_followers();

    // To save time, the links are fast until the chunks are sent.
    let mut command = sites.command("-q put - files/many --chunk-size 64K");
    let mut put = run_at_site(leader, || command.stdin(Stdio::piped()).spawn()).unwrap();
    put.stdin
        .as_mut()
        .unwrap()
        .write_all(&seeded_bytes(2, 4000 << 16))
        .unwrap();

    sites.wan.set_link_quality(LinkQuality::WORST_SUPPORTED);
    assert!(put.wait().unwrap().success());
    assert_eq!(sites.leader_and_followers(), roles);

    sites.start_chain();
    let lost = ["metadata", "data", "validator"].map(|role| format!("{role}-{leader}"));
    lost.iter().for_each(|node| sites.kill(node));
    wait_until("another member leads", WAIT_TIMEOUT, || {
        sites.try_run(follower, "bucket ls").status.success()
    });

    let content = sites.random_file("large", 12 * MIB);
    sites.run(OFFICE_SITE, "put large files/large");
    sites.pay(follower);

    std::fs::remove_dir_all(sites.path(&format!("net/nodes/validator-{leader}/data"))).unwrap();
    sites.run(
        leader,
        &format!("--config net/nodes/validator-{leader}/validator.toml validator init --rejoin"),
    );
    lost.iter().for_each(|node| sites.start(node));

    let height = sites.pay(follower);
    sites.wait_repaired(follower);
    sites.wait_validators("the wiped validator catches up", |status| {
        status["final_height"].as_u64() >= Some(height)
    });
    assert!(
        traffic_ratio(&sites, content.len(), || assert_reads(
            &sites, leader, "large", &content
        )) < 0.25
    );
}

#[test]
#[ignore = "test-all: needs root"]
fn reads_are_current_after_each_partition() {
    let Some(sites) = start_sites(LinkQuality {
        loss: 0.01,
        ..LinkQuality::BETWEEN_CITIES
    }) else {
        return;
    };
    let rounds =
        std::env::var("WMALL_ROUNDS").map_or(3, |rounds| rounds.parse::<usize>().unwrap().min(20));

    for round in 0..rounds {
        let [leader, first, second] = sites.leader_and_followers();
        let cuts = [[leader, first], [leader, second]];
        sites.wan.set_broken_links(&cuts[..2 - round % 2]);
        let content = sites.random_file("value", 100);
        wait_until("the majority writes", WAIT_TIMEOUT, || {
            sites
                .try_run(second, "put value files/value")
                .status
                .success()
        });

        // A deposed leader still believes that it leads.
        let read = sites.try_run(leader, "-q --timeout 3s get files/value -O -");
        assert!(
            !read.status.success() || read.stdout == content,
            "round {round} read an old value"
        );
        assert_reads(&sites, first, "value", &content);
        assert_reads(&sites, OFFICE_SITE, "value", &content);

        sites.wan.set_broken_links(&[]);
        wait_healthy(&sites, leader);
    }
}

#[test]
#[ignore = "test-all: needs root"]
fn health_warns_about_critical_site() {
    let Some(sites) = start_sites(LinkQuality::BETWEEN_CITIES) else {
        return;
    };
    sites.run(1, "pool create single --scheme 1x");
    wait_finding(&sites, OFFICE_SITE, "SITE_CRITICAL", "data-2, metadata-2");
}

#[test]
#[ignore = "test-all: needs root"]
fn mailbox_works_on_worst_network() {
    const SENDERS: usize = 3;
    let Some(sites) = start_sites(LinkQuality::WORST_SUPPORTED) else {
        return;
    };

    sites.start_chain();
    let url = sites.start_mailbox(OFFICE_SITE);
    let message = |user: &str, command: &str| {
        let started = std::time::Instant::now();
        let output = sites.run(
            OFFICE_SITE,
            &format!("message {command} --key {user}.key --mailbox {url}"),
        );
        println!(
            "{}: {:.1?}",
            command.split(' ').next().unwrap(),
            started.elapsed()
        );
        output
    };

    let [payer, payee] =
        ["payer", "payee"].map(|user| sites.load_account_key(user).account().address());
    sites.run(
        OFFICE_SITE,
        &format!("chain allowance grant {payee} --key payer.key"),
    );
    sites.run(OFFICE_SITE, "message register --key payer.key");
    sites.run(OFFICE_SITE, "message register --key payee.key");
    message("payee", &format!("follow {payer}"));

    let text = "茶".repeat(1365);
    let send = || message("payer", &format!("send --to {payee} {text}"));
    send();

    // A shop's staff share its quota, and can write at the same time.
    std::thread::scope(|scope| (0..SENDERS).for_each(|_| drop(scope.spawn(send))));
    assert_eq!(message("payee", "ls").matches(&text).count(), 1 + SENDERS);

    let findings = sites.run_json(OFFICE_SITE, &format!("health --mailbox {url}"));
    assert!(
        findings
            .as_array()
            .unwrap()
            .iter()
            .all(|one| one["code"] != "MAILBOX_FAILING"),
        "{findings}"
    );
}
