//! Scheduled actions. A module schedules an action for a time, and the first block at or after that time runs
//! it before its transactions.
//!
//! Protocol 1 keeps the queue as a binary heap with the next action at entry 0, and gives its actions no
//! receipts. Later protocols add actions to an ordered table, from which they can be cancelled, and still drain
//! the heap. Account histories attribute an action's changes to the transaction that scheduled it.
//!
//! From protocol 4 on, the actions that the chain itself needs have their own table, and run before those of users.

use std::cmp::Ordering;

use bincode::{Decode, Encode};
use wmall_rbft::{ChainId, Time};

use crate::codec::encode;
use crate::ids::{AccountId, TransactionId};
use crate::rules::Rule;
use crate::state::Overlay;
use crate::table::{Position, Table};
use crate::transaction::Body;
use crate::{keys, protocol};

/// Maximum number of scheduled actions that one block runs. The rest are deferred to the following blocks.
pub const DUE_AT_ONCE: usize = 256;
/// The cap on the time in a schedule key, about the year 10,000. Later times are clamped to it,
/// which keeps the table's keys in a narrow range.
const MAX_SCHEDULE_TIME_MS: u64 = 1 << 48;

/// Scheduled actions by time and serial number.
const USER_SCHEDULED_ACTIONS: Table<Position, DueAction> = Table::new(0, "schedule");
const SYSTEM_SCHEDULED_ACTIONS: Table<Position, DueAction> = Table::new(0, "system-schedule");
/// The users' actions that wait for the end of a freeze, at their positions in [`USER_SCHEDULED_ACTIONS`].
const POSTPONED_ACTIONS: Table<Position, DueAction> = Table::new(0, "postponed");
const LAST_SERIAL_NUMBER: Table<(), u64> = Table::new(0, "last-scheduled");
/// The latest scheduled actions that failed, oldest first. Needs protocol 4.
pub const FAILED_ACTIONS: Table<(), Vec<FailedAction>> = Table::new(0, "failed-actions");
const MAX_RECORDED_FAILURES: usize = 32;

/// A scheduled action that failed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct FailedAction {
    /// The action, encoded by its module.
    pub body: Body,
    /// The result code.
    pub code: u16,
    /// The block that has the receipt.
    pub height: u64,
    /// The time of that block.
    pub time: Time,
}

impl FailedAction {
    pub(crate) fn record(self, state: &mut Overlay<'_>) {
        let mut all = state.get(&FAILED_ACTIONS, &()).unwrap_or_default();
        all.push(self);
        all.drain(..all.len().saturating_sub(MAX_RECORDED_FAILURES));
        state.put(&FAILED_ACTIONS, &(), &all);
    }
}

/// A user's scheduled action that has not run yet.
/// Internal and unstable.
#[doc(hidden)]
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ScheduledAction {
    /// When it is due.
    pub at: Time,
    /// The account that scheduled it.
    pub sender: AccountId,
    /// The transaction that scheduled it.
    pub by: TransactionId,
    /// The action, encoded by its module.
    pub body: Body,
}

/// The priority of a scheduled action, which selects its queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    /// Actions that users can schedule in any number, such as deadlines and transfers.
    User,
    /// Actions whose number is bounded, such as auctions, statements and tallies. Each block
    /// reserves capacity for them.
    System,
}

impl Priority {
    fn schedule_table(self) -> Table<Position, DueAction> {
        if self == Self::System {
            SYSTEM_SCHEDULED_ACTIONS
        } else {
            USER_SCHEDULED_ACTIONS
        }
    }
}

/// A cursor that removes due actions from one priority's schedule, earliest first. It remembers its
/// position, so that it does not scan past the removed entries again.
pub(crate) struct ScheduleCursor {
    priority: Priority,
    from: u128,
}

/// A scheduled action.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct DueAction {
    /// Earliest block time at which the action runs.
    pub(crate) at: Time,
    /// Serial number, so that actions with the same time run in the order in which they were scheduled.
    number: u64,
    /// [`ChainId`], as bytes.
    chain: [u8; 32],
    /// The account that scheduled the action.
    pub(crate) sender: AccountId,
    /// The transaction that scheduled the action.
    pub(crate) by: TransactionId,
    /// The action, encoded by its module.
    pub(crate) body: Body,
}

