//! Lets a new metadata node add itself to the cluster. The operator has agreed to that by creating its join token.

use std::ops::Range;
use std::time::Duration;

use wmall_proto::MetadataAddress;
use wmall_proto::rpc::{MemberCommand, MetadataRequest};
use wmall_runtime::folder::write_durably;
use wmall_transport::{Endpoint, Members};

use crate::config::Config;
use crate::init::other_metadata_nodes;
use crate::types::Raft;

/// The Raft ids that the program chooses. A node whose id an operator has chosen waits for `wmall meta member add`.
const GENERATED_IDS: Range<u64> = 100_000_000_000..1_000_000_000_000;
/// Exists in the data directory from the first start until the node votes.
const MARK_FILE: &str = "admitting";
/// Longer than the leader waits for a new member to make progress.
const CALL_TIMEOUT: Duration = Duration::from_secs(100);
const RETRY_PAUSES: Range<Duration> = Duration::from_millis(500)..Duration::from_secs(60);

/// Returns a random Raft id for a node that adds itself. Internal and unstable.
#[doc(hidden)]
pub fn new_member_id() -> u64 {
    let random = u64::from_le_bytes(wmall_runtime::random::bytes());
    GENERATED_IDS.start + random % (GENERATED_IDS.end - GENERATED_IDS.start)
}

/// Asks the leader to add this node, until it votes. `is_pristine` says that the node has no log yet.
pub(crate) async fn add_self(config: Config, is_pristine: bool, endpoint: Endpoint, raft: Raft) {
    let others = other_metadata_nodes(&config).into_iter();
    let others = Vec::from_iter(others.map(|(name, target)| MetadataAddress {
        name,
        address: target.address,
    }));
    if !config.raw.join || !GENERATED_IDS.contains(&config.id) || others.is_empty() {
        return;
    }

    // A node that has ever voted does not ask, because the operator may have removed it since.
    let mark = config.raw.data_dir.join(MARK_FILE);
    if is_pristine && let Err(error) = write_durably(&config.raw.data_dir, MARK_FILE, b"", 0o600) {
        tracing::error!(%error, "cannot write to the data directory");
    }

    let members = Members::new(endpoint, &others);
    let request = MetadataRequest::Member(MemberCommand::Add {
        id: config.id,
        name: config.raw.name.clone(),
        address: config.address.clone(),
    });
    let mut pause = RETRY_PAUSES.start;
    while mark.exists() && !is_voter(&raft, config.id) {
        match members.open(&request.clone().into(), CALL_TIMEOUT).await {
            Ok(_) => break,
            Err(error) => tracing::warn!(%error, "cannot add this node to the cluster; retrying"),
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(RETRY_PAUSES.end);
    }
    let _ = std::fs::remove_file(mark);
}

fn is_voter(raft: &Raft, id: u64) -> bool {
    let metrics = raft.metrics();
    let metrics = metrics.borrow();
    let mut voters = metrics.membership_config.membership().voter_ids();
    voters.any(|voter| voter == id)
}
