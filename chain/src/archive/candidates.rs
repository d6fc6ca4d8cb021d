//! Lists the archive's files by prefix, and remembers those whose content does not match their names.
//!
//! Every validator can add names, and one may be hostile. Invalid names make a listing longer but cannot hide
//! a valid file, because a reader continues until it finds one that verifies.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use wmall_archive::ArchiveName;
use wmall_client_store::Client;
use wmall_proto::{BucketName, ObjectName};
use wmall_transport::progress;

use super::calls::with_store_timeout;
use super::error::ArchiveError;

/// Number of names in one page of a listing.
pub(crate) const LIST_PAGE_SIZE: u32 = 100;

/// How long a listing may take to return a page or the next usable file.
pub(crate) const PAGE_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum number of candidates that are collected in one pass, to be tried newest first.
pub(crate) const MAX_CANDIDATES: usize = 256;
/// Maximum duration of one pass over a listing.
const LISTING_TIME_LIMIT: Duration = Duration::from_secs(60);

/// Maximum number of names that are remembered, so that an invalid file is read only once. Beyond this, the
/// lowest names are forgotten.
const MAX_REMEMBERED_NAMES: usize = 100_000;

/// A bounded set of archive names, mostly of files that failed verification. It holds names rather than file
/// ids, because a hostile validator can also give a valid file a false name.
#[derive(Default)]
pub(crate) struct NameSet(BTreeSet<ArchiveName>);

impl NameSet {
    pub(crate) fn has(&self, name: &ArchiveName) -> bool {
        self.0.contains(name)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn add(&mut self, name: ArchiveName) {
        if self.0.len() >= MAX_REMEMBERED_NAMES {
            self.0.pop_first();
        }
        self.0.insert(name);
    }

    /// Remembers `name` as invalid if `error` is permanent. Returns any other error to the caller.
    pub(crate) fn remember_if_error_is_permanent(
        &mut self,
        name: &ArchiveName,
        error: ArchiveError,
    ) -> Result<(), ArchiveError> {
        if !error.is_permanent() {
            return Err(error);
        }

        tracing::warn!(
            name: "a_segment_of_the_archive_is_passed_over",
            %name, %error,
            "skipping an invalid segment in the archive"
        );
        self.add(*name);
        Ok(())
    }
}

/// An archive file, with the name of the object that points to it.
#[derive(Debug, Clone)]
pub(crate) struct StoredFile {
    pub(crate) name: ArchiveName,
    pub(crate) object: ObjectName,
    /// When the object was written, in Unix milliseconds. Its retention period starts then.
    pub(crate) written_ms: u64,
}

/// The invalid objects that have been logged, so that each is logged only once.
#[derive(Default)]
pub(crate) struct LoggedInvalidObjects(Mutex<BTreeSet<ObjectName>>);

impl LoggedInvalidObjects {
    pub(crate) fn log_once(&self, name: ObjectName) {
        let mut names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if names.len() < MAX_REMEMBERED_NAMES && !names.contains(&name) {
            tracing::warn!(name: "junk_in_the_archive", %name, "ignoring an invalid file in the archive");
            names.insert(name);
        }
    }
}

/// A paged listing of the files under a prefix, in name order. It skips objects that do not point to the file
/// id in their name.
pub(crate) struct CandidateListing<'a> {
    store: &'a Client,
    reported: &'a LoggedInvalidObjects,
    /// The buckets that remain to be listed, the current one first.
    buckets: VecDeque<&'a BucketName>,
    prefix: String,
    /// The listing of each bucket starts after `from` and ends before `until`.
    from: Option<ObjectName>,
    until: Option<ObjectName>,
    /// The name after which the next page starts.
    after: Option<ObjectName>,
    page: VecDeque<StoredFile>,
}

impl<'a> CandidateListing<'a> {
    pub(crate) fn new(
        store: &'a Client,
        reported: &'a LoggedInvalidObjects,
        buckets: impl IntoIterator<Item = &'a BucketName>,
        prefix: String,
        (from, until): (Option<ObjectName>, Option<ObjectName>),
    ) -> Self {
        let buckets = buckets.into_iter().collect();
        Self {
            store,
            reported,
            buckets,
            prefix,
            after: from.clone(),
            from,
            until,
            page: VecDeque::new(),
        }
    }

