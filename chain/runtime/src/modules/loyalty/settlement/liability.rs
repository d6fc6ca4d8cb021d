//! What a merchant owes for its outstanding points, and the *cover*: the part of that debt that its
//! deposit must hold in POINT. Needs protocol 4.
//!
//! For points that a customer bought, the deposit must hold their full value, and at least the
//! price paid. Sellers of other points cannot draw on that part of the deposit. The cover belongs
//! to the buyer, and passes to the recipient of a transfer, a swap or a captured hold.

use super::error::Error;
use super::parameters::{CLAIM, COVER};
use super::state::{DEPOSITS, LineKind, STATEMENTS, statement_position};
use crate::exchange::PointsMarket;
use crate::members::{DEPARTURE_TIMES_MS, MEMBERS, Member};
use crate::modules::prelude::*;
use crate::points::{PROGRAM_TOTALS, PROGRAMS, ProgramTotals};
use crate::reserve::{BASKET, basket_account};

/// What a merchant owed for its points at the end of each closed statement, under the same key as
/// the statement.
pub const LIABILITIES: Table<Position, Liability> = Table::new(SETTLEMENT_MODULE, "liabilities");
/// Each merchant's record of bought and sold points.
const LIABILITY_BOOKS: Table<AccountId, LiabilityBook> = Table::new(SETTLEMENT_MODULE, "books");
/// The units that each account has bought from each merchant, and has not sold or spent since.
pub(super) const BOUGHT_POINTS: Table<(AccountId, AccountId), Lot> =
    Table::new(SETTLEMENT_MODULE, "bought");
/// The points that an account in [`BOUGHT_POINTS`] has in holds and scheduled transfers.
pub(super) const ESCROWS: Table<(AccountId, AccountId), Vec<Escrow>> =
    Table::new(SETTLEMENT_MODULE, "escrows");
/// How many closed statements are summed to estimate the POINT that customers paid for points
/// before protocol 4 (`LiabilityBook::inherited`).
const LEGACY_STATEMENTS_TO_SUM: u32 = 36;

/// A hold or a scheduled transfer.
#[derive(Clone, Copy, PartialEq, Encode, Decode)]
pub(crate) struct Escrow {
    pub(crate) units: u64,
    pub(crate) until_ms: u64,
}

/// Bought points, and the POINT that was paid for them.
#[derive(Clone, Copy, Default, Encode, Decode)]
pub(super) struct Lot {
    pub(super) points: u64,
    pub(super) paid: u64,
}

impl Lot {
    /// Returns up to `points` of the lot, with their proportional share of the price.
    fn pro_rata_part(self, points: u64) -> Self {
        let points = points.min(self.points);
        Self {
            points,
            paid: mul_div_floor(self.paid, points, self.points),
        }
    }

    fn combined_with(self, other: Self, combine: fn(u64, u64) -> u64) -> Self {
        Self {
            points: combine(self.points, other.points),
            paid: combine(self.paid, other.paid),
        }
    }
}

/// The per-merchant counters from which its liability is computed.
#[derive(Clone, Copy, Default, Encode, Decode)]
struct LiabilityBook {
    /// The sum of the merchant's entries in [`BOUGHT_POINTS`].
    covered: Lot,
    /// The net POINT that customers paid for points before protocol 4, when purchases were not
    /// tracked per buyer. It decreases as points are sold back or redeemed.
    inherited: u64,
    /// The units traded in the open period.
    bought: u64,
    sold: u64,
    /// The supply of the merchant's points when the current statement period began. `totals` holds
    /// the points module's running totals from the same moment.
    opening: Option<u64>,
    totals: ProgramTotals,
}

