//! Chain parameters, which must be the same on every replica, and each replica's local timeouts and limits.

use crate::codec::MAX_MESSAGE;
use crate::ids::{Digest, Sequence};
use crate::quorum::Quorum;
use crate::validators::MAX_VALIDATORS;

/// Why a configuration is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The named setting is 0 but must be positive.
    #[error("{0} is 0; it must be at least 1")]
    Zero(&'static str),
    /// The maximum timeout is shorter than the initial timeout.
    #[error("max_timeout_ms ({longest}) must not be less than request_timeout_ms ({first})")]
    Timeouts {
        /// Value of `request_timeout_ms`.
        first: u64,
        /// Value of `max_timeout_ms`.
        longest: u64,
    },
    /// A `NewView` could exceed the message size limit, so a view change with a full window would halt the
    /// chain.
    #[error(
        "with {MAX_VALIDATORS} validators a new-view message could need {bytes} bytes, but the limit is \
         {MAX_MESSAGE}: lower checkpoint_interval or max_batches"
    )]
    NewView {
        /// Worst-case size of a `NewView` in bytes.
        bytes: u64,
    },
}

/// Configuration of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Config {
    /// Number of blocks between checkpoints (K in PBFT). A chain parameter.
    pub checkpoint_interval: u64,
    /// Maximum number of blocks that may be proposed beyond the height that F + 1 validators report
    /// as archived. A chain parameter.
    pub archive_bound: u64,
    /// Maximum number of batches in a proposal. A chain parameter.
    pub max_batches: usize,
    /// How far a new proposal's timestamp may be ahead of the local clock, in milliseconds.
    pub drift_ms: u64,
    /// How long a stored batch may stay uncommitted before the replica forwards it to its peers, in
    /// milliseconds. If the same time passes again, the replica asks for a view change. The timeout
    /// doubles with each view that makes no progress, up to `max_timeout_ms`.
    pub request_timeout_ms: u64,
    /// Upper limit of the doubling timeout, in milliseconds.
    pub max_timeout_ms: u64,
    /// Interval between retransmissions of messages that may have been lost, in milliseconds.
    pub resend_ms: u64,
    /// Maximum number of uncommitted batches held per peer. The limit applies separately to the batches that
    /// the peer created and to those it forwards.
    pub batches_per_seat: usize,
    /// Minimum delay before an idle primary proposes an empty block, for example to reach the next
    /// checkpoint, in milliseconds.
    pub idle_ms: u64,
    /// Number of uncommitted proposals that a primary may have in flight. Beyond that it proposes only full
    /// blocks, so that more batches share each round of votes.
    pub pipeline: u64,
}

impl Config {
    /// Returns the maximum number of uncommitted batches that this replica remembers as stored by
    /// any one peer. Peers announce their batches in `Stored` messages, and usually hold fewer than
    /// this.
    pub fn reports_per_seat(&self) -> usize {
        self.batches_per_seat.saturating_mul(16)
    }

    /// Validates the configuration, also for the largest validator set that the chain could grow to.
    pub fn check(&self) -> Result<(), ConfigError> {
        let must_be_positive = [
            ("checkpoint_interval", self.checkpoint_interval),
            ("archive_bound", self.archive_bound),
            ("max_batches", self.max_batches as u64),
            ("request_timeout_ms", self.request_timeout_ms),
            ("resend_ms", self.resend_ms),
            ("pipeline", self.pipeline),
            ("batches_per_seat", self.batches_per_seat as u64),
        ];
        if let Some((name, _)) = must_be_positive.into_iter().find(|(_, value)| *value == 0) {
            return Err(ConfigError::Zero(name));
        }

        let first = self.request_timeout_ms;
        let longest = self.max_timeout_ms;
        if longest < first {
            return Err(ConfigError::Timeouts { first, longest });
        }

        let bytes = self.max_new_view_bytes();
        if bytes > MAX_MESSAGE as u64 {
            Err(ConfigError::NewView { bytes })
        } else {
            Ok(())
        }
    }

    /// Returns the worst-case size of a `NewView` in bytes, for the largest validator set and a full window:
    /// a quorum of `ViewChange` messages, each with one certificate for its checkpoint and one per proposal.
    fn max_new_view_bytes(&self) -> u64 {
        let quorum =
            Quorum::new(MAX_VALIDATORS as u32).map_or(0, |quorum| u64::from(quorum.quorum()));
        // A length takes eight bytes, an enum tag four and an `Option` tag one.
        let numbers = |n: u64| n * size_of::<Sequence>() as u64;
        let digest = size_of::<Digest>() as u64;

        let certificate =
            numbers(3) + 4 + digest + 8 + (MAX_VALIDATORS as u64).div_ceil(8) + 8 + 64 * quorum;
        let proposal =
            (numbers(3) + 8).saturating_add((self.max_batches as u64).saturating_mul(digest));
        let prepared = self
            .window()
            .saturating_mul(certificate.saturating_add(proposal));
        let change = (numbers(2) + 1 + certificate + 8 + 2 + 64).saturating_add(prepared);
        (4 + numbers(4) + 1 + 8 + 64).saturating_add(quorum.saturating_mul(change))
    }

