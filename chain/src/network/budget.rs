//! Divides the memory for messages in transit among the validators.
//!
//! Under sustained overload, every buffer between two validators eventually fills up. A fixed size per peer
//! would make memory grow with the number of validators, so each peer gets a share of a fixed total.

/// Memory budget in bytes for data in transit on one class of streams, summed over all validators.
const TOTAL_STREAM_WINDOW_BYTES: usize = 12 << 20;
/// Upper and lower bounds of one peer's share, in bytes. The lower bound keeps a link usable when there are
/// very many validators.
pub(super) const MAX_STREAM_WINDOW_BYTES: u32 = 4 << 20;
const MIN_STREAM_WINDOW_BYTES: u32 = 256 << 10;

/// Returns how many bytes of one stream may be in transit. The same limit applies to messages that
/// have been read and wait for the engine.
pub(super) fn stream_window_bytes(peers: usize) -> u32 {
    u32::try_from(TOTAL_STREAM_WINDOW_BYTES / peers.max(1))
        .unwrap_or(MAX_STREAM_WINDOW_BYTES)
        .clamp(MIN_STREAM_WINDOW_BYTES, MAX_STREAM_WINDOW_BYTES)
}

/// Returns how many bytes of votes may be queued for one peer. A single message may exceed this.
pub(super) fn max_vote_queue_bytes(peers: usize) -> usize {
    12 * stream_window_bytes(peers) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn total_buffer_size_does_not_grow_with_peers() {
        for peers in 3..=20 {
            assert!(
                peers * stream_window_bytes(peers) as usize <= 3 * stream_window_bytes(3) as usize
            );
            assert!(peers * max_vote_queue_bytes(peers) <= 3 * max_vote_queue_bytes(3));
        }
    }
}
