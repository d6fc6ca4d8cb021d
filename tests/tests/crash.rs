//! Repeatedly kills all nodes together, at random moments.

#[test]
#[ignore = "soak: takes a minute or more"]
fn nothing_acknowledged_is_lost_in_ten_kills_of_everything() {
    let tally = wmall_tests::cycles::run(10, 1);
    assert!(tally.acknowledged > 0 && tally.batched > 0, "{tally:?}");
}
