//! Routes calls to the metadata nodes: either to the current leader or to any member.
//!
//! An error about the request or the replicated state is final immediately. Any other error may be local to
//! one member, so the next member is tried, and `MemberErrors` merges the errors.
//!
//! A follower forwards the call if it is much nearer than the leader, or if the caller cannot reach the leader.
//!
//! The configured members are only seeds. Members named by the cluster map or by a leader hint are used from
//! then on, at the addresses given there. After a round without a response, seeds that are not among them are
//! tried as well.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError, RwLock};
use std::time::{Duration, Instant};

use wmall_proto::rpc::{CallKind, Request, Response};
use wmall_proto::{ErrorCode, MetadataAddress, NodeName, RpcError};

use crate::endpoint::Endpoint;
use crate::member_errors::MemberErrors;
use crate::outgoing::{Reply, Route};
use crate::target::Target;

/// Timeout for trying all metadata nodes once. The first node gets most of this time, which is
/// slightly longer than that node's own timeout for a Raft proposal.
const CALL_TIMEOUT: Duration = Duration::from_secs(12);
/// A call's remaining time is divided by this number to get the time that is reserved for the
/// metadata nodes not yet tried. They can then still be tried if the current node hangs.
const RESERVED_TIME_DIVISOR: u32 = 16;
/// Initial pause between rounds. It doubles up to `MAX_RETRY_PAUSE`.
const INITIAL_RETRY_PAUSE: Duration = Duration::from_millis(50);
const MAX_RETRY_PAUSE: Duration = Duration::from_millis(800);
/// Interval at which a caller retries a direct call to the nearest member, if it has been using a
/// distant member or a forwarding follower.
const REROUTE_INTERVAL: Duration = Duration::from_secs(10);
/// Longer interval that is used instead of `REROUTE_INTERVAL` after a direct call to a metadata
/// node has failed with `Timeout` or `NoQuorum`. A deposed leader keeps calls waiting in this way.
const REROUTE_INTERVAL_AFTER_TIMEOUT: Duration = Duration::from_secs(120);

/// How calls reach the leader.
#[derive(Default)]
struct LeaderRouting {
    /// The follower that forwards calls to the leader, if any.
    forwarder: Option<NodeName>,
    /// When to try the nearest member again.
    expires: Option<Instant>,
}

/// The nodes to send calls to. Never empty, and bounded by the cluster map and the seeds.
#[derive(Clone)]
struct KnownMembers {
    /// The known members, followed by the seeds that were added as a fallback.
    targets: Vec<Target>,
    /// Number of leading entries in `targets` that are known members.
    member_count: usize,
}

impl KnownMembers {
    fn new(targets: Vec<Target>) -> Self {
        let members = targets.len();
        Self {
            targets,
            member_count: members,
        }
    }
}

/// A client for the metadata nodes that tracks their addresses and the last known leader.
pub struct Members {
    endpoint: Endpoint,
    seeds: Vec<Target>,
    seeds_compared: Once,
    known: RwLock<Arc<KnownMembers>>,
    /// The last known leader, or the follower that forwards to it.
    leader: Mutex<Option<NodeName>>,
    routing: Mutex<LeaderRouting>,
    /// Round-robin counter for calls that any member can serve.
    round_robin: AtomicUsize,
}

/// An error, together with whether the request may have taken effect anyway.
#[derive(Debug)]
pub struct Refused {
    /// The error to report.
    pub error: RpcError,
    /// False only if every earlier attempt failed with an error which shows that the request was not
    /// executed.
    pub may_have_effect: bool,
}

/// Why one round of attempts at the metadata nodes produced no successful response.
enum RoundError {
    /// An error that every member would return, with the errors collected earlier in the round.
    Verdict(RpcError, MemberErrors),
    /// Each metadata node that was tried failed with an error that may be specific to that node.
    Each(MemberErrors),
}

impl Members {
    /// Creates a client that sends calls from `endpoint`. `members` must not be empty.
    pub fn new(endpoint: Endpoint, members: &[MetadataAddress]) -> Self {
        let seeds = metadata_targets(members);
        // The configured address may still work if the one in the cluster map is wrong.
        endpoint.also_at(&seeds);

        let known = RwLock::new(Arc::new(KnownMembers::new(seeds.clone())));
        let (leader, next) = Default::default();
        Self {
            endpoint,
            seeds,
            seeds_compared: Once::new(),
            known,
            leader,
            routing: Mutex::default(),
            round_robin: next,
        }
    }

