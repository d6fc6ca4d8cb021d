//! Fault points at which tests can crash the validator's process. They cost nothing without the `testing`
//! feature.

/// A point just after a step that changed the data directory or the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FaultPoint {
    /// One file of a snapshot is durable.
    SnapshotFileKept,
    /// The index of a snapshot is durable.
    SnapshotKept,
    /// A snapshot's state has been built next to the current state.
    StateBuilt,
    /// The snapshot's state has replaced the current state.
    StateReplaced,
    /// The block log has been restarted after the snapshot's height.
    LogBegun,
    /// An archive segment has been downloaded to the data directory.
    SegmentFetched,
    /// A fetched block is executed but may not be durable yet.
    BlockReplayed,
    /// A chunk of a segment or tail segment is on data nodes, but its file is not committed.
    ChunkPut,
}

#[cfg(feature = "testing")]
static ABORT_POINT: std::sync::OnceLock<String> = std::sync::OnceLock::new();

/// Makes the process exit without cleanup at the fault point with this name, such as `StateBuilt`.
#[cfg(feature = "testing")]
pub fn abort_at(point: &str) {
    let _ = ABORT_POINT.set(point.into());
}

impl FaultPoint {
    /// Exits the process if a test selected this fault point.
    pub(crate) fn reach(self) {
        #[cfg(feature = "testing")]
        if ABORT_POINT
            .get()
            .is_some_and(|point| *point == format!("{self:?}"))
        {
            eprintln!("aborted at {self:?}");
            std::process::exit(1);
        }
    }
}
