//! Admission control: limits how much of a shared resource each principal may use.
//!
//! [`Bounds`] and [`Ledger`] are pure. `proto/transport/src/room.rs` shares a ledger between tasks.

use std::collections::BTreeMap;

use crate::exact::lower;

/// Limits on a resource that principals share, such as connections, calls or bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// Shared capacity for all principals together, excluding the reserve.
    pub room: u64,
    /// Maximum that one principal may use.
    pub most: u64,
    /// Part of the shared capacity `room` that only light users may take, so that heavy users
    /// cannot starve newcomers. A light user is a principal whose total usage is at most `first`.
    pub kept: u64,
    /// Maximum total usage at which a principal counts as a light user, and may take from the
    /// capacity that `kept` sets aside.
    pub first: u64,
    /// Extra capacity on top of `room`, for the cluster's own nodes and for operators.
    pub reserve: u64,
}

/// Current usage of a shared resource.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Standing {
    /// Usage by this principal, from the shared capacity and the reserve together.
    pub own: u64,
    /// Usage of the shared capacity by all principals.
    pub room: u64,
    /// Usage of the reserve by all principals.
    pub reserve: u64,
}

/// Which capacity an allocation comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ShareKind {
    /// The capacity that all principals share.
    Room,
    /// The reserve for nodes and operators.
    Reserve,
}

/// Why an allocation was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// The principal would exceed its own limit.
    Own,
    /// The shared capacity is exhausted, apart from any that is set aside for other principals.
    All,
}

impl Bounds {
    /// Decides whether a principal may allocate `amount` more, and from which capacity. A privileged
    /// principal (a node or an operator) uses the reserve once the shared capacity is full.
    ///
    /// # Errors
    ///
    /// Fails with [`Refusal::Own`] if the principal would exceed its limit, and with [`Refusal::All`] if too
    /// little capacity is left.
    pub fn admit(
        &self,
        standing: Standing,
        privileged: bool,
        amount: u64,
    ) -> Result<ShareKind, Refusal> {
        let own = standing.own.saturating_add(amount);
        if own > self.most {
            return Err(Refusal::Own);
        }

        let usable_capacity = if own <= self.first {
            self.room
        } else {
            self.room.saturating_sub(self.kept)
        };
        if standing.room.saturating_add(amount) <= usable_capacity {
            return Ok(ShareKind::Room);
        }

        if privileged && standing.reserve.saturating_add(amount) <= self.reserve {
            return Ok(ShareKind::Reserve);
        }
        Err(Refusal::All)
    }
}

/// An allocation, split by the capacity that it came from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Taken {
    /// Amount from the shared capacity.
    pub room: u64,
    /// Amount from the reserve.
    pub reserve: u64,
}

impl Taken {
    /// Returns the sum of both amounts.
    pub fn total(self) -> u64 {
        self.room.saturating_add(self.reserve)
    }
}

/// Tracks each principal's usage of a shared resource. Unrelated to the blockchain ledger.
#[derive(Debug)]
pub struct Ledger<K> {
    bounds: Bounds,
    total_usage: Taken,
    /// Usage per principal. Principals with no usage are removed, so `room` and `reserve` bound the map's
    /// size.
    usage_by_principal: BTreeMap<K, u64>,
}

impl<K: Ord + Clone> Ledger<K> {
    /// Creates an empty ledger with these limits.
    pub fn new(bounds: Bounds) -> Self {
        Self {
            bounds,
            total_usage: Taken::default(),
            usage_by_principal: BTreeMap::new(),
        }
    }

    /// Returns the current usage of `who` and of all principals.
    pub fn standing(&self, who: &K) -> Standing {
        let own = self.usage_by_principal.get(who).copied().unwrap_or(0);
        Standing {
            own,
            room: self.total_usage.room,
            reserve: self.total_usage.reserve,
        }
    }

    /// Returns the total usage and the total capacity, both including the reserve.
    pub fn filled(&self) -> (u64, u64) {
        (
            self.total_usage.total(),
            self.bounds.room.saturating_add(self.bounds.reserve),
        )
    }

    /// Allocates `amount` to a principal.
    ///
    /// # Errors
    ///
    /// Fails, and allocates nothing, if [`Bounds::admit`] rejects the request.
    pub fn take(&mut self, who: &K, privileged: bool, amount: u64) -> Result<Taken, Refusal> {
        let taken = match self.bounds.admit(self.standing(who), privileged, amount)? {
            ShareKind::Room => Taken {
                room: amount,
                reserve: 0,
            },
            ShareKind::Reserve => Taken {
                room: 0,
                reserve: amount,
            },
        };

        self.add_usage(who, taken);
        Ok(taken)
    }

