//! The campaign of rewards in WMALL, and an account's invitations and monthly statements.

use wmall_chain_runtime::Audience;
use wmall_chain_runtime::growth::{Contributor, GrowthOverview, Pool};
use wmall_chain_runtime::queries;
use wmall_chain_runtime::wmall::WMALL_DECIMALS;
use wmall_pages::{Block, Cell, Document};
use wmall_runtime::clock::now_ms;

use super::frame::new_buyer_page;
use crate::cells::{self, count_cell, user_text_cell, variant_label};
use crate::error::Result;
use crate::http::Params;
use crate::names::format_with_separators;
use crate::site::Visit;

fn wmall_amount_cell(units: u64) -> Cell {
    Cell::new(
        format!("{} WMALL", format_with_separators(units, WMALL_DECIMALS)),
        units.to_string(),
    )
    .class("number")
}

pub(super) async fn rewards_page(visit: &Visit<'_>, query: &Params) -> Result<Document> {
    let own = visit.viewer.accounts.first().copied();
    let mut page = new_buyer_page(visit, "Invitations and rewards");
    if let Some(account) = query.parse_optional("account")?.or(own) {
        visit.check_viewer_may_see(Audience::Account(account))?;
        let contributor: Contributor = visit.query(queries::Contributor { account }).await?;

        let invitation = match visit.site.service.get() {
            Some(service) => cells::id_cell(service.invitation(&account)),
            None if visit.can_sign => cells::id_cell(account.address()),
            None => cells::link_cell(
                "Copy this link",
                format!("/app/#invite?by={}", account.address()),
            ),
        };
        let referrer = contributor
            .referrer
            .map(|referrer| ("referrer", visit.names.account_cell(&referrer)));

        let forms = [
            (contributor.claimable > 0, "claim_wmall"),
            (contributor.referrer.is_none(), "accept_invitation"),
        ];
        let forms = Vec::from_iter(
            forms
                .into_iter()
                .filter(|(is_open, _)| *is_open && own == Some(account))
                .map(|(_, name)| name),
        );

        let rows = contributor.statements.iter().flat_map(|statement| {
            statement.lines.iter().map(|line| {
                [
                    user_text_cell(&statement.month),
                    user_text_cell(variant_label(line.heading)),
                    count_cell(line.count),
                    Cell::text(line.amount()).class("number"),
                ]
            })
        });

        page = page
            .section(
                "",
                [
                    Block::Figures(vec![
                        ("rewards_to_claim", wmall_amount_cell(contributor.claimable)),
                        ("accounts_invited", count_cell(contributor.invited)),
                    ]),
                    Block::Facts(
                        [("invitation", invitation)]
                            .into_iter()
                            .chain(referrer)
                            .collect(),
                    ),
                    visit.form_links(&forms, ""),
                ],
            )
            .section(
                "Monthly statements",
                [Block::table(
                    ("statements", "Nothing is listed here."),
                    ["month", "statement_line", "movements", "amount"],
                    rows,
                )],
            );
    }

    let overview: GrowthOverview = visit
        .query(queries::GrowthOverview { at_ms: now_ms() })
        .await?;
    let rows = [
        (Pool::Community, overview.community),
        (Pool::Marketing, overview.marketing),
    ]
    .map(|(pool, fund)| {
        [
            user_text_cell(variant_label(pool)),
            wmall_amount_cell(fund.budget),
            wmall_amount_cell(fund.spent),
            wmall_amount_cell(fund.available()),
        ]
    });

    let is_member =
        own.is_some_and(|own| visit.names.members.contains_key(&own)) || visit.viewer.governs;
    Ok(page.section("Campaign", [
        Block::text("Sellers, customers, communities and referrers earn WMALL from each fee. The rate falls over time."),
        Block::Facts(vec![("reward_rate", Cell::text(crate::words::format_bps_as_percent(overview.rate_bps.into())))]),
        Block::table(("funds", ""), ["allocation", "budget", "rewarded", "left_to_earn"], rows),
        visit.form_links(if is_member { &["start_campaign", "fund_rewards"] } else { &[] }, ""),
    ]))
}
