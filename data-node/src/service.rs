//! The data node's RPC handler. Data in the page cache is sent directly. Disk reads run on blocking threads,
//! with their concurrency limited by [`READ_LIMITS`].

mod call;
mod gate;
mod read;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::mpsc;
use wmall_proto::challenge::Challenge;
use wmall_proto::chunk::PieceDigest;
use wmall_proto::feed::PoolChunk;
use wmall_proto::rpc::{
    AttestRequest, CheckRequest, DataRequest, DoubtedPiece, ListRequest, MetadataRequest,
    PieceCheck, PutRequest, Response, TopologyReply,
};
use wmall_proto::share::Bounds;
use wmall_proto::{DiskId, ErrorCode, NodeName, RpcError};
use wmall_runtime::live;
use wmall_runtime::metrics::CallMetrics;
use wmall_runtime::ops::Telemetry;
use wmall_runtime::report::report;
use wmall_transport::{
    Body, Handler, Holder, Incoming, Peer, Rate, Rates, Replier, Reservation, Room,
};

use self::call::{AccessProofs, UnwrappedRequest};
use crate::corrupt::BadPiece;
use crate::disk::{DiskStore, PieceLocation};
use crate::disks::Disks;
use crate::grant_keys::GrantKeys;
use crate::integrity::challenge;
use crate::inventory;
use crate::metrics::ActivityMetrics;
use crate::put::PutHandler;
use crate::read_buffers::ReadBuffers;
use wmall_proto::sizing::DiskChange;

/// Concurrency limits for reading parts of pieces.
const READ_LIMITS: Bounds = Bounds {
    room: 64,
    most: 40,
    kept: 24,
    first: 4,
    reserve: 16,
};
/// Concurrency limits for `CheckPiece` and `ClaimPiece` requests, each of which reads and hashes a whole piece.
const PIECE_CHECK_LIMITS: Bounds = Bounds {
    room: 16,
    most: 4,
    kept: 8,
    first: 2,
    reserve: 4,
};
/// How long a read or check waits for a permit.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// Limits how often this node reports a disputed shard to the metadata nodes. A shard is disputed
/// if it is intact, but a caller expected a different digest.
const DISPUTED_SHARD_REPORT_RATE: Rate = Rate {
    a_second: 5,
    burst: 100,
};

/// Concurrency limits, rate limit and buffers that all reads share.
pub(crate) struct ReadLimits {
    reads: Room<Holder>,
    checks: Room<Holder>,
    doubts: Mutex<Rates<()>>,
    buffers: ReadBuffers,
}

impl ReadLimits {
    /// Allows `factor` times the concurrent reads of a node with one disk.
    pub(crate) fn new(factor: u64) -> Self {
        let (doubts, buffers) = Default::default();
        let reads = Bounds {
            room: factor * READ_LIMITS.room,
            most: factor * READ_LIMITS.most,
            ..READ_LIMITS
        };

        Self {
            reads: Room::new(reads),
            checks: Room::new(PIECE_CHECK_LIMITS),
            doubts,
            buffers,
        }
    }
}

/// Waits in line for a read permit. Privileged roles may also use the reserve.
///
/// Move the permit into the thread that reads. A cancelled caller must not release it while a hung disk still
/// blocks that thread.
async fn acquire_permit(
    room: &Room<Holder>,
    holder: &Holder,
) -> Result<Reservation<Holder>, RpcError> {
    let permit = room
        .take(
            holder.clone(),
            holder.role.is_privileged(),
            1,
            PERMIT_TIMEOUT,
        )
        .await;

    let busy = |_| {
        RpcError::new(
            ErrorCode::Busy,
            format!("{holder} has too many reads in flight on this data node"),
        )
    };
    permit
        .map_err(busy)
        .map_err(|e| e.hint("send fewer requests concurrently, and try again"))
}

/// Returns the bytes of a put that are content, and not parity or padding.
fn content_bytes(put: &PutRequest) -> u64 {
    let length = u64::from(put.length);
    put.shard.map_or(length, |shard| {
        u64::from(shard.chunk_length)
            .saturating_sub(u64::from(put.slot) * length)
            .min(length)
    })
}

/// State shared by all RPC handlers.
pub(crate) struct Service {
    pub(crate) disks: Arc<Disks>,
    pub(crate) puts: PutHandler,
    pub(crate) grants: Arc<GrantKeys>,
    pub(crate) limits: ReadLimits,
    pub(crate) calls: CallMetrics,
    pub(crate) activity: ActivityMetrics,
    pub(crate) telemetry: Arc<Telemetry>,
    pub(crate) bad: mpsc::Sender<BadPiece>,
    pub(crate) stalls: Arc<crate::stalls::Stalls>,
    pub(crate) backups: crate::backups::BackupStore,
}

