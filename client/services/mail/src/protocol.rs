//! The calls of the mailbox service, as JSON.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::AccountId;
use wmall_ledger::json::Base64;

use crate::envelope::Envelope;

/// A conversation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Thread {
    /// A conversation with the given account that is not about an order.
    With(AccountId),
    /// Between the buyer and the shop of the order with this number.
    Order(u64),
}

/// How an account treats another account's messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Relation {
    /// The messages are accepted.
    Follow,
    /// The messages are rejected.
    Block,
    /// The default rules apply.
    Neutral,
}

/// The accounts that an account follows or blocks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Contacts {
    /// The followed accounts, which may send messages to the owner.
    pub following: BTreeSet<AccountId>,
    /// The blocked accounts, whose messages are rejected.
    pub blocked: BTreeSet<AccountId>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct EnvelopePage {
    pub(crate) envelopes: Vec<Envelope>,
    pub(crate) next: Option<String>,
}

/// The body of a request to `/app/mail`. `account` is the caller's own account, or the shop that
/// the caller works for.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Call {
    /// Stores a message for its sender and its recipient.
    Send(Envelope),
    /// Returns up to 50 messages, newest first, of one thread or of all.
    List {
        account: AccountId,
        thread: Option<Thread>,
        after: Option<String>,
    },
    /// Stores a message of a disputed order for an arbiter.
    Disclose {
        account: AccountId,
        arbiter: AccountId,
        envelope: Envelope,
    },
    /// Returns the caller's contacts.
    Contacts,
    /// Follows or blocks an account.
    Relate {
        other: AccountId,
        relation: Relation,
    },
    /// Returns up to 1,000 of the caller's followers.
    Followers { after: Option<AccountId> },
    /// Stores the caller's sealed delivery address for a shop, before the order.
    PutAddress {
        merchant: AccountId,
        #[serde(with = "Base64")]
        data: Vec<u8>,
    },
    /// Returns the sealed address of an order to one of its parties, or null.
    Address { order: u64 },
    /// Deletes an order's sealed address, once the order is shipped or finished. Returns whether
    /// the address existed.
    ForgetAddress { order: u64 },
}
