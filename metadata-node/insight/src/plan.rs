//! Answers "what if" by running the repair planner on a changed copy of the cluster.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_placement::headroom::estimate_reserved_bytes;
use wmall_placement::weights::WeightScale;
use wmall_placement::{
    Candidate, DiskFact, DiskSpace, DiskState, Snapshot, capacity, live_bytes, simulate_all_moves,
};
use wmall_proto::capacity::PlannedCapacity;
use wmall_proto::chunk::PieceState;
use wmall_proto::lifecycle::MovePlan;
use wmall_proto::sizing::DEFAULT_WEIGHT;
use wmall_proto::{DiskId, ErrorCode, NodeName, PoolId, PoolName, RpcError, ZoneName};

use crate::inventory::{Inventory, PoolFacts, stored_bytes_per_content_byte};
use crate::scenario::{Growth, Horizon, Scenario};
use crate::usage::Parts;

const MAX_NEW_DISKS: u64 = 1_000;
const MAX_CHANGES_PER_SCENARIO: usize = 1_024;

/// The data that a plan would copy or lose.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Transfers {
    /// Bytes that repairs, drains and rebalancing would write, by pool.
    pub rebalanced_bytes: BTreeMap<String, u64>,
    /// Bytes that the buckets' moves would write.
    pub reencoded_bytes: u64,
    /// Number of slots that would have to move, but that no disk could take.
    pub stuck_slots: u64,
    /// Bytes of content that would have too few pieces left.
    pub lost_bytes: u64,
    /// The zones that the plan would create.
    pub new_zones: BTreeSet<ZoneName>,
    /// The capacity of each kind of new disk in bytes, and the `weight` that the plan assumes for it.
    pub weights: BTreeSet<(u64, u32)>,
}

/// The predicted capacity and usage of the cluster after a plan is carried out. Assumes that
/// compaction has reclaimed the space that the plan frees.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PlanOutcome {
    #[serde(flatten)]
    pub whole: PlannedCapacity,
    #[serde(flatten)]
    pub parts: Parts,
    /// The data that the plan would copy or lose. Null if the cluster runs an earlier release that
    /// does not report it.
    pub transfers: Option<Transfers>,
}

/// A planned move of a bucket to another pool, with the size of the affected data according to the
/// metadata.
pub struct MeasuredMove {
    pub from: PoolId,
    pub to: PoolName,
    pub size: MovePlan,
    pub growth_per_day: i64,
}

/// The copy of the cluster to which a scenario's changes are applied.
struct SimulatedCluster {
    inventory: Inventory,
    snapshot: Snapshot,
    transfers: Transfers,
}

fn invalid_plan_error(reason: impl Into<String>) -> RpcError {
    RpcError::new(ErrorCode::OutOfBounds, reason.into())
        .hint("correct the plan; `wmall capacity plan --help` has examples")
}

/// Rejects a scenario that is too large or contradicts itself.
pub fn validate_scenario(scenario: &Scenario) -> Result<(), RpcError> {
    let Scenario {
        add,
        add_disks,
        remove,
        lose,
        lose_zones,
        moves,
        grow,
        ..
    } = scenario;
    let counts = add
        .iter()
        .map(|new| new.count)
        .chain(add_disks.iter().map(|new| new.count));
    let new_disks: u64 = counts.map(u64::from).sum();
    let changes = add.len()
        + add_disks.len()
        + remove.len()
        + lose.len()
        + lose_zones.len()
        + moves.len()
        + grow.len();

    if new_disks > MAX_NEW_DISKS {
        return Err(invalid_plan_error(format!(
            "the plan adds {new_disks} nodes or disks, but the limit is {MAX_NEW_DISKS}"
        )));
    }
    if changes > MAX_CHANGES_PER_SCENARIO {
        return Err(invalid_plan_error(format!(
            "the plan has {changes} changes, but the limit is {MAX_CHANGES_PER_SCENARIO}"
        )));
    }
    if BTreeSet::from_iter(moves.iter().map(|one| &one.bucket)).len() < moves.len() {
        return Err(invalid_plan_error("the plan moves a bucket twice"));
    }
    if BTreeSet::from_iter(grow.iter().map(|one| &one.pool)).len() < grow.len() {
        return Err(invalid_plan_error(
            "the plan gives a pool two rates of growth",
        ));
    }

    Ok(())
}

/// Returns, for each disk, the total size in bytes of the placement group slots assigned to it.
fn bytes_by_disk(snapshot: &Snapshot) -> BTreeMap<DiskId, u64> {
    let mut all = BTreeMap::new();
    for group in &snapshot.groups {
        for slot in &group.slots {
            *all.entry(slot.disk).or_default() += group.slot_bytes;
        }
    }
    all
}

