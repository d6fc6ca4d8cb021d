//! Reads a metadata snapshot of the first release (snapshot version 3).
//!
//! The `Stored*` types are frozen copies of that release's records, so that current types may change. The file is
//! read once per kind of record, and memory does not grow with the number of objects.

use std::fs::File;
use std::io;
use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};

use bincode::Decode;
use wmall_proto::file::{ObjectRecord, Pin, TrashRecord};
use wmall_proto::identity::{Access, Scope, User};
use wmall_proto::pool::BucketRules;
use wmall_proto::{BucketName, FileId, NodeName, ObjectName, PoolName, Scheme, codec};

const SNAPSHOT_MAGIC: &[u8] = b"WMALLSNP";
const SNAPSHOT_VERSION: u32 = 3;
/// End marker, stored in place of a key length after the last key-value pair.
const END_MARKER: u32 = u32::MAX;
const MAX_FIELD_BYTES: u32 = 64 << 20;

#[derive(Decode)]
enum StoredScheme {
    Replicated(u8),
    ReedSolomon(u8, u8),
}

#[derive(Decode)]
enum StoredPin {
    None,
    Held,
    Until(u64),
}

#[derive(Decode)]
enum StoredAccess {
    Read,
    Write,
    Admin,
}

/// A pool record: id, name, scheme, and log2 of the number of placement groups.
type StoredPool = (u16, PoolName, StoredScheme, u8);
/// A bucket's rules: retention, undelete period, object quota and byte quota.
type StoredRules = (u64, u64, Option<u64>, Option<u64>);
/// A bucket record: name, pool, object count, bytes, creation time, rules and number of removed versions.
type StoredBucket = (BucketName, u16, u64, u64, u64, StoredRules, u64);
/// A file record: size, chunk size, Merkle root, pools, reference count, pin and creation time.
type StoredFile = (u64, u32, [u8; 32], Vec<u16>, u64, StoredPin, u64);
/// An object record: file id, size and modification time.
type StoredObject = ([u8; 32], u64, u64);
/// A removed version: the object, its removal time and the end of its undelete period.
type StoredRemovedVersion = (StoredObject, u64, u64);
/// A user record: name and scopes.
type StoredUser = (NodeName, Vec<(Option<BucketName>, StoredAccess)>);

pub(super) struct OldPool {
    pub(super) id: u16,
    pub(super) name: PoolName,
    pub(super) scheme: Scheme,
    pub(super) pg_bits: u8,
}

pub(super) struct OldBucket {
    pub(super) name: BucketName,
    pub(super) pool: u16,
    pub(super) objects: u64,
    pub(super) rules: BucketRules,
}

#[derive(Clone)]
pub(super) struct OldFile {
    pub(super) id: FileId,
    pub(super) size: u64,
    pub(super) chunk_size: u32,
    pub(super) pools: Vec<u16>,
    pub(super) pin: Pin,
}

/// A record with the bucket and the name that it is stored under.
pub(super) type NamedRecord<T> = (BucketName, ObjectName, T);
type KeyValue = (Vec<u8>, Vec<u8>);

/// A snapshot file whose checksum has been verified.
pub(super) struct Snapshot {
    path: PathBuf,
    pub(super) cluster: [u8; 16],
}

impl Drop for Snapshot {
    fn drop(&mut self) {
        // Delete the snapshot now to free disk space. A failure is harmless, because its temporary
        // directory is removed later.
        let _ = std::fs::remove_file(&self.path);
    }
}

fn invalid_data_error(why: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.to_string())
}

fn decode<T: Decode<()>>(value: &[u8]) -> io::Result<T> {
    codec::decode(value).map_err(invalid_data_error)
}

fn read_array<const N: usize>(reader: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    reader.read_exact(&mut bytes).map(|()| bytes)
}

