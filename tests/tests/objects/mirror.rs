//! Tests mirrors between clusters and through MinIO, as docs/guides/mirror.md uses them.

use std::process::{Child, Command, Stdio};

use serde_json::Value;
use wmall_tests::s3::S3Client;
use wmall_tests::{Cluster, seeded_bytes, wait_until, wmall};

use crate::objects::lifecycle::{WAIT_TIMEOUT, split_args};

const MINIO_ACCESS_KEY_ID: &str = "minio-user";
const MINIO_SECRET_KEY: &str = "a/secret+of=minio";

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

struct Minio {
    s3: S3Client,
    _process: KillOnDrop,
    _directory: tempfile::TempDir,
}

impl Minio {
    /// Starts MinIO with the bucket `offsite`. Returns `None` if MinIO is not installed.
    fn start(cluster: &Cluster) -> Option<Self> {
        let directory = tempfile::tempdir().unwrap();
        let ip = cluster
            .ops_address("data-1")
            .parse::<std::net::SocketAddr>()
            .unwrap()
            .ip();
        let address = wmall_runtime::ports::Ports::new(ip)
            .take()
            .unwrap()
            .to_string();

        let path = format!(
            "{}/target/tools/minio/bin:{}",
            wmall_tests::repository_root().display(),
            std::env::var("PATH").unwrap()
        );
        let started = Command::new("minio")
            .args(["server", "--quiet", "--address", &address])
            .arg(directory.path().join("data"))
            .envs([
                ("PATH", &*path),
                ("MINIO_UPDATE", "off"),
                ("MINIO_BROWSER", "off"),
                ("MINIO_CI_CD", "1"),
                ("MINIO_ROOT_USER", MINIO_ACCESS_KEY_ID),
                ("MINIO_ROOT_PASSWORD", MINIO_SECRET_KEY),
            ])
            .env("HOME", directory.path())
            .spawn();
        let process = KillOnDrop(
            started
                .inspect_err(|_| _ = wmall_tests::skip::unless(false, "minio is not installed"))
                .ok()?,
        );

        let s3 = S3Client {
            address,
            key: Some((MINIO_ACCESS_KEY_ID.into(), MINIO_SECRET_KEY.into())),
            region: "us-east-1",
        };
        wait_until("MinIO runs", WAIT_TIMEOUT, || {
            std::net::TcpStream::connect(&s3.address).is_ok()
                && s3.call("PUT /offsite").status == 200
        });

        Some(Self {
            s3,
            _process: process,
            _directory: directory,
        })
    }

    fn run_mirror_command(&self, cluster: &Cluster, line: &str) -> Value {
        let url = format!("http://{}", self.s3.address);
        run_mirror_once(mirror_command(cluster, line).envs([
            ("AWS_ENDPOINT_URL", &*url),
            ("AWS_ACCESS_KEY_ID", MINIO_ACCESS_KEY_ID),
            ("AWS_SECRET_ACCESS_KEY", MINIO_SECRET_KEY),
        ]))
    }
}

fn mirror_command(cluster: &Cluster, line: &str) -> Command {
    let mut command = Command::new(wmall_tests::wmall_binary_path());
    command
        .args(["-c", &cluster.config(), "-o", "json", "mirror"])
        .args(split_args(line))
        .env_clear()
        .env("XDG_CACHE_HOME", cluster.path("cache"));
    command
}

/// Runs one mirror pass. Returns its JSON summary, or its stderr as a JSON string if it printed no
/// summary.
fn run_mirror_once(command: &mut Command) -> Value {
    let output = command.output().unwrap();
    let summary: Value = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|_| String::from_utf8_lossy(&output.stderr).into());
    println!("{summary}");
    assert_eq!(output.status.success(), summary["failed"] == 0);
    summary
}

fn names_and_cids(cluster: &Cluster, bucket: &str) -> Vec<[Value; 2]> {
    cluster
        .run_json(&["ls", bucket])
        .as_array()
        .unwrap()
        .iter()
        .map(|object| ["name", "file"].map(|field| object[field].clone()))
        .collect()
}

fn start_cluster(options: &str) -> Cluster {
    Cluster::up_with(&split_args(&format!("--metadata 1 --data 3 {options}")))
}

fn copy_reader_key(from: &Cluster, to: &Cluster) {
    let [from, to] = [from, to].map(|cluster| {
        wmall_client::ClientConfig::load(cluster.config().as_ref())
            .unwrap()
            .identity_dir
            .join("reader.key")
    });
    std::fs::copy(from, to).unwrap();
}

