//! Collects the input of the health checks on weights, placement groups and quotas.

use std::time::Instant;

use wmall_insight::inventory::PoolFacts;
use wmall_insight::space_checks::{CoarsePool, NearQuota, SpaceFacts};
use wmall_placement::DiskSpace;
use wmall_placement::weights::overweight_disks;
use wmall_proto::release::SIZED_WEIGHTS_LEVEL;

use super::InsightSource;
use crate::leader::ClusterSpace;

impl InsightSource {
    pub(super) fn space_facts(&self, sees_buckets: bool) -> SpaceFacts {
        let state = self.status.state.clone();
        let topology = state.topology();
        let (_, counters) = state.counters();
        let space =
            ClusterSpace::capture(&topology, &counters, &self.status.liveness, Instant::now());

        // Below the level, the remedy does not exist yet, and `VERSION_SKEW` asks for the upgrade.
        let mut weighed = space.weighed_disks(&state, &topology);
        weighed.retain(|_| counters.feature_level >= SIZED_WEIGHTS_LEVEL);
        let overweight = |all| {
            let ids = overweight_disks(&weighed, all, counters.level);
            let infos = ids.iter().filter_map(|id| topology.disks.get(id));
            infos
                .map(|disk| format!("{}/{}", disk.node, disk.name))
                .collect()
        };

        let pools = Vec::from_iter(topology.pools.iter().map(|(id, table)| PoolFacts {
            pool: table.pool.clone(),
            bytes: counters.pools.get(id).map_or(0, |pool| pool.bytes),
            growth_per_day: None,
            slots: Default::default(),
        }));
        let disks = space
            .disks_in_service(&topology)
            .map(|(_, disk)| DiskSpace {
                counts: true,
                ..disk.clone()
            });

        let scan = move || Ok(NearQuota::find(&state.all_buckets()?));
        let mut facts = SpaceFacts {
            overweight_disks: overweight(false),
            all_overweight_disks: overweight(true),
            coarse_pools: CoarsePool::find(&pools, &Vec::from_iter(disks)),
            near_quota: self.caches.quotas.get(scan).unwrap_or_default(),
        };
        if !sees_buckets {
            facts.hide_buckets();
        }
        facts
    }
}
