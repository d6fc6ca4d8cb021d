//! Messages between replicas.

use bincode::{Decode, Encode};

use crate::certificate::Certificate;
use crate::codec::{self, CodecError};
use crate::ids::{ChainId, Digest, Epoch, Nonce, Seat, Sequence, View};
use crate::proposal::{Batch, Proposal};
use crate::signature::Signature;
use crate::vote::SignedVote;

/// Maximum number of entries in a response to [`Message::FetchPqc`].
pub const MAX_PQC: usize = 64;
/// Maximum number of batch digests in a `Stored` or `FetchBatches` message.
pub const MAX_DIGESTS: usize = 256;

/// A proposal with its prepared certificate: an element of the set P (PBFT section 4.4).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Prepared {
    /// The prepared proposal.
    pub proposal: Proposal,
    /// A quorum of prepare votes. Their view is the one in which the proposal was prepared.
    pub certificate: Certificate,
}

/// A proposal with its commit certificate.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Committed {
    /// The committed proposal.
    pub proposal: Proposal,
    /// A quorum of commit votes.
    pub certificate: Certificate,
}

/// PBFT's VIEW-CHANGE message: requests a new view and proves what the sender has prepared (section 4.4).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ViewChange {
    /// Epoch of the view.
    pub epoch: Epoch,
    /// The requested view.
    pub view: View,
    /// Proof of the sender's stable checkpoint (the set C), or `None` if it has none yet.
    pub stable: Option<Certificate>,
    /// Proposals prepared above that checkpoint (the set P), in strictly ascending order of sequence.
    pub prepared: Vec<Prepared>,
    /// Validator index of the signer.
    pub seat: Seat,
    /// The signer's signature over [`ViewChange::signing_bytes`].
    pub signature: Signature,
}

/// PBFT's NEW-VIEW message, with which the new primary starts its view.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct NewView {
    /// Epoch of the view.
    pub epoch: Epoch,
    /// The view that starts.
    pub view: View,
    /// A quorum of `ViewChange` messages for this view (the set V), in order of validator index. Each replica
    /// derives the pre-prepares (the set O) from them, so these are not sent.
    pub changes: Vec<ViewChange>,
    /// The primary's signature over [`NewView::signing_bytes`].
    pub signature: Signature,
}

/// A replica's pre-prepare, prepare and commit (PQC) state for one sequence.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PqcEntry {
    /// The proposal at that sequence.
    pub proposal: Proposal,
    /// The commit certificate, if the sender has it. No votes are needed in that case.
    pub committed: Option<Certificate>,
    /// The primary's prepare vote in the sender's current view, if the sender has it.
    pub proposed: Option<SignedVote>,
    /// The sender's own prepare and commit votes in its current view.
    pub votes: Vec<SignedVote>,
}

/// A message between replicas.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Message {
    /// A batch, either broadcast by its creator, forwarded after a timeout, or sent on request.
    Batch(Batch),
    /// Announces that the sender has these batches on disk.
    Stored(Vec<Digest>),
    /// Requests the batches with these digests.
    FetchBatches(Vec<Digest>),
    /// The primary's proposal, with its prepare vote.
    PrePrepare {
        /// The proposed block.
        proposal: Proposal,
        /// The primary's prepare vote for the proposal.
        vote: SignedVote,
    },
    /// A prepare vote.
    Prepare(SignedVote),
    /// A commit vote.
    Commit(SignedVote),
    /// A checkpoint vote.
    Checkpoint {
        /// The sender's vote for its state digest.
        vote: SignedVote,
        /// Height up to which the sender has seen the chain archived. Faulty replicas may lie, so the (F +
        /// 1)-th highest report counts.
        persisted: Sequence,
    },
    /// Reports the height up to which the sender has seen the chain archived. A `Checkpoint`
    /// message normally carries that height; this message is for a sender with no checkpoint vote
    /// in this epoch.
    Archived {
        /// The sender's epoch. This lets a peer in an earlier epoch notice that it is lagging.
        epoch: Epoch,
        /// The archived height, as in [`Message::Checkpoint`].
        persisted: Sequence,
    },
    /// Requests a view change.
    ViewChange(ViewChange),
    /// Starts a new view.
    NewView(NewView),
    /// Recovery step 1: asks for the current view.
    Negotiate {
        /// Nonce to echo in the response.
        nonce: Nonce,
        /// The requester's epoch.
        epoch: Epoch,
        /// Lowest view whose `NewView` the requester needs.
        view: View,
    },
    /// Response to `Negotiate`.
    Negotiated {
        /// Nonce of the request.
        nonce: Nonce,
        /// The responder's epoch.
        epoch: Epoch,
        /// The responder's latest `NewView`, if it is in the requester's epoch and for the requested view or
        /// a later one.
        new_view: Option<NewView>,
    },
    /// Recovery step 2: asks for the stable checkpoint.
    RecoveryInit {
        /// Nonce to echo in the response.
        nonce: Nonce,
        /// The requester's epoch.
        epoch: Epoch,
    },
    /// Response to `RecoveryInit`.
    Recovery {
        /// Nonce of the request.
        nonce: Nonce,
        /// The responder's stable checkpoint. A requester in an earlier epoch gets the last checkpoint of
        /// that epoch instead.
        stable: Option<Certificate>,
        /// Last sequence that the responder has executed.
        executed: Sequence,
    },
    /// Requests the proposals, votes and certificates for a range of sequences. Sent as the last step of
    /// recovery, and whenever messages seem to have been lost.
    FetchPqc {
        /// First sequence of the range.
        from: Sequence,
        /// Last sequence of the range, inclusive.
        to: Sequence,
    },
    /// Response to `FetchPqc`.
    Pqc(Vec<PqcEntry>),
}

