//! Key layout of the state database. A key starts with one letter for the record type. Numbers are
//! big-endian, so that keys sort in numeric order.

use wmall_proto::access_key::KeyId;
use wmall_proto::identity::{Actor, TokenId};
use wmall_proto::sharing::Document;
use wmall_proto::{
    BucketName, ChunkId, DiskId, FileId, NodeName, ObjectName, PgId, PoolId, UploadId,
};

use crate::command::Due;

pub(crate) const APPLIED: &[u8] = b"a";
pub(crate) const COUNTERS: &[u8] = b"k";
pub(crate) const POOLS: &[u8] = b"p";
pub(crate) const ROWS: &[u8] = b"r";
pub(crate) const NODES: &[u8] = b"n";
pub(crate) const DISKS: &[u8] = b"d";
pub(crate) const BUCKETS: &[u8] = b"b";
pub(crate) const ANSWERS: &[u8] = b"q";
pub(crate) const GROUP_COUNTS: &[u8] = b"g";
pub(crate) const OBJECTS: &[u8] = b"o";
pub(crate) const TRASH: &[u8] = b"x";
pub(crate) const TICKETS: &[u8] = b"t";

/// The commit feed differs between members. Its keys start with a zero byte, which keeps them out of snapshots.
pub(crate) const FEED_RANGE: &[u8] = b"\0feed-range";
pub(crate) const FEED_ENTRIES: &[u8] = b"\0feed/";

pub(crate) fn feed_entry(index: u64) -> Vec<u8> {
    [FEED_ENTRIES, &index.to_be_bytes()].concat()
}

fn key(kind: u8, parts: &[&[u8]]) -> Vec<u8> {
    let mut out = vec![kind];
    parts.iter().for_each(|p| out.extend_from_slice(p));
    out
}

pub(crate) fn pool(id: PoolId) -> Vec<u8> {
    key(b'p', &[&id.0.to_be_bytes()])
}

pub(crate) fn row(pool: PoolId, pg: PgId) -> Vec<u8> {
    key(b'r', &[&pool.0.to_be_bytes(), &pg.0.to_be_bytes()])
}

pub(crate) fn group_count(pool: PoolId, pg: PgId) -> Vec<u8> {
    key(b'g', &[&pool.0.to_be_bytes(), &pg.0.to_be_bytes()])
}

pub(crate) fn parse_group(key: &[u8]) -> Option<(PoolId, PgId)> {
    let pool = u16::from_be_bytes(*key.get(1..)?.first_chunk()?);
    let pg = u32::from_be_bytes(*key.get(3..)?.first_chunk()?);
    Some((PoolId(pool), PgId(pg)))
}

pub(crate) fn node(name: &str) -> Vec<u8> {
    key(b'n', &[name.as_bytes()])
}

pub(crate) fn disk(id: DiskId) -> Vec<u8> {
    key(b'd', &[&id.0.to_be_bytes()])
}

pub(crate) fn bucket(name: &BucketName) -> Vec<u8> {
    key(b'b', &[name.as_str().as_bytes()])
}

/// Key prefix of a bucket's objects. The zero separator cannot occur in a bucket name.
pub(crate) fn objects(bucket: &BucketName) -> Vec<u8> {
    key(b'o', &[bucket.as_str().as_bytes(), &[0]])
}

pub(crate) fn object(bucket: &BucketName, name: &ObjectName) -> Vec<u8> {
    let mut out = objects(bucket);
    out.extend_from_slice(name.as_str().as_bytes());
    out
}

/// Key of the attributes of the object or noncurrent version that is stored under `owner`.
pub(crate) fn attributes(owner: &[u8]) -> Vec<u8> {
    key(b'A', &[owner])
}

/// Key of the number of bytes that the noncurrent version under `owner` shares with its successor.
pub(crate) fn shared_bytes(owner: &[u8]) -> Vec<u8> {
    key(b'C', &[owner])
}

/// Key of the version id, the tags and the lock of the object or removed version under `owner`.
pub(crate) fn labels(owner: &[u8]) -> Vec<u8> {
    key(b'V', &[owner])
}

/// Key of the record that describes the multipart parts of an object or removed version. `owner` is
/// the key of that object or version.
pub(crate) fn layout(owner: &[u8]) -> Vec<u8> {
    key(b'X', &[owner])
}

/// Key of the origin (the time-based number of the original write) of a version whose id is `null`.
/// `owner` is the key of that version. If no origin is stored, it is derived from the version's
/// modification time.
pub(crate) fn origin(owner: &[u8]) -> Vec<u8> {
    [b"Eo", owner].concat()
}

