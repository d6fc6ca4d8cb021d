//! Reports tests that cannot run on this machine. Under the nextest profile `ci`, they fail instead, unless all that
//! they lack is the real data, which is not part of the repository.

use std::io::Write;

/// Returns `can_run`. If it is false, reports that the calling test, or a part of it, is skipped.
pub fn unless(can_run: bool, reason: &str) -> bool {
    if !can_run {
        let is_ci = std::env::var("NEXTEST_PROFILE").is_ok_and(|profile| profile == "ci");
        assert!(!is_ci, "CI must run this test: {reason}");
        report(reason);
    }
    can_run
}

/// Returns the path of a test's real data from an environment variable, or reports the test as
/// skipped.
pub fn real_data_path_or_skip(variable: &str) -> Option<String> {
    let path = |variable| std::env::var(variable).ok().filter(|path| !path.is_empty());
    let found = path(variable);
    let reason = format!("{variable} names no real data; see tests/README.md");

    // Once CI has any real data, it must have all of it.
    if path("WMALL_DATA").is_some() {
        unless(found.is_some(), &reason);
    } else if found.is_none() {
        report(&reason);
    }
    found
}

fn report(reason: &str) {
    // Unlike `eprintln!`, this is not hidden by the test harness.
    std::io::stderr()
        .write_all(format!("\nSKIPPED: {reason}\n").as_bytes())
        .unwrap();
}
