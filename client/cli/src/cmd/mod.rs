//! Dispatches the commands. They are grouped by area, and each file defines a command's arguments next to
//! its code.

pub(crate) mod chain;
pub(crate) mod cluster;
mod consent;
mod context;
pub(crate) mod equity;
mod error_codes;
pub(crate) mod extensions;
mod files;
pub(crate) mod loyalty;
pub(crate) mod mall;
mod manual;
pub(crate) mod nodes;
pub(crate) mod objects;
pub(crate) mod parse;
mod prelude;
pub(crate) mod privacy;
mod reference;
mod render;
mod schemas;
pub(crate) mod web;

use std::pin::Pin;

use tracing::{Instrument, Span};

use crate::args::{Args, Command, LazySubcommands};
use crate::exit::Failure;
use chain::commands;
use cluster::support::{self, SupportCommand};
use cluster::{
    audit, capacity, events, health, identity, job, layout, meta, status, top, topology, upgrade,
};
use context::Context;
use nodes::show_config::{self, ConfigCommand};
use nodes::{cluster_init, devnet, doctor, role, validator};
use objects::{buckets, inspect, list, migrate, proof, remove, transfer, tree, verify};

/// Runs a command.
pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    let Args {
        config,
        output,
        quiet,
        timeout,
        command,
    } = args;
    let context = Context {
        config,
        timeout,
        format: output,
        quiet,
    };
    if output == crate::format::Format::Table {
        chain::amount::show_currency_symbols();
    }

    // Nodes and daemons set up logging from their own configuration.
    let is_node_command = matches!(
        command,
        Command::MetadataNode(_)
            | Command::DataNode(_)
            | Command::Validator(_)
            | Command::Gateway(_)
    ) || matches!(&command, Command::Evm(LazySubcommands(command)) if command.is_daemon());
    let mut span = Span::none();
    if !is_node_command {
        let quiet_logs = wmall_runtime::logging::LogConfig {
            filter: "warn,openraft=error,quinn=error".into(),
            ..wmall_runtime::logging::LogConfig::default()
        };
        wmall_runtime::logging::init(&quiet_logs);

        let name = format!("{command:?}").to_lowercase();
        span = wmall_traces::begin(
            name.split(|c: char| !c.is_alphanumeric())
                .next()
                .unwrap_or_default(),
        );
    }

    dispatch(&context, command).instrument(span).await
}

type CommandFuture<'a> = Pin<Box<dyn Future<Output = Result<(), Failure>> + 'a>>;

/// Boxes a command's future, creating it in a separate stack frame. In an unoptimised build, a
/// single frame for the futures of all commands would take megabytes, and every poll would touch
/// that memory.
fn boxed<'a>(command: impl AsyncFnOnce() -> Result<(), Failure> + 'a) -> CommandFuture<'a> {
    Box::pin(async move { command().await })
}

/// Boxes a command that needs a client of the chain.
macro_rules! on_chain {
    ($run:path, $context:ident, $command:ident) => {
        boxed(async move || $run($context, &$context.chain_client()?, $command).await)
    };
}

