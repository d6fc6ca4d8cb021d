//! Compares random histories of every action that protocol 4 adds with a model that is written from
//! docs/business/design/mall.md and docs/business/design/wmall.md. It shares no code with the modules. The parent
//! directory's model covers the deadlines.

use std::collections::BTreeSet;

use super::*;

const SKUS: [&str; 2] = ["mug", "pot"];
const LIST_PRICES: [i64; 2] = [10_000, 25_050];
const LOCATIONS: [&str; 2] = ["", "门店"];
const PEOPLE: [u8; 4] = [ALICE, BOB, REFERRER, TEA_SHOP];
const OPERATION_KIND_COUNT: u8 = 23;
const REWARD_RATE_HALF_LIFE: u64 = 3 * HOUR;

/// An order in the model.
#[derive(Clone, Default)]
struct ModelOrder {
    buyer: u8,
    /// The order's state: 0 is placed, 1 accepted, 2 shipped, 3 received, 4 returning, 5 disputed
    /// and 6 finished.
    stage: u8,
    prices: [i64; 2],
    places: [usize; 2],
    kept: [i64; 2],
    returning: [i64; 2],
    goods: i64,
    discount: i64,
    postage: i64,
    refunded: i64,
    has_coupon: bool,
    referrers: [Option<u8>; 2],
}

#[derive(Clone, Default)]
struct Model {
    now: u64,
    balances: BTreeMap<(u8, AssetId), i64>,
    /// The available and the reserved units, by location and SKU. Missing units make the available
    /// count negative.
    stock: [[[i64; 2]; 2]; 2],
    postage: i64,
    has_second_level: bool,
    sales: [Option<SalePrice>; 2],
    services: [bool; 2],
    coupon: Option<Coupon>,
    blocked: BTreeSet<u8>,
    deals: Vec<ModelOrder>,
    /// The good orders and the lost disputes of each party.
    conduct: BTreeMap<u8, [u64; 2]>,
    referrers: BTreeMap<u8, u8>,
    /// The start time of the reward campaign.
    campaign_start_ms: Option<u64>,
    /// The balance of each pool, and what is left of its budget.
    funds: [[i64; 2]; 2],
    claimable: BTreeMap<u8, i64>,
    is_sharing: bool,
    is_provider_barred: bool,
    report_ms: u64,
    price_per_level: i64,
    /// The number of report detail levels bought, and the total paid for them.
    licence: (i64, i64),
}

/// The sender, the action, and whether it succeeds.
type ExpectedAction = (u8, Body, bool);

fn order_lines_for_quantities(units: [i64; 2]) -> Vec<(&'static str, u32)> {
    SKUS.into_iter()
        .zip(units.map(|units| units as u32))
        .filter(|line| line.1 > 0)
        .collect()
}

fn total_price(prices: [i64; 2], units: [i64; 2]) -> i64 {
    prices[0] * units[0] + prices[1] * units[1]
}

impl Model {
    fn adjust_balance(&mut self, who: u8, asset: AssetId, units: i64) -> bool {
        *self.balances.get_mut(&(who, asset)).unwrap() += units;
        self.balances[&(who, asset)] >= 0
    }

    fn credit_growth_rewards(&mut self, seller: u8, customer: u8, fee: i64) {
        let Some(elapsed) = self.campaign_start_ms.map(|since| self.now - since) else {
            return;
        };

        let rate = 8000 / 2u64.pow((elapsed / REWARD_RATE_HALF_LIFE) as u32);
        let rate = rate - rate / 2 * (elapsed % REWARD_RATE_HALF_LIFE) / REWARD_RATE_HALF_LIFE;
        let total = (fee - fee / 2 - fee / 5 - 2).max(0) / 2 * (ONE_WMALL * rate / 10_000) as i64;

        let inviter = self.referrers.get(&customer).map(|who| (*who, 20, 1));
        for (who, percent, pool) in [(seller, 35, 0), (customer, 35, 0)]
            .into_iter()
            .chain(inviter)
        {
            let units = self.funds[pool]
                .into_iter()
                .fold(total * percent / 100, i64::min);
            self.funds[pool] = self.funds[pool].map(|left| left - units);
            *self.claimable.entry(who).or_default() += units;
        }
    }

