//! The tables of the credentials module, and what a credential signs.

use wmall_ledger::TableKey;

use crate::modules::prelude::*;

/// The issuers, by account.
pub const ISSUERS: Table<AccountId, Issuer> = Table::new(CREDENTIALS_MODULE, "issuers");
/// The accounts that have applied to an issuer, at [`holder_position`].
pub const HOLDERS: Table<Position, Holder> = Table::new(CREDENTIALS_MODULE, "holders");
/// The issuers that have replaced their key under protocol 6. The certificates in [`HOLDERS`] do not
/// say which key has signed them, so only their copies in [`PLAIN_CERTIFICATES`] count for these issuers.
pub(super) const REKEYED_ISSUERS: Table<AccountId, ()> = Table::new(CREDENTIALS_MODULE, "rekeyed");
/// The certificates that carry no signature, keyed by issuer, issuer's key and holder. Replacing
/// the issuer's key therefore invalidates them. Needs protocol 4.
pub(super) const PLAIN_CERTIFICATES: Table<
    (AccountId, Vec<u8>, AccountId),
    Vec<WeeklyCertificate>,
> = Table::new(CREDENTIALS_MODULE, "plain");
/// The purposes: contexts, such as a shop or a poll, in which each credential holder has one
/// pseudonym.
pub const PURPOSES: Table<PurposeId, Purpose> = Table::new(CREDENTIALS_MODULE, "purposes");
/// The pseudonym that an account has enrolled for a purpose.
pub(super) const SESSIONS: Table<(PurposeId, AccountId), Vec<u8>> =
    Table::new(CREDENTIALS_MODULE, "sessions");
/// The latest enrolment of each pseudonym, by purpose and pseudonym.
pub(super) const PSEUDONYMS: Table<(PurposeId, Vec<u8>), Enrolment> =
    Table::new(CREDENTIALS_MODULE, "pseudonyms");

/// See [`REKEYED_ISSUERS`].
pub(super) fn has_replaced_key(
    state: &impl StateSource,
    issuer: &AccountId,
) -> StateReadResult<bool> {
    Ok(state.is_active(Rule::Recounts)? && state.entry(&REKEYED_ISSUERS, issuer)?.is_some())
}

const WEEK_MS: u64 = 7 * DAY_MS;
/// The time from the preceding Monday to the Unix epoch, which was a Thursday. Adding it makes
/// weeks start on Monday.
const MONDAY_TO_EPOCH_MS: u64 = 3 * DAY_MS;

/// Returns the number of the week that contains a time. Weeks start on Monday at 00:00 UTC.
pub fn week_of(time_ms: u64) -> u64 {
    time_ms.saturating_add(MONDAY_TO_EPOCH_MS) / WEEK_MS
}

/// Returns the time at which a week ends.
pub fn end_of_week(week: u64) -> u64 {
    week.saturating_add(1)
        .saturating_mul(WEEK_MS)
        .saturating_sub(MONDAY_TO_EPOCH_MS)
}

/// Returns the header of an issuer's credentials on a chain.
pub fn header(chain: &[u8; 32], issuer: &AccountId) -> Vec<u8> {
    encode(&("wmall 2026 credential v1", chain, issuer))
}

/// Returns the messages that a credential's BBS signature covers: the week number, followed by the
/// attribute values. A hidden value is `None`.
pub fn messages<'a>(
    week: u64,
    values: impl Iterator<Item = Option<&'a String>>,
) -> Vec<Option<Vec<u8>>> {
    [Some(encode(&week))]
        .into_iter()
        .chain(values.map(|value| value.map(|text| text.clone().into_bytes())))
        .collect()
}

/// Returns a holder's key in [`HOLDERS`].
pub fn holder_position(issuer: &AccountId, holder: &AccountId) -> Position {
    Position(u128::from_be_bytes((*issuer, *holder).suffix()))
}

/// An account that certifies attributes. All its holders share one key and one list of attributes,
/// so they look alike. The attributes never change; the key can be replaced from protocol 4 on.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CredentialIssuer")]
pub struct Issuer {
    /// Its BBS public key.
    #[serde(with = "Base64")]
    pub key: Vec<u8>,
    /// Names of 1 to 8 attributes, such as `level`.
    pub attributes: Vec<String>,
}

/// A holder's attributes for one week.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct WeeklyCertificate {
    /// The holder.
    pub holder: AccountId,
    /// The current week or the next; see [`week_of`].
    pub week: u64,
    /// A value for each attribute of the issuer.
    pub values: Vec<String>,
    /// The issuer's signature. It is useless without the holder's secret. From protocol 4 on it can be empty: such a
    /// certificate needs no application, and verifies only the holder's own account.
    #[serde(with = "Base64")]
    pub signature: Vec<u8>,
}

/// An account's application to an issuer. It cannot be replaced, so the account has one pseudonym for each purpose.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Holder {
    /// The issuer.
    pub issuer: AccountId,
    /// The holder.
    pub account: AccountId,
    /// The commitment to the holder's secret.
    pub request: Vec<u8>,
    /// That secret, encrypted by the holder for itself.
    pub backup: Vec<u8>,
    /// The holder's certificates: at most two, for different weeks.
    pub certificates: Vec<WeeklyCertificate>,
}

/// Identifies a purpose.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct PurposeId {
    /// The account that opened it, and receives its payments.
    pub owner: AccountId,
    /// Its name, of 1 to 64 bytes.
    pub name: String,
}

impl PurposeId {
    /// Returns the context from which holders' pseudonyms are derived.
    pub fn context(&self, chain: &[u8; 32]) -> Vec<u8> {
        encode(&("wmall 2026 purpose v1", chain, self))
    }
}

/// A payment to each pseudonym when it first enrols for a purpose. The holder then need not fund
/// its anonymous account from a known account, which would link the two.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Allowance {
    /// The asset.
    pub asset: AssetId,
    /// Units for each pseudonym.
    #[serde(with = "Decimal")]
    pub units: u64,
    /// Units that remain for future pseudonyms.
    #[serde(with = "Decimal")]
    pub budget: u64,
}

/// The rules of a purpose.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct PurposeTerms {
    /// The issuer whose credentials are accepted.
    pub issuer: AccountId,
    /// For each attribute of the issuer, the value that a holder must disclose, or null if it stays hidden.
    pub requires: Vec<Option<String>>,
    /// When the purpose closes, in milliseconds since the Unix epoch.
    pub until_ms: u64,
    /// The options of a poll: none, or 2 to 16.
    pub options: Vec<String>,
    /// What each new pseudonym is paid.
    pub allowance: Option<Allowance>,
}

/// A context in which each holder has one pseudonym, such as a shop or a poll.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Purpose {
    /// Its rules.
    pub terms: PurposeTerms,
    /// Number of pseudonyms.
    pub enrolled: u64,
    /// The votes for each option.
    pub votes: Vec<u64>,
}

#[derive(Encode, Decode)]
pub(super) struct Enrolment {
    /// The only account that acts for the pseudonym.
    pub(super) session: AccountId,
    pub(super) week: u64,
    pub(super) has_voted: bool,
}
