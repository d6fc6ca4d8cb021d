//! Tracks batches: which are known, which are on disk, which peers have them, and how long they have waited.
//! Only digests are kept here; the engine stores the bodies.
//!
//! Each batch is charged to a quota account of the peer that sent it, not of its creator. A peer therefore
//! cannot use up another's quota by relaying its batches. Peers can also always accept what a correct replica
//! forwards, however the creator has scattered its batches among them. Each account is bounded, so the total
//! is too.

use std::collections::BTreeMap;

use super::batch_entry::{BatchEntry, BatchIndexes, BatchQuotaSource, BatchTimeoutStage};
use super::log::ConsensusMessageLog;
use super::reports::StoredBatchReports;
use crate::ids::{Digest, Seat, Sequence, Time};
use crate::proposal::Proposal;
use crate::signature::PublicKey;

/// Result of offering a received batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BatchAdmissionOutcome {
    /// The batch is new and was accepted.
    New,
    /// The batch is already held.
    Known,
    /// The batch is new, but its sender has reached its quota of uncommitted batches.
    Full,
}

/// All batches that a replica holds, and its peers' reports about batches.
#[derive(Debug)]
pub(crate) struct BatchTracker {
    held: BTreeMap<Digest, BatchEntry>,
    indexes: BatchIndexes,
    /// Counter that assigns positions in the arrival order.
    arrival_counter: u64,
    reports: StoredBatchReports,
    /// Number of validators, including this one, that must have a batch before it is proposed.
    min_holders: usize,
    /// Commit sequences of batches that were committed before they reached the disk.
    committed_before_stored: BTreeMap<Digest, Sequence>,
    /// Number of consecutive fetch rounds in which no missing batch arrived.
    failed_fetch_rounds: u32,
    /// Total number of fetch rounds.
    fetch_rounds: usize,
}

impl BatchTracker {
    /// Creates an empty table. `enough` validators must report having a batch before it may be proposed.
    pub(crate) fn new(enough: usize) -> Self {
        let held = BTreeMap::new();
        let tables = BatchIndexes::default();
        let turns = 0;
        let reports = StoredBatchReports::default();
        let late = BTreeMap::new();
        Self {
            held,
            indexes: tables,
            arrival_counter: turns,
            reports,
            min_holders: enough,
            committed_before_stored: late,
            failed_fetch_rounds: 0,
            fetch_rounds: 0,
        }
    }

    /// Accepts a new batch if `account` has fewer than `quota` uncommitted batches. The caller must store it
    /// if the result is `New`.
    pub(crate) fn accept_within_quota(
        &mut self,
        digest: Digest,
        account: BatchQuotaSource,
        quota: usize,
    ) -> BatchAdmissionOutcome {
        let full = self
            .indexes
            .uncommitted
            .get(&account)
            .map_or(0, BTreeMap::len)
            >= quota;
        if let Some(held) = self.held.get(&digest) {
            // This batch was accepted earlier outside any quota, only because a proposal lists it.
            // Its current sender has room in its quota, so count the batch there. It is then kept
            // even if that proposal is dropped.
            if held.account == BatchQuotaSource::Lent && held.done_at.is_none() && !full {
                self.arrival_counter += 1;
                let turn = self.arrival_counter;
                self.update_entry(&digest, |held| {
                    held.account = account;
                    held.arrival_position = turn;
                });
            }
            return BatchAdmissionOutcome::Known;
        }

        if full {
            return BatchAdmissionOutcome::Full;
        }

        self.insert_entry(digest, account);
        BatchAdmissionOutcome::New
    }

    /// Accepts a batch over quota because a proposal lists it.
    pub(crate) fn accept_over_quota(&mut self, digest: Digest) {
        self.insert_entry(digest, BatchQuotaSource::Lent);
    }

    /// Registers a batch found on disk at startup, ignoring quotas.
    pub(crate) fn restore_stored_batch(
        &mut self,
        digest: Digest,
        own: Option<PublicKey>,
        now: Time,
        deadline: Time,
    ) {
        if !self.held.contains_key(&digest) {
            self.insert_entry(
                digest,
                own.map_or(BatchQuotaSource::Found, BatchQuotaSource::Made),
            );
            self.mark_stored(&digest, now, deadline);
        }
    }

    fn insert_entry(&mut self, digest: Digest, account: BatchQuotaSource) {
        self.arrival_counter += 1;
        let held = BatchEntry::new(account, self.arrival_counter);
        self.indexes.update(digest, None, Some(&held));
        self.held.insert(digest, held);
    }

