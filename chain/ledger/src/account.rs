//! Accounts and their balances.

use bincode::{Decode, Encode};
use wmall_rbft::PublicKey;

use crate::codec::decode;
use crate::ids::{AccountId, AssetId, TransactionId};
use crate::keys::{self, Key};
use crate::table::Table;

/// Maximum number of keys of an account.
pub const MAX_KEYS: usize = 16;
/// Number of nonce lanes per account. Each lane is an independent nonce sequence: its transactions execute in
/// order, without waiting for other lanes.
pub const MAX_LANES: usize = 16;

/// For each key that was removed from an account, the time in milliseconds from which the key is no
/// longer valid for that account. Needs protocol 5. Internal and unstable.
#[doc(hidden)]
pub const KEY_RETIREMENT_TIMES: Table<(AccountId, PublicKey), u64> = Table::new(0, "retired-keys");

/// An account: the keys authorized to sign for it, and its next nonces.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Account {
    /// The full account id. State keys contain only its first half.
    id: AccountId,
    /// Authorized keys, in strictly ascending order.
    keys: Vec<PublicKey>,
    /// Number of these keys that must sign.
    threshold: u8,
    /// Next nonce of each lane.
    nonces: [u64; MAX_LANES],
}

/// The keys or the signature threshold of an account are invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "an account needs 1 to {MAX_KEYS} distinct keys in ascending order, and a threshold between 1 and the \
     number of keys"
)]
pub struct BadKeys;

impl Account {
    /// Returns an unused account whose id is derived from `key`, with that key as its only signer.
    pub fn new(key: PublicKey) -> Self {
        Self {
            id: AccountId::of(&key),
            keys: vec![key],
            threshold: 1,
            nonces: [0; MAX_LANES],
        }
    }

    /// Creates an account whose id is not derived from a key, such as the council's.
    pub(crate) fn with_id_and_keys(
        id: AccountId,
        keys: Vec<PublicKey>,
        threshold: u8,
    ) -> Result<Self, BadKeys> {
        let mut this = Self {
            id,
            keys: Vec::new(),
            threshold: 0,
            nonces: [0; MAX_LANES],
        };
        this.set_keys(keys, threshold)?;
        Ok(this)
    }

    /// Replaces the keys and the signature threshold. The id and the nonces do not change.
    ///
    /// # Errors
    ///
    /// Returns [`BadKeys`] unless there are 1 to [`MAX_KEYS`] keys in strictly ascending order, and
    /// `threshold` is between 1 and the number of keys.
    pub fn set_keys(&mut self, keys: Vec<PublicKey>, threshold: u8) -> Result<(), BadKeys> {
        let is_ascending = keys.windows(2).all(|pair| matches!(pair, [a, b] if a < b));
        let is_threshold_valid = (1..=keys.len()).contains(&usize::from(threshold));
        if keys.len() > MAX_KEYS || !is_ascending || !is_threshold_valid {
            return Err(BadKeys);
        }

        self.keys = keys;
        self.threshold = threshold;
        Ok(())
    }

    /// Whether `signers` include enough of the account's keys to meet its threshold. `signers` must not
    /// contain duplicates.
    pub fn allows<'a>(&self, signers: impl Iterator<Item = &'a PublicKey>) -> bool {
        let own = signers.filter(|key| self.keys.binary_search(key).is_ok());
        own.count() >= usize::from(self.threshold)
    }

    /// Returns the authorized keys in ascending order, and the number of them that must sign.
    pub fn keys(&self) -> (&[PublicKey], u8) {
        (&self.keys, self.threshold)
    }

    /// Returns the account's id.
    pub fn id(&self) -> &AccountId {
        &self.id
    }

    /// Returns the next nonce of a lane, or `None` if the lane does not exist.
    pub fn nonce(&self, lane: u8) -> Option<u64> {
        self.nonces.get(usize::from(lane)).copied()
    }

    /// Consumes the next nonce of a lane.
    pub(crate) fn advance_nonce(&mut self, lane: u8) {
        if let Some(nonce) = self.nonces.get_mut(usize::from(lane)) {
            *nonce = nonce.saturating_add(1);
        }
    }
}

/// An account's balance of one asset, with a hash chain over all its changes. A history served by an
/// untrusted node can be verified against that hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Holding {
    /// The asset that is held.
    pub asset: AssetId,
    /// Balance, in the asset's smallest unit.
    pub balance: u64,
    /// Number of balance changes so far.
    pub entries: u64,
    /// Head of the hash chain: the hash of the latest change, which covers all earlier ones.
    pub head: [u8; 32],
}

impl Holding {
    /// Returns a zero balance with no history.
    pub(crate) fn new(asset: AssetId) -> Self {
        Self {
            asset,
            balance: 0,
            entries: 0,
            head: [0; 32],
        }
    }

    /// Decodes a state entry as a holding, or returns `None` if it is another kind of entry. A
    /// holding is recognised by the second half of `key`, which is derived from its asset id.
    pub(crate) fn from_state_entry(key: &Key, value: &[u8]) -> Option<Self> {
        let found: Self = decode(value).ok()?;
        let expected_key = keys::holding(&AccountId([0; 32]), found.asset);
        (expected_key.get(16..) == key.get(16..)).then_some(found)
    }

    /// Sets the balance and appends the change to the hash chain.
    ///
    /// `by` is the transaction that caused the change, or `None` for genesis balances and for the fees
    /// credited at the end of a block. `other` is the counterparty.
    pub fn changed(&mut self, balance: u64, by: Option<&TransactionId>, other: &AccountId) {
        self.entries = self.entries.saturating_add(1);
        let mut hasher = blake3::Hasher::new_derive_key("wmall 2026 entry v1");
        hasher.update(&self.head);
        hasher.update(&self.entries.to_le_bytes());
        hasher.update(&self.balance.to_le_bytes());
        hasher.update(&balance.to_le_bytes());
        hasher.update(&by.map_or([0; 32], |id| id.0));
        hasher.update(&other.0);

        self.head = *hasher.finalize().as_bytes();
        self.balance = balance;
    }
}
