//! Merchants' points, customers and references as they are stored.

use wmall_ledger::TableKey;

use super::error::Error;
use crate::modules::prelude::*;
use crate::payments::content_hash;

/// The points of each merchant.
pub const PROGRAMS: Table<AccountId, Program> = Table::new(POINTS_MODULE, "programs");
/// The merchant of each points asset, by asset id.
pub const MERCHANTS: Table<Position, AccountId> = Table::new(POINTS_MODULE, "merchants");
/// The customers' cards, at [`Customer::position`]. Empty cards are not stored.
pub const CARDS: Table<Position, Card> = Table::new(POINTS_MODULE, "cards");
/// The references that have been used, by merchant and text.
pub const ENTRIES: Table<(AccountId, String), Recorded> = Table::new(POINTS_MODULE, "entries");
/// The member number that was last offered to each account.
pub(super) const LINK_OFFERS: Table<(AssetId, AccountId), MemberId> =
    Table::new(POINTS_MODULE, "offers");
/// The member number that was last linked to each account.
pub(super) const MEMBER_ID_BY_WALLET: Table<(AssetId, AccountId), MemberId> =
    Table::new(POINTS_MODULE, "links");

pub(super) const MODULE_NAME: &str = "points";
/// The account that issues all points.
pub(super) const ISSUER_ACCOUNT: &str = "issuer";
/// The account that holds the points of all member numbers.
pub(super) const CUSTODY_ACCOUNT: &str = "members";

/// Result code: the merchant has used the reference for another entry.
pub const ENTRY_CONFLICT: u16 = 902;

/// Maximum number of decimals of points.
pub const MAX_POINTS_DECIMALS: u8 = 8;

/// A merchant's points.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PointsProgram")]
pub struct Program {
    /// The merchant's account.
    pub merchant: AccountId,
    /// The asset.
    pub asset: AssetId,
    /// The asset's decimals.
    pub decimals: u8,
    /// Identifies the secret with which the merchant hashes its member numbers.
    #[serde(with = "Hexadecimal")]
    pub fingerprint: [u8; 32],
    /// The total points that customers hold on the cards of member numbers, rather than in wallets.
    #[serde(with = "Decimal")]
    pub held: u64,
    /// The debts of all customers.
    #[serde(with = "Decimal")]
    pub debt: u64,
}

pub(crate) fn load_program(context: &Context<'_, '_>, merchant: &AccountId) -> Outcome<Program> {
    context
        .get(&PROGRAMS, merchant)
        .ok_or(Error::NoPoints.into())
}

/// A customer's membership number in a merchant's own system, hashed with the merchant's secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct MemberId(#[serde(with = "Hexadecimal")] pub [u8; 16]);

/// The holder of points.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Customer {
    /// A wallet.
    Account(AccountId),
    /// A member number.
    Member(MemberId),
}

impl Customer {
    /// Returns the position in [`CARDS`] of this customer's card for an asset.
    pub fn position(&self, asset: AssetId) -> Position {
        position_in_group(asset.0, u128::from_be_bytes(self.suffix()))
    }

    /// Returns the customer's id under the merchant's newest secret.
    pub(super) fn resolve_rekeyed_id(mut self, context: &Context<'_, '_>, asset: AssetId) -> Self {
        while context.is_rule_active(Rule::MemberSecretRotation)
            && let Self::Member(id) = self
            && let Some(next) = context.get(&REKEYED_MEMBER_IDS, &(asset, id))
        {
            self = Self::Member(next);
        }
        self
    }
}

/// A customer's record in a merchant's points program. For a wallet, only `debt` is used.
#[derive(
    Default, Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct Card {
    /// The points on this card, in their smallest unit.
    #[serde(with = "Decimal")]
    pub balance: u64,
    /// The units that reversals could not take back. Later awards repay this debt first.
    #[serde(with = "Decimal")]
    pub debt: u64,
    /// The linked wallet.
    pub account: Option<AccountId>,
    /// The net points that have moved from this card to the linked wallet. A reversal may take at
    /// most this much from the wallet.
    #[serde(with = "Decimal")]
    pub forwarded: u64,
    /// The wallet that may accept a link.
    pub offered: Option<AccountId>,
}

