//! Compares random histories across all modules with a model that is written from docs/business/design/points.md, and
//! shares no code with the modules.

use std::collections::BTreeSet;

use crate::tests::fixtures::consortium::*;

/// Returns `None` from the enclosing function, which rejects the operation, unless the condition holds.
macro_rules! need {
    ($condition:expr) => {
        if !$condition {
            return None;
        }
    };
}

mod cover;

/// The model's number for the account that collects fees.
const MODEL_FEE_ACCOUNT: u8 = 0;
/// The model's asset number for POINT. A merchant's points have the merchant's number.
const MODEL_POINT_ASSET: u8 = 0;
const OPERATION_KIND_COUNT: u8 = 26;

/// One random operation. `who` is Alice or Bob, and `small` selects a member number, a reference or a variant.
#[derive(Debug, Clone, Copy)]
struct Operation {
    kind: u8,
    merchant: u8,
    who: u8,
    small: u8,
    units: i64,
}

#[derive(Clone, Default)]
struct ModelCard {
    balance: i64,
    debt: i64,
    forwarded: i64,
    wallet: Option<u8>,
    offered: Option<u8>,
}

/// A merchant's settlement statement for one period.
#[derive(Clone, Default)]
struct PeriodStatement {
    sold: i64,
    volume: i64,
    bought: i64,
    fee: i64,
    pay_at: u64,
    is_disputed: bool,
    is_paid: bool,
}

impl PeriodStatement {
    fn proceeds(&self) -> i64 {
        (self.bought - self.sold - self.fee).max(0)
    }
}

#[derive(Clone, Default)]
struct Shop {
    is_suspended: bool,
    is_spread: bool,
    /// Every price that was or will be in force: its start, its value and its expiry.
    prices: Vec<(u64, i64, u64)>,
    deposit: i64,
    required: i64,
    cover_by: Option<u64>,
    closes_at: u64,
    /// All statements; the last one is open.
    statements: Vec<PeriodStatement>,
    settled_volume: i64,
    /// The merchant's points in the reserve's basket, and the POINT minted against them.
    basket: (i64, i64),
    /// The points that each wallet has bought, and what it has paid for them.
    lots: BTreeMap<u8, cover::BoughtPoints>,
    /// The cards, by holder. Keys 0 to 2 are member numbers; a wallet's key is its owner's account
    /// number.
    holders: BTreeMap<u8, ModelCard>,
    offers: BTreeMap<u8, u8>,
    links: BTreeMap<u8, u8>,
    /// The holder, the units awarded and the units left of each sale.
    sales: BTreeMap<u8, (u8, i64, i64)>,
}

#[derive(Clone, Default)]
struct Model {
    now: u64,
    balances: BTreeMap<(u8, u8), i64>,
    shops: BTreeMap<u8, Shop>,
    attested: i64,
    /// The holder, amount, fee and deadline of each withdrawal that is open.
    withdrawals: BTreeMap<u64, (u8, i64, i64, u64)>,
    last_withdrawal: u64,
    /// The points that `TILL` has awarded, by day.
    till_awards: BTreeMap<u64, i64>,
}

fn divide_rounding_up(dividend: i128, divisor: i128) -> i64 {
    ((dividend + divisor - 1) / divisor) as i64
}

impl Model {
    fn from_chain(chain: &Chain) -> Self {
        let mut model = Self {
            attested: 5 * STARTING_FUNDS as i64,
            ..Self::default()
        };
        for who in [TEA_SHOP, NOODLE_SHOP, ALICE, BOB] {
            model.balances.insert(
                (who, MODEL_POINT_ASSET),
                (STARTING_FUNDS
                    - if who <= NOODLE_SHOP {
                        REQUIRED_DEPOSIT
                    } else {
                        0
                    }) as i64,
            );
        }

        for merchant in [TEA_SHOP, NOODLE_SHOP] {
            // The fixture posts the exchange rate one block (1 ms) after opening the deposit, so
            // the rate's validity counts from `joined + 1`.
            let joined = chain.deposit(merchant).open.from_ms;
            let deposit = REQUIRED_DEPOSIT as i64;
            let prices = vec![(
                0,
                MERCHANT_RATES[usize::from(merchant) - 1] as i64,
                joined + 1 + 60 * DAY,
            )];
            let closes_at = joined + 30 * DAY;
            let statements = vec![PeriodStatement::default()];
            model.shops.insert(
                merchant,
                Shop {
                    prices,
                    deposit,
                    required: deposit,
                    closes_at,
                    statements,
                    ..Shop::default()
                },
            );
        }

        model
    }

