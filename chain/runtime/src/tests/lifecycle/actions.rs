//! Builds valid actions from the current state. Frozen parties attempt these actions too.

use wmall_ledger::HOLDS;

use super::*;
use crate::bills::{Act as Bills, Bill, Refund};
use crate::credentials::{Allowance, PurposeTerms};
use crate::exchange::RATES;
use crate::mall::{Act as Mall, ORDERS, Order, OrderState, Purchase, Step, Target};
use crate::payments::{Act as Payments, Note};
use crate::reserve::WITHDRAWALS;
use crate::tests::extensions::contracts::{contract_call, contract_call_action};
use crate::tests::fixtures::shops::{
    advertising_bid_action, arbiter_ruling_step, open_shop, order, order_step_action, purchase,
    raise_dispute, return_goods_step, ship,
};

/// An action that the model is about to send.
pub(super) struct PlannedAction {
    pub(super) sender: u8,
    pub(super) body: Body,
    /// If set, the action is a duty: it must succeed unless its sender or one of these parties is
    /// frozen.
    duty_parties: Option<Vec<u8>>,
}

/// Returns an action that the ledger may reject.
pub(super) fn action_that_may_fail(sender: u8, body: Body) -> Option<PlannedAction> {
    Some(PlannedAction {
        sender,
        body,
        duty_parties: None,
    })
}

/// Returns an action that must succeed unless `sender` or one of `others` is frozen.
pub(super) fn action_that_must_succeed(
    sender: u8,
    body: Body,
    others: &[AccountId],
) -> Option<PlannedAction> {
    Some(PlannedAction {
        sender,
        body,
        duty_parties: Some(others.iter().map(party_number_of_account).collect()),
    })
}

pub(super) fn party_number_of_account(id: &AccountId) -> u8 {
    PARTIES
        .into_iter()
        .find(|who| account(*who) == *id)
        .unwrap()
}

/// Builds an action, or returns `None` if the state allows none. The given party is used unless the
/// state determines the parties.
pub(super) type ActionBuilder = fn(&mut World, u8) -> Option<PlannedAction>;

