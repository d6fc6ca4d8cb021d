//! Access to the archive's two buckets: a long-term one for sealed segments and their proofs, and a
//! short-term one for tails and snapshots.
//!
//! Every validator can write to them, and one may be hostile. A name is therefore valid only if it points to
//! the file whose id it contains. If an invalid object has taken a name, the file is stored under that name
//! with a random suffix.

use std::io::Cursor;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::fs::File;
use tokio::io::{AsyncRead, AsyncSeek, AsyncSeekExt, AsyncWriteExt};
use wmall_archive::{
    ArchiveName, CHUNK_SIZE, Kind, SegmentReader, SegmentStart, SegmentTable, StoredBlock,
    long_bucket, short_bucket,
};
use wmall_client_store::{Client, ClientConfig, Download, PutOptions, SealKeys, Source};
use wmall_manifest::Manifest;
use wmall_proto::file::ObjectEntry;
use wmall_proto::rpc::{Ack, Condition};
use wmall_proto::{BucketName, ErrorCode, ObjectName};
use wmall_rbft::{ChainId, Epoch, Sequence};

use super::calls::{with_progress_timeout, with_store_timeout};
use super::candidates::{CandidateListing, LIST_PAGE_SIZE, LoggedInvalidObjects, StoredFile};
use super::error::ArchiveError;
use super::keys::ChannelKeys;
use super::pipe::BlockingPipeReader;
use crate::fault_point::FaultPoint;
use crate::storage::file_id::file_id;
use crate::storage::key_records::KeyRecords;
use crate::storage::ledger::Ledger;

/// Minimum retention period of the long-term bucket, in milliseconds.
const MIN_BUCKET_RETENTION_MS: u64 = 365 * 86_400_000;
/// Number of chunks of a file that are read back before it counts as archived.
const CHUNKS_TO_READ_BACK: usize = 2;
/// Maximum number of names to try when storing one file.
const MAX_NAME_ATTEMPTS: usize = 3;
/// Size of the prefix of a segment that is read to get its header.
const HEADER_READ_BYTES: u64 = 8 << 10;
/// How many bytes at the end of a segment are read in the first attempt to get its table of block
/// offsets.
const INITIAL_SEGMENT_TABLE_READ_BYTES: u64 = 64 << 10;
/// Size of the largest segment table that is read.
const MAX_TABLE_BYTES: u64 = 16 << 20;
/// Maximum number of bytes downloaded to read one block. A segment's table has the offsets of only
/// some blocks, so the download spans all blocks between two such offsets.
const MAX_DOWNLOAD_BYTES_PER_BLOCK_READ: u64 = 256 << 20;

/// How the store currently protects archived segments against loss. A validator checks this before
/// it prunes its own copies of the blocks.
pub(crate) struct StoreProtection {
    /// The bucket of sealed segments.
    pub(crate) bucket: BucketName,
    pub(crate) survives_node_loss: bool,
    pub(crate) retention_ms: u64,
    /// The version of the store's cluster map. A jump in it shows that the store's metadata was
    /// restored from a backup.
    pub(crate) map_version: u64,
}

/// A client for the archive's two buckets.
pub(crate) struct ArchiveBuckets {
    pub(super) store: Client,
    long_term: BucketName,
    short_term: BucketName,
    /// Whether `check_buckets_and_retention` has succeeded.
    is_checked: AtomicBool,
    reported: LoggedInvalidObjects,
    key_records: Option<Arc<KeyRecords>>,
}

impl ArchiveBuckets {
    /// Creates the client. Does not connect to the store yet.
    pub(crate) async fn open(config: &ClientConfig, ledger: &Ledger) -> Result<Self, ArchiveError> {
        Self::open_for_chain(config, &ledger.chain, ledger.key_records.clone()).await
    }

    pub(super) async fn open_for_chain(
        config: &ClientConfig,
        chain: &ChainId,
        key_records: Option<Arc<KeyRecords>>,
    ) -> Result<Self, ArchiveError> {
        let long = long_bucket(chain)?;
        let short = short_bucket(chain)?;
        Ok(Self {
            store: Client::open(config).await?,
            long_term: long,
            short_term: short,
            is_checked: AtomicBool::new(false),
            reported: LoggedInvalidObjects::default(),
            key_records,
        })
    }

