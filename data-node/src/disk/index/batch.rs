//! Write batches for the index.

use wmall_kv::Changes;

/// Index changes that are applied atomically.
#[derive(Default)]
pub(crate) struct IndexBatch(pub(super) Changes);
