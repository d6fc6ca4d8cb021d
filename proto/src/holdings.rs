//! What each disk holds according to the metadata, and how it has fared in challenges. Storage rewards rest on this.

use bincode::{Decode, Encode};

use crate::names::NodeName;

/// One disk. No figure comes from the disk's own reports.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DiskHolding {
    /// The disk's node.
    pub node: NodeName,
    /// The key with which the disk signs its receipts.
    pub key: [u8; 32],
    /// The bytes in pools that survive no loss, one loss, and more. They are estimated from the number of committed
    /// pieces, without those that have a repair ticket or lie in a slot that is still being copied or checked.
    pub bytes: [u64; 3],
    /// Whether the disk is responsive.
    pub is_available: bool,
    /// Whether the disk is quarantined.
    pub is_quarantined: bool,
    /// The number of challenges that it has passed, and that it has failed, since [`Holdings::tally`] began.
    pub challenges: (u64, u64),
}

/// All disks, as the leader sees them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Holdings {
    /// A random number that changes whenever the counts of challenges restart, as with every new leader.
    pub tally: u64,
    /// The disks.
    pub disks: Vec<DiskHolding>,
}
