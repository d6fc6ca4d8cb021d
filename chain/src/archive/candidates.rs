//! The files of the archive under a prefix, one after the other, and those that are not what their names say.
//!
//! Every validator may add names, and one of them may be hostile. Junk before a file costs pages, and hides
//! none: a reader goes on until a file proves itself.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use wmall_archive::ArchiveName;
use wmall_client::Client;
use wmall_proto::{BucketName, ObjectName};

use super::calls::within;
use super::error::ArchiveError;

/// Names in one page of a listing.
pub(crate) const PAGE: u32 = 100;

/// How long the store may take to name files, a page or the next one that is of use.
pub(crate) const FIRST_ANSWER: Duration = Duration::from_secs(3);

/// Files that are tried at once, the newest first, and how long they may be looked for.
pub(crate) const MOST_NEWEST: usize = 256;
const LISTING: Duration = Duration::from_secs(60);

/// Files that are remembered as junk, so that each is read once. Beyond these the first ones are forgotten.
const MAX_NAMES: usize = 100_000;

/// Names whose files are not what they say. The file alone is never judged: a hostile validator can give a
/// true one a false name as well.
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
        if self.0.len() >= MAX_NAMES {
            self.0.pop_first();
        }
        self.0.insert(name);
    }

    /// Passes over a file that will never be what its name says. Gives any other error back.
    pub(crate) fn pass_over(&mut self, name: &ArchiveName, error: ArchiveError) -> Result<(), ArchiveError> {
        if !error.is_for_good() {
            return Err(error);
        }
        tracing::warn!(%name, %error, "skipping an invalid segment in the archive");
        self.add(*name);
        Ok(())
    }
}

/// A file with the name of the object that points to it.
#[derive(Debug, Clone)]
pub(crate) struct Placed {
    pub(crate) name: ArchiveName,
    pub(crate) object: ObjectName,
    /// When the object was written. Its retention counts from then.
    pub(crate) written_ms: u64,
}

/// Names of junk, so that each is reported once.
#[derive(Default)]
pub(crate) struct ReportedNames(Mutex<BTreeSet<ObjectName>>);

impl ReportedNames {
    pub(crate) fn report(&self, name: ObjectName) {
        let mut names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if names.len() < MAX_NAMES && !names.contains(&name) {
            tracing::warn!(%name, "ignoring an invalid file in the archive");
            names.insert(name);
        }
    }
}

/// The files whose names begin so and point to their own content, in the order of their names.
pub(crate) struct Candidates<'a> {
    store: &'a Client,
    reported: &'a ReportedNames,
    /// The bucket that is listed, and those that come behind it.
    buckets: VecDeque<&'a BucketName>,
    prefix: String,
    /// Where each listing begins, and the name before which it ends.
    from: Option<ObjectName>,
    until: Option<ObjectName>,
    after: Option<ObjectName>,
    page: VecDeque<Placed>,
}

impl<'a> Candidates<'a> {
    pub(crate) fn new(
        (store, reported): (&'a Client, &'a ReportedNames),
        buckets: impl IntoIterator<Item = &'a BucketName>,
        prefix: String,
        (from, until): (Option<ObjectName>, Option<ObjectName>),
    ) -> Self {
        let buckets = buckets.into_iter().collect();
        Self { store, reported, buckets, prefix, after: from.clone(), from, until, page: VecDeque::new() }
    }

    /// The next file; none behind the last.
    pub(crate) async fn next(&mut self) -> Result<Option<Placed>, ArchiveError> {
        loop {
            if let Some(placed) = self.page.pop_front() {
                return Ok(Some(placed));
            }
            let Some(bucket) = self.buckets.front() else { return Ok(None) };
            let (mut entries, goes_on) =
                within(self.store.list((*bucket).clone(), self.prefix.clone(), self.after.clone(), PAGE))
                    .await?;
            self.after = entries.last().map(|entry| entry.name.clone());
            let listed = entries.len();
            entries.retain(|entry| self.until.as_ref().is_none_or(|until| entry.name < *until));
            if !goes_on || entries.len() < listed || entries.is_empty() {
                self.buckets.pop_front();
                self.after.clone_from(&self.from);
            }
            for entry in entries {
                match entry.name.as_str().parse::<ArchiveName>() {
                    Ok(name) if name.file == entry.record.file => {
                        self.page.push_back(Placed {
                            name,
                            object: entry.name,
                            written_ms: entry.record.modified_ms,
                        });
                    }
                    _ => self.reported.report(entry.name),
                }
            }
        }
    }

    /// The next file that fits, if it is found in time.
    pub(crate) async fn find(
        &mut self,
        fits: impl Fn(&ArchiveName) -> bool,
    ) -> Result<Option<Placed>, ArchiveError> {
        let until = Instant::now() + LISTING;
        while let Some(placed) = self.next_before(until).await? {
            if fits(&placed.name) {
                return Ok(Some(placed));
            }
        }
        Ok(None)
    }

    /// The next file; none behind the last, or once this time has come. Names that lead nowhere may be
    /// without number, so the store is late only if it names nothing at all.
    async fn next_before(&mut self, until: Instant) -> Result<Option<Placed>, ArchiveError> {
        while Instant::now() < until {
            let before = self.after.clone();
            match tokio::time::timeout(FIRST_ANSWER, self.next()).await {
                Ok(next) => return next,
                Err(_) if self.after != before => {}
                Err(_) => return Err(ArchiveError::Late(FIRST_ANSWER)),
            }
        }
        Ok(None)
    }

    /// Hands out all files, in the order of their names. A hostile validator may have put junk without number
    /// there: after a while it ends with those seen so far.
    pub(crate) async fn each(mut self, mut take: impl FnMut(Placed)) -> Result<(), ArchiveError> {
        let until = Instant::now() + LISTING;
        while let Some(placed) = self.next_before(until).await? {
            take(placed);
        }
        Ok(())
    }

    /// Collects the newest files that fit, the newest last, and no more than may be tried at once.
    pub(crate) async fn newest(
        self,
        fits: impl Fn(&ArchiveName) -> bool,
    ) -> Result<Vec<Placed>, ArchiveError> {
        let mut newest = VecDeque::new();
        let add = |placed: Placed| {
            if fits(&placed.name) {
                newest.push_back(placed);
            }
            if newest.len() > MOST_NEWEST {
                newest.pop_front();
            }
        };
        self.each(add).await?;
        Ok(newest.into())
    }
}
