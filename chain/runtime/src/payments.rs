//! The payments module: transfers and issues with a memo and a reference, and holds between accounts.
//!
//! A reference counts once per sender. Sending the same action again succeeds without an effect, so a caller that
//! lost a response can simply retry. A failed action does not use up its reference.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::{Decimal, Hexadecimal, MaybeDecimal};
use wmall_ledger::{
    AccountId, AssetId, Body, Context, HOLDS, Hold, HoldTerms, ModuleParameter, Position, Reader, Receipt,
    StateError, Table, TransactionId, decode, encode, held,
};

use crate::audience::Audience;
use crate::codes::{Code, Failure};
use crate::issuers::check_issuer;
use crate::module::{Module, NoDue, NoSection, body, call, decoded, emit, is_text, require};
use crate::point::DAY_MS;

/// Maximum length of a memo in bytes.
pub const MAX_MEMO: usize = 256;
/// Maximum length of a reference in bytes.
pub const MAX_REFERENCE: usize = 128;
/// The references that have been used, by sender and text.
pub const REFERENCES: Table<(AccountId, String), Referenced> = Table::new(Payments::NUMBER, "references");

/// Maximum number of holds in the response to a query.
const PAGE: usize = 1000;
pub(crate) const REFERENCE_RULE: &str = "a reference has 1 to 128 bytes, without control characters";
const REFERENCE_USED: Failure = Failure(700);
const NOT_PAYEE: Failure = Failure(701);
const MAX_HOLD_DAYS: ModuleParameter = ModuleParameter {
    name: "payments.max_hold_days",
    about: "Maximum duration of a hold, in days",
    default: 30,
    range: (1, 3660),
    since: 2,
};

/// The text that accompanies a payment. Both parts are optional, and have no control characters.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Note {
    /// Free text of at most [`MAX_MEMO`] bytes. Everyone who can read the chain can read it.
    pub memo: String,
    /// The sender's own id for the payment, of at most [`MAX_REFERENCE`] bytes.
    pub reference: String,
}

/// An action of the payments module. Every amount is at least 1 unit.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "PaymentsAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Transfers `units` of `asset` from the sender to `to`.
    Transfer {
        asset: AssetId,
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        note: Note,
    },
    /// Issues new `units` to `to`. Only the asset's issuer may do this.
    Issue {
        asset: AssetId,
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        note: Note,
    },
    /// Reserves `units` of the sender for the payee `to`, for `duration_ms` milliseconds.
    Hold {
        asset: AssetId,
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        duration_ms: u64,
        note: Note,
    },
    /// Pays `units` of a hold to its payee, who must be the sender, and returns the rest to its payer.
    Capture {
        #[serde(with = "Decimal")]
        hold: u64,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// Returns all units of a hold to its payer. Only its payee may do this.
    Void {
        #[serde(with = "Decimal")]
        hold: u64,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body::<Payments>(self)
    }

    /// Returns the action's memo and reference, if it can have them.
    pub fn note(&self) -> Option<&Note> {
        match self {
            Self::Transfer { note, .. } | Self::Issue { note, .. } | Self::Hold { note, .. } => Some(note),
            Self::Capture { .. } | Self::Void { .. } => None,
        }
    }

    /// Returns the hash that a retry must match.
    pub fn content(&self) -> [u8; 32] {
        content_of(self)
    }
}

/// Returns the hash of what a reference stands for.
pub(crate) fn content_of(value: &impl Encode) -> [u8; 32] {
    blake3::derive_key("wmall 2026 reference v1", &encode(value))
}

/// The first use of a reference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Referenced {
    /// See [`Act::content`].
    #[serde(with = "Hexadecimal")]
    pub content: [u8; 32],
    /// The transaction that used the reference.
    pub transaction: TransactionId,
    /// Height of its block.
    pub height: u64,
    /// The id of the hold that it placed, if any.
    #[serde(with = "MaybeDecimal")]
    pub hold: Option<u64>,
}

impl Referenced {
    /// Returns the first use if `receipt` belongs to a retry that had no effect.
    pub fn repeated_by(receipt: &Receipt) -> Option<Self> {
        let event = receipt.events.iter().find(|event| event.module == Payments::NUMBER)?;
        decode(&event.data).ok().map(|Event::Repeated(first)| first)
    }
}

