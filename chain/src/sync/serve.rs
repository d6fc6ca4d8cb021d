//! Responds to the requests of peers: checkpoints, blocks with their proof, snapshots, and relayed transactions.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::Arc;

use wmall_keys::SigningKey;
use wmall_proto::{NodeName, Release};
use wmall_rbft::Sequence;

use crate::archive::ArchiveStatus;
use crate::mempool::{Mempool, TransactionSource};
use crate::network::{
    ChainTip, MAX_BLOCKS_PER_RESPONSE, MessageRules, Profile, Request, Response,
    TARGET_RESPONSE_BYTES, Testimony,
};
use crate::revocations::{Revocations, fingerprint};
use crate::status::ConsensusStatus;
use crate::storage::ledger::Ledger;

/// What this node tells its peers about itself.
#[derive(Clone)]
pub(crate) struct LocalProfile {
    pub(crate) name: NodeName,
    pub(crate) rpc_port: Option<u16>,
    pub(crate) key: SigningKey,
}

pub(crate) struct PeerRequestHandler {
    pub(crate) mempool: Arc<Mempool>,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) consensus: Arc<ConsensusStatus>,
    pub(crate) archive: Arc<ArchiveStatus>,
    pub(crate) profile: LocalProfile,
    pub(crate) revocations: Arc<Revocations>,
    pub(crate) rules: Arc<MessageRules>,
}

impl PeerRequestHandler {
    fn profile(&self) -> Profile {
        let report = self.consensus.latest_report();
        let state = self.consensus.state(self.profile.key.problem().is_none());
        Profile {
            name: self.profile.name.clone(),
            release: Release::own(),
            rpc_port: self.profile.rpc_port,
            can_vote: report.seat.is_some()
                && !report.has_lost_votes
                && matches!(state, "active" | "changing" | "waiting" | "locating"),
        }
    }

    /// Handles one request from a peer. May block on disk reads.
    pub(crate) fn respond(&self, request: Request, source: &TransactionSource) -> Response {
        match request {
            Request::Profile => Response::Profile(Box::new(self.profile())),
            // A validator that has diverged from the quorum must not serve its state.
            _ if self.consensus.is_diverged(&self.ledger) => Response::Nothing,
            Request::Checkpoint(sequence) => {
                let found = self.ledger.state().checkpoint_at(sequence).ok().flatten();
                found.map_or(Response::Nothing, |checkpoint| {
                    Response::Checkpoint(Box::new(checkpoint))
                })
            }
            Request::Blocks { from, checkpoint } => blocks_response(&self.ledger, from, checkpoint)
                .unwrap_or_else(|error| {
                    tracing::warn!(
                        name: "blocks_can_t_be_handed_out",
                        %error,
                        "cannot read the blocks that a peer requested"
                    );
                    Response::Nothing
                }),
            Request::Submit(transactions) => {
                let taken = self.mempool.submit(&transactions, source);
                Response::Submitted(
                    taken
                        .iter()
                        .map(|response| response.retry_after_ms.is_some())
                        .collect(),
                )
            }
            // The network fills in the reach.
            Request::Tip(epoch) => Response::Tip(Box::new(ChainTip {
                certificate: super::upstreams::next_certificate(&self.ledger, epoch),
                reach: None,
            })),
            Request::Testimony(key) => {
                let report = self.consensus.latest_report();
                let last_votes = self.consensus.last_votes().get(&key).cloned();
                Response::Testimony(Box::new(Testimony {
                    last_votes: last_votes.unwrap_or_default(),
                    has_current_log: !report.state.is_empty()
                        && !report.is_log_unverified
                        && !report.has_lost_votes,
                }))
            }
            Request::Revocations(known) => {
                let sets = self.rules.validator_sets();
                let validators = sets.iter().last().map_or(&[][..], |set| set.keys());
                Some(self.revocations.of_validators(validators))
                    .filter(|own| fingerprint(own) != known)
                    .map_or(Response::Nothing, Response::Revocations)
            }
            Request::Segment => self
                .archive
                .open_segment_start()
                .map_or(Response::Nothing, |start| {
                    Response::Segment(Box::new(start))
                }),
            Request::Snapshot => {
                let newest = self.ledger.snapshots.newest();
                newest.map_or(Response::Nothing, |newest| {
                    Response::Snapshot(Box::new((*newest).clone()))
                })
            }
            Request::File { file, offset } => {
                let snapshots =
                    Some(&self.ledger.snapshots).filter(|snapshots| snapshots.has_file(&file));
                let read = snapshots.and_then(|snapshots| {
                    read_file_from_offset(&snapshots.file_path(&file), offset).ok()
                });
                read.map_or(Response::Nothing, Response::File)
            }
        }
    }
}

fn read_file_from_offset(path: &Path, offset: u64) -> std::io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    let mut bytes = Vec::new();
    file.seek(SeekFrom::Start(offset))?;
    file.take(TARGET_RESPONSE_BYTES as u64)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Returns a run of blocks starting at `from`, with the Merkle path from its last block to
/// `checkpoint`.
fn blocks_response(
    ledger: &Ledger,
    from: u64,
    checkpoint: Sequence,
) -> Result<Response, wmall_ledger::StateError> {
    let mut found = Vec::new();
    let mut bytes = 0;
    for height in from..=checkpoint
        .0
        .min(from.saturating_add(MAX_BLOCKS_PER_RESPONSE))
    {
        let Some(block) = ledger.blocks.read(Sequence(height))? else {
            break;
        };
        bytes += block.payload_bytes();
        found.push(block);
        if bytes >= TARGET_RESPONSE_BYTES {
            break;
        }
    }

    let Some(last) = found.last() else {
        return Ok(Response::Nothing);
    };
    let path = ledger
        .blocks
        .prove_block_inclusion(last.header.sequence.0, checkpoint)?;
    Ok(Response::Blocks(found, path))
}
