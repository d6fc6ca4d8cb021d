//! Key layout of the state database. A key starts with one letter for the record type. Numbers are
//! big-endian, so that keys sort in numeric order.

use wmall_proto::access_key::KeyId;
use wmall_proto::identity::{Actor, TokenId};
use wmall_proto::insight::LoadSeries;
use wmall_proto::sharing::Document;
use wmall_proto::{
    BucketName, ChunkId, DiskId, FileId, NodeName, ObjectName, PgId, PoolId, UploadId,
};

use crate::command::Due;

pub(crate) const APPLIED_POSITION_KEY: &[u8] = b"a";
pub(crate) const COUNTERS_KEY: &[u8] = b"k";
pub(crate) const POOLS_PREFIX: &[u8] = b"p";
pub(crate) const REPLICA_SETS_PREFIX: &[u8] = b"r";
pub(crate) const NODES_PREFIX: &[u8] = b"n";
pub(crate) const DISKS_PREFIX: &[u8] = b"d";
pub(crate) const BUCKETS_PREFIX: &[u8] = b"b";
pub(crate) const CACHED_RESPONSES_PREFIX: &[u8] = b"q";
pub(crate) const GROUP_CHUNK_COUNTS_PREFIX: &[u8] = b"g";
pub(crate) const OBJECTS_PREFIX: &[u8] = b"o";
pub(crate) const NONCURRENT_VERSIONS_PREFIX: &[u8] = b"x";
pub(crate) const TICKETS_PREFIX: &[u8] = b"t";

/// The commit feed differs between members. Its keys start with a zero byte, which keeps them out of snapshots.
pub(crate) const FEED_RANGE_KEY: &[u8] = b"\0feed-range";
pub(crate) const FEED_ENTRIES_PREFIX: &[u8] = b"\0feed/";

pub(crate) const FEED_ARCHIVE_KEY: &[u8] = b"\0feed-archive";

/// Key of the archived page of the commit feed that ends at the Raft index `last`.
pub(crate) fn feed_page_key(last: u64) -> Vec<u8> {
    [b"\0feed-page/", &last.to_be_bytes()[..]].concat()
}

pub(crate) fn feed_entry_key(index: u64) -> Vec<u8> {
    [FEED_ENTRIES_PREFIX, &index.to_be_bytes()].concat()
}

fn build_key(kind: u8, parts: &[&[u8]]) -> Vec<u8> {
    let mut out = vec![kind];
    parts.iter().for_each(|p| out.extend_from_slice(p));
    out
}

pub(crate) fn pool_key(id: PoolId) -> Vec<u8> {
    build_key(b'p', &[&id.0.to_be_bytes()])
}

pub(crate) fn replica_set_key(pool: PoolId, pg: PgId) -> Vec<u8> {
    build_key(b'r', &[&pool.0.to_be_bytes(), &pg.0.to_be_bytes()])
}

pub(crate) fn group_chunk_count_key(pool: PoolId, pg: PgId) -> Vec<u8> {
    build_key(b'g', &[&pool.0.to_be_bytes(), &pg.0.to_be_bytes()])
}

pub(crate) fn parse_placement_group_key(key: &[u8]) -> Option<(PoolId, PgId)> {
    let pool = u16::from_be_bytes(*key.get(1..)?.first_chunk()?);
    let pg = u32::from_be_bytes(*key.get(3..)?.first_chunk()?);
    Some((PoolId(pool), PgId(pg)))
}

pub(crate) fn node_key(name: &str) -> Vec<u8> {
    build_key(b'n', &[name.as_bytes()])
}

pub(crate) fn disk_key(id: DiskId) -> Vec<u8> {
    build_key(b'd', &[&id.0.to_be_bytes()])
}

pub(crate) fn bucket_key(name: &BucketName) -> Vec<u8> {
    build_key(b'b', &[name.as_str().as_bytes()])
}

/// Key prefix of a bucket's objects. The zero separator cannot occur in a bucket name.
pub(crate) fn bucket_objects_prefix(bucket: &BucketName) -> Vec<u8> {
    build_key(b'o', &[bucket.as_str().as_bytes(), &[0]])
}

