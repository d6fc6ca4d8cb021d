//! The keys module: replaces an account's signing keys.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;
use wmall_ledger::json::HexadecimalList;
use wmall_ledger::{AssetId, Body, Context, Reader, StateError};
use wmall_rbft::PublicKey;

use crate::codes::{Code, Failure};
use crate::module::{Module, NoDue, NoQuery, NoSection, body};

/// Replaces the sender's keys. Pending transactions that rely on the previous keys become invalid.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct SetKeys {
    /// The new keys: 1 to 16, in strictly ascending order.
    #[serde(with = "HexadecimalList")]
    pub keys: Vec<PublicKey>,
    /// Number of these keys that must sign.
    pub threshold: u8,
}

impl SetKeys {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body::<Keys>(self)
    }
}

pub(crate) struct Keys;

impl Module for Keys {
    const NUMBER: u16 = 3;
    const NAME: &'static str = "keys";
    const SINCE: u16 = 1;

    type Act = SetKeys;
    type Due = NoDue;
    type Event = ();
    type Query = NoQuery;
    type Response = ();
    type Section = NoSection;

    fn query(query: NoQuery, _: Reader<'_>) -> Result<(), StateError> {
        match query {}
    }

    fn describe(_: &SetKeys) -> String {
        "other keys for its account".into()
    }

    fn outgoing(_: &SetKeys, _: AssetId) -> u64 {
        u64::MAX
    }

    fn run(SetKeys { keys, threshold }: SetKeys, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        context.set_keys(keys, threshold).map_err(|_| Code::BadKeys.into())
    }
}
