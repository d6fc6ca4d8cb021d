//! The cluster tests. They form one binary, because each binary compiles the clients' generic code again.

// A test fails by panicking, also in its helper functions, and a scenario reads best in one piece.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::too_many_lines
)]

mod accounting;
mod addresses;
mod archive;
mod batches;
mod capacity;
mod chain;
mod clock;
mod commands;
mod crash;
mod dashboard;
mod deletion;
mod directories;
mod disk_faults;
mod drain;
mod errors;
mod flood;
mod fuzz_regressions;
mod gateway;
mod grants;
mod heal;
mod health;
mod hostile;
mod identity;
mod input;
mod insight;
mod lifecycle;
mod linearizable;
mod lying;
mod metadata;
mod migrate;
mod mirror;
mod model;
mod monitoring;
mod operate;
mod power;
mod protocol;
mod put_back;
mod readme;
mod real_data;
mod rebuild;
mod releases;
mod round_trip;
mod scrub;
mod second_death;
mod striped;
mod survive;
mod upgrade;
mod wan;

#[test]
#[ignore = "manual: the entry point of the faulty nodes that other tests start"]
fn manual_faulty_node() {
    wmall_tests::faulty_node::main();
}
