//! Handles puts: receives and hashes a chunk, relays it to the other slots, writes the local piece and
//! collects the receipts.
//!
//! Replicas are relayed while the chunk is still arriving. Shards are encoded on this node, once the whole
//! chunk has been verified, unless a gateway sends each shard to its node.
//!
//! Two memory budgets (`room.rs`) bound the chunks and shards in flight: one for puts from clients, one for
//! relayed puts.

mod batch;
mod encode;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use wmall_manifest::PartHasher;
use wmall_manifest::guard::extend_checksum;
use wmall_proto::chunk::{DEFAULT_CHUNK_SIZE, MAX_CHUNK_SIZE, Shard};
use wmall_proto::clock::UPLOAD_SKEW_MS;
use wmall_proto::damage::Verdict;
use wmall_proto::receipt::SignedReceipt;
use wmall_proto::rpc::{Ack, MetadataRequest, PutOutcome, PutRequest, Response};
use wmall_proto::{ErrorCode, PgRow, Role, RpcError, Scheme};
use wmall_runtime::flips::may_flip;
use wmall_traces::Frame;
use wmall_transport::progress;
use wmall_transport::{Body, Endpoint, Holder, Members, check_length};

use self::encode::{EncodedChunk, encode_shards};
use crate::disk::{DiskStore, PieceHeader, PieceState, VerificationResult};
use crate::disks::Disks;
use crate::peers::examine;
use crate::relay::RelayTasks;
use crate::room::{POLL_INTERVAL, PutMemoryBudget, PutReservation, RESERVATION_STEP_BYTES};
use crate::topology_cache::{TopologyCache, TopologyView};
use crate::uncommitted::UncommittedChunks;

/// A put fails if no further bytes of its chunk arrive for this long.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(20);

/// Handler of put requests.
pub(crate) struct PutHandler {
    pub(crate) endpoint: Endpoint,
    map: Arc<TopologyCache>,
    disks: Arc<Disks>,
    uncommitted: Arc<UncommittedChunks>,
    metadata: Arc<Members>,
    /// Held while the cluster map is fetched, so that concurrent puts do not all request it.
    map_fetch_lock: tokio::sync::Mutex<()>,
    client_budget: Arc<PutMemoryBudget>,
    /// Separate memory budget for relayed puts. A primary waits for its relays, so a relay that had to wait
    /// for a primary could deadlock.
    relay_budget: Arc<PutMemoryBudget>,
}

impl PutHandler {
    pub(crate) fn new(
        endpoint: Endpoint,
        metadata: Arc<Members>,
        map: Arc<TopologyCache>,
        disks: Arc<Disks>,
        uncommitted: Arc<UncommittedChunks>,
        receive_bytes: u64,
    ) -> Self {
        let client_budget = PutMemoryBudget::for_clients(receive_bytes);
        let relay_budget = PutMemoryBudget::for_relays(receive_bytes);
        let map_fetch_lock = tokio::sync::Mutex::new(());
        Self {
            endpoint,
            map,
            disks,
            uncommitted,
            metadata,
            map_fetch_lock,
            client_budget,
            relay_budget,
        }
    }

