//! The validators in the state: the present set, the change that is due, and the sets of the last epochs.

use bincode::{Decode, Encode};
use wmall_rbft::{Epoch, Nonce, PublicKey, Sequence, SetChange, Time, ValidatorSet, ValidatorSetError};

use crate::ids::AccountId;
use crate::keys;
use crate::state::{Overlay, StateError};

/// The most bytes of a validator's address.
const MAX_ADDRESS: usize = 261;
/// Epochs whose sets are remembered when they are over, to judge evidence.
pub const REMEMBERED: u64 = 7;
/// Milliseconds from one rejoining to the next. No validator can prove that it has lost its memory, and one
/// that says so again and again must leave the council time for a change of its own.
const REJOIN_PAUSE_MS: u64 = 600_000;

/// The validators of the next epoch.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct NextSeats {
    /// The sequence of the block that asked for them.
    pub asked: Sequence,
    /// Their keys, seat by seat.
    pub keys: Vec<PublicKey>,
    /// Those that have lost the memory of their votes, each with the number that it gave.
    pub rejoined: Vec<(PublicKey, Nonce)>,
}

/// The validators.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Seats {
    /// The epoch of the last block.
    pub epoch: Epoch,
    /// The keys of its validators, seat by seat.
    pub keys: Vec<PublicKey>,
    /// Those of the next epoch, if one was asked for.
    pub next: Option<NextSeats>,
    /// When a validator last asked to rejoin and was heard.
    pub rejoined: Option<Time>,
}

/// Why the next epoch gets no such validators.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SeatsError {
    /// Another change is due already. It can be asked for again in the next epoch.
    #[error("another validator set change is already pending")]
    Due,
    /// Another validator has rejoined less than ten minutes ago.
    #[error("a validator rejoined less than ten minutes ago")]
    TooSoon,
    /// The keys are no set.
    #[error(transparent)]
    Set(#[from] ValidatorSetError),
}

impl Seats {
    /// As the state has them. One that no genesis has made has none.
    pub(crate) fn of(state: &Overlay<'_>) -> Self {
        let none = Self { epoch: Epoch(0), keys: Vec::new(), next: None, rejoined: None };
        state.read(&keys::seats()).unwrap_or(none)
    }

    /// Begins the epoch of a block. False if the state is of that one already.
    pub(crate) fn begin_epoch(state: &mut Overlay<'_>, epoch: Epoch) -> bool {
        let mut this = Self::of(state);
        if this.epoch >= epoch {
            return false;
        }
        state.write(keys::former_seats(this.epoch), &this.keys);
        // Consensus ends an epoch only where the state has asked for that.
        if let Some(next) = this.next.take() {
            this.keys = next.keys;
        }
        if let Some(forgotten) =
            this.epoch.0.checked_sub(REMEMBERED).map(|old| keys::former_seats(Epoch(old)))
        {
            let former: Vec<PublicKey> = state.read(&forgotten).unwrap_or_default();
            state.remove(forgotten);
            let gone = former.iter().filter(|key| !this.keys.contains(key));
            gone.for_each(|key| state.remove(keys::address(key)));
        }
        this.epoch = epoch;
        state.write(keys::seats(), &this);
        true
    }

    /// The validator that an account belongs to: the one by whose key it is named.
    pub fn key_of(&self, account: &AccountId) -> Option<&PublicKey> {
        self.keys.iter().find(|key| AccountId::of(key) == *account)
    }

    /// The validators of an epoch that is remembered.
    pub(crate) fn set(&self, state: &Overlay<'_>, epoch: Epoch) -> Option<ValidatorSet> {
        let keys = match epoch == self.epoch {
            true => self.keys.clone(),
            false => state.read(&keys::former_seats(epoch))?,
        };
        ValidatorSet::new(epoch, keys).ok()
    }

    /// Asks for an epoch with these validators.
    pub(crate) fn ask(&mut self, next: NextSeats) -> Result<(), SeatsError> {
        if self.next.is_some() {
            return Err(SeatsError::Due);
        }
        ValidatorSet::new(self.epoch, next.keys.clone())?;
        self.next = Some(next);
        Ok(())
    }

    /// Returns the earliest block time at which the next validator may rejoin.
    pub fn next_rejoin(&self) -> Time {
        self.rejoined.map_or(Time(0), |last| last.plus(REJOIN_PAUSE_MS))
    }

    /// Notes that a validator rejoins.
    pub(crate) fn rejoin(&mut self, now: Time) -> Result<(), SeatsError> {
        if now < self.next_rejoin() {
            return Err(SeatsError::TooSoon);
        }
        self.rejoined = Some(now);
        Ok(())
    }

    /// The change as consensus wants to hear of it.
    pub(crate) fn change(&self) -> Result<Option<SetChange>, StateError> {
        let Some(NextSeats { asked, keys, rejoined }) = self.next.clone() else { return Ok(None) };
        SetChange::new(asked, keys, rejoined).map(Some).map_err(|error| StateError(error.to_string()))
    }
}

/// Whether a text may stand as a validator's address. Whether it leads anywhere, its peers find out.
pub(crate) fn is_address(text: &str) -> bool {
    (1..=MAX_ADDRESS).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
}