impl SimulatedCluster {
    /// Returns the matching disks, or a `NotFound` error about `what` if there are none.
    fn disks_where(
        &self,
        what: String,
        matches: impl Fn(&DiskSpace) -> bool,
    ) -> Result<Vec<DiskId>, RpcError> {
        let found = Vec::from_iter(
            self.inventory
                .disks
                .iter()
                .filter(|(_, disk)| matches(disk))
                .map(|(id, _)| *id),
        );
        match found.is_empty() {
            true => {
                Err(RpcError::not_found(what)
                    .hint("`wmall capacity` lists the zones, nodes and disks"))
            }
            false => Ok(found),
        }
    }

    /// Returns the disks named by `place`, which is `NODE` or `NODE/DISK`.
    fn disks_at(&self, place: &str) -> Result<Vec<DiskId>, RpcError> {
        self.disks_where(
            format!("data node or disk named {place:?}"),
            |disk| match place.split_once('/') {
                Some(named) => named == (disk.node.as_str(), disk.disk.as_str()),
                None => place == disk.node.as_str(),
            },
        )
    }

    /// Returns the named pool, or the largest pool if `name` is `None`.
    fn pool(&mut self, name: Option<&PoolName>) -> Result<&mut PoolFacts, RpcError> {
        let pools = self.inventory.pools.iter_mut().rev();
        let found = pools
            .filter(|facts| name.is_none_or(|name| facts.pool.name == *name))
            .max_by_key(|facts| facts.bytes);
        let what = name.map_or("pool".into(), |name| format!("pool named {name}"));
        found.ok_or_else(|| RpcError::not_found(what).hint("`wmall pool ls` lists the pools"))
    }

    /// Marks the scenario's disks as draining or down, and counts the content that would be lost.
    fn remove_disks(&mut self, scenario: &Scenario) -> Result<(), RpcError> {
        for place in &scenario.remove {
            for id in self.disks_at(place)? {
                self.snapshot.disks.entry(id).and_modify(|fact| {
                    fact.draining = true;
                    fact.drain_paused = false;
                });
            }
        }

        let mut lost = BTreeSet::new();
        for place in &scenario.lose {
            lost.extend(self.disks_at(place)?);
        }
        for zone in &scenario.lose_zones {
            lost.extend(self.disks_where(format!("zone named {zone}"), |disk| disk.zone == *zone)?);
        }

        for id in &lost {
            self.snapshot
                .disks
                .entry(*id)
                .and_modify(|fact| fact.state = DiskState::Down);
        }

        let Snapshot { disks, groups, .. } = &mut self.snapshot;
        let is_gone = |disk: &DiskId| {
            disks
                .get(disk)
                .is_none_or(|fact| fact.state == DiskState::Down)
        };
        for group in groups.iter_mut().filter(|_| !lost.is_empty()) {
            // Count the pieces that survive. Pieces on a node that is unresponsive but not yet
            // marked down count as live, because the node is expected to return.
            let mut live_pieces = 0;
            for slot in &mut group.slots {
                let has_arrived = !slot.arriving || slot.sources.is_empty();
                let holders = if has_arrived {
                    std::slice::from_ref(&slot.disk)
                } else {
                    &slot.sources
                };
                if slot.piece == PieceState::Missing || holders.iter().all(is_gone) {
                    slot.piece = PieceState::Missing;
                } else {
                    slot.piece = PieceState::Live;
                    live_pieces += 1;
                }
            }

            if live_pieces < group.needed {
                self.transfers.lost_bytes += group.slot_bytes * group.needed as u64;
            }
        }

        Ok(())
    }

