//! Handles events from peers, and stops the validator if they show that another process uses its key.

use std::time::{Duration, Instant};

use wmall_rbft::{Input, Message, PublicKey, SignedVote, Time, Verified};

use super::Engine;
use super::guard::find_unlogged_vote;
use crate::error::RunError;
use crate::network::{PeerEvent, PeerEventWithPermit};

/// Time after which a peer's latest report of a duplicate process expires.
const DUPLICATE_KEY_REPORT_EXPIRY: Duration = Duration::from_secs(10);
/// How long a peer must keep reporting a duplicate process for the report to count. Connections left over
/// from this validator's previous process time out sooner.
const DUPLICATE_KEY_REPORT_MIN_DURATION: Duration = Duration::from_secs(7);

impl Engine {
    pub(super) fn handle_peer_event(
        &mut self,
        (event, _share): PeerEventWithPermit,
    ) -> Result<(), RunError> {
        match event {
            // A follower with upstreams executes only certified checkpoints. Too few validators reach
            // it to make a block final that it had executed ahead of its checkpoint.
            PeerEvent::Message(_) if !self.parts.peers.upstreams.nodes.is_empty() => {}
            PeerEvent::Message(verified) => {
                // Sample only current proposals. Those queued while this validator was offline would skew the
                // estimate.
                if let Message::PrePrepare { proposal, vote } = verified.message()
                    && self.replica.doing() == "active"
                    && proposal.sequence > self.replica.executed()
                    && (vote.vote.epoch, vote.vote.view)
                        == (self.replica.epoch(), self.replica.view())
                {
                    self.drift
                        .add_sample(Time(proposal.time_ms), self.parts.clock.now());
                }

                match verified.message() {
                    Message::Commit(vote) => self.parts.metrics.count_commit_vote(vote.seat),
                    Message::Stored(batches) => self
                        .parts
                        .peers
                        .cancel_stored_batches(verified.from(), batches),
                    _ => {}
                }

                self.remember_last_vote(&verified);
                self.check_for_unlogged_vote(verified.message())?;
                self.step(Input::Message(*verified));
            }
            PeerEvent::FutureEpoch(from) => self.step(Input::FutureEpoch(from)),
            PeerEvent::Refused(from) => {
                if let Some(seat) = self.replica.set().seat_of(&from) {
                    self.parts.metrics.count_rejected_message(seat);
                }
            }
            PeerEvent::OwnKey(from) => {
                let why = format!("another process at {from} is using this validator's key");
                return Err(RunError::TwoVoices(why));
            }
            PeerEvent::Twin(peer) => return self.handle_duplicate_key_report(peer),
        }
        Ok(())
    }

    /// Keeps what the sender has signed last, in case it is restored from a backup and asks (`first_vote.rs`).
    fn remember_last_vote(&self, verified: &Verified) {
        let set = self.replica.set();
        let sender = verified.from();
        let is_senders = |epoch, seat| epoch == set.epoch() && set.key(seat) == Some(sender);
        let position = |signed: &SignedVote| {
            let vote = signed.vote;
            (vote.epoch, vote.sequence, vote.view, vote.kind as u8)
        };

        let mut known = self.parts.status.last_votes();
        match verified.message() {
            Message::PrePrepare { vote, .. }
            | Message::Prepare(vote)
            | Message::Commit(vote)
            | Message::Checkpoint { vote, .. }
                if is_senders(vote.vote.epoch, vote.seat) =>
            {
                let last = &mut known.entry(*sender).or_default().vote;
                *last = last.iter().chain([vote]).copied().max_by_key(position);
            }
            Message::ViewChange(change) if is_senders(change.epoch, change.seat) => {
                known.entry(*sender).or_default().view_change = Some(change.clone());
            }
            _ => {}
        }
    }

    /// Handles a message that has a signature of this validator which its vote log lacks.
    fn check_for_unlogged_vote(&mut self, message: &Message) -> Result<(), RunError> {
        let durable = self.parts.votes.logged_state();
        let Some(unlogged) = find_unlogged_vote(durable, &self.parts.key.public(), message) else {
            return Ok(());
        };

        // Before this process has voted, the vote is from an earlier process. Later, a second one may be running.
        if self.first_vote.is_some() || self.replica.doing() == "negotiating" {
            self.forget_votes(&unlogged.to_string());
            return Ok(());
        }
        Err(RunError::TwoVoices(format!(
            "{unlogged}, but its vote log has no record of that: the log was restored from an \
             older copy, or another process is using its key"
        )))
    }

    /// Handles a peer's report that it is connected to another process with this validator's key. Up to F
    /// peers may lie, so this fails only when more than F keep reporting it.
    fn handle_duplicate_key_report(&mut self, peer: PublicKey) -> Result<(), RunError> {
        let now = Instant::now();
        self.twin_reports
            .retain(|_, (_, last)| now.duration_since(*last) < DUPLICATE_KEY_REPORT_EXPIRY);
        self.twin_reports.entry(peer).or_insert((now, now)).1 = now;

        let lasting = self.twin_reports.values().filter(|(first, last)| {
            last.duration_since(*first) >= DUPLICATE_KEY_REPORT_MIN_DURATION
        });
        if lasting.count() > self.replica.set().faulty() {
            let why =
                "another process with this validator's key is connected to the other validators";
            return Err(RunError::TwoVoices(why.into()));
        }
        Ok(())
    }
}