#[derive(Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "PaymentsEvent")]
pub(crate) enum Event {
    /// The action had been executed before, so this transaction had no effect.
    Repeated(Referenced),
}

/// An open hold with its id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
pub struct OpenHold {
    /// Id of the hold.
    #[serde(with = "Decimal")]
    pub id: u64,
    /// What it reserves.
    #[serde(flatten)]
    pub terms: HoldTerms,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "PaymentsQuery")]
pub(crate) enum Query {
    /// The first use of a sender's reference.
    Reference { sender: AccountId, reference: String },
    /// Up to 1,000 open holds, starting at an id.
    Holds {
        #[serde(with = "Decimal")]
        from: u64,
    },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "PaymentsResponse")]
pub(crate) enum Response {
    Reference(Option<Referenced>),
    Holds(Vec<OpenHold>),
}

/// Executes an action, and returns the id of the hold that it places.
fn apply(act: &Act, context: &mut Context<'_, '_>) -> Result<Option<u64>, Failure> {
    let sender = context.sender;
    match *act {
        Act::Transfer { units: 0, .. }
        | Act::Issue { units: 0, .. }
        | Act::Hold { units: 0, .. }
        | Act::Capture { units: 0, .. } => {
            return Err(context.reject(Code::OutOfBounds, "the amount must be at least 1 unit").into());
        }
        Act::Transfer { asset, to, units, .. } => context.transfer((&sender, &to), asset, units)?,
        Act::Issue { asset, to, units, .. } => {
            check_issuer(asset, context)?;
            context.issue(&to, asset, units)?;
        }
        Act::Hold { asset, to, units, duration_ms, .. } => {
            let days = context.parameter(&MAX_HOLD_DAYS);
            if !(1..=days.saturating_mul(DAY_MS)).contains(&duration_ms) {
                let reason = format!("a hold must last between 1 ms and {days} days");
                return Err(context.reject(Code::OutOfBounds, reason).into());
            }
            let until_ms = context.time.plus(duration_ms).0;
            return Ok(Some(context.place_hold(HoldTerms {
                payer: sender,
                payee: to,
                asset,
                units,
                until_ms,
            })?));
        }
        Act::Capture { hold, .. } | Act::Void { hold } if context.hold(hold)?.payee != sender => {
            return Err(NOT_PAYEE);
        }
        Act::Capture { hold, units } => context.capture(hold, units)?,
        Act::Void { hold } => context.void(hold)?,
    }
    Ok(None)
}

/// Runs `first_use` and stores the sender's reference, unless it has been used.
fn use_reference(
    context: &mut Context<'_, '_>,
    (reference, content): (String, [u8; 32]),
    first_use: impl FnOnce(&mut Context<'_, '_>) -> Result<Option<u64>, Failure>,
) -> Result<(), Failure> {
    let key = (context.sender, reference);
    match context.get(&REFERENCES, &key) {
        Some(first) if first.content == content => emit::<Payments>(context, &Event::Repeated(first)),
        Some(_) => return Err(REFERENCE_USED),
        None => {
            let hold = first_use(context)?;
            let first = Referenced { content, transaction: context.id, height: context.sequence.0, hold };
            context.put(&REFERENCES, &key, &first);
        }
    }
    Ok(())
}

