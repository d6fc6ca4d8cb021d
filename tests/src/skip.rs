//! Reports tests that cannot run on this machine. Under the nextest profile `ci`, they fail instead.

use std::io::Write;

/// Returns `can_run`. If it is false, reports that the calling test, or a part of it, is skipped.
pub fn unless(can_run: bool, reason: &str) -> bool {
    if !can_run {
        let is_ci = std::env::var("NEXTEST_PROFILE").is_ok_and(|profile| profile == "ci");
        assert!(!is_ci, "CI must run this test: {reason}");

        // Unlike `eprintln!`, this is not hidden by the test harness.
        std::io::stderr()
            .write_all(format!("\nSKIPPED: {reason}\n").as_bytes())
            .unwrap();
    }
    can_run
}

/// Returns the path of a test's real data from an environment variable, or reports the test as
/// skipped.
pub fn real_data_path_or_skip(variable: &str) -> Option<String> {
    let path = std::env::var(variable).unwrap_or_default();
    unless(
        !path.is_empty(),
        &format!("{variable} names no real data; see docs/testing.md"),
    )
    .then_some(path)
}
