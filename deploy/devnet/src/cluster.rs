//! Creates, starts, controls and removes a devnet whose nodes run as separate processes.

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_client_store::{Client, ClientConfig};
use wmall_proto::{PoolName, Scheme};

use crate::error::{DevnetError, io_error_at};
use crate::files::{write_cluster, write_rejoin_config};
use crate::layout::{Layout, NodeKind, NodePlan};
#[cfg(feature = "ledger")]
use crate::ledger::{explorer, production, start, validators};
use crate::plan::{UpOptions, plan_nodes};
use crate::process::{LaunchSpec, is_running, signal, wait_for_exit};
use crate::prometheus;
use crate::ready::wait_for_nodes;
use crate::state::{NodeEntry, State, StateLock};

/// Timeout for a cluster or a node to start.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Polling interval while waiting for a node to start.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long a node gets to stop before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// Current status of a devnet node.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct NodeView {
    /// The node's entry in the state file.
    #[serde(flatten)]
    pub entry: NodeEntry,
    /// Whether the node's process is running.
    pub running: bool,
}

/// Handle to the devnet in a directory.
pub struct Devnet {
    layout: Layout,
    binary: PathBuf,
    state: State,
    /// Child processes started through this handle. Unless detached, they exit when it is dropped.
    children: Vec<Child>,
    detach: bool,
}

impl Devnet {
    /// Creates a cluster in `folder` and starts it. `binary` is the `wmall` executable that the nodes run.
    ///
    /// Returns once every node is up and the initial pools exist.
    pub async fn up(
        folder: &Path,
        binary: &Path,
        options: &UpOptions,
    ) -> Result<Self, DevnetError> {
        Self::create(folder, binary, options, false).await
    }

    /// Like [`Self::up`], with a consortium's settings: a restricted chain, TLS, and one directory per party.
    ///
    /// # Errors
    ///
    /// As [`Self::up`], and if there are no validators.
    pub async fn up_production(
        folder: &Path,
        binary: &Path,
        options: &UpOptions,
    ) -> Result<Self, DevnetError> {
        if options.validators == 0 {
            return Err(DevnetError::Plan(
                "a production devnet needs validators".into(),
            ));
        }
        Self::create(folder, binary, options, true).await
    }

    async fn create(
        directory: &Path,
        binary: &Path,
        options: &UpOptions,
        is_production: bool,
    ) -> Result<Self, DevnetError> {
        let plans = plan_nodes(options, is_production)?;

        fs::create_dir_all(directory).map_err(io_error_at(directory))?;
        let lock = StateLock::take(directory)?;
        if lock.exists() {
            return Err(DevnetError::Exists(directory.display().to_string()));
        }
        crate::cleanup::check_nothing_to_overwrite(directory)?;

        #[cfg(feature = "ledger")]
        if is_production {
            production::write_rpc_credentials(directory, &plans)?;
        }
        let layout = write_cluster(directory, &plans, &options.settings)?;
        #[cfg(feature = "ledger")]
        if is_production {
            production::add_operator(&layout)?;
        }

        prometheus::write_config_and_rules(&layout, &plans)?;
        for plan in &plans {
            init_node(&layout, plan)?;
        }

        let entry = |plan: &NodePlan| NodeEntry {
            name: plan.name.clone(),
            kind: plan.kind.clone(),
            address: plan.address.clone(),
            ops: plan.ops.unwrap_or(plan.address.to_bind()),
            pid: 0,
        };
        let state = State::new(plans.iter().map(entry).collect());
        lock.write(&state)?;

        let mut devnet = Self {
            layout,
            binary: binary.to_path_buf(),
            state,
            children: Vec::new(),
            detach: options.detach,
        };
        let launched =
            (0..devnet.state.nodes.len()).try_for_each(|i| devnet.spawn_node_process(&lock, i));
        drop(lock);

        if let Err(error) = launched {
            devnet.stop_all();
            return Err(error);
        }
        if let Err(error) = devnet.wait_ready(options).await {
            // Do not leave a partial cluster running. Keep the directory for its logs.
            devnet.stop_all();
            return Err(error);
        }

        crate::cleanup::record_generated_accounts(directory).map(|()| devnet)
    }

    /// Opens the existing devnet in `folder`.
    pub fn open(folder: &Path, binary: &Path) -> Result<Self, DevnetError> {
        let state = State::read(folder)?;
        let folder = folder.canonicalize().map_err(io_error_at(folder))?;
        let layout = Layout::new(&folder);
        Ok(Self {
            layout,
            binary: binary.to_path_buf(),
            state,
            children: Vec::new(),
            detach: true,
        })
    }

