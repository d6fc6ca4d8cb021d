//! Moves data off nodes and disks: `drain`, `undrain`, `replace` and `node rm`.

use wmall_client_store::Client;
use wmall_proto::job::Operation;
use wmall_proto::node_or_disk::NodeOrDisk;
use wmall_proto::status::DrainView;
use wmall_proto::{NodeName, Role};

use super::job;
use crate::cmd::consent::{self, ConfirmationArgs};
use crate::cmd::context::Context;
use crate::cmd::parse::parse_duration;
use crate::exit::Failure;
use crate::output::format_bytes;

/// Options shared by the commands that drain a node or disk.
#[derive(Debug, clap::Args)]
pub(crate) struct DrainArgs {
    #[command(flatten)]
    pub(crate) consent: ConfirmationArgs,
    /// Wait until all data has been moved, for at most TIME (one day if no value is given). The job keeps
    /// running if the wait times out.
    #[arg(long, value_parser = parse_duration, value_name = "TIME", num_args = 0..=1)]
    #[arg(default_missing_value = "1day")]
    pub(crate) wait: Option<std::time::Duration>,
}

pub(crate) async fn drain_node_or_disk(
    context: &Context,
    place: NodeOrDisk,
    args: DrainArgs,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    let view = store.drain_view(place.clone()).await?;
    let operation = Operation::Drain(place.clone());

    // If a drain is already in progress, attach to its job instead of starting another.
    let under_way = view.job.filter(|_| !args.consent.dry_run);
    run_drain(
        context,
        &store,
        place,
        operation,
        under_way,
        args,
        describe_drain(&view, true),
    )
    .await?;
    store.close().await;
    Ok(())
}

pub(crate) async fn replace_node_or_disk(
    context: &Context,
    old: NodeOrDisk,
    new: NodeOrDisk,
    args: DrainArgs,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    let view = store.drain_view(old.clone()).await?;
    let what = format!(
        "{}; {new} takes over as many slots as it can",
        describe_drain(&view, true)
    );

    let operation = Operation::Replace {
        old: old.clone(),
        new,
    };
    run_drain(context, &store, old, operation, None, args, what).await?;
    store.close().await;
    Ok(())
}

/// Starts draining a node or disk, or attaches to the job `under_way`, and prints the progress. With
/// `--dry-run`, only prints a preview.
async fn run_drain(
    context: &Context,
    store: &Client,
    place: NodeOrDisk,
    operation: Operation,
    under_way: Option<u64>,
    args: DrainArgs,
    preview: String,
) -> Result<(), Failure> {
    if args.consent.dry_run {
        // Print the preview of the drain before checking the operation, so that the user sees it
        // even if the operation would be rejected.
        let view = store.drain_view(place).await?;
        context.format.print(&view, |_| preview.clone())?;
        if view.job.is_some() && matches!(operation, Operation::Drain(_)) {
            // The dry run succeeds: the drain is already in progress, so a real run would only
            // follow the existing job.
            return Ok(());
        }
        return consent::should_proceed(args.consent, store, &operation, &preview)
            .await
            .map(|_| ());
    }

    let number = match under_way {
        Some(number) => Some(number),
        None => {
            consent::should_proceed(args.consent, store, &operation, &preview).await?;
            store.operate(operation).await?
        }
    };

    if let (Some(limit), Some(number)) = (args.wait, number) {
        job::wait_for_job(context, store, number, limit).await?;
    }

    let view = store.drain_view(place).await?;
    context
        .format
        .print(&view, |view| describe_drain(view, false))
}

pub(crate) async fn remove_node(
    context: &Context,
    name: NodeName,
    consent: ConfirmationArgs,
) -> Result<(), Failure> {
    const MAX_DRAIN_TIME: std::time::Duration = std::time::Duration::from_secs(30 * 86_400);

    let store = context.connect().await?;
    let place = NodeOrDisk::node(name.clone());
    let view = store.drain_view(place.clone()).await?;
    let drain = Operation::Drain(place.clone());
    let must_drain = view.job.is_none() && view.slots + view.leaving > 0;
    if must_drain {
        store.dry_run(drain.clone()).await?;
    }

    let what = format!(
        "{}; then {name} is revoked and removed",
        describe_drain(&view, true)
    );
    if consent.dry_run {
        return context.format.print(&view, |_| what.clone());
    }
    consent::confirm_if_interactive(consent.yes, &what).await?;

    let job = match must_drain {
        true => store.operate(drain).await?,
        false => view.job,
    };
    if let Some(number) = job {
        job::wait_for_job(context, &store, number, MAX_DRAIN_TIME).await?;
    }

    // Check every disk first, because a revoked node that still has data could not hand it over.
    let nodes = store.status().await?.nodes;
    let mut removals = Vec::new();
    for disk in nodes
        .iter()
        .filter(|node| node.name == name)
        .flat_map(|node| &node.disks)
    {
        let disk = format!("{name}/{}", disk.name)
            .parse()
            .map_err(Failure::usage)?;
        let removal = Operation::Forget(disk);
        store.dry_run(removal.clone()).await?;
        removals.push(removal);
    }
    let view = store.drain_view(place).await?;

    // A node that still runs would otherwise register again at once.
    store.revoke(name.clone(), Some(Role::Data)).await?;
    for removal in removals {
        store.operate(removal).await?;
    }

    store.close().await;
    context.format.print(&view, |_| {
        format!("removed {name}; stop its process and wipe its disks")
    })
}

pub(crate) async fn undrain(context: &Context, place: NodeOrDisk) -> Result<(), Failure> {
    let store = context.connect().await?;
    store.operate(Operation::Undrain(place)).await?;
    store.close().await;
    Ok(())
}

fn describe_drain(view: &DrainView, dry_run: bool) -> String {
    let DrainView {
        what,
        slots,
        leaving,
        bytes: size,
        stuck,
        ..
    } = view;
    if view.slots == 0 && view.leaving == 0 {
        return format!("{what} is empty: it stores no data that the cluster needs");
    }

    let size = format_bytes(*size);
    match (dry_run, stuck) {
        (true, 0) => {
            format!(
                "{slots} slots with about {size} would move from {what}; other disks can take all of them"
            )
        }
        (true, stuck) => format!(
            "{stuck} of the {slots} slots on {what} have nowhere to go, for lack of space or of disks in \
             suitable zones; the drain would be rejected"
        ),
        (false, _) => {
            let job = view
                .job
                .map_or_else(String::new, |n| format!(" by job {n}"));
            format!(
                "{what} is being drained{job}: {slots} slots with about {size} still to move, {leaving} \
                 being copied"
            )
        }
    }
}
