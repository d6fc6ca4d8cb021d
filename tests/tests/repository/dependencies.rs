//! Checks the dependencies between crates, and the imports between modules.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use serde_json::Value;
use wmall_tests::{imports, repository_root};

/// The permitted dependencies of each workspace crate. Dependencies point only to lower layers.
const ALLOWED_DEPENDENCIES: &[(&str, &[&str])] = &[
    ("wmall-proto", &[]),
    ("wmall-manifest", &["wmall-proto"]),
    ("wmall-snapshot", &["wmall-proto", "wmall-manifest"]),
    ("wmall-kv", &[]),
    ("wmall-placement", &["wmall-proto"]),
    ("wmall-pages", &[]),
    (
        "wmall-insight",
        &[
            "wmall-proto",
            "wmall-base",
            "wmall-pages",
            "wmall-placement",
            "wmall-archive",
        ],
    ),
    (
        "wmall-dashboard",
        &[
            "wmall-proto",
            "wmall-pages",
            "wmall-insight",
            "wmall-snapshot",
        ],
    ),
    (
        "wmall-state",
        &[
            "wmall-proto",
            "wmall-kv",
            "wmall-manifest",
            "wmall-placement",
            "wmall-snapshot",
        ],
    ),
    ("wmall-rbft", &[]),
    ("wmall-ledger", &["wmall-rbft"]),
    ("wmall-proofs", &[]),
    ("wmall-wasm", &[]),
    (
        "wmall-chain-runtime",
        &["wmall-ledger", "wmall-proofs", "wmall-rbft", "wmall-wasm"],
    ),
    (
        "wmall-archive",
        &["wmall-proto", "wmall-ledger", "wmall-rbft"],
    ),
    ("wmall-rbft-sim", &["wmall-rbft"]),
    ("wmall-journal", &[]),
    ("wmall-traces", &[]),
    ("wmall-tasks", &[]),
    (
        "wmall-transport",
        &["wmall-tasks", "wmall-proto", "wmall-traces"],
    ),
    ("wmall-base", &["wmall-proto"]),
    (
        "wmall-runtime",
        &[
            "wmall-tasks",
            "wmall-base",
            "wmall-proto",
            "wmall-kv",
            "wmall-journal",
            "wmall-traces",
        ],
    ),
    (
        "wmall-metadata-node",
        &[
            "wmall-tasks",
            "wmall-client-light",
            "wmall-client-store",
            "wmall-dashboard",
            "wmall-insight",
            "wmall-proto",
            "wmall-kv",
            "wmall-manifest",
            "wmall-journal",
            "wmall-transport",
            "wmall-runtime",
            "wmall-traces",
            "wmall-placement",
            "wmall-snapshot",
            "wmall-state",
        ],
    ),
    (
        "wmall-data-node",
        &[
            "wmall-tasks",
            "wmall-proto",
            "wmall-kv",
            "wmall-manifest",
            "wmall-journal",
            "wmall-transport",
            "wmall-traces",
            "wmall-runtime",
        ],
    ),
    (
        "wmall-chain-api",
        &["wmall-ledger", "wmall-chain-runtime", "wmall-chain-base"],
    ),
    (
        "wmall-keys",
        &[
            "wmall-base",
            "wmall-chain-base",
            "wmall-ledger",
            "wmall-rbft",
        ],
    ),
    (
        "wmall-chain",
        &[
            "wmall-keys",
            "wmall-tasks",
            "wmall-proto",
            "wmall-kv",
            "wmall-journal",
            "wmall-runtime",
            "wmall-traces",
            "wmall-transport",
            "wmall-rbft",
            "wmall-ledger",
            "wmall-chain-runtime",
            "wmall-chain-api",
            "wmall-chain-base",
            "wmall-archive",
            "wmall-client-store",
            "wmall-manifest",
        ],
    ),
    (
        "wmall-chain-base",
        &["wmall-proto", "wmall-base", "wmall-rbft", "wmall-ledger"],
    ),
    (
        "wmall-client-store",
        &[
            "wmall-tasks",
            "wmall-proto",
            "wmall-base",
            "wmall-manifest",
            "wmall-transport",
            "wmall-rbft",
            "wmall-ledger",
            "wmall-proofs",
            "wmall-chain-base",
        ],
    ),
    (
        "wmall-client-light",
        &[
            "wmall-proto",
            "wmall-base",
            "wmall-rbft",
            "wmall-ledger",
            "wmall-archive",
            "wmall-chain-base",
        ],
    ),
    (
        "wmall-client-chain",
        &[
            "wmall-proto",
            "wmall-base",
            "wmall-rbft",
            "wmall-ledger",
            "wmall-archive",
            "wmall-proofs",
            "wmall-chain-base",
            "wmall-chain-api",
            "wmall-chain-runtime",
            "wmall-client-light",
            "wmall-client-store",
        ],
    ),
    (
        "wmall-codegen",
        &["wmall-chain-api", "wmall-chain-runtime", "wmall-ledger"],
    ),
    (
        "wmall-client",
        &["wmall-client-chain", "wmall-client-store"],
    ),
    (
        "wmall-gateway",
        &[
            "wmall-tasks",
            "wmall-proto",
            "wmall-manifest",
            "wmall-client-store",
            "wmall-transport",
            "wmall-runtime",
            "wmall-snapshot",
        ],
    ),
    (
        "wmall-till",
        &[
            "wmall-pages",
            "wmall-chain-api",
            "wmall-chain-runtime",
            "wmall-client",
            "wmall-ledger",
            "wmall-proto",
            "wmall-runtime",
        ],
    ),
    (
        "wmall-explorer",
        &[
            "wmall-tasks",
            "wmall-archive",
            "wmall-chain-api",
            "wmall-chain-runtime",
            "wmall-client",
            "wmall-pages",
            "wmall-ledger",
            "wmall-proto",
            "wmall-rbft",
            "wmall-runtime",
            "wmall-till",
            "wmall-mail",
            "wmall-data",
        ],
    ),
    (
        "wmall-mirror",
        &[
            "wmall-archive",
            "wmall-ledger",
            "wmall-proto",
            "wmall-kv",
            "wmall-manifest",
            "wmall-client-store",
            "wmall-runtime",
            "wmall-snapshot",
        ],
    ),
    (
        "wmall-evm",
        &[
            "wmall-keys",
            "wmall-chain-api",
            "wmall-chain-base",
            "wmall-chain-runtime",
            "wmall-client",
            "wmall-ledger",
            "wmall-runtime",
        ],
    ),
    (
        "wmall-mail",
        &[
            "wmall-base",
            "wmall-chain-api",
            "wmall-chain-runtime",
            "wmall-client",
            "wmall-ledger",
            "wmall-proto",
            "wmall-rbft",
        ],
    ),
    (
        "wmall-data",
        &[
            "wmall-base",
            "wmall-chain-api",
            "wmall-chain-runtime",
            "wmall-client",
            "wmall-ledger",
            "wmall-proto",
        ],
    ),
    (
        "wmall-setup",
        &[
            "wmall-archive",
            "wmall-chain",
            "wmall-chain-api",
            "wmall-client-store",
            "wmall-data-node",
            "wmall-metadata-node",
            "wmall-proto",
            "wmall-rbft",
            "wmall-runtime",
            "wmall-transport",
        ],
    ),
    ("wmall-devnet", &["*"]),
    (
        "wmall-transfer",
        &[
            "wmall-client-store",
            "wmall-manifest",
            "wmall-proto",
            "wmall-runtime",
            "wmall-snapshot",
            "wmall-tasks",
        ],
    ),
    ("wmall-cli", &["*"]),
    ("wmall-tests", &["*"]),
    ("wmall-fuzz", &["*"]),
    ("wmall-benches", &["*"]),
];

