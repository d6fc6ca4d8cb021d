//! Runs a whole cluster as tasks in the calling process. It starts quickly, is easy to debug, and stops when
//! the process exits.

use std::path::Path;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use wmall_client_store::{Client, ClientConfig};
use wmall_runtime::Shutdown;

use crate::cluster::{create_initial_pools, init_node};
use crate::error::DevnetError;
use crate::files::write_cluster;
use crate::layout::{Layout, NodeKind, NodePlan};
use crate::plan::{UpOptions, plan_nodes};
use crate::ready::wait_for_nodes;

/// Timeout for the cluster to start.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A cluster that runs inside the current process.
pub struct InProcess {
    layout: Layout,
    shutdown: Shutdown,
    nodes: JoinSet<Result<(), String>>,
}

impl InProcess {
    /// Creates a cluster in `folder`, starts it, and waits until its data nodes are up and its pools exist.
    pub async fn up(folder: &Path, options: &UpOptions) -> Result<Self, DevnetError> {
        let plans = plan_nodes(options, false)?;
        let layout = write_cluster(folder, &plans, &options.settings)?;

        let shutdown = Shutdown::new();
        let mut nodes = JoinSet::new();
        for plan in &plans {
            init_node(&layout, plan)?;
            run_node(&layout, plan, &shutdown, &mut nodes)?;
        }

        let mut cluster = Self {
            layout,
            shutdown,
            nodes,
        };
        let ready = cluster.wait_ready(options).await;
        match ready {
            Ok(()) => Ok(cluster),
            Err(error) => {
                cluster.down().await;
                Err(error)
            }
        }
    }

    async fn wait_ready(&mut self, options: &UpOptions) -> Result<(), DevnetError> {
        let deadline = Instant::now() + START_TIMEOUT;
        let store = loop {
            if let Some(Ok(Err(why))) = self.nodes.try_join_next() {
                return Err(DevnetError::Node(why));
            }
            match self.connect().await {
                Ok(store) => break store,
                Err(error) if Instant::now() >= deadline => return Err(error),
                Err(_) => {}
            }
        };

        wait_for_nodes(&store, options.data as usize, deadline)
            .await
            .map_err(DevnetError::Node)?;
        create_initial_pools(&store, options).await?;
        store.close().await;
        Ok(())
    }

    /// Returns the paths of the cluster's files.
    pub fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Connects a client to the cluster.
    pub async fn connect(&self) -> Result<Client, DevnetError> {
        let config = ClientConfig::load(&self.layout.client());
        Ok(Client::connect(&config.map_err(|e| DevnetError::Plan(e.to_string()))?).await?)
    }

    /// Stops every node and waits for them.
    pub async fn down(mut self) {
        self.shutdown.request();
        while self.nodes.join_next().await.is_some() {}
    }
}

fn run_node(
    layout: &Layout,
    plan: &NodePlan,
    shutdown: &Shutdown,
    nodes: &mut JoinSet<Result<(), String>>,
) -> Result<(), DevnetError> {
    let path = layout.config(&plan.name, &plan.kind);
    let shutdown = shutdown.clone();
    let name = plan.name.clone();

    match plan.kind {
        NodeKind::MetadataNode { .. } => {
            let config = wmall_metadata_node::Config::load(&path);
            let config = config.map_err(|e| DevnetError::Node(e.to_string()))?;
            nodes.spawn(async move {
                let ran = wmall_metadata_node::run(config, shutdown).await;
                ran.map_err(|e| format!("{name}: {e}"))
            });
        }
        #[cfg(feature = "ledger")]
        NodeKind::Validator { .. } => {
            let config = wmall_chain::Config::load(&path);
            let config = config.map_err(|e| DevnetError::Node(e.to_string()))?;
            nodes.spawn(async move {
                let ran = wmall_chain::run(config, shutdown).await;
                ran.map_err(|e| format!("{name}: {e}"))
            });
        }
        NodeKind::DataNode { .. } => {
            let config = wmall_data_node::Config::load(&path);
            let config = config.map_err(|e| DevnetError::Node(e.to_string()))?;
            nodes.spawn(async move {
                let ran = wmall_data_node::run(config, shutdown).await;
                ran.map_err(|e| format!("{name}: {e}"))
            });
        }
        _ => {
            return Err(DevnetError::Plan(format!(
                "{} needs a process of its own",
                plan.name
            )));
        }
    }
    Ok(())
}
