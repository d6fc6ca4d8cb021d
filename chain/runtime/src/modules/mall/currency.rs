//! The foreign currency in which a shop states its prices, delivery fees and coupons. Needs protocol 5.
//!
//! The tables hold these amounts as the shop has stated them. Orders and queries convert them to POINT.

use crate::currencies::{CurrencyRate, last_rate, valid_rate};
use crate::modules::prelude::*;

/// The code of each merchant's currency. It is empty for a merchant that has returned to POINT.
pub const SHOP_CURRENCIES: Table<AccountId, String> = Table::new(MALL_MODULE, "currencies");

/// Returns a merchant's entry in [`SHOP_CURRENCIES`].
pub(super) fn currency_entry(
    state: &impl StateSource,
    merchant: &AccountId,
) -> StateReadResult<Option<String>> {
    if state.is_active(Rule::Currencies)? {
        state.entry(&SHOP_CURRENCIES, merchant)
    } else {
        Ok(None)
    }
}

/// A shop's foreign currency, with its last exchange rate.
pub(super) struct ShopCurrency {
    pub(super) code: String,
    pub(super) rate: CurrencyRate,
}

impl ShopCurrency {
    /// Returns `None` if the shop states its prices in POINT.
    pub(super) fn load(
        state: &impl StateSource,
        merchant: &AccountId,
    ) -> StateReadResult<Option<Self>> {
        let Some(code) = currency_entry(state, merchant)? else {
            return Ok(None);
        };
        Ok(last_rate(state, &code)?.map(|rate| Self { code, rate }))
    }

    /// Fails unless the currency has a valid exchange rate.
    pub(super) fn with_valid_rate(context: &Context<'_, '_>, code: String) -> Outcome<Self> {
        let rate = valid_rate(context, &code, context.time.0)?;
        Ok(Self { code, rate })
    }
}

/// Something with amounts that a shop states in its own currency.
pub(super) trait HasPrices {
    /// Converts the amounts to the POINT that a buyer pays.
    fn convert(&mut self, rate: &CurrencyRate);

    /// Converts the amounts if the shop has a foreign currency.
    fn convert_for_shop(
        &mut self,
        state: &impl StateSource,
        merchant: &AccountId,
    ) -> StateReadResult<()> {
        if let Some(currency) = ShopCurrency::load(state, merchant)? {
            self.convert(&currency.rate);
        }
        Ok(())
    }
}

impl<T: HasPrices> HasPrices for Option<T> {
    fn convert(&mut self, rate: &CurrencyRate) {
        self.iter_mut().for_each(|one| one.convert(rate));
    }
}

impl<T: HasPrices> HasPrices for Vec<T> {
    fn convert(&mut self, rate: &CurrencyRate) {
        self.iter_mut().for_each(|one| one.convert(rate));
    }
}