    fn lock_routing(&self) -> MutexGuard<'_, LeaderRouting> {
        self.routing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_last_known_leader(&self) -> MutexGuard<'_, Option<NodeName>> {
        self.leader.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn route_for_member(&self, member: &Target) -> Route {
        if self.lock_routing().forwarder.as_ref() == Some(&member.node) {
            Route::ToLeader
        } else {
            Route::Direct
        }
    }

    /// Calls one member. A forwarded call gets extra time for the hop to the leader.
    async fn call_member(
        &self,
        route: Route,
        member: &Target,
        request: &Request,
        timeout: Duration,
    ) -> Result<Reply, RpcError> {
        let forwarding_time = match route {
            Route::ToLeader => self.endpoint.allowance(&self.known_members().targets),
            Route::Direct => Duration::ZERO,
        };

        self.endpoint
            .open_with_route(route, member, request, timeout + forwarding_time)
            .await?
            .finish()
            .await
    }

    /// Sorts indexes of `members` by distance. Equally near members keep their order.
    async fn nearest_first(
        &self,
        members: &[Target],
        indexes: Vec<usize>,
        deadline: Instant,
    ) -> Vec<usize> {
        let numbered = Vec::from_iter(indexes.iter().map(|&at| (at, &members[at])));
        let sorting = self.endpoint.nearest_first(numbered, |(_, member)| *member);
        let sorted = tokio::time::timeout(time_left(deadline) / 2, sorting).await;
        sorted.map_or(indexes, |sorted| {
            sorted.into_iter().map(|(at, _)| at).collect()
        })
    }

    /// Returns the index of the metadata node to call first. This is normally the last known
    /// leader. It is the nearest node if the leader is not connected, or if the choice of route is
    /// due to be reconsidered.
    async fn choose_first_member(
        &self,
        members: &[Target],
        request: &Request,
        deadline: Instant,
    ) -> usize {
        let last = member_index_or_zero(members, self.lock_last_known_leader().as_ref());

        // Do not switch to the nearest metadata node for `GetTopology`. If that node is cut off
        // from the leader, it would return an outdated cluster map instead of an error.
        let is_due = |at: Instant| Instant::now() >= at && request.kind() != CallKind::GetTopology;
        if self.lock_routing().expires.is_none_or(is_due) {
            *self.lock_routing() = LeaderRouting {
                forwarder: None,
                expires: Some(Instant::now() + REROUTE_INTERVAL),
            };
        } else if self
            .endpoint
            .pool
            .min_round_trip_to(&members[last])
            .is_some()
        {
            return last;
        }

        self.nearest_first(
            members,
            (last..members.len()).chain(0..last).collect(),
            deadline,
        )
        .await[0]
    }

