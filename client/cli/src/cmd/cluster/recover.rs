//! Recovery commands for when the metadata nodes cannot elect a leader: `meta recover`, and
//! `meta snapshot save --local` on a stopped member. Both work on one member's data directory and contact no
//! node.

use std::path::Path;

use wmall_metadata_node::{Recovered, Standing, Survivor};

use crate::cmd::consent;
use crate::cmd::context::Context;
use crate::cmd::nodes::node_config;
use crate::cmd::render::describe_snapshot;
use crate::exit::Failure;

#[derive(Debug, clap::Args)]
pub(crate) struct RecoverArgs {
    /// Recover from the surviving metadata node given by --config. Required. That node must be stopped, and
    /// the other members must never be started with their old data directories again.
    #[arg(long)]
    pub(crate) from_survivor: bool,
    /// Show what would be lost, and change nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask for confirmation. Required when not run from a terminal.
    #[arg(long, short, conflicts_with = "dry_run")]
    pub(crate) yes: bool,
}

/// Saves a snapshot of a stopped metadata node's state, with every entry of its Raft log applied.
pub(crate) async fn save_stopped_member_snapshot(
    context: &Context,
    file: &Path,
) -> Result<(), Failure> {
    let survivor = Survivor::open(&node_config::load_metadata_node_config(
        context.node_config_path()?,
    )?)
    .await?;
    if !context.quiet && survivor.standing().past_applied > 0 {
        eprintln!("{}", describe_unapplied_log_entries(survivor.standing()));
    }
    let summary = survivor.save(file).await?;
    context.format.print(&summary, describe_snapshot)
}

pub(crate) async fn recover_metadata_node(
    context: &Context,
    args: &RecoverArgs,
) -> Result<(), Failure> {
    if !args.from_survivor {
        let why = "specify the source of the recovery; --from-survivor is the only one supported";
        return Err(Failure::usage(why)
            .hint("to recover from a snapshot file instead, use `wmall meta snapshot restore`"));
    }

    let path = context.node_config_path()?;
    let survivor = Survivor::open(&node_config::load_metadata_node_config(path)?).await?;
    survivor.may_recover()?;

    let what = describe_recovery_losses(survivor.standing());
    if args.dry_run {
        return context.format.print(survivor.standing(), |_| what);
    }

    consent::require_confirmation(
        args.yes,
        &what,
        "add --yes to proceed, or --dry-run to review what would be lost",
    )
    .await?;

    let recovered = survivor.recover().await?;
    context.format.print(&recovered, |r| {
        format!(
            "{}\n\n{}",
            describe_snapshot(&r.snapshot),
            describe_next_steps(path, r)
        )
    })
}

/// Describes where this metadata node's Raft log ends, and what would be lost by recovering from
/// it.
fn describe_recovery_losses(standing: &Standing) -> String {
    let Standing {
        member,
        id,
        last,
        last_term,
        term,
        members,
        ..
    } = standing;
    let names = members.iter().map(|m| {
        let role = if m.voter { "" } else { " (was still joining)" };
        format!("{} {}={}{role}", m.id, m.name, m.address)
    });
    let elections = match term > last_term {
        true => format!(
            "\nThis member has seen term {term}, which is later than its last entry's term: the others may \
             have continued without it."
        ),
        false => String::new(),
    };

    format!(
        "{member} would become the only metadata node, and would keep its whole log.\nmember      {id} \
         {member}\nlast entry  {last}, of term {last_term}\n{}\nmembers     {}\nAny entries after {last} \
         that the other members acknowledged would be lost permanently.{elections}\nIf another member has \
         survived too, recover from the one whose last entry has the higher term, then the higher \
         index.\nThe other members must never be started with their old data directories again.",
        describe_unapplied_log_entries(standing),
        names.collect::<Vec<_>>().join(", ")
    )
}

fn describe_unapplied_log_entries(standing: &Standing) -> String {
    let Standing {
        applied,
        past_applied,
        ..
    } = standing;
    format!(
        "applied     {applied}; {past_applied} later entries may or may not have been committed, and are \
         treated as committed"
    )
}

/// Lists the steps that the operator must take after a recovery.
fn describe_next_steps(config: &Path, recovered: &Recovered) -> String {
    let Recovered {
        standing,
        address,
        kept,
        ..
    } = recovered;
    let Standing { member, id, .. } = standing;
    let config = config.display();
    let kept = kept.display();

    format!(
        "{member} is now the only member. Its old data directory is kept at {kept}\n1. In {config}, remove \
         `join` and list only this node in `members`. Starting ignores these settings from now on, but a \
         restore uses them:\n\x20    [[members]]\n\x20    id = {id}\n\x20    name = \"{member}\"\n\x20    \
         address = \"{address}\"\n2. Start the node, then check `wmall status` and your data.\n3. Add the \
         other members again, or replacements, with `wmall metadata-node init --join TOKEN --replace`.\n4. Once \
         your data is readable and `wmall health` reports no ARCHIVE_GAP, re-enable deletion with `wmall meta \
         allow-deletion`."
    )
}
