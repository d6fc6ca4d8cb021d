//! Finds unusual activity of staff and unusual refunds in daily sums.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_runtime::mall::{Order, OrderState};
use wmall_chain_runtime::points::{Change, Customer};
use wmall_ledger::json::Decimal;
use wmall_ledger::{AccountId, DAY_MS};

/// Number of recent days that are checked for alerts.
pub(crate) const ALERT_WINDOW_DAYS: u64 = 7;
/// Number of days before each checked day that form its baseline.
pub(crate) const BASELINE_DAYS: u64 = 28;
const MIN_BASELINE_SAMPLES: usize = 5;

/// The kind of unusual activity that an alert reports. Each variant describes what the alert's
/// value measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum AlertKind {
    /// The units of points that a key awarded on a day.
    HighAwards,
    /// The units of points that a key took back.
    HighReversals,
    /// The units of points that a key redeemed for member numbers.
    HighRedemptions,
    /// The units of points that a member of staff awarded to its own account.
    AwardToSelf,
    /// The units of stock that a key wrote off.
    HighWriteOffs,
    /// The units of POINT that the shop refunded for shipped orders.
    HighRefunds,
    /// The number of a buyer's shipped orders with a refund, if there are at least three and they
    /// are the majority of its shipped orders.
    RepeatedRefunds,
}

impl AlertKind {
    /// Returns the number of decimals of an alert's figures. `points_decimals` is the number of decimals
    /// of the merchant's points.
    pub fn decimals(self, points_decimals: u8) -> u8 {
        match self {
            Self::HighRefunds => wmall_chain_runtime::point::POINT_DECIMALS,
            Self::HighWriteOffs | Self::RepeatedRefunds => 0,
            _ => points_decimals,
        }
    }
}

/// Unusual activity of one account on one day.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ShopAlert")]
#[non_exhaustive]
pub struct Alert {
    /// The start of the UTC day, in milliseconds since the Unix epoch.
    pub day_ms: u64,
    /// The kind of activity, which also determines the unit of `value` and `usual`.
    pub kind: AlertKind,
    /// The key, the shop or the buyer.
    pub account: AccountId,
    /// The day's figure.
    #[serde(with = "Decimal")]
    pub value: u64,
    /// The median of the earlier days, or 0 if there is none.
    #[serde(with = "Decimal")]
    pub usual: u64,
}

/// The daily sums and order statistics from which alerts are computed.
#[derive(Default)]
pub(crate) struct ShopActivity {
    /// The total of each kind of activity, keyed by that kind, the UTC day and the account.
    sums: BTreeMap<(AlertKind, u64, AccountId), u64>,
    /// For each buyer: the number of shipped orders, the number of these with a refund, and the day
    /// of the last refund.
    buyers: BTreeMap<AccountId, [u64; 3]>,
    /// The totals of the shipped orders.
    order_totals: Vec<u64>,
}

fn median(mut all: Vec<u64>) -> u64 {
    all.sort_unstable();
    all.get(all.len() / 2).copied().unwrap_or(0)
}

impl ShopActivity {
    pub(crate) fn add(&mut self, kind: AlertKind, at_ms: u64, account: AccountId, units: u64) {
        let sum = self
            .sums
            .entry((kind, at_ms / DAY_MS, account))
            .or_default();
        *sum = sum.saturating_add(units);
    }

    pub(crate) fn add_entry(&mut self, at_ms: u64, sender: AccountId, change: &Change, units: u64) {
        let kind = match change {
            Change::Award {
                customer: Customer::Account(to),
                ..
            } if *to == sender => AlertKind::AwardToSelf,
            Change::Award { .. } => AlertKind::HighAwards,
            Change::Redeem { .. } => AlertKind::HighRedemptions,
            _ => AlertKind::HighReversals,
        };
        self.add(kind, at_ms, sender, units);
    }

    /// Counts an order if it was shipped. Its refunds count on the day on which its last return or
    /// dispute ended.
    pub(crate) fn add_order(&mut self, order: &Order) {
        if order.entered_ms(OrderState::Shipped).is_none() {
            return;
        }

        let ended = order
            .history
            .windows(2)
            .rfind(|pair| matches!(pair[0].state, OrderState::Returning | OrderState::Disputed));
        let at_ms = ended
            .filter(|_| order.kept() > 0)
            .unwrap_or(&order.history)
            .last()
            .map_or(0, |change| change.at_ms);

        self.order_totals.push(order.total);
        let [shipped, refunded, day] = self.buyers.entry(order.buyer).or_default();
        *shipped += 1;
        if order.refunded > 0 {
            *refunded += 1;
            *day = (at_ms / DAY_MS).max(*day);
            self.add(
                AlertKind::HighRefunds,
                at_ms,
                order.merchant,
                order.refunded,
            );
        }
    }

