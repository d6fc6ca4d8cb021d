//! `wmall equity term`, `chair` and `pay`: the foundation's committee and its chair.

use wmall_chain_runtime::equity::{Act, COMMITTEE_TERM, Chair, CommitteeTerm};
use wmall_ledger::{DAY_MS, show_key};

use super::units::{format_wmall, parse_wmall};
use crate::cmd::chain::prelude::*;
use crate::cmd::loyalty::merchant::{format_point_amount, parse_point_amount};

#[derive(Debug, Args)]
pub(crate) struct ChairArgs {
    /// Address of the chair.
    account: Recipient,
    /// The POINT that the chair can pay per UTC day.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
    daily_point: u64,
    /// The WMALL that the chair can pay per UTC day. Two limits of 0 remove the chair.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_wmall, default_value = "0")]
    daily_wmall: u64,
    #[command(flatten)]
    execute: ExecuteArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ChairPaymentArgs {
    /// Address or id of the receiving account.
    to: Recipient,
    /// Quantity with the asset's decimals, such as 2.50.
    #[arg(long)]
    amount: String,
    /// POINT or WMALL.
    #[arg(long, default_value = "POINT")]
    asset: AssetArg,
    /// Your own id for the payment. It counts once, so running the command again is safe.
    #[arg(long, value_name = "TEXT")]
    reference: Option<String>,
    #[command(flatten)]
    execute: ExecuteArgs,
}

pub(super) async fn appoint_chair(
    context: &Context,
    chain: &ChainClient,
    args: ChairArgs,
) -> Outcome {
    let act = Act::AppointChair {
        account: args.account.checked_account_id(chain).await?,
        daily_point: args.daily_point,
        daily_wmall: args.daily_wmall,
    };
    sign_and_send_transaction(context, chain, act.body(), &args.execute).await
}

pub(super) async fn pay_as_chair(
    context: &Context,
    chain: &ChainClient,
    args: ChairPaymentArgs,
) -> Outcome {
    let info = args.asset.fetch_info(chain).await?;
    let act = Act::PayAsChair {
        asset: info.id,
        to: args.to.checked_account_id(chain).await?,
        units: parse_amount(&args.amount, info.asset.decimals)?,
        reference: args.reference.unwrap_or_default(),
    };
    sign_and_send_transaction(context, chain, act.body(), &args.execute).await
}

fn describe_chair(chair: &Chair) -> [(&'static str, String); 3] {
    let amounts = |point, wmall| {
        format!(
            "{} POINT and {} WMALL",
            format_point_amount(point),
            format_wmall(wmall)
        )
    };
    let paid = if chair.day == now_ms() / DAY_MS {
        amounts(chair.paid_point, chair.paid_wmall)
    } else {
        amounts(0, 0)
    };

    [
        ("chair", chair.account.address()),
        ("daily limit", amounts(chair.daily_point, chair.daily_wmall)),
        ("paid today", paid),
    ]
}

fn describe_term(term: &CommitteeTerm) -> String {
    let head = [
        ("term ends", format_timestamp(term.until_ms)),
        ("can spend until", format_timestamp(term.grace_until_ms)),
        (
            "must sign",
            format!("{} of {}", term.threshold, term.keys.len()),
        ),
    ];
    let keys = term.keys.iter().map(|key| ("member", show_key(key)));
    let chair = term.chair.iter().flat_map(describe_chair);

    format_fields(head.into_iter().chain(keys).chain(chair))
}

pub(super) async fn show_term(context: &Context, chain: &ChainClient) -> Outcome {
    let term = chain.latest_entry(&COMMITTEE_TERM, &()).await?;
    let none = "the committee has no term; `wmall equity committee --term` starts one";

    context.format.print(&term, |term| {
        term.as_ref().map_or(none.into(), describe_term)
    })
}
