//! Asks the peers what this validator's key has signed, and lets consensus vote once `first_vote.rs` is satisfied.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use tokio::sync::mpsc::UnboundedSender;
use wmall_rbft::{ChainId, Checker, PublicKey, Rbft, Signature, Zip215};
use wmall_tasks::SpawnBoxed;

use super::Engine;
use super::event::{LocalEvent, PeerEvidence};
use super::first_vote::{ArchiveEvidence, PEER_WAIT};
use super::guard::OwnVote;
use crate::error::RunError;
use crate::network::{Peers, Request, Response};
use crate::status::ConsensusStatus;
use crate::storage::copy_marker;

const FIRST_POLL_INTERVAL: Duration = Duration::from_millis(25);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Asks one peer for this key's signatures. Returns `None` if it does not respond.
async fn ask_peer(
    peers: &Peers,
    peer: PublicKey,
    own: PublicKey,
    chain: ChainId,
) -> Option<PeerEvidence> {
    let epoch = peers
        .message_rules()
        .validator_sets()
        .iter()
        .last()?
        .epoch();
    let is_own = |bytes: &[u8], signature: &Signature| Zip215.check(&own, bytes, signature);
    let mut evidence = PeerEvidence {
        peer,
        signed: Vec::new(),
        // An earlier release cannot say, and does not know that it is a copy.
        has_current_log: true,
    };

    let tip = peers.send_request(&peer, &Request::Tip(epoch)).await;
    if let Ok(Response::Tip(tip)) = tip
        && let Some(certificate) = tip.certificate
    {
        let bytes = certificate.vote.signing_bytes(&chain);
        let mut signatures = certificate
            .signatures
            .iter()
            .take(wmall_rbft::MAX_VALIDATORS);
        if signatures.any(|signature| is_own(&bytes, signature)) {
            evidence.signed.push(OwnVote::Vote(certificate.vote));
        }
    }

    let testimony = peers.send_request(&peer, &Request::Testimony(own)).await;
    let profile = peers.ask_for_profile(peer).await;
    let testimony = match testimony {
        Ok(Response::Testimony(testimony)) => testimony,
        _ => return (profile.responds && profile.release.is_none()).then_some(evidence),
    };

    evidence.has_current_log = testimony.has_current_log;
    if let Some(vote) = testimony.last_votes.vote
        && is_own(&vote.vote.signing_bytes(&chain), &vote.signature)
    {
        evidence.signed.push(OwnVote::Vote(vote.vote));
    }
    if let Some(change) = testimony.last_votes.view_change
        && is_own(&change.signing_bytes(&chain), &change.signature)
    {
        evidence
            .signed
            .push(OwnVote::View(change.epoch, change.view));
    }
    Some(evidence)
}

/// Asks each validator once, however late it connects. Asks again while the log is unverified.
async fn ask_peers(
    peers: Arc<Peers>,
    status: Arc<ConsensusStatus>,
    own: PublicKey,
    chain: ChainId,
    events: UnboundedSender<LocalEvent>,
) {
    let started = Instant::now();
    let mut heard = BTreeSet::new();
    loop {
        let mut unheard = peers.connected_validators();
        unheard.retain(|peer| !heard.contains(peer));

        let ask = async |peer: PublicKey| {
            let asking = tokio::time::timeout(PEER_WAIT, ask_peer(&peers, peer, own, chain));
            let evidence = asking.await.ok()??;
            let is_settled = evidence.has_current_log || !status.latest_report().is_log_unverified;
            let _ = events.send(LocalEvent::Evidence(evidence));
            is_settled.then_some(peer)
        };
        let settled = join_all(unheard.into_iter().map(ask)).await;
        heard.extend(settled.into_iter().flatten());

        let is_starting = started.elapsed() < PEER_WAIT;
        tokio::time::sleep(if is_starting {
            FIRST_POLL_INTERVAL
        } else {
            POLL_INTERVAL
        })
        .await;
    }
}

impl Engine {
    pub(super) fn start_first_vote_check(&mut self) {
        let parts = &self.parts;
        if !parts.peers.upstreams.nodes.is_empty() {
            return;
        }

        let asking = ask_peers(
            parts.peers.clone(),
            parts.status.clone(),
            parts.key.public(),
            parts.ledger.chain,
            parts.local_events.clone(),
        );
        self.tasks.spawn_boxed(asking);
    }

    pub(super) fn on_peer_evidence(&mut self, evidence: PeerEvidence) {
        let durable = self.parts.votes.logged_state();
        let mut signed = evidence.signed.into_iter();
        if durable.amnesia.is_none()
            && let Some(unlogged) = signed.find(|signed| signed.is_missing_from(durable))
        {
            self.forget_votes(&unlogged.to_string());
        }

        if let Some(check) = &mut self.first_vote {
            check.heard.insert(evidence.peer, evidence.has_current_log);
        }
    }

    /// Lets consensus sign votes once the check has passed.
    pub(super) fn allow_votes_if_checked(&mut self) -> Result<(), RunError> {
        let Some(check) = &mut self.first_vote else {
            return Ok(());
        };
        let has_quorum = self.replica.doing() != "negotiating";
        let waited = check.time_with_quorum(has_quorum, Instant::now());

        let parts = &self.parts;
        let archive = match parts.recovery {
            None => ArchiveEvidence::NoArchive,
            Some(_) if parts.archive.may_write_archive(self.replica.stable().0) => {
                ArchiveEvidence::Reached
            }
            Some(_) => ArchiveEvidence::NotCompared,
        };
        // A validator that has lost its votes rejoins in a new epoch, and a follower with upstreams never votes.
        let has_passed = parts.votes.logged_state().amnesia.is_some()
            || !parts.peers.upstreams.nodes.is_empty()
            || check.has_passed(self.replica.set(), &parts.key.public(), archive, waited);
        if !has_passed {
            return Ok(());
        }

        if check.is_copy() {
            // The loss of the votes must be durable before the directory passes for an original.
            if self.synced_records < self.written_records {
                return Ok(());
            }
            copy_marker::mark_in_place(&parts.ledger.directory).map_err(|e| {
                RunError::Folders(format!("{}: {e}", parts.ledger.directory.display()))
            })?;
        }

        self.first_vote = None;
        self.parts.key.allow_votes();
        self.advance_replica(Rbft::on_signature);
        Ok(())
    }
}