pub(crate) fn object_key(bucket: &BucketName, name: &ObjectName) -> Vec<u8> {
    let mut out = bucket_objects_prefix(bucket);
    out.extend_from_slice(name.as_str().as_bytes());
    out
}

/// Key of the attributes of the object or noncurrent version that is stored under `owner`.
pub(crate) fn attributes_key(owner: &[u8]) -> Vec<u8> {
    build_key(b'A', &[owner])
}

/// Key of the number of bytes that the noncurrent version under `owner` shares with its successor.
pub(crate) fn shared_bytes_key(owner: &[u8]) -> Vec<u8> {
    build_key(b'C', &[owner])
}

/// Key of the version id, the tags and the lock of the object or removed version under `owner`.
pub(crate) fn version_labels_key(owner: &[u8]) -> Vec<u8> {
    build_key(b'V', &[owner])
}

/// Key of the record that describes the multipart parts of an object or removed version. `owner` is
/// the key of that object or version.
pub(crate) fn part_layout_key(owner: &[u8]) -> Vec<u8> {
    build_key(b'X', &[owner])
}

/// Key of the origin (the time-based number of the original write) of a version whose id is `null`.
/// `owner` is the key of that version. If no origin is stored, it is derived from the version's
/// modification time.
pub(crate) fn original_version_number_key(owner: &[u8]) -> Vec<u8> {
    [b"Eo", owner].concat()
}

/// Database key of the record that stores when each mirror of a bucket started its copy runs
/// (passes).
pub(crate) fn mirror_passes_key(bucket: &BucketName) -> Vec<u8> {
    [b"Ec", bucket.as_str().as_bytes()].concat()
}

/// Key prefix of a bucket's noncurrent versions and delete markers.
pub(crate) fn bucket_histories_prefix(bucket: &BucketName) -> Vec<u8> {
    build_key(b'Y', &[bucket.as_str().as_bytes(), &[0]])
}

pub(crate) fn object_history_prefix(bucket: &BucketName, name: &ObjectName) -> Vec<u8> {
    [
        &bucket_histories_prefix(bucket),
        name.as_str().as_bytes(),
        &[0],
    ]
    .concat()
}

/// Key of a history entry. The number is inverted, so that the newest entry sorts first.
pub(crate) fn history_entry_key(bucket: &BucketName, name: &ObjectName, number: u64) -> Vec<u8> {
    [
        &object_history_prefix(bucket, name)[..],
        &(!number).to_be_bytes(),
    ]
    .concat()
}

/// Key of the record that says which entry of an object's history, by number, has the version id
/// `null`.
pub(crate) fn null_version_number_key(bucket: &BucketName, name: &ObjectName) -> Vec<u8> {
    build_key(b'Z', &[&object_key(bucket, name)])
}

/// Key of the last version number that was issued.
pub(crate) const LAST_VERSION_KEY: &[u8] = b"Ev";

pub(crate) fn versioning_key(bucket: &BucketName) -> Vec<u8> {
    [b"Eb", bucket.as_str().as_bytes()].concat()
}

pub(crate) const SHARING_SETTINGS_PREFIX: &[u8] = b"Es";

pub(crate) fn sharing_settings_key(bucket: &BucketName) -> Vec<u8> {
    [SHARING_SETTINGS_PREFIX, bucket.as_str().as_bytes()].concat()
}

pub(crate) fn bucket_document_key(bucket: &BucketName, kind: Document) -> Vec<u8> {
    [b"Ed", &[kind as u8][..], bucket.as_str().as_bytes()].concat()
}

/// Key prefix of the index of the buckets in which a user has rights.
pub(crate) fn user_rights_prefix(user: &NodeName) -> Vec<u8> {
    [b"Eu", user.as_str().as_bytes(), &[0]].concat()
}

pub(crate) fn user_right_key(user: &NodeName, bucket: &BucketName) -> Vec<u8> {
    [&user_rights_prefix(user), bucket.as_str().as_bytes()].concat()
}

