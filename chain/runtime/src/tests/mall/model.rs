//! Compares random histories of a shop with a model that is written from docs/business/design/mall.md, and shares no
//! code with the module.

use std::collections::BTreeSet;

use OrderState::*;

use crate::tests::fixtures::shops::*;

// Returns `None` from the enclosing function, which rejects the operation, unless the condition
// holds.
macro_rules! need {
    ($condition:expr) => {
        if !$condition {
            return None;
        }
    };
}

const OPERATION_KIND_COUNT: u8 = 17;
/// The SKU, the return period and the limit per buyer of each product.
const TEST_PRODUCTS: [(&str, u64, Option<i64>); 3] =
    [("mug", 7, None), ("pot", 0, None), ("rare", 30, Some(4))];
const WEEK: u64 = 7 * DAY;

/// One random operation. `small` selects a product or a variant of the operation.
#[derive(Debug, Clone, Copy)]
struct Operation {
    kind: u8,
    who: u8,
    order: usize,
    small: usize,
    amounts: [i64; 3],
}

/// An order in the model. The arrays have one element per product in `TEST_PRODUCTS`.
#[derive(Clone)]
struct ModelOrder {
    buyer: u8,
    state: OrderState,
    deadline: u64,
    has_referrer: bool,
    prices: [i64; 3],
    kept: [i64; 3],
    returning: [i64; 3],
    escrow: i64,
    /// The start of the return period, moved later by the time that returns have taken.
    received: Option<u64>,
    returning_since: Option<u64>,
    returns: u8,
    /// Whether each product was ordered and is not rated yet.
    unrated: [bool; 3],
}

#[derive(Clone, Default)]
struct Model {
    now: u64,
    is_suspended: bool,
    /// When the shop's last suspension ended.
    resumed: Option<u64>,
    /// The reserved units of each product that were missing at its last stock count.
    missing: [i64; 3],
    stake: i64,
    prices: [i64; 3],
    /// The available, reserved and sold units of each product.
    stock: [[i64; 3]; 3],
    balances: BTreeMap<(u8, AssetId), i64>,
    deals: Vec<ModelOrder>,
    /// The bids by the start of their week, highest first, and whether the week has started.
    auctions: BTreeMap<u64, (Vec<(u8, i64)>, bool)>,
}

impl Model {
    fn adjust_balance(&mut self, who: u8, asset: AssetId, units: i64) -> Option<()> {
        let balance = self.balances.entry((who, asset)).or_default();
        *balance += units;
        (*balance >= 0).then_some(())
    }

    /// Moves units between two stock counters: 0 is available, 1 is reserved and 2 is sold.
    fn move_stock(&mut self, units: [i64; 3], from: usize, to: usize) {
        for (stock, units) in self.stock.iter_mut().zip(units) {
            (stock[from], stock[to]) = (stock[from] - units, stock[to] + units);
        }
        (0..3)
            .filter(|good| units[*good] > 0)
            .for_each(|good| self.make_up_stock_shortage(good));
    }

    fn make_up_stock_shortage(&mut self, good: usize) {
        let [available, reserved, _] = self.stock[good];
        let covered = available.min(self.missing[good]);
        self.stock[good][0] -= covered;
        self.missing[good] = (self.missing[good] - covered).min(reserved);
    }

    fn enter_state(&mut self, at: usize, state: OrderState, days: Option<u64>) {
        self.deals[at].state = state;
        self.deals[at].deadline = days.map_or(u64::MAX, |days| self.now + days * DAY);
    }

    fn refund(&mut self, at: usize, units: [i64; 3]) {
        let deal = &mut self.deals[at];
        let buyer = deal.buyer;
        let value = (0..3)
            .map(|good| units[good] * deal.prices[good])
            .sum::<i64>();

        deal.kept = [0, 1, 2].map(|good| deal.kept[good] - units[good]);
        deal.returning = [0; 3];
        deal.escrow -= value;
        self.adjust_balance(buyer, POINT, value);
    }

    fn cancel_unshipped_order(&mut self, at: usize, state: OrderState) {
        self.move_stock(self.deals[at].kept, 1, 0);
        self.refund(at, self.deals[at].kept);
        self.enter_state(at, state, None);
    }

