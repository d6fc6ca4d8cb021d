//! A merchant's own pages: its figures, its staff and its statements.

use wmall_chain_runtime::Audience;
use wmall_chain_runtime::members::{Right, Staff};
use wmall_chain_runtime::points::Program;
use wmall_chain_runtime::queries;
use wmall_chain_runtime::settlement::{Deposit, Liability, Period, Statement};
use wmall_ledger::AccountId;
use wmall_pages::{Block, Cell, Document};
use wmall_runtime::clock::now_ms;

use super::charts::merchant_chart_sections;
use crate::cells::{self, badge, count_cell, variant_label};
use crate::error::{Result, invalid_input, not_found, translate_as_sentence};
use crate::http::Params;
use crate::language::{protect_from_translation, tr, translate_text};
use crate::pages::account::merchant_tabs;
use crate::pages::asset::MerchantRateAndDeposit;
use crate::pages::path::ROWS_PER_PAGE;
use crate::site::Visit;

/// Returns a merchant's points program, after checking that the caller may see the merchant's
/// account.
fn visible_points_program(visit: &Visit<'_>, merchant: &AccountId) -> Result<Program> {
    visit.check_viewer_may_see(Audience::Account(*merchant))?;
    visit
        .names
        .programs
        .get(merchant)
        .copied()
        .ok_or_else(|| not_found("this account is not a merchant with points"))
}

fn merchant_page(visit: &Visit<'_>, merchant: &AccountId, title: &str) -> Document {
    let name = visit.names.name_or_address(merchant);
    Document::new(if title.is_empty() {
        protect_from_translation(&name)
    } else {
        tr!("{0} of {1}", title, name)
    })
    .tabs(merchant_tabs(visit, merchant))
}

/// Returns links to the forms named in `all`, with this merchant filled in. Only the wallet shows
/// forms, so in the explorer there are no links.
fn merchant_form_links(visit: &Visit<'_>, merchant: &AccountId, all: &[&'static str]) -> Block {
    visit.form_links(all, &format!("?merchant={}", merchant.address()))
}

pub(crate) async fn merchant_overview_page(
    visit: &Visit<'_>,
    merchant: AccountId,
    query: &Params,
) -> Result<Document> {
    let program = visible_points_program(visit, &merchant)?;
    let days = query.parse_optional("days")?.unwrap_or(30);
    if !(1..=366).contains(&days) {
        return Err(invalid_input("the charts cover 1 to 366 days"));
    }

    let market = MerchantRateAndDeposit::load(visit, &program).await?;
    let names = &visit.names;
    let supply = names.amount_cell(
        program.asset,
        names
            .assets
            .get(&program.asset)
            .map_or(0, |asset| asset.supply),
    );
    let figures = vec![
        ("outstanding", supply),
        ("rate", market.rate_cell()),
        ("deposit", market.deposit_cell()),
        ("coverage", market.coverage_cell()),
    ];

    let actions = merchant_form_links(
        visit,
        &merchant,
        &[
            "award",
            "refund",
            "upload_till_export",
            "offer_link",
            "set_rate",
            "keep_awards_pending",
            "grant_allowance",
            "add_to_deposit",
            "take_from_deposit",
        ],
    );

    let others = visit.viewer_merchants().filter(|other| **other != merchant);
    let others = Vec::from_iter(others.map(|other| {
        [names
            .account_cell(other)
            .link(format!("/merchants/{}", other.address()))]
    }));
    let others = (!others.is_empty())
        .then(|| Block::table(("other_merchants", ""), ["also_on_the_staff_of"], others));

    let [points, outstanding, members] = merchant_chart_sections(visit, &program, days).await?;
    let path = format!("/merchants/{}", merchant.address());
    let spans = [("7_days", 7), ("30_days", 30), ("90_days", 90)]
        .map(|(key, days)| (key, format!("{path}?days={days}")));
    let proof = ("proof_file", format!("/assets/{}/proof", program.asset));
    Ok(merchant_page(visit, &merchant, "")
        .section(
            "",
            market
                .warning_blocks(visit, &program)
                .into_iter()
                .chain([Block::Figures(figures), actions])
                .chain(others),
        )
        .section(
            "Points issued and redeemed",
            points
                .into_iter()
                .chain([Block::Links(spans.into_iter().chain([proof]).collect())]),
        )
        .half("Points outstanding", outstanding)
        .half("Customers", members))
}

