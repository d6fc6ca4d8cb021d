//! An upload in progress: sends chunks concurrently, and commits them in parts as they become durable.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tracing::Instrument;
use wmall_base::flips::may_flip;
use wmall_manifest::guard::GuardedBytes;
use wmall_manifest::{Block, Manifest};
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::chunk::{ChunkCommit, MAX_CHUNKS_PER_COMMIT};
use wmall_proto::rpc::batch::MAX_PIECE_BYTES;
use wmall_proto::rpc::{Ack, CommitOutcome, CommitRequest, Condition, MetadataRequest, Response};
use wmall_proto::versions::{Properties, VersionOutcome};
use wmall_proto::{BucketName, ChunkId, ErrorCode, FileId, PoolId, RpcError, UploadId};
use wmall_tasks::SpawnBoxed;
use wmall_transport::progress::inherit;

use super::chunk::{ChunkPut, ChunkReceipts};
use super::lease::Lease;
use super::options::{PutOptions, PutSummary};
use super::quota::QuotaGuard;
use crate::error::ClientError;
use crate::seal::{BindingSubject, SealKeys};
use crate::store::{ClientInner, Progress, unexpected_response};

/// Maximum bytes of chunks in flight.
const MAX_BYTES_IN_FLIGHT: usize = 48 << 20;
/// Maximum number of chunks in flight, however small they are.
const MAX_CHUNKS_IN_FLIGHT: usize = 64;
/// Smaller chunks are sent without a deduplication query, which would cost as much as sending them.
const MIN_DEDUP_BYTES: usize = 256 << 10;

/// The state of one upload.
pub(super) struct Upload {
    store: Arc<ClientInner>,
    id: UploadId,
    /// Bytes sent by all passes over the input.
    sent_bytes: Arc<AtomicU64>,
    /// Bytes of the chunks that this pass has read.
    read_bytes: u64,
    pub(super) quota: Option<QuotaGuard>,
    pool: PoolId,
    /// Bucket of the object being written, if the file gets a name.
    bucket: Option<BucketName>,
    ack: Ack,
    /// Whether chunks that the cluster already stores may be claimed instead of sent.
    may_claim: bool,
    claimed_chunks: u64,
    /// Set when a partial commit was rejected because a chunk that was skipped as already stored
    /// has to be sent after all.
    must_resend: bool,
    /// Limits the bytes in flight, with one permit per byte.
    window: Arc<Semaphore>,
    running: JoinSet<Result<DurableChunk, RpcError>>,
    /// Durable chunks that are not committed yet, by chunk number.
    done: BTreeMap<usize, ChunkCommit>,
    ids: Vec<ChunkId>,
    committed_parts: u32,
    /// Number of replicas or shards that were missing in this upload's partial commits so far. Each
    /// has a repair ticket, which makes its disk fetch it later.
    tickets: u32,
    progress: Option<Progress>,
    bytes_done: u64,
    /// Set to commit the file with attributes.
    pub(super) annotation: Option<(Purpose, Attributes)>,
    /// Size of the content before it was sealed, if it was.
    pub(super) content_size: Option<u64>,
    /// The keys of a sealed bucket.
    pub(super) keys: Option<SealKeys>,
    /// The tags, lock and part list of the object. If set, the file is committed as an object
    /// version with these properties.
    pub(super) properties: Option<Box<Properties>>,
    /// See [`ObjectWriter::choose_condition_at_commit`](super::ObjectWriter::choose_condition_at_commit).
    pub(super) choose_condition: Option<Box<dyn Fn() -> Option<Condition> + Send + Sync>>,
}

/// A chunk that is durable in the cluster.
struct DurableChunk {
    number: usize,
    commit: ChunkCommit,
    /// Whether the cluster already stored the chunk, so that it was not sent.
    claimed: bool,
}

/// The outcome of one pass over the input.
pub(super) enum UploadAttemptOutcome {
    Done(PutSummary, VersionOutcome),
    /// Chunks must be sent again: a claimed chunk is missing or not durable enough, or a chunk was sent
    /// before a metadata restore.
    NeedChunks,
}