    fn close_order(&mut self, at: usize) {
        let ModelOrder {
            buyer,
            escrow,
            has_referrer,
            kept,
            ..
        } = self.deals[at];

        let commission = if has_referrer { escrow / 20 } else { 0 };
        self.adjust_balance(REFERRER, POINT, commission);
        self.adjust_balance(TEA_SHOP, POINT, escrow - commission - escrow / 50);
        self.adjust_balance(
            buyer,
            points_asset_of(TEA_SHOP),
            if self.is_suspended {
                0
            } else {
                escrow * EARN_RATE as i64 / 10_000
            },
        );

        self.deals[at].escrow = 0;
        self.enter_state(at, if kept == [0; 3] { Returned } else { Closed }, None);
    }

    fn mark_order_received(&mut self, at: usize) {
        let deal = &mut self.deals[at];
        if let Some(since) = deal.returning_since.take() {
            deal.received = deal.received.map(|start| start + self.now - since);
        }

        match (0..3)
            .filter(|good| deal.kept[*good] > 0)
            .map(|good| TEST_PRODUCTS[good].1)
            .max()
        {
            Some(days) => {
                deal.state = Received;
                deal.deadline = *deal.received.get_or_insert(self.now) + days * DAY;
            }
            None => self.close_order(at),
        }
    }

    fn advance_time(&mut self, now: u64) {
        self.now = now;
        let is_suspended = self.is_suspended;
        let is_paused =
            |deal: &ModelOrder| is_suspended && matches!(deal.state, Shipped | Received | Disputed);
        let next_due = |deals: &[ModelOrder]| {
            (0..deals.len())
                .filter(|at| deals[*at].deadline <= now && !is_paused(&deals[*at]))
                .min_by_key(|at| deals[*at].deadline)
        };

        let earliest_default = self.resumed.map_or(0, |resumed| resumed + 14 * DAY);

        while let Some(at) = next_due(&self.deals) {
            match self.deals[at].state {
                Returning if is_suspended => self.enter_state(at, Disputed, Some(14)),
                Returning | Disputed if now < earliest_default => {
                    self.deals[at].deadline = earliest_default
                }
                Placed | Accepted => self.cancel_unshipped_order(at, Expired),
                state => {
                    self.refund(at, self.deals[at].returning);
                    if state == Shipped || self.deals[at].returning_since.is_some() {
                        self.mark_order_received(at)
                    } else {
                        self.close_order(at)
                    }
                }
            }
        }

        for (from, (mut bids, has_started)) in self
            .auctions
            .clone()
            .into_iter()
            .filter(|(from, _)| *from <= now)
        {
            for (who, units) in
                bids.extract_if(.., |bid| is_suspended && !has_started && bid.0 == TEA_SHOP)
            {
                self.adjust_balance(who, WMALL, units);
            }
            for (place, (who, units)) in bids.iter().enumerate() {
                let price = bids.get(place + 1).map_or(ONE_WMALL as i64, |next| next.1);
                self.adjust_balance(*who, WMALL, if has_started { 0 } else { units - price });
                self.adjust_balance(*who, WMALL, if from + WEEK <= now { price } else { 0 });
            }
            self.auctions.insert(from, (bids, true));
        }
        self.auctions.retain(|from, _| now < from + WEEK);
    }

    fn is_shop_taking_orders(&self) -> bool {
        !self.is_suspended && self.stake >= SHOP_STAKE as i64
    }

    fn place_order(
        &mut self,
        Operation {
            who,
            small,
            amounts,
            ..
        }: Operation,
    ) -> Option<()> {
        let rare: i64 = self
            .deals
            .iter()
            .filter(|deal| deal.buyer == who)
            .map(|deal| deal.kept[2])
            .sum();
        need!(
            self.is_shop_taking_orders()
                && amounts != [0; 3]
                && rare + amounts[2] <= TEST_PRODUCTS[2].2?
        );
        need!((0..3).all(|good| amounts[good] <= self.stock[good][0]));

        let prices = self.prices;
        let escrow = (0..3).map(|good| amounts[good] * self.prices[good]).sum();
        self.move_stock(amounts, 0, 1);
        self.deals.push(ModelOrder {
            buyer: who,
            state: Placed,
            deadline: self.now + 3 * DAY,
            has_referrer: small == 0,
            prices,
            kept: amounts,
            returning: [0; 3],
            escrow,
            received: None,
            returning_since: None,
            returns: 0,
            unrated: amounts.map(|units| units > 0),
        });
        self.adjust_balance(who, POINT, -escrow)
    }

