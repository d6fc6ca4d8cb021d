//! Saves and lists metadata snapshots.

use std::time::Duration;

use tokio::io::{AsyncWrite, AsyncWriteExt};
use wmall_proto::rpc::{MetadataRequest, Response, SnapshotInfo};
use wmall_proto::{ErrorCode, NodeName, RpcError};
use wmall_transport::{Reply, progress};

use crate::error::ClientError;
use crate::store::{Client, unexpected_response};

/// Timeout for the metadata node to write a snapshot, and again for the transfer.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(110);

impl Client {
    /// Writes a snapshot of the current metadata to `out`. Returns its size in bytes.
    ///
    /// # Errors
    ///
    /// [`ClientError::Local`] if writing fails, `Timeout` or `Unreachable` if the transfer stalls or breaks
    /// off.
    pub async fn save_snapshot<W: AsyncWrite + Unpin>(
        &self,
        out: &mut W,
    ) -> Result<u64, ClientError> {
        let request = MetadataRequest::Snapshot { local: false }.into();
        let reply = self
            .inner
            .members
            .open(&request, SNAPSHOT_TIMEOUT)
            .await
            .map_err(|mut error| {
                if error.leader_name().is_some() {
                    error.reason += "; save the snapshot from a machine that reaches the leader";
                }
                error
            });

        receive_snapshot(reply?, out).await
    }

    /// Writes a snapshot of one member's metadata, which may be stale, to `out`. Returns its size in bytes.
    /// Use this when the metadata nodes have no leader.
    ///
    /// # Errors
    ///
    /// As [`Client::save_snapshot`]. Also `NotFound` for an unknown member, and `PreconditionFailed` if the
    /// member knows of another leader.
    pub async fn save_local_snapshot<W: AsyncWrite + Unpin>(
        &self,
        member: &NodeName,
        out: &mut W,
    ) -> Result<u64, ClientError> {
        let request = MetadataRequest::Snapshot { local: true }.into();
        receive_snapshot(
            self.inner
                .members
                .open_at(member, &request, SNAPSHOT_TIMEOUT)
                .await?,
            out,
        )
        .await
    }

    /// Lists the snapshots and backups stored on the metadata nodes. Skips nodes that do not respond.
    ///
    /// # Errors
    ///
    /// Only the [common errors](Client#errors), and only if every metadata node fails.
    pub async fn list_snapshots(&self) -> Result<Vec<SnapshotInfo>, ClientError> {
        let mut all = Vec::new();
        for answer in self
            .inner
            .members
            .call_each(&MetadataRequest::ListSnapshots.into())
            .await?
        {
            match answer {
                Response::Snapshots(snapshots) => all.extend(snapshots),
                _ => return Err(unexpected_response().into()),
            }
        }
        Ok(all)
    }
}

/// Copies a snapshot from `reply` to `out` and returns its size in bytes. Fails if it is incomplete.
async fn receive_snapshot<W: AsyncWrite + Unpin>(
    mut reply: Reply,
    out: &mut W,
) -> Result<u64, ClientError> {
    let Response::Snapshot { length } = reply.response else {
        return Err(unexpected_response().into());
    };

    let failed = |source| ClientError::Local {
        what: "writing the snapshot",
        source,
    };
    let mut written = 0;
    let receiving = async {
        while let Some(part) = reply.body.next().await? {
            written += part.len() as u64;
            out.write_all(&part).await.map_err(failed)?;
        }
        out.flush().await.map_err(failed)?;
        Ok::<_, ClientError>(())
    };
    let timed_out = |_| RpcError::new(ErrorCode::Timeout, "timed out while receiving the snapshot");
    progress::timeout(SNAPSHOT_TIMEOUT, receiving)
        .await
        .map_err(timed_out)??;

    if written == length {
        return Ok(written);
    }
    let reason = format!("the snapshot transfer ended after {written} of {length} bytes");
    Err(RpcError::new(ErrorCode::Unreachable, reason)
        .hint("try again")
        .into())
}
