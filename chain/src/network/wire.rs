//! Frames between validators: a length and the bytes. One stream for each class of messages, so that a flood
//! in one never delays another.

use bincode::{Decode, Encode};
use bytes::Bytes;
use quinn::{RecvStream, SendStream, VarInt};
use wmall_archive::{SegmentStart, StoredBlock};
use wmall_ledger::{Checkpoint, decode, encode};
use wmall_proto::FileId;
use wmall_rbft::{Digest, MAX_BATCH_BYTES, MAX_MESSAGE, Sequence};

use crate::storage::snapshots::LocalSnapshot;

/// The most bytes of transactions in one question.
pub(crate) const MAX_SUBMITTED: usize = 256 << 10;
/// The most bytes of a question.
const MAX_REQUEST: usize = MAX_SUBMITTED + (16 << 10);
/// The most bytes of a message of a peer without a seat.
const MAX_OF_FOLLOWER: usize = 64 << 10;
/// The most bytes of a message with a batch: its payload, and room for its origin and signature.
const MAX_OF_BATCH: usize = MAX_BATCH_BYTES + 256;
/// The most bytes of an answer: a block of the largest size.
const MAX_RESPONSE: usize = 320 << 20;
/// Bytes of a frame that room is taken for at once: a batch of the usual size is not copied as it grows.
const FIRST_ROOM: usize = 272 << 10;

/// Reasons by which connections are closed: the peer is a second process with one key, and all others.
pub(super) const TWIN: VarInt = VarInt::from_u32(1);
pub(super) const REFUSED: VarInt = VarInt::from_u32(2);
/// The peer is not a validator and not an allowed follower.
pub(super) const NOT_ALLOWED: VarInt = VarInt::from_u32(3);

/// Kinds of streams, by their first byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    /// Votes, views, and questions about them.
    Votes = 0,
    /// Batches of transactions.
    Batches = 1,
}

impl Class {
    pub(super) const ALL: [Self; 2] = [Self::Votes, Self::Batches];

    pub(super) fn of(byte: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|class| *class as u8 == byte)
    }
}

/// A question, on a stream of its own.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Request {
    /// The body of a checkpoint.
    Checkpoint(Sequence),
    /// Blocks from a height on.
    Blocks {
        /// The first.
        from: u64,
        /// The checkpoint whose history they are to be proven in.
        checkpoint: Sequence,
    },
    /// Transactions to take, of a validator without a seat.
    Submit(Vec<Vec<u8>>),
    /// Where the present segment of the archive begins.
    Segment,
    /// The newest snapshot of the state.
    Snapshot,
    /// Bytes of a file of a snapshot.
    File {
        /// The file.
        file: FileId,
        /// The first of them.
        offset: u64,
    },
}

/// The answer.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Response {
    /// The peer does not have it.
    Nothing,
    /// To [`Request::Checkpoint`].
    Checkpoint(Box<Checkpoint>),
    /// To [`Request::Blocks`]: some of them, and the way from the last one's hash to the history root.
    Blocks(Vec<StoredBlock>, Vec<Digest>),
    /// To [`Request::Submit`]: for each whether it is worth another try.
    Submitted(Vec<bool>),
    /// To [`Request::Segment`].
    Segment(Box<SegmentStart>),
    /// To [`Request::Snapshot`].
    Snapshot(Box<LocalSnapshot>),
    /// To [`Request::File`]: some bytes; none behind the last.
    File(Vec<u8>),
}

/// Why a frame can't be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum FrameError {
    /// The stream ended or broke.
    #[error("the stream was closed")]
    Ended,
    /// It is longer than it may be, or makes no sense.
    #[error("malformed frame: {0}")]
    Malformed(String),
}

/// Writes a frame. Its bytes are handed on, and not copied.
pub(super) async fn write_frame(stream: &mut SendStream, bytes: impl Into<Bytes>) -> Result<(), FrameError> {
    let bytes = bytes.into();
    let length = u32::try_from(bytes.len()).map_err(|e| FrameError::Malformed(e.to_string()))?;
    let mut parts = [Bytes::copy_from_slice(&length.to_le_bytes()), bytes];
    stream.write_all_chunks(&mut parts).await.map_err(|_| FrameError::Ended)
}

/// Reads a frame. Beyond [`FIRST_ROOM`], room is taken as its bytes come, not as its length claims.
pub(super) async fn read_frame(stream: &mut RecvStream, max: usize) -> Result<Vec<u8>, FrameError> {
    let mut length = [0u8; 4];
    stream.read_exact(&mut length).await.map_err(|_| FrameError::Ended)?;
    let length = u32::from_le_bytes(length) as usize;
    if length > max {
        return Err(FrameError::Malformed(format!("it has {length} bytes, but the limit is {max}")));
    }
    let mut bytes = Vec::with_capacity(length.min(FIRST_ROOM));
    while bytes.len() < length {
        let left = length - bytes.len();
        let chunk = stream.read_chunk(left, true).await.map_err(|_| FrameError::Ended)?;
        bytes.extend_from_slice(&chunk.ok_or(FrameError::Ended)?.bytes);
    }
    Ok(bytes)
}

/// Reads a message of a class. A peer without a seat has only short ones to send.
pub(super) async fn read_message(
    stream: &mut RecvStream,
    (class, has_seat): (Class, bool),
) -> Result<Vec<u8>, FrameError> {
    let max = match class {
        _ if !has_seat => MAX_OF_FOLLOWER,
        Class::Votes => MAX_MESSAGE,
        Class::Batches => MAX_OF_BATCH,
    };
    read_frame(stream, max).await
}

pub(super) async fn read_request(stream: &mut RecvStream) -> Result<Request, FrameError> {
    let bytes = read_frame(stream, MAX_REQUEST).await?;
    decode(&bytes).map_err(|e| FrameError::Malformed(e.to_string()))
}

pub(super) async fn ask(
    (mut send, mut receive): (SendStream, RecvStream),
    request: &Request,
) -> Result<Response, FrameError> {
    write_frame(&mut send, encode(request)).await?;
    let _ = send.finish();
    let bytes = read_frame(&mut receive, MAX_RESPONSE).await?;
    decode(&bytes).map_err(|e| FrameError::Malformed(e.to_string()))
}
