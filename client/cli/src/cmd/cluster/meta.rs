//! `wmall meta`: manages the metadata nodes' membership, snapshots and disaster recovery.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use wmall_metadata_node::{InitError, RestoreError, SnapshotError, restore, verify_snapshot};
use wmall_proto::{Incarnation, MetadataAddress, NodeName};
use wmall_runtime::{OutFile, ScratchFolder};

use super::health::{deletion_risk_to_archive, validator_statuses};
use super::recover::RecoverArgs;
use super::restored::{RESTORE_WARNING, Restored};
use crate::cmd::context::Context;
use crate::cmd::nodes::node_config;
use crate::cmd::render::describe_snapshot;
use crate::exit::Failure;
use crate::output::{format_bytes, format_table, format_timestamp};

#[derive(Debug, Subcommand)]
pub(crate) enum MetaCommand {
    /// Save, verify, restore and list metadata snapshots.
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// List, add and remove metadata nodes.
    #[command(subcommand)]
    Member(MemberCommand),
    /// Restore the metadata from the backups on the data nodes, after the loss of all metadata nodes.
    ///
    /// Writes the directory of one metadata node, which other metadata nodes can then join. The data nodes must be
    /// running.
    Restore(super::restore::RestoreArgs),
    /// Rebuild a metadata snapshot from the contents of the data nodes.
    ///
    /// With --backup, the result is that backup and all newer files. Files that no backup lists become readable by
    /// CID again, but their object names are not recovered.
    Rebuild {
        /// Snapshot file to write.
        file: PathBuf,
        /// Snapshot to start from.
        #[arg(long, value_name = "FILE")]
        backup: Option<PathBuf>,
        /// Name and address of a data node to query. The other data nodes in its cluster map are queried too.
        /// Repeatable.
        #[arg(long = "data", required = true, value_name = "NAME=HOST:PORT")]
        data: Vec<MetadataAddress>,
        /// Use this data node's cluster map, instead of the newest map on which two data nodes agree.
        #[arg(long, value_name = "NODE")]
        map_of: Option<NodeName>,
        /// Continue even if some data nodes do not respond. Files that only those nodes know about are not
        /// recovered.
        #[arg(long)]
        without_silent: bool,
    },
    /// Recover the metadata from one surviving node after a majority is permanently lost.
    ///
    /// The survivor becomes the only member and keeps its whole log. Changes that only the lost members had
    /// acknowledged are lost.
    Recover(RecoverArgs),
    /// List everything that a metadata restore brought back and that can expose, move or delete data.
    Review,
    /// Review the access that a metadata restore brought back, and let gateways serve again.
    AllowAccess {
        /// Only print the list of `wmall meta review`.
        #[arg(long)]
        dry_run: bool,
    },
    /// Re-enable deletion of data after a metadata restore.
    ///
    /// A restore suspends deletion, lifecycle rules, jobs and mirrors. Check your data and
    /// `wmall meta review` before you run this command.
    AllowDeletion {
        /// Allow deletion even if chunks are unreadable or the chain's archive has a gap. Pieces needed to
        /// recover them may then be deleted.
        #[arg(long)]
        force: bool,
        /// Skip the check of the chain's archive. Use this only after confirming on the validators' machines
        /// that there is no ARCHIVE_GAP finding.
        #[arg(long)]
        archive_checked: bool,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Save a snapshot of all current metadata to a file.
    Save {
        /// Snapshot file to write.
        file: PathBuf,
        /// Save one metadata node's own copy, for use when there is no leader. Reads the stopped node given
        /// by --config, including its whole log, or the running node given by --from.
        #[arg(long)]
        local: bool,
        /// Running metadata node to take the snapshot from, by its name in the client configuration.
        #[arg(long, value_name = "NAME", requires = "local")]
        from: Option<NodeName>,
    },
    /// Verify a snapshot file offline.
    Verify {
        /// Snapshot file to verify.
        file: PathBuf,
    },
    /// Decrypt a backup that a node with `encrypt_backups` has written.
    Decrypt {
        /// Encrypted backup file.
        file: PathBuf,
        /// Snapshot file to write.
        out: PathBuf,
        /// Directory created by `cluster init`, which contains the CA.
        #[arg(long)]
        dir: PathBuf,
    },
    /// Restore a snapshot into the empty metadata node given by --config.
    ///
    /// Run this on every metadata node, with the same file, before starting any of them.
    Restore {
        /// Snapshot file to restore.
        file: PathBuf,
        /// Incarnation id that the restore printed on the first metadata node. Omit it on the first node, and
        /// pass it on all others.
        #[arg(long, value_name = "HEX")]
        life: Option<Incarnation>,
    },
    /// List the snapshots and backups stored on the metadata nodes.
    Ls,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MemberCommand {
    /// List the metadata nodes.
    Ls,
    /// Add a metadata node to the cluster.
    ///
    /// The node must be running, with no data yet and with `join = true` in its configuration. A node that has joined
    /// without --id adds itself.
    Add {
        /// Name of the new node, and the address at which other nodes reach it.
        #[arg(value_name = "NAME=HOST:PORT")]
        member: MetadataAddress,
        /// Raft id of the new node, as in its configuration. It must never have been used in this cluster.
        #[arg(long)]
        id: u64,
    },
    /// Change the address at which a metadata node is reached.
    ///
    /// Update the node's configuration too, because the node announces its configured address when it next
    /// starts.
    SetAddress {
        /// Name of the metadata node, and its new address.
        #[arg(value_name = "NAME=HOST:PORT")]
        member: MetadataAddress,
    },
    /// Remove a metadata node from the cluster. Its Raft id can never be reused.
    Rm {
        /// Name or Raft id of the node, as shown by `wmall meta member ls`.
        id: String,
    },
}

pub(crate) async fn run(context: &Context, command: MetaCommand) -> Result<(), Failure> {
    match command {
        MetaCommand::Snapshot(command) => run_snapshot_command(context, command).await,
        MetaCommand::Member(command) => run_member_command(context, command).await,
        MetaCommand::Rebuild {
            file,
            backup,
            data,
            map_of,
            without_silent,
        } => {
            rebuild_snapshot_from_data_nodes(
                context,
                &file,
                backup.as_deref(),
                &data,
                map_of.as_ref(),
                without_silent,
            )
            .await
        }
        MetaCommand::Restore(args) => super::restore::run(context, &args).await,
        MetaCommand::Recover(args) => super::recover::recover_metadata_node(context, &args).await,
        MetaCommand::Review => {
            super::restored::review_and_allow_gateway_access(context, true).await
        }
        MetaCommand::AllowAccess { dry_run } => {
            super::restored::review_and_allow_gateway_access(context, dry_run).await
        }
        MetaCommand::AllowDeletion {
            force,
            archive_checked,
        } => {
            let store = context.connect().await?;
            if !force && !archive_checked && store.status().await?.deletion_held {
                let answers = validator_statuses(context).await?;
                if let Some(harm) = deletion_risk_to_archive(&store, &answers).await? {
                    let hint = "keep the validators running and try again; if this client cannot reach them, \
                         check `wmall chain status` on their machines and add --archive-checked";
                    return Err(Failure::refused_as_unsafe(harm).hint(hint));
                }
            }

            store.allow_deletion(force).await?;
            context.print_notice("deletion is allowed; lifecycle rules, jobs and mirrors resume");
            store.close().await;
            Ok(())
        }
    }
}

fn old_snapshot_format_failure(file: &Path) -> Failure {
    Failure::obsolete_data_format(file).hint(format!(
        "restore it with the old binary, {}",
        wmall_proto::release::MIGRATE_HINT
    ))
}

async fn run_snapshot_command(context: &Context, command: SnapshotCommand) -> Result<(), Failure> {
    match command {
        SnapshotCommand::Save {
            file,
            local: true,
            from: None,
        } => super::recover::save_stopped_member_snapshot(context, &file).await,
        SnapshotCommand::Save { file, from, .. } => {
            download_metadata_snapshot(context, &file, from.as_ref()).await
        }
        SnapshotCommand::Decrypt { file, out, dir } => {
            super::restore::decrypt(context, &file, &out, &dir)
        }
        SnapshotCommand::Verify { file } => {
            let failed = |e| match e {
                SnapshotError::Format1 { .. } => old_snapshot_format_failure(&file),
                e => Failure::local(format!("{} is not a valid snapshot", file.display()), &e),
            };
            let summary = verify_snapshot(&file).map_err(failed)?;
            context.format.print(&summary, describe_snapshot)?;

            match summary.audit.troubles.len() {
                0 => Ok(()),
                n => Err(Failure::with_error_code(
                    "inconsistent",
                    format!(
                        "the snapshot is inconsistent: recounting its records found {n} differences"
                    ),
                )),
            }
        }
        SnapshotCommand::Restore { file, life } => {
            let config = node_config::load_metadata_node_config(context.node_config_path()?)?;
            let failed = |e: RestoreError| match &e {
                RestoreError::Snapshot(SnapshotError::Format1 { .. }) => {
                    old_snapshot_format_failure(&file)
                }
                RestoreError::Init(living @ InitError::Living { .. }) => {
                    Failure::from_metadata_init_error(living)
                }
                _ => Failure::local(format!("cannot restore {}", file.display()), &e),
            };
            let (summary, life) = restore(&config, &file, life).await.map_err(failed)?;

            context.format.print(&Restored { summary, life: life.to_string() }, |Restored { summary, life }| {
                let others = format!("on the other members: wmall meta snapshot restore {} --life {life}\n", file.display());
                format!(
                    "{}\n{}{} is ready; once all members are restored, start them and check your data; deletion \
                     stays suspended, and `wmall health` lists what to check before you allow it again",
                    describe_snapshot(summary),
                    if config.raw.members.len() > 1 { &others } else { "" },
                    config.raw.name
                )
            })?;
            eprintln!("{RESTORE_WARNING}");
            Ok(())
        }
        SnapshotCommand::Ls => {
            let store = context.connect().await?;
            let all = store.list_snapshots().await?;
            store.close().await;

            context.format.print(&all, |all| {
                let row = |s: &wmall_proto::rpc::SnapshotInfo| {
                    let kind = if s.backup { "backup" } else { "raft" };
                    vec![
                        s.member.clone(),
                        kind.into(),
                        format_bytes(s.bytes),
                        format_timestamp(s.written_ms),
                        s.name.clone(),
                    ]
                };
                format_table(
                    &["member", "kind", "size", "written", "file"],
                    all.iter().map(row),
                )
            })
        }
    }
}

/// Downloads a snapshot from the leader, or from the member `from`. The file appears under its name only once
/// it is complete, verified and synced.
async fn download_metadata_snapshot(
    context: &Context,
    file: &Path,
    from: Option<&wmall_proto::NodeName>,
) -> Result<(), Failure> {
    let failed = |e| Failure::local(format!("cannot write {}", file.display()), &e);
    let store = context.connect().await?;

    let scratch = ScratchFolder::beside(file).map_err(failed)?;
    let out = OutFile::create(file).map_err(failed)?;
    let staged = out.staged(&scratch);
    let mut writer = tokio::fs::File::create(&staged).await.map_err(failed)?;
    match from {
        Some(member) => store.save_local_snapshot(member, &mut writer).await?,
        None => store.save_snapshot(&mut writer).await?,
    };
    store.close().await;

    let bad = |e| Failure::local("the downloaded snapshot is invalid", &e);
    let summary = verify_snapshot(&staged).map_err(bad)?;
    out.publish_staged(&scratch).map_err(failed)?;
    context.format.print(&summary, describe_snapshot)
}

/// Rebuilds a snapshot from the data nodes. No metadata node is contacted: the client configuration only
/// supplies the caller's identity.
async fn rebuild_snapshot_from_data_nodes(
    context: &Context,
    file: &Path,
    backup: Option<&Path>,
    data: &[MetadataAddress],
    map_of: Option<&NodeName>,
    without_silent: bool,
) -> Result<(), Failure> {
    if backup
        .and_then(|backup| backup.canonicalize().ok())
        .is_some_and(|backup| file.canonicalize().is_ok_and(|file| file == backup))
    {
        return Err(
            Failure::usage("the result would overwrite the backup").hint("choose another file")
        );
    }

    let config = context.client_config()?;
    let failed = |e| Failure::local("cannot rebuild the metadata", &e);
    let rebuilding = wmall_metadata_node::rebuild_onto(
        backup,
        &config.identity_dir,
        data,
        map_of,
        without_silent,
        file,
    );
    let rebuilt = rebuilding.await;
    let rebuilt = rebuilt.map_err(failed)?;

    if !context.quiet {
        eprintln!(
            "wrote the snapshot {} and the list of its files {}; run `wmall meta snapshot restore {}` on \
             every metadata node",
            file.display(),
            file.with_extension("files").display(),
            file.display()
        );
    }

    context.format.print(&rebuilt, |r| {
        let names = |names: &[wmall_proto::NodeName]| {
            let names: Vec<&str> = names.iter().map(wmall_proto::NodeName::as_str).collect();
            if names.is_empty() { "-".to_string() } else { names.join(", ") }
        };
        let others = r.other_maps.iter().map(|m| format!("{} (version {})", m.node, m.version));
        let others: Vec<String> = others.collect();

        let rows = [
            ("map", format!("version {}, from {}", r.map_version, names(&r.map_of))),
            ("other maps", if others.is_empty() { "-".into() } else { others.join(", ") }),
            ("responded", names(&r.nodes)),
            ("unresponsive", names(&r.silent)),
            ("pieces", format!("{} ({} chunks in unknown pools were ignored)", r.pieces, r.unknown_pool)),
            ("files", format!("{} with a manifest, {} single-chunk", r.files_by_manifest, r.files_by_chunk)),
            ("uncertain", format!("{} of the single-chunk files may never have been committed", r.uncertain)),
            (
                "derived",
                format!(
                    "{} chunks may also have been single-chunk files; they are kept only as long as the \
                     files that contain them",
                    r.derived
                ),
            ),
            ("missing", format!("{} chunks with too few pieces to read", r.chunks_without_piece)),
            ("incomplete", format!("{} manifests from which no file could be recovered", r.incomplete.len())),
        ];
        rows.map(|(what, text)| format!("{what:<13}{text}")).join("\n")
    })
}

async fn run_member_command(context: &Context, command: MemberCommand) -> Result<(), Failure> {
    let store = context.connect().await?;
    match command {
        MemberCommand::Ls => {
            let members = store.status().await?.members;
            store.close().await;

            return context.format.print(&members, |all| {
                let row = |m: &wmall_proto::status::MemberStatus| {
                    let role = if m.leader { "leader" } else { "follower" };
                    let matched = m.matched.map_or_else(|| "-".into(), |i| i.to_string());
                    vec![
                        m.id.to_string(),
                        m.name.clone(),
                        m.address.clone(),
                        role.into(),
                        matched,
                    ]
                };
                format_table(
                    &["id", "name", "address", "role", "log"],
                    all.iter().map(row),
                )
            });
        }
        MemberCommand::Add { member, id } => {
            store
                .add_member(id, member.name.clone(), member.address)
                .await?;
            context.print_notice(format!("added {} as member {id}", member.name));
        }
        MemberCommand::SetAddress { member } => {
            let name = member.name.clone();
            store.set_member_address(member).await?;
            if !context.quiet {
                eprintln!(
                    "also put the new address in the configuration of {name}: the configured address \
                     applies when it next starts"
                );
            }
        }
        MemberCommand::Rm { id } => {
            let id = match id.parse() {
                Ok(id) => id,
                Err(_) => {
                    let members = store.status().await?.members;
                    let named = members.iter().find(|member| member.name == id);
                    let unknown = || {
                        wmall_proto::RpcError::not_found(format!("member named {id}"))
                            .hint("`wmall meta member ls` lists the members")
                    };
                    named.ok_or_else(unknown)?.id
                }
            };
            store.remove_member(id).await?;
        }
    }

    store.close().await;
    Ok(())
}
