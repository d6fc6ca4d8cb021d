//! Compares random histories of the market, the income, locks and proposals with a naive model that is written from
//! docs/business/design/wmall.md. The model visits every holder in every block.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::tests::fixtures::association::*;

const TRADERS: [u8; 4] = [TEA_SHOP, NOODLE_SHOP, ALICE, BOB];
/// The model's number for the income account. The next two numbers stand for other module accounts.
const MODEL_INCOME_ACCOUNT: u8 = 100;
const MODEL_BUYBACK_ACCOUNT: u8 = 101;
const MODEL_TREASURY_ACCOUNT: u8 = 102;
/// The model's number for all beneficiaries of vesting together.
const MODEL_VESTING_ACCOUNT: u8 = 103;
/// The divisor that converts a trade to units of POINT: the WMALL units times the price, divided by
/// this.
const PRICE_DIVISOR: i128 = 10_000_000_000;
const UNITS_PER_WMALL: i128 = ONE_WMALL as i128;
const DAILY_LIMIT: i128 = 4 * UNITS_PER_WMALL;
/// The number of operation kinds that `Model::apply_operation` accepts.
const OPERATION_KIND_COUNT: u8 = 14;

#[derive(Clone, Copy)]
struct Order {
    who: u8,
    is_bid: bool,
    price: i128,
    units: i128,
    bps: i128,
    held: i128,
    until: u64,
}

#[derive(Clone, Default)]
struct SpendProposal {
    proposer: u8,
    units: i128,
    quorum: i128,
    until: u64,
    votes: BTreeMap<u8, (bool, i128)>,
}

#[derive(Clone, Copy)]
enum ScheduledEvent {
    Split,
    Auction,
    Election,
    Tally(usize),
    Spend(i128),
}

#[derive(Clone, Default)]
struct Model {
    now: u64,
    listed: u64,
    balances: BTreeMap<(u8, AssetId), i128>,
    burnt: i128,
    /// Scheduled events and their due times. Events with the same time run in the order they were
    /// scheduled.
    queue: Vec<(u64, ScheduledEvent)>,
    orders: Vec<Order>,
    /// The time, the price and the units of each auction.
    trades: Vec<(u64, i128, i128)>,
    /// Units traded with the treasury, by side (true for a bid) and day.
    treasury_volume: BTreeMap<(bool, u64), i128>,
    locked: BTreeMap<u8, i128>,
    /// The owner and the units of each unlock, and when they return.
    unlocks: Vec<(u8, i128, u64)>,
    votes_until: u64,
    proposals: Vec<SpendProposal>,
    /// The dividends that have not accrued yet, and the time by which all of them will have.
    pending_dividends: (f64, u64),
    accrued: BTreeMap<u8, f64>,
}

fn cost_rounded_up(units: i128, price: i128) -> i128 {
    (units * price + PRICE_DIVISOR - 1) / PRICE_DIVISOR
}

fn amount_plus_commission(value: i128, bps: i128) -> i128 {
    value + value * bps / 10_000
}

/// Returns the clearing price of an auction, and the units that each order trades.
fn clearing_price_and_fills(orders: &[Order]) -> Option<(i128, Vec<i128>)> {
    let merit = |price: i128| {
        let side = |is_bid| {
            let accepts = |order: &&Order| {
                if is_bid {
                    order.price >= price
                } else {
                    order.price <= price
                }
            };
            orders
                .iter()
                .filter(|order| order.is_bid == is_bid)
                .filter(accepts)
                .map(|order| order.units)
                .sum::<i128>()
        };
        (
            side(true).min(side(false)),
            Reverse((side(true) - side(false)).abs()),
        )
    };

    let best = orders
        .iter()
        .map(|order| merit(order.price))
        .max()
        .filter(|best| best.0 > 0)?;
    let prices = BTreeSet::from_iter(
        orders
            .iter()
            .map(|order| order.price)
            .filter(|price| merit(*price) == best),
    );

    let fill = |(index, own): (usize, &Order)| {
        let side = orders
            .iter()
            .enumerate()
            .filter(|(_, other)| other.is_bid == own.is_bid);
        let better = side.clone().filter(|(_, other)| {
            other.price != own.price && (other.price > own.price) == own.is_bid
        });
        let level = Vec::from_iter(side.filter(|(_, other)| other.price == own.price));
        let offered: i128 = level.iter().map(|(_, other)| other.units).sum();
        let traded =
            (best.0 - better.map(|(_, other)| other.units).sum::<i128>()).clamp(0, offered);
        let left = traded
            - level
                .iter()
                .map(|(_, other)| traded * other.units / offered)
                .sum::<i128>();
        traded * own.units / offered
            + i128::from((level.iter().filter(|(at, _)| *at < index).count() as i128) < left)
    };

    // If one side has a surplus at all the best prices, the price least favourable to that side is
    // chosen.
    let surplus = |price: i128| {
        orders
            .iter()
            .map(|order| match order.is_bid {
                true if order.price >= price => order.units,
                false if order.price <= price => -order.units,
                _ => 0,
            })
            .sum::<i128>()
    };
    let price = match (*prices.first()?, *prices.last()?) {
        (lowest, _) if surplus(lowest) < 0 => lowest,
        (_, highest) if surplus(highest) > 0 => highest,
        (lowest, highest) => (lowest + highest) / 2,
    };

    Some((price, orders.iter().enumerate().map(fill).collect()))
}

