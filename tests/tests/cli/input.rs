//! Tests that input is accepted as people type it, and that errors are explained in plain words.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use wmall_tests::collector::Collector;
use wmall_tests::{Cluster, seeded_bytes, wmall, wmall_binary_path, wmall_fails};

use crate::objects::lifecycle::split_args;

fn stderr_of_successful_command(output: Output) -> String {
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{stderr}");
    stderr
}

/// These scenarios share a cluster. The last scenario stops the nodes.
#[test]
#[ignore = "test-all"]
fn store_commands_understand_their_input() {
    let cluster = Cluster::up_with(&split_args("--metadata 1 --data 1 --scheme 1x --pgs 16"));

    prefixes_directories_and_units_are_understood(&cluster);
    opentelemetry_variables_are_honoured(&cluster);
    check_config_and_config_show_report_bad_values(&cluster);
}

fn prefixes_directories_and_units_are_understood(cluster: &Cluster) {
    let config = cluster.config();
    let stderr_of = |args: &[&str]| {
        stderr_of_successful_command(wmall(&[&["--config", &config], args].concat()))
    };
    assert!(
        stderr_of(&[
            "bucket",
            "create",
            "b",
            "--max-bytes",
            "1.5 gb",
            "--undelete",
            "14D"
        ])
        .contains("created bucket b")
    );
    let rules = &cluster.run_json(&["bucket", "ls"])[0]["rules"];
    assert_eq!(
        [&rules["max_bytes"], &rules["undelete_ms"]],
        [1_500_000_000u64, 14 * 86_400_000]
    );

    for name in ["one", "two"] {
        assert!(
            stderr_of(&["put", &cluster.write(name, name.as_bytes()), "b/main/"])
                .contains(&format!("stored b/main/{name}"))
        );
    }

    cluster.run(&["get", "b/main/one", "-O", &cluster.path("new/")]);
    cluster.run(&["get", "b/main/two", "-O", &cluster.path("new")]);
    for name in ["one", "two"] {
        assert_eq!(
            fs::read_to_string(cluster.path(&format!("new/{name}"))).unwrap(),
            name
        );
    }
    cluster
        .run_expecting_failure(&["put", "-", "b/main/"])
        .expect(2, "usage");

    let warned = stderr_of(&["bucket", "set", "b", "--retain", "10M"]);
    assert!(
        ["10min", "10months", "locked until 20"]
            .iter()
            .all(|part| warned.contains(part)),
        "{warned}"
    );

    // A request ID is shown only if the request reached a node, which could have logged it.
    assert!(
        cluster
            .run_expecting_failure(&["get", "b/none", "-O", "-"])
            .stderr
            .contains("request:")
    );
    assert!(
        !cluster
            .run_expecting_failure(&["put", "/no/such/file", "b/x"])
            .stderr
            .contains("request:")
    );
}

fn check_config_and_config_show_report_bad_values(cluster: &Cluster) {
    cluster.control_node("stop", "data-1", &[]);
    cluster.control_node("stop", "metadata-1", &[]);

    let cases = [
        ("data-1", "name = \"data-1\"", "name = \"data-9\""),
        ("data-1", "path = \"disk-1\"", "path = \"unmounted\""),
        ("data-1", "zone =", "identity_dir = \"missing\"\nzone ="),
        ("data-1", "zone =", "log.filter = \"a=b=c\"\nzone ="),
        ("metadata-1", "id = 1", "id = 2"),
        (
            "metadata-1",
            "join_listen =",
            "identity_dir = \"../data-1/identity\"\njoin_listen =",
        ),
    ];
    for (node, good, bad) in cases {
        let path = cluster.node_config(node);
        let role = wmall_tests::role_of(node);
        let text = fs::read_to_string(&path).unwrap();
        stderr_of_successful_command(wmall(&[
            "--config",
            &path.display().to_string(),
            role,
            "check-config",
        ]));

        assert!(text.contains(good), "{text}");
        let edited = path.with_file_name("edited.toml").display().to_string();
        fs::write(&edited, text.replace(good, bad)).unwrap();
        wmall_fails(&["--config", &edited, role, "check-config"]).expect(78, "bad_config");
    }

    let path = cluster.node_config("data-1");
    fs::write(
        &path,
        format!(
            "scrub_pass = \"soon\"\n{}",
            fs::read_to_string(&path).unwrap()
        ),
    )
    .unwrap();
    let shown = wmall_fails(&["--config", &path.display().to_string(), "config", "show"]).stderr;
    assert!(
        shown.contains("soon") && !shown.contains("unknown field"),
        "{shown}"
    );
}

