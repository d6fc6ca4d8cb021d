//! Repeatedly kills all nodes together, at random moments.

#[test]
#[ignore = "test-all"]
fn acknowledged_writes_survive_random_kills() {
    let rounds = std::env::var("WMALL_ROUNDS").map_or(10, |rounds| rounds.parse().unwrap());
    let tally = wmall_tests::cycles::run_kill_cycles(rounds, 1);

    println!("{rounds} rounds: {tally:?}");
    assert!(tally.acknowledged > 0 && tally.batched > 0, "{tally:?}");
}
