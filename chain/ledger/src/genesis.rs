//! The genesis: a chain's initial state, whose hash is the chain id.

use std::collections::BTreeMap;

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use wmall_rbft::{ChainId, Digest, Epoch, PublicKey, Time, ValidatorSet, ValidatorSetError};

use crate::account::{Account, BadKeys};
use crate::archive_rule::ArchiveRule;
use crate::asset::{Asset, MAX_NAME, name_length};
use crate::codec::encode;
use crate::ids::{AccountId, AssetId};
use crate::keys::{self, Key};
use crate::money;
use crate::parameters::{BadParameters, Parameters};
use crate::protocol::{
    self, CURRENT_PROTOCOL_VERSION_TABLE, NEWEST_PROTOCOL, NEXT_MODULE_PARAMETERS,
    NEXT_PROTOCOL_VERSION_TABLE, PREDECESSORS, PROTOCOL_BEFORE_UPGRADE,
};
use crate::rules::Rule;
use crate::seats::{REMEMBERED, Seats, is_address};
use crate::state::{Overlay, State, StateError, Writes};

/// An asset created at genesis.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FirstAsset {
    /// Display name of the asset.
    pub name: String,
    /// Number of decimal places for display.
    pub decimals: u8,
    /// The account that may issue more units.
    pub issuer: AccountId,
    /// Initial balances in units. Each account may appear only once.
    pub balances: Vec<(AccountId, u64)>,
}

/// A member of the initial validator set.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FirstValidator {
    /// The validator's public key.
    pub key: PublicKey,
    /// The validator's network address, as `HOST:PORT`.
    pub address: String,
}

/// The initial council: the multi-signature account that decides on validators and parameters.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Council {
    /// The council's keys, in ascending order.
    pub keys: Vec<PublicKey>,
    /// Number of these keys that must sign.
    pub threshold: u8,
}

/// Returns the id of the council's account. Its keys can be changed like those of any other account.
pub fn council() -> AccountId {
    money::pot(0, "council")
}

/// An ended chain whose last state this chain continues from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Predecessor {
    /// Chain id of the predecessor.
    pub chain: [u8; 32],
    /// Digest of the predecessor's checkpoint that this chain starts from.
    pub checkpoint: [u8; 32],
}

/// The definition of a chain's initial state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Genesis {
    /// The version of the genesis format. A chain that starts with protocol 1 uses version 3 if it
    /// has an archive, otherwise 2 if it continues an earlier chain, and otherwise 1. A chain that
    /// starts with a later protocol uses the protocol version plus 2.
    pub version: u8,
    /// Initial chain parameters.
    pub parameters: Parameters,
    /// Time of the initial state.
    pub time: Time,
    /// Initial validators, in order of validator index.
    pub validators: Vec<FirstValidator>,
    /// The council that decides on later validators and parameters.
    pub council: Council,
    /// Initial assets. Their ids count up from 0, or continue after the predecessor's assets.
    pub assets: Vec<FirstAsset>,
    /// The chain that this one continues, if any.
    pub predecessor: Option<Predecessor>,
    /// How blocks are split into segments for the archive. With `None` there is no archive, and final blocks
    /// count as archived.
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
        if self.version >= 3 {
            self.archive.encode(to)
        } else {
            Ok(())
        }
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
            predecessor: if version >= 2 {
                Decode::decode(from)?
            } else {
                None
            },
            archive: if version >= 3 {
                Decode::decode(from)?
            } else {
                None
            },
        })
    }
}

bincode::impl_borrow_decode!(Genesis);

