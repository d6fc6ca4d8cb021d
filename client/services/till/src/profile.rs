//! Source profiles: how one kind of till names its fields and statuses, and signs its webhooks.

use std::collections::BTreeMap;
use std::str::FromStr;

use serde::Deserialize;

use crate::error::quoted;
use crate::error::quoted_excerpt;
use crate::language::tr;
use crate::rows::normalise_name;
use crate::sale::{SaleStatus, member_number};

const BUILT_IN_PROFILES: [(&str, &str); 6] = [
    ("default", include_str!("../profiles/default.toml")),
    ("woocommerce", include_str!("../profiles/woocommerce.toml")),
    ("shopify", include_str!("../profiles/shopify.toml")),
    ("square", include_str!("../profiles/square.toml")),
    ("wechat", include_str!("../profiles/wechat.toml")),
    ("alipay", include_str!("../profiles/alipay.toml")),
];
/// The error values that a spreadsheet shows for a failed formula. `#N/A` is not treated as an
/// error: it is a lookup without a result, so the sale has no member.
const FORMULA_ERRORS: [&str; 7] = [
    "#REF!", "#VALUE!", "#NAME?", "#DIV/0!", "#NUM!", "#NULL!", "#ERROR!",
];

/// The fewest letters and digits by which a masked payer counts as a member.
const MIN_UNMASKED_CHARACTERS: usize = 5;

/// How to find a receipt's amount when several rows of an export have the same receipt reference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Lines {
    /// Each row has the amount of one item.
    Sum,
    /// Each row has the total of the receipt, or no amount.
    Once,
}

impl FromStr for Lines {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        match text {
            "sum" => Ok(Self::Sum),
            "once" => Ok(Self::Once),
            _ => Err("write sum or once"),
        }
    }
}

/// The words that a till uses for each status.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct StatusWords {
    paid: Vec<String>,
    partly_refunded: Vec<String>,
    refunded: Vec<String>,
    refund: Vec<String>,
    void: Vec<String>,
    unpaid: Vec<String>,
    /// Whether an unlisted status counts as paid. If so, a file's header may also omit the
    /// profile's optional columns.
    pub(crate) others_are_paid: bool,
    /// Whether a row with an unlisted status is skipped.
    pub(crate) others_are_unpaid: bool,
}

/// The header name of each column in a till's export file. `|` separates alternative names.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct FileFields {
    pub(crate) lines: Option<Lines>,
    pub(crate) reference: String,
    pub(crate) member: String,
    pub(crate) amount: String,
    pub(crate) status: Option<String>,
    #[serde(rename = "type")]
    pub(crate) kind: Option<String>,
    pub(crate) refunded: Option<String>,
    pub(crate) sale: Option<String>,
    pub(crate) refund_id: Option<String>,
    pub(crate) direction: Option<String>,
    pub(crate) cancelled: Option<String>,
    /// The roles whose columns a file may lack.
    #[serde(default)]
    pub(crate) optional: Vec<String>,
    /// The texts with which the summary below the rows can start.
    #[serde(default)]
    pub(crate) summary: Vec<String>,
    /// Whether a type that `[statuses]` does not list says nothing about its row.
    #[serde(default)]
    pub(crate) ignores_other_types: bool,
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SignatureEncoding {
    Hex,
    Base64,
}

/// The header and format of a webhook request's HMAC-SHA256 signature.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SignatureFormat {
    pub(crate) header: String,
    #[serde(default)]
    pub(crate) prefix: String,
    pub(crate) encoding: SignatureEncoding,
    #[serde(default)]
    pub(crate) covers_url: bool,
}

/// Paths in a JSON body. docs/business/guides/till.md describes each field.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WebhookFields {
    pub(crate) signature: SignatureFormat,
    pub(crate) ping: Option<String>,
    #[serde(default)]
    pub(crate) only: BTreeMap<String, String>,
    #[serde(default)]
    pub(crate) skip: BTreeMap<String, String>,
    pub(crate) reference: String,
    pub(crate) member: String,
    pub(crate) amount: String,
    pub(crate) minor_units_of: Option<String>,
    #[serde(default)]
    pub(crate) decimals: u8,
    pub(crate) status: Option<String>,
    pub(crate) refunded: Option<String>,
    /// The sale's amount in the currency of `refunded`.
    pub(crate) refunded_out_of: Option<String>,
    pub(crate) net: Option<String>,
    pub(crate) cancelled: Option<String>,
    pub(crate) sale: Option<String>,
}

