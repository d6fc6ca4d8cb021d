//! Records where each disk's weight comes from, and which file system the disk fills. Internal and unstable.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use wmall_kv::{Store, StoreError};
use wmall_proto::DiskId;
use wmall_proto::sizing::FileSystemId;

use crate::keys;
use crate::txn::{decode, for_each_pair};

/// What sets a disk's weight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum WeightSource {
    /// The node's configuration sets a weight.
    Configuration,
    /// The configuration sets none, and the weight follows the disk's size.
    Size,
    /// The configuration sets none, and an operator has applied a weight with `wmall layout`.
    Operator,
}

/// The source of a disk's weight and of its space.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct DiskOrigin {
    /// What sets the weight.
    pub weight: WeightSource,
    /// The disk's file system, unless the configuration limits the disk's size.
    pub file_system: Option<FileSystemId>,
}

impl DiskOrigin {
    pub(crate) fn load_all(store: &dyn Store) -> Result<BTreeMap<DiskId, Self>, StoreError> {
        let mut all = BTreeMap::new();
        for_each_pair(store, keys::DISK_ORIGINS_PREFIX, |_, value| {
            let (disk, origin) = decode(value)?;
            all.insert(disk, origin);
            Ok(())
        })?;
        Ok(all)
    }
}
