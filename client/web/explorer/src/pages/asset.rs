//! The list of assets, and each asset's issuer, supply, rate history, deposit and coverage. POINT's
//! page also shows its backing.

use wmall_chain_api::{ActivityFilter, ChainApiClient, Feed, show_amount};
use wmall_chain_runtime::Audience;
use wmall_chain_runtime::exchange::{Event, PRICE_DECIMALS, Price, Rate};
use wmall_chain_runtime::point::BPS;
use wmall_chain_runtime::points::Program;
use wmall_chain_runtime::queries;
use wmall_chain_runtime::reserve::Backing;
use wmall_chain_runtime::settlement::{Deposit, obstacle};
use wmall_ledger::{AccountId, Receipt, decode};
use wmall_pages::{Block, Cell, Document, Plot, Shape, show_time};
use wmall_runtime::clock::now_ms;

use super::currencies::add_currency_sections;
use super::path::paginate;
use crate::cells::{self, badge, empty_cell, variant_label};
use crate::error::{Result, not_found, translate_as_sentence};
use crate::http::Params;
use crate::language::{tr, translate_text};
use crate::names::{Asset, format_with_separators};
use crate::site::Visit;
use crate::words::{format_bps_as_percent, format_point_price};

/// Returns the value of points at their merchant's current rate, in units of POINT.
pub(super) fn value_of_points(rate: &Rate, program: &Program, units: u64) -> Option<u64> {
    Price::new(rate.at(now_ms()).price, program.decimals, BPS).proceeds(units)
}

pub(super) fn price_cell(units: u64) -> Cell {
    Cell::new(
        format_point_price(units),
        show_amount(units, PRICE_DECIMALS),
    )
    .class("number")
}

/// The exchange rate of a merchant's points, and the POINT deposit that backs them.
pub(super) struct MerchantRateAndDeposit {
    pub(super) rate: Option<Rate>,
    pub(super) deposit: Option<Deposit>,
    /// The value of all outstanding points.
    pub(super) liability: Option<u64>,
}

impl MerchantRateAndDeposit {
    pub(super) async fn load(visit: &Visit<'_>, program: &Program) -> Result<Self> {
        let rate: Option<Rate> = visit
            .query(queries::Rate {
                merchant: program.merchant,
            })
            .await?;
        let supply = visit
            .names
            .assets
            .get(&program.asset)
            .map_or(0, |asset| asset.supply);
        let liability = rate
            .as_ref()
            .and_then(|rate| value_of_points(rate, program, supply));

        Ok(Self {
            rate,
            liability,
            deposit: visit
                .query(queries::Deposit {
                    merchant: program.merchant,
                })
                .await?,
        })
    }

    pub(super) fn rate_cell(&self) -> Cell {
        self.rate
            .as_ref()
            .map_or_else(empty_cell, |rate| price_cell(rate.at(now_ms()).price))
    }

    pub(super) fn deposit_cell(&self) -> Cell {
        self.deposit.as_ref().map_or_else(empty_cell, |deposit| {
            cells::point_amount_cell(deposit.open.closing)
        })
    }

    /// Returns a cell that shows what share of the value of the merchant's outstanding points its
    /// deposit covers. The JSON value is in basis points.
    pub(super) fn coverage_cell(&self) -> Cell {
        let Some((deposit, liability)) = self
            .deposit
            .as_ref()
            .zip(self.liability.filter(|value| *value > 0))
        else {
            return Cell::new("–", serde_json::Value::Null).class("number");
        };

        let bps = u64::try_from(
            u128::from(deposit.open.closing) * u128::from(BPS) / u128::from(liability),
        )
        .unwrap_or(u64::MAX);
        Cell::new(
            format_bps_as_percent(if bps >= BPS { bps - bps % 100 } else { bps }),
            bps,
        )
        .class("number")
    }

