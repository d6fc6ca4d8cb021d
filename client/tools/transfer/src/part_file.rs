//! Resumable downloads. The bytes go to `.NAME.wmall-part` next to the target, which is renamed once it is
//! complete and synced.
//!
//! The part file has no metadata. A later run hashes its chunks against the manifest and fetches the others, so
//! damage, or an object that has changed meanwhile, costs only the affected chunks.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, SeekFrom};
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use rustix::fs::{AtFlags, FileType, FlockOperation, Mode, OFlags};
use rustix::io::Errno;
use tokio::io::{AsyncSeekExt, BufWriter};
use wmall_client_store::{ClientError, Download, Progress, SEGMENT, SealKeys, Sealer};
use wmall_manifest::Manifest;
use wmall_proto::ChunkId;
use wmall_runtime::out_file::{MAX_NAME_PREFIX_BYTES, SUFFIX};

/// Smallest file whose interrupted download is kept for a later run.
pub const MIN_RESUMABLE_FILE_BYTES: u64 = 16 << 20;
/// Bytes per write. A download arrives in small parts, and each write is handed to another thread.
const WRITE_BUFFER_BYTES: usize = 1 << 20;

/// The temporary file that receives a download until it is complete. It is locked against other
/// downloads.
pub struct PartFile {
    directory: OwnedFd,
    target: OsString,
    name: OsString,
    file: File,
    /// Size of the complete file.
    size: u64,
    published: bool,
}

/// Returns whether `name` is that of an unfinished output file.
pub fn is_part_file_name(name: &str) -> bool {
    name.starts_with('.') && name.ends_with(SUFFIX)
}

fn part_file_name(target: &OsStr) -> OsString {
    let bytes = target.as_bytes();
    let mut name = OsString::from(".");
    name.push(OsStr::from_bytes(
        &bytes[..bytes.len().min(MAX_NAME_PREFIX_BYTES)],
    ));
    if bytes.len() > MAX_NAME_PREFIX_BYTES {
        name.push(&blake3::hash(bytes).to_hex()[..16]);
    }
    name.push(SUFFIX);
    name
}

impl PartFile {
    /// Creates or reopens the part file for `target` in `directory`, without following symbolic
    /// links. Returns `None` if another process has locked the part file, or if it is not a regular
    /// file with a single hard link that this user owns.
    pub fn open(directory: OwnedFd, target: &OsStr, size: u64) -> io::Result<Option<Self>> {
        let name = part_file_name(target);
        let flags = OFlags::RDWR | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let open = |flags| rustix::fs::openat(&directory, &name, flags, Mode::from_raw_mode(0o666));
        let (file, created) = match open(flags | OFlags::CREATE | OFlags::EXCL) {
            Ok(file) => (file, true),
            Err(Errno::EXIST) => {
                let Ok(file) = open(flags) else {
                    return Ok(None);
                };
                (file, false)
            }
            Err(error) => return Err(error.into()),
        };

        match rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Err(Errno::WOULDBLOCK) => return Ok(None),
            // The file system does not support locks. Another download may be using an existing
            // part file, so use only one that this process has just created.
            Err(_) if !created => return Ok(None),
            _ => {}
        }

        // The previous holder of the lock may have renamed the file after it was opened here.
        let stat = rustix::fs::fstat(&file)?;
        let named = rustix::fs::statat(&directory, &name, AtFlags::SYMLINK_NOFOLLOW);
        let is_own = created || stat.st_uid == rustix::process::geteuid().as_raw();
        let is_regular = FileType::from_raw_mode(stat.st_mode).is_file() && stat.st_nlink == 1;
        if !(is_own && is_regular && named.is_ok_and(|named| named.st_ino == stat.st_ino)) {
            return Ok(None);
        }