impl Model {
    fn balance(&self, who: u8, asset: AssetId) -> i128 {
        self.balances.get(&(who, asset)).copied().unwrap_or(0)
    }

    /// Changes a balance. Returns `None`, without undoing the change, if the balance becomes
    /// negative.
    fn adjust_balance(&mut self, who: u8, asset: AssetId, units: i128) -> Option<()> {
        let balance = self.balances.entry((who, asset)).or_default();
        *balance += units;
        (*balance >= 0).then_some(())
    }

    fn pay(&mut self, from: u8, to: u8, asset: AssetId, units: i128) -> Option<()> {
        self.adjust_balance(from, asset, -units)
            .and(self.adjust_balance(to, asset, units))
    }

    fn voting_weight(&self, who: u8) -> i128 {
        self.locked
            .get(&who)
            .map_or(0, |units| (units / UNITS_PER_WMALL).isqrt())
    }

    /// Returns the mean auction price over the current hour and the 24 hours before it, or `None`
    /// if less than one WMALL has traded in that time.
    fn reference_price(&self) -> Option<i128> {
        let recent = || {
            self.trades
                .iter()
                .filter(|(at, ..)| at / HOUR + 24 >= self.now / HOUR)
        };
        let units: i128 = recent().map(|(.., units)| units).sum();
        (units >= UNITS_PER_WMALL).then(|| {
            recent()
                .map(|(_, price, units)| price * units)
                .sum::<i128>()
                / units
        })
    }

    fn schedule_auction(&mut self) {
        if !self
            .queue
            .iter()
            .any(|(at, due)| matches!(due, ScheduledEvent::Auction) && *at > self.now)
        {
            self.queue.push((
                (self.now + 1).next_multiple_of(MINUTE),
                ScheduledEvent::Auction,
            ));
        }
    }

    fn close_orders(&mut self, is_over: impl Fn(usize, &Order) -> bool) {
        for (index, order) in std::mem::take(&mut self.orders).into_iter().enumerate() {
            if is_over(index, &order) {
                self.adjust_balance(
                    order.who,
                    if order.is_bid { POINT } else { WMALL },
                    order.held,
                );
            } else {
                self.orders.push(order);
            }
        }
    }