pub(super) const ACTION_BUILDERS: &[(&str, ActionBuilder)] = &[
    ("transfer", |world, who| {
        action_that_may_fail(
            who,
            transfer_asset_action(world.pick_other_party(who), POINT, 1000),
        )
    }),
    ("transfer points", |world, who| {
        let (merchant, units) = world.pick_points_held_by(who)?;
        action_that_may_fail(
            who,
            transfer_asset_action(
                world.pick_other_party(who),
                points_asset_of(merchant),
                units,
            ),
        )
    }),
    ("transfer to the treasury", |world, who| {
        action_that_may_fail(
            who,
            transfer_asset_action(world.pick_module_account(), POINT, 1),
        )
    }),
    ("schedule", |world, who| {
        action_that_may_fail(who, world.scheduled_transfer_action(who, POINT, 2000))
    }),
    ("schedule points", |world, who| {
        let (merchant, units) = world.pick_points_held_by(who)?;
        action_that_may_fail(
            who,
            world.scheduled_transfer_action(who, points_asset_of(merchant), units),
        )
    }),
    ("hold", |world, who| {
        action_that_may_fail(who, hold(world.pick_other_party(who)))
    }),
    ("capture", |world, _| {
        let (hold, terms) = world.pick_open_hold()?;
        action_that_must_succeed(
            party_number_of_account(&terms.payee),
            Payments::Capture { hold, units: 500 }.body(),
            &[terms.payer],
        )
    }),
    ("void", |world, _| {
        let (hold, terms) = world.pick_open_hold()?;
        action_that_must_succeed(
            party_number_of_account(&terms.payee),
            Payments::Void { hold }.body(),
            &[],
        )
    }),
    ("award", |world, who| {
        let merchant = world.pick_merchant();
        action_that_may_fail(merchant, world.award(merchant, who, 3000))
    }),
    ("reverse", |world, _| {
        let (merchant, sale) = world.pick(&world.awards.clone())?;
        action_that_may_fail(
            merchant,
            record_till_entry(
                merchant,
                &world.next_reference(),
                Change::Reverse {
                    sale,
                    units: Some(10),
                },
            ),
        )
    }),
    ("buy", |world, who| {
        action_that_may_fail(who, buy(world.pick_merchant(), 500))
    }),
    ("sell", |world, who| {
        let (merchant, units) = world.pick_points_held_by(who)?;
        action_that_may_fail(who, sell(merchant, units.min(200)))
    }),
    ("mint", |world, who| {
        let (merchant, units) = world.pick_points_held_by(who)?;
        action_that_may_fail(who, mint_against_points(merchant, units.min(10)))
    }),
    ("post rate", |world, _| {
        let merchant = world.pick_merchant();
        let percent = world.pick(&[85, 100, 115])?;
        action_that_may_fail(
            merchant,
            world.post_stated_price(merchant, world.stated_price(merchant) * percent / 100),
        )
    }),
    ("deposit", |world, _| {
        let merchant = world.pick_merchant();
        action_that_may_fail(merchant, deposit(merchant, 100_000))
    }),
    ("take excess", |world, _| {
        let merchant = world.pick_merchant();
        action_that_may_fail(merchant, withdraw_excess_deposit(merchant, 20_000))
    }),
    ("attest", |world, who| {
        action_that_may_fail(
            world.pick(&GATEWAYS)?,
            attest_gateway_deposit(who, STARTING_FUNDS, &world.next_reference()),
        )
    }),
    ("withdraw", |world, who| {
        action_that_may_fail(who, world.withdrawal_action(10_000))
    }),
    ("pay withdrawal", |world, _| {
        let (gateway, open) = world.pick_open_withdrawal()?;
        world.is_active(gateway).then_some(())?;
        action_that_must_succeed(
            gateway,
            Reserve::Pay {
                withdrawal: open.id,
            }
            .body(),
            &[open.holder],
        )
    }),
    ("decline withdrawal", |world, _| {
        let (gateway, open) = world.pick_open_withdrawal()?;
        action_that_must_succeed(
            gateway,
            Reserve::Decline {
                withdrawal: open.id,
            }
            .body(),
            &[],
        )
    }),
    ("open shop", |world, _| {
        action_that_may_fail(world.pick_merchant(), open_shop())
    }),
    ("order", |world, who| {
        action_that_may_fail(who, place_order(world.pick_merchant()))
    }),
    ("accept", |world, _| {
        world.plan_shop_order_step(&[OrderState::Placed], Step::Accept)
    }),
    ("ship", |world, _| {
        world.plan_shop_order_step(&[OrderState::Accepted], ship())
    }),
    ("receive", |world, _| {
        world.plan_buyer_order_step(&[OrderState::Shipped], Step::Receive)
    }),
    ("return", |world, _| {
        world.plan_buyer_order_step(&[OrderState::Received], return_goods_step(&[("pot", 1)]))
    }),
    ("refund return", |world, _| {
        world.plan_shop_order_step(&[OrderState::Returning], Step::Refund { restock: true })
    }),
    ("dispute", |world, _| {
        world.plan_buyer_order_step(
            &[OrderState::Shipped, OrderState::Received],
            raise_dispute(),
        )
    }),
    ("rule", |world, _| {
        let order = world.pick_order_in_state(&[OrderState::Disputed])?;
        action_that_must_succeed(
            ARBITER,
            order_step_action(order.id, arbiter_ruling_step(order.kept() / 2, 0)),
            &[order.buyer, order.merchant],
        )
    }),
    ("close", |world, _| {
        world.plan_buyer_order_step(&[OrderState::Shipped, OrderState::Received], Step::Close)
    }),
    ("refund open order", |world, _| {
        world.refund_order(&[OrderState::Accepted, OrderState::Shipped])
    }),
    ("refund closed order", |world, _| {
        world.refund_order(&[OrderState::Closed])
    }),
    ("pay bill", |world, who| {
        let bill = Bill {
            merchant: account(world.pick_merchant()),
            reference: world.next_reference(),
            units: 20,
            in_points: world.random_below(2) == 0,
        };
        action_that_may_fail(
            who,
            Bills::Pay {
                bill,
                convert: Vec::new(),
                until_ms: u64::MAX,
            }
            .body(),
        )
    }),
    ("refund bill", |world, _| {
        let bill = world.pick(&world.paid_bills.clone())?;
        action_that_may_fail(
            party_number_of_account(&bill.merchant),
            Mall::RefundBill {
                bill,
                refund: partial_refund(),
            }
            .body(),
        )
    }),
    ("bid for WMALL", |_, who| {
        action_that_may_fail(
            who,
            place_limit_order(wmall_order_terms(Side::Buy, 100, 101)),
        )
    }),
    ("offer WMALL", |_, who| {
        action_that_may_fail(
            who,
            place_limit_order(wmall_order_terms(Side::Sell, 100, 100)),
        )
    }),
    ("offer points", |world, who| {
        let (merchant, units) = world.pick_points_held_by(who)?;
        let price = world.current_points_price(merchant) * 1000;
        action_that_may_fail(
            who,
            place_limit_order(Terms {
                asset: points_asset_of(merchant),
                units,
                price,
                ..wmall_order_terms(Side::Sell, 0, 0)
            }),
        )
    }),
    ("lock", |world, _| {
        action_that_may_fail(
            world.pick(&MEMBERS)?,
            lock_wmall_action(world.random_below(1000) as u64),
        )
    }),
    ("advertise", |world, _| {
        let merchant = world.pick_merchant();
        action_that_may_fail(
            merchant,
            advertising_bid_action(
                merchant,
                &Target::Keyword(world.next_reference()),
                "pot",
                2 * ONE_WMALL,
            ),
        )
    }),
    ("open budget", |world, who| {
        action_that_may_fail(who, world.open_funded_purpose_action())
    }),
    ("pay contract", |world, _| {
        action_that_may_fail(
            world.pick_merchant(),
            contract_call_action(contract_call(1, "fund", &[], 100), 80_000, ""),
        )
    }),
    ("approve till", World::approve_till_as_manager),
    ("award as staff", World::award_as_managers_staff),
    ("cancel bill", World::cancel_bill),
    ("move exchange rates", World::move_exchange_rates),
    ("post rate in CNY", World::post_rate_in_cny),
    ("change shop currency", World::change_shop_currency),
    ("attest SGD", World::attest_in_sgd),
    ("transfer reserves", World::transfer_reserves),
    ("vote as consumer", World::vote_as_consumer),
    ("pay as chair", World::pay_as_chair),
    ("shield", World::shield),
    ("pay hidden", World::pay_hidden),
    ("unshield", World::unshield),
    ("send to channel", World::send_to_channel),
    ("deliver to channel", |world, _| {
        world.settle_with_channel(true)
    }),
    ("refund from channel", |world, _| {
        world.settle_with_channel(false)
    }),
    ("return from channel", World::return_from_channel),
    ("send to EVM", World::send_to_evm),
    ("mint on EVM", World::mint_on_evm),
    ("expire on EVM", World::expire_on_evm),
    ("burn on EVM", World::burn_on_evm),
    ("propose", World::propose_text),
    ("stand", World::stand_for_election),
    ("close position", |world, who| {
        let actions = Vec::from_iter(
            world
                .positions(who)
                .into_iter()
                .filter_map(|position| position.action),
        );
        let action = world.pick(&actions).filter(|action| action.module != 24)?;
        action_that_may_fail(who, action.body())
    }),
];

