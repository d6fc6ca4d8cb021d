//! Acts that the chain needs of its validators. They are sent by the account that is named by a validator's
//! key, and are free up to [`wmall_ledger::FREE_ACTS`] a day.

use bincode::{Decode, Encode};
use wmall_ledger::{Body, Context, Reader, State, StateError, encode};
use wmall_rbft::{Evidence, Nonce, Zip215};

use crate::{Code, Module, body};

/// The most bytes of an act that is free.
pub(crate) const MAX_BYTES: usize = 1024;

/// The table of those who have voted for two things in one place.
const EQUIVOCATIONS: &str = "equivocations";

/// The words of this module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Act {
    /// The sender is reached elsewhere from now on.
    Address(String),
    /// The sender has lost the memory of its votes, and asks for an epoch in which it may vote again.
    Rejoin {
        /// A number by which the sender knows its own request.
        nonce: Nonce,
    },
    /// A validator has voted for two things in one place: the bytes of an [`Evidence`]. That is noted once an
    /// epoch, in an event of the topic `equivocation`. Whether it goes, the council decides.
    Evidence(Vec<u8>),
}

impl Act {
    /// As the body of a transaction.
    pub fn body(&self) -> Body {
        body::<Duties>(self)
    }
}

pub(crate) struct Duties;

impl Module for Duties {
    const NUMBER: u16 = 5;
    type Act = Act;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Code> {
        let seats = context.seats();
        let key = *seats.key_of(&context.sender).ok_or(Code::NotValidator)?;
        match act {
            Act::Address(address) if context.set_address(&key, &address) => {}
            Act::Address(_) => return Err(Code::OutOfBounds),
            Act::Rejoin { nonce } => context.rejoin(key, nonce)?,
            Act::Evidence(bytes) => note(&bytes, context)?,
        }
        Ok(())
    }
}

/// Whether the state has noted that a validator has voted for two things.
pub fn is_noted(state: &dyn State, evidence: &Evidence) -> Result<bool, StateError> {
    Reader(state).has_entry(Duties::NUMBER, EQUIVOCATIONS, &place(evidence))
}

/// Noted once an epoch for each seat.
fn place(evidence: &Evidence) -> Vec<u8> {
    encode(&(evidence.first.vote.epoch, evidence.seat))
}

fn note(bytes: &[u8], context: &mut Context<'_, '_>) -> Result<(), Code> {
    let evidence = Evidence::decode(bytes).map_err(|_| Code::Malformed)?;
    let epoch = evidence.first.vote.epoch;
    let set = context.validators_of(epoch).ok_or(Code::BadEvidence)?;
    evidence.verify(&context.chain, &set, &Zip215).map_err(|_| Code::BadEvidence)?;
    let place = place(&evidence);
    if context.read::<[u8; 32]>(Duties::NUMBER, EQUIVOCATIONS, &place).is_none() {
        let id = context.id.0;
        context.write(Duties::NUMBER, EQUIVOCATIONS, &place, &id);
        context.emit("equivocation".into(), place);
    }
    Ok(())
}
