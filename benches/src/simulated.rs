//! Creates files that exist only in the metadata. Their receipts are signed here with the keys of simulated
//! disks, so a cluster of any size can be measured.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use ed25519_zebra::SigningKey;
use tokio::task::JoinSet;
use wmall_manifest::Manifest;
use wmall_proto::chunk::{ChunkCommit, MAX_CHUNKS_PER_COMMIT, MIN_CHUNK_SIZE};
use wmall_proto::pg::{PgId, PgRow};
use wmall_proto::receipt::{MAX_BATCH, Receipt, ReceiptProof, sign_together};
use wmall_proto::rpc::{Ack, CommitRequest, Condition, MetadataRequest, Response};
use wmall_proto::topology::Topology;
use wmall_proto::{ChunkId, DiskId, PoolId, RequestId, UploadId};
use wmall_runtime::clock::now_ms;
use wmall_runtime::random;
use wmall_transport::{Endpoint, Target};

use crate::operators::TIMEOUT;

/// Number of files generated and committed concurrently.
const CONCURRENT_FILES: usize = 4;

/// Commits simulated files to the metadata.
pub(crate) struct SimulatedUploader {
    pub(crate) endpoint: Endpoint,
    pub(crate) member: Target,
    pub(crate) topology: Arc<Topology>,
    pub(crate) pool: PoolId,
    /// Signing keys of the simulated disks.
    pub(crate) keys: BTreeMap<DiskId, SigningKey>,
}

impl SimulatedUploader {
    /// Commits `files` files of 4096 chunks each.
    pub(crate) async fn commit(self, files: u64) -> Result<()> {
        let rows = &self.topology.pools.get(&self.pool).context("no pool")?.rows;
        let ours = (0..)
            .zip(rows)
            .filter(|(_, row)| self.is_fully_simulated(row));
        let groups: Arc<[u32]> = ours.map(|(group, _)| group).collect();

        let this = Arc::new(self);
        let mut running = JoinSet::new();
        for lane in 0..CONCURRENT_FILES as u64 {
            let this = this.clone();
            let groups = groups.clone();
            running.spawn(async move {
                for number in (lane..files).step_by(CONCURRENT_FILES) {
                    let maker = this.clone();
                    let groups = groups.clone();
                    let commit =
                        tokio::task::spawn_blocking(move || maker.commit_request(number, &groups))
                            .await??;

                    let request = RequestId::new(now_ms(), random::bytes());
                    let call = MetadataRequest::Commit { request, commit }.into();
                    match this.endpoint.call(&this.member, &call, TIMEOUT).await? {
                        Response::Committed(outcome) if outcome.tickets == 0 => {}
                        other => bail!("{other:?}"),
                    }
                }
                Ok(())
            });
        }

        running.join_all().await.into_iter().collect()
    }

    /// Returns whether every disk of a replica set is simulated, so that all its receipts can be signed here.
    fn is_fully_simulated(&self, row: &PgRow) -> bool {
        row.slots.iter().all(|disk| self.keys.contains_key(disk))
    }

    /// Builds the commit request for a file whose chunks fall into the given placement groups.
    fn commit_request(&self, number: u64, groups: &[u32]) -> Result<CommitRequest> {
        let bits = self
            .topology
            .pools
            .get(&self.pool)
            .context("no pool")?
            .pool
            .pg_bits;
        let upload = UploadId::new(now_ms(), random::bytes());

        // Chunks that are signed as one batch share a placement group, and so the same disks.
        let id = |n: u64| {
            let batch = number * (MAX_CHUNKS_PER_COMMIT / MAX_BATCH) as u64 + n / MAX_BATCH as u64;
            let mut id = PgId(groups[(batch % groups.len() as u64) as usize])
                .range(bits)
                .0;
            id.0[8..16].copy_from_slice(&number.to_be_bytes());
            id.0[16..24].copy_from_slice(&n.to_be_bytes());
            id
        };
        let mut ids: Vec<ChunkId> = (0..MAX_CHUNKS_PER_COMMIT as u64).map(id).collect();
        let size = u64::from(MIN_CHUNK_SIZE) * MAX_CHUNKS_PER_COMMIT as u64;

        // The manifest block is placed by its hash. Vary a chunk ID until the block lands on simulated disks.
        let (file, block) = loop {
            let manifest = Manifest::new(size, MIN_CHUNK_SIZE, ids.clone())?;
            let block = manifest
                .root_block(Vec::new())
                .context("the file has no manifest block")?;
            let block_id = ChunkId::of(&block);
            if self
                .topology
                .row_of(self.pool, &block_id)
                .is_some_and(|(_, row)| self.is_fully_simulated(row))
            {
                break (manifest.id(), (block_id, u32::try_from(block.len())?));
            }
            ids[0].0[31] += 1;
        };

        let mut chunks = Vec::new();
        for some in ids.chunks(MAX_BATCH) {
            let some: Vec<_> = some.iter().map(|id| (*id, MIN_CHUNK_SIZE)).collect();
            chunks.extend(self.sign_chunk_receipts(upload, &some)?);
        }
        chunks.extend(self.sign_chunk_receipts(upload, &[block])?);

        let pool = self.pool;
        let chunk_size = MIN_CHUNK_SIZE;
        let object = None;
        let condition = Condition::None;
        let parts = 0;
        let ack = Ack::All;
        Ok(CommitRequest::File {
            upload,
            pool,
            id: file,
            size,
            chunk_size,
            object,
            condition,
            parts,
            chunks,
            ack,
        })
    }

    /// Signs receipts from every disk of the replica set, for chunks of one placement group.
    fn sign_chunk_receipts(
        &self,
        upload: UploadId,
        chunks: &[(ChunkId, u32)],
    ) -> Result<Vec<ChunkCommit>> {
        let (_, row) = self
            .topology
            .row_of(self.pool, &chunks[0].0)
            .context("no replica set")?;

        let mut receipts: Vec<Vec<ReceiptProof>> = vec![Vec::new(); chunks.len()];
        for (slot, disk) in (0..).zip(&row.slots) {
            let incarnation = self
                .topology
                .disks
                .get(disk)
                .context("no disk")?
                .incarnation;
            let receipt = |&(chunk, length): &(ChunkId, u32)| Receipt {
                disk: *disk,
                incarnation,
                upload,
                pool: self.pool,
                row_version: row.version,
                chunk,
                slot,
                digest: chunk.0,
                length,
            };
            let unsigned: Vec<Receipt> = chunks.iter().map(receipt).collect();

            let signed = sign_together(&unsigned, &self.endpoint.cluster(), &self.keys[disk]);
            receipts
                .iter_mut()
                .zip(signed)
                .for_each(|(all, signed)| all.push(signed.into_proof()));
        }

        let commit = |(&(id, length), receipts)| ChunkCommit {
            id,
            length,
            row_version: row.version,
            digests: Vec::new(),
            receipts,
        };
        Ok(chunks.iter().zip(receipts).map(commit).collect())
    }
}
