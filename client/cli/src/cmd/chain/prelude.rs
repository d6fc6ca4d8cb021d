//! Imports shared by the commands of the business domains: accounts, amounts, transactions and
//! decisions.

pub(crate) use crate::cmd::chain::account::{
    AccountArg, Recipient, SignArgs, account_id_of, load_key_file, parse_account,
};
pub(crate) use crate::cmd::chain::amount::{AssetArg, AssetLabels, parse_amount, show_amount};
pub(crate) use crate::cmd::chain::council::{DecisionFileArgs, draft_and_save_decision};
pub(crate) use crate::cmd::chain::transaction::{ExecuteArgs, sign_and_send_transaction};
pub(crate) use crate::cmd::prelude::*;
