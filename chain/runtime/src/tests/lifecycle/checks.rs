//! The checks that run after each block, when a member leaves, and at the end of a run.

use super::actions::{ActionBuilder, party_number_of_account};
use super::*;
use crate::Statement;
use crate::bills::Act as Bills;
use crate::exchange::Act as Exchange;
use crate::framework::helpers::decode_module_action;
use crate::mall::Act as Mall;
use crate::reserve::GATEWAYS as GATEWAY_BOOKS;

/// The funds of frozen parties, and every party's balance of a frozen merchant's points, by owner
/// and asset.
type Holdings = BTreeMap<(u8, AssetId), u64>;

impl World {
    /// Returns a party's balance, including the funds that modules hold for it.
    fn balance_including_module_funds(&self, who: u8, asset: AssetId) -> u64 {
        let held = self.positions(who).into_iter().filter(|position| {
            position.asset == asset && !position.is_debt && !position.is_incoming
        });
        let visible =
            self.chain.balance_of(who, asset) + held.map(|position| position.units).sum::<u64>();

        match asset {
            POINT => visible + self.hidden_units(who) - self.units_sent_to_channel(who),
            _ => visible,
        }
    }

    pub(super) fn frozen_holdings(&self) -> Holdings {
        let mut all = Holdings::new();
        for &who in self.frozen.keys() {
            all.extend([POINT, WMALL].map(|asset| {
                (
                    (who, asset),
                    self.balance_including_module_funds(who, asset),
                )
            }));
            if MERCHANTS.contains(&who) {
                all.extend(PARTIES.map(|holder| {
                    (
                        (holder, points_asset_of(who)),
                        self.chain.balance_of(holder, points_asset_of(who)),
                    )
                }));
            }
        }
        all
    }

    /// Checks that the last block took nothing from the frozen holdings in `before`. Also checks
    /// the modules' invariants in every eighth block.
    pub(super) fn check_block(&mut self, before: &Holdings, sent: Option<&Transaction>) {
        let action = sent.map_or("a timer".into(), |sent| {
            crate::describe(&sent.unsigned.body)
        });
        let is_reversal = sent.is_some_and(|sent| {
            matches!(Points::of(&sent.unsigned.body), Some(Points::Record { .. }))
        });

        for ((who, asset), units) in self.frozen_holdings() {
            if before
                .get(&(who, asset))
                .is_some_and(|before| units < *before)
            {
                match asset {
                    POINT | WMALL => self.record_violation(
                        Violation::MoneyLeftFrozenParty,
                        format!("{who}: {action}"),
                    ),
                    _ if is_reversal => {}
                    _ => self.record_violation(Violation::FrozenPointsMoved, &action),
                }
            }
        }

        if self.chain.sequence.is_multiple_of(8) {
            let mut audited = self.chain.state.clone();
            audited.retain(|key, _| crate::is_audited(key));
            assert_eq!(crate::check_invariants(&audited), Ok(()), "{action}");
        }
    }

    /// Records a successful action, and reports a violation if the ledger should have rejected it.
    pub(super) fn check_success(&mut self, sender: u8, body: &Body) {
        if let Some(Act::Transfer { outputs, .. }) = Act::of(body) {
            let to = outputs[0].0;
            if crate::account_name(&to).is_some()
                && ![treasury(), wmall_ledger::fee_pot()].contains(&to)
            {
                self.record_violation(
                    Violation::PaymentCannotLeave,
                    crate::account_name(&to).unwrap(),
                );
            }
        }

        self.check_counter_step(sender, body);
        if let Some(Bills::Pay { bill, .. }) = Bills::of(body) {
            self.paid_bills.push(bill);
        }
        if let Some(Points::Record { entries, merchant }) = Points::of(body)
            && let Change::Award { .. } = entries[0].change
        {
            self.awards.push((
                party_number_of_account(&merchant),
                entries[0].reference.clone(),
            ));
        }

        // A merchant owes its customers the price that is in force when it posts a lower one. The old
        // price stays in force for a while, but a cut from before this test's final protocol version
        // is no debt.
        let is_post = matches!(
            decode_module_action(11, body),
            Some(Exchange::SetRate { .. } | Exchange::SetForeignRate { .. })
        );
        if is_post
            && MERCHANTS.contains(&sender)
            && self.chain.protocol_version() == self.last_protocol
        {
            self.prices.push((
                sender,
                self.stated_price(sender),
                self.chain.last_block_time_ms(),
            ));
        }
    }

