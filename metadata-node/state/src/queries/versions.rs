//! Looks up and lists the versions of objects.

use std::cmp::Reverse;

use wmall_kv::StoreError;
use wmall_proto::attributes::Attributes;
use wmall_proto::file::{ObjectRecord, common_prefix};
use wmall_proto::pool::Bucket;
use wmall_proto::rpc::QueryReply;
use wmall_proto::rpc::batch::ResolvedObject;
use wmall_proto::versions::{
    FoundVersion, Properties, VersionEntry, VersionId, VersionInfo, VersionKind, VersionListing,
    VersionRef,
};
use wmall_proto::{FileId, ObjectName, PoolName, RpcError, Topology};

use super::{MAX_ITEMS_PER_PAGE, QueryError, object_entry};
use crate::file_pools::{load_pool_by_bucket, pool_to_read};
use crate::history::{HistoryEntry, StoredVersion, VersionOrMarker};
use crate::txn::{Txn, decode};
use crate::{State, keys};

/// A position in a listing: a name, and the number of its last listed version.
struct ListingPosition {
    name: Vec<u8>,
    /// The number of the last listed version. `u64::MAX` stands for the current object, and 0 for
    /// the position after all versions of the name.
    number: u64,
}

enum ScannedVersion {
    Current(ObjectRecord),
    Earlier(HistoryEntry),
}

impl ScannedVersion {
    fn number(&self) -> u64 {
        if let Self::Earlier(entry) = self {
            entry.number
        } else {
            u64::MAX
        }
    }
}

/// Returns the pool to which the bucket has moved a file, unless that is the bucket's own pool.
fn moved_to_pool_name(
    txn: &Txn<'_>,
    topology: &Topology,
    bucket: &Bucket,
    file: &FileId,
) -> Result<Option<PoolName>, StoreError> {
    if topology.pools.len() < 2 {
        return Ok(None);
    }

    let pool = load_pool_by_bucket(txn, file)?
        .remove(&bucket.made_at)
        .filter(|pool| *pool != bucket.pool);
    Ok(pool
        .and_then(|pool| topology.pools.get(&pool))
        .map(|table| table.pool.name.clone()))
}

fn common_prefix_of<'a>(listing: &VersionListing, name: &'a ObjectName) -> Option<&'a str> {
    common_prefix(name.as_str(), &listing.prefix, &listing.delimiter)
        .filter(|_| !listing.delimiter.is_empty())
}

/// Returns the position from which a listing continues after version `number` of `name`. If the
/// listing groups the name under a common prefix, the position is after every name with that
/// prefix.
fn position_after(listing: &VersionListing, name: &ObjectName, number: u64) -> ListingPosition {
    // UTF-8 never contains 0xff, so this position sorts after every name with the prefix.
    let name = common_prefix_of(listing, name).map_or(name.as_str().into(), |prefix| {
        [prefix.as_bytes(), &[0xff]].concat()
    });
    ListingPosition { name, number }
}

impl State {
    /// Looks up the object version or delete marker that `wanted` refers to.
    pub fn inspect(
        &self,
        wanted: &VersionRef,
        with_parts: bool,
    ) -> Result<FoundVersion, QueryError> {
        let derived = self.read();
        let bucket = self.bucket(&wanted.bucket)?;
        let txn = Txn::new(&*self.store);
        let version = match txn
            .find_version_or_marker(wanted)?
            .ok_or_else(|| RpcError::not_found(format!("object {wanted}")))?
        {
            VersionOrMarker::Marker(entry) => return Ok(FoundVersion::Marker(entry.id)),
            VersionOrMarker::Version(version) => version,
        };

        let expiry = txn.current_object_expiry(&bucket, &wanted.name, &version)?;
        let StoredVersion {
            key,
            record,
            labels,
            ..
        } = version;
        let parts = if with_parts {
            txn.get(&keys::part_layout_key(&key))?.unwrap_or_default()
        } else {
            Vec::new()
        };
        let info = VersionInfo {
            id: txn.reported_version_id(&bucket.name, labels.id)?,
            properties: Properties {
                tags: labels.tags,
                lock: labels.lock.with_bucket(&bucket.rules, &record),
                parts,
            },
            expiry,
            moved_to: moved_to_pool_name(&txn, &derived.topology, &bucket, &record.file)?,
        };

        let file = self.file_page(&record.file, 0)?;
        let pool = pool_to_read(&txn, &file, &bucket)?;
        let attributes = txn.get(&keys::attributes_key(&key))?;
        Ok(FoundVersion::Object(
            Box::new(ResolvedObject {
                record,
                pool,
                file,
                attributes,
            }),
            info,
        ))
    }

    /// Returns the next `count` versions in the order of the listing.
    fn scan_versions(
        &self,
        listing: &VersionListing,
        after: Option<&ListingPosition>,
        count: usize,
    ) -> Result<Vec<(ObjectName, ScannedVersion)>, StoreError> {
        let base = keys::bucket_objects_prefix(&listing.bucket);
        let cursor = after.map(|after| [&base[..], &after.name].concat());
        let mut found = Vec::new();
        for pair in self.store.scan(
            &[&base, listing.prefix.as_bytes()].concat(),
            cursor.as_deref(),
            count,
        )? {
            let object = object_entry(&base, &pair)?;
            found.push((object.name, ScannedVersion::Current(object.record)));
        }

        if listing.with_history {
            let base = keys::bucket_histories_prefix(&listing.bucket);
            let cursor = after.map(|after| {
                [&base[..], &after.name, &[0], &(!after.number).to_be_bytes()].concat()
            });
            for (key, value) in self.store.scan(
                &[&base, listing.prefix.as_bytes()].concat(),
                cursor.as_deref(),
                count,
            )? {
                let (_, name, _) = keys::parse_noncurrent_version_key(&key)
                    .ok_or_else(|| StoreError("the key of a version is corrupt".into()))?;
                found.push((name, ScannedVersion::Earlier(decode(&value)?)));
            }

            found.sort_by_cached_key(|(name, version)| (name.clone(), Reverse(version.number())));
            found.truncate(count);
        }
        Ok(found)
    }

