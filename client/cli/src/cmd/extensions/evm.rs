//! `wmall evm`: the ERC-20 bridge and the stablecoin gateways.

use wmall_chain_runtime::evm::{Act, EvmAddress, Token, Vault, withdrawal_reference};
use wmall_chain_runtime::members::Status;
use wmall_chain_runtime::reserve;
use wmall_client::PlanError;
use wmall_evm::{At, Role, TokenContract, VaultContract, VaultCurrency, Wallet, bridge};
use wmall_ledger::TransactionId;

use super::evm_daemon::{self, InitArgs, VaultArgs};
use super::evm_options::{
    self, BridgeCommitteeArgs, EvmNodeArgs, KeyCommand, WalletArgs, chosen_vault, parse_hash,
};
use super::evm_owner::{self, OwnerCommand};
use super::evm_status::{self, Crossing};
use crate::cmd::chain::prelude::*;
use crate::cmd::equity::units::{format_wmall, parse_wmall};
use crate::cmd::loyalty::merchant::{format_point_amount, parse_point_amount};
use crate::cmd::nodes::role::RoleCommand;

#[derive(Debug, Args)]
pub(crate) struct StablecoinArgs {
    /// The amount of POINT. A deposit at a gateway with a foreign currency is in that currency.
    #[arg(long, value_parser = parse_point_amount)]
    amount: u64,
    /// Address of the gateway. [default: the only one with a vault]
    #[arg(long, value_name = "ACCOUNT")]
    gateway: Option<AccountId>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum EvmCommand {
    /// Show the bridge, the vaults and their problems. With an EVM node, also show supply and prices.
    #[command(after_help = "wmall evm status")]
    Status(EvmNodeArgs),
    /// Lock WMALL, to be minted as ERC-20 tokens.
    #[command(after_help = "wmall evm send $EVM_ADDRESS --amount 250 --key alice.key")]
    Send {
        /// The recipient's EVM address.
        to: EvmAddress,
        /// The amount of WMALL.
        #[arg(long, value_parser = parse_wmall)]
        amount: u64,
        /// Time within which a relay must mint it, from 1m to 7d. After that, it is refunded.
        #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "6h")]
        ttl: Duration,
        /// Your own id for the transfer. Sending it again has no effect.
        #[arg(long, value_name = "TEXT")]
        reference: Option<String>,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Burn ERC-20 tokens, to be released as WMALL.
    #[command(after_help = "wmall evm return $ACCOUNT --amount 250 --evm-key alice.evm")]
    Return {
        /// The recipient's address on the ledger.
        to: Recipient,
        /// The amount of WMALL.
        #[arg(long, value_parser = parse_wmall)]
        amount: u64,
        #[command(flatten)]
        wallet: WalletArgs,
    },
    /// Exchange POINT for a gateway's stablecoin. The ledger's withdrawal fee comes on top.
    #[command(
        after_help = "wmall evm withdraw $EVM_ADDRESS --amount 100 --reference w1 --key alice.key"
    )]
    Withdraw {
        /// The recipient's EVM address.
        to: EvmAddress,
        #[command(flatten)]
        cash: StablecoinArgs,
        /// Your own id for the withdrawal. Sending it again to this address has no effect.
        #[arg(long, value_name = "TEXT")]
        reference: String,
        #[command(flatten)]
        node: EvmNodeArgs,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Exchange a gateway's stablecoin for POINT.
    #[command(after_help = "wmall evm deposit $ACCOUNT --amount 100 --evm-key alice.evm")]
    Deposit {
        /// The recipient's address on the ledger.
        to: Recipient,
        #[command(flatten)]
        cash: StablecoinArgs,
        #[command(flatten)]
        wallet: WalletArgs,
    },
    /// Show the state of a send, return, withdrawal or deposit.
    #[command(after_help = "wmall evm show $ID")]
    Show {
        /// The id that the command has printed.
        #[arg(value_parser = parse_hash)]
        id: Hex,
        #[command(flatten)]
        node: EvmNodeArgs,
    },
    /// Carry the committee's signatures to the token, and pay the gas. Anyone can run this.
    #[command(after_help = "wmall evm relay --evm-key alice.evm")]
    Relay {
        /// Relay only this transfer.
        #[arg(value_parser = parse_hash)]
        id: Option<Hex>,
        #[command(flatten)]
        wallet: WalletArgs,
    },
    /// Create, import and show EVM keys.
    #[command(subcommand)]
    Key(KeyCommand),
    /// Deploy the token, and draft the decision that appoints its first committee.
    #[command(
        after_help = "wmall evm deploy $SIGNERS --daily-limit 100000 --minimum 100 --evm-key own.evm --out decision.bin"
    )]
    Deploy {
        #[command(flatten)]
        mandate: BridgeCommitteeArgs,
        /// Draft the decision again, for the token that this EVM transaction has created.
        #[arg(long, value_name = "HASH", value_parser = parse_hash)]
        deployment: Option<Hex>,
        #[command(flatten)]
        wallet: WalletArgs,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a decision that replaces the committee or its limits.
    #[command(
        after_help = "wmall evm committee $SIGNERS --daily-limit 100000 --minimum 100 --out decision.bin"
    )]
    Committee {
        #[command(flatten)]
        mandate: BridgeCommitteeArgs,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a decision that stops the ledger's side of the bridge, whatever the committee says.
    #[command(after_help = "wmall evm halt --out decision.bin")]
    Halt {
        /// Draft the decision that reopens it.
        #[arg(long)]
        undo: bool,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Give WMALL away for good, to back tokens that the signers report as unbacked.
    #[command(after_help = "wmall evm cover --amount 250 --key alice.key")]
    Cover {
        /// The amount of WMALL.
        #[arg(long, value_parser = parse_wmall)]
        amount: u64,
        #[command(flatten)]
        node: EvmNodeArgs,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Initialise and run a member of the committee.
    #[command(subcommand)]
    Signer(RoleCommand<InitArgs>),
    /// As a signer, stop both sides of the bridge, whatever the gas costs.
    #[command(after_help = "wmall --config evm.toml evm pause")]
    Pause {
        /// The token's address, for when the ledger does not respond.
        #[arg(long, value_name = "0xADDRESS")]
        token: Option<EvmAddress>,
    },
    /// As a signer, vote to end a pause.
    #[command(after_help = "wmall --config evm.toml evm resume")]
    Resume,
    /// Initialise and run a payment gateway for a stablecoin.
    #[command(subcommand)]
    Gateway(RoleCommand<InitArgs>),
    /// As a payment gateway, deploy a vault and publish it on the ledger.
    #[command(
        after_help = "wmall --config evm.toml evm vault --coin $COIN --price 0.14 --owner $EVM_ADDRESS --daily-limit 50000 --minimum 50"
    )]
    Vault(VaultArgs),
    /// As a vault's owner, change its terms, settle a payout, or take coins out.
    #[command(subcommand)]
    Owner(OwnerCommand),
}