pub(super) fn hold(to: AccountId) -> Body {
    Payments::Hold {
        asset: POINT,
        to,
        units: 3000,
        duration_ms: 9 * DAY,
        note: Note::default(),
    }
    .body()
}

pub(super) fn place_order(merchant: u8) -> Body {
    order(Purchase {
        merchant: account(merchant),
        ..purchase(&[("pot", 3)])
    })
}

fn partial_refund() -> Refund {
    Refund {
        units: Some(5),
        ..Refund::default()
    }
}

impl World {
    fn pick_merchant(&mut self) -> u8 {
        self.pick(&MERCHANTS).unwrap()
    }

    fn pick_other_party(&mut self, who: u8) -> AccountId {
        account(
            self.pick(&Vec::from_iter(
                PARTIES.into_iter().filter(|other| *other != who),
            ))
            .unwrap(),
        )
    }

    /// Returns the treasury. Under the run's last protocol, returns a random module account half of
    /// the time instead.
    fn pick_module_account(&mut self) -> AccountId {
        let all = Vec::from_iter(
            crate::modules::accounts::module_account_ids_and_names()
                .into_iter()
                .map(|(id, _)| id),
        );

        let is_stray =
            self.random_below(2) == 0 && self.chain.protocol_version() == self.last_protocol;
        if is_stray {
            self.pick(&all).unwrap()
        } else {
            treasury()
        }
    }

