//! Assembles the validator's status.

use std::sync::PoisonError;

use wmall_chain_api::{DiskView, Hex, ProgressView, RejoinView, ReleaseView, StatusView};
use wmall_ledger::Reader;
use wmall_proto::Release;

use super::Api;
use crate::{snapshots, submission};

impl Api {
    /// The state of the validator: what RPC, metrics and readiness all go by.
    pub(crate) fn view(&self) -> StatusView {
        let conditions = &self.shared.conditions;
        let heights = *self.shared.heights.borrow();
        let consensus = self.shared.consensus.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let connected = self.peers.connected().len() as u64 + u64::from(consensus.seat.is_some());
        // No lock is held while another is waited for.
        let block_time_ms = self.shared.state().head().time.0;
        let pool = self.shared.pool().len() as u64;
        let Release { version, oldest_level, newest_level } = Release::own();
        StatusView {
            name: self.name.clone(),
            chain: self.shared.chain.0.into(),
            key: Hex(self.key),
            seat: consensus.seat,
            height: heights.executed,
            final_height: heights.stable,
            persisted_height: conditions.limit_persisted(consensus.persisted),
            view: consensus.view,
            epoch: consensus.epoch,
            validators: consensus.size as u64,
            connected,
            state: consensus.doing.to_string(),
            block_time_ms,
            pool,
            archive_error: self.shared.archive_error(),
            first_block: self.shared.blocks.first().0,
            first_indexed: self.shared.index.as_ref().map(|index| index.first()),
            progress: self.shared.progress().map(|step| ProgressView {
                step: step.now.step.into(),
                done: step.now.done,
                of: step.now.of,
                seconds_left: step.left().map(|left| left.as_secs()),
            }),
            release: Some(ReleaseView { version, oldest_level, newest_level }),
            clock_ahead_ms: consensus.ahead_ms,
            chain_time_ahead_ms: block_time_ms.saturating_sub(wmall_runtime::clock::now_ms()),
            stalled_ms: conditions.stalled_ms(),
            disk: self.disk(),
            rejoin: (consensus.has_lost_votes && consensus.seat.is_some()).then(|| self.rejoin()),
            adopting_height: conditions.adopting(),
            fork: conditions.fork().map(str::to_string),
            archive: self.shared.library.get().map(|_| conditions.archive_view()),
            height_from_archive: conditions.height_from_archive(),
            followers: self.peers.connected_followers().into_iter().map(Hex).collect(),
            followers_open: self.peers.followers.is_open(),
        }
    }

    fn disk(&self) -> Option<DiskView> {
        let free_bytes = wmall_runtime::volume::free_bytes(&self.shared.folder).ok()?;
        Some(DiskView {
            free_bytes,
            low: free_bytes < snapshots::RESERVED,
            full: free_bytes < submission::RESERVED,
        })
    }

    fn rejoin(&self) -> RejoinView {
        let state = self.shared.state();
        let now = self.shared.clock.now().max(state.head().time);
        // The pause that began with this validator's own accepted request is for the next validator.
        let is_accepted =
            |next: &wmall_ledger::NextSeats| next.rejoined.iter().any(|(key, _)| *key == self.key);
        let seats =
            Reader(&*state).seats().ok().filter(|seats| !seats.next.as_ref().is_some_and(is_accepted));
        RejoinView { wait_ms: seats.map_or(0, |seats| seats.next_rejoin().0.saturating_sub(now.0)) }
    }
}
