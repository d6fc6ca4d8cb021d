//! Converts an index that an earlier release wrote.

use wmall_chain_api::{Feed, PlaceView};
use wmall_kv::{Changes, Store, StoreError};
use wmall_ledger::{AccountId, encode};

use super::keys::{ACCOUNTS_PREFIX, BLOCK_RANGE_KEY, position_from_key};
use crate::index::feeds;
use crate::index::feeds::{BalanceDeltas, SORT_AFTER_SCHEDULED_ACTIONS_BIT};

/// The key prefix of the transactions by account in index format 2, which used the whole account
/// id.
const LEGACY_ACCOUNTS_PREFIX: u8 = b'a';

/// The key of the indexed block range in index format 2. A release that finds no range under its
/// own format's key rebuilds the index.
const LEGACY_BLOCK_RANGE_KEY: &[u8] = b"b";

/// Number of keys that are migrated in one write.
const KEYS_PER_MIGRATION_BATCH: usize = 10_000;

/// Rewrites the account keys of a format 2 index. It continues where it stopped if it is interrupted.
pub(super) fn migrate_legacy_account_keys(store: &dyn Store) -> Result<(), StoreError> {
    let Some(blocks) = store.get(LEGACY_BLOCK_RANGE_KEY)? else {
        return Ok(());
    };

    let mut after = None;
    loop {
        let page = store.scan(
            &[LEGACY_ACCOUNTS_PREFIX],
            after.as_deref(),
            KEYS_PER_MIGRATION_BATCH,
        )?;
        let Some((last, _)) = page.last() else { break };
        after = Some(last.clone());

        let mut changes = Changes::new();
        for (key, value) in page {
            if let Some((prefix, place)) = key.get(1..17).zip(key.get(33..)) {
                changes.insert([&[ACCOUNTS_PREFIX], prefix, place].concat(), Some(value));
            }
            if let Some((id, place)) = key
                .get(1..)
                .and_then(<[u8]>::first_chunk)
                .zip(position_from_key(&key))
            {
                let feed = feeds::feed_key_prefix(Feed::Account(AccountId(*id).into()));
                let index = place.index | SORT_AFTER_SCHEDULED_ACTIONS_BIT;
                changes.insert(
                    feeds::feed_entry_key(&feed, PlaceView { index, ..place }),
                    Some(encode(&BalanceDeltas::new())),
                );
            }
            changes.insert(key, None);
        }
        store.apply(&changes)?;
    }

    store.apply(&Changes::from([
        (LEGACY_BLOCK_RANGE_KEY.to_vec(), None),
        (BLOCK_RANGE_KEY.to_vec(), Some(blocks)),
    ]))
}