    /// Stores a chunk or shard in one of this node's slots, and relays it to the slots that the request
    /// names.
    pub(crate) async fn put(
        &self,
        holder: &Holder,
        request: PutRequest,
        body: &mut Body,
    ) -> Result<PutOutcome, RpcError> {
        let from = holder.role;
        check_length_and_relays(from, &request)?;
        self.map.check_capacity_level(from)?;
        let known = self.cluster_map_for(std::slice::from_ref(&request)).await?;
        let (row, scheme) = replica_set_and_scheme(&known, &request)?;
        check_chunk_or_shard(from, &request, scheme)?;
        let disk = self.writable_disk_for(row, &request)?;
        self.charge_to_sender(holder, &request, scheme)?;

        let encodes = needs_erasure_coding_here(&request, scheme);
        let memory = memory_needed(&request, scheme);
        let budget = if from == Role::Data {
            &self.relay_budget
        } else {
            &self.client_budget
        };
        let reservation = budget.admit_put(holder, memory).await?;

        let mut relays = RelayTasks::new(self.endpoint.clone(), reservation.clone());
        let (shard, parts, crc) = if encodes {
            let chunk = receive_and_verify(&request, body, &relays, &reservation).await?;
            reservation.grow_to(memory).await;
            let slot = request.slot;
            let encoding =
                wmall_tasks::blocking(move || encode_shards(scheme, &chunk.parts, chunk.crc, slot));
            let EncodedChunk {
                pieces,
                shards,
                own_crc,
            } = encoding.await.map_err(RpcError::internal)??;

            relays.start(
                &request,
                scheme.piece_length(request.length),
                &known,
                row,
                &shards,
            );
            relays.send_shards(&pieces);

            let own = usize::from(request.slot);
            (Some(shards[own]), vec![pieces[own].clone()], own_crc)
        } else {
            relays.start(&request, request.length, &known, row, &[]);
            let ReceivedPiece { parts, crc } =
                receive_and_verify(&request, body, &relays, &reservation).await?;
            (request.shard, parts, crc)
        };
        reservation.stop_growing();
        relays.signal_end_of_data();

        let header = piece_header_for_put(&request, shard);
        let cold = is_cold(&request, scheme);
        let metadata = self.metadata.clone();
        relays.spawn_local_write(request.slot, async move {
            let verdict = examine(&metadata, header.key());
            store_or_reuse_piece(&disk, header, (parts, crc), cold, encodes, verdict).await
        });

        let (receipts, failures) = relays
            .collect_receipts(required_receipt_count(&request, scheme))
            .await;
        fail_on_local_error(request.slot, PutOutcome { receipts, failures })
    }

    /// Issues a receipt for a piece that this node already stores, after verifying it. Waits for
    /// the read permit only if there is a piece to verify.
    pub(crate) async fn claim_stored_piece<T>(
        &self,
        holder: &Holder,
        request: PutRequest,
        permit: impl Future<Output = Result<T, RpcError>>,
    ) -> Result<PutOutcome, RpcError> {
        self.map.check_capacity_level(holder.role)?;
        let known = self.cluster_map_for(std::slice::from_ref(&request)).await?;
        let (row, scheme) = replica_set_and_scheme(&known, &request)?;
        if scheme.is_striped() != request.shard.is_some() {
            let reason = "a claim must name a shard in an erasure-coded pool, and only there";
            return Err(RpcError::new(ErrorCode::BadRequest, reason));
        }

        let disk = self.writable_disk_for(row, &request)?;
        let header = piece_header_for_put(&request, request.shard);
        let missing = || {
            RpcError::not_found(format!(
                "intact piece of chunk {} on this node",
                request.chunk
            ))
        };
        disk.locate(&header.key())?.ok_or_else(missing)?;

        let _permit = permit.await?;
        let receipt = disk.retain_for_upload(header).await?.ok_or_else(missing)?;
        self.uncommitted.claim(
            holder,
            request.upload,
            header.key(),
            std::time::Instant::now(),
        );
        Ok(PutOutcome {
            receipts: vec![receipt],
            failures: Vec::new(),
        })
    }

    /// Returns the local disk for the request's slot, if it can accept the upload.
    fn writable_disk_for(
        &self,
        row: &PgRow,
        request: &PutRequest,
    ) -> Result<Arc<DiskStore>, RpcError> {
        let disk = self.local_disk_for_slot(row, request.slot)?;
        check_upload_start_time(&disk, request, self.map.now_ms())?;
        disk.check_writable()?;
        Ok(disk)
    }

    /// Counts the pieces of a put as uncommitted data of its sender. Fails if the sender has too much of that.
    fn charge_to_sender(
        &self,
        holder: &Holder,
        request: &PutRequest,
        scheme: Scheme,
    ) -> Result<(), RpcError> {
        let piece_bytes = match request.shard {
            Some(_) => request.length,
            None => scheme.piece_length(request.length),
        };
        let bytes = u64::from(piece_bytes) * (1 + request.relay.len() as u64);

        let chunk = piece_header_for_put(request, None).key();
        self.uncommitted.admit(
            holder,
            request.upload,
            chunk,
            bytes,
            std::time::Instant::now(),
        )
    }