/// Why a genesis is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadGenesis {
    /// The version is unknown, or does not match the fields that are set.
    #[error(
        "genesis version {0} is invalid, or needs a newer release; expected 4 to 7, or for protocol 1 the version 1, 2 \
         with a predecessor, or 3 with an archive"
    )]
    Version(u8),
    /// The validators are not a valid validator set.
    #[error(transparent)]
    Validators(#[from] ValidatorSetError),
    /// A validator's address is invalid.
    #[error("{0:?} is not a valid validator address")]
    Address(String),
    /// The council's keys or threshold are invalid.
    #[error("invalid council: {0}")]
    Council(#[from] BadKeys),
    /// The chain parameters are invalid.
    #[error(transparent)]
    Parameters(#[from] BadParameters),
    /// An asset's name is empty or too long.
    #[error(
        "the name of asset {0} must be 1 to {MAX_NAME} characters long (bytes before protocol 6)"
    )]
    Name(AssetId),
    /// The predecessor's state cannot be read.
    #[error(transparent)]
    State(#[from] StateError),
    /// An asset lists an account twice, or its supply exceeds `u64::MAX`.
    #[error("asset {0} lists an account twice or a reserved id, or its supply overflows")]
    Balances(AssetId),
    /// The predecessor runs a newer protocol version than this genesis.
    #[error("the predecessor runs protocol {0}, so its successor cannot start with an older one")]
    Downgrade(u16),
    /// A module rejects its section.
    #[error("{0}")]
    Section(String),
}

impl Genesis {
    /// Returns the chain id, the hash of the genesis. Votes and transactions are valid only on the chain
    /// whose id they sign.
    pub fn id(&self) -> ChainId {
        ChainId(Digest(blake3::derive_key(
            "wmall 2026 genesis v1",
            &encode(self),
        )))
    }

    /// Returns the format version required for a genesis with or without a predecessor and an archive.
    pub fn version_of(has_predecessor: bool, has_archive: bool) -> u8 {
        match (has_predecessor, has_archive) {
            (_, true) => 3,
            (true, false) => 2,
            (false, false) => 1,
        }
    }

    /// Returns the genesis format version that a chain needs to start with `protocol`, which must
    /// be at least 2.
    pub fn version_for(protocol: u16) -> u8 {
        u8::try_from(protocol).map_or(u8::MAX, |protocol| protocol.saturating_add(2))
    }

    /// Returns the protocol version that the chain starts with, before any [`crate::FirstUpgrade`].
    pub fn protocol(&self) -> u16 {
        self.version.saturating_sub(2).max(1).into()
    }

    /// Returns the state before the first block, for a chain without a predecessor.
    ///
    /// # Errors
    ///
    /// Returns [`BadGenesis`] if the version, validators, council, assets or parameters are invalid.
    pub fn state(&self) -> Result<BTreeMap<Key, Vec<u8>>, BadGenesis> {
        let writes = self.writes(&BTreeMap::new())?;
        Ok(writes
            .into_iter()
            .filter_map(|(key, value)| Some((key, value?)))
            .collect())
    }

    /// Validates the genesis on its own. With a predecessor, it does not check that the fee asset exists,
    /// since that may come from the predecessor's state.
    ///
    /// # Errors
    ///
    /// Returns [`BadGenesis`] if the version, validators, council, assets or parameters are invalid.
    pub fn check(&self) -> Result<(), BadGenesis> {
        match self.writes(&BTreeMap::new()) {
            Err(BadGenesis::Parameters(BadParameters::Fees(_))) if self.predecessor.is_some() => {
                Ok(())
            }
            checked => checked.map(|_| ()),
        }
    }

    /// Returns the writes that turn `before` into the state before the first block. `before` is empty, or the
    /// last state of the predecessor.
    ///
    /// Accounts, balances and assets carry over. The validators, council and parameters are replaced, and the
    /// block history restarts. From protocol 2 on, the modules add their own state through [`crate::Launch`].
    ///
    /// # Errors
    ///
    /// Returns [`BadGenesis::State`] if `before` cannot be read, and another [`BadGenesis`] if the genesis is
    /// invalid.
    pub fn writes(&self, before: &dyn State) -> Result<Writes, BadGenesis> {
        Ok(self.apply_to_state(self.protocol(), before)?.finish()?)
    }

    /// Applies the genesis to `before`, for a first block that runs under `protocol`.
    pub(crate) fn apply_to_state<'a>(
        &self,
        protocol: u16,
        before: &'a dyn State,
    ) -> Result<Overlay<'a>, BadGenesis> {
        let is_known = match self.protocol() {
            1 => {
                self.version == Self::version_of(self.predecessor.is_some(), self.archive.is_some())
            }
            protocol => protocol <= NEWEST_PROTOCOL,
        };
        if !is_known {
            return Err(BadGenesis::Version(self.version));
        }

        let validators: Vec<PublicKey> = self
            .validators
            .iter()
            .map(|validator| validator.key)
            .collect();
        ValidatorSet::new(Epoch(0), validators.clone())?;

        let mut state = Overlay::new(before);
        let inherited = protocol::current_protocol_version(&state);
        if inherited > protocol {
            return Err(BadGenesis::Downgrade(inherited));
        }

        if Rule::StoredProtocol.is_active(protocol) {
            state.put(&CURRENT_PROTOCOL_VERSION_TABLE, &(), &protocol);
        }

        if let Some(predecessor) = self
            .predecessor
            .as_ref()
            .filter(|_| Rule::Predecessors.is_active(protocol))
        {
            let mut predecessors = state.get(&PREDECESSORS, &()).unwrap_or_default();
            predecessors.push(predecessor.chain);
            state.put(&PREDECESSORS, &(), &predecessors);
            if inherited < protocol {
                state.put(&PROTOCOL_BEFORE_UPGRADE, &(), &inherited);
            }
        }

        // A successor does not inherit pending changes, former validator sets or the block history.
        state.remove(NEXT_PROTOCOL_VERSION_TABLE.key(&()));
        state.remove(NEXT_MODULE_PARAMETERS.key(&()));
        let last = Seats::load(&state).epoch.0;
        (last.saturating_sub(REMEMBERED)..=last)
            .for_each(|epoch| state.remove(keys::past_validator_set_key(Epoch(epoch))));
        state.remove(keys::block_history_key());
        state.remove(keys::next_parameters_key());

        state.write(
            keys::validator_set_key(),
            &Seats {
                epoch: Epoch(0),
                keys: validators,
                next: None,
                rejoined: None,
            },
        );
        for FirstValidator { key, address } in &self.validators {
            if !is_address(address) {
                return Err(BadGenesis::Address(address.clone()));
            }
            state.write(keys::validator_address_key(key), address);
        }

        let Council { keys, threshold } = self.council.clone();
        state.write(
            keys::account(&council()),
            &Account::with_id_and_keys(council(), keys, threshold)?,
        );

        self.create_assets(&mut state)?;
        self.parameters.check(&state)?;
        state.write(keys::parameters_key(), &self.parameters);

        state.commit();
        Ok(state)
    }

    fn create_assets(&self, state: &mut Overlay<'_>) -> Result<(), BadGenesis> {
        let known = state.read::<u32>(&keys::asset_count_key()).unwrap_or(0);
        let count = known.saturating_add(u32::try_from(self.assets.len()).unwrap_or(u32::MAX));
        state.write(keys::asset_count_key(), &count);

        for (number, first) in (known..count).zip(&self.assets) {
            let id = AssetId(number);
            if !(1..=MAX_NAME).contains(&name_length(&first.name, self.protocol())) {
                return Err(BadGenesis::Name(id));
            }

            let mut supply = 0u64;
            for (account, units) in &first.balances {
                let is_reserved =
                    Rule::ReservedAccounts.is_active(self.protocol()) && keys::is_reserved(account);
                let is_invalid = is_reserved || money::load_holding(state, account, id).entries > 0;
                supply = supply
                    .checked_add(*units)
                    .filter(|_| !is_invalid)
                    .ok_or(BadGenesis::Balances(id))?;
                let given = money::credit(state, account, account, id, *units, None);
                given.map_err(|_| BadGenesis::Balances(id))?;
            }

            let FirstAsset {
                name,
                decimals,
                issuer,
                ..
            } = first.clone();
            state.write(
                keys::asset(id),
                &Asset {
                    name,
                    decimals,
                    issuer,
                    supply,
                },
            );
        }
        Ok(())
    }
}
