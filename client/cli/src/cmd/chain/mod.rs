//! `wmall chain`: accounts, transactions, blocks and governance.

pub(crate) mod account;
pub(crate) mod allowance;
pub(crate) mod amount;
pub(crate) mod asset;
pub(crate) mod commands;
pub(crate) mod council;
pub(crate) mod draft;
pub(crate) mod export;
pub(crate) mod genesis;
pub(crate) mod history;
pub(crate) mod hold;
pub(crate) mod init;
pub(crate) mod key;
pub(crate) mod party;
pub(crate) mod payment;
pub(crate) mod positions;
pub(crate) mod prelude;
pub(crate) mod protected_key;
pub(crate) mod receipt;
mod recovery;
pub(crate) mod status;
mod token;
pub(crate) mod transaction;
pub(crate) mod validator;
pub(crate) mod verify;
