//! The files that make up a snapshot in the archive.
//!
//! A snapshot's index lists its parts by the ids of their plaintext, which is what peers serve. A
//! channel stores the parts encrypted, so its archived index is followed by a table that maps each
//! plaintext id to the id of the encrypted file.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader};
use std::path::PathBuf;

use wmall_archive::{ArchiveName, Kind, MAX_INDEX, SnapshotIndex};
use wmall_client_store::{SEGMENT, SealKeys};
use wmall_ledger::{decode, encode};
use wmall_proto::FileId;

use super::buckets::ArchiveBuckets;
use super::error::ArchiveError;
use crate::storage::file_id::file_id;
use crate::storage::ledger::Ledger;
use crate::storage::snapshots::LocalSnapshot;

pub(super) struct SnapshotFiles {
    /// One name for each of [`LocalSnapshot::files`], followed by the name of the index.
    pub(super) names: Vec<ArchiveName>,
    /// The bytes of the snapshot's index file, in the form stored in the archive.
    pub(super) index: Vec<u8>,
}

async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, ArchiveError> {
    Ok(wmall_tasks::blocking(work)
        .await
        .map_err(|_| ArchiveError::Ended)??)
}

impl SnapshotFiles {
    /// Computes the archive names of a snapshot's files, and its index as stored. With an
    /// encryption `key`, this reads the whole snapshot, because the names contain hashes of the
    /// encrypted content.
    pub(super) async fn of(
        ledger: &Ledger,
        snapshot: &LocalSnapshot,
        key: Option<SealKeys>,
    ) -> Result<Self, ArchiveError> {
        let mut files = Vec::from_iter(snapshot.file_ids());
        let mut index = snapshot.index.to_bytes(&ledger.chain);
        if let Some(key) = key {
            let snapshots = ledger.snapshots.clone();
            (files, index) = run_blocking(move || {
                let pair = |file: &FileId| {
                    Ok((
                        *file,
                        file_id(key.reader(File::open(snapshots.file_path(file))?)?)?,
                    ))
                };
                let table: Vec<(FileId, FileId)> =
                    files.iter().map(pair).collect::<io::Result<_>>()?;
                let stored = table.iter().map(|(_, stored)| *stored).collect();
                Ok((
                    stored,
                    key.seal(&encode(&(index, table)))
                        .map_err(io::Error::other)?,
                ))
            })
            .await?;
        }
        files.push(file_id(&index[..])?);

        let kinds = snapshot
            .index
            .parts
            .iter()
            .map(|_| Kind::Part)
            .chain([Kind::History, Kind::Snapshot]);
        let at = snapshot.index.sequence;
        Ok(Self {
            names: kinds
                .zip(files)
                .map(|(kind, file)| ArchiveName {
                    kind,
                    last: at,
                    first: at,
                    file,
                })
                .collect(),
            index,
        })
    }
}

/// Uploads the snapshot's file at `path`, encrypted if there is a `key`.
pub(super) async fn put_file(
    ledger: &Ledger,
    buckets: &ArchiveBuckets,
    name: &ArchiveName,
    path: PathBuf,
    key: Option<SealKeys>,
) -> Result<(), ArchiveError> {
    let Some(key) = key else {
        return buckets.put(name, &path).await.map(drop);
    };

    let sealed = ledger.directory.join("snapshot-part.sealed");
    let out = sealed.clone();
    let written = run_blocking(move || {
        io::copy(
            &mut BufReader::with_capacity(SEGMENT, key.reader(File::open(path)?)?),
            &mut File::create(out)?,
        )
    });

    let put = match written.await {
        Ok(_) => buckets.put(name, &sealed).await.map(drop),
        Err(error) => Err(error),
    };
    // If the removal fails, the next upload overwrites the file.
    let _ = tokio::fs::remove_file(&sealed).await;
    put
}

/// Reads an archived index. Also returns the map from plaintext ids to encrypted ids, which is
/// empty unless the chain is a channel.
pub(crate) async fn read_index(
    ledger: &Ledger,
    buckets: &ArchiveBuckets,
    name: &ArchiveName,
) -> Result<(SnapshotIndex, BTreeMap<FileId, FileId>), ArchiveError> {
    let (index, table): (Vec<u8>, Vec<(FileId, FileId)>) = match ledger.key_records {
        Some(_) => decode(&buckets.download_to_memory(name, 2 * MAX_INDEX).await?)
            .map_err(|why| ArchiveError::NotProven(why.to_string()))?,
        None => (
            buckets.download_to_memory(name, MAX_INDEX).await?,
            Vec::new(),
        ),
    };
    Ok((
        SnapshotIndex::read(&index, &ledger.chain)?,
        table.into_iter().collect(),
    ))
}
