//! The handles that the archive tasks share, and the rule for when this validator may write.

use std::sync::Arc;
use std::time::Duration;

use wmall_archive::turn_delay_ms;
use wmall_rbft::Sequence;

use super::status::ArchiveStatus;
use crate::status::ConsensusStatus;
use crate::storage::ledger::Ledger;

#[derive(Clone)]
pub(crate) struct ArchiveContext {
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) consensus: Arc<ConsensusStatus>,
    pub(crate) status: Arc<ArchiveStatus>,
}

impl ArchiveContext {
    /// Returns how long this validator lets others go first before it writes the file that starts at `first`.
    ///
    /// Returns `None` if the validator must not write: it is a follower, has diverged, or is not known to agree
    /// with the archive.
    pub(super) fn write_delay(&self, first: Sequence) -> Option<Duration> {
        let Self {
            ledger,
            consensus,
            status,
        } = self;
        if consensus.is_diverged(ledger) || !status.may_write_archive(ledger.heights().stable) {
            return None;
        }

        let report = consensus.latest_report();
        let delay_ms = turn_delay_ms(
            first,
            report.seat?,
            report.validator_count,
            ledger.config.checkpoint_interval,
        );
        Some(Duration::from_millis(delay_ms))
    }
}