    fn place_order(&mut self, buyer: u8, [mugs, pots, choice]: [i64; 3]) -> ExpectedAction {
        let place = choice as usize % 2;
        let kept = [mugs, pots / 2];
        let prices = [0, 1].map(|at| match self.sales[at] {
            Some(sale) if sale.from_ms <= self.now && self.now < sale.until_ms => sale.price as i64,
            _ => LIST_PRICES[at],
        });
        let places = self
            .services
            .map(|is_service| if is_service { 0 } else { place });
        let goods = total_price(prices, kept);
        let mut deal = ModelOrder {
            buyer,
            prices,
            places,
            kept,
            goods,
            has_coupon: choice > 1,
            ..ModelOrder::default()
        };

        let mut is_ok = goods > 0
            && !self.blocked.contains(&buyer)
            && (!deal.has_coupon || self.coupon.is_some());
        if let Some(coupon) = self.coupon.as_ref().filter(|_| deal.has_coupon) {
            let users = self
                .deals
                .iter()
                .filter(|deal| deal.has_coupon)
                .map(|deal| deal.buyer);
            is_ok &= self.now < coupon.until_ms && goods >= coupon.min_total as i64;
            is_ok &= coupon
                .max_uses
                .is_none_or(|max| users.clone().count() < max as usize);
            is_ok &= coupon
                .per_buyer
                .is_none_or(|max| users.filter(|who| *who == buyer).count() < max as usize);
            deal.discount = match coupon.discount {
                Discount::Amount(units) => goods.min(units as i64),
                Discount::Share(bps) => goods * i64::from(bps) / 10_000,
            };
        }

        let has_goods = (0..2).any(|at| kept[at] > 0 && !self.services[at]);
        deal.postage = if has_goods && place == 0 && goods - deal.discount < 40_000 {
            self.postage
        } else {
            0
        };

        let first = self
            .referrers
            .get(&buyer)
            .copied()
            .filter(|who| *who != TEA_SHOP);
        deal.referrers = [
            first,
            first
                .and_then(|first| self.referrers.get(&first).copied())
                .filter(|_| self.has_second_level),
        ];

        self.move_stock(&deal, kept, [-1, 1]);
        is_ok &= (0..2).all(|at| kept[at] == 0 || self.stock[places[at]][at][0] >= 0);
        is_ok &= self.adjust_balance(buyer, POINT, deal.discount - goods - deal.postage);

        let choices = Choices {
            method: ["", "自提"][place].into(),
            coupon: if deal.has_coupon { "ｓave 5" } else { "" }.into(),
        };
        self.deals.push(deal);
        let purchase = purchase(&order_lines_for_quantities(kept)).into();
        (
            buyer,
            if choice == 0 {
                Mall::Place(purchase)
            } else {
                Mall::Checkout { purchase, choices }
            }
            .body(),
            is_ok,
        )
    }

    /// Adds `units` to the available and the reserved count, each multiplied by its entry in
    /// `signs`.
    fn move_stock(&mut self, deal: &ModelOrder, units: [i64; 2], signs: [i64; 2]) {
        for (at, units) in units.into_iter().enumerate() {
            let [available, reserved] = &mut self.stock[deal.places[at]][at];
            *reserved += signs[1] * units;
            *available = (*available + signs[0] * units).max(-*reserved);
        }
    }

