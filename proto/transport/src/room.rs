//! A resource budget that tasks share, with usage tracked per principal (see `proto/src/share.rs`). A
//! [`Reservation`] releases its amount when it is dropped.
//!
//! Waiters are not served in order: every waiting task retries whenever something is released.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use wmall_proto::share::{Bounds, Ledger, Refusal, Standing, Taken};

struct BudgetState<K> {
    ledger: Mutex<Ledger<K>>,
    released: Notify,
}

impl<K> BudgetState<K> {
    fn lock_usage_ledger(&self) -> MutexGuard<'_, Ledger<K>> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A shared budget for one resource, with limits per key and in total.
pub struct Room<K>(Arc<BudgetState<K>>);

impl<K> Clone for Room<K> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<K: Ord + Clone> Room<K> {
    /// Creates a budget with nothing reserved.
    pub fn new(bounds: Bounds) -> Self {
        Self(Arc::new(BudgetState {
            ledger: Mutex::new(Ledger::new(bounds)),
            released: Notify::new(),
        }))
    }

    /// Returns an empty reservation for `who`, which can be grown later.
    pub fn place(&self, who: K, privileged: bool) -> Reservation<K> {
        Reservation {
            shared: self.0.clone(),
            who,
            privileged,
            taken: Mutex::default(),
        }
    }

    /// Reserves `amount`, or fails immediately if that would exceed a limit.
    pub fn try_take(
        &self,
        who: K,
        privileged: bool,
        amount: u64,
    ) -> Result<Reservation<K>, Refusal> {
        let reservation = self.place(who, privileged);
        reservation.grow(amount).map(|()| reservation)
    }

    /// Reserves `amount`, waiting up to `limit` for others to release theirs.
    pub async fn take(
        &self,
        who: K,
        privileged: bool,
        amount: u64,
        limit: Duration,
    ) -> Result<Reservation<K>, Refusal> {
        let reservation = self.place(who, privileged);
        let growing = async {
            loop {
                let released = self.given();
                tokio::pin!(released);
                // Register before trying, so that a release between the attempt and the wait is not missed.
                released.as_mut().enable();
                if reservation.grow(amount).is_ok() {
                    return;
                }
                released.await;
            }
        };

        match tokio::time::timeout(limit, growing).await {
            Ok(()) => Ok(reservation),
            Err(_) => reservation.grow(amount).map(|()| reservation),
        }
    }

    /// Returns a future that completes when a reservation is released.
    pub fn given(&self) -> tokio::sync::futures::Notified<'_> {
        self.0.released.notified()
    }

    /// Returns the total amount reserved and the capacity.
    pub fn filled(&self) -> (u64, u64) {
        self.0.lock_usage_ledger().filled()
    }

    /// Returns the amounts currently reserved by `who` and by all keys together.
    pub fn standing(&self, who: &K) -> Standing {
        self.0.lock_usage_ledger().standing(who)
    }
}

/// An amount reserved from a [`Room`]. Released on drop.
pub struct Reservation<K: Ord + Clone> {
    shared: Arc<BudgetState<K>>,
    who: K,
    privileged: bool,
    taken: Mutex<Taken>,
}

impl<K: Ord + Clone> Reservation<K> {
    fn lock_reserved_amount(&self) -> MutexGuard<'_, Taken> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reserves `amount` more, or fails if that would exceed a limit.
    pub fn grow(&self, amount: u64) -> Result<(), Refusal> {
        let more = self
            .shared
            .lock_usage_ledger()
            .take(&self.who, self.privileged, amount)?;
        self.add(more);
        Ok(())
    }

    /// Reserves `amount` more, ignoring the limits.
    pub fn force(&self, amount: u64) {
        let more = self.shared.lock_usage_ledger().force(&self.who, amount);
        self.add(more);
    }

    fn add(&self, more: Taken) {
        let mut taken = self.lock_reserved_amount();
        taken.room += more.room;
        taken.reserve += more.reserve;
    }

    /// Returns the reserved amount.
    pub fn size(&self) -> u64 {
        self.lock_reserved_amount().total()
    }
}

impl<K: Ord + Clone> Drop for Reservation<K> {
    fn drop(&mut self) {
        let taken = *self.lock_reserved_amount();
        if taken.total() > 0 {
            self.shared.lock_usage_ledger().give(&self.who, taken);
            self.shared.released.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUDGET_LIMITS: Bounds = Bounds {
        room: 100,
        most: 60,
        kept: 30,
        first: 10,
        reserve: 20,
    };

    #[tokio::test]
    async fn waiter_gets_released_capacity() {
        let room = Room::new(BUDGET_LIMITS);
        let first = room.try_take("a", false, 40).unwrap();
        let second = room.try_take("b", false, 30).unwrap();
        assert_eq!(second.grow(1), Err(Refusal::All));

        let limit = Duration::from_secs(10);
        let (taken, ()) =
            tokio::join!(room.take("b", false, 20, limit), async move { drop(first) });
        assert_eq!((taken.unwrap().size(), second.size()), (20, 30));
        assert_eq!(
            room.standing(&"b"),
            Standing {
                own: 30,
                room: 30,
                reserve: 0
            },
            "and gives it back"
        );

        let over_limit = room.take("b", false, 31, Duration::from_millis(1)).await;
        assert_eq!(over_limit.err(), Some(Refusal::Own));

        second.force(200);
        assert_eq!(room.standing(&"c").room, 230);

        drop(second);
        assert_eq!(room.standing(&"c"), Standing::default());
    }
}