fn read_key_value(reader: &mut impl Read) -> io::Result<Option<KeyValue>> {
    let key_length = u32::from_le_bytes(read_array(reader)?);
    if key_length == END_MARKER {
        return Ok(None);
    }

    let value_length = u32::from_le_bytes(read_array(reader)?);
    if key_length.max(value_length) > MAX_FIELD_BYTES {
        return Err(invalid_data_error("a record is too long"));
    }

    let mut key = vec![0; key_length as usize];
    let mut value = vec![0; value_length as usize];
    reader.read_exact(&mut key)?;
    reader.read_exact(&mut value)?;
    Ok(Some((key, value)))
}

/// Splits a key of the form `BUCKET\0NAME`, and attaches both names to `record`.
fn attach_names_from_key<T>(key: &[u8], record: T) -> io::Result<NamedRecord<T>> {
    let names = std::str::from_utf8(key)
        .ok()
        .and_then(|key| key.split_once('\0'));
    let (bucket, name) = names.ok_or_else(|| invalid_data_error("an object's key is malformed"))?;
    Ok((
        bucket.parse().map_err(invalid_data_error)?,
        name.parse().map_err(invalid_data_error)?,
        record,
    ))
}

fn object_record((file, size, modified_ms): StoredObject) -> ObjectRecord {
    ObjectRecord {
        file: FileId(file),
        size,
        modified_ms,
    }
}

impl Snapshot {
    /// Opens a snapshot file and verifies its checksum. Returns `None` if the header is not that of a version
    /// 3 snapshot.
    pub(super) fn open(path: &Path) -> io::Result<Option<Self>> {
        let mut file = File::open(path)?;
        let head = read_array::<12>(&mut file)?;
        let cluster = read_array(&mut file)?;
        if head[..] != [SNAPSHOT_MAGIC, &SNAPSHOT_VERSION.to_le_bytes()].concat() {
            return Ok(None);
        }

        let mut file = File::open(path)?;
        let hashed = file.metadata()?.len().saturating_sub(32);
        let hash = blake3::Hasher::new()
            .update_reader((&mut file).take(hashed))?
            .finalize();
        if hash != read_array::<32>(&mut file)? {
            return Err(invalid_data_error("its checksum does not match"));
        }

        Ok(Some(Self {
            path: path.into(),
            cluster,
        }))
    }

    /// Iterates over the records whose key starts with `kind`, in key order. `parse` gets the rest of the key.
    fn records<T>(
        &self,
        kind: u8,
        parse: fn(&[u8], &[u8]) -> io::Result<T>,
    ) -> io::Result<impl Iterator<Item = io::Result<T>> + use<T>> {
        let mut reader = BufReader::new(File::open(&self.path)?);
        // Skip the header: magic, version and cluster id.
        read_array::<28>(&mut reader)?;
        let pairs = std::iter::from_fn(move || read_key_value(&mut reader).transpose());
        Ok(pairs.filter_map(move |pair| match pair {
            Ok((key, value)) => key.strip_prefix(&[kind]).map(|key| parse(key, &value)),
            Err(error) => Some(Err(error)),
        }))
    }

    pub(super) fn pools(&self) -> io::Result<Vec<OldPool>> {
        let parse = |_: &[u8], value: &[u8]| {
            let (id, name, scheme, pg_bits): StoredPool = decode(value)?;
            let scheme = match scheme {
                StoredScheme::Replicated(copies) => Scheme::Replicated { copies },
                StoredScheme::ReedSolomon(data, parity) => Scheme::ReedSolomon { data, parity },
            };
            Ok(OldPool {
                id,
                name,
                scheme,
                pg_bits,
            })
        };
        self.records(b'p', parse)?.collect()
    }

    pub(super) fn buckets(&self) -> io::Result<Vec<OldBucket>> {
        let parse = |_: &[u8], value: &[u8]| {
            let (name, pool, objects, _, _, rules, _): StoredBucket = decode(value)?;
            let (retention_ms, undelete_ms, max_objects, max_bytes) = rules;
            Ok(OldBucket {
                name,
                pool,
                objects,
                rules: BucketRules {
                    retention_ms,
                    undelete_ms,
                    max_objects,
                    max_bytes,
                },
            })
        };
        self.records(b'b', parse)?.collect()
    }

