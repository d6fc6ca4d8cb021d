//! The council module: sets the validators, parameters and protocol version of the next epoch, grants permits, and
//! spends the collected fees.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::{Decimal, DecimalPairs, Hexadecimal, HexadecimalList};
use wmall_ledger::{
    AccountId, AssetId, BadGenesis, Body, Context, Genesis, Launch, PERMITS, Parameters, REMEMBERED, Reader,
    StateError, Unsigned, council, decode, encode, show_key,
};
use wmall_rbft::{ChainId, Checker, Epoch, MAX_VALIDATORS, PublicKey, Signature, Signer, Zip215};

use crate::audience::Audience;
use crate::codes::{Code, Failure};
use crate::module::{Module, NoDue, body};
use crate::wmall::{Electorate, faulty, is_handed_over};

const UNSUPPORTED: Failure = Failure(400);

/// A readiness statement: a joining validator signs that it is following the chain, and gives its address.
/// Valid in the epoch that it names and the seven after it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Ready {
    /// The joining validator's public key.
    #[serde(with = "Hexadecimal")]
    pub key: PublicKey,
    /// Epoch in which the statement was signed.
    #[serde(with = "Decimal")]
    pub epoch: Epoch,
    /// The validator's network address, as `HOST:PORT`.
    pub address: String,
    /// Signature by `key` over the hash of chain id, epoch and address (BLAKE3 `derive_key` with context
    /// `wmall 2026 ready v1`).
    #[serde(with = "Hexadecimal")]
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

/// A validator's signed announcement of the newest protocol version that its release supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Support {
    /// The validator's public key.
    #[serde(with = "Hexadecimal")]
    pub key: PublicKey,
    /// The newest supported version.
    pub newest: u16,
    /// Signature by `key` over the hash of chain id and `newest` (BLAKE3 `derive_key` with context
    /// `wmall 2026 support v1`).
    #[serde(with = "Hexadecimal")]
    pub signature: Signature,
}

impl Support {
    /// Creates and signs an announcement. `signer` must hold the private key of `key`.
    pub fn sign(chain: &ChainId, newest: u16, (key, signer): (PublicKey, &dyn Signer)) -> Self {
        Self { key, newest, signature: signer.sign(&Self::signed(chain, newest)) }
    }

    fn signed(chain: &ChainId, newest: u16) -> [u8; 32] {
        blake3::derive_key("wmall 2026 support v1", &encode(&(chain.0.0, newest)))
    }

    /// Whether this is a valid announcement that covers `protocol`.
    pub fn covers(&self, chain: &ChainId, protocol: u16) -> bool {
        self.newest >= protocol && Zip215.check(&self.key, &Self::signed(chain, self.newest), &self.signature)
    }
}

/// An action of the council. It must be sent from the council's account (`wmall_ledger::council`).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "CouncilAction")]
pub enum Act {
    /// Sets the validators of the next epoch, and starts that epoch as soon as it is safe. Only one change is
    /// allowed per epoch.
    Membership {
        /// Keys of the new set in order of validator index: 4 to [`MAX_VALIDATORS`] distinct keys.
        #[serde(with = "HexadecimalList")]
        keys: Vec<PublicKey>,
        /// A readiness statement from each key that is not yet a validator.
        joining: Vec<Ready>,
    },
    /// Sets the parameters of the next epoch, without starting one. If they are set more than once, the last
    /// ones apply.
    Parameters(Parameters),
    /// Starts the next epoch with the same validators and the next protocol version. The encoding of this action is
    /// the same in all versions, so that an outdated validator learns of the upgrade and stops.
    Upgrade {
        /// The version to activate: the current one plus 1.
        protocol: u16,
        /// An announcement from each validator.
        support: Vec<Support>,
    },
    /// Sets module parameters by name, with effect from the next epoch. The others keep their values.
    ModuleParameters(#[serde(with = "DecimalPairs")] Vec<(String, u64)>),
    /// Grants or withdraws the permission to grow the state of a restricted chain for free, and to sponsor others.
    Permit {
        /// The account concerned.
        account: AccountId,
        /// Whether it has the permission from now on.
        permitted: bool,
    },
    /// Pays collected fees to an account.
    SpendFees {
        /// The asset in which the fees were paid.
        asset: AssetId,
        /// The account that receives the units.
        to: AccountId,
        /// Number of units, at least 1.
        #[serde(with = "Decimal")]
        units: u64,
    },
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

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "CouncilQuery")]
pub(crate) enum Query {
    /// Whether an account has a permit.
    Permitted(AccountId),
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "CouncilSection")]
pub(crate) struct Section {
    /// Accounts that start with a permit.
    #[serde(default)]
    permits: Vec<AccountId>,
}

pub(crate) struct Council;