    /// Modifies the entry of a held batch, and updates the indexes to match.
    fn update_entry(&mut self, digest: &Digest, change: impl FnOnce(&mut BatchEntry)) {
        let Some(held) = self.held.get_mut(digest) else {
            return;
        };

        let was = *held;
        change(held);
        self.indexes.update(*digest, Some(&was), Some(held));
    }

    /// Marks a batch as stored and starts its timeout. Returns its account, or `None` if it is no longer
    /// held.
    pub(crate) fn mark_stored(
        &mut self,
        digest: &Digest,
        now: Time,
        deadline: Time,
    ) -> Option<BatchQuotaSource> {
        self.update_entry(digest, |held| {
            held.stored = true;
            held.stored_at = now;
            held.deadline = deadline;
        });
        let account = self.held.get(digest)?.account;

        // The batch may have arrived after its block was committed.
        if let Some(sequence) = self.committed_before_stored.remove(digest) {
            self.mark_committed(digest, sequence);
        }
        Some(account)
    }

    /// Recomputes whether a batch is ready to be proposed: enough validators have it, and no proposal in the
    /// current view lists it.
    pub(crate) fn refresh_proposable(&mut self, digest: &Digest, log: &ConsensusMessageLog) {
        let Some(held) = self
            .held
            .get(digest)
            .filter(|held| held.is_awaiting_commit())
        else {
            return;
        };

        let free = self.reports.count_peers_with_batch(digest) + 1 >= self.min_holders
            && !log.lists_batch(digest);
        if held.is_proposable != free {
            self.update_entry(digest, |held| held.is_proposable = free);
        }
    }

    /// Whether the batch has been received, even if it is not yet on disk.
    pub(crate) fn has_received(&self, digest: &Digest) -> bool {
        self.held.contains_key(digest)
    }

    /// Marks a batch as executed: all its transactions were executed at or before `at`.
    pub(crate) fn mark_executed(&mut self, digest: &Digest, at: Sequence) {
        if self
            .held
            .get(digest)
            .is_some_and(|held| held.done_at.is_none())
        {
            self.mark_committed_or_executed(digest, at);
        }
    }

    fn mark_committed_or_executed(&mut self, digest: &Digest, at: Sequence) {
        self.update_entry(digest, |held| held.done_at = Some(at));
        self.reports.remove_reports_of_batch(digest);
    }

    /// Whether the batch is on disk.
    pub(crate) fn is_stored(&self, digest: &Digest) -> bool {
        self.held.get(digest).is_some_and(|h| h.stored)
    }

    /// Whether all batches of a proposal are on disk.
    pub(crate) fn has_all_batches_stored(&self, proposal: &Proposal) -> bool {
        proposal.batches.iter().all(|digest| self.is_stored(digest))
    }

    /// Records that a peer has these batches, keeping at most `limit` reports per peer. Skips committed
    /// batches. Returns the batches that now have just enough reports to be proposed.
    pub(crate) fn record_stored_by_peer(
        &mut self,
        seat: Seat,
        digests: &[Digest],
        limit: usize,
    ) -> Vec<Digest> {
        let mut enough = Vec::new();
        for digest in digests {
            let held = self.held.get(digest);
            if held.is_some_and(|held| held.done_at.is_some()) {
                continue;
            }
            if self.reports.add(seat, *digest) + 1 == self.min_holders {
                enough.push(*digest);
            }
        }

        for digest in self.reports.evict_oldest_reports(seat, limit) {
            if self.reports.count_peers_with_batch(&digest) + 1 < self.min_holders {
                self.update_entry(&digest, |held| held.is_proposable = false);
            }
        }

        enough
    }

    /// Returns how many validators report having the batch, including this one.
    pub(crate) fn count_validators_with_batch(&self, digest: &Digest) -> usize {
        self.reports.count_peers_with_batch(digest) + usize::from(self.is_stored(digest))
    }

