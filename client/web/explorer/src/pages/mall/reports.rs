//! A shop's sales, and the market reports that it can buy.

use wmall_chain_runtime::Audience;
use wmall_chain_runtime::mall::{Group, Query, Report};
use wmall_ledger::AccountId;
use wmall_pages::{Block, Document, Field};
use wmall_runtime::clock::now_ms;
use wmall_till::{Day, Grouping, SalesReport};

use super::frame::{new_shop_console_page, shop_path};
use crate::cells::{self, count_cell, point_amount_cell, user_text_cell};
use crate::error::{Result, denied, invalid_input, unavailable};
use crate::http::{Params, Reply};
use crate::language::translate_text;
use crate::pages::path::paginate;
use crate::site::Visit;

async fn read_sales_report(
    visit: &Visit<'_>,
    merchant: AccountId,
    query: &Params,
) -> Result<SalesReport> {
    visit.check_viewer_may_see(Audience::Account(merchant))?;
    let days = Day::range(
        query.parse_optional("from")?,
        query.parse_optional("to")?,
        now_ms(),
    );
    if days.is_empty() {
        return Err(invalid_input("the first day is after the last one"));
    }

    Ok(SalesReport::read(
        &visit.site.chain,
        merchant,
        days,
        query.parse_optional("by")?.unwrap_or(Grouping::Day),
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
    let page = new_shop_console_page(visit, &merchant, "Sales")?;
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
    let figures = [("orders", count_cell(orders))]
        .into_iter()
        .chain(amounts.map(|(key, units)| (key, point_amount_cell(units))));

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
            user_text_cell(row.day),
            user_text_cell(&row.sku),
            user_text_cell(if row.sku.is_empty() {
                translate_text(&row.name)
            } else {
                &row.name
            }),
            count_cell(row.quantity),
            count_cell(row.returned),
            point_amount_cell(row.sales),
            point_amount_cell(row.refunds),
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
    let page = new_shop_console_page(visit, &merchant, "Market reports")?;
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
                true => cells::link_cell("Read", format!("{path}?report={until_ms}")),
                false if visit.can_sign => cells::link_cell(
                    "Buy",
                    format!(
                        "/do/buy_report?merchant={}&report={until_ms}",
                        merchant.address()
                    ),
                ),
                false => cells::empty_cell(),
            };
            [
                cells::time_cell(*from_ms),
                cells::time_cell(*until_ms),
                point_amount_cell(*price),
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

    let Some(until_ms) = query.parse_optional("report")? else {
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
            user_text_cell(group.category),
            count_cell(group.buyers.into()),
            count_cell(group.units),
            point_amount_cell(group.sales),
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
