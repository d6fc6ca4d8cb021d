//! From an address to a connection: a name is resolved each time anew, and what it leads to is tried in turn.
//!
//! The next address gets its try when the one before has failed or had its head start, and the first
//! connection to the peer that is meant is taken (as RFC 8305 does for both address families). One lookup a
//! name is under way at most, however many wait for it: a resolver that hangs holds no more than one thread
//! for each. Where an address is known without it, as written or by the last answer, it is hardly waited for.

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quinn::{ClientConfig, Connection, ConnectionError};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use wmall_proto::address::Host;
use wmall_proto::names::HostName;
use wmall_proto::{Address, RpcError};

use crate::sockets::Sockets;

/// How long the lookup of a name is waited for where nothing else leads on.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// How long all handshakes of a dial may take together.
const DIAL_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long an address is tried alone, and a lookup waited for where an address is known.
const HEAD_START: Duration = Duration::from_millis(250);
/// Addresses that are tried of all that names lead to.
const MAX_TRIED: usize = 8;

/// Why no connection came of an address.
#[derive(Debug)]
pub(crate) enum DialError {
    /// The target has no address to be tried, or there is no way to try it.
    Nowhere(String),
    /// The answer of a peer, or of the network.
    Refused(ConnectionError),
    /// A peer that is not the one that is meant.
    Stranger(RpcError),
    /// No answer.
    Late,
}

impl DialError {
    /// Whether the peer is not the one that is meant, by its certificate.
    fn is_of_a_stranger(&self) -> bool {
        // Errors that this side finds. An alert of the other side comes as a closed connection.
        matches!(self, Self::Stranger(_) | Self::Refused(ConnectionError::TransportError(_)))
    }
}

/// The answer of a lookup, or why there is none.
type Found = Result<Vec<IpAddr>, String>;

/// Lookups of a name, the present and the last one.
#[derive(Default)]
struct KnownAddresses {
    /// The lookup that is under way.
    running: Option<watch::Receiver<Option<Found>>>,
    /// The last answer with an address. It stands in for one that is late or fails.
    last: Vec<IpAddr>,
}

/// The names that were dialled. Bounded by those that configurations and the map name.
#[derive(Clone, Default)]
pub(crate) struct Resolver(Arc<Mutex<HashMap<HostName, KnownAddresses>>>);

impl Resolver {
    fn lock(&self) -> MutexGuard<'_, HashMap<HostName, KnownAddresses>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The addresses behind these, each once and of each in its turn; or why there is none.
    async fn resolve(&self, addresses: &[Address]) -> Result<Vec<SocketAddr>, String> {
        let is_known = |address: &Address| match address.host() {
            Host::Ip(_) => true,
            Host::Name(name) => self.lock().get(name).is_some_and(|known| !known.last.is_empty()),
        };
        let wait = if addresses.iter().any(is_known) { HEAD_START } else { LOOKUP_TIMEOUT };
        // All lookups run at once, so together they take no longer than one.
        let running = |address: &Address| match address.host() {
            Host::Ip(ip) => Ok(*ip),
            Host::Name(name) => Err((name.clone(), self.begin(name))),
        };
        let begun: Vec<_> = addresses.iter().map(|address| (address.port(), running(address))).collect();
        let deadline = Instant::now() + wait;
        let (mut found, mut failed) = (Vec::new(), Vec::new());
        for (port, host) in begun {
            let ips = match host {
                Ok(ip) => Ok(vec![ip]),
                Err((name, answer)) => self.answer(&name, answer, deadline).await,
            };
            match ips {
                Ok(ips) => found.push(ips.into_iter().map(|ip| SocketAddr::new(ip, port)).collect()),
                Err(why) => failed.push(why),
            }
        }
        let found = in_turn(&found);
        if found.is_empty() { Err(failed.join("; ")) } else { Ok(found) }
    }

    /// The answer of a lookup if it comes in time, else that of the one before it.
    async fn answer(
        &self,
        name: &HostName,
        mut answer: watch::Receiver<Option<Found>>,
        deadline: Instant,
    ) -> Found {
        let found = match tokio::time::timeout_at(deadline, answer.wait_for(Option::is_some)).await {
            Ok(Ok(found)) => found.clone(),
            Ok(Err(_)) => Some(Err(format!("the DNS lookup of {name} was aborted"))),
            Err(_) => None,
        };
        let found = found.unwrap_or_else(|| Err(format!("the DNS lookup of {name} timed out")));
        let last = || self.lock().get(name).map(|known| known.last.clone()).filter(|last| !last.is_empty());
        found.or_else(|why| last().ok_or(why))
    }

