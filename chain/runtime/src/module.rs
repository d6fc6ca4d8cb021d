//! The interface that a module implements. Dispatch, admission, JSON and the OpenRPC document follow from it.

use std::ops::RangeInclusive;

use bincode::{Decode, Encode};
use schemars::{JsonSchema, SchemaGenerator};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use wmall_ledger::{
    AccountId, AssetId, BadGenesis, Body, Context, Fault, Genesis, Launch, ModuleParameter, Position, Reader,
    StateError, Table, Unsigned, decode, encode,
};
use wmall_proofs::Binding;

use crate::audience::Audience;
use crate::codes::{Code, Failure};
use crate::proof::Claim;
use crate::wmall::{Decree, Electorate, GOV_MODULE};

/// A module that executes one family of transactions.
pub(crate) trait Module: Sync {
    /// The module's number in transaction bodies, and its name in JSON. Neither may ever change.
    const NUMBER: u16;
    const NAME: &'static str;
    /// The first protocol version that has the module.
    const SINCE: u16;
    /// The module's own result codes, from 100 times its number on, each with its meaning.
    const ERRORS: &'static [(u16, &'static str)] = &[];
    const PARAMETERS: &'static [ModuleParameter] = &[];
    /// Whether the history of a topic lists the module's events. Such topics share one name space with records.
    const HAS_TOPICS: bool = false;
    /// Whether [`Self::claim`] can return a claim.
    const HAS_PROOFS: bool = false;

    /// The actions that the module accepts. New variants go at the end.
    type Act: Encode + Decode<()> + Serialize + JsonSchema;
    /// The actions that the module schedules. New variants go at the end.
    type Due: Decode<()>;
    /// The data of the module's events.
    type Event: Encode + Decode<()> + Serialize + JsonSchema;
    type Query: DeserializeOwned + JsonSchema;
    type Response: Serialize + JsonSchema;
    /// The module's section in `chain.toml`, without its parameters.
    type Section: DeserializeOwned + JsonSchema;

    /// Executes an action.
    fn run(act: Self::Act, context: &mut Context<'_, '_>) -> Result<(), Failure>;

    /// Returns a short human-readable description of an action.
    fn describe(act: &Self::Act) -> String;

    /// Responds to a query. The work must be bounded.
    fn query(query: Self::Query, state: Reader<'_>) -> Result<Self::Response, StateError>;

    /// Returns who may run a query.
    fn audience(_: &Self::Query) -> Audience {
        Audience::Auditors
    }

    /// Returns the first protocol version that has this action.
    fn since(_: &Self::Act) -> u16 {
        Self::SINCE
    }

    /// Runs an action that the module scheduled earlier.
    fn run_due(_: Self::Due, _: &mut Context<'_, '_>) -> Result<(), Failure> {
        Err(Code::Malformed.into())
    }

    /// Serves a request that the module `caller` has sent with [`call`]. It must check that the caller may send it.
    fn serve(_caller: u16, _request: &[u8], _: &mut Context<'_, '_>) -> Result<(), Failure> {
        Err(Fault::Forbidden.into())
    }

    /// Adds the module's part to the first state. This does not run on an upgraded chain, so the module must also
    /// work without it.
    fn launch(_: Self::Section, _: &Genesis, _: &mut Launch<'_>) -> Result<(), BadGenesis> {
        Ok(())
    }

    /// Returns a description of the first of the module's invariants that does not hold.
    fn broken_invariant(_: Reader<'_>) -> Result<Option<String>, StateError> {
        Ok(None)
    }

    /// Returns the accounts that an action involves, other than the sender.
    fn named(_: Self::Act) -> Vec<AccountId> {
        Vec::new()
    }

    /// Returns how many units of an asset the action can take from its sender.
    fn outgoing(_: &Self::Act, _: AssetId) -> u64 {
        0
    }

    /// Whether a restricted chain skips the action unless it comes with a fee or a permit.
    fn needs_permit(_: &Self::Act) -> bool {
        false
    }

    /// Whether the action continues something that was already paid for or permitted. A restricted chain lets it add
    /// state, so the module must bound how often it can succeed.
    fn is_follow_up(_: &Self::Act) -> bool {
        false
    }

    /// Returns the action's zero-knowledge proof, if it has one.
    fn proof(_: &mut Self::Act) -> Option<&mut Vec<u8>> {
        None
    }

    /// Returns what the proof claims on this chain. The ledger verifies it before [`Self::run`], without the state, so
    /// that function must compare the claim's inputs with the state.
    fn claim(_: Self::Act, _chain: &[u8; 32], _: Binding) -> Option<Claim> {
        None
    }

    /// Returns who decides on this action of the council in a proposal, or `None` if it cannot be proposed.
    fn electorate(_: &Self::Act) -> Option<Electorate> {
        None
    }

    /// Whether this is a system transaction; see [`wmall_ledger::Runtime::is_duty`].
    fn is_duty(_: &Unsigned) -> bool {
        false
    }
}