    fn close_order(&mut self, deal: &mut ModelOrder) {
        let kept = deal.goods - deal.discount + deal.postage - deal.refunded;
        let commission = deal.referrers[0].map_or(0, |_| (kept - deal.postage).max(0) / 20);
        let second = deal.referrers[1].map_or(0, |_| commission / 4);
        self.adjust_balance(
            deal.referrers[0].unwrap_or(TEA_SHOP),
            POINT,
            commission - second,
        );
        self.adjust_balance(deal.referrers[1].unwrap_or(TEA_SHOP), POINT, second);
        self.adjust_balance(TEA_SHOP, POINT, kept - commission - kept / 50);
        self.credit_growth_rewards(TEA_SHOP, deal.buyer, kept / 50);

        if kept >= 10_000 && deal.stage != 5 && self.conduct.entry(deal.buyer).or_default()[0] < 3 {
            [TEA_SHOP, deal.buyer]
                .into_iter()
                .for_each(|who| self.conduct.entry(who).or_default()[0] += 1);
        }
        deal.stage = 6;
    }

    /// Takes the oldest open order one step further.
    fn advance_order(&mut self, [mugs, pots, choice]: [i64; 3]) -> Option<ExpectedAction> {
        let at = self.deals.iter().position(|deal| deal.stage < 6)?;
        let mut deal = self.deals[at].clone();
        let paid = deal.goods - deal.discount + deal.postage;
        let back = [mugs.min(deal.kept[0]).min(1), (pots / 3).min(deal.kept[1])];

        let (who, next, stage) = match deal.stage {
            0 if mugs == 0 => {
                self.move_stock(&deal, deal.kept, [1, -1]);
                deal.refunded = paid;
                deal.has_coupon = false;
                (deal.buyer, Step::Cancel, 6)
            }
            0 => (TILL, Step::Accept, 1),
            1 => {
                self.move_stock(&deal, deal.kept, [0, -1]);
                (TILL, ship(), 2)
            }
            2 => (deal.buyer, Step::Receive, 3),
            3 if choice > 1 && back != [0; 2] => {
                deal.returning = back;
                (
                    deal.buyer,
                    return_goods_step(&order_lines_for_quantities(back)),
                    4,
                )
            }
            3 if pots == 0 => (deal.buyer, raise_dispute(), 5),
            3 => (deal.buyer, Step::Close, 6),
            4 => {
                self.move_stock(&deal, deal.returning, [1, 0]);
                deal.kept = [0, 1].map(|at| deal.kept[at] - deal.returning[at]);
                let left = total_price(deal.prices, deal.kept);
                deal.refunded = if left == 0 {
                    paid
                } else {
                    (deal.goods - left) * (deal.goods - deal.discount) / deal.goods
                };
                (
                    FINANCE_STAFF,
                    Step::Refund { restock: true },
                    if left == 0 { 6 } else { 3 },
                )
            }
            _ => {
                let refund = (paid - deal.refunded) * choice / 3;
                self.conduct
                    .entry(if choice > 1 { TEA_SHOP } else { deal.buyer })
                    .or_default()[1] += u64::from(choice != 1 && paid > deal.refunded);
                deal.refunded += refund;
                (ARBITER, arbiter_ruling_step(refund as u64, 0), 6)
            }
        };

        assert!(deal.refunded <= paid);
        self.adjust_balance(deal.buyer, POINT, deal.refunded - self.deals[at].refunded);
        if stage == 6 {
            self.close_order(&mut deal);
        }
        self.deals[at] = ModelOrder { stage, ..deal };

        // The model's orders start at 21, because the setup places 20 orders to fill the provider's
        // report.
        Some((who, order_step_action(at as u64 + 21, next), true))
    }

