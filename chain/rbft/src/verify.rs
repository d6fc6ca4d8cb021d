//! Stateless validation of messages, including all signature checks. It runs outside the state machine, so it
//! can use every CPU core. The state machine accepts only the resulting `Verified` type.

use crate::certificate::{BadCertificate, Certificate};
use crate::ids::{ChainId, Digest, Epoch, Sequence};
use crate::message::{MAX_DIGESTS, MAX_PQC, Message, NewView, PqcEntry, Prepared, ViewChange};
use crate::proposal::{Batch, MAX_BATCH_BYTES, Proposal};
use crate::sets::ValidatorSets;
use crate::signature::{Checker, PublicKey};
use crate::validators::ValidatorSet;
use crate::vote::{BadVote, SignedVote, VoteKind};

/// A message whose signatures have all been verified, with its sender.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verified {
    from: PublicKey,
    message: Message,
    /// Digest of the batch, if the message is one. Kept from verification, because hashing costs more than
    /// everything else that the state machine does with a batch.
    digest: Option<Digest>,
}

impl Verified {
    /// Returns the sender's key, as identified by the transport.
    pub fn from(&self) -> &PublicKey {
        &self.from
    }

    /// Returns the verified message.
    pub fn message(&self) -> &Message {
        &self.message
    }

    /// Returns the digest and the batch, if the message is a batch.
    pub fn batch(&self) -> Option<(Digest, &Batch)> {
        let Message::Batch(batch) = &self.message else {
            return None;
        };
        Some((self.digest?, batch))
    }

    pub(crate) fn into_parts(self) -> (PublicKey, Message, Option<Digest>) {
        (self.from, self.message, self.digest)
    }
}

