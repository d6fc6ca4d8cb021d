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
pub(crate) struct Answers(Mutex<BTreeMap<String, (Instant, MemberReport)>>);

impl Answers {
    /// Records a member's response.
    pub(super) fn hear(&self, member: &str, report: MemberReport, now: Instant) {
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

    /// Returns how long a member has been unresponsive, and its last report. `led` is how long this member
    /// has been the leader, and caps the result.
    pub(crate) fn of(
        &self,
        member: &str,
        led: Duration,
        now: Instant,
    ) -> (Duration, Option<MemberReport>) {
        let answers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some((at, report)) = answers.get(member) else {
            return (led, None);
        };

        let silent = now.saturating_duration_since(*at);
        // Ignore a report from before this leadership began, since it may be stale.
        (led.min(silent), (silent <= led).then(|| report.clone()))
    }
}

#[cfg(test)]
mod tests {
    use wmall_proto::Release;
    use wmall_proto::status::{BackupStatus, ProcessFacts};

    use super::*;

    #[test]
    fn silence_counts_from_the_last_answer_and_from_the_election_at_most() {
        let answers = Answers::default();
        let start = Instant::now();
        let s = Duration::from_secs;
        assert_eq!(
            answers.of("m", s(3), start),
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

        answers.hear("m", report(Some(backup.clone())), start);
        assert_eq!(
            answers.of("m", s(900), start + s(7)),
            (s(7), Some(report(Some(backup))))
        );
        assert_eq!(
            answers.of("m", s(2), start + s(7)),
            (s(2), None),
            "a new leader has not waited longer"
        );

        answers.hear("m", report(None), start + s(8));
        assert_eq!(
            answers.of("m", s(900), start + s(8)),
            (s(0), Some(report(None)))
        );

        answers.retain(|name| name != "m");
        assert_eq!(answers.of("m", s(4), start), (s(4), None));
    }
}