/// Runs another module's action once per reference of the sender. A retry must have the same `content`. Without a
/// reference, the action runs every time.
pub(crate) fn once(
    context: &mut Context<'_, '_>,
    (reference, content): (&str, &Body),
    action: impl FnOnce(&mut Context<'_, '_>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    if reference.is_empty() {
        return action(context);
    }
    require(context, is_text(reference, MAX_REFERENCE), REFERENCE_RULE)?;
    let is_new = context.get(&REFERENCES, &(context.sender, reference.into())).is_none();
    call(context, Payments::NUMBER, &(reference, content_of(content)))?;
    if is_new { action(context) } else { Ok(()) }
}

pub(crate) struct Payments;

impl Module for Payments {
    const NUMBER: u16 = 7;
    const NAME: &'static str = "payments";
    const SINCE: u16 = 2;
    const PARAMETERS: &'static [ModuleParameter] = &[MAX_HOLD_DAYS];
    const ERRORS: &'static [(u16, &'static str)] = &[
        (REFERENCE_USED.0, "the sender has already used this reference for a different payment"),
        (NOT_PAYEE.0, "only the hold's payee may do this"),
    ];

    type Act = Act;
    type Due = NoDue;
    type Event = Event;
    type Query = Query;
    type Response = Response;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        let Note { memo, reference } = act.note().cloned().unwrap_or_default();
        if [(&memo, MAX_MEMO), (&reference, MAX_REFERENCE)]
            .iter()
            .any(|(text, max)| !text.is_empty() && !is_text(text, *max))
        {
            let reason = format!(
                "a memo has at most {MAX_MEMO} bytes and a reference {MAX_REFERENCE}, without control characters"
            );
            return Err(context.reject(Code::OutOfBounds, reason).into());
        }
        if reference.is_empty() {
            return apply(&act, context).map(drop);
        }
        use_reference(context, (reference, act.content()), |context| apply(&act, context))
    }

    /// Uses a reference of the sender for any other module; see [`once`].
    fn serve(_: u16, request: &[u8], context: &mut Context<'_, '_>) -> Result<(), Failure> {
        use_reference(context, decoded(request)?, |_| Ok(None))
    }

    fn describe(act: &Act) -> String {
        let mut text = match act {
            Act::Transfer { asset, to, units, .. } => format!("{units} units of asset {asset} to {to}"),
            Act::Issue { asset, to, units, .. } => format!("{units} new units of asset {asset} for {to}"),
            Act::Hold { asset, to, units, .. } => {
                format!("a hold of {units} units of asset {asset} for {to}")
            }
            Act::Capture { hold, units } => format!("{units} units of hold {hold} captured"),
            Act::Void { hold } => format!("hold {hold} voided"),
        };
        let parts =
            act.note().into_iter().flat_map(|note| [("memo", &note.memo), ("reference", &note.reference)]);
        text.extend(
            parts.filter(|(_, part)| !part.is_empty()).map(|(name, part)| format!(", {name} {part:?}")),
        );
        text
    }

    fn audience(query: &Query) -> Audience {
        match *query {
            Query::Reference { sender, .. } => Audience::Account(sender),
            Query::Holds { .. } => Audience::Auditors,
        }
    }

    fn query(query: Query, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match query {
            Query::Reference { sender, reference } => {
                Response::Reference(state.get(&REFERENCES, &(sender, reference))?)
            }
            Query::Holds { from } => {
                let open = |(id, hold): (Position, Hold)| OpenHold { id: id.0 as u64, terms: hold.terms };
                Response::Holds(
                    state.scan(&HOLDS, from.into()..=u64::MAX.into(), PAGE)?.into_iter().map(open).collect(),
                )
            }
        })
    }

    /// The account of the holds covers all open holds. Anyone can add to its balance with a transfer.
    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        let mut sums = BTreeMap::<AssetId, u64>::new();
        for (_, Hold { terms, .. }) in state.scan(&HOLDS, 0..=u64::MAX.into(), usize::MAX)? {
            let sum = sums.entry(terms.asset).or_default();
            *sum = sum.saturating_add(terms.units);
        }
        for (asset, sum) in sums {
            if state.holding(&held(), asset)?.map_or(0, |holding| holding.balance) < sum {
                return Ok(Some(format!("the holds of asset {asset} are not covered")));
            }
        }
        Ok(None)
    }

    fn named(act: Act) -> Vec<AccountId> {
        match act {
            Act::Transfer { to, .. } | Act::Issue { to, .. } | Act::Hold { to, .. } => vec![to],
            Act::Capture { .. } | Act::Void { .. } => Vec::new(),
        }
    }

    fn outgoing(act: &Act, of: AssetId) -> u64 {
        match *act {
            Act::Transfer { asset, units, .. } | Act::Hold { asset, units, .. } if asset == of => units,
            _ => 0,
        }
    }
}
