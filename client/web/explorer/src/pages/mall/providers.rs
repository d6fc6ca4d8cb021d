//! The data providers, and the reports that a member can buy from them.

use wmall_chain_runtime::mall::{DataProvider, Detail, ProviderReport, Query, ReportRow};
use wmall_chain_runtime::members::Role;
use wmall_ledger::AccountId;
use wmall_pages::{Block, Document};
use wmall_runtime::clock::now_ms;

use super::frame::{new_buyer_page, viewer_member};
use crate::cells::{self, count_cell, point_amount_cell, user_text_cell};
use crate::error::{Result, denied};
use crate::http::Params;
use crate::language::tr;
use crate::pages::path::paginate;
use crate::site::Visit;

const REPORT_DETAIL_LEVELS: [(Detail, &str); 3] = [
    (Detail::Market, "market"),
    (Detail::Category, "category"),
    (Detail::Product, "product"),
];

/// Lists a provider's reports, followed by the rows of the report that the query selects, if any.
async fn report_blocks(
    visit: &Visit<'_>,
    provider: AccountId,
    member: AccountId,
    query: &Params,
) -> Result<Vec<Block>> {
    let all: Vec<ProviderReport> = visit
        .query_mall(Query::ProviderReports {
            provider,
            member,
            at_ms: now_ms(),
        })
        .await?;

    let rows = all.iter().map(|one| {
        let [market, category, product] = REPORT_DETAIL_LEVELS.map(|(detail, name)| {
            let which = format!(
                "provider={}&report={}&detail={name}",
                provider.address(),
                one.until_ms
            );
            match one.bought >= Some(detail) {
                true => cells::link_cell("Read", format!("/providers?{which}")),
                false if visit.can_sign => cells::link_cell(
                    "Buy",
                    format!(
                        "/do/buy_provider_report?{which}&member={}",
                        member.address()
                    ),
                ),
                false => cells::empty_cell(),
            }
        });
        [
            cells::time_cell(one.from_ms),
            cells::time_cell(one.until_ms),
            market,
            category,
            product,
        ]
    });
    let list = Block::table(
        ("reports", "No period has had 20 buyers yet."),
        ["starts", "until", "total", "by_category", "by_product"],
        rows,
    );

    let Some((detail, _)) = REPORT_DETAIL_LEVELS
        .into_iter()
        .find(|(_, name)| *name == query.text("detail"))
    else {
        return Ok(vec![list]);
    };

    let rows: Option<Vec<ReportRow>> = visit
        .query_mall(Query::ProviderReport {
            provider,
            member,
            until_ms: query.parse_required("report")?,
            detail,
        })
        .await?;
    let rows = rows.ok_or_else(|| {
        denied(
            "the merchant has not bought this report",
            "Buy it in the wallet.",
        )
    })?;

    let (rows, links) = paginate(rows.into_iter(), "/providers", query)?;
    let name = |name: Option<String>, level| {
        user_text_cell(name.unwrap_or(if detail < level {
            tr!("All")
        } else {
            tr!("All others")
        }))
    };
    let rows = rows.into_iter().map(|row| {
        [
            name(row.category, Detail::Category),
            name(row.product, Detail::Product),
            count_cell(row.units),
            point_amount_cell(row.sales),
        ]
    });

    Ok(vec![
        list,
        Block::table(
            ("rows", ""),
            ["category", "product", "units", "sales"],
            rows,
        ),
        links,
    ])
}

pub(super) async fn data_providers_page(visit: &Visit<'_>, query: &Params) -> Result<Document> {
    let member = viewer_member(visit).ok_or_else(|| {
        denied(
            "this page is not public",
            "Sign in with a key that may see it.",
        )
    })?;

    let all: Vec<DataProvider> = visit.query_mall(Query::Providers).await?;
    let sharing: Option<AccountId> = visit.query_mall(Query::Sharing(member)).await?;
    let rows = all.iter().map(
        |DataProvider {
             account, prices, ..
         }| {
            let name = visit
                .names
                .account_cell(account)
                .link(format!("/providers?provider={}", account.address()));
            [
                name,
                point_amount_cell(prices.market),
                point_amount_cell(prices.category),
                point_amount_cell(prices.product),
            ]
        },
    );

    let own = visit
        .viewer
        .accounts
        .first()
        .and_then(|own| visit.names.members.get(own));
    let is_merchant = own.is_some_and(|own| own.roles.contains(&Role::Merchant));
    let forms = [
        (is_merchant, "share_sales"),
        (own.is_some(), "set_report_prices"),
    ];
    let forms = Vec::from_iter(
        forms
            .into_iter()
            .filter(|(is_shown, _)| *is_shown)
            .map(|(_, name)| name),
    );

    let page = new_buyer_page(visit, "Data providers").section("", [
        Block::text("A provider's report sums the sales of the shops that have opted in. Figures are rounded, and groups of fewer than 20 buyers are left out."),
        Block::table(("providers", "Nothing is listed here."), ["data_provider", "total", "by_category", "by_product"], rows),
        Block::Facts(sharing.map(|provider| ("you_share_with", visit.names.account_cell(&provider))).into_iter().collect()),
        visit.form_links(&forms, ""),
    ]);
    Ok(match query.parse_optional("provider")? {
        Some(provider) => page.section(
            "Report",
            report_blocks(visit, provider, member, query).await?,
        ),
        None => page,
    })
}
