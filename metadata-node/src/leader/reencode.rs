//! Copies a stored file into another pool, as a client with this member's identity.
//!
//! Each chunk is verified as it is read. The commit needs a signed receipt for every piece, and the same file id.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, Semaphore};
use tokio::time::Instant;
use wmall_client_store::{Client, ClientConfig, ClientError, PutOptions, Source};
use wmall_proto::FileId;
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::rpc::Ack;
use wmall_state::{DueMove, State};

use super::headroom::MoveSpaceReserver;
use super::liveness::Liveness;

/// The most bytes that one moving file counts towards the `MAX_MOVE_BYTES_IN_FLIGHT` limit. A larger file is
/// streamed, so only about this many of its bytes are in flight at once.
const MAX_WINDOW_BYTES_PER_FILE: u32 = 32 << 20;
/// Maximum total size of the files that are moving between pools at the same time. The limit
/// applies once to all jobs together, and separately to all lifecycle rules together.
const MAX_MOVE_BYTES_IN_FLIGHT: usize = 3 * MAX_WINDOW_BYTES_PER_FILE as usize;
/// A client is replaced after this long, so that it has the member's current certificate.
const CLIENT_LIFETIME: Duration = Duration::from_secs(60);

/// Limits the rate of one bucket's moves.
pub(super) struct MoveRateLimiter {
    /// The time at which all bytes admitted so far will have been sent, if they are sent at the
    /// rate limit.
    until: Mutex<Option<Instant>>,
    /// Limits the bytes that a rate-limited bucket has in flight, so that its slow moves do not use
    /// up the `MAX_MOVE_BYTES_IN_FLIGHT` that all buckets share.
    share: Semaphore,
}

impl Default for MoveRateLimiter {
    fn default() -> Self {
        Self {
            until: Mutex::default(),
            share: Semaphore::new(MAX_WINDOW_BYTES_PER_FILE as usize),
        }
    }
}

impl MoveRateLimiter {
    async fn wait_to_send_bytes(&self, bytes: usize, per_second: u64) {
        const BURST_ALLOWANCE: Duration = Duration::from_millis(200);
        let mut until = self.until.lock().await;
        let now = Instant::now();
        let next = until.map_or(now, |until| until.max(now - BURST_ALLOWANCE))
            + Duration::from_secs_f64(bytes as f64 / per_second as f64);
        *until = Some(next);
        drop(until);

        tokio::time::sleep_until(next).await;
    }
}

pub(crate) struct Reencoder {
    pub(super) state: Arc<State>,
    identity_dir: PathBuf,
    pub(super) liveness: Arc<Liveness>,
    headroom: MoveSpaceReserver,
    upload_grace_ms: u64,
    job_window: Semaphore,
    rule_window: Semaphore,
    client: Mutex<Option<(Instant, Client)>>,
}

impl Reencoder {
    pub(crate) fn new(
        state: Arc<State>,
        liveness: Arc<Liveness>,
        identity_dir: PathBuf,
        upload_grace_ms: u64,
    ) -> Self {
        Self {
            state,
            liveness,
            identity_dir,
            upload_grace_ms,
            job_window: Semaphore::new(MAX_MOVE_BYTES_IN_FLIGHT),
            rule_window: Semaphore::new(MAX_MOVE_BYTES_IN_FLIGHT),
            headroom: MoveSpaceReserver::default(),
            client: Mutex::default(),
        }
    }

    pub(super) async fn client(&self) -> Result<Client, ClientError> {
        let mut cached = self.client.lock().await;
        if let Some((opened, client)) = &*cached
            && opened.elapsed() < CLIENT_LIFETIME
        {
            return Ok(client.clone());
        }

        let client = Client::connect(&ClientConfig::new(
            self.identity_dir.clone(),
            self.state.topology().members.clone(),
        ))
        .await?;
        *cached = Some((Instant::now(), client.clone()));
        Ok(client)
    }

    /// Rejects a move that cannot finish now, before it takes any space.
    fn check_move_can_finish(&self, due: &DueMove) -> Result<(), String> {
        if due
            .to
            .bytes_per_second
            .is_some_and(|rate| due.plan.bytes / rate > self.upload_grace_ms / 1000)
        {
            return Err(format!(
                "at this rate, {} would take longer than `upload_grace`",
                due.name
            ));
        }

        let topology = self.state.topology();
        let rows = topology
            .pools
            .values()
            .filter(|table| table.pool.name == due.to.pool)
            .flat_map(|table| &table.rows);
        let silent = self
            .liveness
            .unavailable_disks(&topology, std::time::Instant::now());
        match silent
            .into_iter()
            .find(|disk| rows.clone().any(|row| row.slots.contains(disk)))
            .and_then(|disk| topology.node_of(disk))
        {
            Some(node) => Err(format!(
                "pool {} needs a disk of {}, which is unavailable",
                due.to.pool, node.name
            )),
            None => Ok(()),
        }
    }

    /// Moves a file. The error is a message for the operator.
    pub(super) async fn move_file(
        &self,
        file: FileId,
        due: &DueMove,
        purpose: Purpose,
        pace: &MoveRateLimiter,
    ) -> Result<(), String> {
        let bytes = due
            .plan
            .bytes
            .clamp(256 << 10, MAX_WINDOW_BYTES_PER_FILE.into()) as u32;
        let _share = pace
            .share
            .acquire_many(due.to.bytes_per_second.map_or(0, |_| bytes))
            .await;
        let window = if matches!(purpose, Purpose::Move { job: None, .. }) {
            &self.rule_window
        } else {
            &self.job_window
        };
        let _room = window.acquire_many(bytes).await;

        self.check_move_can_finish(due)?;
        let _space = self
            .headroom
            .reserve(&self.state, &self.liveness, &due.plan)
            .await?;

        match Box::pin(self.copy_file_to_pool(file, due, purpose, pace)).await {
            // The file was deleted meanwhile.
            Err(_)
                if self
                    .state
                    .pools_of(&file)
                    .is_ok_and(|pools| pools.is_empty()) =>
            {
                Ok(())
            }
            copied => copied.map_err(|error| {
                format!("cannot move {} to pool {}: {error}", due.name, due.to.pool)
            }),
        }
    }

    async fn copy_file_to_pool(
        &self,
        file: FileId,
        due: &DueMove,
        purpose: Purpose,
        pace: &MoveRateLimiter,
    ) -> Result<(), ClientError> {
        let client = self.client().await?;
        let mut download = client.get(&Source::File(file), None).await?;
        let options = PutOptions {
            chunk_size: Some(download.manifest().chunk_size()),
            ack: Ack::All,
            pool: Some(due.to.pool.clone()),
            ..PutOptions::default()
        };
        let mut writer = client.raw_writer(options, Some(file)).await?;

        while let Some(bytes) = download.next().await? {
            if let Some(rate) = due.to.bytes_per_second {
                pace.wait_to_send_bytes(bytes.len(), rate).await;
            }
            wmall_runtime::flips::may_flip("move", &bytes);
            writer.write(&bytes).await?;
        }

        writer
            .finish(purpose, Attributes::default())
            .await
            .map(drop)
    }
}
