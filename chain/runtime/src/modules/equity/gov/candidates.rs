//! The members' nodes: candidates with their stakes, followers, and the penalty for equivocation.

use wmall_ledger::is_address;
use wmall_rbft::{ChainId, Checker, Signature, Signer, Zip215};

use super::classes::required_stake;
use super::error::Error;
use super::locks::{self, Lock};
use super::parameters::PENALTY;
use crate::members::require_sender_is_active_member;
use crate::members::{self, MEMBERS, Role, Status};
use crate::modules::prelude::*;

/// Maximum number of candidates.
pub const MAX_CANDIDATES: usize = 100;

/// The candidates, in the order in which they first stood.
pub const CANDIDATES: Table<(), Vec<Candidate>> = Table::new(GOV_MODULE, "candidates");
/// Every key that a member has registered.
pub const NODES: Table<PublicKey, NodeOwner> = Table::new(GOV_MODULE, "nodes");
/// The key of each member's current node.
const NODE_KEY_BY_MEMBER: Table<AccountId, PublicKey> = Table::new(GOV_MODULE, "node-of");
/// The keys that have equivocated.
pub const OFFENDERS: Table<PublicKey, ()> = Table::new(GOV_MODULE, "offenders");

/// A node's key and address, with its signed statement that a given consortium member operates it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[schemars(rename = "MemberNode")]
pub struct Node {
    /// The node's public key.
    #[serde(with = "Hexadecimal")]
    pub key: PublicKey,
    /// Its network address, as `HOST:PORT`.
    pub address: String,
    /// Its signature over the chain id, the member's account and the address.
    #[serde(with = "Hexadecimal")]
    pub signature: Signature,
}

impl Node {
    /// Creates and signs a statement. `signer` must hold the private key of `key`.
    pub fn sign(
        chain: &ChainId,
        member: &AccountId,
        address: String,
        (key, signer): (PublicKey, &dyn Signer),
    ) -> Self {
        Self {
            key,
            signature: signer.sign(&Self::signing_digest(chain, member, &address)),
            address,
        }
    }

    fn signing_digest(chain: &ChainId, member: &AccountId, address: &str) -> [u8; 32] {
        blake3::derive_key("wmall 2026 node v1", &encode(&(chain.0.0, member, address)))
    }
}

/// The member behind a node's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct NodeOwner {
    /// The member's account.
    pub member: AccountId,
    /// The highest stake that the member has registered for this key, in units of WMALL. The
    /// penalty for equivocation is a share of this amount.
    pub stake: u64,
}

/// A member that stands for election.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Candidate {
    /// The member's account.
    pub member: AccountId,
    /// Its validator's key.
    #[serde(with = "Hexadecimal")]
    pub key: PublicKey,
    /// That validator's address.
    pub address: String,
    /// The units of WMALL that must stay locked.
    #[serde(with = "Decimal")]
    pub stake: u64,
    /// Whether the candidate has withdrawn, or has been caught signing conflicting votes. It stays
    /// in the list of candidates until it is no longer a validator.
    pub is_retiring: bool,
}

pub(super) fn load_candidates(context: &Context<'_, '_>) -> Vec<Candidate> {
    context.get(&CANDIDATES, &()).unwrap_or_default()
}

/// Whether a key belongs to an active member's current node, which validators accept as a follower.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read.
pub fn may_follow(state: Reader<'_>, key: &PublicKey) -> Result<bool, StateError> {
    let Some(NodeOwner { member, .. }) = state.get(&NODES, key)? else {
        return Ok(false);
    };

    let is_active = state
        .get(&MEMBERS, &member)?
        .is_some_and(|member| member.status == Status::Active);
    Ok(is_active
        && state.get(&NODE_KEY_BY_MEMBER, &member)? == Some(*key)
        && state.get(&OFFENDERS, key)?.is_none())
}

/// Verifies a node's signed statement that it runs for the sender, and records the node as the
/// sender's current node.
fn register_node(context: &mut Context<'_, '_>, node: &Node, stake: u64) -> Outcome {
    let member = context.sender;
    let known = context.get(&NODES, &node.key);
    let is_free = known.is_none_or(|owner| owner.member == member)
        && context.get(&OFFENDERS, &node.key).is_none();
    let message = Node::signing_digest(&context.chain, &member, &node.address);
    if !(is_free && is_address(&node.address) && Zip215.check(&node.key, &message, &node.signature))
    {
        return Err(Error::BadNode.into());
    }

    context.put(
        &NODES,
        &node.key,
        &NodeOwner {
            member,
            stake: known.map_or(0, |owner| owner.stake).max(stake),
        },
    );
    context.put(&NODE_KEY_BY_MEMBER, &member, &node.key);
    Ok(())
}

