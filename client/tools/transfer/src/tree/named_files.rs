//! Uploads files that the user has listed one by one, each under its own file name.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use wmall_client_store::PutOptions;

use super::content::FileStamp;
use super::heal::{HealOutcome, LossCheck};
use super::job::{FileWorkerPool, TransferJob};
use super::report::FileOutcome;
use super::unfinished::PartialWriteCheck;
use super::upload;
use crate::error::{TransferCode, TransferError};

/// Local paths, by the names under which they will be stored.
pub struct NamedFiles(BTreeMap<String, PathBuf>);

impl NamedFiles {
    /// Fails if two different paths have the same file name.
    pub fn new(paths: Vec<PathBuf>) -> Result<Self, TransferError> {
        let mut files = BTreeMap::new();
        for path in paths {
            let name = path
                .file_name()
                .unwrap_or(path.as_os_str())
                .to_string_lossy()
                .into_owned();
            if let Some(other) = files
                .insert(name.clone(), path.clone())
                .filter(|other| *other != path)
            {
                let reason = format!(
                    "{} and {} would both be stored as {name:?}",
                    other.display(),
                    path.display()
                );
                return Err(TransferError::usage_error(reason)
                    .with_hint("upload their common directory with -r"));
            }
        }

        Ok(Self(files))
    }

    pub(super) async fn upload(
        &self,
        job: &Arc<TransferJob>,
        workers: &mut FileWorkerPool,
    ) -> Result<(), TransferError> {
        let unfinished = Arc::new(PartialWriteCheck::for_job(job).await?);
        let losses = Arc::new(LossCheck::default());

        let files: Vec<_> = self
            .0
            .iter()
            .map(|(name, path)| (name.clone(), resolve_named_file(path)))
            .collect();
        let size = |file: &Result<(PathBuf, FileStamp), TransferError>| {
            file.as_ref().map_or(0, |(_, stamp)| stamp.size)
        };
        workers.report.set_total(
            files.len() as u64,
            files.iter().map(|(_, file)| size(file)).sum(),
        );

        for (name, file) in files {
            let job = job.clone();
            let size = size(&file);
            let unfinished = unfinished.clone();
            let losses = losses.clone();
            let work = |name: String, meter| async move {
                let (path, stamp) = file?;
                let place = job.remote.bucket_and_object_name(&name)?;

                // A caller that may only write cannot check for a loss, and can still upload.
                let healing = losses.heal(&job.client, &place, &path, job.dry_run);
                if let Ok(HealOutcome::Healed { .. }) = healing.await {
                    return Ok(FileOutcome::Uploaded(stamp.size));
                }

                upload::upload_file_with_retries(
                    &job,
                    &unfinished,
                    path,
                    stamp,
                    PutOptions {
                        object: Some(place),
                        progress: Some(meter),
                        ..job.put.clone()
                    },
                )
                .await
            };
            workers.start(name, Some(size), work).await?;
        }

        Ok(())
    }
}

/// Resolves a file that the command line names. Unlike in a directory, a symbolic link is followed.
fn resolve_named_file(path: &Path) -> Result<(PathBuf, FileStamp), TransferError> {
    let failed = |error| TransferError::local_io_error("cannot read it", &error);
    let metadata = std::fs::metadata(path).map_err(failed)?;
    if !metadata.is_file() {
        return Err(
            TransferError::new(TransferCode::Local, "it is not a regular file")
                .with_hint("upload a directory with -r, and a pipe alone"),
        );
    }
    if path.file_name().is_some_and(|name| name.to_str().is_none()) {
        return Err(
            TransferError::new(TransferCode::BadName, "the name is not valid UTF-8")
                .with_hint("rename the file"),
        );
    }

    Ok((
        path.canonicalize().map_err(failed)?,
        FileStamp::of(&metadata),
    ))
}
