//! Turns a sale into an entry of the ledger.

use std::sync::Arc;

use wmall_chain_api::{KeyFile, MemberSecret};
use wmall_chain_runtime::payments::MAX_REFERENCE;
use wmall_chain_runtime::points::{Change, Customer, Entry, MemberId, Program};
use wmall_client::{ChainClient, RecordError, Recording};

use crate::error::quoted;

/// What exports contain in place of a missing value.
const MISSING: [&str; 7] = ["", "-", "na", "n/a", "nan", "null", "none"];

/// Undoes what spreadsheets add to an id, and rejects one that they have rounded.
pub(crate) fn id<'a>(what: &str, text: &'a str) -> Result<&'a str, String> {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let text = text.trim();
    let text = text.strip_prefix("=\"").and_then(|rest| rest.strip_suffix('"')).unwrap_or(text);
    let text = text.strip_prefix('\'').unwrap_or(text).trim();
    let is_rounded = text
        .to_ascii_uppercase()
        .split_once("E+")
        .is_some_and(|(before, power)| is_digits(power) && before.split(['.', ',']).all(is_digits));
    if is_rounded {
        return Err(format!("the {what} {} is a number that a spreadsheet has rounded", quoted(text)));
    }
    if text.len() > MAX_REFERENCE || text.contains(char::is_control) {
        return Err(format!(
            "the {what} {} has more than {MAX_REFERENCE} bytes, or a control character",
            quoted(text)
        ));
    }
    let whole =
        text.split_once(['.', ',']).filter(|(whole, zeros)| is_digits(whole) && ["0", "00"].contains(zeros));
    Ok(whole.map_or(text, |(whole, _)| whole))
}

/// Returns a member number in the form that is hashed, or `None` if the text stands for no member.
///
/// # Errors
///
/// Returns the reason if the text cannot be a member number.
pub fn member_number(text: &str) -> Result<Option<&str>, String> {
    id("member", text)
        .map(|id| Some(id).filter(|id| !MISSING.iter().any(|missing| id.eq_ignore_ascii_case(missing))))
}

pub(crate) fn reference(text: &str) -> Result<&str, String> {
    Some(id("reference", text)?).filter(|id| !id.is_empty()).ok_or_else(|| "the reference is empty".into())
}

/// The means to record a merchant's sales.
pub struct Till {
    /// The connection to the ledger.
    pub chain: Arc<ChainClient>,
    /// The key of the merchant, or of its till staff.
    pub key: KeyFile,
    /// The merchant's points.
    pub program: Program,
    /// The secret whose fingerprint is in `program`.
    pub secret: MemberSecret,
}

impl Till {
    /// Returns the entry for whole `points`, which are negative for a refund.
    pub(crate) fn entry(&self, reference: String, member: MemberId, points: i64) -> Entry {
        let units = points.unsigned_abs().saturating_mul(10u64.saturating_pow(self.program.decimals.into()));
        let customer = Customer::Member(member);
        Entry {
            reference,
            change: if points < 0 {
                Change::Deduct { member, units }
            } else {
                Change::Award { customer, units }
            },
        }
    }

    pub(crate) async fn record(&self, entries: &[Entry]) -> Result<Recording, RecordError> {
        self.chain.record_entries(&self.key, self.program.merchant, entries).await
    }
}
