//! Computes capacity plans, one at a time, after measuring the buckets that a scenario would move.

use std::collections::BTreeSet;
use std::sync::TryLockError;
use std::time::{Duration, Instant};

use wmall_insight::plan::{self, MeasuredMove, PlanOutcome};
use wmall_insight::scenario::{BucketMove, Scenario};
use wmall_proto::lifecycle::{Cursor, Destination, MovePlan, MoveRequest, Selection};
use wmall_proto::rpc::{Query, QueryReply};
use wmall_proto::{ErrorCode, RpcError};
use wmall_state::QueryError;

use super::InsightSource;

/// Maximum number of pages of 1,000 objects that a plan scans. A bucket that is too large to scan
/// is assumed to be entirely in its own pool.
const MAX_SCANNED_PAGES: usize = 200;
const MAX_PLANNING_TIME: Duration = Duration::from_secs(50);

impl InsightSource {
    fn measure_bucket_move(
        &self,
        BucketMove { bucket: name, pool }: &BucketMove,
        max_pages: usize,
    ) -> Result<MeasuredMove, QueryError> {
        let state = &self.status.state;
        let QueryReply::Keyring(bucket, _) =
            state.query(&Query::Keyring(name.clone()), &BTreeSet::new())?
        else {
            return Err(RpcError::internal("unexpected reply about a bucket").into());
        };

        let request = MoveRequest {
            bucket: name.clone(),
            objects: Selection::default(),
            to: Destination {
                pool: pool.clone(),
                bytes_per_second: None,
            },
        };

        let mut size = MovePlan::default();
        let mut seen = BTreeSet::new();
        let mut next = Some(Cursor::default());
        for _ in 0..max_pages {
            let Some(cursor) = &next else { break };
            let page = state.due_by_request(&request, u64::MAX, cursor)?;
            for (_, due) in page.moves.iter().filter(|(file, _)| seen.insert(**file)) {
                size += due.plan;
            }
            next = page.next;
        }

        let topology = state.topology();
        if next.is_some()
            && let Some((from, to)) = topology
                .pools
                .get(&bucket.pool)
                .zip(topology.pool_named(pool))
            && from.pool.id != to.id
        {
            size.needed_bytes = to.scheme.stored_bytes(bucket.all_bytes());
            size.released_bytes = from.pool.scheme.stored_bytes(bucket.all_bytes());
        }

        let growth_per_day = self
            .usage_history()?
            .buckets
            .get(name.as_str())
            .copied()
            .unwrap_or(0);

        Ok(MeasuredMove {
            from: bucket.pool,
            to: pool.clone(),
            size,
            growth_per_day,
        })
    }

    pub(super) fn compute_capacity_plan(
        &self,
        scenario: &str,
        sees_buckets: bool,
    ) -> Result<PlanOutcome, RpcError> {
        let scenario: Scenario = serde_json::from_str(scenario)
            .map_err(|why| RpcError::new(ErrorCode::BadRequest, format!("invalid plan: {why}")))?;
        plan::validate_scenario(&scenario)?;
        if !sees_buckets && !scenario.moves.is_empty() {
            return Err(RpcError::new(
                ErrorCode::Denied,
                "a viewer cannot plan the move of a bucket",
            )
            .hint("ask an operator"));
        }

        let planning_guard = self.caches.planning.try_lock();
        if matches!(planning_guard, Err(TryLockError::WouldBlock)) {
            return Err(
                RpcError::new(ErrorCode::Busy, "another plan is being computed").hint("try again"),
            );
        }

        let deadline = Instant::now() + MAX_PLANNING_TIME;
        let mut moves = Vec::new();
        for bucket_move in &scenario.moves {
            moves.push(
                self.measure_bucket_move(
                    bucket_move,
                    MAX_SCANNED_PAGES.div_ceil(scenario.moves.len()),
                )
                .map_err(|error| match error {
                    QueryError::Answer(error) => error,
                    QueryError::Store(error) => RpcError::internal(error),
                })?,
            );
        }

        let topology = self.status.state.topology();
        let moved = Vec::from_iter(scenario.moves.iter().map(|one| &one.bucket));
        let inventory = self
            .collect_inventory(&topology, &moved)
            .map_err(RpcError::internal)?;

        plan::plan(
            inventory,
            self.status.repairer.snapshot(&topology, Instant::now()),
            &scenario,
            &moves,
            &|| Instant::now() < deadline,
        )
    }
}
