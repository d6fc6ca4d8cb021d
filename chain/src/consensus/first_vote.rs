//! Checks with the peers that the vote log is current, before this process casts its first vote.
//!
//! Each peer shows the last votes that it has seen from this key, and its newest certificate. A signature that the log
//! lacks proves the log stale, and the validator then rejoins. The absence of such a proof is enough for a data
//! directory that has stayed in place. A copy also needs someone who cannot have been restored with it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use wmall_rbft::{PublicKey, ValidatorSet};

/// How long a validator that has reached a quorum waits for the peers that have not responded.
pub(super) const PEER_WAIT: Duration = Duration::from_secs(2);

/// What the archive says about the vote log.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ArchiveEvidence {
    NoArchive,
    NotCompared,
    /// The archive has no checkpoint above this validator's.
    Reached,
}

/// The state of the check, until it has passed.
pub(super) struct FirstVoteCheck {
    is_copy: bool,
    /// When the replica first reached a quorum of its peers.
    quorum_since: Option<Instant>,
    /// The peers that have responded, each with whether its own vote log is current.
    pub(super) heard: BTreeMap<PublicKey, bool>,
}

impl FirstVoteCheck {
    pub(super) fn new(is_copy: bool) -> Self {
        Self {
            is_copy,
            quorum_since: None,
            heard: BTreeMap::new(),
        }
    }

    pub(super) fn is_copy(&self) -> bool {
        self.is_copy
    }

    /// Returns how long the peers have had to respond. Time without a quorum does not count, or a validator that starts
    /// before its network would vote without having asked anyone.
    pub(super) fn time_with_quorum(&mut self, has_quorum: bool, now: Instant) -> Duration {
        if has_quorum {
            self.quorum_since.get_or_insert(now);
        }
        now - self.quorum_since.unwrap_or(now)
    }

    pub(super) fn has_passed(
        &self,
        set: &ValidatorSet,
        own: &PublicKey,
        archive: ArchiveEvidence,
        waited: Duration,
    ) -> bool {
        let others = || set.keys().iter().filter(|key| *key != own);
        let has_heard_all = others().all(|key| self.heard.contains_key(key));
        if !has_heard_all && waited < PEER_WAIT {
            return false;
        }

        // Any `size - quorum + 1` validators overlap every quorum, so they include a signer of
        // each certificate.
        let witnesses = others().filter(|key| self.heard.get(*key) == Some(&true));
        let has_witnesses = witnesses.count() > set.size() - set.quorum();
        !self.is_copy
            || has_witnesses
            || archive == ArchiveEvidence::Reached
            || archive == ArchiveEvidence::NoArchive && has_heard_all
    }
}

#[cfg(test)]
mod tests {
    use wmall_chain_api::KeyFile;
    use wmall_rbft::Epoch;

    use super::ArchiveEvidence::{NoArchive, NotCompared, Reached};
    use super::*;

    #[test]
    fn wait_for_peers_starts_with_the_quorum() {
        let mut check = FirstVoteCheck::new(false);
        let started = Instant::now();
        let connected = started + 10 * PEER_WAIT;

        assert!(check.time_with_quorum(false, started).is_zero());
        assert!(check.time_with_quorum(true, connected).is_zero());
        assert_eq!(
            check.time_with_quorum(true, connected + PEER_WAIT),
            PEER_WAIT
        );
    }

    #[test]
    fn copy_votes_only_with_a_witness_that_was_not_restored() {
        let keys = Vec::from_iter((0..4).map(|seed| KeyFile::of_seed([seed; 32]).public()));
        let set = ValidatorSet::new(Epoch(0), keys.clone()).unwrap();
        let passes = |is_copy, heard: &[bool], archive, waited| {
            let mut check = FirstVoteCheck::new(is_copy);
            check
                .heard
                .extend(keys[1..].iter().copied().zip(heard.iter().copied()));
            check.has_passed(&set, &keys[0], archive, waited)
        };

        assert!(passes(false, &[false; 3], NotCompared, Duration::ZERO));
        assert!(!passes(false, &[true; 2], Reached, Duration::ZERO));
        assert!(passes(false, &[], NotCompared, PEER_WAIT));

        assert!(!passes(true, &[false, false, true], NotCompared, PEER_WAIT));
        assert!(passes(true, &[true; 2], NotCompared, PEER_WAIT));
        assert!(passes(true, &[], Reached, PEER_WAIT));
        assert!(!passes(true, &[false; 2], NoArchive, PEER_WAIT));
        assert!(passes(true, &[false; 3], NoArchive, Duration::ZERO));
    }
}