    /// Returns one page of a bucket's object versions. Names that share a prefix up to the
    /// delimiter are listed as one entry, and the scan skips the rest of them, as in
    /// `delimited.rs`.
    pub(super) fn list_versions(
        &self,
        topology: &Topology,
        listing: &VersionListing,
    ) -> Result<QueryReply, QueryError> {
        let bucket = self.bucket(&listing.bucket)?;
        let txn = Txn::new(&*self.store);
        let limit = listing.limit.clamp(1, MAX_ITEMS_PER_PAGE) as usize;

        let mut entries = Vec::new();
        let mut after = None;
        if let Some(name) = &listing.after {
            let number = match listing.after_version {
                None => 0,
                Some(VersionId::Number(number)) => number,
                Some(VersionId::Null) => txn
                    .get(&keys::null_version_number_key(&bucket.name, name))?
                    .unwrap_or(u64::MAX),
            };
            after = Some(position_after(listing, name, number));
            entries.extend(
                unlisted_current_object(&txn, listing, name, number)?
                    .map(|record| {
                        listing_entry(
                            &txn,
                            topology,
                            &bucket,
                            name.clone(),
                            ScannedVersion::Current(record),
                        )
                    })
                    .transpose()?,
            );
        }

        let mut step = if listing.delimiter.is_empty() {
            limit + 1
        } else {
            2
        };
        while entries.len() <= limit {
            let found =
                self.scan_versions(listing, after.as_ref(), step.min(limit + 1 - entries.len()))?;
            if found.is_empty() {
                break;
            }

            step *= 2;
            for (name, version) in found {
                after = Some(position_after(listing, &name, version.number()));
                if let Some(name) =
                    common_prefix_of(listing, &name).and_then(|prefix| prefix.parse().ok())
                {
                    entries.push(VersionEntry {
                        name,
                        version: VersionId::Null,
                        is_latest: false,
                        kind: VersionKind::Prefix,
                    });
                    step = 2;
                    break;
                }
                entries.push(listing_entry(&txn, topology, &bucket, name, version)?);
            }
        }

        let more = entries.len() > limit;
        entries.truncate(limit);
        Ok(QueryReply::Versions(entries, more))
    }
}

/// Returns a name's current object if it is older than the last listed version, and so has yet to
/// be listed. That happens when a caller deletes each listed page, which makes an older version
/// current.
fn unlisted_current_object(
    txn: &Txn<'_>,
    listing: &VersionListing,
    name: &ObjectName,
    number: u64,
) -> Result<Option<ObjectRecord>, StoreError> {
    let is_listed =
        name.as_str().starts_with(&listing.prefix) && common_prefix_of(listing, name).is_none();
    if listing.after_version.is_none() || !is_listed {
        return Ok(None);
    }

    let key = keys::object_key(&listing.bucket, name);
    let position = match txn.version_labels(&key)?.id {
        VersionId::Number(current) => Some(current),
        VersionId::Null => txn.get(&keys::null_version_number_key(&listing.bucket, name))?,
    };
    if position.is_some_and(|current| current < number) {
        txn.get(&key)
    } else {
        Ok(None)
    }
}

fn listing_entry(
    txn: &Txn<'_>,
    topology: &Topology,
    bucket: &Bucket,
    name: ObjectName,
    scanned: ScannedVersion,
) -> Result<VersionEntry, StoreError> {
    let located = match scanned {
        ScannedVersion::Earlier(entry) => txn.locate_history_entry(&bucket.name, &name, entry)?,
        ScannedVersion::Current(record) => {
            let key = keys::object_key(&bucket.name, &name);
            VersionOrMarker::Version(StoredVersion {
                labels: txn.version_labels(&key)?,
                key,
                record,
                entry: None,
            })
        }
    };

    Ok(match located {
        VersionOrMarker::Marker(marker) => {
            let latest = txn.find_version_or_marker(&VersionRef::latest(&bucket.name, &name))?;
            let is_latest = matches!(latest, Some(VersionOrMarker::Marker(latest)) if latest.number == marker.number);
            VersionEntry {
                name,
                version: marker.id,
                is_latest,
                kind: VersionKind::DeleteMarker {
                    modified_ms: marker.marker_ms.unwrap_or(0),
                },
            }
        }
        VersionOrMarker::Version(StoredVersion {
            key,
            record,
            labels,
            entry,
        }) => {
            let kind = VersionKind::Object {
                etag: txn
                    .get::<Attributes>(&keys::attributes_key(&key))?
                    .map(|attributes| attributes.etag),
                lock: labels.lock.with_bucket(&bucket.rules, &record),
                moved_to: moved_to_pool_name(txn, topology, bucket, &record.file)?,
                record,
            };
            VersionEntry {
                name,
                version: labels.id,
                is_latest: entry.is_none(),
                kind,
            }
        }
    })
}
