//! A merchant's figures by day: points issued, redeemed and outstanding, and active and returning members.

use std::collections::{BTreeMap, BTreeSet};

use wmall_chain_api::{ActivityFilter, ChainApiClient, Direction, Feed};
use wmall_chain_runtime::points::{Act, Customer, Event, Program};
use wmall_ledger::{AssetId, LedgerEvent, Receipt, Transaction, decode, encode};
use wmall_pages::{Block, Plot, Shape, show_time};
use wmall_runtime::clock::now_ms;

use crate::error::Result;
use crate::language::{is_chinese, tr, translate_text};
use crate::pages::history::DAY_MS;
use crate::site::Visit;

/// Maximum number of transactions, and of events, from which the charts are computed.
const MAX_CHARTED_TRANSACTIONS: usize = 10_000;
const MAX_CHARTED_EVENTS: usize = 400_000;
/// Maximum size of the transactions that are searched for claims of vouchers.
const MAX_VOUCHER_SCAN_BYTES: usize = 8 << 20;

/// The totals of one UTC day. `redeemed` counts all burnt units: redemptions, sales for POINT, and
/// refunds.
#[derive(Debug, Default, PartialEq, Eq)]
struct DayTotals {
    issued: u64,
    redeemed: u64,
    /// The number of till entries of each customer.
    customers: BTreeMap<Vec<u8>, u32>,
}

impl DayTotals {
    fn add(&mut self, points_asset: AssetId, receipt: &Receipt) {
        for event in receipt.ledger_events() {
            match event {
                LedgerEvent::Issue { asset, units, .. } if asset == points_asset => {
                    self.issued = self.issued.saturating_add(units)
                }
                LedgerEvent::Burn { asset, units, .. } if asset == points_asset => {
                    self.redeemed = self.redeemed.saturating_add(units)
                }
                _ => {}
            }
        }

        for event in Event::of(receipt) {
            if let Event::Recorded { customer, .. } = event {
                *self.customers.entry(encode(&customer)).or_default() += 1;
            }
        }
    }
}

/// Returns, for each day, its start time and its numbers of active and of returning customers. A
/// customer is active if a till recorded an entry for it that day. It is returning if it also has
/// an earlier entry in `days`, even on the same day.
fn daily_active_and_returning_counts(days: &BTreeMap<u64, DayTotals>) -> Vec<(u64, usize, usize)> {
    let mut seen = BTreeSet::new();
    let count = |(start, day): (&u64, &DayTotals)| {
        let returning = day
            .customers
            .iter()
            .filter(|(customer, entries)| !seen.insert((*customer).clone()) || **entries > 1);
        (*start, day.customers.len(), returning.count())
    };
    days.iter().map(count).collect()
}

/// Moves the till entries of each voucher claimed since `start` to the wallet that claimed it. A
/// voucher has its own account, so it would otherwise count as a separate customer.
async fn attribute_vouchers_to_claimants(
    visit: &Visit<'_>,
    program: &Program,
    start: u64,
    days: &mut BTreeMap<u64, DayTotals>,
) -> Result<()> {
    let mut filter = ActivityFilter::default();
    let is_wallet = |customer: &Vec<u8>| matches!(decode(customer), Ok(Customer::Account(_)));
    let has_wallets = days.values().any(|day| day.customers.keys().any(is_wallet));
    let mut bytes = 0;

    for _ in 0..if has_wallets {
        MAX_CHARTED_TRANSACTIONS / 100
    } else {
        0
    } {
        let page = visit
            .rpc
            .activity(Feed::Account(program.merchant.into()), filter, 100)
            .await?;
        for entry in &page.entries {
            let Some(encoded) = &entry.transaction else {
                continue;
            };
            bytes += encoded.0.len();
            let unsigned = decode::<Transaction>(&encoded.0)?.unsigned;
            if let Some(Act::Claim { voucher, .. }) = Act::of(&unsigned.body)
                && decode::<Receipt>(&entry.receipt.0)?.code == 0
            {
                let [from, to] =
                    [voucher, unsigned.sender].map(|account| encode(&Customer::Account(account)));
                for day in days.values_mut() {
                    if let Some(entries) = day.customers.remove(&from) {
                        *day.customers.entry(to.clone()).or_default() += entries;
                    }
                }
            }
        }

        filter.before = page.next.filter(|_| {
            page.entries
                .last()
                .is_some_and(|last| last.time_ms >= start)
        });
        if filter.before.is_none() || bytes > MAX_VOUCHER_SCAN_BYTES {
            break;
        }
    }
    Ok(())
}

