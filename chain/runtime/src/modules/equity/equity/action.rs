//! Actions of the equity module, and their descriptions.

use wmall_ledger::json::HexadecimalList;

use crate::modules::prelude::*;
use crate::point::describe_point_amount;
use crate::wmall::describe_wmall_amount;

/// The accounts that receive each share (allocation) of the WMALL supply. The foundation is not
/// listed, because it has [an account of its own](crate::wmall::foundation).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[expect(missing_docs, reason = "the fields are named after the allocations")]
pub struct Beneficiaries {
    pub financing: AccountId,
    pub community: AccountId,
    pub research: AccountId,
    pub business: AccountId,
    pub marketing: AccountId,
    pub team: AccountId,
}

/// The keys that sign for the foundation.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Committee {
    /// 1 to 16 keys, in strictly ascending order.
    #[serde(with = "HexadecimalList")]
    pub keys: Vec<PublicKey>,
    /// Number of these keys that must sign.
    pub threshold: u8,
}

/// An action of the equity module. All but `Claim`, `AppointChair` and `PayAsChair` are decisions of the council.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "EquityAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Creates the WMALL asset with this symbol, and its whole supply. The beneficiaries receive
    /// nothing until WMALL is listed.
    Create {
        symbol: String,
        beneficiaries: Box<Beneficiaries>,
        committee: Committee,
    },
    /// Declares that WMALL is listed for trading. This starts the vesting of its allocations, the
    /// periodic distribution of the network's income, and the rewards.
    List,
    /// Pays the sender's accrued dividends.
    Claim,
    /// Pays from the treasury.
    Spend {
        asset: AssetId,
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// Replaces the foundation's committee.
    SetCommittee(Committee),
    /// Replaces the foundation's committee with one that has a term. Every later committee has one too.
    ElectCommittee(Committee),
    /// The foundation's committee appoints its chair, who can pay this much per UTC day. Two limits
    /// of 0 remove the chair.
    AppointChair {
        account: AccountId,
        #[serde(with = "Decimal")]
        daily_point: u64,
        #[serde(with = "Decimal")]
        daily_wmall: u64,
    },
    /// The chair pays POINT or WMALL from the foundation. The reference is optional.
    PayAsChair {
        asset: AssetId,
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(EQUITY_MODULE, self)
    }
}

/// A scheduled action.
#[derive(Encode, Decode)]
pub(crate) enum Due {
    Release {
        month: u32,
    },
    Split,
    /// Excludes all module accounts from dividends. Before protocol 4, some of them earned
    /// dividends.
    Migrate,
    /// The grace period of the foundation's committee has ended.
    EndTerm,
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        let with_committee = |sentence: Description, committee: &Committee| {
            sentence
                .note("committee", Part::from_public_keys(&committee.keys))
                .note("threshold", committee.threshold)
        };

        match self {
            Self::Create {
                symbol,
                beneficiaries: to,
                committee,
            } => with_committee(
                say!("[Create|Created] WMALL with the symbol {symbol}", symbol),
                committee,
            )
            .note("financing", to.financing)
            .note("community", to.community)
            .note("research", to.research)
            .note("business", to.business)
            .note("marketing", to.marketing)
            .note("team", to.team),
            Self::List => say!("[Declare|Declared] the listing of WMALL"),
            Self::Claim => say!("[Claim|Claimed] dividends"),
            Self::Spend { asset, to, units } => {
                say!(
                    "[Pay|Paid] {amount} from the treasury to {to}",
                    amount = describe_amount(asset, units),
                    to
                )
            }
            Self::ElectCommittee(committee) => with_committee(
                say!("[Elect|Elected] the foundation's committee for a term"),
                committee,
            ),
            Self::AppointChair {
                account,
                daily_point,
                daily_wmall,
            } => say!(
                "[Appoint|Appointed] {account} as the foundation's chair, for {point} and {wmall} a day",
                account,
                point = describe_point_amount(daily_point),
                wmall = describe_wmall_amount(daily_wmall)
            ),
            Self::PayAsChair {
                asset,
                to,
                units,
                reference,
            } => say!(
                "[Pay|Paid] {amount} from the foundation to {to}",
                amount = describe_amount(asset, units),
                to
            )
            .with_reference(reference),
            Self::SetCommittee(committee) => {
                with_committee(say!("Set the foundation's committee"), committee)
            }
        }
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::Create {
                beneficiaries: to, ..
            } => {
                vec![
                    to.financing,
                    to.community,
                    to.research,
                    to.business,
                    to.marketing,
                    to.team,
                ]
            }
            Self::Spend { to, .. } => vec![to],
            Self::AppointChair { account, .. } => vec![account],
            Self::PayAsChair { to, .. } => vec![to, crate::wmall::foundation()],
            Self::List | Self::Claim | Self::SetCommittee(_) | Self::ElectCommittee(_) => {
                Vec::new()
            }
        }
    }

    fn electorate(&self) -> Option<Electorate> {
        matches!(
            self,
            Self::Spend { .. } | Self::SetCommittee(_) | Self::ElectCommittee(_)
        )
        .then_some(Electorate::Weight)
    }

    fn since(&self) -> u16 {
        match self {
            Self::ElectCommittee(_) | Self::AppointChair { .. } | Self::PayAsChair { .. } => 5,
            _ => 0,
        }
    }

    fn is_exit(&self) -> bool {
        matches!(self, Self::Claim)
    }
}
