//! Queries for mirrors, and for the repair of files that have a copy in another pool.

use wmall_kv::StoreError;
use wmall_proto::copies::{MirrorCoverage, VersionContent, VersionRecord};
use wmall_proto::lifecycle::Cursor;
use wmall_proto::rpc::QueryReply;
use wmall_proto::versions::{Properties, VersionEntry, VersionListing, VersionRef};
use wmall_proto::{BucketName, FileId, RpcError, Topology, codec};

use super::QueryError;
use crate::derived::Counters;
use crate::history::{VersionOrMarker, highest_plausible_version_number};
use crate::lists::StoredFile;
use crate::txn::{Txn, decode};
use crate::{State, keys};

/// A page of records ends after this many bytes.
const VERSION_RECORD_PAGE_BYTES: usize = 512 << 10;

/// Returns `number`, or an origin derived from `written_ms` if `number` is too high to be a
/// timestamp. The last three digits are kept, to distinguish versions written in the same
/// millisecond.
fn plausible_version_number(number: u64, written_ms: u64) -> u64 {
    if number > highest_plausible_version_number(written_ms) {
        written_ms * 1000 + number % 1000
    } else {
        number
    }
}

impl State {
    pub(super) fn version_records(
        &self,
        topology: &Topology,
        listing: &VersionListing,
    ) -> Result<QueryReply, QueryError> {
        let QueryReply::Versions(entries, more) = self.list_versions(topology, listing)? else {
            return Err(RpcError::internal("a listing has another reply").into());
        };

        let txn = Txn::new(&*self.store);
        let mut records = Vec::new();
        let mut bytes = 0;
        for entry in entries {
            if bytes >= VERSION_RECORD_PAGE_BYTES {
                return Ok(QueryReply::VersionRecords(records, true));
            }
            let record = self.version_record(&txn, &listing.bucket, entry)?;
            bytes += codec::encode(&record).len();
            records.extend(record);
        }
        Ok(QueryReply::VersionRecords(records, more))
    }

    fn version_record(
        &self,
        txn: &Txn<'_>,
        bucket: &BucketName,
        entry: VersionEntry,
    ) -> Result<Option<VersionRecord>, QueryError> {
        let VersionEntry {
            name, version: id, ..
        } = entry;
        let wanted = VersionRef {
            version: Some(id),
            ..VersionRef::latest(bucket, &name)
        };

        Ok(match txn.find_version_or_marker(&wanted)? {
            None => None,
            Some(VersionOrMarker::Marker(marker)) => Some(VersionRecord {
                name,
                id,
                origin: plausible_version_number(marker.number, marker.marker_ms.unwrap_or(0)),
                content: None,
                properties: Properties::default(),
            }),
            Some(VersionOrMarker::Version(version)) => Some(VersionRecord {
                name,
                id,
                origin: plausible_version_number(
                    txn.original_version_number(&version.key, &version.record)?,
                    version.record.modified_ms,
                ),
                content: Some(VersionContent {
                    chunk_size: self.stored_file(&version.record.file)?.record.chunk_size,
                    attributes: txn.get(&keys::attributes_key(&version.key))?,
                    object: version.record,
                }),
                properties: Properties {
                    tags: version.labels.tags,
                    lock: version.labels.lock,
                    parts: txn
                        .get(&keys::part_layout_key(&version.key))?
                        .unwrap_or_default(),
                },
            }),
        })
    }

    pub(super) fn mirror_coverage(
        &self,
        counters: &Counters,
        bucket: &BucketName,
    ) -> Result<QueryReply, QueryError> {
        // A restore sets `rows_from` to its time in milliseconds, shifted left by 16 bits. Shifting
        // back gives the time of the last restore.
        let restored_ms = counters.rows_from >> 16;
        Ok(QueryReply::MirrorCoverage(MirrorCoverage {
            continuous_since_ms: self.bucket(bucket)?.created_ms.max(restored_ms),
            passes: Txn::new(&*self.store).mirror_pass_start_times(bucket)?,
        }))
    }

    /// Scans a page of files, and returns the files that are stored in several pools and the next
    /// cursor. Internal and unstable.
    #[doc(hidden)]
    pub fn files_in_several_pools(
        &self,
        cursor: &Cursor,
    ) -> Result<(Vec<FileId>, Option<Cursor>), StoreError> {
        let (pairs, next) = self.table_page_at_cursor(keys::FILES_PREFIX, cursor)?;

        let mut files = Vec::new();
        for (key, value) in &pairs {
            if decode::<StoredFile>(value)?.record.pools.len() > 1 {
                files.extend(key.last_chunk().copied().map(FileId));
            }
        }
        Ok((files, next))
    }
}
