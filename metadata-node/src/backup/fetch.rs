//! Restores the metadata from the backups on the data nodes, for `wmall meta restore`. Internal and unstable.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, BufReader, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, future, stream};
use openraft::storage::RaftStateMachine;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::backup::{BACKUP_PART_BYTES, BackupFile, BackupRequest};
use wmall_proto::rpc::{MetadataRequest, Response};
use wmall_proto::{ErrorCode, Incarnation, MetadataAddress, NodeName, RpcError, Topology};
use wmall_state::State;
use wmall_transport::{BackupOpener, Endpoint, Identity, RecoveryKeys, Target};

use super::format_error_chain;
use super::restore::{begin_cluster, open_empty};
use crate::config::Config;
use crate::raft::{BackupFrame, SnapshotFolder, StateMachineAdapter, time_of_entry};

const CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// The number of parts of a backup that are requested at once.
const PARTS_IN_FLIGHT: usize = 4;
/// How long a former member gets to show that it is still running.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(2);

fn local_error(error: impl std::error::Error) -> RpcError {
    RpcError::new(ErrorCode::PreconditionFailed, format_error_chain(&error))
}

/// What a restore from the data nodes has brought back.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct RestoredMetadata {
    /// The data node whose backup was the base.
    pub node: NodeName,
    /// The index of the last restored log entry.
    pub index: u64,
    /// The time of that entry, in milliseconds since the Unix epoch.
    pub until_ms: u64,
    /// Whether the data nodes know of no later state. Otherwise later files were recovered without their names, and
    /// gateways wait for `wmall meta allow-access`.
    pub is_latest: bool,
}

/// The backups on the data nodes, and the cluster map on which those nodes agree.
pub struct StoredBackups {
    endpoint: Endpoint,
    identity_dir: PathBuf,
    seeds: Vec<MetadataAddress>,
    without_silent: bool,
    map: Topology,
    /// A data node that has this map.
    map_of: Option<NodeName>,
    files: Vec<(Target, BackupFile)>,
}

impl StoredBackups {
    /// Asks every data node, beginning with `seeds`, with an operator's identity.
    pub async fn find(
        identity_dir: &Path,
        seeds: &[MetadataAddress],
        without_silent: bool,
    ) -> Result<Self, RpcError> {
        let identity = Identity::load(identity_dir).map_err(local_error)?;
        let endpoint = Endpoint::client(&identity).map_err(local_error)?;
        let (map_of, map, nodes) = crate::rebuild::newest_map_and_nodes(&endpoint, seeds)
            .await
            .map_err(|error| {
                RpcError::new(ErrorCode::Unreachable, format_error_chain(&error))
                    .hint("start the data nodes, name one of them with --data, and check that --dir holds the current CA")
            })?;

        let mut files = Vec::new();
        for target in nodes {
            let request = MetadataRequest::Backup(BackupRequest::List).into();
            match endpoint.call(&target, &request, CALL_TIMEOUT).await {
                Ok(Response::Backups(listed)) => {
                    files.extend(listed.into_iter().map(|file| (target.clone(), file)))
                }
                _ if without_silent => {}
                failed => {
                    let why = failed
                        .err()
                        .map_or("unexpected response".into(), |error| error.reason);
                    let reason = format!(
                        "{} may have the newest backup, but does not list it: {why}",
                        target.node
                    );
                    return Err(RpcError::new(ErrorCode::Unreachable, reason)
                        .hint("start that node, or add --without-silent if it is lost"));
                }
            }
        }

        // The newest first.
        files.sort_by_key(|(_, file)| {
            std::cmp::Reverse((file.name.incarnation, file.name.base, file.last_index))
        });
        Ok(Self {
            endpoint,
            identity_dir: identity_dir.to_path_buf(),
            seeds: seeds.to_vec(),
            without_silent,
            map,
            map_of,
            files,
        })
    }

    /// Returns the metadata nodes that the cluster had.
    pub fn members(&self) -> &[MetadataAddress] {
        &self.map.members
    }

    /// Returns the earliest time to which the metadata can be restored.
    pub fn earliest_ms(&self) -> Option<u64> {
        let complete = self.files.iter().filter(|(_, file)| file.is_complete);
        complete.map(|(_, file)| file.name.from_ms).min()
    }