    /// Applies an operation that changes the shop's settings or stock.
    fn manage_shop(&mut self, kind: u8, buyer: u8, [a, b, c]: [i64; 3]) -> ExpectedAction {
        let merchant = account(TEA_SHOP);
        let at = a as usize % 2;
        let mut is_ok = true;

        let act = match kind {
            0 => {
                self.postage = 1111 * a;
                self.has_second_level = b > 0;
                let post = DeliveryMethod {
                    name: "post".into(),
                    fee: 1111 * a as u64,
                    free_from: Some(40_000),
                    ..Default::default()
                };
                let second_level_bps = if b > 0 { 2500 } else { 0 };
                let policy = Policy {
                    methods: vec![post, pickup_delivery_method()],
                    locations: vec![LOCATIONS[1].into()],
                    verification: None,
                    second_level_bps,
                };
                Mall::SetPolicy { merchant, policy }
            }
            1 => {
                let from_ms = self.now + c as u64 * 10 * MINUTE;
                let is_running = self.sales[at]
                    .is_some_and(|sale| sale.from_ms <= self.now && self.now < sale.until_ms);
                self.sales[at] = (b > 0).then_some(SalePrice {
                    price: 4001 * b as u64,
                    from_ms,
                    until_ms: from_ms + HOUR,
                });
                is_ok = 4001 * b < LIST_PRICES[at] && !(is_running && b > 0 && c > 0);
                Mall::SetSales {
                    merchant,
                    markdowns: vec![Markdown {
                        sku: SKUS[at].into(),
                        sale: self.sales[at],
                    }],
                }
            }
            2 => {
                self.services[at] = b == 0;
                Mall::SetServices {
                    merchant,
                    skus: vec![SKUS[at].into()],
                    is_service: b == 0,
                }
            }
            3 | 4 => {
                let discount = [
                    Discount::Amount(7001),
                    Discount::Amount(30_000),
                    Discount::Share(1234),
                    Discount::Share(3333),
                ][a as usize];
                let coupon = Coupon {
                    code: "SAVE5".into(),
                    discount,
                    min_total: 5000 * b as u64,
                    from_ms: 0,
                    until_ms: self.now + 2 * HOUR,
                    max_uses: (c == 0).then_some(4),
                    per_buyer: (c == 1).then_some(2),
                };
                self.coupon = Some(coupon.clone());
                Mall::SetCoupon { merchant, coupon }
            }
            5 => {
                is_ok = self
                    .coupon
                    .as_mut()
                    .map(|coupon| coupon.until_ms = 0)
                    .is_some();
                Mall::EndCoupon {
                    merchant,
                    code: "save5".into(),
                }
            }
            6 => {
                is_ok = self.deals.iter().any(|deal| deal.buyer == buyer);
                self.blocked.remove(&buyer);
                self.blocked.extend((a == 0).then_some(buyer));
                Mall::Block {
                    merchant,
                    buyer: account(buyer),
                    is_blocked: a == 0,
                }
            }
            _ => {
                let place = b as usize % 2;
                let units = if kind < 9 { 5 * c } else { c + 1 };
                let [available, reserved] = self.stock[place][at];
                let (movement, left) = match kind {
                    7 => (Movement::Receipt, available + units),
                    8 => (Movement::Count, units - reserved),
                    9 => (Movement::WriteOff, available - units),
                    _ => (
                        Movement::MoveTo(LOCATIONS[1 - place].into()),
                        available - units,
                    ),
                };
                self.stock[place][at][0] = left;
                self.stock[1 - place][at][0] += if kind == 10 { units } else { 0 };
                return (
                    TILL,
                    change_stock_action(LOCATIONS[place], movement, &[(SKUS[at], units as u32)]),
                    kind < 9 || left >= 0,
                );
            }
        };
        (FINANCE_STAFF, act.body(), is_ok)
    }

