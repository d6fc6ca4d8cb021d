//! Handler for creating a pool.

use wmall_placement::{Candidate, propose_rows};
use wmall_proto::identity::Actor;
use wmall_proto::pg::MAX_PG_BITS;
use wmall_proto::rpc::Response;
use wmall_proto::topology::{DiskInfo, MAX_ROWS_BYTES, row_bytes};
use wmall_proto::{ChunkId, ErrorCode, PoolName, RequestId, RpcError, Scheme, Topology};
use wmall_state::command::Command;

use super::Service;

impl Service {
    pub(super) async fn create_pool(
        &self,
        request: RequestId,
        by: Actor,
        name: PoolName,
        scheme: Scheme,
        pg_bits: u8,
    ) -> Result<Response, RpcError> {
        let scheme = scheme
            .validate()
            .map_err(|e| RpcError::new(ErrorCode::OutOfBounds, e.to_string()))?;
        if pg_bits > MAX_PG_BITS {
            let reason = format!(
                "the pool would have 2^{pg_bits} placement groups, but the limit is 2^{MAX_PG_BITS}"
            );
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason));
        }
        self.check_map_size(&name, scheme, pg_bits)?;

        // The cluster map may change before the replica sets are applied. The command then fails with `Busy`,
        // which is not stored as its response, so recompute and retry under the same request id.
        for _ in 0..MAX_CREATE_POOL_ATTEMPTS {
            self.reads.wait().await?;
            let topology = self.state.topology();
            let candidates = self.disks_eligible_for_pool(&topology);

            let salt = wmall_proto::codec::encode(&name);
            let salt = ChunkId::of(&salt).0;
            let salt = salt[..8].iter().fold(0u64, |s, &b| s << 8 | u64::from(b));
            let rows = propose_rows(&candidates, scheme.width(), pg_bits, salt).map_err(|e| {
                RpcError::new(ErrorCode::TooFewNodes, e.to_string())
                    .hint("add data nodes, or choose a scheme with fewer pieces")
            })?;

            let command = Command::CreatePool {
                name: name.clone(),
                scheme,
                pg_bits,
                rows,
                based_on: topology.version,
            };
            match self
                .proposer
                .propose_audited(Some(request), by.clone(), command)
                .await
            {
                Err(error) if error.code == ErrorCode::Busy => {}
                answer => return answer,
            }
        }

        Err(RpcError::new(
            ErrorCode::Busy,
            "cannot create the pool because the cluster map keeps changing",
        )
        .hint("try again"))
    }

    /// Returns the disks eligible for a new pool's replica sets. This includes a disk that was down and is
    /// responsive again, even before its return is recorded.
    pub(super) fn disks_eligible_for_pool(&self, topology: &Topology) -> Vec<Candidate> {
        let candidate = |disk: &DiskInfo| {
            let zone = topology.nodes.get(&disk.node)?.zone.clone();
            Some(Candidate {
                disk: disk.id,
                node: disk.node.clone(),
                zone,
                weight: disk.weight,
            })
        };

        let is_responsive = |d: &DiskInfo| {
            d.down_since_ms.is_none() || self.repairer.is_reported_healthy(topology, d.id)
        };
        let is_eligible = |d: &&DiskInfo| !d.draining && d.is_trusted() && is_responsive(d);

        topology
            .disks
            .values()
            .filter(is_eligible)
            .filter_map(candidate)
            .collect()
    }

    /// Rejects a pool that would make the cluster map too large for one message.
    pub(super) fn check_map_size(
        &self,
        name: &PoolName,
        scheme: Scheme,
        pg_bits: u8,
    ) -> Result<(), RpcError> {
        let bytes = |rows: usize, scheme: Scheme| rows * row_bytes(scheme.width());
        let topology = self.state.topology();
        // For a duplicate name, let the state machine report that error instead.
        if topology.pools.values().any(|t| t.pool.name == *name) {
            return Ok(());
        }

        let existing_bytes: usize = topology
            .pools
            .values()
            .map(|t| bytes(t.rows.len(), t.pool.scheme))
            .sum();
        let wanted = existing_bytes + bytes(1 << pg_bits, scheme);
        if wanted <= MAX_ROWS_BYTES {
            return Ok(());
        }

        let reason = format!(
            "the replica sets of all pools would take {wanted} bytes in the cluster map, but the limit is \
             {MAX_ROWS_BYTES}"
        );
        Err(RpcError::new(ErrorCode::OutOfBounds, reason).hint("choose fewer placement groups"))
    }
}

/// Number of attempts to create a pool while the cluster map keeps changing.
const MAX_CREATE_POOL_ATTEMPTS: usize = 5;
