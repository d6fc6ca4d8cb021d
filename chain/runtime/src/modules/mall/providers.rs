//! The reports that data providers sell, on the sales of the shops that have opted in. Needs protocol 4.
//!
//! To protect buyers, a period's sales are grouped into *cells*: products, or sets of products,
//! with at least 20 distinct buyers. Every report, whatever its level of detail, adds up whole
//! cells. Subtracting one report from another therefore never isolates fewer buyers. The provider
//! itself sees no orders.

use std::collections::{BTreeMap, BTreeSet};

use wmall_ledger::TableKey;

use super::action::{Detail, Due, ReportPrices};
use super::charges::CHARGES;
use super::error::Error;
use super::index::CATEGORIES;
use super::order::{LINES, Line};
use super::parameters::{FEE, PROVIDER_PERIOD, RETENTION};
use super::rules::{MIN_GROUP, period_end};
use super::state::PRODUCTS;
use crate::growth::{self, Heading};
use crate::members::{self, DATA_PROVIDERS, MEMBERS, Member, Status};
use crate::modules::prelude::*;
use crate::point::{MAX_AMOUNT, point_asset_id};
use crate::wmall::pay_income;

/// The providers with their prices, by member id.
const PROVIDERS: Table<Position, DataProvider> = Table::new(MALL_MODULE, "providers");
/// The provider of each shop that has opted in.
pub(super) const PROVIDER_BY_SHOP: Table<AccountId, AccountId> = Table::new(MALL_MODULE, "sharing");
/// Each data provider's reporting periods with their total sales, keyed by [`report_edition_key`].
const REPORT_EDITIONS: Table<Position, ReportEdition> = Table::new(MALL_MODULE, "editions");
/// The sales of each product, by edition and product id.
const PRODUCT_TURNOVER: Table<Position, Turnover> = Table::new(MALL_MODULE, "tallies");
/// The most detailed level of a report that a member has bought, and the POINT that it has paid so
/// far, by reporting period and member id.
const REPORT_PURCHASES: Table<Position, (Detail, u64)> = Table::new(MALL_MODULE, "licences");

/// Maximum number of products tallied separately in a period. Further products are summed under the
/// id 0.
const MAX_PRODUCTS_PER_REPORT: u32 = 16_384;
/// Maximum number of editions in a list of reports.
const MAX_REPORTS_PER_RESPONSE: usize = 24;

/// A member that sells reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct DataProvider {
    /// Its account.
    pub account: AccountId,
    /// Its prices.
    pub prices: ReportPrices,
}

/// The summed sales of one or more products in a period.
#[derive(Default, Encode, Decode)]
struct Turnover {
    category: u64,
    units: u64,
    sales: u64,
    /// Hashes of the buyers, for checking that a reported figure covers at least 20 distinct
    /// buyers. Storing at most 20 is enough for that check, even when totals are merged.
    buyers: BTreeSet<u32>,
}

impl Turnover {
    fn add(&mut self, other: &Self) {
        self.units = self.units.saturating_add(other.units);
        self.sales = self.sales.saturating_add(other.sales);
        for buyer in &other.buyers {
            if !self.has_enough_buyers() {
                self.buyers.insert(*buyer);
            }
        }
    }

    fn has_enough_buyers(&self) -> bool {
        self.buyers.len() >= MIN_GROUP as usize
    }
}

/// One reporting period of a provider, with its total sales.
#[derive(Default, Encode, Decode)]
struct ReportEdition {
    from_ms: u64,
    until_ms: u64,
    products: u32,
    total: Turnover,
}

/// A provider's report on one period.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ProviderReport {
    /// Start of the period, in milliseconds since the Unix epoch.
    pub from_ms: u64,
    /// Its end, which identifies the report.
    pub until_ms: u64,
    /// The finest level that the member has bought.
    pub bought: Option<Detail>,
}

/// One row of a data provider's report. For privacy, a row always covers at least 20 buyers, and
/// its figures are sums of amounts that were rounded to two significant digits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ReportRow {
    /// The category's name. Null in the row that combines all categories without a row of their
    /// own.
    pub category: Option<String>,
    /// The product. Null in a row that combines the products without a row of their own.
    pub product: Option<String>,
    /// The number of items sold, not counting returns.
    pub units: u64,
    /// Their price after coupons, in units of POINT.
    #[serde(with = "Decimal")]
    pub sales: u64,
}

