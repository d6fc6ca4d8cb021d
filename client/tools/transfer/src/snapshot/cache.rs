//! Remembers the content of the files of earlier publications, so that unchanged files are not read again.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File};
use std::io::{self, Seek, SeekFrom};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use wmall_runtime::OutFile;
use wmall_snapshot::FileContent;

use super::record_log::{append_records, read_records};
use super::stamp::{Digest, Stamp, digest};

struct CachedFile {
    stamp: Stamp,
    content: FileContent,
    is_used: bool,
}

/// Each file is recorded as soon as it is read, so an interrupted publication is remembered too.
pub(super) struct ContentCache {
    path: PathBuf,
    log: File,
    /// The offset in `log` of this publication's first record. New records are kept only on disk.
    added_offset: u64,
    /// The records of earlier publications, by the digest of the file's path.
    files: Mutex<BTreeMap<Digest, CachedFile>>,
}

type Record = (Digest, Stamp, FileContent);

fn rewrite(
    path: &Path,
    files: &BTreeMap<Digest, CachedFile>,
    added: impl IntoIterator<Item = Record>,
) -> io::Result<()> {
    let mut out = OutFile::create(path)?;
    let records = files
        .iter()
        .map(|(key, file)| (key, file.stamp, &file.content));
    append_records(out.file(), records)?;
    append_records(out.file(), added)?;
    out.publish()
}

impl ContentCache {
    pub(super) fn open(path: PathBuf, starts_empty: bool) -> io::Result<Self> {
        // The hashes would confirm a guess of sealed content.
        if let Some(parent) = path.parent() {
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(parent)?;
        }

        let mut files = BTreeMap::new();
        let earlier = File::open(&path).ok().filter(|_| !starts_empty);
        for (key, stamp, content) in earlier.into_iter().flat_map(read_records) {
            let file = CachedFile {
                stamp,
                content,
                is_used: false,
            };
            files.insert(key, file);
        }

        // A record that a kill has cut short would hide all later ones.
        rewrite(&path, &files, [])?;
        let log = File::options().read(true).append(true).open(&path)?;
        Ok(Self {
            added_offset: log.metadata()?.len(),
            files: Mutex::new(files),
            path,
            log,
        })
    }

    fn files(&self) -> MutexGuard<'_, BTreeMap<Digest, CachedFile>> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn get(&self, path: &str, stamp: Stamp) -> Option<FileContent> {
        let mut files = self.files();
        let file = files.get_mut(&digest(&path))?;
        file.is_used = file.stamp.matches(stamp);
        file.is_used.then(|| file.content.clone())
    }

    pub(super) fn insert(&self, path: &str, stamp: Stamp, content: &FileContent) {
        let key = digest(&path);

        // The lock also keeps concurrent records from interleaving.
        let mut files = self.files();
        files.remove(&key);

        // After a failure, the next publication reads the file again.
        let _ = append_records(&self.log, [(key, stamp, content)]);
    }

    /// Forgets the files that the directory no longer has.
    pub(super) fn prune(&self) -> io::Result<()> {
        let mut files = std::mem::take(&mut *self.files());
        files.retain(|_, file| file.is_used);

        let mut log = self.log.try_clone()?;
        log.seek(SeekFrom::Start(self.added_offset))?;
        rewrite(&self.path, &files, read_records(log))
    }
}
