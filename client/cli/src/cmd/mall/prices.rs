//! Shows a shop's amounts in its own currency.

use wmall_chain_runtime::Part;
use wmall_chain_runtime::mall::{Discount, Offer, Policy, Query};
use wmall_client::PriceList;

use crate::cmd::chain::prelude::*;
use crate::cmd::loyalty::currency::fetch_overview;
use crate::cmd::loyalty::merchant::{MerchantArg, format_point_amount};

/// The options of a command that shows a shop's prices, fees or coupons.
#[derive(Debug, Args)]
pub(crate) struct ShopPricesArgs {
    /// Symbol of the merchant's points, or its address.
    merchant: MerchantArg,
    /// Show amounts as the shop states them, instead of converting its foreign currency to POINT.
    #[arg(long)]
    shop_currency: bool,
}

/// A shop's amounts, in the unit that the user has asked for.
pub(super) struct ShownPrices<'a> {
    prices: PriceList<'a>,
    /// Whether the shop has a foreign currency, and the amounts are to be in POINT.
    is_converted: bool,
}

/// Warns if a shop takes no orders because the exchange rate of its currency is stale.
pub(super) async fn warn_of_stale_rate(context: &Context, prices: &PriceList<'_>) -> Outcome {
    let Some(currency) = prices.currency() else {
        return Ok(());
    };

    let rate = prices.chain().foreign_currency(&currency.code).await?.rate;
    if rate.is_some_and(|rate| !rate.is_stale(now_ms())) {
        return Ok(());
    }

    let code = &currency.code;
    let retired = fetch_overview(prices.chain()).await?.retired;
    let until = match retired.iter().any(|one| one.currency.code == *code) {
        true => format!("it replaces the retired {code} with `wmall mall currency`"),
        false => format!("{code} has a valid exchange rate"),
    };
    context.print_notice(format!("warning: the shop takes no orders until {until}"));
    Ok(())
}

impl ShopPricesArgs {
    pub(super) async fn open<'a>(
        &self,
        context: &Context,
        chain: &'a ChainClient,
    ) -> Outcome<ShownPrices<'a>> {
        let merchant = self.merchant.resolve_account(chain).await?;
        let prices = chain.price_list(merchant).await?;
        warn_of_stale_rate(context, &prices).await?;

        let converted = prices.currency().filter(|_| !self.shop_currency);
        if let Some(currency) = converted {
            context.print_notice(format!(
                "note: amounts are in POINT; add --shop-currency for the shop's own {}",
                currency.code
            ));
        }

        Ok(ShownPrices {
            is_converted: converted.is_some(),
            prices,
        })
    }
}

impl ShownPrices<'_> {
    pub(super) fn merchant(&self) -> AccountId {
        self.prices.merchant()
    }

    pub(super) fn query(&self, query: Query) -> Query {
        if self.is_converted {
            query
        } else {
            self.prices.query(query)
        }
    }

    pub(super) async fn catalogue(&self) -> Outcome<Vec<Offer>> {
        Ok(if self.is_converted {
            self.prices.chain().catalogue(self.merchant()).await?
        } else {
            self.prices.catalogue().await?
        })
    }

    pub(super) async fn policy(&self) -> Outcome<Policy> {
        Ok(if self.is_converted {
            let query = Query::Policy(self.merchant());
            self.prices.chain().mall(query).await?
        } else {
            self.prices.policy().await?
        })
    }

    fn format_foreign(&self, units: u64) -> Option<String> {
        let currency = self.prices.currency().filter(|_| !self.is_converted)?;
        Some(currency.show(units))
    }

    pub(super) fn format(&self, units: u64) -> String {
        self.format_foreign(units)
            .unwrap_or_else(|| format_point_amount(units))
    }

    pub(super) fn format_discount(&self, discount: Discount) -> String {
        let foreign = match discount {
            Discount::Amount(units) => self.format_foreign(units),
            _ => None,
        };
        foreign.unwrap_or_else(|| Part::from(discount).to_string())
    }
}