/// Key of the lease fence, and of the time at which leases were enabled.
pub(crate) const LEASE_FENCE_KEY: &[u8] = b"Ei";
/// Key prefix of the extended upload leases.
pub(crate) const LEASES_PREFIX: &[u8] = b"Eg";

pub(crate) fn lease_key(upload: &UploadId) -> Vec<u8> {
    [LEASES_PREFIX, &upload.0].concat()
}

/// Key prefix of the records that say where each disk's weight comes from.
pub(crate) const DISK_ORIGINS_PREFIX: &[u8] = b"En";

pub(crate) fn disk_origin_key(disk: DiskId) -> Vec<u8> {
    [DISK_ORIGINS_PREFIX, &disk.0.to_be_bytes()].concat()
}

pub(crate) fn load_series_prefix(series: LoadSeries) -> Vec<u8> {
    [b"Et", &[series as u8][..]].concat()
}

pub(crate) fn load_record_key(series: LoadSeries, at_ms: u64) -> Vec<u8> {
    [&load_series_prefix(series)[..], &at_ms.to_be_bytes()].concat()
}

/// Key of an operator's decision to repair after a mass failure: when it was made, and when it expires.
pub(crate) const REPAIR_DECISION_KEY: &[u8] = b"Eq";
/// Key whose presence suspends access keys and public buckets.
pub(crate) const ACCESS_SUSPENDED_KEY: &[u8] = b"Ea";
/// Key of the log index at which a rebuild added the files that it found.
pub(crate) const REBUILD_INDEX_KEY: &[u8] = b"Er";
/// Key prefix of the revocations that each data node has reported since a restore.
pub(crate) const REPORTED_REVOCATIONS_PREFIX: &[u8] = b"Ew";

pub(crate) fn reported_revocations_key(node: &NodeName) -> Vec<u8> {
    [REPORTED_REVOCATIONS_PREFIX, node.as_str().as_bytes()].concat()
}

pub(crate) const MOVE_JOBS_PREFIX: &[u8] = b"Ej";

pub(crate) fn move_job_key(number: u64) -> Vec<u8> {
    [MOVE_JOBS_PREFIX, &number.to_be_bytes()].concat()
}

/// Key prefix of the buckets' lifecycle rules.
pub(crate) const LIFECYCLE_RULES_PREFIX: &[u8] = b"El";

pub(crate) fn lifecycle_key(bucket: &BucketName) -> Vec<u8> {
    [LIFECYCLE_RULES_PREFIX, bucket.as_str().as_bytes()].concat()
}

/// Key of a bucket's previous pool, and of the time at which the bucket left it.
pub(crate) fn previous_pool_key(bucket: &BucketName) -> Vec<u8> {
    [b"Ep", bucket.as_str().as_bytes()].concat()
}

/// Key prefix of the buckets' mirrors.
pub(crate) const MIRRORS_PREFIX: &[u8] = b"Em";

pub(crate) fn mirrors_key(bucket: &BucketName) -> Vec<u8> {
    [MIRRORS_PREFIX, bucket.as_str().as_bytes()].concat()
}

/// Key prefix of the disk space that moves and expiries have freed after each usage sample.
pub(crate) const FREED_BYTES_PREFIX: &[u8] = b"Ef";

pub(crate) fn freed_bytes_key(sample_ms: u64) -> Vec<u8> {
    [FREED_BYTES_PREFIX, &sample_ms.to_be_bytes()].concat()
}

pub(crate) const IMPORTED_KEYS_PREFIX: &[u8] = b"Ek";

pub(crate) fn imported_key_record_key(id: &KeyId) -> Vec<u8> {
    [IMPORTED_KEYS_PREFIX, &id.0].concat()
}

/// Database key of the record that says, for each bucket that has moved this file, which pool it
/// moved the file to.
pub(crate) fn pool_by_bucket_key(file: &FileId) -> Vec<u8> {
    build_key(b'T', &[&file.0])
}

