//! `wmall mall sales` and `wmall mall report`: a shop's own sales, and the market reports.

use wmall_chain_runtime::mall::{Act, Group, Query, Report};
use wmall_till::{Day, Grouping, SalesReport, SalesRow};

use crate::cmd::chain::prelude::*;
use crate::cmd::loyalty::merchant::{MerchantActionArgs, MerchantArg, format_point_amount};

#[derive(Debug, Args)]
pub(crate) struct SalesReportArgs {
    /// Symbol of the merchant's points, or its address.
    merchant: MerchantArg,
    /// First day in UTC, such as 2026-01-31. [default: 29 days before the last]
    #[arg(long, value_name = "DAY")]
    from: Option<Day>,
    /// Last day in UTC. [default: today]
    #[arg(long, value_name = "DAY")]
    to: Option<Day>,
    /// What each row stands for: `day`, `product` or `both`.
    #[arg(long, value_name = "ROWS", default_value = "both")]
    by: Grouping,
    /// Also save the rows in this CSV file, replacing it.
    #[arg(short = 'O', long, value_name = "FILE")]
    out: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReportCommand {
    /// List the reports that are for sale, and whether a merchant has bought them.
    #[command(after_help = "wmall mall report ls TEA")]
    Ls {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
    },
    /// Buy a report for POINT. Buying it again costs nothing.
    #[command(after_help = "wmall mall report buy --key shop.key")]
    Buy {
        /// The report's id. [default: the newest]
        id: Option<u64>,
        #[command(flatten)]
        acting: MerchantActionArgs,
    },
    /// Show a report that a merchant has bought.
    #[command(after_help = "wmall mall report show TEA")]
    Show {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
        /// The report's id. [default: the newest]
        id: Option<u64>,
    },
}

pub(super) async fn show_sales(
    context: &Context,
    chain: &ChainClient,
    args: SalesReportArgs,
) -> Outcome {
    let days = Day::range(args.from, args.to, now_ms());
    if days.is_empty() {
        return Err(
            Failure::usage("the first day is after the last one").hint("correct --from or --to")
        );
    }

    let report = SalesReport::read(
        chain,
        args.merchant.resolve_account(chain).await?,
        days,
        args.by,
    )
    .await?;

    if let Some(file) = &args.out {
        replace_file_atomically(
            file,
            &report
                .csv()
                .map_err(|error| Failure::local("cannot format the report", &error))?,
        )?;
        context.print_notice(format!("saved {}", file.display()));
    }

    context.format.print(
        &report,
        |SalesReport {
             orders,
             sales,
             refunds,
             fee,
             commissions,
             proceeds,
             rows,
         }| {
            let row =
                |row: &SalesRow| {
                    let counts = [row.quantity, row.returned].map(|units| units.to_string());
                    [
                    &[&row.day, &row.sku, &row.name].map(|text| sanitize_for_terminal(text))[..],
                    &counts,
                    &[format_point_amount(row.sales), format_point_amount(row.refunds)],
                ]
                .concat()
                };

            let amounts = [
                ("sales", sales),
                ("refunds", refunds),
                ("fee", fee),
                ("commissions", commissions),
                ("proceeds", proceeds),
            ];
            let totals = [("orders", orders.to_string())]
                .into_iter()
                .chain(amounts.map(|(name, units)| (name, format_point_amount(*units))));

            format!(
                "{}\n\n{}",
                format_table(
                    &[
                        "day", "sku", "name", "quantity", "returned", "sales", "refunds"
                    ],
                    rows.iter().map(row)
                ),
                format_fields(totals)
            )
        },
    )
}

/// Returns the market report with this id, or the newest if `id` is `None`. A report's id is its
/// `until_ms`.
async fn find_report(chain: &ChainClient, merchant: AccountId, id: Option<u64>) -> Outcome<Report> {
    let all: Vec<Report> = chain
        .mall(Query::Reports {
            merchant,
            at_ms: id.unwrap_or(u64::MAX).min(now_ms()),
        })
        .await?;

    all.into_iter().find(|report| id.is_none_or(|id| id == report.until_ms)).ok_or_else(|| {
        Failure::with_error_code("not_found", "there is no such report").hint(
            "a report appears after a period in which a category had 20 buyers; see `wmall mall report ls`",
        )
    })
}

pub(super) async fn run(context: &Context, chain: &ChainClient, command: ReportCommand) -> Outcome {
    match command {
        ReportCommand::Ls { merchant } => {
            let query = Query::Reports {
                merchant: merchant.resolve_account(chain).await?,
                at_ms: now_ms(),
            };
            let row = |Report {
                           from_ms,
                           until_ms,
                           price,
                           is_bought,
                       }: &Report| {
                vec![
                    until_ms.to_string(),
                    format_timestamp(*from_ms),
                    format_timestamp(*until_ms),
                    if *is_bought {
                        "bought".into()
                    } else {
                        format_point_amount(*price)
                    },
                ]
            };

            let all: Vec<Report> = chain.mall(query).await?;
            context.format.print(&all, |all| {
                format_table(&["id", "from", "until", "price"], all.iter().map(row))
            })
        }
        ReportCommand::Buy { id, acting } => {
            let merchant = acting.resolve_merchant(chain).await?;
            let Report {
                until_ms,
                price: limit,
                ..
            } = find_report(chain, merchant, id).await?;

            sign_and_send_transaction(
                context,
                chain,
                Act::BuyReport {
                    merchant,
                    until_ms,
                    limit,
                }
                .body(),
                &acting.execute,
            )
            .await
        }
        ReportCommand::Show { merchant, id } => {
            let merchant = merchant.resolve_account(chain).await?;
            let until_ms = find_report(chain, merchant, id).await?.until_ms;
            let groups: Option<Vec<Group>> =
                chain.mall(Query::Report { merchant, until_ms }).await?;
            let groups = groups.ok_or_else(|| {
                Failure::with_error_code("not_found", "the merchant has not bought this report")
                    .hint(format!("run `wmall mall report buy {until_ms}`"))
            })?;

            let row = |Group {
                           category,
                           buyers,
                           units,
                           sales,
                       }: &Group| {
                vec![
                    sanitize_for_terminal(category),
                    buyers.to_string(),
                    units.to_string(),
                    format_point_amount(*sales),
                ]
            };
            context.format.print(&groups, |all| {
                format_table(
                    &["category", "buyers", "units", "sales"],
                    all.iter().map(row),
                )
            })
        }
    }
}
