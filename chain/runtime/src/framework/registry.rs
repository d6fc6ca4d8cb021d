//! Dispatches execution, the genesis and queries to the modules.

use std::sync::LazyLock;

use serde_json::{Value, json};
use wmall_ledger::{
    ALLOWANCE, AccountId, BadGenesis, Body, Context, Exemption, FirstUpgrade, Genesis, Launch,
    ModuleParameter, RESTRICTED, Reader, Receipt, Runtime, State, StateError, Transaction,
    Unsigned, Writes,
};
use wmall_proofs::{Binding, ProofError};
use wmall_rbft::Time;

use super::audience::Audience;
use super::erased::AnyModule;
use super::error::{Code, Failure, Outcome};
use super::module::{Action, QueryError, Sections};
use super::proof;

/// The list of modules. It is implemented outside the framework, so that the framework imports no
/// module.
pub(crate) trait Registry {
    const ALL: &[AnyModule];

    /// Describes the first module account whose balance is less than the total that it should be
    /// keeping for its users.
    fn uncovered_account(state: Reader<'_>) -> Result<Option<String>, StateError>;
}

pub(crate) fn find_module(number: u16) -> Result<&'static AnyModule, Code> {
    Modules::ALL
        .iter()
        .find(|module| module.number == number)
        .ok_or(Code::UnknownModule)
}

/// Decodes the action in a body, whichever protocol version introduced it.
pub(crate) fn decode_body_action(body: &Body) -> Option<Box<dyn Action>> {
    (find_module(body.module).ok()?.action)(&body.payload, u16::MAX).ok()
}

/// Runs a module's function, and hands the details of its failure to the ledger.
fn dispatch(
    module: u16,
    context: &mut Context<'_, '_>,
    run: impl FnOnce(&AnyModule, &mut Context<'_, '_>) -> Outcome,
) -> Result<(), u16> {
    let outcome = run(find_module(module).map_err(|code| code as u16)?, context);
    outcome.map_err(|Failure { code, details }| {
        if let Some(details) = details {
            context.attach_details(
                json!(details).to_string().into(),
                details.render(&mut |_| None),
            );
        }
        code
    })
}

/// Runs an action for a query; see [`wmall_ledger::dry_run`].
pub(crate) fn dry_run(
    state: Reader<'_>,
    sender: AccountId,
    time: Time,
    body: &Body,
) -> Result<(Receipt, Option<String>), StateError> {
    wmall_ledger::dry_run(&Modules, state.0, body.module, sender, time, |context| {
        dispatch(body.module, context, |module, context| {
            (module.run)(&body.payload, context)
        })
    })
}

/// The runtime with all modules of this release.
#[derive(Debug, Clone, Copy, Default)]
pub struct Modules;

impl Runtime for Modules {
    fn run(&self, transaction: &Transaction, context: &mut Context<'_, '_>) -> Result<(), u16> {
        let body = &transaction.unsigned.body;
        dispatch(body.module, context, |module, context| {
            let overruled = match context.sender == wmall_ledger::council() {
                true => Self::ALL
                    .iter()
                    .find_map(|module| (module.overrule_council)(context)),
                false => None,
            };

            // After the council has handed its powers to the association, it may no longer send
            // some actions directly. Run such an action first, and reject it afterwards. A
            // simulation then reports the action's own errors, so it can be checked before it goes
            // into a proposal.
            (module.run)(&body.payload, context)?;
            overruled
                .filter(|_| decode_body_action(body).is_some_and(|action| action.is_power()))
                .map_or(Ok(()), Err)
        })
    }

    fn run_due(&self, act: &Body, context: &mut Context<'_, '_>) -> Result<(), u16> {
        dispatch(act.module, context, |module, context| {
            (module.run_due)(&act.payload, context)
        })
    }

    fn serve(&self, caller: u16, request: &Body, context: &mut Context<'_, '_>) -> Result<(), u16> {
        dispatch(
            request.module,
            context,
            |module, context| match find_module(caller) {
                Ok(caller) if caller.enacts_proposals => {
                    module.serve_proposal_request(&request.payload, context)
                }
                _ => (module.serve)(caller, &request.payload, context),
            },
        )
    }

    fn is_duty(&self, unsigned: &Unsigned) -> bool {
        find_module(unsigned.body.module).is_ok_and(|module| (module.is_duty)(unsigned))
    }

    fn since(&self, module: u16) -> u16 {
        find_module(module).map_or(u16::MAX, |module| module.since)
    }

    fn needs_permit(&self, body: &Body) -> bool {
        decode_body_action(body).is_some_and(|action| action.needs_permit())
    }

    fn is_follow_up(&self, body: &Body) -> bool {
        decode_body_action(body).is_some_and(|action| action.is_follow_up())
    }

    fn knows(&self, body: &Body, protocol: u16) -> bool {
        find_module(body.module)
            .is_ok_and(|module| (module.action)(&body.payload, protocol).is_ok())
    }

    fn exemption(&self, unsigned: &Unsigned) -> Exemption {
        match decode_body_action(&unsigned.body) {
            Some(action)
                if action
                    .remote_payee()
                    .is_some_and(|to| to != unsigned.sender) =>
            {
                Exemption::Never
            }
            Some(action) if action.is_follow_up() || action.is_appointed_duty() => {
                Exemption::Always
            }
            Some(action) if action.is_exit() => Exemption::Daily,
            _ => Exemption::Never,
        }
    }