impl Service {
    /// Handles a data request and sends the response. Returns true on success.
    async fn handle_data_request(
        &self,
        peer: &Peer,
        request: DataRequest,
        proofs: AccessProofs,
        mut body: Body,
        mut replier: Replier,
    ) -> bool {
        let holder = Arc::new(peer.actor());
        if let Err(denied) = self.check_read_grants(&holder, &request, &proofs).await {
            replier.send(Err(denied)).await;
            return false;
        }

        let written = match &request {
            DataRequest::Put(put) => content_bytes(put),
            DataRequest::PutBatch(puts) => puts.iter().map(content_bytes).sum(),
            _ => 0,
        };
        let answer = match request {
            DataRequest::ReadPiece(read) => {
                let sent = self.stream_piece(&holder, &read, &mut replier).await;
                return replier.conclude(sent).await;
            }
            DataRequest::ReadBatch(reads) => {
                let sent = self.read_batch(&holder, &reads, &mut replier).await;
                return replier.conclude(sent).await;
            }
            DataRequest::ReadLeaf(read) => self.read_merkle_leaf(&holder, read).await,
            DataRequest::PutBatch(puts) => replier
                .reporting(self.puts.put_batch(&holder, puts, &mut body))
                .await
                .map(Response::PutBatch),
            DataRequest::ClaimPiece(put) => self
                .puts
                .claim_stored_piece(&holder, put, acquire_permit(&self.limits.checks, &holder))
                .await
                .map(Response::Put),
            DataRequest::Put(put) => replier
                .reporting(self.puts.put(&holder, put, &mut body))
                .await
                .map(Response::Put),
            DataRequest::Attest(AttestRequest {
                disk,
                slot,
                pool,
                chunk,
                nonce,
            }) => self.attest(&peer.node, PoolChunk { pool, chunk }, disk, slot, nonce),
            DataRequest::Challenge(challenge) => {
                self.respond_to_challenge(&holder, challenge).await
            }
            DataRequest::ListPieces(ListRequest { disk, after }) => {
                let disks = self.disks.now();
                let listing = move || inventory::list_pieces(&disks, disk, after.as_ref());
                let listed = wmall_tasks::blocking(listing)
                    .await
                    .map_err(RpcError::internal);
                listed.and_then(|page| page).map(Response::Pieces)
            }
            DataRequest::CheckPiece(CheckRequest {
                pool,
                chunk,
                disk,
                slot,
                digest,
            }) => {
                self.check_piece(&holder, PoolChunk { pool, chunk }, disk, slot, digest)
                    .await
            }
        };

        let ok = answer.is_ok();
        if ok {
            self.activity.count_write(peer.role, written);
        }
        replier.send(answer).await;
        ok
    }

    /// Finds a piece of a chunk, optionally restricted to one disk and one slot. A replica matches any slot.
    /// Disks that have no id yet are always searched, since one of them may be the requested disk.
    fn find_piece(
        &self,
        key: &PoolChunk,
        disk: Option<DiskId>,
        slot: Option<u8>,
    ) -> Result<Option<(Arc<DiskStore>, PieceLocation)>, RpcError> {
        let asked = |store: &&Arc<DiskStore>| {
            disk.is_none() || store.id().is_none_or(|id| Some(id) == disk)
        };
        for disk in self.disks.now().iter().filter(asked) {
            let fits = |l: &PieceLocation| slot.is_none_or(|slot| l.can_serve_slot(slot));
            if let Some(located) = disk.locate(key)?.filter(fits) {
                return Ok(Some((disk.clone(), located)));
            }
        }
        Ok(None)
    }

    /// Pretends that the piece is missing if a test has injected the `withhold` fault.
    fn withhold_if_injected(&self, key: &PoolChunk) -> Result<(), RpcError> {
        #[cfg(feature = "testing")]
        if crate::injected::active_faults().withhold {
            return Err(RpcError::not_found(format!(
                "piece of chunk {} on this node",
                key.chunk
            )));
        }
        let _ = key;
        Ok(())
    }

