//! The imports that nearly every file of a module needs.

pub(crate) use bincode::{Decode, Encode};
pub(crate) use schemars::JsonSchema;
pub(crate) use serde::{Deserialize, Serialize};
pub(crate) use wmall_ledger::json::{Base64, Decimal, Hexadecimal, MaybeDecimal};
pub(crate) use wmall_ledger::{
    AccountId, AssetId, Body, Context, Fault, Key, ModuleParameter, Position, Priority, Reader,
    Receipt, Rule, StateError, Table, TransactionId, decode, encode, pot,
};
pub(crate) use wmall_rbft::{PublicKey, Time};

pub(crate) use super::audience::{Audience, Visibility};
pub(crate) use super::description::{
    Description, Message, Part, describe_amount, describe_merchant_points, message, say,
};
pub(crate) use super::error::{Code, Failure, Outcome, ResultCode, errors};
pub(crate) use super::helpers::*;
pub(crate) use super::module::{
    Action, AnyTable, Electorate, Module, ModuleQuery, NoQuery, NoScheduledAction, NoSection,
    parameters,
};
pub(crate) use super::positions::{ModuleAccount, NoPositions, OpenPosition, Positions};
pub(crate) use super::source::{StateReadResult, StateSource};
