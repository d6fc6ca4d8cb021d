//! `wmall events`: lists and follows the cluster's event log.

use std::time::Duration;

use wmall_client_store::{Client, ClientError};
use wmall_proto::Topology;
use wmall_proto::event::Event;

use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::format::Format;
use crate::output::{format_table, format_timestamp, line};

#[derive(Debug, clap::Args)]
pub(crate) struct EventsArgs {
    /// Keep running, and print new events as they occur.
    #[arg(short, long)]
    pub(crate) follow: bool,
    /// Start at the event with this number, instead of showing the most recent events.
    #[arg(long, value_name = "N")]
    pub(crate) first: Option<u64>,
    /// Maximum number of past events to show.
    #[arg(long, default_value_t = 100, value_name = "N")]
    pub(crate) limit: u32,
}

/// Number of events per request, which is the metadata nodes' limit.
const EVENTS_PER_REQUEST: u32 = 1000;
/// Interval between polls for new events.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Prints the most recent events, or those from `--first` onwards. With `--follow`, then polls for new ones.
pub(crate) async fn run_events_command(
    context: &Context,
    args: &EventsArgs,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    let limit = args.limit as usize;
    let map = store.topology();

    let Some(first) = args.first else {
        let LatestEvents {
            lines,
            has_earlier: earlier,
            next,
        } = fetch_latest_events(&store, limit).await?;
        if args.follow {
            print_events_individually(context, &store.topology(), &lines)?;
            return follow_event_log(context, &store, next).await;
        }

        store.close().await;
        print_table(context, &map, &lines)?;
        if earlier {
            eprintln!(
                "there are earlier events; raise --limit, or start from the oldest with --first 1"
            );
        }
        return Ok(());
    };

    if args.follow {
        return follow_event_log(context, &store, first).await;
    }

    let mut lines = Vec::new();
    let mut next = first;
    let mut more = true;
    while more && lines.len() < limit {
        let page;
        (page, more) = store.events(next, EVENTS_PER_REQUEST).await?;
        next = page.last().map_or(next, |e| e.number + 1);
        lines.extend(page);
    }
    store.close().await;

    more |= lines.len() > limit;
    lines.truncate(limit);
    print_table(context, &map, &lines)?;
    if let Some(last) = lines.last().filter(|_| more) {
        let next = last.number + 1;
        eprintln!("there are more events; continue with --first {next}, or raise --limit");
    }
    Ok(())
}

/// The most recent events.
pub(crate) struct LatestEvents {
    pub(crate) lines: Vec<Event>,
    /// Whether earlier events were left out.
    has_earlier: bool,
    /// Number of the event that will follow the last one.
    next: u64,
}

/// Reads the whole event log, and returns its last `limit` events.
pub(crate) async fn fetch_latest_events(
    store: &Client,
    limit: usize,
) -> Result<LatestEvents, ClientError> {
    let mut latest = LatestEvents {
        lines: Vec::new(),
        has_earlier: false,
        next: 1,
    };
    loop {
        let (page, more) = store.events(latest.next, EVENTS_PER_REQUEST).await?;
        latest.next = page.last().map_or(latest.next, |e| e.number + 1);
        latest.lines.extend(page);

        let surplus = latest.lines.len().saturating_sub(limit);
        latest.has_earlier |= surplus > 0;
        latest.lines.drain(..surplus);
        if !more {
            return Ok(latest);
        }
    }
}

/// Prints the events from number `next` onwards, then polls for new ones until stdout is closed.
async fn follow_event_log(context: &Context, store: &Client, mut next: u64) -> Result<(), Failure> {
    loop {
        let (lines, more) = store.events(next, EVENTS_PER_REQUEST).await?;
        print_events_individually(context, &store.topology(), &lines)?;
        next = lines.last().map_or(next, |e| e.number + 1);
        if !more {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

fn print_table(context: &Context, map: &Topology, lines: &[Event]) -> Result<(), Failure> {
    let rows = |all: &&[Event]| {
        format_table(
            &["no", "time", "kind", "what"],
            all.iter().map(|e| event_row(map, e).to_vec()),
        )
    };
    context.format.print(&lines, rows)
}

fn print_events_individually(
    context: &Context,
    map: &Topology,
    lines: &[Event],
) -> Result<(), Failure> {
    lines.iter().try_for_each(|event| match context.format {
        Format::Table => line(&event_row(map, event).join("  ")),
        format => format.print(event, |_| String::new()),
    })
}

fn event_row(map: &Topology, event: &Event) -> [String; 4] {
    let name_of = |id| {
        map.disks
            .get(&id)
            .map(|disk| format!("{}/{}", disk.node, disk.name))
    };
    [
        event.number.to_string(),
        format_timestamp(event.at_ms),
        event.what.as_str().to_string(),
        wmall_insight::words::describe_event(&event.what, name_of),
    ]
}
