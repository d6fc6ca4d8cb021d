//! The data that each disk holds according to the metadata, and the disk's results in storage
//! challenges. Storage rewards are based on these figures.

use bincode::{Decode, Encode};

use crate::names::NodeName;

/// The stored bytes and challenge results of one disk. No figure comes from the disk's own reports.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DiskHolding {
    /// The disk's node.
    pub node: NodeName,
    /// The key with which the disk signs its receipts.
    pub key: [u8; 32],
    /// Stored bytes, by the number of losses that their pool tolerates: none, one, and more than
    /// one.
    ///
    /// The figures are estimated from the number of committed pieces. Pieces are excluded if they
    /// have a repair ticket, or if their slot is still being copied or checked.
    pub bytes: [u64; 3],
    /// Whether the disk is responsive.
    pub is_available: bool,
    /// Whether the disk is quarantined.
    pub is_quarantined: bool,
    /// The numbers of challenges that the disk has passed and failed since [`Holdings::tally`] last
    /// changed.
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