/// Key of the passes of a bucket's mirrors.
pub(crate) fn mirror_passes(bucket: &BucketName) -> Vec<u8> {
    [b"Ec", bucket.as_str().as_bytes()].concat()
}

/// Key prefix of a bucket's noncurrent versions and delete markers.
pub(crate) fn histories(bucket: &BucketName) -> Vec<u8> {
    key(b'Y', &[bucket.as_str().as_bytes(), &[0]])
}

pub(crate) fn history(bucket: &BucketName, name: &ObjectName) -> Vec<u8> {
    [&histories(bucket), name.as_str().as_bytes(), &[0]].concat()
}

/// Key of a history entry. The number is inverted, so that the newest entry sorts first.
pub(crate) fn history_entry(bucket: &BucketName, name: &ObjectName, number: u64) -> Vec<u8> {
    [&history(bucket, name)[..], &(!number).to_be_bytes()].concat()
}

/// Key of the record that says which entry of an object's history, by number, has the version id
/// `null`.
pub(crate) fn null_entry(bucket: &BucketName, name: &ObjectName) -> Vec<u8> {
    key(b'Z', &[&object(bucket, name)])
}

/// Key of the last version number that was issued.
pub(crate) const LAST_VERSION: &[u8] = b"Ev";

pub(crate) fn versioning(bucket: &BucketName) -> Vec<u8> {
    [b"Eb", bucket.as_str().as_bytes()].concat()
}

pub(crate) const SHARINGS: &[u8] = b"Es";

pub(crate) fn sharing(bucket: &BucketName) -> Vec<u8> {
    [SHARINGS, bucket.as_str().as_bytes()].concat()
}

pub(crate) fn document(bucket: &BucketName, kind: Document) -> Vec<u8> {
    [b"Ed", &[kind as u8][..], bucket.as_str().as_bytes()].concat()
}

/// Key prefix of the index of the buckets in which a user has rights.
pub(crate) fn rights_of(user: &NodeName) -> Vec<u8> {
    [b"Eu", user.as_str().as_bytes(), &[0]].concat()
}

pub(crate) fn right_of(user: &NodeName, bucket: &BucketName) -> Vec<u8> {
    [&rights_of(user), bucket.as_str().as_bytes()].concat()
}

/// Key whose presence suspends access keys and public buckets.
pub(crate) const ACCESS_HELD: &[u8] = b"Ea";
/// Key of the log index at which a rebuild added the files that it found.
pub(crate) const REBUILT_AT: &[u8] = b"Er";
/// Key prefix of the revocations that each data node has reported since a restore.
pub(crate) const WITNESSES: &[u8] = b"Ew";

pub(crate) fn witness(node: &NodeName) -> Vec<u8> {
    [WITNESSES, node.as_str().as_bytes()].concat()
}

pub(crate) const MOVES: &[u8] = b"Ej";

pub(crate) fn move_job(number: u64) -> Vec<u8> {
    [MOVES, &number.to_be_bytes()].concat()
}

/// Key prefix of the buckets' lifecycle rules.
pub(crate) const LIFECYCLES: &[u8] = b"El";

pub(crate) fn lifecycle(bucket: &BucketName) -> Vec<u8> {
    [LIFECYCLES, bucket.as_str().as_bytes()].concat()
}

/// Key of a bucket's previous pool, and of the time at which the bucket left it.
pub(crate) fn previous_pool(bucket: &BucketName) -> Vec<u8> {
    [b"Ep", bucket.as_str().as_bytes()].concat()
}

/// Key prefix of the buckets' mirrors.
pub(crate) const MIRRORS: &[u8] = b"Em";

pub(crate) fn mirrors(bucket: &BucketName) -> Vec<u8> {
    [MIRRORS, bucket.as_str().as_bytes()].concat()
}

/// Key prefix of the disk space that moves and expiries have freed after each usage sample.
pub(crate) const FREED: &[u8] = b"Ef";

pub(crate) fn freed(sample_ms: u64) -> Vec<u8> {
    [FREED, &sample_ms.to_be_bytes()].concat()
}

pub(crate) const IMPORTED_KEYS: &[u8] = b"Ek";

pub(crate) fn imported_key(id: &KeyId) -> Vec<u8> {
    [IMPORTED_KEYS, &id.0].concat()
}

/// Key of the pools to which buckets have moved a file.
pub(crate) fn placement(file: &FileId) -> Vec<u8> {
    key(b'T', &[&file.0])
}