/// The modules' sections of a genesis, by module name.
pub type Sections = std::collections::BTreeMap<String, serde_json::Map<String, Value>>;

/// The scheduled action of a module that has none.
#[derive(Decode)]
pub(crate) enum NoDue {}

/// The query of a module that has none.
#[derive(Deserialize, JsonSchema)]
pub(crate) enum NoQuery {}

/// The genesis section of a module that has none.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NoSection {}

/// Why a query failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// The module or the query is unknown, or an argument is invalid.
    #[error("invalid query: {0}")]
    Invalid(String),
    /// The state cannot be read.
    #[error(transparent)]
    State(#[from] StateError),
}

pub(crate) fn body<M: Module>(act: &M::Act) -> Body {
    Body { module: M::NUMBER, payload: encode(act) }
}

/// Decodes a body if it is an action of `M`.
pub(crate) fn act_in<M: Module>(body: &Body) -> Option<M::Act> {
    (body.module == M::NUMBER).then(|| decode(&body.payload).ok())?
}

/// Sends a request to another module; see [`Module::serve`].
pub(crate) fn call(context: &mut Context<'_, '_>, module: u16, request: &impl Encode) -> Result<(), Failure> {
    context.call(&Body { module, payload: encode(request) }).map_err(Failure)
}

/// Decodes a request or a scheduled action.
pub(crate) fn decoded<T: Decode<()>>(payload: &[u8]) -> Result<T, Failure> {
    decode(payload).map_err(|_| Code::Malformed.into())
}

/// Fails with [`Code::OutOfBounds`] and the reason `rule`, unless the rule `holds`.
pub(crate) fn require(context: &mut Context<'_, '_>, holds: bool, rule: &str) -> Result<(), Failure> {
    if holds { Ok(()) } else { Err(context.reject(Code::OutOfBounds, rule).into()) }
}

/// Whether `text` has 1 to `max` bytes, and no control characters.
pub(crate) fn is_text(text: &str, max: usize) -> bool {
    (1..=max).contains(&text.len()) && !text.contains(char::is_control)
}

/// Returns all entries of an ordered table. Only invariants and tables of bounded size may use this.
pub(crate) fn all<V: Encode + Decode<()>>(
    state: Reader<'_>,
    table: &Table<Position, V>,
) -> Result<Vec<V>, StateError> {
    page(state, table, 0..=u128::MAX, usize::MAX)
}

/// Returns the first `max` values of an ordered table within `range`.
pub(crate) fn page<V: Encode + Decode<()>>(
    state: Reader<'_>,
    table: &Table<Position, V>,
    range: RangeInclusive<u128>,
    max: usize,
) -> Result<Vec<V>, StateError> {
    Ok(state.scan(table, range, max)?.into_iter().map(|(_, value)| value).collect())
}

/// Emits an event with the module's name as its topic.
pub(crate) fn emit<M: Module>(context: &mut Context<'_, '_>, event: &M::Event) {
    context.emit(M::NAME.into(), encode(event));
}

/// The constants of a [`Module`].
pub(crate) struct Declaration {
    pub(crate) number: u16,
    pub(crate) name: &'static str,
    pub(crate) since: u16,
    pub(crate) errors: &'static [(u16, &'static str)],
    pub(crate) parameters: &'static [ModuleParameter],
    pub(crate) has_topics: bool,
}