    /// Returns the POINT that the parties' points of a merchant are worth at a price in the
    /// currency of its rate.
    fn value_of_points(&self, merchant: u8, price: u64) -> u64 {
        let units = PARTIES
            .map(|who| self.chain.balance_of(who, points_asset_of(merchant)))
            .into_iter()
            .sum();
        let decimals = self
            .state()
            .asset(points_asset_of(merchant))
            .unwrap()
            .unwrap()
            .decimals;

        crate::exchange::Price::new(self.price_for_sellers(merchant, price), decimals, 10_000)
            .proceeds(units)
            .unwrap()
    }

    pub(super) fn check_departure(&mut self, who: u8) {
        if GATEWAYS.contains(&who) {
            let books = self
                .state()
                .get(&GATEWAY_BOOKS, &Position(self.member(who).id.into()))
                .unwrap();
            if books.is_some_and(|books| books.attested > 0) {
                self.record_violation(Violation::GatewayLeftWithMoney, who);
            }
            return;
        }

        let is_recent = |(merchant, _, at_ms): &&(u8, u64, u64)| {
            *merchant == who && self.chain.last_block_time_ms() < at_ms + 30 * DAY
        };
        let price = self
            .prices
            .iter()
            .filter(is_recent)
            .map(|(_, price, _)| *price)
            .fold(self.stated_price(who), u64::max);

        let owed = self.value_of_points(who, price);
        if self.chain.deposit(who).open.closing < owed || price > self.stated_price(who) && owed > 0
        {
            self.record_violation(
                Violation::MerchantLeftShort,
                format!("{who} owes {owed} at {price}"),
            );
        }

        self.try_to_reclaim_awards_and_stake(who);
        self.move_rate_after_leaving(who);
        self.serve_cards_after_leaving(who);
    }

    /// Has a departed merchant try to reverse its awards and withdraw its stake at its customers'
    /// expense.
    pub(super) fn try_to_reclaim_awards_and_stake(&mut self, who: u8) {
        for (_, sale) in self
            .awards
            .clone()
            .into_iter()
            .rev()
            .filter(|(merchant, _)| *merchant == who)
            .take(2)
        {
            let reversal = record_till_entry(
                who,
                &self.next_reference(),
                Change::Reverse { sale, units: None },
            );
            if self.send(who, reversal) == "ok" {
                self.record_violation(Violation::LeaverTookPointsBack, who);
            }
        }

        let is_short = self.chain.deposit(who).open.closing
            < self.value_of_points(who, self.stated_price(who));
        let mut offered = self
            .positions(who)
            .into_iter()
            .flat_map(|position| position.action);
        let is_offered = offered.any(|action| action.body() == Mall::Unstake.body());

        match self.send(who, Mall::Unstake.body()).as_str() {
            "ok" if is_short => self.record_violation(Violation::LeaverTookStake, who),
            "ok" => {}
            rejection if is_offered => self.record_violation(Violation::DutyRejected, rejection),
            _ => {}
        }
    }

    pub(super) fn open_statements(&mut self) {
        self.history.clear();
        self.openings = PARTIES
            .map(|who| {
                (
                    who,
                    self.state().holding(&account(who), POINT).unwrap().unwrap(),
                )
            })
            .into();
    }

    /// Checks that the receipts since the chain's start lead from each party's opening balance to
    /// its current balance.
    pub(super) fn check_statements(&self) {
        for (who, opening) in &self.openings {
            let concerns = |receipt: &Receipt| {
                receipt
                    .ledger_events()
                    .any(|event| event.accounts().contains(&account(*who)))
            };
            let own = self
                .history
                .iter()
                .filter(|(.., receipt)| concerns(receipt))
                .cloned();

            let mut statement = Statement::new(account(*who), FEE_ASSET, *opening);
            statement
                .add_all(
                    own.map(|(time, transaction, receipt)| Served {
                        time,
                        transaction,
                        receipt,
                    })
                    .collect(),
                )
                .unwrap();

            let closing = self
                .state()
                .holding(&account(*who), POINT)
                .unwrap()
                .unwrap();
            assert!(
                statement
                    .finish(Time(self.chain.last_block_time_ms()), &closing)
                    .is_ok(),
                "party {who}"
            );
        }
    }

