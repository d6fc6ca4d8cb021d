//! Reads the old cluster through its own binary. Nothing here writes to that cluster.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use tokio::process::{Child, Command};
use wmall_proto::FileId;

use super::snapshot::Snapshot;
use crate::error::{TransferCode, TransferError};

/// The old cluster's binary and client configuration. The binary enforces its own timeouts, so none are added
/// here.
pub(super) struct OldCluster {
    pub(super) binary: PathBuf,
    pub(super) config: PathBuf,
}

/// Returns the error that the old binary printed, on one line.
pub(super) fn one_line_error_message(output: &Output) -> String {
    let stderr = String::from_utf8_lossy(&output.stderr);
    let error = stderr.lines().find(|line| line.starts_with("error"));
    error.map_or_else(
        || format!("the old binary exited with {}", output.status),
        String::from,
    )
}

impl OldCluster {
    fn spawn_old_binary(&self, args: &[&OsStr]) -> Result<Child, TransferError> {
        let mut command = Command::new(&self.binary);
        command
            .arg("--config")
            .arg(&self.config)
            .arg("--quiet")
            .args(args);
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);

        command.spawn().map_err(|e| {
            TransferError::local_io_error(format!("cannot run {}", self.binary.display()), &e)
                .with_hint("pass the path of the old binary to --old-binary, such as ./wmall-old")
        })
    }

    /// Starts a download. The file's bytes arrive on the child's stdout.
    pub(super) fn start_download(&self, file: FileId) -> Result<Child, TransferError> {
        self.spawn_old_binary(&["get", &file.to_string(), "-O", "-"].map(OsStr::new))
    }

    /// Saves the cluster's current metadata to `path`.
    pub(super) async fn save_snapshot(&self, path: &Path) -> Result<Snapshot, TransferError> {
        let child = self.spawn_old_binary(&[
            "meta".as_ref(),
            "snapshot".as_ref(),
            "save".as_ref(),
            path.as_ref(),
        ])?;
        let output = child
            .wait_with_output()
            .await
            .map_err(|e| TransferError::local_io_error("cannot run the old binary", &e))?;

        if !output.status.success() || !path.exists() {
            let reason = format!(
                "cannot read the old cluster's metadata: {}",
                one_line_error_message(&output)
            );
            return Err(TransferError::new(TransferCode::SourceFailed, reason).with_hint(
                "start the old cluster with its own binary, and pass that binary and an admin's \
                 client.toml",
            ));
        }

        Snapshot::open(path)
            .map_err(snapshot_error)?
            .ok_or_else(|| {
                TransferError::usage_error(
                    "the cluster in --old-config does not run the first release (format 1)",
                )
                .with_hint("later releases are upgraded in place: `wmall upgrade preflight`")
            })
    }
}

pub(super) fn snapshot_error(error: std::io::Error) -> TransferError {
    TransferError::local_io_error("cannot read the old cluster's snapshot", &error)
}
