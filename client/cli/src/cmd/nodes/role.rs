//! `wmall metadata-node` and `wmall data-node`, and the subcommands that they share with `wmall validator`.

use std::path::Path;

use clap::Subcommand;
use serde::Serialize;
use serde::de::DeserializeOwned;
use wmall_runtime::{ConfigError, Shutdown};

use super::join::{self, DataJoinArgs, MetadataJoinArgs};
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

/// Returns a shutdown token that is triggered by a termination signal and, with `exit_with_parent`, by the
/// parent process exiting.
pub(crate) fn shutdown(exit_with_parent: bool) -> Result<Shutdown, Failure> {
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

pub(crate) async fn metadata_node(
    context: &Context,
    command: RoleCommand<MetadataJoinArgs>,
) -> Result<(), Failure> {
    use wmall_metadata_node::{Config, RawConfig, check, init, run};
    let command = match command {
        RoleCommand::Init(args) if args.join.join.is_some() => {
            return join::metadata_node(args).await;
        }
        other => other,
    };

    let file = context.role_config()?;
    match command {
        RoleCommand::CheckConfig => node_config::report(
            file,
            "metadata-node",
            check(&node_config::metadata_node(file)?),
        ),
        RoleCommand::ShowConfig => show_config::<RawConfig>(context),
        RoleCommand::Init(_) => {
            let config = node_config::metadata_node(file)?;
            init(&config)
                .await
                .map_err(|e| Failure::metadata_init(&e))?;

            context.confirm(format!(
                "initialised {} in {}",
                config.raw.name,
                config.raw.data_dir.display()
            ));
            Ok(())
        }
        RoleCommand::Run { exit_with_parent } => {
            let config = node_config::metadata_node(file)?;
            wmall_runtime::logging::init_node(
                &config.raw.log,
                &config.raw.traces,
                "metadata-node",
                config.raw.name.as_str(),
            );
            reload_on_hangup(file, config.raw.clone(), |file| {
                Config::load(file).map(|config| config.raw)
            })?;

            run(config, shutdown(exit_with_parent)?)
                .await
                .map_err(|e| Failure::metadata_node(&e))
        }
    }
}

pub(crate) async fn data_node(
    context: &Context,
    command: RoleCommand<DataJoinArgs>,
) -> Result<(), Failure> {
    use wmall_data_node::{Config, RawConfig, check, init, replace, run};
    let command = match command {
        RoleCommand::Init(args) if args.join.join.is_some() => return join::data_node(args).await,
        other => other,
    };

    let file = context.role_config()?;
    match command {
        RoleCommand::CheckConfig => {
            node_config::report(file, "data-node", check(&node_config::data_node(file)?))
        }
        RoleCommand::ShowConfig => show_config::<RawConfig>(context),
        RoleCommand::Init(args) => {
            let config = node_config::data_node(file)?;
            let formatted = match args.replace {
                Some(name) => replace(&config, &name).map(|()| vec![name.to_string()]),
                None => init(&config, false),
            };
            let names = formatted.map_err(|e| Failure::role("data-node init", &e))?;
            line(&format!("formatted: {}", names.join(", ")))
        }
        RoleCommand::Run { exit_with_parent } => {
            let config = node_config::data_node(file)?;
            wmall_runtime::logging::init_node(
                &config.raw.log,
                &config.raw.traces,
                "data-node",
                config.raw.name.as_str(),
            );
            reload_on_hangup(file, config.raw.clone(), |file| {
                Config::load(file).map(|config| config.raw)
            })?;

            run(config, shutdown(exit_with_parent)?)
                .await
                .map_err(|e| Failure::data_node(&e))
        }
    }
}
