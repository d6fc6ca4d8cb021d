//! Rate limits for batches sent to individual peers. A small request can ask for many megabytes, which would
//! take disk and network bandwidth away from votes. Consensus requests a batch again if it does not arrive.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use wmall_rbft::Seat;

/// Rate limit for each validator.
const MAX_BYTES_PER_SECOND_TO_VALIDATOR: f64 = (32 << 20) as f64;
/// Rate limit that all followers share, because anyone can generate more keys.
const MAX_BYTES_PER_SECOND_TO_FOLLOWERS: f64 = (8 << 20) as f64;
/// How far sending may run ahead of a peer's rate limit. The bytes that the limit allows over this
/// duration may be sent in one burst.
const RATE_LIMIT_BURST_DURATION: Duration = Duration::from_secs(1);

/// Rate-limits the batches sent to each peer. Each entry is the time at which the bytes already
/// sent to a validator would be used up at its permitted rate. All followers share the key `None`.
#[derive(Default)]
pub(super) struct SendQuotas(BTreeMap<Option<Seat>, Instant>);

impl SendQuotas {
    /// Whether a peer may be sent another batch, whatever its size.
    pub(super) fn may_send_batch(&self, seat: Option<Seat>, now: Instant) -> bool {
        self.0
            .get(&seat)
            .is_none_or(|used| *used < now + RATE_LIMIT_BURST_DURATION)
    }

    /// Charges bytes sent to a peer against its quota.
    pub(super) fn charge(&mut self, seat: Option<Seat>, bytes: usize, now: Instant) {
        let rate = if seat.is_some() {
            MAX_BYTES_PER_SECOND_TO_VALIDATOR
        } else {
            MAX_BYTES_PER_SECOND_TO_FOLLOWERS
        };
        let used = self.0.entry(seat).or_insert(now);
        *used = now.max(*used) + Duration::from_secs_f64(bytes as f64 / rate);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn greedy_peer_is_limited_to_its_own_quota() {
        let mut quotas = SendQuotas::default();
        let start = Instant::now();
        let mut mebibytes = |seat, after_ms| {
            let now = start + Duration::from_millis(after_ms);
            let mut sent = 0;
            while quotas.may_send_batch(seat, now) {
                quotas.charge(seat, 1 << 20, now);
                sent += 1;
            }
            sent
        };

        assert_eq!(
            [None, Some(Seat(0)), Some(Seat(1))].map(|seat| mebibytes(seat, 0)),
            [8, 32, 32]
        );
        assert_eq!(
            [0, 500, 60_000].map(|after_ms| mebibytes(Some(Seat(0)), after_ms)),
            [0, 16, 32]
        );
    }
}
