//! Peers that are connected to this validator by connections that they made, and who else may connect.
//!
//! Anybody can make a key, so peers without a seat share their places by source address: where all are taken,
//! the address with the most gives one up.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use quinn::VarInt;
use tokio_util::sync::CancellationToken;
use wmall_rbft::PublicKey;

use super::hello::Peer;
use super::wire::{REFUSED, TWIN};
use crate::workers::Share;

/// Peers without a seat that may be connected.
const FOLLOWERS: usize = 16;
/// Connections of one peer: an old one may linger when a new one is there.
const EACH: usize = 4;

/// A connected peer. Each of its connections holds this, and ends once it is evicted.
#[derive(Debug)]
pub(super) struct Caller {
    process: [u8; 16],
    source: IpAddr,
    pub(super) evicted: CancellationToken,
    /// For checks of its long messages, on whatever connection they come.
    pub(super) share: Share,
}

/// All of them.
#[derive(Debug, Default)]
pub(super) struct Callers(BTreeMap<PublicKey, Arc<Caller>>);

impl Callers {
    /// Lets a connection in for as long as the result is held. The error is the reason to close it with.
    pub(super) fn admit(
        &mut self,
        (Peer { key, process }, source): (Peer, IpAddr),
        has_seat: impl Fn(&PublicKey) -> bool,
    ) -> Result<Arc<Caller>, VarInt> {
        let connections = |caller: &Arc<Caller>| Arc::strong_count(caller) - 1;
        self.0.retain(|_, caller| connections(caller) > 0);
        match self.0.get(&key) {
            Some(known) if known.process != process => return Err(TWIN),
            Some(known) if connections(known) >= EACH => return Err(REFUSED),
            Some(known) => return Ok(known.clone()),
            None if has_seat(&key) => {}
            None => self.make_room(source, has_seat)?,
        }
        let (evicted, share) = (CancellationToken::new(), Share::of_a_peer());
        let caller = Arc::new(Caller { process, source, evicted, share });
        self.0.insert(key, caller.clone());
        Ok(caller)
    }

    /// Sees to a place for a peer without a seat at this address.
    fn make_room(&mut self, source: IpAddr, has_seat: impl Fn(&PublicKey) -> bool) -> Result<(), VarInt> {
        let follower_limits = self.0.iter().filter(|(key, _)| !has_seat(key));
        let follower_limits: Vec<(PublicKey, IpAddr)> =
            follower_limits.map(|(key, known)| (*key, known.source)).collect();
        if follower_limits.len() < FOLLOWERS {
            return Ok(());
        }
        let places = |source: IpAddr| follower_limits.iter().filter(|(_, at)| *at == source).count();
        let max = follower_limits.iter().max_by_key(|(_, at)| places(*at));
        // With a difference of one, both would take the place from each other without end.
        let (key, _) = max.filter(|(_, at)| places(*at) > places(source) + 1).ok_or(REFUSED)?;
        self.0.remove(key).iter().for_each(|caller| caller.evicted.cancel());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEATED: u8 = 200;

    fn admit(callers: &mut Callers, key: u8, host: u8) -> Result<Arc<Caller>, VarInt> {
        let peer = Peer { key: [key; 32], process: [host; 16] };
        callers.admit((peer, [10, 0, 0, host].into()), |key| key[0] == SEATED)
    }

    #[test]
    fn keys_of_one_address_keep_no_other_address_out() {
        let mut callers = Callers::default();
        let first: Vec<_> = (0..40).filter_map(|key| admit(&mut callers, key, 1).ok()).collect();
        assert_eq!(first.len(), FOLLOWERS);
        let second: Vec<_> = (40..80).filter_map(|key| admit(&mut callers, key, 2).ok()).collect();
        let evicted = first.iter().filter(|caller| caller.evicted.is_cancelled()).count();
        assert_eq!((second.len(), evicted), (FOLLOWERS / 2, FOLLOWERS / 2));
        assert_eq!(admit(&mut callers, 80, 1).err(), Some(REFUSED));
        assert!(admit(&mut callers, SEATED, 1).is_ok());
        drop(second);
        assert!(admit(&mut callers, 80, 1).is_ok(), "places are free once their connections have ended");
    }

    #[test]
    fn a_key_has_one_process_and_few_connections() {
        let mut callers = Callers::default();
        let all: Vec<_> = (0..9).filter_map(|_| admit(&mut callers, SEATED, 1).ok()).collect();
        assert_eq!((all.len(), admit(&mut callers, SEATED, 2).err()), (EACH, Some(TWIN)));
        drop(all);
        assert!(admit(&mut callers, SEATED, 2).is_ok());
    }
}
