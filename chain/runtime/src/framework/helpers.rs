//! Checks, arithmetic and table access that modules share.

use std::ops::RangeInclusive;

use bincode::{Decode, Encode};
use wmall_ledger::{
    AccountId, AssetId, Body, Context, ModuleParameter, Position, Reader, Receipt, StateError,
    Table, decode, encode,
};

use super::error::{Code, Failure, Outcome};

/// 100%, in basis points.
pub const BPS: u64 = 10_000;
pub(crate) const SECONDS_PER_DAY: u64 = 86_400;
pub(crate) use wmall_ledger::DAY_MS;
/// Maximum number of items in the response to a query.
pub(crate) const MAX_ITEMS_PER_QUERY_PAGE: usize = 256;
pub(crate) const ZERO_AMOUNT_MESSAGE: &str = "the amount must be at least 1 unit";

pub(crate) fn encode_action_body(module: u16, action: &impl Encode) -> Body {
    Body {
        module,
        payload: encode(action),
    }
}

/// Decodes the action in `body`, if it is addressed to `module`.
pub(crate) fn decode_module_action<T: Decode<()>>(module: u16, body: &Body) -> Option<T> {
    (body.module == module).then(|| decode(&body.payload).ok())?
}

pub(crate) fn emit_event(context: &mut Context<'_, '_>, topic: &str, event: &impl Encode) {
    context.emit(topic.into(), encode(event));
}

/// Returns a module's events in a receipt.
pub(crate) fn module_events_in_receipt<T: Decode<()>>(
    module: u16,
    receipt: &Receipt,
) -> impl Iterator<Item = T> {
    receipt
        .events
        .iter()
        .filter(move |event| event.module == module)
        .filter_map(|event| decode(&event.data).ok())
}

/// Sends a request to another module; see `Module::serve`.
pub(crate) fn call_module(
    context: &mut Context<'_, '_>,
    module: u16,
    request: &impl Encode,
) -> Outcome {
    context
        .call(&encode_action_body(module, request))
        .map_err(Failure::from_code)
}

/// Decodes a request or a scheduled action.
pub(crate) fn decode_payload<T: Decode<()>>(payload: &[u8]) -> Outcome<T> {
    decode(payload).map_err(|_| Code::Malformed.into())
}

/// Fails with `error` unless the condition holds.
pub(crate) fn ensure(holds: bool, error: impl Into<Failure>) -> Outcome {
    if holds { Ok(()) } else { Err(error.into()) }
}

/// Checks a limit on an action's input. If `holds` is false, fails with [`Code::OutOfBounds`], and
/// records the text `rule` as the reason.
pub(crate) fn require(context: &mut Context<'_, '_>, holds: bool, rule: &str) -> Outcome {
    if holds {
        Ok(())
    } else {
        Err(context.reject(Code::OutOfBounds, rule).into())
    }
}

/// Whether `text` has 1 to `max` bytes, and no control characters.
pub(crate) fn is_valid_text(text: &str, max: usize) -> bool {
    (1..=max).contains(&text.len()) && !text.contains(char::is_control)
}

/// Like [`is_valid_text`], for a name that people read. From protocol 6 on, `max` counts characters.
pub(crate) fn is_valid_name(name: &str, max: usize, protocol: u16) -> bool {
    (1..=max).contains(&wmall_ledger::name_length(name, protocol))
        && !name.contains(char::is_control)
}

/// Returns a rule on the length of names, in the unit that a protocol version counts.
pub(crate) fn name_rule(rule: &str, protocol: u16) -> String {
    if wmall_ledger::Rule::NamesInCharacters.is_active(protocol) {
        rule.into()
    } else {
        format!("{rule}; before protocol 6, each byte counts as a character")
    }
}

/// Like [`require`], for a rule on the length of names.
pub(crate) fn require_name(context: &mut Context<'_, '_>, holds: bool, rule: &str) -> Outcome {
    let rule = name_rule(rule, context.protocol());
    require(context, holds, &rule)
}

/// Returns all entries of an ordered table. Only invariants and tables of bounded size may use this.
pub(crate) fn read_all_values<V: Encode + Decode<()>>(
    state: Reader<'_>,
    table: &Table<Position, V>,
) -> Result<Vec<V>, StateError> {
    read_page(state, table, 0..=u128::MAX, usize::MAX)
}

/// Iterates over the values within `range`, reading a page at a time. Invariant checks use this for
/// tables that grow with the number of customers.
pub(crate) fn iter_values<'a, V: Encode + Decode<()>>(
    state: Reader<'a>,
    table: &'a Table<Position, V>,
    range: RangeInclusive<u128>,
) -> impl Iterator<Item = Result<V, StateError>> {
    // Small pages make tests cross page boundaries with few entries.
    const ENTRIES_PER_READ: usize = if cfg!(test) { 3 } else { 1024 };
    let (first, last) = range.into_inner();
    let mut next = Some(first);

    let pages = std::iter::from_fn(move || {
        let from = next.take().filter(|from| *from <= last)?;
        let page = match state.scan(table, from..=last, ENTRIES_PER_READ) {
            Ok(page) => page,
            Err(error) => return Some(vec![Err(error)]),
        };

        next = page
            .get(ENTRIES_PER_READ - 1)
            .and_then(|(at, _)| at.0.checked_add(1));
        Some(page.into_iter().map(|(_, value)| Ok(value)).collect())
    });
    pages.flatten()
}

