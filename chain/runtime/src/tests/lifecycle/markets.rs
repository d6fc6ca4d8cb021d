//! The model's incidents in the currency markets: a trader who watches the reports, currencies that
//! stop being quoted, and a gateway's typing mistakes.

use super::*;
use crate::exchange::{Event as Traded, Price};
use crate::framework::helpers::module_events_in_receipt;
use crate::reserve::{Funds, foreign_gateways, gateways_unable_to_pay_out};
use crate::tests::fixtures::currencies::{
    CNY_RATE, Currencies, REPORTERS, SGD_RATE, attest_sgd, currency, post_rates, sgd, top_up_sgd,
};

/// Real daily moves against the euro, in basis points: the yen on 3 April 2025, and the pound on
/// 24 June 2016.
const DAILY_MOVES_BPS: [u64; 2] = [240, 530];
const TRADER: u8 = BOB;

impl World {
    /// Returns the POINT that a trade has cost or yielded, if the ledger has accepted it.
    fn trade(&mut self, body: Body) -> Option<u64> {
        (self.send(TRADER, body) == "ok").then_some(())?;
        module_events_in_receipt(11, self.last_receipt()).find_map(|event| match event {
            Traded::Bought { point, .. } | Traded::Sold { point, .. } => Some(point),
            _ => None,
        })
    }

    /// Lets a day pass, on which the reporters post these rates.
    fn next_day_at(&mut self, rates: [u64; 2]) {
        self.advance_time(DAY);
        self.report_rates(rates);
    }

    /// Brings both rates back to where they began, as fast as the daily bound allows.
    fn restore_exchange_rates(&mut self) {
        self.next_day_at([CNY_RATE, SGD_RATE]);
        while ["CNY", "SGD"]
            .iter()
            .any(|code| self.chain.exchange_rate(code).is_bounded)
        {
            self.next_day_at([CNY_RATE, SGD_RATE]);
        }
    }

    /// Has a trader buy points when it knows of a rise, and sell them once the rate has followed.
    pub(super) fn trade_around_reports(&mut self, _: u8) -> Option<()> {
        (self.has_currencies() && self.is_free(NOODLE_SHOP)).then_some(())?;
        self.restore_exchange_rates();
        let renewal = self.post_rate_in_cny(TRADER)?;
        (self.send(renewal.sender, renewal.body) == "ok").then_some(())?;
        self.advance_time(DAY);

        // The reporters' source is public, so the trader can also come before the first report.
        let decimals = self
            .state()
            .asset(points_asset_of(NOODLE_SHOP))
            .unwrap()?
            .decimals;
        let price = Price::new(self.current_points_price(NOODLE_SHOP), decimals, 10_000);
        let most = price.affordable(self.chain.deposit(NOODLE_SHOP).open.closing * 6 / 10)?;
        if self.trade(buy(NOODLE_SHOP, most)).is_some() {
            self.record_violation(Violation::DailyLossUnbounded, most);
            self.trade(sell(NOODLE_SHOP, most));
        }

        let risen = CNY_RATE + CNY_RATE * self.pick(&DAILY_MOVES_BPS)? / 10_000;
        let report = post_rates(
            self.chain.last_block_time_ms(),
            &[("CNY", risen), ("SGD", SGD_RATE)],
        );
        let mut costs = Vec::new();
        for reporter in REPORTERS {
            self.send_ok(reporter, report.clone());
            costs.extend(self.trade(buy(NOODLE_SHOP, 3000)));
        }

        for cost in costs {
            let proceeds = self.trade(sell(NOODLE_SHOP, 3000));
            if proceeds > Some(cost) {
                self.record_violation(Violation::TradedAtOutdatedRate, cost);
            }
        }
        Some(())
    }

    /// Has a merchant that has left take what it may, and then lets its currency rise. All holders
    /// must still be able to sell.
    pub(super) fn move_rate_after_leaving(&mut self, merchant: u8) {
        if self.foreign_rate(merchant).is_none() {
            return;
        }

        for position in self.positions(merchant) {
            if let Some(action) = position.action.filter(|action| action.module == 12) {
                self.send(merchant, action.body());
            }
        }
        let risen = self.chain.exchange_rate("CNY").price * 114 / 100;
        self.next_day_at([risen, self.chain.exchange_rate("SGD").price]);

        let asset = points_asset_of(merchant);
        let units = self
            .state()
            .asset(asset)
            .unwrap()
            .unwrap()
            .supply
            .to_string();
        let at_ms = self.chain.last_block_time_ms();
        let quote =
            json!({ "quote": { "from": account(merchant), "units": units, "at_ms": at_ms } });
        let value: String = self.chain.query_module("exchange", quote);
        if value.parse::<u64>().unwrap() > self.chain.deposit(merchant).open.closing {
            self.record_violation(Violation::RateMoveLeftHoldersShort, value);
        }
        self.restore_exchange_rates();
    }

