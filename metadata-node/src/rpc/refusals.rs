//! Rate-limits the audit log entries for denied requests, so that no caller can flood the log.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use wmall_proto::identity::Actor;

/// Minimum interval between two recorded denials of one principal.
const DENIAL_AUDIT_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of denials recorded per interval, across all principals.
const MAX_AUDITED_DENIALS_PER_INTERVAL: usize = 10;

/// The denials that were recorded within the last interval.
#[derive(Default)]
pub(crate) struct DenialAuditRateLimiter(Mutex<VecDeque<(Actor, Instant)>>);

impl DenialAuditRateLimiter {
    /// Returns whether a denial of `by` should go into the audit log, and counts it if so.
    pub(crate) fn admit_to_audit_log(&self, by: &Actor, now: Instant) -> bool {
        let mut recorded = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        while recorded
            .pop_front_if(|(_, at)| now.saturating_duration_since(*at) >= DENIAL_AUDIT_INTERVAL)
            .is_some()
        {}

        if recorded.len() >= MAX_AUDITED_DENIALS_PER_INTERVAL
            || recorded.iter().any(|(known, _)| known == by)
        {
            return false;
        }

        recorded.push_back((by.clone(), now));
        true
    }
}

#[cfg(test)]
mod tests {
    use wmall_proto::Role;

    use super::*;

    #[test]
    fn denials_are_limited_per_principal_and_in_total() {
        let refusals = DenialAuditRateLimiter::default();
        let begun = Instant::now();
        let admit = |name: String, second| {
            let by = Actor {
                role: Role::Client,
                name: name.parse().unwrap(),
            };
            refusals.admit_to_audit_log(&by, begun + Duration::from_secs(second))
        };

        let noted: Vec<bool> = [0, 1, 59, 60]
            .map(|second| admit("mallory".into(), second))
            .to_vec();
        assert_eq!(noted, [true, false, false, true]);

        let others = (0..20).filter(|n| admit(format!("other-{n}"), 61)).count();
        assert_eq!(others, MAX_AUDITED_DENIALS_PER_INTERVAL - 1);
        assert!(admit("late".into(), 121));
    }
}