impl Upload {
    /// Creates an upload. Nothing is sent yet.
    pub(super) fn new(
        store: Arc<ClientInner>,
        lease: &Lease,
        pool: PoolId,
        options: &PutOptions,
        may_claim: bool,
    ) -> Self {
        Self {
            store,
            id: lease.upload(),
            sent_bytes: lease.sent_bytes(),
            read_bytes: 0,
            quota: options.object.as_ref().map(QuotaGuard::new),
            pool,
            bucket: options.object.as_ref().map(|(bucket, _)| bucket.clone()),
            ack: options.ack,
            may_claim,
            claimed_chunks: 0,
            must_resend: false,
            window: Arc::new(Semaphore::new(MAX_BYTES_IN_FLIGHT)),
            running: JoinSet::new(),
            done: BTreeMap::new(),
            ids: Vec::new(),
            committed_parts: 0,
            tickets: 0,
            progress: options.progress.clone(),
            bytes_done: 0,
            annotation: None,
            content_size: None,
            keys: None,
            properties: None,
            choose_condition: None,
        }
    }

    /// Lowers the limit on the bytes in flight. `bytes` must be at least the chunk size.
    pub(super) fn with_max_bytes_in_flight(self, bytes: usize) -> Self {
        Self {
            window: Arc::new(Semaphore::new(bytes)),
            ..self
        }
    }

    /// Adds a chunk that is committed in the upload's pool, without sending it.
    pub(super) async fn add_existing_chunk(
        &mut self,
        id: ChunkId,
        length: usize,
    ) -> Result<(), ClientError> {
        let number = self.ids.len();
        let commit = ChunkReceipts::default().into_commit(id, length, Vec::new());
        self.ids.push(id);
        self.record_durable_chunk(Ok(Ok(DurableChunk {
            number,
            commit,
            claimed: true,
        })))?;
        self.commit_full_parts().await
    }

    /// Like [`Self::add_existing_chunk`], before all other chunks.
    pub(super) async fn prepend_existing_chunk(
        &mut self,
        id: ChunkId,
        length: usize,
    ) -> Result<(), ClientError> {
        self.flush().await?;
        if self.committed_parts > 0 {
            return Err(RpcError::internal("the file's first chunks are committed already").into());
        }

        let later = std::mem::take(&mut self.done).into_iter();
        self.done = later.map(|(number, chunk)| (number + 1, chunk)).collect();
        self.ids.insert(0, id);
        self.record_durable_chunk(Ok(Ok(DurableChunk {
            number: 0,
            commit: ChunkReceipts::default().into_commit(id, length, Vec::new()),
            claimed: true,
        })))
    }

    pub(super) fn last_chunk_id(&self) -> Option<ChunkId> {
        self.ids.last().copied()
    }

    /// Starts uploading a chunk. First waits until the limits on chunks and bytes in flight leave
    /// room for it.
    pub(super) async fn start_chunk_upload(
        &mut self,
        bytes: GuardedBytes,
    ) -> Result<(), ClientError> {
        self.count_chunk(bytes.len()).await?;
        while self.running.len() >= MAX_CHUNKS_IN_FLIGHT {
            self.await_one_chunk().await?;
        }
        let permit = loop {
            match self
                .window
                .clone()
                .try_acquire_many_owned(bytes.len() as u32)
            {
                Ok(room) => break room,
                Err(_) => self.await_one_chunk().await?,
            }
        };

        let number = self.ids.len();
        let id = self.add_chunk_id(&bytes);

        let claim = self.may_claim && bytes.len() >= MIN_DEDUP_BYTES;
        let put = self.new_chunk_put();
        let putting = async move {
            let _permit = permit;
            let (commit, claimed) = match claim {
                true => put.upload_unless_already_stored(id, bytes).await?,
                false => (put.upload_chunk(id, bytes).await?, false),
            };
            Ok(DurableChunk {
                number,
                commit,
                claimed,
            })
        };
        self.running.spawn_boxed(inherit(putting).in_current_span());

        // Record the chunk uploads that have finished. There may now be enough of them for a
        // partial commit.
        while let Some(joined) = self.running.try_join_next() {
            self.record_durable_chunk(joined)?;
        }
        if self.done.len() > MAX_CHUNKS_PER_COMMIT {
            self.commit_full_parts().await?;
        }
        Ok(())
    }

    /// Hashes the next chunk. `ChunkPut::encode_shards` confirms later that the hash saw the right bytes.
    fn add_chunk_id(&mut self, chunk: &GuardedBytes) -> ChunkId {
        let bytes = chunk.unconfirmed();
        let id = ChunkId::of(&bytes);
        may_flip("hashed", &bytes);

        self.ids.push(id);
        id
    }

    /// Uploads the file's last chunk. If it is small and the only one, it may share a batch with other files.
    pub(super) async fn upload_last_chunk(
        &mut self,
        bytes: GuardedBytes,
    ) -> Result<(), ClientError> {
        if !self.ids.is_empty() || bytes.len() > MAX_PIECE_BYTES {
            return self.start_chunk_upload(bytes).await;
        }

        self.count_chunk(bytes.len()).await?;
        let id = self.add_chunk_id(&bytes);
        let commit = self.new_chunk_put().upload_small_chunk(id, bytes).await;
        self.record_durable_chunk(Ok(commit.map(|commit| DurableChunk {
            number: 0,
            commit,
            claimed: false,
        })))
    }