    fn run_auction(&mut self) -> Option<()> {
        let mut all = self.orders.clone();
        let held = self.balance(MODEL_BUYBACK_ACCOUNT, POINT);
        let price = self
            .reference_price()
            .map(|mean| mean * 102 / 100)
            .filter(|_| held > 0);
        all.extend(price.map(|price| Order {
            who: MODEL_BUYBACK_ACCOUNT,
            is_bid: true,
            price,
            units: held * PRICE_DIVISOR / price,
            bps: 0,
            held,
            until: 0,
        }));

        let (price, fills) = clearing_price_and_fills(&all)?;
        self.trades
            .push((self.now, price, fills.iter().sum::<i128>() / 2));

        for (order, units) in all.iter_mut().zip(fills).filter(|(_, units)| *units > 0) {
            let value = if order.is_bid {
                cost_rounded_up(units, price)
            } else {
                units * price / PRICE_DIVISOR
            };
            let commission = value * order.bps / 10_000;
            self.adjust_balance(BROKER, POINT, commission);
            self.adjust_balance(
                MODEL_INCOME_ACCOUNT,
                POINT,
                if order.is_bid { value } else { -value },
            );

            order.units -= units;
            if order.who == MODEL_BUYBACK_ACCOUNT {
                self.adjust_balance(MODEL_BUYBACK_ACCOUNT, POINT, -value);
                self.burnt += units;
            } else if order.is_bid {
                self.adjust_balance(order.who, WMALL, units);
                order.held -= value + commission;
                if amount_plus_commission(cost_rounded_up(order.units, order.price), order.bps)
                    > order.held
                {
                    order.units = order.units.min(
                        order.held * 10_000 / (10_000 + order.bps) * PRICE_DIVISOR / order.price,
                    );
                }
            } else {
                self.adjust_balance(order.who, POINT, value - commission);
                order.held -= units;
            }
        }

        all.truncate(self.orders.len());
        self.orders = all;
        self.close_orders(|_, order| order.units == 0);

        Some(())
    }

    fn run_scheduled_event(&mut self, due: ScheduledEvent) {
        let now = self.now;
        match due {
            ScheduledEvent::Auction => _ = self.run_auction(),
            ScheduledEvent::Split => {
                let units = self.balance(MODEL_INCOME_ACCOUNT, POINT);
                self.adjust_balance(MODEL_INCOME_ACCOUNT, POINT, -(units / 2));
                self.pay(
                    MODEL_INCOME_ACCOUNT,
                    MODEL_BUYBACK_ACCOUNT,
                    POINT,
                    units / 5,
                );
                self.pay(
                    MODEL_INCOME_ACCOUNT,
                    MODEL_TREASURY_ACCOUNT,
                    POINT,
                    units - units / 2 - units / 5,
                );
                self.pending_dividends = (self.pending_dividends.0 + (units / 2) as f64, now + DAY);

                if self.balance(MODEL_BUYBACK_ACCOUNT, POINT) > 0
                    && self.orders.iter().any(|order| !order.is_bid)
                {
                    self.schedule_auction();
                }
                self.queue.push((now + DAY, ScheduledEvent::Split));
            }
            ScheduledEvent::Election => {
                self.votes_until = self.votes_until.max(now + 7 * DAY);
                self.queue.push((now + 180 * DAY, ScheduledEvent::Election));
            }
            ScheduledEvent::Tally(index) => {
                let SpendProposal {
                    proposer,
                    units,
                    quorum,
                    until,
                    votes,
                } = self.proposals[index].clone();
                let sum = |choice| {
                    votes
                        .values()
                        .filter(|vote| vote.0 == choice)
                        .map(|vote| vote.1)
                        .sum::<i128>()
                };

                let has_quorum = sum(true) + sum(false) >= quorum;
                self.adjust_balance(
                    if has_quorum {
                        proposer
                    } else {
                        MODEL_TREASURY_ACCOUNT
                    },
                    WMALL,
                    1000 * UNITS_PER_WMALL,
                );
                self.queue.extend(
                    (has_quorum && sum(true) > sum(false))
                        .then_some((until + 2 * DAY, ScheduledEvent::Spend(units))),
                );
            }
            ScheduledEvent::Spend(units)
                if self.balance(MODEL_TREASURY_ACCOUNT, POINT) >= units =>
            {
                _ = self.pay(MODEL_TREASURY_ACCOUNT, BOB, POINT, units)
            }
            ScheduledEvent::Spend(_) => {}
        }
    }

