//! Market reports: the sales of all shops by category, for merchants that have bought them.
//!
//! Totals are served only once their period has ended. Otherwise a merchant could read them twice,
//! and learn a single order from the difference.

use std::collections::BTreeMap;

use super::charges::Charges;
use super::error::Error;
use super::index::CATEGORIES;
use super::order::Line;
use super::parameters::{REPORT_PERIOD, REPORT_PRICE};
use super::rules::{MIN_GROUP, period_end};
use crate::growth::{self, Heading};
use crate::members::{Member, Role};
use crate::modules::prelude::*;
use crate::wmall::pay_income;

/// The sales totals of each category in each period, keyed by the period's end and the hash of the
/// category's name.
const CATEGORY_TOTALS: Table<Position, CategoryTotals> = Table::new(MALL_MODULE, "totals");
/// The categories with at least [`MIN_GROUP`] buyers, at their positions in [`CATEGORY_TOTALS`].
const REPORTABLE_CATEGORIES: Table<Position, ()> = Table::new(MALL_MODULE, "groups");
/// The buyers already counted in each entry of [`CATEGORY_TOTALS`], so that each buyer is counted
/// only once.
const COUNTED_BUYERS: Table<(u128, AccountId), ()> = Table::new(MALL_MODULE, "counted");
/// The start and end of each period in which at least one category has enough buyers to be
/// reported, newest first.
const REPORTABLE_PERIODS: Table<Position, (u64, u64)> = Table::new(MALL_MODULE, "periods");
/// The reports that merchants have bought, by the end of their period.
const PURCHASED_REPORTS: Table<(AccountId, u64), ()> = Table::new(MALL_MODULE, "owned-reports");

/// Maximum number of reports in a list.
const MAX_REPORTS_PER_RESPONSE: usize = 52;
/// Maximum number of product categories in a market report.
const MAX_CATEGORIES_PER_REPORT: usize = 4096;

#[derive(Default, Encode, Decode)]
struct CategoryTotals {
    buyers: u32,
    units: u64,
    sales: u64,
}

/// The sales of one category in all shops.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ReportGroup")]
pub struct Group {
    /// The category.
    pub category: String,
    /// Number of different buyers, at least 20.
    pub buyers: u32,
    /// The number of items sold, not counting returns.
    pub units: u64,
    /// The total price of the items sold, in units of POINT.
    #[serde(with = "Decimal")]
    pub sales: u64,
}

/// A market report that is for sale.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MarketReport")]
pub struct Report {
    /// Start of its period, in milliseconds since the Unix epoch.
    pub from_ms: u64,
    /// End of its period, which identifies the report.
    pub until_ms: u64,
    /// Its price, in units of POINT.
    #[serde(with = "Decimal")]
    pub price: u64,
    /// Whether the merchant has bought it.
    pub is_bought: bool,
}

fn category_totals_key(until_ms: u64, category: u64) -> u128 {
    u128::from(until_ms) << 64 | u128::from(category)
}

/// Adds the lines of a closing order to the totals of the current period.
pub(super) fn add_order_to_category_totals(
    context: &mut Context<'_, '_>,
    buyer: &AccountId,
    lines: &[Line],
    charges: &Charges,
) {
    let length_ms = context.parameter(&REPORT_PERIOD).saturating_mul(1000);
    let until_ms = period_end(context.time.0, length_ms);

    let mut categories = BTreeMap::<u64, (u64, u64)>::new();
    for (line, paid) in lines
        .iter()
        .zip(charges.shares(lines, Line::kept))
        .filter(|(line, _)| line.kept() > 0)
    {
        let (units, sales) = categories.entry(line.category).or_default();
        *units = units.saturating_add(line.kept().into());
        *sales = sales.saturating_add(paid);
    }

    let mut has_group = false;
    for (category, (units, sales)) in categories {
        let at = category_totals_key(until_ms, category);
        let mut totals = context
            .get(&CATEGORY_TOTALS, &Position(at))
            .unwrap_or_default();
        totals.units = totals.units.saturating_add(units);
        totals.sales = totals.sales.saturating_add(sales);

        if context.get(&COUNTED_BUYERS, &(at, *buyer)).is_none() {
            context.put(&COUNTED_BUYERS, &(at, *buyer), &());
            totals.buyers = totals.buyers.saturating_add(1);
            if totals.buyers == MIN_GROUP {
                context.put(&REPORTABLE_CATEGORIES, &Position(at), &());
                has_group = true;
            }
        }
        context.put(&CATEGORY_TOTALS, &Position(at), &totals);
    }

    if has_group {
        context.put(
            &REPORTABLE_PERIODS,
            &Position((!until_ms).into()),
            &(until_ms.saturating_sub(length_ms), until_ms),
        );
    }
}

/// Buys a report. Buying it again costs nothing.
pub(super) fn buy_report(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    until_ms: u64,
    limit: u64,
) -> Outcome {
    merchant.check_active_as(Role::Merchant)?;
    let key = (merchant.account, until_ms);
    let payer = context.sender;
    context
        .get(&REPORTABLE_PERIODS, &Position((!until_ms).into()))
        .filter(|_| until_ms <= context.time.0)
        .ok_or(Error::NoReport)?;

    let price = if context.get(&PURCHASED_REPORTS, &key).is_some() {
        0
    } else {
        context.parameter(&REPORT_PRICE)
    };
    ensure(price <= limit, Error::TermsChanged)?;

    context.put(&PURCHASED_REPORTS, &key, &());
    growth::add_to_monthly_statements(
        context,
        [(merchant.account, Heading::ReportsBought, price)],
    )?;
    pay_income(context, &payer, None, price)
}

/// Returns the newest reports that have ended by a time.
pub(super) fn list_market_reports(
    state: Reader<'_>,
    merchant: AccountId,
    at_ms: u64,
) -> Result<Vec<Report>, StateError> {
    let price = state.module_parameter(&REPORT_PRICE)?.0;
    let report = |(from_ms, until_ms)| {
        Ok(Report {
            from_ms,
            until_ms,
            price,
            is_bought: state
                .get(&PURCHASED_REPORTS, &(merchant, until_ms))?
                .is_some(),
        })
    };

    read_page(
        state,
        &REPORTABLE_PERIODS,
        (!at_ms).into()..=u64::MAX.into(),
        MAX_REPORTS_PER_RESPONSE,
    )?
    .into_iter()
    .map(report)
    .collect()
}

/// Returns a report's groups with the highest sales first, or `None` if the merchant has not bought it.
pub(super) fn read_report(
    state: Reader<'_>,
    merchant: AccountId,
    until_ms: u64,
) -> Result<Option<Vec<Group>>, StateError> {
    if state
        .get(&PURCHASED_REPORTS, &(merchant, until_ms))?
        .is_none()
    {
        return Ok(None);
    }

    let mut groups = Vec::new();
    for (at, ()) in state.scan(
        &REPORTABLE_CATEGORIES,
        category_totals_key(until_ms, 0)..=category_totals_key(until_ms, u64::MAX),
        MAX_CATEGORIES_PER_REPORT,
    )? {
        let found = state
            .get(&CATEGORIES, &Position((at.0 as u64).into()))?
            .zip(state.get(&CATEGORY_TOTALS, &at)?);
        groups.extend(found.map(
            |(
                category,
                CategoryTotals {
                    buyers,
                    units,
                    sales,
                },
            )| Group {
                category: category.name,
                buyers,
                units,
                sales,
            },
        ));
    }

    groups.sort_by_key(|group| std::cmp::Reverse(group.sales));
    Ok(Some(groups))
}