    /// Adds empty disks, whose weights are in the same proportion to their sizes as those of the present disks.
    fn add_disks(&mut self, scenario: &Scenario) -> Result<(), RpcError> {
        let mut new: Vec<(NodeName, ZoneName, u64)> = Vec::new();
        for nodes in &scenario.add {
            if self
                .inventory
                .disks
                .values()
                .all(|disk| disk.zone != nodes.place)
            {
                self.transfers.new_zones.insert(nodes.place.clone());
            }

            for _ in 0..nodes.count {
                let name = NodeName::new(format!("planned-{}", new.len() + 1))
                    .map_err(RpcError::internal)?;
                new.push((name, nodes.place.clone(), nodes.bytes));
            }
        }

        for disks in &scenario.add_disks {
            let zone = &self.inventory.disks[&self.disks_at(disks.place.as_str())?[0]].zone;
            new.extend((0..disks.count).map(|_| (disks.place.clone(), zone.clone(), disks.bytes)));
        }

        let present = self.inventory.disk_spaces();
        let weights = self.snapshot.disks.iter().filter_map(|(id, fact)| {
            Some((
                fact.candidate.weight,
                self.inventory.disks.get(id)?.max_bytes,
            ))
        });
        let scale = WeightScale::typical(weights);
        let last_id = self.inventory.disks.keys().next_back().map_or(0, |id| id.0);

        for (number, (node, zone, max_bytes)) in (1..).zip(new) {
            let id = DiskId(last_id + number);
            let weight = scale.map_or(DEFAULT_WEIGHT, |scale| scale.weight_for(max_bytes));
            let candidate = Candidate {
                disk: id,
                node: node.clone(),
                zone: zone.clone(),
                weight,
            };
            let space = DiskSpace {
                disk: format!("new-{number}"),
                node,
                zone,
                max_bytes,
                reserved_bytes: estimate_reserved_bytes(&present, max_bytes),
                used_bytes: 0,
                dead_bytes: 0,
                counts: true,
            };

            self.transfers.weights.insert((max_bytes, weight));
            self.snapshot
                .disks
                .insert(id, DiskFact::empty(candidate, space.usable_bytes()));
            self.inventory.disks.insert(id, space);
        }

        self.snapshot.zones =
            BTreeSet::from_iter(self.inventory.disks.values().map(|disk| &disk.zone)).len();
        Ok(())
    }

    /// Moves a bucket's content, and its growth, to another pool.
    fn move_bucket(&mut self, measured: &MeasuredMove) -> Result<(), RpcError> {
        let to = self.pool(Some(&measured.to))?;
        to.bytes += (measured.size.needed_bytes as f64
            / stored_bytes_per_content_byte(to.pool.scheme)) as u64;
        let to = to.pool.id;
        self.transfers.reencoded_bytes += measured.size.needed_bytes;

        // Lifecycle rules may have moved some of the objects out of the bucket's own pool.
        let mut released = measured.size.released_bytes as f64;
        let mut sources = Vec::from_iter(
            self.inventory
                .pools
                .iter_mut()
                .filter(|facts| facts.pool.id != to),
        );
        sources.sort_by_key(|facts| facts.pool.id != measured.from);
        for facts in sources {
            let bytes = facts
                .bytes
                .min((released / stored_bytes_per_content_byte(facts.pool.scheme)) as u64);
            facts.bytes -= bytes;
            released -= bytes as f64 * stored_bytes_per_content_byte(facts.pool.scheme);
        }

        for facts in &mut self.inventory.pools {
            let change = measured.growth_per_day
                * (i64::from(facts.pool.id == to) - i64::from(facts.pool.id == measured.from));
            if let Some(trend) = &mut self.inventory.trend
                && change != 0
            {
                trend.add_daily_growth(
                    change as f64 * stored_bytes_per_content_byte(facts.pool.scheme),
                );
                *facts.growth_per_day.get_or_insert(0) += change;
            }

            let slot_bytes = facts
                .bytes
                .div_ceil((facts.pool.scheme.needed() as u64) << facts.pool.pg_bits);

            for group in self
                .snapshot
                .groups
                .iter_mut()
                .filter(|group| group.key.0 == facts.pool.id)
            {
                group.slot_bytes = slot_bytes;
            }
        }

        Ok(())
    }

    /// Overrides the growth rates of the given pools. The other pools keep their net growth.
    fn override_growth_rates(&mut self, rates: &[Growth]) -> Result<(), RpcError> {
        if rates.is_empty() {
            return Ok(());
        }

        // Below feature level 8, only the growth of the whole cluster is known.
        let shares = self.inventory.growth_shares();
        let per_day = self
            .inventory
            .trend
            .as_ref()
            .map(|trend| trend.net_per_day());
        for (facts, share) in self.inventory.pools.iter_mut().zip(shares) {
            let estimate = per_day.map(|bytes| {
                (bytes * share / stored_bytes_per_content_byte(facts.pool.scheme)) as i64
            });
            facts.growth_per_day = facts.growth_per_day.or(estimate);
        }

        for rate in rates {
            self.pool(rate.pool.as_ref())?.growth_per_day =
                Some(i64::try_from(rate.per_day).unwrap_or(i64::MAX));
        }

        let trend = self.inventory.trend.insert(Default::default());
        for facts in &self.inventory.pools {
            trend.add_daily_growth(
                facts.growth_per_day.unwrap_or(0).max(0) as f64
                    * stored_bytes_per_content_byte(facts.pool.scheme),
            );
        }

        Ok(())
    }