pub(crate) const PUBLIC_BUCKETS_PREFIX: &[u8] = b"B";

/// Key whose presence makes a bucket public.
pub(crate) fn public_bucket_key(bucket: &BucketName) -> Vec<u8> {
    build_key(b'B', &[bucket.as_str().as_bytes()])
}

pub(crate) const ACCESS_KEYS_PREFIX: &[u8] = b"K";

pub(crate) fn access_key_record_key(id: &KeyId) -> Vec<u8> {
    build_key(b'K', &[&id.0])
}

/// Key prefix of the index of a user's access keys.
pub(crate) fn user_access_keys_prefix(user: &NodeName) -> Vec<u8> {
    build_key(b'Q', &[user.as_str().as_bytes(), &[0]])
}

pub(crate) fn user_access_key_index_key(user: &NodeName, id: &KeyId) -> Vec<u8> {
    [&user_access_keys_prefix(user)[..], &id.0].concat()
}

pub(crate) const GATEWAYS_PREFIX: &[u8] = b"G";

pub(crate) fn gateway_key(name: &NodeName) -> Vec<u8> {
    build_key(b'G', &[name.as_str().as_bytes()])
}

pub(crate) fn multipart_key(id: &UploadId) -> Vec<u8> {
    build_key(b'm', &[&id.0])
}

/// Key whose presence says that an upload has had a part whose file is not exactly the part's content.
pub(crate) fn placed_parts_key(id: &UploadId) -> Vec<u8> {
    [b"Ez", &id.0[..]].concat()
}

/// Key prefix of the listing of a bucket's multipart uploads. It uses `made_at`, so that a later bucket of the same
/// name does not inherit them.
pub(crate) fn bucket_multiparts_prefix(made_at: u64) -> Vec<u8> {
    build_key(b'N', &[&made_at.to_be_bytes()])
}

pub(crate) fn multipart_listing_key(made_at: u64, name: &ObjectName, id: &UploadId) -> Vec<u8> {
    [
        &bucket_multiparts_prefix(made_at),
        name.as_str().as_bytes(),
        &[0],
        &id.0,
    ]
    .concat()
}

pub(crate) const MULTIPART_PARTS_PREFIX: &[u8] = b"P";

pub(crate) fn multipart_parts_prefix(id: &UploadId) -> Vec<u8> {
    [MULTIPART_PARTS_PREFIX, &id.0].concat()
}

pub(crate) fn multipart_part_key(id: &UploadId, number: u32) -> Vec<u8> {
    build_key(b'P', &[&id.0, &number.to_be_bytes()])
}

/// Returns the upload that a key of [`multipart_part_key`] belongs to.
pub(crate) fn upload_id_from_part_key(key: &[u8]) -> Option<UploadId> {
    key.get(1..)?.first_chunk().copied().map(UploadId)
}

/// Returns the bucket name that follows the first byte of a key, up to its zero separator.
pub(crate) fn parse_bucket_name(key: &[u8]) -> Option<BucketName> {
    BucketName::new(std::str::from_utf8(key.get(1..)?.split(|&byte| byte == 0).next()?).ok()?).ok()
}

/// Key of the keyring of a sealed bucket.
pub(crate) fn keyring_key(bucket: &BucketName) -> Vec<u8> {
    build_key(b'W', &[bucket.as_str().as_bytes()])
}

/// Key of the policy for read grants.
pub(crate) const GRANT_POLICY_KEY: &[u8] = b"D";

/// Key prefix of the index of references to a file.
pub(crate) fn file_references_prefix(file: &FileId) -> Vec<u8> {
    build_key(b'F', &[&file.0])
}

pub(crate) fn file_references_in_bucket_prefix(file: &FileId, bucket: &BucketName) -> Vec<u8> {
    build_key(b'F', &[&file.0, bucket.as_str().as_bytes(), &[0]])
}

