//! The dashboard's pages: HTML as a function of the values that the command line prints as well.
//!
//! Nothing here is a request that changes anything: where something is to be done, the page shows the command
//! for it. Pages are whole without a script. With it, the sections that have changed are replaced as they
//! come. Deliberately absent: sockets, sessions and the source of the values, which are the metadata node's
//! (`metadata-node/src/dashboard/`).

#![warn(missing_docs)]

mod chain;
mod chart;
mod file;
mod message;
mod node;
mod objects;
mod overview;
mod words;

#[cfg(test)]
mod tests;

use askama::Template;
use wmall_proto::status::ClusterStatus;

pub use chain::{BlockFacts, Validator, ValidatorAnswer, block_page};
pub use file::{FileFacts, file_page};
pub use message::message_page;
pub use node::node_page;
pub use objects::{bucket_page, buckets_page};
pub use overview::{Overview, overview_page, overview_sections};

/// The style sheet, at [`STYLE_PATH`].
pub const STYLE: &str = include_str!("../assets/style.css");
/// The script, at [`SCRIPT_PATH`].
pub const SCRIPT: &str = include_str!("../assets/live.js");
/// Where pages ask for the style sheet.
pub const STYLE_PATH: &str = "/style.css";
/// Where they ask for the script.
pub const SCRIPT_PATH: &str = "/live.js";
/// Where the overview hears of changes.
pub const LIVE_PATH: &str = "/live";

/// The head of every page: who says this, and how old it is.
#[derive(Debug, Clone, Copy)]
pub struct Head<'a> {
    /// The metadata node that was asked.
    pub member: &'a str,
    /// The reader.
    pub user: &'a str,
    /// The last status that a leader gave.
    pub status: &'a ClusterStatus,
    /// How long ago that was, in milliseconds.
    pub age_ms: u64,
}

/// A status older than this, in milliseconds, is shown under a banner.
const OLD_MS: u64 = 5_000;

impl Head<'_> {
    fn banner(&self) -> Option<String> {
        let old = words::span(self.age_ms);
        (self.age_ms > OLD_MS)
            .then(|| format!("This node cannot reach a leader. The status below is {old} old."))
    }
}

/// The cluster at a time, as each member remembers it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sample {
    /// Milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// The completeness ratio in millionths.
    pub ratio_ppm: u64,
    /// Slots on their way, or waiting.
    pub slots: u64,
}

impl Sample {
    /// The sample that a status gives.
    pub fn of(status: &ClusterStatus) -> Self {
        Self {
            at_ms: status.now_ms,
            ratio_ppm: status.capacity.ratio_ppm,
            slots: status.repair.moving + status.repair.waiting,
        }
    }
}

/// Renders a template. Its values are text already, so that nothing can fail.
fn render(template: &impl Template) -> String {
    template.render().unwrap_or_else(|error| error.to_string())
}