    /// Returns the cluster time, in milliseconds since the Unix epoch.
    pub(crate) fn now_ms(&self) -> u64 {
        self.map.now_ms()
    }

    /// Returns this node's current cluster map.
    pub(crate) fn current_map(&self) -> TopologyView {
        self.map.get()
    }

    /// Returns the cluster map to check `requests` against. If the caller used a newer replica set version
    /// than this node knows, fetches the map instead of waiting for the next heartbeat.
    async fn cluster_map_for(&self, requests: &[PutRequest]) -> Result<TopologyView, RpcError> {
        let known = self.map.get();
        let is_known = |request: &PutRequest| {
            let row = known.topology.row_of(request.pool, &request.chunk);
            row.is_some_and(|(_, row)| row.version >= request.row_version)
        };
        if requests.iter().all(is_known) {
            return Ok(known);
        }

        let _one_at_a_time = self.map_fetch_lock.lock().await;
        let version = known.topology.version;
        if self.map.get().topology.version == version {
            let ask = MetadataRequest::GetTopology {
                known: self.map.version(),
            };
            if let Response::Topology(reply) = self.metadata.call(&ask.into()).await? {
                // A leader that was restored from a backup may lack certificate revocations that
                // this node's map has. Keep the old map in that case, so that the leader can read
                // them from it. A heartbeat brings the new map afterwards.
                if !known.has_revocations_missing_from(&reply) {
                    self.map.update(reply)?;
                }
            }
        }

        Ok(self.map.get())
    }

    fn local_disk_for_slot(&self, row: &PgRow, slot: u8) -> Result<Arc<DiskStore>, RpcError> {
        let id = row.slots.get(usize::from(slot)).copied();
        let disk = id.and_then(|id| self.disks.with_id(id));
        let elsewhere = || {
            RpcError::new(
                ErrorCode::StaleRow,
                format!("slot {slot} is not on this node"),
            )
        };
        disk.ok_or_else(elsewhere)
    }
}

/// Rejects a put with an invalid length, and a relayed put that asks for further relays.
fn check_length_and_relays(from: Role, request: &PutRequest) -> Result<(), RpcError> {
    if request.length == 0 || request.length > MAX_CHUNK_SIZE {
        let reason = format!(
            "invalid chunk size of {} bytes; it must be between 1 and {MAX_CHUNK_SIZE}",
            request.length
        );
        return Err(RpcError::new(ErrorCode::OutOfBounds, reason));
    }

    if from == Role::Data && !request.relay.is_empty() {
        return Err(RpcError::new(
            ErrorCode::Denied,
            "a relayed put cannot be relayed again",
        ));
    }
    Ok(())
}

/// Returns the replica set and the scheme of the request's chunk.
fn replica_set_and_scheme<'a>(
    known: &'a TopologyView,
    request: &PutRequest,
) -> Result<(&'a PgRow, Scheme), RpcError> {
    let row = known.replica_set(request.pool, &request.chunk, request.row_version)?;
    let missing = || RpcError::internal("the replica set's pool is missing from the cluster map");
    Ok((
        row,
        known
            .topology
            .pools
            .get(&request.pool)
            .ok_or_else(missing)?
            .pool
            .scheme,
    ))
}

fn piece_header_for_put(request: &PutRequest, shard: Option<Shard>) -> PieceHeader {
    let &PutRequest {
        pool,
        chunk,
        slot,
        upload,
        row_version,
        ..
    } = request;
    PieceHeader {
        pool,
        chunk,
        slot,
        upload,
        row_version,
        shard,
    }
}

/// Returns how many receipts a put waits for: a write quorum, or all of them with `Ack::All`. After
/// that, the remaining slots get only a short grace period.
fn required_receipt_count(request: &PutRequest, scheme: Scheme) -> usize {
    if request.ack == Ack::All {
        usize::MAX
    } else {
        scheme.quorum()
    }
}

/// Decides the result of a put to the local slot `own`. An error from the local disk fails the whole put. A
/// local timeout counts as just one failed slot, provided that another slot returned a receipt.
fn fail_on_local_error(own: u8, outcome: PutOutcome) -> Result<PutOutcome, RpcError> {
    let own = outcome.failures.iter().find(|f| f.slot == own);
    match own.filter(|f| f.error.code != ErrorCode::Timeout || outcome.receipts.is_empty()) {
        Some(refused) => Err(refused.error.clone()),
        None => Ok(outcome),
    }
}

