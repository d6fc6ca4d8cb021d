//! The leader's task that keeps a backup on three data nodes: the newest Raft snapshot, and the log as it is applied.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use openraft::RaftLogReader;
use tokio::task::{AbortHandle, JoinSet};
use wmall_insight::backup_checks::BackupFacts;
use wmall_proto::backup::{BACKUP_PART_BYTES, BackupFile, BackupName, BackupRequest};
use wmall_proto::release::BACKUP_LEVEL;
use wmall_proto::rpc::MetadataRequest;
use wmall_proto::{NodeName, RpcError, Topology};
use wmall_state::{NO_EPOCH, State};
use wmall_transport::{BackupSealer, Endpoint, Identity, Target};

use crate::leader::Liveness;
use crate::raft::{BackupFrame, LogEntry, LogStore, SnapshotFolder, is_leader, time_of_entry};
use crate::types::Raft;

/// The number of data nodes that get the backup.
const COPIES: usize = 3;
/// How often new log entries are sent.
const INTERVAL: Duration = Duration::from_secs(1);
/// A backup is written anew after this long, which replaces one that has rotted.
const MAX_BACKUP_AGE: Duration = Duration::from_secs(86_400);
/// How long other nodes take the place of one that has failed to store the backup.
const FAILURE_PAUSE: Duration = Duration::from_secs(5);
const MAX_FAILURE_PAUSE: Duration = Duration::from_secs(600);
const APPEND_TIMEOUT: Duration = Duration::from_secs(10);
const APPEND_ATTEMPTS: usize = 3;

/// When each data node last had everything that this leader had applied.
#[derive(Default)]
pub(crate) struct ShippedBackups(Mutex<BTreeMap<NodeName, Instant>>);

impl ShippedBackups {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeName, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `expected_for` is how long this leader should have been writing backups.
    pub(crate) fn facts(&self, expected_for: Option<Duration>) -> BackupFacts {
        let shipped = self.lock();
        let newest = shipped.values().max();
        let is_current = |at: &Instant| newest.is_some_and(|newest| *newest - *at < APPEND_TIMEOUT);
        let current = shipped.iter().filter(|(_, at)| is_current(at));

        BackupFacts {
            nodes: current.map(|(node, _)| node.clone()).collect(),
            age_ms: newest.map(|at| at.elapsed().as_millis() as u64),
            expected_for_ms: expected_for.map(|time| time.as_millis() as u64),
        }
    }
}

/// Returns the data nodes that get the backup: one in each zone first.
fn choose_nodes(topology: &Topology, is_usable: impl Fn(&NodeName) -> bool) -> Vec<Target> {
    let usable = topology.nodes.values().filter(|node| is_usable(&node.name));
    let mut zones = BTreeSet::new();
    let (first_in_zone, others): (Vec<_>, Vec<_>) =
        usable.partition(|node| zones.insert(&node.zone));

    let chosen = first_in_zone.into_iter().chain(others).take(COPIES);
    chosen
        .map(|node| Target::data(&node.name, &node.address))
        .collect()
}

#[derive(Clone)]
pub(crate) struct BackupShipper {
    pub(crate) raft: Raft,
    pub(crate) state: Arc<State>,
    pub(crate) log: LogStore,
    pub(crate) snapshots: Arc<SnapshotFolder>,
    pub(crate) liveness: Arc<Liveness>,
    pub(crate) endpoint: Endpoint,
    pub(crate) identity_dir: PathBuf,
    pub(crate) shipped: Arc<ShippedBackups>,
}