    fn migrations(&self, from: u16) -> Vec<Body> {
        let body = |module: &AnyModule| {
            Some(Body {
                module: module.number,
                payload: (module.migration)(from)?,
            })
        };
        Self::ALL.iter().filter_map(body).collect()
    }

    fn proof_weight(&self, body: &Body) -> u32 {
        let claim = find_module(body.module)
            .ok()
            .and_then(|module| (module.claim)(&body.payload, &[0; 32], [0; 32]));
        claim.map_or(0, |claim| claim.weight())
    }

    fn declared_work(&self, body: &Body) -> u64 {
        find_module(body.module)
            .map_or(0, |module| (module.declared_work)(&body.payload))
            .min(wmall_ledger::TRANSACTION_WORK)
    }

    fn verify_proofs(&self, all: &[&Unsigned]) -> Vec<bool> {
        let claim = |unsigned: &&Unsigned| {
            (find_module(unsigned.body.module).ok()?.claim)(
                &unsigned.body.payload,
                &unsigned.chain,
                proof_binding(unsigned)?,
            )
        };
        proof::verify(all.iter().map(claim))
    }

    fn parameters(&self) -> &[ModuleParameter] {
        static ALL: LazyLock<Vec<ModuleParameter>> = LazyLock::new(|| {
            let of_modules = Modules::ALL.iter().flat_map(|module| module.parameters);
            [RESTRICTED, ALLOWANCE]
                .into_iter()
                .chain(of_modules.copied())
                .collect()
        });
        &ALL
    }
}

fn with_proof(unsigned: &Unsigned, proof: Vec<u8>) -> Option<Unsigned> {
    let module = unsigned.body.module;
    let payload = &unsigned.body.payload;
    let body = Body {
        module,
        payload: (find_module(module).ok()?.with_proof)(payload, proof)?,
    };
    Some(Unsigned { body, ..*unsigned })
}

/// Returns the value that binds a proof to its transaction: the transaction's id with an empty
/// proof, which covers the chain id and every other field.
fn proof_binding(unsigned: &Unsigned) -> Option<Binding> {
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
    let proof = proof_binding(unsigned).as_ref().map(prove).transpose()?;
    if let Some(proven) = proof.and_then(|proof| with_proof(unsigned, proof)) {
        *unsigned = proven;
    }
    Ok(())
}

/// Returns the writes that turn `before` into a chain's first state. `before` is empty, or the last state of the
/// predecessor.
///
/// # Errors
///
/// Returns [`BadGenesis`] if the genesis or a section is invalid.
pub fn launch(
    genesis: &Genesis,
    sections: &Sections,
    before: &dyn State,
) -> Result<Writes, BadGenesis> {
    let upgrade = FirstUpgrade::find(genesis, sections.keys());
    let mut launch = Launch::with_upgrade(genesis, upgrade, before, Modules.parameters())?;
    let protocol = launch.protocol();

    let mut sections = sections.clone();
    for parameter in Modules.parameters() {
        let value = parameter
            .name
            .split_once('.')
            .and_then(|(module, name)| sections.get_mut(module)?.remove(name));
        if let Some(value) = value {
            let not_a_number =
                || BadGenesis::Section(format!("{} must be a whole number", parameter.name));
            launch.set(parameter.name, value.as_u64().ok_or_else(not_a_number)?)?;
        }
    }
    sections.retain(|_, section| !section.is_empty());

    // Protocol 1 has no sections.
    for module in Modules::ALL
        .iter()
        .filter(|module| module.since.max(2) <= protocol)
    {
        let name = module.name;
        let section = Value::Object(sections.remove(name).unwrap_or_default());
        (module.launch)(section, genesis, &mut launch)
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
    let found = Modules::ALL.iter().find(|known| known.name == module);
    (found
        .ok_or_else(|| QueryError::Invalid(format!("there is no module {module:?}")))?
        .query)(query, Reader(state))
}

/// Returns who may run a query, or `None` if the query is invalid.
pub fn audience_of_query(module: &str, query: &Value) -> Option<Audience> {
    (Modules::ALL
        .iter()
        .find(|known| known.name == module)?
        .audience)(query)
}

/// Checks the invariants of all modules. This reads whole tables, so it is meant for tests and audits.
///
/// # Errors
///
/// Returns [`StateError`] with the first invariant that does not hold, or if the state is unreadable.
pub fn check_invariants(state: &dyn State) -> Result<(), StateError> {
    if let Some(uncovered) = Modules::uncovered_account(Reader(state))? {
        return Err(StateError(uncovered));
    }

    Modules::ALL
        .iter()
        .try_for_each(|module| match (module.broken_invariant)(Reader(state))? {
            Some(broken) => Err(StateError(format!("module {}: {broken}", module.name))),
            None => Ok(()),
        })
}

/// Returns the number of open disputes for which more than half of the time allowed for a ruling
/// has passed. Each module counts up to 256.
///
/// # Errors
///
/// Returns [`StateError`] if the state is unreadable.
pub fn late_disputes(state: &dyn State, now_ms: u64) -> Result<usize, StateError> {
    Modules::ALL
        .iter()
        .map(|module| (module.late_disputes)(Reader(state), now_ms))
        .sum()
}