        let part = Self {
            directory,
            target: target.into(),
            name,
            file: file.into(),
            size,
            published: false,
        };
        part.copy_permissions(0o600)?;
        Ok(Some(part))
    }

    /// Gives the part file the permissions of the file that it replaces, plus `extra`.
    fn copy_permissions(&self, extra: u32) -> io::Result<()> {
        match rustix::fs::statat(&self.directory, &self.target, AtFlags::SYMLINK_NOFOLLOW) {
            Ok(stat) if FileType::from_raw_mode(stat.st_mode).is_file() => Ok(rustix::fs::fchmod(
                &self.file,
                Mode::from_raw_mode(stat.st_mode & 0o777 | extra),
            )?),
            _ => Ok(()),
        }
    }

    /// Writes the whole content at once.
    pub fn write(&self, content: &[u8]) -> io::Result<()> {
        self.file.write_all_at(content, 0)
    }

    /// Completes the file that `download` refers to, and returns the number of bytes downloaded.
    /// Chunks that are intact in the part file or in `older`, a previous version, are reused.
    pub async fn download_missing_chunks(
        &self,
        download: &Download,
        older: Option<File>,
        progress: Progress,
    ) -> Result<u64, ClientError> {
        let failed = |source| ClientError::Local {
            what: "writing the output",
            source,
        };

        let file = self.file.try_clone().map_err(failed)?;
        let manifest = download.manifest().clone();
        let has_content = older.is_some() || file.metadata().map_err(failed)?.len() > 0;
        // Local content is compared by encrypting it, which needs the key that sealed this object.
        // After a key rotation, that may not be the bucket's newest key.
        let keys = if has_content {
            download.sealing_key().await?
        } else {
            download.keys().cloned()
        };

        let size = download.size();
        let checking = wmall_tasks::blocking(move || {
            missing_ranges(
                &file,
                older.as_ref(),
                &manifest,
                keys.map(|keys| (keys, size)),
            )
        });
        let missing = checking
            .await
            .map_err(io::Error::other)
            .flatten()
            .map_err(failed)?;

        let total: u64 = missing.iter().map(|range| range.end - range.start).sum();
        let writer = tokio::fs::File::from_std(self.file.try_clone().map_err(failed)?);
        let mut writer = BufWriter::with_capacity(WRITE_BUFFER_BYTES, writer);
        let mut done = self.size - total;
        for range in missing {
            writer
                .seek(SeekFrom::Start(range.start))
                .await
                .map_err(failed)?;
            let progress = progress.clone();
            done += download
                .range(range)?
                .copy_to(&mut writer, Some(Arc::new(move |n| progress(done + n))))
                .await?;
        }

        Ok(total)
    }

    /// Syncs the file and renames it over the target. The caller syncs the directory.
    pub fn sync_and_rename_to_target(mut self) -> io::Result<()> {
        self.file.set_len(self.size)?;
        self.copy_permissions(0)?;
        self.file.sync_all()?;
        rustix::fs::renameat(&self.directory, &self.name, &self.directory, &self.target)?;
        self.published = true;
        Ok(())
    }
}

impl Drop for PartFile {
    /// Removes an unfinished file that is not worth resuming.
    fn drop(&mut self) {
        if !self.published
            && (self.size < MIN_RESUMABLE_FILE_BYTES
                || self.file.metadata().is_ok_and(|m| m.len() == 0))
        {
            let _ = rustix::fs::unlinkat(&self.directory, &self.name, AtFlags::empty());
        }
    }
}

/// Returns the byte ranges that `part` lacks, after copying the matching chunks from `older` into
/// it. For a sealed object, `sealed` holds the keys and the plaintext size.
fn missing_ranges(
    part: &File,
    older: Option<&File>,
    manifest: &Manifest,
    sealed: Option<(SealKeys, u64)>,
) -> io::Result<Vec<Range<u64>>> {
    let mut missing = Vec::<Range<u64>>::new();
    let mut buffer = Vec::new();
    let size = sealed.as_ref().map_or(manifest.size(), |(_, size)| *size);
    let mut sealer = sealed
        .map(|(keys, _)| keys.sealer())
        .transpose()
        .map_err(io::Error::other)?;

    if sealer.is_some() && !(manifest.chunk_size() as usize).is_multiple_of(SEGMENT) {
        return Ok(std::iter::once(0..size).collect());
    }

    for (number, id) in manifest.chunks().iter().enumerate() {
        let stored_offset = number as u64 * u64::from(manifest.chunk_size());
        let [start, end] = [
            stored_offset,
            stored_offset + u64::from(manifest.chunk_size()),
        ]
        .map(|offset| {
            sealer
                .as_mut()
                .map_or(offset, |sealer| sealer.seek(offset))
                .min(size)
        });
        buffer.resize((end - start) as usize, 0);

        let is_last = number + 1 == manifest.chunks().len();
        let mut has_chunk = |file: &File| {
            file.read_exact_at(&mut buffer, start).is_ok()
                && match &mut sealer {
                    Some(sealer) => {
                        sealed_chunk_id(sealer, stored_offset, &buffer, is_last) == Some(*id)
                    }
                    None => ChunkId::of(&buffer) == *id,
                }
        };
        if start == end || has_chunk(part) {
            continue;
        }
        if older.is_some_and(has_chunk) {
            part.write_all_at(&buffer, start)?;
            continue;
        }

        match missing.last_mut() {
            Some(last) if last.end == start => last.end = end,
            _ => missing.push(start..end),
        }
    }

    Ok(missing)
}

