//! `wmall metadata-node` and `wmall data-node`, and the subcommands that they share with `wmall validator`.

use std::path::Path;

use clap::Subcommand;
use serde::Serialize;
use serde::de::DeserializeOwned;
use wmall_runtime::logging::{self, LogConfig, TracesConfig};
use wmall_runtime::{ConfigError, Shutdown};

use super::join::{self, DataJoinArgs};
use super::join_metadata::{MetadataJoinArgs, join_as_metadata_node};
use super::node_config;
use super::show_config::show_config;
use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::output::line;

#[derive(Debug, Subcommand)]
pub(crate) enum RoleCommand<J: clap::Args> {
    /// Initialise the node's data directories before its first start.
    Init(J),
    /// Run the node in the foreground.
    Run {
        /// Exit when standard input is closed, which happens when the parent process exits.
        #[arg(long, hide = true)]
        exit_with_parent: bool,
    },
    /// Validate the node's configuration and report any errors.
    CheckConfig,
    /// Print every setting in effect, and its source: the file, the environment, or the default.
    ShowConfig,
}

impl<J: clap::Args> RoleCommand<J> {
    pub(crate) fn is_run(&self) -> bool {
        matches!(self, Self::Run { .. })
    }
}

/// Sets up a node's log, and announces which commit and which of the three builds the node runs.
pub(crate) fn start_logging(log: &LogConfig, traces: &TracesConfig, role: &str, name: &str) {
    logging::init_node(log, traces, role, name);
    crate::builds::PROGRAM.announce();
}

/// Returns a shutdown token that is triggered by a termination signal and, with `exit_with_parent`, by the
/// parent process exiting.
pub(crate) fn install_shutdown_handlers(exit_with_parent: bool) -> Result<Shutdown, Failure> {
    let shutdown = Shutdown::new();
    shutdown
        .on_signals()
        .map_err(|e| Failure::local("cannot install signal handlers", &e))?;
    if exit_with_parent {
        shutdown.on_stdin_closed();
    }
    Ok(shutdown)
}

/// Makes the node reload its configuration on SIGHUP, and records its initial settings for `wmall support`.
pub(crate) fn reload_on_hangup<T: Serialize + DeserializeOwned + Send + 'static>(
    file: &Path,
    running: T,
    load: fn(&Path) -> Result<T, ConfigError>,
) -> Result<(), Failure> {
    if let Ok(settings) = wmall_runtime::config::settings::<T>(file) {
        wmall_runtime::report::keep_settings(&settings);
    }

    let path = file.to_path_buf();
    let listening = wmall_runtime::reload::on_hangup(running, move || load(&path));
    listening.map_err(|e| Failure::local("cannot install signal handlers", &e))
}

pub(crate) async fn run_metadata_node_command(
    context: &Context,
    command: RoleCommand<MetadataJoinArgs>,
) -> Result<(), Failure> {
    use wmall_metadata_node::{ConfigFile, check, init, run_file};
    let command = match command {
        RoleCommand::Init(args) if args.join.join.is_some() => {
            return join_as_metadata_node(args).await;
        }
        other => other,
    };

    let file = context.node_config_path()?;
    match command {
        RoleCommand::CheckConfig => node_config::report_config_check(
            file,
            "metadata-node",
            check(&node_config::load_metadata_node_config(file)?),
        ),
        RoleCommand::ShowConfig => show_config::<ConfigFile>(context),
        RoleCommand::Init(_) => {
            let config = node_config::load_metadata_node_config(file)?;
            init(&config)
                .await
                .map_err(|e| Failure::from_metadata_init_error(&e))?;

            context.print_notice(format!(
                "initialised {} in {}",
                config.raw.name,
                config.raw.data_dir.display()
            ));
            Ok(())
        }
        RoleCommand::Run { exit_with_parent } => {
            let config = node_config::load_metadata_node_config(file)?;
            start_logging(
                &config.raw.log,
                &config.raw.traces,
                "metadata-node",
                config.raw.name.as_str(),
            );
            let settings = ConfigFile::load(file)?;
            reload_on_hangup(file, settings.0.clone(), |file| {
                Ok(ConfigFile::load(file)?.0)
            })?;

            run_file(settings, install_shutdown_handlers(exit_with_parent)?)
                .await
                .map_err(|e| Failure::from_metadata_node_error(&e))
        }
    }
}

pub(crate) async fn run_data_node_command(
    context: &Context,
    command: RoleCommand<DataJoinArgs>,
) -> Result<(), Failure> {
    use wmall_data_node::{ConfigFile, check, init, replace, run_file};
    let command = match command {
        RoleCommand::Init(args) if args.join.join.is_some() => {
            return join::join_as_data_node(args).await;
        }
        other => other,
    };

    let file = context.node_config_path()?;
    match command {
        RoleCommand::CheckConfig => node_config::report_config_check(
            file,
            "data-node",
            check(&node_config::load_data_node_config(file)?),
        ),
        RoleCommand::ShowConfig => show_config::<ConfigFile>(context),
        RoleCommand::Init(args) => {
            let config = node_config::load_data_node_config(file)?;
            let formatted = match args.replace {
                Some(name) => replace(&config, &name).map(|()| vec![name.to_string()]),
                None => init(&config, false),
            };
            let names = formatted.map_err(|e| Failure::node_stopped("data-node init", &e))?;
            line(&format!("formatted: {}", names.join(", ")))
        }
        RoleCommand::Run { exit_with_parent } => {
            let config = node_config::load_data_node_config(file)?;
            start_logging(
                &config.raw.log,
                &config.raw.traces,
                "data-node",
                config.raw.name.as_str(),
            );
            let settings = ConfigFile::load(file)?;
            reload_on_hangup(file, settings.clone(), ConfigFile::load)?;

            run_file(settings, install_shutdown_handlers(exit_with_parent)?)
                .await
                .map_err(|e| Failure::from_data_node_error(&e))
        }
    }
}
