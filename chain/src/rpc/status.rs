//! Assembles the validator's status.

use std::sync::{MutexGuard, PoisonError};
use std::time::Instant;

use wmall_chain_api::{
    BacklogView, Bytes, DiskView, Hex, ProgressView, ProtocolView, RejoinView, ReleaseView,
    StatusView,
};
use wmall_chain_runtime::{gov, reserve, rewards, settlement};
use wmall_ledger::{NEWEST_PROTOCOL, Reader, encode};
use wmall_proto::Release;

use super::Api;
use crate::freshness::MAX_AGE;
use crate::mempool;
use crate::storage::snapshots;
use crate::storage::view::NextRules;

impl Api {
    /// Returns the validator's status, on which RPC, metrics and readiness are all based.
    pub(crate) fn status_view(&self) -> StatusView {
        let heights = self.node.ledger.heights();
        let consensus = self.node.consensus.latest_report();
        let reach = self.node.peers.validator_reach();
        let state = self.node.consensus.state(self.key_problem().is_none());
        let stalled_ms = self
            .stalled_since()
            .map_or(0, |since| since.elapsed().as_millis() as u64);
        let block_time_ms = self.node.ledger.state().head().time.0;
        let protocol = self
            .node
            .ledger
            .state()
            .with_next_rules(|state| Reader(state).protocol())
            .ok();
        let (underbacked_assets, overdue_merchants) = self
            .underbacked_assets_and_overdue_merchants(
                block_time_ms.max(wmall_runtime::clock::now_ms()),
            );
        let (seated_offenders, storage_unattested) = self.offenders_and_missing_storage_reports();
        let pool = self.node.mempool.len() as u64;
        let Release {
            version,
            oldest_level,
            newest_level,
        } = Release::own();

        StatusView {
            name: self.name.clone(),
            chain: self.node.ledger.chain.0.into(),
            key: Hex(self.key),
            seat: consensus.seat,
            height: heights.executed,
            final_height: heights.stable,
            persisted_height: self
                .node
                .archive
                .cap_height_at_first_gap(consensus.persisted),
            view: consensus.view,
            epoch: consensus.epoch,
            validators: consensus.validator_count as u64,
            connected: reach.map_or(0, |reach| reach.connected),
            state: state.into(),
            block_time_ms,
            pool,
            archive_error: self.node.archive.error(),
            first_block: self.node.ledger.blocks.first_retained_height().0,
            first_indexed: self.node.index.as_ref().map(|index| index.first_block()),
            progress: self.node.sync.progress().map(|step| ProgressView {
                step: step.now.step.into(),
                done: step.now.done,
                of: step.now.total,
                seconds_left: step.time_left().map(|left| left.as_secs()),
            }),
            release: Some(ReleaseView {
                version,
                oldest_level,
                newest_level,
            }),
            clock_ahead_ms: consensus.ahead_ms,
            chain_time_ahead_ms: block_time_ms.saturating_sub(wmall_runtime::clock::now_ms()),
            stalled_ms,
            disk: self.disk_status(),
            rejoin: (consensus.has_lost_votes && consensus.seat.is_some())
                .then(|| self.rejoin_status()),
            adopting_height: self.node.consensus.height_required_to_vote(),
            fork: self.node.ledger.fork_description().map(str::to_string),
            archive: self
                .node
                .reader
                .pruned
                .as_ref()
                .map(|_| self.node.archive.archive_view()),
            height_from_archive: self.node.sync.highest_block_from_archive(),
            followers: self
                .node
                .peers
                .connected_followers()
                .into_iter()
                .map(Hex)
                .collect(),
            followers_open: self.node.peers.followers.allows_unlisted_peers(),
            underbacked_assets,
            overdue_merchants,
            seated_offenders,
            storage_unattested,
            protocol: protocol.map(|(current, next)| ProtocolView {
                current,
                next,
                newest: NEWEST_PROTOCOL,
                support: Bytes(self.support.get().map(encode).unwrap_or_default()),
            }),
        }
    }

