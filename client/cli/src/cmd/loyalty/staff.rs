//! `wmall member staff`: manages the keys that act for a merchant.

use wmall_chain_runtime::members::{Act, Right, Staff};
use wmall_chain_runtime::queries;

use super::backing::format_money;
use super::merchant::{MerchantArg, parse_point_amount};
use crate::cmd::chain::prelude::*;

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum StaffRightArg {
    /// Award, reverse and redeem points, offer links, and refund bills.
    Till,
    /// Move the deposit, dispute statements and manage the shop.
    Finance,
    /// Post rates and set the fee mode. Before protocol 4, `finance` does that.
    Rates,
    /// All of these, and approve tills. Needs protocol 5.
    Manager,
}

#[derive(Debug, Subcommand)]
pub(crate) enum StaffCommand {
    /// As a merchant, give a right to a key, or change its limit.
    #[command(
        after_help = "wmall member staff set --key shop.key $ACCOUNT --right till --daily-limit 50000"
    )]
    Set {
        /// Address or id of the key's account.
        account: Recipient,
        /// What the key may do.
        #[arg(long)]
        right: StaffRightArg,
        /// Limit per day: points moved for `till`, and POINT withdrawn or refunded for `finance` and `manager`.
        #[arg(long, value_name = "AMOUNT", required_if_eq_any = [("right", "till"), ("right", "finance"), ("right", "manager")])]
        daily_limit: Option<String>,
        /// For `manager`: the points that it and the tills that it approves can move per day.
        #[arg(long, value_name = "POINTS", required_if_eq("right", "manager"))]
        daily_points: Option<String>,
        /// For `till`: the POINT that it can refund per day from your account. Needs protocol 6.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
        daily_refunds: Option<u64>,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As a merchant, take a key's right away.
    #[command(after_help = "wmall member staff rm --key shop.key $ACCOUNT")]
    Rm {
        /// Address or id of the key's account.
        account: Recipient,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// List a merchant's staff, as one validator reports them.
    #[command(after_help = "wmall member staff ls TEA")]
    Ls {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
    },
}

async fn list_staff(context: &Context, chain: &ChainClient, merchant: AccountId) -> Outcome {
    // Validators of earlier releases lack the newer queries.
    let query = queries::AllStaff { merchant };
    let all: Vec<Staff> = match chain.run_query_if_supported(query).await? {
        Some(all) => all,
        None => chain.run_query(queries::Staff { merchant }).await?,
    };
    let managers = chain.run_query_if_supported(queries::Managers { merchant });
    let managers = managers.await?.unwrap_or_default();
    let refunds = chain.run_query_if_supported(queries::RefundLimits { merchant });
    let refunds = refunds.await?.unwrap_or_default();
    let settings = chain.run_query_if_supported(queries::TillSettings { merchant });
    let settings = settings.await?.flatten().unwrap_or_default();

    let has_till = (all.iter().chain(&managers)).any(|staff| staff.right == Right::Till);
    let decimals = if has_till {
        chain.points(&merchant).await?.decimals
    } else {
        0
    };

    let today = settings.day_at(now_ms());
    let row = |staff: &Staff, right: String| {
        let show = |units| match staff.right {
            Right::Till => format!("{} points", show_amount(units, decimals)),
            _ => format_money(units, "POINT"),
        };
        let used = if staff.day >= today { staff.used } else { 0 };
        let left = staff.daily_limit.saturating_sub(used);
        let [limit, used, left] = [staff.daily_limit, used, left].map(show);
        vec![staff.account.address(), right, limit, used, left]
    };
    let right_of = |staff: &Staff| {
        let is_manager = (managers.iter()).any(|manager| manager.account == staff.account);
        variant_name(staff.right) + if is_manager { " (manager)" } else { "" }
    };

    context.format.print(&all, |all| {
        let rights = (all.iter().chain(&managers)).map(|staff| row(staff, right_of(staff)));
        let refunds = (refunds.iter()).map(|till| row(till, "till (refunds)".into()));
        let columns = ["account", "right", "daily limit", "used today", "left"];
        format_table(&columns, rights.chain(refunds))
    })
}

pub(super) async fn run(context: &Context, chain: &ChainClient, command: StaffCommand) -> Outcome {
    match command {
        StaffCommand::Set {
            account,
            right,
            daily_limit,
            daily_points,
            daily_refunds,
            execute: args,
        } => {
            if daily_points.is_some() && !matches!(right, StaffRightArg::Manager) {
                return Err(Failure::usage("--daily-points is only for --right manager")
                    .hint("use --daily-limit"));
            }
            if daily_refunds.is_some() && !matches!(right, StaffRightArg::Till) {
                return Err(Failure::usage("--daily-refunds is only for --right till")
                    .hint("use --daily-limit"));
            }

            let account = account.checked_account_id(chain).await?;
            let daily_limit = daily_limit.unwrap_or_default();
            let amount = || parse_point_amount(&daily_limit).map_err(Failure::usage);
            let points = async |text: &str| -> Outcome<u64> {
                let program = chain.points(&args.load_signing_key()?.account()).await?;
                parse_amount(text, program.decimals)
            };
            let delegate = |right, daily_limit| Act::Delegate {
                account,
                right,
                daily_limit,
            };

            let act = match (right, daily_refunds) {
                (StaffRightArg::Finance, _) => delegate(Right::Finance, amount()?),
                (StaffRightArg::Rates, _) => delegate(Right::Rates, 0),
                (StaffRightArg::Till, None) => delegate(Right::Till, points(&daily_limit).await?),
                (StaffRightArg::Till, Some(daily_refunds)) => Act::ApproveTill {
                    merchant: args.load_signing_key()?.account(),
                    account,
                    daily_points: points(&daily_limit).await?,
                    daily_refunds,
                },
                (StaffRightArg::Manager, _) => Act::AppointManager {
                    account,
                    daily_amount: amount()?,
                    daily_points: points(&daily_points.unwrap_or_default()).await?,
                },
            };
            sign_and_send_transaction(context, chain, act.body(), &args).await
        }
        StaffCommand::Rm { account, execute } => {
            let account = account.checked_account_id(chain).await?;
            sign_and_send_transaction(context, chain, Act::Dismiss { account }.body(), &execute)
                .await
        }
        StaffCommand::Ls { merchant } => {
            list_staff(context, chain, merchant.resolve_account(chain).await?).await
        }
    }
}