/// Key of the index entry which records that an object, version or part in `bucket` refers to
/// `file`. `owner` is the key of the referring record. Its first byte, the record type, is kept so
/// that lookups can filter by type.
pub(crate) fn file_reference_key(file: &FileId, bucket: &BucketName, owner: &[u8]) -> Vec<u8> {
    [
        &file_references_in_bucket_prefix(file, bucket),
        &owner[..1],
        &blake3::hash(owner).as_bytes()[..16],
    ]
    .concat()
}

pub(crate) const FILES_PREFIX: &[u8] = b"f";

pub(crate) fn file_key(id: &FileId) -> Vec<u8> {
    build_key(b'f', &[&id.0])
}

/// Key of a chunk list. Each file is stored as one or more chunk lists.
pub(crate) fn chunk_list_key(number: u64) -> Vec<u8> {
    build_key(b'l', &[&number.to_be_bytes()])
}

/// Key prefix of the chunk lists that are waiting to be released, oldest first.
pub(crate) const RELEASE_QUEUE_PREFIX: &[u8] = b"R";

pub(crate) fn release_queue_key(list: u64) -> Vec<u8> {
    build_key(b'R', &[&list.to_be_bytes()])
}

pub(crate) fn parse_release_queue_key(key: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(key.get(1..)?.try_into().ok()?))
}

/// Key of a single-chunk file that a metadata rebuild derived from a chunk.
pub(crate) fn rebuilt_file_key(id: &FileId) -> Vec<u8> {
    build_key(b'y', &[&id.0])
}

pub(crate) fn chunk_key(pool: PoolId, id: &ChunkId) -> Vec<u8> {
    build_key(b'c', &[&pool.0.to_be_bytes(), &id.0])
}

/// Key of a chunk's shard digests, in an erasure-coded pool.
pub(crate) fn shard_digests_key(pool: PoolId, id: &ChunkId) -> Vec<u8> {
    build_key(b's', &[&pool.0.to_be_bytes(), &id.0])
}

pub(crate) fn pool_chunks_prefix(pool: PoolId) -> Vec<u8> {
    build_key(b'c', &[&pool.0.to_be_bytes()])
}

/// Key of a staged part. It includes the pool, because the part's receipts were verified for that pool only.
pub(crate) fn upload_part_key(upload: &UploadId, pool: PoolId, part: u32) -> Vec<u8> {
    build_key(
        b'u',
        &[&upload.0, &pool.0.to_be_bytes(), &part.to_be_bytes()],
    )
}

pub(crate) fn upload_parts_prefix(upload: &UploadId) -> Vec<u8> {
    build_key(b'u', &[&upload.0])
}

/// Key prefix of a bucket's noncurrent versions.
pub(crate) fn bucket_noncurrent_versions_prefix(bucket: &BucketName) -> Vec<u8> {
    build_key(b'x', &[bucket.as_str().as_bytes(), &[0]])
}

/// Key of a noncurrent version. The zero separators cannot occur in bucket or object names.
pub(crate) fn noncurrent_version_key(
    bucket: &BucketName,
    name: &ObjectName,
    version: u64,
) -> Vec<u8> {
    let mut out = bucket_noncurrent_versions_prefix(bucket);
    out.extend_from_slice(name.as_str().as_bytes());
    out.push(0);
    out.extend_from_slice(&version.to_be_bytes());
    out
}

pub(crate) fn parse_noncurrent_version_key(key: &[u8]) -> Option<(BucketName, ObjectName, u64)> {
    let (rest, version) = key.get(1..)?.split_last_chunk::<8>()?;
    let (bucket, name) = std::str::from_utf8(rest.strip_suffix(&[0])?)
        .ok()?
        .split_once('\0')?;
    Some((
        BucketName::new(bucket).ok()?,
        ObjectName::new(name).ok()?,
        u64::from_be_bytes(*version),
    ))
}

/// Key prefix of the expiry queue, ordered by time: noncurrent versions, pins of removed files, and purged
/// buckets.
pub(crate) const EXPIRY_QUEUE_PREFIX: &[u8] = b"e";