/// Builds the content of a merchant's three chart sections: points issued and redeemed, points
/// outstanding, and active and returning members.
pub(crate) async fn merchant_chart_sections(
    visit: &Visit<'_>,
    program: &Program,
    day_count: u64,
) -> Result<[Vec<Block>; 3]> {
    if visit.status.first_indexed.is_none() {
        return Ok([(); 3].map(|()| {
            vec![Block::text(
                "No validator keeps a transaction index, so there is no chart.",
            )]
        }));
    }

    let end = (now_ms().max(visit.status.block_time_ms) / DAY_MS + 1) * DAY_MS;
    let start = end - day_count * DAY_MS;
    let asset = program.asset;
    let scale = 10f64.powi(program.decimals.into());

    let mut days = BTreeMap::<u64, DayTotals>::new();
    let mut supply = Vec::new();
    let mut filter = ActivityFilter::default();
    let mut read = 0;
    let mut events = 0;
    let mut opening_supply = None;
    let mut truncated_at_ms = None;

    loop {
        let page = visit
            .rpc
            .activity(Feed::Supply(asset.0), filter, 100)
            .await?;
        for entry in page.entries.iter().filter(|entry| entry.time_ms >= start) {
            let receipt: Receipt = decode(&entry.receipt.0)?;
            let day = entry.time_ms - entry.time_ms % DAY_MS;
            if let Some((change, after)) = entry
                .changes
                .first()
                .and_then(|change| Some((change, change.balance?)))
            {
                // Entries come newest first, so the first entry seen for a day has the day's
                // closing supply.
                supply.extend(
                    supply
                        .last()
                        .is_none_or(|(last, _)| *last != day)
                        .then_some((day, after as f64 / scale)),
                );
                opening_supply = Some(if change.direction == Direction::In {
                    after.saturating_sub(change.units)
                } else {
                    after.saturating_add(change.units)
                });
            }

            days.entry(day).or_default().add(asset, &receipt);
            read += 1;
            events += receipt.events.len();
        }

        let last_ms = page.entries.last().map_or(0, |last| last.time_ms);
        filter.before = page.next.filter(|_| last_ms >= start);
        if filter.before.is_some()
            && (read >= MAX_CHARTED_TRANSACTIONS || events >= MAX_CHARTED_EVENTS)
        {
            truncated_at_ms = Some(last_ms);
        }
        if filter.before.is_none() || truncated_at_ms.is_some() {
            break;
        }
    }

    attribute_vouchers_to_claimants(visit, program, start, &mut days).await?;
    let opening = opening_supply
        .or(visit.names.assets.get(&asset).map(|asset| asset.supply))
        .unwrap_or(0);
    supply.push((
        truncated_at_ms.map_or(start, |ms| ms - ms % DAY_MS),
        opening as f64 / scale,
    ));
    supply.reverse();

    let symbol = visit.names.symbol(asset);
    let chart = |key, unit: &str, shape, series| {
        let series = Vec::into_iter(series)
            .map(|(name, points)| (translate_text(name), points))
            .collect();
        Block::Chart(Plot {
            key,
            unit: translate_text(unit).into(),
            shape,
            span_ms: (start, end),
            series,
        })
    };
    let daily_series = |figure: fn(&DayTotals) -> u64| {
        days.iter()
            .map(|(start, day)| (*start, figure(day) as f64 / scale))
            .collect()
    };
    let (active, returning) = daily_active_and_returning_counts(&days)
        .into_iter()
        .map(|(day, active, back)| ((day, active as f64), (day, back as f64)))
        .unzip();

    let truncation_notice = truncated_at_ms.map(|ms| {
        Block::Notice(tr!(
            "The charts cover only the latest {} transactions, since {}.",
            read,
            show_time(ms)
        ))
    });
    let points = chart(
        "points_by_day",
        &symbol,
        Shape::Days,
        vec![
            ("issued", daily_series(|day| day.issued)),
            ("redeemed", daily_series(|day| day.redeemed)),
        ],
    );
    Ok([
        [
            points,
            Block::text("Redeemed points include those sold for POINT or taken back by a refund."),
        ]
        .into_iter()
        .chain(truncation_notice)
        .collect(),
        vec![chart(
            "supply_by_day",
            &symbol,
            Shape::Steps,
            vec![("outstanding", supply)],
        )],
        vec![
            chart(
                "members_by_day",
                "members",
                Shape::Days,
                vec![
                    ("active", active),
                    (
                        if is_chinese() {
                            "returning customers"
                        } else {
                            "returning"
                        },
                        returning,
                    ),
                ],
            ),
            Block::text(
                "An active member has a till entry on that day. A returning one has an earlier entry in this period too.",
            ),
        ],
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_entry_makes_member_returning() {
        let day = |entries: &[(u8, u32)]| DayTotals {
            customers: entries
                .iter()
                .map(|(id, count)| (vec![*id], *count))
                .collect(),
            ..DayTotals::default()
        };
        let days = BTreeMap::from([
            (1, day(&[(1, 1), (2, 2)])),
            (2, day(&[(1, 1), (2, 1), (3, 1)])),
        ]);
        assert_eq!(
            daily_active_and_returning_counts(&days),
            [(1, 2, 1), (2, 3, 2)]
        );
    }
}
