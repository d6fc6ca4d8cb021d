//! The model's steps with currencies: reporters, foreign rates and prices, and a gateway that holds SGD.

use super::actions::{PlannedAction, action_that_may_fail};
use super::*;
use crate::exchange::{FOREIGN_RATES, ForeignRate};
use crate::tests::fixtures::currencies::{
    CNY_RATE, FOREIGN_CURRENCIES, Mall, PARITY, REPORTERS, SGD_RATE, attest_sgd,
    currency_decisions, open_shop, post_rates, set_foreign_rate, set_shop_currency, sgd,
    top_up_sgd,
};

impl World {
    pub(super) fn turn_currencies_on(&mut self) {
        for decision in currency_decisions() {
            self.send_ok(COUNCIL, decision);
        }
        self.report_rates([CNY_RATE, SGD_RATE]);
    }

    pub(super) fn has_currencies(&self) -> bool {
        let listed = self.state().get(&FOREIGN_CURRENCIES, &"SGD".into());
        listed.unwrap().is_some()
    }

    /// Has two honest reporters post these rates of CNY and SGD, and a third one lie.
    pub(super) fn report_rates(&mut self, [cny, sgd]: [u64; 2]) {
        if self.chain.has_report_of_today() {
            return;
        }

        let now_ms = self.chain.last_block_time_ms();
        let lie = self.pick(&[PARITY / 1000, PARITY * 1000]).unwrap();
        let [first, second, liar] = REPORTERS;

        for reporter in [first, second] {
            self.send_ok(reporter, post_rates(now_ms, &[("CNY", cny), ("SGD", sgd)]));
        }
        self.send_ok(liar, post_rates(now_ms, &[("CNY", lie), ("SGD", lie)]));
        self.advance_time(1);

        for (code, honest) in [("CNY", cny), ("SGD", sgd)] {
            let rate = self.chain.exchange_rate(code);
            if rate.price != honest && !rate.is_bounded {
                self.record_violation(Violation::LiarMovedRate, code);
            }
        }
    }

    /// Posts the last rates again, if currencies are on.
    pub(super) fn renew_exchange_rates(&mut self) {
        if self.has_currencies() {
            self.report_rates(["CNY", "SGD"].map(|code| self.chain.exchange_rate(code).price));
        }
    }

    /// Moves the exchange rates, and then checks that buying and selling points gains nothing.
    pub(super) fn move_exchange_rates(&mut self, who: u8) -> Option<PlannedAction> {
        self.has_currencies().then_some(())?;
        let percent = self.pick(&[93, 100, 107])?;
        self.advance_time(DAY);
        self.report_rates([CNY_RATE, SGD_RATE].map(|rate| rate * percent / 100));

        let merchant = self.pick(&MERCHANTS)?;
        let before = self.chain.balance_of(who, POINT);
        let is_round_trip = who != merchant
            && self.send(who, buy(merchant, 300)) == "ok"
            && self.send(who, sell(merchant, 300)) == "ok";
        if is_round_trip && self.chain.balance_of(who, POINT) > before {
            self.record_violation(Violation::RoundTripGained, merchant);
        }

        action_that_may_fail(who, buy(merchant, 100))
    }

    pub(super) fn foreign_rate(&self, merchant: u8) -> Option<ForeignRate> {
        let at = Position(points_asset_of(merchant).0.into());
        self.state().get(&FOREIGN_RATES, &at).unwrap()
    }

    /// Returns a merchant's price in the currency of its rate.
    pub(super) fn stated_price(&self, merchant: u8) -> u64 {
        let now_ms = self.chain.last_block_time_ms();
        self.foreign_rate(merchant).map_or_else(
            || self.current_points_price(merchant),
            |foreign| foreign.rate.at(now_ms).price,
        )
    }

    /// Returns the POINT that a seller gets at a price in the currency of the merchant's rate.
    pub(super) fn price_for_sellers(&self, merchant: u8, stated: u64) -> u64 {
        let has_left = self.member(merchant).status == Status::Revoked;
        if has_left && self.chain.protocol_version() > 5 && self.foreign_rate(merchant).is_some() {
            return self.current_points_price(merchant);
        }

        self.foreign_rate(merchant).map_or(stated, |foreign| {
            self.chain.exchange_rate(&foreign.currency).proceeds(stated)
        })
    }

    /// Builds the action that posts a price in the currency of the merchant's rate.
    pub(super) fn post_stated_price(&self, merchant: u8, price: u64) -> Body {
        match self.foreign_rate(merchant) {
            Some(foreign) => set_foreign_rate(merchant, &foreign.currency, price),
            None => set_rate(merchant, price, 80 * DAY),
        }
    }

