//! `wmall meta restore`: brings the metadata back from the backups on the data nodes, as a cluster of one member.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, UNIX_EPOCH};

use wmall_metadata_node::{Config, MemberEntry, RawConfig, RestoredMetadata, StoredBackups};
use wmall_proto::{ErrorCode, MetadataAddress, NodeName, Role, RpcError};
use wmall_runtime::{OutFile, ScratchFolder, Shutdown};
use wmall_setup::{NODE_CERTIFICATE_VALIDITY, node_config_path, node_directory, write_config_file};
use wmall_transport::{Authority, RecoveryKeys};

use crate::cmd::context::Context;
use crate::cmd::files::create_directory;
use crate::cmd::nodes::cluster_init::secondary_port;
use crate::cmd::nodes::config_edit::ConfigEdit;
use crate::cmd::nodes::replaced::{back_up_keys, set_data_aside};
use crate::cmd::nodes::serve::served_data_config;
use crate::exit::Failure;
use crate::output::format_timestamp;

const DATA_NODE_START_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, clap::Args)]
pub(crate) struct RestoreArgs {
    /// Directory created by `cluster init`. Its CA's key decrypts the backups, and the restored node is written to
    /// `nodes/NAME` in it.
    #[arg(long)]
    dir: PathBuf,
    /// Name and address of a data node, which knows the others. Repeatable. [default: the data nodes in --dir]
    #[arg(long = "data", value_name = "NAME=HOST:PORT")]
    data: Vec<MetadataAddress>,
    /// Name and address of the restored metadata node. Clients find it only at a former member's name and address.
    /// [default: the first former member]
    #[arg(long, value_name = "NAME=HOST:PORT")]
    metadata: Option<MetadataAddress>,
    /// Restore the state at this time, such as 2027-01-05T14:30:00Z, instead of the latest.
    #[arg(long, value_parser = parse_time_ms, value_name = "TIME")]
    to: Option<u64>,
    /// Continue even if some data nodes do not respond. They may have the newest backup.
    #[arg(long)]
    without_silent: bool,
}

fn parse_time_ms(text: &str) -> Result<u64, String> {
    let time = humantime::parse_rfc3339_weak(text)
        .map_err(|why| format!("{why}; use UTC, as in 2027-01-05T14:30:00Z"))?;
    Ok(time
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_millis() as u64)
}

fn failed_at(path: &Path) -> impl FnOnce(std::io::Error) -> Failure {
    let what = format!("cannot use {}", path.display());
    move |error| Failure::local(what, &error)
}

/// Returns the data nodes whose configurations `cluster init` has written.
fn first_data_nodes(root: &Path) -> Vec<MetadataAddress> {
    let entries = fs::read_dir(root.join("nodes"))
        .into_iter()
        .flatten()
        .flatten();
    let configs = entries
        .flat_map(|entry| wmall_data_node::Config::load(&entry.path().join("data-node.toml")));
    let nodes = configs.map(|config| MetadataAddress {
        address: config.raw.address(),
        name: config.raw.name,
    });
    nodes.collect()
}

pub(crate) async fn run(context: &Context, args: &RestoreArgs) -> Result<(), Failure> {
    // Nodes that are named are on other machines, to which the store has grown.
    let Some(file) = served_data_config(&args.dir).filter(|_| args.data.is_empty()) else {
        return restore(context, args, || false).await;
    };

    // The data node of `wmall serve` has stopped with its metadata node. If it does run, this one fails at once.
    let shutdown = Shutdown::new();
    let config = wmall_data_node::ConfigFile::load(&file)?;
    let node = wmall_tasks::spawn(wmall_data_node::run_file(config, shutdown.clone()));
    let deadline = Instant::now() + DATA_NODE_START_TIMEOUT;
    let restored = restore(context, args, || {
        !node.is_finished() && Instant::now() < deadline
    })
    .await;

    shutdown.request();
    node.await.ok();
    restored
}

