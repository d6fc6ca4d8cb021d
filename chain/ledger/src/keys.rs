//! Layout of state keys. A key has 32 bytes: 16 identify an account or a table, and 16 an entry within it.
//! All entries of an account are therefore adjacent, and one proof can cover them.

use std::sync::LazyLock;

use wmall_rbft::{Epoch, PublicKey};

use crate::ids::{AccountId, AssetId};

/// A state key, which is also the path to its leaf in the state tree.
pub type Key = [u8; 32];

/// Selects an entry within an account's key range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AccountEntry {
    Account,
    Holding(AssetId),
}

/// Builds a state key from the first 16 bytes of `table` and the first 16 bytes of `entry`.
pub(crate) fn key_from_halves(table: &[u8], entry: &[u8]) -> Key {
    let mut key = [0; 32];
    let halves = table.iter().take(16).chain(entry.iter().take(16));
    key.iter_mut()
        .zip(halves)
        .for_each(|(to, from)| *to = *from);
    key
}

fn account_entry_key(account: &AccountId, entry: AccountEntry) -> Key {
    let entry = match entry {
        AccountEntry::Account => [0; 32],
        AccountEntry::Holding(asset) => {
            blake3::derive_key("wmall 2026 holding v1", &asset.0.to_le_bytes())
        }
    };
    key_from_halves(&account.0, &entry)
}

/// Returns the state key of an account's record, which holds its signing keys and nonces.
pub fn account(id: &AccountId) -> Key {
    account_entry_key(id, AccountEntry::Account)
}

/// Returns the state key of an account's balance of an asset.
pub fn holding(id: &AccountId, asset: AssetId) -> Key {
    account_entry_key(id, AccountEntry::Holding(asset))
}

/// Returns the first and last state key of an account's range.
pub(crate) fn account_key_range(id: &AccountId) -> (Key, Key) {
    (
        key_from_halves(&id.0, &[0; 32]),
        key_from_halves(&id.0, &[255; 32]),
    )
}

/// Bytes 8 to 15 of every key of a [`Table`](crate::Table). No account may have them in its id.
const TABLE_KEY_MARKER: &[u8] = b"wm-table";
/// The module number and name of each table of protocol 1. Their keys do not contain `TABLE_KEY_MARKER`,
/// so `is_reserved` needs this list to recognise them.
const PROTOCOL_1_TABLES: [(u16, &str); 12] = [
    (0, "addresses"),
    (0, "asset-count"),
    (0, "assets"),
    (0, "due"),
    (0, "due-queue"),
    (0, "former-seats"),
    (0, "free-acts"),
    (0, "history"),
    (0, "next-parameters"),
    (0, "parameters"),
    (0, "seats"),
    (5, "equivocations"),
];

fn hash_table_name(module: u16, table: &str) -> [u8; 32] {
    blake3::derive_key(
        "wmall 2026 table v1",
        &[&module.to_le_bytes(), table.as_bytes()].concat(),
    )
}

pub(crate) fn hash_entry(entry: &[u8]) -> [u8; 32] {
    blake3::derive_key("wmall 2026 table entry v1", entry)
}

/// Returns the state key of an entry in a table of protocol 1.
pub fn legacy_entry_key(module: u16, table: &str, entry: &[u8]) -> Key {
    key_from_halves(&hash_table_name(module, table), &hash_entry(entry))
}

/// Returns the state key of an entry in a [`Table`](crate::Table).
pub(crate) fn table_entry_key(module: u16, table: &str, suffix: &[u8; 16]) -> Key {
    let mut prefix = hash_table_name(module, table);
    prefix
        .iter_mut()
        .skip(8)
        .zip(TABLE_KEY_MARKER)
        .for_each(|(to, from)| *to = *from);
    key_from_halves(&prefix, suffix)
}

/// Whether the keys of this account would lie in the range of a table.
pub fn is_reserved(id: &AccountId) -> bool {
    static UNMARKED: LazyLock<[[u8; 16]; PROTOCOL_1_TABLES.len()]> = LazyLock::new(|| {
        PROTOCOL_1_TABLES.map(|(module, table)| AccountId(hash_table_name(module, table)).prefix())
    });
    id.prefix().ends_with(TABLE_KEY_MARKER) || UNMARKED.contains(&id.prefix())
}

/// Returns the state key of an asset's definition.
pub fn asset(id: AssetId) -> Key {
    legacy_entry_key(0, "assets", &id.0.to_le_bytes())
}

/// Returns the key of the current parameters.
pub(crate) fn parameters_key() -> Key {
    legacy_entry_key(0, "parameters", &[])
}

/// Returns the key of the next epoch's parameters, present only if they were set in this epoch.
pub(crate) fn next_parameters_key() -> Key {
    legacy_entry_key(0, "next-parameters", &[])
}

/// Returns the key of the block history, a [`crate::Frontier`].
pub(crate) fn block_history_key() -> Key {
    legacy_entry_key(0, "history", &[])
}

/// Returns the key of the validators, a [`crate::Seats`].
pub(crate) fn validator_set_key() -> Key {
    legacy_entry_key(0, "seats", &[])
}

/// Returns the key of a past epoch's validators.
pub(crate) fn past_validator_set_key(epoch: Epoch) -> Key {
    legacy_entry_key(0, "former-seats", &epoch.0.to_le_bytes())
}

/// Returns the key of a validator's network address.
pub(crate) fn validator_address_key(key: &PublicKey) -> Key {
    legacy_entry_key(0, "addresses", key)
}

/// Returns the key of a validator's or the council's daily count of free transactions.
pub(crate) fn free_transaction_count_key(account: &AccountId) -> Key {
    legacy_entry_key(0, "free-acts", &account.0)
}

/// Returns the key of the length of the queue of scheduled actions.
pub(crate) fn schedule_heap_header_key() -> Key {
    legacy_entry_key(0, "due-queue", &[])
}

/// Returns the key of the scheduled action at heap index `place`.
pub(crate) fn schedule_heap_entry_key(place: u64) -> Key {
    legacy_entry_key(0, "due", &place.to_le_bytes())
}

/// Returns the key of the number of assets.
pub(crate) fn asset_count_key() -> Key {
    legacy_entry_key(0, "asset-count", &[])
}

/// Returns the next higher key.
pub(crate) fn next_higher_key(mut key: Key) -> Option<Key> {
    for byte in key.iter_mut().rev() {
        *byte = byte.wrapping_add(1);
        if *byte != 0 {
            return Some(key);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn account_entries_lie_within_its_key_range() {
        let id = AccountId([7; 32]);
        let (first, last) = account_key_range(&id);
        assert_eq!(account(&id), first);
        for asset in 0..100 {
            let key = holding(&id, AssetId(asset));
            assert!(first < key && key <= last && key[..16] == [7; 16]);
        }
    }

    #[test]
    fn every_table_range_is_reserved() {
        let key = [1; 32];
        let id = AccountId([1; 32]);
        let of_ledger = [
            validator_address_key(&key),
            asset_count_key(),
            asset(AssetId(1)),
            schedule_heap_entry_key(1),
            schedule_heap_header_key(),
            past_validator_set_key(Epoch(1)),
            free_transaction_count_key(&id),
            block_history_key(),
            next_parameters_key(),
            parameters_key(),
            validator_set_key(),
            table_entry_key(77, "new", &[0; 16]),
        ];

        assert!(
            of_ledger
                .into_iter()
                .all(|key| is_reserved(&AccountId(key)))
        );
        assert!(!is_reserved(&id));
    }
}