    /// Returns warnings about an expired rate, and about whatever keeps the merchant from awarding points.
    pub(super) fn warning_blocks(&self, visit: &Visit<'_>, program: &Program) -> Vec<Block> {
        let member = visit.names.members.get(&program.merchant);
        let obstacle = member.and_then(|member| obstacle(member, self.deposit.as_ref(), now_ms()));
        let expiry = self
            .rate
            .as_ref()
            .map(|rate| rate.at(now_ms()).until_ms)
            .filter(|until| *until <= now_ms());
        let due = self
            .deposit
            .as_ref()
            .and_then(|deposit| deposit.cover_by_ms)
            .filter(|_| obstacle.is_none());

        let all = [
            obstacle.map(|code| translate_as_sentence(&wmall_chain_runtime::explain(code))),
            due.map(|by| {
                tr!(
                    "The deposit is below its requirement, and must be covered by {} UTC.",
                    show_time(by)
                )
            }),
            expiry.map(|until| tr!("The rate expired on {} UTC.", show_time(until))),
        ];
        all.into_iter().flatten().map(Block::Notice).collect()
    }
}

pub(super) async fn asset_list_page(visit: &Visit<'_>, query: &Params) -> Result<Document> {
    let names = &visit.names;
    let mut rows = Vec::new();
    let (assets, links) = paginate(names.assets.values(), "/assets", query)?;
    for asset in assets {
        let market = match names.points_program_of(asset.id) {
            Some(program) => MerchantRateAndDeposit::load(visit, program)
                .await
                .map(|market| {
                    [
                        market.rate_cell(),
                        market.deposit_cell(),
                        market.coverage_cell(),
                    ]
                })?,
            None => [empty_cell(), empty_cell(), empty_cell()],
        };
        let [rate, deposit, coverage] = market;
        rows.push([
            names.asset_cell(asset.id),
            cells::user_text_cell(&asset.name),
            names.amount_cell(asset.id, asset.supply),
            rate,
            deposit,
            coverage,
        ]);
    }

    let table = Block::table(
        ("assets", "The chain has no assets."),
        ["asset", "name", "supply", "rate", "deposit", "coverage"],
        rows,
    );
    Ok(Document::new("Assets").section("", [table, links]))
}

/// Returns a chart and a table of the exchange rate of a merchant's points, from its last 100
/// updates. A scheduled rate that was replaced before it took effect is left out.
async fn rate_history_blocks(visit: &Visit<'_>, asset: &Asset) -> Result<Vec<Block>> {
    if visit.status.first_indexed.is_none() {
        return Ok(vec![Block::text(
            "No validator keeps a transaction index, so there is no history.",
        )]);
    }

    let mut prices: Vec<(u64, u64, Receipt)> = Vec::new();
    for entry in visit
        .rpc
        .activity(Feed::Rates(asset.id.0), ActivityFilter::default(), 100)
        .await?
        .entries
        .iter()
        .rev()
    {
        let receipt: Receipt = decode(&entry.receipt.0)?;
        let Some(Event::Rate { current, next, .. }) = Event::of(&receipt).last() else {
            continue;
        };

        prices.retain(|(from_ms, ..)| {
            *from_ms <= current.from_ms || next.is_some_and(|next| next.from_ms == *from_ms)
        });
        for posted in [current].into_iter().chain(next) {
            if prices
                .last()
                .is_none_or(|(from_ms, ..)| *from_ms < posted.from_ms)
            {
                prices.push((posted.from_ms, posted.price, receipt.clone()));
            }
        }
    }

    let (Some(first), Some(last)) = (prices.first(), prices.last()) else {
        return Ok(vec![Block::text("No rate has been posted.")]);
    };

    let end = last.0.max(now_ms());
    let points = prices
        .iter()
        .map(|(from_ms, price, _)| (*from_ms, *price as f64 / 10f64.powi(PRICE_DECIMALS.into())));
    let series = vec![(translate_text("rate"), points.collect())];
    let span_ms = (first.0, end + (end - first.0) / 10);
    let rows = prices
        .iter()
        .rev()
        .take(10)
        .map(|(from_ms, price, receipt)| {
            [
                cells::time_cell(*from_ms),
                cells::transaction_cell(receipt.id),
                price_cell(*price),
            ]
        });

    Ok(vec![
        Block::Chart(Plot {
            key: "rate_history",
            unit: "POINT".into(),
            shape: Shape::Steps,
            span_ms,
            series,
        }),
        Block::table(("rates", ""), ["applies_from", "posted_by", "rate"], rows),
    ])
}

