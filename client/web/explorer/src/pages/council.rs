//! The consortium's members, and the council's overview of the basket, the parameters and the disputes.

use serde_json::json;
use wmall_chain_api::ChainApiClient;
use wmall_chain_runtime::Audience;
use wmall_chain_runtime::members::Status;
use wmall_chain_runtime::queries;
use wmall_chain_runtime::settlement::Statement;
use wmall_ledger::show_key;
use wmall_pages::{Block, Cell, Document};

use super::asset::basket_table;
use super::path::paginate;
use crate::cells::{self, badge, variant_label};
use crate::error::Result;
use crate::http::Params;
use crate::language::{tr, translate_text};
use crate::names::format_with_separators;
use crate::site::Visit;

/// Returns links to the council's forms named in `all`. They are shown only in a wallet whose
/// account takes part in governance, and never in the explorer.
fn council_form_links(visit: &Visit<'_>, all: &[&'static str]) -> Block {
    visit.form_links(if visit.viewer.governs { all } else { &[] }, "")
}

fn member_table(visit: &Visit<'_>, path: &str, query: &Params) -> Result<[Block; 3]> {
    let mut all = Vec::from_iter(visit.names.members.values());
    all.sort_by_key(|member| member.id);
    let (members, links) = paginate(all.into_iter(), path, query)?;

    let rows = members.into_iter().map(|member| {
        let program = visit.names.programs.get(&member.account);
        [
            visit.account_link(&member.account),
            Cell::new(
                Vec::from_iter(member.roles.iter().map(variant_label)).join(", "),
                json!(member.roles),
            ),
            badge(
                &variant_label(member.status),
                if member.status == Status::Active {
                    "stable"
                } else {
                    "danger"
                },
            ),
            program.map_or_else(cells::empty_cell, |program| {
                visit.names.asset_cell(program.asset)
            }),
            cells::link_cell(
                "File",
                format!("/members/{}/proof", member.account.address()),
            ),
        ]
    });
    let table = Block::table(
        ("members", "The council has not admitted any member."),
        ["member", "roles", "status", "points", "proof"],
        rows,
    );

    let names = ["admit_member", "set_status", "admit_data_provider"];
    Ok([
        table,
        links,
        council_form_links(
            visit,
            if visit.has_protocol_4() {
                &names
            } else {
                &names[..2]
            },
        ),
    ])
}

pub(super) async fn member_list_page(visit: &Visit<'_>, query: &Params) -> Result<Document> {
    Ok(Document::new("Members").section("", member_table(visit, "/members", query)?))
}

pub(super) async fn council_page(visit: &Visit<'_>) -> Result<Document> {
    visit.check_viewer_may_see(Audience::Governance)?;

    let (keys, threshold) = visit.site.chain.council().await?;
    let keys = Block::table(
        ("keys", ""),
        ["council_key"],
        keys.iter()
            .map(|key| [cells::user_text_cell(show_key(key))]),
    );
    let needed = Block::Facts(vec![(
        "signatures_needed",
        cells::count_cell(threshold.into()),
    )]);

    let disputes: Vec<Statement> = visit.query(queries::DisputedStatements {}).await?;
    let disputes = disputes.iter().map(
        |Statement {
             period,
             dispute,
             pay_at_ms,
             ..
         }| {
            let path = format!(
                "/merchants/{}/statements/{}",
                period.merchant.address(),
                period.number
            );
            let link = Cell::new(tr!("Statement {}", period.number), period.number).link(path);
            [
                link,
                visit.names.account_cell(&period.merchant),
                cells::user_text_cell(dispute.as_deref().unwrap_or_default()),
                cells::time_cell(*pay_at_ms),
            ]
        },
    );
    let disputes = Block::table(
        ("disputes", "No statement is disputed."),
        ["period", "merchant", "reason", "deadline"],
        disputes,
    );

    let number =
        |value: u64| Cell::new(format_with_separators(value, 0), value.to_string()).class("number");
    let parameters = visit
        .rpc
        .module_parameters()
        .await?
        .into_iter()
        .map(|parameter| {
            [
                Cell::text(parameter.name),
                cells::user_text_cell(translate_text(&parameter.about)),
                number(parameter.value),
                parameter.next.map_or_else(cells::empty_cell, number),
            ]
        });
    let parameters = Block::table(
        ("parameters", "Protocol 1 has no module parameters."),
        ["name", "meaning", "value", "next_epoch"],
        parameters,
    );

    Ok(Document::new("Council")
        .section(
            "Decisions",
            [
                needed,
                keys,
                council_form_links(visit, &["review_decision"]),
            ],
        )
        .section("Disputes", [disputes])
        .section(
            "Members",
            member_table(visit, "/members", &Params::default())?,
        )
        .section(
            "Basket",
            [
                basket_table(visit),
                council_form_links(visit, &["list_in_basket"]),
            ],
        )
        .section(
            "Parameters",
            [parameters, council_form_links(visit, &["set_parameter"])],
        ))
}