    fn close_positions(&mut self) {
        for who in PARTIES {
            for action in self
                .positions(who)
                .into_iter()
                .filter_map(|position| position.action)
            {
                if crate::check(&action.body(), self.chain.protocol_version()).is_ok() {
                    self.send(who, action.body());
                }
            }
        }
    }

    /// Unshields all notes, and returns all funds from both bridges. These positions have no closing action.
    fn recall_shielded_and_bridged_funds(&mut self) {
        let steps: [ActionBuilder; 5] = [
            Self::unshield,
            |world, _| world.settle_with_channel(false),
            Self::return_from_channel,
            Self::expire_on_evm,
            Self::burn_on_evm,
        ];
        for step in steps {
            for _ in 0..STEPS_PER_RUN {
                let Some(action) = step(self, ALICE) else {
                    break;
                };
                self.send_ok(action.sender, action.body);
            }
        }
    }

    fn sell_all_points(&mut self) {
        for merchant in MERCHANTS {
            let owed = self.value_of_points(merchant, self.stated_price(merchant));
            let funds =
                attest_gateway_deposit(merchant, 2 * owed + STARTING_FUNDS, &self.next_reference());
            self.send_ok(GATEWAY, funds);
            self.send_ok(merchant, deposit(merchant, 2 * owed + STARTING_FUNDS));
            self.send_ok(
                merchant,
                self.post_stated_price(merchant, self.stated_price(merchant)),
            );

            for who in PARTIES {
                let units = self.chain.balance_of(who, points_asset_of(merchant));
                let result = self.send(who, sell(merchant, units));
                if !["ok", "trade_too_small"].contains(&result.as_str()) {
                    self.record_violation(
                        Violation::CannotCashOut,
                        format!("points of {who}: {result}"),
                    );
                }
            }
        }
    }

    /// Winds the consortium down, and checks that each party can withdraw everything it owns as
    /// money.
    pub(super) fn cash_out(&mut self) {
        for who in MEMBERS {
            self.reactivate_member(who);
        }
        for who in MEMBERS {
            self.admit_again(who);
        }

        self.recall_shielded_and_bridged_funds();
        for _ in 0..5 {
            self.close_positions();
            self.advance_time(15 * DAY);
        }

        self.renew_exchange_rates();
        self.sell_all_points();
        for merchant in MERCHANTS {
            self.send_ok(COUNCIL, set_status(merchant, Status::Revoked));
        }

        for _ in 0..8 {
            self.advance_time(31 * DAY);
            for merchant in MERCHANTS {
                let write_off = Reserve::WriteOff {
                    merchant: account(merchant),
                    units: BASKET_MINT_CEILING,
                    reference: String::new(),
                };
                self.send(merchant, write_off.body());
            }
            self.close_positions();
        }

        self.renew_exchange_rates();
        self.close_sgd_gap();
        for who in PARTIES {
            self.withdraw_everything(who);
        }
    }

    fn withdraw_everything(&mut self, who: u8) {
        let mut left = self.positions(who);
        // Ignore two kinds of leftovers that cannot be cleared. Gateways still owe the money that
        // backs the POINT in module accounts, and dividends keep accruing.
        left.retain(|position| {
            !(position.is_debt && GATEWAYS.contains(&who))
                && position
                    .action
                    .as_ref()
                    .is_none_or(|action| action.module != 13)
        });
        if let Some(position) = left.first() {
            self.record_violation(Violation::CannotCashOut, format!("{who}: {position:?}"));
        }

        for (_, books) in self
            .state()
            .scan(&GATEWAY_BOOKS, 0..=u128::MAX, usize::MAX)
            .unwrap()
        {
            let units = (self.chain.balance_of(who, POINT) * 1000 / 1001).min(books.attested);
            let withdrawal = Reserve::Withdraw {
                gateway: books.account,
                units,
                reference: self.next_reference(),
            };
            if self.send(who, withdrawal.body()) == "ok" {
                let (_, open) = self
                    .state()
                    .scan(&crate::reserve::WITHDRAWALS, 0..=u128::MAX, 1)
                    .unwrap()
                    .remove(0);
                self.send_ok(
                    party_number_of_account(&books.account),
                    Reserve::Pay {
                        withdrawal: open.id,
                    }
                    .body(),
                );
            }
        }

        if self.chain.balance_of(who, POINT) > 1 {
            self.record_violation(
                Violation::CannotCashOut,
                format!("{who} keeps {} units", self.chain.balance_of(who, POINT)),
            );
        }
    }
}