    async fn respond_to_challenge(
        &self,
        holder: &Holder,
        challenge: Challenge,
    ) -> Result<Response, RpcError> {
        let key = PoolChunk {
            pool: challenge.pool,
            chunk: challenge.chunk,
        };
        self.withhold_if_injected(&key)?;
        let disk = self.disk_by_id(challenge.disk)?;

        let permit = acquire_permit(&self.limits.reads, holder).await?;
        let store = disk.clone();
        let answering = move || {
            let answer = challenge::answer_challenge(&store, &challenge);
            drop(permit);
            answer
        };
        let answer = wmall_tasks::blocking(answering)
            .await
            .map_err(RpcError::internal)?;

        if answer.as_ref().is_err_and(|e| e.code == ErrorCode::Corrupt) {
            self.report_bad_piece(disk, key, None);
        }

        #[cfg(feature = "testing")]
        let answer = answer.map(|mut answer| {
            if crate::injected::active_faults().wrong_bytes
                && let Some(byte) = answer.proof.bytes.first_mut()
            {
                *byte ^= 1;
            }
            answer
        });
        answer.map(Response::Challenged)
    }

    /// Attaches or detaches a disk. The caller proves with this node's certificate that it is on its machine.
    async fn change_disk(&self, peer: &Peer, change: DiskChange) -> Result<(), RpcError> {
        if peer.actor() != self.puts.endpoint.peer().actor() {
            let reason = "only a command on the node's own machine can change its disks";
            return Err(RpcError::new(ErrorCode::Denied, reason));
        }

        // The change goes on if the caller leaves, so that a disk is not closed and then left unopened.
        let disks = self.disks.clone();
        let changing = wmall_tasks::spawn(async move { disks.change(change).await });
        changing.await.map_err(RpcError::internal)?
    }

    fn disk_by_id(&self, id: DiskId) -> Result<Arc<DiskStore>, RpcError> {
        let disk = self.disks.with_id(id);
        disk.ok_or_else(|| match self.disks.now().iter().all(|d| d.id().is_some()) {
            true => RpcError::not_found(id),
            false => RpcError::new(ErrorCode::Busy, "the node is not registered yet"),
        })
    }

    fn attest(
        &self,
        by: &NodeName,
        key: PoolChunk,
        disk: DiskId,
        slot: u8,
        nonce: [u8; 16],
    ) -> Result<Response, RpcError> {
        let signed = self.disk_by_id(disk)?.attest(&key, slot, nonce)?;
        let missing = || {
            self.report_missing_if_assigned_here(by, key, Some(disk), Some(slot));
            RpcError::not_found(format!("piece of chunk {} on {disk}", key.chunk))
        };
        signed.map(Response::Attested).ok_or_else(missing)
    }

    /// Verifies a piece at a caller's request, and reports the piece if it is missing, corrupt or
    /// disputed.
    async fn check_piece(
        &self,
        holder: &Holder,
        key: PoolChunk,
        disk: Option<DiskId>,
        slot: Option<u8>,
        digest: Option<PieceDigest>,
    ) -> Result<Response, RpcError> {
        let Some((disk, located)) = self.find_piece(&key, disk, slot)? else {
            self.report_missing_if_assigned_here(&holder.name, key, disk, slot);
            return Ok(Response::Checked(PieceCheck::Absent));
        };

        let permit = acquire_permit(&self.limits.checks, holder).await?;
        let store = disk.clone();
        let checking = move || {
            let checked = store.check_piece(&key);
            drop(permit);
            checked
        };
        let outcome = wmall_tasks::blocking(checking).await;
        let found = outcome.map_err(RpcError::internal)??;

        if found == PieceCheck::Bad {
            tracing::error!(
                name: "a_piece_is_rotten",
                disk = %disk.name, chunk = %key.chunk,
                "a requested check found a corrupt piece"
            );
            self.report_bad_piece(disk, key, None);
        } else if located.shard.is_some() && digest.is_some_and(|d| d != located.digest(&key)) {
            // The shard matches its own header but not the caller's digest, so it may not be the committed
            // one. Tell the caller that it is bad, and let the metadata nodes compare it with the committed
            // digest.
            self.report_disputed_shard(disk, key, &located);
            return Ok(Response::Checked(PieceCheck::Bad));
        }
        Ok(Response::Checked(found))
    }

    /// Asks the metadata nodes to compare a shard with the committed digest. Reports beyond the rate limit
    /// are dropped.
    fn report_disputed_shard(&self, disk: Arc<DiskStore>, key: PoolChunk, located: &PieceLocation) {
        let mut doubts = self
            .limits
            .doubts
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if doubts.take(&(), DISPUTED_SHARD_REPORT_RATE) {
            let doubted = DoubtedPiece {
                key,
                slot: located.slot,
                digest: located.digest(&key),
            };
            self.report_bad_piece(disk, key, Some(doubted));
        }
    }

