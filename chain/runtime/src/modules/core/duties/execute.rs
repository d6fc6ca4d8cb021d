//! Executes the actions of the duties module.

use wmall_ledger::State;
use wmall_rbft::{Evidence, Zip215};

use super::action::Equivocation;
use crate::modules::prelude::*;
use crate::wmall::{Request, has_council_handed_over};

/// Name of the table that records validators caught equivocating.
const EQUIVOCATIONS_TABLE: &str = "equivocations";

/// Whether the state already records an equivocation by this validator in the epoch of the evidence.
pub fn is_noted(state: &dyn State, evidence: &Evidence) -> Result<bool, StateError> {
    Reader(state).has_entry(DUTIES_MODULE, EQUIVOCATIONS_TABLE, &evidence_key(evidence))
}

/// Returns the table key for evidence: one entry per epoch and validator index.
fn evidence_key(evidence: &Evidence) -> Vec<u8> {
    encode(&Equivocation {
        epoch: evidence.first.vote.epoch.0,
        validator: evidence.seat.0,
    })
}

pub(super) fn record_evidence(bytes: &[u8], context: &mut Context<'_, '_>) -> Outcome {
    let evidence = Evidence::decode(bytes).map_err(|_| Code::Malformed)?;
    let epoch = evidence.first.vote.epoch;
    let set = context.validators_of(epoch).ok_or(Code::BadEvidence)?;
    evidence
        .verify(&context.chain, &set, &Zip215)
        .map_err(|_| Code::BadEvidence)?;

    let entry_key = evidence_key(&evidence);
    if context
        .read::<[u8; 32]>(DUTIES_MODULE, EQUIVOCATIONS_TABLE, &entry_key)
        .is_none()
    {
        let id = context.id.0;
        context.write(DUTIES_MODULE, EQUIVOCATIONS_TABLE, &entry_key, &id);
        context.emit("equivocation".into(), entry_key);

        if let Some(key) = set
            .keys()
            .get(usize::from(evidence.seat.0))
            .filter(|_| has_council_handed_over(context))
        {
            Request::Punish(*key).send(context, GOV_MODULE)?;
        }
    }
    Ok(())
}