    /// Returns the paths of the devnet's files.
    pub fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Connects a client to the devnet.
    pub async fn connect(&self) -> Result<Client, DevnetError> {
        let config = ClientConfig::load(&self.layout.client())
            .map_err(|e| DevnetError::Plan(e.to_string()))?;
        Ok(Client::connect(&config).await?)
    }

    /// Returns the current status of each node.
    pub fn nodes(&self) -> Vec<NodeView> {
        let view = |entry: &NodeEntry| {
            let running = is_running(entry.pid, &self.layout.config(&entry.name, &entry.kind));
            NodeView {
                entry: entry.clone(),
                running,
            }
        };
        self.state.nodes.iter().map(view).collect()
    }

    fn node_index(&self, name: &str) -> Result<usize, DevnetError> {
        self.state
            .nodes
            .iter()
            .position(|n| n.name.as_str() == name)
            .ok_or_else(|| {
                let names: Vec<&str> = self.state.nodes.iter().map(|n| n.name.as_str()).collect();
                DevnetError::UnknownNode {
                    name: name.to_string(),
                    known: names.join(", "),
                }
            })
    }

    /// Kills a node with SIGKILL to simulate a crash, and waits until its process is gone.
    pub fn kill(&mut self, name: &str) -> Result<(), DevnetError> {
        self.terminate(name, Signal::KILL)
    }

    /// Stops a node with SIGTERM and waits for it to exit. Sends SIGKILL if that takes too long.
    pub fn stop(&mut self, name: &str) -> Result<(), DevnetError> {
        self.terminate(name, Signal::TERM)
    }

    fn terminate(&mut self, name: &str, with: Signal) -> Result<(), DevnetError> {
        // Reload the state: another command may have restarted the node.
        self.state = State::read(self.layout.root())?;
        let node = self.state.nodes[self.node_index(name)?].clone();
        let config = self.layout.config(&node.name, &node.kind);

        signal(node.pid, &config, with);
        if !wait_for_exit(node.pid, &config, STOP_TIMEOUT) {
            signal(node.pid, &config, Signal::KILL);
            wait_for_exit(node.pid, &config, STOP_TIMEOUT);
        }

        self.reap_exited_children();
        Ok(())
    }

    /// Starts a stopped node.
    ///
    /// With `wipe`, deletes the node's data first: a data node starts with an empty disk, a metadata node
    /// joins as a new member, and a validator keeps only its key.
    pub async fn start(&mut self, name: &str, wipe: bool) -> Result<(), DevnetError> {
        // Another command may be starting the same node or stopping the devnet.
        let lock = StateLock::take(self.layout.root())?;
        self.state = lock.read()?;
        let i = self.node_index(name)?;
        let node = self.state.nodes[i].clone();
        let config = self.layout.config(&node.name, &node.kind);
        if is_running(node.pid, &config) {
            return Err(DevnetError::Running(name.to_string()));
        }

        if wipe && matches!(node.kind, NodeKind::MetadataNode { .. }) {
            // Release the lock: rejoining needs the cluster, which may be waiting for a node that another
            // command is starting.
            drop(lock);
            return self.rejoin_metadata_node(i).await;
        }

        #[cfg(feature = "ledger")]
        if wipe && matches!(node.kind, NodeKind::Validator { .. }) {
            validators::wipe_validator(&self.layout, &node.name, &config)?;
        }
        if wipe && matches!(node.kind, NodeKind::DataNode { .. }) {
            let disk = self.layout.node(&node.name).join("disk-1");
            fs::remove_dir_all(&disk).map_err(io_error_at(&disk))?;
            let loaded = wmall_data_node::Config::load(&config);
            let loaded = loaded.map_err(|e| DevnetError::Node(e.to_string()))?;
            wmall_data_node::init(&loaded, true).map_err(|e| DevnetError::Node(e.to_string()))?;
        }

        self.spawn_node_process(&lock, i)?;
        drop(lock);
        self.wait_started(i)
    }

