//! Decides which passes of a daemon call the EVM node. Providers charge by the call, and the ledger's
//! validators do not, so an idle daemon watches the ledger and only rarely reads the EVM chain.

/// An idle daemon calls the EVM node in one of this many passes.
const IDLE_PASSES_PER_EVM_PASS: u32 = 12;

/// The result of a pass that has read the EVM chain.
pub(crate) struct PassOutcome {
    pub(crate) finalized_block: u64,
    /// Whether the EVM chain has items that a later pass must finish.
    pub(crate) has_work: bool,
    /// The value of a vault's coins that nobody is owed, if this pass could tell.
    pub(crate) surplus: Option<u64>,
}

impl PassOutcome {
    pub(crate) fn idle(finalized_block: u64) -> Self {
        Self {
            finalized_block,
            has_work: false,
            surplus: None,
        }
    }
}

/// Whether a pass has left work for the next one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Activity {
    Busy,
    Idle,
}

impl Activity {
    /// Returns how many of the next passes are skipped, unless the ledger has work for them.
    pub(crate) fn skippable_passes(self) -> u32 {
        match self {
            Self::Busy => 0,
            Self::Idle => IDLE_PASSES_PER_EVM_PASS - 1,
        }
    }

    pub(crate) fn busy_if(has_work: bool) -> Self {
        if has_work { Self::Busy } else { Self::Idle }
    }
}
