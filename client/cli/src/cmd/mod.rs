//! The commands.

mod capacity;
mod chain;
mod chain_init;
mod chain_status;
mod check_config;
mod config;
mod consent;
mod council;
mod data;
mod devnet;
mod doctor;
mod drain;
mod events;
mod export;
mod files;
mod growth;
mod health;
mod history;
mod identity;
mod job;
mod join;
mod key;
mod layout;
mod manual;
mod meta;
mod migrate;
mod namespace;
mod place;
mod process;
mod proof;
mod recover;
mod render;
mod role;
mod schemas;
mod show;
mod support;
mod top;
mod transaction;
mod upgrade;

use std::path::{Path, PathBuf};

use tracing::{Instrument, Span};
use wmall_chain_api::Hex;
use wmall_client::{ChainClient, Client, ClientConfig};

use crate::args::{Args, Command, ConfigCommand, SupportCommand};
use crate::exit::Failure;
use crate::format::Format;

/// Options of the command line that any command may need.
pub(crate) struct Context {
    config: Option<PathBuf>,
    timeout: Option<std::time::Duration>,
    pub(crate) format: Format,
    pub(crate) quiet: bool,
}

impl Context {
    /// A role's own configuration, which has no default.
    pub(crate) fn role_config(&self) -> Result<&Path, Failure> {
        self.config
            .as_deref()
            .ok_or_else(|| Failure::usage("name the node's configuration with --config FILE"))
    }

    /// Confirms on stderr what a command has done, unless `--quiet` is set.
    pub(crate) fn confirm(&self, done: impl std::fmt::Display) {
        if !self.quiet {
            eprintln!("{done}");
        }
    }

    /// How long a transaction may take to become final.
    pub(crate) fn chain_timeout(&self) -> std::time::Duration {
        const USUAL: std::time::Duration = std::time::Duration::from_secs(30);
        self.timeout.unwrap_or(USUAL)
    }

    /// The client's configuration.
    pub(crate) fn client_config(&self) -> Result<ClientConfig, Failure> {
        Ok(ClientConfig::load(&self.config_file()?)?)
    }

    fn config_file(&self) -> Result<PathBuf, Failure> {
        self.config.clone().map_or_else(default_config, Ok)
    }

    /// Returns the path of a file that the client keeps for this chain, next to its configuration.
    fn chain_file(&self, chain: &ChainClient, kind: &str) -> Result<PathBuf, Failure> {
        let name = format!("{kind}-{:.16}", Hex::from(chain.genesis().id().0).to_string());
        Ok(self.config_file()?.with_file_name(name))
    }

    /// Connects to the cluster that the configuration names.
    pub(crate) async fn connect(&self) -> Result<Client, Failure> {
        Ok(Client::connect(&self.timed_config()?).await?)
    }

    /// As [`Self::connect`], for a cluster that may be away.
    pub(crate) async fn open(&self) -> Result<Client, Failure> {
        Ok(Client::open(&self.timed_config()?).await?)
    }

    fn timed_config(&self) -> Result<ClientConfig, Failure> {
        let mut config = ClientConfig::load_for_store(&self.config_file()?)?;
        if let Some(timeout) = self.timeout {
            config.timeout_ms = timeout.as_millis() as u64;
        }
        Ok(config)
    }
}

fn default_config() -> Result<PathBuf, Failure> {
    let base = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from);
    let home = || std::env::var_os("HOME").map(|h| PathBuf::from(h).join(".config"));
    let base = base.or_else(home).ok_or_else(|| {
        Failure::usage("no configuration: neither --config nor WMALL_CONFIG nor HOME is set")
    })?;
    Ok(base.join("wmall").join("client.toml"))
}

/// Runs a command.
pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    let Args { config, output, quiet, timeout, command } = args;
    let context = Context { config, timeout, format: output, quiet };
    let is_role = matches!(command, Command::MetadataNode(_) | Command::DataNode(_) | Command::Validator(_));
    let mut span = Span::none();
    if !is_role {
        let quiet_logs = wmall_runtime::logging::LogConfig {
            filter: "warn,openraft=error,quinn=error".into(),
            ..wmall_runtime::logging::LogConfig::default()
        };
        wmall_runtime::logging::init(&quiet_logs);
        let name = format!("{command:?}").to_lowercase();
        span = wmall_traces::begin(name.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default());
    }
    answer(&context, command).instrument(span).await
}

async fn answer(context: &Context, command: Command) -> Result<(), Failure> {
    match command {
        Command::Put(args) => data::put(context, args).await,
        Command::Get(args) => data::get(context, args).await,
        Command::Verify { source, deep } => data::verify(context, &source, deep).await,
        Command::Ls(args) => namespace::ls(context, args).await,
        Command::Rm { source, purge, if_match } => data::rm(context, source, purge, if_match).await,
        Command::Undelete { source, former } => data::undelete(context, source, former).await,
        Command::Pool(command) => namespace::pool(context, command).await,
        Command::Bucket(command) => namespace::bucket(context, command).await,
        Command::File(command) => show::file(context, command).await,
        Command::Chunk(command) => show::chunk(context, command).await,
        Command::Status => show::status(context).await,
        Command::Top => top::run(context).await,
        Command::Config(ConfigCommand::Show { origin }) => config::show(context, origin),
        Command::Dashboard { .. } => identity::dashboard(context).await,
        Command::Health { command } => health::run(context, command).await,
        Command::Doctor { dir, node } => doctor::run(context, &dir, node.as_deref()).await,
        Command::Events(args) => events::events(context, &args).await,
        Command::Capacity { command } => capacity::capacity(context, command).await,
        Command::Node(command) => place::node(context, command).await,
        Command::Disk(command) => place::disk(context, command).await,
        Command::Layout(command) => layout::run(context, command).await,
        Command::Pg(command) => place::pg(context, command).await,
        Command::Job(command) => job::run(context, command).await,
        Command::Support(SupportCommand::Bundle { file }) => support::bundle(context, &file).await,
        Command::Migrate(args) => migrate::run(context, &args).await,
        Command::Upgrade(command) => upgrade::run(context, command).await,
        Command::User(command) => identity::user(context, command).await,
        Command::Audit(args) => identity::audit(context, &args).await,
        Command::Proof { cid, chunk } => proof::make(context, cid, chunk).await,
        Command::VerifyProof { proof, cid, data } => proof::check(&proof, cid, data.as_deref()),
        Command::Meta(command) => meta::run(context, command).await,
        Command::Cluster(command) => role::cluster(command),
        Command::MetadataNode(command) => role::metadata_node(context, command).await,
        Command::DataNode(command) => role::data_node(context, command).await,
        Command::Chain(command) => chain::run(context, command).await,
        Command::Validator(command) => chain::validator(context, command).await,
        Command::Devnet(command) => devnet::run(context, command).await,
        Command::Completions { shell } => manual::completions(shell),
        Command::Man { dir } => manual::pages(&dir)
            .inspect(|()| context.confirm(format!("wrote the manual pages to {}", dir.display()))),
        Command::Schemas => crate::output::line(&schemas::text()),
    }
}