/// A [`Module`] that takes encoded actions and JSON, so that all modules fit in one list.
pub(crate) trait AnyModule: Sync {
    fn declaration(&self) -> Declaration;
    fn check(&self, payload: &[u8], protocol: u16) -> Result<(), Code>;
    fn run(&self, payload: &[u8], context: &mut Context<'_, '_>) -> Result<(), Failure>;
    fn run_due(&self, payload: &[u8], context: &mut Context<'_, '_>) -> Result<(), Failure>;
    fn serve(&self, caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Result<(), Failure>;
    fn launch(&self, section: Value, genesis: &Genesis, launch: &mut Launch<'_>) -> Result<(), BadGenesis>;
    fn query(&self, query: Value, state: Reader<'_>) -> Result<Value, QueryError>;
    fn broken_invariant(&self, state: Reader<'_>) -> Result<Option<String>, StateError>;
    fn audience(&self, query: &Value) -> Option<Audience>;
    fn describe(&self, payload: &[u8]) -> Option<String>;
    fn named(&self, payload: &[u8]) -> Vec<AccountId>;
    fn outgoing(&self, payload: &[u8], asset: AssetId) -> u64;
    fn needs_permit(&self, payload: &[u8]) -> bool;
    fn is_follow_up(&self, payload: &[u8]) -> bool;
    fn is_duty(&self, unsigned: &Unsigned) -> bool;
    fn claim(&self, payload: &[u8], chain: &[u8; 32], binding: Binding) -> Option<Claim>;
    /// Returns the action with another proof, if it has one.
    fn with_proof(&self, payload: &[u8], proof: Vec<u8>) -> Option<Vec<u8>>;
    fn electorate(&self, payload: &[u8]) -> Option<Electorate>;
    fn act_json(&self, payload: &[u8]) -> Option<Value>;
    fn event_json(&self, data: &[u8]) -> Option<Value>;
    fn schemas(&self, all: &mut SchemaGenerator) -> Value;
    #[cfg(test)]
    fn act_variants(&self) -> u32;
    #[cfg(test)]
    fn due_variants(&self) -> u32;
}

/// Returns the number of variants of an enum, which its decoder reports for an unknown variant, or 1 for another type.
#[cfg(test)]
fn variants<T: Decode<()>>() -> u32 {
    use bincode::error::{AllowedEnumVariants, DecodeError};
    match bincode::decode_from_slice::<T, _>(&[u8::MAX; 4], bincode::config::legacy()) {
        Err(DecodeError::EmptyEnum { .. }) => 0,
        Err(DecodeError::UnexpectedVariant { allowed: AllowedEnumVariants::Range { max, .. }, .. }) => {
            max + 1
        }
        Err(DecodeError::UnexpectedVariant { .. }) => panic!("actions must not have explicit discriminants"),
        _ => 1,
    }
}

/// Decodes an action. One of a later protocol gets the result that it got from the releases that did not know it.
fn act_of<M: Module>(payload: &[u8], protocol: u16) -> Result<M::Act, Code> {
    if M::SINCE > protocol {
        return Err(Code::UnknownModule);
    }
    decode(payload).ok().filter(|act| M::since(act) <= protocol).ok_or(Code::Malformed)
}

impl<M: Module> AnyModule for M {
    fn declaration(&self) -> Declaration {
        Declaration {
            number: M::NUMBER,
            name: M::NAME,
            since: M::SINCE,
            errors: M::ERRORS,
            parameters: M::PARAMETERS,
            has_topics: M::HAS_TOPICS,
        }
    }

    fn check(&self, payload: &[u8], protocol: u16) -> Result<(), Code> {
        act_of::<M>(payload, protocol).map(drop)
    }

    fn run(&self, payload: &[u8], context: &mut Context<'_, '_>) -> Result<(), Failure> {
        <M as Module>::run(act_of::<M>(payload, context.protocol())?, context)
    }

    fn run_due(&self, payload: &[u8], context: &mut Context<'_, '_>) -> Result<(), Failure> {
        <M as Module>::run_due(decoded(payload)?, context)
    }

    fn serve(&self, caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Result<(), Failure> {
        if caller != GOV_MODULE {
            return <M as Module>::serve(caller, request, context);
        }
        match decoded(request)? {
            // No proposal carries a verified proof.
            Decree::Enact(payload) if self.claim(&payload, &[0; 32], [0; 32]).is_some() => {
                Err(Fault::BadProof.into())
            }
            Decree::Enact(payload) => AnyModule::run(self, &payload, context),
            Decree::Check(electorate, payload) => {
                let is_right = M::electorate(&act_of::<M>(&payload, context.protocol())?) == Some(electorate);
                require(context, is_right, "a measure cannot be proposed, or is for the other electorate")
            }
        }
    }

    fn launch(&self, section: Value, genesis: &Genesis, launch: &mut Launch<'_>) -> Result<(), BadGenesis> {
        let section =
            serde_json::from_value(section).map_err(|error| BadGenesis::Section(error.to_string()))?;
        <M as Module>::launch(section, genesis, launch)
    }

    fn query(&self, query: Value, state: Reader<'_>) -> Result<Value, QueryError> {
        let query = serde_json::from_value(query).map_err(|error| QueryError::Invalid(error.to_string()))?;
        Ok(json!(<M as Module>::query(query, state)?))
    }

    fn broken_invariant(&self, state: Reader<'_>) -> Result<Option<String>, StateError> {
        <M as Module>::broken_invariant(state)
    }

    fn audience(&self, query: &Value) -> Option<Audience> {
        M::Query::deserialize(query).ok().as_ref().map(<M as Module>::audience)
    }

    fn describe(&self, payload: &[u8]) -> Option<String> {
        decode(payload).ok().as_ref().map(<M as Module>::describe)
    }

    fn named(&self, payload: &[u8]) -> Vec<AccountId> {
        decode(payload).map(<M as Module>::named).unwrap_or_default()
    }

    fn outgoing(&self, payload: &[u8], asset: AssetId) -> u64 {
        decode(payload).map_or(0, |act| <M as Module>::outgoing(&act, asset))
    }

    fn needs_permit(&self, payload: &[u8]) -> bool {
        decode(payload).is_ok_and(|act| <M as Module>::needs_permit(&act))
    }

    fn is_follow_up(&self, payload: &[u8]) -> bool {
        decode(payload).is_ok_and(|act| <M as Module>::is_follow_up(&act))
    }

    fn is_duty(&self, unsigned: &Unsigned) -> bool {
        <M as Module>::is_duty(unsigned)
    }

    fn claim(&self, payload: &[u8], chain: &[u8; 32], binding: Binding) -> Option<Claim> {
        <M as Module>::claim(M::HAS_PROOFS.then(|| decode(payload).ok())??, chain, binding)
    }

    fn with_proof(&self, payload: &[u8], proof: Vec<u8>) -> Option<Vec<u8>> {
        let mut act = decode(payload).ok()?;
        *M::proof(&mut act)? = proof;
        Some(encode(&act))
    }

    fn electorate(&self, payload: &[u8]) -> Option<Electorate> {
        <M as Module>::electorate(&decode(payload).ok()?)
    }

    fn act_json(&self, payload: &[u8]) -> Option<Value> {
        serde_json::to_value(decode::<M::Act>(payload).ok()?).ok()
    }

    fn event_json(&self, data: &[u8]) -> Option<Value> {
        serde_json::to_value(decode::<M::Event>(data).ok()?).ok()
    }

    fn schemas(&self, all: &mut SchemaGenerator) -> Value {
        json!({
            "number": M::NUMBER,
            "since": M::SINCE,
            "action": all.subschema_for::<M::Act>(),
            "event": all.subschema_for::<M::Event>(),
            "query": all.subschema_for::<M::Query>(),
            "response": all.subschema_for::<M::Response>(),
            "genesis": all.subschema_for::<M::Section>(),
        })
    }

    #[cfg(test)]
    fn act_variants(&self) -> u32 {
        variants::<M::Act>()
    }

    #[cfg(test)]
    fn due_variants(&self) -> u32 {
        variants::<M::Due>()
    }
}
