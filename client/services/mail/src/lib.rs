//! Messages between customers, shops and members, encrypted end to end.
//!
//! A [`Mailbox`] seals and opens messages with an account's key. A [`MailService`], which the explorer runs, keeps the
//! ciphertexts in a bucket until they expire, and applies quotas and blocks. The chain is only the directory of keys.
//! docs/business/design/messages.md has the rules and the format.

#![warn(missing_docs)]

mod boxes;
mod envelope;
mod error;
mod mailbox;
mod protocol;
mod remote;
mod rules;
mod service;
mod shops;
mod sign_in;

pub use boxes::MESSAGES_PREFIX;
pub use envelope::{Envelope, MAX_TEXT};
pub use error::{MailCode, MailError};
pub use mailbox::{Letter, Letters, Mailbox};
pub use protocol::{Call, Contacts, Relation, Thread};
pub use remote::{ServiceUrl, parse_invitation};
pub use service::MailService;
pub use shops::ShopApplication;
pub use sign_in::{challenge, check_response, sign_challenge};
