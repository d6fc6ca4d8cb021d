//! Actions of the gov module, and their descriptions.

use wmall_ledger::json::HexadecimalList;

use super::candidates::Node;
use super::classes::{ClassTerms, MemberClass};
use super::proposals::Motion;
use crate::modules::prelude::*;
use crate::wmall::describe_wmall_amount;

/// Maximum number of proposals in the response to a query.
pub const PROPOSAL_PAGE: usize = 25;

/// The module's name, which is the topic of its events.
pub(super) const NAME: &str = "gov";

/// An action of the governance module. Elections and proposals become available when `HandOver`
/// passes the council's powers to the members' association.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "GovAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// The council hands its powers to the association for good, which opens the first election.
    HandOver,
    /// A member or a certified consumer locks or unlocks WMALL, so that `units` are locked.
    Lock {
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// The council assigns a member to a controlling group: a set of members under common control,
    /// which casts a single ballot. An empty name removes the member from its group.
    SetGroup { member: AccountId, group: String },
    /// A member stands for election with this validator, and locks its stake.
    Stand(Node),
    /// A candidate withdraws, and gives up its seat.
    Retire,
    /// A merchant registers a follower, a node that follows the chain without voting. It replaces
    /// the merchant's previous follower.
    Follow(Node),
    /// A voter approves these candidates in the open election.
    Elect { candidates: Vec<AccountId> },
    /// A member or a validator opens a vote. The event `proposed` has its id.
    Propose(Motion),
    /// Votes on a proposal.
    Vote { proposal: u64, approves: bool },
    /// A validator answers a roll call, the periodic check of which nodes are online. It lists the
    /// validators and candidates that it is connected to.
    Answer {
        roll_call: u64,
        #[serde(with = "HexadecimalList")]
        connected: Vec<PublicKey>,
    },
    /// Cancels a proposal that has passed but has not been executed yet. The validators decide on
    /// the cancellation, and it takes effect without the usual delay.
    Cancel { proposal: u64 },
    /// Like `Propose`, but opens a weighted vote among several options. An approved script counts
    /// the ballots.
    ProposePoll {
        motion: Motion,
        script: u32,
        options: Vec<String>,
    },
    /// Votes in a poll that `ProposePoll` opened. The script that counts the poll's ballots defines
    /// the format of `ballot`.
    Cast { proposal: u64, ballot: String },
    /// The council chooses the issuer whose certificates let consumers vote. Null ends their vote.
    SetVoterIssuer { issuer: Option<AccountId> },
    /// The council assigns a member to a class.
    SetClass {
        member: AccountId,
        class: MemberClass,
    },
    /// The council replaces the reserved seats and the stake of a class.
    SetClassTerms(ClassTerms),
    /// The council removes from all open votes the ballots of consumers without a valid certificate.
    /// It takes effect without the usual delay.
    Recount,
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(GOV_MODULE, self)
    }
}

#[derive(Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "GovEvent")]
pub(crate) enum Event {
    /// A proposal got this id.
    Proposed { proposal: u64 },
}

/// Returns the id of the proposal that a transaction has opened.
pub fn proposed_in(receipt: &Receipt) -> Option<u64> {
    module_events_in_receipt(GOV_MODULE, receipt)
        .last()
        .map(|Event::Proposed { proposal }| proposal)
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::HandOver => {
                say!(
                    "[Hand|Handed] the council's powers to the association, which cannot be undone"
                )
            }
            Self::Lock { units } => say!(
                "Set the locked amount to {amount}",
                amount = describe_wmall_amount(units)
            ),
            Self::SetGroup { member, group } if group.is_empty() => {
                say!(
                    "[Remove|Removed] {member} from its controlling group",
                    member
                )
            }
            Self::SetGroup { member, group } => {
                say!(
                    "Set the controlling group of {member} to {group}",
                    member,
                    group
                )
            }
            Self::Stand(Node { address, .. }) => {
                say!(
                    "[Stand|Stood] for election with the validator at {address}",
                    address
                )
            }
            Self::SetVoterIssuer {
                issuer: Some(issuer),
            } => say!("Let consumers vote with certificates from {issuer}", issuer),
            Self::SetVoterIssuer { issuer: None } => say!("[End|Ended] the consumers' vote"),
            Self::SetClass { member, class } => say!(
                "Set the class of {member} to {class}",
                member,
                class = Part::from_variant_name(class)
            ),
            Self::SetClassTerms(terms) => say!(
                "[Reserve|Reserved] {count} seats for the class {class}, with a stake of {stake}",
                count = terms.reserved_seats,
                class = Part::from_variant_name(terms.class),
                stake = terms.stake.as_ref().map_or_else(
                    || message!("the usual amount").into(),
                    describe_wmall_amount
                )
            ),
            Self::Recount => say!("[Recount|Recounted] the consumers' ballots"),
            Self::Retire => say!("[Retire|Retired] as a candidate"),
            Self::Follow(Node { address, .. }) => {
                say!("[Add|Added] a follower at {address}", address)
            }
            Self::Elect { candidates } => {
                say!("[Vote|Voted] for {all}", all = Part::list(candidates))
            }
            Self::Propose(Motion { title, .. }) => say!("[Propose|Proposed]: {title}", title),
            Self::Vote {
                proposal,
                approves: true,
            } => say!("[Vote|Voted] for proposal {proposal}", proposal),
            Self::Vote { proposal, .. } => {
                say!("[Vote|Voted] against proposal {proposal}", proposal)
            }
            Self::Answer { roll_call, .. } => {
                say!("[Answer|Answered] roll call {roll_call}", roll_call)
            }
            Self::Cancel { proposal } => say!("[Cancel|Cancelled] proposal {proposal}", proposal),
            Self::ProposePoll {
                motion: Motion { title, .. },
                script,
                options,
            } => say!(
                "[Propose|Proposed] a choice among {options}, counted by contract {script}: {title}",
                options = Part::list(options),
                script,
                title
            ),
            Self::Cast { proposal, ballot } => {
                say!(
                    "[Vote|Voted] on proposal {proposal}: {ballot}",
                    proposal,
                    ballot
                )
            }
        }
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::SetGroup { member, .. } | Self::SetClass { member, .. } => vec![member],
            Self::SetVoterIssuer { issuer } => issuer.into_iter().collect(),
            _ => Vec::new(),
        }
    }

    fn electorate(&self) -> Option<Electorate> {
        matches!(
            self,
            Self::SetGroup { .. }
                | Self::Cancel { .. }
                | Self::SetVoterIssuer { .. }
                | Self::SetClass { .. }
                | Self::SetClassTerms(_)
                | Self::Recount
        )
        .then_some(Electorate::Seats)
    }

    fn since(&self) -> u16 {
        match self {
            Self::Cancel { .. } | Self::ProposePoll { .. } | Self::Cast { .. } => 4,
            Self::SetVoterIssuer { .. } | Self::SetClass { .. } | Self::SetClassTerms(_) => 5,
            Self::Recount => 6,
            _ => 0,
        }
    }

    fn is_protective(&self) -> bool {
        matches!(
            self,
            Self::Cancel { .. } | Self::SetVoterIssuer { issuer: None } | Self::Recount
        )
    }

    fn is_exit(&self) -> bool {
        matches!(self, Self::Lock { .. })
    }
}
