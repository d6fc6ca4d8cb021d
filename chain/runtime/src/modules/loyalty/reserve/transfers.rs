//! Moves attested POINT, with the money behind it, from one gateway to another.

use super::error::Error;
use super::funds::ForeignBooks;
use super::money::{GATEWAYS, SUCCESSOR_GATEWAYS, active_gateway, reduce_attested_money};
use crate::currencies::Money;
use crate::members::{self, Status};
use crate::modules::prelude::*;

pub(super) fn reassign_revoked_gateway_money(
    context: &mut Context<'_, '_>,
    from: &AccountId,
    to: AccountId,
    units: u64,
) -> Outcome {
    require(
        context,
        members::require_member(context, from)?.status == Status::Revoked,
        "only a revoked gateway's money can be moved",
    )?;

    if let Some(books) = debit_gateway(context, from, units)? {
        books.send_value(context, units)?;
    }
    context.put(&SUCCESSOR_GATEWAYS, from, &to);

    let books = credit_gateway(context, to, units)?;
    books.map_or(Ok(()), |books| books.receive_value(context, units))
}

/// Moves reserves from the sender, and changes each side's foreign funds at the exchange rate.
pub(super) fn transfer_at_rate(
    context: &mut Context<'_, '_>,
    to: AccountId,
    units: u64,
) -> Outcome {
    let from = authorize_transfer(context, &to)?;
    if let Some(books) = debit_gateway(context, &from, units)? {
        books.send_value(context, units)?;
    }

    let books = credit_gateway(context, to, units)?;
    books.map_or(Ok(()), |books| books.receive_value(context, units))
}

/// Moves reserves from the sender, and changes each side's foreign funds by the signed amount.
pub(super) fn transfer_funds(
    context: &mut Context<'_, '_>,
    to: AccountId,
    units: u64,
    sent: Option<&Money>,
    received: Option<&Money>,
) -> Outcome {
    let from = authorize_transfer(context, &to)?;

    let sender_books = debit_gateway(context, &from, units)?;
    if let Some((mut books, amount)) = checked_amount(context, sender_books, sent, units)? {
        books.remove(context, amount)?;
    }

    let recipient_books = credit_gateway(context, to, units)?;
    if let Some((books, amount)) = checked_amount(context, recipient_books, received, units)? {
        books.top_up(context, amount)?;
    }
    Ok(())
}

/// Checks one side's signed amount. Returns `None` for a gateway that holds the currency of POINT.
fn checked_amount(
    context: &Context<'_, '_>,
    books: Option<ForeignBooks>,
    money: Option<&Money>,
    units: u64,
) -> Outcome<Option<(ForeignBooks, u64)>> {
    match (books, money) {
        (None, None) => Ok(None),
        (Some(books), Some(money)) => {
            books.check_transferred_amount(context, money, units)?;
            Ok(Some((books, money.units)))
        }
        _ => Err(Error::WrongCurrency.into()),
    }
}

/// Returns the sender, if it is an active gateway and `to` has signed too.
fn authorize_transfer(context: &mut Context<'_, '_>, to: &AccountId) -> Outcome<AccountId> {
    let from = active_gateway(context, context.sender)?.account;
    require(context, from != *to, "reserves move to another gateway")?;

    // A fee payer may have signed without reading the action, so its signature is no consent.
    let is_sponsored = context.fee_payer().is_some_and(|payer| payer != from);
    ensure(
        !is_sponsored && context.acts_for(to),
        Error::TransferNotSigned,
    )?;
    Ok(from)
}

/// Lowers a gateway's attested POINT, and returns its foreign funds.
fn debit_gateway(
    context: &mut Context<'_, '_>,
    from: &AccountId,
    units: u64,
) -> Outcome<Option<ForeignBooks>> {
    let (left, books) = reduce_attested_money(context, from, units)?;
    ensure(left == 0, Error::NotAttested)?;
    Ok(books)
}

/// Raises a gateway's attested POINT, and returns its foreign funds.
fn credit_gateway(
    context: &mut Context<'_, '_>,
    to: AccountId,
    units: u64,
) -> Outcome<Option<ForeignBooks>> {
    let mut gateway = active_gateway(context, to)?;
    gateway.attested = add_checked(gateway.attested, units)?;
    context.put(&GATEWAYS, &Position(gateway.id.into()), &gateway);

    Ok(ForeignBooks::load(context, gateway.id))
}
