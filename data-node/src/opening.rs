//! Opens a node's disks at start-up, each on its own thread.
//!
//! A disk that hangs or rebuilds its index does not keep the others offline. The node starts without it, and the disk
//! joins when it is ready, like one that an operator attaches.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};
use wmall_proto::NodeName;
use wmall_proto::ids::ClusterId;

use crate::config::{Config, DiskConfig};
use crate::disk::{DiskError, DiskStore, FormatError, KnownDisks};
use crate::disks::Disks;
use crate::run_error::RunError;

/// How long the node waits for its other disks once one is open. A disk that joins later makes the node compare all its
/// pieces with the metadata.
const SLOW_DISK_GRACE: Duration = Duration::from_secs(15);
/// How long a late disk waits for its next attempt if the process is out of file descriptors or memory.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

type Outcome = (DiskConfig, Result<DiskStore, DiskError>);

pub(crate) struct OpeningDisks {
    config: Config,
    cluster: ClusterId,
    sender: mpsc::UnboundedSender<Outcome>,
    outcomes: mpsc::UnboundedReceiver<Outcome>,
}

impl OpeningDisks {
    pub(crate) fn start(config: &Config, cluster: ClusterId) -> Self {
        let (sender, outcomes) = mpsc::unbounded_channel();
        let opening = Self {
            config: config.clone(),
            cluster,
            sender,
            outcomes,
        };

        for disk in &config.raw.disks {
            opening.open_on_a_thread(disk);
        }
        opening
    }

    fn open_on_a_thread(&self, disk: &DiskConfig) {
        let config = self.config.clone();
        let cluster = self.cluster;
        let own_disk = disk.clone();
        let sender = self.sender.clone();
        let open = move || {
            let opened = open_disk(&config, &own_disk, cluster);
            // The node may have stopped meanwhile.
            let _ = sender.send((own_disk, opened));
        };

        let thread = std::thread::Builder::new().name(format!("open-{}", disk.name));
        if let Err(error) = thread.spawn(open) {
            let _ = self.sender.send((disk.clone(), Err(error.into())));
        }
    }

    /// Returns the disks that open in time, in the order of the configuration, and the names of those that are still
    /// opening. Skips those that fail to open; their pieces then count as unavailable. Fails if no disk opens, or if
    /// the process runs out of resources.
    pub(crate) async fn wait_for_most(
        &mut self,
    ) -> Result<(Vec<Arc<DiskStore>>, BTreeSet<NodeName>), RunError> {
        let mut late = BTreeSet::from_iter(self.config.raw.disks.iter().map(|d| d.name.clone()));
        let mut open = Vec::new();
        let mut failure = None;
        let mut deadline = None;

        while !late.is_empty()
            && let Some((disk, opened)) = self.next_before(deadline).await
        {
            late.remove(&disk.name);
            match self.check_against_known_disks(&disk, opened) {
                Ok(store) => {
                    open.push(Arc::new(store));
                    deadline.get_or_insert_with(|| Instant::now() + SLOW_DISK_GRACE);
                }
                // The disk is not at fault: it will open once the process has more file descriptors or memory.
                Err(error) if error.is_resource_exhaustion() => {
                    return Err(run_error(&disk, error));
                }
                Err(error) => failure = Some(skip_disk(&disk, error)),
            }
        }

        for disk in &late {
            tracing::warn!(name: "disk_opens_slowly", %disk, "starting without a disk that is still opening");
        }

        let configured = &self.config.raw.disks;
        open.sort_by_key(|store| configured.iter().position(|d| d.name == store.config.name));
        match failure {
            Some(error) if open.is_empty() => Err(error),
            _ => Ok((open, late)),
        }
    }

    /// Adds each remaining disk to `disks` when it has opened.
    pub(crate) async fn add_the_rest(mut self, disks: Arc<Disks>) {
        while disks.is_any_opening()
            && let Some((disk, opened)) = self.next_before(None).await
        {
            if opened
                .as_ref()
                .is_err_and(DiskError::is_resource_exhaustion)
            {
                tracing::warn!(name: "disk_opens_slowly", disk = %disk.name, "out of file descriptors or memory while opening a disk; retrying");
                tokio::time::sleep(RETRY_INTERVAL).await;
                if disks.is_opening(&disk.name) {
                    self.open_on_a_thread(&disk);
                }
                continue;
            }

            let check = || {
                let checked = self.check_against_known_disks(&disk, opened);
                checked.map_err(|error| skip_disk(&disk, error)).ok()
            };
            disks.finish_opening(&disk.name, check).await;
        }
    }

    /// Returns the next disk that has opened or failed, or `None` if there is none by `deadline`.
    async fn next_before(&mut self, deadline: Option<Instant>) -> Option<Outcome> {
        let next = self.outcomes.recv();
        match deadline {
            Some(deadline) => timeout_at(deadline, next).await.ok()?,
            None => next.await,
        }
    }

    /// Records which disk was opened. If the directory is unformatted, the error names the disk that it used to hold.
    fn check_against_known_disks(
        &self,
        disk: &DiskConfig,
        opened: Result<DiskStore, DiskError>,
    ) -> Result<DiskStore, DiskError> {
        let mut known = match KnownDisks::load(&self.config.raw.identity_dir) {
            Ok(known) => known,
            Err(error) => {
                tracing::error!(
                    name: "which_disks_were_in_use_can_t_be_read",
                    %error,
                    "cannot read the list of known disks"
                );
                return opened;
            }
        };

        let store = opened.map_err(|error| match (error, known.last_seen(disk)) {
            (DiskError::Format(FormatError::NotFormatted(_)), Some(before)) => {
                FormatError::missing_disk(disk, before).into()
            }
            (error, _) => error,
        })?;

        if let Err(error) = known.record(disk, store.superblock.incarnation) {
            tracing::warn!(
                name: "which_disk_is_in_this_folder_could_not_be_noted",
                %error, disk = %disk.name,
                "failed to update the list of known disks"
            );
        }
        Ok(store)
    }
}

fn open_disk(
    config: &Config,
    disk: &DiskConfig,
    cluster: ClusterId,
) -> Result<DiskStore, DiskError> {
    let open = std::panic::AssertUnwindSafe(|| {
        crate::init::check_not_swapped(config, disk)?;
        DiskStore::open(disk, cluster)
    });
    std::panic::catch_unwind(open)
        .unwrap_or_else(|_| Err(std::io::Error::other("opening the disk panicked").into()))
}

fn run_error(disk: &DiskConfig, source: DiskError) -> RunError {
    RunError::Disk {
        name: disk.name.to_string(),
        source,
    }
}

/// Logs and returns the reason for skipping a disk.
fn skip_disk(disk: &DiskConfig, source: DiskError) -> RunError {
    let error = run_error(disk, source);
    tracing::error!(
        name: "a_disk_is_left_out",
        error = &error as &dyn std::error::Error,
        "skipping a disk that failed to open"
    );
    error
}
