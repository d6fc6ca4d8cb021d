//! Runs the test programs written for earlier releases, both with the current clients and with each
//! release's own clients. The released clients run against a new cluster and chain, and against
//! upgraded ones.

use std::process::Command;

use wmall_tests::fixture::{V0_2_0_COMMIT, V0_3_0_COMMIT, V0_4_0_COMMIT, built_release};
use wmall_tests::{repository_root, wmall_binary_path};

use super::*;
use crate::chain::sdk::InstalledSdks;

const BASE_DEVNET_OPTIONS: &str =
    "--metadata 1 --data 3 --pgs 16 --validators 4 --segment-blocks 20 --merchants 2 --equity";

/// A script line which checks that a merchant's staff list shows the permission `rates`.
///
/// Releases 0.2.0 and 0.3.0 send the same query for that list, but 0.2.0 cannot decode `rates`. The
/// real 0.3.0 client therefore sees only the staff with other permissions. See "Where 0.2.0 and
/// 0.3.0 conflict" in docs/compatibility.md.
const LIST_STAFF_EXPECTING_RATES_COMMAND: &str = "says rates member staff ls TEA";
const LIST_STAFF_COMMAND: &str = "wmall member staff ls TEA";

struct Release {
    commit: &'static str,
    protocol: u16,
    /// The directories in `tests/releases/` whose programs this release's clients run, in order.
    programs: &'static [&'static str],
    /// The devnet options that the programs need in addition to [`BASE_DEVNET_OPTIONS`].
    options: &'static [&'static str],
}

const RELEASE_0_2_0: Release = Release {
    commit: V0_2_0_COMMIT,
    protocol: 3,
    programs: &["v0_2_0"],
    options: &[],
};
const RELEASE_0_3_0: Release = Release {
    commit: V0_3_0_COMMIT,
    protocol: 4,
    programs: &["v0_2_0", "v0_3_0"],
    options: &["--explorer"],
};
const LATEST_RELEASE: Release = Release {
    commit: V0_4_0_COMMIT,
    protocol: 5,
    programs: &["v0_2_0", "v0_3_0", "v0_4_0"],
    options: &["--explorer"],
};

fn assert_succeeds(command: &mut Command) {
    let output = command.output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    assert!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&text)
    );
}

impl Release {
    fn start_cluster(&self, wmall: &Path) -> Cluster {
        Cluster::up_with_binary(
            wmall,
            &[],
            &[&split_args(BASE_DEVNET_OPTIONS), self.options].concat(),
        )
    }

    fn run_scripts(&self, cluster: &Cluster, wmall: &Path, name: &str) {
        let directory = tempfile::tempdir().unwrap();
        for program in self.programs {
            let path = release_file(program).join("program.sh");
            let mut script = fs::read_to_string(&path).unwrap();
            if self.commit == V0_3_0_COMMIT && name != "before" {
                script = script.replace(LIST_STAFF_EXPECTING_RATES_COMMAND, LIST_STAFF_COMMAND);
            }

            assert_succeeds(
                Command::new("bash")
                    .args(["-c", &script])
                    .arg(path)
                    .arg(wmall)
                    .arg(cluster.devnet_dir())
                    .arg(name)
                    .current_dir(&directory),
            );
        }
    }

    fn run_python_and_typescript(&self, installed: &InstalledSdks<'_>, name: &str) {
        for program in self.programs {
            installed.run_shell_script(&format!(
                r#"cp "$REPOSITORY"/tests/releases/{program}/program.* .
                   python program.py {name}
                   tsc --strict --skipLibCheck --module nodenext --types node --typeRoots "$REPOSITORY/client/js/node_modules/@types" program.ts
                   node program.js {name}"#
            ));
        }
    }

    /// Asserts that the cluster and the chain run the newest rules, and then uses all four clients
    /// of the release.
    fn run_real_clients(&self, cluster: &Cluster) {
        let Some(built) = built_release(self.commit) else {
            return;
        };

        assert_eq!(
            cluster.run_json(&["upgrade", "status"])["feature_level"],
            wmall_proto::release::LEVELS.len()
        );
        wait_for_protocol(cluster, NEWEST_PROTOCOL);

        self.run_scripts(cluster, &built.join("wmall"), "released");
        for program in self.programs {
            assert_succeeds(
                Command::new(built.join(program))
                    .arg(cluster.devnet_dir())
                    .arg("released"),
            );
        }
        self.run_python_and_typescript(
            &InstalledSdks::from_source(cluster, &built.join("source")),
            "released",
        );
        both_releases_share_private_data(cluster, &built);
    }