    /// Counts a chunk that is about to be sent, and fails if the upload has outgrown its bucket's quota.
    async fn count_chunk(&mut self, length: usize) -> Result<(), RpcError> {
        self.read_bytes += length as u64;
        self.check_quota(self.read_bytes).await?;
        self.sent_bytes.fetch_add(length as u64, Ordering::Relaxed);
        Ok(())
    }

    pub(super) async fn check_quota(&mut self, bytes: u64) -> Result<(), RpcError> {
        match &mut self.quota {
            Some(quota) => quota.check(&self.store, bytes).await,
            None => Ok(()),
        }
    }

    fn new_chunk_put(&self) -> ChunkPut {
        ChunkPut {
            store: self.store.clone(),
            upload: self.id,
            pool: self.pool,
            ack: self.ack,
        }
    }

    /// Returns how many more bytes can be sent before the limit on bytes in flight is reached.
    pub(super) fn free_window_bytes(&self) -> usize {
        self.window.available_permits()
    }

    /// Waits until no chunk is in flight.
    pub(super) async fn flush(&mut self) -> Result<(), ClientError> {
        while !self.running.is_empty() {
            self.await_one_chunk().await?;
        }
        Ok(())
    }

    async fn await_one_chunk(&mut self) -> Result<(), ClientError> {
        match self.running.join_next().await {
            Some(joined) => self.record_durable_chunk(joined),
            None => Ok(()),
        }
    }

    fn record_durable_chunk(
        &mut self,
        joined: Result<Result<DurableChunk, RpcError>, tokio::task::JoinError>,
    ) -> Result<(), ClientError> {
        let DurableChunk {
            number,
            commit,
            claimed,
        } = joined.map_err(RpcError::internal)??;

        self.bytes_done += u64::from(commit.length);
        self.claimed_chunks += u64::from(claimed);
        if let Some(progress) = &self.progress {
            progress(self.bytes_done);
        }
        self.done.insert(number, commit);
        Ok(())
    }

    /// Commits a large file incrementally. Each run of `MAX_CHUNKS_PER_COMMIT` consecutive chunks
    /// forms a part, which is committed once all its chunks are durable. Always leaves at least one
    /// chunk for the final commit.
    async fn commit_full_parts(&mut self) -> Result<(), ClientError> {
        while self.done.len() > MAX_CHUNKS_PER_COMMIT {
            let first = self.committed_parts as usize * MAX_CHUNKS_PER_COMMIT;
            let numbers = first..first + MAX_CHUNKS_PER_COMMIT;
            if !numbers.clone().all(|n| self.done.contains_key(&n)) {
                return Ok(());
            }

            let ids = self.ids[numbers.clone()].to_vec();
            let mut chunks: Vec<ChunkCommit> =
                numbers.filter_map(|n| self.done.remove(&n)).collect();
            chunks.push(self.put_manifest_block(Block::Part(ids).encode()).await?);
            let part = self.committed_parts;
            self.committed_parts += 1;

            // An earlier part was rejected, so the final commit would fail. Committing more parts is
            // pointless.
            if self.must_resend {
                continue;
            }

            let upload = self.id;
            let pool = self.pool;
            let ack = self.ack;
            let bucket = self.bucket.clone();
            let part = CommitRequest::Part {
                upload,
                pool,
                part,
                bucket,
                chunks,
                ack,
            };
            match self.commit(part).await? {
                Some((outcome, _)) => self.tickets += outcome.tickets,
                None => self.must_resend = true,
            }
        }
        Ok(())
    }

