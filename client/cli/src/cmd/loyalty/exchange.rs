//! `wmall exchange`: posts rates, and trades points.

use wmall_chain_runtime::exchange::{Act, FeeMode, PRICE_DECIMALS};
use wmall_chain_runtime::point::POINT_DECIMALS;
use wmall_chain_runtime::points::Program;
use wmall_client::{DEFAULT_SLIPPAGE_BPS, Trade};

use super::currency::{CurrencyChoice, only_if_foreign, parse_currency_or_point};
use super::merchant::{MerchantActionArgs, MerchantArg, parse_percent_as_bps};
use crate::cmd::chain::prelude::*;

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum FeeModeArg {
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
    /// How much worse than the current quote the result may be, in percent. [default: 0.5]
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent_as_bps)]
    slippage: Option<u16>,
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
    /// Gets a price quote for trading `--points` of `merchant`'s loyalty points, and sends the
    /// trade. `trade` builds the kind of trade, given the merchant's account.
    ///
    /// The trade carries a price limit, which protects the sender if the rate changes. It is
    /// `--limit` if given, and otherwise the quote adjusted by the allowed slippage.
    pub(crate) async fn run(
        self,
        context: &Context,
        chain: &ChainClient,
        merchant: MerchantArg,
        trade: impl FnOnce(AccountId) -> Trade,
    ) -> Outcome {
        let program = merchant.fetch_points_program(chain).await?;
        let trade = trade(program.merchant);
        let units = parse_amount(&self.points, program.decimals)?;

        let quote = chain.price(trade, units).await?;
        let limit = match (&self.limit, trade) {
            (None, _) => trade.limit(quote, self.slippage.unwrap_or(DEFAULT_SLIPPAGE_BPS)),
            (Some(limit), Trade::Convert { to, .. }) => {
                parse_amount(limit, chain.points(&to).await?.decimals)?
            }
            (Some(limit), _) => parse_amount(limit, POINT_DECIMALS)?,
        };

        sign_and_send_transaction(
            context,
            chain,
            trade.body(units, limit, self.reference.unwrap_or_default()),
            &self.execute,
        )
        .await
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum ExchangeCommand {
    /// As a merchant, post the price of one point. A change takes effect after a delay.
    #[command(after_help = "wmall exchange rate --key shop.key 0.01 --valid 30days")]
    Rate {
        /// Price in POINT or in the --currency, with up to 8 decimals, such as 0.01.
        price: String,
        /// The price's currency: a listed one, or POINT. Required while the rate is in a foreign currency.
        #[arg(long, value_name = "CODE", value_parser = parse_currency_or_point)]
        currency: Option<CurrencyChoice>,
        /// How long consumers can trade at this price.
        #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "30days")]
        valid: Duration,
        #[command(flatten)]
        acting: MerchantActionArgs,
    },
    /// As a merchant, choose who pays for trades.
    #[command(after_help = "wmall exchange mode --key shop.key spread")]
    Mode {
        /// The fee mode.
        mode: FeeModeArg,
        #[command(flatten)]
        acting: MerchantActionArgs,
    },
    /// Show what a trade would give or cost at the current rates.
    #[command(after_help = "wmall exchange quote TEA NOODLE --points 500")]
    Quote {
        /// Symbol of the points to give, or POINT.
        from: MerchantArg,
        /// Symbol of the points to get, or POINT.
        to: MerchantArg,
        /// Number of points to give or, if FROM is POINT, to buy.
        #[arg(long)]
        points: String,
    },
    /// Sell points to their merchant for POINT.
    #[command(after_help = "wmall exchange sell --key alice.key TEA --points 500")]
    Sell {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
        #[command(flatten)]
        trade: TradeArgs,
    },
    /// Buy points from their merchant for POINT.
    #[command(after_help = "wmall exchange buy --key alice.key TEA --points 500 --limit 5.10")]
    Buy {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
        #[command(flatten)]
        trade: TradeArgs,
    },
    /// Convert one merchant's points to another's. Any change stays with you in POINT.
    #[command(
        after_help = "wmall exchange convert --key alice.key TEA NOODLE --points 500 --reference swap-1"
    )]
    Convert {
        /// Symbol of the points to give.
        from: MerchantArg,
        /// Symbol of the points to get.
        to: MerchantArg,
        #[command(flatten)]
        trade: TradeArgs,
    },
}

/// A price quote: the trader pays `give` in the asset FROM, and receives `get` in the asset TO.
/// Both are decimal strings.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Quote {
    give: String,
    get: String,
}