    /// Returns the peers that report having the batch.
    pub(crate) fn peers_with_batch(&self, digest: &Digest) -> impl Iterator<Item = Seat> + '_ {
        self.reports.peers_with_batch(digest)
    }

    /// Whether the batch is ready to be proposed.
    pub(crate) fn is_proposable(&self, digest: &Digest) -> bool {
        self.held
            .get(digest)
            .is_some_and(|held| held.is_awaiting_commit() && held.is_proposable)
    }

    /// Returns the number of batches that are ready to be proposed.
    pub(crate) fn proposable_batch_count(&self) -> usize {
        self.indexes.ready.values().map(BTreeMap::len).sum()
    }

    /// Picks up to `limit` batches for a proposal, taking one from each source's queue in turn.
    /// Each batch is stored locally and by enough other validators, and is neither proposed nor
    /// committed.
    pub(crate) fn choose_for_proposal(&self, limit: usize) -> Vec<Digest> {
        let mut queues: Vec<_> = self.indexes.ready.values().map(BTreeMap::values).collect();
        let mut chosen = Vec::new();
        loop {
            let before = chosen.len();
            for queue in &mut queues {
                if chosen.len() < limit {
                    chosen.extend(queue.next().copied());
                }
            }
            if chosen.len() == before {
                return chosen;
            }
        }
    }

    /// Marks the batches of a committed proposal as done.
    pub(crate) fn on_committed(&mut self, proposal: &Proposal) {
        for digest in &proposal.batches {
            self.mark_committed(digest, proposal.sequence);
            if !self.is_stored(digest) {
                let late = self
                    .committed_before_stored
                    .entry(*digest)
                    .or_insert(proposal.sequence);
                *late = (*late).min(proposal.sequence);
            }
        }
    }

    fn mark_committed(&mut self, digest: &Digest, at: Sequence) {
        if let Some(held) = self.held.get(digest) {
            self.mark_committed_or_executed(digest, held.done_at.map_or(at, |done| done.max(at)));
        }
    }

    /// Returns the batches committed at or below `up_to`.
    pub(crate) fn batches_committed_up_to(&self, up_to: Sequence) -> Vec<Digest> {
        self.indexes
            .committed
            .range(..=(up_to, u64::MAX))
            .map(|(_, digest)| *digest)
            .collect()
    }

    /// Prunes the list of batches whose block was committed before the batch reached this replica's
    /// disk. Removes those committed at or below `up_to`, the stable checkpoint.
    pub(crate) fn prune_committed_before_stored(&mut self, up_to: Sequence) {
        self.committed_before_stored
            .retain(|_, sequence| *sequence > up_to);
    }

    /// Returns the stored batches that were accepted over quota for a proposal.
    pub(crate) fn over_quota_batches(&self) -> Vec<Digest> {
        let lent = self
            .indexes
            .uncommitted
            .get(&BatchQuotaSource::Lent)
            .into_iter()
            .flat_map(BTreeMap::values);
        lent.filter(|digest| self.is_stored(digest))
            .copied()
            .collect()
    }

    /// Removes a batch but keeps the peers' reports, since they may still have it.
    pub(crate) fn evict(&mut self, digest: &Digest) {
        if let Some(held) = self.held.remove(digest) {
            self.indexes.update(*digest, Some(&held), None);
        }
    }

    /// Removes a batch and the peers' reports of it.
    pub(crate) fn remove(&mut self, digest: &Digest) {
        self.evict(digest);
        self.reports.remove_reports_of_batch(digest);
    }

    /// Makes the next fetch ask a single peer. Called when no batch is missing, or a missing one arrives.
    pub(crate) fn reset_failed_fetch_rounds(&mut self) {
        self.failed_fetch_rounds = 0;
    }

    /// Starts another round of requests for missing batches. Returns how many rounds in a row have
    /// brought no missing batch, and this round's number.
    ///
    /// The round number selects which peer is asked. It increases even while batches arrive, so an
    /// unresponsive peer is not asked forever.
    pub(crate) fn next_fetch_round(&mut self) -> (u32, usize) {
        let before = (self.failed_fetch_rounds, self.fetch_rounds);
        self.failed_fetch_rounds = self.failed_fetch_rounds.saturating_add(1);
        self.fetch_rounds = self.fetch_rounds.wrapping_add(1);
        before
    }

    /// Returns the stored, uncommitted batches.
    pub(crate) fn batches_awaiting_commit(&self) -> impl Iterator<Item = &Digest> {
        self.held
            .iter()
            .filter(|(_, held)| held.is_awaiting_commit())
            .map(|(digest, _)| digest)
    }

    /// Returns up to `limit` overdue batches, round-robin over the accounts and oldest first, and moves their
    /// deadline to `next`.
    ///
    /// Each batch comes with a flag that says whether the primary has skipped it: the batch was the
    /// oldest of its quota account at this timeout and the previous one. A busy primary is not at
    /// fault for a batch that has others ahead of it.
    pub(crate) fn collect_overdue_and_reset_deadlines(
        &mut self,
        now: Time,
        next: Time,
        limit: usize,
    ) -> Vec<(Digest, bool)> {
        if self.earliest_deadline().is_none_or(|first| first > now) {
            return Vec::new();
        }

        let mut overdue = Vec::new();
        for open in self.indexes.uncommitted.values() {
            let waiting = open
                .values()
                .filter_map(|digest| Some((digest, self.held.get(digest)?)));
            let waiting = waiting
                .filter(|(_, held)| held.is_awaiting_commit())
                .enumerate();
            let late = waiting
                .filter(|(_, (_, held))| held.deadline <= now)
                .enumerate();
            overdue.extend(late.map(|(turn, (place, (digest, held)))| {
                (turn, held.stored_at, *digest, place == 0)
            }));
        }

        overdue.sort_unstable();
        overdue.truncate(limit);

        let mut passed_over = Vec::with_capacity(overdue.len());
        for (_, _, digest, first) in overdue {
            self.update_entry(&digest, |held| {
                passed_over.push((digest, first && held.waiting == BatchTimeoutStage::First));
                held.waiting = if first {
                    BatchTimeoutStage::First
                } else {
                    BatchTimeoutStage::Forwarded
                };
                held.deadline = next;
            });
        }
        passed_over
    }

    /// Forgets which peers have which batches, because validator indexes change with the epoch.
    /// From now on, `enough` validators must have a batch before it is proposed.
    pub(crate) fn new_epoch(&mut self, enough: usize) {
        self.min_holders = enough;
        self.reports.clear();

        let ready: Vec<Digest> = self
            .indexes
            .ready
            .values()
            .flat_map(BTreeMap::values)
            .copied()
            .collect();
        ready
            .iter()
            .for_each(|digest| self.update_entry(digest, |held| held.is_proposable = false));
    }

    /// Restarts the timeout of every waiting batch for a new primary.
    pub(crate) fn restart_timeouts(&mut self, deadline: Time) {
        let waiting: Vec<Digest> = self.indexes.by_deadline.values().copied().collect();
        for digest in waiting {
            self.update_entry(&digest, |held| {
                held.waiting = BatchTimeoutStage::Fresh;
                held.deadline = deadline;
            });
        }
    }

    /// Returns the earliest deadline of a waiting batch.
    pub(crate) fn earliest_deadline(&self) -> Option<Time> {
        self.indexes
            .by_deadline
            .first_key_value()
            .map(|((deadline, _), _)| *deadline)
    }

    /// Returns the total number of entries, to check the memory bound.
    pub(crate) fn total_entry_count(&self) -> usize {
        let open: usize = self
            .indexes
            .uncommitted
            .values()
            .map(|open| open.len() + 1)
            .sum();
        self.held.len() + self.committed_before_stored.len() + open + self.reports.size()
    }

    /// Returns the number of uncommitted batches charged to a peer's accounts.
    #[cfg(feature = "testing")]
    pub(crate) fn count_charged_to_peer(&self, key: &PublicKey) -> usize {
        let accounts = [
            BatchQuotaSource::Made(*key),
            BatchQuotaSource::Forwarded(*key),
        ];
        accounts
            .iter()
            .filter_map(|account| self.indexes.uncommitted.get(account))
            .map(BTreeMap::len)
            .sum()
    }

    /// Returns the number of batches that this validator is recorded as having reported.
    #[cfg(feature = "testing")]
    pub(crate) fn count_batches_reported_by(&self, seat: Seat) -> usize {
        self.reports.count_reports_from_peer(seat)
    }

    /// Checks that the indexes match a full recomputation.
    #[cfg(feature = "testing")]
    pub(crate) fn check_indexes(
        &self,
        is_proposed: impl Fn(&Digest) -> bool,
    ) -> Result<(), String> {
        let mut tables = BatchIndexes::default();
        for (digest, held) in &self.held {
            let free = self.reports.count_peers_with_batch(digest) + 1 >= self.min_holders
                && !is_proposed(digest);
            tables.update(
                *digest,
                None,
                Some(&BatchEntry {
                    is_proposable: free,
                    ..*held
                }),
            );
        }

        if tables == self.indexes {
            return self.reports.check_indexes();
        }
        Err(format!(
            "the batch indexes are {:?}, but should be {tables:?}",
            self.indexes
        ))
    }
}