fn hash_mismatch_error() -> RpcError {
    RpcError::new(
        ErrorCode::HashMismatch,
        "the received data does not match its hash",
    )
}

/// The verified bytes of a put, with their CRC.
struct ReceivedPiece {
    parts: Vec<Bytes>,
    crc: u32,
}

/// Receives exactly the announced number of bytes within the timeout, forwards each part to the relays, and
/// verifies the hash.
async fn receive_and_verify(
    request: &PutRequest,
    body: &mut Body,
    relays: &RelayTasks,
    reservation: &PutReservation,
) -> Result<ReceivedPiece, RpcError> {
    let _frame = Frame::enter("receiving");
    let mut hasher = PartHasher::default();
    let mut crc = 0;
    let mut held_back = None::<Bytes>;
    let receiving = read_body(
        body,
        request.length as usize,
        reservation,
        |part: &Bytes| {
            crc = extend_checksum(crc, part);
            hasher.update(part);
            // Hold back the last part until the hash is verified, so that no relay completes with bad data.
            if let Some(before) = held_back.replace(part.clone()) {
                relays.send_part_to_all(&before);
            }
        },
    );

    let late = |_| RpcError::new(ErrorCode::Timeout, "timed out receiving the chunk");
    let parts = progress::timeout(RECEIVE_TIMEOUT, receiving)
        .await
        .map_err(late)??;

    if hasher.finish() != expected_digest(request) {
        return Err(hash_mismatch_error());
    }
    if let Some(last) = &held_back {
        may_flip("primary", last);
        relays.send_part_to_all(last);
    }
    Ok(ReceivedPiece { parts, crc })
}

/// Reads `length` bytes, reserving memory before each step. Fails if the sender is too slow while other puts
/// wait for memory.
async fn read_body(
    body: &mut Body,
    length: usize,
    reservation: &PutReservation,
    mut each: impl FnMut(&Bytes) + Send,
) -> Result<Vec<Bytes>, RpcError> {
    let mut parts = Vec::new();
    let mut received = 0;
    let mut reserved = 0;
    loop {
        if received == reserved && reserved < length {
            reserved = length.min(reserved + RESERVATION_STEP_BYTES);
            reservation.grow_to(reserved as u64).await;
        }

        // At the end, try to read one more byte to detect a body that is too long.
        let most = (reserved - received).max(1);
        let next = match tokio::time::timeout(POLL_INTERVAL, body.next_of(most)).await {
            Ok(next) => next?,
            Err(_) => {
                reservation.check_sender_rate(received as u64)?;
                continue;
            }
        };
        reservation.check_sender_rate(received as u64)?;
        let Some(part) = next else { break };

        received += part.len();
        if received > length {
            break;
        }
        each(&part);
        parts.push(part);
    }

    check_length(received, length).map(|()| parts)
}

/// Returns whether this node has to erasure-code the request's bytes.
fn needs_erasure_coding_here(request: &PutRequest, scheme: Scheme) -> bool {
    scheme.is_striped() && request.shard.is_none()
}

/// Returns the memory for the request's bytes, and for the shards that this node encodes from them.
fn memory_needed(request: &PutRequest, scheme: Scheme) -> u64 {
    let length = u64::from(request.length);
    if needs_erasure_coding_here(request, scheme) {
        length + scheme.stored_bytes(length)
    } else {
        length
    }
}

/// Returns whether the piece should bypass the page cache. A chunk of the default size is almost always part of a large
/// file, which would only evict what is read often.
fn is_cold(request: &PutRequest, scheme: Scheme) -> bool {
    let chunk_length = (request.shard).map_or(request.length, |shard| shard.chunk_length);
    chunk_length >= DEFAULT_CHUNK_SIZE || !scheme.is_asked_first(&request.chunk, request.slot)
}

/// Returns the hash that the request's bytes must have.
fn expected_digest(request: &PutRequest) -> [u8; 32] {
    request.shard.map_or(request.chunk.0, |shard| shard.digest)
}