/// Returns the position of a provider's period, newest first. The low 32 bits are left free for a
/// product or member id.
fn report_edition_key(provider: u32, until_ms: u64) -> u128 {
    position_in_group(provider, u128::from(!until_ms) << 32).0
}

fn report_edition_key_range(edition: u128) -> std::ops::RangeInclusive<u128> {
    edition..=edition | u128::from(u32::MAX)
}

pub(super) fn set_report_prices(context: &mut Context<'_, '_>, prices: ReportPrices) -> Outcome {
    let Member { id, account, .. } = require_provider(context, &context.sender)?;
    let is_rising = [prices.market, prices.category, prices.product, MAX_AMOUNT].is_sorted();
    require(
        context,
        is_rising,
        "a finer level costs at least as much as a coarser one",
    )?;

    context.put(
        &PROVIDERS,
        &Position(id.into()),
        &DataProvider { account, prices },
    );
    Ok(())
}

fn active_provider(
    state: &impl StateSource,
    account: &AccountId,
) -> StateReadResult<Option<Member>> {
    let Some(member) = state
        .entry(&MEMBERS, account)?
        .filter(|member| member.status == Status::Active)
    else {
        return Ok(None);
    };

    Ok(state
        .entry(&DATA_PROVIDERS, &Position(member.id.into()))?
        .map(|_| member))
}

fn require_provider(context: &Context<'_, '_>, account: &AccountId) -> Outcome<Member> {
    active_provider(context, account)?.ok_or(Error::NotProvider.into())
}

pub(super) fn set_shop_data_provider(
    context: &mut Context<'_, '_>,
    merchant: AccountId,
    with: Option<AccountId>,
) -> Outcome {
    match with {
        Some(account) => context.put(
            &PROVIDER_BY_SHOP,
            &merchant,
            &require_provider(context, &account)?.account,
        ),
        None => context.delete(&PROVIDER_BY_SHOP, &merchant),
    }
    Ok(())
}

/// Schedules adding a closing order to its data provider's report, if the shop shares its sales.
/// This runs as a separate scheduled action, because an order with many lines needs the whole
/// execution budget of one action.
pub(super) fn schedule_adding_order_to_report(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    order: u64,
    buyer: AccountId,
) {
    if let Some(Ok(member)) = context
        .get(&PROVIDER_BY_SHOP, merchant)
        .map(|account| require_provider(context, &account))
    {
        context.schedule(
            context.time,
            encode(&Due::Tally {
                provider: member.id,
                order,
                buyer,
            }),
        );
    }
}

/// Adds a closed order to the provider's current edition.
pub(super) fn add_order_to_report(
    context: &mut Context<'_, '_>,
    provider: u32,
    order: u64,
    buyer: AccountId,
) {
    let length_ms = context.parameter(&PROVIDER_PERIOD).saturating_mul(1000);
    let until_ms = period_end(context.time.0, length_ms);
    let at = report_edition_key(provider, until_ms);
    let mut edition = context
        .get(&REPORT_EDITIONS, &Position(at))
        .unwrap_or_else(|| {
            context.schedule(
                Time(deadline_after(context, &RETENTION)).plus(length_ms),
                encode(&Due::DropEdition(at)),
            );
            ReportEdition {
                from_ms: until_ms.saturating_sub(length_ms),
                until_ms,
                ..ReportEdition::default()
            }
        });

    let buyer = u128::from_be_bytes((at, buyer).suffix()) as u32;
    let lines = context
        .get(&LINES, &Position(order.into()))
        .unwrap_or_default();
    let charges = context
        .get(&CHARGES, &Position(order.into()))
        .unwrap_or_default();

    for (line, paid) in lines
        .iter()
        .zip(charges.shares(&lines, Line::kept))
        .filter(|(line, _)| line.kept() > 0)
    {
        let own = Position(at | u128::from(line.product));
        let (key, mut tally) = match context.get(&PRODUCT_TURNOVER, &own) {
            Some(known) => (own, known),
            None if edition.products < MAX_PRODUCTS_PER_REPORT => {
                edition.products = edition.products.saturating_add(1);
                (
                    own,
                    Turnover {
                        category: line.category,
                        ..Turnover::default()
                    },
                )
            }
            None => (
                Position(at),
                context
                    .get(&PRODUCT_TURNOVER, &Position(at))
                    .unwrap_or_default(),
            ),
        };

        let sold = Turnover {
            category: 0,
            units: line.kept().into(),
            sales: paid,
            buyers: [buyer].into(),
        };
        tally.add(&sold);
        edition.total.add(&sold);
        context.put(&PRODUCT_TURNOVER, &key, &tally);
    }

    context.put(&REPORT_EDITIONS, &Position(at), &edition);
}

