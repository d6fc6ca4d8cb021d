//! Tracks free space on the members' volumes. Each member measures its own and reports it in its Raft
//! responses.
//!
//! The leader rejects commands that grow the metadata while too few voters have enough space to form a
//! quorum. It does so well before a volume is full, because a member exits if it cannot write its log, and
//! all members write the same data.
//!
//! `rejection_reason` holds the rule. The rest is in-memory state: this member's measurements and each other member's
//! last report.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use wmall_proto::volume::{MemberVolumes, VolumeStatus, VolumeUse, mebibytes};
use wmall_proto::{ErrorCode, NodeName, RpcError};

use crate::raft::is_leader;
use crate::types::Raft;

/// How long a member's report stays valid.
const REPORT_TTL: Duration = Duration::from_secs(30);

/// Returns why commands that grow the metadata must be rejected, or `None` if they are allowed.
///
/// `voters` holds each voter's recent report. A voter without one does not count towards the quorum, however
/// much space it has.
fn rejection_reason(voters: &[(String, Option<MemberVolumes>)]) -> Option<String> {
    let is_low = |report: &MemberVolumes| report.data.is_some_and(|room| room.is_low());
    let with_space = voters
        .iter()
        .filter(|(_, said)| said.is_some_and(|said| !is_low(&said)))
        .count();
    if with_space * 2 > voters.len() {
        return None;
    }

    let low = voters.iter().filter_map(|(name, report)| {
        let room = report.filter(is_low)?.data?;
        let free = mebibytes(room.free_bytes);
        let bound = mebibytes(room.bound_bytes);
        Some(format!(
            "the metadata volume of {name} has {free} free, below the required {bound}"
        ))
    });
    let low: Vec<String> = low.collect();
    (!low.is_empty()).then(|| low.join("; "))
}

/// The last known free space on each member's volumes.
pub struct VolumeSpaceTracker {
    name: NodeName,
    own: Mutex<MemberVolumes>,
    reports: Mutex<HashMap<String, (MemberVolumes, Instant)>>,
    raft: OnceLock<Raft>,
}

impl VolumeSpaceTracker {
    /// Creates an empty table.
    pub(crate) fn new(name: NodeName) -> Arc<Self> {
        Arc::new(Self {
            name,
            own: Mutex::default(),
            reports: Mutex::default(),
            raft: OnceLock::new(),
        })
    }

    /// Attaches the Raft handle, which provides the list of voters and the leadership state.
    pub(crate) fn attach_raft(&self, raft: Raft) {
        let _ = self.raft.set(raft);
    }

    fn lock_reports(&self) -> MutexGuard<'_, HashMap<String, (MemberVolumes, Instant)>> {
        self.reports.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_own_measurements(&self) -> MutexGuard<'_, MemberVolumes> {
        self.own.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Updates this member's own measurements.
    pub(crate) fn update_own_measurements(&self, change: impl FnOnce(&mut MemberVolumes)) {
        change(&mut self.lock_own_measurements());
    }

    /// Returns this member's own measurements.
    pub(crate) fn own_measurements(&self) -> MemberVolumes {
        *self.lock_own_measurements()
    }

    /// Records the free space that another member reported.
    pub(crate) fn record_report(&self, name: &str, volumes: MemberVolumes) {
        self.lock_reports()
            .insert(name.to_string(), (volumes, Instant::now()));
    }

    /// Returns each voter's name and its recent report, if any.
    fn voter_reports(&self) -> Vec<(String, Option<MemberVolumes>)> {
        let Some(raft) = self.raft.get() else {
            return Vec::new();
        };

        let names: Vec<String> = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow();
            let membership = metrics.membership_config.membership();
            membership
                .voter_ids()
                .filter_map(|id| Some(membership.get_node(&id)?.name.clone()))
                .collect()
        };

        let now = Instant::now();
        let own = self.own_measurements();
        let mut reports = self.lock_reports();
        reports.retain(|name, (_, at)| {
            names.contains(name) && now.saturating_duration_since(*at) < REPORT_TTL
        });

