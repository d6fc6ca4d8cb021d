//! Capacity reports and forecasts, shared by the CLI, the dashboard and the metrics.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::names::{NodeName, ZoneName};

/// How full the cluster is, by its completeness ratio (required capacity divided by usable capacity).
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Encode,
    Decode,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum CapacityLevel {
    /// The ratio is below 0.70.
    #[default]
    Safe,
    /// The ratio is at least 0.70, which raises a warning.
    Warning,
    /// The ratio is at least 0.85.
    Danger,
    /// The ratio is at least 0.90. Client writes are rejected.
    WritesStopped,
    /// The ratio is at least 0.95. The ledger's writes are also rejected. Deletes are always accepted.
    LedgerStopped,
}

impl CapacityLevel {
    /// Cluster fullness (the completeness ratio), in millionths, at which a warning is raised.
    pub const WARNING_PPM: u64 = 700_000;
    /// Cluster fullness, in millionths, at which the capacity warning becomes an error.
    pub const DANGER_PPM: u64 = 850_000;
    /// Cluster fullness, in millionths, at which client writes are rejected.
    pub const WRITES_STOP_PPM: u64 = 900_000;
    /// Cluster fullness, in millionths, at which the ledger's writes are rejected.
    pub const LEDGER_STOPS_PPM: u64 = 950_000;

    /// How far below its threshold the warning or danger level ends, in millionths. Internal and unstable.
    #[doc(hidden)]
    pub const HYSTERESIS_PPM: u64 = 20_000;

    /// Returns the level for a completeness ratio given in millionths.
    pub fn of(ratio_ppm: u64) -> Self {
        match ratio_ppm {
            Self::LEDGER_STOPS_PPM.. => Self::LedgerStopped,
            Self::WRITES_STOP_PPM.. => Self::WritesStopped,
            Self::DANGER_PPM.. => Self::Danger,
            Self::WARNING_PPM.. => Self::Warning,
            _ => Self::Safe,
        }
    }

    /// Returns the level's name as it is printed.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Safe => "safe",
            Self::Warning => "warning",
            Self::Danger => "danger",
            Self::WritesStopped => "writes_stopped",
            Self::LedgerStopped => "ledger_stopped",
        }
    }
}

/// How full the cluster would be after losing a node or a zone.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Loss {
    /// Name of the node or zone that is assumed lost.
    pub name: String,
    /// How full the cluster would be after the loss (its completeness ratio), in millionths.
    pub ratio_ppm: u64,
}

/// How full the cluster is. Ratios are in millionths.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct CapacityReport {
    /// Completeness ratio (how full the cluster is): the largest of `overall_ppm`, `held_ppm` and
    /// `fullest_ppm`. While a running cluster has too few nodes for a pool, `overall_ppm` is left out.
    pub ratio_ppm: u64,
    /// Required bytes divided by usable bytes, in millionths. It is 1,000,000,000 if the nodes are too few for a pool.
    pub overall_ppm: u64,
    /// Bytes that the disks report as used divided by usable bytes, in millionths. Each node's report is
    /// capped at its share of the capacity.
    pub held_ppm: u64,
    /// Fill level of the fullest disk, in millionths. One disk can raise the alarm, but cannot stop writes
    /// to the others.
    pub fullest_ppm: u64,
    /// The fullest disk, as `NODE/DISK`.
    pub fullest_disk: Option<String>,
    /// Capacity level that corresponds to the cluster's fullness, `ratio_ppm`. A warning or danger level
    /// ends 0.02 below its threshold. `fullest_ppm` alone gives at most the danger level.
    pub level: CapacityLevel,
    /// Bytes required to store everything at full redundancy, including `dead_bytes`.
    pub needed_bytes: u64,
    /// Bytes of deleted data that compaction has not reclaimed yet.
    pub dead_bytes: u64,
    /// Usable capacity in bytes. This is what the disks can store while each chunk's pieces are
    /// spread across zones as required, minus the space reserved for compaction.
    pub total_bytes: u64,
    /// Capacity of the disks in bytes, ignoring the need to spread each chunk's pieces across
    /// zones.
    pub raw_bytes: u64,
    /// How full the cluster would be if the node with the most capacity were lost.
    pub without_largest_node: Option<Loss>,
    /// How full the cluster would be if the zone with the most capacity were lost.
    pub without_largest_zone: Option<Loss>,
}

impl CapacityReport {
    /// Ratio that is reported when there is no usable capacity.
    pub const NO_ROOM_PPM: u64 = 1_000_000_000;

    /// Whether the nodes in service are too few, or in too few zones, for a pool that has data.
    /// Internal and unstable.
    #[doc(hidden)]
    pub fn lacks_nodes(&self) -> bool {
        self.overall_ppm >= Self::NO_ROOM_PPM
    }

