//! Runs the programs of release 0.2.0: with the current clients, and with the real clients of that release against a
//! new and an upgraded cluster and chain.

use std::path::PathBuf;
use std::process::Command;

use wmall_tests::fixture::{V0_2_0, built_release};
use wmall_tests::{binary, repository};

use super::*;
use crate::chain::sdk::Installed;

const OPTIONS: &str =
    "--metadata 1 --data 3 --pgs 16 --validators 4 --segment-blocks 20 --merchants 2 --equity";

fn succeeds(command: &mut Command) {
    let output = command.output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&text));
}

fn run_script(cluster: &Cluster, wmall: PathBuf, name: &str) {
    let directory = tempfile::tempdir().unwrap();
    let script = release_file("v0_2_0/program.sh");
    succeeds(Command::new(script).arg(wmall).arg(cluster.folder()).arg(name).current_dir(&directory));
}

fn run_python_and_typescript(installed: &Installed<'_>, name: &str) {
    installed.shell(&format!(
        r#"cp "$REPOSITORY"/tests/releases/v0_2_0/program.* .
           python program.py {name}
           tsc --strict --skipLibCheck --module nodenext --typeRoots "$REPOSITORY/client/js/node_modules/@types" program.ts
           node program.js {name}"#
    ));
}

/// Asserts that the cluster and the chain run the newest rules, and then uses all four clients of the release.
fn run_real_clients(cluster: &Cluster, release: &Path) {
    assert_eq!(cluster.json(&["upgrade", "status"])["feature_level"], wmall_proto::release::LEVELS.len());
    wait_for_protocol(cluster, NEWEST_PROTOCOL);
    run_script(cluster, release.join("wmall"), "released");
    succeeds(Command::new(release.join("program")).arg(cluster.folder()).arg("released"));
    run_python_and_typescript(&Installed::from_source(cluster, &release.join("source")), "released");
    both_releases_share_private_data(cluster, release);
}

fn both_releases_share_private_data(cluster: &Cluster, release: &Path) {
    let script = r#"
        for writer in "$OLD" "$NEW"; do
          for reader in "$OLD" "$NEW"; do "$writer" put file both/file; "$reader" get both/file -O - | cmp file; done
          "$writer" seal rotate both
        done
        "$NEW" seal reencrypt both --purge-removed
        "$OLD" get both/file -O - | cmp file
        export WMALL_KEY=net/accounts/merchant-2.key
        "$NEW" private create both --bucket both
        record=$("$NEW" private put both file)
        "$NEW" private grant both "$("$NEW" chain key show net/accounts/merchant-1.key | grep -o 'wmall1[a-z0-9]*')" --rewrite
        "$OLD" private get both "$record" -O - --key net/accounts/merchant-1.key | cmp file"#;
    cluster.write("file", b"shared");
    cluster.run(&words("bucket create both --sealed"));
    let mut shell = Command::new("bash");
    shell.args(["-exc", script]).current_dir(cluster.path("")).env("WMALL_CONFIG", cluster.config());
    succeeds(shell.env("OLD", release.join("wmall")).env("NEW", binary()));
}

#[test]
#[ignore = "test-all: needs Python and Node.js"]
fn programs_and_clients_of_0_2_0_work_on_a_new_chain() {
    let cluster = &Cluster::up_with(&words(OPTIONS));
    run_script(cluster, binary(), "current");
    tokio::runtime::Runtime::new().unwrap().block_on(v0_2_0::program::run(&cluster.folder(), "current"));
    let installed = Installed::from_source(cluster, repository());
    run_python_and_typescript(&installed, "current");
    let names = installed
        .shell(r#"python "$REPOSITORY/tests/compat/python_names.py"; node "$REPOSITORY/tests/compat/typescript_names.mjs""#);
    assert_offers(&names.lines().map(String::from).collect(), "v0_2_0/sdk-names.txt");

    if let Some(release) = built_release(V0_2_0) {
        run_real_clients(cluster, &release);
    }
}

#[test]
#[ignore = "test-all: needs Python and Node.js"]
fn clients_of_0_2_0_work_after_their_chain_is_upgraded() {
    let Some(release) = built_release(V0_2_0) else { return };
    let cluster = &Cluster::up_by(&release.join("wmall"), &[], &words(OPTIONS));
    run_script(cluster, release.join("wmall"), "before");
    for node in cluster.nodes() {
        cluster.devnet("stop", &node, &[]);
        cluster.devnet("start", &node, &[]);
    }
    finalize(cluster);
    (4..=NEWEST_PROTOCOL).for_each(|protocol| upgrade_to(cluster, protocol));
    run_real_clients(cluster, &release);
}

#[test]
#[ignore = "test-all: builds an earlier release"]
fn health_reports_a_validator_of_0_2_0_on_a_new_chain() {
    let Some(release) = built_release(V0_2_0) else { return };
    let cluster =
        &Cluster::up_with(&words("--metadata 1 --data 1 --scheme 1x --validators 4 --segment-blocks 0"));
    cluster.devnet("stop", "validator-4", &[]);
    succeeds(
        Command::new(release.join("wmall"))
            .args(words("devnet start validator-4 --wipe --dir"))
            .arg(cluster.folder()),
    );
    cluster.wait_answer(&["health"], "the validator is reported", LONG, |health| {
        health.to_string().contains("VALIDATOR_OUTDATED")
    });
    ChainUsers::of(cluster).act();
    cluster.devnet("stop", "validator-4", &[]);
    cluster.devnet("start", "validator-4", &["--wipe"]);
    wait_for_protocol(cluster, NEWEST_PROTOCOL);
}
