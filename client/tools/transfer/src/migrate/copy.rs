//! Copies one file into one pool of the new cluster, and verifies it there.

use std::sync::Arc;

use wmall_client_store::{Client, ClientError, PutOptions, Source};
use wmall_proto::marks::Mark;
use wmall_proto::rpc::{Ack, Reference};
use wmall_proto::{BucketName, ErrorCode, ObjectName, RpcError};

use super::snapshot::OldFile;
use super::source::{OldCluster, one_line_error_message};
use crate::error::{TransferCode, TransferError};

pub(super) enum CopyOutcome {
    /// The file was transferred. Contains its size in bytes.
    New(u64),
    /// The pool had the file already.
    Present,
    /// The old cluster no longer has the file: its last removed version has expired.
    Expired,
    /// The old cluster cannot deliver the file, for this reason.
    Unreadable(String),
}

/// Ensures that the staging bucket contains the file, named by its CID, and verifies the copy.
pub(super) async fn copy_to_staging_bucket(
    old: &OldCluster,
    new: &Client,
    file: &OldFile,
    staging: BucketName,
) -> Result<CopyOutcome, TransferError> {
    let name = ObjectName::new(file.id.to_string()).map_err(TransferError::usage_error)?;
    let reference = Reference::Object {
        bucket: staging.clone(),
        name: name.clone(),
        modified_ms: 0,
    };
    let copied = match new.import(file.id, reference).await {
        Ok(()) => CopyOutcome::Present,
        Err(error) if error.code() == ErrorCode::NotFound => {
            stream_file_to_new_cluster(old, new, file, (staging.clone(), name.clone())).await?
        }
        Err(error) => return Err(error.into()),
    };

    if matches!(copied, CopyOutcome::New(_) | CopyOutcome::Present) {
        let report = new
            .verify(&Source::Object(staging, name), false, None)
            .await?;
        if !report.is_good() {
            let reason = format!(
                "the copy of {} cannot be read back from the new cluster",
                file.id
            );
            return Err(TransferError::new(TransferCode::VerifyFailed, reason)
                .with_hint("check `wmall health`, then run the same command again"));
        }
    }

    Ok(copied)
}

/// Streams a file from the old cluster into `object` in the new cluster.
async fn stream_file_to_new_cluster(
    old: &OldCluster,
    new: &Client,
    file: &OldFile,
    object: (BucketName, ObjectName),
) -> Result<CopyOutcome, TransferError> {
    let expected = file.id;
    // A truncated download looks like a normal end of file, so commit only if the CID matches.
    let same_cid = move |found, _| {
        let mismatch = || {
            RpcError::new(
                ErrorCode::Changed,
                format!("the downloaded bytes have a different CID, {found}"),
            )
        };
        if found == expected {
            Ok(())
        } else {
            Err(ClientError::from(mismatch()))
        }
    };

    let options = PutOptions {
        chunk_size: Some(file.chunk_size),
        ack: Ack::All,
        object: Some(object),
        before_commit: Some(Arc::new(same_cid)),
        ..PutOptions::default()
    };

    let mut child = old.start_download(file.id)?;
    let mut bytes = child
        .stdout
        .take()
        .ok_or_else(|| TransferError::new(ErrorCode::Internal, "the download has no stdout"))?;

    // The upload owns the pipe, so that its failure ends the download.
    let upload = async move { new.put(&mut bytes, &options).await };
    let (uploaded, output) = tokio::join!(upload, child.wait_with_output());
    let output =
        output.map_err(|e| TransferError::local_io_error("cannot run the old binary", &e))?;

    match uploaded {
        Ok(summary) => Ok(CopyOutcome::New(summary.size)),
        Err(error) if error.code() != ErrorCode::Changed => Err(error.into()),
        Err(error) if output.status.success() => Ok(CopyOutcome::Unreadable(error.to_string())),
        Err(_) => Ok(match one_line_error_message(&output) {
            why if Mark::NO_FILE_IN_FORMAT_1.is_on(&why) => CopyOutcome::Expired,
            why => CopyOutcome::Unreadable(why),
        }),
    }
}