    /// Runs the repair planner until no moves remain. `before` holds the bytes in each disk's slots
    /// in the real cluster.
    fn rebalance(
        &mut self,
        before: &BTreeMap<DiskId, u64>,
        has_time: &dyn Fn() -> bool,
    ) -> Result<(), RpcError> {
        let mut settled = self.snapshot.clone();
        for fact in settled
            .disks
            .values_mut()
            .filter(|fact| fact.state == DiskState::Suspect)
        {
            fact.state = DiskState::Up;
        }

        // The simulated bucket moves have changed how many bytes each disk holds, so recompute its
        // free space.
        for (id, load) in bytes_by_disk(&settled) {
            if let Some((fact, disk)) = settled
                .disks
                .get_mut(&id)
                .zip(self.inventory.disks.get(&id))
                && load != before[&id]
            {
                let used = disk
                    .used_bytes
                    .saturating_add(load)
                    .saturating_sub(before[&id]);
                [fact.free_bytes, fact.last_bytes] = DiskFact::headroom(disk.usable_bytes(), used);
            }
        }

        let too_slow =
            || invalid_plan_error("the plan has too many changes to be computed in time");
        self.transfers.stuck_slots =
            simulate_all_moves(&mut settled, has_time).ok_or_else(too_slow)?;

        for facts in &mut self.inventory.pools {
            let groups = self.snapshot.groups.iter().zip(&settled.groups);
            let moved = self
                .transfers
                .rebalanced_bytes
                .entry(facts.pool.name.to_string())
                .or_default();
            facts.slots.clear();

            for (old, new) in groups.filter(|(old, _)| old.key.0 == facts.pool.id) {
                for (from, to) in old.slots.iter().zip(&new.slots) {
                    *facts.slots.entry(to.disk).or_default() += 1;
                    *moved += if from.disk == to.disk {
                        0
                    } else {
                        old.slot_bytes
                    };
                }
            }
        }

        let after = bytes_by_disk(&settled);
        for (id, disk) in &mut self.inventory.disks {
            let [old, new] = [before, &after].map(|loads| loads.get(id).copied().unwrap_or(0));
            let is_usable = settled
                .disks
                .get(id)
                .is_some_and(|fact| fact.state != DiskState::Down && !fact.draining);
            disk.counts = is_usable && (disk.counts || after.contains_key(id));
            disk.used_bytes = if disk.counts {
                disk.used_bytes.saturating_add(new).saturating_sub(old)
            } else {
                0
            };
        }

        Ok(())
    }
}

/// Computes the outcome of a scenario that has passed [`validate_scenario`].
pub fn plan(
    inventory: Inventory,
    snapshot: Snapshot,
    scenario: &Scenario,
    moves: &[MeasuredMove],
    has_time: &dyn Fn() -> bool,
) -> Result<PlanOutcome, RpcError> {
    let now_ms = inventory.now_ms;
    let until_ms = match scenario.until {
        Some(Horizon::At(at_ms)) if at_ms < now_ms => {
            return Err(invalid_plan_error("the plan's date is in the past"));
        }
        Some(Horizon::At(at_ms)) => Some(at_ms),
        Some(Horizon::After(ms)) => Some(now_ms.saturating_add(ms)),
        None => None,
    };

    let before = bytes_by_disk(&snapshot);
    let mut draft = SimulatedCluster {
        inventory,
        snapshot,
        transfers: Transfers::default(),
    };

    draft.add_disks(scenario)?;
    moves.iter().try_for_each(|one| draft.move_bucket(one))?;
    draft.remove_disks(scenario)?;
    draft.override_growth_rates(&scenario.grow)?;
    draft.rebalance(&before, has_time)?;

    let inventory = &draft.inventory;
    let disks = inventory.disk_spaces();
    let pools = inventory.pool_sizes_after_growth(0.0);
    let capacity = capacity(&disks, &pools).with_hysteresis(inventory.level);
    let forecast = inventory.with_headroom(|headroom| {
        let trend = inventory.trend.as_ref()?;
        trend.forecast(live_bytes(&pools), headroom, now_ms)
    });

    Ok(PlanOutcome {
        whole: PlannedCapacity { capacity, forecast },
        parts: Parts::of(inventory, until_ms, scenario.node_bytes),
        transfers: Some(draft.transfers),
    })
}