pub(crate) async fn staff_page(visit: &Visit<'_>, merchant: AccountId) -> Result<Document> {
    let program = visible_points_program(visit, &merchant)?;
    let query = queries::AllStaff { merchant };
    let all: Vec<Staff> = match crate::names::query_if_supported(&visit.rpc, query).await? {
        Some(all) => all,
        None => visit.query(queries::Staff { merchant }).await?,
    };

    let managers = crate::names::query_if_supported(&visit.rpc, queries::Managers { merchant })
        .await?
        .unwrap_or_default();
    let settings = crate::names::query_if_supported(&visit.rpc, queries::TillSettings { merchant })
        .await?
        .flatten()
        .unwrap_or_default();

    let rows = all.iter().chain(&managers).map(|staff| {
        let is_manager = managers
            .iter()
            .any(|manager| manager.account == staff.account);
        let amount = |units| {
            if staff.right == Right::Till {
                visit.names.amount_cell(program.asset, units)
            } else {
                cells::point_amount_cell(units)
            }
        };
        let used = if staff.day >= settings.day_at(now_ms()) {
            staff.used
        } else {
            0
        };
        [
            Cell::text(staff.account.address()).class("words"),
            Cell::text(if is_manager {
                tr!("manager")
            } else {
                variant_label(staff.right)
            }),
            amount(staff.daily_limit),
            amount(used),
        ]
    });
    let table = Block::table(
        ("staff", "This merchant has no staff keys."),
        ["address", "right", "daily_limit", "used_today"],
        rows,
    );

    let is_own = visit.viewer.accounts.first() == Some(&merchant);
    let actions = merchant_form_links(
        visit,
        &merchant,
        if is_own {
            &["add_staff", "remove_staff"]
        } else {
            &[]
        },
    );
    Ok(merchant_page(visit, &merchant, translate_text("Staff")).section("", [table, actions]))
}

fn state_badge(statement: &Statement) -> Cell {
    match (statement.paid, &statement.dispute) {
        (Some(_), _) => badge("paid", "stable"),
        (None, Some(_)) => badge("disputed", "danger"),
        (None, None) => badge("closed", "warning"),
    }
}

/// Returns the table for one settlement period of a merchant's deposit: the opening balance, a row
/// for each kind of credit or debit, the closing balance, and the net of trades and fees.
fn settlement_period_table(period: &Period) -> Block {
    let total = |item: &str, units: i128| {
        [
            Cell::text(translate_text(item)),
            cells::empty_cell(),
            cells::point_amount_cell(units),
        ]
    };
    let lines = period.lines.iter().map(|line| {
        [
            Cell::text(
                translate_as_sentence(&variant_label(line.kind)).trim_end_matches(['.', '。']),
            ),
            count_cell(line.count),
            cells::point_amount_cell(line.signed()),
        ]
    });
    let end = [
        total("Closing balance", period.closing.into()),
        total("Net of trades and fees", period.net()),
    ];
    Block::table(
        ("lines", ""),
        ["item", "count", "amount"],
        [total("Opening balance", period.opening.into())]
            .into_iter()
            .chain(lines)
            .chain(end),
    )
}

pub(crate) async fn statement_list_page(
    visit: &Visit<'_>,
    merchant: AccountId,
    query: &Params,
) -> Result<Document> {
    let program = visible_points_program(visit, &merchant)?;
    let page = merchant_page(visit, &merchant, translate_text("Statements"));
    let deposit: Option<Deposit> = visit.query(queries::Deposit { merchant }).await?;
    let Some(Deposit { mut open, .. }) = deposit else {
        return Ok(page.section(
            "",
            [Block::text("The merchant has not paid its deposit yet.")],
        ));
    };

    open.lines
        .extend(visit.query(queries::Sales { merchant }).await?);

    let before = query
        .parse_optional::<u32>("before")?
        .unwrap_or(u32::MAX)
        .min(open.number);
    let first = before.saturating_sub(ROWS_PER_PAGE as u32).max(1);
    let path = format!("/merchants/{}/statements", merchant.address());
    let closed: Vec<Statement> = visit
        .query(queries::Statements {
            merchant,
            from: first,
        })
        .await?;

    let rows = closed
        .iter()
        .filter(|statement| statement.period.number < before)
        .rev()
        .map(|statement| {
            let Period {
                number,
                from_ms,
                until_ms,
                ..
            } = statement.period;
            let link =
                Cell::new(tr!("Statement {}", number), number).link(format!("{path}/{number}"));
            [
                link,
                cells::time_cell(from_ms),
                cells::time_cell(until_ms),
                state_badge(statement),
                cells::point_amount_cell(statement.period.net()),
            ]
        });
    let table = Block::table(
        ("statements", "No statement is closed yet."),
        ["period", "from", "until", "state", "net"],
        rows,
    );
    let older = Block::Links(
        (first > 1)
            .then(|| ("older", format!("{path}?before={first}")))
            .into_iter()
            .collect(),
    );

    let points = points_liability_table(
        visit,
        &merchant,
        queries::Liability {
            merchant,
            at_ms: now_ms(),
        },
    )
    .await;
    let facts = Block::Facts(vec![
        ("opened", cells::time_cell(open.from_ms)),
        ("closes", cells::time_cell(open.until_ms)),
    ]);
    let proof = Block::Links(vec![(
        "proof_file",
        format!("/assets/{}/proof", program.asset),
    )]);
    Ok(page
        .section(
            &tr!("Open statement {}", open.number),
            [facts, settlement_period_table(&open), points, proof],
        )
        .section("Closed statements", [table, older]))
}