pub(crate) fn expiry_queue_key(at_ms: u64, what: &Due) -> Vec<u8> {
    match what {
        Due::Trash(bucket, name, version) => build_key(
            b'e',
            &[
                &at_ms.to_be_bytes(),
                &noncurrent_version_key(bucket, name, *version),
            ],
        ),
        Due::Multipart(id) => build_key(b'e', &[&at_ms.to_be_bytes(), &multipart_key(id)]),
        Due::Pin(file) => build_key(b'e', &[&at_ms.to_be_bytes(), b"f", &file.0]),
        Due::Bucket(name) => build_key(
            b'e',
            &[&at_ms.to_be_bytes(), b"b", name.as_str().as_bytes()],
        ),
    }
}

pub(crate) fn parse_expiry_queue_key(key: &[u8]) -> Option<(u64, Due)> {
    let (at, rest) = key.get(1..)?.split_first_chunk::<8>()?;
    let what = match rest.first()? {
        b'm' => Due::Multipart(UploadId(rest[1..].try_into().ok()?)),
        b'f' => Due::Pin(FileId(rest[1..].try_into().ok()?)),
        b'b' => Due::Bucket(BucketName::new(std::str::from_utf8(&rest[1..]).ok()?).ok()?),
        _ => {
            let (bucket, name, version) = parse_noncurrent_version_key(rest)?;
            Due::Trash(bucket, name, version)
        }
    };
    Some((u64::from_be_bytes(*at), what))
}

/// Key prefix of the condemned chunks, ordered by the time they were condemned.
pub(crate) const CONDEMNED_CHUNKS_PREFIX: &[u8] = b"w";

pub(crate) fn condemned_chunk_key(since_ms: u64, pool: PoolId, chunk: &ChunkId) -> Vec<u8> {
    build_key(
        b'w',
        &[&since_ms.to_be_bytes(), &pool.0.to_be_bytes(), &chunk.0],
    )
}

pub(crate) fn parse_condemned_chunk_key(key: &[u8]) -> Option<(u64, PoolId, ChunkId)> {
    let since = u64::from_be_bytes(*key.get(1..)?.first_chunk()?);
    let pool = u16::from_be_bytes(*key.get(9..)?.first_chunk()?);
    Some((
        since,
        PoolId(pool),
        ChunkId(key.get(11..)?.try_into().ok()?),
    ))
}

/// Key prefix of the staged parts, ordered by upload start time.
pub(crate) const UPLOAD_PARTS_PREFIX: &[u8] = b"u";

pub(crate) fn parse_upload_part_key(key: &[u8]) -> Option<(UploadId, PoolId, u32)> {
    let upload = UploadId(*key.get(1..)?.first_chunk()?);
    let pool = u16::from_be_bytes(*key.get(17..)?.first_chunk()?);
    let part = u32::from_be_bytes(key.get(19..)?.try_into().ok()?);
    Some((upload, PoolId(pool), part))
}

/// Key prefix of the owner records of staged parts, ordered by upload start time.
pub(crate) const PART_OWNERS_PREFIX: &[u8] = b"O";

/// Key of a staged part's owner record. It has the layout of `upload_part_key`, so `parse_upload_part_key` parses
/// both.
pub(crate) fn part_owner_key(upload: &UploadId, pool: PoolId, part: u32) -> Vec<u8> {
    build_key(
        b'O',
        &[&upload.0, &pool.0.to_be_bytes(), &part.to_be_bytes()],
    )
}

pub(crate) const TOKENS_PREFIX: &[u8] = b"j";
pub(crate) const USERS_PREFIX: &[u8] = b"i";
pub(crate) const REVOCATIONS_PREFIX: &[u8] = b"v";
/// Key prefix of the audit log.
pub(crate) const AUDIT_RECORDS_PREFIX: &[u8] = b"z";

pub(crate) fn token_key(id: &TokenId) -> Vec<u8> {
    build_key(b'j', &[&id.0])
}

pub(crate) fn user_key(name: &NodeName) -> Vec<u8> {
    build_key(b'i', &[name.as_str().as_bytes()])
}

