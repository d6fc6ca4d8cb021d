//! A shop's sales, and the market reports that it can buy.

use wmall_chain_runtime::Audience;
use wmall_chain_runtime::mall::{Group, Query, Report};
use wmall_ledger::AccountId;
use wmall_pages::{Block, Document, Field};
use wmall_runtime::clock::now_ms;
use wmall_till::{Day, Grouping, SalesReport};

use super::frame::{console_page, shop_path};
use crate::cells::{self, count, point, words};
use crate::error::{Result, denied, invalid, unavailable};
use crate::http::{Params, Reply};
use crate::language::word;
use crate::pages::path::paginate;
use crate::site::Visit;

async fn read_sales_report(
    visit: &Visit<'_>,
    merchant: AccountId,
    query: &Params,
) -> Result<SalesReport> {
    visit.require_audience(Audience::Account(merchant))?;
    let days = Day::range(query.optional("from")?, query.optional("to")?, now_ms());
    if days.is_empty() {
        return Err(invalid("the first day is after the last one"));
    }

    Ok(SalesReport::read(
        &visit.site.chain,
        merchant,
        days,
        query.optional("by")?.unwrap_or(Grouping::Day),
    )
    .await?)
}

pub(super) async fn sales_csv(
    visit: &Visit<'_>,
    merchant: AccountId,
    query: &Params,
) -> Result<Reply> {
    let bytes = read_sales_report(visit, merchant, query)
        .await?
        .csv()
        .map_err(|why| unavailable("internal", why))?;
    Ok(Reply::File(
        format!("sales-{:.14}.csv", merchant.address()),
        bytes,
    ))
}

pub(super) async fn sales_page(
    visit: &Visit<'_>,
    merchant: AccountId,
    query: &Params,
) -> Result<Document> {
    let page = console_page(visit, &merchant, "Sales")?;
    let path = format!("{}/sales", shop_path(&merchant));
    let SalesReport {
        orders,
        sales,
        refunds,
        fee,
        commissions,
        proceeds,
        rows,
    } = read_sales_report(visit, merchant, query).await?;

    let amounts = [
        ("sales", sales),
        ("refunds", refunds),
        ("platform_fee", fee),
        ("commissions", commissions),
        ("proceeds", proceeds),
    ];
    let figures = [("orders", count(orders))]
        .into_iter()
        .chain(amounts.map(|(key, units)| (key, point(units))));

    let fields = [
        Field::new("date", "from", "First day").optional(),
        Field::new("date", "to", "Last day").optional(),
        Field::select(
            "by",
            "Rows",
            [
                ("day", "By day"),
                ("product", "By product"),
                ("both", "By day and product"),
            ],
        ),
    ];

    let (rows, links) = paginate(rows.into_iter(), &path, query)?;
    let rows = rows.into_iter().map(|row| {
        [
            words(row.day),
            words(&row.sku),
            words(if row.sku.is_empty() {
                word(&row.name)
            } else {
                &row.name
            }),
            count(row.quantity),
            count(row.returned),
            point(row.sales),
            point(row.refunds),
        ]
    });
    let table = Block::table(
        ("rows", "No order closed on these days."),
        [
            "day", "sku", "name", "quantity", "returned", "sales", "refunds",
        ],
        rows,
    );

    let about = Block::text(
        "An order counts on the day on which it closes. Without days, this shows the last 30.",
    );
    let export = Block::Links(vec![(
        "export_csv",
        query.url(&format!("{path}.csv"), &[("skip", ""), ("format", "")]),
    )]);
    Ok(page
        .section(
            "",
            [
                query.filter_form(path, fields, "Show"),
                Block::Figures(figures.collect()),
                about,
            ],
        )
        .section("Rows", [table, links, export]))
}

pub(super) async fn market_reports_page(
    visit: &Visit<'_>,
    merchant: AccountId,
    query: &Params,
) -> Result<Document> {
    let page = console_page(visit, &merchant, "Market reports")?;
    let path = format!("{}/reports", shop_path(&merchant));
    let all: Vec<Report> = visit
        .query_mall(Query::Reports {
            merchant,
            at_ms: now_ms(),
        })
        .await?;

    let rows = all.iter().map(
        |Report {
             from_ms,
             until_ms,
             price,
             is_bought,
         }| {
            let link = match is_bought {
                true => cells::link("Read", format!("{path}?report={until_ms}")),
                false if visit.can_sign => cells::link(
                    "Buy",
                    format!(
                        "/do/buy_report?merchant={}&report={until_ms}",
                        merchant.address()
                    ),
                ),
                false => cells::none(),
            };
            [
                cells::time(*from_ms),
                cells::time(*until_ms),
                point(*price),
                link,
            ]
        },
    );

    let about = Block::text(
        "A report sums the sales of all shops by category. It shows only categories with at least 20 buyers.",
    );
    let page = page.section(
        "",
        [
            about,
            Block::table(
                ("reports", "No period has had such a category yet."),
                ["from", "until", "price", "report"],
                rows,
            ),
        ],
    );

    let Some(until_ms) = query.optional("report")? else {
        return Ok(page);
    };
    let groups: Option<Vec<Group>> = visit
        .query_mall(Query::Report { merchant, until_ms })
        .await?;
    let groups = groups.ok_or_else(|| {
        denied(
            "the merchant has not bought this report",
            "Buy it in the wallet.",
        )
    })?;

    let rows = groups.into_iter().map(|group| {
        [
            words(group.category),
            count(group.buyers.into()),
            count(group.units),
            point(group.sales),
        ]
    });
    Ok(page.section(
        "Report",
        [Block::table(
            ("groups", ""),
            ["category", "buyers", "units", "sales"],
            rows,
        )],
    ))
}