    /// Has `NOODLE_SHOP` state its rate in CNY, or renew that rate.
    pub(super) fn post_rate_in_cny(&mut self, _: u8) -> Option<PlannedAction> {
        self.has_currencies().then_some(())?;
        let merchant = NOODLE_SHOP;

        if self.foreign_rate(merchant).is_none() {
            self.renew_exchange_rates();
            let rate = self.chain.exchange_rate("CNY");
            let price = rate.amount_worth(self.current_points_price(merchant));
            (self.send(merchant, set_foreign_rate(merchant, "CNY", price)) == "ok").then_some(())?;

            for (_, price, _) in self.prices.iter_mut().filter(|(who, ..)| *who == merchant) {
                *price = rate.amount_worth(*price);
            }
        }
        action_that_may_fail(
            merchant,
            self.post_stated_price(merchant, self.stated_price(merchant)),
        )
    }

    /// Has `TEA_SHOP` switch its shop between SGD and POINT, and list a product in the new currency.
    pub(super) fn change_shop_currency(&mut self, _: u8) -> Option<PlannedAction> {
        self.has_currencies().then_some(())?;
        let code = self.pick(&[Some("SGD"), None])?;
        (self.send(TEA_SHOP, set_shop_currency(code)) == "ok").then_some(())?;
        self.send(TEA_SHOP, open_shop());

        let listing = Mall::List {
            merchant: account(TEA_SHOP),
            products: vec![single_variant_listing("mug", 10_000, 100_000)],
        };
        let listing = match code {
            Some(code) => listing.in_currency(code.into()),
            None => listing,
        };
        action_that_may_fail(TEA_SHOP, listing.body())
    }

    pub(super) fn sgd_gap(&self) -> Option<u64> {
        let all = crate::reserve::foreign_gateways(self.state()).unwrap();
        all.first().map(|gateway| gateway.gap)
    }

    /// Has `SECOND_GATEWAY` attest SGD, after naming that currency or closing its gap.
    pub(super) fn attest_in_sgd(&mut self, who: u8) -> Option<PlannedAction> {
        self.has_currencies().then_some(())?;
        if self.sgd_gap().is_none() {
            self.renew_exchange_rates();
            let all = self
                .state()
                .scan(&crate::reserve::WITHDRAWALS, 0..=u128::MAX, usize::MAX);
            for (_, open) in all.unwrap() {
                self.send(
                    SECOND_GATEWAY,
                    Reserve::Decline {
                        withdrawal: open.id,
                    }
                    .body(),
                );
            }

            let at = Position(self.member(SECOND_GATEWAY).id.into());
            let books = self.state().get(&crate::reserve::GATEWAYS, &at).unwrap();
            let attested = books.map_or(0, |books| books.attested);
            let held = sgd(self.chain.exchange_rate("SGD").amount_worth(attested));
            self.send(SECOND_GATEWAY, Reserve::NameCurrency { held }.body());
        }

        if self.sgd_gap()? > 0 {
            let attestation = attest_sgd(who, 10_000, &self.next_reference());
            if self.send(SECOND_GATEWAY, attestation) == "ok" {
                self.record_violation(Violation::MintedWithGap, who);
            }
            self.close_sgd_gap();
        }
        action_that_may_fail(
            SECOND_GATEWAY,
            attest_sgd(who, STARTING_FUNDS, &self.next_reference()),
        )
    }

    pub(super) fn close_sgd_gap(&mut self) {
        if let Some(gap @ 1..) = self.sgd_gap() {
            let amount = self.chain.exchange_rate("SGD").amount_worth(gap);
            self.send(SECOND_GATEWAY, top_up_sgd(amount));
        }
    }

    /// Has both gateways sign a transfer, with its money if the protocol can state that.
    pub(super) fn send_transfer_of_reserves(&mut self, from: u8, to: u8, units: u64) -> String {
        let money = sgd(self.chain.exchange_rate("SGD").amount_worth(units));
        let money_of =
            |who| (who == SECOND_GATEWAY && self.sgd_gap().is_some()).then(|| money.clone());
        let [sent, received] = [from, to].map(money_of);

        let reference = self.next_reference();
        let transfer = match self.chain.protocol_version() {
            ..6 => Reserve::Transfer {
                to: account(to),
                units,
                reference,
            },
            _ => Reserve::TransferFunds {
                to: account(to),
                units,
                sent,
                received,
                reference,
            },
        };
        let unsigned = self.chain.signed_by(from, transfer.body()).unsigned;
        self.send_signed(unsigned, &[from, to])
    }

    /// Moves reserves between the gateways, with both signatures. Neither may be frozen or revoked.
    pub(super) fn transfer_reserves(&mut self, who: u8) -> Option<PlannedAction> {
        self.has_currencies().then_some(())?;
        let [from, to] = self.pick(&[GATEWAYS, [SECOND_GATEWAY, GATEWAY]])?;
        (self.send_transfer_of_reserves(from, to, 50_000) == "ok").then_some(())?;

        if !self.is_free(from) || !self.is_free(to) {
            self.record_violation(Violation::InactiveGatewayMovedReserves, from);
        }
        action_that_may_fail(who, self.withdrawal_action(10_000))
    }
}
