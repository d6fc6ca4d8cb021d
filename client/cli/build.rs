//! Records the Git commit and the build for `wmall --version`. Outside a checkout, set the commit with the variable `WMALL_COMMIT`.

use std::process::Command;

fn run_git(args: &[&str]) -> Option<String> {
    let output = Command::new("git")
        .args(args)
        .output()
        .ok()
        .filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_string())
}

fn commit_of_checkout() -> Option<String> {
    // Debug builds use a fixed text in place of the commit hash. Otherwise each commit would
    // recompile the program and the cluster tests.
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        return Some("development".into());
    }

    // Give up unless Git tracks this file, because the sources may have been unpacked inside an
    // unrelated repository.
    run_git(&["ls-files", "--error-unmatch", "build.rs"])?;

    // Rerun this script when `HEAD` or its reflog changes. The reflog changes with every commit and
    // checkout.
    let watched = ["HEAD", "logs/HEAD"]
        .into_iter()
        .filter_map(|file| run_git(&["rev-parse", "--git-path", file]));
    for path in watched.filter(|path| std::path::Path::new(path).exists()) {
        println!("cargo::rerun-if-changed={path}");
    }

    run_git(&["rev-parse", "--short=12", "HEAD"])
}

fn main() {
    println!("cargo::rerun-if-env-changed=WMALL_COMMIT");
    let commit = std::env::var("WMALL_COMMIT")
        .ok()
        .filter(|commit| !commit.is_empty())
        .or_else(commit_of_checkout);
    println!(
        "cargo::rustc-env=WMALL_BUILD_COMMIT={}",
        commit.as_deref().unwrap_or("unknown")
    );

    // deploy/dist.sh names a package after the suffix of `wmall --version`.
    let (name, suffix) = match (cfg!(feature = "ledger"), cfg!(feature = "business")) {
        (_, true) => ("default", ""),
        (true, false) => ("ledger", " ledger"),
        (false, false) => ("store", " store"),
    };
    println!("cargo::rustc-env=WMALL_BUILD_NAME={name}");
    println!("cargo::rustc-env=WMALL_BUILD_SUFFIX={suffix}");
}
