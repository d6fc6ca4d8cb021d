//! A type-erased [`Module`], so that all modules fit in one list. Its functions take encoded
//! actions and JSON.

use schemars::SchemaGenerator;
use serde_json::{Value, json};
use wmall_ledger::{BadGenesis, Genesis, Launch, Unsigned};
use wmall_proofs::Binding;

use super::module::{ProposalRequest, QueryError};
use super::positions::PositionCollector;
use super::prelude::*;
use super::proof::ProofClaim;
use super::source::StateReadResult;

/// The constants and functions of a [`Module`] as plain values and function pointers, so that
/// different modules fit in one list. The fields are named after the trait's items.
#[expect(clippy::type_complexity, reason = "the fields are function signatures")]
pub(crate) struct AnyModule {
    pub(crate) number: u16,
    pub(crate) name: &'static str,
    pub(crate) since: u16,
    pub(crate) errors: &'static [ResultCode],
    pub(crate) parameters: &'static [ModuleParameter],
    pub(crate) has_topics: bool,
    pub(crate) has_decisions: bool,
    pub(crate) enacts_proposals: bool,
    pub(crate) due_is_batch: bool,
    pub(crate) public_tables: &'static [&'static dyn AnyTable],
    pub(crate) action: fn(&[u8], u16) -> Result<Box<dyn Action>, Code>,
    pub(crate) action_json: fn(&[u8]) -> Option<Value>,
    pub(crate) run: fn(&[u8], &mut Context<'_, '_>) -> Outcome,
    pub(crate) run_due: fn(&[u8], &mut Context<'_, '_>) -> Outcome,
    pub(crate) serve: fn(u16, &[u8], &mut Context<'_, '_>) -> Outcome,
    pub(crate) launch: fn(Value, &Genesis, &mut Launch<'_>) -> Result<(), BadGenesis>,
    pub(crate) query: fn(Value, Reader<'_>) -> Result<Value, QueryError>,
    pub(crate) audience: fn(&Value) -> Option<Audience>,
    pub(crate) broken_invariant: fn(Reader<'_>) -> StateReadResult<Option<String>>,
    pub(crate) migration: fn(u16) -> Option<Vec<u8>>,
    pub(crate) accounts: &'static [ModuleAccount],
    pub(crate) list_positions: fn(&mut PositionCollector<'_>) -> StateReadResult<()>,
    pub(crate) debt: fn(&Reader<'_>, &AccountId, u64) -> StateReadResult<Option<OpenPosition>>,
    pub(crate) debt_in_block:
        fn(&Context<'_, '_>, &AccountId) -> StateReadResult<Option<OpenPosition>>,
    pub(crate) late_disputes: fn(Reader<'_>, u64) -> StateReadResult<usize>,
    pub(crate) declared_work: fn(&[u8]) -> u64,
    pub(crate) is_duty: fn(&Unsigned) -> bool,
    pub(crate) overrule_council: fn(&Context<'_, '_>) -> Option<Failure>,
    pub(crate) readers: fn(&Key, Reader<'_>) -> StateReadResult<Vec<Audience>>,
    pub(crate) event_readers: fn(&[u8]) -> Vec<AccountId>,
    pub(crate) owner_of: fn(AssetId, Reader<'_>) -> StateReadResult<Option<AccountId>>,
    pub(crate) first_use: fn(&Receipt) -> Option<TransactionId>,
    pub(crate) named: fn(&[u8]) -> Vec<AccountId>,
    pub(crate) claim: fn(&[u8], &[u8; 32], Binding) -> Option<ProofClaim>,
    pub(crate) with_proof: fn(&[u8], Vec<u8>) -> Option<Vec<u8>>,
    pub(crate) event_json: fn(&[u8]) -> Option<Value>,
    pub(crate) describe_event: fn(&[u8]) -> Option<Message>,
    pub(crate) schemas: fn(&mut SchemaGenerator) -> Value,
    #[cfg(test)]
    pub(crate) act_variants: fn() -> u32,
    #[cfg(test)]
    pub(crate) due_variants: fn() -> u32,
}

/// Returns the number of variants if `T` is an enum, and otherwise 1. It decodes an invalid variant
/// tag, and reads the allowed range from bincode's error.
#[cfg(test)]
fn variant_count<T: Decode<()>>() -> u32 {
    use bincode::error::{AllowedEnumVariants, DecodeError};
    match bincode::decode_from_slice::<T, _>(&[u8::MAX; 4], bincode::config::legacy()) {
        Err(DecodeError::EmptyEnum { .. }) => 0,
        Err(DecodeError::UnexpectedVariant {
            allowed: AllowedEnumVariants::Range { max, .. },
            ..
        }) => max + 1,
        Err(DecodeError::UnexpectedVariant { .. }) => {
            panic!("actions must not have explicit discriminants")
        }
        _ => 1,
    }
}

/// Decodes an action. An action from a later protocol version fails with the same code as in the
/// releases that predate it.
fn decode_action<M: Module>(payload: &[u8], protocol: u16) -> Result<M::Act, Code> {
    if M::SINCE > protocol {
        return Err(Code::UnknownModule);
    }

    decode(payload)
        .ok()
        .filter(|act: &M::Act| act.since() <= protocol)
        .ok_or(Code::Malformed)
}

impl AnyModule {
    pub(crate) const fn of<M: Module>() -> Self {
        Self {
            number: M::NUMBER,
            name: M::NAME,
            since: M::SINCE,
            errors: M::ERRORS,
            parameters: M::PARAMETERS,
            has_topics: M::HAS_TOPICS,
            has_decisions: M::HAS_DECISIONS,
            enacts_proposals: M::ENACTS_PROPOSALS,
            due_is_batch: M::DUE_IS_BATCH,
            public_tables: M::PUBLIC_TABLES,
            action: |payload, protocol| Ok(Box::new(decode_action::<M>(payload, protocol)?)),
            action_json: |payload| serde_json::to_value(decode::<M::Act>(payload).ok()?).ok(),
            run: |payload, context| {
                M::run(decode_action::<M>(payload, context.protocol())?, context)
            },
            run_due: |payload, context| M::run_due(decode_payload(payload)?, context),
            serve: M::serve,
            launch: |section, genesis, launch| {
                let section = serde_json::from_value(section);
                M::launch(
                    section.map_err(|error| BadGenesis::Section(error.to_string()))?,
                    genesis,
                    launch,
                )
            },
            query: |query, state| {
                let query = M::Query::deserialize(query)
                    .map_err(|error| QueryError::Invalid(error.to_string()))?;
                Ok(json!(query.run(state)?))
            },
            audience: |query| Some(M::Query::deserialize(query).ok()?.audience()),
            broken_invariant: M::broken_invariant,
            declared_work: M::declared_work,
            is_duty: M::is_duty,
            late_disputes: M::late_disputes,
            migration: M::migration,
            accounts: M::Positions::ACCOUNTS,
            list_positions: M::Positions::list,
            debt: |state, account, now_ms| M::Positions::debt(state, account, now_ms),
            debt_in_block: |context, account| M::Positions::debt(context, account, context.time.0),
            overrule_council: M::overrule_council,
            readers: M::readers,
            event_readers: M::event_readers,
            owner_of: M::owner_of,
            first_use: M::first_use,
            named: |payload| decode(payload).map(M::Act::named).unwrap_or_default(),
            claim: |payload, chain, binding| {
                M::Act::claim(
                    M::HAS_PROOFS.then(|| decode(payload).ok())??,
                    chain,
                    binding,
                )
            },
            with_proof: |payload, proof| {
                let mut act: M::Act = decode(payload).ok()?;
                *act.proof()? = proof;
                Some(encode(&act))
            },
            event_json: |data| serde_json::to_value(decode::<M::Event>(data).ok()?).ok(),
            describe_event: |data| M::describe_event(decode(data).ok()?),
            schemas: |all| {
                json!({
                    "number": M::NUMBER,
                    "since": M::SINCE,
                    "action": all.subschema_for::<M::Act>(),
                    "event": all.subschema_for::<M::Event>(),
                    "query": all.subschema_for::<M::Query>(),
                    "response": all.subschema_for::<<M::Query as ModuleQuery>::Response>(),
                    "genesis": all.subschema_for::<M::Section>(),
                })
            },
            #[cfg(test)]
            act_variants: variant_count::<M::Act>,
            #[cfg(test)]
            due_variants: variant_count::<M::Due>,
        }
    }

    /// Checks or executes an action that a governance proposal contains. `request` is an encoded
    /// `ProposalRequest`.
    pub(super) fn serve_proposal_request(
        &self,
        request: &[u8],
        context: &mut Context<'_, '_>,
    ) -> Outcome {
        match decode_payload(request)? {
            // Reject an action that needs a zero-knowledge proof, because the ledger does not
            // verify proofs inside a proposal.
            ProposalRequest::Enact(payload)
                if (self.claim)(&payload, &[0; 32], [0; 32]).is_some() =>
            {
                Err(Fault::BadProof.into())
            }
            ProposalRequest::Enact(payload) => (self.run)(&payload, context),
            ProposalRequest::Check(electorate, payload) => {
                let is_right_electorate =
                    (self.action)(&payload, context.protocol())?.electorate() == Some(electorate);
                require(
                    context,
                    is_right_electorate,
                    "a measure cannot be proposed, or is for the other electorate",
                )
            }
        }
    }
}
