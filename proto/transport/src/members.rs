//! Calls to the metadata nodes: to the one that leads, wherever it is now, or to any of them.
//!
//! A verdict on the request or on the replicated state is final at once. Any other error may be one member's
//! own view and leads on to the next member (`said.rs`).
//!
//! Configured members are seeds. Whom the cluster's map names, and whom a member calls the leader, are asked
//! from then on, at the addresses that are told; a seed that is not among them is asked as well after a round
//! that brought no answer.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Once, PoisonError, RwLock};
use std::time::{Duration, Instant};

use wmall_proto::rpc::{Request, Response};
use wmall_proto::{ErrorCode, MetadataAddress, NodeName, RpcError};

use crate::endpoint::Endpoint;
use crate::outgoing::Reply;
use crate::said::Said;
use crate::target::Target;

/// How long one round may take. The first member's part is a little more than it gives a proposal itself.
const CALL_TIMEOUT: Duration = Duration::from_secs(12);
/// The part of a round that is kept for the members not yet asked: one that hangs leaves them a sixteenth.
const KEPT_FOR_OTHERS: u32 = 16;
/// Between rounds, growing up to the second number.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_millis(800);

/// Those that are asked. Never empty; bounded by what the map and the seeds name.
#[derive(Clone)]
struct KnownMembers {
    /// The members as far as is known, then the seeds that were fallen back to.
    targets: Vec<Target>,
    /// How many are members.
    members: usize,
}

impl KnownMembers {
    fn new(targets: Vec<Target>) -> Self {
        let members = targets.len();
        Self { targets, members }
    }
}

/// The metadata nodes, and which of them led last.
pub struct Members {
    endpoint: Endpoint,
    seeds: Vec<Target>,
    seeds_compared: Once,
    known: RwLock<Arc<KnownMembers>>,
    /// The member that led last.
    leader: AtomicUsize,
    next: AtomicUsize,
}

/// An error, and whether the request may have been carried out all the same.
#[derive(Debug)]
pub struct Refused {
    /// The error.
    pub error: RpcError,
    /// False if every member that was asked before has said that it did nothing.
    pub may_have_effect: bool,
}

/// Why a round brought no answer.
enum Unanswered {
    /// Every member would say the same. Others may have said something before.
    Verdict(RpcError, Said),
    /// Each has a view of its own.
    Each(Said),
}

impl Members {
    /// Calls go out from this endpoint. `members` is not empty.
    pub fn new(endpoint: Endpoint, members: &[MetadataAddress]) -> Self {
        let seeds = targets(members);
        // Where the map leads astray, the configuration may still be right.
        endpoint.also_at(&seeds);
        let known = RwLock::new(Arc::new(KnownMembers::new(seeds.clone())));
        let (leader, next) = Default::default();
        Self { endpoint, seeds, seeds_compared: Once::new(), known, leader, next }
    }

