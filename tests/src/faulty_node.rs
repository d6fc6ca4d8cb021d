//! Runs nodes with injected faults, which `wmall` itself does not offer. The process is a second
//! copy of the running test program.
//!
//! | Role | Faults |
//! |---|---|
//! | any | `older` supports only feature level 1 |
//! | data node | `wrong-bytes`, `false-receipts`, `withhold`, `full`, `slow` |
//! | validator | `lies` forges the first response of each kind, `equivocates` signs conflicting votes, and `abort-at POINT` aborts at a fault injection point |

use std::env;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::Command;

use wmall_data_node::InjectedFaults;
use wmall_runtime::Shutdown;

const CONFIG_VAR: &str = "WMALL_FAULTY_CONFIG";
const FAULTS_VAR: &str = "WMALL_FAULTS";

/// Returns the command that runs a node with these faults. The name of `config` selects the role.
pub fn command(config: &Path, faults: &[&str]) -> Command {
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--ignored", "--nocapture", "--exact", "manual_faulty_node"]);
    command
        .env(CONFIG_VAR, config)
        .env(FAULTS_VAR, faults.join(" "));
    command
}

/// Runs the node if [`command`] started this process. Prints a fatal error to stderr.
pub fn main() {
    let Some(config) = env::var_os(CONFIG_VAR).map(PathBuf::from) else {
        return;
    };
    let runtime = tokio::runtime::Runtime::new().unwrap();

    if let Err(why) = runtime.block_on(run(&config)) {
        eprintln!("{why}");
        std::process::exit(1);
    }
}

async fn run(path: &Path) -> Result<(), Box<dyn Error>> {
    inject_faults(path, &env::var(FAULTS_VAR)?)?;
    let shutdown = Shutdown::new();
    shutdown.on_signals()?;

    if path.ends_with("validator.toml") {
        let node = wmall_chain::NodeConfig::load(path)?;
        wmall_runtime::logging::init(&node.config.raw.log);
        wmall_chain::run_node(node, shutdown).await?;
    } else if path.ends_with("metadata-node.toml") {
        wmall_metadata_node::run(wmall_metadata_node::Config::load(path)?, shutdown).await?;
    } else {
        wmall_data_node::run(wmall_data_node::Config::load(path)?, shutdown).await?;
    }
    Ok(())
}

fn inject_faults(path: &Path, faults: &str) -> Result<(), Box<dyn Error>> {
    let mut data_node_faults = InjectedFaults::default();
    let mut words = faults.split_whitespace();
    while let Some(fault) = words.next() {
        match fault {
            "older" => wmall_proto::release::pretended::know_up_to(1),
            "wrong-bytes" => data_node_faults.wrong_bytes = true,
            "false-receipts" => data_node_faults.false_receipts = true,
            "withhold" => data_node_faults.withhold = true,
            "full" => data_node_faults.full = true,
            "slow" => data_node_faults.slow = true,
            "lies" => wmall_chain::start_corrupting_responses(
                &wmall_chain::NodeConfig::load(path)?.config.raw.data_dir,
            ),
            "equivocates" => wmall_chain::begin_equivocating(),
            "abort-at" => wmall_chain::abort_at(words.next().ok_or("abort-at needs a point")?),
            other => return Err(format!("unknown fault {other}").into()),
        }
    }

    wmall_data_node::inject(data_node_faults);
    Ok(())
}
