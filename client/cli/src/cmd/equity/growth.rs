//! `wmall growth`: invitations, rewards in WMALL, and monthly statements.

use wmall_chain_runtime::growth::{Act, Campaign, Contributor, Fund, GrowthOverview, Pool};

use super::units::{format_price, format_wmall, parse_price, parse_wmall, trimmed};
use crate::cmd::chain::prelude::*;
use crate::cmd::loyalty::merchant::parse_percent_as_bps;
use crate::cmd::mall::message::MailboxArgs;

#[derive(Debug, Subcommand)]
pub(crate) enum GrowthCommand {
    /// Show the current rate of rewards, and their budgets.
    #[command(after_help = "wmall growth show")]
    Show,
    /// Show an account's invitations, rewards and monthly statements, as one validator reports them.
    ///
    /// A statement has the commissions, brokerage, advertising, reports and rewards of a calendar month.
    #[command(after_help = "wmall growth account alice.key")]
    Account {
        /// Its address, id or key file.
        #[arg(value_parser = parse_account)]
        account: AccountArg,
    },
    /// Print an account's invitation link.
    #[command(after_help = "wmall growth invite alice.key --mailbox https://explorer.example.net")]
    Invite {
        /// Its address, id or key file.
        #[arg(value_parser = parse_account)]
        account: AccountArg,
        #[command(flatten)]
        mailbox: MailboxArgs,
    },
    /// Accept an invitation. Its sender becomes the referrer of all your orders, for good.
    #[command(after_help = "wmall growth accept $ACCOUNT --key bob.key")]
    Accept {
        /// The link, or the address of its sender.
        #[arg(value_parser = wmall_mail::parse_invitation)]
        invitation: AccountId,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Pay out the WMALL that you have earned.
    #[command(after_help = "wmall growth claim --key alice.key")]
    Claim(ExecuteArgs),
    /// Draft the decision that starts a campaign of rewards, in place of the last one.
    #[command(
        after_help = "wmall growth start --community 1000000 --marketing 250000 --price 0.25 --out campaign.tx"
    )]
    Start {
        /// Budget for sellers, customers and communities.
        #[arg(long, value_name = "WMALL", value_parser = parse_wmall)]
        community: u64,
        /// Budget for those who invite customers.
        #[arg(long, value_name = "WMALL", value_parser = parse_wmall)]
        marketing: u64,
        /// The lowest price at which WMALL is valued. A higher market price applies instead.
        #[arg(long, value_name = "POINT", value_parser = parse_price)]
        price: u64,
        /// The first rate, in percent of what the treasury keeps of a fee. At most 90.
        #[arg(long, value_name = "PERCENT", value_parser = parse_percent_as_bps, default_value = "90")]
        rate: u16,
        /// Time in which the rate falls by half.
        #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "365days")]
        half_life: Duration,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// As the beneficiary of an allocation, pay WMALL into its pool.
    #[command(after_help = "wmall growth fund community --amount 1000000 --key community.key")]
    Fund {
        /// `community` or `marketing`.
        #[arg(value_parser = parse_enum_variant::<Pool>)]
        pool: Pool,
        /// How much.
        #[arg(long, value_name = "WMALL", value_parser = parse_wmall)]
        amount: u64,
        /// Your own id for the payment. It counts once, so running the command again is safe.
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
    /// As the beneficiary, take back what exceeds the rest of the budget.
    #[command(after_help = "wmall growth reclaim community --key community.key")]
    Reclaim {
        /// `community` or `marketing`.
        #[arg(value_parser = parse_enum_variant::<Pool>)]
        pool: Pool,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
}

/// The output of `wmall growth invite`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Invitation {
    link: String,
}

fn describe_overview(found: &GrowthOverview) -> String {
    let terms = match found.campaign {
        None => "no campaign has been voted\n".into(),
        Some(campaign) => format_fields([
            (
                "rate",
                format!(
                    "{}% of what the treasury keeps of a fee",
                    trimmed(found.rate_bps.into(), 2)
                ),
            ),
            (
                "half-life",
                format!("{} days", campaign.half_life_ms as f32 / 86_400_000.0),
            ),
            ("price", format_price(found.price)),
        ]),
    };

    let row = |(name, fund): (&str, Fund)| {
        [
            &[name.into()][..],
            &[fund.budget, fund.spent, fund.balance, fund.available()].map(format_wmall),
        ]
        .concat()
    };
    let rows = [
        ("community", found.community),
        ("marketing", found.marketing),
    ]
    .map(row);

    format!(
        "{terms}\n{}\n\nThe pools are shown in steps of 1% of their budgets.",
        format_table(&["pool", "budget", "spent", "balance", "available"], rows)
    )
}

fn describe_contributor(found: &Contributor) -> String {
    let head = format_fields([
        (
            "invited by",
            found
                .referrer
                .map_or("nobody".into(), |referrer| referrer.address()),
        ),
        ("has invited", found.invited.to_string()),
        (
            "claimable",
            format!("{} WMALL", format_wmall(found.claimable)),
        ),
    ]);

    let rows = found.statements.iter().flat_map(|statement| {
        statement.lines.iter().map(|line| {
            vec![
                sanitize_for_terminal(&statement.month),
                variant_name(line.heading),
                line.count.to_string(),
                line.amount().to_string(),
            ]
        })
    });

    format!(
        "{head}\n{}",
        format_table(&["month", "line", "count", "amount"], rows)
    )
}

pub(crate) async fn run(context: &Context, command: GrowthCommand) -> Outcome {
    let chain = &context.chain_client()?;
    let (act, args) = match command {
        GrowthCommand::Show => {
            return context
                .format
                .print(&chain.growth().await?, describe_overview);
        }
        GrowthCommand::Account { account } => {
            return context.format.print(
                &chain.contributor(account_id_of(account)?).await?,
                describe_contributor,
            );
        }
        GrowthCommand::Invite { account, mailbox } => {
            let link = mailbox.require_url()?.invitation(&account_id_of(account)?);
            return context
                .format
                .print(&Invitation { link }, |found| found.link.clone());
        }
        GrowthCommand::Start {
            community,
            marketing,
            price,
            rate,
            half_life,
            out,
        } => {
            let campaign = Campaign {
                community,
                marketing,
                price,
                rate_bps: rate,
                half_life_ms: half_life.as_millis() as u64,
            };
            return draft_and_save_decision(context, chain, Act::Start(campaign).body(), &out)
                .await;
        }
        GrowthCommand::Accept {
            invitation,
            execute,
        } => (
            Act::Accept {
                referrer: invitation,
            },
            execute,
        ),
        GrowthCommand::Claim(execute) => (Act::Claim, execute),
        GrowthCommand::Fund {
            pool,
            amount,
            reference,
            execute,
        } => (
            Act::Fund {
                pool,
                units: amount,
                reference,
            },
            execute,
        ),
        GrowthCommand::Reclaim { pool, execute } => (Act::Reclaim { pool }, execute),
    };

    sign_and_send_transaction(context, chain, act.body(), &args).await
}
