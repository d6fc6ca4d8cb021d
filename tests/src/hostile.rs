//! A user without any scope who tries to exhaust a server's resources: connections, header buffers, chunk
//! buffers, response memory, piece checks and calls. Each attack holds its resources until it is dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;
use wmall_proto::chunk::MAX_CHUNK_SIZE;
use wmall_proto::rpc::batch::{MAX_DATA_BYTES, MAX_DATA_ITEMS};
use wmall_proto::rpc::{Ack, CheckRequest, DataRequest, MetadataRequest, PutRequest, Request};
use wmall_proto::{ChunkId, DiskId, ErrorCode, PoolId, Topology, UploadId};
use wmall_transport::{Endpoint, Identity, Target};

/// Timeout of the hostile user's calls. Most of them end earlier, when their `HeldResources` is dropped.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of concurrent connection attempts.
const CONCURRENT_DIALS: usize = 32;

/// The hostile user.
pub struct HostileUser {
    identity: Arc<Identity>,
}

/// The resources that one attack holds. Released on drop.
pub struct HeldResources {
    /// Aborts the attack's tasks on drop.
    _tasks: JoinSet<()>,
    _endpoints: Vec<Endpoint>,
    _connections: Vec<Box<dyn std::any::Any + Send>>,
    /// Number of calls that got a response, and how many of those responses were `busy`.
    answered: Arc<[AtomicU64; 2]>,
}

impl HeldResources {
    fn from_endpoints(endpoints: Vec<Endpoint>) -> Self {
        let tasks = JoinSet::new();
        let connections = Vec::new();
        let answered = Arc::new([AtomicU64::new(0), AtomicU64::new(0)]);
        Self {
            _tasks: tasks,
            _endpoints: endpoints,
            _connections: connections,
            answered,
        }
    }

    /// Returns the number of calls that got a response, and how many of those responses were `busy`.
    pub fn response_and_busy_counts(&self) -> (u64, u64) {
        let [all, busy] = &*self.answered;
        (all.load(Ordering::Relaxed), busy.load(Ordering::Relaxed))
    }
}

impl HostileUser {
    /// Creates a hostile user with this identity.
    pub fn new(identity: Identity) -> Self {
        Self {
            identity: Arc::new(identity),
        }
    }

    fn endpoint(&self) -> Endpoint {
        Endpoint::client(&self.identity).expect("a socket")
    }

    /// Connects to a node `dials` times, each from a new endpoint, and keeps every connection that works.
    /// Also returns their number.
    pub async fn connect(&self, target: &Target, dials: usize) -> (HeldResources, usize) {
        let mut dialling = JoinSet::new();
        let mut endpoints = Vec::new();
        for n in 0..dials + CONCURRENT_DIALS {
            if n >= CONCURRENT_DIALS
                && let Some(Ok(Some(endpoint))) = dialling.join_next().await
            {
                endpoints.push(endpoint);
            }
            if n < dials {
                let endpoint = self.endpoint();
                let target = target.clone();
                dialling.spawn(async move {
                    let request = MetadataRequest::GetTopology { known: u64::MAX }.into();
                    endpoint
                        .call(&target, &request, Duration::from_secs(5))
                        .await
                        .is_ok()
                        .then_some(endpoint)
                });
            }
        }

        endpoints.extend(dialling.join_all().await.into_iter().flatten());
        let connected = endpoints.len();
        (HeldResources::from_endpoints(endpoints), connected)
    }

    /// Opens up to `streams` streams, announces an 8 MiB header on each, and sends only its first bytes.
    pub async fn send_unfinished_headers(&self, target: &Target, streams: usize) -> HeldResources {
        let endpoint = self.endpoint();
        let mut held = HeldResources::from_endpoints(Vec::new());
        if let Ok(connection) = endpoint.connection(target).await {
            for _ in 0..streams {
                let Ok((mut send, receive)) = connection.open_bi().await else {
                    break;
                };
                let mut claim = (8u32 << 20).to_le_bytes().to_vec();
                claim.extend_from_slice(&[0; 100]);
                let _ = send.write_all(&claim).await;
                held._connections.push(Box::new((send, receive)));
            }
        }

        held._endpoints.push(endpoint);
        held
    }

    /// Starts puts of maximum-size chunks across a pool's placement groups, and sends none of their data.
    pub async fn start_stalled_chunk_puts(
        &self,
        topology: &Topology,
        pool: PoolId,
        chunks: u64,
    ) -> HeldResources {
        self.start_puts_without_data(topology, pool, chunks, DataRequest::Put)
            .await
    }

