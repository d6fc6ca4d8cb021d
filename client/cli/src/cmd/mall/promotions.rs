//! `wmall mall sale` and `wmall mall coupon`: manage a shop's temporary sale prices and its
//! coupons.

use wmall_chain_runtime::mall::{Act, Coupon, Discount, IssuedCoupon, Markdown, Query, SalePrice};
use wmall_till::{Moment, parse_discount};

use super::prices::{ShopPricesArgs, ShownPrices};
use crate::cmd::chain::prelude::*;
use crate::cmd::loyalty::merchant::{MerchantActionArgs, parse_point_amount};

#[derive(Debug, Args)]
pub(crate) struct SalePriceArgs {
    /// Up to 256 variants with their sale prices. With --end, only their SKUs.
    #[arg(required = true, value_name = "SKU=PRICE")]
    prices: Vec<String>,
    /// The first day, or a time such as 2027-11-11T20:00+08:00. Without an offset it is in UTC. [default: now]
    #[arg(long, value_name = "DAY")]
    from: Option<Moment>,
    /// The last day, or the time at which the sale ends.
    #[arg(long, value_name = "DAY", required_unless_present = "end")]
    to: Option<Moment>,
    /// Return to the list prices now.
    #[arg(long, conflicts_with_all = ["from", "to"])]
    end: bool,
    #[command(flatten)]
    acting: MerchantActionArgs,
}

#[derive(Debug, Args)]
pub(crate) struct CouponArgs {
    /// What buyers type. Its case does not matter.
    code: String,
    /// A percentage of the goods such as 10%, or an amount in the shop's currency.
    #[arg(long, value_parser = parse_discount)]
    discount: Option<Discount>,
    /// The lowest price of the goods.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
    min_total: Option<u64>,
    /// The first day, or a time such as 2027-11-11T20:00+08:00. Without an offset it is in UTC. [default: now]
    #[arg(long, value_name = "DAY")]
    from: Option<Moment>,
    /// The last day, or the time at which it expires.
    #[arg(long, value_name = "DAY")]
    to: Option<Moment>,
    /// The most orders that can use it.
    #[arg(long, value_name = "N")]
    max_uses: Option<u32>,
    /// The most orders of one buyer.
    #[arg(long, value_name = "N")]
    per_buyer: Option<u32>,
    /// Drop the coupon's earlier terms.
    #[arg(long)]
    reset: bool,
    #[command(flatten)]
    acting: MerchantActionArgs,
}

impl CouponArgs {
    /// Builds a coupon from the command-line options. Unless `--reset` is given, an omitted option
    /// keeps its value from `known`, the existing coupon. Returns `None` if the result lacks a
    /// discount or an expiry time.
    fn build_coupon(&self, known: Option<&Coupon>) -> Option<Coupon> {
        let known = known.filter(|_| !self.reset);
        Some(Coupon {
            code: self.code.clone(),
            discount: self.discount.or(known.map(|old| old.discount))?,
            min_total: self
                .min_total
                .or(known.map(|old| old.min_total))
                .unwrap_or(0),
            from_ms: self
                .from
                .map(|from| from.start_ms)
                .or(known.map(|old| old.from_ms))
                .unwrap_or(0),
            until_ms: self
                .to
                .map(|to| to.end_ms)
                .or(known.map(|old| old.until_ms))?,
            max_uses: self.max_uses.or(known.and_then(|old| old.max_uses)),
            per_buyer: self.per_buyer.or(known.and_then(|old| old.per_buyer)),
        })
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum CouponCommand {
    /// Issue a coupon, or change the given terms of the one with this code. Its earlier uses still count.
    #[command(
        after_help = "wmall mall coupon set SPRING --discount 10% --to 2027-03-31 --per-buyer 1 --key shop.key"
    )]
    Set(CouponArgs),
    /// Make a coupon expire now. Open orders keep their discounts.
    #[command(after_help = "wmall mall coupon end SPRING --key shop.key")]
    End {
        /// Its code.
        code: String,
        #[command(flatten)]
        acting: MerchantActionArgs,
    },
    /// List a shop's coupons with their uses, as one validator reports them.
    #[command(after_help = "wmall mall coupon ls TEA")]
    Ls(ShopPricesArgs),
}

