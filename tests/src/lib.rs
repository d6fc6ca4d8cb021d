//! Shared harness for the cluster tests: a devnet of real processes, driven through the CLI as a user would.

pub mod anvil;
pub mod batch_load;
pub mod beside;
pub mod bridge;
pub mod browser;
pub mod byzantine;
pub mod calls;
pub mod canary;
pub mod chain;
mod cluster;
pub mod collector;
mod command;
pub mod cycles;
pub mod faketime;
pub mod faulty_node;
pub mod fixture;
pub mod flood;
pub mod history;
pub mod hostile;
mod http;
pub mod imports;
pub mod netns;
pub mod observer;
mod parties;
pub mod power;
pub mod processes;
pub mod prometheus;
pub mod reader;
pub mod reboot;
pub mod s3;
pub mod schemas;
pub mod segments;
pub mod sites;
pub mod skip;
pub mod softhsm;
pub mod status;
pub mod surface;
mod wait;
pub mod wan;

use std::path::Path;

pub use self::cluster::Cluster;
pub use self::command::{FailedCommand, wmall, wmall_binary_path, wmall_fails};
pub use self::http::{http_get, http_get_raw};
use self::wait::poll;
pub use self::wait::wait_until;

/// Returns the role of a devnet node, derived from its name.
pub fn role_of(node: &str) -> &'static str {
    match node.split('-').next() {
        Some("metadata") => "metadata-node",
        Some("validator") => "validator",
        Some("gateway") => "gateway",
        _ => "data-node",
    }
}

/// Stored files, each as its CID and its content.
pub type StoredFiles = Vec<(String, Vec<u8>)>;

/// Returns a section of a configuration, creating it if needed: generated files omit default settings.
pub fn config_section_mut<'a>(config: &'a mut toml::Table, name: &str) -> &'a mut toml::Table {
    config
        .entry(name)
        .or_insert_with(|| toml::Table::new().into())
        .as_table_mut()
        .unwrap()
}

/// Restores the metadata node with configuration `config` from a snapshot. The first node generates
/// the new incarnation; pass it as `incarnation` for the others. Returns the incarnation if other
/// nodes need it.
pub fn restore_member(config: &str, snapshot: &str, incarnation: Option<&str>) -> Option<String> {
    let mut args = vec!["--config", config, "meta", "snapshot", "restore", snapshot];
    args.extend(incarnation.iter().flat_map(|life| ["--life", life]));
    let restored = wmall(&args);
    assert!(
        restored.status.success(),
        "{}",
        String::from_utf8_lossy(&restored.stderr)
    );

    let stdout = String::from_utf8_lossy(&restored.stdout).into_owned();
    stdout
        .lines()
        .find_map(|line| line.split_once("--life "))
        .map(|(_, life)| life.trim().to_string())
}

/// Returns deterministic, incompressible pseudo-random bytes.
pub fn seeded_bytes(seed: u64, length: usize) -> Vec<u8> {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut words = vec![[0; 8]; length.div_ceil(8)];
    for word in &mut words {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        *word = state.to_le_bytes();
    }

    let mut out = words.into_flattened();
    out.truncate(length);
    out
}

/// Returns the output of `seq LAST`.
pub fn numbered_lines(last: u32) -> Vec<u8> {
    (1..=last)
        .flat_map(|number| format!("{number}\n").into_bytes())
        .collect()
}

/// Returns the root directory of the repository.
pub fn repository_root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}
