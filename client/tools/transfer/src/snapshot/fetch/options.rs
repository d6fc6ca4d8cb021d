//! The choices of the user who fetches a snapshot.

use std::num::NonZeroU64;
use std::path::PathBuf;

use crate::tree::PathFilter;

pub struct FetchOptions {
    pub directory: PathBuf,
    pub filter: PathFilter,
    /// Whether to remove the files that the snapshot lacks even if no fetch has written them.
    pub deletes: bool,
    /// Whether to create symbolic links that may lead out of the directory.
    pub keeps_links: bool,
    pub bytes_per_second: Option<NonZeroU64>,
}
