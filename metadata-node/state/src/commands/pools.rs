//! Creates pools from the replica sets that the leader proposes, and removes empty pools.

use wmall_proto::pg::PgRow;
use wmall_proto::pool::Bucket;
use wmall_proto::rpc::Response;
use wmall_proto::topology::PoolTable;
use wmall_proto::{DiskId, ErrorCode, PgId, Pool, PoolId, PoolName, RpcError, Scheme};

use crate::context::{CommandResult, Context, already_exists_error};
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
    ) -> CommandResult {
        let topology = &self.derived.topology;
        if topology.pool_named(&name).is_some() {
            return Err(already_exists_error(format!("a pool named {name}")).into());
        }
        if topology.pools.len() >= MAX_POOLS {
            let reason = format!("a cluster can have at most {MAX_POOLS} pools");
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason).into());
        }
        if topology.version != based_on {
            let reason = "the cluster map changed while the pool's placement was being computed";
            return Err(RpcError::new(ErrorCode::Busy, reason)
                .hint("try again")
                .into());
        }

        self.derived.counters.next_pool += 1;
        let id = PoolId(self.derived.counters.next_pool);
        let pool = Pool {
            id,
            name,
            scheme,
            pg_bits,
        };
        let version = self.derived.counters.rows_from.max(1);
        let rows: Vec<PgRow> = rows
            .into_iter()
            .map(|slots| PgRow {
                version,
                ..PgRow::new(slots)
            })
            .collect();

        self.txn.put(keys::pool_key(id), &pool);
        for (number, row) in rows.iter().enumerate() {
            self.txn
                .put(keys::replica_set_key(id, PgId(number as u32)), row);
        }
        self.change_topology(ChangedPart::All)
            .pools
            .insert(id, PoolTable { pool, rows });
        Ok(Response::Done)
    }

    pub(crate) fn remove_pool(&mut self, name: &PoolName) -> CommandResult {
        let missing = || {
            RpcError::not_found(format!("pool named {name}"))
                .hint("`wmall pool ls` lists the pools")
        };
        let Pool { id, pg_bits, .. } =
            *self.derived.topology.pool_named(name).ok_or_else(missing)?;

        let in_use = |by: String, hint: &str| {
            Err(RpcError::new(
                ErrorCode::NotEmpty,
                format!("pool {name} is in use by {by}"),
            )
            .hint(hint)
            .into())
        };
        if self.derived.counters.deletion_held {
            return in_use(
                "data that the restored metadata may not list".into(),
                "finish the restore first",
            );
        }

        for bucket in self
            .txn
            .values_with_prefix::<Bucket>(keys::BUCKETS_PREFIX)?
        {
            if bucket.pool == id {
                return in_use(
                    format!("bucket {}", bucket.name),
                    "move the whole bucket with `wmall bucket move`",
                );
            }
            if let Some(rule) = self
                .txn
                .lifecycle_rules(&bucket.name)?
                .iter()
                .find(|rule| rule.destination().is_some_and(|to| to.pool == *name))
            {
                return in_use(
                    format!("rule {:?} of bucket {}", rule.id, bucket.name),
                    "remove it with `wmall bucket lifecycle rm`",
                );
            }
        }

        if let Some(active) = self
            .unfinished_move_jobs()?
            .find(|active| active.request.to.pool == *name)
        {
            return in_use(
                format!("job {}", active.job.number),
                "cancel it with `wmall job cancel`",
            );
        }

        if let chunks @ 1.. = self
            .derived
            .counters
            .pools
            .get(&id)
            .map_or(0, |pool| pool.chunks)
        {
            return in_use(
                format!("{chunks} chunks"),
                "released chunks are deleted after `condemned_grace` (10 minutes by default); if some remain, repeat `wmall bucket move`, and remove files without a name",
            );
        }

        self.txn.remove(keys::pool_key(id));
        for group in (0..1 << pg_bits).map(PgId) {
            self.txn.remove(keys::replica_set_key(id, group));
            self.txn.remove(keys::group_chunk_count_key(id, group));
        }

        self.derived.groups.retain(|(pool, _), _| *pool != id);
        self.derived.tickets.retain(|(_, (pool, _)), _| *pool != id);
        self.derived.counters.pools.remove(&id);
        self.change_topology(ChangedPart::All).pools.remove(&id);
        Ok(Response::Done)
    }
}
