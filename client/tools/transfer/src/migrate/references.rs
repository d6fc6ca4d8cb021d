//! Imports the objects, removed versions and pins of the old cluster. Their files are in the new cluster by now.

use std::io;

use wmall_client_store::{Client, ClientError};
use wmall_proto::file::{ObjectRecord, TrashRecord};
use wmall_proto::rpc::Reference;
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName};

use super::report::MigrationReport;
use super::snapshot::{NamedRecord, Snapshot, is_pinned};
use super::source::snapshot_error;
use super::tasks::for_each_concurrent;
use crate::error::TransferError;

/// Number of concurrent imports. The leader commits imports that arrive together in one log entry.
const MAX_CONCURRENT_IMPORTS: usize = 32;
const PAGE_SIZE: u32 = 1000;

/// Imports one reference to a file: an object, a removed version or a pin. Returns `false` if the
/// file was not copied to the new cluster.
async fn import_reference(
    new: &Client,
    file: FileId,
    reference: Reference,
) -> Result<bool, ClientError> {
    match new.import(file, reference).await {
        Err(error) if error.code() == ErrorCode::NotFound => Ok(false),
        outcome => outcome.map(|()| true),
    }
}

pub(super) async fn import_objects(
    new: &Client,
    snapshot: &Snapshot,
    report: &mut MigrationReport<'_>,
) -> Result<(), TransferError> {
    let start = |(
        bucket,
        name,
        ObjectRecord {
            file, modified_ms, ..
        },
    ): NamedRecord<ObjectRecord>| {
        let new = new.clone();
        async move {
            let reference = Reference::Object {
                bucket: bucket.clone(),
                name: name.clone(),
                modified_ms,
            };
            Ok((
                import_reference(&new, file, reference).await,
                (bucket, name, file),
            ))
        }
    };

    let finish = |(outcome, (bucket, name, file)): (
        Result<bool, ClientError>,
        NamedRecord<FileId>,
    )| {
        match outcome {
        Ok(true) => Ok(()),
        Ok(false) => report.omit_object(bucket, &name, file),
        Err(error) if error.code() == ErrorCode::PreconditionFailed => report.add_problem(format!(
            "{bucket}/{name} has different content in the new cluster; remove it there with `wmall rm \
             --purge`"
        )),
        Err(error) => Err(error.into()),
    }
    };

    for_each_concurrent(
        snapshot.objects().map_err(snapshot_error)?,
        MAX_CONCURRENT_IMPORTS,
        start,
        finish,
    )
    .await
}

pub(super) async fn import_pins(
    new: &Client,
    snapshot: &Snapshot,
    now_ms: u64,
) -> Result<(), TransferError> {
    let files = snapshot.files().map_err(snapshot_error)?;
    let pinned = files.filter(|file| {
        file.as_ref()
            .map_or(true, |file| is_pinned(file.pin, now_ms))
    });

    let start = |file: super::snapshot::OldFile| {
        let new = new.clone();
        async move { Ok(import_reference(&new, file.id, Reference::Pin(file.pin)).await?) }
    };
    for_each_concurrent(pinned, MAX_CONCURRENT_IMPORTS, start, |_| Ok(())).await
}

pub(super) async fn import_removed_versions(
    new: &Client,
    snapshot: &Snapshot,
    now_ms: u64,
) -> Result<(), TransferError> {
    let mut records = snapshot
        .removed_versions()
        .map_err(snapshot_error)?
        .peekable();
    // Import the versions of one name in order, so that `undelete` restores the same version as in the old
    // cluster.
    let by_name = std::iter::from_fn(|| -> Option<io::Result<NamedRecord<Vec<TrashRecord>>>> {
        Some(records.next()?.map(|(bucket, name, first)| {
            let is_same =
                |next: &io::Result<NamedRecord<_>>| matches!(next, Ok((b, n, _)) if *b == bucket && *n == name);
            let later = std::iter::from_fn(|| records.next_if(is_same)?.ok()).map(|(_, _, record)| record);
            let versions =
                std::iter::once(first).chain(later).filter(|record| record.due_ms > now_ms).collect();
            (bucket, name, versions)
        }))
    });

    let start = |versions| import_removed_versions_of_name(new.clone(), versions);
    for_each_concurrent(by_name, MAX_CONCURRENT_IMPORTS, start, Ok).await
}

/// Imports the removed versions of one object, except those that an earlier run of the migration
/// already imported.
async fn import_removed_versions_of_name(
    new: Client,
    (bucket, name, versions): NamedRecord<Vec<TrashRecord>>,
) -> Result<(), TransferError> {
    let mut present = removed_versions(&new, &bucket, &name).await?;
    for record in versions {
        if let Some(index) = present.iter().position(|known| *known == record) {
            present.swap_remove(index);
            continue;
        }

        let TrashRecord {
            object: ObjectRecord {
                file, modified_ms, ..
            },
            removed_ms,
            due_ms,
        } = record;
        let bucket = bucket.clone();
        let name = name.clone();
        import_reference(
            &new,
            file,
            Reference::Removed {
                bucket,
                name,
                modified_ms,
                removed_ms,
                due_ms,
            },
        )
        .await?;
    }

    Ok(())
}

async fn removed_versions(
    new: &Client,
    bucket: &BucketName,
    name: &ObjectName,
) -> Result<Vec<TrashRecord>, ClientError> {
    let mut found = Vec::new();
    let mut after = None;
    loop {
        // This lists by prefix. The versions of `name` sort before those of longer names, so stop
        // at the first other name.
        let (page, more) = new
            .trash(bucket.clone(), name.to_string(), after, PAGE_SIZE)
            .await?;
        after = page
            .last()
            .filter(|last| more && last.name == *name)
            .map(|last| (name.clone(), last.version));
        found.extend(
            page.into_iter()
                .filter(|entry| entry.name == *name)
                .map(|entry| entry.record),
        );

        if after.is_none() {
            return Ok(found);
        }
    }
}