impl LiabilityBook {
    /// Loads a merchant's book. If none is stored, derives `inherited` from the merchant's recent
    /// statements.
    fn load(state: &impl StateSource, merchant: &AccountId) -> StateReadResult<Self> {
        if let Some(book) = state.entry(&LIABILITY_BOOKS, merchant)? {
            return Ok(book);
        }

        let id = state
            .entry(&MEMBERS, merchant)?
            .map_or(0, |member| member.id);
        let mut periods = Vec::from_iter(
            state
                .entry(&DEPOSITS, &Position(id.into()))?
                .map(|deposit| deposit.open),
        );
        let open = periods.first().map_or(0, |open| open.number);
        for number in open.saturating_sub(LEGACY_STATEMENTS_TO_SUM)..open {
            periods.extend(
                state
                    .entry(&STATEMENTS, &statement_position(id, number))?
                    .map(|closed| closed.period),
            );
        }

        let total = |kind| {
            periods
                .iter()
                .map(|period| period.total(kind))
                .fold(0, u64::saturating_add)
        };
        Ok(Self {
            inherited: total(LineKind::PointsBought).saturating_sub(total(LineKind::PointsSold)),
            ..Self::default()
        })
    }
}

/// How a merchant's outstanding points changed during one statement period, and what they are
/// worth. Quantities are in the smallest unit of the points.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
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
    /// The POINT that the deposit must hold to back the points. It includes the fee that the
    /// merchant pays if they are sold back.
    #[serde(with = "Decimal")]
    pub cover: u64,
    /// How long new awards stay pending, in seconds.
    pub pending_s: u32,
    /// If the merchant has left, the time until which holders can still sell their points back.
    pub claim_until_ms: Option<u64>,
}

