//! Actions of the market module, and their descriptions.

use super::book::{Side, Terms};
use super::treasury::Offer;
use crate::exchange::describe_price;
use crate::modules::prelude::*;
use crate::point::describe_point_amount;
use crate::wmall::describe_wmall_amount;

/// A quantity of an asset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Quantity {
    /// The asset.
    pub asset: AssetId,
    /// The amount, in the asset's smallest unit.
    #[serde(with = "Decimal")]
    pub units: u64,
}

/// An action of the market module. References are optional.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "MarketAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Places a limit order. The funds for the order are reserved in a ledger hold, which has the
    /// same id as the order.
    Place {
        terms: Terms,
        valid_for_ms: u64,
        reference: String,
    },
    /// Cancels what is left of one of the sender's orders.
    Cancel {
        #[serde(with = "Decimal")]
        order: u64,
    },
    /// The sender gives one quantity to `with`, who must sign too, and takes another in return.
    Swap {
        with: AccountId,
        give: Quantity,
        take: Quantity,
        reference: String,
    },
    /// Buys `units` of WMALL from the treasury for at most `limit` units of POINT, or sells them for at least that.
    TradeWithTreasury {
        side: Side,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        limit: u64,
        reference: String,
    },
    /// The council sets the treasury's offer.
    SetOffer(Offer),
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(MARKET_MODULE, self)
    }
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Place {
                terms, reference, ..
            } => {
                let amount = describe_amount(&terms.asset, &terms.units);
                let price = describe_price(&terms.price);
                match terms.side {
                    Side::Buy => say!(
                        "[Offer|Offered] to buy {amount} at {price} or less",
                        amount,
                        price
                    ),
                    Side::Sell => say!(
                        "[Offer|Offered] to sell {amount} at {price} or more",
                        amount,
                        price
                    ),
                }
                .with_reference(reference)
            }
            Self::Cancel { order } => say!("[Cancel|Cancelled] order {order}", order),
            Self::Swap {
                with,
                give,
                take,
                reference,
            } => {
                let [give, take] =
                    [give, take].map(|side| describe_amount(&side.asset, &side.units));
                say!(
                    "[Swap|Swapped] {give} for {take} of {with}",
                    give,
                    take,
                    with
                )
                .with_reference(reference)
            }
            Self::TradeWithTreasury {
                side,
                units,
                limit,
                reference,
            } => {
                let amount = describe_wmall_amount(units);
                let limit = describe_point_amount(limit);
                match side {
                    Side::Buy => {
                        say!(
                            "[Buy|Bought] {amount} from the treasury for at most {limit}",
                            amount,
                            limit
                        )
                    }
                    Side::Sell => {
                        say!(
                            "[Sell|Sold] {amount} to the treasury for at least {limit}",
                            amount,
                            limit
                        )
                    }
                }
                .with_reference(reference)
            }
            Self::SetOffer(offer) => say!(
                "Let the treasury sell {sold} a day for at least {floor}, and buy {bought} for at most {ceiling}",
                sold = describe_wmall_amount(&offer.subscription_limit),
                floor = describe_price(&offer.floor),
                bought = describe_wmall_amount(&offer.redemption_limit),
                ceiling = describe_price(&offer.ceiling)
            ),
        }
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::Place { terms, .. } => terms
                .commission
                .map(|commission| commission.broker)
                .into_iter()
                .collect(),
            Self::Swap { with, .. } => vec![with],
            _ => Vec::new(),
        }
    }

    /// Returns how much of the asset `of` the action can take from its sender. A buy order counts
    /// as 0, because its cost cannot be computed without the state: it names neither the asset that
    /// it pays with nor the traded asset's decimals.
    fn outgoing(&self, of: AssetId) -> u64 {
        match *self {
            Self::Place {
                terms:
                    Terms {
                        asset,
                        side: Side::Sell,
                        units,
                        ..
                    },
                ..
            }
            | Self::Swap {
                give: Quantity { asset, units },
                ..
            } if asset == of => units,
            Self::TradeWithTreasury {
                side: Side::Buy,
                limit: units,
                ..
            }
            | Self::TradeWithTreasury { units, .. } => units,
            _ => 0,
        }
    }

    fn electorate(&self) -> Option<Electorate> {
        matches!(self, Self::SetOffer(_)).then_some(Electorate::Weight)
    }

    fn cosigner(&self) -> Option<AccountId> {
        if let Self::Swap { with, .. } = self {
            Some(*with)
        } else {
            None
        }
    }

    fn is_exit(&self) -> bool {
        matches!(
            self,
            Self::Cancel { .. }
                | Self::TradeWithTreasury {
                    side: Side::Sell,
                    ..
                }
                | Self::Place {
                    terms: Terms {
                        side: Side::Sell,
                        ..
                    },
                    ..
                }
        )
    }
}
