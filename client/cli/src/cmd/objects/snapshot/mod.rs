//! `wmall snapshot` and `wmall cid`. The crate `wmall-transfer` does the work.

mod args;
mod display;
mod key;

use std::path::PathBuf;

use wmall_client_store::Client;
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_snapshot::Snapshot;
use wmall_transfer::snapshot::{
    self, Change, Differences, FetchOptions, OutsideLinks, PublishOptions, Removal, Repository,
    Selection, SnapshotAddress, SourceDirectory,
};
use wmall_transfer::tree::PathFilter;

pub(crate) use self::args::{CidArgs, DirectorySnapshotCommand};
use self::args::{FetchArgs, PublishArgs, RemoveArgs};
use self::display::{PhaseDisplay, counted, print_cid, print_snapshots};
pub(crate) use self::display::{ShownCid, ShownPublisher};
use crate::cmd::context::Context;
use crate::cmd::parse::parse_bucket;
use crate::cmd::render::variant_name;
use crate::exit::{Failure, Outcome};
use crate::output::{PagedListing, format_bytes, sanitize_for_terminal};

const CHANGES_PER_PAGE: usize = 1000;

pub(crate) async fn run(context: &Context, command: DirectorySnapshotCommand) -> Outcome {
    let mut connection = Connection {
        context,
        client: None,
    };
    let outcome = match command {
        DirectorySnapshotCommand::Publish(args) => Box::pin(publish(&mut connection, args)).await,
        DirectorySnapshotCommand::Fetch(args) => Box::pin(fetch(&mut connection, args)).await,
        DirectorySnapshotCommand::Ls { place } => {
            print_snapshots(context, Box::pin(list(&mut connection, &place)).await?)
        }
        DirectorySnapshotCommand::Diff { old, new } => {
            Box::pin(diff(&mut connection, old, new)).await
        }
        DirectorySnapshotCommand::Verify { source, dir } => {
            Box::pin(verify(&mut connection, source.into_selection()?, dir)).await
        }
        DirectorySnapshotCommand::Rm(args) => Box::pin(remove(&mut connection, args)).await,
        DirectorySnapshotCommand::Keygen(args) => generate_key(context, &args),
    };

    if let Some(client) = connection.client {
        client.close().await;
    }
    outcome
}

/// Connects to the cluster only if a command needs to, because a URL needs no configuration.
struct Connection<'a> {
    context: &'a Context,
    client: Option<Client>,
}

impl Connection<'_> {
    async fn client(&mut self) -> Outcome<&Client> {
        let client = match self.client.take() {
            Some(client) => client,
            None => self.context.connect().await?,
        };
        Ok(self.client.insert(client))
    }

    async fn repository(&mut self, address: SnapshotAddress) -> Outcome<Repository> {
        let name = address
            .name
            .ok_or_else(|| Failure::usage("write BUCKET/NAME"));
        let (bucket, name) = name?;
        Ok(Repository::new(
            self.client().await?.clone(),
            bucket,
            &name,
        )?)
    }

    async fn open(&mut self, selection: &Selection) -> Outcome<snapshot::OpenSnapshot> {
        let client = match selection.needs_client() {
            true => Some(self.client().await?),
            false => None,
        };
        Ok(selection.open(client).await?)
    }
}

fn cache_directory() -> Option<PathBuf> {
    let variable = |name| {
        std::env::var_os(name)
            .filter(|value| !value.is_empty())
            .map(PathBuf::from)
    };
    let base = variable("CACHE_DIRECTORY").or_else(|| variable("XDG_CACHE_HOME"));
    let base = base.or_else(|| variable("HOME").map(|home| home.join(".cache")))?;
    Some(base.join("wmall/snapshots"))
}

async fn publish(connection: &mut Connection<'_>, args: PublishArgs) -> Outcome {
    let context = connection.context;
    if args.name.cid.is_some() {
        return Err(Failure::usage("write BUCKET/NAME, without a CID"));
    }

    let options = PublishOptions {
        directory: args.directory.at(args.dir),
        labels: args.label.into_iter().collect(),
        keep: args.keep.map(|keep| keep.0),
        signer: args.key.as_deref().map(key::open_signer).transpose()?,
        cache_directory: cache_directory(),
        rereads: args.reread,
        allows_keys: args.allow_keys,
    };

    let repository = connection.repository(args.name).await?;
    let summary = snapshot::publish(&repository, options, PhaseDisplay::new(context)).await?;
    context.print_notice(format!(
        "published {} of {}: read {}, sent {}; removed {}",
        counted(summary.files, "file"),
        format_bytes(summary.bytes),
        format_bytes(summary.read_bytes),
        format_bytes(summary.sent_bytes),
        counted(summary.removed.len() as u64, "earlier snapshot")
    ));
    context.format.print(&summary, |_| summary.cid.to_string())
}

async fn fetch(connection: &mut Connection<'_>, args: FetchArgs) -> Outcome {
    let context = connection.context;
    let opened = connection.open(&args.source.into_selection()?).await?;
    let options = FetchOptions {
        directory: args.out,
        filter: PathFilter {
            include: args.include,
            exclude: args.exclude,
        },
        deletes: args.delete,
        keeps_links: args.keep_links,
        bytes_per_second: args.bwlimit,
    };

    let summary = snapshot::fetch(&opened, options, PhaseDisplay::new(context)).await?;
    context.print_notice(format!(
        "completed {} of {}: fetched {}, removed {}",
        counted(summary.files, "file"),
        format_bytes(summary.bytes),
        format_bytes(summary.fetched_bytes),
        counted(summary.removed_files, "file")
    ));
    context.format.print(&summary, |_| summary.cid.to_string())
}

