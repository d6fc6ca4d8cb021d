//! Computes the cost of an order and the refund for a return. Quotes and orders use the same
//! function.

use super::currency::{HasPrices, ShopCurrency};
use super::error::Error;
use super::order::{Line, Order};
use super::policy::{DeliveryMethod, Policy};
use super::promotions::{self, IssuedCoupon, Pricing, not_for_sale_error};
use crate::currencies::{is_retired, missing_rate_error};
use crate::members::MEMBERS;
use crate::modules::prelude::*;

/// The charges of each order, by its number. Needs protocol 4.
pub const CHARGES: Table<Position, Charges> = Table::new(MALL_MODULE, "charges");

/// What a buyer chooses besides the goods.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[serde(default)]
#[schemars(rename = "OrderChoices")]
pub struct Choices {
    /// The name of a delivery method. Empty selects the shop's first method.
    pub method: String,
    /// The code of a coupon, or empty.
    pub coupon: String,
}

/// How an order reaches its buyer.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Fulfilment {
    /// The shop sends the goods.
    #[default]
    Shipping,
    /// The buyer collects the goods.
    Pickup,
    /// The order has only services.
    Service,
}

/// The parts of an order's total, in units of POINT.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[schemars(rename = "OrderCharges")]
#[non_exhaustive]
pub struct Charges {
    /// The price of all lines.
    #[serde(with = "Decimal")]
    pub goods: u64,
    /// What the coupon takes off.
    #[serde(with = "Decimal")]
    pub discount: u64,
    /// The fee for the delivery.
    #[serde(with = "Decimal")]
    pub delivery_fee: u64,
    /// The coupon's code, or empty.
    pub coupon: String,
    /// How the order reaches its buyer.
    pub fulfilment: Fulfilment,
    /// The name of the delivery method, or empty.
    pub method: String,
    /// The location of the stock. Empty for the main stock.
    pub location: String,
}

impl Charges {
    /// Returns the charges of an order from before protocol 4.
    pub fn plain(order: &Order) -> Self {
        Self {
            goods: order.total,
            ..Self::default()
        }
    }

    /// Returns what the buyer pays.
    pub fn total(&self) -> u64 {
        self.goods
            .saturating_sub(self.discount)
            .saturating_add(self.delivery_fee)
    }

    /// Returns the total refund due once goods priced at `returned` in all have come back.
    ///
    /// The refund is reduced by those goods' share of the coupon's discount. The delivery fee is
    /// refunded only when all goods are back. The result does not depend on how the returns are
    /// split.
    pub fn refund_for(&self, returned: u64) -> u64 {
        if returned >= self.goods {
            return self.total();
        }
        mul_div_floor(
            self.goods.saturating_sub(self.discount),
            returned,
            self.goods,
        )
    }

    /// Returns, for each order line, the price after the coupon of the quantity that `units`
    /// selects. The running total is rounded instead of each line, so the results add up to exactly
    /// the amount that the ledger pays.
    pub fn shares(&self, lines: &[Line], units: fn(&Line) -> u32) -> Vec<u64> {
        let discounted =
            |value| mul_div_floor(self.goods.saturating_sub(self.discount), value, self.goods);
        let mut sum = 0u64;
        let share = |line: &Line| {
            let before = discounted(sum);
            sum = sum.saturating_add(line.value(units(line)));
            discounted(sum).saturating_sub(before)
        };
        lines.iter().map(share).collect()
    }

    /// Returns the refund for the return that is pending on these lines.
    pub fn pending_refund(&self, lines: &[Line]) -> u64 {
        let value = |units: fn(&Line) -> u32| {
            lines
                .iter()
                .map(|line| line.value(units(line)))
                .fold(0, u64::saturating_add)
        };
        let before = value(|line| line.returned);
        self.refund_for(before.saturating_add(value(|line| line.returning)))
            .saturating_sub(self.refund_for(before))
    }
}

/// The inputs to the price of an order, in POINT.
pub(super) struct Cart {
    /// Each SKU with its quantity and, if it is listed, its pricing.
    lines: Vec<(String, u32, Option<Pricing>)>,
    methods: Vec<DeliveryMethod>,
    coupon: Option<IssuedCoupon>,
    choices: Choices,
    currency: Option<ShopCurrency>,
    is_currency_retired: bool,
}