    /// Allocates `amount` from the shared capacity regardless of the limits. Use it for work that must finish
    /// before others can proceed.
    pub fn force(&mut self, who: &K, amount: u64) -> Taken {
        let taken = Taken {
            room: amount,
            reserve: 0,
        };
        self.add_usage(who, taken);
        taken
    }

    fn add_usage(&mut self, who: &K, taken: Taken) {
        self.total_usage.room = self.total_usage.room.saturating_add(taken.room);
        self.total_usage.reserve = self.total_usage.reserve.saturating_add(taken.reserve);
        if taken.total() > 0 {
            *self.usage_by_principal.entry(who.clone()).or_insert(0) += taken.total();
        }
    }

    /// Releases an allocation.
    pub fn give(&mut self, who: &K, taken: Taken) {
        lower(&mut self.total_usage.room, taken.room);
        lower(&mut self.total_usage.reserve, taken.reserve);

        if let Some(own) = self.usage_by_principal.get_mut(who) {
            lower(own, taken.total());
            if *own == 0 {
                self.usage_by_principal.remove(who);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const TEST_RESOURCE_LIMITS: Bounds = Bounds {
        room: 100,
        most: 60,
        kept: 30,
        first: 10,
        reserve: 20,
    };

    fn admit_given_usage(
        own: u64,
        room: u64,
        reserve: u64,
        privileged: bool,
        amount: u64,
    ) -> Result<ShareKind, Refusal> {
        TEST_RESOURCE_LIMITS.admit(Standing { own, room, reserve }, privileged, amount)
    }

    #[test]
    fn admission_respects_exact_limits() {
        assert_eq!(admit_given_usage(0, 0, 0, false, 60), Ok(ShareKind::Room));
        assert_eq!(admit_given_usage(0, 0, 0, false, 61), Err(Refusal::Own));
        assert_eq!(
            admit_given_usage(50, 70, 0, false, 10),
            Err(Refusal::All),
            "what is kept is for those who begin"
        );

        assert_eq!(admit_given_usage(50, 60, 0, false, 10), Ok(ShareKind::Room));
        assert_eq!(
            admit_given_usage(0, 70, 0, false, 10),
            Ok(ShareKind::Room),
            "the first ten are free"
        );
        assert_eq!(admit_given_usage(0, 70, 0, false, 11), Err(Refusal::All));

        assert_eq!(admit_given_usage(5, 96, 0, false, 5), Err(Refusal::All));
        assert_eq!(admit_given_usage(5, 96, 0, true, 5), Ok(ShareKind::Reserve));
        assert_eq!(
            admit_given_usage(5, 95, 0, true, 5),
            Ok(ShareKind::Room),
            "the reserve comes last"
        );
        assert_eq!(admit_given_usage(0, 100, 16, true, 5), Err(Refusal::All));

        assert_eq!(
            admit_given_usage(58, 0, 0, true, 5),
            Err(Refusal::Own),
            "for everybody"
        );
        assert_eq!(
            admit_given_usage(u64::MAX, 0, 0, true, u64::MAX),
            Err(Refusal::Own)
        );
    }

    proptest! {
        /// However much the other principals allocate, a new principal can still allocate the small
        /// amount `first`, and the reserve for nodes and operators stays free. This holds as long
        /// as there are fewer than `kept / first` other principals.
        #[test]
        fn heavy_users_cannot_starve_others(
            acts in proptest::collection::vec((0u8..2, 1u64..70, any::<bool>()), 1..200),
        ) {
            let mut ledger = Ledger::new(TEST_RESOURCE_LIMITS);
            let mut taken: Vec<(u8, Taken)> = Vec::new();

            for (who, amount, gives) in acts {
                if gives && !taken.is_empty() {
                    let (who, back) = taken.swap_remove(amount as usize % taken.len());
                    ledger.give(&who, back);
                } else if let Ok(new) = ledger.take(&who, false, amount) {
                    taken.push((who, new));
                }

                let sum = |of: u8| taken.iter().filter(|(w, _)| *w == of).map(|(_, t)| t.total()).sum::<u64>();
                for who in 0..2 {
                    prop_assert_eq!(ledger.standing(&who).own, sum(who));
                    prop_assert!(sum(who) <= TEST_RESOURCE_LIMITS.most);
                }
                prop_assert_eq!(ledger.standing(&9).reserve, 0);
                prop_assert!(TEST_RESOURCE_LIMITS.admit(ledger.standing(&9), false, TEST_RESOURCE_LIMITS.first).is_ok());
                prop_assert!(TEST_RESOURCE_LIMITS.admit(ledger.standing(&9), true, TEST_RESOURCE_LIMITS.reserve).is_ok());
            }

            for (who, back) in taken {
                ledger.give(&who, back);
            }
            prop_assert_eq!(ledger.standing(&0), Standing::default());
            prop_assert!(ledger.usage_by_principal.is_empty());
        }
    }
}