impl Card {
    /// Loads a customer's card, applies `change` and stores the card. Updates the totals in
    /// `program`, which the caller must store.
    pub(super) fn update<T>(
        context: &mut Context<'_, '_>,
        program: &mut Program,
        customer: &Customer,
        change: impl FnOnce(&mut Context<'_, '_>, &mut Self) -> Outcome<T>,
    ) -> Outcome<T> {
        let at = customer
            .resolve_rekeyed_id(context, program.asset)
            .position(program.asset);
        let before = context.get(&CARDS, &at).unwrap_or_default();
        let mut card = before;
        let result = change(context, &mut card)?;

        program.held = add_checked(program.held.saturating_sub(before.balance), card.balance)?;
        program.debt = add_checked(program.debt.saturating_sub(before.debt), card.debt)?;

        let links = |card: &Self| u64::from(card.account.is_some());
        if matches!(customer, Customer::Member(_))
            && (card.debt != before.debt || links(&card) != links(&before))
        {
            MemberTotals::update(context, program.asset, |totals| {
                totals.debt = totals
                    .debt
                    .saturating_sub(before.debt)
                    .saturating_add(card.debt);
                totals.links = totals
                    .links
                    .saturating_sub(links(&before))
                    .saturating_add(links(&card));
            });
        }

        match card {
            _ if card == before => {}
            _ if card == Self::default() => context.delete(&CARDS, &at),
            _ => context.put(&CARDS, &at, &card),
        }
        Ok(result)
    }
}

/// What a till does to a customer's points. Quantities are at least 1 unit.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "PointsChange")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Change {
    /// Awards points for a sale. They pay the customer's debt first.
    Award {
        customer: Customer,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// Takes back points that the sale with this reference awarded: `units` of them, or all that remain.
    Reverse {
        sale: String,
        #[serde(with = "MaybeDecimal")]
        units: Option<u64>,
    },
    /// Takes back points from a member number, for a refund that names no sale.
    Deduct {
        member: MemberId,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// Spends points under a member number on goods.
    Redeem {
        member: MemberId,
        #[serde(with = "Decimal")]
        units: u64,
    },
}

/// A change to a customer's points, with the merchant's reference for it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[schemars(rename = "PointsEntry")]
pub struct Entry {
    /// The idempotency key, unique per merchant. It has 1 to 128 bytes, and no control characters.
    pub reference: String,
    /// The change to apply.
    pub change: Change,
}

impl Entry {
    /// Returns the hash that a retry must match.
    pub fn content(&self) -> [u8; 32] {
        content_hash(&self.change)
    }
}

/// The record of the entry that first used one of a merchant's references. It is kept to detect
/// retries, and to reverse awards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "RecordedEntry")]
pub struct Recorded {
    /// See [`Entry::content`].
    #[serde(with = "Hexadecimal")]
    pub content: [u8; 32],
    /// The transaction that used the reference.
    pub transaction: TransactionId,
    /// Height of its block.
    pub height: u64,
    /// The customer concerned.
    pub customer: Customer,
    /// The units of an award that have not been reversed yet. `None` for other entries.
    #[serde(with = "MaybeDecimal")]
    pub reversible: Option<u64>,
}

/// An event of the points module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "PointsEvent")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Event {
    /// A merchant created its points.
    Created { merchant: AccountId, asset: AssetId },
    /// An entry was applied: it changed the customer's points by `units`, and the customer now owes
    /// `debt` points. The events follow the order of the action's entries.
    Recorded {
        asset: AssetId,
        customer: Customer,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        debt: u64,
    },
    /// An entry was skipped as a duplicate, because the earlier `transaction` had already recorded
    /// it.
    Repeated {
        transaction: TransactionId,
        height: u64,
    },
    /// A member number is linked to a wallet.
    Linked {
        asset: AssetId,
        member: MemberId,
        account: AccountId,
    },
}

impl Event {
    /// Returns the events of this module in a receipt.
    pub fn of(receipt: &Receipt) -> impl Iterator<Item = Self> {
        module_events_in_receipt(POINTS_MODULE, receipt)
    }
}

/// Returns the account that holds the points of all member numbers.
pub fn members_account() -> AccountId {
    pot(POINTS_MODULE, CUSTODY_ACCOUNT)
}

