//! The payments module: transfers and issues with a memo and a reference, and holds between accounts.
//!
//! A reference is an idempotency key that the sender chooses, and can use once. Sending the same
//! action again succeeds without an effect, so a caller that lost a response can simply retry. A
//! failed action does not use up its reference.

mod action;
mod error;
mod execute;
mod parameters;
mod positions;
mod query;
mod state;

use wmall_ledger::{HOLDS, Hold};

pub(crate) use self::action::content_hash;
pub use self::action::{Act, Note};
use self::action::{Event, NAME};
use self::error::Error;
use self::execute::{execute_payment_action, run_and_record_reference};
pub(crate) use self::execute::{run_once_per_reference, run_refund_once};
pub use self::query::OpenHold;
use self::query::Query;
pub(crate) use self::state::INVALID_REFERENCE_MESSAGE;
pub use self::state::{MAX_MEMO, MAX_REFERENCE, REFERENCES, Referenced};
use crate::modules::prelude::*;

/// Result code: the sender has used the reference for a different action.
pub const REFERENCE_USED: u16 = Error::ReferenceUsed as u16;

pub(crate) struct PaymentsModule;

impl Module for PaymentsModule {
    const NUMBER: u16 = PAYMENTS_MODULE;
    const NAME: &'static str = NAME;
    const SINCE: u16 = 2;
    const PARAMETERS: &'static [ModuleParameter] = parameters::ALL;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const DUE_IS_BATCH: bool = false;
    // `REFERENCES` is safe to make public: finding an entry requires knowing the reference, and the
    // entry reveals no amount.
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] = &[&REFERENCES];

    type Act = Act;
    type Due = NoScheduledAction;
    type Event = Event;
    type Query = Query;
    type Positions = Self;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        let Note { memo, reference } = act.note().cloned().unwrap_or_default();
        if [(&memo, MAX_MEMO), (&reference, MAX_REFERENCE)]
            .iter()
            .any(|(text, max)| !text.is_empty() && !is_valid_text(text, *max))
        {
            let reason = format!(
                "a memo has at most {MAX_MEMO} bytes and a reference {MAX_REFERENCE}, without control characters"
            );
            return Err(context.reject(Code::OutOfBounds, reason).into());
        }

        if reference.is_empty() {
            return execute_payment_action(&act, context).map(drop);
        }
        run_and_record_reference(
            context,
            (context.sender, reference),
            act.content(),
            |context| execute_payment_action(&act, context),
        )
    }

    /// Records a reference on behalf of any other module; see `run_once_per_reference`.
    fn serve(_: u16, request: &[u8], context: &mut Context<'_, '_>) -> Outcome {
        let (key, content) = decode_payload(request)?;
        run_and_record_reference(context, key, content, |_| Ok(None))
    }

    fn first_use(receipt: &Receipt) -> Option<TransactionId> {
        Some(Referenced::repeated_by(receipt)?.transaction)
    }

    fn describe_event(event: Event) -> Option<Message> {
        let Event::Repeated(_) = event;
        Some(message!(
            "The reference was used before, so nothing changed"
        ))
    }

    fn readers(key: &Key, state: Reader<'_>) -> StateReadResult<Vec<Audience>> {
        let Some(at) = HOLDS.position_of(key) else {
            return Ok(Vec::new());
        };
        let parties =
            |Hold { terms, .. }| [terms.payer, terms.payee].map(Audience::Account).to_vec();
        Ok(state
            .get(&HOLDS, &at)?
            .map_or(vec![Audience::Everyone], parties))
    }
}
