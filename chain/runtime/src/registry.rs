//! The list of modules, and everything that is derived from it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use schemars::SchemaGenerator;
use serde_json::{Value, json};
use wmall_ledger::{
    AccountId, AssetId, BadGenesis, Body, Context, Event, Fault, FirstUpgrade, Genesis, Launch, LedgerEvent,
    ModuleParameter, RESTRICTED, Reader, Receipt, Runtime, State, StateError, Transaction, TransactionId,
    Unsigned, Writes,
};
use wmall_proofs::{Binding, ProofError};

use crate::audience::Audience;
use crate::codes::{Code, MEANINGS};
use crate::module::{AnyModule, QueryError, Sections};
use crate::wmall::{Electorate, NEEDS_PROPOSAL, is_handed_over};
use crate::{
    assets, channels, council, credentials, duties, equity, exchange, gov, issuers, keys, mall, market,
    members, payments, points, private, proof, records, reserve, rewards, settlement, shielded,
};

pub(crate) const MODULES: &[&dyn AnyModule] = &[
    &assets::Assets,
    &records::Records,
    &keys::Keys,
    &council::Council,
    &duties::Duties,
    &issuers::Issuers,
    &payments::Payments,
    &members::Members,
    &points::Points,
    &reserve::Reserve,
    &exchange::Exchange,
    &settlement::Settlement,
    &equity::Equity,
    &rewards::Rewards,
    &market::Market,
    &gov::Gov,
    &mall::Mall,
    &channels::Channels,
    &private::Private,
    &credentials::Credentials,
    &shielded::Shielded,
];
/// The name of module 0 in JSON and in `chain.toml`.
const LEDGER: &str = "ledger";

pub(crate) fn find(number: u16) -> Result<&'static dyn AnyModule, Code> {
    MODULES.iter().copied().find(|module| module.declaration().number == number).ok_or(Code::UnknownModule)
}

/// The runtime with all modules of this release.
#[derive(Debug, Clone, Copy, Default)]
pub struct Modules;

impl Runtime for Modules {
    fn run(&self, transaction: &Transaction, context: &mut Context<'_, '_>) -> Result<(), u16> {
        let Body { module, payload } = &transaction.unsigned.body;
        let found = find(*module).map_err(|code| code as u16)?;
        let is_powerless = context.sender == wmall_ledger::council() && is_handed_over(context);
        found.run(payload, context).map_err(|failure| failure.0)?;
        // The action runs first, so that a simulation reports the flaws of a decision that will be proposed.
        if is_powerless
            && (*module == <council::Council as crate::module::Module>::NUMBER
                || found.electorate(payload).is_some())
        {
            return Err(NEEDS_PROPOSAL);
        }
        Ok(())
    }

    fn run_due(&self, act: &Body, context: &mut Context<'_, '_>) -> Result<(), u16> {
        find(act.module)
            .map_err(|code| code as u16)?
            .run_due(&act.payload, context)
            .map_err(|failure| failure.0)
    }

    fn serve(&self, caller: u16, request: &Body, context: &mut Context<'_, '_>) -> Result<(), u16> {
        let module = find(request.module).map_err(|code| code as u16)?;
        module.serve(caller, &request.payload, context).map_err(|failure| failure.0)
    }

    fn is_duty(&self, unsigned: &Unsigned) -> bool {
        find(unsigned.body.module).is_ok_and(|module| module.is_duty(unsigned))
    }

    fn since(&self, module: u16) -> u16 {
        find(module).map_or(u16::MAX, |module| module.declaration().since)
    }

    fn needs_permit(&self, body: &Body) -> bool {
        find(body.module).is_ok_and(|module| module.needs_permit(&body.payload))
    }

    fn is_follow_up(&self, body: &Body) -> bool {
        find(body.module).is_ok_and(|module| module.is_follow_up(&body.payload))
    }

    fn proof_weight(&self, body: &Body) -> u32 {
        let claim = find(body.module).ok().and_then(|module| module.claim(&body.payload, &[0; 32], [0; 32]));
        claim.map_or(0, |claim| claim.weight())
    }

    fn verify_proofs(&self, all: &[&Unsigned]) -> Vec<bool> {
        let claim = |unsigned: &&Unsigned| {
            find(unsigned.body.module).ok()?.claim(
                &unsigned.body.payload,
                &unsigned.chain,
                binding(unsigned)?,
            )
        };
        proof::verify(all.iter().map(claim))
    }

    fn parameters(&self) -> &[ModuleParameter] {
        static ALL: LazyLock<Vec<ModuleParameter>> = LazyLock::new(|| {
            let of_modules = MODULES.iter().flat_map(|module| module.declaration().parameters);
            [RESTRICTED].into_iter().chain(of_modules.copied()).collect()
        });
        &ALL
    }
}

