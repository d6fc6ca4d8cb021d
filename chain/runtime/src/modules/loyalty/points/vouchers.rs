//! Lets a wallet claim the points that a sale awarded to a voucher on a receipt. The sale is
//! reassigned to the wallet, so that a later refund takes the points back from there.

use super::error::Error;
use super::pending::{self, SaleKey};
use super::state::{
    AWARD_RELEASE_TIMES, Card, Change, Customer, ENTRIES, Event, MODULE_NAME, PROGRAMS,
    ProgramTotals, Recorded, load_program,
};
use crate::members;
use crate::modules::prelude::*;
use crate::payments::content_hash;

pub(super) fn claim_voucher_points(
    context: &mut Context<'_, '_>,
    sale: &SaleKey,
    voucher: AccountId,
    awarded: u64,
) -> Outcome {
    let wallet = context.sender;
    require(
        context,
        wallet != voucher && context.is_signed_by(&voucher),
        "a voucher's key must sign its claim",
    )?;

    let [from, to] = [voucher, wallet].map(Customer::Account);
    // The stored hash includes the customer to whom the sale was first awarded. Only that voucher
    // can match it, so a claimed sale cannot be passed on again.
    let content = content_hash(&Change::Award {
        customer: from,
        units: awarded,
    });
    let recorded = context
        .get(&ENTRIES, sale)
        .filter(|first| first.content == content)
        .ok_or(Error::UnknownSale)?;

    if recorded.customer == to {
        emit_event(
            context,
            MODULE_NAME,
            &Event::Repeated {
                transaction: recorded.transaction,
                height: recorded.height,
            },
        );
        return Ok(());
    }

    let units = recorded
        .reversible
        .filter(|left| *left > 0 && recorded.customer == from)
        .ok_or(Error::AlreadyClaimed)?;
    members::require_member(context, &sale.0)?.check_not_frozen(context)?;

    let mut program = load_program(context, &sale.0)?;
    let asset = program.asset;
    let is_pending = context.get(&AWARD_RELEASE_TIMES, sale).is_some();
    if is_pending {
        pending::update_pending_units(context, &program, from, |before| {
            before.saturating_sub(units)
        });
        pending::update_pending_units(context, &program, to, |before| before.saturating_add(units));
    } else {
        context.transfer((&voucher, &wallet), asset, units)?;
        crate::settlement::move_deposit_cover(context, asset, voucher, Some(wallet), units)?;
    }

    let debt = Card::update(context, &mut program, &to, |context, card| {
        let repaid = card.debt.min(units);
        if repaid > 0 && !is_pending {
            context.burn(&wallet, asset, repaid)?;
            card.debt = card.debt.saturating_sub(repaid);
            ProgramTotals::update(context, &sale.0, |totals| {
                totals.reversed = totals.reversed.wrapping_add(repaid)
            });
            crate::settlement::release_cover_of_burnt_points(
                context,
                sale.0,
                wallet,
                repaid,
                |context| {
                    let on_card = super::links::other_card_balance(context, asset, wallet, to);
                    context
                        .holding(&wallet, asset)
                        .balance
                        .saturating_add(on_card)
                },
            )?;
        }
        Ok(card.debt)
    })?;

    context.put(&PROGRAMS, &sale.0, &program);
    context.put(
        &ENTRIES,
        sale,
        &Recorded {
            customer: to,
            ..recorded
        },
    );
    emit_event(
        context,
        MODULE_NAME,
        &Event::Recorded {
            asset,
            customer: to,
            units,
            debt,
        },
    );

    members::refill_allowance(context, context.sender)
}