async fn list(connection: &mut Connection<'_>, place: &str) -> Outcome<Vec<Snapshot>> {
    let place = place.trim_end_matches('/');
    let repositories = if place.contains('/') {
        let address: SnapshotAddress = place.parse().map_err(Failure::usage)?;
        if address.url.is_some() {
            return Ok(Selection::from(address).list_on_servers().await?);
        }
        vec![connection.repository(address).await?]
    } else {
        let bucket = parse_bucket(place).map_err(Failure::usage)?;
        Repository::find_all(connection.client().await?, &bucket).await?
    };

    let mut snapshots = Vec::new();
    for repository in repositories {
        snapshots.extend(repository.snapshots().await?);
    }
    Ok(snapshots)
}

async fn diff(
    connection: &mut Connection<'_>,
    old: SnapshotAddress,
    new: Option<SnapshotAddress>,
) -> Outcome {
    let is_named_and_pinned = old.cid.is_some() && (old.name.is_some() || old.url.is_some());
    let newest = is_named_and_pinned.then(|| SnapshotAddress {
        cid: None,
        ..old.clone()
    });
    let new = new.or(newest);
    let new = new.ok_or_else(|| Failure::usage("give two snapshots, or one as BUCKET/NAME@CID"))?;

    let old = connection.open(&old.into()).await?;
    let new = connection.open(&new.into()).await?;
    let mut differences = Differences::new(&old.tree, &new.tree);
    let mut listing = PagedListing::new(connection.context.format, &["change", "size", "path"]);
    let row = |change: &Change| {
        let path = sanitize_for_terminal(&change.path);
        vec![
            variant_name(change.change),
            format_bytes(change.bytes),
            path,
        ]
    };

    let mut page = Vec::new();
    while let Some(change) = differences.next().await? {
        page.push(change);
        if page.len() == CHANGES_PER_PAGE {
            listing.print_page(&std::mem::take(&mut page), row)?;
        }
    }
    listing.print_page(&page, row)?;
    listing.end()
}

async fn verify(
    connection: &mut Connection<'_>,
    selection: Selection,
    directory: Option<PathBuf>,
) -> Outcome {
    let context = connection.context;
    let Some(path) = directory else {
        let tree = connection.open(&selection).await?.tree;
        snapshot::verify(&tree, PhaseDisplay::new(context)).await?;
        context.print_notice("the snapshot is intact");
        return print_cid(context, tree.cid());
    };

    let (expected, opened) = match selection.sufficient_cid() {
        Some(cid) => (cid, None),
        None => {
            let opened = connection.open(&selection).await?;
            (opened.tree.cid(), Some(opened))
        }
    };
    let directory = SourceDirectory {
        path: path.clone(),
        filter: PathFilter::default(),
        links: OutsideLinks::Keep,
    };
    let found = snapshot::directory_cid(directory, PhaseDisplay::new(context)).await?;
    if found != expected {
        let mut reason = format!("the directory has the CID {found}, and not {expected}");
        if let Some(opened) = opened
            && let Ok(Some(first)) =
                snapshot::find_difference(&opened, path, PhaseDisplay::new(context)).await
        {
            reason += &format!("; it differs at {first:?}");
        }

        let hint = "if the directory is a copy, `wmall snapshot fetch SOURCE -O DIR --delete` discards its changes";
        return Err(Failure::with_error_code("verify_failed", reason).hint(hint));
    }

    context.print_notice("the directory equals the snapshot");
    print_cid(context, found)
}

async fn remove(connection: &mut Connection<'_>, args: RemoveArgs) -> Outcome {
    let context = connection.context;
    let removal = match (args.snapshot.cid, args.keep, args.all) {
        (Some(cid), None, false) => Removal::One(cid),
        (None, Some(keep), false) => Removal::AllBut(keep),
        (None, None, true) => Removal::All,
        _ => {
            return Err(Failure::usage(
                "give exactly one of BUCKET/NAME@CID, --keep and --all",
            ));
        }
    };

    let repository = connection.repository(args.snapshot).await?;
    let removed =
        snapshot::remove(&repository, removal, args.purge, PhaseDisplay::new(context)).await?;
    context.print_notice(format!(
        "removed {}",
        counted(removed.len() as u64, "snapshot")
    ));
    print_snapshots(context, removed)
}

fn generate_key(context: &Context, args: &key::KeygenArgs) -> Outcome {
    let shown = ShownPublisher {
        publisher: key::create_key(args)?.to_string(),
    };
    context.format.print(&shown, |_| shown.publisher.clone())
}

/// `wmall cid`.
pub(crate) async fn print_cid_of_path(context: &Context, args: CidArgs) -> Outcome {
    let path = match args.path.as_os_str() == "-" {
        true => "/dev/stdin".into(),
        false => args.path,
    };

    let cid = match (path.is_dir(), args.chunk_size) {
        (true, Some(_)) => return Err(Failure::usage("--chunk-size applies only to a file")),
        (true, None) => {
            snapshot::directory_cid(args.directory.at(path), PhaseDisplay::new(context)).await?
        }
        (false, chunk_size) => {
            let chunk_size = chunk_size.map(|size| u32::try_from(size).unwrap_or(u32::MAX));
            snapshot::file_cid(&path, chunk_size.unwrap_or(DEFAULT_CHUNK_SIZE))?
        }
    };
    print_cid(context, cid)
}
