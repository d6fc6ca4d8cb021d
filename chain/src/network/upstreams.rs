//! A follower's upstreams, and what it last heard from each.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use wmall_chain_api::Hex;
use wmall_rbft::{Epoch, PublicKey, Sequence};

use super::wire::ValidatorReach;
use crate::config::Upstream;

/// What a working upstream has last reported.
#[derive(Clone, Copy)]
pub(crate) struct UpstreamReport {
    pub(crate) reach: ValidatorReach,
    /// The height that this node must reach in the given epoch to be up to date. `None` if the upstream cannot tell,
    /// because it reaches no quorum.
    pub(crate) head: Option<(Epoch, Sequence)>,
}

/// This node's upstreams, with the result of the last poll of each. Empty for a node without upstreams.
#[derive(Default)]
pub(crate) struct Upstreams {
    pub(crate) nodes: Vec<Upstream>,
    polls: Mutex<BTreeMap<PublicKey, Result<UpstreamReport, String>>>,
}

impl Upstreams {
    pub(crate) fn new(nodes: Vec<Upstream>) -> Self {
        Self {
            nodes,
            polls: Mutex::default(),
        }
    }

    fn lock_polls(&self) -> MutexGuard<'_, BTreeMap<PublicKey, Result<UpstreamReport, String>>> {
        self.polls.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the best connection to the validators that a working upstream reports.
    pub(crate) fn reach(&self) -> Option<ValidatorReach> {
        let polls = self.lock_polls();
        let working = polls.values().flatten().map(|report| report.reach);
        working.max_by_key(|reach| (reach.connected, std::cmp::Reverse(reach.hops)))
    }

    /// Returns the highest height that a working upstream has proven for this epoch.
    pub(crate) fn head(&self, epoch: Epoch) -> Option<Sequence> {
        let polls = self.lock_polls();
        let heads = polls.values().flatten().filter_map(|report| report.head);
        heads
            .filter(|(of, _)| *of == epoch)
            .map(|(_, head)| head)
            .max()
    }

    /// Describes each upstream whose last poll has failed.
    pub(crate) fn problems(&self) -> Vec<String> {
        let polls = self.lock_polls();
        let problem = |node: &Upstream| {
            let why = polls.get(&node.key.0)?.as_ref().err()?;
            Some(format!("{}: {why}", node.address))
        };
        self.nodes.iter().filter_map(problem).collect()
    }

    /// Keeps the result of a poll, and logs it if the upstream's condition has changed.
    pub(crate) fn record_poll(&self, upstream: PublicKey, polled: Result<UpstreamReport, String>) {
        let earlier = self.lock_polls().insert(upstream, polled.clone());
        match (earlier.map(|poll| poll.map(drop)), polled) {
            (earlier, Err(why)) if earlier != Some(Err(why.clone())) => {
                tracing::warn!(key = %Hex(upstream), why, "an upstream has failed")
            }
            (Some(Err(_)), Ok(_)) => tracing::info!(key = %Hex(upstream), "following an upstream"),
            _ => {}
        }
    }
}
