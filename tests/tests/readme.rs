//! Each command in a code block of the README and the documentation works as a reader types it. The scripts
//! of `tests/journeys/` do what the text between the blocks says, and take the commands out of the documents.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use wmall_tests::binary;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The commands of a document, without their comments, each with the heading above it.
fn commands_of(text: &str) -> Vec<(String, String)> {
    let (mut heading, mut is_shell, mut all) = (String::new(), false, Vec::new());
    for line in text.replace("\\\n", "").lines().map(str::trim) {
        if let Some(language) = line.strip_prefix("```") {
            is_shell = language == "sh";
        } else if is_shell && !line.is_empty() {
            let words: Vec<&str> = line.split_whitespace().take_while(|word| *word != "#").collect();
            all.push((heading.clone(), words.join(" ")));
        } else if line.starts_with('#') {
            heading = line.trim_start_matches(['#', ' ']).into();
        }
    }
    all
}

/// The commands of all documents, each with `DOCUMENT: HEADING`.
fn commands() -> Vec<(String, String)> {
    let below = |folder| fs::read_dir(root().join(folder)).unwrap().map(|entry| entry.unwrap().path());
    let files = below("docs").chain(below("docs/guides")).chain([root().join("README.md")]);
    let of = |path: PathBuf| {
        let name = path.file_stem().unwrap().display().to_string();
        let all = commands_of(&fs::read_to_string(path).unwrap()).into_iter();
        all.map(move |(heading, command)| (format!("{name}: {heading}"), command))
    };
    files.filter(|path| path.extension().is_some_and(|e| e == "md")).flat_map(of).collect()
}

/// Runs a script in an empty folder. Returns the commands that it has typed, a line each.
fn follow(journey: &str, commands: &[(String, String)]) -> String {
    let folder = tempfile::tempdir().unwrap();
    let table: String = commands.iter().map(|(place, command)| format!("{place}\t{command}\n")).collect();
    fs::write(folder.path().join("commands"), table).unwrap();
    let mut shell = Command::new("timeout");
    shell.args(["600", "bash"]).arg(root().join(format!("tests/journeys/{journey}.sh")));
    let output = shell.current_dir(folder.path()).env("WMALL_BIN", binary()).output().unwrap();
    assert!(output.status.success(), "{journey}: {}", String::from_utf8_lossy(&output.stdout));
    fs::read_to_string(folder.path().join("typed")).unwrap()
}

#[test]
#[ignore = "test-all: needs the programs that the guides use"]
fn each_command_of_the_documents_works_behind_the_one_before() {
    let commands = commands();
    let typed = std::thread::scope(|scope| {
        let operator = scope.spawn(|| follow("node-operator", &commands));
        follow("devnet", &commands) + &follow("members", &commands) + &operator.join().unwrap()
    });
    // These two build the program, and the second one runs this test.
    let typed: BTreeSet<&str> = typed.lines().chain(["make demo", "make test"]).collect();
    let left: Vec<_> = commands.iter().filter(|(_, command)| !typed.contains(command.as_str())).collect();
    assert!(left.is_empty(), "no script of tests/journeys/ types {left:#?}");
}
