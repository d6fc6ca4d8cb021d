//! Actions of the members module, and their descriptions.

use super::settings::TillSettings;
use super::state::{Member, Right, Role, Status};
use crate::modules::prelude::*;
use crate::point::describe_point_amount;

/// The module's name, which is the topic of its events.
pub(super) const NAME: &str = "members";

/// An action of the members module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "MembersAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// The council admits a member to the consortium, or replaces an existing member's details and
    /// makes it active. `deposit` is the amount that a merchant must initially deposit, in units of
    /// POINT.
    Admit {
        account: AccountId,
        name: String,
        roles: Vec<Role>,
        #[serde(with = "Decimal")]
        deposit: u64,
    },
    /// The council suspends, resumes or revokes a member.
    SetStatus { account: AccountId, status: Status },
    /// A merchant gives a right to a staff key, or changes it.
    Delegate {
        account: AccountId,
        right: Right,
        #[serde(with = "Decimal")]
        daily_limit: u64,
    },
    /// A merchant removes a staff key.
    Dismiss { account: AccountId },
    /// Raises the allowance of `account`, its quota of free use on a restricted chain, to `units`.
    /// The sender needs a permit, and can grant only a limited number of units per day.
    Sponsor { account: AccountId, units: u32 },
    /// A member ends its own membership. If it is a merchant, its deposit keeps backing its loyalty
    /// points during the claim period, in which customers can still claim the points' value.
    Leave,
    /// The council grants or withdraws a member's right to sell reports on the shops that opt in.
    SetDataProvider {
        account: AccountId,
        is_admitted: bool,
    },
    /// A merchant appoints a manager, which has every staff right and approves tills. Each day it can
    /// move `daily_amount` units of POINT and, together with its tills, `daily_points` units of points.
    AppointManager {
        account: AccountId,
        #[serde(with = "Decimal")]
        daily_amount: u64,
        #[serde(with = "Decimal")]
        daily_points: u64,
    },
    /// A merchant or its manager approves a till or changes its limit. Null removes the till.
    SetTill {
        merchant: AccountId,
        account: AccountId,
        #[serde(with = "MaybeDecimal")]
        daily_limit: Option<u64>,
    },
    /// A merchant or its manager replaces the settings of its tills.
    SetTillSettings {
        merchant: AccountId,
        settings: TillSettings,
    },
    /// Like `SetTill`, and lets the till refund `daily_refunds` units of POINT a day from the
    /// merchant's account.
    ApproveTill {
        merchant: AccountId,
        account: AccountId,
        #[serde(with = "Decimal")]
        daily_points: u64,
        #[serde(with = "Decimal")]
        daily_refunds: u64,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(MEMBERS_MODULE, self)
    }
}

#[derive(Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "MembersEvent")]
pub(crate) enum Event {
    /// A member was admitted, or its status has changed.
    Member(Member),
    /// A staff key was given a right, or was removed if `right` is null.
    Staff {
        merchant: AccountId,
        account: AccountId,
        right: Option<Right>,
    },
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Admit {
                name,
                roles,
                deposit,
                account,
            } => {
                let roles = Part::list(roles.iter().map(Part::from_variant_name));
                match deposit {
                    0 => say!("[Admit|Admitted] {name} as {roles}", name, roles),
                    _ => say!(
                        "[Admit|Admitted] {name} as {roles}, with a deposit of {deposit}",
                        name,
                        roles,
                        deposit = describe_point_amount(deposit)
                    ),
                }
                .note("account", account)
            }
            // Suspending or resuming a revoked member changes only its freeze, so no text names the new status.
            Self::SetStatus { account, status } => match status {
                Status::Active => say!("[Lift|Lifted] the suspension of {account}", account),
                Status::Suspended => say!("[Suspend|Suspended] {account}", account),
                Status::Revoked => say!("[Revoke|Revoked] the membership of {account}", account),
            },
            Self::Delegate { account, right, .. } => {
                say!(
                    "[Add|Added] {account} to the {right} staff",
                    account,
                    right = Part::from_variant_name(right)
                )
            }
            Self::AppointManager {
                account,
                daily_amount,
                ..
            } => say!("[Appoint|Appointed] {account} as a manager", account)
                .note("daily_limit", describe_point_amount(daily_amount)),
            Self::SetTill {
                merchant,
                account,
                daily_limit: Some(units),
            } => say!("[Approve|Approved] the till {account}", account)
                .note("daily_limit", describe_merchant_points(merchant, units)),
            Self::ApproveTill {
                merchant,
                account,
                daily_points,
                daily_refunds,
            } => say!("[Approve|Approved] the till {account}", account)
                .note(
                    "daily_limit",
                    describe_merchant_points(merchant, daily_points),
                )
                .note("daily_refunds", describe_point_amount(daily_refunds)),
            Self::SetTillSettings { merchant, .. } => {
                say!("Set the till settings of {merchant}", merchant)
            }
            Self::Dismiss { account } | Self::SetTill { account, .. } => {
                say!("[Remove|Removed] {account} from the staff", account)
            }
            Self::Sponsor { account, units } => {
                say!(
                    "[Raise|Raised] the allowance of {account} to {units}",
                    account,
                    units
                )
            }
            Self::SetDataProvider {
                account,
                is_admitted: true,
            } => {
                say!("[Admit|Admitted] {account} as a data provider", account)
            }
            Self::SetDataProvider { account, .. } => {
                say!(
                    "[Remove|Removed] {account} from the data providers",
                    account
                )
            }
            Self::Leave => say!("[Leave|Left] the consortium"),
        }
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::Admit { account, .. }
            | Self::SetStatus { account, .. }
            | Self::Delegate { account, .. }
            | Self::Dismiss { account }
            | Self::SetDataProvider { account, .. }
            | Self::AppointManager { account, .. }
            | Self::SetTillSettings {
                merchant: account, ..
            }
            | Self::Sponsor { account, .. } => vec![account],
            Self::SetTill {
                merchant, account, ..
            }
            | Self::ApproveTill {
                merchant, account, ..
            } => vec![merchant, account],
            Self::Leave => Vec::new(),
        }
    }

    fn since(&self) -> u16 {
        let is_new = |role: &Role| matches!(role, Role::Holder | Role::Community);
        match self {
            Self::Sponsor { .. }
            | Self::Leave
            | Self::Delegate {
                right: Right::Rates,
                ..
            } => 4,
            Self::SetDataProvider { .. } => 4,
            Self::AppointManager { .. } | Self::SetTill { .. } | Self::SetTillSettings { .. } => 5,
            Self::ApproveTill { .. } => 6,
            Self::Admit { roles, .. } if roles.iter().any(is_new) => 3,
            _ => 2,
        }
    }

    fn electorate(&self) -> Option<Electorate> {
        matches!(
            self,
            Self::Admit { .. } | Self::SetStatus { .. } | Self::SetDataProvider { .. }
        )
        .then_some(Electorate::Seats)
    }

    fn is_protective(&self) -> bool {
        matches!(
            self,
            Self::SetStatus {
                status: Status::Suspended,
                ..
            }
        )
    }
}
