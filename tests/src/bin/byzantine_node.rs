//! Runs a node with injected faults.
//!
//! - Data node: `byzantine_node CONFIG FAULT…`, where a fault is `wrong-bytes`, `false-receipts`, `withhold`,
//!   `full` or `slow`.
//! - Validator: `byzantine_node CONFIG lies` forges its first response of each kind,
//!   `byzantine_node CONFIG equivocates` signs conflicting votes, and
//!   `byzantine_node CONFIG abort-at POINT` aborts at a fault injection point.

use std::path::Path;

use wmall_data_node::{Config, InjectedFaults};
use wmall_runtime::Shutdown;

fn main() {
    let mut args = std::env::args().skip(1);
    let config = args.next().expect("a configuration");
    let (config, faults) = (Path::new(&config), args.collect::<Vec<_>>());
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .unwrap();
    if config.ends_with("validator.toml") {
        runtime.block_on(validator(config, &faults));
    } else {
        runtime.block_on(data_node(config, &faults));
    }
}

async fn validator(path: &Path, args: &[String]) {
    let config = wmall_chain::Config::load(path).expect("a configuration that is one");
    match args {
        [fault] if fault == "lies" => wmall_chain::begin_lying(&config.raw.data_dir),
        [fault] if fault == "equivocates" => wmall_chain::begin_equivocating(),
        [fault, point] if fault == "abort-at" => wmall_chain::abort_at(point),
        other => panic!("{other:?} is no fault"),
    }
    wmall_runtime::logging::init(&config.raw.log);
    wmall_chain::run(config, Shutdown::new()).await.unwrap();
}

async fn data_node(path: &Path, args: &[String]) {
    let mut faults = InjectedFaults::default();
    for fault in args {
        match fault.as_str() {
            "wrong-bytes" => faults.wrong_bytes = true,
            "false-receipts" => faults.false_receipts = true,
            "withhold" => faults.withhold = true,
            "full" => faults.full = true,
            "slow" => faults.slow = true,
            other => panic!("{other} is no fault"),
        }
    }
    wmall_data_node::inject(faults);
    let config = Config::load(path).expect("a configuration that is one");
    wmall_data_node::run(config, Shutdown::new()).await.unwrap();
}