fn with_proof(unsigned: &Unsigned, proof: Vec<u8>) -> Option<Unsigned> {
    let (module, payload) = (unsigned.body.module, &unsigned.body.payload);
    let body = Body { module, payload: find(module).ok()?.with_proof(payload, proof)? };
    Some(Unsigned { body, ..*unsigned })
}

/// Returns the id that a transaction has with an empty proof. It covers the chain id and every other field.
fn binding(unsigned: &Unsigned) -> Option<Binding> {
    Some(with_proof(unsigned, Vec::new())?.id().0)
}

/// Replaces the placeholder of a transaction's proof with the result of `prove`. Do this last before signing: any
/// later change invalidates the proof. A transaction without a proof stays as it is.
///
/// # Errors
///
/// Returns the error of `prove`.
pub fn add_proof(
    unsigned: &mut Unsigned,
    prove: impl FnOnce(&Binding) -> Result<Vec<u8>, ProofError>,
) -> Result<(), ProofError> {
    let proof = binding(unsigned).as_ref().map(prove).transpose()?;
    if let Some(proven) = proof.and_then(|proof| with_proof(unsigned, proof)) {
        *unsigned = proven;
    }
    Ok(())
}

/// Checks that a protocol version knows the action in `body`.
///
/// # Errors
///
/// Returns the reason if it does not.
pub fn check(body: &Body, protocol: u16) -> Result<(), String> {
    let check = |protocol| find(body.module).and_then(|module| module.check(&body.payload, protocol));
    check(protocol).map_err(|code| match check(u16::MAX) {
        Ok(()) => format!(
            "the chain runs protocol {protocol}, which does not have this action; the council can activate the next \
             version with `wmall chain council upgrade`"
        ),
        Err(_) => format!("invalid action for module {}: {}", body.module, explain(code as u16)),
    })
}

/// Returns the writes that turn `before` into a chain's first state. `before` is empty, or the last state of the
/// predecessor.
///
/// # Errors
///
/// Returns [`BadGenesis`] if the genesis or a section is invalid.
pub fn launch(genesis: &Genesis, sections: &Sections, before: &dyn State) -> Result<Writes, BadGenesis> {
    let upgrade = FirstUpgrade::find(genesis, sections.keys());
    let mut launch = Launch::with_upgrade(genesis, upgrade, before, Modules.parameters())?;
    let protocol = launch.protocol();
    let mut sections = sections.clone();
    for parameter in Modules.parameters() {
        let value =
            parameter.name.split_once('.').and_then(|(module, name)| sections.get_mut(module)?.remove(name));
        if let Some(value) = value {
            let not_a_number = || BadGenesis::Section(format!("{} must be a whole number", parameter.name));
            launch.set(parameter.name, value.as_u64().ok_or_else(not_a_number)?)?;
        }
    }
    sections.retain(|_, section| !section.is_empty());
    // Protocol 1 has no sections.
    for module in MODULES.iter().filter(|module| module.declaration().since.max(2) <= protocol) {
        let name = module.declaration().name;
        let section = Value::Object(sections.remove(name).unwrap_or_default());
        module
            .launch(section, genesis, &mut launch)
            .map_err(|error| BadGenesis::Section(format!("[modules.{name}]: {error}")))?;
    }
    match sections.pop_first() {
        Some((name, section)) => Err(BadGenesis::Section(format!(
            "protocol {protocol} does not know {:?} under [modules.{name}]",
            Vec::from_iter(section.keys())
        ))),
        None => launch.finish(),
    }
}

/// Runs a module's query, such as `{"asset": 0}` of the module `issuers`.
///
/// # Errors
///
/// Returns [`QueryError`] if the query is invalid or the state is unreadable.
pub fn query(module: &str, query: Value, state: &dyn State) -> Result<Value, QueryError> {
    let found = MODULES.iter().find(|known| known.declaration().name == module);
    found
        .ok_or_else(|| QueryError::Invalid(format!("there is no module {module:?}")))?
        .query(query, Reader(state))
}

/// Returns who may run a query, or `None` if the query is invalid.
pub fn audience_of_query(module: &str, query: &Value) -> Option<Audience> {
    MODULES.iter().find(|known| known.declaration().name == module)?.audience(query)
}

/// Returns who decides on a council action in a proposal, or `None` if it cannot be proposed.
pub fn electorate_of(body: &Body) -> Option<Electorate> {
    find(body.module).ok()?.electorate(&body.payload)
}

/// Returns the transaction that first used the reference, if `receipt` is that of a retry without an effect.
pub fn first_use(receipt: &Receipt) -> Option<TransactionId> {
    let of_entry = match Vec::from_iter(points::Event::of(receipt))[..] {
        [points::Event::Repeated { transaction, .. }] => Some(transaction),
        _ => None,
    };
    of_entry.or_else(|| Some(payments::Referenced::repeated_by(receipt)?.transaction))
}