impl Message {
    /// Encodes the message for the wire.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// Encodes a [`Message::Batch`] without cloning the batch.
    pub fn encode_batch(batch: &Batch) -> Vec<u8> {
        // 0 is the tag of `Message::Batch`.
        codec::encode(&(0u32, batch))
    }

    /// Decodes a message. Rejects trailing bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        codec::decode(bytes)
    }

    /// Returns the name of the message type for logs, metrics and the simulator.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Batch(_) => "batch",
            Self::Stored(_) => "stored",
            Self::FetchBatches(_) => "fetch_batches",
            Self::PrePrepare { .. } => "pre_prepare",
            Self::Prepare(_) => "prepare",
            Self::Commit(_) => "commit",
            Self::Checkpoint { .. } => "checkpoint",
            Self::Archived { .. } => "archived",
            Self::ViewChange(_) => "view_change",
            Self::NewView(_) => "new_view",
            Self::Negotiate { .. } => "negotiate",
            Self::Negotiated { .. } => "negotiated",
            Self::RecoveryInit { .. } => "recovery_init",
            Self::Recovery { .. } => "recovery",
            Self::FetchPqc { .. } => "fetch_pqc",
            Self::Pqc(_) => "pqc",
        }
    }
}

impl ViewChange {
    /// Returns the bytes to sign: `wmall.rbftviewc1`, chain (32 bytes), epoch (8), view (8), validator index
    /// (2), and a BLAKE3 hash of the claims.
    ///
    /// The hash covers the signing bytes of the checkpoint's vote (zeros if there is none) and of each
    /// prepared proposal's vote. It omits the certificates' signatures, so any valid certificate for the same
    /// vote will do.
    pub fn signing_bytes(&self, chain: &ChainId) -> Vec<u8> {
        let mut claims = blake3::Hasher::new();
        match &self.stable {
            Some(stable) => claims.update(&stable.vote.signing_bytes(chain)),
            None => claims.update(&[0; 105]),
        };
        for prepared in &self.prepared {
            claims.update(&prepared.certificate.vote.signing_bytes(chain));
        }

        let mut bytes = Vec::with_capacity(98);
        bytes.extend_from_slice(b"wmall.rbftviewc1");
        bytes.extend_from_slice(&chain.0.0);
        bytes.extend_from_slice(&self.epoch.0.to_le_bytes());
        bytes.extend_from_slice(&self.view.0.to_le_bytes());
        bytes.extend_from_slice(&self.seat.0.to_le_bytes());
        bytes.extend_from_slice(claims.finalize().as_bytes());
        bytes
    }
}

impl NewView {
    /// Returns the bytes to sign: `wmall.rbftnewvi1`, chain (32 bytes), epoch (8), view (8), and a BLAKE3
    /// hash of the signing bytes of the `ViewChange` messages.
    pub fn signing_bytes(&self, chain: &ChainId) -> Vec<u8> {
        let mut changes = blake3::Hasher::new();
        for change in &self.changes {
            changes.update(&change.signing_bytes(chain));
        }

        let mut bytes = Vec::with_capacity(96);
        bytes.extend_from_slice(b"wmall.rbftnewvi1");
        bytes.extend_from_slice(&chain.0.0);
        bytes.extend_from_slice(&self.epoch.0.to_le_bytes());
        bytes.extend_from_slice(&self.view.0.to_le_bytes());
        bytes.extend_from_slice(changes.finalize().as_bytes());
        bytes
    }
}
