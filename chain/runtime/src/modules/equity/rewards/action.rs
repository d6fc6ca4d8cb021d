//! Actions of the rewards module, and their descriptions.

use super::state::Budget;
use super::storage::{Attestors, NodeFigures, Registration};
use crate::modules::prelude::*;
use crate::point::describe_point_amount;

/// An action of the rewards module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "RewardsAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// The council sets the budgets of every period that ends from now on.
    SetBudget(Budget),
    /// The council replaces the attestors.
    SetAttestors(Attestors),
    /// A merchant sets or clears its community: the account that also earns rewards from the
    /// merchant's fees.
    Join { community: Option<AccountId> },
    /// Sets the payout account of a data node's disks. Anyone can send it.
    Register(Vec<Registration>),
    /// An attestor reports on the period that ended last. The nodes are in order of their names.
    Report {
        period: u32,
        nodes: Vec<NodeFigures>,
    },
    /// Pays the sender's rewards.
    Claim,
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(REWARDS_MODULE, self)
    }
}

/// A scheduled action.
#[derive(Encode, Decode)]
pub(crate) enum Due {
    Day,
    Close,
    PayStorage { period: u32 },
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::SetBudget(Budget { trade, storage }) => say!(
                "Set rewards per period of {trade} for trade and {storage} for storage",
                trade = describe_point_amount(trade),
                storage = describe_point_amount(storage)
            ),
            Self::SetAttestors(Attestors {
                accounts,
                threshold,
            }) => {
                let all = Part::list(accounts);
                say!(
                    "[Appoint|Appointed] the attestors {all}, of which {threshold} must agree",
                    all,
                    threshold
                )
            }
            Self::Join {
                community: Some(community),
            } => {
                say!("[Join|Joined] the community {community}", community)
            }
            Self::Join { .. } => say!("[Leave|Left] the community"),
            Self::Register(all) => {
                say!("Set a payout account for {count} disks", count = all.len())
            }
            Self::Report { period, nodes } => say!(
                "[Report|Reported] on {count} data nodes in period {period}",
                count = nodes.len(),
                period
            ),
            Self::Claim => say!("[Claim|Claimed] rewards"),
        }
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::Join { community } => community.into_iter().collect(),
            Self::Register(all) => all
                .into_iter()
                .map(|registration| registration.account)
                .collect(),
            _ => Vec::new(),
        }
    }

    fn electorate(&self) -> Option<Electorate> {
        match self {
            Self::SetBudget(_) => Some(Electorate::Weight),
            Self::SetAttestors(_) => Some(Electorate::Seats),
            _ => None,
        }
    }

    fn is_exit(&self) -> bool {
        matches!(self, Self::Claim)
    }

    fn is_appointed_duty(&self) -> bool {
        matches!(self, Self::Report { .. })
    }
}
