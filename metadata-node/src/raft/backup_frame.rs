//! The frames of a backup on the data nodes, before encryption. Parts of the snapshot alternate with log entries, so
//! that a large snapshot does not delay the log.

use bincode::{Decode, Encode};
use openraft::EntryPayload;
use wmall_proto::{RpcError, codec};
use wmall_state::command::{Batch, Command};

use super::wire::{self, WireEntry};
use crate::types::TypeConfig;

pub(crate) type LogEntry = openraft::Entry<TypeConfig>;

#[derive(Encode, Decode)]
enum WireFrame {
    Snapshot(Vec<u8>),
    Entries(Vec<WireEntry>),
}

pub(crate) enum BackupFrame {
    /// The next bytes of the snapshot file.
    Snapshot(Vec<u8>),
    Entries(Vec<LogEntry>),
}

impl BackupFrame {
    pub(crate) fn encode(self) -> Vec<u8> {
        codec::encode(&match self {
            Self::Snapshot(bytes) => WireFrame::Snapshot(bytes),
            Self::Entries(entries) => {
                WireFrame::Entries(entries.iter().map(wire::to_wire).collect())
            }
        })
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, RpcError> {
        Ok(match wire::decode(bytes)? {
            WireFrame::Snapshot(bytes) => Self::Snapshot(bytes),
            WireFrame::Entries(entries) => Self::Entries(
                entries
                    .into_iter()
                    .map(wire::from_wire)
                    .collect::<Result<_, _>>()?,
            ),
        })
    }
}

/// Returns the time at which an entry's commands were proposed: the cluster clock's, or the wall clock's while the
/// cluster clock lags, as in the timestamps that users see.
pub(crate) fn time_of_entry(entry: &LogEntry) -> Option<u64> {
    let EntryPayload::Normal(bytes) = &entry.payload else {
        return None;
    };

    let batch: Batch = codec::decode(bytes).ok()?;
    let wall_times = batch.items.iter().filter_map(|item| match item.command {
        Command::WallClock(ms) => Some(ms),
        _ => None,
    });
    Some(wall_times.fold(batch.now_ms, u64::max))
}