    fn advance_time(&mut self, now: u64) {
        let earning = |who: u8| {
            let unlocking = self
                .unlocks
                .iter()
                .filter(|unlock| unlock.0 == who)
                .map(|unlock| unlock.1);
            self.balance(who, WMALL) + self.locked.get(&who).unwrap_or(&0) + unlocking.sum::<i128>()
        };
        let shares = TRADERS.map(earning);
        let (pending, until) = self.pending_dividends;
        let total =
            (shares.iter().sum::<i128>() + self.balance(MODEL_VESTING_ACCOUNT, WMALL)) as f64;
        let released = if now >= until {
            pending
        } else {
            pending * (now - self.now) as f64 / (until - self.now) as f64
        };
        for (who, units) in TRADERS.into_iter().zip(shares) {
            *self.accrued.entry(who).or_default() += released * units as f64 / total;
        }

        self.now = now;
        self.pending_dividends.0 = pending - released;
        let vested = Allocation::ALL[..7]
            .iter()
            .map(|allocation| i128::from(allocation.due(self.listed, now)));
        self.balances.insert(
            (MODEL_VESTING_ACCOUNT, WMALL),
            vested.sum::<i128>() - 10_000_000 * UNITS_PER_WMALL,
        );

        self.close_orders(|_, order| order.until <= now);
        for (who, units, _) in Vec::from_iter(self.unlocks.extract_if(.., |unlock| unlock.2 <= now))
        {
            self.adjust_balance(who, WMALL, units);
        }

        self.queue.sort_by_key(|(at, _)| *at);
        let count = self.queue.partition_point(|(at, _)| *at <= now);
        Vec::from_iter(self.queue.drain(..count))
            .into_iter()
            .for_each(|(_, due)| self.run_scheduled_event(due));
    }

    fn place_order(&mut self, order: Order) -> Option<()> {
        let is_allowed = self
            .orders
            .iter()
            .filter(|open| open.who == order.who)
            .count()
            < 16;
        (is_allowed && order.units * order.price / PRICE_DIVISOR >= 10_000).then_some(())?;

        let held = if order.is_bid {
            amount_plus_commission(cost_rounded_up(order.units, order.price), order.bps)
        } else {
            order.units
        };
        self.orders.push(Order { held, ..order });
        self.schedule_auction();
        self.adjust_balance(order.who, if order.is_bid { POINT } else { WMALL }, -held)
    }

    fn trade_with_treasury(&mut self, who: u8, is_bid: bool, units: i128) -> Option<()> {
        let mean = self.reference_price()?;
        let used = self
            .treasury_volume
            .entry((is_bid, self.now / DAY))
            .or_default();
        *used += units;
        (*used <= DAILY_LIMIT).then_some(())?;

        let (buyer, seller, value) = match is_bid {
            true => (
                who,
                MODEL_TREASURY_ACCOUNT,
                cost_rounded_up(units, mean * 102 / 100),
            ),
            false => (
                MODEL_TREASURY_ACCOUNT,
                who,
                units * (mean * 98 / 100) / PRICE_DIVISOR,
            ),
        };
        self.pay(buyer, seller, POINT, value)
            .and(self.pay(seller, buyer, WMALL, units))
    }

    fn set_locked_wmall(&mut self, who: u8, units: i128) -> Option<()> {
        let locked = self.locked.insert(who, units).unwrap_or(0);
        if units < locked {
            self.unlocks.push((
                who,
                locked - units,
                (self.now + 28 * DAY).max(self.votes_until),
            ));
        }
        self.adjust_balance(who, WMALL, (locked - units).min(0))
            .filter(|()| who <= NOODLE_SHOP)
    }

    fn propose(&mut self, proposer: u8, units: i128) -> Option<()> {
        let open = self
            .proposals
            .iter()
            .filter(|open| open.proposer == proposer && open.until > self.now)
            .count();
        let until = self.now + 7 * DAY;
        let quorum =
            ((self.voting_weight(TEA_SHOP) + self.voting_weight(NOODLE_SHOP) + 4) / 5).max(1);

        self.queue
            .push((until, ScheduledEvent::Tally(self.proposals.len())));
        self.proposals.push(SpendProposal {
            proposer,
            units,
            quorum,
            until,
            ..SpendProposal::default()
        });
        self.votes_until = self.votes_until.max(until);
        self.adjust_balance(proposer, WMALL, -1000 * UNITS_PER_WMALL)
            .filter(|()| proposer <= NOODLE_SHOP && open < 4)
    }

