//! Recommends how many nodes to add to each zone, to stay below the capacity alarm until a given
//! date.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_placement::headroom::Headroom;
use wmall_placement::{PoolNeed, usable_bytes};

use crate::inventory::{DAY_MS, Inventory};
use crate::{tr, words};

const DEFAULT_HORIZON_MS: u64 = 90 * DAY_MS;

/// The data nodes to add so that the completeness ratio (needed space divided by usable capacity)
/// stays below 0.70.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "NodesToAdd")]
pub struct NodesToAdd {
    /// End of the planned period, in milliseconds since the Unix epoch. Null if no growth is known or assumed.
    pub until_ms: Option<u64>,
    /// Capacity of each node in bytes.
    pub node_bytes: u64,
    /// Number of nodes to add to each zone. Null if 1,000 nodes are not enough.
    pub zones: Option<BTreeMap<String, u32>>,
    /// Whether the present nodes are enough only if the data follows the sizes of their disks.
    #[serde(default)]
    pub needs_rebalancing: bool,
}

impl NodesToAdd {
    /// Computes the nodes to add. By default, new nodes have the median node size and must cover 90
    /// days of growth.
    pub(crate) fn of(
        inventory: &Inventory,
        headroom: &Headroom<'_>,
        until_ms: Option<u64>,
        node_bytes: Option<u64>,
    ) -> Option<Self> {
        let disks = inventory.disk_spaces();
        let node_bytes = node_bytes.or(headroom.typical_node_bytes())?;
        let until_ms = until_ms.unwrap_or(inventory.now_ms + DEFAULT_HORIZON_MS);
        let growth = inventory
            .trend
            .as_ref()
            .map(|trend| trend.peak_growth(until_ms.saturating_sub(inventory.now_ms)));

        // An empty pool needs no space yet, but it needs enough nodes.
        let mut needs = inventory.pool_sizes_after_growth(growth.unwrap_or(0.0));
        let unfit = inventory
            .pools
            .iter()
            .filter(|facts| usable_bytes(&disks, facts.pool.scheme) == 0);
        needs.extend(unfit.map(|facts| PoolNeed {
            bytes: 1,
            ..facts.to_pool_need()
        }));

        let nodes = headroom.nodes_to_add(&needs, node_bytes);
        let needs_rebalancing =
            nodes.as_ref().is_some_and(Vec::is_empty) && !headroom.stays_below_alarm(&needs);
        let zones = nodes.map(|nodes| {
            let mut counts = BTreeMap::new();
            for zone in nodes {
                *counts.entry(zone.to_string()).or_default() += 1;
            }
            counts
        });

        Some(Self {
            until_ms: growth.and(Some(until_ms)),
            node_bytes,
            zones,
            needs_rebalancing,
        })
    }

    pub fn describe(&self) -> String {
        let size = words::bytes(self.node_bytes);
        let goal = match self.until_ms {
            Some(until_ms) => tr!(
                "To stay below 0.70 until {} at the expected growth",
                words::format_date(until_ms)
            ),
            None => tr!("To keep today's data below 0.70"),
        };

        match &self.zones {
            None => tr!(
                "{}, even 1,000 more nodes of {} are not enough.",
                goal,
                size
            ),
            Some(_) if self.needs_rebalancing => tr!(
                "{}, the data must follow the disks' capacities: run `wmall layout fit` unless you just have, with `--all` if weights were set explicitly, and wait for the moves and for compaction.",
                goal
            ),
            Some(zones) if zones.is_empty() => tr!("{}, no new node is needed.", goal),
            Some(zones) => {
                let each = Vec::from_iter(
                    zones
                        .iter()
                        .map(|(zone, count)| tr!("{} in {}", count, zone)),
                );
                tr!("{}, add nodes of {}: {}.", goal, size, each.join(", "))
            }
        }
    }
}
