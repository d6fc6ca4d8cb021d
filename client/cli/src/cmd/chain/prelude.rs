//! Imports shared by the commands of the business domains: accounts, amounts, transactions and
//! decisions.

pub(crate) use crate::cmd::chain::account::{
    AccountOf, Recipient, SignArgs, id_of, load, parse_account,
};
pub(crate) use crate::cmd::chain::amount::{AssetOf, Labels, parse_amount, show_amount};
pub(crate) use crate::cmd::chain::council::{DecisionFile, propose};
pub(crate) use crate::cmd::chain::transaction::{ExecuteArgs, execute};
pub(crate) use crate::cmd::prelude::*;
