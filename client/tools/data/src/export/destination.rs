//! Writes an export's files atomically, to a directory or a bucket.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::PathBuf;

use wmall_base::out_file::OutFile;
use wmall_client::{Client, ClientError, PutOptions};
use wmall_proto::rpc::Condition;
use wmall_proto::{BucketName, ErrorCode, ObjectName, RpcError};

use super::error::ExportError;

const MAX_CURSOR_BYTES: u64 = 16 << 20;

/// Where an export goes.
#[derive(Clone)]
#[non_exhaustive]
pub enum Destination {
    /// A directory, which is created if necessary.
    Directory(PathBuf),
    /// The objects of a bucket under a prefix, which is empty or ends with `/`.
    Bucket(Client, BucketName, String),
}

fn object_name(prefix: &str, name: &str) -> Result<ObjectName, ClientError> {
    format!("{prefix}{name}").parse().map_err(|_| {
        RpcError::new(ErrorCode::BadRequest, "the prefix is invalid, or too long").into()
    })
}

impl Destination {
    /// Locks a directory against other exports. A bucket needs no lock, because the cursor is
    /// written conditionally.
    pub(super) fn lock(&self) -> Result<Option<File>, ExportError> {
        let Self::Directory(path) = self else {
            return Ok(None);
        };

        fs::create_dir_all(path)?;
        let directory = File::open(path)?;
        match directory.try_lock() {
            Ok(()) => Ok(Some(directory)),
            Err(fs::TryLockError::WouldBlock) => Err(ExportError::Busy),
            Err(fs::TryLockError::Error(failed)) => Err(failed.into()),
        }
    }

    /// Whether the destination has no files. Hidden files in a directory are ignored, because an
    /// interrupted write leaves a hidden file.
    pub(super) async fn is_empty(&self) -> Result<bool, ExportError> {
        Ok(match self {
            Self::Directory(path) => fs::read_dir(path)?
                .flatten()
                .all(|entry| entry.file_name().as_encoded_bytes().starts_with(b".")),
            Self::Bucket(store, bucket, prefix) => store
                .list(bucket.clone(), prefix.clone(), None, 1)
                .await?
                .0
                .is_empty(),
        })
    }

    /// Returns a file's content if it exists, and the precondition for replacing it.
    pub(super) async fn read(
        &self,
        name: &str,
    ) -> Result<(Option<Vec<u8>>, Condition), ExportError> {
        match self {
            Self::Directory(path) => match fs::read(path.join(name)) {
                Err(missing) if missing.kind() == ErrorKind::NotFound => {
                    Ok((None, Condition::None))
                }
                bytes => Ok((Some(bytes?), Condition::None)),
            },
            Self::Bucket(store, bucket, prefix) => Ok(store
                .read_for_update(bucket, &object_name(prefix, name)?, MAX_CURSOR_BYTES)
                .await?),
        }
    }

    /// Writes a file atomically, and returns the precondition for replacing it. `condition` applies
    /// only in a bucket.
    pub(super) async fn write(
        &self,
        name: &str,
        mut bytes: &[u8],
        condition: Condition,
    ) -> Result<Condition, ExportError> {
        match self {
            Self::Directory(directory) => {
                let path = directory.join(name);
                fs::create_dir_all(path.parent().unwrap_or(directory))?;
                let mut out = OutFile::create(&path)?;
                out.file().write_all(bytes)?;
                out.publish()?;
                Ok(Condition::None)
            }
            Self::Bucket(store, bucket, prefix) => {
                let options = PutOptions {
                    object: Some((bucket.clone(), object_name(prefix, name)?)),
                    condition,
                    ..PutOptions::default()
                };
                match store.put(&mut bytes, &options).await {
                    Err(failed) if failed.code() == ErrorCode::PreconditionFailed => {
                        Err(ExportError::Busy)
                    }
                    stored => Ok(Condition::Match(stored?.id)),
                }
            }
        }
    }
}
