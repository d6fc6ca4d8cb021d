//! The console's insights: segments, cohorts, the funnel, the forecast and the alerts.

use wmall_data::{Insights, Recent};
use wmall_ledger::AccountId;
use wmall_pages::{Block, Cell, Document, show_time};
use wmall_runtime::clock::now_ms;
use wmall_till::Day;

use super::frame::{new_shop_console_page, shop_path};
use crate::cells::{self, count_cell, point_amount_cell, user_text_cell, variant_label};
use crate::error::{Result, unavailable};
use crate::http::Params;
use crate::language::tr;
use crate::names::format_with_separators;
use crate::pages::path::paginate;
use crate::site::Visit;

/// Renders a result with `show`, preceded by a notice if older activity was left out.
fn render_with_cutoff_notice<T>(
    found: Recent<T>,
    show: impl FnOnce(T) -> Result<Vec<Block>>,
) -> Result<Vec<Block>> {
    let notice = found.cut_ms.map(|at_ms| {
        Block::Notice(tr!(
            "The activity before {} UTC is left out.",
            show_time(at_ms)
        ))
    });
    Ok(notice.into_iter().chain(show(found.result)?).collect())
}

fn percent_cell(value: u64) -> Cell {
    Cell::new(format!("{value}%"), value).class("number")
}

async fn customer_segment_blocks(
    visit: &Visit<'_>,
    insights: Insights<'_>,
    path: &str,
    query: &Params,
) -> Result<Vec<Block>> {
    render_with_cutoff_notice(insights.purchases().await?, |purchases| {
        let mut scores = wmall_data::scores(&purchases, now_ms());
        let totals = wmall_data::segments(&scores).into_iter().map(|one| {
            let link = format!("{path}?segment={:?}", one.segment);
            [
                user_text_cell(variant_label(one.segment)).link(link),
                count_cell(one.customers),
                count_cell(one.orders),
                point_amount_cell(one.spent),
            ]
        });

        scores.retain(|one| ["", &format!("{:?}", one.segment)].contains(&query.text("segment")));
        let (shown, links) = paginate(scores.iter(), path, query)?;
        let rows = shown.into_iter().map(|one| {
            let link = format!(
                "{}/customers?buyer={}",
                shop_path(&insights.merchant),
                one.account.address()
            );
            [
                visit.names.account_cell(&one.account).link(link),
                user_text_cell(variant_label(one.segment)),
                count_cell(one.days),
                count_cell(one.orders),
                point_amount_cell(one.spent),
            ]
        });

        Ok(vec![
            Block::text(
                "Customers are grouped by how recently, how often and for how much they have ordered. Only closed orders count.",
            ),
            Block::table(
                ("segments", "No order has closed yet."),
                ["customer_segment", "customers", "orders", "spent"],
                totals,
            ),
            Block::table(
                ("customers", ""),
                [
                    "buyer",
                    "customer_segment",
                    "days_since_last_order",
                    "orders",
                    "spent",
                ],
                rows,
            ),
            links,
        ])
    })
}

async fn cohort_blocks(insights: Insights<'_>) -> Result<Vec<Block>> {
    render_with_cutoff_notice(insights.purchases().await?, |purchases| {
        let rows = wmall_data::cohorts(&purchases, now_ms())
            .into_iter()
            .map(|one| {
                let mut cells = [Cell::text(&one.month), count_cell(one.active[0])]
                    .into_iter()
                    .chain(one.retention().map(percent_cell));
                std::array::from_fn(|_| cells.next().unwrap_or_else(cells::empty_cell))
            });
        let columns = [
            "first_month",
            "customers",
            "1",
            "2",
            "3",
            "4",
            "5",
            "6",
            "7",
            "8",
            "9",
            "10",
            "11",
            "12",
        ];

        Ok(vec![
            Block::text(
                "The share of each month's new customers that ordered again that many months later.",
            ),
            Block::table(("cohorts", "No order has closed yet."), columns, rows),
        ])
    })
}

