//! `wmall order`: moves an order through its steps, such as shipping and refunding, lists orders,
//! and shows an order's delivery address.

mod address;

use wmall_chain_api::AddressSecret;
use wmall_chain_runtime::bills::Refund;
use wmall_chain_runtime::mall::{
    Act, Line, Order, OrderDetails, OrderNotice, PAGE_SIZE, Query, Step, Units,
};
use wmall_chain_runtime::mall::{LATE_REFUNDS, LateRefunds};

pub(crate) use self::address::DeliveryAddress;
use self::address::{delete_delivery_address, load_mailbox_login, show_address};
use super::buy::{PlaceOrderArgs, parse_sku_and_quantity, place_order};
use super::message::{MailboxArgs, load_address_secret};
use crate::cmd::chain::prelude::*;
use crate::cmd::loyalty::merchant::{MerchantArg, format_point_amount, parse_point_amount};

#[derive(Debug, Args)]
pub(crate) struct OrderStepArgs {
    /// Number of the order.
    order: u64,
    #[command(flatten)]
    execute: ExecuteArgs,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct OrderFilterArgs {
    /// The orders of this buyer: its address, id or key file.
    #[arg(long, value_name = "ACCOUNT", value_parser = parse_account)]
    buyer: Option<AccountArg>,
    /// The orders of this shop: the symbol of the merchant's points, or its address.
    #[arg(long)]
    shop: Option<MerchantArg>,
    /// The orders that wait for an arbiter, oldest first.
    #[arg(long)]
    disputed: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum OrderCommand {
    /// Place an order. Its stock is reserved, and its payment is held until it closes.
    #[command(
        after_help = "wmall order place TEA GREEN-100=2 MUG --address home.txt --convert TEA=500 --key alice.key"
    )]
    Place(Box<PlaceOrderArgs>),
    /// Show an order with its lines and history, proven.
    #[command(after_help = "wmall order show 7")]
    Show {
        /// Number of the order.
        order: u64,
    },
    /// List orders, newest first, as one validator reports them.
    #[command(after_help = "wmall order ls --shop TEA --open")]
    Ls {
        #[command(flatten)]
        whose: OrderFilterArgs,
        /// Only the shop's orders that are not finished.
        #[arg(long, conflicts_with_all = ["buyer", "disputed"])]
        open: bool,
        /// Maximum number of orders.
        #[arg(long, value_name = "N", default_value_t = 100)]
        limit: usize,
    },
    /// As the merchant, agree to ship an order.
    #[command(after_help = "wmall order accept 7 --key shop.key")]
    Accept(OrderStepArgs),
    /// As the merchant, decline an order that is not shipped. The buyer is refunded.
    #[command(after_help = "wmall order reject 7 --reason discontinued --key shop.key")]
    Reject {
        #[command(flatten)]
        args: OrderStepArgs,
        /// Why. It stays on the ledger.
        #[arg(
            long,
            value_name = "TEXT",
            default_value = "",
            hide_default_value = true
        )]
        reason: String,
    },
    /// As the buyer, withdraw an order that is not accepted yet.
    #[command(after_help = "wmall order cancel 7 --key alice.key")]
    Cancel(OrderStepArgs),
    /// As the merchant, record that an accepted order is shipped, picked up, or performed as a service.
    #[command(after_help = "wmall order ship 7 --tracking RR123456785GB --key shop.key")]
    Ship {
        #[command(flatten)]
        args: OrderStepArgs,
        /// The carrier's tracking number. It stays on the ledger.
        #[arg(
            long,
            value_name = "TEXT",
            default_value = "",
            hide_default_value = true
        )]
        tracking: String,
    },
    /// As the buyer, confirm that the goods have arrived. This starts the return period.
    #[command(after_help = "wmall order receive 7 --key alice.key")]
    Receive(OrderStepArgs),
    /// As the buyer, announce a return.
    #[command(after_help = "wmall order return 7 MUG=1 --reason chipped --key alice.key")]
    Return {
        #[command(flatten)]
        args: OrderStepArgs,
        /// What goes back. [default: all that can still be returned]
        #[arg(value_name = "SKU[=QUANTITY]", value_parser = parse_sku_and_quantity)]
        lines: Vec<Units>,
        /// Why. It stays on the ledger.
        #[arg(
            long,
            value_name = "TEXT",
            default_value = "",
            hide_default_value = true
        )]
        reason: String,
    },
    /// As the merchant, refund a return, some goods or an amount. Refunded goods go back in stock.
    ///
    /// After an order has closed, the refund comes from the merchant's account. Before protocol 6, staff pay from their own.
    #[command(after_help = "wmall order refund 7 MUG=1 --reference broken-mug --key shop.key")]
    Refund {
        #[command(flatten)]
        args: OrderStepArgs,
        /// The goods to refund. [default: those of the buyer's return]
        #[arg(value_name = "SKU[=QUANTITY]", value_parser = parse_sku_and_quantity, conflicts_with = "all")]
        lines: Vec<Units>,
        /// POINT to refund, instead of the price of the goods.
        #[arg(long, value_parser = parse_point_amount, conflicts_with = "all")]
        amount: Option<u64>,
        /// Your own id for a refund of goods or of an amount. It counts once, so running the command again is safe.
        #[arg(long, value_name = "TEXT")]
        reference: Option<String>,
        /// Leave the stock unchanged, because the goods cannot be sold again.
        #[arg(long)]
        no_restock: bool,
        /// Refund all that is left of the order, also without a return.
        #[arg(long)]
        all: bool,
    },
    /// As the buyer, withdraw your return and keep the goods.
    #[command(after_help = "wmall order keep 7 --key alice.key")]
    Keep(OrderStepArgs),
    /// Call an arbiter: as the buyer about a delivery, or as the merchant about a return.
    #[command(after_help = "wmall order dispute 7 --reason lost --key alice.key")]
    Dispute {
        #[command(flatten)]
        args: OrderStepArgs,
        /// What is wrong. It stays on the ledger.
        #[arg(long, value_name = "TEXT")]
        reason: String,
    },
    /// As an arbiter, decide a dispute, which closes the order.
    #[command(
        after_help = "wmall order rule 7 --refund 4.50 --reason undelivered --key arbiter.key"
    )]
    Rule {
        #[command(flatten)]
        args: OrderStepArgs,
        /// POINT that the buyer gets back, including that of any disputed return. The merchant gets the rest.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
        refund: u64,
        /// POINT that the shop loses of its stake.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount, default_value = "0")]
        penalty: u64,
        /// The explanation. It stays on the ledger.
        #[arg(long, value_name = "TEXT")]
        reason: String,
    },
    /// As the buyer, release the payment now. This gives up the right to return or dispute.
    #[command(after_help = "wmall order close 7 --key alice.key")]
    Close(OrderStepArgs),
    /// As the buyer, rate a product of a closed order.
    #[command(after_help = "wmall order rate 7 MUG --stars 5 --key alice.key")]
    Rate {
        #[command(flatten)]
        args: OrderStepArgs,
        /// A SKU of the order.
        sku: String,
        /// From 1 to 5.
        #[arg(long, value_parser = clap::value_parser!(u8).range(1..=5))]
        stars: u8,
    },
    /// As the merchant, decrypt an order's delivery address.
    #[command(after_help = "wmall order address 7 --key shop.key")]
    Address {
        /// Number of the order.
        order: u64,
        /// Key file of the merchant. With --mailbox, staff give their own.
        #[arg(
            long,
            value_name = "FILE",
            env = "WMALL_KEY",
            required_unless_present = "address_secret"
        )]
        key: Option<PathBuf>,
        /// File from `wmall mall secret`, for staff without the merchant's key.
        #[arg(long, value_name = "FILE", env = "WMALL_ADDRESS_SECRET")]
        address_secret: Option<PathBuf>,
        #[command(flatten)]
        mailbox: MailboxArgs,
    },
    /// Delete the delivery address of an order that is shipped or finished.
    #[command(after_help = "wmall order forget 7")]
    Forget {
        /// Number of the order.
        order: u64,
        /// With --mailbox, the key file of the buyer, the merchant or its staff.
        #[arg(long, value_name = "FILE", env = "WMALL_KEY")]
        key: Option<PathBuf>,
        #[command(flatten)]
        mailbox: MailboxArgs,
    },
    /// List the latest changes of an account's orders, as a buyer and as a shop, newest first.
    #[command(after_help = "wmall order notices alice.key --since 1day")]
    Notices {
        /// Its address, id or key file.
        #[arg(value_parser = parse_account)]
        account: AccountArg,
        /// How far to look back. The list has at most 256 changes.
        #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "7days")]
        since: Duration,
    },
}

