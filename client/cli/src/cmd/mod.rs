//! Dispatches the commands. They are grouped by area, and each file defines a command's arguments next to
//! its code.

pub(crate) mod chain;
pub(crate) mod cluster;
mod consent;
mod context;
pub(crate) mod equity;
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

use tracing::{Instrument, Span};

use crate::args::{Args, Command};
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
    let is_role = matches!(
        command,
        Command::MetadataNode(_)
            | Command::DataNode(_)
            | Command::Validator(_)
            | Command::Gateway(_)
    ) || matches!(&command, Command::Evm(command) if command.is_daemon());
    let mut span = Span::none();
    if !is_role {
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

async fn dispatch(context: &Context, command: Command) -> Result<(), Failure> {
    match command {
        Command::Put(args) => transfer::put(context, args).await,
        Command::Get(args) => transfer::get(context, args).await,
        Command::Verify(args) => verify::verify(context, &args.source, args.deep).await,
        Command::Ls(args) => list::ls(context, args).await,
        Command::Rm(args) => remove::rm(context, args).await,
        Command::Sync(args) => tree::sync::sync(context, args).await,
        Command::Mirror(args) => Box::pin(objects::mirror::run(context, args)).await,
        Command::Undelete(args) => remove::undelete(context, args).await,
        Command::Pool(command) => buckets::pool(context, command).await,
        Command::Bucket(command) => buckets::bucket(context, command).await,
        Command::Seal(command) => objects::seal::run(context, command).await,
        Command::File(command) => inspect::file(context, command).await,
        Command::Chunk(command) => inspect::chunk(context, command).await,
        Command::Status => status::status(context).await,
        Command::Top => top::run(context).await,
        Command::Config(ConfigCommand::Show { origin }) => show_config::show(context, origin),
        Command::Dashboard { .. } => identity::dashboard(context).await,
        Command::Health { command, mailbox } => health::run(context, command, mailbox.url).await,
        Command::Doctor(args) => doctor::run(context, &args.dir, args.node.as_deref()).await,
        Command::Events(args) => events::events(context, &args).await,
        Command::Capacity { command } => capacity::capacity(context, command).await,
        Command::Node(command) => topology::node(context, command).await,
        Command::Disk(command) => topology::disk(context, command).await,
        Command::Layout(command) => layout::run(context, command).await,
        Command::Pg(command) => topology::pg(context, command).await,
        Command::Job(command) => job::run(context, command).await,
        Command::Support(SupportCommand::Bundle { file }) => support::bundle(context, &file).await,
        Command::Migrate(args) => migrate::run(context, &args).await,
        Command::Upgrade(command) => upgrade::run(context, command).await,
        Command::User(command) => identity::user(context, command).await,
        Command::Audit(args) => audit::audit(context, &args).await,
        Command::Proof(args) => proof::make(context, args.cid, args.chunk).await,
        Command::VerifyProof(args) => proof::check(&args.proof, args.cid, args.data.as_deref()),
        Command::Meta(command) => meta::run(context, command).await,
        Command::Cluster(command) => cluster_init::cluster(command),
        Command::MetadataNode(command) => role::metadata_node(context, command).await,
        Command::DataNode(command) => role::data_node(context, command).await,
        Command::Gateway(command) => nodes::gateway::gateway(context, command).await,
        Command::Key(command) => cluster::keys::key(context, command).await,
        Command::Share(args) => cluster::keys::share(&args),
        Command::Chain(command) => commands::run(context, command).await,
        Command::Asset(command) => chain::asset::run(context, &context.chain()?, command).await,
        Command::Member(command) => loyalty::member::run(context, &context.chain()?, command).await,
        Command::Points(command) => loyalty::program::run(context, command).await,
        Command::Reserve(command) => {
            loyalty::reserve::run(context, &context.chain()?, command).await
        }
        Command::Exchange(command) => {
            loyalty::exchange::run(context, &context.chain()?, command).await
        }
        Command::Settlement(command) => loyalty::settlement::run(context, command).await,
        Command::Equity(command) => equity::shares::run(context, &context.chain()?, command).await,
        Command::Market(command) => equity::market::run(context, &context.chain()?, command).await,
        Command::Gov(command) => equity::gov::run(context, &context.chain()?, command).await,
        Command::Mall(command) => mall::shop::run(context, command).await,
        Command::Order(command) => mall::order::run(context, &context.chain()?, command).await,
        Command::Ads(command) => mall::ads::run(context, &context.chain()?, command).await,
        Command::Growth(command) => equity::growth::run(context, command).await,
        Command::Message(command) => {
            Box::pin(mall::message::run(context, &context.chain()?, command)).await
        }
        Command::Data(command) => {
            Box::pin(mall::data::run(context, &context.chain()?, command)).await
        }
        Command::Channel(command) => privacy::channel::run(context, command).await,
        Command::Bridge(command) => privacy::bridge::run(context, &context.chain()?, command).await,
        Command::Contract(command) => Box::pin(extensions::contract::run(context, command)).await,
        Command::Evm(command) => Box::pin(extensions::evm::run(context, command)).await,
        Command::Private(command) => privacy::private::run(context, command).await,
        Command::Credential(command) => {
            privacy::credential::run(context, &context.chain()?, command).await
        }
        Command::Hidden(command) => privacy::hidden::run(context, &context.chain()?, command).await,
        Command::Explorer(command) => web::explorer(context, command).await,
        Command::Wallet(command) => web::wallet(context, command).await,
        Command::Validator(command) => validator::validator(context, command).await,
        Command::Devnet(command) => devnet::run(context, command).await,
        Command::Completions { shell } => manual::completions(shell),
        Command::Man {
            dir,
            markdown: true,
        } => reference::write(&dir),
        Command::Man { dir, .. } => manual::pages(&dir)
            .inspect(|()| context.confirm(format!("wrote the manual pages to {}", dir.display()))),
        Command::Schemas => crate::output::line(&schemas::text()),
    }
}