    /// Returns how full the disks are together, in millionths. This figure stops writes. Internal and
    /// unstable.
    #[doc(hidden)]
    pub fn combined_ppm(&self) -> u64 {
        match self.lacks_nodes() {
            true => self.held_ppm,
            false => self.overall_ppm.max(self.held_ppm),
        }
    }

    /// Returns the fullest disk if it is clearly fuller than the cluster, and so sets the ratio. Internal
    /// and unstable.
    #[doc(hidden)]
    pub fn limiting_disk(&self) -> Option<&str> {
        let is_ahead = self.ratio_ppm >= self.combined_ppm() + CapacityLevel::HYSTERESIS_PPM / 2;
        let sets_ratio = self.ratio_ppm == self.fullest_ppm;
        self.fullest_disk
            .as_deref()
            .filter(|_| is_ahead && sets_ratio)
    }

    /// Keeps a warning or danger level until the ratio is clearly below its threshold, so that the alarm
    /// does not flap. Internal and unstable.
    #[doc(hidden)]
    pub fn with_hysteresis(mut self, previous: CapacityLevel) -> Self {
        let held = CapacityLevel::of(self.ratio_ppm + CapacityLevel::HYSTERESIS_PPM);
        self.level = self
            .level
            .max(held.min(previous).min(CapacityLevel::Danger));
        self
    }

    /// Returns how full the disks would be together, in millionths, after `bytes` more are written.
    /// Internal and unstable.
    #[doc(hidden)]
    pub fn fullness_ppm_after_writing(&self, bytes: u64) -> u64 {
        self.combined_ppm().saturating_add(self.share_ppm(bytes))
    }

    /// Returns `bytes` as a share of the usable capacity, in millionths. Internal and unstable.
    #[doc(hidden)]
    pub fn share_ppm(&self, bytes: u64) -> u64 {
        let share = u128::from(bytes) * 1_000_000 / u128::from(self.total_bytes.max(1));
        share.min(Self::NO_ROOM_PPM.into()) as u64
    }

    /// Returns the cluster fullness, in millionths, at which moving objects between pools must
    /// stop.
    ///
    /// - If the move does not save space, the limit is just below the danger level.
    /// - If the move saves space, it needs extra space only temporarily. The limit is then just
    ///   below the warning level, which leaves the rest to users and to repair. In a fuller cluster
    ///   the limit is higher: the live data plus a quarter of the space that is left until writes
    ///   stop.
    ///
    /// `released_bytes` is the size of the data that awaits deletion. Internal and unstable.
    #[doc(hidden)]
    pub fn max_fullness_ppm_for_moves(&self, saves_space: bool, released_bytes: u64) -> u64 {
        const FULLNESS_SAFETY_MARGIN_PPM: u64 = 10_000;
        if !saves_space {
            return CapacityLevel::DANGER_PPM - FULLNESS_SAFETY_MARGIN_PPM;
        }

        let live = self.share_ppm(
            self.needed_bytes
                .saturating_sub(self.dead_bytes + released_bytes),
        );
        let stops = [
            CapacityLevel::WRITES_STOP_PPM,
            CapacityLevel::LEDGER_STOPS_PPM,
        ];
        let stop = stops
            .into_iter()
            .find(|stop| live < *stop)
            .unwrap_or(1_000_000);
        (CapacityLevel::WARNING_PPM - FULLNESS_SAFETY_MARGIN_PPM)
            .max(live + stop.saturating_sub(live) / 4)
    }

    /// Returns the completeness ratio in everyday words, such as `1% full`.
    pub fn fullness(&self) -> String {
        if self.ratio_ppm >= Self::NO_ROOM_PPM {
            "full".into()
        } else {
            format!("{}% full", (self.ratio_ppm + 5_000) / 10_000)
        }
    }
}

/// Forecast of when the cluster's fullness reaches a threshold, if past growth continues.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Crossing {
    /// The threshold, in millionths.
    pub ratio_ppm: u64,
    /// Whether the threshold has already been reached.
    pub reached: bool,
    /// Time by which the threshold is reached with 50% probability, in milliseconds since the Unix epoch.
    /// Unset if it is already reached or more than 100 years away.
    pub p50_ms: Option<u64>,
    /// Pessimistic estimate: time by which the threshold is reached with 10% probability, in milliseconds
    /// since the Unix epoch.
    pub p90_ms: Option<u64>,
}

/// Number of data nodes to add to bring the cluster's fullness below the warning threshold.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct PeerAdvice {
    /// Assumed capacity of each new node, in bytes.
    pub peer_bytes: u64,
    /// Number of nodes to add for the data stored now. Unset if no number would be enough, because
    /// the need to spread pieces across zones would leave the new capacity unused.
    pub now: Option<u32>,
    /// Nodes needed for the data expected in 90 days.
    pub in_90_days: Option<u32>,
}