    fn apply_operation(
        &mut self,
        kind: u8,
        buyer: u8,
        numbers @ [a, b, _]: [i64; 3],
    ) -> ExpectedAction {
        let at = a as usize % 2;
        let (funder, pool) = REWARD_POOL_FUNDERS[at];
        let who = PEOPLE[a as usize];
        let units = (b + 1) * 15 * ONE_WMALL as i64;

        match kind {
            0..=10 => self.manage_shop(kind, buyer, numbers),
            11 => {
                self.campaign_start_ms = Some(self.now);
                self.funds = [[self.funds[0][0], units], [self.funds[1][0], units / 3]];
                let campaign = Campaign {
                    community: units as u64,
                    marketing: units as u64 / 3,
                    rate_bps: 8000,
                    half_life_ms: REWARD_RATE_HALF_LIFE,
                    price: PRICE_TICK,
                };
                (COUNCIL, Growth::Start(campaign).body(), true)
            }
            12 | 13 => {
                self.funds[at][0] += units;
                let is_ok = self.adjust_balance(funder, WMALL, -units) && b > 0;
                (
                    if b > 0 { funder } else { TEA_SHOP },
                    Growth::Fund {
                        pool,
                        units: units as u64,
                        reference: String::new(),
                    }
                    .body(),
                    is_ok,
                )
            }
            14 => {
                let excess = self.funds[at][0] - self.funds[at][1];
                self.funds[at][0] -= excess;
                (
                    funder,
                    Growth::Reclaim { pool }.body(),
                    self.adjust_balance(funder, WMALL, excess) && excess > 0,
                )
            }
            15 | 16 => {
                let referrer = PEOPLE[b as usize];
                let is_ok = *self.referrers.entry(who).or_insert(referrer) == referrer;
                (
                    who,
                    accept_invitation_from(referrer),
                    is_ok && self.referrers.get(&referrer) != Some(&who),
                )
            }
            17 => {
                let units = self.claimable.remove(&who).unwrap_or(0);
                (
                    who,
                    Growth::Claim.body(),
                    self.adjust_balance(who, WMALL, units) && units > 0,
                )
            }
            18 => {
                self.is_sharing = a > 1;
                (
                    TEA_SHOP,
                    Mall::ShareSales {
                        provider: self.is_sharing.then(|| account(DATA_PROVIDER)),
                    }
                    .body(),
                    !(self.is_sharing && self.is_provider_barred),
                )
            }
            19 => {
                self.price_per_level = 9000 * a;
                let [market, category, product] =
                    [1, 2, 3].map(|level| level * self.price_per_level as u64);
                (
                    if b > 0 { DATA_PROVIDER } else { TEA_SHOP },
                    Mall::OfferReports(ReportPrices {
                        market,
                        category,
                        product,
                    })
                    .body(),
                    b > 0 && !self.is_provider_barred,
                )
            }
            20 => {
                let level = a.max(1);
                let price = if level > self.licence.0 {
                    (level * self.price_per_level - self.licence.1).max(0)
                } else {
                    0
                };
                self.licence = (level.max(self.licence.0), self.licence.1 + price);
                self.adjust_balance(DATA_PROVIDER, POINT, price - price / 50);
                self.credit_growth_rewards(DATA_PROVIDER, NOODLE_SHOP, price / 50);
                let detail =
                    [Detail::Market, Detail::Category, Detail::Product][level as usize - 1];
                (
                    NOODLE_SHOP,
                    buy_report(self.report_ms, detail),
                    self.adjust_balance(NOODLE_SHOP, POINT, -price) && !self.is_provider_barred,
                )
            }
            22 => {
                self.is_provider_barred = a == 0;
                (COUNCIL, admit_provider(a > 0), true)
            }
            21 => self.place_order(buyer, numbers),
            _ => self
                .advance_order(numbers)
                .unwrap_or_else(|| self.place_order(buyer, numbers)),
        }
    }

