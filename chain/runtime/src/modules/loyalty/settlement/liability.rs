//! What a merchant owes for its outstanding points, and how much of that its deposit must cover. Needs protocol 4.
//!
//! Bought points are covered in full, for the account that bought them. Other sales cannot use that part of the deposit.

use super::error::Error;
use super::parameters::{CLAIM, COVER};
use super::state::{LineKind, statement_position};
use crate::exchange::Market;
use crate::members::{LEFT_MS, Member};
use crate::modules::prelude::*;
use crate::points::{PROGRAMS, TOTALS, Totals};
use crate::reserve::BASKET;

/// The liability at the end of each closed statement, at the statement's position.
pub const LIABILITIES: Table<Position, Liability> = Table::new(SETTLEMENT_MODULE, "liabilities");
const BOOKS: Table<AccountId, Book> = Table::new(SETTLEMENT_MODULE, "books");
/// The units that each account has bought from each merchant, and has not sold or spent since.
const BOUGHT: Table<(AccountId, AccountId), u64> = Table::new(SETTLEMENT_MODULE, "bought");

#[derive(Clone, Copy, Default, Encode, Decode)]
struct Book {
    /// The sum of the merchant's entries in [`BOUGHT`].
    covered: u64,
    /// The units traded in the open period.
    bought: u64,
    sold: u64,
    /// The supply and the totals of the points module at the start of that period.
    opening: Option<u64>,
    totals: Totals,
}

/// A merchant's points during one statement. Quantities are in the smallest unit of the points.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Liability {
    /// Outstanding at the start.
    #[serde(with = "Decimal")]
    pub opening: u64,
    /// Issued by awards.
    #[serde(with = "Decimal")]
    pub awarded: u64,
    /// Issued by purchases and conversions.
    #[serde(with = "Decimal")]
    pub bought: u64,
    /// Spent at the merchant.
    #[serde(with = "Decimal")]
    pub redeemed: u64,
    /// Sold back, or converted.
    #[serde(with = "Decimal")]
    pub sold: u64,
    /// Taken back after refunds.
    #[serde(with = "Decimal")]
    pub reversed: u64,
    /// Burnt by their holders, or written off.
    #[serde(with = "Decimal")]
    pub burnt: u64,
    /// Outstanding at the end.
    #[serde(with = "Decimal")]
    pub closing: u64,
    /// Awarded but not yet issued.
    #[serde(with = "Decimal")]
    pub pending: u64,
    /// The value of the outstanding and pending points at the merchant's rate, in units of POINT.
    #[serde(with = "Decimal")]
    pub value: u64,
    /// The part that the deposit must cover, with the fee on selling it, in units of POINT.
    #[serde(with = "Decimal")]
    pub cover: u64,
    /// How long new awards stay pending, in seconds.
    pub pending_s: u32,
    /// The end of the claim period, if the merchant has left.
    pub claim_until_ms: Option<u64>,
}

/// Returns the liability of the open statement.
pub(super) fn liability(state: &impl Source, merchant: &AccountId, now_ms: u64) -> Read<Liability> {
    let Some(program) = state.entry(&PROGRAMS, merchant)? else { return Ok(Liability::default()) };
    let Book { covered, bought, sold, opening, totals: before } =
        state.entry(&BOOKS, merchant)?.unwrap_or_default();
    let totals = state.entry(&TOTALS, merchant)?.unwrap_or_default();
    let awarded = totals.awarded.wrapping_sub(before.awarded);
    let redeemed = totals.redeemed.wrapping_sub(before.redeemed);
    let reversed = totals.reversed.wrapping_sub(before.reversed);
    let closing = state.supply(program.asset)?;
    let accounted = sum([closing, redeemed, sold, reversed]);
    // The first period under protocol 4 may have begun before the movements were counted.
    let opening = opening.unwrap_or(accounted.saturating_sub(sum([awarded, bought])) as u64);
    let burnt = sum([opening, awarded, bought]).saturating_sub(accounted) as u64;

    let claim_ms = state.value(&CLAIM)?.saturating_mul(1000);
    let claim_until_ms = state.entry(&LEFT_MS, merchant)?.map(|left_ms| left_ms.saturating_add(claim_ms));
    let owed = closing.saturating_add(totals.pending);
    let (in_basket, minted) = state
        .entry(&BASKET, &Position(program.asset.0.into()))?
        .map_or((0, 0), |listing| (listing.points, listing.minted));
    let held = owed.saturating_sub(in_basket);
    let units = match claim_until_ms {
        None => {
            covered.min(held).saturating_add(portion(held.saturating_sub(covered), state.value(&COVER)?, BPS))
        }
        Some(until_ms) if now_ms < until_ms => held,
        Some(_) => 0,
    };
    let market = Market::read(state, merchant, now_ms)?;
    let value = market.as_ref().map_or(0, |market| market.price(BPS).proceeds(owed).unwrap_or(u64::MAX));
    let cover =
        market.map_or(0, |market| market.debit().cost(units).unwrap_or(u64::MAX)).saturating_add(minted);
    let Totals { pending, pending_s, .. } = totals;
    Ok(Liability {
        opening,
        awarded,
        bought,
        redeemed,
        sold,
        reversed,
        burnt,
        closing,
        pending,
        value,
        cover,
        pending_s,
        claim_until_ms,
    })
}