impl EvmCommand {
    pub(crate) fn is_daemon(&self) -> bool {
        matches!(
            self,
            Self::Signer(RoleCommand::Run { .. }) | Self::Gateway(RoleCommand::Run { .. })
        )
    }
}

impl StablecoinArgs {
    /// Returns the stablecoin vault of the payment gateway that `--gateway` names. Without that
    /// option, there must be exactly one vault. Fails if the gateway is not an active member.
    async fn active_gateway_vault(&self, chain: &ChainClient) -> Outcome<Vault> {
        let vault = chosen_vault(chain, self.gateway).await?;
        if chain.member(&vault.gateway).await?.status != Status::Active {
            return Err(Failure::with_error_code(
                "refused",
                "the gateway has left, or is suspended or revoked",
            )
            .hint("choose another with --gateway"));
        }

        Ok(vault)
    }
}

async fn deploy_token_and_draft_committee_decision(
    context: &Context,
    wallet: &Wallet,
    mandate: BridgeCommitteeArgs,
    deployment: Option<Hex>,
    out: &Path,
) -> Outcome {
    let chain = &context.chain_client()?;
    let ledger_id = chain.genesis().id().0.0;
    let mandate = mandate.into_mandate(1);
    let appoint = |token| {
        Act::Appoint {
            token,
            mandate: mandate.clone(),
        }
        .body()
    };

    // Before deploying the ERC-20 token, check the decision that appoints the bridge's signers,
    // using a placeholder for the token. No gas is then spent if the ledger would reject that
    // decision.
    let trial = chain
        .draft(appoint(Token {
            evm_chain: 0,
            address: EvmAddress::default(),
            deployment: [0; 32],
        }))
        .await?;
    match chain.check_decision(&trial.unsigned).await {
        Err(PlanError::Rejected(why)) if why.code == wmall_chain_runtime::wmall::NEEDS_PROPOSAL => {
        }
        checked => checked.map(drop)?,
    }

    let hash = match deployment {
        Some(hash) => hash,
        None => TokenContract::deploy(wallet, ledger_id, &mandate).await?,
    };
    context.print_notice(format!(
        "the token is deployed; to draft its decision again, add --deployment 0x{hash}"
    ));

    draft_and_save_decision(
        context,
        chain,
        appoint(TokenContract::deployed(&wallet.node, hash, ledger_id, &mandate).await?),
        out,
    )
    .await
}