impl BackupShipper {
    /// Runs one stream for each chosen node while this member leads. Runs until aborted.
    pub(crate) async fn run(self) {
        let mut streams = JoinSet::new();
        let mut running: Vec<(Target, AbortHandle)> = Vec::new();
        let mut paused: BTreeMap<NodeName, (Instant, Duration)> = BTreeMap::new();

        loop {
            tokio::time::sleep(INTERVAL).await;
            while let Some(ended) = streams.try_join_next() {
                let Ok((node, error)) = ended else { continue };
                tracing::warn!(%node, %error, "cannot keep the metadata backup on a data node");

                let recent = paused
                    .get(&node)
                    .filter(|(at, _)| at.elapsed() < 2 * MAX_FAILURE_PAUSE);
                let pause = recent.map_or(FAILURE_PAUSE, |(_, pause)| {
                    MAX_FAILURE_PAUSE.min(*pause * 2)
                });
                paused.insert(node, (Instant::now(), pause));
            }

            let topology = self.state.topology();
            let (_, counters) = self.state.counters();
            let is_active = is_leader(&self.raft)
                && counters.feature_level >= BACKUP_LEVEL
                && counters.feed_epoch != NO_EPOCH;
            let silent = self.liveness.silent_nodes(&topology, Instant::now());
            // A node that was down has not refused anything, and gets the backup again when it returns.
            paused.retain(|node, _| topology.nodes.contains_key(node) && !silent.contains(node));
            self.shipped
                .lock()
                .retain(|node, _| is_active && topology.nodes.contains_key(node));

            let is_paused = |node: &_| {
                paused
                    .get(node)
                    .is_some_and(|(at, pause)| at.elapsed() < *pause)
            };
            let chosen = choose_nodes(&topology, |node| {
                is_active && !silent.contains(node) && !is_paused(node)
            });
            for (_, stream) in running.extract_if(.., |(target, stream)| {
                !chosen.contains(target) || stream.is_finished()
            }) {
                stream.abort();
            }
            for target in chosen {
                if running.iter().all(|(other, _)| *other != target) {
                    let stream = streams.spawn(self.clone().stream_to(target.clone()));
                    running.push((target, stream));
                }
            }
        }
    }

    /// Writes one backup after another to a node, until that fails.
    async fn stream_to(mut self, target: Target) -> (NodeName, RpcError) {
        let mut follows_complete_backup = false;
        loop {
            if let Err(error) = self.write_backup(&target, follows_complete_backup).await {
                return (target.node, error);
            }
            follows_complete_backup = true;
        }
    }

    /// Returns when the backup is complete, and it is time for the next one.
    async fn write_backup(
        &mut self,
        target: &Target,
        follows_complete_backup: bool,
    ) -> Result<(), RpcError> {
        let begun = Instant::now();
        let origin = self.origin();
        let (base, mut snapshot) = self.open_snapshot().await?;
        let mut next = if base == 0 { 0 } else { base + 1 };

        let first_entries = self.read_entries(next).await?;
        let first_time = first_entries.iter().find_map(time_of_entry);
        let incarnation = self.state.counters().1.rows_from;
        let name = BackupName {
            incarnation,
            base,
            // The first entries after a restore may still have the time of the restored backup.
            from_ms: first_time
                .unwrap_or_else(wmall_runtime::clock::now_ms)
                .max(crate::leader::start_ms_of_incarnation(incarnation)),
            nonce: u32::from_le_bytes(wmall_runtime::random::bytes()).into(),
        };
        let mut upload = Upload::begin(self, target, name)?;

        loop {
            // Decide first, so that this backup's log reaches the snapshot of the next.
            let is_outdated = self.origin() != origin || begun.elapsed() > MAX_BACKUP_AGE;
            let read_at = Instant::now();
            let applied = self.state.applied().index();

            while next <= applied {
                let entries = self.read_entries(next).await?;
                next += entries.len() as u64;
                upload.add(BackupFrame::Entries(entries))?;
                upload.send_full_parts().await?;
            }
            if let Some(file) = &snapshot {
                match read_part(file).await? {
                    part if part.is_empty() => snapshot = None,
                    part => upload.add(BackupFrame::Snapshot(part))?,
                }
            }
            upload
                .send_all(next.saturating_sub(1), snapshot.is_none())
                .await?;

            if snapshot.is_none() || follows_complete_backup {
                self.shipped.lock().insert(target.node.clone(), read_at);
            }
            match snapshot {
                None if is_outdated => return Ok(()),
                None => tokio::time::sleep(INTERVAL).await,
                Some(_) => {}
            }
        }
    }

    /// Returns the index of the newest snapshot and the generation of the CA. A change of either begins a new backup.
    fn origin(&self) -> (Option<u64>, u32) {
        let (stage, _) = self.endpoint.trust_stage_and_end();
        (
            *self.snapshots.watch_published_index().borrow(),
            stage.generation,
        )
    }