/// Returns the first `max` values of an ordered table within `range`.
pub(crate) fn read_page<V: Encode + Decode<()>>(
    state: Reader<'_>,
    table: &Table<Position, V>,
    range: RangeInclusive<u128>,
    max: usize,
) -> Result<Vec<V>, StateError> {
    Ok(state
        .scan(table, range, max)?
        .into_iter()
        .map(|(_, value)| value)
        .collect())
}

/// Returns one page of the table's values that belong to `group`, such as one merchant's entries.
/// The page starts at the group's first entry, or after the given [`position_in_group`].
pub(crate) fn read_group_page_after<V: Encode + Decode<()>>(
    state: Reader<'_>,
    table: &Table<Position, V>,
    group: u32,
    after: Option<Position>,
) -> Result<Vec<V>, StateError> {
    let range = after.map_or(position_in_group(group, 0).0, |at| at.0.saturating_add(1))
        ..=position_in_group(group, u128::MAX).0;
    if range.is_empty() {
        Ok(Vec::new())
    } else {
        read_page(state, table, range, MAX_ITEMS_PER_QUERY_PAGE)
    }
}

/// Returns the block time plus the duration in the parameter `seconds`, in milliseconds.
pub(crate) fn deadline_after(context: &Context<'_, '_>, seconds: &ModuleParameter) -> u64 {
    context
        .time
        .plus(context.parameter(seconds).saturating_mul(1000))
        .0
}

pub(crate) fn add_checked(one: u64, other: u64) -> Outcome<u64> {
    one.checked_add(other).ok_or(Code::Overflow.into())
}

pub(crate) fn sum_as_u128(all: impl IntoIterator<Item = u64>) -> u128 {
    all.into_iter()
        .fold(0, |sum, units| sum.saturating_add(units.into()))
}

pub(crate) fn balance(
    state: Reader<'_>,
    account: &AccountId,
    asset: AssetId,
) -> Result<u128, StateError> {
    Ok(state
        .holding(account, asset)?
        .map_or(0, |held| held.balance.into()))
}

/// Returns the table key of an item within a group, such as a merchant's staff. The group fills the
/// top 32 bits, so that its items are adjacent, and the low 96 bits of `item` fill the rest.
pub(crate) fn position_in_group(group: u32, item: u128) -> Position {
    Position(u128::from(group) << 96 | item & u128::MAX >> 32)
}

/// Returns the range of table keys to scan for one group of entries, such as one merchant's staff.
/// The range starts at the entry numbered `item`, and ends at the group's last possible key.
pub(crate) fn key_range_of_group(group: u32, item: u64) -> std::ops::RangeInclusive<u128> {
    position_in_group(group, item.into()).0..=position_in_group(group, u128::MAX).0
}

/// Extracts the group's number, such as a merchant's id, from a table key that
/// [`position_in_group`] built.
pub(crate) fn group_of_position(at: Position) -> Position {
    Position(at.0 >> 96)
}

/// Adds `units` to the daily total `used`, which is first reset if `day` is no longer the current
/// UTC day. If the new total would exceed `limit`, adds nothing and returns false.
pub(crate) fn try_add_to_daily_total(
    day: &mut u64,
    used: &mut u64,
    now_ms: u64,
    units: u64,
    limit: u64,
) -> bool {
    if *day != now_ms / DAY_MS {
        *day = now_ms / DAY_MS;
        *used = 0;
    }

    used.checked_add(units)
        .filter(|total| *total <= limit)
        .map(|total| *used = total)
        .is_some()
}

/// Returns `units × part ÷ whole`, rounded down, or 0 if `whole` is 0. `part` must not exceed `whole`.
pub(crate) fn mul_div_floor(units: u64, part: u64, whole: u64) -> u64 {
    u128::from(units)
        .saturating_mul(part.into())
        .checked_div(whole.into())
        .unwrap_or(0) as u64
}

/// Returns a fraction of `units`, rounded down. The module parameter `bps` gives the fraction in
/// basis points.
pub(crate) fn share_by_parameter(
    context: &Context<'_, '_>,
    units: u64,
    bps: &ModuleParameter,
) -> u64 {
    mul_div_floor(units, context.parameter(bps), BPS)
}

/// Like [`Context::transfer`], but does nothing for 0 units.
pub(crate) fn transfer_if_nonzero(
    context: &mut Context<'_, '_>,
    from: &AccountId,
    to: &AccountId,
    asset: AssetId,
    units: u64,
) -> Outcome {
    if units > 0 {
        Ok(context.transfer((from, to), asset, units)?)
    } else {
        Ok(())
    }
}

/// Counts the deadlines for which more than half of the allowed time has passed by `now_ms`.
/// `period_s` is the allowed time, in seconds.
pub(crate) fn count_deadlines_past_halfway(
    deadlines_ms: &[u64],
    period_s: u64,
    now_ms: u64,
) -> usize {
    let soon_ms = now_ms.saturating_add(period_s.saturating_mul(500));
    deadlines_ms
        .iter()
        .filter(|at_ms| **at_ms < soon_ms)
        .count()
}