fn opentelemetry_variables_are_honoured(cluster: &Cluster) {
    let collector = Collector::start();
    let put = |variables: &[(&str, &str)]| {
        let mut command = Command::new(wmall_binary_path());
        command.args([
            "--config",
            &cluster.config(),
            "put",
            &cluster.write("file", b"bytes"),
        ]);
        stderr_of_successful_command(
            command
                .env("OTEL_EXPORTER_OTLP_ENDPOINT", collector.address())
                .envs(variables.iter().copied())
                .output()
                .unwrap(),
        )
    };

    put(&[("OTEL_TRACES_EXPORTER", "none")]);
    let https = collector.address().replace("http:", "https:");
    assert!(
        put(&[("OTEL_EXPORTER_OTLP_ENDPOINT", &https)]).contains("cannot be sent over https://")
    );
    assert!(collector.spans().is_empty());

    put(&[("OTEL_SERVICE_NAME", "loader")]);
    assert_eq!(
        collector
            .spans()
            .first()
            .map(|span| span.service.clone())
            .as_deref(),
        Some("loader")
    );
}

/// These scenarios share a chain. The last scenario changes the validators.
#[test]
#[ignore = "test-all"]
fn chain_commands_explain_their_input() {
    let cluster = Cluster::up_with(&split_args(
        "--metadata 1 --data 1 --scheme 1x --validators 4 --segment-blocks 0",
    ));

    failing_transaction_is_explained_and_not_sent(&cluster);
    council_drafts_are_checked_explained_and_independent(&cluster);
}

fn failing_transaction_is_explained_and_not_sent(cluster: &Cluster) {
    let operator = cluster
        .devnet_dir()
        .join("accounts/operator.key")
        .display()
        .to_string();
    let key = cluster.path("payer.key");
    let payer = format!(
        "0x{}",
        cluster.run_json(&["chain", "key", "new", &key])["account"]
            .as_str()
            .unwrap()
    );
    fs::write(
        &key,
        format!("\u{feff}{} \r\n", fs::read_to_string(&key).unwrap()),
    )
    .unwrap();
    cluster.run(&[
        "--timeout",
        "120s",
        "chain",
        "transfer",
        "--key",
        &operator,
        &payer,
        "5",
    ]);

    let config = fs::read_to_string(cluster.config()).unwrap();
    let chain_only = cluster
        .devnet_dir()
        .join("chain-only.toml")
        .display()
        .to_string();
    fs::write(&chain_only, &config[config.find("[chain]").unwrap()..]).unwrap();
    let fails = |args: &[&str]| {
        wmall_fails(&[&["--config", &chain_only, "--timeout", "120s"], args].concat())
    };
    assert!(
        fails(&["ls", "b"])
            .expect(78, "bad_config")
            .stderr
            .contains("metadata")
    );

    let payee = "1".repeat(64);
    let transfer = ["chain", "transfer", "--key", &key, &payee, "7"];
    let simulated = fails(&transfer);
    assert!(
        simulated
            .expect(1, "no_effect")
            .stderr
            .contains("0.07 POINTS, but the balance is 0.05"),
        "{simulated:?}"
    );

    let large = cluster.write("large", &seeded_bytes(1, 70_000));
    assert!(
        fails(&["chain", "record", "--key", &key, "--topic", "t", &large])
            .stderr
            .contains("65536 bytes")
    );

    let history = || {
        cluster
            .run_json(&["chain", "history", &payer])
            .as_array()
            .unwrap()
            .len()
    };
    assert_eq!(history(), 1, "only the first transfer is in a block");

    let executed = fails(&[&transfer[..], &["--skip-simulation"]].concat());
    assert!(
        executed
            .expect(1, "no_effect")
            .stderr
            .contains("failed: insufficient balance"),
        "{executed:?}"
    );

    let junk = cluster.write("junk", &[0xfa; 300]);
    for args in [
        &["chain", "submit", &junk][..],
        &["chain", "council", "show", &junk],
        &["chain", "key", "show", &junk],
    ] {
        let message = fails(args).stderr;
        assert!(
            !message.contains(" { ") && !message.contains("Unexpected"),
            "{message}"
        );
    }
}