/// Returns what the deposit must keep now for the merchant's points.
pub(super) fn cover(context: &Context<'_, '_>, merchant: &Member) -> Outcome<u64> {
    Ok(if context.protocol() >= 4 { liability(context, &merchant.account, context.time.0)?.cover } else { 0 })
}

/// Returns the part of a deposit that only the buyers of points can sell against.
pub(crate) fn reserved(state: &impl Source, market: &Market) -> Read<u64> {
    let covered = state.entry(&BOOKS, &market.program.merchant)?.unwrap_or_default().covered;
    Ok(market.debit().cost(covered.min(state.supply(market.program.asset)?)).unwrap_or(u64::MAX))
}

/// Changes the sender's bought units, and returns their earlier number.
pub(super) fn change_bought(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    change: impl Fn(u64) -> u64,
) -> u64 {
    let key = (*merchant, context.sender);
    let before = context.get(&BOUGHT, &key).unwrap_or(0);
    match change(before) {
        units if units == before => return before,
        0 => context.delete(&BOUGHT, &key),
        units => context.put(&BOUGHT, &key, &units),
    }
    let mut book = context.get(&BOOKS, merchant).unwrap_or_default();
    book.covered = book.covered.saturating_sub(before).saturating_add(change(before));
    context.put(&BOOKS, merchant, &book);
    before
}

/// Counts the points of a trade, after which the deposit has `balance`.
pub(super) fn count_trade(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    kind: LineKind,
    points: u64,
    balance: u64,
) -> Outcome {
    let is_sale = kind == LineKind::PointsSold;
    let own = change_bought(context, merchant, |own| {
        if is_sale { own.saturating_sub(points) } else { own.saturating_add(points) }
    });
    if is_sale
        && own < points
        && let Some(market) = Market::read(context, merchant, context.time.0)?
        && balance < reserved(context, &market)?
    {
        return Err(Error::EmptyDeposit.into());
    }
    let mut book = context.get(&BOOKS, merchant).unwrap_or_default();
    let total = if is_sale { &mut book.sold } else { &mut book.bought };
    *total = total.saturating_add(points);
    context.put(&BOOKS, merchant, &book);
    Ok(())
}

/// Stores the liability of a statement that closes, and returns its cover.
pub(super) fn close(context: &mut Context<'_, '_>, merchant: &Member, period: u32) -> Outcome<u64> {
    if context.protocol() < 4 {
        return Ok(0);
    }
    let account = &merchant.account;
    let closed = liability(context, account, context.time.0)?;
    let covered = context.get(&BOOKS, account).unwrap_or_default().covered;
    let totals = context.get(&TOTALS, account).unwrap_or_default();
    context.put(
        &BOOKS,
        account,
        &Book { covered, bought: 0, sold: 0, opening: Some(closed.closing), totals },
    );
    context.put(&LIABILITIES, &statement_position(merchant.id, period), &closed);
    Ok(closed.cover)
}
