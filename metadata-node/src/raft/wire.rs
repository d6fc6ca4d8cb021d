//! Serialisation of openraft's types. Log entries use a hand-written layout, since their payload is already
//! bytes. Everything else is small and infrequent enough for JSON.

use bincode::{Decode, Encode};
use bytes::Bytes;
use openraft::{CommittedLeaderId, EntryPayload, LogId};
use serde::Serialize;
use serde::de::DeserializeOwned;
use wmall_proto::{ErrorCode, RpcError, codec};

use crate::types::TypeConfig;

pub(super) type Entry = openraft::Entry<TypeConfig>;

/// Journal record kinds of log entries. The kind determines how the payload is decoded.
pub(super) const BLANK_ENTRY_KIND: u8 = 1;
pub(super) const NORMAL_ENTRY_KIND: u8 = 2;
pub(super) const MEMBERSHIP_ENTRY_KIND: u8 = 3;

/// A log entry as sent over the network.
#[derive(Debug, Encode, Decode)]
pub(super) struct WireEntry {
    head: [u8; 24],
    kind: u8,
    payload: Vec<u8>,
}

/// A two-part message: small fields as JSON in `head`, bulk data in `tail`.
#[derive(Debug, Encode, Decode)]
pub(super) struct Envelope<T> {
    pub(super) head: Vec<u8>,
    pub(super) tail: T,
}

pub(super) fn to_json<T: Serialize>(value: &T) -> Vec<u8> {
    // Only openraft's own types are passed in, and serialising them to memory cannot fail.
    serde_json::to_vec(value).unwrap_or_default()
}

pub(super) fn from_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, RpcError> {
    serde_json::from_slice(bytes).map_err(malformed_message_error)
}

pub(super) fn malformed_message_error(error: impl std::fmt::Display) -> RpcError {
    RpcError::new(
        ErrorCode::BadRequest,
        format!("malformed Raft message: {error}"),
    )
}

/// Encodes a log id as term, node id and index, each 8 bytes little-endian.
pub(super) fn encode_log_id(id: &LogId<u64>) -> [u8; 24] {
    let mut out = [0u8; 24];
    out[..8].copy_from_slice(&id.leader_id.term.to_le_bytes());
    out[8..16].copy_from_slice(&id.leader_id.node_id.to_le_bytes());
    out[16..].copy_from_slice(&id.index.to_le_bytes());
    out
}

pub(super) fn decode_log_id(bytes: &[u8; 24]) -> LogId<u64> {
    let word = |i: usize| {
        let mut word = [0u8; 8];
        word.copy_from_slice(&bytes[i..i + 8]);
        u64::from_le_bytes(word)
    };
    LogId::new(CommittedLeaderId::new(word(0), word(8)), word(16))
}

pub(super) fn encode_payload(payload: &EntryPayload<TypeConfig>) -> (u8, Bytes) {
    match payload {
        EntryPayload::Blank => (BLANK_ENTRY_KIND, Bytes::new()),
        EntryPayload::Normal(bytes) => (NORMAL_ENTRY_KIND, bytes.clone()),
        EntryPayload::Membership(membership) => (MEMBERSHIP_ENTRY_KIND, to_json(membership).into()),
    }
}

pub(super) fn decode_payload(kind: u8, bytes: Bytes) -> Result<EntryPayload<TypeConfig>, RpcError> {
    match kind {
        BLANK_ENTRY_KIND => Ok(EntryPayload::Blank),
        NORMAL_ENTRY_KIND => Ok(EntryPayload::Normal(bytes)),
        MEMBERSHIP_ENTRY_KIND => Ok(EntryPayload::Membership(from_json(&bytes)?)),
        other => Err(malformed_message_error(format!(
            "unknown entry kind {other}"
        ))),
    }
}

pub(super) fn to_wire(entry: &Entry) -> WireEntry {
    let (kind, payload) = encode_payload(&entry.payload);
    WireEntry {
        head: encode_log_id(&entry.log_id),
        kind,
        payload: payload.to_vec(),
    }
}

pub(super) fn from_wire(entry: WireEntry) -> Result<Entry, RpcError> {
    let payload = decode_payload(entry.kind, entry.payload.into())?;
    Ok(Entry {
        log_id: decode_log_id(&entry.head),
        payload,
    })
}

pub(super) fn decode<T: Decode<()>>(bytes: &[u8]) -> Result<T, RpcError> {
    codec::decode(bytes).map_err(malformed_message_error)
}
