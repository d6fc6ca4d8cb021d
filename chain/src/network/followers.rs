//! Decides which peers may connect without being validators, and which of them may relay transactions.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use wmall_chain_api::Hex;
use wmall_ledger::Reader;
use wmall_rbft::PublicKey;

use super::{NetworkHandles, lock};
use crate::config::FollowersConfig;

/// The access level of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PeerAccessLevel {
    None,
    Read,
    ReadAndRelay,
}

/// The current `[followers]` settings. The default allows no follower.
#[derive(Debug, Default)]
pub(crate) struct FollowerPolicy {
    config: Mutex<FollowersConfig>,
    /// Whether RPC clients need access tokens, which relaying through a follower would bypass.
    has_rpc_tokens: bool,
    is_channel: bool,
    /// The session key of each node that has connected with one.
    sessions: Mutex<BTreeMap<PublicKey, PublicKey>>,
}

impl FollowerPolicy {
    /// Creates the policy, and registers it for live updates through SIGHUP and `wmall node set`.
    /// A channel admits only listed followers, whatever `open` says.
    pub(crate) fn with_live_updates(
        config: &FollowersConfig,
        has_rpc_tokens: bool,
        is_channel: bool,
    ) -> Arc<Self> {
        let followers = Arc::new(Self {
            config: Mutex::new(config.clone()),
            has_rpc_tokens,
            is_channel,
            sessions: Mutex::default(),
        });

        let changed = followers.clone();
        wmall_runtime::live::offer(
            "followers",
            &["allow", "open"],
            config,
            move |config: &FollowersConfig| {
                *changed
                    .config
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner) = config.clone();
                Ok(())
            },
        );

        followers
    }

    /// Whether unlisted peers may read.
    pub(crate) fn allows_unlisted_peers(&self) -> bool {
        self.config
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .open
            && !self.is_channel
    }

    /// Gives a session key the access of the node that has certified it, if the key lacks that access.
    pub(super) fn admit_session(
        &self,
        session: PublicKey,
        node: PublicKey,
        handles: &NetworkHandles,
    ) {
        if self.access_level_of_node(&node, handles) > self.access_level_of_node(&session, handles)
        {
            lock(&self.sessions).insert(node, session);
        }
    }

    pub(super) fn node_of_session(&self, key: &PublicKey) -> Option<PublicKey> {
        let sessions = lock(&self.sessions);
        let found = sessions.iter().find(|(_, session)| *session == key);
        found.map(|(node, _)| *node)
    }

    /// Returns what the peer with this key may do now.
    pub(super) fn access_level_of(
        &self,
        key: &PublicKey,
        handles: &NetworkHandles,
    ) -> PeerAccessLevel {
        self.access_level_of_node(&self.node_of_session(key).unwrap_or(*key), handles)
    }

    fn access_level_of_node(&self, key: &PublicKey, handles: &NetworkHandles) -> PeerAccessLevel {
        let is_listed = self
            .config
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .allow
            .contains(&Hex(*key));

        match self.allows_unlisted_peers() {
            _ if is_listed || is_validator(key, handles, self.is_channel) => {
                PeerAccessLevel::ReadAndRelay
            }
            _ if !self.is_channel && is_registered_by_member(key, handles) => {
                PeerAccessLevel::ReadAndRelay
            }
            true if self.has_rpc_tokens => PeerAccessLevel::Read,
            true => PeerAccessLevel::ReadAndRelay,
            false => PeerAccessLevel::None,
        }
    }
}

/// Returns the keys of the election candidates and of the next epoch's validators. The ledger
/// limits their number.
pub(super) fn candidate_and_next_validator_keys(handles: &NetworkHandles) -> Vec<PublicKey> {
    let state = handles.ledger.view();
    let state = Reader(&state);

    // Read errors are ignored here: an unreadable state stops the executor.
    let candidates = state
        .get(&wmall_chain_runtime::gov::CANDIDATES, &())
        .ok()
        .flatten();
    let next = state.seats().ok().and_then(|seats| seats.next);

    let candidates = candidates
        .into_iter()
        .flatten()
        .map(|candidate| candidate.key);
    candidates
        .chain(next.into_iter().flat_map(|next| next.keys))
        .collect()
}

/// Whether a member of the association has registered this key on the chain. Such a peer may follow
/// the chain without being listed in `[followers]`, so that validators cannot lock out their rivals
/// in an election.
fn is_registered_by_member(key: &PublicKey, handles: &NetworkHandles) -> bool {
    wmall_chain_runtime::gov::may_follow(Reader(&*handles.ledger.state()), key).unwrap_or(false)
}

/// Whether a key belongs to a validator of this epoch or the next one.
///
/// A removed validator still counts until the chain is one consensus window (`config.window()`
/// sequence numbers) past the end of its epoch. It can thus learn of its removal and relay its
/// pending transactions. In a channel it counts only until its epoch has ended.
fn is_validator(key: &PublicKey, handles: &NetworkHandles, is_channel: bool) -> bool {
    let sets = handles.rules.validator_sets();
    let mut newest = sets.iter().collect::<Vec<_>>().into_iter().rev();
    if newest.next().is_some_and(|set| set.seat_of(key).is_some()) {
        return true;
    }

    let state = handles.ledger.state();
    let is_next = Reader(&*state)
        .seats()
        .is_ok_and(|seats| seats.next.is_some_and(|next| next.keys.contains(key)));

    let just_left = newest
        .next()
        .filter(|set| set.seat_of(key).is_some())
        .is_some_and(|set| {
            let end = state
                .encoded_epoch_end_checkpoint(set.epoch())
                .ok()
                .flatten()
                .and_then(|bytes| wmall_ledger::decode(&bytes).ok());
            end.is_none_or(|end: wmall_ledger::CertifiedCheckpoint| match is_channel {
                true => !end.is_last_of_its_epoch(),
                false => {
                    state.head().sequence
                        < end.checkpoint.sequence.plus(handles.ledger.config.window())
                }
            })
        });

    is_next || just_left
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::TestChain;

    #[test]
    fn unlisted_peer_never_relays_past_rpc_tokens() {
        let chain = TestChain::new(4);
        let handles = chain.open_stopped_validator(0).network_handles();
        let validator = chain.genesis.validators[1].key;
        let access = |open, has_rpc_tokens| {
            let config = Mutex::new(FollowersConfig {
                allow: vec![Hex([1; 32])],
                open,
            });
            let followers = FollowerPolicy {
                config,
                has_rpc_tokens,
                ..FollowerPolicy::default()
            };
            assert_eq!(
                [validator, [1; 32]].map(|key| followers.access_level_of(&key, &handles)),
                [PeerAccessLevel::ReadAndRelay; 2]
            );
            followers.access_level_of(&[2; 32], &handles)
        };

        assert_eq!(
            [access(false, false), access(false, true)],
            [PeerAccessLevel::None; 2]
        );
        assert_eq!(
            [access(true, false), access(true, true)],
            [PeerAccessLevel::ReadAndRelay, PeerAccessLevel::Read]
        );
    }
}
