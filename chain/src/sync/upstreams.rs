//! Follows the chain through a few upstream nodes, instead of a quorum of validators.
//!
//! A follower with upstreams polls each of them for the newest checkpoint certificate, verifies it, and
//! catches up to it like a validator that has fallen behind. A certificate carries a quorum's
//! signatures, so an upstream can withhold blocks but cannot forge any, and one correct upstream is
//! enough.

use std::sync::Arc;
use std::time::Duration;

use wmall_ledger::{CertifiedCheckpoint, decode};
use wmall_rbft::{Certificate, Epoch, PublicKey, Sequence, VoteKind, Zip215};

use crate::network::{ChainTip, Peers, Request, Response, UpstreamReport, ValidatorReach};
use crate::storage::ledger::Ledger;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const POLL_TIMEOUT: Duration = Duration::from_secs(5);
/// A report that has passed through more followers is ignored. Otherwise two followers that are each
/// other's upstream would keep repeating an old report.
const MAX_HOPS: u8 = 8;

/// Polls one upstream forever, and passes each verified certificate that is new to `found`.
pub(crate) async fn poll_upstream(
    upstream: PublicKey,
    peers: Arc<Peers>,
    ledger: Arc<Ledger>,
    found: impl Fn(Certificate),
) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;

        let asking = request_tip(&upstream, &peers, &ledger, &found);
        let polled = tokio::time::timeout(POLL_TIMEOUT, asking)
            .await
            .unwrap_or(Err("it does not respond".into()));
        peers.upstreams.record_poll(upstream, polled);
    }
}

async fn request_tip(
    upstream: &PublicKey,
    peers: &Peers,
    ledger: &Ledger,
    found: &impl Fn(Certificate),
) -> Result<UpstreamReport, String> {
    let sets = peers.message_rules().validator_sets();
    let set = sets.iter().last().ok_or("no validator set is known")?;
    let request = Request::Tip(set.epoch());
    let Response::Tip(tip) = peers.send_request(upstream, &request).await? else {
        return Err("it has diverged from the chain".into());
    };

    let ChainTip { certificate, reach } = *tip;
    let is_new = |new: &Certificate| {
        new.vote.epoch == set.epoch() && new.vote.sequence.0 > ledger.heights().stable
    };
    let mut head = Sequence(0);
    if let Some(certificate) = certificate.filter(is_new) {
        let is_valid = certificate.vote.kind == VoteKind::Checkpoint
            && certificate.verify(&ledger.chain, set, &Zip215).is_ok();
        if !is_valid {
            return Err("it has sent a forged certificate".into());
        }
        head = certificate.vote.sequence;
        found(certificate);
    }

    let reach = reach.filter(|reach| reach.hops < MAX_HOPS);
    let reach = reach.ok_or("it is out of date, or has no working upstream itself")?;
    Ok(UpstreamReport {
        head: (reach.connected >= set.quorum() as u64).then_some((set.epoch(), head)),
        reach: ValidatorReach {
            connected: reach.connected.min(set.size() as u64),
            hops: reach.hops + 1,
        },
    })
}

/// Returns the certificate that a follower in `epoch` needs next: the one that ends the epoch, or else
/// the newest.
pub(crate) fn next_certificate(ledger: &Ledger, epoch: Epoch) -> Option<Certificate> {
    let state = ledger.state();
    let stable = state.stable_checkpoint()?;
    if stable.checkpoint.epoch <= epoch {
        return Some(stable.certificate.clone());
    }

    let end = state.encoded_epoch_end_checkpoint(epoch).ok()??;
    Some(decode::<CertifiedCheckpoint>(&end).ok()?.certificate)
}