    /// Applies a random operation. Returns its signers and body, and whether the chain must accept it.
    fn apply_operation(
        &mut self,
        chain: &Chain,
        kind: u8,
        random: [u8; 32],
    ) -> (Vec<u8>, Body, Option<()>) {
        let [who, other] = [0, 1].map(|next| TRADERS[(usize::from(random[2]) + next) % 4]);
        let is_bid = random[3].is_multiple_of(2);
        let units = i128::from(random[4]) * 20_011 + 50_000;
        let side = if is_bid { Side::Buy } else { Side::Sell };
        let amount = units as u64;

        let (body, outcome) = match kind {
            ..=4 => {
                let price = 99_000_000 + i128::from(random[5] % 5) * 700_001;
                let bps = u16::from(random[6] % 2) * 37;
                let valid_for_ms = u64::from(random[7]) * HOUR + 1;
                let commission = Commission {
                    broker: account(BROKER),
                    bps,
                };
                let terms = Terms {
                    asset: WMALL,
                    side,
                    units: amount,
                    price: price as u64,
                    commission: Some(commission),
                };

                let order = Order {
                    who,
                    is_bid,
                    price,
                    units,
                    bps: bps.into(),
                    held: 0,
                    until: self.now + valid_for_ms,
                };
                (
                    Market::Place {
                        terms,
                        valid_for_ms,
                        reference: String::new(),
                    }
                    .body(),
                    self.place_order(order),
                )
            }
            5 => {
                let last = chain.open_market_orders(who).pop();
                let is_last_order = |order: &Order| {
                    order.who == who && Some(order.until) == last.map(|last| last.until_ms)
                };
                let found = self.orders.iter().position(is_last_order);
                self.close_orders(|index, _| Some(index) == found);
                (
                    Market::Cancel {
                        order: last.map_or(0, |last| last.id),
                    }
                    .body(),
                    found.map(drop),
                )
            }
            6 => {
                let give = Quantity {
                    asset: WMALL,
                    units: amount * 300_000,
                };
                let take = Quantity {
                    asset: POINT,
                    units: amount / 99,
                };
                let outcome = self.pay(who, other, WMALL, units * 300_000).and(self.pay(
                    other,
                    who,
                    POINT,
                    units / 99,
                ));
                let body = Market::Swap {
                    with: account(other),
                    give,
                    take,
                    reference: String::new(),
                }
                .body();
                return (vec![who, other], body, outcome);
            }
            7 => (
                transfer_asset_action(income_account(), POINT, amount / 50),
                self.pay(who, MODEL_INCOME_ACCOUNT, POINT, units / 50),
            ),
            8 => {
                let limit = if is_bid { u64::MAX } else { 0 };
                let body = Market::TradeWithTreasury {
                    side,
                    units: amount,
                    limit,
                    reference: String::new(),
                }
                .body();
                (body, self.trade_with_treasury(who, is_bid, units))
            }
            9 => {
                // The chain rounds dividends down each time they accrue, and carries the remainder
                // forward. Its figure may therefore differ from the model's by a few units.
                let units = Reader(&chain.state)
                    .accrued(&account(who), Time(self.now))
                    .unwrap();
                let stream = Reader(&chain.state)
                    .get(&wmall_ledger::STREAM, &())
                    .unwrap()
                    .unwrap();
                let share_left = stream.until_ms.saturating_sub(self.now) as f64
                    / stream.until_ms.saturating_sub(stream.from_ms).max(1) as f64;
                let carried = (stream.pending as f64 * share_left - self.pending_dividends.0)
                    .clamp(0.0, 10.0);
                assert!(
                    (-3.0..3.0 + carried).contains(&(self.accrued[&who] - units as f64)),
                    "{units} of {}",
                    self.accrued[&who]
                );

                self.accrued.insert(who, self.accrued[&who] - units as f64);
                (
                    Equity::Claim.body(),
                    self.adjust_balance(who, POINT, units.into())
                        .filter(|()| units > 0),
                )
            }
            10 => (
                Gov::Lock {
                    units: amount * 99_999,
                }
                .body(),
                self.set_locked_wmall(who, units * 99_999),
            ),
            11 => {
                let spend = Equity::Spend {
                    asset: POINT,
                    to: account(BOB),
                    units: amount / 50,
                }
                .body();
                (
                    propose(Electorate::Weight, vec![spend]),
                    self.propose(who, units / 50),
                )
            }
            12 => {
                let weight = self.voting_weight(who);
                let now = self.now;
                let id = self.proposals.len();
                let approves = random[5] > 60;
                let open = self
                    .proposals
                    .last_mut()
                    .filter(|open| now < open.until && weight > 0);
                (
                    vote(id as u64, approves),
                    open.map(|open| _ = open.votes.insert(who, (approves, weight))),
                )
            }
            _ => {
                self.burnt += units;
                (
                    Act::Burn {
                        asset: WMALL,
                        units: amount,
                    }
                    .body(),
                    self.adjust_balance(who, WMALL, -units),
                )
            }
        };

        (vec![who], body, outcome)
    }

