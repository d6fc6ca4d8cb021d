//! Fetches a snapshot from the leader when local snapshots and the state database are damaged or lost, so
//! that neither reaches the point up to which the log was purged.
//!
//! The remaining log is still valid, but there is no state to apply it to. The member therefore neither votes
//! nor leads until it has a snapshot that covers the purged entries. It retries indefinitely, since it has no
//! other way to recover; the other members keep running meanwhile.

use std::fs::File;
use std::io::Write;
use std::time::Duration;

use wmall_proto::MetadataAddress;
use wmall_proto::rpc::{MetadataRequest, Response};
use wmall_proto::{ErrorCode, RpcError};
use wmall_transport::progress;
use wmall_transport::{Endpoint, Members};

use crate::raft::SnapshotFolder;

/// Timeout for downloading a snapshot.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(1800);
/// Delay between attempts.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Downloads snapshots from the leader until one that covers log index `purged` is stored locally.
pub(crate) async fn fetch_snapshot(
    endpoint: &Endpoint,
    others: &[MetadataAddress],
    purged: u64,
    snapshots: &SnapshotFolder,
) {
    tracing::error!(
        name: "no_snapshot_here_reaches_as_far_as_the_log_was_cut_off_one_of_the_leader_s_is_fetched",
        purged,
        "no local snapshot covers the purged part of the Raft log; fetching a snapshot from the leader"
    );

    let members = Members::new(endpoint.clone(), others);
    loop {
        let fetched = try_download_snapshot(&members, snapshots).await;
        if fetched.is_ok()
            && snapshots
                .watch_published_index()
                .borrow()
                .is_some_and(|reached| reached >= purged)
        {
            tracing::info!(
                name: "a_snapshot_of_the_leader_s_has_come",
                "received a snapshot from the leader"
            );
            return;
        }

        let error = fetched.err().map_or_else(
            || "the snapshot does not cover the purged part of the log".into(),
            |e| e.to_string(),
        );
        tracing::warn!(
            name: "no_snapshot_could_be_had_trying_again",
            error,
            "cannot fetch a snapshot; retrying"
        );
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

async fn try_download_snapshot(
    members: &Members,
    snapshots: &SnapshotFolder,
) -> Result<(), RpcError> {
    let mut reply = members
        .open(
            &MetadataRequest::Snapshot { local: false }.into(),
            DOWNLOAD_TIMEOUT,
        )
        .await?;
    let Response::Snapshot { length } = reply.response else {
        return Err(RpcError::internal(
            "unexpected response to a snapshot request",
        ));
    };

    let path = snapshots.incoming_snapshot_path();
    let options = File::options()
        .read(true)
        .write(true)
        .create(true)
        .truncate(true)
        .open(path);
    let mut file = options.map_err(RpcError::internal)?;

    let mut received = 0;
    let receiving = async {
        while let Some(part) = reply.body.next().await? {
            received += part.len() as u64;
            file.write_all(&part).map_err(RpcError::internal)?;
        }
        Ok::<_, RpcError>(())
    };
    let timed_out = |_| {
        RpcError::new(
            ErrorCode::Timeout,
            "timed out while downloading the snapshot",
        )
    };
    progress::timeout(DOWNLOAD_TIMEOUT, receiving)
        .await
        .map_err(timed_out)??;

    if received != length {
        let reason = format!("the snapshot download ended after {received} of {length} bytes");
        return Err(RpcError::new(ErrorCode::Unreachable, reason));
    }
    snapshots
        .publish_received_snapshot(&mut file)
        .map_err(RpcError::internal)?;
    Ok(())
}
