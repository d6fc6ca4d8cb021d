//! The options of `wmall snapshot fetch`.

use std::num::NonZeroU64;
use std::path::PathBuf;

use crate::tree::PathFilter;

pub struct FetchOptions {
    pub directory: PathBuf,
    pub filter: PathFilter,
    /// Whether to remove every local file that is not in the snapshot, and not only those from an earlier fetch.
    pub deletes: bool,
    /// Whether to create symbolic links that may lead out of the directory.
    pub keeps_links: bool,
    pub bytes_per_second: Option<NonZeroU64>,
}
