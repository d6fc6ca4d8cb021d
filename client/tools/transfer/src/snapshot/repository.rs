//! The objects that hold the snapshots of one name: a log of catalogs, and blocks. `proto/snapshot/README.md` explains
//! why concurrent writers need no lock.

use std::io::Cursor;
use std::time::Duration;

use wmall_client_store::{Client, PutOptions, Source};
use wmall_proto::file::{ListEntry, ObjectEntry, ObjectRecord};
use wmall_proto::rpc::Condition;
use wmall_proto::versions::Versioning;
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName};
use wmall_runtime::random;
use wmall_snapshot::{BLOCK_BYTES, Catalog, Snapshot, layout};

use crate::error::TransferError;
use crate::tree::RemotePrefix;

const NAMES_PER_PAGE: u32 = 1000;
const NAMES_PER_COMMAND: usize = 256;
const MAX_ATTEMPTS: u32 = 8;

#[derive(Clone)]
pub struct Repository {
    pub(super) client: Client,
    pub(super) bucket: BucketName,
    pub(super) name: String,
}

/// An entry of the log.
#[derive(Clone, Copy)]
pub(super) struct LogEntry {
    sequence: u64,
    file: FileId,
    /// When the entry was written, by the cluster's clock.
    pub(super) written_ms: u64,
}

/// The error after which [`with_retries`] starts again.
pub(super) fn superseded() -> TransferError {
    let reason = "other commands keep changing the snapshots of this name";
    TransferError::new(ErrorCode::PreconditionFailed, reason)
        .with_hint("run the command again when they have finished")
}

/// Repeats `attempt` while another writer supersedes it.
pub(super) async fn with_retries<T>(
    mut attempt: impl AsyncFnMut() -> Result<T, TransferError>,
) -> Result<T, TransferError> {
    for number in 0..MAX_ATTEMPTS {
        match attempt().await {
            Err(error) if error.has_code(ErrorCode::PreconditionFailed) => {}
            outcome => return outcome,
        }

        // Writers that retry at the same moment would supersede each other again.
        let [jitter] = random::bytes();
        tokio::time::sleep(Duration::from_millis(u64::from(jitter) << number)).await;
    }
    Err(superseded())
}

impl Repository {
    pub fn new(client: Client, bucket: BucketName, name: &str) -> Result<Self, TransferError> {
        let prefix = format!("{name}/");
        let remote = RemotePrefix { bucket, prefix };
        remote.check_for_upload()?;
        if format!("/{name}/").contains(layout::SEPARATOR) {
            let reason = "the name of a snapshot cannot contain `.snapshots`";
            return Err(TransferError::usage_error(reason));
        }

        let repository = Self {
            client,
            bucket: remote.bucket,
            name: name.into(),
        };
        repository.block_name(FileId([0; 32]))?;
        Ok(repository)
    }

    /// Returns all repositories of a bucket. This lists the bucket's other objects too.
    pub async fn find_all(
        client: &Client,
        bucket: &BucketName,
    ) -> Result<Vec<Self>, TransferError> {
        let mut found = Vec::new();
        let mut after = None;
        loop {
            let separator = layout::SEPARATOR;
            let listing =
                client.list_delimited(bucket.clone(), "", separator, after, NAMES_PER_PAGE);
            let (page, more) = listing.await?;

            let names = page.iter().filter_map(|entry| match entry {
                ListEntry::Prefix { prefix } => prefix.as_str().strip_suffix(separator),
                ListEntry::Object(_) => None,
            });
            found.extend(names.flat_map(|name| Self::new(client.clone(), bucket.clone(), name)));

            after = page.last().filter(|_| more).map(|last| last.name().clone());
            if after.is_none() {
                return Ok(found);
            }
        }
    }

    /// Returns the snapshots, oldest first.
    pub async fn snapshots(&self) -> Result<Vec<Snapshot>, TransferError> {
        let catalog = self.catalog().await?;
        Ok(catalog.map(|catalog| catalog.snapshots).unwrap_or_default())
    }

    pub(super) async fn catalog(&self) -> Result<Option<Catalog>, TransferError> {
        let newest = with_retries(async || self.read_newest_entry().await).await?;
        Ok(newest.map(|(_, catalog)| catalog))
    }

    pub(super) fn no_such_snapshot(&self) -> TransferError {
        let Self { bucket, name, .. } = self;
        let reason = format!("{bucket}/{name} has no such snapshot");
        TransferError::new(ErrorCode::NotFound, reason)
            .with_hint(format!("`wmall snapshot ls {bucket}` lists the snapshots"))
    }