pub(super) async fn set_sale_prices(
    context: &Context,
    chain: &ChainClient,
    args: SalePriceArgs,
) -> Outcome {
    let markdown = |text: String| {
        let Some(until) = args.to else {
            return Ok(Markdown {
                sku: text,
                sale: None,
            });
        };

        let (sku, price) = text
            .rsplit_once('=')
            .ok_or("write a SKU and its price, such as MUG=9.90")?;
        let from_ms = args.from.map_or(0, |from| from.start_ms);
        Ok(Markdown {
            sku: sku.trim().into(),
            sale: Some(SalePrice {
                price: parse_point_amount(price.trim())?,
                from_ms,
                until_ms: until.end_ms,
            }),
        })
    };

    let markdowns = args
        .prices
        .into_iter()
        .map(markdown)
        .collect::<Result<_, String>>()
        .map_err(Failure::usage)?;

    let merchant = args.acting.resolve_merchant(chain).await?;
    let prices = chain.price_list(merchant).await?;
    let act = prices.action(Act::SetSales {
        merchant,
        markdowns,
    });
    sign_and_send_transaction(context, chain, act.body(), &args.acting.execute).await
}

fn coupon_row(
    prices: &ShownPrices<'_>,
    IssuedCoupon { coupon, uses, .. }: &IssuedCoupon,
) -> Vec<String> {
    let [max_uses, per_buyer] = [coupon.max_uses, coupon.per_buyer]
        .map(|limit| limit.map(|limit| limit.to_string()).unwrap_or_default());
    let from = if coupon.from_ms == 0 {
        String::new()
    } else {
        format_timestamp(coupon.from_ms)
    };

    vec![
        sanitize_for_terminal(&coupon.code),
        prices.format_discount(coupon.discount),
        prices.format(coupon.min_total),
        from,
        format_timestamp(coupon.until_ms),
        uses.to_string(),
        max_uses,
        per_buyer,
    ]
}

pub(super) async fn run_coupon_command(
    context: &Context,
    chain: &ChainClient,
    command: CouponCommand,
) -> Outcome {
    let (act, acting) = match command {
        CouponCommand::Set(args) => {
            let merchant = args.acting.resolve_merchant(chain).await?;
            let prices = chain.price_list(merchant).await?;
            let known: Option<IssuedCoupon> = chain
                .mall(prices.query(Query::Coupon {
                    merchant,
                    code: args.code.clone(),
                }))
                .await?;

            let coupon = args
                .build_coupon(known.map(|known| known.coupon).as_ref())
                .ok_or_else(|| {
                    Failure::usage("a new coupon needs a discount and a last day")
                        .hint("give --discount and --to")
                })?;
            (
                prices.action(Act::SetCoupon { merchant, coupon }),
                args.acting,
            )
        }
        CouponCommand::End { code, acting } => (
            Act::EndCoupon {
                merchant: acting.resolve_merchant(chain).await?,
                code,
            },
            acting,
        ),
        CouponCommand::Ls(args) => {
            let prices = args.open(context, chain).await?;
            let fetch = async |last: Option<IssuedCoupon>| {
                Ok(chain
                    .mall(prices.query(Query::Coupons {
                        merchant: prices.merchant(),
                        after: last.map(|last| last.coupon.code),
                    }))
                    .await?)
            };

            let columns = &[
                "code",
                "discount",
                "minimum",
                "from",
                "until",
                "uses",
                "max uses",
                "per buyer",
            ];
            return PagedListing::new(context.format, columns)
                .print_all_by_cursor(fetch, |coupon| coupon_row(&prices, coupon))
                .await;
        }
    };

    sign_and_send_transaction(context, chain, act.body(), &acting.execute).await
}