pub(crate) const PUBLIC: &[u8] = b"B";

/// Key whose presence makes a bucket public.
pub(crate) fn public(bucket: &BucketName) -> Vec<u8> {
    key(b'B', &[bucket.as_str().as_bytes()])
}

pub(crate) const ACCESS_KEYS: &[u8] = b"K";

pub(crate) fn access_key(id: &KeyId) -> Vec<u8> {
    key(b'K', &[&id.0])
}

/// Key prefix of the index of a user's access keys.
pub(crate) fn access_keys_of(user: &NodeName) -> Vec<u8> {
    key(b'Q', &[user.as_str().as_bytes(), &[0]])
}

pub(crate) fn access_key_of(user: &NodeName, id: &KeyId) -> Vec<u8> {
    [&access_keys_of(user)[..], &id.0].concat()
}

pub(crate) const GATEWAYS: &[u8] = b"G";

pub(crate) fn gateway(name: &NodeName) -> Vec<u8> {
    key(b'G', &[name.as_str().as_bytes()])
}

pub(crate) fn multipart(id: &UploadId) -> Vec<u8> {
    key(b'm', &[&id.0])
}

/// Key prefix of the listing of a bucket's multipart uploads. It uses `made_at`, so that a later bucket of the same
/// name does not inherit them.
pub(crate) fn multiparts_of(made_at: u64) -> Vec<u8> {
    key(b'N', &[&made_at.to_be_bytes()])
}

pub(crate) fn listed_multipart(made_at: u64, name: &ObjectName, id: &UploadId) -> Vec<u8> {
    [
        &multiparts_of(made_at),
        name.as_str().as_bytes(),
        &[0],
        &id.0,
    ]
    .concat()
}

pub(crate) fn parts_of(id: &UploadId) -> Vec<u8> {
    key(b'P', &[&id.0])
}

pub(crate) fn multipart_part(id: &UploadId, number: u32) -> Vec<u8> {
    key(b'P', &[&id.0, &number.to_be_bytes()])
}

/// Returns the upload that a key of [`multipart_part`] belongs to.
pub(crate) fn upload_of_part(key: &[u8]) -> Option<UploadId> {
    key.get(1..)?.first_chunk().copied().map(UploadId)
}

/// Returns the bucket name that follows the first byte of a key, up to its zero separator.
pub(crate) fn bucket_in(key: &[u8]) -> Option<BucketName> {
    BucketName::new(std::str::from_utf8(key.get(1..)?.split(|&byte| byte == 0).next()?).ok()?).ok()
}

/// Key of the keyring of a sealed bucket.
pub(crate) fn keyring(bucket: &BucketName) -> Vec<u8> {
    key(b'W', &[bucket.as_str().as_bytes()])
}

/// Key of the policy for read grants.
pub(crate) const GRANTS: &[u8] = b"D";

/// Key prefix of the index of references to a file.
pub(crate) fn references(file: &FileId) -> Vec<u8> {
    key(b'F', &[&file.0])
}

pub(crate) fn references_in(file: &FileId, bucket: &BucketName) -> Vec<u8> {
    key(b'F', &[&file.0, bucket.as_str().as_bytes(), &[0]])
}

/// Key of the index entry which records that an object, version or part in `bucket` refers to
/// `file`. `owner` is the key of the referring record. Its first byte, the record type, is kept so
/// that lookups can filter by type.
pub(crate) fn reference(file: &FileId, bucket: &BucketName, owner: &[u8]) -> Vec<u8> {
    [
        &references_in(file, bucket),
        &owner[..1],
        &blake3::hash(owner).as_bytes()[..16],
    ]
    .concat()
}

pub(crate) const FILES: &[u8] = b"f";

pub(crate) fn file(id: &FileId) -> Vec<u8> {
    key(b'f', &[&id.0])
}

/// Key of a chunk list. Each file is stored as one or more chunk lists.
pub(crate) fn list(number: u64) -> Vec<u8> {
    key(b'l', &[&number.to_be_bytes()])
}

/// Key prefix of the chunk lists that are waiting to be released, oldest first.
pub(crate) const RELEASES: &[u8] = b"R";

pub(crate) fn release(list: u64) -> Vec<u8> {
    key(b'R', &[&list.to_be_bytes()])
}

pub(crate) fn parse_release(key: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(key.get(1..)?.try_into().ok()?))
}

/// Key of a single-chunk file that a metadata rebuild derived from a chunk.
pub(crate) fn derived_file(id: &FileId) -> Vec<u8> {
    key(b'y', &[&id.0])
}

