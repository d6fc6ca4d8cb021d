//! The cluster clock, which is replicated through the Raft log.

use bincode::{Decode, Encode};

/// The cluster clock as of the last applied entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Clock {
    /// Milliseconds since the Unix epoch.
    pub now_ms: u64,
    /// Whether the clock may next jump forward by any amount. True in a new cluster and after a restore.
    pub may_jump: bool,
}

impl Default for Clock {
    fn default() -> Self {
        Self {
            now_ms: 0,
            may_jump: true,
        }
    }
}