    fn block_name(&self, key: FileId) -> Result<ObjectName, TransferError> {
        ObjectName::new(layout::block_name(&self.name, key)).map_err(TransferError::usage_error)
    }

    fn log_entry_name(&self, sequence: u64) -> Result<ObjectName, TransferError> {
        let name = layout::log_entry_name(&self.name, sequence);
        ObjectName::new(name).map_err(TransferError::usage_error)
    }

    async fn newest_entry(&self) -> Result<Option<LogEntry>, TransferError> {
        let prefix = layout::log_prefix(&self.name);
        let (page, _) = self
            .client
            .list(self.bucket.clone(), prefix, None, 1)
            .await?;
        let Some(ObjectEntry { name, record }) = page.into_iter().next() else {
            return Ok(None);
        };

        let sequence = layout::log_entry_sequence(&self.name, name.as_str()).ok_or_else(|| {
            let reason = format!("the object {name} is not an entry of the snapshots' log");
            TransferError::new(ErrorCode::Corrupt, reason).with_hint("remove it with `wmall rm`")
        })?;
        Ok(Some(LogEntry {
            sequence,
            file: record.file,
            written_ms: record.modified_ms,
        }))
    }

    pub(super) async fn read_newest_entry(
        &self,
    ) -> Result<Option<(LogEntry, Catalog)>, TransferError> {
        let Some(entry) = self.newest_entry().await? else {
            return Ok(None);
        };

        let name = self.log_entry_name(entry.sequence)?;
        let source = Source::Object(self.bucket.clone(), name.clone());
        match self.client.read(&source, BLOCK_BYTES).await {
            Err(error) if error.code() == ErrorCode::NotFound => Err(superseded()),
            // Starting a new catalog unasked would remove the blocks of every earlier snapshot.
            Err(error) if error.code() == ErrorCode::Unavailable => {
                let object = format!("{}/{name}", self.bucket);
                Err(TransferError::from(error).about(&object).with_hint(format!(
                    "this object lists the snapshots; if it is lost and no mirror can repair it, `wmall lost accept {object}` gives them up, and you can publish again"
                )))
            }
            json => Ok(Some((entry, Catalog::decode(&json?)?))),
        }
    }

    /// Stops the removals of all earlier writers. Returns the entry that does so, and the current catalog.
    pub(super) async fn claim(&self) -> Result<(LogEntry, Catalog), TransferError> {
        if !self.client.supports_guarded_removals().await? {
            let error = TransferError::new(ErrorCode::Unsupported, "this needs feature level 9");
            return Err(error.with_hint(
                "upgrade every process to the new release, then run `wmall upgrade finalize`",
            ));
        }

        let (previous, catalog) = match self.read_newest_entry().await? {
            Some((entry, catalog)) => (Some(entry), catalog),
            None => {
                let keys = self.client.seal_keys(&self.bucket).await?;
                (None, Catalog::new(keys.map(|_| random::bytes())))
            }
        };
        Ok((self.append(previous, &catalog).await?, catalog))
    }

    /// Writes the entry that follows `previous`, unless another writer has done so.
    pub(super) async fn append(
        &self,
        previous: Option<LogEntry>,
        catalog: &Catalog,
    ) -> Result<LogEntry, TransferError> {
        let sequence = previous.map_or(0, |entry| entry.sequence.saturating_add(1));
        let options = PutOptions {
            object: Some((self.bucket.clone(), self.log_entry_name(sequence)?)),
            condition: Condition::Absent,
            ..PutOptions::default()
        };
        let json = catalog.encode(random::bytes())?;
        self.client.put(&mut &json[..], &options).await?;

        // The name is also free if later writers have pruned that entry.
        let newest = self.newest_entry().await?;
        let own = newest.filter(|entry| entry.sequence == sequence);
        own.ok_or_else(superseded)
    }

    pub(super) async fn read_block(&self, key: FileId) -> Result<Vec<u8>, TransferError> {
        let source = Source::Object(self.bucket.clone(), self.block_name(key)?);
        Ok(self.client.read(&source, BLOCK_BYTES).await?)
    }

