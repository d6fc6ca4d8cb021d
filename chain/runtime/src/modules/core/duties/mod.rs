//! System transactions that the chain needs from its validators. They are sent from the account derived from
//! a validator's key, and up to [`wmall_ledger::FREE_ACTS`] per day are free.

mod action;
mod execute;

use wmall_ledger::Unsigned;

pub use self::action::Act;
use self::action::Equivocation;
pub use self::execute::is_noted;
use self::execute::record_evidence;
use crate::modules::prelude::*;

/// Maximum payload size of a free system transaction, in bytes.
const MAX_FREE_PAYLOAD_BYTES: usize = 1024;

pub(crate) struct DutiesModule;

impl Module for DutiesModule {
    const NUMBER: u16 = DUTIES_MODULE;
    const NAME: &'static str = "duties";
    const SINCE: u16 = 1;
    const HAS_TOPICS: bool = true;

    type Act = Act;
    type Due = NoScheduledAction;
    type Event = Equivocation;
    type Query = NoQuery;
    type Positions = NoPositions;
    type Section = NoSection;

    fn is_duty(unsigned: &Unsigned) -> bool {
        unsigned.body.payload.len() <= MAX_FREE_PAYLOAD_BYTES
    }

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        let seats = context.seats();
        let key = *seats.key_of(&context.sender).ok_or(Code::NotValidator)?;

        match act {
            Act::Address(address) if context.set_address(&key, &address) => {}
            Act::Address(_) => return Err(Code::OutOfBounds.into()),
            Act::Rejoin { nonce } => context.rejoin(key, nonce)?,
            Act::Evidence(bytes) => record_evidence(&bytes, context)?,
        }
        Ok(())
    }
}
