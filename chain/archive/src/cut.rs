//! Decides where segments end and which validator writes each file.

use wmall_ledger::ArchiveRule;
use wmall_rbft::{Sequence, Time};

/// Time that each validator has to write a file before the next one takes over, in milliseconds.
const WRITER_TURN_DURATION_MS: u64 = 2_000;

/// The size, number and start time of the blocks that have accumulated since the last archive
/// segment was sealed. These decide when the next segment is sealed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Open {
    /// Encoded size of the blocks in bytes.
    pub bytes: u64,
    /// Number of blocks.
    pub blocks: u64,
    /// Time of the first block.
    pub since: Time,
}

impl Open {
    /// Returns whether these blocks must be sealed into a segment at a checkpoint with block time `time`. The
    /// result depends only on the chain, so all validators agree.
    pub fn is_full(&self, rule: &ArchiveRule, time: Time) -> bool {
        self.bytes >= rule.bytes
            || self.blocks >= rule.blocks
            || time.0.saturating_sub(self.since.0) >= rule.age_ms
    }
}

/// Returns how many milliseconds validator `seat` waits before writing the file that starts at block `first`,
/// if the file does not exist by then. Validators take turns, and the first turn rotates with each checkpoint
/// interval.
pub fn turn_delay_ms(
    first: Sequence,
    seat: u16,
    validator_count: usize,
    checkpoint_interval: u64,
) -> u64 {
    let size = (validator_count as u64).max(1);
    let interval_number = first.0.checked_div(checkpoint_interval).unwrap_or(0);
    let rotation = size.saturating_sub(interval_number.checked_rem(size).unwrap_or(0));

    let turn = rotation
        .saturating_add(u64::from(seat))
        .checked_rem(size)
        .unwrap_or(0);
    turn.saturating_mul(WRITER_TURN_DURATION_MS)
}
