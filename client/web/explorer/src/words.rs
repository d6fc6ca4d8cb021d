//! Renders the modules' descriptions with symbols and names.

use wmall_chain_runtime::exchange::PRICE_DECIMALS;
use wmall_chain_runtime::point::point_units_in;
use wmall_chain_runtime::{Part, describe_event, description, first_use};
use wmall_ledger::{Body, Event, LedgerEvent, Receipt};
use wmall_pages::{Cell, show_time};

use crate::cells;
use crate::language::{tr, translate_message, translate_text};
use crate::names::{NameDirectory, format_point_amount, format_with_separators};

/// Returns a renderer for the parts of a message, which shows names and symbols instead of ids.
pub(crate) fn message_part_renderer(names: &NameDirectory) -> impl Fn(&Part) -> Option<String> {
    |part| {
        if let Some(units) = point_units_in(part) {
            return Some(format_point_amount(units));
        }

        Some(match part {
            Part::Text(text) => text.clone(),
            Part::Amount { asset, units } => names.format_amount(*asset, *units),
            Part::Points { merchant, units } => names.format_points(merchant, *units),
            Part::Quantity {
                units,
                decimals,
                unit,
            } => format!("{} {unit}", format_with_separators(*units, *decimals)),
            Part::Share(bps) => format_bps_as_percent((*bps).into()),
            Part::Account(account) => names.name_or_address(account),
            Part::Asset(asset) => names.assets.get(asset)?.symbol.clone()?,
            Part::Time(ms) => show_time(*ms) + " UTC",
            Part::Phrase(phrase) => {
                translate_message(phrase).render(&mut message_part_renderer(names))
            }
            _ => return None,
        })
    }
}

/// Describes an action in one sentence. With a receipt, the sentence reports the outcome; without
/// one, it says what the action asks for.
pub(crate) fn describe_action(
    names: &NameDirectory,
    body: &Body,
    receipt: Option<&Receipt>,
) -> String {
    let text = translate_message(&description(body, receipt).sentence)
        .render(&mut message_part_renderer(names));
    match receipt {
        Some(receipt) if first_use(receipt).is_some() => tr!("Repeat without effect: {}", text),
        Some(receipt) if receipt.code != 0 => tr!("Failed: {}", text),
        _ => text,
    }
}

/// Returns the details of an action that its one-sentence description omits, such as its memo.
pub(crate) fn action_details(
    names: &NameDirectory,
    body: &Body,
) -> impl Iterator<Item = (&'static str, Cell)> {
    description(body, None)
        .notes
        .into_iter()
        .map(|(name, part)| match part {
            Part::Account(account) => (name, names.account_cell(&account)),
            part => (
                name,
                cells::user_text_cell(part.render(&mut message_part_renderer(names))),
            ),
        })
}

pub(crate) fn event_description(names: &NameDirectory, event: &Event) -> String {
    translate_message(&describe_event(event)).render(&mut message_part_renderer(names))
}

pub(crate) fn format_point_price(price: u64) -> String {
    format!("{} POINT", format_with_separators(price, PRICE_DECIMALS))
}

pub(crate) fn format_bps_as_percent(bps: u64) -> String {
    format!(
        "{}%",
        format_with_separators(bps, 2).trim_end_matches(".00")
    )
}

/// Describes a scheduled action, or the part of a receipt that the caller may see.
pub(crate) fn describe_effects(names: &NameDirectory, receipt: &Receipt) -> String {
    let shown = receipt
        .events
        .iter()
        .filter(|event| !matches!(LedgerEvent::of(event), Some(LedgerEvent::Scheduled { .. })));
    let all = Vec::from_iter(shown.take(3).map(|found| event_description(names, found)));
    if all.is_empty() {
        translate_text("No change for this account").into()
    } else {
        all.join("; ")
    }
}
