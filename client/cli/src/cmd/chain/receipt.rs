//! Shows a final transaction with its result.

use serde_json::Value;
use wmall_chain_api::{DecodedEvent, TransactionState};
use wmall_chain_runtime::contracts;
use wmall_chain_runtime::gov::proposed_in;
use wmall_chain_runtime::records::Record;
use wmall_chain_runtime::{decode_act, description, explain, first_use, mall, points, result_code};
use wmall_ledger::{Event, FinalReceipt, HoldState, LedgerEvent, Unsigned};

use super::account::format_account;
use super::amount::AssetLabels;
use crate::cmd::prelude::*;
use crate::format::Format;

/// Module number of `members`, the first module of the loyalty points protocol. The text form of a
/// receipt omits the raw events of this and all higher-numbered modules.
const FIRST_LOYALTY_MODULE_NUMBER: u16 = 8;

#[derive(Serialize, JsonSchema)]
pub(crate) struct Done {
    id: Hex,
    height: u64,
    code: u16,
    /// The name of a nonzero result code.
    name: Option<&'static str>,
    fee: u64,
    /// `fee` as a decimal string.
    fee_text: String,
    state: TransactionState,
    /// Explanation of the result code, if it is not zero.
    reason: Option<String>,
    /// The account that sent the transaction. Null, like `module` and `action`, for a scheduled action.
    sender: Option<Hex>,
    module: Option<&'static str>,
    /// The decoded action. A record's data is left out.
    action: Value,
    events: Vec<DecodedEvent>,
    /// Id of the hold that the transaction placed.
    #[serde(skip_serializing_if = "Option::is_none")]
    hold: Option<String>,
    /// Number of the mall's order whose state the transaction changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    order: Option<u64>,
    /// Id of the contract that the transaction deployed.
    #[serde(skip_serializing_if = "Option::is_none")]
    contract: Option<u32>,
    /// The result of a contract's method.
    #[serde(skip_serializing_if = "Option::is_none")]
    output: Option<String>,
    /// Id of the earlier transaction that used the same reference. If present, this transaction
    /// moved no funds.
    #[serde(skip_serializing_if = "Option::is_none")]
    repeats: Option<Hex>,
    /// Present if the reference had already been used. The earlier transaction is shown, and
    /// nothing was paid again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    repeated: bool,
}

/// Describes a transaction that moved no funds because the earlier transaction `first` had already
/// used the same payment reference.
pub(crate) fn describe_duplicate_payment(first: Hex) -> String {
    format!("not paid again, because {first} has used the reference")
}

fn describe_event(event: &Event, labels: &AssetLabels) -> (&'static str, String) {
    match LedgerEvent::of(event) {
        Some(LedgerEvent::Transfer {
            asset,
            from,
            to,
            units,
        }) => (
            "transfer",
            format!(
                "{} from {} to {}",
                labels.format_amount(asset, units),
                format_account(from),
                format_account(to)
            ),
        ),
        Some(LedgerEvent::Issue { asset, to, units }) => (
            "issue",
            format!(
                "{} to {}",
                labels.format_amount(asset, units),
                format_account(to)
            ),
        ),
        Some(LedgerEvent::Burn { asset, from, units }) => (
            "burn",
            format!(
                "{} of {}",
                labels.format_amount(asset, units),
                format_account(from)
            ),
        ),
        Some(LedgerEvent::Fee { asset, from, units }) => (
            "fee",
            format!(
                "{} from {}",
                labels.format_amount(asset, units),
                format_account(from)
            ),
        ),
        Some(LedgerEvent::Hold {
            hold,
            state: HoldState::Placed,
            terms,
        }) => (
            "hold",
            format!(
                "{hold} for {}, until {}",
                format_account(terms.payee),
                format_timestamp(terms.until_ms)
            ),
        ),
        Some(LedgerEvent::Hold { hold, state, .. }) => {
            ("hold", format!("{hold} {state:?}").to_lowercase())
        }
        Some(LedgerEvent::Scheduled { by, at_ms, .. }) => (
            "scheduled",
            format!("by {by} for {}", format_timestamp(at_ms)),
        ),
        _ => (
            "event",
            format!("{:?}: {}", event.topic, DecodedEvent::from(event).data),
        ),
    }
}

fn describe_contract_event(event: contracts::Event) -> Option<(&'static str, String)> {
    Some(match event {
        contracts::Event::Deployed { contract } => (
            "contract",
            format!(
                "{contract}, with the account {}",
                contracts::account_of(contract).address()
            ),
        ),
        contracts::Event::Emitted { topic, text, .. } => {
            ("event", sanitize_for_terminal(&format!("{topic}: {text}")))
        }
        contracts::Event::Returned { output, .. } if !output.is_empty() => {
            ("output", sanitize_for_terminal(&output))
        }
        _ => return None,
    })
}