    /// Initialises the empty data directory of `config` with the metadata as of `to_ms`, or with the latest. Temporary
    /// files go to `scratch`, and so does `recovered.files` if the result is not the latest state. Fails if a member
    /// still runs.
    pub async fn restore(
        &self,
        config: &Config,
        keys: &RecoveryKeys,
        to_ms: Option<u64>,
        scratch: &Path,
    ) -> Result<RestoredMetadata, RpcError> {
        let cluster = self.endpoint.cluster();
        let (snapshots, state) = open_empty(config, cluster).map_err(local_error)?;
        let replay = Replay {
            backups: self,
            keys,
            to_ms,
            until_ms: Cell::new(0),
            last_download: Cell::new(None),
            scratch,
            snapshots: Arc::new(snapshots),
            state: Arc::new(state),
        };
        let (node, has_whole_log) = replay.run().await?;
        let Replay {
            snapshots,
            state,
            until_ms,
            ..
        } = replay;

        let restored = RestoredMetadata {
            node,
            index: state.applied().index(),
            until_ms: state.clock().now_ms.max(until_ms.get()),
            is_latest: has_whole_log && state.topology().version >= self.map.version,
        };
        if !restored.is_latest {
            // Pieces may have moved since, and newer files would be deleted as unknown.
            let [older, rebuilt] = ["older.snap", "recovered.snap"].map(|name| scratch.join(name));
            snapshots.write(&state, &older).map_err(local_error)?;
            crate::rebuild_onto(
                Some(&older),
                &self.identity_dir,
                &self.seeds,
                self.map_of.as_ref(),
                self.without_silent,
                &rebuilt,
            )
            .await
            .map_err(local_error)?;
            snapshots.restore(&rebuilt, &state).map_err(local_error)?;
        }

        let life = Incarnation(wmall_runtime::random::bytes());
        let beginning = begin_cluster(
            config,
            cluster,
            life,
            &snapshots,
            &state,
            restored.is_latest,
        );
        beginning.await.map_err(local_error)?;
        self.endpoint.close().await;
        Ok(restored)
    }

    async fn download(&self, node: &Target, file: &BackupFile, path: &Path) -> io::Result<()> {
        let read = |offset| async move {
            let request = MetadataRequest::Backup(BackupRequest::Read(file.name, offset)).into();
            self.endpoint.call(node, &request, CALL_TIMEOUT).await
        };
        let offsets = (0..file.bytes).step_by(BACKUP_PART_BYTES);
        let mut responses = stream::iter(offsets).map(read).buffered(PARTS_IN_FLIGHT);

        let mut out = File::create(path)?;
        while let Some(response) = responses.next().await {
            let Response::BackupPart(part) = response.map_err(io::Error::other)? else {
                break;
            };
            out.write_all(&part)?;
            if part.len() < BACKUP_PART_BYTES {
                break;
            }
        }
        Ok(())
    }
}

async fn check_members_are_gone(endpoint: &Endpoint, map: &Topology) -> Result<(), RpcError> {
    let checks = map.members.iter().map(|member| async move {
        let target = Target::metadata(&member.name, &member.address);
        let request = MetadataRequest::GetTopology { known: u64::MAX }.into();
        let response = endpoint.call(&target, &request, MEMBER_TIMEOUT).await;
        if response.is_err() {
            return Ok(());
        }

        let reason = format!("the metadata node {} is still running", member.name);
        Err(RpcError::new(ErrorCode::Unsafe, reason).hint(
            "stop it first; if its data is intact, `wmall meta recover --from-survivor` loses less",
        ))
    });
    future::try_join_all(checks).await.map(drop)
}

/// Loads a backup's snapshot into an empty state, and applies the log of all backups that continue it.
struct Replay<'a> {
    backups: &'a StoredBackups,
    keys: &'a RecoveryKeys,
    to_ms: Option<u64>,
    /// The time of the last applied entry.
    until_ms: Cell<u64>,
    /// The backup that is in the scratch directory, and the node that sent it.
    last_download: Cell<Option<(NodeName, BackupFile)>>,
    scratch: &'a Path,
    snapshots: Arc<SnapshotFolder>,
    state: Arc<State>,
}