impl Cart {
    pub(super) fn read(
        state: &impl StateSource,
        merchant: AccountId,
        lines: impl IntoIterator<Item = (String, u32)>,
        choices: Choices,
    ) -> StateReadResult<Self> {
        let shop = state
            .entry(&MEMBERS, &merchant)?
            .map_or(0, |member| member.id);
        let line = |(sku, quantity): (String, u32)| {
            Ok((
                sku.clone(),
                quantity,
                Pricing::load_for_variant(state, &(merchant, sku))?,
            ))
        };

        let mut lines: Vec<_> = lines
            .into_iter()
            .map(line)
            .collect::<StateReadResult<_>>()?;
        let currency = ShopCurrency::load(state, &merchant)?;
        let mut policy = Policy::load_as_stated(state, &merchant, currency.as_ref())?;
        let mut coupon = promotions::find_coupon(state, shop, &choices.coupon)?;

        let mut is_currency_retired = false;
        if let Some(ShopCurrency { code, rate }) = &currency {
            is_currency_retired = is_retired(state, code)?;
            lines
                .iter_mut()
                .for_each(|(.., pricing)| pricing.convert(rate));
            policy.convert(rate);
            coupon.convert(rate);
        }

        Ok(Self {
            lines,
            methods: policy.methods,
            coupon,
            choices,
            currency,
            is_currency_retired,
        })
    }

    /// Returns the charges at a time, and the pricing of each line.
    pub(super) fn compute_charges(self, at_ms: u64) -> Outcome<(Charges, Vec<Pricing>)> {
        if let Some(stale) = self.currency.filter(|shop| shop.rate.is_stale(at_ms)) {
            return Err(missing_rate_error(&stale.code, self.is_currency_retired));
        }

        let mut charges = Charges::default();
        let mut pricings = Vec::new();
        for (sku, quantity, pricing) in &self.lines {
            let pricing = pricing.ok_or_else(|| not_for_sale_error(sku))?;
            let value = pricing
                .price_at(at_ms)
                .checked_mul((*quantity).into())
                .ok_or(Code::Overflow)?;
            charges.goods = add_checked(charges.goods, value)?;
            pricings.push(pricing);
        }

        if !self.choices.coupon.is_empty() {
            let issued = self.coupon.ok_or(Error::InvalidCoupon)?;
            charges.discount = issued.discount(charges.goods, at_ms)?;
            charges.coupon = issued.coupon.code;
        }

        let name = self.choices.method;
        match self
            .methods
            .into_iter()
            .find(|method| name.is_empty() || method.name == name)
        {
            None if !name.is_empty() => return Err(Error::UnknownMethod { name }.into()),
            _ if pricings.iter().all(|pricing| pricing.is_service) => {
                charges.fulfilment = Fulfilment::Service
            }
            Some(method) => {
                let is_free = method
                    .free_from
                    .is_some_and(|least| charges.total() >= least);
                charges.delivery_fee = if is_free { 0 } else { method.fee };
                charges.fulfilment = if method.is_pickup {
                    Fulfilment::Pickup
                } else {
                    Fulfilment::Shipping
                };
                charges.method = method.name;
                charges.location = method.location;
            }
            None => {}
        }

        // `Charges::total` saturates, so check for overflow here.
        add_checked(charges.goods, charges.delivery_fee)?;
        Ok((charges, pricings))
    }
}

/// The response to a query for an order's price.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum OrderQuote {
    /// What the order would cost. Stock and limits per buyer are not checked.
    Charges(Charges),
    /// The order would fail.
    Rejected {
        /// The result code.
        code: u16,
        /// The reason, if there is more to say than the code's meaning.
        details: Option<Message>,
    },
}

impl Cart {
    pub(super) fn quote(self, at_ms: u64) -> OrderQuote {
        match self.compute_charges(at_ms) {
            Ok((charges, _)) => OrderQuote::Charges(charges),
            Err(Failure { code, details }) => OrderQuote::Rejected { code, details },
        }
    }
}
