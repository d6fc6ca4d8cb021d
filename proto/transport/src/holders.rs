//! A server's resource limits per principal (the holder of a certificate). Each resource that peers can
//! exhaust has its own budget, a `Room`.
//!
//! Each budget has a per-principal limit and a total limit. Part of it is set aside for principals that use
//! little. There is also a reserve for cluster nodes and operators, so that an operator can still revoke a
//! principal that has used up the rest.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// How long a caller may go without reading any of its response.
pub(crate) const READER_STALL_TIMEOUT: Duration = Duration::from_secs(20);

use wmall_proto::identity::Actor;
use wmall_proto::rpc::batch::MAX_METADATA_ITEMS;
use wmall_proto::{ErrorCode, RpcError};

use crate::identity::Peer;
use crate::rate::{Rate, Rates};
use crate::room::{Reservation, Room};
use wmall_proto::share::{Bounds, Refusal};

const MIB: u64 = 1 << 20;

/// Limits on handshakes in progress. Counted per source address, because the principal is not known yet.
const HANDSHAKE_LIMITS: Bounds = Bounds {
    room: 256,
    most: 128,
    kept: 64,
    first: 16,
    reserve: 0,
};
/// Limits on established connections.
const CONNECTION_LIMITS: Bounds = Bounds {
    room: 1024,
    most: 256,
    kept: 256,
    first: 16,
    reserve: 256,
};
/// Limits on TCP connections, each of which takes a file descriptor. Further calls use QUIC.
const TCP_CONNECTION_LIMITS: Bounds = Bounds {
    room: 112,
    most: 48,
    kept: 32,
    first: 4,
    reserve: 48,
};
/// Limits on calls in flight, from the first byte of the stream to the end of the response.
const CONCURRENT_CALL_LIMITS: Bounds = Bounds {
    room: 8192,
    most: 1024,
    kept: 2048,
    first: 128,
    reserve: 2048,
};
/// Limits on request header bytes beyond [`UNCHARGED_HEADER_BYTES`] per call, held from their arrival to the end of the
/// call.
const REQUEST_HEADER_BYTE_LIMITS: Bounds = Bounds {
    room: 128 * MIB,
    most: 32 * MIB,
    kept: 64 * MIB,
    first: 8 * MIB,
    reserve: 64 * MIB,
};
/// Limits on response bytes that callers have not read yet.
const UNREAD_RESPONSE_BYTE_LIMITS: Bounds = Bounds {
    room: 256 * MIB,
    most: 64 * MIB,
    kept: 96 * MIB,
    first: 16 * MIB,
    reserve: 128 * MIB,
};
/// Calls per second for each user. For scale, 32 concurrent small puts make about 2,000 calls per second.
const USER_CALL_RATE_LIMIT: Rate = Rate {
    a_second: 10_000,
    burst: 20_000,
};
/// Calls per second for each cluster node or operator.
const NODE_CALL_RATE_LIMIT: Rate = Rate {
    a_second: 40_000,
    burst: 80_000,
};
/// Number of batch items that count as one call against the rate limit.
const BATCH_ITEMS_PER_RATE_TOKEN: usize = 8;

/// Request headers up to this many bytes are not charged to the budget.
pub(crate) const UNCHARGED_HEADER_BYTES: usize = 16 << 10;
/// Responses up to this many bytes are not charged to the budget.
pub(crate) const UNCHARGED_RESPONSE_BYTES: usize = 16 << 10;

/// A principal: the role and name in a certificate. All its certificates and processes share the same limits.
pub type Holder = Arc<Actor>;

/// All resource budgets and rate limiters of a server.
#[derive(Clone)]
pub(crate) struct ServerBudgets {
    handshakes: Room<IpAddr>,
    connections: Room<Holder>,
    tcp_connections: Room<Holder>,
    calls: Room<Holder>,
    headers: Room<Holder>,
    answers: Room<Holder>,
    rates: Arc<Mutex<Rates<Holder>>>,
}

impl Default for ServerBudgets {
    fn default() -> Self {
        Self {
            handshakes: Room::new(HANDSHAKE_LIMITS),
            connections: Room::new(CONNECTION_LIMITS),
            tcp_connections: Room::new(TCP_CONNECTION_LIMITS),
            calls: Room::new(CONCURRENT_CALL_LIMITS),
            headers: Room::new(REQUEST_HEADER_BYTE_LIMITS),
            answers: Room::new(UNREAD_RESPONSE_BYTE_LIMITS),
            rates: Arc::default(),
        }
    }
}

