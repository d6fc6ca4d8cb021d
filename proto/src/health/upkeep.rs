//! Health checks on the background work on buckets: moves, lifecycle rules and mirrors.

use bincode::{Decode, Encode};

use super::{Finding, Severity, span};
use crate::BucketName;
use crate::lifecycle::MoveJob;

/// The codes of [`Upkeep::findings`].
pub const UPKEEP_CODES: [&str; 2] = ["MOVE_STALLED", "MIRROR_BEHIND"];

/// What a mirror reports to the cluster before and after each pass (one round of copying the
/// bucket).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct MirrorReport {
    /// How far the mirror may lag behind its source before a health check warns, in milliseconds.
    pub max_lag_ms: u64,
    /// Duration of this round of copying in milliseconds. `None` unless the round has copied
    /// everything.
    pub completed_in_ms: Option<u64>,
}

/// A mirror that has reported to this cluster.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct MirrorStatus {
    /// The bucket of this cluster that the mirror reads or writes.
    pub bucket: BucketName,
    /// Name of the mirror, which gives its source and destination.
    pub name: String,
    /// See [`MirrorReport::max_lag_ms`].
    pub max_lag_ms: u64,
    /// Start of the mirror's last complete pass, or else the time of its first report, in
    /// milliseconds since the Unix epoch.
    pub current_at_ms: u64,
}

/// The state of the background work on buckets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Upkeep {
    /// The cluster's time, in milliseconds since the Unix epoch.
    pub now_ms: u64,
    /// The jobs that move objects, oldest first.
    pub moves: Vec<MoveJob>,
    /// The buckets whose move job or lifecycle rules cannot finish, each with the reason.
    pub stalled: Vec<(BucketName, String)>,
    /// The mirrors.
    pub mirrors: Vec<MirrorStatus>,
}

impl Upkeep {
    /// Returns how far `mirror` may lag behind its source, in milliseconds. This is the time since
    /// its last complete round of copying started, or else since its first report.
    pub fn lag_ms(&self, mirror: &MirrorStatus) -> u64 {
        self.now_ms.saturating_sub(mirror.current_at_ms)
    }

    /// Redacts the reasons for stalled moves, because they contain object names.
    #[must_use]
    pub fn for_viewers(mut self) -> Self {
        self.stalled
            .iter_mut()
            .for_each(|(_, why)| *why = "an operator's `wmall health` shows the reason".into());
        self
    }

    /// Returns the warnings about stalled moves and lagging mirrors.
    pub fn findings(&self) -> Vec<Finding> {
        let finding = |code, advice, each: Vec<String>| {
            (!each.is_empty()).then(|| Finding {
                code,
                severity: Severity::Warning,
                what: each.join("; "),
                advice,
                muted: false,
            })
        };

        let stalled = self
            .stalled
            .iter()
            .map(|(bucket, why)| format!("bucket {bucket}: {why}"));
        let behind = self
            .mirrors
            .iter()
            .filter(|mirror| self.lag_ms(mirror) > mirror.max_lag_ms);
        let behind = behind.map(|mirror| {
            format!(
                "the mirror {} is {} behind",
                mirror.name,
                span(self.lag_ms(mirror))
            )
        });

        let stalled = finding(
            UPKEEP_CODES[0],
            "resolve that cause; the leader retries, and the objects stay where they are",
            stalled.collect(),
        );
        let behind = finding(
            UPKEEP_CODES[1],
            "start `wmall mirror`, or read its errors; \
             if it is retired, run `wmall mirror --forget BUCKET`",
            behind.collect(),
        );
        stalled.into_iter().chain(behind).collect()
    }
}
