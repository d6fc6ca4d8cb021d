//! Decodes and describes actions, events and result codes, without access to the state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use schemars::SchemaGenerator;
use serde_json::{Value, json};
use wmall_ledger::{Event, HoldState, LedgerEvent, Runtime, Simulated, Unsigned};

use super::error::ledger_result_codes;
use super::prelude::*;
use super::registry::{Modules, Registry, decode_body_action, find_module};

/// The name of module 0 in JSON and in `chain.toml`.
const LEDGER_MODULE_NAME: &str = "ledger";

/// Checks that a protocol version knows the action in `body`.
///
/// # Errors
///
/// Returns the reason if it does not.
pub fn check(body: &Body, protocol: u16) -> Result<(), String> {
    let check = |protocol| {
        find_module(body.module)
            .and_then(|module| (module.action)(&body.payload, protocol).map(drop))
    };

    check(protocol).map_err(|code| match check(u16::MAX) {
        Ok(()) => format!(
            "the chain runs protocol {protocol}, which does not have this action; the council can activate the next \
             version with `wmall chain council upgrade`"
        ),
        Err(_) => format!("invalid action for module {}: {}", body.module, explain(code as u16)),
    })
}

/// Returns who decides on a council action in a proposal, or `None` if it cannot be proposed.
pub fn electorate_of(body: &Body) -> Option<Electorate> {
    decode_body_action(body)?.electorate()
}

/// Returns the accounts that a transaction involves: the sender, the recipients and the fee payer.
pub fn accounts(unsigned: &Unsigned) -> BTreeSet<AccountId> {
    let named =
        find_module(unsigned.body.module).map(|module| (module.named)(&unsigned.body.payload));
    named
        .unwrap_or_default()
        .into_iter()
        .chain([unsigned.sender])
        .chain(unsigned.fee_payer)
        .collect()
}

/// Returns the topics in whose history a receipt appears.
pub fn topics(receipt: &Receipt) -> impl Iterator<Item = &String> {
    let has_topic =
        |event: &&Event| find_module(event.module).is_ok_and(|module| module.has_topics);
    receipt
        .events
        .iter()
        .filter(has_topic)
        .map(|event| &event.topic)
}

/// Returns how many units of `asset` a transaction can take from its sender, apart from the fee.
///
/// A change of keys returns `u64::MAX`, as if it spent the whole balance, because it can invalidate
/// all other pending transactions.
pub fn outgoing(body: &Body, asset: AssetId) -> u64 {
    decode_body_action(body).map_or(0, |action| action.outgoing(asset))
}

/// Returns the extra fee for verifying a transaction's zero-knowledge proof and for its prepaid
/// execution, as a multiple of a plain transfer's fee. Pass it to
/// [`wmall_ledger::FeeRule::with_proof`].
pub fn surcharge(body: &Body) -> u32 {
    Modules
        .proof_weight(body)
        .saturating_add((Modules.declared_work(body) / wmall_ledger::WORK_UNIT) as u32)
}

/// Returns the name of a body's module and its action as JSON, or `None` if this release cannot decode it.
pub fn decode_act(body: &Body) -> Option<(&'static str, Value)> {
    let module = find_module(body.module).ok()?;
    Some((module.name, (module.action_json)(&body.payload)?))
}

/// Returns the name of an event's module and its data as JSON, or `None` if this release cannot decode it.
pub fn decode_event(event: &Event) -> Option<(&'static str, Value)> {
    if let Some(event) = LedgerEvent::of(event) {
        return Some((LEDGER_MODULE_NAME, json!(event)));
    }
    let module = find_module(event.module).ok()?;
    Some((module.name, (module.event_json)(&event.data)?))
}

/// Returns whether `body` is addressed to a module that has governance actions, which the council
/// sends.
pub fn has_decisions(body: &Body) -> bool {
    find_module(body.module).is_ok_and(|module| module.has_decisions)
}

/// Returns an account besides the sender that an action debits, and that must therefore sign.
pub fn cosigner_of(body: &Body) -> Option<AccountId> {
    decode_body_action(body)?.cosigner()
}

/// If `receipt` belongs to a retry that had no effect, returns the original transaction: the first
/// that used the same reference (the sender's idempotency key).
pub fn first_use(receipt: &Receipt) -> Option<TransactionId> {
    Modules::ALL
        .iter()
        .find_map(|module| (module.first_use)(receipt))
}

/// Returns a short human-readable description of a transaction body. For a structured form, use
/// [`description`].
pub fn describe(body: &Body) -> String {
    match find_module(body.module) {
        Ok(_) => {
            decode_body_action(body).map_or_else(|| "malformed".into(), |action| action.summary())
        }
        Err(_) => format!("an act of module {}", body.module),
    }
}

/// Describes an action: in the past tense if `receipt` shows that it took effect, and otherwise as a request.
pub fn description(body: &Body, receipt: Option<&Receipt>) -> Description {
    let done = receipt.filter(|receipt| receipt.code == 0 && first_use(receipt).is_none());
    match decode_body_action(body) {
        Some(action) => action.describe(done).with_verb_tense(done.is_some()),
        None => say!("An unknown action of module {module}", module = body.module),
    }
}

