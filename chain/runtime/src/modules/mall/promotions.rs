//! Sale prices, services and coupons.

use wmall_ledger::TableKey;

use super::currency::HasPrices;
use super::error::Error;
use super::rules::{MAX_BATCH, MAX_CODE};
use super::state::PRODUCT_VARIANTS;
use crate::currencies::CurrencyRate;
use crate::modules::prelude::*;
use crate::point::describe_point_amount;

/// The sale price and service flag of each variant, by merchant and SKU.
pub(super) const VARIANT_EXTRAS: Table<(AccountId, String), VariantExtras> =
    Table::new(MALL_MODULE, "extras");
const COUPONS: Table<Position, IssuedCoupon> = Table::new(MALL_MODULE, "coupons");
/// How often each buyer has used a coupon, by the coupon's position and the buyer's account or
/// pseudonym.
const COUPON_USES: Table<(u128, AccountId), u32> = Table::new(MALL_MODULE, "coupon-uses");

/// A lower price for some time. Times are in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct SalePrice {
    /// The price of one unit, in units of POINT.
    #[serde(with = "Decimal")]
    pub price: u64,
    /// When it starts to apply.
    pub from_ms: u64,
    /// When the list price applies again.
    pub until_ms: u64,
}

/// Replaces the sale price of a variant.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Markdown {
    /// The variant.
    pub sku: String,
    /// The new sale price. Null ends the variant's sale.
    pub sale: Option<SalePrice>,
}

#[derive(Default, Encode, Decode)]
pub(super) struct VariantExtras {
    pub(super) sale: Option<SalePrice>,
    pub(super) is_service: bool,
}

/// How a listed variant is priced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "VariantPricing")]
#[non_exhaustive]
pub struct Pricing {
    /// The price outside a sale, in units of POINT.
    #[serde(with = "Decimal")]
    pub list_price: u64,
    /// Its last sale, which may be in the past or the future.
    pub sale: Option<SalePrice>,
    /// Whether it needs no delivery.
    pub is_service: bool,
}

impl Pricing {
    pub(super) fn load_for_variant(
        state: &impl StateSource,
        key: &(AccountId, String),
    ) -> StateReadResult<Option<Self>> {
        let VariantExtras { sale, is_service } =
            state.entry(&VARIANT_EXTRAS, key)?.unwrap_or_default();
        let item = state
            .entry(&PRODUCT_VARIANTS, key)?
            .filter(|item| item.is_listed);
        Ok(item.map(|item| Self {
            list_price: item.price,
            sale,
            is_service,
        }))
    }

    /// Returns the sale that lowers the price at a time.
    pub fn sale_at(&self, at_ms: u64) -> Option<SalePrice> {
        self.sale.filter(|sale| {
            (sale.from_ms..sale.until_ms).contains(&at_ms) && sale.price < self.list_price
        })
    }

    /// Returns the price at a time.
    pub fn price_at(&self, at_ms: u64) -> u64 {
        self.sale_at(at_ms)
            .map_or(self.list_price, |sale| sale.price)
    }
}

impl HasPrices for Pricing {
    fn convert(&mut self, rate: &CurrencyRate) {
        self.list_price = rate.cost(self.list_price);
        if let Some(sale) = &mut self.sale {
            sale.price = rate.cost(sale.price);
        }
    }
}

pub(super) fn not_for_sale_error(sku: &String) -> Failure {
    Failure::from(Error::NotForSale)
        .with_details(message!("the shop does not sell the SKU {sku}", sku))
}

pub(super) fn check_batch_size(context: &mut Context<'_, '_>, count: usize) -> Outcome {
    require(
        context,
        (1..=MAX_BATCH).contains(&count),
        "an action changes 1 to 256 variants",
    )
}