/// Crates that contain only pure logic. They must not depend, even indirectly, on any crate in `IMPURE_CRATES`.
const PURE_CRATES: &[&str] = &[
    "wmall-wasm",
    "wmall-proto",
    "wmall-kv",
    "wmall-manifest",
    "wmall-snapshot",
    "wmall-placement",
    "wmall-dashboard",
    "wmall-insight",
    "wmall-pages",
    "wmall-state",
    "wmall-rbft",
    "wmall-ledger",
    "wmall-chain-runtime",
    "wmall-proofs",
    "wmall-archive",
];
const IMPURE_CRATES: &[&str] = &[
    "tokio",
    "quinn",
    "sled",
    "lsm-tree",
    "prometheus",
    "openraft",
    "rand",
];

/// Returns the output of `cargo metadata` for the host platform only, since a fresh machine has not fetched
/// the crates of other platforms.
pub(super) fn read_cargo_metadata() -> Value {
    let version = Command::new(env!("CARGO")).arg("-vV").output().unwrap();
    let version = String::from_utf8(version.stdout).unwrap();
    let host = version
        .lines()
        .find_map(|line| line.strip_prefix("host: "))
        .unwrap();

    let output = Command::new(env!("CARGO"))
        .args([
            "metadata",
            "--format-version",
            "1",
            "--locked",
            "--offline",
            "--filter-platform",
            host,
        ])
        .current_dir(repository_root())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );

    serde_json::from_slice(&output.stdout).unwrap()
}