fn add_backing_sections(visit: &Visit<'_>, page: Document, backing: &Backing) -> Document {
    let names = &visit.names;
    let gateways = backing.gateways.iter().map(|gateway| {
        let proof = cells::link_cell(
            "File",
            format!("/members/{}/proof", gateway.account.address()),
        );
        [
            names.account_cell(&gateway.account),
            cells::point_amount_cell(gateway.attested),
            cells::point_amount_cell(gateway.pending),
            proof,
        ]
    });

    let columns = ["gateway", "attested", "being_withdrawn", "proof"];
    let money = Block::table(
        ("gateways", "No gateway has attested money."),
        columns,
        gateways,
    );
    page.section("Backed by money", [money])
        .section("Backed by the basket", [basket_table(visit)])
}

/// Returns the table of the merchants' points that back POINT.
pub(super) fn basket_table(visit: &Visit<'_>) -> Block {
    let rows = visit
        .names
        .backing
        .iter()
        .flat_map(|backing| &backing.basket)
        .map(|valued| {
            let listing = valued.listing;
            let names = &visit.names;
            [
                names.asset_cell(listing.asset),
                if valued.value < listing.minted {
                    badge("underbacked", "danger")
                } else {
                    badge("covered", "stable")
                },
                names.amount_cell(listing.asset, listing.points),
                cells::point_amount_cell(valued.value),
                cells::point_amount_cell(listing.minted),
                cells::point_amount_cell(listing.ceiling),
                Cell::new(
                    format_bps_as_percent(listing.haircut_bps.into()),
                    listing.haircut_bps,
                )
                .class("number"),
                cells::link_cell("File", format!("/assets/{}/proof", listing.asset)),
            ]
        });

    let columns = [
        "asset", "state", "points", "value", "minted", "ceiling", "haircut", "proof",
    ];
    Block::table(
        (
            "basket",
            "The council has not listed any points in the basket.",
        ),
        columns,
        rows,
    )
}

pub(super) fn require_asset<'a>(visit: &'a Visit<'_>, name: &str) -> Result<&'a Asset> {
    visit
        .names
        .find_asset(name)
        .ok_or_else(|| not_found("there is no such asset"))
}

