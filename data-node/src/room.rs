//! Memory budget for incoming chunks, shared among their senders.
//!
//! A put is subject to two limits. Announced bytes count only against the sending principal ([`MAX_ANNOUNCED_BYTES_PER_PRINCIPAL`]),
//! so announcing a length and never sending it blocks no other principal. Received bytes count against a
//! shared budget (the setting `receive_buffer`), and are reserved one [`RESERVATION_STEP_BYTES`] at a time before they are read.
//!
//! Partly received puts hold memory while waiting for more, so they could deadlock. These rules prevent that:
//!
//! - The oldest put that still needs memory may exceed the budget. Only one put at a time does so, and the
//!   next waits until it has finished. Memory use is therefore at most the budget plus one chunk and its
//!   shards.
//! - A put whose sender is slower than [`MIN_BYTES_PER_SECOND`] while another principal waits is rejected, so the next put
//!   becomes the oldest.
//! - A primary waits for its relays, so relayed puts have a separate budget that client puts cannot use.
//! - A relayed put arrives only as fast as its primary can reserve memory. If that stalls it, it is rejected
//!   like any slow sender, even in favour of another relay from the same primary. Otherwise a put could wait
//!   for its relay, which is queued behind the relay of a second put, which waits for the first.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use wmall_proto::share::Bounds;
use wmall_proto::{ErrorCode, RpcError};
use wmall_traces::Frame;
use wmall_transport::progress::Progress;
use wmall_transport::{Holder, Reservation, Room};

use crate::config::MIN_RECEIVE_BUFFER_BYTES;

const MIB: u64 = 1 << 20;

/// Limit on the total size that one principal's concurrent puts may declare in their requests,
/// including the shards that this node will encode from them. There is no limit on the sum over all
/// principals. The limit applies with the smallest shared budget, and grows with that budget.
const MAX_ANNOUNCED_BYTES_PER_PRINCIPAL: u64 = 40 * MIB;
/// Maximum announced bytes for the relayed puts of one primary. Larger than `MAX_ANNOUNCED_BYTES_PER_PRINCIPAL`, so that one client
/// cannot use up the primary's whole allowance.
const MAX_RELAYED_BYTES_PER_PRIMARY: u64 = 4 * MAX_ANNOUNCED_BYTES_PER_PRINCIPAL;
/// Bytes of the shared budget that are kept for principals that have nothing in flight.
const BYTES_KEPT_FOR_NEW_SENDERS: u64 = 8 * MIB;
/// Bytes of memory reserved at a time.
pub(crate) const RESERVATION_STEP_BYTES: usize = 256 << 10;
/// How long a new put waits when its principal has reached the limit on announced bytes. The put
/// does not time out while relays make progress, since they will free memory.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest that a new put waits to be admitted when its sender already has too many bytes in
/// flight. Unlike `ADMISSION_TIMEOUT`, this limit applies even while relays make progress.
const MAX_ADMISSION_WAIT: Duration = Duration::from_secs(600);
/// Minimum rate, in bytes per second, that a sender must sustain while other principals wait.
const MIN_BYTES_PER_SECOND: u64 = 256 << 10;
/// Grace period at the start of a put, during which its rate is not checked.
const RATE_CHECK_GRACE_PERIOD: Duration = Duration::from_secs(1);
/// How often a put checks whether its sender is too slow, or whether it has become the oldest put
/// that needs memory. The oldest put may exceed the budget.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Returns whether a sender is too slow and must be rejected.
fn is_too_slow(received: u64, elapsed: Duration, others_wait: bool) -> bool {
    others_wait
        && elapsed > RATE_CHECK_GRACE_PERIOD
        && u128::from(received) * 1000 < u128::from(MIN_BYTES_PER_SECOND) * elapsed.as_millis()
}

/// The puts that still need memory, in arrival order, and the number of waiting puts per principal.
#[derive(Default)]
struct PutQueue {
    next: u64,
    growing: BTreeMap<u64, Holder>,
    /// The put that was allowed to exceed the budget, until it finishes.
    forced: Option<u64>,
    waiting: BTreeMap<Holder, usize>,
}

