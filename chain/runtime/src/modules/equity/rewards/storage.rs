//! Storage rewards: payout accounts, the attestors' reports, and the payment of a period.

use std::collections::BTreeMap;

use wmall_rbft::{ChainId, Checker, Signature, Zip215};

use super::error::Error;
use super::parameters::{DOUBLE, SINGLE, UNPROTECTED};
use super::state::{Earnings, OPEN_PERIOD, Period, draw_from_treasury};
use crate::modules::prelude::*;

/// Maximum number of attestors.
pub const MAX_ATTESTORS: usize = 7;
/// Maximum number of nodes in a report.
pub const MAX_NODES: usize = 400;
/// The number of periods for which the nodes' figures are kept.
const NODE_REWARD_RETENTION_PERIODS: u32 = 12;

/// The accounts that report on the store.
pub const ATTESTORS: Table<(), Attestors> = Table::new(REWARDS_MODULE, "attestors");
/// Maps a disk's public key to the account that receives its rewards, and the time at which the
/// disk signed that registration.
pub const PAYOUTS: Table<PublicKey, (AccountId, u64)> = Table::new(REWARDS_MODULE, "payouts");
/// The reports of the periods that are not paid yet, by period and attestor.
pub(super) const ATTESTOR_REPORTS: Table<Position, (AccountId, Vec<NodeFigures>)> =
    Table::new(REWARDS_MODULE, "reports");
/// The nodes' rewards, by period.
pub const NODE_REWARDS: Table<Position, Vec<NodeReward>> =
    Table::new(REWARDS_MODULE, "node-rewards");

/// The parameters that weight a node's stored bytes in its reward score: for pools that survive no
/// loss, one loss, and two or more losses.
const REDUNDANCY_WEIGHTS: [ModuleParameter; 3] = [UNPROTECTED, SINGLE, DOUBLE];

/// The accounts that report on the store.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct Attestors {
    /// Up to seven different accounts.
    pub accounts: Vec<AccountId>,
    /// How many attestors must confirm a measurement of a data node before it counts towards
    /// rewards.
    pub threshold: u8,
}

/// A disk's consent to pay its node's rewards to an account.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Registration {
    /// The disk's public key, as in the store's cluster map.
    #[serde(with = "Hexadecimal")]
    pub disk: PublicKey,
    /// The account to pay.
    pub account: AccountId,
    /// The time of signing. Only a later registration replaces this one.
    pub signed_ms: u64,
    /// The disk's signature over [`Self::message`].
    #[serde(with = "Hexadecimal")]
    pub signature: Signature,
}

impl Registration {
    /// Returns what a disk signs.
    pub fn message(chain: &ChainId, account: &AccountId, signed_ms: u64) -> [u8; 32] {
        blake3::derive_key(
            "wmall 2026 payout v1",
            &encode(&(chain.0.0, account, signed_ms)),
        )
    }
}

/// What an attestor has measured of a data node in one period. Quarantined disks are left out.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct NodeFigures {
    /// The node's name, of at most 64 bytes.
    pub node: String,
    /// The public key of one of the node's disks. The node's reward goes to the payout account
    /// registered for this disk.
    #[serde(with = "Hexadecimal")]
    pub disk: PublicKey,
    /// The mean bytes held in pools that survive no loss.
    #[serde(with = "Decimal")]
    pub unprotected_bytes: u64,
    /// The mean bytes held in pools that survive one loss.
    #[serde(with = "Decimal")]
    pub single_bytes: u64,
    /// The mean bytes held in pools that survive two or more losses.
    #[serde(with = "Decimal")]
    pub double_bytes: u64,
    /// The number of challenges that the node passed.
    pub passed: u32,
    /// The number of challenges that it failed.
    pub failed: u32,
    /// The share of the period in which it was available, in basis points.
    pub availability_bps: u16,
}

/// A data node's result in one period.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct NodeReward {
    /// The measurements on which the reward is based. For each value, the required number of
    /// attestors reported at least that much.
    pub figures: NodeFigures,
    /// The payout account. A node without one earns nothing.
    pub account: Option<AccountId>,
    /// The units of POINT that it earned.
    #[serde(with = "Decimal")]
    pub reward: u64,
}

impl NodeFigures {
    /// Returns the weighted bytes, reduced by unavailability and by the share of failed challenges.
    fn score(&self, weights: [u64; 3]) -> u64 {
        let classes = [self.unprotected_bytes, self.single_bytes, self.double_bytes]
            .into_iter()
            .zip(weights);
        // Cap each node's weighted bytes at 2^54, so that the sum over all nodes fits in a `u64`.
        let bytes = classes
            .map(|(bytes, bps)| mul_div_floor(bytes, bps, BPS))
            .fold(0, u64::saturating_add)
            .min(1 << 54);

        let challenges = u64::from(self.passed).saturating_add(self.failed.into());
        mul_div_floor(
            mul_div_floor(bytes, self.availability_bps.into(), BPS),
            self.passed.into(),
            challenges,
        )
    }
}

pub(super) fn set_attestors(context: &mut Context<'_, '_>, attestors: &Attestors) -> Outcome {
    let count = attestors.accounts.len();
    let distinct = std::collections::BTreeSet::from_iter(&attestors.accounts).len();
    let is_valid = count <= MAX_ATTESTORS
        && distinct == count
        && (1..=count).contains(&attestors.threshold.into());
    require(
        context,
        is_valid,
        "there are 1 to 7 different attestors, and a threshold between 1 and their number",
    )?;

    attestors
        .accounts
        .iter()
        .for_each(|account| context.appoint(*account));
    context.put(&ATTESTORS, &(), attestors);
    Ok(())
}