/// `is_starting` says whether a data node that does not respond may do so soon.
async fn restore(
    context: &Context,
    args: &RestoreArgs,
    is_starting: impl Fn() -> bool,
) -> Result<(), Failure> {
    let ca = args.dir.join("ca");
    let unusable = |e| {
        Failure::local("cannot use the CA", &e)
            .hint("pass the directory of `wmall cluster init` as --dir")
    };
    let authority = Authority::load(&ca).map_err(unusable)?;
    let keys = RecoveryKeys::load(&ca).map_err(failed_at(&ca))?;

    let scratch = ScratchFolder::beside(&args.dir.join("restore")).map_err(failed_at(&args.dir))?;
    let operator = scratch.path().join("operator");
    let name = NodeName::new("meta-restore").map_err(Failure::usage)?;
    let issuer = authority.oldest();
    issuer
        .issue(
            &operator,
            Role::Admin,
            &name,
            Duration::from_secs(7 * 86_400),
        )
        .map_err(unusable)?;

    let seeds = if args.data.is_empty() {
        first_data_nodes(&args.dir)
    } else {
        args.data.clone()
    };
    let backups = loop {
        match StoredBackups::find(&operator, &seeds, args.without_silent).await {
            Err(error) if error.code == ErrorCode::Unreachable && is_starting() => {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            found => break found?,
        }
    };
    if let Some(earliest) = backups
        .earliest_ms()
        .filter(|earliest| args.to.is_some_and(|to| to < *earliest))
    {
        let reason = format!(
            "the backups reach back only to {}",
            format_timestamp(earliest)
        );
        let error = RpcError::new(ErrorCode::OutOfBounds, reason)
            .hint("choose a later time, or restore a snapshot file");
        return Err(error.into());
    }

    let member = args.metadata.as_ref().or(backups.members().first());
    let member =
        member.ok_or_else(|| Failure::usage("no former member is known; pass --metadata"))?;
    let entry = MemberEntry {
        id: wmall_metadata_node::new_member_id(),
        name: member.name.clone(),
        address: member.address.clone(),
    };
    let fresh = RawConfig {
        join_listen: Some(
            member
                .address
                .at_port(secondary_port(member.address.port()))
                .to_bind(),
        ),
        ..RawConfig::new(
            member.name.clone(),
            member.address.to_bind(),
            vec![entry.clone()],
        )
    };

    // Nothing in the node's directory changes until the restore has succeeded.
    let built = scratch.path().join("data");
    let building = RawConfig {
        data_dir: built.clone(),
        ..fresh.clone()
    };
    let building = building.validate().map_err(Failure::usage)?;
    let restored = backups
        .restore(&building, &keys, args.to, scratch.path())
        .await?;

    let node = node_directory(&args.dir, &member.name);
    let file = node_config_path(&args.dir, &member.name, "metadata-node");
    let identity = node.join("identity");
    create_directory(&node)?;
    set_data_aside(&node.join("data"))?;
    back_up_keys(&identity)?;
    issuer
        .issue(
            &identity,
            Role::Metadata,
            &member.name,
            NODE_CERTIFICATE_VALIDITY,
        )
        .and_then(|()| authority.copy_to(&identity))
        .map_err(unusable)?;
    write_member_config(&file, &fresh, entry)?;
    if !restored.is_latest {
        let list = args.dir.join("recovered.files");
        fs::rename(scratch.path().join("recovered.files"), &list).map_err(failed_at(&list))?;
    }
    fs::rename(&built, node.join("data"))
        .and_then(|()| fs::File::open(&node)?.sync_all())
        .map_err(failed_at(&node))?;

    let client = wmall_setup::client_config_path(&args.dir);
    if client.exists() && !backups.members().contains(member) {
        // The former members stay in the list, because they take over if they return first.
        let former = backups.members().iter();
        let former = former.filter(|one| one.name != member.name);
        ConfigEdit::open(&client)?
            .set(
                "metadata",
                Vec::from_iter([member].into_iter().chain(former)),
            )?
            .save()?;
    }

    context.format.print(&restored, |restored| {
        describe(restored, args, member, &file)
    })
}

/// Runs `wmall meta snapshot decrypt`. The file appears under its name only once it is verified.
pub(crate) fn decrypt(
    context: &Context,
    file: &Path,
    out: &Path,
    root: &Path,
) -> Result<(), Failure> {
    let ca = root.join("ca");
    let keys = RecoveryKeys::load(&ca).map_err(failed_at(&ca))?;
    let scratch = ScratchFolder::beside(out).map_err(failed_at(out))?;
    let published = OutFile::create(out).map_err(failed_at(out))?;
    let staged = published.staged(&scratch);

    wmall_metadata_node::decrypt_snapshot(&keys, file, &staged).map_err(failed_at(file))?;
    let verifying = wmall_metadata_node::verify_snapshot(&staged);
    let summary = verifying.map_err(|e| Failure::local("the decrypted snapshot is invalid", &e))?;
    published.publish_staged(&scratch).map_err(failed_at(out))?;
    context
        .format
        .print(&summary, crate::cmd::render::describe_snapshot)
}

/// Keeps the other settings of an existing configuration, such as its dashboard.
fn write_member_config(file: &Path, fresh: &RawConfig, entry: MemberEntry) -> Result<(), Failure> {
    let Ok(existing) = Config::load(file) else {
        return Ok(write_config_file(file, fresh.to_text())?);
    };

    let mut edit = ConfigEdit::open(file)?;
    if existing.address != entry.address {
        edit = edit
            .set("listen", fresh.listen)?
            .set("advertise", &entry.address)?
            .set("join_listen", fresh.join_listen)?;
    }
    edit.set("members", [entry])?
        .set("join", false)?
        .set("data_dir", &fresh.data_dir)?
        .set("identity_dir", &fresh.identity_dir)?
        .save()
}

fn describe(
    restored: &RestoredMetadata,
    args: &RestoreArgs,
    member: &MetadataAddress,
    file: &Path,
) -> String {
    let review = match restored.is_latest {
        true => String::new(),
        false => format!(
            "\nthe data nodes have seen later changes: later files are listed in {}, and gateways wait for `wmall meta \
             allow-access`",
            args.dir.join("recovered.files").display()
        ),
    };

    let start = match served_data_config(&args.dir) {
        Some(_) if member.name.as_str() == "metadata-1" => {
            format!("wmall serve {}", args.dir.display())
        }
        _ => format!("wmall --config {} metadata-node run", file.display()),
    };

    format!(
        "restored the metadata up to {}, from the backup on {}{review}\nstart it on {}: {start}\nthen follow `wmall \
         health`, and add any other metadata nodes with tokens",
        format_timestamp(restored.until_ms),
        restored.node,
        member.address
    )
}