/// A principal's handle on the server's budgets.
#[derive(Clone)]
pub(crate) struct PrincipalBudget {
    pub(crate) holder: Holder,
    privileged: bool,
    budgets: ServerBudgets,
}

impl ServerBudgets {
    /// Returns the name, current usage and capacity of each budget.
    pub(crate) fn usage_by_resource(&self) -> [(&'static str, u64, u64); 4] {
        let usage = |name, room: &Room<Holder>| {
            let (taken, capacity) = room.filled();
            (name, taken, capacity)
        };

        [
            usage("connections", &self.connections),
            usage("calls", &self.calls),
            usage("request_bytes", &self.headers),
            usage("answer_bytes", &self.answers),
        ]
    }

    /// Returns the number of TCP connections in use, and their limit.
    pub(crate) fn tcp_connection_count_and_limit(&self) -> (u64, u64) {
        self.tcp_connections.filled()
    }

    pub(crate) fn handshake_budget(&self) -> &Room<IpAddr> {
        &self.handshakes
    }

    pub(crate) fn for_peer(&self, peer: &Peer) -> PrincipalBudget {
        let holder = Arc::new(peer.actor());
        let privileged = peer.role.is_privileged();
        PrincipalBudget {
            holder,
            privileged,
            budgets: self.clone(),
        }
    }
}

impl PrincipalBudget {
    /// Reserves one connection. Returns the reservation, this principal's connection count and the total
    /// count.
    pub(crate) fn reserve_connection(&self) -> Result<(Reservation<Holder>, u64, u64), Refusal> {
        let reservation =
            self.budgets
                .connections
                .try_take(self.holder.clone(), self.privileged, 1)?;
        let (own, all) = self.own_and_total_connections();
        Ok((reservation, own, all))
    }

    pub(crate) fn reserve_tcp_connection(&self) -> Result<Reservation<Holder>, Refusal> {
        self.budgets
            .tcp_connections
            .try_take(self.holder.clone(), self.privileged, 1)
    }

    /// Returns this principal's connection count and the total count.
    pub(crate) fn own_and_total_connections(&self) -> (u64, u64) {
        let standing = self.budgets.connections.standing(&self.holder);
        (standing.own, standing.room.saturating_add(standing.reserve))
    }

    /// Reserves one call, or fails with `Busy` if the rate limit or the concurrency limit is reached.
    pub(crate) fn reserve_call(&self) -> Result<Reservation<Holder>, RpcError> {
        self.charge_rate_limit(1)?;
        let reservation = self
            .budgets
            .calls
            .try_take(self.holder.clone(), self.privileged, 1);
        reservation
            .map_err(|refusal| self.busy_error(refusal, "calls in flight", CONCURRENT_CALL_LIMITS))
    }

    /// Charges a batch of `items` items to the rate limit, at one token per `BATCH_ITEMS_PER_RATE_TOKEN` items.
    /// `reserve_call` has already charged the first token.
    pub(crate) fn charge_items(&self, items: usize) -> Result<(), RpcError> {
        // Charge for at most `MAX_METADATA_ITEMS` items, because a larger batch is rejected before
        // any item runs.
        match items
            .min(MAX_METADATA_ITEMS)
            .div_ceil(BATCH_ITEMS_PER_RATE_TOKEN)
        {
            0 | 1 => Ok(()),
            calls => self.charge_rate_limit(calls - 1),
        }
    }

    fn charge_rate_limit(&self, calls: usize) -> Result<(), RpcError> {
        let rate = if self.privileged {
            NODE_CALL_RATE_LIMIT
        } else {
            USER_CALL_RATE_LIMIT
        };

        let mut rates = self
            .budgets
            .rates
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if rates.take_many(&self.holder, rate, calls) {
            return Ok(());
        }

        let reason = format!(
            "{} exceeds the rate limit of {} calls per second",
            self.holder, rate.a_second
        );
        Err(RpcError::new(ErrorCode::Busy, reason).hint("reduce the call rate and try again"))
    }

