//! WMALL: its supply and vesting, the network's income, and the caller's dividends and rewards.

use serde_json::json;
use wmall_chain_runtime::equity::{Allocation, Overview, months_after};
use wmall_chain_runtime::queries;
use wmall_chain_runtime::rewards::{self, Earnings};
use wmall_chain_runtime::wmall::{ONE_WMALL, WMALL_SUPPLY};
use wmall_pages::{Block, Cell, Document, Plot, Shape};
use wmall_runtime::clock::now_ms;

use crate::cells::{self, point_amount_cell, variant_label};
use crate::error::{Result, not_found, translate_as_sentence};
use crate::language::translate_text;
use crate::site::Visit;

/// The number of months in the vesting chart.
const VESTING_CHART_MONTHS: u32 = 120;

/// Creates the base document for a page about the WMALL token. The caller adds the sections.
pub(crate) fn new_equity_page(title: impl Into<String>) -> Document {
    let tabs = [
        ("Overview", "/equity"),
        ("Market", "/market"),
        ("Association", "/association"),
        ("Proposals", "/proposals"),
        ("ERC-20", "/evm"),
    ];
    Document::new(title).tabs(tabs.map(|(label, path)| (label, path.into())).into())
}

fn vesting_section(visit: &Visit<'_>, equity: &Overview) -> Vec<Block> {
    let names = &visit.names;
    let listed_ms = equity.listed_ms.unwrap_or(now_ms());
    let released = |month| {
        let at_ms = months_after(listed_ms, month);
        (
            at_ms,
            (Allocation::ALL
                .iter()
                .map(|one| one.due(listed_ms, at_ms))
                .sum::<u64>()
                / ONE_WMALL) as f64,
        )
    };
    let span_ms = (listed_ms, months_after(listed_ms, VESTING_CHART_MONTHS));
    let series = vec![(
        translate_text("released"),
        (0..=VESTING_CHART_MONTHS).map(released).collect(),
    )];

    let rows = equity.grants.iter().map(|grant| {
        [
            Cell::new(
                translate_as_sentence(&variant_label(grant.allocation))
                    .trim_end_matches(['.', '。']),
                json!(grant.allocation),
            ),
            visit.account_link(&grant.beneficiary),
            names.amount_cell(equity.asset, grant.allocation.total()),
            names.amount_cell(equity.asset, grant.released),
        ]
    });

    let unlisted = equity
        .listed_ms
        .is_none()
        .then(|| Block::text("WMALL is not listed yet. The chart assumes a listing today."));
    let chart = Block::Chart(Plot {
        key: "vesting",
        unit: "WMALL".into(),
        shape: Shape::Steps,
        span_ms,
        series,
    });
    unlisted
        .into_iter()
        .chain([
            chart,
            Block::table(
                ("allocations", ""),
                ["allocation", "account", "total", "released"],
                rows,
            ),
        ])
        .collect()
}

async fn earnings_section(visit: &Visit<'_>) -> Result<Vec<Block>> {
    let Some(account) = visit.viewer.accounts.first() else {
        return Ok(vec![Block::text(
            "Sign in to see your dividends and rewards.",
        )]);
    };

    let dividends: String = visit
        .query(queries::Dividends {
            account: *account,
            at_ms: now_ms(),
        })
        .await?;
    let earnings: Earnings = visit.query(queries::Earnings { account: *account }).await?;
    Ok(vec![
        Block::Figures(vec![
            (
                "your_dividends",
                point_amount_cell(dividends.parse::<u64>().unwrap_or(0)),
            ),
            ("your_rewards", point_amount_cell(earnings.claimable)),
        ]),
        visit.form_links(&["claim_dividends", "claim_rewards"], ""),
    ])
}

pub(crate) async fn wmall_overview_page(visit: &Visit<'_>) -> Result<Document> {
    let equity = visit
        .names
        .equity
        .as_ref()
        .ok_or_else(|| not_found("the council has not created WMALL"))?;
    let wmall = |units| visit.names.amount_cell(equity.asset, units);
    let rewards: rewards::Overview = visit.query(queries::RewardsOverview {}).await?;

    let supply = vec![
        ("supply", wmall(equity.supply)),
        ("earning", wmall(equity.earning)),
        ("burnt", wmall(WMALL_SUPPLY.saturating_sub(equity.supply))),
    ];
    let income = vec![
        ("dividends", point_amount_cell(equity.income.dividends)),
        ("buyback", point_amount_cell(equity.income.buyback)),
        ("treasury", point_amount_cell(equity.income.treasury)),
        ("not_split_yet", point_amount_cell(equity.unsplit)),
    ];
    let treasury = vec![
        ("point_held", point_amount_cell(equity.treasury_point)),
        ("wmall_held", wmall(equity.treasury_wmall)),
        ("trade_budget", point_amount_cell(rewards.budget.trade)),
        ("storage_budget", point_amount_cell(rewards.budget.storage)),
    ];

    let periods = rewards.periods.iter().skip(1).take(6).map(|period| {
        [
            cells::time_cell(period.until_ms),
            point_amount_cell(period.fees),
            point_amount_cell(period.trade_reward),
            point_amount_cell(period.storage_reward),
        ]
    });
    let periods = Block::table(
        ("periods", "No period has ended yet."),
        ["period_end", "fees", "for_trade", "for_storage"],
        periods,
    );

    Ok(new_equity_page("WMALL")
        .section(
            "",
            [
                Block::Figures(supply),
                Block::Links(vec![("proof_file", "/equity/proof".into())]),
            ],
        )
        .section("Your earnings", earnings_section(visit).await?)
        .half("Income so far", [Block::Facts(income)])
        .half("Treasury", [Block::Facts(treasury)])
        .section("Vesting", vesting_section(visit, equity))
        .section("Rewards", [periods]))
}
