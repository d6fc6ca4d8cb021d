//! Connects to an address. Host names are resolved on every dial, and the resulting IP addresses are tried in
//! turn.
//!
//! The next address is tried when the previous attempt has failed or has had its head start. The first
//! connection to the intended peer wins, as in RFC 8305 (Happy Eyeballs).
//!
//! At most one lookup per name is in flight, however many callers wait for it, so a hung resolver blocks only
//! one thread per name. If an IP address is already known, as a literal or from the previous lookup, the dial
//! waits only briefly for the lookup.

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

/// Timeout of a DNS lookup when no IP address is known yet.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// Total timeout for all handshakes of one dial on loopback.
const DIAL_TIMEOUT: Duration = Duration::from_millis(1500);
/// Total timeout for a dial to another machine, where packets may be slow or lost.
const REMOTE_DIAL_TIMEOUT: Duration = Duration::from_millis(3500);
/// Delay before the next address is tried. Also the lookup timeout when an IP address is already known.
const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(250);
/// Maximum number of resolved addresses that one dial tries.
const MAX_DIAL_ADDRESSES: usize = 8;

/// The reason a dial failed.
#[derive(Debug)]
pub(crate) enum DialError {
    /// No address could be resolved, or no socket could start the connection.
    Nowhere(String),
    /// The handshake failed with an error from the peer or the network.
    Refused(ConnectionError),
    /// The peer that responded is not the intended one.
    Stranger(RpcError),
    /// No response before the timeout.
    Late,
}

impl DialError {
    /// Returns whether the peer's certificate shows that it is not the intended peer.
    fn is_wrong_peer(&self) -> bool {
        // `TransportError` is detected locally. A TLS alert from the peer arrives as `ConnectionClosed`
        // instead.
        matches!(
            self,
            Self::Stranger(_) | Self::Refused(ConnectionError::TransportError(_))
        )
    }
}

/// The result of a DNS lookup.
type LookupResult = Result<Vec<IpAddr>, String>;

/// The lookup state of one host name.
#[derive(Default)]
struct KnownAddresses {
    /// The lookup in flight, if any.
    running: Option<watch::Receiver<Option<LookupResult>>>,
    /// The last successful result. Used when a lookup fails or times out.
    last: Vec<IpAddr>,
}

/// Lookup state by host name. Bounded by the number of names in the configuration and the cluster map.
#[derive(Clone, Default)]
pub(crate) struct Resolver(Arc<Mutex<HashMap<HostName, KnownAddresses>>>);

impl Resolver {
    fn lock(&self) -> MutexGuard<'_, HashMap<HostName, KnownAddresses>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Resolves `addresses`, then interleaves and deduplicates the results. Fails only if none of them
    /// resolves.
    async fn resolve(&self, addresses: &[Address]) -> Result<Vec<SocketAddr>, String> {
        let is_known = |address: &Address| match address.host() {
            Host::Ip(_) => true,
            Host::Name(name) => self
                .lock()
                .get(name)
                .is_some_and(|known| !known.last.is_empty()),
        };
        let wait = if addresses.iter().any(is_known) {
            NEXT_ADDRESS_DELAY
        } else {
            LOOKUP_TIMEOUT
        };

        // Run all lookups concurrently, so that they share one timeout.
        let ip_or_lookup = |address: &Address| match address.host() {
            Host::Ip(ip) => Ok(*ip),
            Host::Name(name) => Err((name.clone(), self.start_or_join_lookup(name))),
        };
        let lookups: Vec<_> = addresses
            .iter()
            .map(|address| (address.port(), ip_or_lookup(address)))
            .collect();

        let deadline = Instant::now() + wait;
        let mut found = Vec::new();
        let mut failed = Vec::new();
        for (port, host) in lookups {
            let ips = match host {
                Ok(ip) => Ok(vec![ip]),
                Err((name, answer)) => self.await_lookup(&name, answer, deadline).await,
            };
            match ips {
                Ok(ips) => found.push(
                    ips.into_iter()
                        .map(|ip| SocketAddr::new(ip, port))
                        .collect(),
                ),
                Err(why) => failed.push(why),
            }
        }

        let found = interleave(&found);
        if found.is_empty() {
            Err(failed.join("; "))
        } else {
            Ok(found)
        }
    }

    /// Waits for a lookup until `deadline`. Falls back to the previous result if it fails or times out.
    async fn await_lookup(
        &self,
        name: &HostName,
        mut answer: watch::Receiver<Option<LookupResult>>,
        deadline: Instant,
    ) -> LookupResult {
        let found = match tokio::time::timeout_at(deadline, answer.wait_for(Option::is_some)).await
        {
            Ok(Ok(found)) => found.clone(),
            Ok(Err(_)) => Some(Err(format!("the DNS lookup of {name} was aborted"))),
            Err(_) => None,
        };
        let found = found.unwrap_or_else(|| Err(format!("the DNS lookup of {name} timed out")));

        let last = || {
            self.lock()
                .get(name)
                .map(|known| known.last.clone())
                .filter(|last| !last.is_empty())
        };
        found.or_else(|why| last().ok_or(why))
    }

