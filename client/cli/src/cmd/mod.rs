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

fn dispatch(context: &Context, command: Command) -> CommandFuture<'_> {
    use LazySubcommands as Lazy;

    macro_rules! run {
        ($run:path, $arguments:expr) => {
            boxed(async move || $run(context, $arguments).await)
        };
    }
    macro_rules! on_chain {
        ($run:path, $command:ident) => {
            boxed(async move || $run(context, &context.chain_client()?, $command).await)
        };
    }

    match command {
        Command::Put(args) => run!(transfer::put, args),
        Command::Get(args) => run!(transfer::get, args),
        Command::Verify(args) => {
            boxed(async move || verify::verify(context, &args.source, args.deep).await)
        }
        Command::Ls(args) => run!(list::ls, args),
        Command::Rm(args) => run!(remove::rm, args),
        Command::Sync(args) => run!(tree::sync::sync, args),
        Command::Mirror(args) => run!(objects::mirror::run, args),
        Command::Undelete(args) => run!(remove::undelete, args),
        Command::Pool(Lazy(command)) => {
            run!(buckets::run_pool_command, command)
        }
        Command::Bucket(Lazy(command)) => {
            run!(buckets::run_bucket_command, command)
        }
        Command::Seal(Lazy(command)) => {
            run!(objects::seal::run, command)
        }
        Command::File(Lazy(command)) => {
            run!(inspect::run_file_command, command)
        }
        Command::Chunk(Lazy(command)) => {
            run!(inspect::run_chunk_command, command)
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
            run!(events::run_events_command, &args)
        }
        Command::Capacity { command } => {
            run!(capacity::run_capacity_command, command)
        }
        Command::Node(Lazy(command)) => {
            run!(topology::run_node_command, command)
        }
        Command::Disk(Lazy(command)) => {
            run!(topology::run_disk_command, command)
        }
        Command::Layout(Lazy(command)) => run!(layout::run, command),
        Command::Pg(Lazy(command)) => {
            run!(topology::run_placement_group_command, command)
        }
        Command::Job(Lazy(command)) => run!(job::run, command),
        Command::Support(Lazy(SupportCommand::Bundle { file })) => {
            boxed(async move || support::write_support_bundle(context, &file).await)
        }
        Command::Migrate(args) => run!(migrate::run, &args),
        Command::Upgrade(Lazy(command)) => {
            run!(upgrade::run, command)
        }
        Command::User(Lazy(command)) => {
            run!(identity::run_user_command, command)
        }
        Command::Audit(args) => run!(audit::run_audit_command, &args),
        Command::Proof(args) => {
            boxed(async move || proof::create_proof(context, args.cid, args.chunk).await)
        }
        Command::VerifyProof(args) => {
            boxed(async move || proof::verify_proof(&args.proof, args.cid, args.data.as_deref()))
        }
        Command::Meta(Lazy(command)) => run!(meta::run, command),
        Command::Cluster(Lazy(command)) => {
            boxed(async move || cluster_init::run_cluster_command(command))
        }
        Command::MetadataNode(Lazy(command)) => {
            run!(role::run_metadata_node_command, command)
        }
        Command::DataNode(Lazy(command)) => {
            run!(role::run_data_node_command, command)
        }
        Command::Gateway(Lazy(command)) => {
            run!(nodes::gateway::run_gateway_command, command)
        }
        Command::Key(Lazy(command)) => {
            run!(cluster::keys::run_key_command, command)
        }
        Command::Share(args) => boxed(async move || cluster::keys::print_presigned_url(&args)),
        Command::Chain(Lazy(command)) => run!(commands::run, command),
        Command::Asset(Lazy(command)) => {
            boxed(async move || chain::asset::run(context, &context.chain_client()?, command).await)
        }
        Command::Member(Lazy(command)) => on_chain!(loyalty::member::run, command),
        Command::Points(Lazy(command)) => {
            run!(loyalty::program::run, command)
        }
        Command::Reserve(Lazy(command)) => on_chain!(loyalty::reserve::run, command),
        Command::Exchange(Lazy(command)) => on_chain!(loyalty::exchange::run, command),
        Command::Settlement(Lazy(command)) => {
            run!(loyalty::settlement::run, command)
        }
        Command::Equity(Lazy(command)) => on_chain!(equity::shares::run, command),
        Command::Market(Lazy(command)) => on_chain!(equity::market::run, command),
        Command::Gov(Lazy(command)) => {
            boxed(async move || equity::gov::run(context, &context.chain_client()?, command).await)
        }
        Command::Mall(Lazy(command)) => {
            run!(mall::shop::run, command)
        }
        Command::Order(Lazy(command)) => {
            boxed(async move || mall::order::run(context, &context.chain_client()?, command).await)
        }
        Command::Ads(Lazy(command)) => {
            boxed(async move || mall::ads::run(context, &context.chain_client()?, command).await)
        }
        Command::Growth(Lazy(command)) => {
            run!(equity::growth::run, command)
        }
        Command::Message(Lazy(command)) => on_chain!(mall::message::run, command),
        Command::Data(Lazy(command)) => {
            boxed(async move || mall::data::run(context, &context.chain_client()?, command).await)
        }
        Command::Channel(Lazy(command)) => {
            run!(privacy::channel::run, command)
        }
        Command::Bridge(Lazy(command)) => on_chain!(privacy::bridge::run, command),
        Command::Contract(Lazy(command)) => {
            run!(extensions::contract::run, command)
        }
        Command::Evm(Lazy(command)) => {
            run!(extensions::evm::run, command)
        }
        Command::Private(Lazy(command)) => {
            run!(privacy::private::run, command)
        }
        Command::Credential(Lazy(command)) => {
            run!(privacy::credential::run, command)
        }
        Command::Hidden(Lazy(command)) => on_chain!(privacy::hidden::run, command),
        Command::Explorer(Lazy(command)) => {
            run!(web::run_explorer_command, command)
        }
        Command::Wallet(Lazy(command)) => {
            run!(web::run_wallet_command, command)
        }
        Command::Validator(Lazy(command)) => {
            run!(validator::run_validator_command, command)
        }
        Command::Devnet(Lazy(command)) => run!(devnet::run, command),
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