#[test]
fn sealed_bucket_mirrors_without_key_and_shows_lag() {
    let [source, destination] = [""; 2].map(start_cluster);
    source.run(&split_args("bucket create b --sealed"));
    destination.run(&split_args("bucket create b"));
    let put = |name: &str| {
        source.put(
            &source.write("in", name.repeat(50_000).as_bytes()),
            &[name, "--chunk-size", "64K"],
        )
    };
    put("b/绿茶");

    let sides = format!(
        "--source-config {} --dest-config {}",
        source.create_user("client", "m", &["b:read"]),
        destination.create_user("client", "m", &["b:admin"])
    );
    let once =
        |line: &str| run_mirror_once(&mut mirror_command(&source, &format!("{line} {sides}")));
    assert!(once("b other").to_string().contains("same name"));
    assert_eq!(once("b b --dry-run")["copied"], 1);
    assert!(names_and_cids(&destination, "b").is_empty());

    let watching = KillOnDrop(
        mirror_command(
            &source,
            &format!("b b --watch --interval 1s --max-lag 2s {sides}"),
        )
        .spawn()
        .unwrap(),
    );
    wait_until("the first pass", WAIT_TIMEOUT, || {
        names_and_cids(&destination, "b").len() == 1
    });

    source.run(&split_args("seal rotate b"));
    put("b/later");
    wait_until("the second pass", WAIT_TIMEOUT, || {
        names_and_cids(&destination, "b") == names_and_cids(&source, "b")
    });

    drop(watching);
    for cluster in [&source, &destination] {
        cluster.wait_json(&["health"], "the lag", WAIT_TIMEOUT, |found| {
            found.to_string().contains("MIRROR_BEHIND")
        });
    }
    assert!(
        wmall_tests::http_get(&source.ops_address("metadata-1"), "/metrics")
            .unwrap()
            .contains("wmall_mirror_lag_seconds{")
    );

    source.run(&split_args("mirror --forget b"));
    assert!(
        !source
            .run_json_ignoring_exit_code(&["health"])
            .to_string()
            .contains("MIRROR_BEHIND")
    );

    source.run(&split_args("rm b/绿茶"));
    assert_eq!(once("b b")["unchanged"], 1);
    assert!(
        once("b b --delete --max-delete 0")
            .to_string()
            .contains("none was removed")
    );

    destination.run_expecting_failure(&split_args("get b/later -O -"));
    copy_reader_key(&source, &destination);
    for name in ["b/绿茶", "b/later"] {
        destination.assert_content(name, name.repeat(50_000).as_bytes());
    }
    assert_eq!(once("b b --delete")["removed"], 1);
}

