//! Decides what a row or a webhook means for the points of a sale.

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};
use wmall_chain_api::normalise_id;
use wmall_chain_runtime::payments::MAX_REFERENCE;

use crate::amount::Per;
use crate::error::quoted_excerpt;
use crate::language::tr;

/// What exports contain in place of a missing value.
const MISSING_VALUE_PLACEHOLDERS: [&str; 7] = ["", "-", "na", "n/a", "nan", "null", "none"];

/// Strips spreadsheet formatting from an id, and rejects an id that a spreadsheet has rounded.
/// `what` names the field in errors.
pub(crate) fn parse_id<'a>(what: &str, text: &'a str) -> Result<&'a str, String> {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let text = normalise_id(text);

    let is_rounded = text
        .to_ascii_uppercase()
        .split_once("E+")
        .is_some_and(|(before, power)| is_digits(power) && before.split(['.', ',']).all(is_digits));
    if is_rounded {
        return Err(tr!(
            "the {} {} is a number that a spreadsheet has rounded",
            what,
            quoted_excerpt(text)
        ));
    }

    if text.len() > MAX_REFERENCE || text.contains(char::is_control) {
        return Err(tr!(
            "the {} {} has more than {} bytes, or a control character",
            what,
            quoted_excerpt(text),
            MAX_REFERENCE
        ));
    }

    Ok(text)
}

/// Returns a member number in the form that is hashed, or `None` if the text stands for no member.
///
/// # Errors
///
/// Returns the reason if the text cannot be a member number.
pub fn member_number(text: &str) -> Result<Option<&str>, String> {
    parse_id("member", text).map(|id| {
        Some(id).filter(|id| {
            !MISSING_VALUE_PLACEHOLDERS
                .iter()
                .any(|missing| id.eq_ignore_ascii_case(missing))
        })
    })
}

pub(crate) fn parse_reference(text: &str) -> Result<&str, String> {
    Some(parse_id("reference", text)?)
        .filter(|id| !id.is_empty())
        .ok_or_else(|| "the reference is empty".into())
}

/// Whether a field that is blank by default has a value, such as the time of a cancellation.
pub(crate) fn is_flag_set(text: &str) -> bool {
    !MISSING_VALUE_PLACEHOLDERS
        .iter()
        .chain(&["0", "/", "false", "no", "否"])
        .any(|blank| text.eq_ignore_ascii_case(blank))
}

/// The meaning of a status. If a row has two statuses, the later variant takes precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) enum SaleStatus {
    Paid,
    /// A partly refunded sale. A separate field holds the refunded amount.
    PartlyRefunded,
    /// A sale that was refunded in full.
    Refunded,
    /// A refund. The amount is the refunded amount.
    Refund,
    Unpaid,
    Void,
}

impl SaleStatus {
    /// Returns the status of a sale that is also marked as cancelled.
    pub(crate) fn after_cancellation(self) -> Self {
        match self {
            // Unlike a void, a refund uses up the reference, in case the payment is reported later.
            Self::Paid | Self::PartlyRefunded | Self::Refunded => Self::Refunded,
            Self::Refund | Self::Unpaid | Self::Void => Self::Void,
        }
    }
}

/// How a [`Sale`] takes points back.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Refund {
    /// The number of the sale's points that the customer keeps after all refunds so far.
    Leaves(u64),
    /// A single refund of the sale whose reference is `sale`. If `sale` is `None`, the refund has
    /// the same reference as its sale. `ordinal` numbers refunds of the same size, so that they are
    /// not taken for duplicates.
    Of { sale: Option<String>, ordinal: u32 },
}

/// A sale or a refund. `M` is a member number, or its hash.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize, Deserialize)]
pub(crate) struct Sale<M> {
    pub(crate) reference: String,
    pub(crate) member: Option<M>,
    /// Whole points, negative for a refund.
    pub(crate) points: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) refund: Option<Refund>,
}

impl<M> Sale<M> {
    /// Returns the reference of the underlying sale: the sale that a refund names, or else
    /// `reference`.
    pub(crate) fn sale_reference(&self) -> &str {
        if let Some(Refund::Of {
            sale: Some(sale), ..
        }) = &self.refund
        {
            sale
        } else {
            &self.reference
        }
    }

    pub(crate) fn has_effect(&self) -> bool {
        self.points != 0 || matches!(self.refund, Some(Refund::Leaves(_)))
    }
}

/// A parsed row or webhook, before its amounts are converted to points. Amounts have nine decimals.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct ParsedSale {
    pub(crate) reference: String,
    pub(crate) member: Option<String>,
    pub(crate) status: SaleStatus,
    pub(crate) amount: i128,
    /// The sum of the sale's refunds, with any sign.
    pub(crate) refunded: i128,
    /// The sale that a refund names.
    pub(crate) sale: Option<String>,
}

impl ParsedSale {
    fn refers_to_another_sale(&self) -> bool {
        self.sale
            .as_ref()
            .is_some_and(|sale| *sale != self.reference)
    }

    pub(crate) fn is_refund(&self) -> bool {
        match self.status {
            SaleStatus::Refund => true,
            SaleStatus::Paid => self.amount < 0 && self.sale.is_some(),
            SaleStatus::PartlyRefunded | SaleStatus::Refunded => {
                self.amount < 0 || self.refers_to_another_sale()
            }
            SaleStatus::Unpaid | SaleStatus::Void => false,
        }
    }

    pub(crate) fn into_sale(self, per: Per) -> Result<Sale<String>, String> {
        let points = per.points(self.amount)?;
        let (points, refund) = match self.status {
            _ if self.is_refund() => (
                -points.abs(),
                Some(Refund::Of {
                    sale: self.sale,
                    ordinal: 1,
                }),
            ),
            SaleStatus::Unpaid => (0, None),
            SaleStatus::Void => (0, Some(Refund::Leaves(0))),
            // Record the award and reverse it, instead of recording nothing. If the webhook for the
            // original payment arrives late, its reference is then already used, and it awards no
            // points.
            SaleStatus::Refunded => (points, Some(Refund::Leaves(0))),
            _ if self.refunded != 0 && self.amount > 0 => {
                let kept = per.points((self.amount - self.refunded.abs()).max(0))?;
                (points, Some(Refund::Leaves(kept.unsigned_abs())))
            }
            SaleStatus::PartlyRefunded => {
                return Err(
                    "the sale is partly refunded, but no field has the refunded amount".into(),
                );
            }
            _ if self.refers_to_another_sale() && self.amount > 0 => {
                return Err(
                    "it names an earlier sale as a refund does, but its amount is positive".into(),
                );
            }
            _ => (points, None),
        };

        Ok(Sale {
            reference: self.reference,
            member: self.member,
            points,
            refund,
        })
    }
}
