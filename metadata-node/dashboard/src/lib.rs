//! Renders the dashboard's HTML pages from the same values that the CLI prints, and the [`Document`]s of the explorer
//! and the wallet in the same style.
//!
//! The dashboard's pages are read-only: where action is needed, they show the command to run. They work without
//! JavaScript; with it, changed sections are updated live. Sockets, sessions and data collection are in
//! `metadata-node/src/dashboard/`.

#![warn(missing_docs)]

mod capacity;
mod chain;
mod chart;
mod file;
mod findings;
mod html;
mod map;
mod message;
mod network;
mod node;
mod objects;
mod overview;
mod services;
mod traffic;

#[cfg(test)]
mod tests;

use wmall_insight::language::{is_chinese, word};
use wmall_insight::{tr, words};
use wmall_proto::status::ClusterStatus;

#[doc(hidden)]
pub use capacity::{capacity_page, plan_page};
pub use chain::{BlockFacts, Validator, ValidatorAnswer, block_page};
pub use file::{FileFacts, file_page};
pub use message::message_page;
pub use network::network_page;
pub use node::node_page;
pub use objects::{bucket_page, buckets_page};
#[doc(hidden)]
pub use objects::{bucket_page_with_snapshots, bucket_usage_page};
#[doc(hidden)]
pub use overview::OverviewPageInput;
pub use overview::{
    Overview, overview_page, overview_page_with, overview_sections, overview_sections_with,
};
#[doc(hidden)]
pub use traffic::ChartRange;
pub use traffic::{TRAFFIC_SPAN_MS, Traffic};
use wmall_pages::render;
pub use wmall_pages::{
    Block, Card, Cell, Document, Field, Form, Frame, Plot, SCRIPT, SCRIPT_PATH, STYLE_PATH, Shape,
    show_time,
};

/// The style sheet, served at [`STYLE_PATH`].
pub const STYLE: &str = concat!(
    include_str!("../../../client/web/pages/assets/style.css"),
    include_str!("../dashboard.css")
);

/// URL path of the stream of live updates for the overview.
pub const LIVE_PATH: &str = "/live";

/// Values common to every page: the serving node, the user, and the cluster status with its age.
#[derive(Debug, Clone, Copy)]
pub struct Head<'a> {
    /// Name of the metadata node that serves the page.
    pub member: &'a str,
    /// The signed-in user.
    pub user: &'a str,
    /// Most recent status received from a leader.
    pub status: &'a ClusterStatus,
    /// Age of the status in milliseconds.
    pub age_ms: u64,
}

/// Age of the status, in milliseconds, above which pages show a warning banner.
const STALE_STATUS_THRESHOLD_MS: u64 = 5_000;

impl Head<'_> {
    fn banner(&self) -> Option<String> {
        let old = words::span(self.age_ms);
        (self.age_ms > STALE_STATUS_THRESHOLD_MS).then(|| {
            tr!(
                "This node cannot reach a leader. The status below is {} old.",
                old
            )
        })
    }
}

/// One point on the chart of the completeness ratio, which is the space needed for full redundancy
/// divided by the usable capacity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sample {
    /// Time of the sample, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// The completeness ratio in millionths.
    pub ratio_ppm: u64,
    /// Number of slots that are moving or queued to move.
    pub slots: u64,
}

impl Sample {
    /// Takes a sample from a status.
    pub fn of(status: &ClusterStatus) -> Self {
        Self {
            at_ms: status.now_ms,
            ratio_ppm: status.capacity.ratio_ppm,
            slots: status.repair.moving + status.repair.waiting,
        }
    }
}