fn describe_order(
    OrderDetails {
        order,
        lines,
        charges,
    }: &OrderDetails,
) -> String {
    let mut all = vec![
        (
            "order",
            format!("{}, {}", order.id, variant_name(order.state)),
        ),
        ("buyer", order.buyer.address()),
        ("merchant", order.merchant.address()),
        (
            "total",
            format!(
                "{} POINT, of which {} are refunded",
                format_point_amount(order.total),
                format_point_amount(order.refunded)
            ),
        ),
    ];

    if let Some(charges) = charges {
        let method = format!("{} {}", variant_name(charges.fulfilment), charges.method);
        all.push((
            "delivery",
            format!(
                "{}, for {}",
                method.trim(),
                format_point_amount(charges.delivery_fee)
            ),
        ));
        all.extend((!charges.location.is_empty()).then(|| ("location", charges.location.clone())));
        all.extend((!charges.coupon.is_empty()).then(|| {
            (
                "coupon",
                format!(
                    "{}, {} off",
                    charges.coupon,
                    format_point_amount(charges.discount)
                ),
            )
        }));
    }

    all.extend(order.deadline_ms.map(|at_ms| {
        (
            "deadline",
            format!(
                "{}; then {}",
                format_timestamp(at_ms),
                order.default_outcome()
            ),
        )
    }));
    all.extend(
        order
            .referrer
            .map(|referrer| ("referrer", referrer.address())),
    );
    all.extend(order.payout.map(|paid| {
        let [proceeds, fee, commission] =
            [paid.proceeds, paid.fee, paid.commission].map(format_point_amount);
        (
            "paid",
            format!("{proceeds} to the merchant, {fee} as the fee, {commission} as commission"),
        )
    }));

    let line = |line: &Line| {
        let counts = [line.quantity, line.returning, line.returned].map(|units| units.to_string());
        let return_by = order.return_by_ms(line).map_or_else(
            || format!("{} days after receipt", line.return_days),
            format_timestamp,
        );
        [
            &[
                sanitize_for_terminal(&line.sku),
                format_point_amount(line.price),
            ][..],
            &counts,
            &[
                return_by,
                line.stars
                    .map(|stars| stars.to_string())
                    .unwrap_or_default(),
            ],
        ]
        .concat()
    };

    let history = order.history.iter().map(|change| {
        vec![
            format_timestamp(change.at_ms),
            variant_name(change.state),
            sanitize_for_terminal(&change.note),
        ]
    });
    let lines = format_table(
        &[
            "sku",
            "price",
            "quantity",
            "returning",
            "returned",
            "return by",
            "stars",
        ],
        lines.iter().map(line),
    );

    format!(
        "{}\n{lines}\n\n{}",
        format_fields(all),
        format_table(&["time", "state", "note"], history)
    )
}