    fn shop(&mut self, merchant: u8) -> &mut Shop {
        self.shops.get_mut(&merchant).unwrap()
    }

    fn holder(&mut self, merchant: u8, holder: u8) -> &mut ModelCard {
        self.shop(merchant).holders.entry(holder).or_default()
    }

    fn balance(&self, who: u8, asset: u8) -> i64 {
        self.balances.get(&(who, asset)).copied().unwrap_or(0)
    }

    fn adjust_balance(&mut self, who: u8, asset: u8, units: i64) -> Option<()> {
        let balance = self.balances.entry((who, asset)).or_default();
        *balance += units;
        (*balance >= 0).then_some(())
    }

    fn change_deposit(&mut self, merchant: u8, units: i64) -> Option<()> {
        let shop = self.shop(merchant);
        shop.deposit += units;
        shop.cover_by = shop.cover_by.filter(|_| shop.deposit < shop.required);
        (shop.deposit >= 0).then_some(())
    }

    fn is_in_good_standing(&self, merchant: u8) -> bool {
        let shop = &self.shops[&merchant];
        !shop.is_suspended && shop.cover_by.is_none_or(|by| self.now < by)
    }

    /// Returns the price of one unit, scaled by `bps`, as a numerator and a denominator. Returns
    /// `None` if the merchant's points cannot be traded.
    fn unit_price_fraction(
        &self,
        merchant: u8,
        is_cost: bool,
        needs_standing: bool,
        bps: i64,
    ) -> Option<(i128, i128)> {
        let prices = &self.shops[&merchant].prices;
        let (_, price, until) = prices.iter().rfind(|price| price.0 <= self.now)?;
        let price = if is_cost {
            prices.last()?.1.max(*price)
        } else {
            *price
        };

        need!(if self.is_in_good_standing(merchant) {
            self.now < *until
        } else {
            !needs_standing
        });

        Some((
            (price * bps).into(),
            if merchant == TEA_SHOP {
                100_000_000
            } else {
                10_000_000_000
            },
        ))
    }

    fn value_of_points(
        &self,
        merchant: u8,
        units: i64,
        bps: i64,
        is_cost: bool,
        needs_standing: bool,
    ) -> Option<i64> {
        let (numerator, denominator) =
            self.unit_price_fraction(merchant, is_cost, needs_standing, bps)?;
        Some(if is_cost {
            divide_rounding_up(numerator * i128::from(units), denominator)
        } else {
            (numerator * i128::from(units) / denominator) as i64
        })
    }

    fn spread(&self, merchant: u8) -> i64 {
        if self.shops[&merchant].is_spread {
            50
        } else {
            0
        }
    }

    /// Buys `units` of points, or sells them if `units` is negative. Returns the POINT that the
    /// consumer pays or receives.
    fn trade_points(&mut self, merchant: u8, who: u8, units: i64) -> Option<i64> {
        let sign = units.signum();
        let is_buy = units > 0;
        let mut value = self.value_of_points(merchant, units.abs(), 10_000, is_buy, is_buy)?;
        let mut money = self.value_of_points(
            merchant,
            units.abs(),
            10_000 + sign * self.spread(merchant),
            is_buy,
            is_buy,
        )?;
        if let Some(paid) = self.fallback_purchase_price(merchant, who, -units, value) {
            money = money * paid / value;
            value = paid;
        }
        need!(money > 0);

        let reserved = self.deposit_reserved_for_buyers(merchant);
        self.adjust_balance(who, merchant, units)?;
        self.adjust_balance(who, MODEL_POINT_ASSET, -sign * money)?;
        self.adjust_balance(MODEL_FEE_ACCOUNT, MODEL_POINT_ASSET, (money - value).abs())?;

        let shop = self.shop(merchant);
        let before = shop.settled_volume * 30 / 10_000;
        shop.settled_volume += if shop.is_spread { 0 } else { value };
        let fee = shop.settled_volume * 30 / 10_000 - before;
        let sheet = shop.statements.last_mut()?;
        *if is_buy {
            &mut sheet.bought
        } else {
            &mut sheet.sold
        } += value;
        sheet.fee += fee;
        self.change_deposit(merchant, sign * value - fee)?;

        let deposit = self.shop(merchant).deposit;
        if is_buy {
            need!(deposit >= reserved + self.amount_plus_merchant_fee(merchant, value));
            self.add_bought_points(
                merchant,
                who,
                cover::BoughtPoints {
                    points: units,
                    paid: value,
                },
            );
        } else if self.remove_bought_points(merchant, who, -units).paid < value {
            need!(deposit >= self.deposit_reserved_for_buyers(merchant));
        }

        Some(money)
    }