/// The length of the heap, and the next serial number. Removed from the state while the heap is empty.
#[derive(Debug, Clone, Copy, Default, Encode, Decode)]
struct ScheduleHeapHeader {
    length: u64,
    next: u64,
}

impl DueAction {
    pub(crate) fn new(
        at: Time,
        chain: ChainId,
        sender: AccountId,
        by: TransactionId,
        body: Body,
    ) -> Self {
        Self {
            at,
            number: 0,
            chain: chain.0.0,
            sender,
            by,
            body,
        }
    }

    pub(crate) fn chain_id(&self) -> ChainId {
        ChainId(wmall_rbft::Digest(self.chain))
    }

    fn cmp_execution_order(&self, other: &Self) -> Ordering {
        (self.at, self.number).cmp(&(other.at, other.number))
    }
}

impl ScheduleHeapHeader {
    fn load(state: &Overlay<'_>) -> Self {
        state
            .read(&keys::schedule_heap_header_key())
            .unwrap_or_default()
    }

    fn save(self, state: &mut Overlay<'_>) {
        match self.length {
            0 => state.remove(keys::schedule_heap_header_key()),
            _ => state.write(keys::schedule_heap_header_key(), &self),
        }
    }
}

fn schedule_position(at: u64, number: u64) -> Position {
    Position(u128::from(at.min(MAX_SCHEDULE_TIME_MS)) << 64 | u128::from(number))
}

/// Returns the schedule key of an action that is identified by a name. An ordinary key is a time
/// and a serial number. Here the name's hash replaces the serial number, with its top bit set so
/// that it cannot equal a real serial number.
pub(crate) fn position_of_named_action(module: u16, at: Time, name: &impl Encode) -> Position {
    let hash = keys::hash_entry(&encode(&(module, name)));
    schedule_position(
        at.0,
        hash.first_chunk().copied().map_or(0, u64::from_le_bytes) | 1 << 63,
    )
}

impl ScheduleCursor {
    pub(crate) fn new(priority: Priority) -> Self {
        Self { priority, from: 0 }
    }

    /// Returns the earliest scheduled action without removing it, and its position in the schedule
    /// table. The position is `None` for an action from protocol 1's heap.
    fn peek(&self, state: &Overlay<'_>) -> Option<(Option<Position>, DueAction)> {
        let is_user = self.priority == Priority::User;
        let heap_head = is_user
            .then(|| state.read::<DueAction>(&keys::schedule_heap_entry_key(0)))
            .flatten()
            .map(|due| (None, due));

        let rule = if is_user {
            Rule::OrderedSchedule
        } else {
            Rule::SystemSchedule
        };
        if !rule.is_active(protocol::current_protocol_version(state)) {
            return heap_head;
        }

        let table_head = state
            .scan(
                &self.priority.schedule_table(),
                self.from..=schedule_position(u64::MAX, u64::MAX).0,
                1,
            )
            .pop();

        heap_head
            .into_iter()
            .chain(table_head.map(|(at, due)| (Some(at), due)))
            .min_by_key(|(_, due)| due.at)
    }

    /// Removes and returns the next action if it is due at `now`, with its position in the table.
    pub(crate) fn pop(
        &mut self,
        state: &mut Overlay<'_>,
        now: Time,
    ) -> Option<(Option<Position>, DueAction)> {
        let (in_table, first) = self.peek(state).filter(|(_, first)| first.at <= now)?;
        if let Some(at) = in_table {
            state.remove(self.priority.schedule_table().key(&at));
            self.from = at.0.saturating_add(1);
        } else {
            remove_heap_root(state);
        }
        Some((in_table, first))
    }