    fn sgd_funds(&self) -> Option<Funds> {
        Some(foreign_gateways(self.state()).unwrap().pop()?.funds)
    }

    /// Has the foreign gateway mint, so that it holds money. Fails unless both gateways are free.
    fn fund_sgd_gateway(&mut self) -> Option<()> {
        (self.has_currencies() && GATEWAYS.iter().all(|who| self.is_free(*who))).then_some(())?;
        self.restore_exchange_rates();

        let attestation = self.attest_in_sgd(ALICE)?;
        (self.send(attestation.sender, attestation.body) == "ok").then_some(())
    }

    /// Lets both currencies go unquoted. The books must say so, and the money must find a way out.
    pub(super) fn stop_quoting_currencies(&mut self, _: u8) -> Option<()> {
        self.fund_sgd_gateway()?;
        self.advance_time(7 * DAY);

        let now_ms = self.chain.last_block_time_ms();
        let unreachable = gateways_unable_to_pay_out(self.state(), Some(now_ms)).unwrap();
        if !unreachable
            .iter()
            .any(|gateway| gateway.account == account(SECOND_GATEWAY))
        {
            self.record_violation(Violation::BackingMisreported, "a stale currency");
        }

        let listed = [currency("CNY", "¥"), currency("SGD", "S$")];
        if self.chain.protocol_version() > 5 {
            self.retire_currencies(&listed);
        }
        let result = self.send_transfer_of_reserves(SECOND_GATEWAY, GATEWAY, 50_000);
        if result != "ok" {
            self.record_violation(Violation::ReservesStuck, result);
        }

        for currency in listed {
            self.send_ok(COUNCIL, Currencies::List(currency).body());
        }
        self.restore_exchange_rates();
        Some(())
    }

    fn retire_currencies(&mut self, listed: &[crate::currencies::Currency]) {
        let was_foreign = self.foreign_rate(NOODLE_SHOP).is_some();
        for currency in listed {
            let currency = currency.code.clone();
            self.send_ok(COUNCIL, Currencies::Retire { currency }.body());
        }
        self.advance_time(1);

        if was_foreign && self.foreign_rate(NOODLE_SHOP).is_none() {
            let rate = self.chain.exchange_rate("CNY");
            for (_, price, _) in self
                .prices
                .iter_mut()
                .filter(|(who, ..)| *who == NOODLE_SHOP)
            {
                *price = rate.value(*price);
            }
        }
        if self.send(TRADER, sell(NOODLE_SHOP, 100)) == "stale_currency" {
            self.record_violation(Violation::CannotCashOut, "points in a retired currency");
        }
    }

    /// Has the foreign gateway type an attestation and a top-up a hundred times too large, and correct both.
    pub(super) fn mistype_foreign_amounts(&mut self, _: u8) -> Option<()> {
        self.fund_sgd_gateway()?;
        let is_latest = self.chain.protocol_version() > 5;
        let gateway = account(SECOND_GATEWAY);
        let really_held = self.sgd_funds()?.held + 1300 + 100;

        let reference = self.next_reference();
        (self.send(SECOND_GATEWAY, attest_sgd(ALICE, 130_000, &reference)) == "ok").then_some(())?;
        let correction = if is_latest {
            Reserve::CorrectForeign {
                gateway,
                reference,
                money: sgd(1300),
            }
        } else {
            let units = self.chain.exchange_rate("SGD").proceeds(1300);
            Reserve::Correct {
                gateway,
                reference,
                units,
            }
        };
        self.send_ok(SECOND_GATEWAY, correction.body());

        self.next_day_at([CNY_RATE, SGD_RATE * 87 / 100]);
        self.send_ok(SECOND_GATEWAY, top_up_sgd(10_000));
        let reference = self.next_reference();
        let correction = if is_latest {
            Reserve::Restate {
                gateway,
                recorded: sgd(10_000),
                held: sgd(100),
                reference,
            }
        } else {
            Reserve::TakeSurplus {
                money: sgd(9900),
                reference,
            }
        };
        self.send(SECOND_GATEWAY, correction.body());

        let held = self.sgd_funds()?.held;
        if held != really_held {
            self.record_violation(Violation::MistakeStays, format!("{held} for {really_held}"));
        }
        self.restore_exchange_rates();
        Some(())
    }
}