/// Memory budget for one kind of put: from clients, or relayed.
pub(crate) struct PutMemoryBudget {
    announced: Room<Holder>,
    most_announced: u64,
    /// True if this is the budget for relayed puts. Their principal is the primary, which forwards
    /// for many clients. A slow put is therefore rejected even if the only waiting puts have the
    /// same principal.
    relayed: bool,
    arrived: Room<Holder>,
    queue: Mutex<PutQueue>,
    /// Progress of the relays, which free memory when they finish.
    relays: Progress,
}

/// One put's reservation in the memory budget, released on drop.
pub(crate) struct PutReservation {
    budget: Arc<PutMemoryBudget>,
    holder: Holder,
    number: u64,
    begun: Instant,
    /// Milliseconds spent waiting for memory, which do not count against the sender's rate.
    waited_ms: AtomicU64,
    _announced: Reservation<Holder>,
    arrived: Reservation<Holder>,
}

impl PutMemoryBudget {
    pub(crate) fn for_clients(bytes: u64) -> Arc<Self> {
        Self::new(bytes, MAX_ANNOUNCED_BYTES_PER_PRINCIPAL, false)
    }

    pub(crate) fn for_relays(bytes: u64) -> Arc<Self> {
        Self::new(bytes, MAX_RELAYED_BYTES_PER_PRIMARY, true)
    }

    /// `bytes` is the shared budget for received bytes and the shards encoded from them.
    fn new(bytes: u64, most_announced: u64, relayed: bool) -> Arc<Self> {
        let most_announced = most_announced.saturating_mul(bytes / MIN_RECEIVE_BUFFER_BYTES);
        let announced = Bounds {
            room: u64::MAX,
            most: most_announced,
            kept: 0,
            first: 0,
            reserve: 0,
        };
        let announced = Room::new(announced);
        let arrived = Room::new(Bounds {
            room: bytes,
            most: bytes,
            kept: BYTES_KEPT_FOR_NEW_SENDERS,
            first: BYTES_KEPT_FOR_NEW_SENDERS,
            reserve: 0,
        });

        Arc::new(Self {
            announced,
            most_announced,
            relayed,
            arrived,
            queue: Mutex::default(),
            relays: Progress::default(),
        })
    }

    fn lock_queue(&self) -> MutexGuard<'_, PutQueue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn are_other_puts_waiting(&self, holder: &Holder) -> bool {
        self.lock_queue()
            .waiting
            .keys()
            .any(|waiting| self.relayed || waiting != holder)
    }

    /// Admits a put that announces `bytes`, waiting until that fits within its principal's limit.
    pub(crate) async fn admit_put(
        self: &Arc<Self>,
        holder: &Holder,
        bytes: u64,
    ) -> Result<Arc<PutReservation>, RpcError> {
        // A put that exceeds the limit by itself takes the principal's whole allowance.
        let bytes = bytes.min(self.most_announced);
        let taking = self.relays.share(self.announced.take(
            holder.clone(),
            false,
            bytes,
            MAX_ADMISSION_WAIT,
        ));
        let announced = self
            .relays
            .timeout(ADMISSION_TIMEOUT, taking)
            .await
            .ok()
            .and_then(Result::ok);
        let busy = || {
            let reason = format!("{holder} has too many puts in flight on this data node");
            RpcError::new(ErrorCode::Busy, reason)
                .hint("send fewer chunks concurrently, and try again")
        };
        let _announced = announced.ok_or_else(busy)?;

        let arrived = self.arrived.place(holder.clone(), false);
        let mut queue = self.lock_queue();
        let number = queue.next;
        queue.next += 1;
        queue.growing.insert(number, holder.clone());
        drop(queue);

        let budget = self.clone();
        let holder = holder.clone();
        let begun = Instant::now();
        let waited_ms = AtomicU64::new(0);
        Ok(Arc::new(PutReservation {
            budget,
            holder,
            number,
            begun,
            waited_ms,
            _announced,
            arrived,
        }))
    }
}

impl PutReservation {
    /// Runs a relay of this put. Puts that wait for memory do not time out while it makes progress.
    pub(crate) fn track_relay<F: Future>(
        &self,
        relay: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        self.budget.relays.track(relay)
    }

