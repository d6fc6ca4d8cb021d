//! Responds to requests from recovering peers. A replica responds even while it is itself recovering, so that
//! a cluster can start with all validators at the same time.

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::{Digest, Epoch, Nonce, Seat, Sequence, View};
use crate::io::{Output, To};
use crate::message::{MAX_PQC, Message, NewView, PqcEntry};
use crate::signature::PublicKey;
use crate::state::archive::ArchivedHeights;
use crate::state::batches::BatchTracker;
use crate::state::execution::ExecutionProgress;
use crate::state::log::ConsensusMessageLog;
use crate::state::member::ReplicaContext;
use crate::vote::SignedVote;

/// Responds to a request from the peer `to`.
pub(crate) struct PeerRequestHandler<'a> {
    pub(crate) member: &'a mut ReplicaContext,
    pub(crate) log: &'a ConsensusMessageLog,
    pub(crate) batches: &'a BatchTracker,
    pub(crate) execution: &'a ExecutionProgress,
    pub(crate) archive: &'a ArchivedHeights,
    pub(crate) to: PublicKey,
}

impl PeerRequestHandler<'_> {
    fn send_response(&mut self, message: Message) {
        self.member.send(To::One(self.to), message);
    }

    /// Handles `FetchBatches`: sends those of the requested batches that are on disk.
    pub(crate) fn on_fetch_batches(&mut self, digests: Vec<Digest>) {
        let wanted: BTreeSet<Digest> = digests
            .into_iter()
            .filter(|d| self.batches.is_stored(d))
            .collect();

        for digest in wanted {
            self.member.push_output(Output::SendBatch {
                to: To::One(self.to),
                digest,
            });
        }
    }

    /// Handles `Negotiate`: responds with the epoch, and with the latest `NewView` if the requester is in the
    /// same epoch and has not seen it.
    pub(crate) fn on_negotiate(&mut self, nonce: Nonce, epoch: Epoch, view: View) {
        let own_epoch = self.member.epoch();
        let wanted = |n: &NewView| epoch == own_epoch && n.view >= view;
        let new_view = self.member.durable_state().new_view.clone().filter(wanted);
        self.send_response(Message::Negotiated {
            nonce,
            epoch: own_epoch,
            new_view,
        });
    }

    /// Handles `RecoveryInit`: responds with the certificate of the stable checkpoint, and with the archived
    /// height.
    pub(crate) fn on_recovery_init(&mut self, nonce: Nonce, epoch: Epoch) {
        let durable = self.member.durable_state();
        let stable = if epoch < self.member.epoch() {
            // The requester cannot verify certificates from later epochs, so send the one that ended its
            // epoch.
            durable.ended.get(&epoch).cloned()
        } else {
            durable.stable.clone()
        };
        self.send_response(Message::Recovery {
            nonce,
            stable,
            executed: self.execution.last_executed_sequence(),
        });

        // Also report how far the chain is archived. The requester may have restarted, and then no
        // longer knows what its peers had reported.
        self.send_response(self.archive.own_height_message(self.member.epoch()));
    }

    /// Handles `FetchPqc`: sends the proposals, votes and certificates known for `first..=last`.
    pub(crate) fn on_fetch_pqc(&mut self, first: Sequence, last: Sequence) {
        let committed = &self.member.durable_state().committed;
        let known = committed.range(first..).map(|(s, _)| *s);
        let logged = self.log.iter().map(|(s, _)| s).filter(|s| *s >= first);
        let wanted: BTreeSet<Sequence> = known.chain(logged).collect();
        let wanted = wanted.into_iter().filter(|s| *s <= last).take(MAX_PQC);
        let entries: Vec<PqcEntry> = wanted
            .filter_map(|sequence| self.proposal_and_votes_at(sequence))
            .collect();

        if !entries.is_empty() {
            self.send_response(Message::Pqc(entries));
        }
    }

    /// Returns the proposal at `sequence` with its commit certificate or, if it is not committed,
    /// with the primary's prepare vote and this replica's votes.
    fn proposal_and_votes_at(&self, sequence: Sequence) -> Option<PqcEntry> {
        if let Some(committed) = self.member.durable_state().committed.get(&sequence) {
            let proposal = committed.proposal.clone();
            let certificate = committed.certificate.clone();
            return Some(PqcEntry {
                proposal,
                committed: Some(certificate),
                proposed: None,
                votes: Vec::new(),
            });
        }

        let slot = self.log.get(sequence)?;
        let (digest, proposal) = slot.proposal.clone()?;
        let vote_of = |votes: &BTreeMap<Seat, SignedVote>, seat| {
            votes
                .get(&seat)
                .copied()
                .filter(|v| v.vote.digest == digest)
        };
        let own = self.member.own_validator_index().into_iter();
        let votes = own
            .flat_map(|seat| [vote_of(&slot.prepares, seat), vote_of(&slot.commits, seat)])
            .flatten();
        let proposed = vote_of(
            &slot.prepares,
            self.member.durable_state().set.primary(self.member.view()),
        );

        Some(PqcEntry {
            proposal,
            committed: None,
            proposed,
            votes: votes.collect(),
        })
    }
}