    fn channel_keys(&self) -> Option<ChannelKeys<'_>> {
        Some(ChannelKeys {
            store: &self.store,
            bucket: &self.long_term,
            records: self.key_records.as_ref()?,
        })
    }

    /// Returns the key that encrypts a channel's files that end at `height`, or `None` for any other chain.
    pub(super) async fn encryption_key_at_height(
        &self,
        ledger: &Ledger,
        height: Sequence,
    ) -> Result<Option<SealKeys>, ArchiveError> {
        let Some(keys) = self.channel_keys() else {
            return Ok(None);
        };
        keys.ensure_encryption_key(ledger, height).await.map(Some)
    }

    /// Checks that both buckets exist and that the long-term one has enough retention. Without retention, any
    /// validator could delete the chain.
    pub(crate) async fn check_buckets_and_retention(&self) -> Result<(), ArchiveError> {
        if self.is_checked.load(Ordering::Relaxed) {
            return Ok(());
        }

        let long = with_store_timeout(self.store.bucket(self.long_term.clone())).await?;
        if long.rules.retention_ms < MIN_BUCKET_RETENTION_MS {
            return Err(ArchiveError::Retention(self.long_term.clone()));
        }

        with_store_timeout(self.store.bucket(self.short_term.clone())).await?;
        self.is_checked.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the interval of a periodic check of the archive. The interval is longer if the store
    /// is at another site, because traffic between sites costs money.
    pub(super) fn periodic_check_interval(
        &self,
        within_site: std::time::Duration,
    ) -> std::time::Duration {
        if self.store.is_wide_area() {
            10 * within_site
        } else {
            within_site
        }
    }

    /// Reads how the store protects sealed segments at this moment.
    pub(crate) async fn read_store_protection(&self) -> Result<StoreProtection, ArchiveError> {
        let bucket = with_store_timeout(self.store.bucket(self.long_term.clone())).await?;
        let map = with_store_timeout(self.store.current_topology()).await?;
        let scheme = map.pools.get(&bucket.pool).map(|table| table.pool.scheme);
        Ok(StoreProtection {
            survives_node_loss: scheme.is_some_and(|scheme| scheme.width() > scheme.needed()),
            retention_ms: bucket.rules.retention_ms,
            bucket: bucket.name,
            map_version: map.version,
        })
    }

    pub(super) fn bucket_of(&self, kind: Kind) -> &BucketName {
        match kind {
            Kind::Segment | Kind::Checkpoint | Kind::Epoch => &self.long_term,
            Kind::Tail | Kind::Snapshot | Kind::Part | Kind::History => &self.short_term,
        }
    }

    fn list_candidate_files<'a>(
        &'a self,
        buckets: impl IntoIterator<Item = &'a BucketName>,
        prefix: String,
        range: (Option<ObjectName>, Option<ObjectName>),
    ) -> CandidateListing<'a> {
        CandidateListing::new(&self.store, &self.reported, buckets, prefix, range)
    }

    /// Lists the files of `kind` whose last block is in `from..=until`, ordered by last block.
    ///
    /// There can be any number of bogus names beyond the end of the chain, so `until` should be a height that
    /// the caller knows to exist, if it has one.
    pub(crate) fn list_files_ending_between(
        &self,
        kind: Kind,
        from: Sequence,
        until: Sequence,
    ) -> Result<CandidateListing<'_>, ArchiveError> {
        let end = Sequence(until.0.saturating_add(1));
        let range = (
            Some(ArchiveName::before(kind, from)?),
            Some(ArchiveName::before(kind, end)?),
        );
        Ok(self.list_candidate_files([self.bucket_of(kind)], kind.prefix().into(), range))
    }

    /// Lists the certificates of both buckets for files that end after `height`.
    pub(crate) fn certificates_after(
        &self,
        height: Sequence,
    ) -> Result<CandidateListing<'_>, ArchiveError> {
        let from = ArchiveName::before(Kind::Checkpoint, height.next())?;
        Ok(self.list_candidate_files(
            [&self.long_term, &self.short_term],
            Kind::Checkpoint.prefix().into(),
            (Some(from), None),
        ))
    }

    /// Whether a file of `kind` ends at block `from` or later.
    pub(crate) async fn has_file_ending_at_or_after(
        &self,
        kind: Kind,
        from: Sequence,
    ) -> Result<bool, ArchiveError> {
        Ok(self
            .list_files_ending_between(kind, from, Sequence(u64::MAX))?
            .next()
            .await?
            .is_some())
    }

    /// Lists the files of `kind` whose last block is `height`. Certificates are listed from both
    /// buckets, because the certificate of a tail (a copy of the still unsealed segment) is kept in
    /// the short-term bucket.
    pub(crate) fn list_files_ending_at(
        &self,
        kind: Kind,
        height: Sequence,
    ) -> Result<CandidateListing<'_>, ArchiveError> {
        let prefix = format!("{}-", ArchiveName::before(kind, height)?);
        let buckets = [&self.long_term, &self.short_term];
        let buckets = buckets
            .into_iter()
            .filter(|bucket| kind == Kind::Checkpoint || *bucket == self.bucket_of(kind));
        Ok(self.list_candidate_files(buckets, prefix, (None, None)))
    }

    /// Logs a file that failed verification, once per name.
    pub(crate) fn report_invalid(&self, stored: StoredFile) {
        self.reported.log_once(stored.object);
    }

    /// Looks up a file by its archive name, with or without a random suffix.
    pub(crate) async fn find(
        &self,
        name: &ArchiveName,
    ) -> Result<Option<StoredFile>, ArchiveError> {
        self.find_in_bucket(self.bucket_of(name.kind), name).await
    }

    async fn find_in_bucket(
        &self,
        bucket: &BucketName,
        name: &ArchiveName,
    ) -> Result<Option<StoredFile>, ArchiveError> {
        self.list_candidate_files([bucket], name.to_string(), (None, None))
            .next()
            .await
    }

    /// Uploads the file at `path` under its archive name. A channel's file must already be encrypted.
    pub(crate) async fn put(
        &self,
        name: &ArchiveName,
        path: &Path,
    ) -> Result<StoredFile, ArchiveError> {
        self.put_in_bucket(
            self.bucket_of(name.kind),
            name,
            &mut File::open(path).await?,
        )
        .await
    }

    /// Uploads `bytes` under a name derived from their kind, height and content: to the long-term bucket if
    /// `is_permanent`, otherwise to the short-term one.
    pub(crate) async fn put_bytes(
        &self,
        kind: Kind,
        at: Sequence,
        bytes: Vec<u8>,
        is_permanent: bool,
    ) -> Result<(), ArchiveError> {
        let name = ArchiveName {
            kind,
            last: at,
            first: at,
            file: file_id(&bytes[..])?,
        };

        let bucket = if is_permanent {
            &self.long_term
        } else {
            &self.short_term
        };
        self.put_in_bucket(bucket, &name, &mut Cursor::new(bytes))
            .await
            .map(|_| ())
    }

    /// Uploads the certified checkpoint that ends an epoch, unless the store already has it.
    pub(crate) async fn put_epoch_end(
        &self,
        epoch: Epoch,
        bytes: Vec<u8>,
    ) -> Result<(), ArchiveError> {
        let at = Sequence(epoch.0);
        let name = ArchiveName {
            kind: Kind::Epoch,
            last: at,
            first: at,
            file: file_id(&bytes[..])?,
        };

        if self.find(&name).await?.is_none() {
            self.put_in_bucket(&self.long_term, &name, &mut Cursor::new(bytes))
                .await?;
        }
        Ok(())
    }

    async fn put_in_bucket<R: AsyncRead + AsyncSeek + Unpin>(
        &self,
        bucket: &BucketName,
        name: &ArchiveName,
        content: &mut R,
    ) -> Result<StoredFile, ArchiveError> {
        let mut object = name.object()?;
        let has_blocks = matches!(name.kind, Kind::Segment | Kind::Tail);

        for _ in 0..MAX_NAME_ATTEMPTS {
            let put = with_progress_timeout(async |progress| {
                let options = PutOptions {
                    chunk_size: Some(CHUNK_SIZE),
                    ack: Ack::Quorum,
                    object: Some((bucket.clone(), object.clone())),
                    condition: Condition::Absent,
                    progress: Some(Arc::new(move |bytes| {
                        if has_blocks {
                            FaultPoint::ChunkPut.reach();
                        }
                        progress(bytes);
                    })),
                    ..PutOptions::default()
                };
                self.store.put_seekable(content, &options).await
            });
            match put.await {
                Err(ArchiveError::Store(error))
                    if error.code() == ErrorCode::PreconditionFailed => {}
                put => {
                    return put.map(|_| StoredFile {
                        name: *name,
                        object,
                        written_ms: wmall_runtime::clock::now_ms(),
                    });
                }
            }

            // The name is taken, either by the same file from a faster validator or by an invalid object.
            if let Some(stored) = self.find_in_bucket(bucket, name).await? {
                return Ok(stored);
            }

            content.rewind().await?;
            object = name.object_with(u64::from_le_bytes(wmall_runtime::random::bytes()))?;
        }

        Err(ArchiveError::NotProven(format!(
            "cannot store {name}: other files have taken every name that was tried"
        )))
    }

    /// Checks that the object still points to the file, that enough disks attest to its chunks, and that a
    /// sample of them can be read.
    pub(crate) async fn verify_durable(
        &self,
        StoredFile { name, object, .. }: &StoredFile,
    ) -> Result<Manifest, ArchiveError> {
        let source = Source::Object(self.bucket_of(name.kind).clone(), object.clone());
        let (manifest, _) = with_store_timeout(self.store.manifest(&source)).await?;
        if manifest.id() != name.file {
            return Err(ArchiveError::NotProven(format!(
                "{name} is no longer in the store"
            )));
        }

        with_store_timeout(
            self.store
                .check(name.file, Ack::Quorum, CHUNKS_TO_READ_BACK),
        )
        .await?;
        Ok(manifest)
    }

    /// Returns the manifest of a file.
    pub(crate) async fn manifest(&self, name: &ArchiveName) -> Result<Manifest, ArchiveError> {
        Ok(
            with_store_timeout(self.store.manifest(&Source::File(name.file)))
                .await?
                .0,
        )
    }

    /// Reads a file directly from the data nodes into `path`, for when the metadata nodes no longer know it.
    pub(crate) async fn download_from_data_nodes(
        &self,
        manifest: &Manifest,
        path: &Path,
    ) -> Result<(), ArchiveError> {
        let mut file = File::create(path).await?;
        with_progress_timeout(|progress| self.store.salvage(manifest, &mut file, Some(progress)))
            .await
    }

    /// Reads only a segment's header, so that an invalid file can be rejected without a full download.
    pub(crate) async fn read_header(
        &self,
        name: &ArchiveName,
        chain: &ChainId,
    ) -> Result<SegmentStart, ArchiveError> {
        let bytes = read_to_end(
            self.start_download(name, Some(0..HEADER_READ_BYTES), HEADER_READ_BYTES)
                .await?,
        )
        .await?;
        Ok(SegmentReader::open(&bytes[..], chain)?.start().clone())
    }

    /// Reads one block from a segment, using the segment's table to download only the range that contains it.
    pub(crate) async fn read_block(
        &self,
        name: &ArchiveName,
        height: Sequence,
        chain: &ChainId,
    ) -> Result<StoredBlock, ArchiveError> {
        let missing = || ArchiveError::NotProven(format!("{name} does not contain block {height}"));
        let whole = self.start_download(name, None, u64::MAX).await?;
        let size = whole.size();

        let mut wanted = INITIAL_SEGMENT_TABLE_READ_BYTES;
        let table = loop {
            let end = size.saturating_sub(wanted)..size;
            let bytes = read_to_end(whole.range(end)?).await?;
            match SegmentTable::read(&bytes)? {
                Ok(table) => break table,
                Err(more) if more > wanted && more <= MAX_TABLE_BYTES.min(size) => wanted = more,
                Err(_) => return Err(missing()),
            }
        };

        let place = table.place(height).ok_or_else(missing)?;
        let bytes = read_to_end(
            self.start_download(
                name,
                Some(place.bytes.clone()),
                MAX_DOWNLOAD_BYTES_PER_BLOCK_READ,
            )
            .await?,
        )
        .await?;

        let mut reader = SegmentReader::resume(&bytes[..], chain, &place);
        loop {
            let block = reader.next_block()?.ok_or_else(missing)?;
            if block.header.sequence == height {
                return Ok(block);
            }
        }
    }

    /// Downloads a file to `path`. `bounds` is the maximum valid size and the available disk space, in bytes.
    pub(crate) async fn download_to_file(
        &self,
        name: &ArchiveName,
        path: &Path,
        bounds: (u64, u64),
    ) -> Result<(), ArchiveError> {
        self.download_and_stream(name, path, bounds, |_| Ok(()))
            .await
    }

    /// Like [`Self::download_to_file`], and also streams the bytes to `read` on a blocking thread.
    ///
    /// A store or disk error takes precedence over the reader's error, since the reader only sees a truncated
    /// file.
    pub(crate) async fn download_and_stream<T: Send + 'static>(
        &self,
        name: &ArchiveName,
        path: &Path,
        (max, free_bytes): (u64, u64),
        read: impl FnOnce(BlockingPipeReader) -> Result<T, ArchiveError> + Send + 'static,
    ) -> Result<T, ArchiveError> {
        let mut download = self.start_download(name, None, max).await?;
        if download.length() > free_bytes {
            return Err(ArchiveError::Io(std::io::ErrorKind::StorageFull.into()));
        }

        let mut file = File::create(path).await?;
        let (parts, pipe) = BlockingPipeReader::new();
        let reading = wmall_tasks::blocking(move || read(pipe));
        while let Some(part) = with_store_timeout(download.next()).await? {
            file.write_all(&part).await?;
            // The reader may finish before the end of the file.
            let _ = parts.send(part).await;
        }

        drop(parts);
        file.flush().await?;
        reading.await.map_err(|_| ArchiveError::Ended)?
    }

    /// Downloads a small file of at most `max` bytes into memory.
    pub(crate) async fn download_to_memory(
        &self,
        name: &ArchiveName,
        max: u64,
    ) -> Result<Vec<u8>, ArchiveError> {
        read_to_end(self.start_download(name, None, max).await?).await
    }

    /// Starts downloading a file or a range of it. Fails if that is longer than `max` bytes.
    async fn start_download(
        &self,
        name: &ArchiveName,
        range: Option<Range<u64>>,
        max: u64,
    ) -> Result<Download, ArchiveError> {
        // Certificates and epoch records are not encrypted, so that a validator without keys can detect a fork.
        let download = match self
            .channel_keys()
            .filter(|_| !matches!(name.kind, Kind::Checkpoint | Kind::Epoch))
        {
            Some(keys) => keys.download_and_decrypt(name.file, range).await?,
            None => with_store_timeout(self.store.get(&Source::File(name.file), range)).await?,
        };

        match download.length() {
            length if length > max => Err(ArchiveError::NotProven(format!(
                "{name} is too large: {length} bytes"
            ))),
            _ => Ok(download),
        }
    }

    /// Removes from the short-term bucket the files of these kinds that end below `before`, and any invalid
    /// objects whose names sort among them.
    pub(crate) async fn remove_files_before(
        &self,
        kinds: &[Kind],
        before: Sequence,
    ) -> Result<(), ArchiveError> {
        for kind in kinds {
            let until = ArchiveName::before(*kind, before)?;
            let mut after = None;
            loop {
                let listing = self.store.list(
                    self.short_term.clone(),
                    kind.prefix().into(),
                    after,
                    LIST_PAGE_SIZE,
                );
                let (entries, has_more) = with_store_timeout(listing).await?;
                after = entries.last().map(|entry| entry.name.clone());
                let is_last = !has_more || after.as_ref().is_none_or(|last| *last >= until);

                for entry in entries.into_iter().filter(|entry| entry.name < until) {
                    self.remove_object(entry).await?;
                }
                if is_last {
                    break;
                }
            }
        }
        Ok(())
    }

    async fn remove_object(&self, entry: ObjectEntry) -> Result<(), ArchiveError> {
        let if_unchanged = Condition::Match(entry.record.file);
        match with_store_timeout(self.store.remove(
            self.short_term.clone(),
            entry.name,
            if_unchanged,
            false,
        ))
        .await
        {
            // Another validator has already removed or replaced the object.
            Err(ArchiveError::Store(error))
                if matches!(
                    error.code(),
                    ErrorCode::NotFound | ErrorCode::PreconditionFailed
                ) =>
            {
                Ok(())
            }
            removed => removed.map(|_| ()),
        }
    }

    /// Closes the connections to the store.
    pub(crate) async fn close(&self) {
        self.store.close().await;
    }
}

async fn read_to_end(download: Download) -> Result<Vec<u8>, ArchiveError> {
    let mut bytes = Vec::new();
    with_store_timeout(download.copy_to(&mut bytes, None)).await?;
    Ok(bytes)
}