/// An order, with any refunds made after it closed.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShownOrder {
    #[serde(flatten)]
    details: OrderDetails,
    late_refunds: Option<LateRefunds>,
}

async fn show_order(context: &Context, chain: &ChainClient, id: u64) -> Outcome {
    let details = chain.order_details(id).await?;
    let late_refunds = match details.order.payout {
        Some(_) if chain.protocol().await? >= 5 => {
            chain
                .table_entry(&LATE_REFUNDS, &wmall_ledger::Position(id.into()))
                .await?
        }
        _ => None,
    };

    context.format.print(
        &ShownOrder {
            details,
            late_refunds,
        },
        |shown| {
            let Some(late) = &shown.late_refunds else {
                return describe_order(&shown.details);
            };

            let mut details = shown.details.clone();
            details.order.refunded = details.order.refunded.saturating_add(late.units);
            for (line, quantity) in details.lines.iter_mut().zip(&late.quantities) {
                line.returned = line.returned.saturating_add(*quantity);
            }
            format!(
                "{}\n\nOf the refunds, {} POINT were paid after the closing.",
                describe_order(&details),
                format_point_amount(late.units)
            )
        },
    )
}

async fn list_orders(
    context: &Context,
    chain: &ChainClient,
    filter: OrderFilterArgs,
    only_open: bool,
    mut limit: usize,
) -> Outcome {
    let mut query = match (filter.buyer, filter.shop) {
        (Some(buyer), _) => Query::Purchases {
            buyer: account_id_of(buyer)?,
            before: None,
        },
        (_, Some(shop)) => Query::Orders {
            merchant: shop.resolve_account(chain).await?,
            only_open,
            before: None,
        },
        _ => Query::Disputes { from: 0 },
    };

    let mut listing = PagedListing::new(
        context.format,
        &["order", "placed", "state", "total", "refunded", "deadline"],
    );
    while limit > 0 {
        let mut page: Vec<Order> = chain.mall(query.clone()).await?;
        page.truncate(limit);

        listing.print_page(&page, |order| {
            let [placed, deadline] = [
                order.history.first().map(|first| first.at_ms),
                order.deadline_ms,
            ]
            .map(|at| at.map(format_timestamp).unwrap_or_default());
            vec![
                order.id.to_string(),
                placed,
                variant_name(order.state),
                format_point_amount(order.total),
                format_point_amount(order.refunded),
                deadline,
            ]
        })?;

        // A page that is not full is the last.
        let Some(last) = page.get(PAGE_SIZE - 1) else {
            break;
        };
        limit -= page.len();
        query = query.after(last.id);
    }

    listing.end()
}

