//! Structured descriptions of actions and events. Each is a template with typed arguments, so that
//! a front end can translate the words and format amounts and accounts in its own way.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::Decimal;
use wmall_ledger::{AccountId, AssetId, show_key};
use wmall_rbft::{PublicKey, Time};

/// A typed value, such as an amount or an account, that fills a placeholder in the template of a
/// `Message`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Part {
    /// Text that a user wrote. Never translate or interpret it.
    Text(String),
    /// A key or a hash.
    Id(String),
    /// A count or a serial number, such as an order number.
    Number(#[serde(with = "Decimal")] u64),
    /// An amount in the smallest unit of an asset.
    Amount {
        asset: AssetId,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// An amount in the smallest unit of a merchant's points.
    Points {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// An amount or a price that carries its own number of decimals and unit name. The protocol
    /// fixes both, so no asset needs to be looked up.
    Quantity {
        #[serde(with = "Decimal")]
        units: u64,
        decimals: u8,
        unit: String,
    },
    /// A share in basis points.
    Share(u16),
    /// An account.
    Account(AccountId),
    /// An asset.
    Asset(AssetId),
    /// Milliseconds since the Unix epoch.
    Time(u64),
    /// A nested message, whose template can be translated separately.
    Phrase(Message),
    /// A list of values. The English rendering separates them with commas.
    List(Vec<Part>),
}

/// A sentence or phrase. To translate it, replace its template.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Message {
    /// English text with a `{name}` placeholder for each argument. It never contains user input.
    pub template: Cow<'static, str>,
    /// The values, by name.
    pub arguments: BTreeMap<String, Part>,
}

/// What an action does.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Description {
    /// The action in one sentence.
    pub sentence: Message,
    /// Further values that the signer agrees to, such as `memo` and `reference`.
    pub notes: Vec<(&'static str, Part)>,
}

/// Builds a [`Message`]. Arguments are named as in `format!`, which also checks them against the template.
macro_rules! message {
    ($template:literal $(, $name:ident $(= $value:expr)?)* $(,)?) => {{
        const _: fn() = || { let _ = format_args!($template $(, $name = 0)*); };
        let arguments = [$((stringify!($name).into(), { $(let $name = $value;)? Part::from($name) })),*];
        Message { template: $template.into(), arguments: arguments.into() }
    }};
}

/// Builds a [`Description`]. The template may start with a verb in the imperative and the past tense: `[Send|Sent]`.
macro_rules! say {
    ($($message:tt)*) => { Description { sentence: message!($($message)*), notes: Vec::new() } };
}

pub(crate) use {message, say};

macro_rules! parts_from {
    ($($source:ty => $convert:expr,)*) => {$(
        impl From<$source> for Part {
            fn from(value: $source) -> Self {
                $convert(value)
            }
        }

        impl From<&$source> for Part {
            fn from(value: &$source) -> Self {
                value.clone().into()
            }
        }
    )*};
}

parts_from! {
    String => Part::Text,
    [u8; 32] => |hash| Part::Id(blake3::Hash::from_bytes(hash).to_string()),
    u8 => |number| Part::Number(number as u64),
    u16 => |number| Part::Number(number as u64),
    u32 => |number| Part::Number(number as u64),
    usize => |number| Part::Number(number as u64),
    u64 => Part::Number,
    AccountId => Part::Account,
    AssetId => Part::Asset,
    Time => |Time(ms)| Part::Time(ms),
    Message => Part::Phrase,
}

pub(crate) fn describe_amount(asset: &AssetId, units: &u64) -> Part {
    Part::Amount {
        asset: *asset,
        units: *units,
    }
}

pub(crate) fn describe_merchant_points(merchant: &AccountId, units: &u64) -> Part {
    Part::Points {
        merchant: *merchant,
        units: *units,
    }
}

/// Formats units with all of an asset's decimals.
pub fn show_amount(units: u64, decimals: u8) -> String {
    let digits = format!(
        "{units:0>width$}",
        width = usize::from(decimals).saturating_add(1)
    );
    let (whole, fraction) = digits.split_at(digits.len().saturating_sub(decimals.into()));
    if decimals == 0 {
        digits
    } else {
        format!("{whole}.{fraction}")
    }
}

/// Like [`show_amount`], without trailing zeros after the decimal point.
pub fn show_trimmed(units: u64, decimals: u8) -> String {
    let text = show_amount(units, decimals);
    if decimals == 0 {
        text
    } else {
        text.trim_end_matches('0').trim_end_matches('.').into()
    }
}

/// A callback with which a front end formats a `Part` in its own way. It returns `None` to use the
/// default format.
pub type Style<'a> = dyn FnMut(&Part) -> Option<String> + 'a;

impl Part {
    pub(crate) fn list(items: impl IntoIterator<Item: Into<Self>>) -> Self {
        Self::List(items.into_iter().map(Into::into).collect())
    }

    pub(crate) fn from_public_keys(keys: &[PublicKey]) -> Self {
        Self::list(keys.iter().map(|key| Self::Id(show_key(key))))
    }

    /// Returns the name of an enum's variant as a phrase.
    pub(crate) fn from_variant_name(variant: impl Serialize) -> Self {
        let name = serde_json::json!(variant)
            .as_str()
            .unwrap_or_default()
            .replace('_', " ");
        Self::Phrase(Message {
            template: name.into(),
            arguments: BTreeMap::new(),
        })
    }

    /// Renders the part as text. `style` can override the format of this part and of each nested
    /// part.
    pub fn render(&self, style: &mut Style<'_>) -> String {
        style(self).unwrap_or_else(|| match self {
            Self::Text(text) => format!("{text:?}"),
            Self::Id(id) => id.clone(),
            Self::Number(number) => number.to_string(),
            Self::Amount { asset, units } => format!("{units} units of asset {asset}"),
            Self::Points { merchant, units } => {
                format!("{units} units of the points of {}", merchant.address())
            }
            Self::Quantity {
                units,
                decimals,
                unit,
            } => format!("{} {unit}", show_trimmed(*units, *decimals)),
            Self::Share(bps) => format!("{}%", show_trimmed((*bps).into(), 2)),
            Self::Account(account) => account.address(),
            Self::Asset(asset) => format!("asset {asset}"),
            Self::Time(ms) => time::UtcDateTime::from_unix_timestamp((ms / 1000) as i64)
                .ok()
                .and_then(|at| {
                    at.format(&time::format_description::well_known::Rfc3339)
                        .ok()
                })
                .unwrap_or_else(|| format!("{ms} ms")),
            Self::Phrase(message) => message.render(style),
            Self::List(items) => {
                Vec::from_iter(items.iter().map(|item| item.render(style))).join(", ")
            }
        })
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.render(&mut |_| None))
    }
}

