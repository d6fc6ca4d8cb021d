//! `wmall data report`: the reports that data providers sell.

use wmall_chain_runtime::mall::{
    Act, DataProvider, Detail, ProviderReport, Query, ReportPrices, ReportRow,
};
use wmall_chain_runtime::members;

use crate::cmd::chain::prelude::*;
use crate::cmd::loyalty::merchant::{
    MerchantActionArgs, MerchantArg, format_point_amount, parse_point_amount,
};

#[derive(Debug, Args)]
pub(crate) struct ReportSelectorArgs {
    /// The provider's address.
    provider: AccountId,
    /// The report's id. [default: the newest]
    id: Option<u64>,
    /// `market`, `category` or `product`. A level includes the coarser ones.
    #[arg(long, value_name = "LEVEL", value_parser = parse_enum_variant::<Detail>)]
    detail: Detail,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ProviderCommand {
    /// List the data providers with their prices.
    #[command(after_help = "wmall data report providers")]
    Providers,
    /// Draft the decision that admits a member as a data provider.
    #[command(after_help = "wmall data report admit $ACCOUNT --out provider.tx")]
    Admit {
        /// The member's address.
        account: AccountId,
        /// End its admission instead.
        #[arg(long)]
        remove: bool,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// As a data provider, set the price of each level in POINT.
    #[command(
        after_help = "wmall data report offer --market 10 --category 50 --product 200 --key provider.key"
    )]
    Offer {
        /// One total.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
        market: u64,
        /// A row per category.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
        category: u64,
        /// A row per product.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
        product: u64,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As a merchant, let the orders that close from now on count in one provider's reports.
    ///
    /// Buyers of its finest level see the sales of each of your products that has 20 buyers.
    #[command(after_help = "wmall data report share $ACCOUNT --key shop.key")]
    Share {
        /// The provider's address.
        #[arg(required_unless_present = "off")]
        provider: Option<AccountId>,
        /// Stop sharing.
        #[arg(long, conflicts_with = "provider")]
        off: bool,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// List a provider's reports, and what a member has bought.
    #[command(after_help = "wmall data report ls TEA $ACCOUNT")]
    Ls {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
        /// The provider's address.
        provider: AccountId,
    },
    /// As a member, buy a report. What you have paid for a coarser level counts.
    #[command(after_help = "wmall data report buy $ACCOUNT --detail category --key shop.key")]
    Buy {
        #[command(flatten)]
        which: ReportSelectorArgs,
        /// The most POINT to pay. [default: the current price]
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
        max_price: Option<u64>,
        #[command(flatten)]
        acting: MerchantActionArgs,
    },
    /// Show a report that a member has bought.
    #[command(after_help = "wmall data report show TEA $ACCOUNT --detail category")]
    Show {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
        #[command(flatten)]
        which: ReportSelectorArgs,
    },
}

impl ReportSelectorArgs {
    /// Returns the report id given on the command line, or else that of the provider's newest
    /// report. A report's id is the time at which its period ends, in milliseconds.
    async fn resolve_id(&self, chain: &ChainClient, member: AccountId) -> Outcome<u64> {
        let all: Vec<ProviderReport> = chain
            .mall(Query::ProviderReports {
                provider: self.provider,
                member,
                at_ms: now_ms(),
            })
            .await?;

        self.id
            .or(all.first().map(|newest| newest.until_ms))
            .ok_or_else(|| {
                Failure::with_error_code("not_found", "this provider has no report")
                    .hint("a report appears after a period with 20 buyers")
            })
    }
}

async fn show_provider_report(
    context: &Context,
    chain: &ChainClient,
    member: AccountId,
    which: ReportSelectorArgs,
) -> Outcome {
    let ReportSelectorArgs {
        provider, detail, ..
    } = which;
    let until_ms = which.resolve_id(chain, member).await?;
    let rows: Option<Vec<ReportRow>> = chain
        .mall(Query::ProviderReport {
            provider,
            member,
            until_ms,
            detail,
        })
        .await?;
    let rows = rows.ok_or_else(|| {
        Failure::with_error_code(
            "not_found",
            "the member has not bought this level of the report",
        )
        .hint("run `wmall data report buy`")
    })?;

    let name = |name: &Option<String>, level| {
        sanitize_for_terminal(name.as_deref().unwrap_or(if detail < level {
            "(all)"
        } else {
            "(others)"
        }))
    };
    let row = |row: &ReportRow| {
        vec![
            name(&row.category, Detail::Category),
            name(&row.product, Detail::Product),
            row.units.to_string(),
            format_point_amount(row.sales),
        ]
    };

    context
        .print_notice("note: figures are rounded, and groups of fewer than 20 buyers are left out");
    context.format.print(&rows, |all| {
        format_table(
            &["category", "product", "units", "sales"],
            all.iter().map(row),
        )
    })
}

pub(super) async fn run(
    context: &Context,
    chain: &ChainClient,
    command: ProviderCommand,
) -> Outcome {
    let providers = chain.mall::<Vec<DataProvider>>(Query::Providers);
    let (act, args) = match command {
        ProviderCommand::Providers => {
            let row = |DataProvider {
                           account, prices, ..
                       }: &DataProvider| {
                vec![
                    account.address(),
                    format_point_amount(prices.market),
                    format_point_amount(prices.category),
                    format_point_amount(prices.product),
                ]
            };
            return context.format.print(&providers.await?, |all| {
                format_table(
                    &["provider", "market", "category", "product"],
                    all.iter().map(row),
                )
            });
        }
        ProviderCommand::Admit {
            account,
            remove,
            out,
        } => {
            let act = members::Act::SetDataProvider {
                account,
                is_admitted: !remove,
            };
            return draft_and_save_decision(context, chain, act.body(), &out).await;
        }
        ProviderCommand::Ls { merchant, provider } => {
            let member = merchant.resolve_account(chain).await?;
            let all: Vec<ProviderReport> = chain
                .mall(Query::ProviderReports {
                    provider,
                    member,
                    at_ms: now_ms(),
                })
                .await?;

            let row = |one: &ProviderReport| {
                vec![
                    one.until_ms.to_string(),
                    format_timestamp(one.from_ms),
                    format_timestamp(one.until_ms),
                    one.bought.map(variant_name).unwrap_or_default(),
                ]
            };
            return context.format.print(&all, |all| {
                format_table(&["id", "from", "until", "bought"], all.iter().map(row))
            });
        }
        ProviderCommand::Show { merchant, which } => {
            return show_provider_report(
                context,
                chain,
                merchant.resolve_account(chain).await?,
                which,
            )
            .await;
        }
        ProviderCommand::Offer {
            market,
            category,
            product,
            execute,
        } => (
            Act::OfferReports(ReportPrices {
                market,
                category,
                product,
            }),
            execute,
        ),
        ProviderCommand::Share {
            provider, execute, ..
        } => (Act::ShareSales { provider }, execute),
        ProviderCommand::Buy {
            which,
            max_price,
            acting,
        } => {
            let ReportSelectorArgs {
                provider, detail, ..
            } = which;
            let member = acting.resolve_merchant(chain).await?;
            let price = providers
                .await?
                .iter()
                .find(|one| one.account == provider)
                .map_or(0, |one| one.prices.of(detail));
            let until_ms = which.resolve_id(chain, member).await?;

            (
                Act::BuyProviderReport {
                    member,
                    provider,
                    until_ms,
                    detail,
                    limit: max_price.unwrap_or(price),
                },
                acting.execute,
            )
        }
    };

    sign_and_send_transaction(context, chain, act.body(), &args).await
}
