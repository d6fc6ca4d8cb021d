//! Records a till's awards, reversals and redemptions, each once.

use super::error::Error;
use super::links::other_card_balance;
use super::pending::{self, SaleKey};
use super::state::{
    AWARD_RELEASE_TIMES, CUSTODY_ACCOUNT, Card, Change, Customer, ENTRIES, Entry, Event,
    ISSUER_ACCOUNT, MODULE_NAME, PROGRAMS, Program, ProgramTotals, Recorded, load_program,
};
use crate::members::{self, Right};
use crate::modules::prelude::*;
use crate::payments::{INVALID_REFERENCE_MESSAGE, MAX_REFERENCE};
use crate::settlement::check_good_standing;

/// Maximum number of entries in one action.
pub const MAX_ENTRIES: usize = 256;

/// Issues `units` of points to `to`. It calls `Context::pot` first, because the ledger lets a
/// module issue only after the module has named its issuing account.
pub(super) fn issue_points(
    context: &mut Context<'_, '_>,
    to: &AccountId,
    asset: AssetId,
    units: u64,
) -> Outcome {
    context.pot(ISSUER_ACCOUNT);
    if units > 0 {
        context.issue(to, asset, units)?;
    }
    Ok(())
}

fn award_points_to_customer(
    context: &mut Context<'_, '_>,
    card: &mut Card,
    asset: AssetId,
    customer: Customer,
    units: u64,
) -> Outcome {
    let rest = units.saturating_sub(card.debt);
    card.debt = card.debt.saturating_sub(units);
    let to = match (customer, card.account) {
        (Customer::Account(account), _) => account,
        (Customer::Member(_), Some(account)) => {
            card.forwarded = card.forwarded.saturating_add(rest);
            account
        }
        (Customer::Member(_), None) => {
            card.balance = add_checked(card.balance, rest)?;
            context.pot(CUSTODY_ACCOUNT)
        }
    };
    issue_points(context, &to, asset, rest)
}

/// Burns up to `units` of the points on a customer's card. Returns the shortfall if the card has
/// too few.
fn burn_card_points(
    context: &mut Context<'_, '_>,
    card: &mut Card,
    asset: AssetId,
    units: u64,
) -> Outcome<u64> {
    let taken = units.min(card.balance);
    let custody = context.pot(CUSTODY_ACCOUNT);
    match taken {
        0 => {}
        // A reversal must also work while the points are frozen.
        _ if context.is_rule_active(Rule::Freezes) => context.reclaim(&custody, asset, taken)?,
        _ => context.burn(&custody, asset, taken)?,
    }
    card.balance = card.balance.saturating_sub(taken);
    Ok(units.saturating_sub(taken))
}

pub(super) fn reverse_award(
    context: &mut Context<'_, '_>,
    card: &mut Card,
    asset: AssetId,
    customer: Customer,
    units: u64,
) -> Outcome {
    let mut missing = burn_card_points(context, card, asset, units)?;
    let wallet = match customer {
        Customer::Account(account) => Some((account, missing)),
        Customer::Member(_) => card
            .account
            .map(|account| (account, missing.min(card.forwarded))),
    };
    if let Some((account, limit)) = wallet {
        let taken = limit.min(context.holding(&account, asset).balance);
        if taken > 0 {
            context.reclaim(&account, asset, taken)?;
        }
        missing = missing.saturating_sub(taken);
        card.forwarded = card.forwarded.saturating_sub(taken);
    }
    card.debt = add_checked(card.debt, missing)?;
    Ok(())
}

/// Marks `units` of a sale's awarded points as reversed, or all that remain if `None`. Returns the
/// sale's customer and the amount reversed.
fn mark_sale_points_reversed(
    context: &mut Context<'_, '_>,
    key: &(AccountId, String),
    units: Option<u64>,
) -> Outcome<(Customer, u64)> {
    let sale = context.get(&ENTRIES, key).ok_or(Error::UnknownSale)?;
    let left = sale.reversible.ok_or(Error::UnknownSale)?;
    let units = units.unwrap_or(left);
    let rest = left
        .checked_sub(units)
        .filter(|_| left > 0)
        .ok_or(Error::AboveSale)?;
    context.put(
        &ENTRIES,
        key,
        &Recorded {
            reversible: Some(rest),
            ..sale
        },
    );
    Ok((sale.customer, units))
}

