//! Cancels unpaid bills. Like a refund, this is an action of the mall. Needs protocol 5.

use super::error::Error;
use super::state::{Bill, PAYMENTS};
use crate::members::{self, Right};
use crate::modules::prelude::*;
use crate::payments::{INVALID_REFERENCE_MESSAGE, MAX_REFERENCE};

/// The cancelled bills, each with its merchant or with the customer that cancelled it.
const CANCELLATIONS: Table<(Bill, AccountId), ()> = Table::new(MALL_MODULE, "cancelled-bills");

/// A till cancels a bill for everyone. Any other sender blocks only its own payment, because a
/// stranger could guess the references of a shop's next bills.
pub(crate) fn cancel_bill(context: &mut Context<'_, '_>, bill: Bill, as_till: bool) -> Outcome {
    require(
        context,
        is_valid_text(&bill.reference, MAX_REFERENCE),
        INVALID_REFERENCE_MESSAGE,
    )?;
    let party = if as_till {
        members::authorize_merchant_or_staff(context, &bill.merchant, Right::Till)?.account
    } else {
        context.sender
    };

    let payment = context.get(&PAYMENTS, &bill);
    let is_paid = payment.is_some_and(|paid| [paid.merchant, paid.payer].contains(&party));
    ensure(!is_paid, Error::TooLateToCancel)?;

    context.put(&CANCELLATIONS, &(bill, party), &());
    Ok(())
}

/// Fails if the merchant or the sender has cancelled the bill.
pub(super) fn check_not_cancelled(context: &Context<'_, '_>, bill: &Bill) -> Outcome {
    let has_cancelled = |party| {
        context
            .get(&CANCELLATIONS, &(bill.clone(), party))
            .is_some()
    };
    let is_cancelled = context.is_rule_active(Rule::BillCancellations)
        && (has_cancelled(bill.merchant) || has_cancelled(context.sender));

    ensure(!is_cancelled, Error::BillCancelled)
}
