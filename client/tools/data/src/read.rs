//! Reads the inputs of a shop's insights from one validator, unverified.

use std::collections::BTreeMap;

use wmall_base::clock::now_ms;
use wmall_chain_api::{ActivityFilter, ChainApiClient, Feed};
use wmall_chain_runtime::mall::{Movement, Order, OrderDetails, OrderState, Query, StockRecord};
use wmall_chain_runtime::points::{Act, Change, Event};
use wmall_client::{ChainClient, ChainError};
use wmall_ledger::{AccountId, DAY_MS, LedgerEvent, Receipt, Transaction, Unsigned, decode};

use crate::alerts::{ALERT_WINDOW_DAYS, Alert, AlertKind, BASELINE_DAYS, ShopActivity};
use crate::customers::Purchase;
use crate::forecast::RedemptionForecast;
use crate::funnel::Funnel;

const MAX_ORDER_LINES: usize = 2_000_000;
const MAX_PURCHASES: usize = 200_000;
/// Maximum number of requests for one list.
const MAX_PAGES_PER_LIST: usize = 1000;
const FORECAST_HISTORY_DAYS: u64 = 84;

/// Reads the insights of one merchant. The client needs a token of the merchant, of its staff or of
/// an auditor. All methods fail with the [common errors](ChainClient#errors).
#[derive(Clone, Copy)]
pub struct Insights<'a> {
    /// The chain.
    pub chain: &'a ChainClient,
    /// The merchant.
    pub merchant: AccountId,
}

/// A result computed from a shop's activity, with the cutoff time if older activity had to be left
/// out.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Recent<T> {
    /// The result.
    pub result: T,
    /// The time before which inputs were omitted, because there was too much to read or the index
    /// does not reach back far enough. `None` if nothing was omitted.
    pub cut_ms: Option<u64>,
}

fn days_ago(days: u64) -> u64 {
    (now_ms() / DAY_MS).saturating_sub(days) * DAY_MS
}

/// Returns each change to points that a till's transaction recorded, with its amount in base units.
/// Entries that the ledger ignored as repeats are omitted. Returns `None` unless the transaction
/// records entries for `wanted_merchant`.
fn recorded_entries(
    unsigned: &Unsigned,
    receipt: &Receipt,
    wanted_merchant: AccountId,
) -> Option<Vec<(Change, u64)>> {
    let Act::Record { merchant, entries } = Act::of(&unsigned.body)? else {
        return None;
    };

    let results = Event::of(receipt).filter_map(|event| match event {
        Event::Recorded { units, .. } => Some(Some(units)),
        Event::Repeated { .. } => Some(None),
        _ => None,
    });
    (merchant == wanted_merchant).then(|| {
        entries
            .into_iter()
            .zip(results)
            .filter_map(|(entry, units)| Some((entry.change, units?)))
            .collect()
    })
}

/// Whether a transaction burns points for a reason other than a customer's redemption. Claiming a
/// voucher burns points to settle a debt, and the council burns the points of a retired listing.
fn burns_without_redeeming(unsigned: &Unsigned) -> bool {
    unsigned.sender == wmall_ledger::council()
        || matches!(Act::of(&unsigned.body), Some(Act::Claim { .. }))
}

