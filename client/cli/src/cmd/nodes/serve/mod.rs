//! `wmall serve`: runs a metadata node, a data node and a gateway in one process.
//!
//! The directory has the layout of `wmall cluster init`, so other nodes can join, and each node can also run alone.

mod args;
mod directory;
mod first_start;

use std::io::IsTerminal;

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, try_join_all};
use wmall_client_store::{Client, ClientConfig};
use wmall_runtime::Shutdown;

pub(crate) use self::args::ServeArgs;
use self::directory::ServedDirectory;
pub(crate) use self::directory::served_data_config;
use super::role::{install_shutdown_handlers, start_logging};
use crate::exit::Failure;
use crate::output::line;

type RunningNode = LocalBoxFuture<'static, Result<(), Failure>>;

pub(crate) async fn run(args: &ServeArgs) -> Result<(), Failure> {
    let directory = ServedDirectory::open(args)?;
    let metadata = wmall_metadata_node::ConfigFile::load(&directory.metadata_config())?;
    let data = wmall_data_node::ConfigFile::load(&directory.data_config())?;
    let gateway = wmall_gateway::ConfigFile::load(&directory.gateway_config())?;
    let client = ClientConfig::load(&directory.client_config())?;

    start_logging(
        &metadata.0.log,
        &metadata.0.traces,
        "serve",
        metadata.0.name.as_str(),
    );
    let signal = install_shutdown_handlers(false)?;
    let scheme = if gateway.tls.is_some() {
        "https"
    } else {
        "http"
    };
    let endpoint = format!("{scheme}://{}", gateway.listen);

    // Each node stops after those that need it, so that the gateway can finish its requests.
    let [after_gateway, after_data] = [(); 2].map(|()| Shutdown::new());
    let metadata = wmall_metadata_node::run_file(metadata, after_data.clone());
    let data = wmall_data_node::run_file(data, after_gateway.clone());
    let nodes: [RunningNode; 3] = [
        spawn_node(metadata, Shutdown::new(), |e| {
            Failure::from_metadata_node_error(&e)
        }),
        spawn_node(data, after_data, |e| Failure::from_data_node_error(&e)),
        spawn_node(
            wmall_gateway::run_file(gateway, signal),
            after_gateway,
            |e| Failure::node_stopped("gateway", &*e),
        ),
    ];

    let announcing = async {
        // This client stays open, and so renews the operator's certificate.
        let store = Client::open(&client).await?;
        announce(&store, &directory, &endpoint).await?;
        std::future::pending().await
    };
    tokio::select! {
        stopped = try_join_all(nodes) => stopped.map(drop),
        failed = announcing => failed,
    }
}

/// Runs a node in its own task, and requests `next` when it has stopped.
fn spawn_node<E: Send + 'static>(
    node: impl Future<Output = Result<(), E>> + Send + 'static,
    next: Shutdown,
    to_failure: fn(E) -> Failure,
) -> RunningNode {
    let task = wmall_tasks::spawn(node);
    async move {
        let ran = task
            .await
            .map_err(|e| Failure::local("a node has failed", &e))?;
        next.request();
        ran.map_err(to_failure)
    }
    .boxed_local()
}

/// Prints how to reach the store, once it accepts uploads.
async fn announce(
    store: &Client,
    directory: &ServedDirectory,
    endpoint: &str,
) -> Result<(), Failure> {
    let env_file = directory.env_file();
    let is_first_start = !env_file.exists();
    first_start::wait_until_up(store).await;
    if is_first_start {
        first_start::create_pool(store).await?;
    }
    let variables = first_start::write_env_file(store, &env_file, endpoint).await?;

    // A service's output goes to a log, which should not collect the secret.
    if is_first_start || std::io::stdout().is_terminal() {
        line(&variables)?;
    }
    let client = directory.client_config();
    let dashboard = store
        .dashboards()
        .await
        .unwrap_or_default()
        .into_iter()
        .next();
    line(&format!(
        "S3         {endpoint}, with the key in {}\ndashboard  {}\ncommands   export WMALL_CONFIG={}",
        env_file.display(),
        dashboard.unwrap_or_else(|| "off".into()),
        client.display()
    ))
}