/// Returns the action for `order refund`. Uses `Act::Update` where possible, because `Act::Refund`
/// needs protocol 5.
async fn refund_action(
    chain: &ChainClient,
    order: u64,
    refund: Refund,
    is_all: bool,
) -> Outcome<Act> {
    let restock = refund.restock;
    let is_partial = !refund.lines.is_empty() || refund.units.is_some();
    let is_closed = async || {
        Ok::<_, Failure>(
            chain.protocol().await? >= 5
                && chain.mall_order(order).await?.order.deadline_ms.is_none(),
        )
    };

    let step = Step::Refund { restock };
    let has_return_or_dispute = async || {
        let state = chain.mall_order(order).await?.order.state;
        Ok::<_, Failure>(step.party(state).is_some())
    };

    Ok(match is_all {
        _ if is_partial => Act::Refund { order, refund },
        true if !refund.reference.is_empty() || is_closed().await? => Act::Refund { order, refund },
        true => Act::Update {
            order,
            step: Step::RefundAll { restock },
        },
        false if !refund.reference.is_empty() => {
            return Err(Failure::usage("--reference needs goods, --amount or --all")
                .hint("a return is refunded only once, so leave the reference out"));
        }
        false if chain.protocol().await? >= 5 && !has_return_or_dispute().await? => {
            return Err(Failure::usage(format!(
                "the buyer has announced no return for order {order}"
            ))
            .hint("name the goods to refund, or give --amount or --all"));
        }
        false => Act::Update { order, step },
    })
}

pub(crate) async fn run(context: &Context, chain: &ChainClient, command: OrderCommand) -> Outcome {
    let (args, step) = match command {
        OrderCommand::Place(args) => return place_order(context, chain, *args).await,
        OrderCommand::Show { order } => {
            return show_order(context, chain, order).await;
        }
        OrderCommand::Ls { whose, open, limit } => {
            return list_orders(context, chain, whose, open, limit).await;
        }
        OrderCommand::Address {
            order,
            key,
            address_secret,
            mailbox,
        } => {
            let login = load_mailbox_login(mailbox, key.as_deref())?;
            let secrets = match load_address_secret(address_secret.as_deref())? {
                Some(secret) => vec![secret],
                None => AddressSecret::all_of(&load_key_file(&key.unwrap_or_default())?),
            };
            return show_address(context, chain, order, &secrets, login).await;
        }
        OrderCommand::Forget {
            order,
            key,
            mailbox,
        } => {
            return delete_delivery_address(
                context,
                chain,
                order,
                load_mailbox_login(mailbox, key.as_deref())?,
            )
            .await;
        }
        OrderCommand::Notices { account, since } => {
            let since_ms = now_ms().saturating_sub(since.as_millis() as u64);
            let all: Vec<OrderNotice> = chain
                .mall(Query::Notices {
                    account: account_id_of(account)?,
                    since_ms,
                })
                .await?;

            let row = |one: &OrderNotice| {
                vec![
                    format_timestamp(one.at_ms),
                    one.order.to_string(),
                    variant_name(one.state),
                    sanitize_for_terminal(&one.note),
                ]
            };
            return context.format.print(&all, |all| {
                format_table(&["time", "order", "state", "note"], all.iter().map(row))
            });
        }
        OrderCommand::Accept(args) => (args, Step::Accept),
        OrderCommand::Reject { args, reason } => (args, Step::Reject { reason }),
        OrderCommand::Cancel(args) => (args, Step::Cancel),
        OrderCommand::Ship { args, tracking } => (args, Step::Ship { tracking }),
        OrderCommand::Receive(args) => (args, Step::Receive),
        OrderCommand::Return {
            args,
            lines,
            reason,
        } => (args, Step::Return { lines, reason }),
        OrderCommand::Keep(args) => (args, Step::WithdrawReturn),
        OrderCommand::Refund {
            args,
            lines,
            amount,
            reference,
            no_restock,
            all,
        } => {
            let refund = Refund {
                lines,
                units: amount,
                restock: !no_restock,
                reference: reference.unwrap_or_default(),
            };
            let act = refund_action(chain, args.order, refund, all).await?;
            return sign_and_send_transaction(context, chain, act.body(), &args.execute).await;
        }
        OrderCommand::Dispute { args, reason } => (args, Step::Dispute { reason }),
        OrderCommand::Rule {
            args,
            refund,
            penalty,
            reason,
        } => (
            args,
            Step::Rule {
                refund,
                penalty,
                reason,
            },
        ),
        OrderCommand::Close(args) => (args, Step::Close),
        OrderCommand::Rate { args, sku, stars } => (args, Step::Rate { sku, stars }),
    };

    sign_and_send_transaction(
        context,
        chain,
        Act::Update {
            order: args.order,
            step,
        }
        .body(),
        &args.execute,
    )
    .await
}