    fn accounts() -> impl Iterator<Item = (u8, AccountId, AssetId)> {
        let module_owned = [
            (MODEL_INCOME_ACCOUNT, income_account()),
            (MODEL_BUYBACK_ACCOUNT, pot(15, "buyback")),
            (MODEL_TREASURY_ACCOUNT, treasury()),
        ];
        let all = TRADERS
            .into_iter()
            .chain([BROKER])
            .map(|who| (who, account(who)))
            .chain(module_owned);
        all.flat_map(|(who, id)| [POINT, WMALL].map(|asset| (who, id, asset)))
    }
}

#[test]
fn random_histories_match_the_model() {
    let mut founded = Chain::with_listed_wmall(&TRADERS).upgraded_to(wmall_ledger::NEWEST_PROTOCOL);
    founded = founded.with_module_parameter("market.min_volume", ONE_WMALL);

    // The histories pay income directly, because fees would need a model of the points protocol too.
    let marks = wmall_ledger::Table::<Position, u32>::new(0, "module-accounts");
    founded
        .state
        .remove(&marks.key(&Position(u128::from_be_bytes(income_account().prefix()))))
        .unwrap();

    let mut seen = BTreeSet::new();
    let [subscription_limit, redemption_limit] = [DAILY_LIMIT as u64; 2];
    founded.send_ok(
        COUNCIL,
        Market::SetOffer(Offer {
            subscription_limit,
            redemption_limit,
            floor: 100,
            ceiling: 1 << 40,
        })
        .body(),
    );
    founded.send_ok(COUNCIL, Gov::HandOver.body());

    for seed in 0..u64::from(random_history_count() / 25) {
        let mut chain = founded.copy();
        let listed = founded.equity_overview().listed_ms.unwrap();
        let balances = Model::accounts()
            .map(|(who, id, asset)| ((who, asset), chain.account_balance(&id, asset).into()))
            .collect();
        let mut model = Model {
            now: chain.last_block_time_ms(),
            listed,
            balances,
            queue: vec![(listed + DAY, ScheduledEvent::Split)],
            ..Model::default()
        };
        model.run_scheduled_event(ScheduledEvent::Election);

        for step in 0..600u64 {
            let random = *blake3::hash(&encode(&(seed, step))).as_bytes();
            chain.now += [MINUTE, MINUTE, HOUR, 7 * HOUR, DAY, 3 * DAY]
                .get(usize::from(random[0] % 20))
                .unwrap_or(&0);
            model.advance_time(chain.last_block_time_ms() + 1);
            chain.run_empty_block_after(1);
            model.advance_time(chain.last_block_time_ms() + 1);

            let kind = random[1] % OPERATION_KIND_COUNT;
            let mut next = model.clone();
            let (signers, body, outcome) = next.apply_operation(&chain, kind, random);
            let code = chain.run_with_signers(&signers, body);
            let place = format!("seed {seed}, step {step}, kind {kind}");
            assert_eq!(code == 0, outcome.is_some(), "{place}: code {code}");
            if code == 0 {
                model = next;
                seen.insert(kind);
            }

            for (who, id, asset) in Model::accounts() {
                assert_eq!(
                    i128::from(chain.account_balance(&id, asset)),
                    model.balance(who, asset),
                    "{place}: {asset} of {who}"
                );
            }

            let equity::Overview { supply, income, .. } = chain.equity_overview();
            assert_eq!(i128::from(WMALL_SUPPLY - supply), model.burnt, "{place}");
            assert!(income.claimed <= income.dividends);
        }
        assert_eq!(
            i128::from(chain.check_supply_and_count_burnt_wmall()),
            model.burnt
        );
    }

    assert_eq!(
        seen.len(),
        usize::from(OPERATION_KIND_COUNT),
        "only these operations ever succeeded: {seen:?}"
    );
}
