//! Detects files that may be partly written. In a bucket with retention, a partial upload could not
//! be replaced.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use wmall_proto::ErrorCode;

use super::content::FileStamp;
use super::job::TransferJob;
use super::report::FileOutcome;
use crate::error::TransferError;
use crate::local_files::files_open_for_writing;

/// Default of `--min-age` for `--watch` in a bucket with retention.
const DEFAULT_MIN_AGE_WITH_RETENTION: Duration = Duration::from_secs(600);

/// The checks with which one pass avoids uploading partly written files.
pub(super) struct PartialWriteCheck {
    min_age: Duration,
    pub(super) is_retained: bool,
    checks_writers: bool,
    /// The files that were open for writing, and when they were listed.
    open_files: tokio::sync::Mutex<Option<(std::time::Instant, HashSet<PathBuf>)>>,
}

impl PartialWriteCheck {
    pub(super) async fn for_job(job: &TransferJob) -> Result<Self, TransferError> {
        let is_retained = job.client.is_protected(&job.remote.bucket).await?;
        let default = if is_retained && job.match_cache.is_some() {
            DEFAULT_MIN_AGE_WITH_RETENTION
        } else {
            Duration::ZERO
        };

        Ok(Self {
            min_age: job.min_age.unwrap_or(default),
            is_retained,
            checks_writers: is_retained && job.min_age.is_none(),
            open_files: Default::default(),
        })
    }

    /// Returns `None` if the file may be uploaded. If it is too new or is open for writing, returns
    /// the outcome to report instead.
    pub(super) async fn check(
        &self,
        job: &TransferJob,
        path: &Path,
        stamp: FileStamp,
    ) -> Option<Result<FileOutcome, TransferError>> {
        if stamp.age() < self.min_age {
            return Some(Ok(FileOutcome::Unstored("it is younger than --min-age")));
        }
        if !self.checks_writers {
            return None;
        }

        let mut open_files = self.open_files.lock().await;
        // A file that changed after the last listing may have a new writer.
        if open_files
            .as_ref()
            .is_none_or(|(at, _)| stamp.age() <= at.elapsed())
        {
            *open_files = job
                .run_blocking_io(|| Ok((std::time::Instant::now(), files_open_for_writing())))
                .await
                .ok();
        }

        open_files.as_ref()?.1.contains(&path.canonicalize().ok()?).then(|| {
            Err(TransferError::new(ErrorCode::Changed,
                "a process has it open for writing, and retention would lock its present content",
            )
            .with_hint("run again when the file is closed, or rely on its age with `wmall sync --min-age`"))
        })
    }
}