/// Returns the merchant's settlement statement for a period that has ended. The council and
/// arbiters may see it only while it is disputed.
pub(crate) async fn load_closed_statement(
    visit: &Visit<'_>,
    merchant: AccountId,
    period: u32,
) -> Result<Statement> {
    let found = if visit.viewer.may_see(Audience::Account(merchant)) {
        visit
            .query(queries::Statements {
                merchant,
                from: period,
            })
            .await?
    } else {
        visit.check_viewer_may_see(Audience::Governance)?;
        visit.query(queries::DisputedStatements {}).await?
    };

    let found = found
        .into_iter()
        .find(|found| (found.period.merchant, found.period.number) == (merchant, period));
    if found.is_none() {
        visit.check_viewer_may_see(Audience::Account(merchant))?;
    }
    found.ok_or_else(|| not_found("this statement is not closed"))
}

pub(crate) async fn statement_page(
    visit: &Visit<'_>,
    merchant: AccountId,
    period: u32,
) -> Result<Document> {
    let statement = load_closed_statement(visit, merchant, period).await?;
    let points = points_liability_table(
        visit,
        &merchant,
        queries::ClosedLiability { merchant, period },
    )
    .await;

    let address = merchant.address();
    let is_own = visit.viewer.may_see(Audience::Account(merchant));
    let mut facts = vec![
        ("state", state_badge(&statement)),
        ("from", cells::time_cell(statement.period.from_ms)),
        ("until", cells::time_cell(statement.period.until_ms)),
        statement
            .paid
            .map_or(("due", cells::time_cell(statement.pay_at_ms)), |paid| {
                ("paid_out", cells::point_amount_cell(paid))
            }),
        ("hash", cells::id_cell(wmall_chain_api::Hex(statement.hash))),
    ];
    facts.extend(
        statement
            .dispute
            .as_ref()
            .map(|reason| ("dispute", cells::user_text_cell(reason))),
    );
    facts.extend(statement.ruling.iter().flat_map(|ruling| {
        [
            ("ruling", cells::user_text_cell(&ruling.reason)),
            ("refund", cells::point_amount_cell(ruling.refund)),
        ]
    }));

    let mut links = vec![(
        "proof_file",
        format!("/merchants/{address}/statements/{period}/proof"),
    )];
    let form = if statement.dispute.is_some() {
        visit.viewer.governs.then_some("rule")
    } else {
        is_own.then_some("dispute")
    };
    let form = form.filter(|_| visit.can_sign && statement.paid.is_none());
    links.extend(form.map(|name| {
        (
            name,
            format!("/do/{name}?merchant={address}&period={period}"),
        )
    }));

    Ok(Document::new(tr!(
        "Statement {} of {}",
        period,
        visit.names.name_or_address(&merchant)
    ))
    .tabs(if is_own {
        merchant_tabs(visit, &merchant)
    } else {
        Vec::new()
    })
    .section("", [Block::Facts(facts), Block::Links(links)])
    .section(
        "Movements of the deposit",
        [settlement_period_table(&statement.period)],
    )
    .section("Movements of the points", [points]))
}

/// Returns a table of how the merchant's outstanding points changed in a statement's period, with
/// their value and the deposit that they require.
///
/// The table is empty before protocol 4, and for callers that may not see the merchant's account,
/// such as arbiters.
async fn points_liability_table(
    visit: &Visit<'_>,
    merchant: &AccountId,
    query: impl queries::TypedQuery<Response = Option<Liability>>,
) -> Block {
    let owed: Option<Liability> = visit.query(query).await.unwrap_or_default();
    let rows = owed
        .filter(|_| visit.viewer.may_see(Audience::Account(*merchant)))
        .into_iter()
        .flat_map(|owed| {
            let points = owed.movements().map(|(item, units)| {
                [
                    Cell::text(translate_text(item)),
                    Cell::text(visit.names.format_points(merchant, units)),
                ]
            });
            let values =
                [("liability", owed.value), ("required cover", owed.cover)].map(|(item, units)| {
                    [
                        Cell::text(translate_text(item)),
                        cells::point_amount_cell(units),
                    ]
                });
            points.into_iter().chain(values)
        });

    Block::table(
        ("movements", "No movements of points are shown."),
        ["points", "amount"],
        rows,
    )
}