        let report_of = |name: &String| match name == self.name.as_str() {
            true => Some(own),
            false => reports.get(name).map(|(volumes, _)| *volumes),
        };
        names
            .iter()
            .map(|name| (name.clone(), report_of(name)))
            .collect()
    }

    /// Returns why commands that grow the metadata are being rejected. Returns `None` if they are allowed or
    /// this member is not the leader.
    pub(crate) fn growth_rejection_reason(&self) -> Option<String> {
        self.raft.get().filter(|raft| is_leader(raft))?;
        rejection_reason(&self.voter_reports())
    }

    /// Fails with `ClusterFull` if commands that grow the metadata are being rejected.
    pub(crate) fn check_space_for_growth(&self) -> Result<(), RpcError> {
        self.growth_rejection_reason().map_or(Ok(()), |reason| {
            Err(RpcError::new(ErrorCode::ClusterFull, reason)
                .hint("delete some data, or free up space on that volume; see `wmall health`"))
        })
    }

    /// Returns all known volumes of the voters, for the cluster status.
    pub(crate) fn volume_statuses(&self) -> Vec<VolumeStatus> {
        let mut all = Vec::new();
        for (member, report) in self.voter_reports() {
            let report = report.unwrap_or_default();
            for (holds, room) in [
                (VolumeUse::Metadata, report.data),
                (VolumeUse::Backup, report.backup),
            ] {
                all.extend(room.map(|room| VolumeStatus {
                    member: member.clone(),
                    holds,
                    room,
                }));
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use wmall_proto::volume::VolumeRoom;

    use super::*;

    /// Runs `rejection_reason` for members with the given free MiB, of which 256 are required. `None` is a member
    /// without a report.
    fn rejection_for_free_mib(free: &[Option<u64>]) -> Option<String> {
        let report = |mib: u64| MemberVolumes {
            data: Some(VolumeRoom {
                free_bytes: mib << 20,
                bound_bytes: 256 << 20,
            }),
            backup: Some(VolumeRoom {
                free_bytes: 0,
                bound_bytes: 1,
            }),
        };
        let voter =
            |(i, free): (usize, &Option<u64>)| (format!("meta-{}", i + 1), free.map(report));
        rejection_reason(&free.iter().enumerate().map(voter).collect::<Vec<_>>())
    }

    #[test]
    fn growth_is_refused_when_a_quorum_would_be_at_risk() {
        assert_eq!(
            rejection_for_free_mib(&[Some(256), Some(9999), Some(300)]),
            None
        );
        assert_eq!(
            rejection_for_free_mib(&[Some(9999), Some(40), Some(9999)]),
            None,
            "one of three"
        );
        let why = rejection_for_free_mib(&[Some(9999), Some(40), Some(255)]).unwrap();
        assert_eq!(
            why,
            "the metadata volume of meta-2 has 40 MiB free, below the required 256 MiB; \
             the metadata volume of meta-3 has 255 MiB free, below the required 256 MiB"
        );
        assert!(
            rejection_for_free_mib(&[Some(9999), Some(40), None]).is_some(),
            "one is down: the low one is needed"
        );
        assert_eq!(
            rejection_for_free_mib(&[Some(9999), None, None]),
            None,
            "silence alone is no lack of room"
        );
        assert!(rejection_for_free_mib(&[Some(40)]).is_some());
        assert_eq!(
            rejection_for_free_mib(&[Some(40), Some(40), Some(999), Some(999), Some(999)]),
            None
        );
        assert!(
            rejection_for_free_mib(&[Some(40), Some(40), Some(40), Some(999), Some(999)]).is_some()
        );
        assert_eq!(rejection_for_free_mib(&[]), None);
    }

    #[test]
    fn unmeasured_volume_does_not_stop_writes() {
        assert_eq!(
            rejection_reason(&[("meta-1".into(), Some(MemberVolumes::default()))]),
            None
        );
    }
}