    fn assert_matches_chain(&self, chain: &Chain) {
        let merchant = account(TEA_SHOP);
        for (&(who, asset), units) in &self.balances {
            assert_eq!(
                chain.balance_of(who, asset) as i64,
                *units,
                "asset {asset} of {who}"
            );
            assert_eq!(
                chain.query_growth_contributor(who).claimable as i64,
                self.claimable.get(&who).copied().unwrap_or(0)
            );
        }

        let mut stock = [[[0; 2]; 2]; 2];
        for found in chain.query_mall::<Vec<mall::LocalStock>>(Query::Inventory {
            merchant,
            skus: SKUS.map(Into::into).into(),
        }) {
            stock[usize::from(found.location == LOCATIONS[1])][usize::from(found.sku == SKUS[1])] =
                [found.stock.available as i64, found.stock.reserved as i64];
        }
        assert_eq!(
            stock,
            self.stock
                .map(|place| place.map(|counts| counts.map(|units| units.max(0))))
        );

        for (who, counts) in &self.conduct {
            let query = if *who == TEA_SHOP {
                Query::ShopRating
            } else {
                Query::BuyerRating
            };
            let conduct = chain
                .query_mall::<CreditRating>(query(account(*who)))
                .conduct;
            assert_eq!([conduct.closed, conduct.lost_disputes], *counts);
        }

        assert_eq!(
            chain
                .query_mall::<Option<AccountId>>(Query::Sharing(merchant))
                .is_some(),
            self.is_sharing
        );
    }
}

#[test]
fn random_histories_of_protocol_4_match_the_model() {
    let mut base = Chain::with_data_provider().upgraded_to(wmall_ledger::NEWEST_PROTOCOL);
    base.send_ok(
        TEA_SHOP,
        list_products_action(TEA_SHOP, vec![single_variant_listing("pin", 1, 20)]),
    );
    let buyers = base.new_buyers(20);
    base.complete_order_for_each_buyer(buyers.map(|who| (who, vec![("pin", 1)])));
    let report_ms = base.provider_reports()[0].until_ms;
    base.advance_time_to(report_ms);

    let holdings = PEOPLE
        .into_iter()
        .chain([NOODLE_SHOP, DATA_PROVIDER, 12, 15])
        .flat_map(|who| [(who, POINT), (who, WMALL)]);
    let balances = holdings
        .map(|(who, asset)| ((who, asset), base.balance_of(who, asset) as i64))
        .collect();
    let mut first = Model {
        balances,
        stock: [[[10, 0]; 2], [[0; 2]; 2]],
        is_sharing: true,
        report_ms,
        ..Model::default()
    };

    for kind in [0, 19] {
        let (sender, body, _) = first.apply_operation(kind, ALICE, [1; 3]);
        base.send_ok(sender, body);
    }

    let mut seen = BTreeSet::new();
    let mut partial_refunds = 0;
    for seed in 0..u64::from(random_history_count() / 32).max(3) {
        let mut chain = base.copy();
        let mut model = first.clone();
        for number in 0..500u64 {
            let random = *blake3::hash(&encode(&(seed, number))).as_bytes();
            chain.now += u64::from(random[0] % 4) * MINUTE;
            model.now = chain.last_block_time_ms() + 1;

            let kind = (random[1] % (2 * OPERATION_KIND_COUNT)).min(OPERATION_KIND_COUNT);
            let mut next = model.clone();
            let (sender, body, is_ok) = next.apply_operation(
                kind,
                ALICE + random[2] % 2,
                [3, 4, 5].map(|at| i64::from(random[at] % 4)),
            );
            let code = chain.send_for_result_code(sender, body.clone());
            assert_eq!(
                code == 0,
                is_ok,
                "seed {seed}, step {number}, {}: code {code}",
                crate::describe(&body)
            );

            if is_ok {
                model = next;
                seen.insert(kind);
            }
            model.assert_matches_chain(&chain);
        }

        partial_refunds += model
            .deals
            .iter()
            .filter(|deal| {
                deal.discount > 0 && (1..deal.goods).contains(&total_price(deal.prices, deal.kept))
            })
            .count();
    }

    assert!(
        seen.len() > OPERATION_KIND_COUNT.into() && partial_refunds > 0,
        "only these operations ever succeeded: {seen:?}"
    );
}