/// Prints a final receipt. Returns an error if the transaction failed, in which case only its fee was paid.
pub(crate) async fn print_receipt(
    context: &Context,
    chain: &ChainClient,
    proof: &FinalReceipt,
    unsigned: Option<&Unsigned>,
    repeated: bool,
) -> Outcome {
    let receipt = &proof.receipt;
    let body = unsigned.map(|unsigned| &unsigned.body);
    let (module, mut action) = body.and_then(decode_act).unzip();
    if body.and_then(Record::of).is_some() {
        action
            .as_mut()
            .and_then(Value::as_object_mut)
            .and_then(|record| record.remove("data"));
    }

    let placed = |event| match event {
        LedgerEvent::Hold {
            hold,
            state: HoldState::Placed,
            ..
        } => Some(hold.to_string()),
        _ => None,
    };
    let done = Done {
        id: receipt.id.into(),
        height: proof.header.sequence.0,
        code: receipt.code,
        name: (receipt.code != 0).then(|| result_code(receipt.code).name),
        fee: receipt.fee,
        fee_text: receipt.fee.to_string(),
        state: TransactionState::Final,
        reason: (receipt.code != 0).then(|| explain(receipt.code)),
        sender: unsigned.map(|unsigned| unsigned.sender.into()),
        module,
        action: action.unwrap_or_default(),
        events: receipt.events.iter().map(Into::into).collect(),
        hold: receipt.ledger_events().find_map(placed),
        order: mall::Event::order_in(receipt).map(|(order, _)| order),
        contract: contracts::Event::deployed_in(receipt),
        output: contracts::Event::returned_in(receipt).map(|(output, _)| output),
        repeats: first_use(receipt).map(Into::into),
        repeated,
    };

    let assets = receipt
        .ledger_events()
        .filter(|_| matches!(context.format, Format::Table));
    let debts = Vec::from_iter(points::Event::of(receipt).filter_map(|event| match event {
        points::Event::Recorded {
            asset,
            debt: debt @ 1..,
            ..
        } => Some((asset, debt)),
        _ => None,
    }));
    let debt_assets = debts.iter().map(|(asset, _)| *asset);

    let action = body
        .filter(|_| matches!(context.format, Format::Table))
        .map(|body| description(body, Some(receipt)));
    let action = AssetLabels::render(chain, |style| {
        action.as_ref().map(|action| action.render(style))
    });
    let assets = assets.filter_map(|event| event.asset()).chain(debt_assets);
    let (action, labels) = tokio::join!(action, AssetLabels::fetch(chain, Vec::from_iter(assets)));

    context.format.print(&done, |done| {
        let sender_lines = unsigned
            .map(|unsigned| ("sender", unsigned.sender.address()))
            .into_iter()
            .chain(action.clone().map(|action| ("action", action)));

        // Omit the raw events of the modules from `FIRST_LOYALTY_MODULE_NUMBER` on, because they repeat
        // what the action and the ledger's own events (module 0) already show. Debts of points are
        // new information, so they get their own lines.
        let is_shown = |event: &&Event| {
            event.module == 0
                || event.module < FIRST_LOYALTY_MODULE_NUMBER && done.repeats.is_none()
        };
        let debts = debts
            .iter()
            .map(|(asset, debt)| ("debt", labels.format_amount(*asset, *debt)));
        let events = receipt
            .events
            .iter()
            .filter(is_shown)
            .map(|event| describe_event(event, &labels));
        let events = done
            .repeats
            .map(|first| ("repeat", describe_duplicate_payment(first)))
            .into_iter()
            .chain(events)
            .chain(debts);
        let proposal = proposed_in(receipt).map(|id| ("proposal", id.to_string()));
        let order = mall::Event::order_in(receipt)
            .map(|(id, state)| ("order", format!("{id}, {state:?}").to_lowercase()));

        let lines = sender_lines
            .chain(events)
            .chain(proposal)
            .chain(order)
            .chain(contracts::Event::of(receipt).filter_map(describe_contract_event))
            .chain(done.reason.clone().map(|reason| ("failed", reason)));
        let head = format!("{} is final in block {}", done.id, done.height);
        lines.fold(head, |all, (name, text)| {
            format!("{all}\n  {name:<10}{text}")
        })
    })?;

    let Some(reason) = done.reason else {
        return Ok(());
    };
    Err(Failure::from_result_code(
        done.code,
        format!(
            "the transaction failed: {reason}; only its fee of {} was paid",
            done.fee
        ),
    ))
}