    /// Returns the sequence at which the epoch ends, given that the block at sequence `asked`
    /// requested a validator set change.
    ///
    /// A replica may vote up to `window()` sequences ahead of its stable checkpoint. The epoch ends
    /// at the first checkpoint boundary at least that far after `asked`, so no replica can vote
    /// past the end before learning of the change.
    pub fn epoch_end(&self, asked: Sequence) -> Sequence {
        self.checkpoint_boundary_at_or_after(asked.plus(self.window()))
    }

    /// Whether `sequence` is a checkpoint boundary.
    pub(crate) fn is_checkpoint_boundary(&self, sequence: Sequence) -> bool {
        sequence.0.is_multiple_of(self.checkpoint_interval)
    }

    /// Returns the first checkpoint boundary at or after `sequence`.
    pub(crate) fn checkpoint_boundary_at_or_after(&self, sequence: Sequence) -> Sequence {
        let interval = self.checkpoint_interval;
        Sequence(sequence.0.div_ceil(interval).saturating_mul(interval))
    }

    /// Returns the window size L = 4K: the distance between the low and high water marks (PBFT section 4.3).
    pub fn window(&self) -> u64 {
        self.checkpoint_interval.saturating_mul(4)
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            checkpoint_interval: 10,
            archive_bound: 1000,
            max_batches: 64,
            drift_ms: 5_000,
            request_timeout_ms: 2_000,
            max_timeout_ms: 60_000,
            resend_ms: 500,
            batches_per_seat: 128,
            idle_ms: 10,
            pipeline: 2,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certificate::Certificate;
    use crate::ids::{Epoch, Seat};
    use crate::message::{Message, NewView, Prepared, ViewChange};
    use crate::proposal::Proposal;
    use crate::vote::VoteKind;
    use crate::vote::tests::sample_vote;

    #[test]
    fn invalid_config_is_rejected() {
        let good = Config::default();
        assert_eq!(good.check(), Ok(()));

        let checked = |change: fn(&mut Config)| {
            let mut config = good;
            change(&mut config);
            config.check()
        };
        assert_eq!(
            checked(|c| c.checkpoint_interval = 0),
            Err(ConfigError::Zero("checkpoint_interval"))
        );
        assert_eq!(
            checked(|c| c.batches_per_seat = 0),
            Err(ConfigError::Zero("batches_per_seat"))
        );

        let timeouts = ConfigError::Timeouts {
            first: 2_000,
            longest: 1_999,
        };
        assert_eq!(checked(|c| c.max_timeout_ms = 1_999), Err(timeouts));

        let too_long = |checked| matches!(checked, Err(ConfigError::NewView { .. }));
        assert!(too_long(checked(|c| c.checkpoint_interval = 20)));
        assert!(too_long(checked(|c| c.max_batches = 128)));
        assert!(too_long(checked(|c| (
            c.checkpoint_interval,
            c.max_batches
        ) = (u64::MAX, usize::MAX))));
    }

    /// The size that `Config::check` tests equals that of a real worst-case message.
    #[test]
    fn new_view_size_bound_is_exact() {
        let config = Config {
            checkpoint_interval: 2,
            max_batches: 3,
            ..Config::default()
        };
        let quorum = Quorum::new(MAX_VALIDATORS as u32).unwrap().quorum() as usize;
        let certificate = |kind| Certificate {
            vote: sample_vote(kind),
            signers: vec![0; MAX_VALIDATORS / 8],
            signatures: vec![[0; 64]; quorum],
        };
        let batches = vec![Digest([1; 32]); config.max_batches];
        let proposal = Proposal {
            batches,
            ..Proposal::null(Epoch(3), Sequence(70))
        };
        let prepared = Prepared {
            proposal,
            certificate: certificate(VoteKind::Prepare),
        };

        let change = ViewChange {
            epoch: Epoch(3),
            view: crate::View(5),
            stable: Some(certificate(VoteKind::Checkpoint)),
            prepared: vec![prepared; config.window() as usize],
            seat: Seat(1),
            signature: [0; 64],
        };

        let epoch = Epoch(3);
        let view = crate::View(5);
        let signature = [0; 64];
        let new_view = NewView {
            epoch,
            view,
            changes: vec![change; quorum],
            signature,
        };
        let message = Message::Negotiated {
            nonce: crate::Nonce(1),
            epoch,
            new_view: Some(new_view),
        };

        assert_eq!(message.encode().len() as u64, config.max_new_view_bytes());
    }
}
