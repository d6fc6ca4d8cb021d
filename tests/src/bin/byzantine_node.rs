//! A data node that lies: `byzantine_node CONFIG FAULT…`, where a fault is `wrong-bytes`, `false-receipts`,
//! `withhold`, `full` or `slow`.

use std::path::Path;

use wmall_data_node::{Config, InjectedFaults};
use wmall_runtime::Shutdown;

fn main() {
    let mut args = std::env::args().skip(1);
    let config = args.next().expect("a configuration");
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
    let config = Config::load(Path::new(&config)).expect("a configuration that is one");
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    runtime.block_on(wmall_data_node::run(config, Shutdown::new())).unwrap();
}