/// Checks that a put has the right form. Clients send whole chunks; data nodes send replicas or shards,
/// according to the pool's scheme. A gateway may send either.
fn check_chunk_or_shard(from: Role, request: &PutRequest, scheme: Scheme) -> Result<(), RpcError> {
    let wrong = |reason: &str| Err(RpcError::new(ErrorCode::BadRequest, reason));
    match request.shard {
        Some(_) if !matches!(from, Role::Data | Role::Gateway) => Err(RpcError::new(
            ErrorCode::Denied,
            "clients must send whole chunks, not shards",
        )),
        Some(_) if !request.relay.is_empty() => wrong("a shard cannot be relayed"),
        Some(_) if !scheme.is_striped() => wrong("a replicated pool does not accept shards"),
        Some(shard) if scheme.piece_length(shard.chunk_length) != request.length => {
            wrong("the shard's length does not match the length of its chunk")
        }
        Some(shard) if shard.chunk_length > MAX_CHUNK_SIZE => {
            wrong("the shard's chunk exceeds the maximum chunk size")
        }
        None if from == Role::Data && scheme.is_striped() => {
            wrong("a relayed put to an erasure-coded pool must carry a shard, not a whole chunk")
        }
        _ => Ok(()),
    }
}

/// Rejects an upload that started before the upload fence, since it can no longer commit. Also
/// rejects a start time too far in the future, which would keep uncommitted pieces on the disk for
/// too long.
fn check_upload_start_time(
    disk: &DiskStore,
    request: &PutRequest,
    now_ms: u64,
) -> Result<(), RpcError> {
    let started = request.upload.started_ms();
    if started < disk.upload_fence_ms() {
        let reason = format!(
            "upload {} has expired: it started too long ago",
            request.upload
        );
        return Err(RpcError::new(ErrorCode::UploadFenced, reason).hint("upload the file again"));
    }

    if started > now_ms.saturating_add(UPLOAD_SKEW_MS) {
        let reason = format!(
            "upload {} has a start time more than an hour in the future",
            request.upload
        );
        return Err(RpcError::new(ErrorCode::BadRequest, reason).hint(
            "take the upload's start time from the cluster clock, which is sent with the cluster map",
        ));
    }
    Ok(())
}

/// Writes the piece, or issues a new receipt if an intact one is already stored. `certain` means that this
/// node encoded the shard itself from the verified chunk, so the shard is known to be correct. `verdict` is
/// awaited only if the disk has another shard for the slot.
async fn store_or_reuse_piece(
    disk: &Arc<DiskStore>,
    header: PieceHeader,
    (parts, crc): (Vec<Bytes>, u32),
    cold: bool,
    certain: bool,
    verdict: impl Future<Output = Verdict>,
) -> Result<SignedReceipt, RpcError> {
    let _writing = disk.shards_in_flight.begin_write(&header)?;
    let Some(stored) = disk.locate(&header.key())? else {
        return disk.put(header, parts, crc, cold).await;
    };
    if let Some(receipt) = disk.retain_for_upload(header).await? {
        return Ok(receipt);
    }

    // Encoding is deterministic, so of two different shards for a slot, one is wrong. A shard that this node
    // encoded (`certain`) replaces a staged one, which no commit can rely on. Otherwise the stored shard is
    // kept if its bytes are intact, unless the leader finds it to be wrong or useless.
    let differs = header.shard.is_some()
        && stored.slot == header.slot
        && stored.digest(&header.key()) != header.digest();
    if differs && certain && stored.state == PieceState::Staged {
        tracing::warn!(
            name: "a_wrong_shard_that_was_staged_is_replaced",
            disk = %disk.name, chunk = %header.chunk,
            "replacing a staged shard that does not match its chunk"
        );
        disk.record_replaced_shard(header.key());
    } else if differs
        && let VerificationResult::Good(_) = disk.verify_with_permit(header.key()).await?
        && !allows_replacement(&Box::pin(verdict).await, &header)
    {
        let reason = format!(
            "slot {} of chunk {} already holds a different shard",
            header.slot, header.chunk
        );
        return Err(RpcError::new(ErrorCode::BadReceipt, reason));
    }

    disk.put(header, parts, crc, cold).await
}