    /// Grows the reservation to `bytes` in total, waiting for other puts to finish if the budget is
    /// exhausted.
    pub(crate) async fn grow_to(&self, bytes: u64) {
        let more = bytes.saturating_sub(self.arrived.size());
        if more == 0 || self.arrived.grow(more).is_ok() {
            return;
        }

        let _waiting = MemoryWaitGuard::new(self);
        let since = Instant::now();
        self.budget.relays.share(self.wait_for_memory(more)).await;
        self.waited_ms
            .fetch_add(since.elapsed().as_millis() as u64, Ordering::Relaxed);
    }

    async fn wait_for_memory(&self, more: u64) {
        let _frame = Frame::enter("waiting for room");
        loop {
            let released = self.budget.arrived.given();
            if self.arrived.grow(more).is_ok() {
                return;
            }
            if self.claim_right_to_exceed_budget() {
                return self.arrived.force(more);
            }

            // Poll as well: when an older put stops growing, this one may become the oldest without any
            // memory being released.
            let _ = tokio::time::timeout(POLL_INTERVAL, released).await;
        }
    }

    /// Fails if the sender is too slow while other puts wait for memory.
    pub(crate) fn check_sender_rate(&self, received: u64) -> Result<(), RpcError> {
        let others_wait = self.budget.are_other_puts_waiting(&self.holder);
        let waited = Duration::from_millis(self.waited_ms.load(Ordering::Relaxed));
        if !is_too_slow(
            received,
            self.begun.elapsed().saturating_sub(waited),
            others_wait,
        ) {
            return Ok(());
        }

        let reason = format!(
            "the chunk is arriving at less than {} KiB/s while other puts are waiting",
            MIN_BYTES_PER_SECOND >> 10
        );
        Err(RpcError::new(ErrorCode::Busy, reason)
            .hint("send fewer chunks concurrently, and try again"))
    }

    /// Records that the put needs no more memory.
    pub(crate) fn stop_growing(&self) {
        self.budget.lock_queue().growing.remove(&self.number);
    }

    /// Claims the right to exceed the budget. Succeeds only if this is the oldest put that needs memory and
    /// no other put holds that right.
    fn claim_right_to_exceed_budget(&self) -> bool {
        let mut queue = self.budget.lock_queue();
        let oldest = queue.growing.keys().next() == Some(&self.number);
        let may = oldest && queue.forced.is_none_or(|forced| forced == self.number);
        if may {
            queue.forced = Some(self.number);
        }
        may
    }
}

impl Drop for PutReservation {
    fn drop(&mut self) {
        let mut queue = self.budget.lock_queue();
        queue.growing.remove(&self.number);
        queue.forced.take_if(|forced| *forced == self.number);
    }
}

/// Guard that counts a put as waiting for memory until it is dropped.
struct MemoryWaitGuard<'a>(&'a PutReservation);

impl<'a> MemoryWaitGuard<'a> {
    fn new(reservation: &'a PutReservation) -> Self {
        *reservation
            .budget
            .lock_queue()
            .waiting
            .entry(reservation.holder.clone())
            .or_insert(0) += 1;
        Self(reservation)
    }
}

