//! Creates pools from the replica sets that the leader proposes.

use wmall_proto::pg::PgRow;
use wmall_proto::rpc::Response;
use wmall_proto::topology::PoolTable;
use wmall_proto::{DiskId, ErrorCode, PgId, Pool, PoolId, PoolName, RpcError, Scheme};

use crate::context::{Context, Outcome, exists};
use crate::keys;
use crate::recent::ChangedPart;

/// Maximum number of pools in a cluster.
const MAX_POOLS: usize = 64;

impl Context<'_> {
    pub(crate) fn create_pool(
        &mut self,
        name: PoolName,
        scheme: Scheme,
        pg_bits: u8,
        rows: Vec<Vec<DiskId>>,
        based_on: u64,
    ) -> Outcome {
        let topology = &self.derived.topology;
        if topology.pool_named(&name).is_some() {
            return Err(exists(format!("a pool named {name}")).into());
        }
        if topology.pools.len() >= MAX_POOLS {
            let reason = format!("a cluster can have at most {MAX_POOLS} pools");
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason).into());
        }
        if topology.version != based_on {
            let reason = "the cluster map changed while the pool's placement was being computed";
            return Err(RpcError::new(ErrorCode::Busy, reason).hint("try again").into());
        }
        self.derived.counters.next_pool += 1;
        let id = PoolId(self.derived.counters.next_pool);
        let pool = Pool { id, name, scheme, pg_bits };
        let version = self.derived.counters.rows_from.max(1);
        let rows: Vec<PgRow> = rows.into_iter().map(|slots| PgRow { version, ..PgRow::new(slots) }).collect();
        self.txn.put(keys::pool(id), &pool);
        for (number, row) in rows.iter().enumerate() {
            self.txn.put(keys::row(id, PgId(number as u32)), row);
        }
        self.change_topology(ChangedPart::All).pools.insert(id, PoolTable { pool, rows });
        Ok(Response::Done)
    }
}
