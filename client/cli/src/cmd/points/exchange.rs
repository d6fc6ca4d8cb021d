//! `wmall exchange`: posts rates, and trades points.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_runtime::exchange::{Act, FeeMode, PRICE_DECIMALS};
use wmall_chain_runtime::point::{BPS, POINT_DECIMALS};
use wmall_chain_runtime::points::Program;
use wmall_client::ChainClient;

use super::merchant::{Acting, MerchantOf, parse_percent};
use crate::cmd::chain::amount::{Labels, parse_amount, show_amount};
use crate::cmd::chain::transaction::{ExecuteArgs, execute};
use crate::cmd::context::Context;
use crate::cmd::parse::parse_duration;
use crate::exit::Failure;
use crate::output::time;

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum Mode {
    /// Consumers trade at the rate, and you pay a fee on the volume with each statement.
    Settled,
    /// Consumers sell below the rate and buy above it, and you pay no fee.
    Spread,
}

/// The options of a trade.
#[derive(Debug, Args)]
pub(crate) struct TradeArgs {
    /// Number of points.
    #[arg(long)]
    pub(crate) points: String,
    /// How much worse than the current quote the result may be, in percent.
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent, default_value = "0.5")]
    slippage: u16,
    /// The least to receive, or the most to pay, instead of --slippage.
    #[arg(long, value_name = "AMOUNT", conflicts_with = "slippage")]
    limit: Option<String>,
    /// Your own id for the trade. It counts once, so running the command again is safe.
    #[arg(long, value_name = "TEXT")]
    reference: Option<String>,
    #[command(flatten)]
    pub(crate) execute: ExecuteArgs,
}

impl TradeArgs {
    /// Returns the trade's limit, for a quote with these decimals that is a cost or else proceeds.
    pub(crate) fn limit(&self, quote: u64, decimals: u8, is_cost: bool) -> Result<u64, Failure> {
        let margin = (u128::from(quote) * u128::from(self.slippage) / u128::from(BPS)) as u64;
        let of_quote = if is_cost { quote.saturating_add(margin) } else { quote - margin };
        self.limit.as_ref().map_or(Ok(of_quote), |limit| parse_amount(limit, decimals))
    }