pub(crate) fn chunk(pool: PoolId, id: &ChunkId) -> Vec<u8> {
    key(b'c', &[&pool.0.to_be_bytes(), &id.0])
}

/// Key of a chunk's shard digests, in an erasure-coded pool.
pub(crate) fn digests(pool: PoolId, id: &ChunkId) -> Vec<u8> {
    key(b's', &[&pool.0.to_be_bytes(), &id.0])
}

pub(crate) fn chunks(pool: PoolId) -> Vec<u8> {
    key(b'c', &[&pool.0.to_be_bytes()])
}

/// Key of a staged part. It includes the pool, because the part's receipts were verified for that pool only.
pub(crate) fn upload_part(upload: &UploadId, pool: PoolId, part: u32) -> Vec<u8> {
    key(
        b'u',
        &[&upload.0, &pool.0.to_be_bytes(), &part.to_be_bytes()],
    )
}

/// Key prefix of a bucket's noncurrent versions.
pub(crate) fn trash_of(bucket: &BucketName) -> Vec<u8> {
    key(b'x', &[bucket.as_str().as_bytes(), &[0]])
}

/// Key of a noncurrent version. The zero separators cannot occur in bucket or object names.
pub(crate) fn trash(bucket: &BucketName, name: &ObjectName, version: u64) -> Vec<u8> {
    let mut out = trash_of(bucket);
    out.extend_from_slice(name.as_str().as_bytes());
    out.push(0);
    out.extend_from_slice(&version.to_be_bytes());
    out
}