    pub(super) fn current_points_price(&self, merchant: u8) -> u64 {
        let rate = self
            .state()
            .get(&RATES, &account(merchant))
            .unwrap()
            .unwrap();
        rate.at(self.chain.last_block_time_ms()).price
    }

    /// Picks a merchant whose points the party holds. Returns the merchant and half of the party's
    /// balance.
    fn pick_points_held_by(&mut self, who: u8) -> Option<(u8, u64)> {
        let all = MERCHANTS.map(|merchant| {
            (
                merchant,
                self.chain.balance_of(who, points_asset_of(merchant)) / 2,
            )
        });
        self.pick(&Vec::from_iter(
            all.into_iter().filter(|(_, units)| *units > 10),
        ))
    }

    pub(super) fn scheduled_transfer_action(
        &mut self,
        who: u8,
        asset: AssetId,
        units: u64,
    ) -> Body {
        let at_ms = self.chain.last_block_time_ms() + self.pick(&[HOUR, 2 * DAY, 9 * DAY]).unwrap();
        Act::Schedule {
            asset,
            to: self.pick_other_party(who),
            units,
            at_ms,
        }
        .body()
    }

    pub(super) fn award(&mut self, merchant: u8, to: u8, units: u64) -> Body {
        award(merchant, &self.next_reference(), wallet_customer(to), units)
    }

    pub(super) fn withdrawal_action(&mut self, units: u64) -> Body {
        let gateway = account(self.pick(&GATEWAYS).unwrap());
        Reserve::Withdraw {
            gateway,
            units,
            reference: self.next_reference(),
        }
        .body()
    }

    pub(super) fn open_funded_purpose_action(&mut self) -> Body {
        let terms = PurposeTerms {
            issuer: account(ARBITER),
            requires: vec![None],
            until_ms: self.chain.last_block_time_ms() + 20 * DAY,
            options: Vec::new(),
            allowance: Some(Allowance {
                asset: POINT,
                units: 10,
                budget: 1000,
            }),
        };

        Credentials::Open {
            name: self.next_reference(),
            terms,
        }
        .body()
    }

    fn pick_open_hold(&mut self) -> Option<(u64, wmall_ledger::HoldTerms)> {
        let all = self
            .state()
            .scan(&HOLDS, 0..=u128::MAX, usize::MAX)
            .unwrap();
        let (Position(id), hold) = self.pick(&Vec::from_iter(
            all.into_iter().filter(|(_, hold)| hold.module == 7),
        ))?;
        Some((id as u64, hold.terms))
    }

    fn pick_open_withdrawal(&mut self) -> Option<(u8, crate::reserve::Withdrawal)> {
        let (at, open) = self.pick(
            &self
                .state()
                .scan(&WITHDRAWALS, 0..=u128::MAX, usize::MAX)
                .unwrap(),
        )?;

        let gateway = GATEWAYS
            .into_iter()
            .find(|who| u128::from(self.member(*who).id) == at.0 >> 96)?;
        Some((gateway, open))
    }

