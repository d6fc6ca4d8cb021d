//! Reports the progress of a snapshot command to its front end.

pub trait SnapshotObserver: Send + Sync {
    /// Begins a phase of `total_bytes`, or of an unknown size if that is 0.
    fn start_phase(&self, name: &'static str, total_bytes: u64);

    fn advance(&self, bytes: u64);

    /// Reports a problem that does not fail the command.
    fn warn(&self, text: &str);
}