    /// Verifies and opens the newest snapshot. Without one, the log is still whole.
    async fn open_snapshot(&self) -> Result<(u64, Option<Arc<File>>), RpcError> {
        let snapshots = self.snapshots.clone();
        let newest = wmall_tasks::blocking(move || snapshots.newest()).await;
        let Some((meta, path)) = newest
            .map_err(RpcError::internal)?
            .map_err(RpcError::internal)?
        else {
            return Ok((0, None));
        };

        let file = File::open(path).map_err(RpcError::internal)?;
        Ok((
            meta.last_log_id.map_or(0, |id| id.index),
            Some(Arc::new(file)),
        ))
    }

    /// Returns a page of the applied entries from `first` on.
    async fn read_entries(&mut self, first: u64) -> Result<Vec<LogEntry>, RpcError> {
        let end = self.state.applied().index() + 1;
        if first >= end {
            return Ok(Vec::new());
        }

        let reading = self.log.limited_get_log_entries(first, end).await;
        let entries = reading.map_err(RpcError::internal)?;
        match entries.first() {
            Some(entry) if entry.log_id.index == first => Ok(entries),
            _ => Err(RpcError::internal(format!(
                "entry {first} is no longer in the log"
            ))),
        }
    }
}

async fn read_part(file: &Arc<File>) -> Result<Vec<u8>, RpcError> {
    let file = file.clone();
    let reading = wmall_tasks::blocking(move || {
        let mut part = Vec::with_capacity(BACKUP_PART_BYTES);
        // Leave room for the framing, so that one request carries the part.
        let read = (&*file)
            .take(BACKUP_PART_BYTES as u64 - 4096)
            .read_to_end(&mut part);
        read.map(|_| part)
    });
    reading
        .await
        .map_err(RpcError::internal)?
        .map_err(RpcError::internal)
}

/// One backup on its way to one data node.
struct Upload {
    endpoint: Endpoint,
    target: Target,
    sealer: BackupSealer,
    /// The backup as the node has it.
    file: BackupFile,
    unsent: Vec<u8>,
}

impl Upload {
    fn begin(shipper: &BackupShipper, target: &Target, name: BackupName) -> Result<Self, RpcError> {
        let identity = Identity::load(&shipper.identity_dir).map_err(RpcError::internal)?;
        let (sealer, unsent) = BackupSealer::new(&identity, &name.to_string())?;
        Ok(Self {
            endpoint: shipper.endpoint.clone(),
            target: target.clone(),
            sealer,
            file: BackupFile {
                name,
                bytes: 0,
                last_index: name.base,
                is_complete: false,
            },
            unsent,
        })
    }

    fn add(&mut self, frame: BackupFrame) -> Result<(), RpcError> {
        self.unsent.extend(self.sealer.seal(&frame.encode())?);
        Ok(())
    }

    async fn send_full_parts(&mut self) -> Result<(), RpcError> {
        while self.unsent.len() > BACKUP_PART_BYTES {
            self.send_part().await?;
        }
        Ok(())
    }

    async fn send_all(&mut self, last_index: u64, is_complete: bool) -> Result<(), RpcError> {
        self.send_full_parts().await?;
        if self.unsent.is_empty() && self.file.is_complete == is_complete {
            return Ok(());
        }

        self.file.last_index = last_index;
        self.file.is_complete = is_complete;
        self.send_part().await
    }

    async fn send_part(&mut self) -> Result<(), RpcError> {
        let rest = self
            .unsent
            .split_off(self.unsent.len().min(BACKUP_PART_BYTES));
        let part = std::mem::replace(&mut self.unsent, rest);
        self.file.bytes += part.len() as u64;
        let request = MetadataRequest::Backup(BackupRequest::Append(self.file, part)).into();

        let mut attempts = 1..APPEND_ATTEMPTS;
        loop {
            match self
                .endpoint
                .call(&self.target, &request, APPEND_TIMEOUT)
                .await
            {
                Err(error) if error.code.is_transient() && attempts.next().is_some() => {
                    tokio::time::sleep(INTERVAL).await;
                }
                result => return result.map(drop),
            }
        }
    }
}
