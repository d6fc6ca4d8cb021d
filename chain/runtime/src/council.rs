//! Decisions of the council: the validators and the parameters of the next epoch.

use bincode::{Decode, Encode};
use wmall_ledger::{Body, Context, Parameters, REMEMBERED, council, decode, encode};
use wmall_rbft::{ChainId, Checker, Epoch, MAX_VALIDATORS, PublicKey, Signature, Signer, Zip215};

use crate::{Code, Module, body};

/// A validator says that it follows the chain, and where it is reached. Its word is good in the epoch that it
/// was said in and in the seven after that.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Ready {
    /// Its key.
    pub key: PublicKey,
    /// The epoch.
    pub epoch: Epoch,
    /// Where the others reach it, as `HOST:PORT`.
    pub address: String,
    /// By that key, over K(`wmall 2026 ready v1`, chain, epoch, address).
    pub signature: Signature,
}

impl Ready {
    /// Signs it. The signer has the key.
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

    fn is_good(&self, chain: &ChainId, now: Epoch) -> bool {
        let is_new = now.0.checked_sub(self.epoch.0).is_some_and(|age| age <= REMEMBERED);
        is_new && Zip215.check(&self.key, &Self::signed(chain, self.epoch, &self.address), &self.signature)
    }
}

/// The words of the council: an account that no key names (`wmall_ledger::council`).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Act {
    /// Gives the next epoch its validators, and has it begin as soon as that is safe. One change an epoch.
    Membership {
        /// Their keys, seat by seat: 4 to [`MAX_VALIDATORS`], each once.
        keys: Vec<PublicKey>,
        /// The word of each that is no validator yet.
        joining: Vec<Ready>,
    },
    /// Sets the parameters of the next epoch, whenever that begins. The last ones count.
    Parameters(Parameters),
}

impl Act {
    /// As the body of a transaction.
    pub fn body(&self) -> Body {
        body::<Council>(self)
    }

    /// Reads the body of a transaction; none if that is no act of the council.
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
        if !ready.is_good(&context.chain, seats.epoch) {
            return Err(Code::NotReady);
        }
        if !context.set_address(key, &ready.address) {
            return Err(Code::OutOfBounds);
        }
    }
    Ok(context.change_seats(keys)?)
}
