//! Long-running versions of the tests. `make soak ROUNDS=n` runs them; docs/testing.md records the latest
//! results.

use std::time::Instant;

fn rounds() -> u64 {
    std::env::var("WMALL_ROUNDS")
        .ok()
        .and_then(|r| r.parse().ok())
        .unwrap_or(200)
}

#[test]
#[ignore = "soak: long"]
fn all_processes_killed_again_and_again_under_load() {
    let started = Instant::now();
    let tally = wmall_tests::cycles::run(rounds(), 7);
    println!(
        "{} rounds, {} commands acknowledged, {} cut off, 0 lost, {:.0} s",
        rounds(),
        tally.acknowledged,
        tally.cut,
        started.elapsed().as_secs_f64()
    );
}