    fn known_members(&self) -> Arc<KnownMembers> {
        self.known
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Returns the known members, followed by any fallback seeds.
    pub fn targets(&self) -> Vec<Target> {
        self.known_members().targets.clone()
    }

    /// Replaces the known members with those from the cluster map. Ignores an empty list.
    pub fn learn(&self, members: &[MetadataAddress]) {
        let members = metadata_targets(members);
        if members.is_empty() || members == self.known_members().targets {
            return;
        }

        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        *known = Arc::new(KnownMembers::new(members));
    }

    /// Compares the configured seeds with a fresh member list, and warns about unknown names and wrong
    /// addresses. Runs only once. The seeds may be a subset of the members.
    pub fn compare_seeds(&self, members: &[MetadataAddress]) {
        if members.is_empty() {
            return;
        }

        self.seeds_compared.call_once(|| {
            for seed in &self.seeds {
                let known = members.iter().find(|member| member.name == seed.node);
                if known.is_none_or(|known| known.address != seed.address) {
                    tracing::warn!(
                        name: "metadata_in_the_configuration_is_not_what_the_metadata_nodes_have_agreed_on",
                        member = %seed.node,
                        configured = %seed.address,
                        known = known.map_or_else(|| "not a member".into(), ToString::to_string),
                        "`metadata` in the configuration does not match the cluster's member list"
                    );
                }
            }
        });
    }

    /// Adds a member or updates its address, keeping the order of the others.
    fn add_or_update_member(&self, member: &MetadataAddress) {
        let target = Target::metadata(&member.name, &member.address);
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        if known.targets.contains(&target) {
            return;
        }

        let known = Arc::make_mut(&mut known);
        match known.targets.iter_mut().find(|m| m.node == target.node) {
            Some(existing) => *existing = target,
            None => {
                known.targets.insert(known.member_count, target);
                known.member_count += 1;
            }
        }
    }

    /// Adds the missing seeds to the targets, after the known members have failed to serve a call.
    fn add_fallback_seeds(&self, errors: &MemberErrors) {
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        // If all members rejected the call, trying more nodes would not help.
        if errors.all_rejected_permanently(known.targets.len()) {
            return;
        }

        let missing = |seed: &&Target| !known.targets.iter().any(|m| m.node == seed.node);
        let missing: Vec<Target> = self.seeds.iter().filter(missing).cloned().collect();
        if !missing.is_empty() {
            Arc::make_mut(&mut known).targets.extend(missing);
        }
    }

    /// Sends a request to the last known leader, then follows leader hints, then tries the remaining members.
    /// Each member is normally tried once.
    pub async fn call(&self, request: &Request) -> Result<Response, RpcError> {
        Ok(self.open(request, CALL_TIMEOUT).await?.response)
    }

    /// Like `call`, for a response that has a body. `timeout` covers all members together, up to the response
    /// header.
    pub async fn open(&self, request: &Request, timeout: Duration) -> Result<Reply, RpcError> {
        match self
            .try_members_for_leader(request, Instant::now() + timeout)
            .await
        {
            Ok(reply) => Ok(reply),
            Err(RoundError::Verdict(error, _)) => Err(error),
            Err(RoundError::Each(errors)) => Err(errors.merged_error()),
        }
    }

    /// Makes exactly one attempt, at the last known leader. Does not follow leader hints.
    pub async fn call_once(
        &self,
        request: &Request,
        timeout: Duration,
    ) -> Result<Response, RpcError> {
        let known = self.known_members();
        let at = member_index_or_zero(&known.targets, self.lock_last_known_leader().as_ref());
        let member = &known.targets[at];

        let answer = self
            .call_member(self.route_for_member(member), member, request, timeout)
            .await
            .map(|reply| reply.response);
        answer.inspect_err(|error| self.rotate_leader_after_timeout(error, at, &known.targets))
    }

    /// After a timeout at the presumed leader, makes the next call start with a different member.
    fn rotate_leader_after_timeout(&self, error: &RpcError, at: usize, members: &[Target]) {
        let mut leader = self.lock_last_known_leader();
        if error.code == ErrorCode::Timeout && member_index_or_zero(members, leader.as_ref()) == at
        {
            *leader = Some(members[(at + 1) % members.len()].node.clone());
        }
    }

    /// Sends a request to the named member only.
    pub async fn open_at(
        &self,
        name: &NodeName,
        request: &Request,
        timeout: Duration,
    ) -> Result<Reply, RpcError> {
        let missing = || RpcError::not_found(format!("metadata node {name} among the members"));
        let members = self.known_members();
        let member = members
            .targets
            .iter()
            .find(|m| m.node == *name)
            .ok_or_else(missing)?;

        self.endpoint.ask(member, request, timeout).await
    }

    /// Sends a request to every member and returns all successful responses. Fails only if no member
    /// succeeds; otherwise the failures are logged.
    pub async fn call_each(&self, request: &Request) -> Result<Vec<Response>, RpcError> {
        let known = self.known_members();
        let members = &known.targets[..known.member_count];

        let mut answers = Vec::with_capacity(members.len());
        let mut errors = MemberErrors::default();
        for member in members.iter() {
            match self.endpoint.call(member, request, CALL_TIMEOUT / 4).await {
                Ok(answer) => answers.push(answer),
                Err(error) => errors.record(&member.node, error),
            }
        }

        if answers.is_empty() {
            return Err(errors.merged_error());
        }
        if errors.tried_member_count() > 0 {
            tracing::warn!(
                name: "some_metadata_nodes_have_no_answer",
                error = %errors.format_reasons(),
                "the call failed on some metadata nodes"
            );
        }

        Ok(answers)
    }

    /// Retries until there is a response or a final error, every member has rejected the request, or
    /// `deadline` passes. Safe for reads, and for commands that carry a request id.
    pub async fn call_until(
        &self,
        request: &Request,
        deadline: Instant,
    ) -> Result<Response, RpcError> {
        self.try_until(request, deadline)
            .await
            .map_err(|refused| refused.error)
    }

    /// Like [`Self::call_until`], but also reports whether a failed request may have taken effect.
    pub async fn try_until(
        &self,
        request: &Request,
        deadline: Instant,
    ) -> Result<Response, Refused> {
        let mut pause = INITIAL_RETRY_PAUSE;
        let mut all_errors = MemberErrors::default();

        loop {
            match self
                .try_members_for_leader(request, deadline.min(Instant::now() + CALL_TIMEOUT))
                .await
            {
                Ok(reply) => return Ok(reply.response),
                Err(RoundError::Verdict(error, round_errors)) => {
                    let may_have_effect =
                        all_errors.may_have_executed() || round_errors.may_have_executed();
                    return Err(Refused {
                        error,
                        may_have_effect,
                    });
                }
                Err(RoundError::Each(round_errors))
                    if round_errors
                        .all_rejected_permanently(self.known_members().targets.len()) =>
                {
                    let may_have_effect =
                        all_errors.may_have_executed() || round_errors.may_have_executed();
                    return Err(Refused {
                        error: round_errors.merged_error(),
                        may_have_effect,
                    });
                }
                Err(RoundError::Each(round_errors)) => all_errors.merge(round_errors),
            }

            if time_left(deadline) <= pause {
                return Err(Refused {
                    error: all_errors.deadline_error(),
                    may_have_effect: true,
                });
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(MAX_RETRY_PAUSE);
        }
    }

    /// Sends a request that needs no leader to the nearest members, in turn. Tries the next member after an error
    /// that may be local to one.
    pub async fn call_any(
        &self,
        request: &Request,
        timeout: Duration,
    ) -> Result<Response, RpcError> {
        self.try_members_nearest_first(request, timeout, ErrorCode::is_own_view)
            .await
    }

    /// Like `call_any`, but tries the next member after every error. For requests that any member can serve
    /// and that no member can reject on behalf of the others.
    pub async fn call_around(
        &self,
        request: &Request,
        timeout: Duration,
    ) -> Result<Response, RpcError> {
        self.try_members_nearest_first(request, timeout, |_| true)
            .await
    }

    /// Sends the request to the known metadata nodes in turn, nearest first, and then to the
    /// fallback nodes from the configuration. Stops at the first successful response, or at an
    /// error for which `should_try_next` returns false.
    async fn try_members_nearest_first(
        &self,
        request: &Request,
        timeout: Duration,
        should_try_next: fn(ErrorCode) -> bool,
    ) -> Result<Response, RpcError> {
        let known = self.known_members();
        let (members, seeds) = known.targets.split_at(known.member_count);
        let first = self.round_robin.fetch_add(1, Ordering::Relaxed) % members.len();
        let deadline = Instant::now() + timeout;
        let count = known.targets.len();
        let mut errors = MemberErrors::default();

        let order = self
            .nearest_first(
                members,
                (first..members.len()).chain(0..first).collect(),
                deadline,
            )
            .await;
        let order = Vec::from_iter(order.into_iter().map(|at| &members[at]).chain(seeds));

        for (i, member) in order.into_iter().enumerate() {
            // Split the remaining time among the members not yet tried, so that an unresponsive one uses only
            // its share.
            let share = time_left(deadline) / (count - i) as u32;
            match self.endpoint.call(member, request, share).await {
                Err(error) if should_try_next(error.code) => errors.record(&member.node, error),
                answer => return answer,
            }
        }

        self.add_fallback_seeds(&errors);
        Err(errors.merged_error())
    }

    /// Makes one pass over the members to reach the leader, following leader hints. Remembers the
    /// member that serves the call.
    async fn try_members_for_leader(
        &self,
        request: &Request,
        deadline: Instant,
    ) -> Result<Reply, RoundError> {
        let mut members = self.known_members().targets.clone();
        let mut errors = MemberErrors::default();
        let mut has_retried_hint = false;
        let mut next = Some(self.choose_first_member(&members, request, deadline).await);
        // Index of a follower that has rejected the direct call, and is asked again to forward the
        // call to the leader.
        let mut forwarder = None;

        while let Some(at) = next {
            let timeout = member_timeout(
                time_left(deadline),
                members.len().saturating_sub(errors.tried_member_count()),
            );
            if timeout.is_zero() {
                break;
            }

            let member = members[at].clone();
            let route = if forwarder == Some(at) {
                Route::ToLeader
            } else {
                self.route_for_member(&member)
            };
            let answer = self.call_member(route, &member, request, timeout).await;
            if !answer.as_ref().is_err_and(|error| error.code.is_own_view()) {
                *self.lock_last_known_leader() = Some(member.node.clone());
                if forwarder == Some(at) {
                    self.lock_routing().forwarder = Some(member.node.clone());
                }
            }

            let error = match answer {
                Ok(reply) => return Ok(reply),
                Err(error) if !error.code.is_own_view() => {
                    return Err(RoundError::Verdict(error, errors));
                }
                Err(error) => error,
            };

            self.rotate_leader_after_timeout(&error, at, &members);
            if route == Route::ToLeader {
                errors.set_forwarder(&member.node);
            } else if matches!(error.code, ErrorCode::Timeout | ErrorCode::NoQuorum) {
                self.lock_routing().expires = Some(Instant::now() + REROUTE_INTERVAL_AFTER_TIMEOUT);
            }
            if let Some(leader) = error.leader() {
                self.add_or_update_member(&leader);
                members = self.known_members().targets.clone();
            }

            // Stop if the leader is busy, because no other member can serve the call. A member counts as the
            // leader if another member has named it.
            let is_leader_busy =
                error.code == ErrorCode::Busy && errors.is_named_as_leader(&member.node);
            let hinted = members
                .iter()
                .position(|m| Some(m.node.as_str()) == error.leader_name());
            errors.record(&member.node, error);

            let code_of = |to: usize| errors.code_of(&members[to].node);
            let lacks_leader = |to: usize| {
                matches!(
                    code_of(to),
                    Some(ErrorCode::NotLeader | ErrorCode::NoQuorum)
                )
            };
            let is_distant = |to: usize| {
                !members[to].address.is_loopback()
                    && (code_of(to) == Some(ErrorCode::Timeout)
                        || !self.endpoint.remoteness([&members[to], &member])[0].is_zero())
            };

            next = match hinted {
                _ if is_leader_busy => None,
                Some(to) if code_of(to) == Some(ErrorCode::Busy) => None,
                // The hinted leader is distant or unreachable, so ask this follower to forward the
                // call.
                Some(to) if route == Route::Direct && is_distant(to) => Some(*forwarder.insert(at)),
                Some(to) if code_of(to).is_none() => Some(to),
                // The hinted member was not the leader when it was tried, but may be by now. Retry it once.
                Some(to) if to != at && !has_retried_hint && lacks_leader(to) => {
                    has_retried_hint = true;
                    Some(to)
                }
                _ => {
                    let untried = (at..members.len())
                        .chain(0..at)
                        .filter(|&to| code_of(to).is_none())
                        .collect();
                    let nearest = self
                        .nearest_first(&members, untried, deadline)
                        .await
                        .first()
                        .copied();
                    // If the last node tried had no leader, an election may be in progress. Then
                    // end this round instead of dialling an unconnected remote node, which may be
                    // dead. Retrying is quicker than waiting for it.
                    nearest.filter(|&to| {
                        members[to].address.is_loopback()
                            || self.endpoint.pool.min_round_trip_to(&members[to]).is_some()
                            || !lacks_leader(at)
                    })
                }
            };
        }

        self.add_fallback_seeds(&errors);
        Err(RoundError::Each(errors))
    }
}

fn metadata_targets(members: &[MetadataAddress]) -> Vec<Target> {
    members
        .iter()
        .map(|m| Target::metadata(&m.name, &m.address))
        .collect()
}

fn member_index_or_zero(members: &[Target], name: Option<&NodeName>) -> usize {
    members
        .iter()
        .position(|member| Some(&member.node) == name)
        .unwrap_or(0)
}

fn time_left(deadline: Instant) -> Duration {
    deadline.saturating_duration_since(Instant::now())
}

/// Returns one member's share of the remaining time. `untried` is the number of members still to
/// try, including this one.
fn member_timeout(left: Duration, untried: usize) -> Duration {
    if untried > 1 {
        left - left / RESERVED_TIME_DIVISOR
    } else {
        left
    }
}

#[cfg(test)]
mod tests;
