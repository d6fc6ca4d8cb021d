//! Finds the published snapshots that a bucket's page shows.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use wmall_client_store::{Client, ClientConfig, Source};

use wmall_proto::file::ListEntry;
use wmall_proto::rpc::{Query, QueryReply};
use wmall_proto::{BucketName, FileId};
use wmall_snapshot::{BLOCK_BYTES, Catalog, Snapshot, layout};
use wmall_state::{State, UnavailableDisks};

/// Names are sought among this many entries of the bucket, in which all snapshots of a name count as one.
const ENTRIES_SEARCHED: u32 = 1000;
const MAX_NAMES: usize = 20;
const MAX_SNAPSHOTS_PER_NAME: usize = 50;
/// The page is shown without snapshots if the data nodes take longer.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the files that hold the current catalogs of the names with this prefix.
fn find_catalogs(state: &State, bucket: &BucketName, prefix: String) -> Vec<FileId> {
    let run = |query| state.query(&query, &UnavailableDisks::new()).ok();
    let names = Query::Delimited {
        bucket: bucket.clone(),
        prefix,
        delimiter: layout::SEPARATOR.into(),
        after: None,
        limit: ENTRIES_SEARCHED,
    };
    let Some(QueryReply::Delimited { entries, .. }) = run(names) else {
        return Vec::new();
    };

    let newest_entry = |entry: &ListEntry| {
        let name = entry.name().as_str().strip_suffix(layout::SEPARATOR)?;
        let log = Query::Objects {
            bucket: bucket.clone(),
            prefix: layout::log_prefix(name),
            after: None,
            limit: 1,
        };
        match run(log)? {
            QueryReply::Objects { entries, .. } => Some(entries.first()?.record.file),
            _ => None,
        }
    };
    let catalogs = entries.iter().filter_map(newest_entry);
    catalogs.take(MAX_NAMES).collect()
}

/// Returns the newest snapshots of each name, newest first. Those of a sealed bucket are unreadable, and are left out.
pub(super) async fn list_snapshots(
    state: Arc<State>,
    identity_dir: &Path,
    bucket: BucketName,
    prefix: String,
) -> Vec<Snapshot> {
    let config = ClientConfig::new(identity_dir.into(), state.topology().members.clone());
    let finding = wmall_tasks::blocking(move || find_catalogs(&state, &bucket, prefix));
    let files = finding.await.unwrap_or_default();
    if files.is_empty() {
        return Vec::new();
    }

    let mut snapshots = Vec::new();
    let reading = async {
        let client = Client::connect(&config).await.ok()?;
        for file in files {
            let json = client.read(&Source::File(file), BLOCK_BYTES).await.ok();
            let catalog = json.and_then(|json| Catalog::decode(&json).ok());
            let listed = catalog.into_iter().flat_map(|catalog| catalog.snapshots);
            snapshots.extend(listed.rev().take(MAX_SNAPSHOTS_PER_NAME));
        }
        client.close().await;
        Some(())
    };
    let _ = tokio::time::timeout(READ_TIMEOUT, Box::pin(reading)).await;
    snapshots
}