/// Encrypts `content` as the chunk at offset `stored` of a sealed file, and returns the chunk's id.
fn sealed_chunk_id(
    sealer: &mut Sealer,
    stored: u64,
    content: &[u8],
    is_last: bool,
) -> Option<ChunkId> {
    let mut hasher = blake3::Hasher::new();
    sealer.seek(stored);
    hasher.update(sealer.push(content).ok()?);
    if is_last {
        hasher.update(sealer.finish().ok()?);
    }
    Some(ChunkId(hasher.finalize().into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHUNK_BYTES: u64 = 64 << 10;

    #[test]
    fn only_damaged_and_absent_chunks_are_missing() {
        let content: Vec<u8> = (0..6 * CHUNK_BYTES - 5).map(|n| (n % 251) as u8).collect();
        let ids = content
            .chunks(CHUNK_BYTES as usize)
            .map(ChunkId::of)
            .collect();
        let manifest = Manifest::new(content.len() as u64, CHUNK_BYTES as u32, ids).unwrap();
        let [part, older] = [4 * CHUNK_BYTES + 9, 2 * CHUNK_BYTES].map(|length| {
            let file = tempfile::tempfile().unwrap();
            file.write_all_at(&content[..length as usize], 0).unwrap();
            file
        });
        part.write_all_at(b"damage", CHUNK_BYTES + 1).unwrap();

        let tail = 4 * CHUNK_BYTES..manifest.size();
        assert_eq!(
            missing_ranges(&part, None, &manifest, None).unwrap(),
            [CHUNK_BYTES..2 * CHUNK_BYTES, tail.clone()]
        );

        assert_eq!(
            missing_ranges(&part, Some(&older), &manifest, None).unwrap(),
            std::slice::from_ref(&tail)
        );
        assert_eq!(
            missing_ranges(&part, None, &manifest, None).unwrap(),
            [tail],
            "the older chunk was copied"
        );
    }

    #[test]
    fn sealed_download_resumes() {
        let keys = SealKeys::new([[1; 32]]);
        let content = vec![7; 5 * CHUNK_BYTES as usize];
        let stored = keys.seal(&content).unwrap();
        let ids = stored
            .chunks(2 * CHUNK_BYTES as usize)
            .map(ChunkId::of)
            .collect();
        let manifest = Manifest::new(stored.len() as u64, 2 * CHUNK_BYTES as u32, ids).unwrap();

        let part = tempfile::tempfile().unwrap();
        part.write_all_at(&content, 0).unwrap();
        part.write_all_at(b"damage", 3 * CHUNK_BYTES).unwrap();

        let missing =
            missing_ranges(&part, None, &manifest, Some((keys, 5 * CHUNK_BYTES))).unwrap();
        assert_eq!(
            missing,
            std::slice::from_ref(&(2 * (CHUNK_BYTES - 24)..4 * (CHUNK_BYTES - 24)))
        );
    }

    #[test]
    fn locked_or_linked_part_file_is_not_used() {
        let directory = tempfile::tempdir().unwrap();
        let open = |name: &str| {
            PartFile::open(
                File::open(directory.path()).unwrap().into(),
                name.as_ref(),
                1,
            )
            .unwrap()
        };

        let first = open("a");
        assert!(first.is_some() && open("a").is_none());

        let other = directory.path().join("other");
        std::fs::write(&other, "kept").unwrap();
        std::os::unix::fs::symlink(&other, directory.path().join(".b.wmall-part")).unwrap();
        std::fs::hard_link(&other, directory.path().join(".c.wmall-part")).unwrap();
        assert!(open("b").is_none() && open("c").is_none());
        assert_eq!(std::fs::read(other).unwrap(), b"kept");
    }
}