fn dispatch(context: &Context, command: Command) -> CommandFuture<'_> {
    use LazySubcommands as Lazy;

    match command {
        Command::Put(args) => boxed(async move || transfer::put(context, args).await),
        Command::Get(args) => boxed(async move || transfer::get(context, args).await),
        Command::Verify(args) => {
            boxed(async move || verify::verify(context, &args.source, args.deep).await)
        }
        Command::Ls(args) => boxed(async move || list::ls(context, args).await),
        Command::Rm(args) => boxed(async move || remove::rm(context, args).await),
        Command::Sync(args) => boxed(async move || tree::sync::sync(context, args).await),
        Command::Mirror(args) => boxed(async move || objects::mirror::run(context, args).await),
        Command::Undelete(args) => boxed(async move || remove::undelete(context, args).await),
        Command::Pool(Lazy(command)) => {
            boxed(async move || buckets::run_pool_command(context, command).await)
        }
        Command::Bucket(Lazy(command)) => {
            boxed(async move || buckets::run_bucket_command(context, command).await)
        }
        Command::Seal(Lazy(command)) => {
            boxed(async move || objects::seal::run(context, command).await)
        }
        Command::File(Lazy(command)) => {
            boxed(async move || inspect::run_file_command(context, command).await)
        }
        Command::Chunk(Lazy(command)) => {
            boxed(async move || inspect::run_chunk_command(context, command).await)
        }
        Command::Status => boxed(async move || status::print_cluster_status(context).await),
        Command::Top => boxed(async move || top::run(context).await),
        Command::Config(Lazy(ConfigCommand::Show { origin })) => {
            boxed(async move || show_config::show_config_of_any_role(context, origin))
        }
        Command::Dashboard { .. } => {
            boxed(async move || identity::print_dashboard_sign_in_links(context).await)
        }
        Command::Health { command, mailbox } => {
            boxed(async move || health::run(context, command, mailbox.url).await)
        }
        Command::Doctor(args) => {
            boxed(async move || doctor::run(context, &args.dir, args.node.as_deref()).await)
        }
        Command::Events(args) => {
            boxed(async move || events::run_events_command(context, &args).await)
        }
        Command::Capacity { command } => {
            boxed(async move || capacity::run_capacity_command(context, command).await)
        }
        Command::Node(Lazy(command)) => {
            boxed(async move || topology::run_node_command(context, command).await)
        }
        Command::Disk(Lazy(command)) => {
            boxed(async move || topology::run_disk_command(context, command).await)
        }
        Command::Layout(Lazy(command)) => boxed(async move || layout::run(context, command).await),
        Command::Pg(Lazy(command)) => {
            boxed(async move || topology::run_placement_group_command(context, command).await)
        }
        Command::Job(Lazy(command)) => boxed(async move || job::run(context, command).await),
        Command::Support(Lazy(SupportCommand::Bundle { file })) => {
            boxed(async move || support::write_support_bundle(context, &file).await)
        }
        Command::Migrate(args) => boxed(async move || migrate::run(context, &args).await),
        Command::Upgrade(Lazy(command)) => {
            boxed(async move || upgrade::run(context, command).await)
        }
        Command::User(Lazy(command)) => {
            boxed(async move || identity::run_user_command(context, command).await)
        }
        Command::Audit(args) => boxed(async move || audit::run_audit_command(context, &args).await),
        Command::Proof(args) => {
            boxed(async move || proof::create_proof(context, args.cid, args.chunk).await)
        }
        Command::VerifyProof(args) => {
            boxed(async move || proof::verify_proof(&args.proof, args.cid, args.data.as_deref()))
        }
        Command::Meta(Lazy(command)) => boxed(async move || meta::run(context, command).await),
        Command::Cluster(Lazy(command)) => {
            boxed(async move || cluster_init::run_cluster_command(command))
        }
        Command::MetadataNode(Lazy(command)) => {
            boxed(async move || role::run_metadata_node_command(context, command).await)
        }
        Command::DataNode(Lazy(command)) => {
            boxed(async move || role::run_data_node_command(context, command).await)
        }
        Command::Gateway(Lazy(command)) => {
            boxed(async move || nodes::gateway::run_gateway_command(context, command).await)
        }
        Command::Key(Lazy(command)) => {
            boxed(async move || cluster::keys::run_key_command(context, command).await)
        }
        Command::Share(args) => boxed(async move || cluster::keys::print_presigned_url(&args)),
        Command::Chain(Lazy(command)) => boxed(async move || commands::run(context, command).await),
        Command::Asset(Lazy(command)) => on_chain!(chain::asset::run, context, command),
        Command::Member(Lazy(command)) => on_chain!(loyalty::member::run, context, command),
        Command::Points(Lazy(command)) => {
            boxed(async move || loyalty::program::run(context, command).await)
        }
        Command::Reserve(Lazy(command)) => on_chain!(loyalty::reserve::run, context, command),
        Command::Currency(Lazy(command)) => on_chain!(loyalty::currency::run, context, command),
        Command::Exchange(Lazy(command)) => on_chain!(loyalty::exchange::run, context, command),
        Command::Settlement(Lazy(command)) => {
            boxed(async move || loyalty::settlement::run(context, command).await)
        }
        Command::Equity(Lazy(command)) => on_chain!(equity::shares::run, context, command),
        Command::Market(Lazy(command)) => on_chain!(equity::market::run, context, command),
        Command::Gov(Lazy(command)) => on_chain!(equity::gov::run, context, command),
        Command::Mall(Lazy(command)) => {
            boxed(async move || mall::shop::run(context, command).await)
        }
        Command::Order(Lazy(command)) => on_chain!(mall::order::run, context, command),
        Command::Ads(Lazy(command)) => on_chain!(mall::ads::run, context, command),
        Command::Growth(Lazy(command)) => {
            boxed(async move || equity::growth::run(context, command).await)
        }
        Command::Message(Lazy(command)) => on_chain!(mall::message::run, context, command),
        Command::Data(Lazy(command)) => on_chain!(mall::data::run, context, command),
        Command::Channel(Lazy(command)) => {
            boxed(async move || privacy::channel::run(context, command).await)
        }
        Command::Bridge(Lazy(command)) => on_chain!(privacy::bridge::run, context, command),
        Command::Contract(Lazy(command)) => {
            boxed(async move || extensions::contract::run(context, command).await)
        }
        Command::Evm(Lazy(command)) => {
            boxed(async move || extensions::evm::run(context, command).await)
        }
        Command::Private(Lazy(command)) => {
            boxed(async move || privacy::private::run(context, command).await)
        }
        Command::Credential(Lazy(command)) => {
            boxed(async move || privacy::credential::run(context, command).await)
        }
        Command::Hidden(Lazy(command)) => on_chain!(privacy::hidden::run, context, command),
        Command::Explorer(Lazy(command)) => {
            boxed(async move || web::run_explorer_command(context, command).await)
        }
        Command::Wallet(Lazy(command)) => {
            boxed(async move || web::run_wallet_command(context, command).await)
        }
        Command::Validator(Lazy(command)) => {
            boxed(async move || validator::run_validator_command(context, command).await)
        }
        Command::Devnet(Lazy(command)) => boxed(async move || devnet::run(context, command).await),
        Command::Completions { shell } => boxed(async move || manual::print_completions(shell)),
        Command::Man {
            dir,
            markdown: true,
        } => boxed(async move || reference::write_reference_pages(&dir)),
        Command::Man { dir, .. } => boxed(async move || {
            manual::write_man_pages(&dir).inspect(|()| {
                context.print_notice(format!("wrote the manual pages to {}", dir.display()))
            })
        }),
        Command::Schemas => {
            boxed(async move || crate::output::line(&schemas::schema_document_text()))
        }
    }
}
