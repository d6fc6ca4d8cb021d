//! The layout of the index: its key prefixes, and the keys of each kind of entry.

use wmall_chain_api::{PlaceView, Subject};
use wmall_ledger::{AccountId, AssetId, TransactionId};

/// The key prefix of the entries by transaction id.
const TRANSACTIONS_PREFIX: u8 = b't';

/// The key prefix of the transactions by account.
pub(super) const ACCOUNTS_PREFIX: u8 = b'A';

/// The key prefix of the entries by topic.
const TOPICS_PREFIX: u8 = b'r';

/// The key prefix of the scheduled actions by account.
const SCHEDULED_ACTIONS_PREFIX: u8 = b's';

/// The key of the indexed block range.
pub(super) const BLOCK_RANGE_KEY: &[u8] = b"C";

/// The key prefix of the accounts that have received an asset. These entries stay when their blocks
/// expire from the index.
pub(super) const RECIPIENTS_PREFIX: u8 = b'H';

/// The key of the first block whose recipients are indexed. An index written by release 0.2.0 has
/// no recipients.
pub(super) const RECIPIENTS_FIRST_BLOCK_KEY: &[u8] = b"h";

pub(super) fn transaction_key(id: &TransactionId) -> Vec<u8> {
    [&[TRANSACTIONS_PREFIX][..], &id.0].concat()
}

/// Returns the key prefix for an account or topic. Topics can have any length, so they are hashed.
pub(super) fn account_or_topic_key_prefix(subject: &Subject) -> Vec<u8> {
    match subject {
        // The state identifies an account by this prefix, and the index must agree with the state.
        Subject::Account(id) => [&[ACCOUNTS_PREFIX][..], &AccountId(id.0).prefix()].concat(),
        Subject::Scheduled(id) => {
            [&[SCHEDULED_ACTIONS_PREFIX][..], &AccountId(id.0).prefix()].concat()
        }
        Subject::Topic(topic) => [
            &[TOPICS_PREFIX][..],
            blake3::hash(topic.as_bytes()).as_bytes(),
        ]
        .concat(),
    }
}

pub(super) fn position_key(subject: &Subject, place: PlaceView) -> Vec<u8> {
    let mut key = account_or_topic_key_prefix(subject);
    key.extend(place.height.to_be_bytes());
    key.extend(place.index.to_be_bytes());
    key
}

pub(super) fn position_from_key(key: &[u8]) -> Option<PlaceView> {
    let (rest, index) = key.split_last_chunk::<4>()?;
    let (_, height) = rest.split_last_chunk::<8>()?;
    Some(PlaceView {
        height: u64::from_be_bytes(*height),
        index: u32::from_be_bytes(*index),
    })
}

pub(super) fn recipients_key(asset: AssetId, account: &[u8]) -> Vec<u8> {
    [&[RECIPIENTS_PREFIX][..], &asset.0.to_be_bytes(), account].concat()
}