fn allows_replacement(verdict: &Verdict, new: &PieceHeader) -> bool {
    match verdict {
        Verdict::Readable(right) => right.get(usize::from(new.slot)) == Some(&new.digest()),
        Verdict::Lost => true,
        Verdict::Inconclusive => false,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;
    use crate::config::DiskConfig;
    use crate::disk::Superblock;
    use wmall_proto::feed::FeedItem;
    use wmall_proto::ids::ClusterId;
    use wmall_proto::{ChunkId, DiskId, PoolId, UploadId};

    const TEST_CHUNK_ID: ChunkId = ChunkId([7; 32]);

    fn shard_header(content: &[u8]) -> PieceHeader {
        let shard = Shard {
            digest: *blake3::hash(content).as_bytes(),
            chunk_length: 64,
        };
        let upload = UploadId::new(5, [1; 10]);
        PieceHeader {
            pool: PoolId(1),
            chunk: TEST_CHUNK_ID,
            slot: 2,
            upload,
            row_version: 1,
            shard: Some(shard),
        }
    }

    async fn write_shard(
        disk: &Arc<DiskStore>,
        content: &'static [u8],
        certain: bool,
    ) -> Result<[u8; 32], ErrorCode> {
        let parts = (
            vec![Bytes::from_static(content)],
            extend_checksum(0, content),
        );
        let written =
            store_or_reuse_piece(disk, shard_header(content), parts, false, certain, async {
                Verdict::Inconclusive
            })
            .await;
        written
            .map(|signed| signed.receipt.digest)
            .map_err(|e| e.code)
    }

    fn stored_digest(disk: &DiskStore) -> [u8; 32] {
        let key = shard_header(b"").key();
        disk.locate(&key).unwrap().unwrap().digest(&key)
    }

    #[tokio::test]
    async fn verified_shard_replaces_staged_but_not_committed_shard() {
        let directory = tempfile::tempdir().unwrap();
        Superblock::format(directory.path()).unwrap();
        let name = "d1".parse().unwrap();
        let path = directory.path().to_path_buf();
        let config = DiskConfig {
            name,
            path,
            max_bytes: 256 << 20,
            weight: 100,
        };
        let disk = Arc::new(DiskStore::open(&config, ClusterId([1; 16])).unwrap());
        disk.set_id(DiskId(4));

        let digest = |content: &[u8]| *blake3::hash(content).as_bytes();
        let (first, concurrent) = tokio::join!(
            write_shard(&disk, b"staged first", false),
            write_shard(&disk, b"concurrent", false)
        );
        assert_eq!(first, Ok(digest(b"staged first")));
        assert_eq!(concurrent, Err(ErrorCode::BadReceipt));

        let relayed = write_shard(&disk, b"relayed", false).await;
        assert_eq!(
            (relayed, stored_digest(&disk)),
            (Err(ErrorCode::BadReceipt), digest(b"staged first"))
        );

        assert_eq!(
            write_shard(&disk, b"right", true).await,
            Ok(digest(b"right"))
        );
        assert_eq!(stored_digest(&disk), digest(b"right"));

        // The commit may rely on the replaced shard's receipt, so the current shard is reported for
        // verification.
        let chunk = shard_header(b"").key();
        disk.apply_feed(
            vec![FeedItem::Committed {
                chunk,
                counted: vec![DiskId(4)],
            }],
            None,
        );
        let deadline = Instant::now() + Duration::from_secs(10);
        // The report is queued before the commit becomes visible to readers.
        while disk.locate(&chunk).unwrap().unwrap().state != PieceState::Live {
            assert!(Instant::now() < deadline, "the commit is not noticed");
            tokio::task::yield_now().await;
        }
        let doubted = disk.take_pending_digest_checks(9);
        assert_eq!(
            doubted
                .iter()
                .map(|d| (d.key, d.slot, d.digest))
                .collect::<Vec<_>>(),
            [(chunk, 2, digest(b"right"))]
        );

        assert_eq!(
            write_shard(&disk, b"another", true).await,
            Err(ErrorCode::BadReceipt),
            "it is committed"
        );
        assert_eq!(stored_digest(&disk), digest(b"right"));
    }
}
