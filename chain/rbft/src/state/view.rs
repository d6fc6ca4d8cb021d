//! State of the current view: whether it is active, and which validators have requested a view change.

use crate::config::Config;
use crate::ids::{Sequence, Time, View};
use crate::state::member::{ReplicaContext, injected};
use crate::state::view_changes::ViewChanges;
use crate::vote::SignedVote;

/// How many request timeouts a replica waits before it joins a view change that fewer than F + 1
/// validators request. This wait is called the patience. Those validators no longer vote in the
/// current view, so unless the others join, their votes are missing until the next view change.
const TIMEOUTS_BEFORE_JOINING_MINORITY_VIEW_CHANGE: u64 = 5;
/// Maximum number of times that the wait before joining a minority's view change doubles. The wait
/// doubles for each such view change joined recently, so that one faulty validator cannot force
/// frequent view changes.
const MAX_JOIN_DELAY_DOUBLINGS: u32 = 5;
/// A replica joins a view change that fewer than F + 1 validators request only after a delay, which
/// doubles with each such join. The delay is reset after this many request timeouts without a join.
/// That is twice the longest delay, so a validator that requests view changes continuously never
/// causes a reset.
const TIMEOUTS_BEFORE_JOIN_DELAY_RESETS: u64 =
    2 * (TIMEOUTS_BEFORE_JOINING_MINORITY_VIEW_CHANGE << MAX_JOIN_DELAY_DOUBLINGS);
/// Maximum number of times that the view timeout doubles.
const MAX_TIMEOUT_DOUBLINGS: u32 = 5;

/// Whether a replica is in normal operation or in a view change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ViewPhase {
    /// The view has started.
    Active,
    /// A view change is in progress. The deadline for the `NewView` is set once a quorum has requested it.
    Changing { deadline: Option<Time> },
}

/// The view that a replica is in or is changing to.
#[derive(Debug)]
pub(crate) struct CurrentView {
    phase: ViewPhase,
    changes: ViewChanges,
    /// The sequence after which the view's proposals start.
    begun_at: Sequence,
    /// Number of times that the view timeout is doubled. Rises with each view change, and falls
    /// with progress.
    timeout_doublings: u32,
    /// When the first `ViewChange` for a later view arrived while this view was active.
    change_requested_at: Option<Time>,
    /// How often this replica has recently joined a view change that fewer than F + 1 validators
    /// requested, and when it last did.
    minority_joins: (u32, Time),
}

impl CurrentView {
    /// Restores the view from durable state. The view has no votes at or below `begun_at`.
    pub(crate) fn new(view: View, is_active: bool, begun_at: Sequence) -> Self {
        let phase = if is_active {
            ViewPhase::Active
        } else {
            ViewPhase::Changing { deadline: None }
        };
        let failed = 0;
        let wished_away = None;
        let followed = (0, Time(0));

        Self {
            phase,
            changes: ViewChanges::new(view),
            begun_at,
            timeout_doublings: failed,
            change_requested_at: wished_away,
            minority_joins: followed,
        }
    }

    pub(crate) fn phase(&self) -> ViewPhase {
        self.phase
    }

    /// Whether the view has started.
    pub(crate) fn is_active(&self) -> bool {
        self.phase == ViewPhase::Active
    }

    /// Returns the time that a view has to make progress, in milliseconds. It doubles with each failed view.
    pub(crate) fn timeout(&self, config: &Config) -> u64 {
        let doubled = config
            .request_timeout_ms
            .checked_shl(self.timeout_doublings.min(32));
        doubled.unwrap_or(u64::MAX).min(config.max_timeout_ms)
    }

    /// Whether a vote is for the current epoch and active view, and between the water marks. Correct replicas
    /// do not vote at or below the checkpoint that a view starts from.
    pub(crate) fn accepts_vote(&self, vote: &SignedVote, member: &ReplicaContext) -> bool {
        let low = member.durable_state().low().max(self.begun_at);
        let epoch = vote.vote.epoch == member.epoch() || injected!(member, EpochNotInVote);
        let high = member.high_water_mark();
        let within = low < vote.vote.sequence
            && (vote.vote.sequence <= high || injected!(member, UnboundedLog));

        epoch && vote.vote.view == member.view() && self.is_active() && within
    }