fn council_drafts_are_checked_explained_and_independent(cluster: &Cluster) {
    let member = cluster
        .devnet_dir()
        .join("accounts/operator.key")
        .display()
        .to_string();
    let [first, second, outsider] =
        ["first", "second", "outsider.key"].map(|name| cluster.path(name));
    let seats = cluster.run_json(&["chain", "seats"]);
    let leaving = seats["seats"][0]["key"].as_str().unwrap();
    let council = |args: &[&str]| cluster.run_json(&[&["chain", "council"], args].concat());

    for invalid in [
        ["parameters", "--set", "max_batches=0"],
        ["seats", "--remove", leaving],
    ] {
        cluster
            .run_expecting_failure(
                &[&["chain", "council"], &invalid[..], &["--out", &first]].concat(),
            )
            .expect(1, "invalid_draft");
        assert!(!Path::new(&first).exists());
    }

    let joining = cluster.run_json(&["chain", "key", "new", &outsider])["key"].clone();
    let ready = cluster.path("ready");
    cluster.run(&[
        "chain",
        "ready",
        "--key",
        &outsider,
        "--address",
        "127.0.0.1:1",
        "--out",
        &ready,
    ]);
    let swap = council(&[
        "seats",
        "--add",
        &ready,
        "--remove",
        leaving,
        "--force",
        "--out",
        &cluster.path("swap"),
    ]);
    assert_eq!(
        (&swap["added"][0], swap["removed"][0].as_str()),
        (&joining, Some(leaving))
    );

    cluster
        .run_expecting_failure(&[
            "chain",
            "council",
            "parameters",
            "--set",
            "max_batches=32",
            "--out",
            &outsider,
        ])
        .expect(2, "usage");

    council(&["parameters", "--set", "max_batches=32", "--out", &first]);
    council(&[
        "parameters",
        "--set",
        "archive_bound=2000",
        "--out",
        &second,
    ]);

    cluster
        .run_expecting_failure(&["chain", "council", "sign", "--key", &outsider, &first])
        .expect(1, "not_on_council");
    assert!(
        cluster
            .run(&["chain", "council", "show", &first])
            .contains("expires 20")
    );
    rejected_drafts_stay_unsigned(cluster, &member, &first);

    for draft in [&second, &first] {
        let signed = council(&["sign", "--key", &member, draft]);
        assert_eq!(signed["signed_by"], signed["council"]);
        assert_eq!(
            cluster.run_json(&["--timeout", "120s", "chain", "submit", draft])["code"],
            0
        );
    }

    crate::chain::assets::enact_council_subcommand(cluster, &["seats"]);
    cluster.wait_json(
        &["chain", "council", "parameters"],
        "both decisions apply",
        std::time::Duration::from_secs(60),
        |now| now["max_batches"] == 32 && now["archive_bound"] == 2000,
    );
}

fn rejected_drafts_stay_unsigned(cluster: &Cluster, member: &str, decision: &str) {
    use wmall_ledger::{Transaction, Unsigned, decode, encode};
    let account = wmall_chain_api::KeyFile::load(member.as_ref())
        .unwrap()
        .account();
    let valid = decode::<Transaction>(&std::fs::read(decision).unwrap())
        .unwrap()
        .unsigned;
    let charging = Unsigned {
        fee_payer: Some(account),
        ..valid.clone()
    };
    let mut unknown = valid.clone();
    unknown.body.payload = vec![0xff; 8];
    let save = |unsigned| {
        cluster.write(
            "altered",
            &encode(&Transaction {
                unsigned,
                signatures: Vec::new(),
            }),
        )
    };

    for (command, unsigned) in [
        (
            "council",
            Unsigned {
                sender: account,
                ..valid.clone()
            },
        ),
        ("council", charging.clone()),
        ("council", unknown.clone()),
        ("draft", unknown),
        (
            "draft",
            Unsigned {
                valid_until_ms: 1,
                ..valid
            },
        ),
    ] {
        let file = save(unsigned);
        let before = std::fs::read(&file).unwrap();
        cluster
            .run_expecting_failure(&["chain", command, "sign", "--key", member, &file])
            .expect(2, "usage");
        assert_eq!(std::fs::read(&file).unwrap(), before);
    }

    assert!(
        cluster
            .run(&["chain", "draft", "show", &save(charging)])
            .contains(&format!("paid by {}", account.address()))
    );
}
