//! `wmall points refund-bill`: lets a merchant refund a bill that a customer has paid.

use wmall_chain_runtime::bills::{Bill, Refund};
use wmall_chain_runtime::mall::Act;

use super::merchant::{MerchantActionArgs, parse_point_amount};
use crate::cmd::chain::prelude::*;

#[derive(Debug, Args)]
pub(crate) struct RefundBillArgs {
    /// The till's reference of the bill.
    bill: String,
    /// The bill's amount, such as 4.50. For a bill in a foreign currency, give the POINT that was paid.
    #[arg(long, value_name = "AMOUNT")]
    total: String,
    /// The bill was paid in the merchant's own points. Otherwise the refund is in POINT, from the merchant's account.
    #[arg(long)]
    in_points: bool,
    /// The amount to refund, in the unit of --total. [default: all that is left]
    #[arg(long)]
    amount: Option<String>,
    /// Your own id for the refund. It counts once, so running the command again is safe.
    #[arg(long, value_name = "TEXT")]
    reference: Option<String>,
    #[command(flatten)]
    acting: MerchantActionArgs,
}

pub(super) async fn refund_bill(
    context: &Context,
    chain: &ChainClient,
    args: RefundBillArgs,
) -> Outcome {
    let merchant = args.acting.resolve_merchant(chain).await?;
    let decimals = chain.points(&merchant).await?.decimals;
    let parse = |amount: &str| match args.in_points {
        true => parse_amount(amount, decimals),
        false => parse_point_amount(amount).map_err(Failure::usage),
    };

    let bill = Bill {
        merchant,
        reference: args.bill,
        units: parse(&args.total)?,
        in_points: args.in_points,
    };
    let refund = Refund {
        units: args.amount.as_deref().map(parse).transpose()?,
        reference: args.reference.unwrap_or_default(),
        ..Refund::default()
    };
    sign_and_send_transaction(
        context,
        chain,
        Act::RefundBill { bill, refund }.body(),
        &args.acting.execute,
    )
    .await
}