/// Deletes a part of an expired edition, and schedules the next part.
pub(super) fn delete_expired_report_batch(context: &mut Context<'_, '_>, at: u128) {
    let tallies = context.scan(
        &PRODUCT_TURNOVER,
        report_edition_key_range(at),
        MAX_ITEMS_PER_QUERY_PAGE,
    );
    let licences = context.scan(
        &REPORT_PURCHASES,
        report_edition_key_range(at),
        MAX_ITEMS_PER_QUERY_PAGE,
    );

    context.delete(&REPORT_EDITIONS, &Position(at));
    tallies
        .iter()
        .for_each(|(key, _)| context.delete(&PRODUCT_TURNOVER, key));
    licences
        .iter()
        .for_each(|(key, _)| context.delete(&REPORT_PURCHASES, key));

    if tallies.len().max(licences.len()) == MAX_ITEMS_PER_QUERY_PAGE {
        context.schedule(context.time, encode(&Due::DropEdition(at)));
    }
}

/// Buys a provider's report at one level of detail. If the member has already bought a coarser
/// level of the same report, it pays only the difference.
pub(super) fn buy_report(
    context: &mut Context<'_, '_>,
    buyer: &Member,
    seller: &AccountId,
    until_ms: u64,
    detail: Detail,
    limit: u64,
) -> Outcome {
    ensure(
        buyer.status == Status::Active,
        members::Error::MemberNotActive,
    )?;

    let id = require_provider(context, seller)?.id;
    let prices = context
        .get(&PROVIDERS, &Position(id.into()))
        .ok_or(Error::NoReport)?
        .prices;
    let at = report_edition_key(id, until_ms);
    let has_group = context
        .get(&REPORT_EDITIONS, &Position(at))
        .is_some_and(|found| found.total.has_enough_buyers());
    ensure(has_group && until_ms <= context.time.0, Error::NoReport)?;

    let key = Position(at | u128::from(buyer.id));
    let paid = match context.get(&REPORT_PURCHASES, &key) {
        Some((owned, _)) if owned >= detail => return Ok(()),
        known => known.map_or(0, |(_, paid)| paid),
    };
    let price = prices.of(detail).saturating_sub(paid);
    ensure(price <= limit, Error::TermsChanged)?;
    context.put(
        &REPORT_PURCHASES,
        &key,
        &(detail, add_checked(paid, price)?),
    );

    let payer = context.sender;
    let fee = share_by_parameter(context, price, &FEE);
    let proceeds = price.saturating_sub(fee);
    transfer_if_nonzero(context, &payer, seller, point_asset_id(context)?, proceeds)?;
    pay_income(context, &payer, None, fee)?;

    growth::add_to_monthly_statements(
        context,
        [
            (*seller, Heading::ReportsSold, proceeds),
            (buyer.account, Heading::ReportsBought, price),
        ],
    )?;
    growth::reward_fee_payment(context, *seller, Some(buyer.account), fee)
}

fn member_id(state: Reader<'_>, account: &AccountId) -> StateReadResult<u32> {
    Ok(state.get(&MEMBERS, account)?.map_or(0, |member| member.id))
}

pub(super) fn list_active_providers(state: Reader<'_>) -> StateReadResult<Vec<DataProvider>> {
    let mut active = Vec::new();
    for provider in read_page(state, &PROVIDERS, 0..=u128::MAX, MAX_ITEMS_PER_QUERY_PAGE)? {
        active.extend(active_provider(&state, &provider.account)?.map(|_| provider));
    }
    Ok(active)
}

fn purchased_report_detail(
    state: Reader<'_>,
    edition: u128,
    member: &AccountId,
) -> StateReadResult<Option<Detail>> {
    Ok(state
        .get(
            &REPORT_PURCHASES,
            &Position(edition | u128::from(member_id(state, member)?)),
        )?
        .map(|(detail, _)| detail))
}

