//! The wire format between peers: length-prefixed frames. Each class of messages has its own stream, so that
//! a flood in one class never delays another.

use bincode::{Decode, Encode};
use bytes::Bytes;
use quinn::{RecvStream, SendStream, VarInt};
use wmall_archive::{SegmentStart, StoredBlock};
use wmall_ledger::{Checkpoint, decode, encode};
use wmall_proto::{FileId, NodeName, Release};
use wmall_rbft::{Certificate, Digest, Epoch, MAX_BATCH_BYTES, MAX_MESSAGE, PublicKey, Sequence};

use crate::revocations::SignedRevocations;
use crate::status::LastVotes;
use crate::storage::snapshots::LocalSnapshot;

/// Maximum bytes of transactions in one `Submit` request.
pub(crate) const MAX_SUBMIT_REQUEST_BYTES: usize = 256 << 10;
/// Size in bytes at which a response with blocks or file data is cut off. The last block may exceed it.
pub(crate) const TARGET_RESPONSE_BYTES: usize = 2 << 20;
pub(crate) const MAX_BLOCKS_PER_RESPONSE: u64 = 256;
/// Maximum size of a request, in bytes.
const MAX_REQUEST_BYTES: usize = MAX_SUBMIT_REQUEST_BYTES + (16 << 10);
/// Maximum size of a message from a follower, in bytes.
const MAX_FOLLOWER_MESSAGE_BYTES: usize = 64 << 10;
/// Maximum size of a batch message in bytes: the payload, plus space for its origin and signature.
const MAX_BATCH_MESSAGE_BYTES: usize = MAX_BATCH_BYTES + 256;
/// Maximum size of a response in bytes, enough for the largest block.
const MAX_RESPONSE_BYTES: usize = 320 << 20;
/// Bytes of a frame that must arrive within each request timeout, so that a faulty peer cannot
/// stall a catch-up by trickling data.
pub(super) const MIN_BYTES_PER_REQUEST_TIMEOUT: usize = 1 << 20;
/// Maximum initial allocation for a frame, in bytes. A batch of the usual size fits without reallocation.
const INITIAL_FRAME_CAPACITY: usize = 272 << 10;

/// Close code: another process with the peer's key is already connected.
pub(super) const CLOSE_CODE_DUPLICATE_KEY: VarInt = VarInt::from_u32(1);
/// Close code: any reason that has no code of its own.
pub(super) const CLOSE_CODE_REFUSED: VarInt = VarInt::from_u32(2);
/// Close code: the peer is neither a validator nor an allowed follower.
pub(super) const CLOSE_CODE_NOT_ALLOWED: VarInt = VarInt::from_u32(3);

/// Class of a message stream, sent as the stream's first byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StreamClass {
    /// Votes, view changes and all other consensus messages except batches.
    Votes = 0,
    /// Batches of transactions.
    Batches = 1,
}

impl StreamClass {
    pub(super) const ALL: [Self; 2] = [Self::Votes, Self::Batches];

    pub(super) fn from_byte(byte: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|class| *class as u8 == byte)
    }
}

/// A request to a peer. Each request uses its own bidirectional stream.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Request {
    /// Requests the checkpoint at this sequence.
    Checkpoint(Sequence),
    /// Requests consecutive blocks.
    Blocks {
        /// Height of the first block.
        from: u64,
        /// The checkpoint against whose history root the blocks must be proven.
        checkpoint: Sequence,
    },
    /// Relays encoded transactions from a follower.
    Submit(Vec<Vec<u8>>),
    /// Requests the start of the archive's current segment.
    Segment,
    /// Requests the peer's newest state snapshot.
    Snapshot,
    /// Requests part of a snapshot file.
    File {
        /// Id of the file.
        file: FileId,
        /// Offset of the first byte to return.
        offset: u64,
    },
    /// Requests the certificate that a follower in this epoch needs next.
    Tip(Epoch),
    /// Requests the last votes that the peer has seen from this validator. Releases before 0.5.0 close the stream.
    Testimony(PublicKey),
    /// Requests the peer's name, release and condition. Releases before 0.5.0 close the stream.
    Profile,
    /// Requests the peer's revocations of tokens, unless they have this fingerprint. Releases before 0.5.0 close the stream.
    Revocations([u8; 32]),
}

/// What a peer knows about a validator's votes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Testimony {
    pub(crate) last_votes: LastVotes,
    /// Whether the peer's own vote log is known to be current, so that it cannot have forgotten a checkpoint.
    pub(crate) has_current_log: bool,
}

/// How a node describes itself. It has no proof.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Profile {
    pub(crate) name: NodeName,
    pub(crate) release: Release,
    /// The port of the RPC server, if other machines can use it.
    pub(crate) rpc_port: Option<u16>,
    pub(crate) can_vote: bool,
}

/// How well a node is connected to the validators. It has no proof, and is used only for health reports. A node that
/// reaches a quorum reports it only while the node is close to the chain's head.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ValidatorReach {
    /// The number of validators that the nearest node without upstreams is connected to.
    pub(crate) connected: u64,
    /// The number of upstreams on the way to that node.
    pub(crate) hops: u8,
}

