//! Actions of the reserve module, and their descriptions.

use crate::modules::prelude::*;
use crate::point::in_point;

/// An action of the reserve module. `Attest` and `Withdraw` need a reference; for the basket it is optional.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ReserveAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// The council creates POINT, under this symbol.
    Open { symbol: String },
    /// The council lists a merchant's points in the basket, or changes their terms.
    List {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        ceiling: u64,
        haircut_bps: u16,
    },
    /// A gateway has received money, and mints `units` of POINT for it.
    Attest {
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// Asks a gateway to pay out `units` of POINT as money. The amount and a fee are held until it does.
    Withdraw {
        gateway: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// The gateway pays a withdrawal, which burns its amount.
    Pay {
        #[serde(with = "Decimal")]
        withdrawal: u64,
    },
    /// The gateway declines a withdrawal, which returns its amount and fee.
    Decline {
        #[serde(with = "Decimal")]
        withdrawal: u64,
    },
    /// Deposits `units` of points in the basket, for at least `limit` units of new POINT.
    Mint {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        limit: u64,
        reference: String,
    },
    /// Takes `units` of points out of the basket, for at most `limit` units of POINT.
    Redeem {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        limit: u64,
        reference: String,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body(RESERVE_MODULE, self)
    }
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Open { symbol } => say!("[Create|Created] the currency {symbol}", symbol),
            Self::List { merchant, ceiling, haircut_bps } => say!(
                "[List|Listed] the points of {merchant} in the basket, with a ceiling of {ceiling} and a haircut \
                 of {haircut}",
                merchant,
                ceiling = in_point(ceiling),
                haircut = Part::Share(*haircut_bps)
            ),
            Self::Attest { to, units, reference } => {
                say!("[Mint|Minted] {amount} for money from {to}", amount = in_point(units), to)
                    .reference(reference)
            }
            Self::Withdraw { gateway, units, reference } => {
                say!("[Ask|Asked] {gateway} to pay out {amount} as money", gateway, amount = in_point(units))
                    .reference(reference)
            }
            Self::Pay { withdrawal } => say!("[Pay|Paid] withdrawal {withdrawal}", withdrawal),
            Self::Decline { withdrawal } => say!("[Decline|Declined] withdrawal {withdrawal}", withdrawal),
            Self::Mint { merchant, units, reference, .. } => {
                say!("Put {amount} into the basket", amount = points_of(merchant, units)).reference(reference)
            }
            Self::Redeem { merchant, units, reference, .. } => {
                say!("[Take|Took] {amount} out of the basket", amount = points_of(merchant, units))
                    .reference(reference)
            }
        }
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::List { merchant: account, .. }
            | Self::Attest { to: account, .. }
            | Self::Withdraw { gateway: account, .. }
            | Self::Mint { merchant: account, .. }
            | Self::Redeem { merchant: account, .. } => vec![account],
            Self::Open { .. } | Self::Pay { .. } | Self::Decline { .. } => Vec::new(),
        }
    }

    /// The actions do not name their assets, so this counts them for any. A withdrawal's fee is at most a tenth.
    fn outgoing(&self, _: AssetId) -> u64 {
        match *self {
            Self::Withdraw { units, .. } => units.saturating_add(units.div_ceil(10)),
            Self::Mint { units, .. } | Self::Redeem { limit: units, .. } => units,
            _ => 0,
        }
    }

    fn electorate(&self) -> Option<Electorate> {
        matches!(self, Self::Open { .. } | Self::List { .. }).then_some(Electorate::Seats)
    }
}