/// Forecast of when the cluster will be full.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Forecast {
    /// Number of hourly usage samples that the forecast is based on.
    pub samples: u32,
    /// Time that the samples span, in milliseconds.
    pub span_ms: u64,
    /// Median growth of the required capacity, in bytes per day.
    pub growth_per_day: i64,
    /// 90th percentile of the growth, in bytes per day.
    pub growth_per_day_p90: i64,
    /// When the cluster is expected to be 70%, 85% and 100% full, and last, when writes stop at 90%.
    #[serde(flatten, with = "crossings_json")]
    #[schemars(with = "crossings_json::Crossings")]
    pub crossings: Vec<Crossing>,
    /// How many data nodes to add.
    pub peers: PeerAdvice,
}

/// Programs expect exactly three `crossings` in the JSON, so the date on which writes stop has a field of its own.
mod crossings_json {
    use serde::{Deserializer, Serializer};

    use super::{CapacityLevel, Crossing, Deserialize, JsonSchema, Serialize};

    #[derive(Serialize, Deserialize, JsonSchema)]
    pub(super) struct Crossings {
        /// When the cluster is expected to be 70%, 85% and 100% full.
        crossings: Vec<Crossing>,
        /// When writes are expected to stop. Null if the leader's release does not forecast that.
        writes_stop: Option<Crossing>,
    }

    pub(super) fn serialize<S: Serializer>(
        all: &[Crossing],
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let is_stop = |one: &Crossing| one.ratio_ppm == CapacityLevel::WRITES_STOP_PPM;
        let (mut stops, crossings): (Vec<_>, Vec<_>) = all.iter().cloned().partition(is_stop);
        let writes_stop = stops.pop();
        Crossings {
            crossings,
            writes_stop,
        }
        .serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Vec<Crossing>, D::Error> {
        let Crossings {
            crossings,
            writes_stop,
        } = Crossings::deserialize(deserializer)?;
        Ok(crossings.into_iter().chain(writes_stop).collect())
    }
}

impl Forecast {
    /// Returns a pessimistic estimate of the milliseconds until the cluster is 70% full, which
    /// raises a warning. There is a 10% chance that it happens sooner. Returns `None` if that level
    /// is already reached or more than 100 years away.
    pub fn alarm_in_ms(&self, now_ms: u64) -> Option<u64> {
        let alarm = self
            .crossings
            .iter()
            .find(|c| c.ratio_ppm == CapacityLevel::WARNING_PPM && !c.reached)?;
        Some(alarm.p90_ms?.saturating_sub(now_ms))
    }

    /// Returns the expected time at which writes stop, in milliseconds since the Unix epoch. Returns
    /// `None` if they have stopped, or will not stop within 100 years.
    pub fn writes_stop_ms(&self) -> Option<u64> {
        let is_stop = |crossing: &&Crossing| crossing.ratio_ppm == CapacityLevel::WRITES_STOP_PPM;
        self.crossings.iter().find(is_stop)?.p50_ms
    }
}

/// Hypothetical data nodes to add in a capacity plan.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct NewNodes {
    /// Number of nodes.
    pub count: u32,
    /// Capacity of each node in bytes.
    pub bytes: u64,
    /// Zone (failure domain) of the nodes.
    pub zone: ZoneName,
}

/// Hypothetical hardware changes whose effect on capacity is to be computed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct CapacityPlan {
    /// Nodes to add.
    pub add: Vec<NewNodes>,
    /// Nodes to remove.
    pub remove: Vec<NodeName>,
}

/// How full the cluster would be after a capacity plan is carried out.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct PlannedCapacity {
    /// Capacity report for the data stored now.
    pub capacity: CapacityReport,
    /// Forecast if past growth continues. Unset until there are enough samples.
    pub forecast: Option<Forecast>,
}

/// Required capacity at one point in time: the input of the forecast. Repairs do not affect it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct UsageSample {
    /// Time of the sample, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// Bytes of live data at full redundancy.
    pub needed_bytes: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saving_move_leaves_most_of_the_free_space() {
        let ceiling = |saves_space, needed_bytes, released_bytes| {
            let report = CapacityReport {
                needed_bytes,
                total_bytes: 1000,
                ..CapacityReport::default()
            };
            report.max_fullness_ppm_for_moves(saves_space, released_bytes)
        };

        assert_eq!(ceiling(true, 300, 0), 690_000);
        assert_eq!(ceiling(true, 700, 0), 750_000);
        assert_eq!(ceiling(true, 740, 40), 750_000);
        assert_eq!(ceiling(true, 910, 0), 920_000);
        assert_eq!(ceiling(false, 300, 0), 840_000);
    }

    #[test]
    fn levels_start_at_their_thresholds() {
        use CapacityLevel::*;
        let table = [
            (0, Safe),
            (699_999, Safe),
            (700_000, Warning),
            (849_999, Warning),
            (850_000, Danger),
            (899_999, Danger),
            (900_000, WritesStopped),
            (950_000, LedgerStopped),
            (u64::MAX, LedgerStopped),
        ];

        for (ratio, level) in table {
            assert_eq!(CapacityLevel::of(ratio), level, "{ratio}");
        }
    }
}
