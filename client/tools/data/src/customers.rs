//! Customer segments by recency, frequency and value, and retention by cohort.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::Decimal;
use wmall_ledger::{AccountId, DAY_MS};

/// A closed order that was not completely returned or refunded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Purchase {
    /// The buyer.
    pub buyer: AccountId,
    /// When the order was placed, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// The units of POINT that were not refunded.
    pub value: u64,
    /// The ids of the products that were kept.
    pub products: Vec<u32>,
}

/// A marketing segment, chosen from a customer's scores of 1 to 5 for recency, frequency and value.
/// A customer belongs to the first variant whose condition holds.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "CustomerSegment")]
#[non_exhaustive]
pub enum Segment {
    /// One order, and a recency of 4 or more.
    Newcomer,
    /// All scores are 4 or more.
    Champion,
    /// Several orders, and a recency and a frequency of 3 or more.
    Loyal,
    /// A recency of 3 or more.
    Occasional,
    /// A frequency or a value of 4 or more.
    AtRisk,
    /// All others.
    Dormant,
}

/// A customer's figures, with scores from 1 to 5.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct CustomerScore {
    /// The buyer.
    pub account: AccountId,
    /// Whole days since the last order.
    pub days: u64,
    /// Number of orders.
    pub orders: u64,
    /// The total value of the orders, in units of POINT.
    #[serde(with = "Decimal")]
    pub spent: u64,
    /// The recency score. It is 5 right after an order, and drops by 1 when 30, 60, 120 and 240
    /// days have passed since the last order.
    pub recency: u8,
    /// The customer's quintile by number of orders. Tied customers share their middle rank.
    pub frequency: u8,
    /// The customer's quintile by amount spent.
    pub value: u8,
    /// The group that follows from the scores.
    pub segment: Segment,
}

/// The customers of one segment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct SegmentTotal {
    /// The segment.
    pub segment: Segment,
    /// Number of customers.
    pub customers: u64,
    /// Number of their orders.
    pub orders: u64,
    /// The total value of the orders, in units of POINT.
    #[serde(with = "Decimal")]
    pub spent: u64,
}

/// Returns the quintile of `own` in `sorted`, from 1 to 5. Ties share their middle rank.
fn quintile(sorted: &[u64], own: u64) -> u8 {
    let ranks = sorted.partition_point(|other| *other < own)
        + sorted.partition_point(|other| *other <= own);
    (1 + 5 * ranks / (2 * sorted.len())) as u8
}

/// Scores each buyer as of `now_ms`. The highest spender comes first.
pub fn scores(purchases: &[Purchase], now_ms: u64) -> Vec<CustomerScore> {
    let mut buyers = BTreeMap::<AccountId, [u64; 3]>::new();
    for purchase in purchases {
        let [last_ms, orders, spent] = buyers.entry(purchase.buyer).or_default();
        *last_ms = purchase.at_ms.max(*last_ms);
        *orders += 1;
        *spent = spent.saturating_add(purchase.value);
    }

    let [by_orders, by_value] = [1, 2].map(|column| {
        let mut all = Vec::from_iter(buyers.values().map(|figures| figures[column]));
        all.sort_unstable();
        all
    });

    let mut all = Vec::from_iter(
        buyers
            .into_iter()
            .map(|(account, [last_ms, orders, spent])| {
                let days = now_ms.saturating_sub(last_ms) / DAY_MS;
                let recency = 5 - [30, 60, 120, 240].partition_point(|limit| *limit <= days) as u8;
                let frequency = quintile(&by_orders, orders);
                let value = quintile(&by_value, spent);
                let segment = match (recency, frequency, value) {
                    (4.., ..) if orders == 1 => Segment::Newcomer,
                    (4.., 4.., 4..) => Segment::Champion,
                    (3.., 3.., _) if orders > 1 => Segment::Loyal,
                    (3.., ..) => Segment::Occasional,
                    (_, 4.., _) | (_, _, 4..) => Segment::AtRisk,
                    _ => Segment::Dormant,
                };

                CustomerScore {
                    account,
                    days,
                    orders,
                    spent,
                    recency,
                    frequency,
                    value,
                    segment,
                }
            }),
    );

    all.sort_by_key(|score| std::cmp::Reverse(score.spent));
    all
}

/// Returns the totals of each non-empty segment.
pub fn segments(scores: &[CustomerScore]) -> Vec<SegmentTotal> {
    let mut all = BTreeMap::new();
    for &CustomerScore {
        segment,
        orders,
        spent,
        ..
    } in scores
    {
        let total = all.entry(segment).or_insert(SegmentTotal {
            segment,
            customers: 0,
            orders: 0,
            spent: 0,
        });
        total.customers += 1;
        total.orders += orders;
        total.spent = total.spent.saturating_add(spent);
    }

    all.into_values().collect()
}

/// The customers whose first order was in one calendar month, in UTC.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Cohort {
    /// The month of the customers' first order, such as `2026-01`.
    pub month: String,
    /// How many of the cohort's customers ordered in `month`, and in each later month up to now.
    pub active: Vec<u64>,
}

impl Cohort {
    /// Returns the percentage of the cohort that ordered in each later month.
    pub fn retention(&self) -> impl Iterator<Item = u64> {
        self.active
            .iter()
            .skip(1)
            .map(|count| 100 * count / self.active[0])
    }
}

/// Returns the calendar month in UTC, counted from January of year 0.
fn months_since_year_zero(at_ms: u64) -> usize {
    let at = time::UtcDateTime::from_unix_timestamp((at_ms / 1000) as i64)
        .unwrap_or(time::UtcDateTime::MAX);
    at.year() as usize * 12 + usize::from(u8::from(at.month())) - 1
}

/// Returns the cohorts, oldest first.
pub fn cohorts(purchases: &[Purchase], now_ms: u64) -> Vec<Cohort> {
    let visits = BTreeSet::from_iter(
        purchases
            .iter()
            .map(|one| (months_since_year_zero(one.at_ms.min(now_ms)), one.buyer)),
    );

    let mut first_months = BTreeMap::new();
    let mut all = BTreeMap::new();
    for (month, buyer) in visits {
        let first = *first_months.entry(buyer).or_insert(month);
        all.entry(first)
            .or_insert_with(|| vec![0; months_since_year_zero(now_ms) - first + 1])
            [month - first] += 1;
    }

    all.into_iter()
        .map(|(first, active)| Cohort {
            month: format!("{}-{:02}", first / 12, first % 12 + 1),
            active,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn customers_fall_into_their_segments_and_cohorts() {
        let orders = [
            (1, 0, 9),
            (1, 140, 9),
            (1, 141, 9),
            (2, 30, 90),
            (3, 31, 1),
            (4, 149, 2),
            (5, 60, 3),
        ];
        let all = orders.map(|(buyer, day, value)| Purchase {
            buyer: AccountId([buyer; 32]),
            at_ms: day * DAY_MS,
            value,
            products: Vec::new(),
        });

        let found = Vec::from_iter(
            scores(&all, 151 * DAY_MS)
                .iter()
                .map(|one| (one.account.0[0], one.segment)),
        );
        use Segment::*;
        assert_eq!(
            found,
            [
                (2, AtRisk),
                (1, Champion),
                (5, Occasional),
                (4, Newcomer),
                (3, Dormant)
            ]
        );

        assert_eq!(
            cohorts(&all, 151 * DAY_MS)[0],
            Cohort {
                month: "1970-01".into(),
                active: vec![2, 0, 0, 0, 1, 0]
            }
        );
    }
}