    /// Wipes a metadata node and adds it back as a new member. A node that has lost its Raft state must not
    /// reuse its id, so the old member is removed first.
    async fn rejoin_metadata_node(&mut self, i: usize) -> Result<(), DevnetError> {
        let node = self.state.nodes[i].clone();
        let store = self.connect().await?;
        let members = store.status().await?.members;
        let ids = self.state.nodes.iter().filter_map(|n| match n.kind {
            NodeKind::MetadataNode { id, .. } => Some(id),
            NodeKind::DataNode { .. }
            | NodeKind::Validator { .. }
            | NodeKind::Gateway
            | NodeKind::Explorer => None,
        });
        let id = ids.chain(members.iter().map(|m| m.id)).max().unwrap_or(0) + 1;

        if let Some(old) = members.iter().find(|m| m.name == node.name.as_str()) {
            store.remove_member(old.id).await?;
        }

        let NodeKind::MetadataNode {
            join, dashboard, ..
        } = node.kind
        else {
            return Ok(());
        };
        let kind = NodeKind::MetadataNode {
            id,
            join,
            dashboard,
        };
        write_rejoin_config(&self.layout, &node.name, &kind)?;

        let data = self.layout.node(&node.name).join("data");
        fs::remove_dir_all(&data).map_err(io_error_at(&data))?;
        self.state.nodes[i].kind = kind.clone();
        let plan = NodePlan {
            name: node.name.clone(),
            kind,
            address: node.address.clone(),
            ops: Some(node.ops),
        };
        init_node(&self.layout, &plan)?;

        let lock = StateLock::take(self.layout.root())?;
        self.spawn_node_process(&lock, i)?;
        drop(lock);
        self.wait_started(i)?;

        store.add_member(id, node.name, node.address).await?;
        store.close().await;
        Ok(())
    }

    /// Waits until a node accepts connections on its operations port. Fails if the node exits or the wait
    /// times out.
    fn wait_started(&mut self, i: usize) -> Result<(), DevnetError> {
        let node = self.state.nodes[i].clone();
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            if TcpStream::connect_timeout(&node.ops, POLL_INTERVAL).is_ok() {
                return Ok(());
            }

            // Use the child handle: a new process's command line appears in `/proc` only after a delay.
            let child = self.children.iter_mut().find(|c| c.id() == node.pid);
            let ended = child.and_then(|c| c.try_wait().ok().flatten());
            let what = if let Some(status) = ended {
                format!("{} exited during startup with {status}", node.name)
            } else if Instant::now() >= deadline {
                format!("{} did not start in time", node.name)
            } else {
                std::thread::sleep(POLL_INTERVAL);
                continue;
            };
            return Err(self.not_ready_error(what));
        }
    }

    /// Stops every node and deletes the devnet's files, including all stored data.
    pub fn down(mut self) -> Result<(), DevnetError> {
        let root = self.layout.root().to_path_buf();
        let lock = StateLock::take(&root)?;
        self.state = lock.read()?;

        self.stop_known_nodes();
        lock.remove_state()?;
        crate::cleanup::remove_files(&self.layout, &self.state)?;
        lock.remove();

        // Remove the directory only if it is empty: any remaining files belong to the user.
        let _ = fs::remove_dir(&root);
        Ok(())
    }

    /// Stops every node.
    pub fn stop_all(&mut self) {
        // Lock and reload the state: another command may have started nodes, and must not start more now.
        let lock = StateLock::take(self.layout.root());
        if let Ok(now) = State::read(self.layout.root()) {
            self.state = now;
        }
        self.stop_known_nodes();
        drop(lock);
    }

    /// Stops the nodes in this handle's copy of the state, without reloading the state file.
    fn stop_known_nodes(&mut self) {
        let nodes = self.state.nodes.clone();
        for node in &nodes {
            signal(
                node.pid,
                &self.layout.config(&node.name, &node.kind),
                Signal::TERM,
            );
        }
        for node in &nodes {
            let config = self.layout.config(&node.name, &node.kind);
            if !wait_for_exit(node.pid, &config, STOP_TIMEOUT) {
                signal(node.pid, &config, Signal::KILL);
                wait_for_exit(node.pid, &config, STOP_TIMEOUT);
            }
        }
        self.reap_exited_children();
    }

    /// Reaps child processes that have exited.
    fn reap_exited_children(&mut self) {
        self.children
            .retain_mut(|child| !matches!(child.try_wait(), Ok(Some(_))));
    }

    /// Starts a node's process and records its pid in the state file. Kills the process if the pid cannot be
    /// recorded, since later commands could not find it.
    fn spawn_node_process(&mut self, lock: &StateLock, i: usize) -> Result<(), DevnetError> {
        let mut node = self.state.nodes[i].clone();
        let launch = LaunchSpec {
            binary: &self.binary,
            command: node.kind.command(),
            config: self.layout.config(&node.name, &node.kind),
            #[cfg(feature = "ledger")]
            options: explorer::command_line_options(&self.layout, &node),
            #[cfg(not(feature = "ledger"))]
            options: Vec::new(),
            log: self.layout.log(&node.name),
            tied: !self.detach,
        };

        let mut child = launch.start()?;
        node.pid = child.id();
        match lock.update_node(&node) {
            Ok(state) => {
                self.state = state;
                self.children.push(child);
                Ok(())
            }
            Err(error) => {
                let _ = child.kill();
                let _ = child.wait();
                Err(error)
            }
        }
    }

    /// Waits for the metadata leader and all data nodes, creates the initial pools and archive buckets, then
    /// waits for the validators.
    async fn wait_ready(&mut self, options: &UpOptions) -> Result<(), DevnetError> {
        let data = self
            .state
            .nodes
            .iter()
            .filter(|n| matches!(n.kind, NodeKind::DataNode { .. }))
            .count();

        let deadline = Instant::now() + START_TIMEOUT;
        let store = loop {
            match self.connect().await {
                Ok(store) => break store,
                Err(error) if Instant::now() >= deadline => return Err(error),
                Err(_) => self.fail_if_child_exited()?,
            }
        };
        wait_for_nodes(&store, data, deadline)
            .await
            .map_err(|what| self.not_ready_error(what))?;

        create_initial_pools(&store, options).await?;
        #[cfg(feature = "ledger")]
        start::prepare_store(&store, &self.layout, options, &self.state.nodes).await?;

        for i in 0..self.state.nodes.len() {
            if matches!(
                self.state.nodes[i].kind,
                NodeKind::Gateway | NodeKind::Explorer
            ) {
                self.wait_started(i)?;
            }
        }

        crate::gateway::write_env(&store, &self.layout, &self.state.nodes).await?;
        store.close().await;

        #[cfg(feature = "ledger")]
        {
            start::wait_for_chains(&self.layout, &options.settings, deadline)
                .await
                .map_err(|what| self.not_ready_error(what))?;
            start::set_up_business(&self.layout, &options.settings).await?;
        }
        Ok(())
    }

    /// Fails if a node's process has exited during startup, since it will not restart by itself.
    fn fail_if_child_exited(&mut self) -> Result<(), DevnetError> {
        for child in &mut self.children {
            if let Ok(Some(status)) = child.try_wait() {
                let what = format!(
                    "the cluster failed to start: process {} exited with {status}",
                    child.id()
                );
                return Err(self.not_ready_error(what));
            }
        }
        Ok(())
    }

    fn not_ready_error(&self, what: String) -> DevnetError {
        let logs = self.layout.root().join("logs").display().to_string();
        DevnetError::NotReady {
            what,
            seconds: START_TIMEOUT.as_secs(),
            logs,
        }
    }
}

