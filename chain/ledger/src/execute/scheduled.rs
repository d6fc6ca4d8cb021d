//! Runs a block's scheduled actions.

use wmall_rbft::{ChainId, Digest};

use super::BlockExecution;
use crate::allowance::{self, Allowance};
use crate::bill::lacks_permit;
use crate::block::Receipt;
use crate::context::{Authority, BLOCK_WORK, GOVERNANCE_MODULE_ID, TRANSACTION_WORK};
use crate::due::{self, DUE_AT_ONCE, DueAction, FailedAction, Priority, ScheduleCursor};
use crate::events::LedgerEvent;
use crate::fault::Fault;
use crate::genesis::council;
use crate::ids::TransactionId;
use crate::protocol::PROTOCOL_BEFORE_UPGRADE;
use crate::rules::Rule;
use crate::state::Overlay;
use crate::table::Position;

/// The base work budget for users' scheduled actions in a block that has transactions, from
/// protocol 4 on. Each transaction adds `USER_ACTION_BUDGET_PER_TRANSACTION`. A backlog of scheduled actions thus
/// takes only a bounded share of a busy chain's capacity.
const BASE_USER_ACTION_BUDGET: u64 = 32 << 10;
const USER_ACTION_BUDGET_PER_TRANSACTION: u64 = 512;

impl BlockExecution<'_> {
    /// Runs the scheduled actions that are due, and returns their receipts. Stops after
    /// [`DUE_AT_ONCE`] actions, or once they have used half of the block's execution budget.
    pub(super) fn run_due_actions(&mut self, state: &mut Overlay<'_>) -> Vec<Receipt> {
        let mut receipts = Vec::new();
        let mut max_work = BLOCK_WORK / 2;
        if Rule::SystemSchedule.is_active(self.rules.protocol) {
            self.schedule_migrations(state);
            self.run_due_actions_with_priority(
                state,
                Priority::System,
                max_work / 2,
                &mut receipts,
            );
            if let count @ 1.. = self.block.transactions.len() as u64 {
                let share = USER_ACTION_BUDGET_PER_TRANSACTION
                    .saturating_mul(count)
                    .saturating_add(BASE_USER_ACTION_BUDGET);
                max_work = max_work.min(self.work.saturating_add(share));
            }
        }

        self.run_due_actions_with_priority(state, Priority::User, max_work, &mut receipts);

        if Rule::LedgerEvents.is_active(self.rules.protocol) {
            receipts
        } else {
            Vec::new()
        }
    }

    /// Schedules the runtime's migrations as system actions, once after each protocol upgrade.
    fn schedule_migrations(&self, state: &mut Overlay<'_>) {
        let Some(from) = state.get(&PROTOCOL_BEFORE_UPGRADE, &()) else {
            return;
        };
        state.remove(PROTOCOL_BEFORE_UPGRADE.key(&()));

        for body in self.runtime.migrations(from) {
            let due = DueAction::new(
                self.block.time,
                ChainId(Digest([0; 32])),
                council(),
                TransactionId([0; 32]),
                body,
            );
            due::schedule_action(state, Priority::System, None, due);
        }
        state.commit();
    }

    /// Runs due actions of one priority until none is left, or the block reaches its limit of
    /// actions or `max_work`.
    fn run_due_actions_with_priority(
        &mut self,
        state: &mut Overlay<'_>,
        priority: Priority,
        max_work: u64,
        receipts: &mut Vec<Receipt>,
    ) {
        let max = if priority == Priority::System {
            DUE_AT_ONCE / 2
        } else {
            DUE_AT_ONCE
        };

        let mut cursor = ScheduleCursor::new(priority);
        while receipts.len() < max
            && self.work < max_work
            && let Some((place, due)) = cursor.pop(state, self.block.time)
        {
            // Keep the removal from the queue, so that rolling back a failed action does not
            // restore it.
            state.commit();
            receipts.extend(self.run_action(state, place, due, priority, receipts.len() as u32));
            cursor.rewind(state);
            state.commit();
        }
    }

    /// Runs a scheduled action and returns its receipt, or `None` if a freeze postpones the action.
    fn run_action(
        &mut self,
        state: &mut Overlay<'_>,
        place: Option<Position>,
        due: DueAction,
        priority: Priority,
        index: u32,
    ) -> Option<Receipt> {
        let runtime = self.runtime;
        let module = due.body.module;
        let height = self.block.sequence.0;
        let origin = (due.chain_id(), due.sender, due.by);
        let outcome = self.call_module(
            state,
            module,
            Authority::Schedule,
            origin,
            TRANSACTION_WORK,
            |context| match module {
                0 => context
                    .run_ledger_action(&due.body.payload)
                    .map_err(|fault| fault as u16),
                _ => runtime.run_due(&due.body, context),
            },
        );

        let is_blocked =
            outcome.result == Err(Fault::Suspended as u16) && priority == Priority::User;
        if is_blocked && Rule::Freezes.is_active(self.rules.protocol) {
            state.discard();
            due::postpone_until_unfrozen(state, place, due);
            return None;
        }

        let mut events = vec![
            LedgerEvent::Scheduled {
                by: due.by,
                module,
                at_ms: due.at.0,
                height,
                index,
            }
            .to_event(),
        ];
        let code = outcome
            .result
            .map(|emitted| events.extend(emitted))
            .err()
            .unwrap_or(0);

        if code != 0 {
            state.discard();
            if Rule::FailureRecords.is_active(self.rules.protocol) {
                FailedAction {
                    body: due.body,
                    code,
                    height,
                    time: self.block.time,
                }
                .record(state);
            }
        } else if self.rules.has_allowances() {
            // Decide whether the accounts that the action paid get their allowances refilled. For a
            // system action, such as an auction, the sender's permit does not count, because the
            // sender did not choose who is paid.
            let is_sponsored = match priority {
                Priority::System => module == GOVERNANCE_MODULE_ID || due.sender == council(),
                Priority::User => !lacks_permit(state, &self.rules, &due.sender, 0),
            };
            if !is_sponsored {
                Allowance::default().share_with_new_accounts(state, &[]);
            } else {
                allowance::refill_recipient_allowances(state, &events, &outcome.appointed);
            }
        }

        Receipt::id_of_scheduled(&events).map(|id| Receipt {
            id,
            code,
            fee: 0,
            events,
        })
    }
}
