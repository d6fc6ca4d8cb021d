//! Turns a buyer's choices into a purchase.

use wmall_chain_runtime::mall::{
    Act, Charges, Choices, Conversion, Fulfilment, Purchase, Shop, Units,
};
use wmall_client_light::ChainError;
use wmall_client_store::ClientError;
use wmall_ledger::AccountId;

use super::delivery::SealedAddress;
use crate::ChainClient;

/// Points that are converted to pay for an order.
#[derive(Debug, Clone, Copy)]
pub struct PayWith {
    /// The merchant that issues the points.
    pub merchant: AccountId,
    /// The units to convert. `None` converts as many of the buyer's points as the total needs.
    pub units: Option<u64>,
}

/// A buyer's choices for an order: the goods, the means of payment and the delivery.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Checkout {
    /// The goods.
    pub lines: Vec<Units>,
    /// The highest total to accept. By default it is the current total.
    pub max_total: Option<u64>,
    /// The points to convert for the payment. The rest of the total is paid in POINT.
    pub pay_with: Vec<PayWith>,
    /// The account that gets the shop's commission.
    pub referrer: Option<AccountId>,
    /// The buyer's id for the order, which makes placing the order idempotent.
    pub reference: String,
    /// The delivery method and the coupon.
    pub choices: Choices,
}

/// A purchase at the current prices and rates.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct PricedOrder {
    /// The goods to buy, with the buyer's limits: the highest total and the shortest return period
    /// to accept. [`Self::action`] adds the delivery method and the coupon.
    pub purchase: Purchase,
    /// The shop, proven.
    pub shop: Shop,
    /// Whether the buyer has already used this order's reference, its idempotency key. If so,
    /// sending the purchase only returns the original result.
    pub is_repeat: bool,
    /// The breakdown of the order's total price. `None` if the order was already placed, before
    /// protocol 4, or if the ledger would reject the chosen delivery method or coupon.
    pub charges: Option<Charges>,
    choices: Choices,
    buyer: AccountId,
}

impl PricedOrder {
    /// Returns the action that places the order.
    pub fn action(&self) -> Act {
        let purchase = self.purchase.clone().into();
        if self.choices == Choices::default() {
            Act::Place(purchase)
        } else {
            Act::Checkout {
                purchase,
                choices: self.choices.clone(),
            }
        }
    }

    /// Returns whether the order needs shipping. Orders for pickup, or only for services, do not.
    pub fn is_shipped(&self) -> bool {
        self.charges
            .as_ref()
            .is_none_or(|charges| charges.fulfilment == Fulfilment::Shipping)
    }

    /// Encrypts a delivery address to the shop, and adds its digest to the purchase. Returns `None`
    /// if the order is a repeat or is not shipped.
    ///
    /// Store the sealed address after planning the purchase and before sending it.
    ///
    /// # Errors
    ///
    /// As [`SealedAddress::new`].
    pub fn deliver_to(&mut self, address: &str) -> Result<Option<SealedAddress>, ClientError> {
        let sealed = (!self.is_repeat && self.is_shipped())
            .then(|| SealedAddress::new(&self.shop, self.buyer, address))
            .transpose()?;
        self.purchase.address = sealed.as_ref().map(|sealed| sealed.delivery().digest);
        Ok(sealed)
    }
}

impl ChainClient {
    /// Prices an order of `buyer` at a shop.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if a SKU is not for sale, or points cannot be converted.
    pub async fn checkout(
        &self,
        buyer: AccountId,
        shop: Shop,
        checkout: Checkout,
    ) -> Result<PricedOrder, ChainError> {
        let Checkout {
            lines,
            max_total,
            pay_with,
            referrer,
            reference,
            choices,
        } = checkout;

        let mut charges = None;
        let merchant = shop.merchant;
        let is_repeat =
            !reference.is_empty() && self.reference(&buyer, &reference).await?.is_some();
        let mut purchase = Purchase {
            merchant,
            lines,
            max_total: 0,
            min_return_days: 0,
            convert: Vec::new(),
            address: None,
            referrer,
            reference,
        };

        // Skip pricing if an order with this reference was already placed, because its goods may be
        // off sale by now. The ledger needs no prices to recognise the retry: it compares only the
        // order lines.
        if !is_repeat {
            let (priced, quoted) = self
                .draft_purchase_with_choices(merchant, purchase.lines.clone(), choices.clone())
                .await?;
            charges = quoted;
            purchase.max_total = max_total.unwrap_or(priced.max_total);
            purchase.min_return_days = priced.min_return_days;

            let mut unpaid = priced.max_total;
            for PayWith { merchant, units } in pay_with {
                let units = match units {
                    Some(units) => units,
                    None if unpaid == 0 => continue,
                    None => self.points_needed_for(unpaid, &merchant, &buyer).await?,
                };
                let limit = self.quote(Some(merchant), None, units).await?;
                unpaid = unpaid.saturating_sub(limit);
                purchase.convert.push(Conversion {
                    merchant,
                    units,
                    limit,
                });
            }
        }

        Ok(PricedOrder {
            purchase,
            shop,
            is_repeat,
            charges,
            choices,
            buyer,
        })
    }

    /// Returns how many of a merchant's points convert to `total` units of POINT, capped at the
    /// buyer's balance.
    async fn points_needed_for(
        &self,
        total: u64,
        merchant: &AccountId,
        buyer: &AccountId,
    ) -> Result<u64, ChainError> {
        let asset = self.points(merchant).await?.asset;
        let (holdings, _) = self.holdings(buyer).await?;
        let balance = holdings
            .iter()
            .find(|held| held.asset == asset)
            .map_or(0, |held| held.balance);

        match self.quote(Some(*merchant), None, balance).await? {
            0 => Err(ChainError::NotFound(
                "the buyer has too few of these points to convert".into(),
            )),
            worth => Ok((u128::from(total) * u128::from(balance))
                .div_ceil(worth.into())
                .min(balance.into()) as u64),
        }
    }
}