/// Runs `wmall evm cover`, which gives up `units` of the sender's WMALL to back ERC-20 tokens that
/// have no WMALL locked for them. Fails if less than `units` is unbacked.
async fn provide_wmall_for_unbacked_tokens(
    context: &Context,
    units: u64,
    node: &EvmNodeArgs,
    args: &ExecuteArgs,
) -> Outcome {
    let chain = &context.chain_client()?;
    let status = TokenContract::open(&node.required_node()?, &bridge(chain).await?.token)
        .await?
        .status(At::Finalized)
        .await?;
    let unbacked = status.unbacked(&bridge(chain).await?);
    if units > unbacked {
        return Err(Failure::refused_as_unsafe(format!(
            "only {} WMALL is unbacked; nothing was sent",
            format_wmall(unbacked)
        ))
        .hint("`wmall evm status` reports any unbacked amount"));
    }

    sign_and_send_transaction(context, chain, Act::Cover { units }.body(), args).await
}

async fn relay_transfers_to_evm(context: &Context, wallet: &Wallet, id: Option<Hex>) -> Outcome {
    let summary = wmall_evm::relay(
        &context.chain_client()?,
        wallet,
        id.map(|id| TransactionId(id.0)),
    )
    .await?;
    context.format.print(&summary, |done| {
        format!("{} sent, {} waiting", done.sent, done.waiting)
    })?;

    match summary.problems.is_empty() {
        true => Ok(()),
        false => Err(
            Failure::with_error_code("evm_reverted", summary.problems.join("; "))
                .hint("run it again; a transfer is refunded after its deadline"),
        ),
    }
}

/// Fails if the ledger would not credit a deposit in a foreign currency now. A vault returns no coins by itself.
async fn check_foreign_deposit(
    chain: &ChainClient,
    gateway: &AccountId,
    code: &str,
    amount: u64,
) -> Outcome {
    let rate = chain.foreign_currency(code).await?.rate;
    let gateways = chain
        .run_query(wmall_chain_runtime::queries::ForeignGateways {})
        .await?;
    let max = chain.parameter(&reserve::MAX_DEPOSIT).await?;

    let why = match rate.filter(|rate| !rate.is_stale(now_ms())) {
        None => format!("{code} has no valid exchange rate"),
        Some(rate) if rate.proceeds(amount) > max => {
            format!(
                "the ledger credits at most {} POINT for one deposit",
                format_point_amount(max)
            )
        }
        _ if gateways
            .iter()
            .any(|one| one.account == *gateway && one.gap > 0) =>
        {
            "the gateway cannot mint until it has added to its funds".into()
        }
        _ => return Ok(()),
    };
    Err(
        Failure::with_error_code("refused", format!("{why}; no coins were sent"))
            .hint("see `wmall currency show` and `wmall reserve show`"),
    )
}

