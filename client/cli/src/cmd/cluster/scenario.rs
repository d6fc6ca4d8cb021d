//! The options that describe hypothetical changes to the cluster, such as new hardware or data
//! growth, for `wmall capacity plan` and `wmall capacity forecast`.

use clap::Args;
use wmall_client_store::Client;
use wmall_insight::plan::PlanOutcome;
use wmall_insight::scenario::{BucketMove, Growth, Horizon, NewHardware, Scenario};
use wmall_proto::capacity::{CapacityPlan, NewNodes};
use wmall_proto::insight::InsightQuery;
use wmall_proto::{ErrorCode, NodeName, RpcError, ZoneName};
use wmall_runtime::human::parse_bytes;

use super::insight::fetch_report;
use crate::exit::Failure;

#[derive(Debug, Default, PartialEq, Args)]
pub(crate) struct CapacityScenarioArgs {
    /// Data nodes to add, such as 2x16T@hall-a for two nodes of 16 TiB each in zone hall-a. Repeatable.
    #[arg(long, value_name = "NxBYTES@ZONE")]
    add: Vec<NewHardware<ZoneName>>,
    /// Disks to add to a data node, such as 2x8T@data-1. Repeatable.
    #[arg(long, value_name = "NxBYTES@NODE")]
    add_disks: Vec<NewHardware<NodeName>>,
    /// A data node, or a disk as NODE/DISK, to drain and remove. Repeatable.
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    remove: Vec<String>,
    /// A data node, or a disk as NODE/DISK, that fails for good. Repeatable.
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    lose: Vec<String>,
    /// A zone that fails for good. Repeatable.
    #[arg(long, value_name = "ZONE", value_delimiter = ',')]
    lose_zone: Vec<ZoneName>,
    /// A bucket to move to another pool, such as blocks@cold. Repeatable.
    #[arg(long = "move", value_name = "BUCKET@POOL")]
    moves: Vec<BucketMove>,
    /// New content per day, such as 50G@3x, in place of a pool's measured growth. Without a pool, the largest. Repeatable.
    #[arg(long, value_name = "BYTES[@POOL]")]
    grow: Vec<Growth>,
    /// Say what to add to stay below 0.70 until this date, or for this long [default: 90days].
    #[arg(long, value_name = "DATE|TIME")]
    until: Option<Horizon>,
    /// Capacity of each node to recommend [default: the median of the present nodes].
    #[arg(long, value_name = "BYTES", value_parser = parse_bytes)]
    node_size: Option<u64>,
}

pub(super) fn needs_upgrade_error() -> RpcError {
    RpcError::new(
        ErrorCode::OtherRelease,
        "the metadata nodes run a release that cannot answer this",
    )
    .hint("upgrade them first")
}

/// Converts the scenario to a `CapacityPlan`, which metadata nodes before release 0.4.0 understand.
/// Returns `None` if the scenario does more than add and remove nodes.
fn to_legacy_capacity_plan(mut scenario: Scenario) -> Option<CapacityPlan> {
    let add = scenario.add.drain(..).map(|new| NewNodes {
        count: new.count,
        bytes: new.bytes,
        zone: new.place,
    });
    let plan = CapacityPlan {
        add: add.collect(),
        remove: scenario
            .remove
            .drain(..)
            .map(|name| name.parse().ok())
            .collect::<Option<_>>()?,
    };
    (scenario == Scenario::default()).then_some(plan)
}

impl CapacityScenarioArgs {
    pub(super) async fn evaluate(self, store: &Client) -> Result<PlanOutcome, Failure> {
        let scenario = Scenario {
            add: self.add,
            add_disks: self.add_disks,
            remove: self.remove,
            lose: self.lose,
            lose_zones: self.lose_zone,
            moves: self.moves,
            grow: self.grow,
            until: self.until,
            node_bytes: self.node_size,
        };

        let query = InsightQuery::Plan(serde_json::json!(scenario).to_string());
        if let Some(outcome) = fetch_report(store, query).await? {
            return Ok(outcome);
        }

        // The metadata nodes run an older release, which can only plan to add and remove nodes.
        let whole = store
            .plan_capacity(to_legacy_capacity_plan(scenario).ok_or_else(needs_upgrade_error)?)
            .await?;
        Ok(PlanOutcome {
            whole,
            parts: Default::default(),
            transfers: None,
        })
    }
}