    /// Returns the next file, or `None` at the end of the listing.
    pub(crate) async fn next(&mut self) -> Result<Option<StoredFile>, ArchiveError> {
        loop {
            if let Some(stored) = self.page.pop_front() {
                return Ok(Some(stored));
            }
            let Some(bucket) = self.buckets.front() else {
                return Ok(None);
            };

            let (mut entries, has_more) = with_store_timeout(self.store.list(
                (*bucket).clone(),
                self.prefix.clone(),
                self.after.clone(),
                LIST_PAGE_SIZE,
            ))
            .await?;

            self.after = entries.last().map(|entry| entry.name.clone());
            let listed = entries.len();
            entries.retain(|entry| self.until.as_ref().is_none_or(|until| entry.name < *until));
            if !has_more || entries.len() < listed || entries.is_empty() {
                self.buckets.pop_front();
                self.after.clone_from(&self.from);
            }

            for entry in entries {
                match entry.name.as_str().parse::<ArchiveName>() {
                    Ok(name) if name.file == entry.record.file => {
                        self.page.push_back(StoredFile {
                            name,
                            object: entry.name,
                            written_ms: entry.record.modified_ms,
                        });
                    }
                    _ => self.reported.log_once(entry.name),
                }
            }
        }
    }

    /// Returns the next file that satisfies `fits`, or `None` if none is found within [`LISTING_TIME_LIMIT`].
    pub(crate) async fn find(
        &mut self,
        fits: impl Fn(&ArchiveName) -> bool,
    ) -> Result<Option<StoredFile>, ArchiveError> {
        let until = Instant::now() + LISTING_TIME_LIMIT;
        while let Some(stored) = self.next_before_deadline(until).await? {
            if fits(&stored.name) {
                return Ok(Some(stored));
            }
        }
        Ok(None)
    }

    /// Returns the next file, or `None` at the end of the listing or at the deadline `until`.
    ///
    /// A hostile validator can add any number of invalid names, so finding the next valid one can
    /// take long. A timeout is therefore an error only if the listing has not advanced at all.
    async fn next_before_deadline(
        &mut self,
        until: Instant,
    ) -> Result<Option<StoredFile>, ArchiveError> {
        while Instant::now() < until {
            let before = self.after.clone();
            let limit = if self.store.is_wide_area() {
                4 * PAGE_TIMEOUT
            } else {
                PAGE_TIMEOUT
            };
            match progress::timeout(limit, self.next()).await {
                Ok(next) => return next,
                Err(_) if self.after != before => {}
                // Retry with the longer timeout: the client learns that the store is remote only
                // once it has connected.
                Err(_) if limit == PAGE_TIMEOUT && self.store.is_wide_area() => {}
                Err(_) => return Err(ArchiveError::Late(limit)),
            }
        }
        Ok(None)
    }

    /// Passes each file to `take`, in name order. Stops early, without an error, after [`LISTING_TIME_LIMIT`], because a
    /// hostile validator may have added any number of invalid names.
    pub(crate) async fn for_each(
        mut self,
        mut take: impl FnMut(StoredFile),
    ) -> Result<(), ArchiveError> {
        let until = Instant::now() + LISTING_TIME_LIMIT;
        while let Some(stored) = self.next_before_deadline(until).await? {
            take(stored);
        }
        Ok(())
    }

    /// Collects the newest files that satisfy `fits`, at most [`MAX_CANDIDATES`], oldest first.
    pub(crate) async fn collect_newest(
        self,
        fits: impl Fn(&ArchiveName) -> bool,
    ) -> Result<Vec<StoredFile>, ArchiveError> {
        let mut newest = VecDeque::new();
        let add = |stored: StoredFile| {
            if fits(&stored.name) {
                newest.push_back(stored);
            }
            if newest.len() > MAX_CANDIDATES {
                newest.pop_front();
            }
        };

        self.for_each(add).await?;
        Ok(newest.into())
    }
}