/// Creates the initial pools, unless the cluster already has one. Uses the requested schemes, or else each
/// default scheme for which there are enough data nodes.
pub(crate) async fn create_initial_pools(
    store: &Client,
    options: &UpOptions,
) -> Result<(), DevnetError> {
    let status = store.status().await?;
    if !status.pools.is_empty() {
        return Ok(());
    }

    let defaults = [
        Scheme::Replicated { copies: 3 },
        Scheme::ReedSolomon { data: 4, parity: 2 },
    ];
    let fits = |scheme: &Scheme| status.nodes.len() >= scheme.width();
    let schemes = match options.schemes.is_empty() {
        true => defaults.into_iter().filter(fits).collect(),
        false => options.schemes.clone(),
    };

    for scheme in schemes {
        let name = scheme.to_string().replace([':', '+'], "-");
        let name = PoolName::new(name).map_err(|e| DevnetError::Plan(e.to_string()))?;
        store.create_pool(name, scheme, options.pg_bits).await?;
    }
    Ok(())
}

/// Initializes a node's data directories, as an operator would before the first start.
pub(crate) fn init_node(layout: &Layout, plan: &NodePlan) -> Result<(), DevnetError> {
    let config = layout.config(&plan.name, &plan.kind);
    let failed = |e: &dyn std::fmt::Display| DevnetError::Node(format!("{}: {e}", plan.name));
    match plan.kind {
        NodeKind::MetadataNode { .. } => {
            let config = wmall_metadata_node::Config::load(&config).map_err(|e| failed(&e))?;
            wmall_metadata_node::found(&config).map_err(|e| failed(&e))
        }
        NodeKind::DataNode { .. } => {
            let config = wmall_data_node::Config::load(&config).map_err(|e| failed(&e))?;
            wmall_data_node::init(&config, false)
                .map(|_| ())
                .map_err(|e| failed(&e))
        }
        // A validator was already initialized when its key was generated for the genesis.
        NodeKind::Validator { .. } | NodeKind::Gateway | NodeKind::Explorer => Ok(()),
    }
}