/// Applies an award, reversal, deduction or redemption. Returns the customer concerned and the
/// amount of points.
pub(super) fn apply_change(
    context: &mut Context<'_, '_>,
    program: &mut Program,
    change: &Change,
    sale: Option<&SaleKey>,
) -> Outcome<(Customer, u64)> {
    let (customer, units) = match change {
        Change::Award { customer, units } => (*customer, *units),
        Change::Reverse { sale, units } => {
            mark_sale_points_reversed(context, &(program.merchant, sale.clone()), *units)?
        }
        Change::Deduct { member, units } | Change::Redeem { member, units } => {
            (Customer::Member(*member), *units)
        }
    };
    require(context, units > 0, ZERO_AMOUNT_MESSAGE)?;
    let asset = program.asset;
    let is_pending = match (change, sale) {
        (Change::Award { .. }, Some(sale)) => {
            pending::defer_award(context, program, sale, customer, units)?
        }
        (Change::Reverse { sale, .. }, _) => pending::reduce_pending_award(
            context,
            program,
            &(program.merchant, sale.clone()),
            customer,
            units,
        ),
        _ => false,
    };
    let before = if context.is_rule_active(Rule::Cover) {
        Some(context.supply(asset)?)
    } else {
        None
    };
    let card = Card::update(context, program, &customer, |context, card| {
        match change {
            _ if is_pending => {}
            Change::Award { .. } => {
                award_points_to_customer(context, card, asset, customer, units)?
            }
            Change::Reverse { .. } | Change::Deduct { .. } => {
                reverse_award(context, card, asset, customer, units)?
            }
            Change::Redeem { .. } if burn_card_points(context, card, asset, units)? > 0 => {
                return Err(Error::TooFewPoints.into());
            }
            Change::Redeem { .. } => {}
        }
        Ok(*card)
    })?;
    if let Some(before) = before {
        let moved = context.supply(asset)?.abs_diff(before);
        let wallet = if let Customer::Account(account) = customer {
            Some(account)
        } else {
            card.account
        };
        if let Some(wallet) = wallet.filter(|_| !matches!(change, Change::Award { .. })) {
            crate::settlement::release_cover_of_burnt_points(
                context,
                program.merchant,
                wallet,
                moved,
                |context| {
                    let on_cards = card
                        .balance
                        .saturating_add(other_card_balance(context, asset, wallet, customer));
                    context
                        .holding(&wallet, asset)
                        .balance
                        .saturating_add(on_cards)
                },
            )?;
        }
        ProgramTotals::update(context, &program.merchant, |totals| {
            let total = match change {
                Change::Award { .. } => &mut totals.awarded,
                Change::Redeem { .. } => &mut totals.redeemed,
                Change::Reverse { .. } | Change::Deduct { .. } => &mut totals.reversed,
            };
            *total = total.wrapping_add(moved);
        });
    }
    emit_event(
        context,
        MODULE_NAME,
        &Event::Recorded {
            asset,
            customer,
            units,
            debt: card.debt,
        },
    );
    Ok((customer, units))
}

/// Whether a merchant may take awarded points back from customers.
///
/// A revoked merchant may not, because it could cancel all the points that it owes. The exception
/// is a frozen merchant, which must be able to undo awards made with a stolen key.
pub(super) fn may_take_back_points(context: &Context<'_, '_>, merchant: &members::Member) -> bool {
    !context.is_rule_active(Rule::SettleBeforeLeaving)
        || merchant.status != members::Status::Revoked
        || merchant.is_frozen(context)
}