/// Returns the normal (not dev or build) dependencies of every package, by package ID.
fn normal_dependencies(metadata: &Value) -> BTreeMap<String, Vec<String>> {
    let nodes = metadata["resolve"]["nodes"].as_array().unwrap();
    let normal = |dep: &&Value| {
        dep["dep_kinds"]
            .as_array()
            .unwrap()
            .iter()
            .any(|k| k["kind"].is_null())
    };
    let of = |node: &Value| {
        let deps = node["deps"].as_array().unwrap().iter().filter(normal);
        let ids = deps
            .map(|d| d["pkg"].as_str().unwrap().to_string())
            .collect();
        (node["id"].as_str().unwrap().to_string(), ids)
    };
    nodes.iter().map(of).collect()
}

fn package_names(metadata: &Value) -> BTreeMap<String, String> {
    let packages = metadata["packages"].as_array().unwrap();
    let pair = |p: &Value| {
        (
            p["id"].as_str().unwrap().to_string(),
            p["name"].as_str().unwrap().to_string(),
        )
    };
    packages.iter().map(pair).collect()
}

#[test]
fn imports_go_downward_only() {
    let metadata = read_cargo_metadata();
    let names = package_names(&metadata);
    let dependencies = normal_dependencies(&metadata);
    let table: BTreeMap<&str, &[&str]> = ALLOWED_DEPENDENCIES.iter().copied().collect();

    for member in metadata["workspace_members"].as_array().unwrap() {
        let id = member.as_str().unwrap();
        let name = names[id].as_str();
        let allowed = table
            .get(name)
            .unwrap_or_else(|| panic!("{name} is not in the table of edges"));
        for dependency in &dependencies[id] {
            let other = names[dependency].as_str();
            let is_allowed =
                !other.starts_with("wmall-") || allowed.contains(&other) || allowed.contains(&"*");
            assert!(is_allowed, "{name} must not import {other}");
        }

        let used: BTreeSet<&str> = dependencies[id]
            .iter()
            .map(|other| names[other].as_str())
            .collect();
        let unused = allowed
            .iter()
            .find(|other| **other != "*" && !used.contains(*other));
        assert_eq!(
            unused, None,
            "{name} is permitted an import that it does not need"
        );
    }
}

#[test]
fn pure_crates_have_no_impure_dependencies() {
    let metadata = read_cargo_metadata();
    let names = package_names(&metadata);
    let dependencies = normal_dependencies(&metadata);

    for pure in PURE_CRATES {
        let start = names
            .iter()
            .find(|(_, n)| n == pure)
            .map(|(id, _)| id.clone())
            .unwrap();

        let mut seen = BTreeSet::new();
        let mut todo = vec![start];
        while let Some(id) = todo.pop() {
            // `zkryptium` is exempt: it uses randomness to create proofs, which execution never
            // does.
            if seen.insert(id.clone()) && names[&id] != "zkryptium" {
                let name = names[&id].as_str();
                assert!(!IMPURE_CRATES.contains(&name), "{pure} depends on {name}");
                todo.extend(dependencies[&id].iter().cloned());
            }
        }
    }
}

/// Returns the crates that `cargo tree` selects with these options, each as
/// `NAME VERSION FEATURES`. `cargo metadata` is unsuitable, because it unifies features across the
/// workspace.
fn cargo_tree(options: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args([
            "tree",
            "--locked",
            "--offline",
            "--prefix",
            "none",
            "--format",
            "{p} {f}",
        ])
        .args(options.split(' '))
        .current_dir(repository_root())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );

    String::from_utf8(output.stdout)
        .unwrap()
        .lines()
        .map(|line| line.replace(" (*)", ""))
        .collect()
}