    fn apply_order_step(
        &mut self,
        Operation {
            kind,
            order: at,
            small,
            amounts,
            ..
        }: Operation,
    ) -> Option<()> {
        let mut deal = self.deals.get(at)?.clone();
        let is_for_shop = matches!((kind, deal.state), (1 | 2 | 4 | 7, _) | (8, Returning));
        let pays_out = kind == 10 || kind == 9 && amounts[1] > 0;
        need!(!(self.is_suspended && (is_for_shop || pays_out)));

        match (kind, deal.state) {
            (1, Placed) => self.enter_state(at, Accepted, Some(7)),
            (2, Placed | Accepted) => self.cancel_unshipped_order(at, Rejected),
            (3, Placed) => self.cancel_unshipped_order(at, Cancelled),
            (4, Accepted) => {
                self.move_stock(deal.kept, 1, 2);
                self.enter_state(at, Shipped, Some(14));
            }
            (5, Shipped) => self.mark_order_received(at),
            (6, Received) => {
                let allowed = [0, 1, 2].map(|good| {
                    if self.now < deal.received.unwrap() + TEST_PRODUCTS[good].1 * DAY {
                        deal.kept[good]
                    } else {
                        0
                    }
                });
                let units = amounts.map(|units| units / 2);
                need!(allowed != [0; 3]);
                need!(deal.returns < 8 && (0..3).all(|good| units[good] <= allowed[good]));
                self.deals[at].returning = if units == [0; 3] { allowed } else { units };
                self.deals[at].returns = deal.returns + 1;
                self.deals[at].returning_since = Some(self.now);
                self.enter_state(at, Returning, Some(14));
            }
            (7, Returning | Disputed) => {
                if deal.state == Disputed && deal.returning == [0; 3] {
                    deal.returning = deal.kept;
                }
                self.move_stock(if small > 0 { deal.returning } else { [0; 3] }, 2, 0);
                self.refund(at, deal.returning);
                self.mark_order_received(at);
            }
            (8, Shipped | Received | Returning) => self.enter_state(at, Disputed, Some(14)),
            (9, Disputed) => {
                let refund = amounts[0] * 9000;
                let penalty = amounts[1] * 700;
                need!(refund.max(penalty) <= deal.escrow);
                self.deals[at].escrow = deal.escrow - refund;
                self.stake -= penalty;
                self.adjust_balance(deal.buyer, POINT, refund);
                self.close_order(at);
            }
            (10, Shipped | Received | Returning | Disputed) => self.close_order(at),
            (11, Closed) => need!(std::mem::take(&mut self.deals[at].unrated[small])),
            _ => return None,
        }
        Some(())
    }

    fn apply_operation(&mut self, operation: Operation) -> Option<()> {
        let Operation {
            kind,
            who,
            small,
            amounts,
            ..
        } = operation;

        match kind {
            0 => return self.place_order(operation),
            1..=11 => return self.apply_order_step(operation),
            12 => {
                need!(self.is_shop_taking_orders());
                self.prices[small] = new_price(operation);
                self.stock[small][0] = (amounts[0] * 5 - self.stock[small][1]).max(0);
                self.missing[small] = (self.stock[small][1] - amounts[0] * 5).max(0);
            }
            13 => {
                self.stock[small][0] += if who == ALICE {
                    amounts[0] * 4 + 1
                } else {
                    -amounts[0]
                };
                need!(self.stock[small][0] >= 0 && !self.is_suspended);
                self.make_up_stock_shortage(small);
            }
            14 => {
                need!(!self.is_suspended);
                let missing =
                    SHOP_STAKE as i64 - std::mem::replace(&mut self.stake, SHOP_STAKE as i64);
                self.adjust_balance(TEA_SHOP, POINT, -missing)?;
            }
            15 => {
                let merchant = who - ALICE + TEA_SHOP;
                let units = new_bid(operation);
                need!(merchant == NOODLE_SHOP || self.is_shop_taking_orders());

                let (bids, _) = self
                    .auctions
                    .entry((self.now + 3 * DAY) / WEEK * WEEK + 4 * DAY)
                    .or_default();
                let before = bids
                    .iter()
                    .position(|bid| bid.0 == merchant)
                    .map_or(0, |own| bids.remove(own).1);
                need!(units > before && units >= ONE_WMALL as i64);

                bids.insert(
                    bids.partition_point(|bid| bid.1 >= units),
                    (merchant, units),
                );
                self.adjust_balance(merchant, WMALL, before - units)?;
            }
            _ => {
                let was_suspended = self.is_suspended;
                self.is_suspended = is_suspension(operation);
                if was_suspended && !self.is_suspended {
                    self.resumed = Some(self.now);
                }
            }
        }
        Some(())
    }