    pub(super) fn users(&self) -> io::Result<Vec<User>> {
        let parse = |_: &[u8], value: &[u8]| {
            let (name, scopes): StoredUser = decode(value)?;
            let scope = |(bucket, access)| {
                let access = match access {
                    StoredAccess::Read => Access::Read,
                    StoredAccess::Write => Access::Write,
                    StoredAccess::Admin => Access::Admin,
                };
                Scope { bucket, access }
            };
            Ok(User {
                name,
                scopes: scopes.into_iter().map(scope).collect(),
            })
        };
        self.records(b'i', parse)?.collect()
    }

    pub(super) fn files(&self) -> io::Result<impl Iterator<Item = io::Result<OldFile>> + use<>> {
        self.records(b'f', |key, value| {
            let (size, chunk_size, _, pools, _, pin, _): StoredFile = decode(value)?;
            let pin = match pin {
                StoredPin::None => Pin::None,
                StoredPin::Held => Pin::Held,
                StoredPin::Until(due_ms) => Pin::Until(due_ms),
            };
            Ok(OldFile {
                id: FileId(key.try_into().map_err(invalid_data_error)?),
                size,
                chunk_size,
                pools,
                pin,
            })
        })
    }

    /// Counts the chunks that a metadata rebuild made readable as files.
    pub(super) fn count_chunks_served_as_files(&self) -> io::Result<u64> {
        self.records(b'y', |_, _| Ok(1u64))?.sum()
    }

    pub(super) fn objects(
        &self,
    ) -> io::Result<impl Iterator<Item = io::Result<NamedRecord<ObjectRecord>>> + use<>> {
        self.records(b'o', |key, value| {
            attach_names_from_key(key, object_record(decode(value)?))
        })
    }

    /// Iterates over the removed versions. The versions of one name are ordered oldest first.
    pub(super) fn removed_versions(
        &self,
    ) -> io::Result<impl Iterator<Item = io::Result<NamedRecord<TrashRecord>>> + use<>> {
        self.records(b'x', |key, value| {
            let (stored, removed_ms, due_ms): StoredRemovedVersion = decode(value)?;
            // The key ends with a zero byte and the version number.
            attach_names_from_key(
                &key[..key.len().saturating_sub(9)],
                TrashRecord {
                    object: object_record(stored),
                    removed_ms,
                    due_ms,
                },
            )
        })
    }

    /// Hashes everything that is migrated, so that two snapshots can be compared. Pins and removed
    /// versions that expire by `cutoff_ms` are left out, so that their expiry does not look like a
    /// user's change.
    pub(super) fn digest(&self, cutoff_ms: u64) -> io::Result<blake3::Hash> {
        let mut hasher = blake3::Hasher::new();
        let mut add = |encoded: Vec<u8>| _ = hasher.update(&encoded);

        self.pools()?
            .iter()
            .for_each(|pool| add(codec::encode(&pool.name)));
        self.buckets()?
            .iter()
            .for_each(|bucket| add(codec::encode(&(&bucket.name, bucket.pool, bucket.rules))));
        add(codec::encode(&self.users()?));

        for file in self.files()? {
            let OldFile { id, pin, .. } = file?;
            if is_pinned(pin, cutoff_ms) {
                add(codec::encode(&(id, pin)));
            }
        }

        for object in self.objects()? {
            add(codec::encode(&object?));
        }
        for removed in self.removed_versions()? {
            let removed = removed?;
            if removed.2.due_ms > cutoff_ms {
                add(codec::encode(&removed));
            }
        }

        Ok(hasher.finalize())
    }
}

/// Returns whether `pin` still keeps its file at time `at_ms`.
pub(super) fn is_pinned(pin: Pin, at_ms: u64) -> bool {
    match pin {
        Pin::None => false,
        Pin::Held => true,
        Pin::Until(due_ms) => due_ms > at_ms,
    }
}