impl Message {
    /// Fills in the template. Each argument is substituted at most once, so a message from a faulty
    /// validator cannot expand without bound.
    pub fn render(&self, style: &mut Style<'_>) -> String {
        let mut unused = BTreeMap::from_iter(
            self.arguments
                .iter()
                .map(|(name, part)| (name.as_str(), part)),
        );

        let fill = |piece: &str| match piece.split_once('}') {
            Some((name, words)) => {
                unused
                    .remove(name)
                    .map(|part| part.render(style))
                    .unwrap_or_default()
                    + words
            }
            None => piece.into(),
        };
        self.template.split('{').map(fill).collect()
    }
}

impl Description {
    /// Adds a note, unless it is empty text.
    pub(crate) fn note(mut self, name: &'static str, value: impl Into<Part>) -> Self {
        self.notes.extend(
            Some((name, value.into())).filter(|(_, part)| *part != Part::Text(String::new())),
        );
        self
    }

    pub(crate) fn with_reference(self, reference: &String) -> Self {
        self.note("reference", reference)
    }

    /// Replaces a leading `[Send|Sent]` in the template with the imperative or the past tense.
    pub(super) fn with_verb_tense(mut self, is_past: bool) -> Self {
        if let Some((verbs, rest)) = self
            .sentence
            .template
            .strip_prefix('[')
            .and_then(|rest| rest.split_once(']'))
            && let Some((imperative, past)) = verbs.split_once('|')
        {
            self.sentence.template = [if is_past { past } else { imperative }, rest]
                .concat()
                .into();
        }
        self
    }

    /// Returns the text of a note, or an empty string.
    pub fn text(&self, name: &str) -> &str {
        match self.notes.iter().find(|(known, _)| *known == name) {
            Some((_, Part::Text(text))) => text,
            _ => "",
        }
    }

    /// Returns the sentence and the notes on one line.
    pub fn render(&self, style: &mut Style<'_>) -> String {
        let sentence = self.sentence.render(style);
        self.notes.iter().fold(sentence, |line, (name, part)| {
            format!("{line}, {name} {}", part.render(style))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn translation_reorders_arguments_and_keeps_user_text() {
        let name = String::from("{count} [a|b]\n茶");
        let mut sentence = say!("[Buy|Bought] {count} of {name}", count = 2u8, name)
            .with_verb_tense(true)
            .sentence;
        assert_eq!(sentence.template, "Bought {count} of {name}");

        sentence.template = "{name}：买了{count}个{count}".into();
        assert_eq!(
            sentence.render(&mut |_| None),
            r#""{count} [a|b]\n茶"：买了2个"#
        );
    }
}
