//! Runs a node that poses as an earlier release: `older_node ROLE CONFIG`, where the role is `metadata-node`,
//! `data-node` or `validator`. It supports only feature level 1, and prints any fatal error to stderr.

use std::path::Path;

use wmall_runtime::Shutdown;

fn main() {
    wmall_proto::release::pretended::know_up_to(1);
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [role, config] = &args[..] else {
        panic!("older_node ROLE CONFIG")
    };
    let path = Path::new(config);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .unwrap();
    let ended = runtime.block_on(async {
        let shutdown = Shutdown::new();
        shutdown.on_signals().unwrap();
        match role.as_str() {
            "metadata-node" => {
                let config = wmall_metadata_node::Config::load(path).unwrap();
                wmall_metadata_node::run(config, shutdown)
                    .await
                    .map_err(|why| why.to_string())
            }
            "data-node" => {
                let config = wmall_data_node::Config::load(path).unwrap();
                wmall_data_node::run(config, shutdown)
                    .await
                    .map_err(|why| why.to_string())
            }
            "validator" => {
                let config = wmall_chain::Config::load(path).unwrap();
                wmall_chain::run(config, shutdown)
                    .await
                    .map_err(|why| why.to_string())
            }
            other => panic!("{other} is no role"),
        }
    });
    if let Err(why) = ended {
        eprintln!("{why}");
        std::process::exit(1);
    }
}