/// Checks the invariants of all modules. This reads whole tables, so it is meant for tests and audits.
///
/// # Errors
///
/// Returns [`StateError`] with the first invariant that does not hold, or if the state is unreadable.
pub fn check_invariants(state: &dyn State) -> Result<(), StateError> {
    MODULES.iter().try_for_each(|module| match module.broken_invariant(Reader(state))? {
        Some(broken) => Err(StateError(format!("module {}: {broken}", module.declaration().name))),
        None => Ok(()),
    })
}

/// Returns the accounts that a transaction involves: the sender, the recipients and the fee payer.
pub fn accounts(unsigned: &Unsigned) -> BTreeSet<AccountId> {
    let named = find(unsigned.body.module).map(|module| module.named(&unsigned.body.payload));
    named.unwrap_or_default().into_iter().chain([unsigned.sender]).chain(unsigned.fee_payer).collect()
}

/// Returns the topics in whose history a receipt appears.
pub fn topics(receipt: &Receipt) -> impl Iterator<Item = &String> {
    let has_topic = |event: &&Event| find(event.module).is_ok_and(|module| module.declaration().has_topics);
    receipt.events.iter().filter(has_topic).map(|event| &event.topic)
}

/// Returns how many units of `asset` a transaction can take from its sender, apart from the fee.
///
/// A change of keys counts as everything, because it can invalidate all other pending transactions.
pub fn outgoing(body: &Body, asset: AssetId) -> u64 {
    find(body.module).map_or(0, |module| module.outgoing(&body.payload, asset))
}

/// Returns a short human-readable description of a transaction body.
pub fn describe(body: &Body) -> String {
    match find(body.module) {
        Ok(module) => module.describe(&body.payload).unwrap_or_else(|| "malformed".into()),
        Err(_) => format!("an act of module {}", body.module),
    }
}

/// Returns the name of a body's module and its action as JSON, or `None` if this release cannot decode it.
pub fn decode_act(body: &Body) -> Option<(&'static str, Value)> {
    let module = find(body.module).ok()?;
    Some((module.declaration().name, module.act_json(&body.payload)?))
}

/// Returns the name of an event's module and its data as JSON, or `None` if this release cannot decode it.
pub fn decode_event(event: &Event) -> Option<(&'static str, Value)> {
    if let Some(event) = LedgerEvent::of(event) {
        return Some((LEDGER, json!(event)));
    }
    let module = find(event.module).ok()?;
    Some((module.declaration().name, module.event_json(&event.data)?))
}

fn result_codes() -> impl Iterator<Item = (u16, String)> {
    let declared = MEANINGS.iter().chain(MODULES.iter().flat_map(|module| module.declaration().errors));
    let faults = Fault::ALL.iter().map(|fault| (*fault as u16, fault.to_string()));
    declared.map(|(code, meaning)| (*code, meaning.to_string())).chain(faults)
}

/// Describes a receipt's nonzero code in words.
pub fn explain(code: u16) -> String {
    let known = result_codes().find(|(known, _)| *known == code);
    known
        .map_or_else(|| format!("a reason that this release does not know (code {code})"), |(_, words)| words)
}

/// Describes all modules with JSON Schemas, and lists the parameters and result codes.
pub fn schemas(all: &mut SchemaGenerator) -> Value {
    let ledger = (LEDGER, json!({ "number": 0, "since": 2, "event": all.subschema_for::<LedgerEvent>() }));
    let modules = MODULES.iter().map(|module| (module.declaration().name, module.schemas(all)));
    let parameter = |ModuleParameter { name, about, default, range: (min, max), since }: &ModuleParameter| {
        (
            *name,
            json!({ "description": about, "default": default, "minimum": min, "maximum": max, "since": since }),
        )
    };
    json!({
        "modules": BTreeMap::from_iter(modules.chain([ledger])),
        "parameters": BTreeMap::from_iter(Modules.parameters().iter().map(parameter)),
        "resultCodes": BTreeMap::from_iter(result_codes()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_names_and_codes_are_unique() {
        let all: Vec<_> = MODULES.iter().map(|module| module.declaration()).collect();
        assert_eq!(BTreeSet::from_iter(all.iter().map(|module| module.number)).len(), all.len());
        assert_eq!(BTreeSet::from_iter(all.iter().map(|module| module.name)).len(), all.len());
        assert_eq!(BTreeMap::from_iter(result_codes()).len(), result_codes().count());
        for module in all {
            assert!(module.errors.iter().all(|(code, _)| code / 100 == module.number));
            assert!(module.parameters.iter().all(|p| p.name.starts_with(&format!("{}.", module.name))));
        }
    }
}