#[test]
#[ignore = "test-all: needs MinIO"]
fn minio_round_trip_keeps_objects_and_detects_damage() {
    let cluster = start_cluster("--gateway");
    let Some(minio) = Minio::start(&cluster) else {
        return;
    };

    let large = seeded_bytes(1, 17 << 20);
    let headers = [("content-type", "text/plain"), ("x-amz-meta-tea", "green")];
    let expires = "Wed, 21 Oct 2099 07:28:00 GMT";
    let original = minio
        .s3
        .send(
            "PUT /offsite/in/page",
            &[headers[0], headers[1], ("expires", expires)],
            b"page",
        )
        .assert_status(200);
    for (name, content) in [("large", &large[..]), ("empty", b""), ("directory/", b"")] {
        minio
            .s3
            .put(&format!("/offsite/in/{name}"), content)
            .assert_status(200);
    }

    assert_eq!(
        minio.run_mirror_command(&cluster, "s3://offsite/in own")["copied"],
        3
    );
    assert_eq!(
        minio.run_mirror_command(&cluster, "s3://offsite/in own --verify")["unchanged"],
        3
    );

    cluster.run(&split_args("bucket create small"));
    cluster.put(&cluster.write("in", b"x"), &["small/x"]);
    assert_eq!(
        minio.run_mirror_command(&cluster, "small s3://offsite/outer/inner")["copied"],
        1
    );
    for (line, reason) in [
        ("own s3://offsite/outer/inner/deep", "inside another mirror"),
        (
            "small s3://offsite/outer --delete",
            "contains another mirror",
        ),
        ("small/typo s3://offsite/other", "has no objects"),
        ("s3://absent/x small", "NoSuchBucket: "),
    ] {
        assert!(
            minio
                .run_mirror_command(&cluster, line)
                .to_string()
                .contains(reason),
            "{line}"
        );
    }
    minio
        .s3
        .call("GET /offsite/outer/inner/x")
        .assert_status(200);

    cluster.run(&split_args("user set app own:write"));
    let secret = std::fs::File::open(cluster.write(
        "secret",
        format!("\u{feff}{MINIO_SECRET_KEY}\r\n").as_bytes(),
    ))
    .unwrap();
    let import = format!(
        "-c {} key import {MINIO_ACCESS_KEY_ID} --user app",
        cluster.config()
    );
    assert!(
        Command::new(wmall_tests::wmall_binary_path())
            .args(split_args(&import))
            .stdin(Stdio::from(secret))
            .status()
            .unwrap()
            .success()
    );

    let operator = S3Client::with_devnet_key(&cluster, "gateway-1");
    let app = S3Client {
        key: minio.s3.key.clone(),
        ..operator.clone()
    };
    assert_eq!(
        app.call("GET /own/page").assert_status(200).header("etag"),
        original.header("etag")
    );

    let long = "x".repeat(1900);
    app.send("PUT /own/long", &[("x-amz-meta-long", &long)], b"long")
        .assert_status(200);

    cluster.run(&["key", "rm", MINIO_ACCESS_KEY_ID]);
    wait_until("the key is rejected", WAIT_TIMEOUT, || {
        app.call("GET /own/page").status == 403
    });

    for name in ["own/a//b", "own/../绿茶 %2F+?", "own/.wmall/bucket.json"] {
        cluster.put(&cluster.write("in", name.as_bytes()), &[name]);
    }
    assert_eq!(
        minio.run_mirror_command(&cluster, "own s3://offsite/out")["copied"],
        7
    );
    for _ in 0..2 {
        assert_eq!(
            minio.run_mirror_command(&cluster, "own s3://offsite/out --delete")["unchanged"],
            7
        );
    }

    // Corrupt the copy in MinIO, but keep the metadata that the mirror wrote.
    let copy = minio.s3.call("GET /offsite/out/page");
    let mirror_headers = [
        "x-amz-meta-wmall-cid",
        "x-amz-meta-wmall-chunk-size",
        "x-amz-meta-wmall-attributes",
    ]
    .map(|name| (name, copy.header(name)));
    minio
        .s3
        .send("PUT /offsite/out/page", &mirror_headers, b"rot!")
        .assert_status(200);
    assert_eq!(
        minio.run_mirror_command(&cluster, "s3://offsite/out back")["failures"][0]["code"],
        "corrupt"
    );

    assert_eq!(
        minio.run_mirror_command(&cluster, "own s3://offsite/out --verify")["copied"],
        1
    );
    assert_eq!(
        minio.run_mirror_command(&cluster, "s3://offsite/out back")["copied"],
        1
    );
    assert_eq!(
        names_and_cids(&cluster, "back"),
        names_and_cids(&cluster, "own")
    );
    cluster.assert_content("back/large", &large);
    assert_eq!(
        operator.call("GET /back/long").header("x-amz-meta-long"),
        long
    );
    assert_eq!(operator.call("GET /back/page").header("expires"), expires);

    cluster.run(&split_args("rm own/.wmall/bucket.json"));
    // MinIO cannot store a key such as `a//b`, so the gateway is the source.
    let (key, secret) = operator.key.clone().unwrap();
    let odd = run_mirror_once(mirror_command(&cluster, "s3://own odd").envs([
        ("AWS_ENDPOINT_URL", format!("http://{}", operator.address)),
        ("AWS_ACCESS_KEY_ID", key),
        ("AWS_SECRET_ACCESS_KEY", secret),
    ]));
    assert_eq!([&odd["copied"], &odd["failed"]], [4, 2]);
    for reply in [copy, operator.call("GET /back/page")] {
        assert_eq!(headers.map(|(name, _)| (name, reply.header(name))), headers);
    }
}

