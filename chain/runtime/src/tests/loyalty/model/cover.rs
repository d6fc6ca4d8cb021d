//! The model's rules for the part of a deposit that covers outstanding points.

use super::*;

/// Bought points, and the total POINT paid for them.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct BoughtPoints {
    pub(super) points: i64,
    pub(super) paid: i64,
}

impl BoughtPoints {
    fn pro_rata_part(self, points: i64) -> Self {
        let points = points.min(self.points);
        Self {
            points,
            paid: self.paid * points / self.points.max(1),
        }
    }
}

impl Model {
    fn points_supply(&self, merchant: u8) -> i64 {
        let shop = &self.shops[&merchant];
        let on_cards: i64 = shop.holders.values().map(|holder| holder.balance).sum();
        self.balance(ALICE, merchant) + self.balance(BOB, merchant) + on_cards + shop.basket.0
    }

    fn total_bought_points(&self, merchant: u8) -> BoughtPoints {
        let add = |sum: BoughtPoints, lot: &BoughtPoints| BoughtPoints {
            points: sum.points + lot.points,
            paid: sum.paid + lot.paid,
        };
        self.shops[&merchant]
            .lots
            .values()
            .fold(BoughtPoints::default(), add)
    }

    fn fee_bps(&self, merchant: u8) -> i64 {
        if self.shops[&merchant].is_spread {
            0
        } else {
            30
        }
    }

    pub(super) fn amount_plus_merchant_fee(&self, merchant: u8, units: i64) -> i64 {
        units + divide_rounding_up((units * self.fee_bps(merchant)).into(), 10_000)
    }

    /// Returns the part of the deposit that is reserved for buying back bought points.
    pub(super) fn deposit_reserved_for_buyers(&self, merchant: u8) -> i64 {
        self.amount_plus_merchant_fee(
            merchant,
            self.total_bought_points(merchant)
                .pro_rata_part(self.points_supply(merchant))
                .paid,
        )
    }

    pub(super) fn unreserved_deposit(&self, merchant: u8) -> i64 {
        (self.shops[&merchant].deposit - self.deposit_reserved_for_buyers(merchant)).max(0)
    }

    /// Returns the POINT that the merchant's deposit must hold: the full value of the points that
    /// were bought or are in the reserve's basket, plus 10% of the value of all other points.
    pub(super) fn deposit_required_for_points(&self, merchant: u8) -> i64 {
        let shop = &self.shops[&merchant];
        let (_, price, _) = shop
            .prices
            .iter()
            .rfind(|price| price.0 <= self.now)
            .unwrap();
        let per_unit = i128::from(price * (10_000 + self.fee_bps(merchant)));
        let cost = |units: i64| {
            divide_rounding_up(
                per_unit * i128::from(units),
                if merchant == TEA_SHOP {
                    100_000_000
                } else {
                    10_000_000_000
                },
            )
        };

        let held = self.points_supply(merchant) - shop.basket.0;
        let bought = self.total_bought_points(merchant).pro_rata_part(held);
        cost(bought.points).max(bought.paid) + cost((held - bought.points) / 10) + shop.basket.1
    }

    /// Returns the seller's purchase price for these points, if their value is higher and the
    /// deposit cannot pay the difference.
    pub(super) fn fallback_purchase_price(
        &self,
        merchant: u8,
        who: u8,
        units: i64,
        value: i64,
    ) -> Option<i64> {
        let lot = self.shops[&merchant]
            .lots
            .get(&who)
            .filter(|lot| (1..=lot.points).contains(&units))?;
        let paid = lot.pro_rata_part(units).paid;
        (value > paid
            && self.amount_plus_merchant_fee(merchant, value - paid)
                > self.unreserved_deposit(merchant))
        .then_some(paid)
    }

    pub(super) fn add_bought_points(&mut self, merchant: u8, who: u8, lot: BoughtPoints) {
        let own = self.shop(merchant).lots.entry(who).or_default();
        own.points += lot.points;
        own.paid += lot.paid;
    }

    pub(super) fn remove_bought_points(
        &mut self,
        merchant: u8,
        who: u8,
        points: i64,
    ) -> BoughtPoints {
        let lot = self
            .shop(merchant)
            .lots
            .entry(who)
            .or_default()
            .pro_rata_part(points);
        self.add_bought_points(
            merchant,
            who,
            BoughtPoints {
                points: -lot.points,
                paid: -lot.paid,
            },
        );
        lot
    }

    pub(super) fn move_bought_points(&mut self, merchant: u8, from: u8, to: u8, points: i64) {
        let lot = self.remove_bought_points(merchant, from, points);
        self.add_bought_points(merchant, to, lot);
    }

    /// Reserves part of the merchant's deposit for points that were bought from the reserve's
    /// basket. At most the deposit's still unreserved part is set aside.
    pub(super) fn reserve_deposit_for_basket_purchase(
        &mut self,
        merchant: u8,
        who: u8,
        lot: BoughtPoints,
    ) {
        if let needed @ 1.. = self.amount_plus_merchant_fee(merchant, lot.paid) {
            let points = lot.points * self.unreserved_deposit(merchant).min(needed) / needed;
            self.add_bought_points(merchant, who, lot.pro_rata_part(points));
        }
    }

    /// Reduces the cover of a holder's wallet to the points that it still owns, after a till has
    /// burnt some of the holder's points.
    pub(super) fn cap_bought_points_at_balance(&mut self, merchant: u8, holder: u8, burnt: i64) {
        let card = self.holder(merchant, holder).clone();
        let Some(wallet) = (holder >= ALICE).then_some(holder).or(card.wallet) else {
            return;
        };

        let linked = self
            .shop(merchant)
            .links
            .get(&wallet)
            .copied()
            .filter(|member| *member != holder);
        let other = linked
            .map(|member| self.holder(merchant, member).clone())
            .filter(|other| other.wallet == Some(wallet));
        let owned =
            self.balance(wallet, merchant) + card.balance + other.map_or(0, |other| other.balance);
        let covered = self.shop(merchant).lots.entry(wallet).or_default().points;
        self.remove_bought_points(merchant, wallet, (covered - owned).clamp(0, burnt));
    }
}
