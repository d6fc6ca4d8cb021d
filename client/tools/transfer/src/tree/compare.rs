//! Pairs the files of a local directory with the objects under a prefix. Both lists are sorted, so they are
//! merged as they arrive and memory does not grow with the number of files.

use std::collections::VecDeque;
use std::sync::Arc;

use tokio::sync::mpsc;
use wmall_proto::ErrorCode;
use wmall_proto::ObjectName;
use wmall_proto::file::ObjectRecord;

use super::job::TransferJob;
use super::walk::{DirectoryWalk, LocalEntry};
use crate::error::TransferError;

/// Number of entries per listing request, and per message from the thread that walks the directory.
const PAGE_SIZE: usize = 1000;

/// Lists the objects under the job's prefix that match the job's filter. Names are relative to the
/// prefix.
pub(super) struct RemoteObjects {
    job: Arc<TransferJob>,
    page: VecDeque<(String, ObjectRecord)>,
    after: Option<ObjectName>,
    more: bool,
}

impl RemoteObjects {
    pub(super) fn new(job: &Arc<TransferJob>) -> Self {
        Self {
            job: job.clone(),
            page: VecDeque::new(),
            after: None,
            more: true,
        }
    }

    /// Returns whether another object follows.
    pub(super) async fn has_next(&mut self) -> Result<bool, TransferError> {
        let TransferJob {
            client,
            remote,
            filter,
            ..
        } = &*self.job;

        while self.page.is_empty() && self.more {
            let (entries, more) = client
                .list(
                    remote.bucket.clone(),
                    remote.prefix.clone(),
                    self.after.take(),
                    PAGE_SIZE as u32,
                )
                .await?;
            self.after = entries.last().map(|entry| entry.name.clone());
            self.more = more && self.after.is_some();

            for entry in entries {
                let name = entry
                    .name
                    .as_str()
                    .strip_prefix(&remote.prefix)
                    .filter(|name| filter.selects(name));
                self.page
                    .extend(name.map(|name| (name.to_string(), entry.record)));
            }
        }

        Ok(!self.page.is_empty())
    }

    pub(super) async fn next(&mut self) -> Result<Option<(String, ObjectRecord)>, TransferError> {
        self.has_next().await?;
        Ok(self.page.pop_front())
    }
}

/// The files of the job's directory, read ahead by a thread.
pub(super) struct LocalFiles {
    /// Pages from the thread. An empty page marks the end.
    pages: Option<mpsc::Receiver<VecDeque<(String, LocalEntry)>>>,
    page: VecDeque<(String, LocalEntry)>,
}

impl LocalFiles {
    pub(super) fn new(job: &Arc<TransferJob>) -> Self {
        let (sender, pages) = mpsc::channel(1);
        let job = job.clone();
        drop(wmall_tasks::blocking(move || {
            let mut walk = DirectoryWalk::new(&job.directory, &job.filter);
            while sender
                .blocking_send(walk.by_ref().take(PAGE_SIZE).collect())
                .is_ok()
            {}
        }));

        Self {
            pages: Some(pages),
            page: VecDeque::new(),
        }
    }

    /// Returns whether another file follows.
    pub(super) async fn has_next(&mut self) -> Result<bool, TransferError> {
        if let Some(pages) = self.pages.as_mut().filter(|_| self.page.is_empty()) {
            // An aborted walk must not look like the end of the directory, or `--delete` would remove the rest.
            self.page = pages.recv().await.ok_or_else(|| {
                TransferError::new(ErrorCode::Internal, "reading the directory failed")
            })?;
            self.pages.take_if(|_| self.page.is_empty());
        }
        Ok(!self.page.is_empty())
    }

    pub(super) async fn next(&mut self) -> Result<Option<(String, LocalEntry)>, TransferError> {
        self.has_next().await?;
        Ok(self.page.pop_front())
    }
}

/// A name with its local entry and its remote object, at least one of which exists.
pub(super) struct LocalAndRemoteEntry {
    pub(super) name: String,
    pub(super) local: Option<LocalEntry>,
    pub(super) remote: Option<ObjectRecord>,
}

/// Merges the local and remote listings by name.
pub(super) struct MergedListing {
    pub(super) files: LocalFiles,
    pub(super) objects: RemoteObjects,
}

impl MergedListing {
    pub(super) fn new(job: &Arc<TransferJob>) -> Self {
        Self {
            files: LocalFiles::new(job),
            objects: RemoteObjects::new(job),
        }
    }

    pub(super) async fn next(&mut self) -> Result<Option<LocalAndRemoteEntry>, TransferError> {
        self.files.has_next().await?;
        self.objects.has_next().await?;

        let files = &mut self.files.page;
        let objects = &mut self.objects.page;
        let names = [
            files.front().map(|(name, _)| name),
            objects.front().map(|(name, _)| name),
        ];
        let Some(name) = names.into_iter().flatten().min().cloned() else {
            return Ok(None);
        };

        let local = files
            .pop_front_if(|(own, _)| *own == name)
            .map(|(_, local)| local);
        let remote = objects
            .pop_front_if(|(own, _)| *own == name)
            .map(|(_, record)| record);
        Ok(Some(LocalAndRemoteEntry {
            name,
            local,
            remote,
        }))
    }
}

/// A set of paths, which tells whether a later path lies below one of them. Paths must come in sorted order.
#[derive(Default)]
pub(super) struct AncestorSet(Vec<String>);

impl AncestorSet {
    pub(super) fn add(&mut self, path: &str) {
        self.0.retain(|earlier| path.starts_with(earlier));
        self.0.push(path.into());
    }

    /// Like [`Self::ancestor_of`], but also removes the ancestor from the set.
    pub(super) fn take_ancestor_of(&mut self, path: &str) -> Option<String> {
        let parent = self.ancestor_of(path)?.to_string();
        self.0.retain(|other| *other != parent);
        Some(parent)
    }

    /// Returns an ancestor of `path` that is in the set.
    pub(super) fn ancestor_of(&self, path: &str) -> Option<&str> {
        let is_above = |parent: &&String| {
            let is_directory = parent.is_empty() || parent.ends_with('/');
            path.strip_prefix(*parent)
                .is_some_and(|rest| is_directory || rest.starts_with('/'))
        };
        self.0.iter().find(is_above).map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ancestor_is_kept_across_intervening_names() {
        let mut parents = AncestorSet::default();
        let mut above = |path: &str| {
            let found = parents.ancestor_of(path).map(String::from);
            parents.add(path);
            found.unwrap_or_default()
        };

        let paths = ["a", "a.txt", "a.txt/x", "a/b", "a0", "b/", "b/c", "c"];
        assert_eq!(
            paths.map(&mut above),
            ["", "", "a.txt", "a", "", "", "b/", ""]
        );
    }
}