impl Module for Council {
    const NUMBER: u16 = 4;
    const NAME: &'static str = "council";
    const SINCE: u16 = 1;
    const ERRORS: &'static [(u16, &'static str)] =
        &[(UNSUPPORTED.0, "not every validator has announced the next protocol version")];

    type Act = Act;
    type Due = NoDue;
    type Event = ();
    type Query = Query;
    type Response = bool;
    type Section = Section;

    fn audience(Query::Permitted(account): &Query) -> Audience {
        Audience::Account(*account)
    }

    fn query(Query::Permitted(account): Query, state: Reader<'_>) -> Result<bool, StateError> {
        Ok(account == council() || state.get(&PERMITS, &account)?.is_some())
    }

    fn describe(_: &Act) -> String {
        "a decision of the council".into()
    }

    fn since(act: &Act) -> u16 {
        match act {
            Act::Membership { .. } | Act::Parameters(_) | Act::Upgrade { .. } => 1,
            Act::ModuleParameters(_) | Act::Permit { .. } | Act::SpendFees { .. } => 2,
        }
    }

    fn electorate(act: &Act) -> Option<Electorate> {
        match act {
            // Elections choose the validators.
            Act::Membership { .. } => None,
            Act::SpendFees { .. } => Some(Electorate::Weight),
            _ => Some(Electorate::Seats),
        }
    }

    fn is_duty(unsigned: &Unsigned) -> bool {
        unsigned.sender == council()
    }

    /// Permits the accounts that the section lists, and those that the rest of the genesis names.
    fn launch(section: Section, genesis: &Genesis, launch: &mut Launch<'_>) -> Result<(), BadGenesis> {
        let members = genesis.council.keys.iter().map(AccountId::of);
        let of_assets = genesis
            .assets
            .iter()
            .flat_map(|asset| asset.balances.iter().map(|(holder, _)| *holder).chain([asset.issuer]));
        section.permits.into_iter().chain(members).chain(of_assets).try_for_each(|account| {
            launch.run(Self::NUMBER, |context| {
                context.set_permit(&account, true).map_err(|fault| fault.to_string())
            })
        })
    }

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match act {
            Act::Upgrade { protocol, support } => upgrade(protocol, &support, context),
            _ if context.sender != council() => Err(Code::NotCouncil.into()),
            Act::Membership { keys, joining } => change_members(keys, &joining, context),
            Act::Parameters(next) => context.change_parameters(&next).map_err(|_| Code::OutOfBounds.into()),
            Act::ModuleParameters(changes) => context
                .change_module_parameters(changes)
                .map_err(|why| context.reject(Code::OutOfBounds, why).into()),
            Act::Permit { account, permitted } => Ok(context.set_permit(&account, permitted)?),
            Act::SpendFees { units: 0, .. } => Err(Code::OutOfBounds.into()),
            Act::SpendFees { asset, to, units } => Ok(context.spend_fees(&to, asset, units)?),
        }
    }
}

fn upgrade(protocol: u16, support: &[Support], context: &mut Context<'_, '_>) -> Result<(), Failure> {
    // Until all validators are proven to know this action, the result must be that of a release that does not.
    let current = context.protocol();
    let fail = |failure: Failure| if current == 1 { Code::Malformed.into() } else { failure };
    if context.sender != council() {
        return Err(fail(Code::NotCouncil.into()));
    }
    if Some(protocol) != current.checked_add(1) {
        let reason = format!("the chain runs protocol {current}, so it cannot activate protocol {protocol}");
        return Err(context.reject(fail(Code::OutOfBounds.into()), reason));
    }
    // Two thirds of the seats decide on an upgrade, so a single one must not be able to block it.
    let keys = context.seats().keys;
    let mut tolerated = if is_handed_over(context) { faulty(keys.len()) } else { 0 };
    for key in keys {
        let announced = support.iter().find(|support| support.key == key);
        if !announced.is_some_and(|support| support.covers(&context.chain, protocol)) {
            if let Some(left) = tolerated.checked_sub(1) {
                tolerated = left;
                continue;
            }
            let reason = format!("validator {} has not announced protocol {protocol}", show_key(&key));
            return Err(context.reject(fail(UNSUPPORTED), reason));
        }
    }
    Ok(context.upgrade()?)
}

fn change_members(
    keys: Vec<PublicKey>,
    joining: &[Ready],
    context: &mut Context<'_, '_>,
) -> Result<(), Failure> {
    if keys.len() > MAX_VALIDATORS {
        return Err(context
            .reject(Code::OutOfBounds, format!("a chain has at most {MAX_VALIDATORS} validators"))
            .into());
    }
    let seats = context.seats();
    for key in keys.iter().filter(|key| !seats.keys.contains(key)) {
        let ready = joining.iter().find(|ready| ready.key == *key).ok_or(Code::NotReady)?;
        if !ready.is_valid(&context.chain, seats.epoch) {
            return Err(Code::NotReady.into());
        }
        if !context.set_address(key, &ready.address) {
            return Err(Code::OutOfBounds.into());
        }
    }
    Ok(context.change_seats(keys)?)
}