    fn award_points(&mut self, merchant: u8, holder: u8, units: i64) -> Option<()> {
        need!(self.is_in_good_standing(merchant));
        let found = self.holder(merchant, holder);
        let rest = (units - found.debt).max(0);
        found.debt = (found.debt - units).max(0);

        match (holder >= ALICE).then_some(holder).or(found.wallet) {
            Some(wallet) => {
                found.forwarded += rest;
                self.adjust_balance(wallet, merchant, rest)
            }
            None => {
                found.balance += rest;
                Some(())
            }
        }
    }

    fn reverse_award(&mut self, merchant: u8, holder: u8, units: i64) -> Option<()> {
        let found = self.holder(merchant, holder).clone();
        let (wallet, limit) = if holder >= ALICE {
            (Some(holder), units)
        } else {
            (found.wallet, found.forwarded)
        };
        let held = units.min(found.balance);
        let taken = wallet.map_or(0, |wallet| {
            (units - held)
                .min(limit)
                .min(self.balance(wallet, merchant))
        });

        let balance = found.balance - held;
        let debt = found.debt + units - held - taken;
        let forwarded = found.forwarded - taken;
        *self.holder(merchant, holder) = ModelCard {
            balance,
            debt,
            forwarded,
            ..found
        };

        self.adjust_balance(wallet.unwrap_or(ALICE), merchant, -taken)?;
        self.cap_bought_points_at_balance(merchant, holder, held + taken);
        Some(())
    }

    fn accept_link(&mut self, merchant: u8, who: u8) -> Option<()> {
        let offered = self.shop(merchant).offers.remove(&who);
        let offered = offered.filter(|member| self.holder(merchant, *member).offered == Some(who));
        let member = offered.or(self.shop(merchant).links.get(&who).copied())?;
        self.shop(merchant).links.insert(who, member);

        let found = self.holder(merchant, member);
        need!(offered.is_some() || found.wallet == Some(who));
        let units = std::mem::take(&mut found.balance);
        let former = found.wallet.filter(|former| *former != who);
        found.forwarded = units
            + if found.wallet == Some(who) {
                found.forwarded
            } else {
                0
            };
        found.wallet = Some(who);
        found.offered = found.offered.filter(|to| *to != who);

        if let Some(former) = former {
            self.move_bought_points(merchant, former, who, units);
        }
        self.adjust_balance(who, merchant, units)
    }

    fn post_rate(&mut self, merchant: u8, price: i64, valid: u64) -> Option<()> {
        need!(self.is_in_good_standing(merchant));
        let now = self.now;
        let prices = &mut self.shop(merchant).prices;
        prices.retain(|price| price.0 <= now);

        let current = prices.last_mut()?;
        if current.1 == price {
            current.2 = current.2.max(now + valid);
            return Some(());
        }

        for (at, (_, old, _)) in prices.iter().enumerate() {
            let is_recent = prices
                .get(at + 1)
                .is_none_or(|next| next.0 + DAY > now + HOUR);
            need!(!is_recent || (price - old).abs() * 5 <= *old);
        }

        prices.push((now + HOUR, price, now + HOUR + valid));
        Some(())
    }

