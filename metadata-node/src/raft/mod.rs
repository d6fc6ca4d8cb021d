//! Adapters for openraft: the log on the journal, the state machine, and the network on the cluster's RPC
//! transport. They only translate between interfaces; the rules for commands are in the state machine.

#![expect(clippy::result_large_err, reason = "openraft defines the errors")]

mod answers;
mod appends;
mod backup_frame;
mod committed;
mod leadership;
mod learner;
mod log_store;
mod machine;
mod network;
mod peers;
pub(crate) mod position;
mod remote;
mod size_policy;
mod snapshot;
mod snapshot_trigger;
mod transfers;
mod wire;

pub(crate) use backup_frame::{BackupFrame, LogEntry, time_of_entry};
pub(crate) use leadership::{is_leader, is_leader_with_quorum, leader, matched_index};
pub(crate) use learner::wait_for_learner;
pub use log_store::{LogStore, LogStoreError};
pub use machine::StateMachineAdapter;
pub use network::{RaftClientFactory, handle_raft_message};
pub use peers::NotAMember;
pub(crate) use peers::{Peers, send_hello_to_all};
pub(crate) use remote::RemoteMember;
pub use snapshot::{SnapshotError, SnapshotFolder, SnapshotSummary};
pub(crate) use snapshot_trigger::trigger_snapshots;