    fn transaction_for_operation(&self, operation: Operation) -> (u8, Body) {
        let Operation {
            kind,
            who,
            order: at,
            small,
            amounts,
        } = operation;

        let (buyer, state) = self
            .deals
            .get(at)
            .map_or((who, Placed), |deal| (deal.buyer, deal.state));
        let lines = |of: i64| {
            Vec::from_iter(
                (0..3)
                    .map(|good| (TEST_PRODUCTS[good].0, (amounts[good] / of) as u32))
                    .filter(|line| line.1 > 0),
            )
        };
        let sku = TEST_PRODUCTS[small].0;
        let units = amounts[0] as u32;

        let (sender, next) = match kind {
            0 => {
                return (
                    who,
                    order(Purchase {
                        referrer: (small == 0).then(|| account(REFERRER)),
                        ..purchase(&lines(1))
                    }),
                );
            }
            1 => (TILL, Step::Accept),
            2 => (
                TEA_SHOP,
                Step::Reject {
                    reason: String::new(),
                },
            ),
            3 => (buyer, Step::Cancel),
            4 => (TEA_SHOP, ship()),
            5 => (buyer, Step::Receive),
            6 => (buyer, return_goods_step(&lines(2))),
            7 => (FINANCE_STAFF, Step::Refund { restock: small > 0 }),
            8 => (
                if state == Returning { TEA_SHOP } else { buyer },
                raise_dispute(),
            ),
            9 => (
                ARBITER,
                arbiter_ruling_step(amounts[0] as u64 * 9000, amounts[1] as u64 * 700),
            ),
            10 => (buyer, Step::Close),
            11 => (buyer, rate_product_step(sku, units as u8 + 1)),
            12 => {
                return (
                    FINANCE_STAFF,
                    list_test_product_action(small, new_price(operation), units * 5),
                );
            }
            13 => {
                let change = if who == ALICE {
                    StockChange::Add(units * 4 + 1)
                } else {
                    StockChange::Remove(units)
                };
                return (
                    TILL,
                    Mall::Stock {
                        merchant: account(TEA_SHOP),
                        sku: sku.into(),
                        change,
                        reference: String::new(),
                    }
                    .body(),
                );
            }
            14 => return (TEA_SHOP, open_shop()),
            15 => {
                return (
                    who - ALICE + TEA_SHOP,
                    advertising_bid_action(
                        who - ALICE + TEA_SHOP,
                        &Target::Banner,
                        "mug",
                        new_bid(operation) as u64,
                    ),
                );
            }
            _ => {
                return (
                    COUNCIL,
                    set_status(
                        TEA_SHOP,
                        if is_suspension(operation) {
                            Status::Suspended
                        } else {
                            Status::Active
                        },
                    ),
                );
            }
        };
        (sender, order_step_action(at as u64 + 1, next))
    }

    fn assert_matches_chain(&self, chain: &Chain) {
        for (&(who, asset), units) in &self.balances {
            assert_eq!(
                chain.balance_of(who, asset) as i64,
                *units,
                "asset {asset} of {who}"
            );
        }

        assert_eq!(
            chain.mall_escrow_balance() as i64,
            self.deals.iter().map(|deal| deal.escrow).sum::<i64>()
        );
        assert_eq!(
            chain.account_balance(&pot(17, "stakes"), POINT) as i64,
            self.stake + SHOP_STAKE as i64
        );

        for ((sku, ..), counts) in TEST_PRODUCTS.iter().zip(self.stock) {
            let [available, reserved, sold] = counts.map(|units| units as u64);
            assert_eq!(
                chain.stock(sku),
                Stock {
                    received: available + reserved + sold,
                    available,
                    reserved,
                    sold
                }
            );
        }

        for (id, deal) in (1..).zip(&self.deals) {
            let found = Reader(&chain.state)
                .get(&mall::ORDERS, &Position(id))
                .unwrap()
                .unwrap();
            assert_eq!(
                (found.state, found.deadline_ms.unwrap_or(u64::MAX)),
                (deal.state, deal.deadline),
                "order {id}"
            );
        }
    }
}

