//! The calls with which a module schedules and cancels actions.

use bincode::Encode;
use wmall_rbft::Time;

use super::{Context, WORK_PER_LEDGER_OPERATION};
use crate::codec::{decode, encode};
use crate::due::{self, DueAction, Priority};
use crate::fault::Fault;
use crate::rules::Rule;
use crate::table::Position;
use crate::transaction::Body;

impl Context<'_, '_> {
    /// Schedules an action for the first block whose time is `at` or later. It runs through
    /// [`crate::Runtime::run_due`].
    pub fn schedule(&mut self, at: Time, payload: Vec<u8>) {
        if self.is_rule_active(Rule::OrderedSchedule) {
            self.schedule_cancellable(at, payload);
        } else {
            due::push_to_heap(
                self.state,
                at,
                (&self.chain, self.sender, self.id),
                Body {
                    module: self.module,
                    payload,
                },
            );
        }
    }

    /// Like [`Self::schedule`], and returns the position to pass to [`Self::cancel`]. Needs protocol 2.
    pub fn schedule_cancellable(&mut self, at: Time, payload: Vec<u8>) -> Position {
        self.schedule_at(Priority::User, None, at, payload)
    }

    /// Like [`Self::schedule`], with [`Priority::System`] from protocol 4 on. Needs protocol 2.
    pub fn schedule_system(&mut self, at: Time, payload: Vec<u8>) {
        self.schedule_at(Priority::System, None, at, payload);
    }

    /// Like [`Self::schedule`], but gives the action a name. Needs protocol 2.
    ///
    /// From protocol 4 on, [`Self::cancel_named`] finds the action by its time and name, so the
    /// module need not store the action's position in the schedule. Among actions due at the same
    /// time, named ones run after unnamed ones.
    pub fn schedule_named(
        &mut self,
        priority: Priority,
        at: Time,
        name: &impl Encode,
        payload: Vec<u8>,
    ) {
        self.schedule_at(
            priority,
            Some(due::position_of_named_action(self.module, at, name)),
            at,
            payload,
        );
    }

    /// Cancels one of the module's scheduled actions. Returns false if it has run or was cancelled already.
    pub fn cancel(&mut self, action: Position) -> bool {
        self.charge(WORK_PER_LEDGER_OPERATION)
            && due::cancel_action(self.state, Priority::User, self.module, action).is_some()
    }

    /// Cancels a named action, and returns its payload. Actions scheduled before protocol 4 cannot
    /// be found by name.
    pub fn cancel_named(
        &mut self,
        priority: Priority,
        at: Time,
        name: &impl Encode,
    ) -> Option<Vec<u8>> {
        (self.is_rule_active(Rule::NamedTimers) && self.charge(WORK_PER_LEDGER_OPERATION))
            .then_some(())?;
        due::cancel_action(
            self.state,
            priority,
            self.module,
            due::position_of_named_action(self.module, at, name),
        )
    }

    /// Moves one batch of the actions that a freeze has postponed back into the schedule, starting
    /// at position `from`. If more may remain, schedules the next batch for a later block.
    pub(super) fn resume_postponed_actions(&mut self, from: u128) {
        self.charge(WORK_PER_LEDGER_OPERATION.saturating_mul(due::DUE_AT_ONCE as u64 / 16));
        if let Some(next) = due::reschedule_postponed(self.state, from) {
            let body = Body {
                module: 0,
                payload: encode(&next),
            };
            self.enqueue_scheduled_action(Priority::System, None, self.time.plus(1), body);
        }
    }

    /// Runs a scheduled action of the ledger itself. The payload's length identifies the action: a
    /// `u128` resumes postponed actions from that position, and a `u64` expires that hold.
    pub(crate) fn run_ledger_action(&mut self, payload: &[u8]) -> Result<(), Fault> {
        if let Ok(from) = decode(payload) {
            self.resume_postponed_actions(from);
            return Ok(());
        }

        let hold = decode(payload).map_err(|_| Fault::UnknownHold)?;
        self.expire_hold(hold).map_err(|_| Fault::UnknownHold)
    }

    fn schedule_at(
        &mut self,
        priority: Priority,
        place: Option<Position>,
        at: Time,
        payload: Vec<u8>,
    ) -> Position {
        if !self.charge(WORK_PER_LEDGER_OPERATION.saturating_add(payload.len() as u64)) {
            return Position(0);
        }

        let body = Body {
            module: self.module,
            payload,
        };
        if self.is_rule_active(Rule::SystemSchedule) {
            self.enqueue_scheduled_action(priority, place, at, body)
        } else {
            self.enqueue_scheduled_action(Priority::User, None, at, body)
        }
    }

    pub(super) fn enqueue_scheduled_action(
        &mut self,
        priority: Priority,
        place: Option<Position>,
        at: Time,
        body: Body,
    ) -> Position {
        due::schedule_action(
            self.state,
            priority,
            place,
            DueAction::new(at, self.chain, self.sender, self.id, body),
        )
    }
}
