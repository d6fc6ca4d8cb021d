//! Commands for the operator of a signer or a stablecoin gateway. `--config` names the daemon's
//! `evm.toml`.

use std::net::SocketAddr;

use wmall_chain_runtime::evm::{Act, EvmAddress, Token, Vault};
use wmall_chain_runtime::reserve::MAX_DEPOSIT;
use wmall_evm::{
    Config, Daemon, EvmError, EvmKey, Role, VaultContract, VaultTerms, bridge, vault_of,
};
use wmall_runtime::OpsConfig;

use super::evm_options::{EvmIdentity, EvmNodeArgs};
use crate::cmd::chain::prelude::*;
use crate::cmd::files::{create_directory, write_secret};
use crate::cmd::loyalty::merchant::{format_point_amount, parse_point_amount};
use crate::cmd::nodes::role::{self, RoleCommand};
use crate::cmd::nodes::show_config::show_config;

#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Directory for evm.toml and both keys. Keys that it already has are kept.
    #[arg(long)]
    dir: PathBuf,
    /// The client configuration for the ledger. [default: client.toml in that directory]
    #[arg(long, value_name = "FILE")]
    client: Option<PathBuf>,
    #[command(flatten)]
    node: EvmNodeArgs,
    /// Address for health and metrics.
    #[arg(long, value_name = "IP:PORT")]
    ops: Option<SocketAddr>,
    /// As a signer, also relay, and pay the gas for everyone's mints.
    #[arg(long)]
    relay: bool,
}

#[derive(Debug, Args)]
pub(crate) struct VaultArgs {
    /// Address of the stablecoin's ERC-20 contract.
    #[arg(long, value_name = "0xADDRESS")]
    coin: EvmAddress,
    /// The coins for one POINT, in both directions. It can never change.
    #[arg(long, value_name = "AMOUNT")]
    price: String,
    /// Address of an offline key that can take the coins out, and replace the daemon's key and the limits.
    #[arg(long, value_name = "0xADDRESS")]
    owner: EvmAddress,
    /// The POINT that the daemon can pay per UTC day, and the largest deposit.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
    daily_limit: u64,
    /// The smallest deposit or withdrawal in POINT. The gateway pays the gas of each withdrawal.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
    minimum: u64,
}

fn init_daemon_directory(context: &Context, args: InitArgs) -> Outcome {
    let file = args.dir.join("evm.toml");
    if file.exists() {
        context.print_notice(format!("{} exists, and was not changed", file.display()));
    } else {
        // Validate the node's URL before writing any file.
        args.node.required_node()?;

        let mut config = Config::default();
        config.allow_plain_http = args.node.allow_plain_http;
        config.relay = args.relay;
        config.ops = args.ops.map(OpsConfig::at);
        if let Some(client) = args.client {
            config.client = client
                .canonicalize()
                .map_err(|e| Failure::local(client.display(), &e))?;
        }

        create_directory(&args.dir)?;
        write_secret(
            &args.dir.join(&config.rpc_file),
            args.node.rpc.unwrap_or_default().as_bytes(),
        )?;

        if !args.dir.join(&config.evm_key).exists() {
            EvmKey::generate()?.save(&args.dir.join(&config.evm_key))?;
        }
        if !args.dir.join(&config.key).exists() {
            let key =
                KeyFile::generate().map_err(|e| Failure::local("cannot generate a key", &e))?;
            key.save(&args.dir.join(&config.key))
                .map_err(|e| Failure::local("cannot save the key", &e))?;
        }

        replace_file_atomically(
            &file,
            toml::to_string(&config)
                .map_err(|e| Failure::bad_config(&file, &e))?
                .as_bytes(),
        )?;
    }

    let config = Config::load(&file)?;
    let account = config
        .account
        .unwrap_or(load_key_file(&config.key)?.account());
    EvmIdentity {
        address: EvmKey::load(&config.evm_key)?.address(),
        account: Some(account.address()),
    }
    .print(context)
}

fn open_daemon(context: &Context) -> Outcome<Daemon> {
    let file = context.node_config_path()?;
    let config = Config::load(file)
        .map_err(|why| Failure::from(why).hint("--config names the daemon's evm.toml"))?;

    let chain = context.with_config(config.client.clone()).chain_client();
    let chain = chain.map_err(|failure| {
        failure.hint("`client` in evm.toml names the client configuration for the ledger")
    })?;
    Daemon::new(config, chain).map_err(|why| Failure::bad_config(file, &why))
}

