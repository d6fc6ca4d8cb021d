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
    /// Bytes on the disk, split by the redundancy of their pool. The three entries are for pools
    /// that survive the loss of no piece of a chunk, of one piece, and of more than one.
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
    /// Identifies the period over which storage challenges have been counted. It is a random number
    /// that changes whenever the counts restart from zero, for example under a new leader.
    pub tally: u64,
    /// The disks.
    pub disks: Vec<DiskHolding>,
}
