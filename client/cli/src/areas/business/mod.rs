//! The commands of merchants, their customers and the association: the Cargo feature `business`.

mod errors;
mod schemas;

use clap::Subcommand;
use wmall_client::MAILBOX_FAILING;
use wmall_proto::health::{Finding, Severity};

use super::area::{Area, CommandFuture, ProcessNeeds, boxed};
use super::output_schemas::OutputSchemas;
use crate::args::LazySubcommands;
use crate::cmd::context::Context;
use crate::cmd::equity::gov::GovCommand;
use crate::cmd::equity::growth::GrowthCommand;
use crate::cmd::equity::market::MarketCommand;
use crate::cmd::equity::shares::EquityCommand;
use crate::cmd::extensions::contract::ContractCommand;
use crate::cmd::extensions::evm::EvmCommand;
use crate::cmd::loyalty::currency::CurrencyCommand;
use crate::cmd::loyalty::exchange::ExchangeCommand;
use crate::cmd::loyalty::member::MemberCommand;
use crate::cmd::loyalty::program::PointsCommand;
use crate::cmd::loyalty::reserve::ReserveCommand;
use crate::cmd::loyalty::settlement::SettlementCommand;
use crate::cmd::mall::ads::AdsCommand;
use crate::cmd::mall::data::DataCommand;
use crate::cmd::mall::message::{MailboxArgs, MessageCommand};
use crate::cmd::mall::order::OrderCommand;
use crate::cmd::mall::shop::MallCommand;
use crate::cmd::privacy::bridge::BridgeCommand;
use crate::cmd::privacy::channel::ChannelCommand;
use crate::cmd::privacy::credential::CredentialCommand;
use crate::cmd::privacy::hidden::HiddenCommand;
use crate::cmd::privacy::private::PrivateCommand;
use crate::cmd::web::{ExplorerCommand, WalletCommand};
use crate::cmd::{equity, extensions, loyalty, mall, privacy, web};
use crate::output::sanitize_for_terminal;

/// The business's top-level commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Business {
    /// Admit merchants and other members, and manage their staff.
    #[command(subcommand)]
    Member(LazySubcommands<MemberCommand>),
    /// Award, redeem and import a merchant's loyalty points.
    #[command(subcommand)]
    Points(LazySubcommands<PointsCommand>),
    /// Mint and withdraw POINT, and show its backing.
    #[command(subcommand)]
    Reserve(LazySubcommands<ReserveCommand>),
    /// Name the currency of POINT, list others, and post their exchange rates.
    #[command(subcommand)]
    Currency(LazySubcommands<CurrencyCommand>),
    /// Post rates, and sell, buy or convert points.
    #[command(subcommand)]
    Exchange(LazySubcommands<ExchangeCommand>),
    /// Manage a merchant's deposit and statements.
    #[command(subcommand)]
    Settlement(LazySubcommands<SettlementCommand>),
    /// Show WMALL and its income, and claim dividends and rewards.
    #[command(subcommand)]
    Equity(LazySubcommands<EquityCommand>),
    /// Trade WMALL and points for POINT.
    #[command(subcommand)]
    Market(LazySubcommands<MarketCommand>),
    /// Elect the validators, and vote on proposals.
    #[command(subcommand)]
    Gov(LazySubcommands<GovCommand>),
    /// Run a shop in the mall, and search for products.
    #[command(subcommand)]
    Mall(LazySubcommands<MallCommand>),
    /// Place, ship, return and rate orders of the mall.
    #[command(subcommand)]
    Order(LazySubcommands<OrderCommand>),
    /// Bid WMALL for banners and search keywords.
    #[command(subcommand)]
    Ads(LazySubcommands<AdsCommand>),
    /// Invite customers, earn WMALL, and read monthly statements.
    #[command(subcommand)]
    Growth(LazySubcommands<GrowthCommand>),
    /// Send and read messages that are encrypted end to end.
    #[command(subcommand)]
    Message(LazySubcommands<MessageCommand>),
    /// Export tables, analyse a shop, and trade reports.
    #[command(subcommand)]
    Data(LazySubcommands<DataCommand>),
    /// Create, join and leave chains that only their members can read.
    #[command(subcommand)]
    Channel(LazySubcommands<ChannelCommand>),
    /// Move an asset between two chains.
    #[command(subcommand)]
    Bridge(LazySubcommands<BridgeCommand>),
    /// Write, test, deploy and call contracts and voting scripts.
    #[command(subcommand)]
    Contract(LazySubcommands<ContractCommand>),
    /// Move WMALL to an EVM chain and back, and exchange POINT for a stablecoin.
    #[command(subcommand)]
    Evm(LazySubcommands<EvmCommand>),
    /// Share encrypted records, with a commitment on the chain.
    #[command(subcommand)]
    Private(LazySubcommands<PrivateCommand>),
    /// Certify attributes, and pay or vote under a pseudonym.
    #[command(subcommand)]
    Credential(LazySubcommands<CredentialCommand>),
    /// Pay amounts that the validators cannot see.
    #[command(subcommand)]
    Hidden(LazySubcommands<HiddenCommand>),
    /// Serve the chain's explorer, and sign in to one.
    #[command(subcommand)]
    Explorer(LazySubcommands<ExplorerCommand>),
    /// Open a wallet or a merchant's console in a browser.
    #[command(subcommand)]
    Wallet(LazySubcommands<WalletCommand>),
}

