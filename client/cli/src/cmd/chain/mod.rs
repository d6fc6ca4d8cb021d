//! `wmall chain`: accounts, transactions, blocks and governance.

pub(crate) mod account;
pub(crate) mod commands;
pub(crate) mod council;
pub(crate) mod export;
pub(crate) mod genesis;
pub(crate) mod history;
pub(crate) mod init;
pub(crate) mod key;
pub(crate) mod status;
pub(crate) mod transaction;