fn crates_built_for(package: &str) -> BTreeSet<String> {
    cargo_tree(&format!("-e normal -p {package}"))
        .iter()
        .filter_map(|line| Some(line.split_once(' ')?.0.into()))
        .collect()
}

#[test]
fn storage_servers_do_not_build_the_chains_modules() {
    for server in ["wmall-metadata-node", "wmall-data-node", "wmall-gateway"] {
        assert!(
            !crates_built_for(server).contains("wmall-chain-runtime"),
            "{server}"
        );
    }
    assert!(crates_built_for("wmall-chain").contains("wmall-chain-runtime"));
}

#[test]
fn smaller_builds_leave_out_the_crates_of_other_areas() {
    let business = ["wmall-data", "wmall-evm", "wmall-explorer", "wmall-till"];
    let ledger = [
        "wmall-chain",
        "wmall-chain-runtime",
        "wmall-client",
        "wmall-keys",
        "wasmi",
    ];

    let whole = crates_built_for("wmall-cli");
    let with_ledger = crates_built_for("wmall-cli --no-default-features --features ledger");
    let store = crates_built_for("wmall-cli --no-default-features");
    let builds = |name| [&whole, &with_ledger, &store].map(|crates| crates.contains(name));

    for name in business {
        assert_eq!(builds(name), [true, false, false], "{name}");
    }
    for name in ledger {
        assert_eq!(builds(name), [true, true, false], "{name}");
    }
}

/// `make bench` builds the program together with the benchmarks, and Cargo unifies their features.
#[test]
fn store_benchmarks_do_not_change_the_program() {
    let alone = cargo_tree("-e no-dev --no-default-features -p wmall-cli");
    let together = cargo_tree("-e no-dev --no-default-features -p wmall-cli -p wmall-benches");

    let differing = Vec::from_iter(alone.difference(&together));
    assert!(
        differing.is_empty(),
        "the benchmarks add features to {differing:#?}"
    );
    assert!(
        !alone.iter().any(|line| line.contains("testing")),
        "{alone:#?}"
    );
}

/// If the features differed, `make demo` and `make test` would each compile their own copy of a
/// crate.
#[test]
fn demo_and_tests_build_with_same_features() {
    let all = cargo_tree("--workspace");
    let programs = cargo_tree("--workspace -e no-dev");
    let differing = Vec::from_iter(programs.difference(&all));
    assert!(
        differing.is_empty(),
        "enable the missing features in tests/Cargo.toml: {differing:#?}"
    );
}

#[test]
fn sdk_builds_no_server_code() {
    let crates = crates_built_for("wmall-client");
    assert!(crates.contains("quinn"));

    let servers = [
        "wmall-runtime",
        "wmall-journal",
        "sled",
        "lsm-tree",
        "axum",
        "hyper",
        "jsonrpsee-server",
        "prometheus",
    ];
    assert_eq!(
        servers.into_iter().find(|name| crates.contains(*name)),
        None
    );
}

/// Module imports must have no cycles.
#[test]
fn no_modules_import_each_other() {
    let metadata = read_cargo_metadata();
    for package in metadata["packages"].as_array().unwrap() {
        let name = package["name"].as_str().unwrap();
        let manifest = package["manifest_path"].as_str().unwrap();
        // Test-only packages are exempt.
        if !name.starts_with("wmall-")
            || ["wmall-tests", "wmall-benches", "wmall-rbft-sim"].contains(&name)
        {
            continue;
        }

        let graph =
            imports::build_import_graph(&std::path::Path::new(manifest).with_file_name("src"));
        assert_eq!(imports::import_cycles(&graph), [], "{name}");
    }
}

#[test]
fn runtime_framework_imports_no_module() {
    let mut graph = imports::build_import_graph(&repository_root().join("chain/runtime/src"));
    graph.retain(|file, _| file.starts_with("framework"));
    assert!(graph.contains_key("framework::registry"));
    assert!(
        graph
            .values()
            .flatten()
            .all(|imported| imported.starts_with("framework")),
        "{graph:?}"
    );
}
