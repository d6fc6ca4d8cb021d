//! The council module: sets the validators and the parameters of the next epoch.

use bincode::{Decode, Encode};
use wmall_ledger::{Body, Context, Parameters, REMEMBERED, council, decode, encode};
use wmall_rbft::{ChainId, Checker, Epoch, MAX_VALIDATORS, PublicKey, Signature, Signer, Zip215};

use crate::{Code, Module, body};

/// A readiness statement: a joining validator signs that it is following the chain, and gives its address.
/// Valid in the epoch that it names and the seven after it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Ready {
    /// The joining validator's public key.
    pub key: PublicKey,
    /// Epoch in which the statement was signed.
    pub epoch: Epoch,
    /// The validator's network address, as `HOST:PORT`.
    pub address: String,
    /// Signature by `key` over the hash of chain id, epoch and address (BLAKE3 `derive_key` with context
    /// `wmall 2026 ready v1`).
    pub signature: Signature,
}

impl Ready {
    /// Creates and signs a readiness statement. `signer` must hold the private key of `key`.
    pub fn sign(
        chain: &ChainId,
        epoch: Epoch,
        address: String,
        (key, signer): (PublicKey, &dyn Signer),
    ) -> Self {
        let signature = signer.sign(&Self::signed(chain, epoch, &address));
        Self { key, epoch, address, signature }
    }

    fn signed(chain: &ChainId, epoch: Epoch, address: &String) -> [u8; 32] {
        blake3::derive_key("wmall 2026 ready v1", &encode(&(chain.0.0, epoch, address)))
    }

    fn is_valid(&self, chain: &ChainId, now: Epoch) -> bool {
        let is_new = now.0.checked_sub(self.epoch.0).is_some_and(|age| age <= REMEMBERED);
        is_new && Zip215.check(&self.key, &Self::signed(chain, self.epoch, &self.address), &self.signature)
    }
}

/// An action of the council. It must be sent from the council's account (`wmall_ledger::council`).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Act {
    /// Sets the validators of the next epoch, and starts that epoch as soon as it is safe. Only one change is
    /// allowed per epoch.
    Membership {
        /// Keys of the new set in order of validator index: 4 to [`MAX_VALIDATORS`] distinct keys.
        keys: Vec<PublicKey>,
        /// A readiness statement from each key that is not yet a validator.
        joining: Vec<Ready>,
    },
    /// Sets the parameters of the next epoch, without starting one. If they are set more than once, the last
    /// ones apply.
    Parameters(Parameters),
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body::<Council>(self)
    }

    /// Decodes a transaction body, or returns `None` if it is not a council action.
    pub fn of(body: &Body) -> Option<Self> {
        (body.module == Council::NUMBER).then(|| decode(&body.payload).ok())?
    }
}

pub(crate) struct Council;

impl Module for Council {
    const NUMBER: u16 = 4;
    type Act = Act;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Code> {
        if context.sender != council() {
            return Err(Code::NotCouncil);
        }
        match act {
            Act::Membership { keys, joining } => change_members(keys, &joining, context),
            Act::Parameters(next) => context.change_parameters(&next).map_err(|_| Code::OutOfBounds),
        }
    }
}

fn change_members(
    keys: Vec<PublicKey>,
    joining: &[Ready],
    context: &mut Context<'_, '_>,
) -> Result<(), Code> {
    if keys.len() > MAX_VALIDATORS {
        return Err(
            context.reject(Code::OutOfBounds, format!("a chain has at most {MAX_VALIDATORS} validators"))
        );
    }
    let seats = context.seats();
    for key in keys.iter().filter(|key| !seats.keys.contains(key)) {
        let ready = joining.iter().find(|ready| ready.key == *key).ok_or(Code::NotReady)?;
        if !ready.is_valid(&context.chain, seats.epoch) {
            return Err(Code::NotReady);
        }
        if !context.set_address(key, &ready.address) {
            return Err(Code::OutOfBounds);
        }
    }
    Ok(context.change_seats(keys)?)
}