    fn pay_statement(&mut self, merchant: u8, index: usize, refund: i64) -> Option<()> {
        let cover = self.deposit_required_for_points(merchant);
        let shop = self.shop(merchant);
        let kept = if shop.is_suspended {
            i64::MAX
        } else {
            shop.required.max(cover)
        };

        let sheet = &mut shop.statements[index];
        sheet.is_paid = true;
        let fee = sheet.fee;
        let payout = sheet.proceeds().min(shop.deposit + refund - kept).max(0);
        need!(refund <= fee);

        self.adjust_balance(MODEL_FEE_ACCOUNT, MODEL_POINT_ASSET, fee - refund)?;
        self.adjust_balance(merchant, MODEL_POINT_ASSET, payout)?;
        self.change_deposit(merchant, refund - payout)
    }

    fn close_period(&mut self, merchant: u8) {
        let cover = self.deposit_required_for_points(merchant);
        let now = self.now;
        let shop = self.shop(merchant);
        let last = shop.statements.last_mut().unwrap();
        last.pay_at = now + 3 * DAY;
        last.volume = last.sold.min(4 * shop.required);

        let recent = shop
            .statements
            .iter()
            .rev()
            .map(|sheet| sheet.volume)
            .chain([REQUIRED_DEPOSIT as i64; 2])
            .take(3);
        shop.required = divide_rounding_up(recent.sum::<i64>().into(), 3)
            .max(MIN_DEPOSIT as i64)
            .max(cover);
        shop.cover_by =
            (shop.deposit < shop.required).then(|| shop.cover_by.unwrap_or(now + 7 * DAY));

        shop.closes_at = now + 30 * DAY;
        shop.statements.push(PeriodStatement {
            pay_at: u64::MAX,
            ..PeriodStatement::default()
        });
    }

    /// Moves to the time of the next block. A payment always falls due before the next period ends.
    fn advance_time(&mut self, now: u64) {
        self.now = now;
        for (id, (who, units, fee, _)) in self
            .withdrawals
            .clone()
            .into_iter()
            .filter(|(_, open)| open.3 <= now)
        {
            self.withdrawals.remove(&id);
            self.adjust_balance(who, MODEL_POINT_ASSET, units + fee);
        }

        for merchant in [TEA_SHOP, NOODLE_SHOP] {
            let last = self.shop(merchant).statements.len().checked_sub(2);
            if let Some(last) = last.filter(|last| {
                let sheet = &self.shops[&merchant].statements[*last];
                !sheet.is_paid && sheet.pay_at <= now
            }) {
                self.pay_statement(merchant, last, 0);
            }
            if self.shop(merchant).closes_at <= now {
                self.close_period(merchant);
            }
        }
    }

    /// Applies an operation of the points module. If the operation is rejected, the caller discards
    /// the changed model.
    fn apply_points_operation(
        &mut self,
        Operation {
            kind,
            merchant,
            who,
            small,
            units,
        }: Operation,
    ) -> Option<()> {
        let member = small % 3;
        match kind {
            0 | 1 => {
                let holder = if kind == 0 { who } else { member };
                if let Some(first) = self.shop(merchant).sales.get(&small) {
                    return ((first.0, first.1) == (holder, units)).then_some(());
                }
                self.shop(merchant)
                    .sales
                    .insert(small, (holder, units, units));
                self.award_points(merchant, holder, units)
            }
            2 => {
                let today = self.till_awards.entry(self.now / DAY).or_default();
                *today += units;
                need!(*today <= STAFF_LIMIT as i64 && merchant == TEA_SHOP);
                self.award_points(merchant, member, units)
            }
            3 => {
                let sale = self.shop(merchant).sales.get_mut(&small)?;
                let holder = sale.0;
                let units = if who == ALICE { sale.2 } else { units };
                sale.2 -= units;
                need!(units > 0 && sale.2 >= 0);
                self.reverse_award(merchant, holder, units)
            }
            4 => self.reverse_award(merchant, member, units),
            5 => {
                self.holder(merchant, member).balance -= units;
                self.cap_bought_points_at_balance(merchant, member, units);
                (self.holder(merchant, member).balance >= 0).then_some(())
            }
            6 => {
                self.remove_bought_points(merchant, who, units);
                self.adjust_balance(who, merchant, -units)
            }
            7 => {
                self.move_bought_points(merchant, who, ALICE + BOB - who, units);
                self.adjust_balance(who, merchant, -units)
                    .and(self.adjust_balance(ALICE + BOB - who, merchant, units))
            }
            8 => {
                self.holder(merchant, member).offered = Some(who);
                self.shop(merchant).offers.insert(who, member);
                Some(())
            }
            9 => self.accept_link(merchant, who),
            _ => {
                let member = *self.shop(merchant).links.get(&who)?;
                let found = self.holder(merchant, member);
                need!(found.wallet == Some(who));
                found.balance += units;
                found.forwarded = (found.forwarded - units).max(0);
                self.adjust_balance(who, merchant, -units)
            }
        }
    }