pub(super) fn set_sale_prices(
    context: &mut Context<'_, '_>,
    merchant: AccountId,
    markdowns: Vec<Markdown>,
) -> Outcome {
    check_batch_size(context, markdowns.len())?;
    for Markdown { sku, sale } in markdowns {
        let key = (merchant, sku);
        let pricing @ Pricing {
            list_price,
            is_service,
            ..
        } = Pricing::load_for_variant(context, &key)?.ok_or(not_for_sale_error(&key.1))?;

        if let Some(sale) = sale {
            let is_lower = (1..list_price).contains(&sale.price);
            require(
                context,
                is_lower,
                "a sale price is above 0, and below the list price",
            )?;
            check_dates(context, sale.from_ms, sale.until_ms)?;

            let now_ms = context.time.0;
            let interrupts = sale.from_ms > now_ms && pricing.sale_at(now_ms).is_some();
            require(
                context,
                !interrupts,
                "a variant has one sale at a time; end the running sale before you schedule another",
            )?;
        }

        context.put(&VARIANT_EXTRAS, &key, &VariantExtras { sale, is_service });
    }
    Ok(())
}

pub(super) fn set_variant_service_flags(
    context: &mut Context<'_, '_>,
    merchant: AccountId,
    skus: Vec<String>,
    is_service: bool,
) -> Outcome {
    check_batch_size(context, skus.len())?;
    for key in skus.into_iter().map(|sku| (merchant, sku)) {
        let sale = Pricing::load_for_variant(context, &key)?
            .ok_or(not_for_sale_error(&key.1))?
            .sale;
        context.put(&VARIANT_EXTRAS, &key, &VariantExtras { sale, is_service });
    }
    Ok(())
}

fn check_dates(context: &mut Context<'_, '_>, from_ms: u64, until_ms: u64) -> Outcome {
    require(
        context,
        from_ms.max(context.time.0) < until_ms,
        "the end must be in the future, and after the start",
    )
}

/// What a coupon takes off the price of the goods.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Discount {
    /// Units of POINT, up to the price.
    Amount(#[serde(with = "Decimal")] u64),
    /// A share in basis points, rounded down.
    Share(u16),
}

impl From<Discount> for Part {
    fn from(discount: Discount) -> Self {
        match discount {
            Discount::Amount(units) => describe_point_amount(&units),
            Discount::Share(bps) => Self::Share(bps),
        }
    }
}

/// A discount on an order. Times are in milliseconds since the Unix epoch.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Coupon {
    /// What the buyer types. The case and width of Latin letters, and white space, do not matter.
    pub code: String,
    /// The discount.
    pub discount: Discount,
    /// The minimum price of the goods, in units of POINT.
    #[serde(with = "Decimal")]
    pub min_total: u64,
    /// When it becomes valid.
    pub from_ms: u64,
    /// When it expires.
    pub until_ms: u64,
    /// Maximum number of orders that can use the coupon.
    pub max_uses: Option<u32>,
    /// Maximum number of uses by one buyer.
    pub per_buyer: Option<u32>,
}

/// A coupon of a shop.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct IssuedCoupon {
    /// Its terms.
    pub coupon: Coupon,
    /// Number of orders that have used the coupon, except orders that ended before shipping.
    pub uses: u32,
}

impl HasPrices for IssuedCoupon {
    fn convert(&mut self, rate: &CurrencyRate) {
        self.coupon.min_total = rate.threshold(self.coupon.min_total);
        if let Discount::Amount(units) = &mut self.coupon.discount {
            *units = rate.cost(*units);
        }
    }
}

/// Returns a coupon's position, ignoring white space and the case and width of ASCII characters in
/// its code.
fn coupon_table_key(shop: u32, code: &str) -> Position {
    let narrow = |letter: char| match u32::from(letter) {
        wide @ 0xff01..=0xff5e => char::from(wide.saturating_sub(0xfee0) as u8),
        _ => letter,
    };
    let letters = code
        .chars()
        .filter(|letter| !" \t\r\n\u{a0}\u{3000}".contains(*letter))
        .map(narrow);

    position_in_group(
        shop,
        u128::from_be_bytes(String::from_iter(letters).to_ascii_uppercase().suffix()),
    )
}

