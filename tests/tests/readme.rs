//! The README's commands do what it says, one after another, as a reader types them. Its other code blocks
//! name machines of the reader's own, and `repository.rs` and the program's own tests hold their words.

use std::path::Path;
use std::process::Command;

use wmall_tests::{binary, bytes};

/// The journeys that need one machine, in the order of the README.
const JOURNEYS: [&str; 3] = ["Try it by hand", "For a validator", "For an ops team"];

/// Defines how the shell runs the commands: the program is built already, and those that go on for good are
/// ended.
const SHELL: &str = r#"
set -euo pipefail
cargo() { :; }
briefly() { timeout -s INT 5 "$@" > /dev/null || [ $? -eq 124 ]; }
prometheus() { briefly /usr/bin/prometheus "$@"; }
wmall() {
  case "$*" in
    top) script -qec "timeout --foreground -s INT 5 $WMALL_BIN top" /dev/null > /dev/null || [ $? -eq 124 ] ;;
    "events -f") briefly "$WMALL_BIN" "$@" ;;
    health) "$WMALL_BIN" health || [ $? -le 4 ] ;;
    "chain key new "*) "$WMALL_BIN" "$@" | awk '$1 == "account" { print $2 }' > account ;;
    *) "$WMALL_BIN" "$@" ;;
  esac
}
set -x
"#;

/// The commands below a heading, with what a reader fills in.
fn commands(heading: &str, folder: &Path) -> String {
    let readme = include_str!("../../README.md");
    let section = readme.split("\n## ").find(|section| section.starts_with(heading)).unwrap();
    let block = section.split("```sh\n").nth(1).and_then(|rest| rest.split("```").next()).unwrap();
    let net = folder.join("net").display().to_string();
    block.replace("/tmp/net", &net).replace("ACCOUNT", "\"$(cat account)\"").replace("FILE", "block-1.blk")
}

/// Ends the processes that a journey leaves.
struct Ended<'a>(&'a Path);

impl Drop for Ended<'_> {
    fn drop(&mut self) {
        let _ = Command::new(binary()).args(["devnet", "down", "--dir"]).arg(self.0.join("net")).output();
    }
}

#[test]
fn each_command_of_the_readme_works_behind_the_one_before() {
    let folder = tempfile::tempdir().unwrap();
    let _ended = Ended(folder.path());
    std::fs::write(folder.path().join("block-1.blk"), bytes(1, 3_000_000)).unwrap();
    let script: String = JOURNEYS.iter().map(|heading| commands(heading, folder.path())).collect();
    let output = Command::new("timeout")
        .args(["300", "bash", "-c", &(SHELL.to_string() + &script)])
        .current_dir(folder.path())
        .env("WMALL_BIN", binary())
        .output()
        .unwrap();
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{}: {stdout}\n{stderr}", output.status);
    assert_eq!(std::fs::read(folder.path().join("back.blk")).unwrap(), bytes(1, 3_000_000));
}