/// Describes an event of the ledger or of a module.
pub fn describe_event(event: &Event) -> Message {
    let describe_by_name = || {
        let (module, data) = decode_event(event)?;
        let name = Part::from_variant_name(data.as_object()?.keys().next()?);
        Some(message!(
            "Event of the module {module}: {name}",
            module = Part::from_variant_name(module),
            name
        ))
    };

    match &LedgerEvent::of(event) {
        Some(LedgerEvent::Transfer {
            asset,
            from,
            to,
            units,
        }) => {
            message!(
                "{amount} moved from {from} to {to}",
                amount = describe_amount(asset, units),
                from,
                to
            )
        }
        Some(LedgerEvent::Issue { asset, to, units }) => {
            message!(
                "{amount} issued to {to}",
                amount = describe_amount(asset, units),
                to
            )
        }
        Some(LedgerEvent::Burn { asset, from, units }) => {
            message!(
                "{amount} burnt from {from}",
                amount = describe_amount(asset, units),
                from
            )
        }
        Some(LedgerEvent::Fee { asset, from, units }) => {
            message!(
                "{amount} paid as the fee by {from}",
                amount = describe_amount(asset, units),
                from
            )
        }
        Some(LedgerEvent::Hold {
            hold,
            state: HoldState::Placed,
            terms,
        }) => message!(
            "Hold {hold} placed for {to} until {time}",
            hold,
            to = terms.payee,
            time = Time(terms.until_ms)
        ),
        Some(LedgerEvent::Hold { hold, state, .. }) => {
            message!(
                "Hold {hold} {state}",
                hold,
                state = Part::from_variant_name(state)
            )
        }
        Some(LedgerEvent::Scheduled { at_ms, .. }) => {
            message!("Scheduled for {time}", time = Time(*at_ms))
        }
        _ => find_module(event.module)
            .ok()
            .and_then(|module| (module.describe_event)(&event.data))
            .or_else(describe_by_name)
            .unwrap_or_else(|| message!("An event with the topic {topic}", topic = &event.topic)),
    }
}

/// Returns the data of a simulated failure, if it has any.
pub fn details_of(simulated: &Simulated) -> Option<Message> {
    serde_json::from_slice(simulated.details.as_ref()?).ok()
}

/// Returns all result codes, in order.
pub fn result_codes() -> &'static [ResultCode] {
    static ALL: LazyLock<Vec<ResultCode>> = LazyLock::new(|| {
        let declared = Code::ALL
            .iter()
            .chain(Modules::ALL.iter().flat_map(|module| module.errors));
        ledger_result_codes().chain(declared.cloned()).collect()
    });
    &ALL
}

/// Looks up a receipt's nonzero code. A code of a later release has the name `unknown`.
pub fn result_code(code: u16) -> ResultCode {
    result_codes()
        .iter()
        .find(|known| known.code == code)
        .cloned()
        .unwrap_or_else(|| {
            let meaning = format!("a reason that this release does not know (code {code})");
            ResultCode::new(code, "unknown", meaning.into(), "upgrade this program")
        })
}

/// Describes a receipt's nonzero code in words.
pub fn explain(code: u16) -> String {
    result_code(code).meaning.into()
}

/// Returns the error code with which programs report a failed transaction. Most results share `no_effect`;
/// [`ResultCode::name`] tells all of them apart.
pub fn error_code(result: u16) -> &'static str {
    result_code(result).error_code
}

/// Describes all modules with JSON Schemas, and lists the parameters and result codes.
pub fn schemas(all: &mut SchemaGenerator) -> Value {
    let ledger = (
        LEDGER_MODULE_NAME,
        json!({ "number": 0, "since": 2, "event": all.subschema_for::<LedgerEvent>() }),
    );
    let modules = Modules::ALL
        .iter()
        .map(|module| (module.name, (module.schemas)(all)));
    let parameter = |ModuleParameter {
                         name,
                         about,
                         default,
                         range: (min, max),
                         since,
                     }: &ModuleParameter| {
        (
            *name,
            json!({ "description": about, "default": default, "minimum": min, "maximum": max, "since": since }),
        )
    };

    json!({
        "modules": BTreeMap::from_iter(modules.chain([ledger])),
        "parameters": BTreeMap::from_iter(Modules.parameters().iter().map(parameter)),
        "resultCodes": BTreeMap::from_iter(result_codes().iter().map(|result| (result.code, &result.meaning))),
        "resultNames": BTreeMap::from_iter(result_codes().iter().map(|result| (result.code, result.name))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_names_and_codes_are_unique() {
        let all = Modules::ALL;
        assert_eq!(
            BTreeSet::from_iter(all.iter().map(|module| module.number)).len(),
            all.len()
        );
        assert_eq!(
            BTreeSet::from_iter(all.iter().map(|module| module.name)).len(),
            all.len()
        );

        let codes = result_codes();
        assert!(codes.is_sorted_by(|one, next| one.code < next.code));
        assert_eq!(
            BTreeSet::from_iter(codes.iter().map(|result| result.name)).len(),
            codes.len()
        );

        for module in all {
            assert!(
                module
                    .errors
                    .iter()
                    .all(|result| result.code / 100 == module.number)
            );
            assert!(
                module
                    .parameters
                    .iter()
                    .all(|p| p.name.starts_with(&format!("{}.", module.name)))
            );
        }
    }

    #[test]
    fn error_codes_match_release_0_2_0() {
        let own = (0..3000).filter(|code| error_code(*code) != "no_effect");
        assert_eq!(
            Vec::from_iter(own.map(|code| format!("{code} {}", error_code(code)))).join(" "),
            "700 reference_used 804 daily_limit 902 reference_used 1101 stale_rate 1104 slippage 1201 empty_deposit \
             1202 deposit_overdue 1703 out_of_stock 1705 terms_changed 1708 wrong_state"
        );
    }
}
