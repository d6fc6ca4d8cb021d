//! The event log, which records what the cluster does on its own. Each event is written by the Raft entry
//! that causes it. The last [`MAX_EVENTS`] events are kept.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use wmall_kv::StoreError;
use wmall_placement::Reason;
use wmall_proto::DiskId;
use wmall_proto::capacity::CapacityLevel;
use wmall_proto::event::{Event, EventKind, MAX_EVENTS};
use wmall_proto::rpc::Response;

use crate::context::{CommandResult, Context};
use crate::derived::PendingMoveEvents;
use crate::keys;

/// Minimum interval in milliseconds between two rate-limited events of one kind: slot moves per reason, bad
/// pieces per disk.
const MIN_REPEATED_EVENT_INTERVAL_MS: u64 = 60_000;

/// The objects and bytes that a lifecycle rule has expired since its last event.
#[derive(Default, PartialEq, Encode, Decode)]
struct UnloggedExpiryTotals {
    due_ms: u64,
    objects: u64,
    bytes: u64,
}

/// Adds `more` occurrences to a rate-limited event. `before` is the time of the last event and the count not
/// yet reported. Returns the updated pair, and the count to report if an event is due.
fn rate_limit_event(
    before: Option<(u64, u64)>,
    more: u64,
    now_ms: u64,
) -> ((u64, u64), Option<u64>) {
    let (last_ms, unreported) = before.unzip();
    let unreported = unreported.unwrap_or(0) + more;

    // A timestamp from a leader whose clock was ahead must not suppress the next leader's events.
    let is_due = last_ms.is_none_or(|last| {
        now_ms >= last.saturating_add(MIN_REPEATED_EVENT_INTERVAL_MS) || now_ms < last
    });
    if !is_due {
        return ((last_ms.unwrap_or(0), unreported), None);
    }

    // With nothing to report, keep the old time, so that the next occurrence is reported immediately.
    let last_event_ms = if unreported > 0 {
        now_ms
    } else {
        last_ms.unwrap_or(0)
    };
    ((last_event_ms, 0), Some(unreported))
}