fn is_suspension(Operation { amounts, .. }: Operation) -> bool {
    amounts[0] == 0
}

fn new_price(Operation { amounts, .. }: Operation) -> i64 {
    3333 * amounts[1] + 7 * amounts[2] + 1
}

fn new_bid(Operation { amounts, .. }: Operation) -> i64 {
    amounts[0] * ONE_WMALL as i64 + amounts[1]
}

fn list_test_product_action(good: usize, price: i64, stock: u32) -> Body {
    let (sku, days, limit) = TEST_PRODUCTS[good];
    let mut listing = single_variant_listing(sku, price as u64, stock);
    listing.details.return_days = days as u16;
    listing.variants[0].limit = limit.map(|limit| limit as u32);
    list_products_action(TEA_SHOP, vec![listing])
}

#[test]
fn random_histories_match_the_model() {
    let mut base = Chain::with_shops().upgraded_to(wmall_ledger::NEWEST_PROTOCOL);
    let mut seen = BTreeSet::new();
    (0..3).for_each(|good| base.send_ok(TEA_SHOP, list_test_product_action(good, 5000, 20)));
    base.send_ok(
        NOODLE_SHOP,
        list_products_action(NOODLE_SHOP, vec![single_variant_listing("mug", 1, 1)]),
    );

    let holdings = [TEA_SHOP, NOODLE_SHOP, ALICE, BOB, REFERRER]
        .into_iter()
        .flat_map(|who| [POINT, WMALL, points_asset_of(TEA_SHOP)].map(|asset| (who, asset)));
    let balances = holdings
        .map(|(who, asset)| ((who, asset), base.balance_of(who, asset) as i64))
        .collect();
    let first = Model {
        stake: SHOP_STAKE as i64,
        prices: [5000; 3],
        stock: [[20, 0, 0]; 3],
        balances,
        ..Model::default()
    };

    for seed in 0..u64::from(random_history_count() / 16) {
        let mut chain = base.copy();
        let mut model = first.clone();
        for number in 0..500u64 {
            let random = *blake3::hash(&encode(&(seed, number))).as_bytes();
            chain.now += [HOUR, DAY, 4 * DAY, 15 * DAY]
                .get(usize::from(random[0] % 80))
                .unwrap_or(&0);

            // Run an empty block first, because a block with a transaction runs only a few of the
            // scheduled actions that are due.
            model.advance_time(chain.last_block_time_ms() + 1);
            chain.run_empty_block_after(1);
            model.advance_time(chain.last_block_time_ms() + 1);

            let order = model
                .deals
                .len()
                .saturating_sub(1 + usize::from(random[3] % 4));
            // Half of the operations are chosen to fit the order's state, so that orders reach the
            // later states.
            let suitable: &[u8] = match model.deals.get(order).map(|deal| deal.state) {
                Some(Placed) => &[1],
                Some(Accepted) => &[4],
                Some(Shipped) => &[5],
                Some(Received) => &[6, 6, 6, 8, 10],
                Some(Returning) => &[7, 7, 8],
                Some(Disputed) => &[9, 0],
                _ => &[0, 0, 11],
            };
            let kind = (random[1] < 128).then(|| suitable[usize::from(random[2]) % suitable.len()]);
            let who = ALICE + random[4] % 2;
            let small = usize::from(random[5] % 3);
            let amounts = [6, 7, 8].map(|at| i64::from(random[at] % 4));
            let operation = Operation {
                kind: kind.unwrap_or(random[9] % OPERATION_KIND_COUNT),
                who,
                order,
                small,
                amounts,
            };

            let (sender, body) = model.transaction_for_operation(operation);
            let mut next = model.clone();
            let is_accepted = next.apply_operation(operation).is_some();
            let result = chain.send_for_result_name(sender, sender, body);
            assert_eq!(
                result == "ok",
                is_accepted,
                "seed {seed}, step {number}, {operation:?}: {result}"
            );

            if is_accepted {
                model = next;
                seen.insert(operation.kind);
            }
            model.assert_matches_chain(&chain);
        }
    }

    assert_eq!(
        seen.len(),
        usize::from(OPERATION_KIND_COUNT),
        "only these operations ever succeeded: {seen:?}"
    );
}