pub(crate) fn parse_trash(key: &[u8]) -> Option<(BucketName, ObjectName, u64)> {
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
pub(crate) const DUE: &[u8] = b"e";

pub(crate) fn due(at_ms: u64, what: &Due) -> Vec<u8> {
    match what {
        Due::Trash(bucket, name, version) => key(
            b'e',
            &[&at_ms.to_be_bytes(), &trash(bucket, name, *version)],
        ),
        Due::Multipart(id) => key(b'e', &[&at_ms.to_be_bytes(), &multipart(id)]),
        Due::Pin(file) => key(b'e', &[&at_ms.to_be_bytes(), b"f", &file.0]),
        Due::Bucket(name) => key(
            b'e',
            &[&at_ms.to_be_bytes(), b"b", name.as_str().as_bytes()],
        ),
    }
}

pub(crate) fn parse_due(key: &[u8]) -> Option<(u64, Due)> {
    let (at, rest) = key.get(1..)?.split_first_chunk::<8>()?;
    let what = match rest.first()? {
        b'm' => Due::Multipart(UploadId(rest[1..].try_into().ok()?)),
        b'f' => Due::Pin(FileId(rest[1..].try_into().ok()?)),
        b'b' => Due::Bucket(BucketName::new(std::str::from_utf8(&rest[1..]).ok()?).ok()?),
        _ => {
            let (bucket, name, version) = parse_trash(rest)?;
            Due::Trash(bucket, name, version)
        }
    };
    Some((u64::from_be_bytes(*at), what))
}

/// Key prefix of the condemned chunks, ordered by the time they were condemned.
pub(crate) const CONDEMNED: &[u8] = b"w";

pub(crate) fn condemned(since_ms: u64, pool: PoolId, chunk: &ChunkId) -> Vec<u8> {
    key(
        b'w',
        &[&since_ms.to_be_bytes(), &pool.0.to_be_bytes(), &chunk.0],
    )
}

pub(crate) fn parse_condemned(key: &[u8]) -> Option<(u64, PoolId, ChunkId)> {
    let since = u64::from_be_bytes(*key.get(1..)?.first_chunk()?);
    let pool = u16::from_be_bytes(*key.get(9..)?.first_chunk()?);
    Some((
        since,
        PoolId(pool),
        ChunkId(key.get(11..)?.try_into().ok()?),
    ))
}

/// Key prefix of the staged parts, ordered by upload start time.
pub(crate) const UPLOAD_PARTS: &[u8] = b"u";

pub(crate) fn parse_upload_part(key: &[u8]) -> Option<(UploadId, PoolId, u32)> {
    let upload = UploadId(*key.get(1..)?.first_chunk()?);
    let pool = u16::from_be_bytes(*key.get(17..)?.first_chunk()?);
    let part = u32::from_be_bytes(key.get(19..)?.try_into().ok()?);
    Some((upload, PoolId(pool), part))
}

/// Key prefix of the owner records of staged parts, ordered by upload start time.
pub(crate) const PART_OWNERS: &[u8] = b"O";

/// Key of a staged part's owner record. It has the layout of `upload_part`, so `parse_upload_part` parses
/// both.
pub(crate) fn part_owner(upload: &UploadId, pool: PoolId, part: u32) -> Vec<u8> {
    key(
        b'O',
        &[&upload.0, &pool.0.to_be_bytes(), &part.to_be_bytes()],
    )
}

pub(crate) const TOKENS: &[u8] = b"j";
pub(crate) const USERS: &[u8] = b"i";
pub(crate) const REVOKED: &[u8] = b"v";
/// Key prefix of the audit log.
pub(crate) const AUDIT_RECORDS: &[u8] = b"z";

pub(crate) fn token(id: &TokenId) -> Vec<u8> {
    key(b'j', &[&id.0])
}

pub(crate) fn user(name: &NodeName) -> Vec<u8> {
    key(b'i', &[name.as_str().as_bytes()])
}

pub(crate) fn revoked(actor: &Actor) -> Vec<u8> {
    key(
        b'v',
        &[
            actor.role.as_str().as_bytes(),
            &[0],
            actor.name.as_str().as_bytes(),
        ],
    )
}

pub(crate) fn audit_record(number: u64) -> Vec<u8> {
    key(b'z', &[&number.to_be_bytes()])
}

/// Key that records that a principal has used this name and role.
pub(crate) fn holder(actor: &Actor) -> Vec<u8> {
    key(
        b'H',
        &[
            actor.role.as_str().as_bytes(),
            &[0],
            actor.name.as_str().as_bytes(),
        ],
    )
}

/// Key prefix of each data node's registered process and the start counts of its disks.
pub(crate) const STARTS: &[u8] = b"S";

pub(crate) fn starts(node: &NodeName) -> Vec<u8> {
    key(b'S', &[node.as_str().as_bytes()])
}

pub(crate) fn parse_starts(key: &[u8]) -> Option<NodeName> {
    NodeName::new(std::str::from_utf8(key.get(1..)?).ok()?).ok()
}

/// Key of the expiries that are not in the event log yet.
pub(crate) const PENDING_EXPIRIES: &[u8] = b"Ex";
pub(crate) const EVENTS: &[u8] = b"h";

pub(crate) fn event(number: u64) -> Vec<u8> {
    key(b'h', &[&number.to_be_bytes()])
}

pub(crate) const JOBS: &[u8] = b"J";
pub(crate) const MUTES: &[u8] = b"M";
pub(crate) const USAGE: &[u8] = b"U";
pub(crate) const LAYOUT_DRAFT: &[u8] = b"L";

pub(crate) fn job(number: u64) -> Vec<u8> {
    key(b'J', &[&number.to_be_bytes()])
}

pub(crate) fn mute(code: &str) -> Vec<u8> {
    key(b'M', &[code.as_bytes()])
}

pub(crate) fn usage(at_ms: u64) -> Vec<u8> {
    key(b'U', &[&at_ms.to_be_bytes()])
}

pub(crate) const USAGE_HISTORY: &[u8] = b"Eh";

pub(crate) fn usage_record(at_ms: u64) -> Vec<u8> {
    [USAGE_HISTORY, &at_ms.to_be_bytes()].concat()
}

/// Key of the cached responses of the Raft entry at `index`.
pub(crate) fn answers(index: u64) -> Vec<u8> {
    key(b'q', &[&index.to_be_bytes()])
}

pub(crate) fn tickets_of(disk: DiskId) -> Vec<u8> {
    key(b't', &[&disk.0.to_be_bytes()])
}

pub(crate) fn ticket(disk: DiskId, pool: PoolId, chunk: &ChunkId) -> Vec<u8> {
    key(
        b't',
        &[&disk.0.to_be_bytes(), &pool.0.to_be_bytes(), &chunk.0],
    )
}

pub(crate) fn parse_ticket(key: &[u8]) -> Option<(DiskId, PoolId, ChunkId)> {
    let disk = u32::from_be_bytes(*key.get(1..)?.first_chunk()?);
    let pool = u16::from_be_bytes(*key.get(5..)?.first_chunk()?);
    let chunk: [u8; 32] = key.get(7..)?.try_into().ok()?;
    Some((DiskId(disk), PoolId(pool), ChunkId(chunk)))
}

/// Returns the key of the same length that sorts immediately before `key`.
pub(crate) fn below(key: &[u8]) -> Vec<u8> {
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