    pub(super) fn orders_in_state(&self, states: &[OrderState]) -> Vec<Order> {
        let all = self
            .state()
            .scan(&ORDERS, 0..=u128::MAX, usize::MAX)
            .unwrap();
        all.into_iter()
            .map(|(_, order)| order)
            .filter(|order| states.contains(&order.state))
            .collect()
    }

    fn pick_order_in_state(&mut self, states: &[OrderState]) -> Option<Order> {
        self.pick(&self.orders_in_state(states))
    }

    fn plan_shop_order_step(&mut self, states: &[OrderState], next: Step) -> Option<PlannedAction> {
        let order = self.pick_order_in_state(states)?;
        action_that_must_succeed(
            party_number_of_account(&order.merchant),
            order_step_action(order.id, next),
            &[order.buyer],
        )
    }

    fn plan_buyer_order_step(
        &mut self,
        states: &[OrderState],
        next: Step,
    ) -> Option<PlannedAction> {
        let order = self.pick_order_in_state(states)?;
        action_that_may_fail(
            party_number_of_account(&order.buyer),
            order_step_action(order.id, next),
        )
    }

    fn refund_order(&mut self, states: &[OrderState]) -> Option<PlannedAction> {
        let order = self.pick_order_in_state(states)?;
        action_that_may_fail(
            party_number_of_account(&order.merchant),
            Mall::Refund {
                order: order.id,
                refund: partial_refund(),
            }
            .body(),
        )
    }

    /// Sends a random action. Prefers kinds that have rarely succeeded, and kinds that create the
    /// state that other kinds need.
    pub(super) fn send_random_action(&mut self) {
        for _ in 0..20 {
            let drawn = [(); 2].map(|()| self.pick(ACTION_BUILDERS).unwrap());
            let successes =
                |(kind, _): &(&str, ActionBuilder)| self.successes.get(kind).copied().unwrap_or(0);
            let (kind, build) = match drawn.into_iter().min_by_key(successes).unwrap() {
                // Many actions need an existing order, hold, withdrawal, transfer or note, and use
                // it up. So one time in three, pick an action that prepares one.
                _ if self.random_below(3) == 0 => {
                    let preparation = self
                        .pick(&[
                            "order",
                            "accept",
                            "ship",
                            "receive",
                            "return",
                            "hold",
                            "withdraw",
                            "send to channel",
                            "shield",
                        ])
                        .unwrap();
                    *ACTION_BUILDERS
                        .iter()
                        .find(|(kind, _)| *kind == preparation)
                        .unwrap()
                }
                rarest => rarest,
            };

            let who = self.pick(&PARTIES).unwrap();
            let action = build(self, who)
                .filter(|deed| crate::check(&deed.body, self.chain.protocol_version()).is_ok());

            // Under protocol 4, a frozen account may still pay once its key has been replaced. That
            // is intended, so it is not a violation.
            let is_trusted = |action: &PlannedAction| {
                self.frozen
                    .get(&action.sender)
                    .is_some_and(|freeze| freeze.has_new_key)
            };
            if let Some(action) =
                action.filter(|deed| self.chain.protocol_version() > 4 || !is_trusted(deed))
            {
                return self.send_and_check(kind, action);
            }
        }
    }

    fn send_and_check(
        &mut self,
        kind: &'static str,
        PlannedAction {
            sender,
            body,
            duty_parties: duty_among,
        }: PlannedAction,
    ) {
        let result = self.send(sender, body.clone());
        if result == "ok" {
            self.count_success(kind);
            return self.check_success(sender, &body);
        }

        let is_free = |who: &u8| !self.frozen.contains_key(who);
        if is_free(&sender) && duty_among.is_some_and(|others| others.iter().all(is_free)) {
            self.record_violation(
                Violation::DutyRejected,
                format!("{kind} by {sender}: {result}"),
            );
        }
    }
}
