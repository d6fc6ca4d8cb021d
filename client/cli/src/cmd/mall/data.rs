//! `wmall data`: exports the ledger's data as tables, and analyses a shop's sales and customers.

use wmall_client::ChainError;
use wmall_data::{
    Alert, BoughtTogether, CustomerScore, Destination, ExportError, ExportGap, GapKind, Insights,
    Recent, Scope, Segment, SegmentTotal,
};

use super::catalogue::{fetch_offer, offers_table};
use super::providers::{self, ProviderCommand};
use crate::cmd::chain::prelude::*;
use crate::cmd::loyalty::merchant::{MerchantArg, format_point_amount};
use crate::cmd::parse::parse_bucket;

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("scope").required(true), group = clap::ArgGroup::new("destination").required(true))]
pub(crate) struct ExportArgs {
    /// The history of this account, and the closed orders of its shop: its address, id or key file.
    #[arg(long, group = "scope", value_parser = parse_account)]
    account: Option<AccountArg>,
    /// Likewise for a merchant: the symbol of its points, or its address.
    #[arg(long, group = "scope")]
    shop: Option<MerchantArg>,
    /// All blocks and shops. This needs an auditor's token.
    #[arg(long, group = "scope")]
    all: bool,
    /// Directory to write to. It must be empty, or have the same export.
    #[arg(long, group = "destination")]
    dir: Option<PathBuf>,
    /// Likewise in a bucket.
    #[arg(long, group = "destination", value_name = "BUCKET[/PREFIX]")]
    bucket: Option<String>,
    /// First block of a new export, if the validators no longer index the earlier ones.
    #[arg(long, value_name = "HEIGHT", default_value_t = 0)]
    from: u64,
}

#[derive(Debug, Args)]
pub(crate) struct ShopArgs {
    /// Symbol of the merchant's points, or its address.
    merchant: MerchantArg,
}

#[derive(Debug, Subcommand)]
pub(crate) enum DataCommand {
    /// Write the events that your token may see as tables. Running it again adds what is new.
    ///
    /// The tables are JSON Lines files. docs/business/guides/data.md describes them, and queries them with DuckDB. Run
    /// it at least once a year: orders leave the ledger's state after 400 days, and with it the tables of orders.
    #[command(after_help = "wmall data export --shop TEA --dir tables")]
    Export(ExportArgs),
    /// Group a shop's customers by recency, frequency and value.
    #[command(after_help = "wmall data segments TEA")]
    Segments(ShopArgs),
    /// List each customer's scores and segment, the most valuable first.
    #[command(after_help = "wmall data customers TEA --segment at-risk")]
    Customers {
        #[command(flatten)]
        shop: ShopArgs,
        /// Only this segment.
        #[arg(long, value_parser = parse_enum_variant::<Segment>)]
        segment: Option<Segment>,
    },
    /// Show how many customers of each first month ordered again in the later months.
    #[command(after_help = "wmall data cohorts TEA")]
    Cohorts(ShopArgs),
    /// Show how far recent orders have got.
    #[command(after_help = "wmall data funnel TEA --days 7")]
    Funnel {
        #[command(flatten)]
        shop: ShopArgs,
        /// Count the orders that were placed today, and on this many days before.
        #[arg(long, value_name = "N", default_value_t = 30)]
        days: u64,
    },
    /// Forecast a week of redemptions of a merchant's points, with the error on past days.
    #[command(after_help = "wmall data forecast TEA")]
    Forecast(ShopArgs),
    /// List unusual activity of staff and unusual refunds in the last seven days.
    #[command(after_help = "wmall data alerts TEA")]
    Alerts(ShopArgs),
    /// List the goods that are often bought with a product. This needs its shop's token.
    #[command(after_help = "wmall data together 1")]
    Together {
        /// The product's id.
        product: u32,
    },
    /// Sell and buy reports on the shops that have opted in.
    #[command(subcommand)]
    Report(ProviderCommand),
}

fn format_export_gap_warning(gap: &ExportGap) -> String {
    let last = gap
        .last_height
        .map_or("the last".into(), |height| height.to_string());
    let blocks = format!(
        "blocks {} to {last} of the earlier chain {}",
        gap.first_height, gap.chain
    );
    let problem = match gap.kind {
        GapKind::Undone => "the successor has undone the exported",
        _ => "the export lacks",
    };

    format!(
        "warning: {problem} {blocks}; see the table `gaps`, and count balances from `opening_balances`"
    )
}