async fn order_funnel_blocks(insights: Insights<'_>) -> Result<Vec<Block>> {
    render_with_cutoff_notice(insights.funnel(30).await?, |funnel| {
        let rows = funnel.rows().map(|(state, orders, share)| {
            [
                user_text_cell(variant_label(state)),
                count_cell(orders),
                percent_cell(share),
            ]
        });
        Ok(vec![
            Block::text("The orders of the last 30 days that have reached each state."),
            Block::table(("funnel", ""), ["state", "orders", "share"], rows),
        ])
    })
}

async fn redemption_forecast_blocks(
    visit: &Visit<'_>,
    insights: Insights<'_>,
) -> Result<Vec<Block>> {
    let Some(program) = visit.names.programs.get(&insights.merchant) else {
        return Ok(vec![Block::text("The merchant has no points.")]);
    };

    render_with_cutoff_notice(insights.forecast().await?, |found| {
        let rows = found.days.iter().map(|day| {
            [
                Cell::text(Day::of(day.day_ms)),
                visit.names.amount_cell(program.asset, day.units),
            ]
        });
        let [own, naive] = [found.error_percent, found.naive_error_percent]
            .map(|error| error.map_or_else(cells::empty_cell, percent_cell));

        Ok(vec![
            Block::text("Each day is the mean of the same weekday in the last four weeks."),
            Block::table(
                ("forecast", "A forecast needs seven whole days of history."),
                ["day", "expected_redemptions"],
                rows,
            ),
            Block::Facts(vec![
                ("tested_days", count_cell(found.tested_days)),
                ("error_on_those_days", own),
                ("error_of_repeating_last_week", naive),
            ]),
        ])
    })
}

async fn alert_blocks(
    visit: &Visit<'_>,
    insights: Insights<'_>,
    path: &str,
    query: &Params,
) -> Result<Vec<Block>> {
    let decimals = visit
        .names
        .programs
        .get(&insights.merchant)
        .map_or(0, |program| program.decimals);

    render_with_cutoff_notice(insights.alerts().await?, |all| {
        let (shown, links) = paginate(all.iter(), path, query)?;
        let rows = shown.into_iter().map(|alert| {
            let [value, usual] = [alert.value, alert.usual].map(|units| {
                Cell::new(
                    format_with_separators(units, alert.kind.decimals(decimals)),
                    units.to_string(),
                )
                .class("number")
            });
            [
                Cell::text(Day::of(alert.day_ms)),
                user_text_cell(variant_label(alert.kind)),
                visit.names.account_cell(&alert.account),
                value,
                usual,
            ]
        });

        Ok(vec![
            Block::table(
                ("alerts", "Nothing was unusual in the last seven days."),
                ["day", "alert", "account", "observed", "usual"],
                rows,
            ),
            links,
        ])
    })
}

pub(super) async fn insights_page(
    visit: &Visit<'_>,
    merchant: AccountId,
    query: &Params,
) -> Result<Document> {
    let page = new_shop_console_page(visit, &merchant, "Insights")?;

    // These pages can take many seconds, so limit their concurrency to leave capacity for other
    // pages.
    static PERMITS: tokio::sync::Semaphore = tokio::sync::Semaphore::const_new(4);
    let _permit = PERMITS
        .try_acquire()
        .map_err(|_| unavailable("busy", "too many calls are in progress"))?;

    let path = format!("{}/insights", shop_path(&merchant));
    let insights = Insights {
        chain: &visit.site.chain,
        merchant,
    };
    let views = [
        "customer_segments",
        "cohorts",
        "order_funnel",
        "forecast",
        "alerts",
    ]
    .map(|view| (view, format!("{path}?view={view}")));

    let (title, blocks) = match query.text("view") {
        "cohorts" => ("Cohorts", cohort_blocks(insights).await?),
        "order_funnel" => ("Order funnel", order_funnel_blocks(insights).await?),
        "forecast" => (
            "Forecast",
            redemption_forecast_blocks(visit, insights).await?,
        ),
        "alerts" => ("Alerts", alert_blocks(visit, insights, &path, query).await?),
        _ => (
            "Customer segments",
            customer_segment_blocks(visit, insights, &path, query).await?,
        ),
    };
    Ok(page
        .section("", [Block::Links(views.into())])
        .section(title, blocks))
}
