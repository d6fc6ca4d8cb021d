//! Actions of the growth module, and their descriptions.

use super::state::{Campaign, Pool};
use crate::exchange::PRICE_DECIMALS;
use crate::modules::prelude::*;
use crate::wmall::describe_wmall_amount;

/// An action of the growth module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "GrowthAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// The council starts a campaign, in place of the last one.
    Start(Campaign),
    /// Pays WMALL into a reward pool. The sender must be the beneficiary of the share of the WMALL
    /// supply (the allocation) that funds this pool. The reference is optional.
    Fund {
        pool: Pool,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// The beneficiary withdraws the part of the pool's balance that exceeds the remaining budget.
    Reclaim { pool: Pool },
    /// Permanently records the account that invited the sender.
    Accept { referrer: AccountId },
    /// Pays the sender's rewards.
    Claim,
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(GROWTH_MODULE, self)
    }
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Start(Campaign { community, marketing, rate_bps, half_life_ms, price }) => say!(
                "[Start|Started] rewards of {community} for activity and {marketing} for invitations",
                community = describe_wmall_amount(community),
                marketing = describe_wmall_amount(marketing)
            )
            .note("first_rate", Part::Share(*rate_bps))
            .note(
                "half_life",
                match half_life_ms % DAY_MS {
                    0 => message!("{days} days", days = half_life_ms / DAY_MS),
                    _ => message!("{seconds} seconds", seconds = half_life_ms / 1000),
                },
            )
            .note("price", Part::Quantity { units: *price, decimals: PRICE_DECIMALS, unit: "POINT".into() }),
            Self::Fund { pool, units, reference } => say!(
                "[Pay|Paid] {amount} into the {pool} rewards",
                amount = describe_wmall_amount(units),
                pool = Part::from_variant_name(pool)
            )
            .with_reference(reference),
            Self::Reclaim { pool } => {
                say!("[Take|Took] back the excess of the {pool} rewards", pool = Part::from_variant_name(pool))
            }
            Self::Accept { referrer } => say!("[Accept|Accepted] the invitation of {referrer}", referrer),
            Self::Claim => say!("[Claim|Claimed] rewards in WMALL"),
        }
    }

    fn outgoing(&self, _: AssetId) -> u64 {
        if let Self::Fund { units, .. } = self {
            *units
        } else {
            0
        }
    }

    fn electorate(&self) -> Option<Electorate> {
        matches!(self, Self::Start(_)).then_some(Electorate::Weight)
    }

    fn is_exit(&self) -> bool {
        matches!(self, Self::Claim | Self::Reclaim { .. })
    }
}
