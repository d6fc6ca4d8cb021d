//! Checks the repository against the project's own rules.

mod dependencies;

use std::process::Command;

use wmall_tests::repository_root;

use dependencies::read_cargo_metadata;

/// Debug assertions and overflow checks must stay on, although `.cargo/rustc-wrapper.sh` replaces
/// their flags.
#[test]
fn test_builds_check_assertions_and_overflows() {
    let largest = std::hint::black_box(u8::MAX);
    assert!(std::panic::catch_unwind(|| debug_assert_eq!(largest, 0)).is_err());
    assert!(std::panic::catch_unwind(|| largest + 1).is_err());
}

#[test]
fn every_crate_has_a_description() {
    for package in read_cargo_metadata()["packages"].as_array().unwrap() {
        let is_own = package["source"].is_null();
        assert!(
            !is_own || package["description"].is_string(),
            "{}",
            package["name"]
        );
    }
}

/// Most crates turn documentation tests off, because rustdoc needs seconds to find that there are none.
#[test]
fn crates_with_examples_run_doctests() {
    let metadata = read_cargo_metadata();
    let packages = metadata["packages"].as_array().unwrap().iter();
    let untested: Vec<&str> = packages
        .flat_map(|package| package["targets"].as_array().unwrap())
        .filter(|target| target["doctest"] == false)
        .filter_map(|target| target["src_path"].as_str()?.strip_suffix("lib.rs"))
        .collect();

    for file in tracked_files().iter().filter(|file| file.ends_with(".rs")) {
        let path = repository_root().join(file);
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        let has_example = text.contains("/// ```") || text.contains("//! ```");
        assert!(
            !(has_example && untested.iter().any(|source| path.starts_with(source))),
            "{file} has an example; remove `doctest = false` from its crate"
        );
    }
}

/// Checks that each ignored test's name agrees with the tier in its `ignore` reason, such as the
/// prefix `soak_` for the tier `soak`. nextest cannot see the reason, so it selects a tier's tests
/// by name.
#[test]
fn names_of_ignored_tests_match_their_tiers() {
    for file in tracked_files().iter().filter(|file| file.ends_with(".rs")) {
        let Ok(text) = std::fs::read_to_string(repository_root().join(file)) else {
            continue;
        };

        let mut lines = text.lines().map(str::trim);
        while let Some(attribute) = lines.find(|line| line.starts_with("#[ignore")) {
            let (_, name) = lines.find_map(|line| line.split_once("fn ")).unwrap();
            let is_prefix = |tier: &&str| name.starts_with(&format!("{tier}_"));
            let tier = ["soak", "real", "manual"]
                .into_iter()
                .find(is_prefix)
                .unwrap_or("test-all");
            assert_eq!(
                attribute.split(['"', ':']).nth(1),
                Some(tier),
                "{file}: {name}"
            );
        }
    }
}

#[test]
fn every_file_of_cluster_tests_is_compiled() {
    let root = repository_root().join("tests/tests");

    for file in wmall_tests::fixture::files_below(&root) {
        let mut module = file.with_extension("");
        if module.ends_with("mod") {
            module.pop();
        }
        if module == root.join("cluster") || module.ends_with("repository/main") {
            continue;
        }

        let directory = module.parent().unwrap();
        let parent = ["mod.rs", "main.rs", "cluster.rs"]
            .into_iter()
            .map(|name| directory.join(name))
            .chain([directory.with_extension("rs")])
            .find_map(|path| std::fs::read_to_string(path).ok())
            .unwrap_or_default();
        let declaration = format!("mod {};", module.file_name().unwrap().display());
        assert!(
            parent.contains(&declaration),
            "no module declares {}",
            file.display()
        );
    }
}