    pub(crate) fn reference(&self) -> String {
        self.reference.clone().unwrap_or_default()
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum ExchangeCommand {
    /// As a merchant, post the price of one point. A change takes effect after a delay.
    Rate {
        /// Price in POINT, with up to 8 decimals, such as 0.01.
        price: String,
        /// How long consumers can trade at this price.
        #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "30days")]
        valid: Duration,
        #[command(flatten)]
        acting: Acting,
    },
    /// As a merchant, choose who pays for trades.
    Mode {
        /// The fee mode.
        mode: Mode,
        #[command(flatten)]
        acting: Acting,
    },
    /// Show what a trade would give or cost at the current rates.
    Quote {
        /// Symbol of the points to give, or POINT.
        from: MerchantOf,
        /// Symbol of the points to get, or POINT.
        to: MerchantOf,
        /// Number of points to give or, if FROM is POINT, to buy.
        #[arg(long)]
        points: String,
    },
    /// Sell points to their merchant for POINT.
    Sell {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantOf,
        #[command(flatten)]
        trade: TradeArgs,
    },
    /// Buy points from their merchant for POINT.
    Buy {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantOf,
        #[command(flatten)]
        trade: TradeArgs,
    },
    /// Convert one merchant's points to another's. Any change stays with you in POINT.
    Convert {
        /// Symbol of the points to give.
        from: MerchantOf,
        /// Symbol of the points to get.
        to: MerchantOf,
        #[command(flatten)]
        trade: TradeArgs,
    },
}

/// The two sides of a trade, as decimal strings in the assets FROM and TO.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Quote {
    give: String,
    get: String,
}

async fn quote(
    context: &Context,
    chain: &ChainClient,
    sides: [MerchantOf; 2],
    points: &str,
) -> Result<(), Failure> {
    let side = async |side: &MerchantOf| match side {
        MerchantOf::Symbol(symbol) if symbol == "POINT" => Ok(None),
        side => side.program(chain).await.map(Some),
    };
    let (from, to) = (side(&sides[0]).await?, side(&sides[1]).await?);
    let first = from
        .or(to)
        .filter(|_| from != to)
        .ok_or_else(|| Failure::usage("a trade needs two different assets"))?;
    let (units, merchant) =
        (parse_amount(points, first.decimals)?, |side: Option<Program>| side.map(|side| side.merchant));
    let quoted = chain.quote(merchant(from), merchant(to), units).await?;
    let (give, get) = if from.is_some() { (units, quoted) } else { (quoted, units) };
    let show =
        |side: Option<Program>, units| show_amount(units, side.map_or(POINT_DECIMALS, |side| side.decimals));
    let labels = Labels::of(chain, from.into_iter().chain(to).map(|side| side.asset)).await;
    let name = |side: Option<Program>| side.map_or("POINT".into(), |side| labels.name(side.asset));
    let quote = Quote { give: show(from, give), get: show(to, get) };
    context
        .format
        .print(&quote, |Quote { give, get }| format!("{give} {} gets {get} {}", name(from), name(to)))
}

pub(crate) async fn run(
    context: &Context,
    chain: &ChainClient,
    command: ExchangeCommand,
) -> Result<(), Failure> {
    let (act, args) = match command {
        ExchangeCommand::Quote { from, to, points } => {
            return quote(context, chain, [from, to], &points).await;
        }
        ExchangeCommand::Rate { price, valid, acting } => {
            let (merchant, price) = (acting.merchant(chain).await?, parse_amount(&price, PRICE_DECIMALS)?);
            let act = Act::SetRate {
                merchant,
                price,
                valid_for_ms: valid.as_millis().try_into().unwrap_or(u64::MAX),
            };
            execute(context, chain, act.body(), &acting.execute).await?;
            if let Some(next) = chain
                .rate(&merchant)
                .await
                .ok()
                .flatten()
                .and_then(|rate| rate.next)
                .filter(|next| next.price == price)
            {
                context.confirm(format!("note: the new rate applies from {}", time(next.from_ms)));
            }
            return Ok(());
        }
        ExchangeCommand::Mode { mode, acting } => {
            let mode = if matches!(mode, Mode::Settled) { FeeMode::Settled } else { FeeMode::Spread };
            (Act::SetMode { merchant: acting.merchant(chain).await?, mode }, acting.execute)
        }
        ExchangeCommand::Sell { merchant, trade } => {
            let Program { merchant, decimals, .. } = merchant.program(chain).await?;
            let units = parse_amount(&trade.points, decimals)?;
            let limit =
                trade.limit(chain.quote(Some(merchant), None, units).await?, POINT_DECIMALS, false)?;
            (Act::Sell { merchant, units, limit, reference: trade.reference() }, trade.execute)
        }
        ExchangeCommand::Buy { merchant, trade } => {
            let Program { merchant, decimals, .. } = merchant.program(chain).await?;
            let units = parse_amount(&trade.points, decimals)?;
            let limit = trade.limit(chain.quote(None, Some(merchant), units).await?, POINT_DECIMALS, true)?;
            (Act::Buy { merchant, units, limit, reference: trade.reference() }, trade.execute)
        }
        ExchangeCommand::Convert { from, to, trade } => {
            let (from, to) = (from.program(chain).await?, to.program(chain).await?);
            let units = parse_amount(&trade.points, from.decimals)?;
            let limit = trade.limit(
                chain.quote(Some(from.merchant), Some(to.merchant), units).await?,
                to.decimals,
                false,
            )?;
            (
                Act::Convert {
                    from: from.merchant,
                    to: to.merchant,
                    units,
                    limit,
                    reference: trade.reference(),
                },
                trade.execute,
            )
        }
    };
    execute(context, chain, act.body(), &args).await
}
