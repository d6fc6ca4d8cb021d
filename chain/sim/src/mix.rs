//! The fault mix of a seed. Some seeds have one kind of fault, and others have all.

use crate::rng::Rng;

/// Groups of message types that the network may selectively drop.
const DROPPABLE_MESSAGE_GROUPS: [&[&str]; 8] = [
    &["prepare"],
    &["commit", "pqc"],
    &["prepare", "commit", "pqc"],
    &["checkpoint"],
    &["view_change"],
    &["new_view"],
    &["pre_prepare", "pqc"],
    &["batch"],
];
/// Fault settings drawn from a seed.
#[derive(Debug, Clone, Copy)]
pub struct FaultMix {
    /// One in this many messages is lost. 0 disables loss.
    pub loss: u64,
    /// Message types that are dropped two times out of three.
    pub dropped_kinds: &'static [&'static str],
    /// One in this many messages is duplicated. 0 disables duplication.
    pub repeat: u64,
    /// Maximum message delay in milliseconds.
    pub delay_ms: u64,
    /// Maximum duration of a disk sync in milliseconds.
    pub sync_ms: u64,
    /// Maximum execution time of a block in milliseconds.
    pub execute_ms: u64,
    /// With probability 1 in this number, a node is isolated just after it prepares a proposal, before it can
    /// tell its peers. 0 disables this.
    pub cuts: u64,
    /// Maximum pause between client requests in milliseconds.
    pub pause_ms: u64,
    /// Weight of crashes, relative to `partitions`.
    pub crashes: u64,
    /// Weight of partitions, relative to `crashes`.
    pub partitions: u64,
    /// Whether clients request validator set changes.
    pub changes: bool,
    /// Whether a crash may wipe a validator's disk.
    pub amnesia: bool,
    /// Percentage of archive rounds that stall, which may pause the chain.
    pub archive: u64,
    /// Maximum initial clock skew in milliseconds.
    pub skew_ms: u64,
}

impl FaultMix {
    /// Draws the settings for a world of `size` validators.
    pub fn choose_randomly(size: usize, rng: &mut Rng) -> Self {
        Self {
            loss: if rng.one_in(3) {
                0
            } else {
                5 + rng.random_below(60)
            },
            dropped_kinds: if rng.one_in(2) {
                rng.pick(&DROPPABLE_MESSAGE_GROUPS)
            } else {
                &[]
            },
            repeat: if rng.one_in(2) {
                0
            } else {
                5 + rng.random_below(60)
            },
            delay_ms: rng.pick(&[2, 10, 60, 250]),
            sync_ms: rng.pick(&[0, 1, 5, 40]),
            execute_ms: rng.pick(&[0, 0, 3, 40]),
            cuts: if rng.one_in(3) {
                1 + rng.random_below(8)
            } else {
                0
            },
            pause_ms: rng.pick(&[if size > 10 { 400 } else { 100 }, 400, 400, 1_200]),
            crashes: if rng.one_in(4) {
                0
            } else {
                1 + rng.random_below(4)
            },
            partitions: if rng.one_in(2) {
                0
            } else {
                1 + rng.random_below(3)
            },
            changes: rng.one_in(3),
            amnesia: rng.one_in(4),
            archive: if rng.one_in(2) {
                rng.pick(&[30, 90])
            } else {
                0
            },
            skew_ms: if rng.one_in(3) { 800 } else { 0 },
        }
    }
}