    /// Returns an empty reservation for the bytes of a request header.
    pub(crate) fn header_reservation(&self) -> Reservation<Holder> {
        self.budgets
            .headers
            .place(self.holder.clone(), self.privileged)
    }

    pub(crate) fn header_limit_error(&self, refusal: Refusal) -> RpcError {
        self.busy_error(
            refusal,
            "request bytes in flight",
            REQUEST_HEADER_BYTE_LIMITS,
        )
    }

    pub(crate) fn response_budget(&self) -> Answers {
        Answers {
            budget: self.clone(),
        }
    }

    fn busy_error(&self, refusal: Refusal, what: &str, bounds: Bounds) -> RpcError {
        let reason = match refusal {
            Refusal::Own => {
                format!(
                    "{} has too many {what} on this node; the limit is {}",
                    self.holder, bounds.most
                )
            }
            Refusal::All => format!(
                "this node has too many {what}; the limit is {}",
                bounds.room
            ),
        };

        RpcError::new(ErrorCode::Busy, reason)
            .hint("wait for calls in flight to finish, then try again")
    }
}

/// A principal's memory budget for response bytes.
#[derive(Clone)]
pub struct Answers {
    budget: PrincipalBudget,
}

impl Answers {
    /// Reserves memory for a response that is already built. Fails instead of waiting.
    pub(crate) fn try_reserve_bytes(&self, bytes: usize) -> Result<Reservation<Holder>, RpcError> {
        let PrincipalBudget {
            holder,
            privileged,
            budgets: holders,
        } = &self.budget;
        let reservation = holders
            .answers
            .try_take(holder.clone(), *privileged, bytes as u64);
        reservation.map_err(|refusal| self.unread_limit_error(refusal))
    }

    /// Reserves memory for response bytes that are about to be produced. Waits for callers to read earlier
    /// responses, for at most the timeout after which a stalled reader is dropped.
    pub async fn room(&self, bytes: usize) -> Result<Reservation<Holder>, RpcError> {
        let PrincipalBudget {
            holder,
            privileged,
            budgets: holders,
        } = &self.budget;
        let waiting = holders.answers.take(
            holder.clone(),
            *privileged,
            bytes as u64,
            READER_STALL_TIMEOUT,
        );
        waiting
            .await
            .map_err(|refusal| self.unread_limit_error(refusal))
    }

    fn unread_limit_error(&self, refusal: Refusal) -> RpcError {
        self.budget.busy_error(
            refusal,
            "unread response bytes",
            UNREAD_RESPONSE_BYTE_LIMITS,
        )
    }
}

/// Maps an IP address to the source that limits are counted against. For IPv6 this is the /64 prefix, because
/// one host can use a whole network.
pub fn source(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => IpAddr::V6((v6.to_bits() >> 64 << 64).into()),
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budgets_leave_capacity_for_other_principals() {
        for bounds in [
            HANDSHAKE_LIMITS,
            CONNECTION_LIMITS,
            CONCURRENT_CALL_LIMITS,
            REQUEST_HEADER_BYTE_LIMITS,
            UNREAD_RESPONSE_BYTE_LIMITS,
        ] {
            let Bounds {
                room,
                most,
                kept,
                first,
                ..
            } = bounds;
            assert!(
                first <= most && kept < room && first * 4 <= kept,
                "{bounds:?}"
            );
            assert!(
                most <= room - kept,
                "one holder alone never reaches the kept part: {bounds:?}"
            );
        }

        for bounds in [
            CONNECTION_LIMITS,
            CONCURRENT_CALL_LIMITS,
            REQUEST_HEADER_BYTE_LIMITS,
            UNREAD_RESPONSE_BYTE_LIMITS,
        ] {
            assert!(bounds.reserve > 0, "{bounds:?}");
        }
    }

    #[test]
    fn ipv6_prefix_counts_as_one_source() {
        let ip = |text: &str| source(text.parse().unwrap());
        assert_eq!(ip("2001:db8:1:2:3:4:5:6"), ip("2001:db8:1:2:ffff::1"));
        assert_ne!(ip("2001:db8:1:2::1"), ip("2001:db8:1:3::1"));
        assert_eq!(ip("::ffff:10.1.2.3"), ip("10.1.2.3"));
        assert_ne!(ip("10.1.2.3"), ip("10.1.2.4"));
    }
}
