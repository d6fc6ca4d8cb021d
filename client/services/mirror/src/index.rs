//! An index of the listed versions that are known to match their copies, so that a pass need not
//! look up every object. The index takes 32 bytes per object. Losing it only costs those lookups,
//! so its errors are ignored.

use std::path::Path;

use wmall_kv::{Changes, Store};
use wmall_runtime::FolderLock;
use wmall_runtime::view::{Buffered, OnDisk, SledStore};

use crate::object::ListingEntry;

pub(crate) struct UpToDateCopyIndex {
    store: Buffered<SledStore>,
    _lock: FolderLock,
}

fn short_digest(text: &str) -> Vec<u8> {
    [b"o", &blake3::hash(text.as_bytes()).as_bytes()[..15]].concat()
}

fn digest_of_versions(source: &ListingEntry, copy: &str) -> Vec<u8> {
    short_digest(&format!("whole\n{}\n{copy}", source.fingerprint))
}

impl UpToDateCopyIndex {
    /// Opens the index of the mirror `name`, unless the cache cannot be written or another process uses the index.
    pub(crate) fn open(cache: &Path, name: &str) -> Option<Self> {
        let directory = cache.join(format!(
            "mirror-{:.16}",
            blake3::hash(name.as_bytes()).to_hex()
        ));
        std::fs::create_dir_all(&directory).ok()?;
        let lock = FolderLock::acquire(&directory).ok()?;

        let path = directory.join("index");
        let store =
            SledStore::open_trusted(&path).or_else(|| SledStore::create_anew(&path).ok())?;
        Some(Self {
            store: Buffered::new(store),
            _lock: lock,
        })
    }

    pub(crate) fn matches(&self, source: &ListingEntry, copy: &str) -> bool {
        self.store.get(&short_digest(&source.name)).ok().flatten()
            == Some(digest_of_versions(source, copy))
    }

    pub(crate) fn add(&self, source: &ListingEntry, copy: &str) {
        let _ = self.store.apply_owned(Changes::from([(
            short_digest(&source.name),
            Some(digest_of_versions(source, copy)),
        )]));
    }

    pub(crate) fn flush(&self) {
        self.store.flush();
    }
}
