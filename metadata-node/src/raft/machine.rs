//! Implements openraft's state machine and snapshot traits on top of `State`.

use std::fs::File;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use openraft::storage::RaftStateMachine;
use openraft::{
    AnyError, EntryPayload, ErrorSubject, ErrorVerb, LogId, OptionalSend, RaftSnapshotBuilder,
    Snapshot, SnapshotMeta, StorageError, StorageIOError, StoredMembership,
};
use tokio::sync::watch;
use wmall_kv::StoreError;
use wmall_state::State;

use super::position::{
    log_id_from_openraft, log_id_to_openraft, membership_from_openraft, membership_to_openraft,
};
use super::snapshot::SnapshotFolder;
use super::transfers::run_with_periodic_callback;
use super::wire::Entry;
use crate::types::{Member, TypeConfig};

/// Maximum number of entries applied in one atomic write batch.
const MAX_ENTRIES_PER_APPLY_BATCH: usize = 64;

/// The state machine adapter for openraft. Clones share the state.
#[derive(Clone)]
pub struct StateMachineAdapter {
    state: Arc<State>,
    snapshots: Arc<SnapshotFolder>,
    /// Publishes each new version of the cluster map.
    map_version: watch::Sender<u64>,
}

impl StateMachineAdapter {
    /// Creates an adapter for `state`.
    pub fn new(state: Arc<State>, snapshots: Arc<SnapshotFolder>) -> Self {
        let map_version = watch::Sender::new(state.map_version());
        Self {
            state,
            snapshots,
            map_version,
        }
    }

    /// Subscribes to cluster map versions. The current version is reported immediately.
    pub fn subscribe_to_map_versions(&self) -> watch::Receiver<u64> {
        let mut versions = self.map_version.subscribe();
        versions.mark_changed();
        versions
    }

    fn publish_map_version(&self) {
        let version = self.state.map_version();
        self.map_version
            .send_if_modified(|known| std::mem::replace(known, version) != version);
    }
}

fn storage_error(verb: ErrorVerb, error: &(impl std::error::Error + 'static)) -> StorageError<u64> {
    StorageIOError::new(ErrorSubject::StateMachine, verb, AnyError::new(error)).into()
}

fn worker_thread_died() -> io::Error {
    io::Error::other("the state machine's worker thread ended unexpectedly")
}

/// Applies entries in atomic batches of bounded size, since thousands can arrive together after a restart.
fn apply_in_batches(
    state: &State,
    entries: Vec<(wmall_state::LogId, wmall_state::Entry)>,
) -> Result<Vec<Bytes>, StoreError> {
    let mut answers = Vec::with_capacity(entries.len());
    let mut entries = entries.into_iter().peekable();
    while entries.peek().is_some() {
        answers.extend(state.apply(entries.by_ref().take(MAX_ENTRIES_PER_APPLY_BATCH).collect())?);
    }
    Ok(answers)
}

impl RaftSnapshotBuilder<TypeConfig> for StateMachineAdapter {
    async fn build_snapshot(&mut self) -> Result<Snapshot<TypeConfig>, StorageError<u64>> {
        let state = self.state.clone();
        let snapshots = self.snapshots.clone();
        let saved = wmall_tasks::blocking(move || snapshots.save(&state)).await;
        let saved = saved.map_err(|_| storage_error(ErrorVerb::Write, &worker_thread_died()))?;
        let (meta, file) = saved.map_err(|e| storage_error(ErrorVerb::Write, &e))?;

        Ok(Snapshot {
            meta,
            snapshot: Box::new(tokio::fs::File::from_std(file)),
        })
    }
}

impl RaftStateMachine<TypeConfig> for StateMachineAdapter {
    type SnapshotBuilder = Self;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogId<u64>>, StoredMembership<u64, Member>), StorageError<u64>> {
        let applied = self.state.applied();
        Ok((
            applied.log_id.as_ref().map(log_id_to_openraft),
            membership_to_openraft(applied.membership),
        ))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Bytes>, StorageError<u64>>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries
            .into_iter()
            .map(|entry| {
                let content = match entry.payload {
                    EntryPayload::Blank => wmall_state::Entry::Blank,
                    EntryPayload::Normal(bytes) => wmall_state::Entry::Commands(bytes),
                    EntryPayload::Membership(membership) => {
                        wmall_state::Entry::Membership(membership_from_openraft(&membership))
                    }
                };
                (log_id_from_openraft(&entry.log_id), content)
            })
            .collect::<Vec<_>>();

        // Use a blocking thread, so that a slow disk under the state database stalls only applying.
        let state = self.state.clone();
        let applied = wmall_tasks::blocking(move || apply_in_batches(&state, entries)).await;
        let applied =
            applied.map_err(|_| storage_error(ErrorVerb::Write, &worker_thread_died()))?;

        self.publish_map_version();
        applied.map_err(|e| storage_error(ErrorVerb::Write, &e))
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(
        &mut self,
    ) -> Result<Box<tokio::fs::File>, StorageError<u64>> {
        let path = self.snapshots.incoming_snapshot_path();
        let create_file = || {
            File::options()
                .read(true)
                .write(true)
                .create(true)
                .truncate(true)
                .open(path)
        };
        let file = create_file().map_err(|e| storage_error(ErrorVerb::Write, &e))?;
        Ok(Box::new(tokio::fs::File::from_std(file)))
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMeta<u64, Member>,
        mut snapshot: Box<tokio::fs::File>,
    ) -> Result<(), StorageError<u64>> {
        use tokio::io::AsyncWriteExt;
        snapshot
            .flush()
            .await
            .map_err(|e| storage_error(ErrorVerb::Write, &e))?;
        let mut received = snapshot.into_std().await;

        let state = self.state.clone();
        let snapshots = self.snapshots.clone();
        let folder = snapshots.clone();
        let installed = wmall_tasks::blocking(move || {
            let path = snapshots.publish_received_snapshot(&mut received)?;
            snapshots.restore(&path, &state)
        });
        let installed =
            run_with_periodic_callback(installed, || folder.transfers.record_receiving()).await;

        // Fail the log purge that is waiting for this snapshot.
        if !matches!(installed, Ok(Ok(_))) {
            folder.signal_install_failure();
        }

        self.publish_map_version();
        let installed =
            installed.map_err(|_| storage_error(ErrorVerb::Write, &worker_thread_died()))?;
        installed
            .map(|_| ())
            .map_err(|e| storage_error(ErrorVerb::Write, &e))
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<Snapshot<TypeConfig>>, StorageError<u64>> {
        let this = self.clone();
        let current =
            wmall_tasks::blocking(move || this.snapshots.open_or_take_snapshot(&this.state)).await;
        let current = current.map_err(|_| storage_error(ErrorVerb::Read, &worker_thread_died()))?;
        let current = current.map_err(|e| storage_error(ErrorVerb::Read, &e))?;
        Ok(current.map(|(meta, file)| Snapshot {
            meta,
            snapshot: Box::new(tokio::fs::File::from_std(file)),
        }))
    }
}