    /// Joins the lookup of this name, or begins one.
    fn begin(&self, name: &HostName) -> watch::Receiver<Option<Found>> {
        let mut names = self.lock();
        let known = names.entry(name.clone()).or_default();
        if let Some(running) = &known.running {
            return running.clone();
        }
        let (tell, answer) = watch::channel(None);
        known.running = Some(answer.clone());
        let (this, name) = (self.clone(), name.clone());
        tokio::spawn(async move {
            let found = match tokio::net::lookup_host((name.as_str(), 0)).await {
                Ok(found) => Ok(found.map(|address| address.ip().to_canonical()).collect::<Vec<_>>()),
                Err(error) => Err(format!("cannot resolve host name {name} ({error})")),
            };
            let found = found.and_then(|ips| match ips.is_empty() {
                true => Err(format!("host name {name} resolves to no address")),
                false => Ok(ips),
            });
            let mut names = this.lock();
            let known = names.entry(name).or_default();
            known.running = None;
            if let Ok(ips) = &found {
                known.last.clone_from(ips);
            }
            drop(names);
            tell.send_replace(Some(found));
        });
        answer
    }
}

/// The first of each list, then the second of each, and so on: one name with many addresses does not keep the
/// others from their try.
fn in_turn(lists: &[Vec<SocketAddr>]) -> Vec<SocketAddr> {
    let longest = lists.iter().map(Vec::len).max().unwrap_or(0);
    let all = (0..longest).flat_map(|at| lists.iter().filter_map(move |list| list.get(at).copied()));
    let mut seen = HashSet::new();
    all.filter(|address| seen.insert(*address)).take(MAX_TRIED).collect()
}

/// Connects to the holder of a certificate with this name at one of these addresses, if it is the peer that
/// is meant. Tries first the address that answered last time, if it is still one of them.
pub(crate) async fn dial<T>(
    resolver: &Resolver,
    sockets: &Sockets,
    configure: &(dyn Fn(SocketAddr) -> ClientConfig + Send + Sync),
    (addresses, answered): (&[Address], Option<SocketAddr>),
    name: &str,
    is_meant: impl Fn(&Connection) -> Result<T, RpcError>,
) -> Result<(Connection, T), DialError> {
    let mut found = resolver.resolve(addresses).await.map_err(DialError::Nowhere)?;
    found.sort_by_key(|address| Some(*address) != answered);
    let deadline = Instant::now() + DIAL_TIMEOUT;
    // Of many addresses each has its try in the first half of the time.
    let head_start = HEAD_START.min(DIAL_TIMEOUT / 2 / found.len().max(1) as u32);
    let (mut left, mut tries) = (found.into_iter(), JoinSet::new());
    let mut failed = None;
    loop {
        if let Some(address) = left.next() {
            let begun = sockets.for_peer(address.ip()).map_err(|e| e.to_string()).and_then(|socket| {
                socket.connect_with(configure(address), address, name).map_err(|e| e.to_string())
            });
            match begun {
                Ok(connecting) => drop(tries.spawn(connecting)),
                Err(why) => {
                    failed.get_or_insert(DialError::Nowhere(why));
                    continue;
                }
            }
        }
        let wait = if left.len() > 0 { deadline.min(Instant::now() + head_start) } else { deadline };
        match tokio::time::timeout_at(wait, tries.join_next()).await {
            Ok(Some(Ok(Ok(connection)))) => match is_meant(&connection) {
                Ok(known) => return Ok((connection, known)),
                Err(error) => failed = Some(DialError::Stranger(error)),
            },
            // A word of a peer says more than the silence of another.
            Ok(Some(Ok(Err(error)))) => failed = Some(DialError::Refused(error)),
            Ok(Some(Err(_))) => {}
            Ok(None) if left.len() == 0 => return Err(failed.unwrap_or(DialError::Late)),
            Ok(None) => {}
            // Somebody else at an old address says nothing about the one that has yet to answer.
            Err(_) if Instant::now() >= deadline => {
                return Err(failed.filter(|error| !error.is_of_a_stranger()).unwrap_or(DialError::Late));
            }
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_name_leads_to_its_addresses_and_an_unknown_one_is_said() {
        let resolver = Resolver::default();
        let addresses: [Address; 2] = ["localhost:7".parse().unwrap(), "127.0.0.1:7".parse().unwrap()];
        let found = resolver.resolve(&addresses).await.unwrap();
        let loopback: SocketAddr = "127.0.0.1:7".parse().unwrap();
        assert_eq!(found.iter().filter(|a| **a == loopback).count(), 1, "{found:?}");
        let nowhere: Address = "no-such-host.invalid:7".parse().unwrap();
        let error = resolver.resolve(std::slice::from_ref(&nowhere)).await.unwrap_err();
        assert!(error.contains("no-such-host.invalid"), "{error}");
        let found = resolver.resolve(&[nowhere.clone(), loopback.into()]).await;
        assert_eq!(found, Ok(vec![loopback]), "one that leads nowhere does not hide the others");
        // Its last answer stands in for a lookup that fails.
        let Host::Name(name) = nowhere.host() else { panic!("an IP address") };
        resolver.lock().entry(name.clone()).or_default().last = vec![loopback.ip()];
        assert_eq!(resolver.resolve(&[nowhere]).await, Ok(vec![loopback]));
    }

    #[test]
    fn each_name_has_its_turn() {
        let at = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
        let many: Vec<SocketAddr> = (1..=20).map(at).collect();
        let found = in_turn(&[many, vec![at(1), at(30)], vec![at(40)]]);
        assert_eq!(found, [1, 40, 2, 30, 3, 4, 5, 6].map(at));
    }
}
