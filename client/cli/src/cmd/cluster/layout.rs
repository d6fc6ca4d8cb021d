//! `wmall layout`: stages changes to disk weights and zones in a draft, previews the draft, and applies it
//! atomically.

use clap::Subcommand;
use wmall_proto::NodeName;
use wmall_proto::job::Operation;
use wmall_proto::layout::{LayoutChange, LayoutDisk, LayoutView};
use wmall_proto::node_or_disk::NodeOrDisk;

use crate::cmd::consent::{self, ConfirmationArgs};
use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::output::{format_bytes, format_table};

#[derive(Debug, Subcommand)]
pub(crate) enum LayoutCommand {
    /// Show the current layout, and how much data the draft would move.
    Show,
    /// Stage a new weight for a disk in the draft.
    Stage {
        /// Disk to change, as NODE/DISK.
        disk: NodeOrDisk,
        /// New weight, 1 to 1000000. Disks receive data in proportion to their weights.
        #[arg(long, value_name = "N")]
        weight: u32,
    },
    /// Stage a node's changes that are awaiting approval.
    ///
    /// These are unusually large disk weights, a change of zone, and the disks of a node whose token was
    /// created with --wait-for-layout.
    Accept {
        /// Name of the data node.
        node: NodeName,
    },
    /// Apply the draft, and start moving data accordingly.
    Apply {
        /// Draft number, as shown by `wmall layout show`. The command fails if the draft has changed since
        /// then.
        #[arg(long, value_name = "N")]
        draft: u64,
        #[command(flatten)]
        consent: ConfirmationArgs,
    },
    /// Set weights in proportion to the disks' capacities, and start moving data accordingly.
    ///
    /// This needs no draft. The weights follow the disks' sizes from then on.
    Fit {
        /// Also override the weights that a configuration or `wmall layout stage` has set.
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        consent: ConfirmationArgs,
    },
    /// Discard the draft.
    Revert,
}

pub(crate) async fn run(context: &Context, command: LayoutCommand) -> Result<(), Failure> {
    let store = context.connect().await?;
    let change = match command {
        LayoutCommand::Show => None,
        LayoutCommand::Stage { disk, weight } => Some(LayoutChange::Stage { disk, weight }),
        LayoutCommand::Accept { node } => Some(LayoutChange::Accept { node }),
        LayoutCommand::Apply { draft, consent } => {
            let change = LayoutChange::Apply { version: draft };
            let what = describe_layout(&store.layout().await?);
            let given =
                consent::should_proceed(consent, &store, &Operation::Layout(change.clone()), &what)
                    .await?;
            given.then_some(change)
        }
        LayoutCommand::Fit { all, consent } => {
            let change = LayoutChange::Fit { all };
            let operation = Operation::Layout(change.clone());
            store.dry_run(operation.clone()).await?;
            let preview = store.fitted_layout(all).await?;

            if !consent::should_proceed(consent, &store, &operation, &describe_layout(&preview))
                .await?
            {
                store.close().await;
                context.print_notice("dry run: nothing was changed, and this would be the effect");
                return context.format.print(&preview, describe_layout);
            }
            Some(change)
        }
        LayoutCommand::Revert => Some(LayoutChange::Revert),
    };

    if let Some(change) = change {
        store.operate(Operation::Layout(change)).await?;
    }
    let view = store.layout().await?;
    store.close().await;
    context.format.print(&view, describe_layout)
}

/// Formats a current value, followed by the value that the node has requested if that awaits approval.
fn format_current_and_pending_value(
    there: String,
    requested: Option<&impl std::fmt::Display>,
) -> String {
    requested.map_or_else(
        || there.clone(),
        |asked| format!("{there} (requested: {asked})"),
    )
}

fn describe_layout(view: &LayoutView) -> String {
    let change = |before: String, after: String| {
        if before == after {
            before
        } else {
            format!("{before} -> {after}")
        }
    };

    let disk = |d: &LayoutDisk| {
        vec![
            format!("{}/{}", d.node, d.name),
            format_current_and_pending_value(
                change(d.zone.to_string(), d.draft_zone.to_string()),
                d.waiting_zone.as_ref(),
            ),
            format_current_and_pending_value(
                change(d.weight.to_string(), d.draft_weight.to_string()),
                d.waiting_weight.as_ref(),
            ),
            change(d.slots.to_string(), d.draft_slots.to_string()),
            format_bytes(d.bytes_in),
            format_bytes(d.bytes_out),
            d.why_nothing.clone().unwrap_or_default(),
        ]
    };
    let columns = [
        "disk",
        "zone",
        "weight",
        "slots",
        "incoming",
        "outgoing",
        "why unused",
    ];
    let disks = format_table(&columns, view.disks.iter().map(disk));

    let zone = |(zone, incoming, outgoing): &(wmall_proto::ZoneName, u64, u64)| {
        vec![
            zone.to_string(),
            format_bytes(*incoming),
            format_bytes(*outgoing),
        ]
    };
    let zones = format_table(
        &["zone", "incoming", "outgoing"],
        view.zones.iter().map(zone),
    );

    let head = match view.version {
        None if view.slots == 0 => "nothing is staged, and nothing would move".to_string(),
        None => {
            format!(
                "nothing is staged; {} slots move for rebalancing ({})",
                view.slots,
                format_bytes(view.bytes)
            )
        }
        Some(version) => format!(
            "draft {version}: {} slots would move, about {}; apply it with `wmall layout apply --draft \
             {version}`",
            view.slots,
            format_bytes(view.bytes)
        ),
    };
    let stuck = match view.stuck {
        0 => String::new(),
        n => format!(
            "\n{n} slots could not be placed in a suitable zone: this draft would be rejected"
        ),
    };

    let awaits_approval = |d: &&LayoutDisk| d.waiting_zone.is_some() || d.waiting_weight.is_some();
    let mut nodes: Vec<&str> = view
        .disks
        .iter()
        .filter(awaits_approval)
        .map(|d| d.node.as_str())
        .collect();
    nodes.dedup();
    let waiting = match nodes.is_empty() {
        true => String::new(),
        false => format!(
            "\nawaiting approval: {}; stage the changes with `wmall layout accept NODE`",
            nodes.join(", ")
        ),
    };

    format!("{head}{stuck}{waiting}\n\n{disks}\n\n{zones}")
}