impl Drop for MemoryWaitGuard<'_> {
    fn drop(&mut self) {
        let mut queue = self.0.budget.lock_queue();
        if let Some(waiting) = queue.waiting.get_mut(&self.0.holder) {
            *waiting -= 1;
            if *waiting == 0 {
                queue.waiting.remove(&self.0.holder);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wmall_proto::Role;
    use wmall_proto::identity::Actor;

    fn client_principal(name: &str) -> Holder {
        Arc::new(Actor {
            role: Role::Client,
            name: name.parse().unwrap(),
        })
    }

    #[test]
    fn pace_is_enforced_only_after_grace_if_others_wait() {
        let seconds = Duration::from_secs;
        assert!(is_too_slow(2 * MIN_BYTES_PER_SECOND - 1, seconds(2), true));
        assert!(!is_too_slow(2 * MIN_BYTES_PER_SECOND, seconds(2), true));
        assert!(!is_too_slow(0, seconds(2), false), "nobody waits");
        assert!(!is_too_slow(0, seconds(1), true), "it has just begun");
    }

    #[tokio::test]
    async fn announced_bytes_do_not_block_other_principals() {
        let room = PutMemoryBudget::for_clients(MIN_RECEIVE_BUFFER_BYTES);
        let byzantine = client_principal("liar");
        let other = client_principal("other");

        let mut reservations = Vec::new();
        for _ in 0..2 {
            reservations.push(room.admit_put(&byzantine, 16 * MIB).await.unwrap());
        }
        let third = tokio::time::timeout(
            Duration::from_millis(50),
            room.admit_put(&byzantine, 16 * MIB),
        )
        .await;
        assert!(third.is_err(), "it waits for its own");

        for reservation in &reservations {
            reservation.grow_to(RESERVATION_STEP_BYTES as u64).await;
        }

        let put = room.admit_put(&other, 39 * MIB).await.unwrap();
        put.grow_to(39 * MIB).await;
        assert_eq!(
            room.arrived.standing(&byzantine).room,
            39 * MIB + 2 * RESERVATION_STEP_BYTES as u64
        );
    }

    #[tokio::test]
    async fn puts_over_budget_do_not_deadlock() {
        let room = PutMemoryBudget::for_clients(MIN_RECEIVE_BUFFER_BYTES);
        let mut running = tokio::task::JoinSet::new();
        let all = 8;
        let barrier = Arc::new(tokio::sync::Barrier::new(8));

        for n in 0..all {
            let room = room.clone();
            let barrier = barrier.clone();
            running.spawn(async move {
                let reservation = room
                    .admit_put(&client_principal(&format!("user-{n}")), 16 * MIB)
                    .await
                    .unwrap();
                reservation.grow_to(5 * MIB).await;
                // Every put now holds some memory, and together they need more than the budget.
                barrier.wait().await;
                reservation.grow_to(16 * MIB).await;
                let taken = room.arrived.standing(&reservation.holder).room;
                assert!(taken <= MIN_RECEIVE_BUFFER_BYTES + 16 * MIB, "{taken}");
                reservation.stop_growing();
            });
        }

        let ended = tokio::time::timeout(Duration::from_secs(600), running.join_all()).await;
        assert_eq!(ended.unwrap().len(), all);
        assert_eq!(room.arrived.standing(&client_principal("user-0")).room, 0);
        assert!(room.lock_queue().growing.is_empty() && room.lock_queue().waiting.is_empty());
    }

    #[tokio::test]
    async fn slow_sender_is_rejected_when_another_waits() {
        let room = PutMemoryBudget::for_clients(MIN_RECEIVE_BUFFER_BYTES);
        let mut slow = room
            .admit_put(&client_principal("slow"), 40 * MIB)
            .await
            .unwrap();
        slow.grow_to(40 * MIB).await;
        let more = room
            .admit_put(&client_principal("more"), 16 * MIB)
            .await
            .unwrap();
        more.grow_to(8 * MIB).await;
        let late = room
            .admit_put(&client_principal("late"), 4 * MIB)
            .await
            .unwrap();
        Arc::get_mut(&mut slow).unwrap().begun =
            Instant::now().checked_sub(Duration::from_secs(9)).unwrap();
        assert!(slow.check_sender_rate(0).is_ok(), "nobody waits");

        let waiting = tokio::spawn(async move { late.grow_to(4 * MIB).await });
        while room.lock_queue().waiting.is_empty() {
            tokio::task::yield_now().await;
        }
        assert_eq!(slow.check_sender_rate(1).unwrap_err().code, ErrorCode::Busy);
        assert!(slow.check_sender_rate(1 << 30).is_ok(), "a fast one stays");

        drop(slow);
        waiting.await.unwrap();
    }

    #[tokio::test]
    async fn slow_relay_yields_to_relays_of_the_same_primary() {
        let primary = client_principal("data-1");
        for (room, slow_for_its_own) in [
            (
                PutMemoryBudget::for_clients(MIN_RECEIVE_BUFFER_BYTES),
                false,
            ),
            (PutMemoryBudget::for_relays(MIN_RECEIVE_BUFFER_BYTES), true),
        ] {
            *room
                .lock_queue()
                .waiting
                .entry(primary.clone())
                .or_insert(0) += 1;
            assert_eq!(room.are_other_puts_waiting(&primary), slow_for_its_own);
            assert!(room.are_other_puts_waiting(&client_principal("data-2")));
        }
    }
}
