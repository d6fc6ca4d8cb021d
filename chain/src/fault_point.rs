//! Places in a validator's work at which tests end its process. They cost nothing in a build for users.

/// A step that has just changed the validator's folder, or the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FaultPoint {
    /// A file of a snapshot is durable.
    SnapshotFileKept,
    /// The index of a snapshot is durable.
    SnapshotKept,
    /// The state of a snapshot stands beside the present one.
    StateBuilt,
    /// That state has taken the place of the present one.
    StateReplaced,
    /// The block log goes on behind the snapshot.
    LogBegun,
    /// A segment of the archive is in the folder.
    SegmentFetched,
    /// A fetched block is executed, and on its way to the disk.
    BlockReplayed,
    /// A chunk of a segment or a tail is on data nodes, and its file is not committed.
    ChunkPut,
}

#[cfg(feature = "testing")]
static FATAL: std::sync::OnceLock<String> = std::sync::OnceLock::new();

/// Has the process end, without any tidying, at the fault point of this name, such as `StateBuilt`.
#[cfg(feature = "testing")]
pub fn abort_at(point: &str) {
    let _ = FATAL.set(point.into());
}

impl FaultPoint {
    /// Ends the process here, if a test has asked for that.
    pub(crate) fn reach(self) {
        #[cfg(feature = "testing")]
        if FATAL.get().is_some_and(|point| *point == format!("{self:?}")) {
            eprintln!("aborted at {self:?}");
            std::process::exit(1);
        }
    }
}