    /// Waits for all chunks to become durable, and commits the file.
    pub(super) async fn finish(
        mut self,
        size: u64,
        chunk_size: u32,
        options: &PutOptions,
    ) -> Result<UploadAttemptOutcome, ClientError> {
        let manifest = Manifest::new(size, chunk_size, self.ids.clone())?;

        // All chunk ids are known, so upload the manifest's root block concurrently with the last chunks.
        let mut root = JoinSet::new();
        let chunks = self.ids.chunks(MAX_CHUNKS_PER_COMMIT);
        let parts = (self.ids.len().saturating_sub(1)) / MAX_CHUNKS_PER_COMMIT;
        let parts = chunks
            .take(parts)
            .map(|ids| ChunkId::of(&Block::Part(ids.to_vec()).encode()))
            .collect();
        if let Some(block) = manifest.root_block(parts) {
            root.spawn_boxed(self.put_manifest_block(block).in_current_span());
        }

        self.flush().await?;
        self.commit_full_parts().await?;
        if self.must_resend {
            return Ok(UploadAttemptOutcome::NeedChunks);
        }

        let mut chunks: Vec<ChunkCommit> = std::mem::take(&mut self.done).into_values().collect();
        if let Some(stored) = root.join_next().await {
            chunks.push(stored.map_err(RpcError::internal)??);
        }

        if let Some(check) = &options.before_commit {
            check(manifest.id(), self.content_size.unwrap_or(size))?;
        }
        self.complete_attributes(options, manifest.id())?;

        let condition = self
            .choose_condition
            .as_ref()
            .map_or(Some(options.condition), |choose| choose());
        let changed =
            || RpcError::new(ErrorCode::PreconditionFailed, "the object may have changed");
        let commit = CommitRequest::File {
            upload: self.id,
            pool: self.pool,
            id: manifest.id(),
            size,
            chunk_size,
            object: options.object.clone(),
            condition: condition.ok_or_else(changed)?,
            parts: self.committed_parts,
            chunks,
            ack: self.ack,
        };
        let outcome = self.commit(commit).await.inspect_err(|_| {
            // The bucket may have been removed and recreated in another pool.
            options
                .object
                .iter()
                .for_each(|(bucket, _)| self.store.buckets.forget(bucket));
        })?;
        let Some((outcome, version)) = outcome else {
            return Ok(UploadAttemptOutcome::NeedChunks);
        };

        Ok(UploadAttemptOutcome::Done(
            PutSummary {
                id: manifest.id(),
                size: self.content_size.unwrap_or(size),
                chunks: manifest.chunks().len() as u64,
                known_chunks: self.claimed_chunks,
                new: outcome.new_file,
                tickets: self.tickets + outcome.tickets,
            },
            version,
        ))
    }

    /// Adds the attributes that depend on the file's id: the default ETag and, in a sealed bucket,
    /// the MAC that binds the content to the object's name. Encrypts the attributes if the bucket
    /// is sealed.
    fn complete_attributes(&mut self, options: &PutOptions, file: FileId) -> Result<(), RpcError> {
        if self.keys.as_ref().is_some_and(SealKeys::binds) {
            self.annotation
                .get_or_insert((Purpose::Object, Attributes::default()));
        }

        let (Some((purpose, attributes)), Some((bucket, name))) =
            (&mut self.annotation, &options.object)
        else {
            return Ok(());
        };

        if attributes.etag.is_empty() {
            attributes.etag = Attributes::default_etag(file);
        }
        if let Some(keys) = &self.keys {
            let subject = BindingSubject {
                bucket,
                name,
                purpose: *purpose,
                file,
            };
            *attributes = keys.seal_attributes(std::mem::take(attributes), Some(subject))?;
        }
        Ok(())
    }

    /// Stores a manifest block as a chunk, so that the file's chunk list can be recovered if the metadata is
    /// lost.
    fn put_manifest_block(
        &self,
        block: Vec<u8>,
    ) -> impl Future<Output = Result<ChunkCommit, RpcError>> + use<> {
        let put = self.new_chunk_put();
        let block = GuardedBytes::new(block.into());
        let id = ChunkId::of(&block.unconfirmed());
        async move { put.upload_chunk(id, block).await }
    }

    /// Sends a commit. Returns `None` if chunks have to be sent again.
    async fn commit(
        &self,
        commit: CommitRequest,
    ) -> Result<Option<(CommitOutcome, VersionOutcome)>, ClientError> {
        let request = |request| match (&commit, self.annotation.clone()) {
            (CommitRequest::File { .. }, Some(annotation)) => match self.properties.clone() {
                Some(properties) => MetadataRequest::StoreVersion {
                    request,
                    commit,
                    annotation,
                    properties,
                },
                None => MetadataRequest::Store {
                    request,
                    commit,
                    annotation,
                },
            },
            _ => MetadataRequest::Commit { request, commit },
        };

        match self.store.send_command(request).await {
            Ok(Response::Committed(outcome)) => Ok(Some((outcome, VersionOutcome::default()))),
            Ok(Response::Version(Some(outcome), version)) => Ok(Some((outcome, version))),
            Ok(Response::NeedChunks(_)) => Ok(None),
            Ok(_) => Err(unexpected_response().into()),
            // A disk was wiped or a replica set changed after the receipt was issued. A seekable reader can
            // start over.
            Err(error) if self.may_claim && error.code == ErrorCode::TooFewReceipts => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}