    fn known(&self) -> Arc<KnownMembers> {
        self.known.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The members as far as is known.
    pub fn targets(&self) -> Vec<Target> {
        self.known().targets.clone()
    }

    /// Asks these members from now on, as the cluster's map names them. An empty list tells nothing.
    pub fn learn(&self, members: &[MetadataAddress]) {
        let members = targets(members);
        if !members.is_empty() && members != self.known().targets {
            *self.known.write().unwrap_or_else(PoisonError::into_inner) =
                Arc::new(KnownMembers::new(members));
        }
    }

    /// Warns once where the configuration misleads about a member, by a map that the members have just sent.
    /// Seeds may be fewer than the members.
    pub fn compare_seeds(&self, members: &[MetadataAddress]) {
        if members.is_empty() {
            return;
        }
        self.seeds_compared.call_once(|| {
            for seed in &self.seeds {
                let known = members.iter().find(|member| member.name == seed.node);
                if known.is_none_or(|known| known.address != seed.address) {
                    tracing::warn!(
                        member = %seed.node,
                        configured = %seed.address,
                        known = known.map_or_else(|| "not a member".into(), ToString::to_string),
                        "`metadata` in the configuration does not match the cluster's member list"
                    );
                }
            }
        });
    }

    /// Takes one member in, or its new address; the others keep their places.
    fn learn_one(&self, member: &MetadataAddress) {
        let target = Target::metadata(&member.name, &member.address);
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        if known.targets.contains(&target) {
            return;
        }
        let known = Arc::make_mut(&mut known);
        match known.targets.iter_mut().find(|m| m.node == target.node) {
            Some(there) => *there = target,
            None => {
                known.targets.insert(known.members, target);
                known.members += 1;
            }
        }
    }

    /// The known ones have no answer: those of the configuration are asked as well.
    fn fall_back(&self, said: &Said) {
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        // More of them would change nothing about a refusal by all.
        if said.is_final(known.targets.len()) {
            return;
        }
        let missing = |seed: &&Target| !known.targets.iter().any(|m| m.node == seed.node);
        let missing: Vec<Target> = self.seeds.iter().filter(missing).cloned().collect();
        if !missing.is_empty() {
            Arc::make_mut(&mut known).targets.extend(missing);
        }
    }

    /// Asks the member that led last, then whom it names, then the others; each about once.
    pub async fn call(&self, request: &Request) -> Result<Response, RpcError> {
        Ok(self.open(request, CALL_TIMEOUT).await?.response)
    }

    /// Asks for an answer with bytes behind it, all members together having this long for its beginning.
    pub async fn open(&self, request: &Request, timeout: Duration) -> Result<Reply, RpcError> {
        match self.round(request, Instant::now() + timeout).await {
            Ok(reply) => Ok(reply),
            Err(Unanswered::Verdict(error, _)) => Err(error),
            Err(Unanswered::Each(said)) => Err(said.error()),
        }
    }

    /// Asks the member with this name and no other.
    pub async fn open_at(
        &self,
        name: &NodeName,
        request: &Request,
        timeout: Duration,
    ) -> Result<Reply, RpcError> {
        let missing = || RpcError::not_found(format!("metadata node {name} among the members"));
        let members = self.known();
        let member = members.targets.iter().find(|m| m.node == *name).ok_or_else(missing)?;
        self.endpoint.ask(member, request, timeout).await
    }

    /// Asks every member for its own answer. It is an error only if none has one; members without are named
    /// in the log.
    pub async fn call_each(&self, request: &Request) -> Result<Vec<Response>, RpcError> {
        let known = self.known();
        let members = &known.targets[..known.members];
        let (mut answers, mut said) = (Vec::with_capacity(members.len()), Said::default());
        for member in members.iter() {
            match self.endpoint.call(member, request, CALL_TIMEOUT / 4).await {
                Ok(answer) => answers.push(answer),
                Err(error) => said.hear(&member.node, error),
            }
        }
        if answers.is_empty() {
            return Err(said.error());
        }
        if said.count() > 0 {
            tracing::warn!(error = %said.told(), "the call failed on some metadata nodes");
        }
        Ok(answers)
    }

    /// Goes round until there is an answer or a verdict, every member has refused, or the time is over. Safe
    /// for reads and for commands with a request id.
    pub async fn call_until(&self, request: &Request, deadline: Instant) -> Result<Response, RpcError> {
        self.try_until(request, deadline).await.map_err(|refused| refused.error)
    }

    /// Does as [`Self::call_until`], and says if the request may have been carried out although it was
    /// refused.
    pub async fn try_until(&self, request: &Request, deadline: Instant) -> Result<Response, Refused> {
        let mut pause = FIRST_PAUSE;
        let mut said = Said::default();
        loop {
            match self.round(request, deadline.min(Instant::now() + CALL_TIMEOUT)).await {
                Ok(reply) => return Ok(reply.response),
                Err(Unanswered::Verdict(error, words)) => {
                    let may_have_effect = said.is_uncertain() || words.is_uncertain();
                    return Err(Refused { error, may_have_effect });
                }
                Err(Unanswered::Each(words)) if words.is_final(self.known().targets.len()) => {
                    let may_have_effect = said.is_uncertain() || words.is_uncertain();
                    return Err(Refused { error: words.error(), may_have_effect });
                }
                Err(Unanswered::Each(words)) => said.take(words),
            }
            if left(deadline) <= pause {
                return Err(Refused { error: said.given_up(), may_have_effect: true });
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }

    /// Asks any member, each in its turn; for what needs no leader.
    pub async fn call_any(&self, request: &Request, timeout: Duration) -> Result<Response, RpcError> {
        self.around(request, timeout, ErrorCode::is_own_view).await
    }

    /// Asks any member, past every error; for what any one member can give and none can refuse for the
    /// others.
    pub async fn call_around(&self, request: &Request, timeout: Duration) -> Result<Response, RpcError> {
        self.around(request, timeout, |_| true).await
    }

    async fn around(
        &self,
        request: &Request,
        timeout: Duration,
        moves_on: fn(ErrorCode) -> bool,
    ) -> Result<Response, RpcError> {
        let known = self.known();
        let (members, seeds) = known.targets.split_at(known.members);
        let first = self.next.fetch_add(1, Ordering::Relaxed) % members.len();
        let (deadline, count) = (Instant::now() + timeout, known.targets.len());
        let mut said = Said::default();
        for (i, member) in members[first..].iter().chain(&members[..first]).chain(seeds).enumerate() {
            // The rest is shared among the members not yet asked, so that a silent one costs its part.
            let share = left(deadline) / (count - i) as u32;
            match self.endpoint.call(member, request, share).await {
                Err(error) if moves_on(error.code) => said.hear(&member.node, error),
                answer => return answer,
            }
        }
        self.fall_back(&said);
        Err(said.error())
    }

    async fn round(&self, request: &Request, deadline: Instant) -> Result<Reply, Unanswered> {
        let mut members = self.known().targets.clone();
        let (mut said, mut again) = (Said::default(), false);
        let mut next = Some(self.leader.load(Ordering::Relaxed) % members.len());
        while let Some(at) = next {
            let time = share(left(deadline), members.len().saturating_sub(said.count()));
            if time.is_zero() {
                break;
            }
            let member = members[at].clone();
            let error = match self.endpoint.ask(&member, request, time).await {
                Ok(reply) => {
                    self.leader.store(at, Ordering::Relaxed);
                    return Ok(reply);
                }
                Err(error) if !error.code.is_own_view() => return Err(Unanswered::Verdict(error, said)),
                Err(error) => error,
            };
            if error.code == ErrorCode::Timeout {
                // It took nearly all of the time. The next round begins with another one.
                let another = (at + 1) % members.len();
                let _ = self.leader.compare_exchange(at, another, Ordering::Relaxed, Ordering::Relaxed);
            }
            if let Some(leader) = error.leader() {
                self.learn_one(&leader);
                members = self.known().targets.clone();
            }
            // The others can't do what the leader has no room for. One that another member names leads.
            let full = error.code == ErrorCode::Busy && said.is_named(&member.node);
            let hinted = members.iter().position(|m| Some(m.node.as_str()) == error.leader_name());
            said.hear(&member.node, error);
            let code_of = |to: usize| said.code_of(&members[to].node);
            next = match hinted {
                _ if full => None,
                Some(to) if code_of(to) == Some(ErrorCode::Busy) => None,
                Some(to) if code_of(to).is_none() => Some(to),
                // It did not lead when it was asked, and may by now. That is looked up once.
                Some(to) if to != at && !again && code_of(to) == Some(ErrorCode::NotLeader) => {
                    again = true;
                    Some(to)
                }
                _ => (1..members.len())
                    .map(|step| (at + step) % members.len())
                    .find(|&to| code_of(to).is_none()),
            };
        }
        self.fall_back(&said);
        Err(Unanswered::Each(said))
    }
}

fn targets(members: &[MetadataAddress]) -> Vec<Target> {
    members.iter().map(|m| Target::metadata(&m.name, &m.address)).collect()
}

fn left(deadline: Instant) -> Duration {
    deadline.saturating_duration_since(Instant::now())
}

/// The time for one member out of what is left for all that are `unasked`, itself among them.
fn share(left: Duration, unasked: usize) -> Duration {
    if unasked > 1 { left - left / KEPT_FOR_OTHERS } else { left }
}

#[cfg(test)]
mod tests;
