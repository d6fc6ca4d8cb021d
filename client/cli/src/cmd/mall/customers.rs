//! `wmall mall customer` and `wmall mall rating`.

use wmall_chain_runtime::mall::{Act, CreditRating, Query, ShopCustomer};

use crate::cmd::chain::prelude::*;
use crate::cmd::loyalty::merchant::{MerchantActionArgs, MerchantArg, format_point_amount};

#[derive(Debug, Args)]
pub(crate) struct CustomerArgs {
    /// The customer's address.
    buyer: AccountId,
    #[command(flatten)]
    acting: MerchantActionArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CustomerCommand {
    /// List the accounts that have ordered, as one validator reports them.
    #[command(after_help = "wmall mall customer ls TEA")]
    Ls {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
    },
    /// Reject a customer's new orders. Open orders continue.
    #[command(after_help = "wmall mall customer block $ACCOUNT --key shop.key")]
    Block(CustomerArgs),
    /// Take a customer's orders again.
    #[command(after_help = "wmall mall customer unblock $ACCOUNT --key shop.key")]
    Unblock(CustomerArgs),
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct RatingArgs {
    /// The rating of this shop: the symbol of the merchant's points, or its address.
    #[arg(long)]
    shop: Option<MerchantArg>,
    /// The rating of this buyer: its address, id or key file.
    #[arg(long, value_name = "ACCOUNT", value_parser = parse_account)]
    buyer: Option<AccountArg>,
}

pub(super) async fn show_rating(
    context: &Context,
    chain: &ChainClient,
    args: RatingArgs,
) -> Outcome {
    // `field_count` is the number of rating fields to print. A buyer gets only the first three,
    // because the others apply only to shops.
    let (query, field_count) = match (args.shop, args.buyer) {
        (Some(shop), _) => (Query::ShopRating(shop.resolve_account(chain).await?), 6),
        (_, Some(buyer)) => (Query::BuyerRating(account_id_of(buyer)?), 3),
        _ => return Err(Failure::usage("give --shop or --buyer")),
    };

    context
        .format
        .print(&chain.mall(query).await?, |found: &CreditRating| {
            let all = [
                ("score", found.score),
                ("good orders", found.conduct.closed),
                ("lost disputes", found.conduct.lost_disputes),
                ("never shipped", found.conduct.unshipped),
                ("covered periods", found.covered_periods),
                ("short periods", found.short_periods),
            ];
            format_fields(
                all.into_iter()
                    .take(field_count)
                    .map(|(name, count)| (name, count.to_string())),
            )
        })
}

pub(super) async fn run(
    context: &Context,
    chain: &ChainClient,
    command: CustomerCommand,
) -> Outcome {
    let (is_blocked, CustomerArgs { buyer, acting }) = match command {
        CustomerCommand::Block(args) => (true, args),
        CustomerCommand::Unblock(args) => (false, args),
        CustomerCommand::Ls { merchant } => {
            let merchant = merchant.resolve_account(chain).await?;
            let fetch = async |last: Option<ShopCustomer>| {
                Ok(chain
                    .mall(Query::Customers {
                        merchant,
                        after: last.map(|last| last.account),
                    })
                    .await?)
            };
            let row = |one: &ShopCustomer| {
                let state = if one.is_blocked { "blocked" } else { "" };
                vec![
                    one.account.address(),
                    one.orders.to_string(),
                    format_point_amount(one.spent),
                    format_timestamp(one.last_ms),
                    one.score.to_string(),
                    state.into(),
                ]
            };

            return PagedListing::new(
                context.format,
                &[
                    "customer",
                    "orders",
                    "spent",
                    "last order",
                    "rating",
                    "state",
                ],
            )
            .print_all_by_cursor(fetch, row)
            .await;
        }
    };

    let act = Act::Block {
        merchant: acting.resolve_merchant(chain).await?,
        buyer,
        is_blocked,
    };
    sign_and_send_transaction(context, chain, act.body(), &acting.execute).await
}
