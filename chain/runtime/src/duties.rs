//! System transactions that the chain needs from its validators. They are sent from the account derived from
//! a validator's key, and up to [`wmall_ledger::FREE_ACTS`] per day are free.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;
use wmall_ledger::json::Base64;
use wmall_ledger::{Body, Context, Reader, State, StateError, Unsigned, encode};
use wmall_rbft::{Evidence, Nonce, Zip215};

use crate::codes::{Code, Failure};
use crate::module::{Module, NoDue, NoQuery, NoSection, body};
use crate::wmall::{GOV_MODULE, Request, is_handed_over};

/// Maximum payload size of a free system transaction, in bytes.
const MAX_BYTES: usize = 1024;

/// Name of the table that records validators caught equivocating.
const EQUIVOCATIONS: &str = "equivocations";

/// An action that only a validator may send.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "DutiesAction")]
pub enum Act {
    /// Changes the sender's network address.
    Address(String),
    /// Requests a new epoch in which the sender, which lost its vote log, may vote again.
    Rejoin {
        /// Random number by which the sender recognizes its own request.
        #[serde(skip)]
        nonce: Nonce,
    },
    /// Reports that a validator signed conflicting votes, as an encoded [`Evidence`]. It is recorded once per
    /// validator and epoch, with an `equivocation` event. The council decides whether to remove the
    /// validator; the association removes it automatically.
    Evidence(#[serde(with = "Base64")] Vec<u8>),
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body::<Duties>(self)
    }
}

/// The data of the event `equivocation`.
#[derive(Encode, Decode, Serialize, JsonSchema)]
pub(crate) struct Equivocation {
    epoch: u64,
    /// Index of the validator in that epoch.
    validator: u16,
}

pub(crate) struct Duties;

impl Module for Duties {
    const NUMBER: u16 = 5;
    const NAME: &'static str = "duties";
    const SINCE: u16 = 1;
    const HAS_TOPICS: bool = true;

    type Act = Act;
    type Due = NoDue;
    type Event = Equivocation;
    type Query = NoQuery;
    type Response = ();
    type Section = NoSection;

    fn query(query: NoQuery, _: Reader<'_>) -> Result<(), StateError> {
        match query {}
    }

    fn describe(_: &Act) -> String {
        "a duty of a validator".into()
    }

    fn is_duty(unsigned: &Unsigned) -> bool {
        unsigned.body.payload.len() <= MAX_BYTES
    }

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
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

/// Whether the state already records an equivocation by this validator in the epoch of the evidence.
pub fn is_noted(state: &dyn State, evidence: &Evidence) -> Result<bool, StateError> {
    Reader(state).has_entry(Duties::NUMBER, EQUIVOCATIONS, &place(evidence))
}

/// Returns the table key for evidence: one entry per epoch and validator index.
fn place(evidence: &Evidence) -> Vec<u8> {
    encode(&Equivocation { epoch: evidence.first.vote.epoch.0, validator: evidence.seat.0 })
}

fn record_evidence(bytes: &[u8], context: &mut Context<'_, '_>) -> Result<(), Failure> {
    let evidence = Evidence::decode(bytes).map_err(|_| Code::Malformed)?;
    let epoch = evidence.first.vote.epoch;
    let set = context.validators_of(epoch).ok_or(Code::BadEvidence)?;
    evidence.verify(&context.chain, &set, &Zip215).map_err(|_| Code::BadEvidence)?;
    let place = place(&evidence);
    if context.read::<[u8; 32]>(Duties::NUMBER, EQUIVOCATIONS, &place).is_none() {
        let id = context.id.0;
        context.write(Duties::NUMBER, EQUIVOCATIONS, &place, &id);
        context.emit("equivocation".into(), place);
        if let Some(key) = set.keys().get(usize::from(evidence.seat.0)).filter(|_| is_handed_over(context)) {
            Request::Punish(*key).send(context, GOV_MODULE)?;
        }
    }
    Ok(())
}
