//! `wmall validator`: initialises, runs, snapshots and resumes a validator, and admits its clients and followers.

use std::path::Path;

use clap::{Args, Subcommand};
use wmall_chain::{Config, InitOptions, NodeConfig};
use wmall_chain_api::Hex;
use wmall_runtime::logging::{self, LogConfig};

use super::protected_key::ProtectionArgs;
use super::token::{self, HolderArgs};
use crate::cmd::consent;
use crate::cmd::context::Context;
use crate::cmd::nodes::config_edit::ConfigEdit;
use crate::cmd::nodes::node_config;
use crate::cmd::nodes::role::{self, RoleCommand};
use crate::cmd::nodes::show_config::show_config;
use crate::exit::Failure;
use crate::output::line;

/// Arguments of `validator init`.
#[derive(Debug, Args)]
pub(crate) struct ValidatorInitArgs {
    /// Reinitialise a validator that has lost its data, keeping its key. It does not vote until a new epoch
    /// starts, so that it cannot contradict its earlier votes.
    #[arg(long)]
    pub(crate) rejoin: bool,
    #[command(flatten)]
    protection: ProtectionArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ValidatorCommand {
    #[command(flatten)]
    Role(RoleCommand<ValidatorInitArgs>),
    /// Print a token for a client, signed with this node's key.
    ///
    /// A validator's token works on every node whose token file has the line `accept signed`, for as long as the
    /// validator has its seat. A follower's token, and the rights of --operator, apply only to this node.
    #[command(after_help = "wmall --config validator.toml validator token shop > shop.token")]
    Token(HolderArgs),
    /// Reject the signed tokens that have this name.
    ///
    /// Tokens that this node has signed stop working on all nodes within seconds. Others stop working on this node.
    #[command(after_help = "wmall --config validator.toml validator revoke shop")]
    Revoke {
        /// The name that was given to `validator token`.
        name: String,
    },
    /// Let a follower connect, by adding its key to `followers.allow`.
    #[command(after_help = "wmall --config validator.toml validator allow $KEY")]
    Allow {
        /// The follower's public key, as `wmall chain key show` prints it.
        #[arg(value_parser = super::account::parse_key)]
        key: Hex,
    },
    /// Take a snapshot of the latest state that a quorum has signed.
    ///
    /// Works on a stopped or running validator. A running validator is not interrupted.
    Snapshot,
    /// Let a stopped validator vote again after too many validators have lost their vote logs.
    ///
    /// Every member must run this with the same height. See CHAIN_STOPPED in docs/runbook.md.
    Resume {
        /// Height of the last final block, as `wmall chain status` shows it for every validator.
        #[arg(long)]
        height: u64,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
}

/// Creates the data directory, and the key if there is none. Returns the public key.
fn init_validator(config: &Config, args: &ValidatorInitArgs) -> Result<Hex, Failure> {
    let options = InitOptions {
        rejoin: args.rejoin,
    };
    if args.protection.is_plain() {
        return Ok(wmall_chain::init(config, options)?);
    }

    wmall_chain::init_with_new_key(config, options, |file| {
        Ok(args.protection.create_signing_key(file)?.public())
    })
}

fn allow_follower(file: &Path, config: &Config, key: Hex) -> Result<(), Failure> {
    let mut allowed = config.raw.followers.clone().unwrap_or_default().allow;
    if !allowed.contains(&key) {
        allowed.push(key);
        ConfigEdit::open(file)?
            .set("followers.allow", allowed)?
            .save()?;
    }
    line(&format!(
        "{key} may follow; a running node applies that after `systemctl reload`, or SIGHUP"
    ))
}

/// Fails if the configuration beside a key file shows that the key's node could not vote.
pub(super) fn check_fit_for_seat(key: &Path) -> Result<(), Failure> {
    let file = key.with_file_name("validator.toml");
    let is_same_key = |other: &Path| other.canonicalize().ok() == key.canonicalize().ok();

    match NodeConfig::load(&file) {
        Ok(node) if is_same_key(&node.config.raw.key) && !node.upstream.is_empty() => {
            let why = format!(
                "{} has `upstream`, but a validator must reach all the others",
                file.display()
            );
            Err(Failure::refused_as_unsafe(why).hint(
                "remove `upstream`, and follow \"Add a follower\" in docs/guides/consortium.md",
            ))
        }
        _ => Ok(()),
    }
}

pub(crate) async fn run_validator_command(
    context: &Context,
    command: ValidatorCommand,
) -> Result<(), Failure> {
    let node = NodeConfig::load(context.node_config_path()?)?;
    let config = &node.config;
    let command = match command {
        ValidatorCommand::Role(command) => command,
        ValidatorCommand::Token(holder) => return token::sign_rpc_token(config, &holder),
        ValidatorCommand::Revoke { name } => return token::revoke_signed_tokens(config, &name),
        ValidatorCommand::Allow { key } => {
            return allow_follower(context.node_config_path()?, config, key);
        }
        ValidatorCommand::Resume { height, yes } => {
            let warning = format!(
                "This discards the validator's votes above block {height}. Any later final block that is \
                 neither in the archive nor on a validator is lost. Every member must use the same height."
            );
            consent::require_confirmation(
                yes,
                &warning,
                "read CHAIN_STOPPED in docs/runbook.md, then add --yes to proceed",
            )
            .await?;

            wmall_chain::resume(config, height)
                .map_err(|why| Failure::from_validator_error(&why))?;
            return line(&format!(
                "ready to vote after block {height}; start the validator once every member has run this \
                 command"
            ));
        }
        ValidatorCommand::Snapshot => {
            let taken = wmall_chain::take_snapshot(config)
                .map_err(|why| Failure::from_validator_error(&why))?;
            return line(&format!("{taken} is the block height of the snapshot"));
        }
    };

    match command {
        RoleCommand::CheckConfig => {
            // A problem that does not prevent the start is a warning.
            logging::init(&LogConfig {
                filter: "warn".into(),
                ..LogConfig::default()
            });
            node_config::report_config_check(
                context.node_config_path()?,
                "validator",
                wmall_chain::check_node(&node),
            )
        }
        RoleCommand::ShowConfig => show_config::<wmall_chain::NodeFile>(context),
        RoleCommand::Init(args) => {
            let key = init_validator(config, &args)?;
            line(&format!(
                "validator {key}: start it with `validator run`, or first add it to a new chain with \
                 `chain genesis add`"
            ))
        }
        RoleCommand::Run { exit_with_parent } => {
            role::start_logging(
                &config.raw.log,
                &config.raw.traces,
                "validator",
                config.raw.name.as_str(),
            );
            let load = |file: &Path| NodeConfig::load(file).map(NodeConfig::into_file);
            role::reload_on_hangup(context.node_config_path()?, node.clone().into_file(), load)?;

            let result =
                wmall_chain::run_node(node, role::install_shutdown_handlers(exit_with_parent)?)
                    .await;
            result.map_err(|why| Failure::from_validator_error(&why))
        }
    }
}