    /// Moves the cursor back if the action that has just run scheduled a new action at a position
    /// that the cursor has already passed. Must be called before that action's changes are
    /// committed.
    pub(crate) fn rewind(&mut self, state: &Overlay<'_>) {
        self.from = state
            .lowest_written_position(&self.priority.schedule_table())
            .map_or(self.from, |at| at.0.min(self.from));
    }
}

/// Returns the time of the next scheduled action, if there is one.
pub(crate) fn next_due_time(state: &Overlay<'_>) -> Option<Time> {
    [Priority::System, Priority::User]
        .into_iter()
        .filter_map(|priority| Some(ScheduleCursor::new(priority).peek(state)?.1.at))
        .min()
}

/// Adds an action to its priority's table: at `place` if given, or else with the next serial
/// number.
pub(crate) fn schedule_action(
    state: &mut Overlay<'_>,
    priority: Priority,
    place: Option<Position>,
    due: DueAction,
) -> Position {
    insert_action_into_table(state, &priority.schedule_table(), place, due)
}

fn insert_action_into_table(
    state: &mut Overlay<'_>,
    table: &Table<Position, DueAction>,
    place: Option<Position>,
    mut due: DueAction,
) -> Position {
    let place = place.unwrap_or_else(|| {
        due.number = state
            .get(&LAST_SERIAL_NUMBER, &())
            .unwrap_or(0)
            .saturating_add(1);
        state.put(&LAST_SERIAL_NUMBER, &(), &due.number);
        schedule_position(due.at.0, due.number)
    });

    state.put(table, &place, &due);
    place
}

/// Removes a scheduled or postponed action of `module`, and returns its payload.
pub(crate) fn cancel_action(
    state: &mut Overlay<'_>,
    priority: Priority,
    module: u16,
    at: Position,
) -> Option<Vec<u8>> {
    let postponed = (priority == Priority::User).then_some(POSTPONED_ACTIONS);
    [priority.schedule_table()]
        .into_iter()
        .chain(postponed)
        .find_map(|table| {
            let due = state
                .get(&table, &at)
                .filter(|due| due.body.module == module)?;
            state.remove(table.key(&at));
            Some(due.body.payload)
        })
}

/// Sets aside a user's scheduled action that cannot run because an account is frozen. The action
/// returns to the schedule when a freeze is lifted.
pub(crate) fn postpone_until_unfrozen(
    state: &mut Overlay<'_>,
    place: Option<Position>,
    due: DueAction,
) {
    insert_action_into_table(state, &POSTPONED_ACTIONS, place, due);
}

/// Moves up to `DUE_AT_ONCE` actions that a frozen account had blocked back into the schedule,
/// starting at position `from`. Returns the position to continue from, if more may remain. An
/// action that is still blocked is postponed again when it runs.
pub(crate) fn reschedule_postponed(state: &mut Overlay<'_>, from: u128) -> Option<u128> {
    let page = state.scan(&POSTPONED_ACTIONS, from..=u128::MAX, DUE_AT_ONCE);
    for (at, due) in &page {
        state.remove(POSTPONED_ACTIONS.key(at));
        state.put(&USER_SCHEDULED_ACTIONS, at, due);
    }

    let (last, _) = page.last().filter(|_| page.len() == DUE_AT_ONCE)?;
    last.0.checked_add(1)
}

/// Lists users' actions: up to `max` postponed actions, then up to `max` scheduled actions.
pub(crate) fn list_user_actions(state: &Overlay<'_>, max: usize) -> Vec<ScheduledAction> {
    let all = [POSTPONED_ACTIONS, USER_SCHEDULED_ACTIONS]
        .into_iter()
        .flat_map(|table| state.scan(&table, 0..=u128::MAX, max));
    all.map(|(_, due)| ScheduledAction {
        at: due.at,
        sender: due.sender,
        by: due.by,
        body: due.body,
    })
    .collect()
}

