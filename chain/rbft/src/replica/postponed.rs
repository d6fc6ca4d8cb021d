//! Repeats the steps that were postponed because a signature was not ready.
//!
//! Each step checks its conditions again, so a slow signature has the same effect as a slow replica.

use super::Rbft;
use crate::ids::Time;
use crate::io::Output;
use crate::state::member::PostponedStep;

impl Rbft {
    /// Tells the replica that its [`BackgroundSigner`](crate::BackgroundSigner) has a new signature, and returns the
    /// actions to perform. Internal and unstable.
    #[doc(hidden)]
    pub fn on_signature(&mut self, now: Time) -> Vec<Output> {
        self.member.advance_clock_to(now);
        self.repeat_postponed_steps();

        self.make_progress();
        self.member.take_outputs()
    }

    pub(super) fn repeat_postponed_steps(&mut self) {
        for step in self.member.take_postponed_steps() {
            match step {
                PostponedStep::ViewChange if !self.present.is_active() => {
                    self.request_view_change()
                }
                PostponedStep::ViewChange => {}
                PostponedStep::NewView => self.tally_view_changes(),
                PostponedStep::Checkpoint(sequence) => {
                    let certified = self.checkpoint_handler().cast_postponed_vote(sequence);
                    if let Some(certificate) = certified {
                        self.on_checkpoint_certified(certificate);
                    }
                }
                PostponedStep::Vote(sequence) => self.vote_handler().advance_voting_at(sequence),
            }
        }
    }
}
