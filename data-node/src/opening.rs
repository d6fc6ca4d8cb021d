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

type Outcome = (DiskConfig, Result<DiskStore, DiskError>);

pub(crate) struct OpeningDisks {
    config: Config,
    outcomes: mpsc::UnboundedReceiver<Outcome>,
    unfinished: BTreeSet<NodeName>,
}

impl OpeningDisks {
    pub(crate) fn start(config: &Config, cluster: ClusterId) -> Self {
        let (sender, outcomes) = mpsc::unbounded_channel();
        for disk in &config.raw.disks {
            let own_config = config.clone();
            let own_disk = disk.clone();
            let own_sender = sender.clone();
            let open = move || {
                let opened = open_disk(&own_config, &own_disk, cluster);
                // The node may have stopped meanwhile.
                let _ = own_sender.send((own_disk, opened));
            };

            let thread = std::thread::Builder::new().name(format!("open-{}", disk.name));
            if let Err(error) = thread.spawn(open) {
                let _ = sender.send((disk.clone(), Err(error.into())));
            }
        }

        Self {
            config: config.clone(),
            outcomes,
            unfinished: config.raw.disks.iter().map(|d| d.name.clone()).collect(),
        }
    }

    pub(crate) fn unfinished(&self) -> BTreeSet<NodeName> {
        self.unfinished.clone()
    }

    /// Returns the disks that open in time, in the order of the configuration. Skips those that fail to open; their
    /// pieces then count as unavailable. Fails if no disk opens, or if the process runs out of resources.
    pub(crate) async fn wait_for_most(&mut self) -> Result<Vec<Arc<DiskStore>>, RunError> {
        let mut open = Vec::new();
        let mut failure = None;
        let mut deadline = None;

        while let Some(outcome) = self.next_before(deadline).await {
            match outcome {
                Ok(store) => {
                    open.push(Arc::new(store));
                    deadline.get_or_insert_with(|| Instant::now() + SLOW_DISK_GRACE);
                }
                // The disk is not at fault: it will open once the process has more file descriptors or memory.
                Err(error) if is_out_of_resources(&error) => return Err(error),
                Err(error) => {
                    log_skipped_disk(&error);
                    failure = Some(error);
                }
            }
        }

        for disk in &self.unfinished {
            tracing::warn!(name: "disk_opens_slowly", %disk, "starting without a disk that is still opening");
        }

        let configured = &self.config.raw.disks;
        open.sort_by_key(|store| configured.iter().position(|d| d.name == store.config.name));
        match failure {
            Some(error) if open.is_empty() => Err(error),
            _ => Ok(open),
        }
    }

    /// Adds each remaining disk to `disks` when it has opened.
    pub(crate) async fn add_the_rest(mut self, disks: Arc<Disks>) {
        while let Some(outcome) = self.next_before(None).await {
            match outcome {
                Ok(store) => disks.add_late_disk(store).await,
                Err(error) => log_skipped_disk(&error),
            }
            disks.expect_only(&self.unfinished);
        }
    }

    /// Returns the next disk that has opened or failed, or `None` if there is none by `deadline`.
    async fn next_before(
        &mut self,
        deadline: Option<Instant>,
    ) -> Option<Result<DiskStore, RunError>> {
        let next = self.outcomes.recv();
        let (disk, opened) = match deadline {
            Some(deadline) => timeout_at(deadline, next).await.ok()??,
            None => next.await?,
        };
        self.unfinished.remove(&disk.name);

        Some(
            self.check_against_known_disks(&disk, opened)
                .map_err(|source| RunError::Disk {
                    name: disk.name.to_string(),
                    source,
                }),
        )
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

fn is_out_of_resources(error: &RunError) -> bool {
    matches!(error, RunError::Disk { source, .. } if source.is_resource_exhaustion())
}

fn log_skipped_disk(error: &RunError) {
    tracing::error!(
        name: "a_disk_is_left_out",
        error = error as &dyn std::error::Error,
        "skipping a disk that failed to open"
    );
}
