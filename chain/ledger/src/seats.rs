//! The validators as stored in the state: the current set, the pending change, and the sets of recent epochs.

use bincode::{Decode, Encode};
use wmall_rbft::{
    Epoch, Nonce, PublicKey, Sequence, SetChange, Time, ValidatorSet, ValidatorSetError,
};

use crate::ids::AccountId;
use crate::keys;
use crate::state::{Overlay, StateError};

/// Maximum length of a validator's address in bytes.
const MAX_ADDRESS_BYTES: usize = 261;
/// Number of past epochs whose validator sets are kept, to verify evidence of equivocation.
pub const REMEMBERED: u64 = 7;
/// Minimum time between two requests to rejoin consensus after losing a vote log, in milliseconds.
///
/// Each request starts a validator set change, and only one change can be pending. The loss cannot
/// be proven, so without this limit a validator could keep claiming it and block the council's
/// changes.
const MIN_REJOIN_INTERVAL_MS: u64 = 600_000;

/// A pending change: the validator set of the next epoch.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct NextSeats {
    /// Height of the block that requested the change.
    pub asked: Sequence,
    /// Keys of the next validators, in order of validator index.
    pub keys: Vec<PublicKey>,
    /// Validators that rejoin after losing their vote logs, each with the nonce of its request.
    pub rejoined: Vec<(PublicKey, Nonce)>,
}

/// The current validator set and any pending change.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Seats {
    /// Epoch of the latest block.
    pub epoch: Epoch,
    /// Keys of that epoch's validators, in order of validator index.
    pub keys: Vec<PublicKey>,
    /// The next epoch's validators, if a change has been requested.
    pub next: Option<NextSeats>,
    /// Block time of the last accepted rejoin request.
    pub rejoined: Option<Time>,
}

/// Why a validator set change was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SeatsError {
    /// Another change is pending. Retry in the next epoch.
    #[error("another validator set change is already pending")]
    Due,
    /// A validator rejoined less than ten minutes ago.
    #[error("a validator rejoined less than ten minutes ago")]
    TooSoon,
    /// The keys are not a valid validator set.
    #[error(transparent)]
    Set(#[from] ValidatorSetError),
}

impl Seats {
    /// Reads the validators. A state without a genesis has none.
    pub(crate) fn load(state: &Overlay<'_>) -> Self {
        let none = Self {
            epoch: Epoch(0),
            keys: Vec::new(),
            next: None,
            rejoined: None,
        };
        state.read(&keys::validator_set_key()).unwrap_or(none)
    }

    /// Switches the state to `epoch`, and applies the pending change. Returns false if it is already in that
    /// epoch or a later one.
    pub(crate) fn begin_epoch(state: &mut Overlay<'_>, epoch: Epoch) -> bool {
        let mut this = Self::load(state);
        if this.epoch >= epoch {
            return false;
        }

        state.write(keys::past_validator_set_key(this.epoch), &this.keys);
        // Consensus ends an epoch only after the state has requested a change.
        if let Some(next) = this.next.take() {
            this.keys = next.keys;
        }

        if let Some(expired_key) = this
            .epoch
            .0
            .checked_sub(REMEMBERED)
            .map(|old| keys::past_validator_set_key(Epoch(old)))
        {
            let former: Vec<PublicKey> = state.read(&expired_key).unwrap_or_default();
            state.remove(expired_key);
            let gone = former.iter().filter(|key| !this.keys.contains(key));
            gone.for_each(|key| state.remove(keys::validator_address_key(key)));
        }

        this.epoch = epoch;
        state.write(keys::validator_set_key(), &this);
        true
    }

    /// Returns the key of the current validator from which `account` is derived, if there is one.
    pub fn key_of(&self, account: &AccountId) -> Option<&PublicKey> {
        self.keys.iter().find(|key| AccountId::of(key) == *account)
    }

    /// Returns the validator set of the current epoch, or of a past one that is still kept.
    pub(crate) fn validator_set(&self, state: &Overlay<'_>, epoch: Epoch) -> Option<ValidatorSet> {
        let keys = match epoch == self.epoch {
            true => self.keys.clone(),
            false => state.read(&keys::past_validator_set_key(epoch))?,
        };
        ValidatorSet::new(epoch, keys).ok()
    }

    /// Records a pending change, unless there already is one or the set is invalid.
    pub(crate) fn request_change(&mut self, next: NextSeats) -> Result<(), SeatsError> {
        if self.next.is_some() {
            return Err(SeatsError::Due);
        }
        ValidatorSet::new(self.epoch, next.keys.clone())?;
        self.next = Some(next);
        Ok(())
    }

    /// Returns the earliest block time at which the next validator may rejoin.
    pub fn next_rejoin(&self) -> Time {
        self.rejoined
            .map_or(Time(0), |last| last.plus(MIN_REJOIN_INTERVAL_MS))
    }

    /// Records a rejoin at `now`, unless the previous one is too recent.
    pub(crate) fn record_rejoin(&mut self, now: Time) -> Result<(), SeatsError> {
        if now < self.next_rejoin() {
            return Err(SeatsError::TooSoon);
        }
        self.rejoined = Some(now);
        Ok(())
    }

    /// Returns the pending change in the form that consensus takes.
    pub(crate) fn pending_change(&self) -> Result<Option<SetChange>, StateError> {
        let Some(NextSeats {
            asked,
            keys,
            rejoined,
        }) = self.next.clone()
        else {
            return Ok(None);
        };

        SetChange::new(asked, keys, rejoined)
            .map(Some)
            .map_err(|error| StateError(error.to_string()))
    }
}

/// Whether `text` is acceptable as a validator's address: visible ASCII within the length limit. It is not
/// parsed or resolved.
pub fn is_address(text: &str) -> bool {
    (1..=MAX_ADDRESS_BYTES).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_graphic())
}
