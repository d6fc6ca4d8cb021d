//! How the state database stores the pages of the state trie, and the head: the last block applied
//! to them.

use bincode::{Decode, Encode};
use wmall_kv::Store;
use wmall_ledger::{PageId, Pages, StateError, encode};
use wmall_rbft::{Digest, Epoch, Sequence, Time};

/// The first byte of a trie page's key.
pub(super) const PAGE_KEY_PREFIX: u8 = b'p';

/// The last block applied to a state.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct StateHead {
    pub(crate) sequence: Sequence,
    pub(crate) hash: Digest,
    pub(crate) time: Time,
    pub(crate) epoch: Epoch,
}

pub(super) fn page_key(id: &PageId) -> Vec<u8> {
    [&[PAGE_KEY_PREFIX][..], &encode(id)].concat()
}

/// The pages in the state database, without the in-memory layers: the state of the stable checkpoint.
pub(super) struct StablePages<'a>(pub(super) &'a dyn Store);

impl Pages for StablePages<'_> {
    fn page(&self, id: &PageId) -> Result<Option<Vec<u8>>, StateError> {
        self.0
            .get(&page_key(id))
            .map_err(|error| StateError(error.to_string()))
    }
}