async fn export_tables(context: &Context, chain: &ChainClient, args: ExportArgs) -> Outcome {
    let scope = match (args.account, args.shop) {
        (Some(account), _) => Scope::Account(account_id_of(account)?),
        (_, Some(shop)) => Scope::Account(shop.resolve_account(chain).await?),
        _ => Scope::Everything,
    };

    let destination = match args.bucket {
        Some(text) => {
            let path = format!("{}/", text.trim_end_matches('/'));
            let (bucket, prefix) = path.split_once('/').unwrap_or_default();
            Destination::Bucket(
                context.connect().await?,
                parse_bucket(bucket).map_err(Failure::usage)?,
                prefix.into(),
            )
        }
        None => Destination::Directory(args.dir.unwrap_or_default()),
    };

    let exported = wmall_data::export(chain, scope, &destination, args.from)
        .await
        .map_err(|failed| match failed {
            ExportError::Chain(why @ ChainError::Refused(_)) => {
                Failure::from(why).hint(match scope {
                    Scope::Everything => "--all needs an auditor's token",
                    _ => "use the account's token, and a validator with a complete index or --from",
                })
            }
            ExportError::Damaged => Failure::with_error_code("corrupt", failed.to_string())
                .hint("restore the whole export from a backup, or start a new one"),
            ExportError::Future { .. } => Failure::usage(failed.to_string()).hint("lower --from"),
            ExportError::Chain(why) => why.into(),
            ExportError::Store(why) => why.into(),
            ExportError::Local(why) => Failure::local("cannot write the export", &why)
                .hint("correct that, and run the command again"),
            ExportError::Busy => Failure::with_error_code("locked", failed.to_string())
                .hint("wait until it has finished"),
            ExportError::Foreign => Failure::with_error_code("not_empty", failed.to_string())
                .hint("choose an empty directory or prefix"),
            _ => Failure::with_error_code("not_found", failed.to_string())
                .hint("try again; if this persists, start a new export"),
        })?;

    for gap in &exported.gaps {
        eprintln!("{}", format_export_gap_warning(gap));
    }
    if let Some(why) = &exported.opening_error {
        eprintln!(
            "warning: the table `opening_balances` is incomplete: {why}. List F + 1 validators of 0.4.0 or later \
             in the configuration, and run the command again"
        );
    }

    context.format.print(&exported, |done| {
        let rows = done
            .rows
            .iter()
            .map(|(name, rows)| format!("{rows} {name}"));
        let added = if done.rows.is_empty() {
            "nothing".into()
        } else {
            Vec::from_iter(rows).join(", ")
        };
        format!("added {added}, up to block {}", done.height)
    })
}

/// Unwraps the result of an analysis, and warns if older activity was left out of it.
fn warn_if_truncated<T>(context: &Context, Recent { result, cut_ms, .. }: Recent<T>) -> T {
    if let Some(at_ms) = cut_ms {
        context.print_notice(format!(
            "warning: the activity before {} is left out, because there is too much or the validator's index is short",
            format_timestamp(at_ms)
        ));
    }
    result
}

async fn show_redemption_forecast(context: &Context, insights: Insights<'_>) -> Outcome {
    let decimals = insights.chain.points(&insights.merchant).await?.decimals;

    context.format.print(
        &warn_if_truncated(context, insights.forecast().await?),
        |found| {
            if found.days.is_empty() {
                return "a forecast needs seven whole days of history".into();
            }

            let rows = found.days.iter().map(|day| {
                vec![
                    format!("{:.10}", format_timestamp(day.day_ms)),
                    show_amount(day.units, decimals),
                ]
            });
            let error = match found.error_percent.zip(found.naive_error_percent) {
                Some((own, naive)) => format!(
                    "{own}% on the last {} days; repeating the week before had {naive}%",
                    found.tested_days
                ),
                None => "not known yet".into(),
            };

            format!(
                "{}\n\nerror: {error}",
                format_table(&["day", "points"], rows)
            )
        },
    )
}

