//! The cluster tests. They form one binary, because each binary compiles the clients' generic code again.

// A test fails by panicking, also in its helper functions, and a scenario reads best in one piece.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::too_many_lines
)]

mod archive;
mod chain;
mod cli;
mod faults;
mod gateway;
mod guides;
mod model;
mod monitoring;
mod network;
mod objects;
mod operations;
mod releases;
mod repair;
mod security;

#[test]
#[ignore = "manual: the entry point of the faulty nodes that other tests start"]
fn manual_faulty_node() {
    wmall_tests::faulty_node::main();
}
