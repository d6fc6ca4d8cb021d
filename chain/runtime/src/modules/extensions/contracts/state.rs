//! Tables and limits of the contracts module.

use super::error::Error;
use crate::modules::prelude::*;

/// The highest work limit (metered execution cost) that a contract call may set. The enclosing
/// transaction uses some work on top of this.
pub const MAX_LIMIT: u64 = 2_000_000;

/// The contracts, by id. Ids count up from 1.
pub const CONTRACTS: Table<Position, Contract> = Table::new(CONTRACTS_MODULE, "contracts");
/// The deployed modules, by their BLAKE3 hash.
pub const CODE: Table<[u8; 32], Vec<u8>> = Table::new(CONTRACTS_MODULE, "code");
/// The keys and values of all contracts; see [`slot_position`].
pub const SLOTS: Table<Position, Slot> = Table::new(CONTRACTS_MODULE, "slots");
pub(super) const LAST_CONTRACT_ID: Table<(), u32> = Table::new(CONTRACTS_MODULE, "last-id");

/// A deployed contract. Its code never changes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Contract {
    /// Its id.
    pub id: u32,
    /// The name that its owner gave it. Names are not unique.
    pub name: String,
    /// The member that deployed it.
    pub owner: AccountId,
    /// The BLAKE3 hash of its module.
    #[serde(with = "Hexadecimal")]
    pub code: [u8; 32],
    /// The methods that can be called.
    pub methods: Vec<String>,
    /// The work that each call pays for compiling the module.
    pub load_work: u64,
    /// False if the council has disabled the contract, or its owner has stopped it.
    pub is_enabled: bool,
    /// Whether it has the methods of a voting script, and no access to the ledger.
    pub is_script: bool,
    /// Whether proposals may name it as their script.
    pub is_approved: bool,
}

impl Contract {
    /// Returns its state in words.
    pub fn state(&self) -> &'static str {
        match self {
            Self {
                is_enabled: false, ..
            } => "disabled",
            Self {
                is_approved: true, ..
            } => "approved script",
            Self {
                is_script: true, ..
            } => "unapproved script",
            _ => "enabled",
        }
    }

    pub(super) fn load(context: &Context<'_, '_>, id: u32) -> Outcome<Self> {
        context
            .get(&CONTRACTS, &Position(id.into()))
            .ok_or(Error::UnknownContract.into())
    }

    pub(super) fn save(&self, context: &mut Context<'_, '_>) {
        context.put(&CONTRACTS, &Position(self.id.into()), self);
    }
}

/// One of a contract's keys, with its value.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ContractSlot")]
pub struct Slot {
    /// The full key. The table is indexed by a truncated hash of the key, so a reader must compare
    /// this field to rule out a collision.
    pub key: String,
    /// The value, which is never empty.
    pub value: String,
}

/// Returns a contract's account. No key signs for it.
pub fn account_of(contract: u32) -> AccountId {
    pot(CONTRACTS_MODULE, &contract.to_string())
}

/// Returns the position of a contract's key: the contract's id, and the last 12 bytes of the key's BLAKE3 hash.
pub fn slot_position(contract: u32, key: &str) -> Position {
    let hash = blake3::hash(key.as_bytes());
    position_in_group(
        contract,
        u128::from_be_bytes(hash.as_bytes().last_chunk().copied().unwrap_or_default()),
    )
}