    /// Returns the latest `ViewChange` from each validator.
    pub(crate) fn latest_view_changes(&self) -> &ViewChanges {
        &self.changes
    }

    /// Records a validator's `ViewChange`, replacing its previous one.
    pub(crate) fn record_view_change(&mut self, change: crate::message::ViewChange) {
        self.changes.insert(change);
    }

    /// Starts the wait after which this replica joins a minority's view change. Only the first
    /// `ViewChange` that arrives while the view is active starts the wait.
    pub(crate) fn start_minority_view_change_timer(&mut self, now: Time) {
        if self.is_active() {
            self.change_requested_at.get_or_insert(now);
        }
    }

    /// Whether a minority has been requesting a later view for so long that this replica should join it.
    pub(crate) fn should_join_minority_view_change(&self, config: &Config, now: Time) -> bool {
        let patience = TIMEOUTS_BEFORE_JOINING_MINORITY_VIEW_CHANGE
            << self.recent_minority_view_change_count(config, now);
        let patience = config.request_timeout_ms.saturating_mul(patience);
        self.change_requested_at
            .is_some_and(|since| since.plus(patience) <= now)
    }

    fn recent_minority_view_change_count(&self, config: &Config, now: Time) -> u32 {
        let (count, last) = self.minority_joins;
        let reset_at = last.plus(
            config
                .request_timeout_ms
                .saturating_mul(TIMEOUTS_BEFORE_JOIN_DELAY_RESETS),
        );

        if reset_at <= now {
            0
        } else {
            count.min(MAX_JOIN_DELAY_DOUBLINGS)
        }
    }

    /// Records that this replica joined a view change that fewer than F + 1 validators requested.
    /// It then waits twice as long before joining the next.
    pub(crate) fn record_joined_minority_view_change(&mut self, config: &Config, now: Time) {
        self.minority_joins = (
            self.recent_minority_view_change_count(config, now)
                .saturating_add(1),
            now,
        );
    }

    /// Starts a view change to `view`, and doubles the timeout because the previous view failed.
    pub(crate) fn start_view_change(&mut self, view: View) {
        self.phase = ViewPhase::Changing { deadline: None };
        self.change_requested_at = None;
        self.changes.set_pending_view(view);
        self.timeout_doublings = self
            .timeout_doublings
            .saturating_add(1)
            .min(MAX_TIMEOUT_DOUBLINGS);
    }

    /// Starts the view-change timer, once a quorum has requested the view.
    pub(crate) fn set_new_view_deadline(&mut self, deadline: Time) {
        self.phase = ViewPhase::Changing {
            deadline: Some(deadline),
        };
    }

    /// Marks the view as active. Doubles the timeout at least once, like the replicas that took part in the
    /// view change. Otherwise a replica that missed the view change would time out alone.
    pub(crate) fn activate_view(&mut self, view: View) {
        self.timeout_doublings = self.timeout_doublings.max(1);
        self.phase = ViewPhase::Active;
        self.change_requested_at = None;
        self.changes.on_view_started(view);
    }

    /// Sets the sequence after which the view's proposals start.
    pub(crate) fn set_start_sequence(&mut self, sequence: Sequence) {
        self.begun_at = sequence;
    }

    /// Resets to view 0 of a new epoch.
    pub(crate) fn begin_epoch(&mut self, base: Sequence) {
        *self = Self {
            minority_joins: self.minority_joins,
            ..Self::new(View(0), true, base)
        };
    }

    /// Undoes one doubling of the timeout after a block was executed. It is not reset fully, because on slow
    /// machines the next block may again take longer than the initial timeout.
    pub(crate) fn on_progress(&mut self) {
        self.timeout_doublings = self.timeout_doublings.saturating_sub(1);
    }
}
