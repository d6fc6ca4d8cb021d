//! `wmall market`: limit orders, swaps, and trades with the treasury.

use wmall_chain_runtime::market::{
    Act, Auction, Book, Commission, Level, Offer, Order, Quantity, Side, Terms,
};
use wmall_client::Trade;

use super::units::{format_price, format_wmall, parse_price, parse_wmall, trimmed};
use crate::cmd::chain::prelude::*;
use crate::cmd::loyalty::merchant::{parse_percent_as_bps, parse_point_amount};

#[derive(Debug, Args)]
pub(crate) struct OrderArgs {
    /// Symbol of WMALL or of a merchant's points.
    asset: AssetArg,
    /// Quantity with the asset's decimals, such as 2.50.
    #[arg(long)]
    amount: String,
    /// The worst price that you accept, in POINT for one WMALL or one point.
    #[arg(long, value_parser = parse_price)]
    price: u64,
    /// Time until what is left of the order expires.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "1d")]
    valid_for: Duration,
    /// Address of the broker that earns a commission.
    #[arg(long, value_name = "ACCOUNT", requires = "commission")]
    broker: Option<Recipient>,
    /// The broker's commission, in percent.
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent_as_bps, requires = "broker")]
    commission: Option<u16>,
    /// Your own id for the order. It counts once, so running the command again is safe.
    #[arg(
        long,
        value_name = "TEXT",
        default_value = "",
        hide_default_value = true
    )]
    reference: String,
    #[command(flatten)]
    execute: ExecuteArgs,
}

#[derive(Debug, Args)]
pub(crate) struct TreasuryArgs {
    /// Amount of WMALL.
    #[arg(long, value_parser = parse_wmall)]
    amount: u64,
    /// The most POINT to pay, or the least to receive. [default: at the current price]
    #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
    limit: Option<u64>,
    /// Your own id for the trade. It counts once, so running the command again is safe.
    #[arg(
        long,
        value_name = "TEXT",
        default_value = "",
        hide_default_value = true
    )]
    reference: String,
    #[command(flatten)]
    execute: ExecuteArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MarketCommand {
    /// Place an order to buy for POINT. Its id is that of its hold.
    #[command(after_help = "wmall market buy WMALL --amount 1000 --price 0.25 --key alice.key")]
    Buy(OrderArgs),
    /// Place an order to sell for POINT. Its id is that of its hold.
    #[command(
        after_help = "wmall market sell TEA --amount 500 --price 0.011 --valid-for 7d --key alice.key"
    )]
    Sell(OrderArgs),
    /// Cancel what is left of an order.
    #[command(after_help = "wmall market cancel 17 --key alice.key")]
    Cancel {
        /// Id of the order.
        order: u64,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// List an account's open orders, as one validator reports them.
    #[command(after_help = "wmall market orders alice.key")]
    Orders {
        /// Address, id or key file of the account.
        #[arg(value_parser = parse_account)]
        account: AccountArg,
    },
    /// Show an order book and its last auctions, as one validator reports them.
    #[command(after_help = "wmall market book WMALL")]
    Book {
        /// Symbol of WMALL or of a merchant's points.
        asset: AssetArg,
    },
    /// Draft a swap of two assets, which the other party signs with `chain draft sign`. Needs --draft.
    #[command(
        after_help = "wmall market swap $ACCOUNT --give 1000 WMALL --take 250 POINT --draft swap.bin --key alice.key"
    )]
    Swap {
        /// Address of the other party.
        with: Recipient,
        /// What you give, such as `--give 1000 WMALL`.
        #[arg(long, required = true, num_args = 2, value_names = ["AMOUNT", "ASSET"], action = clap::ArgAction::Set)]
        give: Vec<String>,
        /// What you get, such as `--take 250.50 POINT`.
        #[arg(long, required = true, num_args = 2, value_names = ["AMOUNT", "ASSET"], action = clap::ArgAction::Set)]
        take: Vec<String>,
        /// Your own id for the swap. It counts once, so running the command again is safe.
        #[arg(
            long,
            value_name = "TEXT",
            default_value = "",
            hide_default_value = true
        )]
        reference: String,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Show the treasury's prices for WMALL, as one validator reports them.
    #[command(after_help = "wmall market treasury")]
    Treasury,
    /// Buy WMALL from the treasury.
    #[command(after_help = "wmall market subscribe --amount 100 --key alice.key")]
    Subscribe(TreasuryArgs),
    /// Sell WMALL to the treasury.
    #[command(after_help = "wmall market redeem --amount 100 --key alice.key")]
    Redeem(TreasuryArgs),
    /// Draft a decision that sets the terms on which the treasury sells and buys WMALL.
    #[command(
        after_help = "wmall market offer --subscription-limit 10000 --redemption-limit 10000 --floor 0.2 --ceiling 0.3 --out decision.bin"
    )]
    Offer {
        /// WMALL that the treasury sells per UTC day.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_wmall)]
        subscription_limit: u64,
        /// WMALL that the treasury buys per UTC day.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_wmall)]
        redemption_limit: u64,
        /// Lowest price at which it sells, in POINT.
        #[arg(long, value_name = "PRICE", value_parser = parse_price)]
        floor: u64,
        /// Highest price that it and the buyback pay, in POINT.
        #[arg(long, value_name = "PRICE", value_parser = parse_price)]
        ceiling: u64,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
}

