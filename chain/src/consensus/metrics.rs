//! Consensus metrics that the engine updates directly. The metrics derived from the validator's status are in
//! `node/ops.rs`.

use std::collections::BTreeMap;
use std::time::Instant;

use prometheus::{HistogramVec, IntCounterVec};
use wmall_rbft::{Seat, Sequence, ViewCause};
use wmall_runtime::metrics::{Metrics, MetricsError};

/// Phase from submitting one of this validator's batches to consensus until its block is committed.
const ORDER_PHASE_LABEL: &str = "order";
/// Phase from a block's commit until it is executed and durable.
const EXECUTE_PHASE_LABEL: &str = "execute";
/// Phase from a block's execution until a stable checkpoint covers it.
const FINALIZE_PHASE_LABEL: &str = "finalize";

/// The engine's metrics, and the start times of the block phases in progress.
pub(crate) struct EngineMetrics {
    views: IntCounterVec,
    commits: IntCounterVec,
    refused: IntCounterVec,
    skipped: IntCounterVec,
    phases: HistogramVec,
    last_view_change: Option<(u64, ViewCause)>,
    /// Commit time of each block that is not executed yet. Bounded by the consensus window.
    committed: BTreeMap<Sequence, Instant>,
    /// Execution time of each block that is not final yet. Bounded by the consensus window.
    executed: BTreeMap<Sequence, Instant>,
}

impl EngineMetrics {
    /// Registers the metrics.
    pub(crate) fn new(metrics: &Metrics) -> Result<Self, MetricsError> {
        Ok(Self {
            views: metrics.counters(
                "wmall_chain_view_changes_total",
                "View changes that this validator has requested, by cause.",
                "cause",
                &ViewCause::ALL.map(ViewCause::as_str),
            )?,
            commits: metrics.counters(
                "wmall_chain_commits_heard_total",
                "Commit votes received, by validator index. The count of a validator that is not voting \
                 falls behind.",
                "seat",
                &[],
            )?,
            refused: metrics.counters(
                "wmall_chain_refused_messages_total",
                "Messages rejected as malformed or badly signed, by the sender's validator index.",
                "seat",
                &[],
            )?,
            skipped: metrics.counters(
                "wmall_chain_skipped_transactions_total",
                "Transactions that blocks skipped permanently, by the index of the validator that batched \
                 them.",
                "seat",
                &[],
            )?,
            phases: metrics.times(
                "wmall_chain_phase_seconds",
                "Time that a block spends in each phase: order, execute and finalize.",
                "phase",
                &[ORDER_PHASE_LABEL, EXECUTE_PHASE_LABEL, FINALIZE_PHASE_LABEL],
            )?,
            last_view_change: None,
            committed: BTreeMap::new(),
            executed: BTreeMap::new(),
        })
    }

    /// Counts the replica's latest view-change request, unless it is already counted.
    pub(crate) fn count_view_change(&mut self, last_turn: Option<(u64, ViewCause)>) {
        if let Some((_, cause)) = last_turn.filter(|turn| Some(*turn) != self.last_view_change) {
            self.views.with_label_values(&[cause.as_str()]).inc();
            self.last_view_change = last_turn;
        }
    }

    /// Creates the per-validator counters for a validator set of this size.
    pub(crate) fn register_validator_counters(&self, size: usize) {
        for counters in [&self.commits, &self.refused, &self.skipped] {
            (0..size).for_each(|seat| drop(counters.with_label_values(&[&seat.to_string()])));
        }
    }

    /// Counts an invalid message from the validator with this index.
    pub(crate) fn count_rejected_message(&self, seat: Seat) {
        self.refused.with_label_values(&[&seat.0.to_string()]).inc();
    }

    /// Counts a skipped transaction from a batch of the validator with this index.
    pub(crate) fn count_skipped_transaction(&self, seat: Seat) {
        self.skipped.with_label_values(&[&seat.0.to_string()]).inc();
    }

    /// Counts a commit vote from the validator with this index.
    pub(crate) fn count_commit_vote(&self, seat: Seat) {
        self.commits.with_label_values(&[&seat.0.to_string()]).inc();
    }

    /// Records that a block was committed. `handed_over` has the submission times of this validator's batches
    /// in it.
    pub(crate) fn record_committed(
        &mut self,
        block: Sequence,
        handed_over: impl IntoIterator<Item = Instant>,
    ) {
        handed_over
            .into_iter()
            .for_each(|at| self.observe_phase_duration(ORDER_PHASE_LABEL, at));
        self.committed.insert(block, Instant::now());
    }

    /// Records that a block was executed.
    pub(crate) fn record_executed(&mut self, block: Sequence) {
        if let Some(at) = self.committed.remove(&block) {
            self.observe_phase_duration(EXECUTE_PHASE_LABEL, at);
            self.executed.insert(block, Instant::now());
        }
    }

    /// Records that all blocks up to `last` are final.
    pub(crate) fn record_finalized(&mut self, last: Sequence) {
        let later = self.executed.split_off(&last.next());
        let done = std::mem::replace(&mut self.executed, later);
        done.into_values()
            .for_each(|at| self.observe_phase_duration(FINALIZE_PHASE_LABEL, at));
        // Forget the blocks that a state transfer skipped.
        self.committed = self.committed.split_off(&last.next());
    }

    fn observe_phase_duration(&self, phase: &str, since: Instant) {
        self.phases
            .with_label_values(&[phase])
            .observe(since.elapsed().as_secs_f64());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn block_phases_are_timed_once_and_pruned() {
        let registry = Metrics::default();
        let mut metrics = EngineMetrics::new(&registry).unwrap();

        let handed_over = Instant::now();
        metrics.record_committed(Sequence(1), [handed_over]);
        metrics.record_committed(Sequence(2), [handed_over]);
        metrics.record_committed(Sequence(3), []);
        (1..=2).for_each(|block| metrics.record_executed(Sequence(block)));
        metrics.record_finalized(Sequence(1));
        let count = |phase| {
            metrics
                .phases
                .with_label_values(&[phase])
                .get_sample_count()
        };
        assert_eq!(
            [ORDER_PHASE_LABEL, EXECUTE_PHASE_LABEL, FINALIZE_PHASE_LABEL].map(count),
            [2, 2, 1]
        );

        metrics.record_finalized(Sequence(3));
        assert_eq!((metrics.committed.len(), metrics.executed.len()), (0, 0));

        let turn = Some((3, ViewCause::Late));
        [turn, turn, None, turn]
            .into_iter()
            .for_each(|turn| metrics.count_view_change(turn));
        assert_eq!(metrics.views.with_label_values(&["late"]).get(), 1);
    }
}
