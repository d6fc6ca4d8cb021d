//! The first state of a chain, and the chain's name: the hash of what it begins with.

use std::collections::BTreeMap;

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use wmall_rbft::{ChainId, Digest, Epoch, PublicKey, Time, ValidatorSet, ValidatorSetError};

use crate::account::{Account, BadKeys};
use crate::archive_rule::ArchiveRule;
use crate::asset::{Asset, MAX_NAME};
use crate::codec::encode;
use crate::ids::{AccountId, AssetId};
use crate::keys::{self, Key};
use crate::money;
use crate::parameters::{BadParameters, Parameters};
use crate::seats::{REMEMBERED, Seats, is_address};
use crate::state::{Overlay, State, StateError, Writes};

/// An asset that a chain begins with.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FirstAsset {
    /// Its name.
    pub name: String,
    /// Digits behind the point when it is shown.
    pub decimals: u8,
    /// The account that may issue more of it.
    pub issuer: AccountId,
    /// Units of it that accounts begin with, each account once.
    pub balances: Vec<(AccountId, u64)>,
}

/// A validator that a chain begins with.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FirstValidator {
    /// Its key.
    pub key: PublicKey,
    /// Where the others reach it, as `HOST:PORT`.
    pub address: String,
}

/// The keys that decide on validators and parameters.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Council {
    /// Its keys, in rising order.
    pub keys: Vec<PublicKey>,
    /// How many of them have to sign.
    pub threshold: u8,
}

/// The council's account. Its keys change as those of any other.
pub fn council() -> AccountId {
    money::pot(0, "council")
}

/// A chain that has come to its end, and goes on as this one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Predecessor {
    /// Its id.
    pub chain: [u8; 32],
    /// Digest of the checkpoint that this chain begins from.
    pub checkpoint: [u8; 32],
}

/// The beginning of a chain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Genesis {
    /// The lowest that has a place for all that it says: 1; 2 with a predecessor; 3 with an archive.
    pub version: u8,
    /// Numbers that all validators have alike.
    pub parameters: Parameters,
    /// The time of its first state.
    pub time: Time,
    /// The first validators, seat by seat.
    pub validators: Vec<FirstValidator>,
    /// The council that decides on later ones.
    pub council: Council,
    /// Its assets, which are numbered from 0 on, or behind those of the predecessor.
    pub assets: Vec<FirstAsset>,
    /// The chain before it.
    pub predecessor: Option<Predecessor>,
    /// How its blocks are cut for the store that they are archived in. None if what is final counts as
    /// archived.
    pub archive: Option<ArchiveRule>,
}

impl Encode for Genesis {
    fn encode<E: Encoder>(&self, to: &mut E) -> Result<(), EncodeError> {
        self.version.encode(to)?;
        self.parameters.encode(to)?;
        self.time.encode(to)?;
        self.validators.encode(to)?;
        self.council.encode(to)?;
        self.assets.encode(to)?;
        if self.version >= 2 {
            self.predecessor.encode(to)?;
        }
        if self.version >= 3 { self.archive.encode(to) } else { Ok(()) }
    }
}

impl<C> Decode<C> for Genesis {
    fn decode<D: Decoder<Context = C>>(from: &mut D) -> Result<Self, DecodeError> {
        let version = u8::decode(from)?;
        Ok(Self {
            version,
            parameters: Decode::decode(from)?,
            time: Decode::decode(from)?,
            validators: Decode::decode(from)?,
            council: Decode::decode(from)?,
            assets: Decode::decode(from)?,
            predecessor: if version >= 2 { Decode::decode(from)? } else { None },
            archive: if version >= 3 { Decode::decode(from)? } else { None },
        })
    }
}

bincode::impl_borrow_decode!(Genesis);