#[test]
#[ignore = "test-all: needs MinIO"]
fn chain_is_restored_from_mirror_and_keys() {
    const VALIDATORS: [&str; 4] = ["validator-1", "validator-2", "validator-3", "validator-4"];
    let lost = start_cluster("--production --segment-blocks 10 --snapshot-blocks 20");
    let Some(minio) = Minio::start(&lost) else {
        return;
    };

    let json = |line: String| lost.run_json(&split_args(&line));
    let key = lost
        .devnet_dir()
        .join("accounts/operator.key")
        .display()
        .to_string();
    let payee = json(format!("chain key new {}", lost.path("payee")))["address"]
        .as_str()
        .unwrap()
        .to_string();
    let pay = || json(format!("chain transfer {payee} 1 --key {key}"));
    let first = pay();
    let last = (0..24)
        .map(|_| pay()["height"].as_u64().unwrap())
        .max()
        .unwrap();

    let balance = || json(format!("chain account {payee}"))["holdings"][0]["balance"].clone();
    let wait_for_all = |what, holds: &dyn Fn(&Value) -> bool| {
        lost.wait_json(&split_args("chain status"), what, WAIT_TIMEOUT, |status| {
            status["validators"]
                .as_array()
                .is_some_and(|all| all.len() == 4 && all.iter().all(holds))
        })
    };
    wait_for_all("the archive", &|status| {
        status["persisted_height"].as_u64() >= Some(last)
    });

    let verified = json(format!(
        "chain genesis verify --dir {}/genesis",
        lost.devnet_dir().display()
    ));
    let [long, short] = [0, 1].map(|at| verified["buckets"][at].as_str().unwrap());
    lost.run(&split_args("bucket create secret --sealed"));
    lost.put(&lost.write("in", b"hidden"), &["secret/x"]);
    for bucket in [short, long, "secret"] {
        assert_eq!(
            minio.run_mirror_command(&lost, &format!("{bucket} s3://offsite/{bucket}"))["failed"],
            0
        );
    }

    // Before the cluster is lost, mirror later checkpoint certificates without the blocks that they
    // cover.
    let unmirrored = (0..12).map(|_| pay()["height"].as_u64().unwrap()).max();
    wait_for_all("later blocks", &|status| {
        status["persisted_height"].as_u64() >= unmirrored
    });
    assert_ne!(
        minio.run_mirror_command(
            &lost,
            &format!("{long}/checkpoints s3://offsite/{long}/checkpoints")
        )["copied"],
        0
    );
    minio
        .s3
        .call(&format!(
            "DELETE /offsite/{long}/checkpoints/.wmall/bucket.json"
        ))
        .assert_status(204);

    // The restored chain lacks the blocks with the last payments, and creates different blocks at
    // those heights. Tell the observer to accept that fork.
    lost.with_observer(|observer| observer.allow_forks(true));
    lost.nodes()
        .iter()
        .for_each(|node| lost.control_node("kill", node, &[]));

    let new = start_cluster("");
    assert_eq!(
        minio.run_mirror_command(
            &new,
            &format!("s3://offsite/{long} {long} --restore-chain s3://offsite/{short}")
        )["failed"],
        0
    );
    assert_eq!(
        minio.run_mirror_command(&new, "s3://offsite/secret secret")["copied"],
        1
    );
    copy_reader_key(&lost, &new);
    new.assert_content("secret/x", b"hidden");

    // Validators must be able to read an archive that has moved to another pool.
    new.run(&split_args("pool create cold --scheme rs:2+1 --pgs 8"));
    new.run(&split_args(&format!(
        "bucket move {long} --pool cold --older-than 1ms --wait"
    )));

    for name in VALIDATORS {
        let store = new.create_user(
            "validator",
            name,
            &[&format!("{long}:write"), &format!("{short}:write")],
        );
        let config = lost.node_config(name);
        std::fs::write(
            &config,
            std::fs::read_to_string(&config)
                .unwrap()
                .replace("store.toml", &store),
        )
        .unwrap();
        lost.control_node("start", name, &["--wipe"]);
    }

    wait_for_all("the archived blocks", &|status| {
        status["final_height"].as_u64() >= Some(last)
    });
    let height =
        lost.run_json_ignoring_exit_code(&split_args("chain status"))["final_height"].clone();
    wait_for_all("the same height", &|status| {
        status["final_height"] == height
    });

    VALIDATORS
        .iter()
        .for_each(|name| lost.control_node("stop", name, &[]));
    for name in VALIDATORS {
        let resumed = wmall(&split_args(&format!(
            "-c {} validator resume --height {height} --yes",
            lost.node_config(name).display()
        )));
        assert!(resumed.status.success(), "{resumed:?}");
    }
    VALIDATORS
        .iter()
        .for_each(|name| lost.control_node("start", name, &[]));
    wait_for_all("votes", &|status| status["state"] == "active");

    assert_eq!(balance(), 25);
    assert!(
        json(format!("chain block {}", first["height"]))
            .to_string()
            .contains(first["id"].as_str().unwrap())
    );
    assert_eq!(json(format!("chain audit --to {last}"))["blocks"], last);

    // After a crash and a reboot, the validators continue from their databases.
    pay();
    for name in VALIDATORS {
        lost.control_node("kill", name, &[]);
        assert!(
            wmall_tests::reboot::mark_rebooted(&lost.node_config(name).with_file_name("data")) >= 2
        );
    }

    VALIDATORS
        .iter()
        .for_each(|name| lost.control_node("start", name, &[]));
    pay();
    assert_eq!(balance(), 27);
    assert!(
        !lost
            .node_config(VALIDATORS[0])
            .with_file_name("data/state.broken")
            .exists()
    );
}
