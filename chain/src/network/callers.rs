//! Tracks the peers with incoming connections, and limits how many may connect.
//!
//! Anyone can generate keys, so follower slots are shared out by source address. When all slots are taken,
//! the address that holds the most loses one. Validators and candidates need no slot, so that the limit cannot
//! decide an election.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use quinn::VarInt;
use tokio_util::sync::CancellationToken;
use wmall_rbft::PublicKey;

use super::hello::PeerIdentity;
use super::wire::{CLOSE_CODE_DUPLICATE_KEY, CLOSE_CODE_REFUSED};
use crate::workers::WorkerQuota;

/// Maximum number of connected followers.
const MAX_FOLLOWERS: usize = 16;
/// Maximum number of connections per peer. An old connection may linger after a new one is opened.
const MAX_CONNECTIONS_PER_PEER: usize = 4;

/// A peer with incoming connections. Each connection holds a reference, and closes when the peer is
/// evicted.
#[derive(Debug)]
pub(super) struct InboundPeer {
    process: [u8; 16],
    source: IpAddr,
    pub(super) evicted: CancellationToken,
    /// The peer's share of worker threads for verifying large messages, across all its connections.
    pub(super) share: WorkerQuota,
}

/// All peers with incoming connections, by key.
#[derive(Debug, Default)]
pub(super) struct InboundPeers(BTreeMap<PublicKey, Arc<InboundPeer>>);

impl InboundPeers {
    /// Admits a connection, which counts against the limits while the result is held. The error is the code
    /// to close the connection with.
    pub(super) fn admit_connection(
        &mut self,
        PeerIdentity { key, process, .. }: PeerIdentity,
        source: IpAddr,
        is_exempt: impl Fn(&PublicKey) -> bool,
    ) -> Result<Arc<InboundPeer>, VarInt> {
        let connections = |caller: &Arc<InboundPeer>| Arc::strong_count(caller) - 1;
        self.0.retain(|_, caller| connections(caller) > 0);

        match self.0.get(&key) {
            Some(known) if known.process != process => return Err(CLOSE_CODE_DUPLICATE_KEY),
            Some(known) if connections(known) >= MAX_CONNECTIONS_PER_PEER => {
                return Err(CLOSE_CODE_REFUSED);
            }
            Some(known) => return Ok(known.clone()),
            None if is_exempt(&key) => {}
            None => self.ensure_follower_slot(source, is_exempt)?,
        }

        let evicted = CancellationToken::new();
        let share = WorkerQuota::new_for_peer();
        let caller = Arc::new(InboundPeer {
            process,
            source,
            evicted,
            share,
        });
        self.0.insert(key, caller.clone());
        Ok(caller)
    }

    /// Ensures that there is a slot for a follower from this address, evicting another follower if that is
    /// fair.
    fn ensure_follower_slot(
        &mut self,
        source: IpAddr,
        is_exempt: impl Fn(&PublicKey) -> bool,
    ) -> Result<(), VarInt> {
        let followers = self.0.iter().filter(|(key, _)| !is_exempt(key));
        let followers: Vec<(PublicKey, IpAddr)> =
            followers.map(|(key, known)| (*key, known.source)).collect();
        if followers.len() < MAX_FOLLOWERS {
            return Ok(());
        }

        let slots_of = |source: IpAddr| followers.iter().filter(|(_, at)| *at == source).count();
        let max = followers.iter().max_by_key(|(_, at)| slots_of(*at));
        // Evict only from an address that holds at least two more slots than the new follower's
        // address. Otherwise two addresses would keep evicting each other.
        let (key, _) = max
            .filter(|(_, at)| slots_of(*at) > slots_of(source) + 1)
            .ok_or(CLOSE_CODE_REFUSED)?;

        self.0
            .remove(key)
            .iter()
            .for_each(|caller| caller.evicted.cancel());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALIDATOR_KEY_BYTE: u8 = 200;

    fn admit_test_peer(
        callers: &mut InboundPeers,
        key: u8,
        host: u8,
    ) -> Result<Arc<InboundPeer>, VarInt> {
        let peer = PeerIdentity {
            key: [key; 32],
            process: [host; 16],
            node: None,
        };
        callers.admit_connection(peer, [10, 0, 0, host].into(), |key| {
            key[0] == VALIDATOR_KEY_BYTE
        })
    }

    #[test]
    fn one_address_cannot_take_all_follower_slots() {
        let mut callers = InboundPeers::default();
        let first: Vec<_> = (0..40)
            .filter_map(|key| admit_test_peer(&mut callers, key, 1).ok())
            .collect();
        assert_eq!(first.len(), MAX_FOLLOWERS);

        let second: Vec<_> = (40..80)
            .filter_map(|key| admit_test_peer(&mut callers, key, 2).ok())
            .collect();
        let evicted = first
            .iter()
            .filter(|caller| caller.evicted.is_cancelled())
            .count();
        assert_eq!(
            (second.len(), evicted),
            (MAX_FOLLOWERS / 2, MAX_FOLLOWERS / 2)
        );

        assert_eq!(
            admit_test_peer(&mut callers, 80, 1).err(),
            Some(CLOSE_CODE_REFUSED)
        );
        assert!(admit_test_peer(&mut callers, VALIDATOR_KEY_BYTE, 1).is_ok());

        drop(second);
        assert!(
            admit_test_peer(&mut callers, 80, 1).is_ok(),
            "places are free once their connections have ended"
        );
    }

    #[test]
    fn key_is_limited_to_one_process_and_few_connections() {
        let mut callers = InboundPeers::default();
        let all: Vec<_> = (0..9)
            .filter_map(|_| admit_test_peer(&mut callers, VALIDATOR_KEY_BYTE, 1).ok())
            .collect();
        assert_eq!(
            (
                all.len(),
                admit_test_peer(&mut callers, VALIDATOR_KEY_BYTE, 2).err()
            ),
            (MAX_CONNECTIONS_PER_PEER, Some(CLOSE_CODE_DUPLICATE_KEY))
        );

        drop(all);
        assert!(admit_test_peer(&mut callers, VALIDATOR_KEY_BYTE, 2).is_ok());
    }
}