    /// Returns the account's daily totals of `kind` in the `BASELINE_DAYS` before `day`. If there
    /// are fewer than `MIN_BASELINE_SAMPLES`, returns those of all accounts, or `None` if these are too few
    /// as well.
    fn baseline_samples(&self, kind: AlertKind, day: u64, account: AccountId) -> Option<Vec<u64>> {
        let start = |day| (kind, day, AccountId([0; 32]));
        let earlier = self
            .sums
            .range(start(day.saturating_sub(BASELINE_DAYS))..start(day));
        let own = earlier
            .clone()
            .filter(|((.., other), _)| *other == account)
            .map(|(_, sum)| *sum)
            .collect();

        [own, earlier.map(|(_, sum)| *sum).collect()]
            .into_iter()
            .find(|all: &Vec<u64>| all.len() >= MIN_BASELINE_SAMPLES)
    }

    /// Checks whether `value`, an account's total for one day, is unusually high. If so, returns
    /// the usual daily total, or 0 if `value` was judged by a fixed rule instead. Otherwise returns
    /// `None`.
    fn baseline_if_unusually_high(
        &self,
        kind: AlertKind,
        day: u64,
        account: AccountId,
        value: u64,
    ) -> Option<u64> {
        let Some(samples) = self
            .baseline_samples(kind, day, account)
            .filter(|_| kind != AlertKind::AwardToSelf)
        else {
            // Without a baseline, use a fixed rule. Any award to oneself is an alert. Refunds are
            // compared with three times the median order, and reversals with a usual day's awards.
            let limit = match kind {
                AlertKind::AwardToSelf => 0,
                AlertKind::HighRefunds => median(self.order_totals.clone()).saturating_mul(3),
                AlertKind::HighReversals => {
                    median(self.baseline_samples(AlertKind::HighAwards, day, account)?)
                }
                _ => return None,
            };
            return (value > limit).then_some(0);
        };

        let usual = median(samples.clone());
        let spread = median(samples.iter().map(|sum| sum.abs_diff(usual)).collect());
        (value
            > usual
                .saturating_mul(3)
                .max(usual.saturating_add(spread.saturating_mul(6))))
        .then_some(usual)
    }

    /// Returns the alerts of the last week, newest first.
    pub(crate) fn alerts(&self, now_ms: u64) -> Vec<Alert> {
        let is_recent = |day: u64| day + ALERT_WINDOW_DAYS > now_ms / DAY_MS;
        let high = self
            .sums
            .iter()
            .filter(|((_, day, _), _)| is_recent(*day))
            .filter_map(|(&(kind, day, account), &value)| {
                Some(Alert {
                    day_ms: day * DAY_MS,
                    kind,
                    account,
                    value,
                    usual: self.baseline_if_unusually_high(kind, day, account, value)?,
                })
            });

        let repeated = self
            .buyers
            .iter()
            .filter_map(|(&account, &[shipped, value, day])| {
                let alert = Alert {
                    day_ms: day * DAY_MS,
                    kind: AlertKind::RepeatedRefunds,
                    account,
                    value,
                    usual: 0,
                };
                (value >= 3 && 2 * value > shipped && is_recent(day)).then_some(alert)
            });

        let mut all = Vec::from_iter(high.chain(repeated));
        all.sort_by_key(|alert| std::cmp::Reverse(alert.day_ms));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spike_alerts_but_busy_till_does_not() {
        let [quiet, busy, new] = [1, 2, 3].map(|byte| AccountId([byte; 32]));
        let mut activity = ShopActivity::default();
        for day in 0..=30 {
            activity.add(
                AlertKind::HighAwards,
                day * DAY_MS,
                quiet,
                90 + day % 3 * 10,
            );
            activity.add(
                AlertKind::HighAwards,
                day * DAY_MS,
                busy,
                1000 + day % 7 * 200,
            );
        }
        assert_eq!(activity.alerts(30 * DAY_MS), []);

        activity.add(AlertKind::HighAwards, 30 * DAY_MS, quiet, 300);
        activity.add(AlertKind::HighAwards, 29 * DAY_MS, new, 50_000);
        activity.add(AlertKind::HighReversals, 28 * DAY_MS, busy, 5000);
        activity.add(AlertKind::HighReversals, 28 * DAY_MS, quiet, 20);
        let found = Vec::from_iter(
            activity
                .alerts(30 * DAY_MS)
                .iter()
                .map(|alert| (alert.account, alert.value)),
        );
        assert_eq!(found, [(quiet, 390), (new, 50_000), (busy, 5000)]);

        assert_eq!(activity.alerts(37 * DAY_MS), []);
    }
}