    /// Says why this node's state may be out of date, unless the node has just started.
    pub(crate) fn staleness(&self) -> Option<String> {
        let freshness = self.node.consensus.freshness();
        let age = freshness.age(Instant::now());
        let age = Some(age.unwrap_or(self.started.elapsed())).filter(|age| *age > MAX_AGE)?;

        let height = self.node.ledger.heights().executed;
        let seconds = age.as_secs();
        Some(match freshness.unreached_height() {
            Some(head) => format!(
                "it is at block {height}, and has been behind for {seconds} s; block {head} is final"
            ),
            None => {
                format!("it is at block {height}, and no quorum has confirmed that for {seconds} s")
            }
        })
    }

    /// Adds the problems of this node to a report on the ledger.
    pub(super) fn add_node_problems(&self, report: &mut BacklogView) {
        let node = &self.node;
        let access = self.access.get();
        report.failing_upstreams = self.upstream_problems();
        report.staleness = self.staleness();
        report.missing_history = node.index.as_ref().and_then(|index| index.gap());
        report.expiring_certificate =
            access.and_then(|access| access.certificate_problem(&node.session_keys));
        report.disconnected_validators = node.peers.disconnected_validators();
    }

    /// Returns two lists for the validator's status:
    ///
    /// - the ids of the assets in the reserve whose value is below the amount minted against them;
    /// - up to ten merchants that are late in paying a settlement shortfall.
    fn underbacked_assets_and_overdue_merchants(&self, now_ms: u64) -> (Vec<u32>, Vec<String>) {
        let state = self.node.ledger.view();
        let basket = reserve::basket(Reader(&state), now_ms)
            .into_iter()
            .flatten();
        let underbacked = basket
            .filter(|held| held.value < held.listing.minted)
            .map(|held| held.listing.asset.0);
        let overdue = settlement::overdue(Reader(&state), now_ms)
            .into_iter()
            .flatten()
            .take(10);
        (underbacked.collect(), overdue.collect())
    }

    /// Returns the keys of the current validators that `gov::OFFENDERS` lists for misbehaviour.
    /// Also returns whether the reports on which storage rewards are based are missing.
    fn offenders_and_missing_storage_reports(&self) -> (Vec<Hex>, bool) {
        let state = self.node.ledger.state();
        let state = Reader(&*state);
        let keys = state.seats().into_iter().flat_map(|seats| seats.keys);
        let offenders = keys.filter(|key| {
            state
                .get(&gov::OFFENDERS, key)
                .is_ok_and(|found| found.is_some())
        });
        (
            offenders.map(Hex).collect(),
            rewards::is_unattested(state).unwrap_or(false),
        )
    }

    fn stalled_since(&self) -> MutexGuard<'_, Option<Instant>> {
        self.stalled_since
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts, continues or ends a period in which transactions wait without a new block.
    pub(crate) fn set_stalled(&self, is_stalled: bool) {
        let mut since = self.stalled_since();
        *since = is_stalled.then(|| since.unwrap_or_else(Instant::now));
    }

    fn disk_status(&self) -> Option<DiskView> {
        let free_bytes = wmall_runtime::volume::free_bytes(&self.node.ledger.directory).ok()?;
        Some(DiskView {
            free_bytes,
            low: free_bytes < snapshots::DISK_BYTES_RESERVED_FOR_LOGS,
            full: free_bytes < mempool::RESERVED_DISK_BYTES,
        })
    }

    fn rejoin_status(&self) -> RejoinView {
        let state = self.node.ledger.state();
        let now = self.node.clock.now().max(state.head().time);
        // Each accepted rejoin request starts a waiting period before the next validator may
        // rejoin. If the accepted request is this validator's own, the period does not apply to it,
        // so report no wait.
        let is_accepted =
            |next: &wmall_ledger::NextSeats| next.rejoined.iter().any(|(key, _)| *key == self.key);
        let seats = Reader(&*state)
            .seats()
            .ok()
            .filter(|seats| !seats.next.as_ref().is_some_and(is_accepted));
        RejoinView {
            wait_ms: seats.map_or(0, |seats| seats.next_rejoin().0.saturating_sub(now.0)),
        }
    }
}