/// The totals and settings of each merchant, from protocol 4 on.
pub(crate) const PROGRAM_TOTALS: Table<AccountId, ProgramTotals> =
    Table::new(POINTS_MODULE, "totals");
/// The time at which each pending award is issued, by merchant and reference.
pub(super) const AWARD_RELEASE_TIMES: Table<(AccountId, String), u64> =
    Table::new(POINTS_MODULE, "pending");
/// The points that each customer has been awarded but not yet issued, under the same key as the
/// customer's card.
pub const PENDING_UNITS: Table<Position, u64> = Table::new(POINTS_MODULE, "pending-units");
/// Maps a member number's old id to its new id, after the merchant has replaced the secret with
/// which it hashes member numbers.
pub(super) const REKEYED_MEMBER_IDS: Table<(AssetId, MemberId), MemberId> =
    Table::new(POINTS_MODULE, "moved");
/// For each member id to which a card was moved, the fingerprint of the merchant's secret at that
/// move. It keeps a card from moving twice under one secret. Needs protocol 5.
pub(super) const REKEY_FINGERPRINTS: Table<(AssetId, MemberId), [u8; 32]> =
    Table::new(POINTS_MODULE, "moved-under");
/// When each merchant last replaced its member secret, as `(predecessor count, block height)`. The
/// count tells which chain the height belongs to. Needs protocol 5.
pub(super) const SECRET_ROTATIONS: Table<AccountId, (u64, u64)> =
    Table::new(POINTS_MODULE, "rotations");

/// Returns how many earlier chains this chain has succeeded. Block heights restart on each
/// successor chain.
pub(super) fn predecessor_chain_count(state: &impl StateSource) -> StateReadResult<u64> {
    let all = state.entry(&wmall_ledger::PREDECESSORS, &())?;
    Ok(all.map_or(0, |all| all.len() as u64))
}

/// A merchant's running totals, and its pending period.
#[derive(Clone, Copy, Default, Encode, Decode)]
pub(crate) struct ProgramTotals {
    /// How long new awards stay pending. With 0, they are issued at once.
    pub(crate) pending_s: u32,
    /// The units of all pending awards.
    pub(crate) pending: u64,
    /// The latest time for which the release of an award has been scheduled.
    pub(crate) last_release_ms: u64,
    /// The running total of points issued by awards. The next two fields count the points burnt by
    /// reversals and by redemptions. All three wrap around on overflow.
    pub(crate) awarded: u64,
    pub(crate) reversed: u64,
    pub(crate) redeemed: u64,
}

impl ProgramTotals {
    pub(super) fn update(
        context: &mut Context<'_, '_>,
        merchant: &AccountId,
        change: impl FnOnce(&mut Self),
    ) {
        if context.is_rule_active(Rule::Cover) {
            let mut totals = context.get(&PROGRAM_TOTALS, merchant).unwrap_or_default();
            change(&mut totals);
            context.put(&PROGRAM_TOTALS, merchant, &totals);
        }
    }
}

/// For each points asset, the total debts, pending awards and wallet links of its member numbers.
/// See [`MemberTotals::position`] for the key.
pub const MEMBER_TOTALS: Table<Position, MemberTotals> = Table::new(POINTS_MODULE, "member-totals");

/// Totals over a merchant's member numbers, other than balances. Debts and links from before
/// protocol 4 may be missing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct MemberTotals {
    /// The units that the member numbers owe.
    pub debt: u64,
    /// The units of their pending awards.
    pub pending: u64,
    /// How many member numbers are linked to a wallet.
    pub links: u64,
}

impl MemberTotals {
    /// Returns the position of an asset in [`MEMBER_TOTALS`].
    pub fn position(asset: AssetId) -> Position {
        position_in_group(asset.0, 0)
    }

    pub(super) fn update(
        context: &mut Context<'_, '_>,
        asset: AssetId,
        change: impl FnOnce(&mut Self),
    ) {
        if context.is_rule_active(Rule::MemberSecretRotation) {
            let at = Self::position(asset);
            let mut totals = context.get(&MEMBER_TOTALS, &at).unwrap_or_default();
            change(&mut totals);
            context.put(&MEMBER_TOTALS, &at, &totals);
        }
    }
}