    fn apply_reserve_operation(
        &mut self,
        Operation {
            kind,
            merchant,
            who,
            small,
            units,
        }: Operation,
    ) -> Option<()> {
        let (points, minted) = self.shop(merchant).basket;
        match kind {
            11 => {
                self.attested += units;
                self.adjust_balance(who, MODEL_POINT_ASSET, units)
            }
            12 => {
                let units = units * 50;
                let claimed = self.withdrawals.values().map(|open| open.1).sum::<i64>();
                let fee = divide_rounding_up(units.into(), 1000);
                need!(claimed + units <= self.attested);
                self.last_withdrawal += 1;
                self.withdrawals
                    .insert(self.last_withdrawal, (who, units, fee, self.now + 3 * DAY));
                self.adjust_balance(who, MODEL_POINT_ASSET, -units - fee)
            }
            13 => {
                let (holder, units, fee, _) = self.withdrawals.remove(&self.last_withdrawal)?;
                if small % 2 == 0 {
                    return self.adjust_balance(holder, MODEL_POINT_ASSET, units + fee);
                }
                self.attested -= units;
                self.adjust_balance(MODEL_FEE_ACCOUNT, MODEL_POINT_ASSET, fee)
            }
            14 => {
                let new = self.value_of_points(merchant, units, 8000, false, true)?;
                need!(
                    self.value_of_points(merchant, points, 10_000, false, true)? >= minted
                        && new > 0
                        && minted + new <= BASKET_MINT_CEILING as i64
                );

                self.shop(merchant).basket = (points + units, minted + new);
                self.remove_bought_points(merchant, who, units);
                self.adjust_balance(who, merchant, -units)?;

                let value = self.value_of_points(merchant, points + units, 10_000, false, true)?;
                need!(value.min(self.unreserved_deposit(merchant)) >= minted + new);
                self.adjust_balance(who, MODEL_POINT_ASSET, new)
            }
            _ => {
                need!(units <= points);
                let cost = self
                    .value_of_points(merchant, units, 10_000, true, false)?
                    .max(divide_rounding_up((minted * units).into(), points.into()));

                self.shop(merchant).basket = (points - units, (minted - cost).max(0));
                self.adjust_balance(MODEL_FEE_ACCOUNT, MODEL_POINT_ASSET, (cost - minted).max(0))?;
                self.adjust_balance(who, MODEL_POINT_ASSET, -cost)
                    .and(self.adjust_balance(who, merchant, units))?;
                self.reserve_deposit_for_basket_purchase(
                    merchant,
                    who,
                    cover::BoughtPoints {
                        points: units,
                        paid: cost.min(minted),
                    },
                );
                Some(())
            }
        }
    }

