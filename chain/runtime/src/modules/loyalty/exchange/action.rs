//! Actions of the exchange module, and their descriptions.

use super::rate::{FeeMode, PRICE_DECIMALS, Posted, describe_price};
use crate::currencies::describe_in_currency;
use crate::modules::prelude::*;
use crate::point::describe_point_amount;

/// The module's name, which is the topic of its events.
pub(super) const MODULE_NAME: &str = "exchange";

/// An action of the exchange module.
///
/// A trade's `reference` is an optional idempotency key. A retry with the same reference counts as
/// a duplicate even if its price `limit` differs.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExchangeAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Posts the price of one whole point, in units of 0.00000001 POINT.
    SetRate {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        price: u64,
        valid_for_ms: u64,
    },
    /// Chooses who bears the cost of trading the merchant's points: the merchant through a fee, or
    /// the consumer through a spread.
    SetMode { merchant: AccountId, mode: FeeMode },
    /// Sells `units` of points for at least `limit` units of POINT.
    Sell {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        limit: u64,
        reference: String,
    },
    /// Buys `units` of points for at most `limit` units of POINT.
    Buy {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        limit: u64,
        reference: String,
    },
    /// Sells `units` of one merchant's points, and buys at least `limit` units of another's with the proceeds. The
    /// change stays with the sender in POINT.
    Convert {
        from: AccountId,
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        limit: u64,
        reference: String,
    },
    /// Like `SetRate`, with the price in units of 0.00000001 of a foreign currency.
    SetForeignRate {
        merchant: AccountId,
        currency: String,
        #[serde(with = "Decimal")]
        price: u64,
        valid_for_ms: u64,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(EXCHANGE_MODULE, self)
    }
}

/// An event of the exchange module.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExchangeEvent")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Event {
    /// The rate of these points from now on.
    Rate {
        asset: AssetId,
        mode: FeeMode,
        current: Posted,
        next: Option<Posted>,
    },
    /// The sender sold `units` of points, and received `point` units of POINT.
    Sold {
        asset: AssetId,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        point: u64,
    },
    /// The sender bought `units` of points, and paid `point` units of POINT.
    Bought {
        asset: AssetId,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        point: u64,
    },
}

impl Event {
    /// Returns the events of this module in a receipt.
    pub fn of(receipt: &Receipt) -> impl Iterator<Item = Self> {
        module_events_in_receipt(EXCHANGE_MODULE, receipt)
    }
}

impl Action for Act {
    fn describe(&self, done: Option<&Receipt>) -> Description {
        let (point_traded, points_bought) = match done.and_then(|receipt| Event::of(receipt).last())
        {
            Some(Event::Sold { point, .. }) => (Some(describe_point_amount(&point)), None),
            Some(Event::Bought {
                asset,
                units,
                point,
            }) => (
                Some(describe_point_amount(&point)),
                Some(describe_amount(&asset, &units)),
            ),
            _ => (None, None),
        };
        let at_least = |limit: Part| message!("at least {limit}", limit).into();

        match self {
            Self::SetRate {
                merchant, price, ..
            } => say!(
                "[Post|Posted] a rate of {price} per point of {merchant}",
                price = describe_price(price),
                merchant
            ),
            Self::SetForeignRate {
                merchant,
                currency,
                price,
                ..
            } => say!(
                "[Post|Posted] a rate of {price} per point of {merchant}",
                price = describe_in_currency(*price, PRICE_DECIMALS, currency),
                merchant
            ),
            Self::SetMode { merchant, mode } => {
                say!(
                    "Set the fee mode of {merchant} to {mode}",
                    merchant,
                    mode = Part::from_variant_name(mode)
                )
            }
            Self::Sell {
                merchant,
                units,
                limit,
                reference,
            } => {
                let price = point_traded.unwrap_or(at_least(describe_point_amount(limit)));
                say!(
                    "[Sell|Sold] {amount} for {price}",
                    amount = describe_merchant_points(merchant, units),
                    price
                )
                .with_reference(reference)
            }
            Self::Buy {
                merchant,
                units,
                limit,
                reference,
            } => {
                let price = point_traded.unwrap_or(
                    message!("at most {limit}", limit = describe_point_amount(limit)).into(),
                );
                say!(
                    "[Buy|Bought] {amount} for {price}",
                    amount = describe_merchant_points(merchant, units),
                    price
                )
                .with_reference(reference)
            }
            Self::Convert {
                from,
                to,
                units,
                limit,
                reference,
            } => {
                let result = points_bought.unwrap_or(at_least(describe_merchant_points(to, limit)));
                say!(
                    "[Convert|Converted] {amount} to {result}",
                    amount = describe_merchant_points(from, units),
                    result
                )
                .with_reference(reference)
            }
        }
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::SetRate { merchant, .. }
            | Self::SetForeignRate { merchant, .. }
            | Self::SetMode { merchant, .. }
            | Self::Sell { merchant, .. }
            | Self::Buy { merchant, .. } => vec![merchant],
            Self::Convert { from, to, .. } => vec![from, to],
        }
    }

    /// Returns the most that the action can take from the sender. The actions carry no asset ids,
    /// so the same amount is returned whichever asset is asked about.
    fn outgoing(&self, _: AssetId) -> u64 {
        match *self {
            Self::Sell { units, .. }
            | Self::Convert { units, .. }
            | Self::Buy { limit: units, .. } => units,
            Self::SetRate { .. } | Self::SetForeignRate { .. } | Self::SetMode { .. } => 0,
        }
    }

    fn visibility(&self) -> Option<Visibility> {
        matches!(
            self,
            Self::SetRate { .. } | Self::SetForeignRate { .. } | Self::SetMode { .. }
        )
        .then_some(Visibility {
            audience: Audience::Everyone,
            is_batch: false,
        })
    }

    fn since(&self) -> u16 {
        match self {
            Self::SetForeignRate { .. } => 5,
            _ => 0,
        }
    }

    fn is_exit(&self) -> bool {
        matches!(self, Self::Sell { .. })
    }
}