/// Records all entries in order, or none.
pub(super) fn record_till_entries(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    entries: Vec<Entry>,
) -> Outcome {
    let member = members::authorize_merchant_or_staff(context, merchant, Right::Till)?;
    require(
        context,
        (1..=MAX_ENTRIES).contains(&entries.len()),
        "an action has 1 to 256 entries",
    )?;
    let before = load_program(context, merchant)?;
    let standing = check_good_standing(context, &member);
    let mut program = before;
    let mut moved = 0u64;
    for entry in entries {
        require(
            context,
            is_valid_text(&entry.reference, MAX_REFERENCE),
            INVALID_REFERENCE_MESSAGE,
        )?;
        let content = entry.content();
        let key = (*merchant, entry.reference);
        match context.get(&ENTRIES, &key) {
            Some(
                first @ Recorded {
                    transaction,
                    height,
                    ..
                },
            ) if first.content == content
                || is_retry_under_other_secret(context, program.asset, &entry.change, &first) =>
            {
                emit_event(
                    context,
                    MODULE_NAME,
                    &Event::Repeated {
                        transaction,
                        height,
                    },
                );
            }
            Some(_) => {
                return Err(Error::EntryConflict { reference: key.1 }.into());
            }
            None => {
                let is_award = matches!(entry.change, Change::Award { .. });
                if is_award {
                    standing.clone()?;
                }
                if matches!(entry.change, Change::Reverse { .. } | Change::Deduct { .. }) {
                    ensure(
                        may_take_back_points(context, &member),
                        members::Error::MemberNotActive,
                    )?;
                }

                let (customer, units) =
                    apply_change(context, &mut program, &entry.change, Some(&key))?;
                let transaction = context.id;
                let height = context.sequence.0;
                context.put(
                    &ENTRIES,
                    &key,
                    &Recorded {
                        content,
                        transaction,
                        height,
                        customer,
                        reversible: is_award.then_some(units),
                    },
                );
                moved = add_checked(moved, units)?;
            }
        }
    }
    if program != before {
        context.put(&PROGRAMS, merchant, &program);
    }
    members::charge_daily_limit(context, merchant, Right::Till, moved)
}

/// Whether `change` is a retry of the entry `first`, differing only in that the same member number
/// was hashed with another of the merchant's secrets.
fn is_retry_under_other_secret(
    context: &Context<'_, '_>,
    asset: AssetId,
    change: &Change,
    first: &Recorded,
) -> bool {
    let mut change = change.clone();
    let (Change::Award {
        customer: Customer::Member(member),
        ..
    }
    | Change::Deduct { member, .. }
    | Change::Redeem { member, .. }) = &mut change
    else {
        return false;
    };
    let Customer::Member(earlier) = first.customer else {
        return false;
    };
    let given = Customer::Member(std::mem::replace(member, earlier));
    given.resolve_rekeyed_id(context, asset) == first.customer.resolve_rekeyed_id(context, asset)
        && crate::payments::content_hash(&change) == first.content
}

/// Issues the points of an award whose pending period has ended, less any that were reversed in the
/// meantime.
pub(super) fn release_pending_award(context: &mut Context<'_, '_>, sale: &SaleKey) -> Outcome {
    if members::require_member(context, &sale.0)?
        .check_not_frozen(context)
        .is_err()
    {
        pending::schedule_pending_award_release(context, sale, DAY_MS);
        return Ok(());
    }
    let Recorded {
        customer,
        reversible,
        ..
    } = context.get(&ENTRIES, sale).ok_or(Error::UnknownSale)?;
    let units = reversible.unwrap_or(0);
    let mut program = load_program(context, &sale.0)?;
    context.delete(&AWARD_RELEASE_TIMES, sale);
    pending::update_pending_units(context, &program, customer, |before| {
        before.saturating_sub(units)
    });
    apply_change(
        context,
        &mut program,
        &Change::Award { customer, units },
        None,
    )?;
    context.put(&PROGRAMS, &sale.0, &program);
    Ok(())
}
