//! Constructs each handler from the parts of the replica that it needs.

use super::Rbft;
use crate::handle::answer::PeerRequestHandler;
use crate::handle::archive::ArchiveHandler;
use crate::handle::batch::BatchHandler;
use crate::handle::checkpoint::CheckpointHandler;
use crate::handle::propose::ProposeHandler;
use crate::handle::recovery::RecoveryHandler;
use crate::handle::view_change::ViewHandler;
use crate::handle::vote::VoteHandler;
use crate::signature::PublicKey;

impl Rbft {
    pub(crate) fn batch_handler(&mut self) -> BatchHandler<'_> {
        BatchHandler {
            member: &mut self.member,
            present: &self.present,
            log: &mut self.log,
            batches: &mut self.batches,
            timers: &mut self.timers,
            execution: &self.execution,
            archive: &self.archive,
        }
    }

    pub(crate) fn propose_handler(&mut self) -> ProposeHandler<'_> {
        let context = self.vote_context();
        ProposeHandler {
            member: &mut self.member,
            present: &self.present,
            proposer: &mut self.proposer,
            log: &mut self.log,
            batches: &mut self.batches,
            agenda: &self.agenda,
            executed: self.execution.last_executed_sequence(),
            handed_out: self.execution.last_dispatched_sequence(),
            archived: self.archive.own_height(),
            context,
        }
    }

    pub(crate) fn vote_handler(&mut self) -> VoteHandler<'_> {
        let context = self.vote_context();
        VoteHandler {
            member: &mut self.member,
            present: &self.present,
            log: &mut self.log,
            batches: &mut self.batches,
            execution: &mut self.execution,
            context,
        }
    }

    pub(crate) fn checkpoint_handler(&mut self) -> CheckpointHandler<'_> {
        let may_vote = self.takes_part();
        CheckpointHandler {
            member: &mut self.member,
            checkpoints: &mut self.checkpoints,
            archive: &mut self.archive,
            may_vote,
        }
    }

    pub(crate) fn archive_handler(&mut self) -> ArchiveHandler<'_> {
        ArchiveHandler {
            member: &mut self.member,
            archive: &mut self.archive,
        }
    }

    pub(crate) fn view_handler(&mut self) -> ViewHandler<'_> {
        let may_vote = self.takes_part();
        ViewHandler {
            member: &mut self.member,
            present: &mut self.present,
            batches: &self.batches,
            archive: &self.archive,
            may_vote,
        }
    }

    pub(crate) fn recovery_handler(&mut self) -> RecoveryHandler<'_> {
        RecoveryHandler {
            member: &mut self.member,
            recovery: &mut self.recovery,
            timers: &mut self.timers,
            checkpoints: &self.checkpoints,
            execution: &self.execution,
            is_active: self.present.is_active(),
        }
    }

    pub(crate) fn peer_request_handler(&mut self, to: PublicKey) -> PeerRequestHandler<'_> {
        PeerRequestHandler {
            member: &mut self.member,
            log: &self.log,
            batches: &self.batches,
            execution: &self.execution,
            archive: &self.archive,
            to,
        }
    }
}
