//! Accounts and what they hold.

use bincode::{Decode, Encode};
use wmall_rbft::PublicKey;

use crate::ids::{AccountId, AssetId, TransactionId};

/// Keys that an account may have.
pub const MAX_KEYS: usize = 16;
/// Lanes of an account. Transactions of one lane come in order; those of others need not wait for them.
pub const MAX_LANES: usize = 16;

/// An account: the keys that act for it, and the next nonces.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Account {
    /// Its whole name. Keys of the state have half of it.
    id: AccountId,
    /// In rising order, each once.
    keys: Vec<PublicKey>,
    /// How many of them have to sign.
    threshold: u8,
    /// Next nonce of each lane.
    nonces: [u64; MAX_LANES],
}

/// Keys and a threshold that no account can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "an account needs 1 to {MAX_KEYS} distinct keys in ascending order, and a threshold between 1 and the \
     number of keys"
)]
pub struct BadKeys;

impl Account {
    /// An account that was never used: its first key acts for it.
    pub fn new(key: PublicKey) -> Self {
        Self { id: AccountId::of(&key), keys: vec![key], threshold: 1, nonces: [0; MAX_LANES] }
    }

    /// An account that is named by no key.
    pub(crate) fn shared(id: AccountId, keys: Vec<PublicKey>, threshold: u8) -> Result<Self, BadKeys> {
        let mut this = Self { id, keys: Vec::new(), threshold: 0, nonces: [0; MAX_LANES] };
        this.set_keys(keys, threshold)?;
        Ok(this)
    }

    /// Gives it other keys. Its name and its nonces stay.
    pub fn set_keys(&mut self, keys: Vec<PublicKey>, threshold: u8) -> Result<(), BadKeys> {
        let rising = keys.windows(2).all(|pair| matches!(pair, [a, b] if a < b));
        let enough = (1..=keys.len()).contains(&usize::from(threshold));
        if keys.len() > MAX_KEYS || !rising || !enough {
            return Err(BadKeys);
        }
        (self.keys, self.threshold) = (keys, threshold);
        Ok(())
    }

    /// Whether these signers may act for it. They are distinct.
    pub fn allows<'a>(&self, signers: impl Iterator<Item = &'a PublicKey>) -> bool {
        let own = signers.filter(|key| self.keys.binary_search(key).is_ok());
        own.count() >= usize::from(self.threshold)
    }

    /// The keys that act for it, in rising order, and how many of them have to sign.
    pub fn keys(&self) -> (&[PublicKey], u8) {
        (&self.keys, self.threshold)
    }

    /// Its name.
    pub fn id(&self) -> &AccountId {
        &self.id
    }

    /// The next nonce of a lane; none beyond the last lane.
    pub fn nonce(&self, lane: u8) -> Option<u64> {
        self.nonces.get(usize::from(lane)).copied()
    }

    /// Uses a lane's nonce up.
    pub(crate) fn advance(&mut self, lane: u8) {
        if let Some(nonce) = self.nonces.get_mut(usize::from(lane)) {
            *nonce = nonce.saturating_add(1);
        }
    }
}

/// An account's balance of an asset, with the hash of its whole history: entries that somebody serves can be
/// checked against it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Holding {
    /// The asset.
    pub asset: AssetId,
    /// Units of the asset.
    pub balance: u64,
    /// Changes of the balance so far.
    pub entries: u64,
    /// Hash of the last one, which covers all before it.
    pub head: [u8; 32],
}

impl Holding {
    /// No units yet.
    pub(crate) fn new(asset: AssetId) -> Self {
        Self { asset, balance: 0, entries: 0, head: [0; 32] }
    }

    /// Notes a change: the balance behind it, the transaction, if it was one and not the end of a block, and
    /// the account that the units came from or went to.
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