    fn apply_operation(&mut self, operation: Operation) -> Option<()> {
        let Operation {
            kind,
            merchant,
            who,
            small,
            units,
        } = operation;
        let now = self.now;
        let last = self.shop(merchant).statements.len().checked_sub(2);

        // A freeze stops every operation on the merchant's money or points, except those of an
        // arbiter or the council.
        need!(!self.shop(merchant).is_suspended || matches!(kind, 11..=13 | 24..));

        match kind {
            ..=10 => return self.apply_points_operation(operation),
            11..=15 => return self.apply_reserve_operation(operation),
            16 => _ = self.trade_points(merchant, who, -units)?,
            17 => _ = self.trade_points(merchant, who, units)?,
            18 => {
                let (numerator, denominator) = self.unit_price_fraction(
                    3 - merchant,
                    true,
                    true,
                    10_000 + self.spread(3 - merchant),
                )?;
                let money = self.trade_points(merchant, who, -units)?;
                self.trade_points(
                    3 - merchant,
                    who,
                    (i128::from(money) * denominator / numerator) as i64,
                )?;
            }
            19 => self.post_rate(
                merchant,
                new_price(operation) as i64,
                u64::from(small + 1) * 5 * DAY,
            )?,
            20 => {
                need!(self.is_in_good_standing(merchant));
                self.shop(merchant).is_spread = small % 2 == 0;
            }
            21 => self
                .adjust_balance(merchant, MODEL_POINT_ASSET, -units * 100)
                .and(self.change_deposit(merchant, units * 100))?,
            22 => {
                let cover = self.deposit_required_for_points(merchant);
                let shop = self.shop(merchant);
                let unpaid: i64 = shop
                    .statements
                    .iter()
                    .filter(|sheet| !sheet.is_paid)
                    .map(PeriodStatement::proceeds)
                    .sum();
                need!(shop.deposit - units * 100 >= cover.max(shop.required + unpaid));
                self.adjust_balance(merchant, MODEL_POINT_ASSET, units * 100)
                    .and(self.change_deposit(merchant, -units * 100))?;
            }
            23 => {
                let sheet = &mut self.shop(merchant).statements[last?];
                need!(!sheet.is_paid && !sheet.is_disputed);
                sheet.is_disputed = true;
                sheet.pay_at = now + 14 * DAY;
            }
            24 => {
                let sheet = &self.shop(merchant).statements[last?];
                need!(sheet.is_disputed && !sheet.is_paid);
                self.pay_statement(merchant, last?, units / 10)?;
            }
            _ => self.shop(merchant).is_suspended = small == 0,
        }
        Some(())
    }

    /// Returns the sender and the body of an operation. `step` makes references unique.
    fn transaction_for_operation(&self, operation: Operation, step: usize) -> (u8, Body) {
        let Operation {
            kind,
            merchant,
            who,
            small,
            units,
        } = operation;
        let units = units as u64;
        let member = MemberId([small % 3; 16]);
        let id = account(merchant);
        let sale = format!("sale {small}");
        let new = format!("step {step}");
        let withdrawal = self.last_withdrawal;
        let period = self.shops[&merchant].statements.len() as u32 - 1;

        match kind {
            0 => (
                merchant,
                award(merchant, &sale, wallet_customer(who), units),
            ),
            1 => (
                merchant,
                award(merchant, &sale, Customer::Member(member), units),
            ),
            2 => (TILL, award(merchant, &new, Customer::Member(member), units)),
            3 => (
                merchant,
                record_till_entry(
                    merchant,
                    &new,
                    Change::Reverse {
                        sale,
                        units: (who != ALICE).then_some(units),
                    },
                ),
            ),
            4 => (
                merchant,
                record_till_entry(merchant, &new, Change::Deduct { member, units }),
            ),
            5 => (
                merchant,
                record_till_entry(merchant, &new, Change::Redeem { member, units }),
            ),
            6 => (
                who,
                Points::Redeem {
                    merchant: id,
                    units,
                    reference: new,
                }
                .body(),
            ),
            7 => (
                who,
                Act::Transfer {
                    asset: points_asset_of(merchant),
                    outputs: vec![(account(ALICE + BOB - who), units)],
                }
                .body(),
            ),
            8 => (merchant, offer_link(merchant, small % 3, who)),
            9 => (who, accept_link(merchant)),
            10 => (who, return_points(merchant, units)),
            11 => (GATEWAY, attest_gateway_deposit(who, units, &new)),
            12 => (who, withdraw(units * 50, &new)),
            13 if small % 2 == 0 => (GATEWAY, Reserve::Decline { withdrawal }.body()),
            13 => (GATEWAY, Reserve::Pay { withdrawal }.body()),
            14..=18 => (
                who,
                [mint_against_points, redeem_from_basket, sell, buy, convert]
                    [usize::from(kind) - 14](merchant, units),
            ),
            19 => (
                merchant,
                set_rate(
                    merchant,
                    new_price(operation),
                    u64::from(small + 1) * 5 * DAY,
                ),
            ),
            20 => (
                merchant,
                set_mode(
                    merchant,
                    if small % 2 == 0 {
                        FeeMode::Spread
                    } else {
                        FeeMode::Settled
                    },
                ),
            ),
            21 => (merchant, deposit(merchant, units * 100)),
            22 => (merchant, withdraw_excess_deposit(merchant, units * 100)),
            23 => (merchant, dispute_statement(merchant, period)),
            24 => (
                ARBITER,
                rule_on_statement_dispute(merchant, period, units / 10),
            ),
            _ => (
                COUNCIL,
                set_status(
                    merchant,
                    if small == 0 {
                        Status::Suspended
                    } else {
                        Status::Active
                    },
                ),
            ),
        }
    }

