//! The keys module: replaces an account's signing keys.

use bincode::{Decode, Encode};
use wmall_ledger::{Body, Context};
use wmall_rbft::PublicKey;

use crate::{Code, Module, body};

/// Replaces the sender's keys. Pending transactions that rely on the previous keys become invalid.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetKeys {
    /// The new keys: 1 to 16, in strictly ascending order.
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
    type Act = SetKeys;

    fn run(SetKeys { keys, threshold }: SetKeys, context: &mut Context<'_, '_>) -> Result<(), Code> {
        context.set_keys(keys, threshold).map_err(|_| Code::BadKeys)
    }
}