/// What an upstream knows about the end of the chain.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ChainTip {
    /// The certificate that ends the requested epoch, or else the newest one.
    pub(crate) certificate: Option<Certificate>,
    pub(crate) reach: Option<ValidatorReach>,
}

/// A peer's response to a [`Request`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Response {
    /// The peer does not have the requested data.
    Nothing,
    /// Response to [`Request::Checkpoint`].
    Checkpoint(Box<Checkpoint>),
    /// Response to [`Request::Blocks`]: a run of blocks, and the Merkle path from the last one's hash to the
    /// history root.
    Blocks(Vec<StoredBlock>, Vec<Digest>),
    /// Response to [`Request::Submit`]: for each transaction, whether it was rejected temporarily and should
    /// be retried.
    Submitted(Vec<bool>),
    /// Response to [`Request::Segment`].
    Segment(Box<SegmentStart>),
    /// Response to [`Request::Snapshot`].
    Snapshot(Box<LocalSnapshot>),
    /// Response to [`Request::File`]: the next bytes, or none at the end of the file.
    File(Vec<u8>),
    /// Response to [`Request::Tip`].
    Tip(Box<ChainTip>),
    /// Response to [`Request::Testimony`].
    Testimony(Box<Testimony>),
    /// Response to [`Request::Profile`].
    Profile(Box<Profile>),
    /// Response to [`Request::Revocations`].
    Revocations(SignedRevocations),
}

/// Why a frame could not be read or written.
#[derive(Debug, thiserror::Error)]
pub(super) enum FrameError {
    /// The stream was closed or failed.
    #[error("the stream was closed")]
    Ended,
    /// The frame is too large or cannot be decoded.
    #[error("malformed frame: {0}")]
    Malformed(String),
}

/// Writes a frame without copying its bytes.
pub(super) async fn write_frame(
    stream: &mut SendStream,
    bytes: impl Into<Bytes>,
) -> Result<(), FrameError> {
    let bytes = bytes.into();
    let length = u32::try_from(bytes.len()).map_err(|e| FrameError::Malformed(e.to_string()))?;
    let mut parts = [Bytes::copy_from_slice(&length.to_le_bytes()), bytes];
    stream
        .write_all_chunks(&mut parts)
        .await
        .map_err(|_| FrameError::Ended)
}

/// Reads a frame of at most `max` bytes. Beyond [`INITIAL_FRAME_CAPACITY`], memory is allocated as data arrives, not from
/// the declared length.
pub(super) async fn read_frame(stream: &mut RecvStream, max: usize) -> Result<Vec<u8>, FrameError> {
    let mut length = [0u8; 4];
    stream
        .read_exact(&mut length)
        .await
        .map_err(|_| FrameError::Ended)?;
    let length = u32::from_le_bytes(length) as usize;
    if length > max {
        return Err(FrameError::Malformed(format!(
            "it has {length} bytes, but the limit is {max}"
        )));
    }

    let mut bytes = Vec::with_capacity(length.min(INITIAL_FRAME_CAPACITY));
    let mut reported = 0;
    while bytes.len() < length {
        let left = length - bytes.len();
        let chunk = stream
            .read_chunk(left, true)
            .await
            .map_err(|_| FrameError::Ended)?;
        bytes.extend_from_slice(&chunk.ok_or(FrameError::Ended)?.bytes);

        if bytes.len() - reported >= MIN_BYTES_PER_REQUEST_TIMEOUT {
            reported = bytes.len();
            wmall_transport::progress::report();
        }
    }

    Ok(bytes)
}

/// Reads a message, with the size limit of its class. Followers may send only small messages.
pub(super) async fn read_message(
    stream: &mut RecvStream,
    class: StreamClass,
    has_seat: bool,
) -> Result<Vec<u8>, FrameError> {
    let max = match class {
        _ if !has_seat => MAX_FOLLOWER_MESSAGE_BYTES,
        StreamClass::Votes => MAX_MESSAGE,
        StreamClass::Batches => MAX_BATCH_MESSAGE_BYTES,
    };
    read_frame(stream, max).await
}

pub(super) async fn read_request(stream: &mut RecvStream) -> Result<Request, FrameError> {
    let bytes = read_frame(stream, MAX_REQUEST_BYTES).await?;
    decode(&bytes).map_err(|e| FrameError::Malformed(e.to_string()))
}

/// Sends a request on a new stream and reads the response.
pub(super) async fn send_request(
    (mut send, mut receive): (SendStream, RecvStream),
    request: &Request,
) -> Result<Response, FrameError> {
    write_frame(&mut send, encode(request)).await?;
    let _ = send.finish();
    let bytes = read_frame(&mut receive, MAX_RESPONSE_BYTES).await?;
    decode(&bytes).map_err(|e| FrameError::Malformed(e.to_string()))
}