    /// Queues a bad piece for reporting. If the queue is full, drops the report; the next read repeats it.
    fn report_bad_piece(
        &self,
        disk: Arc<DiskStore>,
        key: PoolChunk,
        doubted: Option<DoubtedPiece>,
    ) {
        let _ = self.bad.try_send(BadPiece { disk, key, doubted });
    }

    /// Queues a report of a missing piece, if the replica set assigns it to a clean slot on this node. The
    /// metadata nodes create a repair ticket only if the chunk is committed. Dirty slots are skipped, since
    /// backfill checks them anyway.
    fn report_missing_if_assigned_here(
        &self,
        by: &NodeName,
        key: PoolChunk,
        disk: Option<DiskId>,
        slot: Option<u8>,
    ) {
        let known = self.puts.current_map();
        let Some((_, row)) = known.topology.row_of(key.pool, &key.chunk) else {
            return;
        };

        let striped = known
            .topology
            .pools
            .get(&key.pool)
            .is_some_and(|t| t.pool.scheme.is_striped());
        let own_slot = |store: &DiskStore| {
            let id = store
                .id()
                .filter(|&id| disk.is_none_or(|disk| disk == id))?;
            row.clean_slot_of(id)
                .filter(|&own| !striped || slot.is_none_or(|slot| slot == own))
        };

        let disks = self.disks.now();
        if let Some((store, own)) = disks
            .iter()
            .find_map(|store| Some((store, own_slot(store)?)))
        {
            store.report_missing(key, own, by);
        }
    }
}

impl Handler for Service {
    async fn handle(&self, call: Incoming) {
        let Incoming {
            peer,
            request,
            body,
            replier,
        } = call;
        let kind = request.kind();
        let started = Instant::now();

        let ok = match UnwrappedRequest::from_request(request) {
            UnwrappedRequest::Data(request, proofs) => {
                self.handle_data_request(&peer, request, proofs, body, replier)
                    .await
            }
            UnwrappedRequest::Other(MetadataRequest::GetTopology { known }) => {
                let map = self.puts.current_map();
                let topology = (map.topology.version > known).then(|| map.encoded());
                let reply = TopologyReply {
                    topology,
                    suspects: None,
                    now_ms: self.puts.now_ms(),
                };
                replier.send(Ok(Response::Topology(reply))).await;
                true
            }
            UnwrappedRequest::Other(MetadataRequest::Probe(nodes)) => {
                replier
                    .send(Ok(Response::Probed(self.puts.endpoint.probe(nodes).await)))
                    .await;
                true
            }
            UnwrappedRequest::Other(MetadataRequest::TcpStalled(avoided_ms)) => {
                self.stalls
                    .record_stalled_tcp(&peer.node, Duration::from_millis(avoided_ms));
                replier.send(Ok(Response::Done)).await;
                true
            }
            UnwrappedRequest::Other(MetadataRequest::Activity) => {
                replier
                    .send(Ok(Response::Activity(self.activity.counters())))
                    .await;
                true
            }
            UnwrappedRequest::Other(MetadataRequest::Report) => {
                replier
                    .send(Ok(Response::Report(Box::new(report(&self.telemetry)))))
                    .await;
                true
            }
            UnwrappedRequest::Other(MetadataRequest::ChangeSetting { key, value }) => {
                let changed = live::change(&key, &value, &peer.actor().to_string());
                let ok = changed.is_ok();
                replier.send(changed.map(|()| Response::Done)).await;
                ok
            }
            UnwrappedRequest::Other(MetadataRequest::ChangeDisk(change)) => {
                let changed = self.change_disk(&peer, change).await;
                let ok = changed.is_ok();
                replier.send(changed.map(|()| Response::Done)).await;
                ok
            }
            UnwrappedRequest::Other(MetadataRequest::Backup(request)) => {
                let response = self.backups.handle(request).await;
                let ok = response.is_ok();
                replier.send(response).await;
                ok
            }
            UnwrappedRequest::Other(_) => {
                let reason = "this is a data node; send this request to a metadata node";
                replier
                    .send(Err(RpcError::new(ErrorCode::BadRequest, reason)))
                    .await;
                false
            }
        };

        self.calls.record(kind.as_str(), ok, started);
    }
}