/// Boxes a command that needs a client of the chain.
macro_rules! on_chain {
    ($run:path, $context:ident, $command:ident) => {
        boxed(async move || $run($context, &$context.chain_client()?, $command).await)
    };
}

impl Area for Business {
    const ERROR_CODES: &[(&str, &str)] = errors::ERROR_CODES;

    type HealthOptions = MailboxArgs;

    fn run(self, context: &Context) -> CommandFuture<'_> {
        use LazySubcommands as Lazy;

        match self {
            Self::Member(Lazy(command)) => on_chain!(loyalty::member::run, context, command),
            Self::Points(Lazy(command)) => {
                boxed(async move || loyalty::program::run(context, command).await)
            }
            Self::Reserve(Lazy(command)) => on_chain!(loyalty::reserve::run, context, command),
            Self::Currency(Lazy(command)) => on_chain!(loyalty::currency::run, context, command),
            Self::Exchange(Lazy(command)) => on_chain!(loyalty::exchange::run, context, command),
            Self::Settlement(Lazy(command)) => {
                boxed(async move || loyalty::settlement::run(context, command).await)
            }
            Self::Equity(Lazy(command)) => on_chain!(equity::shares::run, context, command),
            Self::Market(Lazy(command)) => on_chain!(equity::market::run, context, command),
            Self::Gov(Lazy(command)) => on_chain!(equity::gov::run, context, command),
            Self::Mall(Lazy(command)) => {
                boxed(async move || mall::shop::run(context, command).await)
            }
            Self::Order(Lazy(command)) => on_chain!(mall::order::run, context, command),
            Self::Ads(Lazy(command)) => on_chain!(mall::ads::run, context, command),
            Self::Growth(Lazy(command)) => {
                boxed(async move || equity::growth::run(context, command).await)
            }
            Self::Message(Lazy(command)) => on_chain!(mall::message::run, context, command),
            Self::Data(Lazy(command)) => on_chain!(mall::data::run, context, command),
            Self::Channel(Lazy(command)) => {
                boxed(async move || privacy::channel::run(context, command).await)
            }
            Self::Bridge(Lazy(command)) => on_chain!(privacy::bridge::run, context, command),
            Self::Contract(Lazy(command)) => {
                boxed(async move || extensions::contract::run(context, command).await)
            }
            Self::Evm(Lazy(command)) => {
                boxed(async move || extensions::evm::run(context, command).await)
            }
            Self::Private(Lazy(command)) => {
                boxed(async move || privacy::private::run(context, command).await)
            }
            Self::Credential(Lazy(command)) => {
                boxed(async move || privacy::credential::run(context, command).await)
            }
            Self::Hidden(Lazy(command)) => on_chain!(privacy::hidden::run, context, command),
            Self::Explorer(Lazy(command)) => {
                boxed(async move || web::run_explorer_command(context, command).await)
            }
            Self::Wallet(Lazy(command)) => {
                boxed(async move || web::run_wallet_command(context, command).await)
            }
        }
    }

    fn needs(&self) -> ProcessNeeds {
        use LazySubcommands as Lazy;

        ProcessNeeds {
            configures_logging: matches!(self, Self::Evm(Lazy(command)) if command.is_daemon()),
            handles_signals: false,
            modifies_directories: matches!(self, Self::Points(Lazy(PointsCommand::Connector(_)))),
        }
    }

    fn add_schemas(all: &mut OutputSchemas, _: &clap::Command) {
        schemas::add_loyalty_outputs(all);
        schemas::add_equity_and_mall_outputs(all);
        schemas::add_privacy_outputs(all);
        schemas::add_extension_outputs(all);
    }

    async fn health_findings(mailbox: MailboxArgs) -> Vec<Finding> {
        let Some(service) = mailbox.url else {
            return Vec::new();
        };

        Vec::from_iter(service.check().await.err().map(|failed| Finding {
            code: MAILBOX_FAILING,
            severity: Severity::Warning,
            what: sanitize_for_terminal(&failed.reason),
            advice: "read the explorer's /healthz/mail and its log",
            muted: false,
        }))
    }
}