/// Every Rust file that a document or comment names must exist.
#[test]
fn mentioned_rust_files_exist() {
    let files = tracked_files();
    for file in files
        .iter()
        .filter(|f| (f.ends_with(".md") && *f != "CHANGELOG.md") || f.ends_with(".rs"))
    {
        let Ok(text) = std::fs::read_to_string(repository_root().join(file)) else {
            continue;
        };

        // A path in a comment refers to the comment's own crate, unless it is a full path.
        let crate_dir = if file.ends_with(".rs") {
            file.split_once("/src/").map_or("", |(own, _)| own)
        } else {
            ""
        };
        let exists = |path: &str| {
            files
                .iter()
                .any(|f| f == path || f.starts_with(crate_dir) && f.ends_with(&format!("/{path}")))
        };

        for named in text
            .split('`')
            .skip(1)
            .step_by(2)
            .filter(|word| word.ends_with(".rs"))
        {
            let is_path = named
                .chars()
                .all(|c| c.is_alphanumeric() || "_-./".contains(c));
            assert!(
                !is_path || exists(named),
                "{file} names {named}, which is not there"
            );
        }
    }
}

fn tracked_files() -> Vec<String> {
    let list = |program, args: &[&str]| {
        let output = Command::new(program)
            .args(args)
            .current_dir(repository_root())
            .output()
            .ok()?;
        output
            .status
            .success()
            .then(|| String::from_utf8(output.stdout).unwrap())
    };
    // Sources unpacked from an archive have no git repository.
    let unpacked = || {
        list(
            "find",
            &[
                ".", "(", "-name", "target", "-o", "-name", ".git", ")", "-prune", "-o", "!",
                "-type", "d", "-printf", "%P\n",
            ],
        )
    };

    list("git", &["ls-files"])
        .or_else(unpacked)
        .unwrap()
        .lines()
        .map(str::to_string)
        .collect()
}

#[test]
fn source_files_start_with_module_docs() {
    for file in tracked_files().iter().filter(|f| f.ends_with(".rs")) {
        let Ok(text) = std::fs::read_to_string(repository_root().join(file)) else {
            continue;
        };
        let test_module = file.ends_with("/tests.rs");
        assert!(
            test_module || text.starts_with("//!"),
            "{file} does not say what it is for"
        );
    }
}

#[test]
fn repository_has_no_big_files_home_paths_or_keys() {
    for file in tracked_files() {
        let path = repository_root().join(&file);
        let Ok(meta) = std::fs::metadata(&path) else {
            continue;
        };
        assert!(meta.len() < 1 << 20, "{file} has {} bytes", meta.len());

        let text = std::fs::read_to_string(&path).unwrap_or_default();
        // Concatenated at runtime, so that this file does not match itself.
        for bad in [
            ["/ro", "ot/"].concat(),
            ["/ho", "me/"].concat(),
            ["BEGIN PRIVATE", " KEY"].concat(),
        ] {
            assert!(!text.contains(&bad), "{file} contains {bad}");
        }
    }
}

/// Returns the link anchor of a Markdown heading.
fn heading_anchor(heading: &str) -> String {
    let kept = |c: char| c.is_alphanumeric() || c == ' ' || c == '-' || c == '_';
    heading
        .trim()
        .to_lowercase()
        .chars()
        .filter(|c| kept(*c))
        .collect::<String>()
        .replace(' ', "-")
}

#[test]
fn markdown_links_resolve() {
    let read = |path: &std::path::Path| std::fs::read_to_string(path).unwrap();
    let mut broken = Vec::new();
    for file in tracked_files()
        .into_iter()
        .filter(|file| file.ends_with(".md"))
    {
        let path = repository_root().join(&file);
        for link in read(&path)
            .split("](")
            .skip(1)
            .filter_map(|rest| rest.split(')').next())
        {
            if link.contains("://") {
                continue;
            }

            let (target, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = if target.is_empty() {
                path.clone()
            } else {
                path.parent().unwrap().join(target)
            };
            let has_heading = |text: String| {
                text.lines().any(|l| {
                    l.starts_with('#') && heading_anchor(l.trim_start_matches('#')) == heading
                })
            };
            if !target.exists() || (!heading.is_empty() && !has_heading(read(&target))) {
                broken.push(format!("{file}: {link}"));
            }
        }
    }

    assert!(broken.is_empty(), "{broken:#?}");
}