pub(super) async fn asset_page(visit: &Visit<'_>, name: &str) -> Result<Document> {
    let asset = require_asset(visit, name)?;
    let names = &visit.names;
    let program = names.points_program_of(asset.id);
    let key = names.symbol_or_id(asset.id);

    let mut figures = vec![("supply", names.amount_cell(asset.id, asset.supply))];
    let mut facts = vec![
        (
            "issuer",
            names.account_cell(&program.map_or(asset.issuer, |program| program.merchant)),
        ),
        ("decimals", cells::count_cell(asset.decimals.into())),
        ("asset_id", cells::count_cell(asset.id.0.into())),
    ];

    let mut links = vec![("proof_file", format!("/assets/{key}/proof"))];
    links.extend(
        visit
            .viewer
            .may_see(Audience::Auditors)
            .then(|| ("holders", format!("/assets/{key}/holders"))),
    );
    links.extend(
        visit
            .has_market_for(asset.id)
            .then(|| ("order_book", format!("/market/{key}"))),
    );

    let page = Document::new(if asset.name == key {
        key
    } else {
        format!("{} ({key})", asset.name)
    });

    let Some(program) = program else {
        let backing = names
            .backing
            .as_ref()
            .filter(|backing| backing.asset == asset.id);
        figures.extend(backing.into_iter().flat_map(|all| {
            [
                ("backed_by_money", cells::point_amount_cell(all.money)),
                ("backed_by_points", cells::point_amount_cell(all.minted)),
            ]
        }));

        let page = page.section(
            "",
            [
                Block::Figures(figures),
                Block::Facts(facts),
                Block::Links(links),
            ],
        );
        return match backing {
            Some(backing) => {
                add_currency_sections(visit, add_backing_sections(visit, page, backing)).await
            }
            None => Ok(page),
        };
    };

    let market = MerchantRateAndDeposit::load(visit, program).await?;
    figures.extend([
        ("rate", market.rate_cell()),
        ("deposit", market.deposit_cell()),
        ("coverage", market.coverage_cell()),
    ]);
    if !names.currencies.foreign.is_empty()
        && let Some(stated) = visit.site.chain.foreign_rate(asset.id).await?
    {
        let price = format_with_separators(stated.rate.at(now_ms()).price, PRICE_DECIMALS);
        facts.push((
            "stated_as",
            Cell::text(format!("{price} {}", stated.currency)),
        ));
    }
    facts.push(("issuer_address", cells::id_cell(program.merchant.address())));
    facts.push((
        "under_member_numbers",
        names.amount_cell(asset.id, program.held),
    ));
    facts.push(("customer_debts", names.amount_cell(asset.id, program.debt)));
    facts.extend(
        market
            .liability
            .map(|value| ("value_of_supply", cells::point_amount_cell(value))),
    );
    facts.extend(market.deposit.as_ref().map(|deposit| {
        (
            "required_deposit",
            cells::point_amount_cell(deposit.required),
        )
    }));
    if let Some(rate) = &market.rate {
        facts.extend([
            ("fee_mode", Cell::text(variant_label(rate.mode))),
            (
                "rate_valid_until",
                cells::time_cell(rate.at(now_ms()).until_ms),
            ),
        ]);
    }

    if visit.viewer.may_see(Audience::Account(program.merchant)) {
        links.push((
            "merchant_console",
            format!("/merchants/{}", program.merchant.address()),
        ));
    }

    let meaning = Block::text(
        "Coverage is the merchant's deposit as a share of the value of all its outstanding points.",
    );
    let head = [
        market.warning_blocks(visit, program),
        vec![Block::Figures(figures), meaning, Block::Links(links)],
    ]
    .concat();
    Ok(page
        .section("", head)
        .half("Details", [Block::Facts(facts)])
        .half("Rate history", rate_history_blocks(visit, asset).await?))
}

pub(super) async fn holders_page(
    visit: &Visit<'_>,
    name: &str,
    query: &Params,
) -> Result<Document> {
    visit.check_viewer_may_see(Audience::Auditors)?;

    let asset = require_asset(visit, name)?;
    let key = visit.names.symbol_or_id(asset.id);
    let mut page = visit
        .rpc
        .holders(asset.id.0, query.parse_optional("after")?)
        .await?;
    page.holders
        .sort_by_key(|holder| std::cmp::Reverse(holder.balance));

    let listed = page
        .holders
        .iter()
        .map(|holder| holder.balance)
        .fold(0, u64::saturating_add);
    let amount = |units| visit.names.amount_cell(asset.id, units);
    let rows = page.holders.iter().map(|holder| {
        [
            visit.account_link(&AccountId(holder.account.0)),
            amount(holder.balance),
        ]
    });
    let more = page
        .next
        .map(|after| ("more", format!("/assets/{key}/holders?after={after}")));

    let blocks = [
        Block::Figures(vec![
            ("supply", amount(asset.supply)),
            ("on_this_page", amount(listed)),
        ]),
        Block::table(
            ("holders", "This page has no holders."),
            ["account", "balance"],
            rows,
        ),
        Block::Links(more.into_iter().collect()),
        Block::text(
            "Each page is sorted by balance. An account is listed once it has received the asset in an indexed block.",
        ),
    ];
    Ok(Document::new(tr!("Holders of {}", key)).section("", blocks))
}