    /// Like `start_stalled_chunk_puts`, with batches of the maximum size.
    pub async fn start_stalled_batch_puts(
        &self,
        topology: &Topology,
        pool: PoolId,
        batches: u64,
    ) -> HeldResources {
        let batch = |put| {
            DataRequest::PutBatch(vec![
                PutRequest {
                    length: (MAX_DATA_BYTES / MAX_DATA_ITEMS) as u32,
                    ..put
                };
                MAX_DATA_ITEMS
            ])
        };
        self.start_puts_without_data(topology, pool, batches, batch)
            .await
    }

    async fn start_puts_without_data(
        &self,
        topology: &Topology,
        pool: PoolId,
        chunks: u64,
        request: impl Fn(PutRequest) -> DataRequest,
    ) -> HeldResources {
        let endpoint = self.endpoint();
        let mut held = HeldResources::from_endpoints(vec![endpoint.clone()]);
        for n in 0..chunks {
            let chunk = ChunkId::of(&n.to_le_bytes());
            let Some((_, row)) = topology.row_of(pool, &chunk) else {
                continue;
            };
            let Some(node) = topology.node_of(row.slots[0]) else {
                continue;
            };

            let target = Target::data(&node.name, &node.address);
            let put = request(PutRequest {
                upload: UploadId::new(wmall_runtime::clock::now_ms(), [3; 10]),
                pool,
                chunk,
                length: MAX_CHUNK_SIZE,
                row_version: row.version,
                slot: 0,
                relay: vec![1, 2],
                ack: Ack::All,
                shard: None,
            });

            if let Ok(call) = endpoint.open(&target, &put.into(), CALL_TIMEOUT).await {
                held._connections.push(Box::new(call));
            }
        }

        held
    }

    /// Repeats a request over several connections, and reads none of the responses.
    pub async fn leave_responses_unread(
        &self,
        target: &Target,
        request: &Request,
        connections: usize,
        calls: usize,
    ) -> HeldResources {
        let mut held = HeldResources::from_endpoints(Vec::new());
        for _ in 0..connections {
            let endpoint = self.endpoint();
            for _ in 0..calls {
                let opened = endpoint.open(target, request, CALL_TIMEOUT).await;
                held._connections
                    .extend(opened.ok().map(|call| Box::new(call) as _));
            }
            held._endpoints.push(endpoint);
        }
        held
    }

    /// Requests `times` checks of a piece against a wrong digest. Returns how many calls were served.
    pub async fn check_with_wrong_digest(
        &self,
        target: &Target,
        pool: PoolId,
        chunk: ChunkId,
        disk: DiskId,
        times: usize,
    ) -> usize {
        let endpoint = self.endpoint();
        let mut calls = JoinSet::new();
        for n in 0..times {
            let endpoint = endpoint.clone();
            let target = target.clone();
            let check = DataRequest::CheckPiece(CheckRequest {
                pool,
                chunk,
                disk: Some(disk),
                slot: None,
                digest: Some([n as u8; 32]),
            });
            calls.spawn(async move {
                endpoint
                    .call(&target, &check.into(), CALL_TIMEOUT)
                    .await
                    .is_ok()
            });
        }

        calls.join_all().await.into_iter().filter(|ok| *ok).count()
    }

    /// Sends calls as fast as they are served, until the result is dropped.
    pub fn flood(&self, targets: &[Target], request: &Request, tasks: usize) -> HeldResources {
        let mut held = HeldResources::from_endpoints(vec![self.endpoint()]);
        for n in 0..tasks {
            let endpoint = held._endpoints[0].clone();
            let target = targets[n % targets.len()].clone();
            let answered = held.answered.clone();
            let asked = request.clone();

            held._tasks.spawn(async move {
                loop {
                    let answer = endpoint.call(&target, &asked, CALL_TIMEOUT).await;
                    let busy = answer.as_ref().is_err_and(|e| e.code == ErrorCode::Busy);
                    answered[0].fetch_add(u64::from(answer.is_ok() || busy), Ordering::Relaxed);
                    answered[1].fetch_add(u64::from(busy), Ordering::Relaxed);
                    if answer.is_err() && !busy {
                        tokio::time::sleep(Duration::from_millis(50)).await;
                    }
                }
            });
        }

        held
    }
}
