//! The bills module: a customer pays a till's bill once, with any mix of points. The ledger
//! learns of a bill only when it is paid or cancelled.

mod action;
mod cancel;
mod cash;
mod error;
mod query;
mod refund;
mod state;

pub use self::action::{Act, Event};
pub(crate) use self::cancel::cancel_bill;
pub use self::cash::CashNote;
use self::error::Error;
pub use self::refund::Refund;
pub(crate) use self::refund::refund_bill;
pub(crate) use self::state::REFUNDED_AMOUNTS;
pub use self::state::{Bill, PAYMENTS, Payment};
use crate::modules::prelude::*;
use crate::payments::{INVALID_REFERENCE_MESSAGE, MAX_REFERENCE};
use crate::{mall, members, point, points};

pub(crate) struct Bills;

impl Module for Bills {
    const NUMBER: u16 = BILLS_MODULE;
    const NAME: &'static str = "bills";
    const SINCE: u16 = 4;
    const ERRORS: &'static [ResultCode] = Error::ALL;

    type Act = Act;
    type Due = NoScheduledAction;
    type Event = Event;
    type Query = query::Query;
    type Positions = NoPositions;
    type Section = NoSection;

    fn run(
        Act::Pay {
            bill,
            convert,
            until_ms,
        }: Act,
        context: &mut Context<'_, '_>,
    ) -> Outcome {
        let payer = context.sender;
        let Bill {
            merchant, units, ..
        } = bill;

        if let Some(first) = context.get(&PAYMENTS, &bill) {
            ensure(first.payer == payer, Error::BillPaid)?;
            emit_event(context, Self::NAME, &Event::Repeated(first));
            return Ok(());
        }

        cancel::check_not_cancelled(context, &bill)?;
        ensure(context.time.0 <= until_ms, Error::BillExpired)?;
        require(
            context,
            is_valid_text(&bill.reference, MAX_REFERENCE),
            INVALID_REFERENCE_MESSAGE,
        )?;
        require(context, units > 0, ZERO_AMOUNT_MESSAGE)?;
        require(
            context,
            payer != merchant,
            "a merchant cannot pay its own bill",
        )?;
        let max = if bill.in_points {
            0
        } else {
            mall::MAX_CONVERSIONS
        };
        require(
            context,
            convert.len() <= max,
            "a payment converts at most 8 kinds of points, and a redemption none",
        )?;

        if bill.in_points {
            points::redeem_for_bill(context, &merchant, units)?;
        } else {
            members::require_active_member(context, &merchant, members::Role::Merchant)?;
            mall::sell_points(context, convert)?;
            transfer_if_nonzero(
                context,
                &payer,
                &merchant,
                point::point_asset_id(context)?,
                units,
            )?;
        }

        let payment = Payment {
            merchant,
            payer,
            transaction: context.id,
            at_ms: context.time.0,
        };
        context.put(&PAYMENTS, &bill, &payment);
        Ok(())
    }

    /// Lets the merchant and the payer read a bill's payment. If the bill is unpaid, only auditors
    /// get a proof, because a proof of absence can contain another bill's payment.
    fn readers(key: &Key, state: Reader<'_>) -> StateReadResult<Vec<Audience>> {
        let value = if PAYMENTS.contains(key) {
            state.0.get(key)?
        } else {
            None
        };
        let payment = value.and_then(|value| decode::<Payment>(&value).ok());
        Ok(payment
            .iter()
            .flat_map(|paid| [paid.merchant, paid.payer].map(Audience::Account))
            .collect())
    }

    fn first_use(receipt: &Receipt) -> Option<TransactionId> {
        module_events_in_receipt(BILLS_MODULE, receipt)
            .next()
            .map(|Event::Repeated(first)| first.transaction)
    }

    fn describe_event(_: Event) -> Option<Message> {
        Some(message!(
            "The reference was used before, so nothing changed"
        ))
    }
}