/// Adds a coupon, or replaces its terms. Earlier uses still count.
pub(super) fn set_coupon(context: &mut Context<'_, '_>, shop: u32, coupon: Coupon) -> Outcome {
    let at = coupon_table_key(shop, &coupon.code);
    let is_code = is_valid_text(&coupon.code, MAX_CODE) && at != coupon_table_key(shop, "");
    require(
        context,
        is_code,
        "a coupon's code has 1 to 32 bytes, on one line",
    )?;

    let is_discount = matches!(
        coupon.discount,
        Discount::Amount(1..) | Discount::Share(1..=10_000)
    );
    require(
        context,
        is_discount,
        "a discount is above 0, and at most 100%",
    )?;
    require(
        context,
        ![coupon.max_uses, coupon.per_buyer].contains(&Some(0)),
        "a limit of uses is at least 1",
    )?;
    check_dates(context, coupon.from_ms, coupon.until_ms)?;

    let uses = context.get(&COUPONS, &at).map_or(0, |known| known.uses);
    context.put(&COUPONS, &at, &IssuedCoupon { coupon, uses });
    Ok(())
}

pub(super) fn end_coupon(context: &mut Context<'_, '_>, shop: u32, code: &str) -> Outcome {
    let at = coupon_table_key(shop, code);
    let mut issued = context.get(&COUPONS, &at).ok_or(Error::InvalidCoupon)?;
    issued.coupon.until_ms = issued.coupon.until_ms.min(context.time.0);
    context.put(&COUPONS, &at, &issued);
    Ok(())
}

pub(super) fn find_coupon(
    state: &impl StateSource,
    shop: u32,
    code: &str,
) -> StateReadResult<Option<IssuedCoupon>> {
    state.entry(&COUPONS, &coupon_table_key(shop, code))
}

impl IssuedCoupon {
    /// Returns the discount on goods with this price.
    pub(super) fn discount(&self, goods: u64, at_ms: u64) -> Outcome<u64> {
        let Self { coupon, uses } = self;
        ensure(
            (coupon.from_ms..coupon.until_ms).contains(&at_ms),
            Error::InvalidCoupon,
        )?;
        ensure(
            coupon.max_uses.is_none_or(|max| *uses < max),
            Error::CouponUsed,
        )?;
        ensure(
            goods >= coupon.min_total,
            Error::CouponMinimum {
                minimum: describe_point_amount(&coupon.min_total),
            },
        )?;

        Ok(match coupon.discount {
            Discount::Amount(units) => units.min(goods),
            Discount::Share(bps) => mul_div_floor(goods, bps.into(), BPS),
        })
    }
}

/// Adds a use of a coupon, or with a `change` of -1 takes one back. An empty code does nothing.
pub(super) fn adjust_coupon_uses(
    context: &mut Context<'_, '_>,
    shop: u32,
    code: &str,
    person: AccountId,
    change: i32,
) -> Outcome {
    if code.is_empty() {
        return Ok(());
    }

    let at = coupon_table_key(shop, code);
    let mut issued = context.get(&COUPONS, &at).ok_or(Error::InvalidCoupon)?;
    let buyer_uses = context
        .get(&COUPON_USES, &(at.0, person))
        .unwrap_or(0)
        .saturating_add_signed(change);
    ensure(
        change < 0 || issued.coupon.per_buyer.is_none_or(|max| buyer_uses <= max),
        Error::CouponUsed,
    )?;

    issued.uses = issued.uses.saturating_add_signed(change);
    if buyer_uses == 0 {
        context.delete(&COUPON_USES, &(at.0, person))
    } else {
        context.put(&COUPON_USES, &(at.0, person), &buyer_uses)
    }
    context.put(&COUPONS, &at, &issued);
    Ok(())
}

pub(super) fn read_coupons_page(
    state: Reader<'_>,
    shop: u32,
    after: Option<String>,
) -> StateReadResult<Vec<IssuedCoupon>> {
    read_group_page_after(
        state,
        &COUPONS,
        shop,
        after.map(|code| coupon_table_key(shop, &code)),
    )
}