pub(crate) fn revocation_key(actor: &Actor) -> Vec<u8> {
    build_key(
        b'v',
        &[
            actor.role.as_str().as_bytes(),
            &[0],
            actor.name.as_str().as_bytes(),
        ],
    )
}

pub(crate) fn audit_record_key(number: u64) -> Vec<u8> {
    build_key(b'z', &[&number.to_be_bytes()])
}

/// Key that records that a principal has used this name and role.
pub(crate) fn known_principal_key(actor: &Actor) -> Vec<u8> {
    build_key(
        b'H',
        &[
            actor.role.as_str().as_bytes(),
            &[0],
            actor.name.as_str().as_bytes(),
        ],
    )
}

/// Key prefix of each data node's registered process and the start counts of its disks.
pub(crate) const NODE_STARTS_PREFIX: &[u8] = b"S";

pub(crate) fn node_starts_key(node: &NodeName) -> Vec<u8> {
    build_key(b'S', &[node.as_str().as_bytes()])
}

pub(crate) fn parse_node_starts_key(key: &[u8]) -> Option<NodeName> {
    NodeName::new(std::str::from_utf8(key.get(1..)?).ok()?).ok()
}

/// Database key of the totals of objects that lifecycle rules have expired, but that are not yet
/// reported in the event log.
pub(crate) const PENDING_EXPIRIES_KEY: &[u8] = b"Ex";
pub(crate) const EVENTS_PREFIX: &[u8] = b"h";

pub(crate) fn event_key(number: u64) -> Vec<u8> {
    build_key(b'h', &[&number.to_be_bytes()])
}

pub(crate) const JOBS_PREFIX: &[u8] = b"J";
pub(crate) const HEALTH_MUTES_PREFIX: &[u8] = b"M";
pub(crate) const USAGE_SAMPLES_PREFIX: &[u8] = b"U";
pub(crate) const LAYOUT_DRAFT_KEY: &[u8] = b"L";

pub(crate) fn job_key(number: u64) -> Vec<u8> {
    build_key(b'J', &[&number.to_be_bytes()])
}

pub(crate) fn health_mute_key(code: &str) -> Vec<u8> {
    build_key(b'M', &[code.as_bytes()])
}

pub(crate) fn usage_sample_key(at_ms: u64) -> Vec<u8> {
    build_key(b'U', &[&at_ms.to_be_bytes()])
}

pub(crate) const USAGE_HISTORY_PREFIX: &[u8] = b"Eh";

pub(crate) fn usage_record_key(at_ms: u64) -> Vec<u8> {
    [USAGE_HISTORY_PREFIX, &at_ms.to_be_bytes()].concat()
}

/// Key of the cached responses of the Raft entry at `index`.
pub(crate) fn cached_responses_key(index: u64) -> Vec<u8> {
    build_key(b'q', &[&index.to_be_bytes()])
}

pub(crate) fn disk_tickets_prefix(disk: DiskId) -> Vec<u8> {
    build_key(b't', &[&disk.0.to_be_bytes()])
}

pub(crate) fn ticket_key(disk: DiskId, pool: PoolId, chunk: &ChunkId) -> Vec<u8> {
    build_key(
        b't',
        &[&disk.0.to_be_bytes(), &pool.0.to_be_bytes(), &chunk.0],
    )
}

pub(crate) fn parse_ticket_key(key: &[u8]) -> Option<(DiskId, PoolId, ChunkId)> {
    let disk = u32::from_be_bytes(*key.get(1..)?.first_chunk()?);
    let pool = u16::from_be_bytes(*key.get(5..)?.first_chunk()?);
    let chunk: [u8; 32] = key.get(7..)?.try_into().ok()?;
    Some((DiskId(disk), PoolId(pool), ChunkId(chunk)))
}

/// Returns the key of the same length that sorts immediately before `key`.
pub(crate) fn preceding_key(key: &[u8]) -> Vec<u8> {
    let mut out = key.to_vec();
    for byte in out.iter_mut().rev() {
        let (lower, borrowed) = byte.overflowing_sub(1);
        *byte = lower;
        if !borrowed {
            break;
        }
    }
    out
}