    /// Stores a block, and returns whether its bytes had to be sent.
    pub(super) async fn put_block(&self, key: FileId, block: &[u8]) -> Result<bool, TransferError> {
        // Sealing makes a block slightly larger. It should still be one chunk.
        let keys = self.client.seal_keys(&self.bucket).await?;
        let options = PutOptions {
            object: Some((self.bucket.clone(), self.block_name(key)?)),
            chunk_size: Some(keys.map_or(1, |_| 2) * BLOCK_BYTES as u32),
            ..PutOptions::default()
        };

        let mut input = Cursor::new(block);
        let stored = self.client.put_seekable(&mut input, &options).await?;
        Ok(stored.known_chunks < stored.chunks)
    }

    /// Returns the next page of the objects under `prefix`, which is empty at the end.
    async fn list_after(
        &self,
        prefix: &str,
        after: &mut Option<ObjectName>,
    ) -> Result<Vec<ObjectEntry>, TransferError> {
        let bucket = self.bucket.clone();
        let listing = self
            .client
            .list(bucket, prefix.into(), after.clone(), NAMES_PER_PAGE);
        let (page, _) = listing.await?;

        if let Some(last) = page.last() {
            *after = Some(last.name.clone());
        }
        Ok(page)
    }

    /// Calls `visit` with the key and the record of each stored block.
    pub(super) async fn list_blocks(
        &self,
        mut visit: impl AsyncFnMut(FileId, ObjectRecord) -> Result<(), TransferError>,
    ) -> Result<(), TransferError> {
        let prefix = layout::blocks_prefix(&self.name);
        let mut after = None;
        loop {
            let page = self.list_after(&prefix, &mut after).await?;
            if page.is_empty() {
                return Ok(());
            }

            for ObjectEntry { name, record } in page {
                if let Some(Ok(key)) = name.as_str().strip_prefix(&prefix).map(str::parse) {
                    visit(key, record).await?;
                }
            }
        }
    }

    /// Returns for how long the bucket protects a new snapshot, by its retention or by its default Object Lock.
    pub(super) async fn protection_ms(&self) -> Result<u64, TransferError> {
        let bucket = self.client.bucket(self.bucket.clone()).await?;
        let lock_ms = match self.client.versioning(self.bucket.clone()).await? {
            Versioning::Locking(Some(default)) => default.period_ms,
            _ => 0,
        };
        Ok(bucket.rules.retention_ms.max(lock_ms))
    }

    pub(super) async fn renew_retention(
        &self,
        keys: impl Iterator<Item = FileId>,
    ) -> Result<(), TransferError> {
        let mut names = keys.flat_map(|key| self.block_name(key));
        while let batch = Vec::from_iter(names.by_ref().take(NAMES_PER_COMMAND))
            && !batch.is_empty()
        {
            self.client
                .renew_retention(self.bucket.clone(), batch)
                .await?;
        }
        Ok(())
    }

    /// Removes blocks for as long as `own` is the newest entry of the log.
    pub(super) async fn remove_blocks(
        &self,
        own: LogEntry,
        keys: impl Iterator<Item = FileId>,
        purge: bool,
    ) -> Result<(), TransferError> {
        let names = keys.flat_map(|key| self.block_name(key));
        self.remove_while_newest(own, names, purge).await
    }

    /// Removes the entries before `own`. The oldest goes first, so that no entry outlives its successor and passes for
    /// the newest again.
    pub(super) async fn prune_log(&self, own: LogEntry, purge: bool) -> Result<(), TransferError> {
        let prefix = layout::log_prefix(&self.name);
        let mut after = Some(self.log_entry_name(own.sequence)?);
        let mut names = Vec::new();
        while let page = self.list_after(&prefix, &mut after).await?
            && !page.is_empty()
        {
            names.extend(page.into_iter().map(|entry| entry.name));
        }

        let oldest_first = names.into_iter().rev();
        self.remove_while_newest(own, oldest_first, purge).await
    }

    async fn remove_while_newest(
        &self,
        own: LogEntry,
        mut names: impl Iterator<Item = ObjectName>,
        purge: bool,
    ) -> Result<(), TransferError> {
        let own_name = self.log_entry_name(own.sequence)?;
        let next_name = self.log_entry_name(own.sequence.saturating_add(1))?;
        let guards = [
            (own_name, Condition::Match(own.file)),
            (next_name, Condition::Absent),
        ];

        while let batch = Vec::from_iter(names.by_ref().take(NAMES_PER_COMMAND))
            && !batch.is_empty()
        {
            self.client
                .remove_guarded(self.bucket.clone(), batch, guards.clone(), purge)
                .await?;
        }
        Ok(())
    }
}
