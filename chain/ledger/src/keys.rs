//! Where in the state something stands. A key is 32 bytes: 16 that name an account or a table, and 16 that
//! name an entry of it. So what belongs to an account lies side by side, and one proof covers all of it.

use wmall_rbft::{Epoch, PublicKey};

use crate::ids::{AccountId, AssetId};

/// A place in the state, and the path to it in the tree of which the state root is the root.
pub type Key = [u8; 32];

/// An entry of an account.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Entry {
    Account,
    Holding(AssetId),
}

fn join(table: &[u8; 32], entry: &[u8; 32]) -> Key {
    let mut key = [0; 32];
    let halves = table.iter().take(16).chain(entry.iter().take(16));
    key.iter_mut().zip(halves).for_each(|(to, from)| *to = *from);
    key
}

fn of_account(account: &AccountId, entry: Entry) -> Key {
    let entry = match entry {
        Entry::Account => [0; 32],
        Entry::Holding(asset) => blake3::derive_key("wmall 2026 holding v1", &asset.0.to_le_bytes()),
    };
    join(&account.0, &entry)
}

/// The key of an account's own entry: who signs for it, and its nonces.
pub fn account(id: &AccountId) -> Key {
    of_account(id, Entry::Account)
}

/// The key of an account's balance of an asset.
pub fn holding(id: &AccountId, asset: AssetId) -> Key {
    of_account(id, Entry::Holding(asset))
}

/// The first and the last key that an account may have.
pub(crate) fn range_of(id: &AccountId) -> (Key, Key) {
    (join(&id.0, &[0; 32]), join(&id.0, &[255; 32]))
}

/// An entry of a module's own table.
pub fn entry(module: u16, table: &str, entry: &[u8]) -> Key {
    let name = blake3::derive_key("wmall 2026 table v1", &[&module.to_le_bytes(), table.as_bytes()].concat());
    join(&name, &blake3::derive_key("wmall 2026 table entry v1", entry))
}

/// An asset.
pub(crate) fn asset(id: AssetId) -> Key {
    entry(0, "assets", &id.0.to_le_bytes())
}

/// The parameters that are in force.
pub(crate) fn parameters() -> Key {
    entry(0, "parameters", &[])
}

/// Those of the next epoch, if they are others.
pub(crate) fn next_parameters() -> Key {
    entry(0, "next-parameters", &[])
}

/// The hashes of all blocks, as a [`crate::Frontier`].
pub(crate) fn history() -> Key {
    entry(0, "history", &[])
}

/// The validators, as [`crate::Seats`].
pub(crate) fn seats() -> Key {
    entry(0, "seats", &[])
}

/// The validators of an epoch that is over.
pub(crate) fn former_seats(epoch: Epoch) -> Key {
    entry(0, "former-seats", &epoch.0.to_le_bytes())
}

/// Where a validator is reached.
pub(crate) fn address(key: &PublicKey) -> Key {
    entry(0, "addresses", key)
}

/// How many acts of a validator or of the council were free today.
pub(crate) fn free_acts(account: &AccountId) -> Key {
    entry(0, "free-acts", &account.0)
}

/// The length of the queue of acts that wait for their time.
pub(crate) fn due_queue() -> Key {
    entry(0, "due-queue", &[])
}

/// One of them, by its place in the heap.
pub(crate) fn due(place: u64) -> Key {
    entry(0, "due", &place.to_le_bytes())
}

/// How many assets there are.
pub(crate) fn asset_count() -> Key {
    entry(0, "asset-count", &[])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_an_account_has_lies_between_its_first_and_last_key() {
        let id = AccountId([7; 32]);
        let (first, last) = range_of(&id);
        assert_eq!(account(&id), first);
        for asset in 0..100 {
            let key = holding(&id, AssetId(asset));
            assert!(first < key && key <= last && key[..16] == [7; 16]);
        }
    }
}