/// Why no chain can begin so.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadGenesis {
    /// It is of another version.
    #[error("genesis version {0} is invalid; expected 1, 2 with a predecessor, or 3 with an archive")]
    Version(u8),
    /// The validators are no set.
    #[error(transparent)]
    Validators(#[from] ValidatorSetError),
    /// A validator's address is none.
    #[error("{0:?} is not a valid validator address")]
    Address(String),
    /// The council can't sign.
    #[error("invalid council: {0}")]
    Council(#[from] BadKeys),
    /// No chain can run by the parameters.
    #[error(transparent)]
    Parameters(#[from] BadParameters),
    /// An asset's name is empty or too long.
    #[error("the name of asset {0} must be 1 to {MAX_NAME} bytes long")]
    Name(AssetId),
    /// The state of the predecessor can't be read.
    #[error(transparent)]
    State(#[from] StateError),
    /// An account is named twice, or there are more units than can be counted.
    #[error("asset {0} lists an account twice, or its supply overflows")]
    Balances(AssetId),
}

impl Genesis {
    /// The chain's name. Votes and transactions of another one are nothing here.
    pub fn id(&self) -> ChainId {
        ChainId(Digest(blake3::derive_key("wmall 2026 genesis v1", &encode(self))))
    }

    /// The version of a genesis that has a predecessor or an archive, or has not.
    pub fn version_of(has_predecessor: bool, has_archive: bool) -> u8 {
        match (has_predecessor, has_archive) {
            (_, true) => 3,
            (true, false) => 2,
            (false, false) => 1,
        }
    }

    /// The state before the first block, of a chain without a predecessor.
    pub fn state(&self) -> Result<BTreeMap<Key, Vec<u8>>, BadGenesis> {
        let writes = self.writes(&BTreeMap::new())?;
        Ok(writes.into_iter().filter_map(|(key, value)| Some((key, value?))).collect())
    }

    /// Whether it makes sense by itself. The state may still lack the asset in which fees are due.
    pub fn check(&self) -> Result<(), BadGenesis> {
        match self.writes(&BTreeMap::new()) {
            Err(BadGenesis::Parameters(BadParameters::Fees(_))) if self.predecessor.is_some() => Ok(()),
            checked => checked.map(|_| ()),
        }
    }

    /// The changes that lead to the state before the first block: from nothing, or from the last state of the
    /// predecessor. Accounts, balances and assets stay; validators, council and parameters are new, and so is
    /// the history.
    pub fn writes(&self, before: &dyn State) -> Result<Writes, BadGenesis> {
        if self.version != Self::version_of(self.predecessor.is_some(), self.archive.is_some()) {
            return Err(BadGenesis::Version(self.version));
        }
        let validators: Vec<PublicKey> = self.validators.iter().map(|validator| validator.key).collect();
        ValidatorSet::new(Epoch(0), validators.clone())?;
        let mut state = Overlay::new(before);
        let last = Seats::of(&state).epoch.0;
        (last.saturating_sub(REMEMBERED)..=last)
            .for_each(|epoch| state.remove(keys::former_seats(Epoch(epoch))));
        state.remove(keys::history());
        state.remove(keys::next_parameters());
        state.write(keys::seats(), &Seats { epoch: Epoch(0), keys: validators, next: None, rejoined: None });
        for FirstValidator { key, address } in &self.validators {
            if !is_address(address) {
                return Err(BadGenesis::Address(address.clone()));
            }
            state.write(keys::address(key), address);
        }
        let Council { keys, threshold } = self.council.clone();
        state.write(keys::account(&council()), &Account::shared(council(), keys, threshold)?);
        self.make_assets(&mut state)?;
        self.parameters.check(&state)?;
        state.write(keys::parameters(), &self.parameters);
        state.keep();
        Ok(state.finish()?)
    }

    fn make_assets(&self, state: &mut Overlay<'_>) -> Result<(), BadGenesis> {
        let known = state.read::<u32>(&keys::asset_count()).unwrap_or(0);
        let count = known.saturating_add(u32::try_from(self.assets.len()).unwrap_or(u32::MAX));
        state.write(keys::asset_count(), &count);
        for (number, first) in (known..count).zip(&self.assets) {
            let id = AssetId(number);
            if !(1..=MAX_NAME).contains(&first.name.len()) {
                return Err(BadGenesis::Name(id));
            }
            let mut supply = 0u64;
            for (account, units) in &first.balances {
                let twice = money::holding(state, account, id).entries > 0;
                supply = supply.checked_add(*units).filter(|_| !twice).ok_or(BadGenesis::Balances(id))?;
                let given = money::give(state, (account, account), (id, *units), None);
                given.map_err(|_| BadGenesis::Balances(id))?;
            }
            let FirstAsset { name, decimals, issuer, .. } = first.clone();
            state.write(keys::asset(id), &Asset { name, decimals, issuer, supply });
        }
        Ok(())
    }
}
