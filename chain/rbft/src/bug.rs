//! Bugs that can be injected, one at a time, to show that the simulator detects each. Without the `testing`
//! feature none can be injected, and the checks for them compile away.

/// A protocol bug that the simulator can inject.
#[cfg(feature = "testing")]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs)] // The variant names are self-explanatory.
pub enum InjectableBug {
    SmallQuorum,
    PreparedWithoutData,
    ForgottenPrepared,
    ViewGoesBack,
    VoteBeforePersist,
    UnauthenticatedPqc,
    DuplicateSigners,
    CheckpointByFew,
    NewViewFromLowerView,
    NeverComplains,
    WindowNotEnforced,
    NonceNotChecked,
    EpochNotInVote,
    AmnesiacVotes,
    EarlyEpoch,
    EarlyBatchDrop,
    ViewInDigest,
    UnboundedLog,
}

#[cfg(feature = "testing")]
impl InjectableBug {
    /// Every injectable bug.
    pub const ALL: [Self; 18] = [
        Self::SmallQuorum,
        Self::PreparedWithoutData,
        Self::ForgottenPrepared,
        Self::ViewGoesBack,
        Self::VoteBeforePersist,
        Self::UnauthenticatedPqc,
        Self::DuplicateSigners,
        Self::CheckpointByFew,
        Self::NewViewFromLowerView,
        Self::NeverComplains,
        Self::WindowNotEnforced,
        Self::NonceNotChecked,
        Self::EpochNotInVote,
        Self::AmnesiacVotes,
        Self::EarlyEpoch,
        Self::EarlyBatchDrop,
        Self::ViewInDigest,
        Self::UnboundedLog,
    ];
}