impl Context<'_> {
    /// Appends an event to the log, and prunes the oldest one if the log is full.
    pub(crate) fn emit_event(&mut self, what: EventKind) {
        let at_ms = self.new_record_timestamp_ms();
        let counters = &mut self.derived.counters;
        counters.events += 1;
        let event = Event {
            number: counters.events,
            at_ms,
            what,
        };

        if let Some(old) = event.number.checked_sub(MAX_EVENTS).filter(|n| *n > 0) {
            self.txn.remove(keys::event_key(old));
        }
        self.txn.put(keys::event_key(event.number), &event);
    }

    /// Adds the objects that a bucket's rules have expired to the pending totals, and logs the
    /// totals that are due. A rule's first event is written immediately, then at most one per
    /// minute.
    pub(crate) fn emit_expiry_events(
        &mut self,
        bucket: &str,
        sizes_by_rule: BTreeMap<&str, Vec<u64>>,
    ) -> Result<(), StoreError> {
        let mut pending: BTreeMap<(String, String), UnloggedExpiryTotals> = self
            .txn
            .get(keys::PENDING_EXPIRIES_KEY)?
            .unwrap_or_default();
        for (rule, sizes) in sizes_by_rule {
            let sum = pending.entry((bucket.into(), rule.into())).or_default();
            sum.objects += sizes.len() as u64;
            sum.bytes += sizes.iter().sum::<u64>();
        }

        pending.retain(|_, sum| sum.objects > 0 || self.now_ms < sum.due_ms);
        for ((bucket, rule), sum) in &mut pending {
            if sum.due_ms <= self.now_ms {
                let UnloggedExpiryTotals { objects, bytes, .. } = std::mem::take(sum);
                sum.due_ms = self.now_ms + MIN_REPEATED_EVENT_INTERVAL_MS;
                self.emit_event(EventKind::ObjectsExpired {
                    bucket: bucket.clone(),
                    rule: rule.clone(),
                    objects,
                    bytes,
                });
            }
        }
        self.txn
            .put_or_remove_default(keys::PENDING_EXPIRIES_KEY.to_vec(), &pending)
    }

    /// Logs the expiry totals that are due, if the clock has entered a new minute since
    /// `before_ms`.
    pub(crate) fn flush_expiry_events(&mut self, before_ms: u64) -> Result<(), StoreError> {
        if before_ms / MIN_REPEATED_EVENT_INTERVAL_MS
            != self.now_ms / MIN_REPEATED_EVENT_INTERVAL_MS
        {
            self.emit_expiry_events("", BTreeMap::new())?;
            self.txn.keep_command_writes();
        }
        Ok(())
    }

    /// Logs slot moves. The first event is written immediately; further moves within [`MIN_REPEATED_EVENT_INTERVAL_MS`] are
    /// aggregated into one event.
    pub(crate) fn emit_slot_move_event(&mut self, reason: Reason, slots: u64) {
        let moves = &mut self.derived.counters.moves.since_line;
        let (limiter, to_report) =
            rate_limit_event(moves.get(&reason).copied(), slots, self.now_ms);
        moves.insert(reason, limiter);
        if let Some(slots) = to_report {
            self.emit_event(EventKind::SlotsMove {
                reason: reason.as_str().into(),
                slots,
            });
        }
    }

    /// Logs bad pieces on a disk. The first event is written immediately, then at most one per minute for
    /// each disk.
    pub(crate) fn emit_bad_pieces_event(&mut self, disk: DiskId, pieces: u64) {
        let bad = &mut self.derived.counters.bad_pieces;
        let (limiter, to_report) = rate_limit_event(bad.get(&disk).copied(), pieces, self.now_ms);
        bad.insert(disk, limiter);
        if let Some(pieces) = to_report.filter(|pieces| *pieces > 0) {
            self.emit_event(EventKind::PiecesBad { disk, pieces });
        }
    }

    /// Logs the unreported bad pieces whose interval has elapsed, and drops the rate-limit state that is no
    /// longer needed.
    fn flush_bad_piece_events(&mut self) {
        let disks: Vec<DiskId> = self.derived.counters.bad_pieces.keys().copied().collect();
        for disk in disks {
            self.emit_bad_pieces_event(disk, 0);
        }

        let now = self.now_ms;
        let is_recent = |(last, unreported): &(u64, u64)| {
            *unreported > 0 || now < last.saturating_add(MIN_REPEATED_EVENT_INTERVAL_MS)
        };
        self.derived
            .counters
            .bad_pieces
            .retain(|_, limiter| is_recent(limiter));
    }

    /// Counts a completed slot move to `disk`, for a later `MovesArrived` event.
    pub(crate) fn count_completed_move(&mut self, disk: DiskId) {
        *self.derived.counters.moves.arrived.entry(disk).or_default() += 1;
    }

    /// Logs all unreported slot moves. Called when no moves are in progress or pending.
    fn flush_move_events(&mut self) {
        let PendingMoveEvents {
            since_line,
            arrived,
        } = std::mem::take(&mut self.derived.counters.moves);

        for (reason, (_, slots)) in since_line.into_iter().filter(|(_, (_, slots))| *slots > 0) {
            self.emit_event(EventKind::SlotsMove {
                reason: reason.as_str().into(),
                slots,
            });
        }
        for (disk, slots) in arrived {
            self.emit_event(EventKind::MovesArrived { disk, slots });
        }
    }

    /// Records the conditions that only the leader observes: the capacity level, whether repairs are halted,
    /// and whether slots are moving. Logs an event only when a condition changes, even across a change of
    /// leader.
    pub(crate) fn record_cluster_conditions(
        &mut self,
        level: CapacityLevel,
        ratio_ppm: u64,
        halted: Option<(u64, u64)>,
        moving: bool,
    ) -> CommandResult {
        if !moving {
            self.flush_move_events();
        }
        self.flush_bad_piece_events();

        let counters = &mut self.derived.counters;
        let level_before = counters.level;
        let halted_before = counters.halted;
        counters.level = level;
        counters.halted = halted.is_some();

        if level_before != level {
            self.emit_event(EventKind::Capacity { level, ratio_ppm });
        }
        match halted {
            Some((disks, of)) if !halted_before => {
                self.emit_event(EventKind::RepairHalted { disks, of })
            }
            None if halted_before => self.emit_event(EventKind::RepairResumed),
            _ => {}
        }
        Ok(Response::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_after_the_first_aggregate_per_minute() {
        assert_eq!(rate_limit_event(None, 3, 1000), ((1000, 0), Some(3)));
        assert_eq!(
            rate_limit_event(Some((1000, 0)), 5, 1001),
            ((1000, 5), None)
        );
        assert_eq!(
            rate_limit_event(Some((1000, 5)), 2, 60_999),
            ((1000, 7), None)
        );
        assert_eq!(
            rate_limit_event(Some((1000, 7)), 1, 61_000),
            ((61_000, 0), Some(8))
        );
        assert_eq!(
            rate_limit_event(Some((1000, 7)), 0, 999),
            ((999, 0), Some(7)),
            "a clock of before was ahead"
        );
        assert_eq!(
            rate_limit_event(Some((1000, 0)), 0, 99_000),
            ((1000, 0), Some(0))
        );
    }
}