pub(super) fn register_follower(context: &mut Context<'_, '_>, node: &Node) -> Outcome {
    let member = members::require_active_member(context, &context.sender, Role::Merchant)?.account;
    if load_candidates(context)
        .iter()
        .any(|candidate| candidate.member == member)
    {
        return Err(Error::AlreadyCandidate.into());
    }

    register_node(context, node, 0)
}

/// Whether a key has a seat in this epoch or the next.
pub(super) fn is_current_or_next_validator(seats: &wmall_ledger::Seats, key: &PublicKey) -> bool {
    seats.keys.contains(key)
        || seats
            .next
            .as_ref()
            .is_some_and(|next| next.keys.contains(key))
}

/// Registers the sender as a candidate for validator, or replaces its details, and locks enough of
/// its WMALL for the required stake. Returns whether the sender is already a validator under a
/// different node key.
pub(super) fn stand_for_election(context: &mut Context<'_, '_>, node: Node) -> Outcome<bool> {
    let member = require_sender_is_active_member(context)?.account;
    let stake = required_stake(context, &member);
    let mut all = load_candidates(context);

    register_node(context, &node, stake)?;
    let locked = Lock::load(context, &member).locked;
    locks::set_locked_wmall(context, locked.max(stake))?;

    let candidate = Candidate {
        member,
        key: node.key,
        address: node.address,
        stake,
        is_retiring: false,
    };
    let count = all.len();
    let mut is_seat_key_replaced = false;
    match all.iter_mut().find(|known| known.member == member) {
        Some(known)
            if known.key != node.key
                && is_current_or_next_validator(&context.seats(), &known.key) =>
        {
            if !context.is_rule_active(Rule::SeatKeyReplacement)
                || context.get(&OFFENDERS, &known.key).is_some()
            {
                return Err(Error::AlreadyCandidate.into());
            }
            *known = candidate;
            is_seat_key_replaced = true;
        }
        Some(known) => *known = candidate,
        None if count >= MAX_CANDIDATES => return Err(Error::TooManyCandidates.into()),
        None => all.push(candidate),
    }

    context.put(&CANDIDATES, &(), &all);
    Ok(is_seat_key_replaced)
}

pub(super) fn retire_candidate(
    context: &mut Context<'_, '_>,
    is_target: impl Fn(&Candidate) -> bool,
) -> Outcome {
    let mut all = load_candidates(context);
    let seats = context.seats();
    all.iter_mut()
        .find(|candidate| is_target(candidate))
        .ok_or(Error::NotCandidate)?
        .is_retiring = true;
    prune_and_save_candidates(context, &seats, all);
    Ok(())
}

/// Stores the list of candidates, leaving out those that are retiring. A retiring candidate is
/// kept, and its stake stays locked, while any of its keys is in the current or the next validator
/// set.
pub(super) fn prune_and_save_candidates(
    context: &mut Context<'_, '_>,
    seats: &wmall_ledger::Seats,
    mut all: Vec<Candidate>,
) {
    let keys = seats
        .keys
        .iter()
        .chain(seats.next.iter().flat_map(|next| &next.keys));
    let moving = Vec::from_iter(keys.filter_map(|key| owner_of_replaced_key(context, key)));
    all.retain(|known| {
        !known.is_retiring
            || is_current_or_next_validator(seats, &known.key)
            || moving.contains(&known.member)
    });
    context.put(&CANDIDATES, &(), &all);
}

/// Bans a key permanently, and burns part of its stake. The key loses its seat at the next roll
/// call. Returns the member that was punished, if any.
pub(super) fn punish_equivocator(
    context: &mut Context<'_, '_>,
    key: &PublicKey,
) -> Outcome<Option<AccountId>> {
    if context.get(&OFFENDERS, key).is_some() {
        return Ok(None);
    }

    context.put(&OFFENDERS, key, &());
    if load_candidates(context)
        .iter()
        .any(|candidate| candidate.key == *key)
    {
        retire_candidate(context, |candidate| candidate.key == *key)?;
    }

    let Some(NodeOwner { member, stake }) = context.get(&NODES, key) else {
        return Ok(None);
    };
    let penalty = share_by_parameter(context, stake, &PENALTY);
    locks::slash_locked_wmall(context, &member, penalty).map(|()| Some(member))
}

/// Returns the member that registered the node key `key`, but only if the member has since replaced
/// it with another key. Needs protocol 4.
pub(super) fn owner_of_replaced_key(
    context: &Context<'_, '_>,
    key: &PublicKey,
) -> Option<AccountId> {
    let owner = if context.is_rule_active(Rule::SeatKeyReplacement) {
        context.get(&NODES, key)
    } else {
        None
    };
    owner
        .map(|owner| owner.member)
        .filter(|member| context.get(&NODE_KEY_BY_MEMBER, member) != Some(*key))
}
