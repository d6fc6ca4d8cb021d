//! `wmall evm owner`: the operations of a stablecoin vault's owner.

use wmall_chain_runtime::evm::EvmAddress;
use wmall_evm::VaultOwner;

use super::evm_options::{EvmNodeArgs, FeeArgs, chosen_vault, parse_hash};
use crate::cmd::loyalty::merchant::parse_point_amount;
use crate::cmd::prelude::*;

#[derive(Debug, Args)]
pub(crate) struct OwnerArgs {
    /// Address of the gateway. [default: the only one with a vault]
    #[arg(long, value_name = "ACCOUNT")]
    gateway: Option<AccountId>,
    #[command(flatten)]
    node: EvmNodeArgs,
    /// File with the owner's EVM key. Without it, the call is only printed, for a hardware wallet or a multisig.
    #[arg(long, value_name = "FILE")]
    evm_key: Option<PathBuf>,
    #[command(flatten)]
    fees: FeeArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum OwnerCommand {
    /// Replace the daemon's EVM address, or change the limits.
    #[command(after_help = "wmall evm owner configure --daily-limit 20000 --evm-key owner.evm")]
    Configure {
        /// The EVM address that may pay withdrawals.
        #[arg(long, value_name = "0xADDRESS")]
        daemon: Option<EvmAddress>,
        /// Stop deposits and the daemon's payouts, until --daemon names an address again.
        #[arg(long, conflicts_with = "daemon")]
        stop: bool,
        /// The POINT that the daemon can pay per UTC day.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
        daily_limit: Option<u64>,
        /// The smallest deposit or withdrawal in POINT.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
        minimum: Option<u64>,
        #[command(flatten)]
        owner: OwnerArgs,
    },
    /// Settle a payout that the daemon reports as burnt but unpaid.
    #[command(after_help = "wmall evm owner pay $ID --to $EVM_ADDRESS --evm-key owner.evm")]
    Pay {
        /// The payout's id, from the daemon's report.
        #[arg(value_parser = parse_hash)]
        id: Hex,
        /// The recipient. [default: the address in the withdrawal]
        #[arg(long, value_name = "0xADDRESS")]
        to: Option<EvmAddress>,
        #[command(flatten)]
        owner: OwnerArgs,
    },
    /// Take coins out of the vault, such as those that somebody has sent straight to it.
    #[command(after_help = "wmall evm owner sweep $EVM_ADDRESS --amount 25 --evm-key owner.evm")]
    Sweep {
        /// The recipient's EVM address.
        to: EvmAddress,
        /// The amount of coins, with at most 6 decimals.
        #[arg(long)]
        amount: String,
        /// The ERC-20 contract of the coins. [default: the vault's stablecoin]
        #[arg(long, value_name = "0xADDRESS")]
        token: Option<EvmAddress>,
        /// Also take coins that back POINT.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        owner: OwnerArgs,
    },
    /// Offer the vault to a new owner, who then runs `evm owner accept`.
    #[command(after_help = "wmall evm owner transfer $EVM_ADDRESS --evm-key owner.evm")]
    Transfer {
        /// The new owner's EVM address.
        to: EvmAddress,
        #[command(flatten)]
        owner: OwnerArgs,
    },
    /// Become the owner of a vault that was offered to you.
    #[command(after_help = "wmall evm owner accept --evm-key new-owner.evm")]
    Accept(OwnerArgs),
}

impl OwnerCommand {
    fn owner_args(&self) -> &OwnerArgs {
        match self {
            Self::Configure { owner, .. }
            | Self::Pay { owner, .. }
            | Self::Sweep { owner, .. }
            | Self::Transfer { owner, .. }
            | Self::Accept(owner) => owner,
        }
    }
}

pub(super) async fn run(context: &Context, command: &OwnerCommand) -> Outcome {
    let args = command.owner_args();
    let chain = &context.chain_client()?;
    let node = args.node.required_node()?;
    let vault = VaultOwner::open(chain, &node, chosen_vault(chain, args.gateway).await?).await?;

    let mut call = match command {
        OwnerCommand::Configure {
            daemon,
            stop,
            daily_limit,
            minimum,
            ..
        } => {
            let daemon = daemon.or(stop.then(EvmAddress::default));
            vault.configure(daemon, *daily_limit, *minimum).await?
        }
        OwnerCommand::Pay { id, to, .. } => vault.pay(*id, *to).await?,
        OwnerCommand::Sweep {
            to,
            amount,
            token,
            force,
            ..
        } => vault.sweep(*token, *to, amount, *force).await?,
        OwnerCommand::Transfer { to, .. } => vault.transfer(*to),
        OwnerCommand::Accept(_) => vault.accept(),
    };

    match &args.evm_key {
        Some(key) => {
            call.send(&args.fees.wallet(context, node.clone(), key)?)
                .await?
        }
        None => context.print_notice("nothing was sent; send this call from the owner's wallet"),
    }

    context.format.print(&call, |call| match call.id {
        Some(id) => format!("EVM transaction 0x{id} is in a block"),
        None => format!("to    {}\ndata  {}", call.to, call.data),
    })
}
