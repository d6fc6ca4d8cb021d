//! Divides the memory for messages in transit among the validators.
//!
//! Under lasting overload every buffer between two validators fills up in the end. A fixed size per peer would
//! make memory grow with the number of validators, so each peer gets a share of a fixed total.

/// The bytes in transit on one class of streams, summed over all validators.
const TOTAL: usize = 12 << 20;
/// The bounds of one peer's share. The lower bound keeps a link usable when there are very many validators.
pub(super) const MAX_WINDOW: u32 = 4 << 20;
const MIN_WINDOW: u32 = 256 << 10;

/// The bytes of one stream that may be in transit, and that may wait for the engine after being read.
pub(super) fn window(peers: usize) -> u32 {
    u32::try_from(TOTAL / peers.max(1)).unwrap_or(MAX_WINDOW).clamp(MIN_WINDOW, MAX_WINDOW)
}

/// The bytes of votes that may be queued for one peer. One message may be longer.
pub(super) fn vote_queue(peers: usize) -> usize {
    12 * window(peers) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_of_21_validators_take_no_more_than_those_of_four() {
        for peers in 3..=20 {
            assert!(peers * window(peers) as usize <= 3 * window(3) as usize);
            assert!(peers * vote_queue(peers) <= 3 * vote_queue(3));
        }
    }
}