async fn list_alerts(context: &Context, insights: Insights<'_>) -> Outcome {
    let all = warn_if_truncated(context, insights.alerts().await?);
    let decimals = match insights.chain.points(&insights.merchant).await {
        Err(ChainError::NotFound(_)) => 0,
        found => found?.decimals,
    };

    let row = |alert: &Alert| {
        let [value, usual] = [alert.value, alert.usual]
            .map(|units| show_amount(units, alert.kind.decimals(decimals)));
        vec![
            format!("{:.10}", format_timestamp(alert.day_ms)),
            variant_name(alert.kind),
            alert.account.address(),
            value,
            usual,
        ]
    };
    context.format.print(&all, |all| {
        format_table(
            &["day", "alert", "account", "value", "usual"],
            all.iter().map(row),
        )
    })
}

pub(crate) async fn run(context: &Context, chain: &ChainClient, command: DataCommand) -> Outcome {
    let insights_for = async |shop: ShopArgs| {
        Outcome::Ok(Insights {
            chain,
            merchant: shop.merchant.resolve_account(chain).await?,
        })
    };
    let purchases = async |shop| {
        Outcome::Ok(warn_if_truncated(
            context,
            insights_for(shop).await?.purchases().await?,
        ))
    };

    match command {
        DataCommand::Export(args) => export_tables(context, chain, args).await,
        DataCommand::Segments(shop) => {
            let all = wmall_data::segments(&wmall_data::scores(&purchases(shop).await?, now_ms()));
            let row = |one: &SegmentTotal| {
                vec![
                    variant_name(one.segment),
                    one.customers.to_string(),
                    one.orders.to_string(),
                    format_point_amount(one.spent),
                ]
            };

            context.format.print(&all, |all| {
                format_table(
                    &["segment", "customers", "orders", "spent"],
                    all.iter().map(row),
                )
            })
        }
        DataCommand::Customers { shop, segment } => {
            let mut all = wmall_data::scores(&purchases(shop).await?, now_ms());
            all.retain(|one| segment.is_none_or(|segment| segment == one.segment));

            let row = |one: &CustomerScore| {
                let scores = format!("{} {} {}", one.recency, one.frequency, one.value);
                vec![
                    one.account.address(),
                    one.days.to_string(),
                    one.orders.to_string(),
                    format_point_amount(one.spent),
                    scores,
                    variant_name(one.segment),
                ]
            };

            context.format.print(&all, |all| {
                format_table(
                    &["customer", "days", "orders", "spent", "r f v", "segment"],
                    all.iter().map(row),
                )
            })
        }
        DataCommand::Cohorts(shop) => context.format.print(
            &wmall_data::cohorts(&purchases(shop).await?, now_ms()),
            |all| {
                let rows = all.iter().map(|one| {
                    vec![
                        one.month.clone(),
                        one.active[0].to_string(),
                        one.retention()
                            .map(|percent| format!("{percent:>3}% "))
                            .collect(),
                    ]
                });
                format_table(
                    &["first month", "customers", "ordered in each later month"],
                    rows,
                )
            },
        ),
        DataCommand::Funnel { shop, days } => context.format.print(
            &warn_if_truncated(context, insights_for(shop).await?.funnel(days).await?),
            |funnel| {
                let rows = funnel.rows().map(|(state, orders, percent)| {
                    vec![
                        variant_name(state),
                        orders.to_string(),
                        format!("{percent}%"),
                    ]
                });
                format_table(&["reached", "orders", "share"], rows)
            },
        ),
        DataCommand::Forecast(shop) => {
            show_redemption_forecast(context, insights_for(shop).await?).await
        }
        DataCommand::Alerts(shop) => list_alerts(context, insights_for(shop).await?).await,
        DataCommand::Together { product } => {
            let merchant = fetch_offer(chain, product).await?.product.merchant;

            let mut all = Vec::new();
            for id in BoughtTogether::new(warn_if_truncated(
                context,
                Insights { chain, merchant }.purchases().await?,
            ))
            .with(product, 10)
            {
                all.push(fetch_offer(chain, id).await?);
            }

            context.format.print(&all, |all| offers_table(all))
        }
        DataCommand::Report(command) => providers::run(context, chain, command).await,
    }
}