async fn place_order(
    context: &Context,
    chain: &ChainClient,
    side: Side,
    args: OrderArgs,
) -> Outcome {
    let OrderArgs {
        asset,
        amount,
        price,
        valid_for,
        broker,
        commission,
        reference,
        execute: args,
    } = args;

    let info = asset.fetch_info(chain).await?;
    let broker = super::shares::checked_recipient_account_ids(chain, broker)
        .await?
        .pop();
    let commission = broker
        .zip(commission)
        .map(|(broker, bps)| Commission { broker, bps });
    let terms = Terms {
        asset: info.id,
        side,
        units: parse_amount(&amount, info.asset.decimals)?,
        price,
        commission,
    };
    let valid_for_ms = valid_for.as_millis().try_into().unwrap_or(u64::MAX);

    sign_and_send_transaction(
        context,
        chain,
        Act::Place {
            terms,
            valid_for_ms,
            reference,
        }
        .body(),
        &args,
    )
    .await
}

async fn trade_with_treasury(
    context: &Context,
    chain: &ChainClient,
    side: Side,
    args: TreasuryArgs,
) -> Outcome {
    let TreasuryArgs {
        amount: units,
        limit,
        reference,
        execute: args,
    } = args;
    let trade = Trade::Treasury(side);
    let limit = limit.unwrap_or(chain.price(trade, units).await?);
    sign_and_send_transaction(context, chain, trade.body(units, limit, reference), &args).await
}

/// Parses the two values of `--give` or `--take`: an amount, then an asset.
async fn parse_quantity(chain: &ChainClient, words: &[String]) -> Outcome<Quantity> {
    let info = words[1]
        .parse::<AssetArg>()
        .map_err(Failure::usage)?
        .fetch_info(chain)
        .await?;
    Ok(Quantity {
        asset: info.id,
        units: parse_amount(&words[0], info.asset.decimals)?,
    })
}

fn describe_order_book(book: &Book, decimals: u8) -> String {
    let level = |side: &'static str| {
        move |level: &Level| {
            vec![
                side.into(),
                format_price(level.price),
                trimmed(level.units, decimals),
            ]
        }
    };
    let levels = book
        .asks
        .iter()
        .rev()
        .map(level("sell"))
        .chain(book.bids.iter().map(level("buy")));

    let auction = |auction: &Auction| {
        vec![
            format_timestamp(auction.time_ms),
            format_price(auction.price),
            trimmed(auction.units, decimals),
        ]
    };

    format!(
        "{}\n\n{}\n\n{}",
        format_table(&["side", "price", "amount"], levels),
        format_table(
            &["auction", "price", "amount"],
            book.auctions.iter().rev().take(10).map(auction)
        ),
        book.auction_ms
            .map(|at_ms| format!("the next auction is at {}", format_timestamp(at_ms)))
            .unwrap_or_default()
    )
}

pub(crate) async fn run(context: &Context, chain: &ChainClient, command: MarketCommand) -> Outcome {
    match command {
        MarketCommand::Buy(args) => place_order(context, chain, Side::Buy, args).await,
        MarketCommand::Sell(args) => place_order(context, chain, Side::Sell, args).await,
        MarketCommand::Subscribe(args) => {
            trade_with_treasury(context, chain, Side::Buy, args).await
        }
        MarketCommand::Redeem(args) => trade_with_treasury(context, chain, Side::Sell, args).await,
        MarketCommand::Cancel {
            order,
            execute: args,
        } => sign_and_send_transaction(context, chain, Act::Cancel { order }.body(), &args).await,
        MarketCommand::Orders { account } => {
            let orders = chain.orders(&account_id_of(account)?).await?;
            let labels =
                AssetLabels::fetch(chain, orders.iter().map(|order| order.terms.asset)).await;

            let row = |Order {
                           id,
                           terms,
                           until_ms,
                           ..
                       }: &Order| {
                let left = labels.format_amount(terms.asset, terms.units);
                vec![
                    id.to_string(),
                    variant_name(terms.side),
                    left,
                    format_price(terms.price),
                    format_timestamp(*until_ms),
                ]
            };

            context.format.print(&orders, |all| {
                format_table(
                    &["id", "side", "left", "price", "expires"],
                    all.iter().map(row),
                )
            })
        }
        MarketCommand::Book { asset } => {
            let info = asset.fetch_info(chain).await?;
            context.format.print(&chain.book(info.id).await?, |book| {
                describe_order_book(book, info.asset.decimals)
            })
        }
        MarketCommand::Swap { execute: args, .. } if !args.is_draft() => {
            Err(Failure::usage("a swap needs the other party's signature")
                .hint("add --draft FILE, and send them the file"))
        }
        MarketCommand::Swap {
            with,
            give,
            take,
            reference,
            execute: args,
        } => {
            let give = parse_quantity(chain, &give).await?;
            let take = parse_quantity(chain, &take).await?;

            let act = Act::Swap {
                with: with.checked_account_id(chain).await?,
                give,
                take,
                reference,
            };
            sign_and_send_transaction(context, chain, act.body(), &args).await
        }
        MarketCommand::Treasury => {
            let quotes = [
                chain.treasury_quote(Side::Buy).await?,
                chain.treasury_quote(Side::Sell).await?,
            ];
            context.format.print(&quotes, |quotes| {
                format_fields(["subscribe", "redeem"].into_iter().zip(quotes.map(|quote| {
                    match quote.price {
                        Some(units) => {
                            format!(
                                "at {} POINT; {} WMALL are left today",
                                format_price(units),
                                format_wmall(quote.left_today)
                            )
                        }
                        None => "no offer, or no trade for a day".into(),
                    }
                })))
            })
        }
        MarketCommand::Offer {
            subscription_limit,
            redemption_limit,
            floor,
            ceiling,
            out,
        } => {
            let offer = Offer {
                subscription_limit,
                redemption_limit,
                floor,
                ceiling,
            };
            draft_and_save_decision(context, chain, Act::SetOffer(offer).body(), &out).await
        }
    }
}
