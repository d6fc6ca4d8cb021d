//! Checks that every command in an `sh` block of the README and the documentation works as written. The
//! scripts in `tests/journeys/` take the commands from the documents and run them in a reader's order.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use wmall_tests::{repository_root, wmall_binary_path};

/// Replaces line breaks inside a command, so that each command takes one line of the `commands`
/// file that the journey scripts read.
const LINE_BREAK_PLACEHOLDER: char = '\x0b';

/// The journey scripts that have a dedicated test, each with the guides that it covers.
const GUIDES_BY_JOURNEY_SCRIPT: [(&str, &[&str]); 8] = [
    ("currencies", &["currencies"]),
    ("equity", &["equity", "association"]),
    (
        "mall",
        &["shop", "buy", "messages", "data", "rewards", "keys"],
    ),
    ("old-data", &["archive", "mirror"]),
    ("privacy", &["privacy"]),
    ("snapshots", &["snapshots"]),
    ("extensions", &["evm", "contracts"]),
    ("web", &["explorer", "phone", "till-screen"]),
];

/// Returns the commands in a document's `sh` blocks, without comments, each with the heading above it.
///
/// A command that ends in `<<EOF` includes its here-document.
fn parse_shell_commands(text: &str) -> Vec<(String, String)> {
    let text = text.replace("\\\n", "");
    let mut lines = text.lines().map(str::trim);
    let mut heading = String::new();
    let mut block = None;
    let mut all = Vec::new();

    while let Some(line) = lines.next() {
        if let Some(language) = line.strip_prefix("```") {
            block = block.is_none().then_some(language);
        } else if block == Some("sh") && !line.is_empty() && !line.starts_with('#') {
            let words: Vec<&str> = line
                .split_whitespace()
                .take_while(|word| *word != "#")
                .collect();
            let mut command = words.join(" ");
            if command.ends_with("<<EOF") {
                for line in lines
                    .by_ref()
                    .take_while(|line| *line != "EOF")
                    .chain(["EOF"])
                {
                    command.push(LINE_BREAK_PLACEHOLDER);
                    command.push_str(line);
                }
            }
            all.push((heading.clone(), command));
        } else if block.is_none() && line.starts_with('#') {
            heading = line.trim_start_matches(['#', ' ']).into();
        }
    }

    all
}

/// Returns the commands of all documents, each with its `DOCUMENT: HEADING`.
fn all_documented_commands() -> Vec<(String, String)> {
    let files_in = |name| {
        fs::read_dir(repository_root().join(name))
            .unwrap()
            .map(|entry| entry.unwrap().path())
    };
    let files = files_in("docs")
        .chain(files_in("docs/guides"))
        .chain(files_in("docs/business"))
        .chain(files_in("docs/business/guides"))
        .chain([repository_root().join("README.md")]);

    let commands_in = |path: PathBuf| {
        let name = path.file_stem().unwrap().display().to_string();
        let all = parse_shell_commands(&fs::read_to_string(path).unwrap()).into_iter();
        all.map(move |(heading, command)| (format!("{name}: {heading}"), command))
    };
    files
        .filter(|path| path.extension().is_some_and(|e| e == "md"))
        .flat_map(commands_in)
        .collect()
}

/// Runs a journey script in an empty directory. Returns the documented commands that the script
/// ran, one per line.
fn run_journey(journey: &str, commands: &[(String, String)]) -> String {
    let directory = tempfile::tempdir().unwrap();
    let table: String = commands
        .iter()
        .map(|(place, command)| format!("{place}\t{command}\n"))
        .collect();
    fs::write(directory.path().join("commands"), table).unwrap();

    let mut shell = Command::new("timeout");
    shell
        .args(["600", "bash"])
        .arg(repository_root().join(format!("tests/journeys/{journey}.sh")));
    let output = shell
        .current_dir(directory.path())
        .env("WMALL_BIN", wmall_binary_path())
        .output()
        .unwrap();

    assert!(
        output.status.success(),
        "{journey}: {}",
        String::from_utf8_lossy(&output.stdout)
    );
    fs::read_to_string(directory.path().join("typed")).unwrap()
}

/// Returns the commands in the guides of a journey in [`GUIDES_BY_JOURNEY_SCRIPT`]. With `None`, returns the
/// commands in all other documents.
fn commands_for_journey(journey: Option<&str>) -> Vec<(String, String)> {
    let mut all = all_documented_commands();
    all.retain(|(place, _)| {
        let (document, _) = place.split_once(':').unwrap();
        let owner = GUIDES_BY_JOURNEY_SCRIPT
            .iter()
            .find(|(_, guides)| guides.contains(&document));
        owner.map(|(name, _)| *name) == journey
    });
    all
}

fn assert_all_commands_ran(commands: &[(String, String)], typed: &str) {
    // `make demo` and `make test` are exempt: both build the program, and `make test` runs the
    // tests themselves.
    let typed: BTreeSet<&str> = typed.lines().chain(["make demo", "make test"]).collect();
    let left: Vec<_> = commands
        .iter()
        .filter(|(_, command)| !typed.contains(command.as_str()))
        .collect();

    assert!(
        left.is_empty(),
        "no script of tests/journeys/ types {left:#?}"
    );
}

fn assert_journey_covers_its_guides(journey: &str) {
    let commands = commands_for_journey(Some(journey));
    assert_all_commands_ran(&commands, &run_journey(journey, &commands));
}

#[test]
fn here_document_belongs_to_its_command() {
    let text = "# A\n```toml\n# B\n```\n```sh\ncat > f <<EOF\n# C\nx = 1\nEOF\nls  # D\n```\n";
    let expected = ["cat > f <<EOF\x0b# C\x0bx = 1\x0bEOF", "ls"];
    assert_eq!(
        parse_shell_commands(text),
        expected.map(|command| ("A".to_string(), command.to_string()))
    );
}

#[test]
#[ignore = "test-all: needs the programs that the guides use"]
fn documented_commands_work_in_order() {
    let commands = commands_for_journey(None);
    let typed = std::thread::scope(|scope| {
        let operator = scope.spawn(|| run_journey("node-operator", &commands));
        run_journey("devnet", &commands)
            + &run_journey("members", &commands)
            + &operator.join().unwrap()
    });

    assert_all_commands_ran(&commands, &typed);
}

#[test]
#[ignore = "test-all: follows whole guides"]
fn equity_guides_work() {
    assert_journey_covers_its_guides("equity");
}

#[test]
#[ignore = "test-all: follows whole guides"]
fn currencies_guide_works() {
    assert_journey_covers_its_guides("currencies");
}

#[test]
#[ignore = "test-all: follows whole guides"]
fn mall_guides_work() {
    assert_journey_covers_its_guides("mall");
}

#[test]
#[ignore = "test-all: needs RocksDB's tools"]
fn snapshot_guide_works() {
    assert_journey_covers_its_guides("snapshots");
}

#[test]
#[ignore = "test-all: follows whole guides"]
fn move_and_mirror_guides_work() {
    assert_journey_covers_its_guides("old-data");
}

#[test]
#[ignore = "test-all: follows whole guides"]
fn privacy_guide_works() {
    assert_journey_covers_its_guides("privacy");
}

#[test]
#[ignore = "test-all: follows whole guides"]
fn evm_and_contract_guides_work() {
    assert_journey_covers_its_guides("extensions");
}

#[test]
#[ignore = "test-all: follows whole guides"]
fn web_guides_work() {
    assert_journey_covers_its_guides("web");
}