/// How to read one kind of till. It is parsed from TOML.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Profile {
    #[serde(default)]
    guests: Vec<String>,
    /// Whether members are a payment provider's names for payers, which can be partly masked.
    #[serde(default)]
    pub(crate) members_are_payers: bool,
    #[serde(default)]
    pub(crate) statuses: StatusWords,
    pub(crate) file: Option<FileFields>,
    pub(crate) webhook: Option<WebhookFields>,
}

impl FromStr for Profile {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut profile: Self = toml::from_str(text).map_err(|why| why.to_string())?;
        let StatusWords {
            paid,
            partly_refunded,
            refunded,
            refund,
            void,
            unpaid,
            ..
        } = &mut profile.statuses;
        let mut seen = std::collections::BTreeSet::new();
        for word in [paid, partly_refunded, refunded, refund, void, unpaid]
            .into_iter()
            .flatten()
        {
            *word = normalise_name(word);
            if !seen.insert(word.clone()) {
                return Err(tr!("[statuses] lists {} twice", quoted(&word)));
            }
        }

        if profile
            .webhook
            .as_ref()
            .is_some_and(|fields| fields.decimals > 9)
        {
            return Err("`decimals` is at most 9".into());
        }
        Ok(profile)
    }
}

impl Default for Profile {
    #[expect(
        clippy::expect_used,
        reason = "the text is a constant, which the tests parse"
    )]
    fn default() -> Self {
        BUILT_IN_PROFILES[0]
            .1
            .parse()
            .expect("the default profile is valid")
    }
}

impl Profile {
    /// Returns the text of the profile `default`, `woocommerce`, `shopify`, `square`, `wechat` or `alipay`.
    pub fn built_in(name: &str) -> Option<&'static str> {
        BUILT_IN_PROFILES
            .into_iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(name))
            .map(|(_, text)| text)
    }

    /// Returns the member number, or `None` for a guest. Internal and unstable.
    #[doc(hidden)]
    pub fn member<'a>(&self, text: &'a str) -> Result<Option<&'a str>, String> {
        if FORMULA_ERRORS.contains(&text) {
            return Err(tr!(
                "the member {} is a spreadsheet's error",
                quoted_excerpt(text)
            ));
        }
        // A masked name, such as `*明`, fits too many people. A masked account keeps enough characters.
        if self.members_are_payers
            && text.contains('*')
            && text.bytes().filter(u8::is_ascii_alphanumeric).count() < MIN_UNMASKED_CHARACTERS
        {
            return Ok(None);
        }
        if !self.members_are_payers && text.contains("***") {
            return Err(tr!(
                "the member {} is masked, so several customers may share it",
                quoted_excerpt(text)
            ));
        }

        let is_guest = |number: &str| {
            number == "#N/A"
                || self
                    .guests
                    .iter()
                    .any(|guest| guest.eq_ignore_ascii_case(number))
        };
        Ok(member_number(text)?.filter(|number| !is_guest(number)))
    }

    pub(crate) fn unlisted_status(&self) -> SaleStatus {
        if self.statuses.others_are_unpaid {
            SaleStatus::Unpaid
        } else {
            SaleStatus::Paid
        }
    }

    /// Whether a sale's refunds are rounded as one sum. That holds for a source that can also report
    /// only the sum: in its webhook, or in another kind of bill.
    pub(crate) fn rounds_refund_totals(&self) -> bool {
        self.members_are_payers
            || self
                .webhook
                .as_ref()
                .is_some_and(|fields| fields.refunded.is_some() || fields.net.is_some())
    }

    /// Translates the till's word for a sale's status. If the profile does not list the word,
    /// returns `None` when [`Self::unlisted_status`] applies, and an error otherwise.
    pub(crate) fn parse_sale_status(&self, text: &str) -> Result<Option<SaleStatus>, String> {
        let StatusWords {
            paid,
            partly_refunded,
            refunded,
            refund,
            void,
            unpaid,
            others_are_paid,
            others_are_unpaid,
        } = &self.statuses;
        let word = normalise_name(text);

        let all = [
            (paid, SaleStatus::Paid),
            (partly_refunded, SaleStatus::PartlyRefunded),
            (refunded, SaleStatus::Refunded),
            (refund, SaleStatus::Refund),
            (void, SaleStatus::Void),
            (unpaid, SaleStatus::Unpaid),
        ];
        match all.into_iter().find(|(words, _)| words.contains(&word)) {
            None if !others_are_paid && !others_are_unpaid => Err(tr!(
                "the profile's [statuses] do not list {}",
                quoted_excerpt(text)
            )),
            found => Ok(found.map(|(_, status)| status)),
        }
    }
}
