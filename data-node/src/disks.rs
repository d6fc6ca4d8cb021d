//! The open disks of a node. An operator can attach and detach disks while the node runs.

use std::collections::BTreeSet;
use std::sync::{Arc, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use tokio::sync::{Mutex, watch};
use tokio::task::{AbortHandle, JoinSet};
use wmall_proto::ids::ClusterId;
use wmall_proto::sizing::DiskChange;
use wmall_proto::{DiskId, ErrorCode, NodeName, RpcError};
use wmall_runtime::Shutdown;
use wmall_runtime::view::{LsmLimits, LsmStore};
use wmall_tasks::SpawnBoxed;

use crate::config::DiskConfig;
use crate::disk::{DiskStore, Superblock};

/// How long requests and tasks may keep using a disk that is being closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);
const CLOSE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The disks that were open at one time.
pub(crate) type OpenDisks = Arc<Vec<Arc<DiskStore>>>;

pub(crate) struct Disks {
    cluster: ClusterId,
    open: watch::Sender<OpenDisks>,
    /// The disks that have been opening since the node started, and that no operator has detached or replaced.
    opening: std::sync::Mutex<BTreeSet<NodeName>>,
    index_limits: LsmLimits,
    /// Held during a change, so that two commands do not open one disk.
    changing: Mutex<()>,
}

impl Disks {
    pub(crate) fn new(
        cluster: ClusterId,
        open: Vec<Arc<DiskStore>>,
        opening: BTreeSet<NodeName>,
        index_limits: LsmLimits,
    ) -> Self {
        Self {
            cluster,
            open: watch::Sender::new(Arc::new(open)),
            opening: opening.into(),
            index_limits,
            changing: Mutex::default(),
        }
    }

    pub(crate) fn now(&self) -> OpenDisks {
        self.open.borrow().clone()
    }

    pub(crate) fn with_id(&self, id: DiskId) -> Option<Arc<DiskStore>> {
        let open = self.open.borrow();
        open.iter().find(|disk| disk.id() == Some(id)).cloned()
    }

    fn named(&self, name: &NodeName) -> Option<Arc<DiskStore>> {
        let open = self.open.borrow();
        open.iter().find(|disk| disk.config.name == *name).cloned()
    }

    /// Runs `task` for each disk for as long as the disk is open. After a shutdown, waits for the tasks to end.
    pub(crate) async fn run_for_each<F>(
        &self,
        shutdown: &Shutdown,
        task: impl Fn(Arc<DiskStore>) -> F,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let mut changes = self.open.subscribe();
        let mut running = JoinSet::new();
        let mut served: Vec<(Weak<DiskStore>, AbortHandle)> = Vec::new();

        loop {
            {
                let open = changes.borrow_and_update().clone();
                let is_same = |a: &Weak<_>, b: &Arc<_>| a.as_ptr() == Arc::as_ptr(b);
                let is_closed = |disk: &Weak<_>| !open.iter().any(|other| is_same(disk, other));
                for (_, closed) in served.extract_if(.., |(disk, _)| is_closed(disk)) {
                    closed.abort();
                }

                for disk in open.iter() {
                    if !served.iter().any(|(known, _)| is_same(known, disk)) {
                        let handle = running.spawn_boxed(task(disk.clone()));
                        served.push((Arc::downgrade(disk), handle));
                    }
                }
            }

            while running.try_join_next().is_some() {}
            if shutdown.or(changes.changed()).await.is_none() {
                break;
            }
        }

        while running.join_next().await.is_some() {}
    }

    fn opening(&self) -> MutexGuard<'_, BTreeSet<NodeName>> {
        self.opening.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn is_any_opening(&self) -> bool {
        !self.opening().is_empty()
    }

    pub(crate) fn is_opening(&self, name: &NodeName) -> bool {
        self.opening().contains(name)
    }

    /// Ends the wait for a disk that is opening, and adds the store that `finish` returns. Does not call `finish` if
    /// an operator has detached or replaced the disk meanwhile.
    pub(crate) async fn finish_opening(
        &self,
        name: &NodeName,
        finish: impl FnOnce() -> Option<DiskStore>,
    ) {
        let _changing = self.changing.lock().await;
        if self.is_opening(name)
            && let Some(store) = finish()
        {
            self.add(store);
        }
        self.opening().remove(name);
    }

    fn add(&self, store: DiskStore) {
        tracing::info!(disk = %store.name, "attached a disk");
        self.open
            .send_modify(|open| Arc::make_mut(open).push(Arc::new(store)));
    }

    pub(crate) async fn change(&self, change: DiskChange) -> Result<(), RpcError> {
        let _changing = self.changing.lock().await;
        match change {
            DiskChange::Attach(json) => {
                let malformed =
                    |why: serde_json::Error| RpcError::new(ErrorCode::BadRequest, why.to_string());
                self.attach(serde_json::from_str(&json).map_err(malformed)?)
                    .await
            }
            DiskChange::Detach(name) => self.close(&name).await,
        }
    }

    /// Opens a disk, unless it is open and healthy. A failed or replaced disk of that name is closed first.
    async fn attach(&self, config: DiskConfig) -> Result<(), RpcError> {
        let cannot_open = |why: &dyn std::fmt::Display| {
            let reason = format!("cannot open disk {}: {why}", config.name);
            RpcError::new(ErrorCode::PreconditionFailed, reason)
                .hint("check that the disk is mounted, and that the node's user may write to it")
        };

        let path = config.path.clone();
        let found = wmall_tasks::blocking(move || Superblock::load(&path)).await;
        let found = found
            .map_err(RpcError::internal)?
            .map_err(|why| cannot_open(&why))?;

        if let Some(open) = self.named(&config.name) {
            let is_same = open.superblock.incarnation == found.incarnation;
            let has_same_settings =
                (open.config.max_bytes, open.config.weight) == (config.max_bytes, config.weight);
            if is_same
                && has_same_settings
                && open.is_mounted_at(&config.path)
                && !open.usage().failed
            {
                return Ok(());
            }
        }
        self.remove_and_close(&config.name).await?;

        LsmStore::set_limits_under(&config.path, self.index_limits);
        let cluster = self.cluster;
        let own_config = config.clone();
        let opening = wmall_tasks::blocking(move || DiskStore::open(&own_config, cluster)).await;
        let store = opening
            .map_err(RpcError::internal)?
            .map_err(|why| cannot_open(&why))?;

        self.add(store);
        self.opening().remove(&config.name);
        Ok(())
    }

    async fn close(&self, name: &NodeName) -> Result<(), RpcError> {
        if self.named(name).is_some() && self.now().len() == 1 {
            let reason = format!("{name} is the node's only open disk");
            return Err(
                RpcError::new(ErrorCode::PreconditionFailed, reason).hint("stop the node instead")
            );
        }

        self.opening().remove(name);
        self.remove_and_close(name).await
    }

    /// Takes a disk out of service, and waits until its files are closed. Does nothing if it is not open.
    async fn remove_and_close(&self, name: &NodeName) -> Result<(), RpcError> {
        let Some(mut disk) = self.named(name) else {
            return Ok(());
        };
        self.open
            .send_modify(|open| Arc::make_mut(open).retain(|other| other.config.name != *name));

        let still_in_use = || {
            let reason = format!(
                "{name} is out of service, but its files are still open, so the drive may hang"
            );
            RpcError::new(ErrorCode::Timeout, reason).hint("try again, or restart the node")
        };
        let deadline = Instant::now() + CLOSE_TIMEOUT;
        let store = loop {
            match Arc::try_unwrap(disk) {
                Ok(store) => break store,
                Err(_) if Instant::now() >= deadline => return Err(still_in_use()),
                Err(shared) => disk = shared,
            }
            tokio::time::sleep(CLOSE_POLL_INTERVAL).await;
        };

        let closing = wmall_tasks::blocking(move || store.flush());
        let closed = tokio::time::timeout_at(deadline.into(), closing).await;
        closed
            .map_err(|_| still_in_use())?
            .map_err(RpcError::internal)?;

        tracing::info!(disk = %name, "detached a disk");
        Ok(())
    }
}