pub(crate) async fn run(context: &Context, command: EvmCommand) -> Outcome {
    match command {
        EvmCommand::Status(node) => {
            evm_status::print_evm_status(context, &context.chain_client()?, node.optional_node()?)
                .await
        }
        EvmCommand::Show { id, node } => {
            evm_status::show_cross_chain_transfer(context, &context.chain_client()?, &node, id)
                .await
        }
        EvmCommand::Send {
            to,
            amount: units,
            ttl,
            reference,
            execute: args,
        } => {
            let timeout_s = ttl.as_secs().try_into().unwrap_or(u32::MAX);
            let act = Act::Send {
                to,
                units,
                timeout_s,
                reference: reference.unwrap_or_default(),
            };
            sign_and_send_transaction(context, &context.chain_client()?, act.body(), &args).await
        }
        EvmCommand::Return { to, amount, wallet } => {
            let chain = &context.chain_client()?;
            let wallet = wallet.load_evm_wallet(context)?;
            let to = to.checked_account_id(chain).await?;

            let bridge = bridge(chain).await?;
            if bridge.open_mandate().is_none() {
                let why = format!("the bridge is {}, so nothing was burnt", bridge.state());
                return Err(Failure::with_error_code("refused", why)
                    .hint("wait until `wmall evm status` shows it as open"));
            }

            let mined = TokenContract::open(&wallet.node, &bridge.token)
                .await?
                .burn(&wallet, to, amount)
                .await?;
            Crossing::awaiting_finality(&mined, to, format!("{} WMALL", format_wmall(amount)))
                .print(context)
        }
        EvmCommand::Withdraw {
            to,
            cash,
            reference,
            node,
            execute: args,
        } => {
            let chain = &context.chain_client()?;
            let vault = cash.active_gateway_vault(chain).await?;
            if let Some(node) = node.optional_node()? {
                let contract = VaultContract::open(&node, &vault).await?;
                let status = contract.status(At::Latest).await?;
                let listed = chain.gateway_currency(&vault.gateway).await?;
                let pays = listed.and_then(|listed| listed.payout(cash.amount));
                let currency = VaultCurrency::read(chain, &vault).await?;
                currency.check(&status, currency.units_in(pays.unwrap_or(cash.amount)))?;

                if status.is_stopped() {
                    eprintln!("warning: the vault's owner has stopped it, so the withdrawal waits");
                }
            }

            let act = reserve::Act::Withdraw {
                gateway: vault.gateway,
                units: cash.amount,
                reference: withdrawal_reference(to, &reference),
            };
            sign_and_send_transaction(context, chain, act.body(), &args).await
        }
        EvmCommand::Deposit { to, cash, wallet } => {
            let chain = &context.chain_client()?;
            let wallet = wallet.load_evm_wallet(context)?;
            let to = to.checked_account_id(chain).await?;
            let vault = cash.active_gateway_vault(chain).await?;
            let contract = VaultContract::open(&wallet.node, &vault).await?;

            let currency = VaultCurrency::read(chain, &vault).await?;
            let units = currency.units_in(cash.amount);
            if let Some(code) = currency.code() {
                check_foreign_deposit(chain, &vault.gateway, code, cash.amount).await?;
                currency.check(&contract.status(At::Latest).await?, units)?;
            }

            let mined = contract.deposit(&wallet, to, units).await?;
            Crossing::awaiting_finality(&mined, to, currency.show(units)).print(context)
        }
        EvmCommand::Relay { id, wallet } => {
            relay_transfers_to_evm(context, &wallet.load_evm_wallet(context)?, id).await
        }
        EvmCommand::Cover {
            amount,
            node,
            execute,
        } => provide_wmall_for_unbacked_tokens(context, amount, &node, &execute).await,
        EvmCommand::Key(command) => evm_options::run_key_command(context, command),
        EvmCommand::Deploy {
            mandate,
            deployment,
            wallet,
            out,
        } => {
            deploy_token_and_draft_committee_decision(
                context,
                &wallet.load_evm_wallet(context)?,
                mandate,
                deployment,
                &out,
            )
            .await
        }
        EvmCommand::Committee { mandate, out } => {
            let chain = &context.chain_client()?;
            let bridge = bridge(chain).await?;
            let old = bridge.mandate.ok_or_else(|| {
                Failure::usage("no committee is in office yet")
                    .hint("replace the first one with `wmall evm deploy`")
            })?;

            draft_and_save_decision(
                context,
                chain,
                Act::Appoint {
                    token: bridge.token,
                    mandate: mandate.into_mandate(old.number + 1),
                }
                .body(),
                &out,
            )
            .await
        }
        EvmCommand::Halt { undo, out } => {
            draft_and_save_decision(
                context,
                &context.chain_client()?,
                Act::Halt { is_halted: !undo }.body(),
                &out,
            )
            .await
        }
        EvmCommand::Signer(command) => evm_daemon::run(context, Role::Signer, command).await,
        EvmCommand::Gateway(command) => evm_daemon::run(context, Role::Gateway, command).await,
        EvmCommand::Pause { token } => evm_daemon::pause_bridge(context, token).await,
        EvmCommand::Resume => evm_daemon::vote_to_resume_bridge(context).await,
        EvmCommand::Owner(command) => evm_owner::run(context, &command).await,
        EvmCommand::Vault(args) => evm_daemon::deploy_vault(context, args).await,
    }
}