    /// Subscribes to the lookup in flight for `name`, or starts one.
    fn start_or_join_lookup(&self, name: &HostName) -> watch::Receiver<Option<LookupResult>> {
        let mut names = self.lock();
        let known = names.entry(name.clone()).or_default();
        if let Some(running) = &known.running {
            return running.clone();
        }

        let (sender, answer) = watch::channel(None);
        known.running = Some(answer.clone());

        let this = self.clone();
        let name = name.clone();
        wmall_tasks::spawn(async move {
            let found = match tokio::net::lookup_host((name.as_str(), 0)).await {
                Ok(found) => Ok(found
                    .map(|address| address.ip().to_canonical())
                    .collect::<Vec<_>>()),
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
            sender.send_replace(Some(found));
        });

        answer
    }
}

/// Takes the first address of each list, then the second of each, and so on, so that a name with many
/// addresses cannot crowd out the others.
fn interleave(lists: &[Vec<SocketAddr>]) -> Vec<SocketAddr> {
    let longest = lists.iter().map(Vec::len).max().unwrap_or(0);
    let all =
        (0..longest).flat_map(|at| lists.iter().filter_map(move |list| list.get(at).copied()));
    let mut seen = HashSet::new();
    all.filter(|address| seen.insert(*address))
        .take(MAX_DIAL_ADDRESSES)
        .collect()
}

/// Connects to one of `addresses` whose certificate is for `name` and which `verify_peer` accepts. The address
/// that responded last time is tried first, if it is still among them.
pub(crate) async fn dial<T>(
    resolver: &Resolver,
    sockets: &Sockets,
    configure: &(dyn Fn(SocketAddr) -> ClientConfig + Send + Sync),
    (addresses, last_responder): (&[Address], Option<SocketAddr>),
    name: &str,
    verify_peer: impl Fn(&Connection) -> Result<T, RpcError>,
) -> Result<(Connection, T), DialError> {
    let mut found = resolver
        .resolve(addresses)
        .await
        .map_err(DialError::Nowhere)?;
    found.sort_by_key(|address| Some(*address) != last_responder);

    let is_local = found.iter().all(|address| address.ip().is_loopback());
    let deadline = Instant::now()
        + if is_local {
            DIAL_TIMEOUT
        } else {
            REMOTE_DIAL_TIMEOUT
        };
    // With many addresses, shorten the delay between connection attempts, so that all attempts
    // begin within the first half of the timeout.
    let head_start = NEXT_ADDRESS_DELAY.min(DIAL_TIMEOUT / 2 / found.len().max(1) as u32);

    let mut untried = found.into_iter();
    let mut attempts = JoinSet::new();
    let mut failed = None;
    loop {
        if let Some(address) = untried.next() {
            let attempt = sockets
                .for_peer(address.ip())
                .map_err(|e| e.to_string())
                .and_then(|socket| {
                    socket
                        .connect_with(configure(address), address, name)
                        .map_err(|e| e.to_string())
                });
            match attempt {
                Ok(connecting) => drop(attempts.spawn(connecting)),
                Err(why) => {
                    failed.get_or_insert(DialError::Nowhere(why));
                    continue;
                }
            }
        }

        let wait = if untried.len() > 0 {
            deadline.min(Instant::now() + head_start)
        } else {
            deadline
        };
        match tokio::time::timeout_at(wait, attempts.join_next()).await {
            Ok(Some(Ok(Ok(connection)))) => match verify_peer(&connection) {
                Ok(known) => return Ok((connection, known)),
                Err(error) => failed = Some(DialError::Stranger(error)),
            },
            // An error from one address is more informative than a timeout from another.
            Ok(Some(Ok(Err(error)))) => failed = Some(DialError::Refused(error)),
            Ok(Some(Err(_))) => {}
            Ok(None) if untried.len() == 0 => return Err(failed.unwrap_or(DialError::Late)),
            Ok(None) => {}
            // If one address led to the wrong peer and another has not responded, report the
            // timeout. The first address is probably outdated, and its error says nothing about the
            // intended peer.
            Err(_) if Instant::now() >= deadline => {
                return Err(failed
                    .filter(|error| !error.is_wrong_peer())
                    .unwrap_or(DialError::Late));
            }
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn resolves_names_and_reports_unknown_ones() {
        let resolver = Resolver::default();
        let addresses: [Address; 2] = [
            "localhost:7".parse().unwrap(),
            "127.0.0.1:7".parse().unwrap(),
        ];

        let found = resolver.resolve(&addresses).await.unwrap();
        let loopback: SocketAddr = "127.0.0.1:7".parse().unwrap();
        assert_eq!(
            found.iter().filter(|a| **a == loopback).count(),
            1,
            "{found:?}"
        );

        let nowhere: Address = "no-such-host.invalid:7".parse().unwrap();
        let error = resolver
            .resolve(std::slice::from_ref(&nowhere))
            .await
            .unwrap_err();
        assert!(error.contains("no-such-host.invalid"), "{error}");

        let found = resolver.resolve(&[nowhere.clone(), loopback.into()]).await;
        assert_eq!(
            found,
            Ok(vec![loopback]),
            "one that leads nowhere does not hide the others"
        );

        // If a lookup fails, the previous result is used.
        let Host::Name(name) = nowhere.host() else {
            panic!("an IP address")
        };
        resolver.lock().entry(name.clone()).or_default().last = vec![loopback.ip()];
        assert_eq!(resolver.resolve(&[nowhere]).await, Ok(vec![loopback]));
    }

    #[test]
    fn interleave_alternates_between_names() {
        let at = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
        let many: Vec<SocketAddr> = (1..=20).map(at).collect();
        let found = interleave(&[many, vec![at(1), at(30)], vec![at(40)]]);
        assert_eq!(found, [1, 40, 2, 30, 3, 4, 5, 6].map(at));
    }
}
