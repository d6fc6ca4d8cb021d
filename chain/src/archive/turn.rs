//! Decides whether this validator may write to the archive, and how long it lets others go first.

use std::sync::PoisonError;
use std::time::Duration;

use wmall_archive::turn_delay_ms;
use wmall_rbft::Sequence;

use crate::shared::Shared;

/// Returns the delay before this validator writes the file that starts at block `first`.
///
/// Returns `None` if the validator must not write: it has no seat, has diverged, or is not known to agree with
/// the archive.
pub(super) fn turn(shared: &Shared, first: Sequence) -> Option<Duration> {
    let stable = shared.heights.borrow().stable;
    if !shared.conditions.may_write_archive(stable) {
        return None;
    }
    let consensus = shared.consensus.lock().unwrap_or_else(PoisonError::into_inner);
    let seat = consensus.seat.filter(|_| consensus.doing != "diverged")?;
    let interval = shared.config.checkpoint_interval;
    Some(Duration::from_millis(turn_delay_ms(first, seat, consensus.size, interval)))
}