pub(super) fn list_provider_reports(
    state: Reader<'_>,
    provider: &AccountId,
    member: &AccountId,
    at_ms: u64,
) -> StateReadResult<Vec<ProviderReport>> {
    let id = member_id(state, provider)?;
    let all = state.scan(
        &REPORT_EDITIONS,
        report_edition_key(id, at_ms)..=report_edition_key(id, 0),
        MAX_REPORTS_PER_RESPONSE,
    )?;
    let report = |(
        at,
        ReportEdition {
            from_ms, until_ms, ..
        },
    ): (Position, ReportEdition)| {
        Ok(ProviderReport {
            from_ms,
            until_ms,
            bought: purchased_report_detail(state, at.0, member)?,
        })
    };

    all.into_iter()
        .filter(|(_, found)| found.total.has_enough_buyers())
        .map(report)
        .collect()
}

/// Sales by category and product. A key of 0 stands for all other categories or products.
type SalesByCategoryAndProduct = BTreeMap<(u64, u32), Turnover>;

fn round_to_two_digits(figure: u64) -> u64 {
    let step = 10u64.pow(figure.max(10).ilog10().saturating_sub(1));
    figure
        .saturating_add(step / 2)
        .checked_div(step)
        .unwrap_or(0)
        .saturating_mul(step)
}

/// Sums the cells that have the same new key.
fn sum_sales_by_new_key(
    cells: SalesByCategoryAndProduct,
    key: impl Fn((u64, u32), &Turnover) -> (u64, u32),
) -> SalesByCategoryAndProduct {
    let mut sums = SalesByCategoryAndProduct::new();
    cells
        .iter()
        .for_each(|(old, cell)| sums.entry(key(*old, cell)).or_default().add(cell));
    sums
}

/// Returns a report's rows with the highest sales first, or `None` if the member has not bought this level.
pub(super) fn report_rows(
    state: Reader<'_>,
    provider: &AccountId,
    member: &AccountId,
    until_ms: u64,
    detail: Detail,
) -> StateReadResult<Option<Vec<ReportRow>>> {
    let at = report_edition_key(member_id(state, provider)?, until_ms);
    if purchased_report_detail(state, at, member)? < Some(detail)
        || state.get(&REPORT_EDITIONS, &Position(at))?.is_none()
    {
        return Ok(None);
    }

    let tallies = state.scan(
        &PRODUCT_TURNOVER,
        report_edition_key_range(at),
        MAX_PRODUCTS_PER_REPORT.saturating_add(1) as usize,
    )?;
    let mut cells = SalesByCategoryAndProduct::from_iter(
        tallies
            .into_iter()
            .map(|(key, tally)| ((tally.category, key.0 as u32), tally)),
    );

    // To protect buyers, merge each product with too few buyers into an "other products" total for
    // its category. If that total has too few buyers, merge it into an "other categories" total.
    // Drop that one if it still has too few.
    cells = sum_sales_by_new_key(cells, |key, cell| {
        if cell.has_enough_buyers() {
            key
        } else {
            (key.0, 0)
        }
    });
    cells = sum_sales_by_new_key(cells, |key, cell| {
        if cell.has_enough_buyers() {
            key
        } else {
            (0, 0)
        }
    });
    cells.retain(|_, cell| cell.has_enough_buyers());

    // Round the figures, because exact figures could be subtracted from a market report to reveal a
    // smaller group.
    cells
        .values_mut()
        .flat_map(|cell| [&mut cell.units, &mut cell.sales])
        .for_each(|figure| *figure = round_to_two_digits(*figure));

    cells = sum_sales_by_new_key(cells, |key, _| match detail {
        Detail::Market => (0, 0),
        Detail::Category => (key.0, 0),
        Detail::Product => key,
    });

    let mut rows = Vec::new();
    for ((category, product), Turnover { units, sales, .. }) in cells {
        let category = state
            .get(&CATEGORIES, &Position(category.into()))?
            .map(|found| found.name);
        let product = state
            .get(&PRODUCTS, &Position(product.into()))?
            .map(|found| found.details.name);
        rows.push(ReportRow {
            category,
            product,
            units,
            sales,
        });
    }

    rows.sort_by_key(|row| std::cmp::Reverse(row.sales));
    Ok(Some(rows))
}