impl Liability {
    /// Returns the quantities of points with their names, in the order of a statement.
    pub fn movements(&self) -> [(&'static str, u64); 9] {
        [
            ("opening", self.opening),
            ("awarded", self.awarded),
            ("bought", self.bought),
            ("redeemed", self.redeemed),
            ("sold", self.sold),
            ("reversed", self.reversed),
            ("burnt", self.burnt),
            ("closing", self.closing),
            ("pending", self.pending),
        ]
    }
}

/// Returns the time until which holders can still sell back the points of a merchant that has left,
/// or `None` if it has not left.
fn claim_period_end_ms(
    state: &impl StateSource,
    merchant: &AccountId,
) -> StateReadResult<Option<u64>> {
    let Some(left_ms) = state.entry(&DEPARTURE_TIMES_MS, merchant)? else {
        return Ok(None);
    };
    let released_ms = state
        .entry(&PROGRAM_TOTALS, merchant)?
        .unwrap_or_default()
        .last_release_ms;
    Ok(Some(
        left_ms
            .max(released_ms)
            .saturating_add(state.value(&CLAIM)?.saturating_mul(1000)),
    ))
}

/// Whether the merchant has left, and the period in which holders can still sell their points back
/// has ended. From then on, its deposit has to back only the points in the reserve's basket.
pub(crate) fn has_claim_period_ended(
    state: &impl StateSource,
    merchant: &AccountId,
    now_ms: u64,
) -> StateReadResult<bool> {
    Ok(claim_period_end_ms(state, merchant)?.is_some_and(|until_ms| until_ms <= now_ms))
}

/// Returns what the merchant owes for its points in the current statement period.
pub(super) fn current_points_liability(
    state: &impl StateSource,
    merchant: &AccountId,
    now_ms: u64,
) -> StateReadResult<Liability> {
    liability_with_claim_deadline(state, merchant, now_ms, claim_period_end_ms)
}

/// Returns the POINT that the deposit must hold to back the merchant's points, assuming that the
/// merchant leaves now if it has not left already.
pub(super) fn required_deposit_if_merchant_leaves(
    state: &impl StateSource,
    merchant: &AccountId,
    now_ms: u64,
) -> StateReadResult<u64> {
    let on_leaving =
        |state: &_, merchant: &_| Ok(claim_period_end_ms(state, merchant)?.or(Some(u64::MAX)));
    Ok(liability_with_claim_deadline(state, merchant, now_ms, on_leaving)?.cover)
}

/// Like [`current_points_liability`], with the end of the claim period that `claim_until_ms` returns.
fn liability_with_claim_deadline<S: StateSource>(
    state: &S,
    merchant: &AccountId,
    now_ms: u64,
    claim_until_ms: fn(&S, &AccountId) -> StateReadResult<Option<u64>>,
) -> StateReadResult<Liability> {
    let Some(program) = state.entry(&PROGRAMS, merchant)? else {
        return Ok(Liability::default());
    };

    let LiabilityBook {
        covered,
        bought,
        sold,
        opening,
        totals: before,
        inherited,
    } = LiabilityBook::load(state, merchant)?;
    let totals = state.entry(&PROGRAM_TOTALS, merchant)?.unwrap_or_default();
    let awarded = totals.awarded.wrapping_sub(before.awarded);
    let redeemed = totals.redeemed.wrapping_sub(before.redeemed);
    let reversed = totals.reversed.wrapping_sub(before.reversed);

    let closing = state.supply(program.asset)?;
    let accounted = sum_as_u128([closing, redeemed, sold, reversed]);
    // A period that began before the upgrade to protocol 4 has no recorded opening supply. Derive
    // it from the other figures.
    let opening =
        opening.unwrap_or(accounted.saturating_sub(sum_as_u128([awarded, bought])) as u64);
    let burnt = sum_as_u128([opening, awarded, bought]).saturating_sub(accounted) as u64;

    let claim_until_ms = claim_until_ms(state, merchant)?;
    let owed = closing.saturating_add(totals.pending);
    let (in_basket, minted) = state
        .entry(&BASKET, &Position(program.asset.0.into()))?
        .map_or((0, 0), |listing| (listing.points, listing.minted));
    let held = owed.saturating_sub(in_basket);

    let market = match claim_until_ms {
        Some(_) => PointsMarket::read_after_leaving(state, merchant, now_ms)?,
        None => PointsMarket::read(state, merchant, now_ms)?,
    };
    let value = market.as_ref().map_or(0, |market| {
        market.scaled_price(BPS).proceeds(owed).unwrap_or(u64::MAX)
    });
    let cost = |units| {
        market.as_ref().map_or(0, |market| {
            market
                .price_with_merchant_fee()
                .cost(units)
                .unwrap_or(u64::MAX)
        })
    };

    let covered = covered.pro_rata_part(held);
    let others = held.saturating_sub(covered.points);
    let bps = if claim_until_ms.is_some() {
        BPS
    } else {
        state.value(&COVER)?
    };
    let others_cover = cost(mul_div_floor(others, bps, BPS)).max(inherited.min(cost(others)));
    let cover = match claim_until_ms {
        Some(until_ms) if until_ms <= now_ms => minted,
        _ => cost(covered.points)
            .max(covered.paid)
            .saturating_add(others_cover)
            .saturating_add(minted),
    };

    let ProgramTotals {
        pending, pending_s, ..
    } = totals;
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
pub(super) fn deposit_required_for_points(
    context: &Context<'_, '_>,
    merchant: &Member,
) -> Outcome<u64> {
    Ok(if context.is_rule_active(Rule::Cover) {
        current_points_liability(context, &merchant.account, context.time.0)?.cover
    } else {
        0
    })
}

/// Returns the POINT in a merchant's deposit that is set aside for buying back points that
/// customers paid for: their purchase price plus the merchant's fee.
fn deposit_reserved_for_buyers(
    state: &impl StateSource,
    market: &PointsMarket,
) -> StateReadResult<u64> {
    let covered = state
        .entry(&LIABILITY_BOOKS, &market.program.merchant)?
        .unwrap_or_default()
        .covered;
    Ok(market.amount_plus_merchant_fee(
        covered
            .pro_rata_part(state.supply(market.program.asset)?)
            .paid,
    ))
}

/// Returns the part of a deposit that is not reserved for the buyers of points.
pub(crate) fn unreserved_deposit(
    state: &impl StateSource,
    market: &PointsMarket,
    now_ms: u64,
) -> StateReadResult<u64> {
    let merchant = &market.program.merchant;
    let id = state
        .entry(&MEMBERS, merchant)?
        .map_or(0, |member| member.id);
    let balance = state
        .entry(&DEPOSITS, &Position(id.into()))?
        .map_or(0, |deposit| deposit.open.closing);

    Ok(if has_claim_period_ended(state, merchant, now_ms)? {
        balance
    } else {
        balance.saturating_sub(deposit_reserved_for_buyers(state, market)?)
    })
}

/// Returns the price that the sender originally paid for `points`, if selling them back must yield
/// that price instead of their current `value`.
///
/// This happens when the rate has risen, and the merchant's deposit cannot pay the increase. It
/// applies only if the sender bought all of these points.
pub(crate) fn purchase_price_refund_if_deposit_is_short(
    context: &Context<'_, '_>,
    market: &PointsMarket,
    points: u64,
    value: u64,
) -> Outcome<Option<u64>> {
    let own = if context.is_rule_active(Rule::Cover) {
        context.get(&BOUGHT_POINTS, &(market.program.merchant, context.sender))
    } else {
        None
    };
    let Some(Lot { paid, .. }) = own
        .filter(|own| own.points >= points)
        .map(|own| own.pro_rata_part(points))
    else {
        return Ok(None);
    };

    let gain = market.amount_plus_merchant_fee(value.saturating_sub(paid));
    Ok((gain > 0 && gain > unreserved_deposit(context, market, context.time.0)?).then_some(paid))
}

/// Reserves part of the merchant's deposit for points that the sender has bought from the reserve's
/// basket. The payment did not go into the deposit, so at most the deposit's still unreserved part
/// is set aside.
pub(super) fn reserve_deposit_for_basket_purchase(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    mut lot: Lot,
) -> Outcome {
    let market = PointsMarket::load_for_trade(context, merchant, false)?;
    let free = unreserved_deposit(context, &market, context.time.0)?;
    lot = lot.pro_rata_part(mul_div_floor(
        lot.points,
        free.min(market.amount_plus_merchant_fee(lot.paid)),
        market.amount_plus_merchant_fee(lot.paid),
    ));
    update_bought_points(context, merchant, context.sender, lot, u64::saturating_add)
}

/// Fails if a sale of points has left the deposit's `balance` below the amount reserved for other
/// buyers or, after the claim period, for the basket.
///
/// `is_covered` means that the POINT reserved for the seller's own purchases paid for the whole
/// sale.
fn check_reserved_funds(
    context: &Context<'_, '_>,
    merchant: &AccountId,
    balance: u64,
    is_covered: bool,
) -> Outcome {
    let now_ms = context.time.0;
    let min_balance = match has_claim_period_ended(context, merchant, now_ms)? {
        true if context.sender == basket_account() => 0,
        true => current_points_liability(context, merchant, now_ms)?.cover,
        false if is_covered => 0,
        false => PointsMarket::read(context, merchant, now_ms)?.map_or(Ok(0), |market| {
            deposit_reserved_for_buyers(context, &market)
        })?,
    };
    ensure(balance >= min_balance, Error::EmptyDeposit)
}

/// Adds a lot to an account's bought points, or subtracts it.
fn update_bought_points(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    account: AccountId,
    lot: Lot,
    combine: fn(u64, u64) -> u64,
) -> Outcome {
    let key = (*merchant, account);
    let own = context
        .get(&BOUGHT_POINTS, &key)
        .unwrap_or_default()
        .combined_with(lot, combine);
    if own.points == 0 {
        context.delete(&ESCROWS, &key);
        context.delete(&BOUGHT_POINTS, &key)
    } else {
        context.put(&BOUGHT_POINTS, &key, &own)
    }

    let book = LiabilityBook::load(context, merchant)?;
    context.put(
        &LIABILITY_BOOKS,
        merchant,
        &LiabilityBook {
            covered: book.covered.combined_with(lot, combine),
            ..book
        },
    );
    Ok(())
}

/// Moves up to `points` from the record of points that `from` has bought to the record of `to`. The
/// POINT reserved for them in the deposit moves along, or is released if `to` is `None`. Returns
/// the points moved and their purchase price.
pub(super) fn reassign_bought_points(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    from: AccountId,
    to: Option<AccountId>,
    points: u64,
) -> Outcome<Lot> {
    let Some(lot) = context
        .get(&BOUGHT_POINTS, &(*merchant, from))
        .map(|own| own.pro_rata_part(points))
    else {
        return Ok(Lot::default());
    };

    update_bought_points(context, merchant, from, lot, u64::saturating_sub)?;
    to.map_or(Ok(()), |to| {
        update_bought_points(context, merchant, to, lot, u64::saturating_add)
    })
    .map(|()| lot)
}

/// Records a trade of points, and checks that the deposit can afford it. `balance` is the deposit
/// after the trade.
pub(super) fn record_points_trade(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    kind: LineKind,
    points: u64,
    paid: u64,
    balance: u64,
) -> Outcome {
    if kind == LineKind::PointsBought {
        let book = LiabilityBook::load(context, merchant)?;
        context.put(
            &LIABILITY_BOOKS,
            merchant,
            &LiabilityBook {
                bought: book.bought.saturating_add(points),
                ..book
            },
        );

        let market = PointsMarket::load_for_trade(context, merchant, false)?;
        if balance
            < deposit_reserved_for_buyers(context, &market)?
                .saturating_add(market.amount_plus_merchant_fee(paid))
        {
            let reason = "the merchant's deposit cannot pay the fees on buying these points and selling them back";
            return Err(context.reject(Error::EmptyDeposit.into(), reason));
        }

        return update_bought_points(
            context,
            merchant,
            context.sender,
            Lot { points, paid },
            u64::saturating_add,
        );
    }

    let uncovered = paid.saturating_sub(
        reassign_bought_points(context, merchant, context.sender, None, points)?.paid,
    );
    check_reserved_funds(context, merchant, balance, uncovered == 0)?;

    let book = LiabilityBook::load(context, merchant)?;
    context.put(
        &LIABILITY_BOOKS,
        merchant,
        &LiabilityBook {
            sold: book.sold.saturating_add(points),
            inherited: book.inherited.saturating_sub(uncovered),
            ..book
        },
    );
    Ok(())
}

/// Stores the merchant's liability for the period that is closing, and resets the counters for the
/// next period. Returns the POINT that the deposit must hold for the outstanding points.
pub(super) fn record_closing_liability(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    period: u32,
) -> Outcome<u64> {
    if !context.is_rule_active(Rule::Cover) {
        return Ok(0);
    }

    let account = &merchant.account;
    let closed = current_points_liability(context, account, context.time.0)?;
    let LiabilityBook {
        covered, inherited, ..
    } = LiabilityBook::load(context, account)?;
    let redeemed = PointsMarket::read(context, account, context.time.0)?
        .and_then(|market| market.scaled_price(BPS).proceeds(closed.redeemed));
    let inherited = inherited.saturating_sub(redeemed.unwrap_or(0));
    let totals = context.get(&PROGRAM_TOTALS, account).unwrap_or_default();

    context.put(
        &LIABILITY_BOOKS,
        account,
        &LiabilityBook {
            inherited,
            covered,
            bought: 0,
            sold: 0,
            opening: Some(closed.closing),
            totals,
        },
    );
    context.put(
        &LIABILITIES,
        &statement_position(merchant.id, period),
        &closed,
    );
    Ok(closed.cover)
}