pub(super) fn register_payout_accounts(
    context: &mut Context<'_, '_>,
    all: &[Registration],
) -> Outcome {
    require(
        context,
        (1..=64).contains(&all.len()),
        "a node has 1 to 64 disks",
    )?;

    for Registration {
        disk,
        account,
        signed_ms,
        signature,
    } in all
    {
        context.check_account(account)?;
        let is_new = context
            .get(&PAYOUTS, disk)
            .is_none_or(|(_, known_ms)| known_ms < *signed_ms);
        // Only a later registration replaces this one, so a date far in the future would block all
        // updates.
        let is_timely = *signed_ms <= context.time.plus(3_600_000).0;
        let message = Registration::message(&context.chain, account, *signed_ms);
        if !(is_new
            && is_timely
            && context.charge(16_384)
            && Zip215.check(disk, &message, signature))
        {
            return Err(Error::BadRegistration.into());
        }

        context.appoint(*account);
        context.put(&PAYOUTS, disk, &(*account, *signed_ms));
    }
    Ok(())
}

/// Stores the sender's report on the period that ended last, in place of its earlier one.
pub(super) fn store_attestor_report(
    context: &mut Context<'_, '_>,
    period: u32,
    nodes: Vec<NodeFigures>,
) -> Outcome {
    let attestors = context.get(&ATTESTORS, &()).unwrap_or_default();
    let sender = context.sender;
    let index = attestors
        .accounts
        .iter()
        .position(|account| *account == sender)
        .ok_or(Error::NotAttestor)?;

    if period == 0
        || period.checked_add(1)
            != Some(
                context
                    .get(&OPEN_PERIOD, &())
                    .ok_or(crate::equity::Error::NotListed)?
                    .number,
            )
    {
        return Err(Error::WrongPeriod.into());
    }

    let is_valid = nodes.len() <= MAX_NODES
        && nodes.is_sorted_by(|one, other| one.node < other.node)
        && nodes
            .iter()
            .all(|node| is_valid_text(&node.node, 64) && u64::from(node.availability_bps) <= BPS);
    require(
        context,
        is_valid,
        "a report has at most 400 nodes, in order of their names and each once",
    )?;

    context.put(
        &ATTESTOR_REPORTS,
        &position_in_group(period, index as u128),
        &(sender, nodes),
    );
    Ok(())
}

/// Shares the budget among the nodes of a period, and records the result in `period`.
pub(super) fn pay_storage_rewards(
    context: &mut Context<'_, '_>,
    period: &mut Period,
    budget: u64,
) -> Outcome {
    let attestors = context.get(&ATTESTORS, &()).unwrap_or_default();
    let mut reports = BTreeMap::new();
    for (at, (attestor, nodes)) in context.scan(
        &ATTESTOR_REPORTS,
        key_range_of_group(period.number, 0),
        MAX_ATTESTORS,
    ) {
        context.delete(&ATTESTOR_REPORTS, &at);
        reports.extend(
            attestors
                .accounts
                .contains(&attestor)
                .then_some((attestor, nodes)),
        );
    }

    let threshold = usize::from(attestors.threshold.max(1));
    period.is_unattested = budget > 0 && reports.len() < threshold;

    // Group the reported figures by node and payout account, so that reports confirm each other
    // only if they lead to the same account.
    let weights = REDUNDANCY_WEIGHTS.map(|weight| context.parameter(&weight));
    let mut claims = BTreeMap::<_, Vec<_>>::new();
    for figures in reports.into_values().flatten() {
        let account = context
            .get(&PAYOUTS, &figures.disk)
            .map(|(account, _)| account);
        claims
            .entry((figures.node.clone(), account))
            .or_default()
            .push(figures);
    }

    let confirmed = claims.into_iter().filter_map(|((_, account), mut all)| {
        all.sort_by_key(|figures| std::cmp::Reverse(figures.score(weights)));
        Some(NodeReward {
            figures: all.into_iter().nth(threshold.saturating_sub(1))?,
            account,
            reward: 0,
        })
    });
    let mut nodes = Vec::from_iter(confirmed.take(MAX_NODES));

    let score = |node: &NodeReward| node.account.map_or(0, |_| node.figures.score(weights));
    let mut remaining_score = nodes.iter().map(score).fold(0, u64::saturating_add);
    period.storage_reward =
        draw_from_treasury(context, if remaining_score > 0 { budget } else { 0 })?;
    let mut rest = period.storage_reward;
    for node in &mut nodes {
        node.reward = mul_div_floor(rest, score(node), remaining_score);
        rest = rest.saturating_sub(node.reward);
        remaining_score = remaining_score.saturating_sub(score(node));
        if let Some(account) = node.account.filter(|_| node.reward > 0) {
            Earnings::update(context, &account, |own| {
                own.claimable = own.claimable.saturating_add(node.reward)
            });
        }
    }

    if !nodes.is_empty() {
        context.put(&NODE_REWARDS, &Position(period.number.into()), &nodes);
    }
    context.delete(
        &NODE_REWARDS,
        &Position(
            period
                .number
                .saturating_sub(NODE_REWARD_RETENTION_PERIODS)
                .into(),
        ),
    );
    Ok(())
}