async fn show_quote(
    context: &Context,
    chain: &ChainClient,
    sides: [MerchantArg; 2],
    points: &str,
) -> Outcome {
    let side = async |side: &MerchantArg| match side {
        MerchantArg::Symbol(symbol) if symbol == "POINT" => Ok(None),
        side => side.fetch_points_program(chain).await.map(Some),
    };
    let from = side(&sides[0]).await?;
    let to = side(&sides[1]).await?;
    let counted_program = from
        .or(to)
        .filter(|_| from != to)
        .ok_or_else(|| Failure::usage("a trade needs two different assets"))?;

    let units = parse_amount(points, counted_program.decimals)?;
    let merchant = |side: Option<Program>| side.map(|side| side.merchant);
    let quoted = chain.quote(merchant(from), merchant(to), units).await?;

    for side in from.iter().chain(&to) {
        let member = chain.member(&side.merchant).await.ok();
        if let Some(member) =
            member.filter(|member| member.status == wmall_chain_runtime::members::Status::Suspended)
        {
            eprintln!(
                "warning: {} is suspended, so this trade is rejected for now",
                member.name
            );
        }

        let rate = chain.rate(&side.merchant).await.ok().flatten();
        if rate.is_some_and(|rate| rate.at(now_ms()).until_ms <= now_ms()) {
            eprintln!(
                "warning: the rate of these points, or its currency's exchange rate, is stale"
            );
        }
    }

    let (give, get) = if from.is_some() {
        (units, quoted)
    } else {
        (quoted, units)
    };
    let show = |side: Option<Program>, units| {
        show_amount(units, side.map_or(POINT_DECIMALS, |side| side.decimals))
    };
    let labels = AssetLabels::fetch(chain, from.into_iter().chain(to).map(|side| side.asset)).await;
    let name = |side: Option<Program>| side.map_or("POINT".into(), |side| labels.name(side.asset));

    let quote = Quote {
        give: show(from, give),
        get: show(to, get),
    };
    context.format.print(&quote, |Quote { give, get }| {
        format!("{give} {} gets {get} {}", name(from), name(to))
    })
}

async fn post_rate(
    context: &Context,
    chain: &ChainClient,
    price: &str,
    currency: Option<CurrencyChoice>,
    valid: Duration,
    acting: &MerchantActionArgs,
) -> Outcome {
    let merchant = acting.resolve_merchant(chain).await?;
    let price = parse_amount(price, PRICE_DECIMALS)?;
    let valid_for_ms = valid.as_millis().try_into().unwrap_or(u64::MAX);

    if currency.is_none()
        && let Ok(program) = chain.points(&merchant).await
        && let Some(stated) = chain.foreign_rate(program.asset).await?
    {
        let code = stated.currency;
        return Err(
            Failure::usage(format!("the current rate is in {code}")).hint(format!(
                "add --currency {code}, or --currency POINT to change that"
            )),
        );
    }

    let currency = only_if_foreign(chain, currency.and_then(|choice| choice.0)).await?;
    let is_foreign = currency.is_some();
    let act = match currency {
        Some(currency) => Act::SetForeignRate {
            merchant,
            currency,
            price,
            valid_for_ms,
        },
        None => Act::SetRate {
            merchant,
            price,
            valid_for_ms,
        },
    };
    sign_and_send_transaction(context, chain, act.body(), &acting.execute).await?;

    let rate = chain.rate(&merchant).await.ok().flatten();
    let next = rate.and_then(|rate| rate.next);
    if let Some(next) = next.filter(|next| is_foreign || next.price == price) {
        let from = format_timestamp(next.from_ms);
        context.print_notice(format!("note: the new rate applies from {from}"));
    }
    Ok(())
}

pub(crate) async fn run(
    context: &Context,
    chain: &ChainClient,
    command: ExchangeCommand,
) -> Outcome {
    match command {
        ExchangeCommand::Quote { from, to, points } => {
            show_quote(context, chain, [from, to], &points).await
        }
        ExchangeCommand::Rate {
            price,
            currency,
            valid,
            acting,
        } => post_rate(context, chain, &price, currency, valid, &acting).await,
        ExchangeCommand::Mode { mode, acting } => {
            let mode = if matches!(mode, FeeModeArg::Settled) {
                FeeMode::Settled
            } else {
                FeeMode::Spread
            };
            let act = Act::SetMode {
                merchant: acting.resolve_merchant(chain).await?,
                mode,
            };
            sign_and_send_transaction(context, chain, act.body(), &acting.execute).await
        }
        ExchangeCommand::Sell { merchant, trade } => {
            trade.run(context, chain, merchant, Trade::Sell).await
        }
        ExchangeCommand::Buy { merchant, trade } => {
            trade.run(context, chain, merchant, Trade::Buy).await
        }
        ExchangeCommand::Convert { from, to, trade } => {
            let to = to.fetch_points_program(chain).await?.merchant;
            trade
                .run(context, chain, from, |from| Trade::Convert { from, to })
                .await
        }
    }
}