    fn assert_matches_chain(&self, chain: &Chain) {
        for (&(who, of), units) in &self.balances {
            let id = if who == MODEL_FEE_ACCOUNT {
                fee_pot()
            } else {
                account(who)
            };
            assert_eq!(
                chain.account_balance(&id, points_asset_of(of)) as i64,
                *units,
                "asset {of} of {who}"
            );
        }

        let minted: i64 = self.shops.values().map(|shop| shop.basket.1).sum();
        assert_eq!(
            Reader(&chain.state).asset(POINT).unwrap().unwrap().supply as i64,
            self.attested + minted
        );

        for (merchant, shop) in &self.shops {
            let found = chain.deposit(*merchant);
            let found = (
                found.open.closing as i64,
                found.required as i64,
                found.cover_by_ms,
                found.open.number as usize,
            );
            assert_eq!(
                found,
                (
                    shop.deposit,
                    shop.required,
                    shop.cover_by,
                    shop.statements.len()
                )
            );

            for (who, holder) in &shop.holders {
                let card = chain.card(
                    *merchant,
                    if *who >= ALICE {
                        wallet_customer(*who)
                    } else {
                        member_number(*who)
                    },
                );
                assert_eq!(
                    (card.balance as i64, card.debt as i64),
                    (holder.balance, holder.debt)
                );
            }
        }
    }
}

fn new_price(
    Operation {
        merchant, units, ..
    }: Operation,
) -> u64 {
    MERCHANT_RATES[usize::from(merchant) - 1] * (70 + units as u64 % 7 * 10) / 100
}

#[test]
fn random_histories_match_the_model() {
    let histories = u64::from(random_history_count() / 16);
    let founded = Chain::consortium().upgraded_to(wmall_ledger::NEWEST_PROTOCOL);
    let mut seen = BTreeSet::new();

    for seed in 0..histories {
        let mut chain = founded.copy();
        let mut model = Model::from_chain(&founded);
        for step in 0..500 {
            let random = *blake3::hash(&encode(&(seed, step as u64))).as_bytes();
            chain.now += [HOUR, DAY, 4 * DAY, 12 * DAY]
                .get(usize::from(random[0] % 24))
                .unwrap_or(&0);

            let kind = random[1] % OPERATION_KIND_COUNT;
            let merchant = TEA_SHOP + random[2] % 2;
            let who = ALICE + random[3] % 2;
            let units = 1 + i64::from(random[5]) * i64::from(random[6] % 4) / 3;
            let operation = Operation {
                kind,
                merchant,
                who,
                small: random[4] % 12,
                units,
            };

            model.advance_time(chain.last_block_time_ms() + 1);
            let (sender, body) = model.transaction_for_operation(operation, step);
            let mut next = model.clone();
            let is_accepted = next.apply_operation(operation).is_some();
            let result = chain.send_for_result_name(sender, sender, body);
            assert_eq!(
                result == "ok",
                is_accepted,
                "seed {seed}, step {step}, {operation:?}: {result}"
            );

            if is_accepted {
                model = next;
                seen.insert(kind);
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