/// Why a message failed verification.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Rejected {
    /// The message cannot be verified, because the validator set of this epoch is unknown.
    #[error("the validators of epoch {0} are not known")]
    UnknownEpoch(Epoch),
    /// A vote is invalid.
    #[error(transparent)]
    Vote(#[from] BadVote),
    /// A certificate is invalid.
    #[error(transparent)]
    Certificate(#[from] BadCertificate),
    /// A vote has the wrong kind, or does not match the proposal that it accompanies.
    #[error("a vote does not match the type of its message or its proposal")]
    Mismatch,
    /// A pre-prepare is not signed by the primary of its view.
    #[error("a proposal is not from the primary of its view")]
    NotPrimary,
    /// The message exceeds a limit, or has entries that are duplicated, out of order or inconsistent.
    #[error("malformed message: {0}")]
    Malformed(&'static str),
    /// The signature of a batch, `ViewChange` or `NewView` is invalid.
    #[error("the signature of a {0} is invalid")]
    Signature(&'static str),
}

/// The keys and limits that messages are verified against.
#[derive(Clone, Copy)]
pub struct Rules<'a> {
    /// Identifier of the chain.
    pub chain: &'a ChainId,
    /// Validator sets of the known epochs.
    pub sets: &'a ValidatorSets,
    /// The signature verifier.
    pub checker: &'a dyn Checker,
    /// Maximum number of batches in a proposal.
    pub max_batches: usize,
    /// Window size: the distance between the low and high water marks.
    pub window: u64,
}

/// Verifies the structure and all signatures of a message received from `from`.
pub fn verify(rules: Rules<'_>, from: PublicKey, message: Message) -> Result<Verified, Rejected> {
    let mut digest = None;
    match &message {
        Message::Batch(batch) => digest = Some(rules.verify_batch(batch)?),
        Message::Stored(digests) | Message::FetchBatches(digests)
            if digests.len() > MAX_DIGESTS =>
        {
            return Err(Rejected::Malformed("too many batch digests"));
        }
        Message::PrePrepare { proposal, vote } => {
            rules.verify_pre_prepare(proposal, vote)?;
        }
        Message::Prepare(vote) => rules.verify_vote(vote, VoteKind::Prepare)?,
        Message::Commit(vote) => rules.verify_vote(vote, VoteKind::Commit)?,
        Message::Checkpoint { vote, .. } => rules.verify_vote(vote, VoteKind::Checkpoint)?,
        Message::ViewChange(change) => rules.verify_view_change(change)?,
        Message::NewView(new_view)
        | Message::Negotiated {
            new_view: Some(new_view),
            ..
        } => {
            rules.verify_new_view(new_view)?;
        }
        Message::Recovery {
            stable: Some(stable),
            ..
        } => {
            rules.verify_certificate(stable, VoteKind::Checkpoint)?;
        }
        Message::Pqc(entries) if entries.len() > MAX_PQC => {
            return Err(Rejected::Malformed(
                "too many entries in a recovery response",
            ));
        }
        Message::Pqc(entries) => entries
            .iter()
            .try_for_each(|entry| rules.verify_fetched_proposal_and_votes(entry))?,
        Message::Archived { epoch, .. } => {
            rules.validator_set(*epoch)?;
        }
        Message::Stored(_)
        | Message::FetchBatches(_)
        | Message::Negotiate { .. }
        | Message::Negotiated { new_view: None, .. }
        | Message::RecoveryInit { .. }
        | Message::Recovery { stable: None, .. }
        | Message::FetchPqc { .. } => {}
    }

    Ok(Verified {
        from,
        message,
        digest,
    })
}

impl Rules<'_> {
    fn validator_set(&self, epoch: Epoch) -> Result<&ValidatorSet, Rejected> {
        self.sets.get(epoch).ok_or(Rejected::UnknownEpoch(epoch))
    }

    fn verify_batch(&self, batch: &Batch) -> Result<Digest, Rejected> {
        if batch.payload.len() > MAX_BATCH_BYTES {
            return Err(Rejected::Malformed("a batch exceeds the size limit"));
        }

        let digest = batch.digest();
        let bytes = Batch::signing_bytes(self.chain, &digest);
        if self.checker.check(&batch.origin, &bytes, &batch.signature) {
            return Ok(digest);
        }
        Err(Rejected::Signature("batch"))
    }

    fn verify_vote(&self, vote: &SignedVote, kind: VoteKind) -> Result<(), Rejected> {
        if vote.vote.kind != kind {
            return Err(Rejected::Mismatch);
        }
        Ok(vote.verify(
            self.chain,
            self.validator_set(vote.vote.epoch)?,
            self.checker,
        )?)
    }

    fn verify_certificate(
        &self,
        certificate: &Certificate,
        kind: VoteKind,
    ) -> Result<(), Rejected> {
        if certificate.vote.kind != kind {
            return Err(Rejected::Mismatch);
        }
        Ok(certificate.verify(
            self.chain,
            self.validator_set(certificate.vote.epoch)?,
            self.checker,
        )?)
    }

    /// Checks that a vote is for this proposal, and that the proposal is within the batch limit.
    fn check_vote_matches(&self, vote: &crate::Vote, proposal: &Proposal) -> Result<(), Rejected> {
        let same = vote.epoch == proposal.epoch
            && vote.sequence == proposal.sequence
            && vote.digest == proposal.digest(self.chain);
        let in_bounds = proposal.batches.len() <= self.max_batches;
        match (same, in_bounds) {
            (true, true) => Ok(()),
            (true, false) => Err(Rejected::Malformed("a proposal has too many batches")),
            (false, _) => Err(Rejected::Mismatch),
        }
    }

    /// Verifies a pre-prepare: the vote must be the primary's prepare vote for the proposal.
    fn verify_pre_prepare(&self, proposal: &Proposal, vote: &SignedVote) -> Result<(), Rejected> {
        self.check_vote_matches(&vote.vote, proposal)?;
        if self.validator_set(vote.vote.epoch)?.primary(vote.vote.view) != vote.seat {
            return Err(Rejected::NotPrimary);
        }
        self.verify_vote(vote, VoteKind::Prepare)
    }

    fn verify_prepared(&self, prepared: &Prepared) -> Result<(), Rejected> {
        self.check_vote_matches(&prepared.certificate.vote, &prepared.proposal)?;
        self.verify_certificate(&prepared.certificate, VoteKind::Prepare)
    }

    fn verify_view_change(&self, change: &ViewChange) -> Result<(), Rejected> {
        let set = self.validator_set(change.epoch)?;
        let key = set.key(change.seat).ok_or(BadVote::Seat(change.seat))?;
        if !self
            .checker
            .check(key, &change.signing_bytes(self.chain), &change.signature)
        {
            return Err(Rejected::Signature("view change"));
        }

        if let Some(stable) = &change.stable {
            self.verify_certificate(stable, VoteKind::Checkpoint)?;
        }
        let stable = change.stable.as_ref().map(|c| c.vote);
        if stable.is_some_and(|vote| vote.epoch > change.epoch) {
            return Err(Rejected::Malformed(
                "a view change has a checkpoint from a later epoch",
            ));
        }

        // Prepared proposals must lie within the window above the message's checkpoint. Without a
        // checkpoint, the window starts where the epoch starts, which is unknown here; the state
        // machine checks that case.
        let from = stable.map(|vote| vote.sequence);
        let mut last = from;
        let mut first = None;
        for prepared in &change.prepared {
            let vote = prepared.certificate.vote;
            if vote.epoch != change.epoch || vote.view >= change.view {
                return Err(Rejected::Malformed(
                    "a view change has a proposal that was not prepared in an earlier view of its epoch",
                ));
            }
            if last.is_some_and(|last| vote.sequence <= last) {
                return Err(Rejected::Malformed(
                    "a view change has prepared proposals out of order",
                ));
            }

            let low: Sequence = *first.get_or_insert(from.unwrap_or(vote.sequence));
            if vote.sequence > low.plus(self.window) {
                return Err(Rejected::Malformed(
                    "a view change has a prepared proposal beyond the window",
                ));
            }

            last = Some(vote.sequence);
            self.verify_prepared(prepared)?;
        }
        Ok(())
    }

    fn verify_new_view(&self, new_view: &NewView) -> Result<(), Rejected> {
        let set = self.validator_set(new_view.epoch)?;
        let primary = set.primary(new_view.view);
        let key = set.key(primary).ok_or(BadVote::Seat(primary))?;
        if !self.checker.check(
            key,
            &new_view.signing_bytes(self.chain),
            &new_view.signature,
        ) {
            return Err(Rejected::Signature("new view"));
        }

        if new_view.changes.len() != set.quorum()
            || !new_view.changes.is_sorted_by(|a, b| a.seat < b.seat)
        {
            return Err(Rejected::Malformed(
                "a new view needs exactly a quorum of view changes, from distinct validators in order",
            ));
        }

        for change in &new_view.changes {
            if (change.epoch, change.view) != (new_view.epoch, new_view.view) {
                return Err(Rejected::Malformed(
                    "a new view contains a view change for another view or epoch",
                ));
            }
            self.verify_view_change(change)?;
        }
        Ok(())
    }

    fn verify_fetched_proposal_and_votes(&self, entry: &PqcEntry) -> Result<(), Rejected> {
        if entry.votes.len() > 2 {
            return Err(Rejected::Malformed(
                "a recovery entry has more than two votes",
            ));
        }

        if let Some(committed) = &entry.committed {
            self.check_vote_matches(&committed.vote, &entry.proposal)?;
            self.verify_certificate(committed, VoteKind::Commit)?;
        }
        if let Some(proposed) = &entry.proposed {
            self.verify_pre_prepare(&entry.proposal, proposed)?;
        }

        for vote in &entry.votes {
            self.check_vote_matches(&vote.vote, &entry.proposal)?;
            let kind = if vote.vote.kind == VoteKind::Commit {
                VoteKind::Commit
            } else {
                VoteKind::Prepare
            };
            self.verify_vote(vote, kind)?;
        }
        Ok(())
    }
}