impl Insights<'_> {
    /// Returns the closed orders that are not pruned. For a large shop, only the newest are
    /// returned, up to 200,000 orders or two million order lines.
    pub async fn purchases(self) -> Result<Recent<Vec<Purchase>>, ChainError> {
        let mut result = Vec::new();
        let mut line_count = 0;
        let mut until_ms = u64::MAX;

        // The chain lists orders oldest first, but the newest must be kept if there are too many.
        // So read one time window after another, going back from the present.
        for from_ms in [1, 7]
            .into_iter()
            .chain((30..400).step_by(30))
            .map(days_ago)
            .chain([0])
        {
            let len_before_window = result.len();
            let mut fits = true;
            let visit = |closed_ms, OrderDetails { order, lines, .. }| {
                let at_ms = order.entered_ms(OrderState::Placed).unwrap_or(closed_ms);
                let products = lines
                    .iter()
                    .filter(|line| line.kept() > 0)
                    .map(|line| line.product)
                    .collect();
                result.extend((order.kept() > 0).then(|| Purchase {
                    buyer: order.buyer,
                    at_ms,
                    value: order.kept(),
                    products,
                }));

                line_count += lines.len().max(1);
                fits = line_count <= MAX_ORDER_LINES && result.len() <= MAX_PURCHASES;
                fits
            };
            self.chain
                .each_sale(self.merchant, from_ms..until_ms, 0, visit)
                .await?;

            if !fits {
                result.truncate(len_before_window);
                return Ok(Recent {
                    result,
                    cut_ms: Some(until_ms.min(now_ms())),
                });
            }
            until_ms = from_ms;
        }

        Ok(Recent {
            result,
            cut_ms: None,
        })
    }

    /// Visits the orders placed since `since_ms`, newest first. If `MAX_PAGES_PER_LIST` is reached, returns
    /// the time of the oldest order visited.
    async fn visit_orders(
        self,
        since_ms: u64,
        mut visit: impl FnMut(&Order),
    ) -> Result<Option<u64>, ChainError> {
        let placed_ms = |order: &Order| order.entered_ms(OrderState::Placed).unwrap_or(0);
        let mut last = None::<Order>;
        for _ in 0..MAX_PAGES_PER_LIST {
            let query = Query::Orders {
                merchant: self.merchant,
                only_open: false,
                before: last.map(|last| last.id),
            };
            let mut page: Vec<Order> = self.chain.mall(query).await?;
            page.retain(|order| placed_ms(order) >= since_ms);
            page.iter().for_each(&mut visit);

            last = page.pop();
            if last.is_none() {
                break;
            }
        }

        Ok(last.as_ref().map(placed_ms))
    }

    /// Like [`Self::visit_orders`], for the transactions and scheduled actions of a feed.
    async fn visit_feed(
        self,
        feed: Feed,
        since_ms: u64,
        mut visit: impl FnMut(u64, Option<&Unsigned>, &Receipt),
    ) -> Result<Option<u64>, ChainError> {
        let rpc = self.chain.any_indexed(0).await?;
        let mut filter = ActivityFilter::default();
        let mut oldest_ms = u64::MAX;

        for _ in 0..MAX_PAGES_PER_LIST {
            let page = rpc.activity(feed, filter, 100).await?;
            for entry in page.entries {
                oldest_ms = entry.time_ms;
                if oldest_ms < since_ms {
                    return Ok(None);
                }

                let transaction = entry
                    .transaction
                    .map(|bytes| decode::<Transaction>(&bytes.0))
                    .transpose()?;
                visit(
                    oldest_ms,
                    transaction.as_ref().map(|sent| &sent.unsigned),
                    &decode(&entry.receipt.0)?,
                );
            }

            let Some(next) = page.next else {
                let first = if page.first_indexed > 1 {
                    self.chain.block(Some(page.first_indexed)).await?.time_ms
                } else {
                    0
                };
                return Ok((first > since_ms).then_some(first));
            };
            filter.before = Some(next);
        }

        Ok(Some(oldest_ms))
    }

    /// Returns the funnel of the orders that were placed today and on the `days` before.
    pub async fn funnel(self, days: u64) -> Result<Recent<Funnel>, ChainError> {
        let mut result = Funnel::default();
        let cut_ms = self
            .visit_orders(days_ago(days), |order| result.add(order))
            .await?;
        Ok(Recent { result, cut_ms })
    }

    /// Forecasts redemptions from the last twelve weeks. A validator must keep a transaction index.
    pub async fn forecast(self) -> Result<Recent<RedemptionForecast>, ChainError> {
        let points = self.chain.points(&self.merchant).await?.asset;

        let mut days = BTreeMap::<u64, u64>::new();
        let visit = |at_ms, unsigned: Option<&Unsigned>, receipt: &Receipt| {
            let sum = days.entry(at_ms / DAY_MS).or_default();
            *sum = match unsigned
                .and_then(|unsigned| recorded_entries(unsigned, receipt, self.merchant))
            {
                Some(all) => all
                    .iter()
                    .filter(|(change, _)| matches!(change, Change::Redeem { .. }))
                    .fold(*sum, |sum, (_, units)| sum.saturating_add(*units)),
                None if unsigned.is_some_and(burns_without_redeeming) => *sum,
                None => receipt
                    .ledger_events()
                    .fold(*sum, |sum, event| match event {
                        LedgerEvent::Burn { asset, units, .. } if asset == points => {
                            sum.saturating_add(units)
                        }
                        _ => sum,
                    }),
            };
        };
        let cut_ms = self
            .visit_feed(
                Feed::Supply(points.0),
                days_ago(FORECAST_HISTORY_DAYS + 1),
                visit,
            )
            .await?;

        let today = now_ms() / DAY_MS;
        // The oldest day may be incomplete.
        let first = days.keys().next().map_or(today, |oldest| oldest + 1);
        let history =
            Vec::from_iter((first..today).map(|day| days.get(&day).copied().unwrap_or(0)));

        Ok(Recent {
            result: RedemptionForecast::new(&history, today * DAY_MS),
            cut_ms,
        })
    }

    /// Returns the alerts of the last seven days, newest first. A validator must keep a transaction index.
    pub async fn alerts(self) -> Result<Recent<Vec<Alert>>, ChainError> {
        let merchant = self.merchant;
        let mut activity = ShopActivity::default();

        let visit = |at_ms, unsigned: Option<&Unsigned>, receipt: &Receipt| {
            let Some(unsigned) = unsigned else { return };
            for (change, units) in recorded_entries(unsigned, receipt, merchant).unwrap_or_default()
            {
                activity.add_entry(at_ms, unsigned.sender, &change, units);
            }
        };
        let feed_cut = self
            .visit_feed(
                Feed::Account(merchant.into()),
                days_ago(ALERT_WINDOW_DAYS + BASELINE_DAYS),
                visit,
            )
            .await?;

        let orders_cut = self
            .visit_orders(days_ago(90), |order| activity.add_order(order))
            .await?;

        let mut before = None;
        for _ in 0..if self.chain.protocol().await? >= 4 {
            MAX_PAGES_PER_LIST
        } else {
            0
        } {
            let page: Vec<StockRecord> = self
                .chain
                .mall(Query::StockRecords { merchant, before })
                .await?;
            for record in page
                .iter()
                .filter(|record| record.movement == Movement::WriteOff)
            {
                let units = record
                    .lines
                    .iter()
                    .map(|line| u64::from(line.quantity))
                    .sum();
                activity.add(AlertKind::HighWriteOffs, record.at_ms, record.by, units);
            }

            let Some(last) = page.last() else { break };
            before = Some(last.number);
        }

        Ok(Recent {
            result: activity.alerts(now_ms()),
            cut_ms: feed_cut.max(orders_cut),
        })
    }
}