pub(super) async fn run(context: &Context, role: Role, command: RoleCommand<InitArgs>) -> Outcome {
    match command {
        RoleCommand::Init(args) if args.relay && role != Role::Signer => {
            Err(Failure::usage("only a signer relays").hint("omit --relay"))
        }
        RoleCommand::Init(args) => init_daemon_directory(context, args),
        RoleCommand::ShowConfig => show_config::<Config>(context),
        RoleCommand::CheckConfig => {
            open_daemon(context).and_then(|_| line("the configuration and its keys are valid"))
        }
        RoleCommand::Run { exit_with_parent } => {
            let daemon = open_daemon(context)?;
            let file = context.node_config_path()?;
            let config = Config::load(file)?;

            role::start_logging(
                &config.log,
                &Default::default(),
                role.name(),
                &daemon.wallet.key.address().to_string(),
            );
            role::reload_on_hangup(file, config, Config::load)?;

            let stopped = daemon
                .run(
                    role,
                    &file.with_file_name("."),
                    role::install_shutdown_handlers(exit_with_parent)?,
                )
                .await;
            stopped.map_err(|why| Failure::node_stopped(role.name(), &why))
        }
    }
}

/// Pauses both sides of the bridge: the module on the ledger, and the token contract on the EVM
/// chain. The two requests run concurrently, so that a chain that is down does not delay the other.
pub(super) async fn pause_bridge(context: &Context, token: Option<EvmAddress>) -> Outcome {
    let daemon = open_daemon(context)?;
    let signer = daemon.signer();

    let pause_token = async {
        let token = match token {
            Some(address) => Token {
                evm_chain: daemon.wallet.node.chain_id().await?,
                address,
                deployment: [0; 32],
            },
            None => bridge(&daemon.chain).await?.token,
        };
        signer.pause_token(&token).await
    };

    let report = |side: &str, result: Result<(), EvmError>| {
        result
            .inspect(|()| context.print_notice(format!("paused the {side}")))
            .inspect_err(|why| eprintln!("the {side} is NOT paused: {why}"))
    };

    let (ledger, token) = tokio::join!(
        async { report("ledger's side", signer.pause_ledger().await) },
        async { report("token", pause_token.await) }
    );
    Ok(token.and(ledger)?)
}

pub(super) async fn vote_to_resume_bridge(context: &Context) -> Outcome {
    open_daemon(context)?.signer().resume().await?;
    context.print_notice(
        "voted to resume; once over two thirds of the signers have, a relay resumes the token",
    );
    Ok(())
}

pub(super) async fn deploy_vault(context: &Context, args: VaultArgs) -> Outcome {
    let VaultArgs {
        coin,
        price,
        owner,
        daily_limit,
        minimum,
    } = args;
    let Daemon {
        chain, key, wallet, ..
    } = open_daemon(context)?;
    let evm_chain = wallet.node.chain_id().await?;

    // With a foreign currency, the limit is in coins at the vault's price.
    let listed = chain.gateway_currency(&key.account()).await.ok().flatten();
    let coins = (price.parse::<f64>().unwrap_or(1.0) * daily_limit as f64) as u64;
    let rate = listed.and_then(|listed| listed.rate);
    let largest_deposit = rate.map_or(daily_limit, |rate| rate.value(coins));

    let parameters = chain.module_parameters().await?;
    if let Some(max) = parameters
        .iter()
        .find(|one| one.name == MAX_DEPOSIT.name && one.value < largest_deposit)
    {
        let why = format!(
            "the ledger credits at most {} POINT for one deposit",
            format_point_amount(max.value)
        );
        return Err(Failure::usage(why).hint("lower --daily-limit"));
    }

    // Simulate registering the vault on the ledger, with placeholder values, before deploying it.
    // No gas is then spent on a vault that the ledger would reject.
    chain
        .planner(&key)
        .plan(
            Act::OpenVault {
                evm_chain,
                address: coin,
                quote: Default::default(),
            }
            .body(),
        )
        .await?;

    let terms = VaultTerms {
        coin,
        price,
        owner,
        daily_limit,
        minimum,
    };
    let (mined, quote) = VaultContract::deploy(&wallet, key.account(), &terms).await?;

    // The vault's registration on the ledger is permanent, so first wait until no reorganisation of
    // the EVM chain can undo its deployment.
    context.print_notice("deployed the vault; waiting up to an hour until its block is final");
    let address = wallet.node.finally_created(mined).await?;
    chain
        .planner(&key)
        .run(
            Act::OpenVault {
                evm_chain,
                address,
                quote,
            }
            .body(),
        )
        .await?;

    context.format.print(
        &vault_of(&chain, &key.account()).await?,
        |Vault { address, .. }| address.to_string(),
    )
}