/// Adds an action to the heap.
pub(crate) fn push_to_heap(
    state: &mut Overlay<'_>,
    at: Time,
    (chain, sender, by): (&ChainId, AccountId, TransactionId),
    body: Body,
) {
    let ScheduleHeapHeader { length, next } = ScheduleHeapHeader::load(state);
    let due = DueAction {
        at,
        number: next,
        chain: chain.0.0,
        sender,
        by,
        body,
    };

    let mut place = length;
    while place > 0 {
        let parent = place.saturating_sub(1) / 2;
        let Some(other) = state
            .read::<DueAction>(&keys::schedule_heap_entry_key(parent))
            .filter(|o| o.cmp_execution_order(&due).is_gt())
        else {
            break;
        };
        state.write(keys::schedule_heap_entry_key(place), &other);
        place = parent;
    }
    state.write(keys::schedule_heap_entry_key(place), &due);

    ScheduleHeapHeader {
        length: length.saturating_add(1),
        next: next.saturating_add(1),
    }
    .save(state);
}

fn remove_heap_root(state: &mut Overlay<'_>) {
    let ScheduleHeapHeader { length, next } = ScheduleHeapHeader::load(state);
    let end = length.saturating_sub(1);
    let last: Option<DueAction> = state.read(&keys::schedule_heap_entry_key(end));
    state.remove(keys::schedule_heap_entry_key(end));

    if let Some(last) = last.filter(|_| end > 0) {
        sift_down(state, last, end);
    }
    ScheduleHeapHeader { length: end, next }.save(state);
}

/// Sifts `due` down from the vacant root of a heap of `length` entries.
fn sift_down(state: &mut Overlay<'_>, due: DueAction, length: u64) {
    let mut place = 0u64;
    loop {
        let left = place.saturating_mul(2).saturating_add(1);
        let below = [left, left.saturating_add(1)]
            .into_iter()
            .filter(|below| *below < length);
        let below = below.filter_map(|at| {
            Some((
                at,
                state.read::<DueAction>(&keys::schedule_heap_entry_key(at))?,
            ))
        });
        match below.min_by(|(_, one), (_, other)| one.cmp_execution_order(other)) {
            Some((at, other)) if other.cmp_execution_order(&due).is_lt() => {
                state.write(keys::schedule_heap_entry_key(place), &other);
                place = at;
            }
            _ => return state.write(keys::schedule_heap_entry_key(place), &due),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use wmall_rbft::Digest;

    use super::*;

    proptest! {
        /// Actions are popped in order of time, then of insertion, and an empty queue leaves no keys in the
        /// state.
        #[test]
        fn actions_pop_in_order(times in proptest::collection::vec(0u64..20, 0..60), taken in 0usize..60) {
            let nothing = BTreeMap::new();
            let mut state = Overlay::new(&nothing);
            let mut expected = BTreeMap::new();
            let by = (&ChainId(Digest([1; 32])), AccountId([2; 32]), TransactionId([3; 32]));
            let add = |state: &mut Overlay<'_>, expected: &mut BTreeMap<(u64, usize), u8>, n: usize| {
                let body = Body { module: 1, payload: vec![n as u8] };
                push_to_heap(state, Time(times[n]), by, body);
                expected.insert((times[n], n), n as u8);
            };

            let half = times.len() / 2;
            (0..half).for_each(|n| add(&mut state, &mut expected, n));
            for _ in 0..taken {
                let due = ScheduleCursor::new(Priority::User).pop(&mut state, Time(10)).map(|(_, due)| due.body.payload[0]);
                let first = expected.first_entry().filter(|e| e.key().0 <= 10).map(|e| e.remove());
                prop_assert_eq!(due, first);
            }

            (half..times.len()).for_each(|n| add(&mut state, &mut expected, n));
            prop_assert_eq!(next_due_time(&state), expected.keys().next().map(|(at, _)| Time(*at)));
            while let Some((_, n)) = expected.pop_first() {
                prop_assert_eq!(ScheduleCursor::new(Priority::User).pop(&mut state, Time(20)).map(|(_, due)| due.body.payload[0]), Some(n));
            }
            prop_assert!(ScheduleCursor::new(Priority::User).pop(&mut state, Time(20)).is_none());

            state.commit();
            prop_assert!(state.finish().unwrap().is_empty(), "a queue that is empty leaves nothing");
        }
    }
}