    fn run_real_clients_across_an_upgrade(&self) {
        let Some(built) = built_release(self.commit) else {
            return;
        };
        let cluster = &self.start_cluster(&built.join("wmall"));
        self.run_scripts(cluster, &built.join("wmall"), "before");

        for node in cluster.nodes() {
            cluster.control_node("stop", &node, &[]);
            cluster.control_node("start", &node, &[]);
        }
        upgrade_from(cluster, self.protocol);
        self.run_real_clients(cluster);
    }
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
    cluster.run(&split_args("bucket create both --sealed"));
    let mut shell = Command::new("bash");
    shell
        .args(["-exc", script])
        .current_dir(cluster.path(""))
        .env("WMALL_CONFIG", cluster.config());
    assert_succeeds(
        shell
            .env("OLD", release.join("wmall"))
            .env("NEW", wmall_binary_path()),
    );
}

#[test]
#[ignore = "test-all: needs Python and Node.js"]
fn released_programs_and_clients_work_on_a_new_chain() {
    let cluster = &LATEST_RELEASE.start_cluster(&wmall_binary_path());
    LATEST_RELEASE.run_scripts(cluster, &wmall_binary_path(), "current");
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(v0_2_0::program::run(&cluster.devnet_dir(), "current"));
    runtime.block_on(v0_3_0::program::run(&cluster.devnet_dir(), "current"));
    runtime.block_on(v0_4_0::program::run(&cluster.devnet_dir(), "current"));
    let installed = InstalledSdks::from_source(cluster, repository_root());
    LATEST_RELEASE.run_python_and_typescript(&installed, "current");

    let names = installed
        .run_shell_script(r#"python "$REPOSITORY/tests/compat/python_names.py"; node "$REPOSITORY/tests/compat/typescript_names.mjs""#);
    let names = names.lines().map(String::from).collect();
    for release in LATEST_RELEASE.programs {
        assert_has_recorded_interface(&names, &format!("{release}/sdk-names.txt"));
    }

    LATEST_RELEASE.run_real_clients(cluster);
}

#[test]
#[ignore = "test-all: needs Python and Node.js"]
fn released_clients_work_after_their_chain_is_upgraded() {
    LATEST_RELEASE.run_real_clients_across_an_upgrade();
}

#[test]
#[ignore = "soak: builds an older release"]
fn soak_clients_of_0_3_0_work_on_a_new_and_an_upgraded_chain() {
    RELEASE_0_3_0.run_real_clients(&RELEASE_0_3_0.start_cluster(&wmall_binary_path()));
    RELEASE_0_3_0.run_real_clients_across_an_upgrade();
}

#[test]
#[ignore = "soak: builds an older release"]
fn soak_clients_of_0_2_0_work_on_a_new_and_an_upgraded_chain() {
    RELEASE_0_2_0.run_real_clients(&RELEASE_0_2_0.start_cluster(&wmall_binary_path()));
    RELEASE_0_2_0.run_real_clients_across_an_upgrade();
}

#[test]
#[ignore = "soak: builds an older release"]
fn soak_health_reports_a_validator_of_0_2_0_on_a_new_chain() {
    let Some(release) = built_release(V0_2_0_COMMIT) else {
        return;
    };
    let cluster = &Cluster::up_with(&split_args(
        "--metadata 1 --data 1 --scheme 1x --validators 4 --segment-blocks 0",
    ));

    cluster.control_node("stop", "validator-4", &[]);
    assert_succeeds(
        Command::new(release.join("wmall"))
            .args(split_args("devnet start validator-4 --wipe --dir"))
            .arg(cluster.devnet_dir()),
    );
    cluster.wait_json(
        &["health"],
        "the validator is reported",
        WAIT_TIMEOUT,
        |health| health.to_string().contains("VALIDATOR_OUTDATED"),
    );

    ChainUsers::of(cluster).submit_and_await_finality();
    cluster.control_node("stop", "validator-4", &[]);
    cluster.control_node("start", "validator-4", &["--wipe"]);
    wait_for_protocol(cluster, NEWEST_PROTOCOL);
}