impl Replay<'_> {
    fn downloaded(&self) -> PathBuf {
        self.scratch.join("downloaded")
    }

    fn open_downloaded(&self, file: &BackupFile) -> io::Result<BackupOpener<BufReader<File>>> {
        let input = BufReader::new(File::open(self.downloaded())?);
        self.keys.open(&file.name.to_string(), input)
    }

    /// Returns the node that had the base, and whether no listed backup goes further than the result.
    async fn run(&self) -> Result<(NodeName, bool), RpcError> {
        self.check_members_and_prefetch().await?;
        let (base_node, base) = self.load_base().await?;
        let same_history = self.backups.files.iter().rev();
        let same_history =
            same_history.filter(|(_, file)| file.name.incarnation == base.name.incarnation);

        let mut outcome = self.apply_log(base).await;
        for (node, file) in same_history.filter(|(_, file)| file != base) {
            let applied = self.state.applied().index();
            if let Err(error) = &outcome {
                tracing::warn!(%error, "skipping the rest of a backup");
            }
            if matches!(outcome, Ok(true)) {
                break;
            }

            outcome = Ok(false);
            if file.name.base <= applied && applied < file.last_index {
                outcome = match self.download(node, file).await {
                    Ok(()) => self.apply_log(file).await,
                    Err(error) => Err(error),
                };
            }
        }

        if let Some(error) = self.state.failed() {
            return Err(local_error(error));
        }
        if self.state.applied().log_id.is_none() {
            return Err(
                RpcError::new(ErrorCode::Corrupt, "every backup is damaged").hint(REBUILD_HINT)
            );
        }
        let reached = (base.name.incarnation, self.state.applied().index());
        let mut ends = self
            .backups
            .files
            .iter()
            .map(|(_, file)| (file.name.incarnation, file.last_index));
        Ok((base_node.node.clone(), ends.all(|end| end <= reached)))
    }

    /// Returns the backups whose snapshot is complete and old enough, newest first.
    fn possible_bases(&self) -> impl Iterator<Item = &(Target, BackupFile)> {
        self.backups.files.iter().filter(|(_, file)| {
            file.is_complete && self.to_ms.is_none_or(|to| file.name.from_ms <= to)
        })
    }

    /// Fails if a member still runs. Lost members take seconds to time out, so the likely base is downloaded meanwhile.
    async fn check_members_and_prefetch(&self) -> Result<(), RpcError> {
        let checking = check_members_are_gone(&self.backups.endpoint, &self.backups.map);
        let prefetching = async {
            if let Some((node, file)) = self.possible_bases().next() {
                // After a failure, `load_base` tries again and reports the error.
                self.download(node, file).await.ok();
            }
            Ok(())
        };
        tokio::try_join!(checking, prefetching).map(drop)
    }

    async fn download(&self, node: &Target, file: &BackupFile) -> io::Result<()> {
        let wanted = Some((node.node.clone(), *file));
        if self.last_download.take() != wanted {
            let path = self.downloaded();
            self.backups.download(node, file, &path).await?;
        }
        self.last_download.set(wanted);
        Ok(())
    }

    /// Loads the newest snapshot that is old enough and intact, and leaves its backup downloaded.
    async fn load_base(&self) -> Result<&(Target, BackupFile), RpcError> {
        let mut error = RpcError::new(
            ErrorCode::NotFound,
            "no data node has a backup of the metadata",
        );

        for candidate in self.possible_bases() {
            let (node, file) = candidate;
            match self.load_snapshot(node, file).await {
                Ok(()) => return Ok(candidate),
                Err(why) => {
                    tracing::warn!(node = %node.node, backup = %file.name, error = %why, "skipping a backup");
                    error = RpcError::new(
                        ErrorCode::Corrupt,
                        format!("no backup is usable; of the last, {why}"),
                    );
                }
            }
        }
        Err(error.hint(REBUILD_HINT))
    }

    async fn load_snapshot(&self, node: &Target, file: &BackupFile) -> io::Result<()> {
        self.download(node, file).await?;
        let mut frames = self.open_downloaded(file)?;
        if file.name.base == 0 {
            return Ok(());
        }

        // Damage after the snapshot's last part costs only log entries, so the snapshot's own hash decides.
        let path = self.scratch.join("base.snap");
        let mut out = File::create(&path)?;
        while let Ok(Some(frame)) = frames.next_frame() {
            if let Ok(BackupFrame::Snapshot(part)) = BackupFrame::decode(&frame) {
                out.write_all(&part)?;
            }
        }
        self.snapshots
            .restore(&path, &self.state)
            .map_err(io::Error::other)?;
        std::fs::remove_file(path)
    }

    /// Applies the downloaded backup's entries that continue the state. Returns whether it has reached `to_ms`.
    async fn apply_log(&self, file: &BackupFile) -> io::Result<bool> {
        let mut frames = self.open_downloaded(file)?;
        let mut machine = StateMachineAdapter::new(self.state.clone(), self.snapshots.clone());

        while let Some(frame) = frames.next_frame()? {
            let BackupFrame::Entries(mut entries) =
                BackupFrame::decode(&frame).map_err(io::Error::other)?
            else {
                continue;
            };
            let next = self.state.applied().log_id.map_or(0, |id| id.index + 1);
            entries.retain(|entry| entry.log_id.index >= next);
            if entries
                .first()
                .is_some_and(|entry| entry.log_id.index != next)
            {
                return Ok(false);
            }

            let is_late = |entry: &_| self.to_ms.is_some_and(|to| time_of_entry(entry) > Some(to));
            let first_late = entries.iter().position(is_late);
            entries.truncate(first_late.unwrap_or(entries.len()));
            let last_time = entries.iter().rev().find_map(time_of_entry);
            self.until_ms
                .set(self.until_ms.get().max(last_time.unwrap_or(0)));
            machine.apply(entries).await.map_err(io::Error::other)?;
            if first_late.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

const REBUILD_HINT: &str =
    "restore a snapshot file instead, or recover the files with `wmall meta rebuild`";
