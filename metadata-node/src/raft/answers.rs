//! Tracks when each other member last responded and what it reported.
//!
//! A dead member's replication position simply stops changing, so the time since its last response is what
//! shows that it is gone.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use wmall_proto::rpc::MemberReport;

/// The last response of each member, by name. Bounded by the number of members.
#[derive(Default)]
pub(crate) struct MemberResponses(Mutex<BTreeMap<String, (Instant, MemberReport)>>);

impl MemberResponses {
    /// Records a member's response.
    pub(super) fn record(&self, member: &str, report: MemberReport, now: Instant) {
        let mut answers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match answers.get_mut(member) {
            Some(known) => *known = (now, report),
            None => drop(answers.insert(member.to_string(), (now, report))),
        }
    }

    /// Discards the entries of nodes that are no longer members.
    pub(crate) fn retain(&self, is_member: impl Fn(&str) -> bool) {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .retain(|name, _| is_member(name));
    }

    /// Returns how long a member has been unresponsive, and its last report. `leader_for` is how long this member
    /// has been the leader, and caps the result.
    pub(crate) fn unresponsive_time_and_last_report(
        &self,
        member: &str,
        leader_for: Duration,
        now: Instant,
    ) -> (Duration, Option<MemberReport>) {
        let answers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some((at, report)) = answers.get(member) else {
            return (leader_for, None);
        };

        let silent = now.saturating_duration_since(*at);
        // Ignore a report from before this leadership began, since it may be stale.
        (
            leader_for.min(silent),
            (silent <= leader_for).then(|| report.clone()),
        )
    }
}

#[cfg(test)]
mod tests {
    use wmall_proto::Release;
    use wmall_proto::status::{BackupStatus, ProcessFacts};

    use super::*;

    #[test]
    fn silence_counts_from_last_response_or_election() {
        let answers = MemberResponses::default();
        let start = Instant::now();
        let s = Duration::from_secs;
        assert_eq!(
            answers.unresponsive_time_and_last_report("m", s(3), start),
            (s(3), None),
            "it never answered this leader"
        );

        let facts = ProcessFacts::default();
        let report = |backup| MemberReport {
            backup,
            release: Release::own(),
            facts,
        };
        let backup = BackupStatus {
            every_ms: 1,
            age_ms: 2,
            failed: None,
            damaged: None,
        };

        answers.record("m", report(Some(backup.clone())), start);
        assert_eq!(
            answers.unresponsive_time_and_last_report("m", s(900), start + s(7)),
            (s(7), Some(report(Some(backup))))
        );
        assert_eq!(
            answers.unresponsive_time_and_last_report("m", s(2), start + s(7)),
            (s(2), None),
            "a new leader has not waited longer"
        );

        answers.record("m", report(None), start + s(8));
        assert_eq!(
            answers.unresponsive_time_and_last_report("m", s(900), start + s(8)),
            (s(0), Some(report(None)))
        );

        answers.retain(|name| name != "m");
        assert_eq!(
            answers.unresponsive_time_and_last_report("m", s(4), start),
            (s(4), None)
        );
    }
}
