//! Tests of batch quotas, timeouts and reports.

use crate::ids::{Digest, Epoch, Seat, Sequence, Time};
use crate::proposal::Proposal;
use crate::state::batch_entry::BatchQuotaSource;
use crate::state::batches::{BatchAdmissionOutcome, BatchTracker};

#[test]
fn batch_is_charged_to_its_sender() {
    let a = [1; 32];
    let b = [2; 32];
    let mut batches = BatchTracker::new(2);
    let digest = |n: u8| Digest([n; 32]);
    let offer =
        |batches: &mut BatchTracker, n, account| batches.accept_within_quota(digest(n), account, 2);

    // Batches that `b` forwards for `a` do not count against the quota of `a`.
    assert_eq!(
        offer(&mut batches, 0, BatchQuotaSource::Forwarded(b)),
        BatchAdmissionOutcome::New
    );
    assert_eq!(
        offer(&mut batches, 1, BatchQuotaSource::Forwarded(b)),
        BatchAdmissionOutcome::New
    );
    assert_eq!(
        offer(&mut batches, 2, BatchQuotaSource::Forwarded(b)),
        BatchAdmissionOutcome::Full
    );
    assert_eq!(
        offer(&mut batches, 3, BatchQuotaSource::Made(a)),
        BatchAdmissionOutcome::New
    );
    assert_eq!(
        offer(&mut batches, 4, BatchQuotaSource::Made(b)),
        BatchAdmissionOutcome::New
    );

    // A proposed batch is accepted over quota, and kept until the view ends.
    batches.accept_over_quota(digest(2));
    assert_eq!(batches.over_quota_batches(), [], "it is not on disk");
    batches.mark_stored(&digest(2), Time(0), Time(1));
    assert_eq!(batches.over_quota_batches(), [digest(2)]);
    batches.evict(&digest(2));

    // A committed batch frees its quota.
    batches.mark_executed(&digest(0), Sequence(1));
    assert_eq!(
        offer(&mut batches, 2, BatchQuotaSource::Forwarded(b)),
        BatchAdmissionOutcome::New
    );

    // A batch that was accepted outside any quota, because a proposal lists it, is kept once it
    // counts against a validator's quota.
    batches.accept_over_quota(digest(5));
    batches.mark_stored(&digest(5), Time(0), Time(1));
    assert_eq!(
        offer(&mut batches, 5, BatchQuotaSource::Made(a)),
        BatchAdmissionOutcome::Known
    );
    assert_eq!(batches.over_quota_batches(), []);
}

/// The primary takes one batch from each sender's queue in turn. It is therefore not blamed for an
/// overdue batch while older batches wait in the same queue.
#[test]
fn primary_is_blamed_only_for_the_oldest_batch_of_an_account() {
    let a = [1; 32];
    let b = [2; 32];
    let mut batches = BatchTracker::new(2);
    let digest = |n: u8| Digest([n; 32]);
    for (n, account) in [(0, a), (1, a), (2, a), (3, b)] {
        assert_eq!(
            batches.accept_within_quota(digest(n), BatchQuotaSource::Made(account), 9),
            BatchAdmissionOutcome::New
        );
        batches.mark_stored(&digest(n), Time(0), Time(10));
    }

    let overdue = |batches: &mut BatchTracker, now: u64, most: usize| -> Vec<(u8, bool)> {
        let all = batches.collect_overdue_and_reset_deadlines(Time(now), Time(now + 10), most);
        all.into_iter()
            .map(|(digest, passed_over)| (digest.0[0], passed_over))
            .collect()
    };

    assert_eq!(overdue(&mut batches, 9, 9), []);
    // Overdue batches are taken from each sender's queue in turn. Those beyond the limit are
    // returned by the next call.
    assert_eq!(
        overdue(&mut batches, 10, 3),
        [(0, false), (3, false), (1, false)]
    );
    assert_eq!(overdue(&mut batches, 10, 3), [(2, false)]);

    batches.mark_executed(&digest(0), Sequence(1));
    // The primary is blamed only for a batch that led its queue at two timeouts in a row. That is
    // true of the batch from `b`, but the second batch from `a` has only just reached the front.
    assert_eq!(
        overdue(&mut batches, 20, 9),
        [(1, false), (3, true), (2, false)]
    );
    assert_eq!(
        overdue(&mut batches, 30, 9),
        [(1, true), (3, true), (2, false)]
    );

    // A new view restarts all timeouts.
    batches.restart_timeouts(Time(40));
    assert_eq!(
        overdue(&mut batches, 40, 9),
        [(1, false), (3, false), (2, false)]
    );
}

/// Peers announce which batches they have stored. Only each peer's latest announcements are kept,
/// and only for uncommitted batches.
#[test]
fn old_and_committed_batch_reports_are_dropped() {
    let mut batches = BatchTracker::new(2);
    let digest = |n: u8| Digest([n; 32]);
    assert_eq!(
        batches.accept_within_quota(digest(0), BatchQuotaSource::Found, 9),
        BatchAdmissionOutcome::New
    );

    batches.record_stored_by_peer(Seat(1), &[0, 1, 2].map(digest), 2);
    let known = |batches: &BatchTracker| {
        [0, 1, 2, 3].map(|n| batches.count_validators_with_batch(&digest(n)))
    };
    assert_eq!(known(&batches), [0, 1, 1, 0], "the oldest is gone");

    batches.record_stored_by_peer(Seat(1), &[1, 3].map(digest), 2);
    assert_eq!(known(&batches), [0, 1, 0, 1], "said again is new");

    batches.mark_executed(&digest(0), Sequence(1));
    batches.record_stored_by_peer(Seat(1), &[digest(0)], 2);
    assert_eq!(
        known(&batches),
        [0, 1, 0, 1],
        "nobody cares for what is committed"
    );

    // This replica counts as one of the validators that have the batch as soon as the batch is on
    // its disk, including when it is found there after a restart.
    batches.restore_stored_batch(digest(2), None, Time(0), Time(1));
    assert_eq!(known(&batches), [0, 1, 1, 1]);
}

/// Every later block may report the batch as executed again. The first report decides when it can be pruned.
#[test]
fn executed_batch_keeps_its_first_sequence() {
    let mut batches = BatchTracker::new(2);
    let digest = Digest([1; 32]);
    batches.restore_stored_batch(digest, None, Time(0), Time(1));

    for at in 7..20 {
        batches.mark_executed(&digest, Sequence(at));
    }
    assert_eq!(
        (
            batches.batches_committed_up_to(Sequence(6)),
            batches.batches_committed_up_to(Sequence(7))
        ),
        (vec![], vec![digest])
    );

    // The sequence does advance if the batch is committed again in a later block.
    batches.on_committed(&Proposal {
        batches: vec![digest],
        ..Proposal::null(Epoch(0), Sequence(12))
    });
    assert_eq!(
        (
            batches.batches_committed_up_to(Sequence(11)),
            batches.batches_committed_up_to(Sequence(12))
        ),
        (vec![], vec![digest])
    );
}
