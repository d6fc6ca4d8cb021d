//! Identifies callers by access key or else by IP address, and limits each caller's requests,
//! bandwidth and memory.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use http::HeaderMap;
use ipnet::IpNet;
use s3s::{S3Result, s3_error};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use wmall_proto::access_key::KeyId;

use crate::conditions::header;
use crate::config::{ConfigFile, Limits};
use crate::memory::{MemoryBudget, MemoryShare};

/// The size of the burst that a caller may send without being delayed, as a duration. Multiplied by
/// the caller's rate limit, it gives the burst in requests or bytes.
const RATE_LIMIT_BURST_DURATION: Duration = Duration::from_secs(1);
/// How long a request may be delayed to keep its caller within its rate. Stock clients give up after a few rejections.
const MAX_THROTTLE_DELAY: Duration = Duration::from_secs(2);
/// When this many callers are tracked, those without a running request are removed. The number
/// exceeds the connection limit, so some are always idle.
const MAX_CALLERS: usize = 16_384;

/// The client address and scheme of a request, taking the headers of trusted proxies into account.
#[derive(Clone, Copy)]
pub(crate) struct RequestOrigin {
    pub(crate) address: IpAddr,
    pub(crate) is_https: bool,
    is_proxied: bool,
}

impl RequestOrigin {
    /// Returns the path that a trusted proxy puts before the gateway's paths, without a final slash.
    pub(crate) fn path_prefix(self, headers: &HeaderMap) -> &str {
        // The prefix becomes part of a line in a list of URLs.
        let is_path =
            |text: &&str| text.starts_with('/') && text.bytes().all(|byte| byte.is_ascii_graphic());
        let prefix = header(headers, "x-forwarded-prefix").filter(|_| self.is_proxied);
        prefix
            .filter(is_path)
            .unwrap_or_default()
            .trim_end_matches('/')
    }
}

struct RateLimiter {
    /// 0 means no limit.
    per_second: u64,
    /// The time by which everything admitted so far would finish at the permitted rate.
    paid_at: Mutex<Instant>,
}

impl RateLimiter {
    fn new(per_second: u64) -> Self {
        Self {
            per_second,
            paid_at: Instant::now().into(),
        }
    }

    /// Charges `amount` and returns how long the caller must wait. If the wait would exceed
    /// `max_wait`, charges nothing and returns `None`.
    fn charge(&self, amount: u64, max_wait: Duration) -> Option<Duration> {
        if self.per_second == 0 {
            return Some(Duration::ZERO);
        }

        let now = Instant::now();
        let mut paid_at = self.paid_at.lock().unwrap_or_else(PoisonError::into_inner);
        let next =
            now.max(*paid_at) + Duration::from_secs_f64(amount as f64 / self.per_second as f64);
        Some((next - now).saturating_sub(RATE_LIMIT_BURST_DURATION))
            .filter(|wait| *wait <= max_wait)
            .inspect(|_| *paid_at = next)
    }
}

/// The limits that all requests of one caller share.
pub(crate) struct Caller {
    pub(crate) memory: Arc<MemoryShare>,
    running: Arc<Semaphore>,
    requests: RateLimiter,
    bytes: RateLimiter,
}

impl Caller {
    /// Returns the most bytes that a transfer should pass to [`Self::throttle_bandwidth`] at once.
    pub(crate) fn max_bytes_per_throttle_call(&self) -> usize {
        if self.bytes.per_second == 0 {
            usize::MAX
        } else {
            64 << 10
        }
    }

    /// Waits until the caller's rate allows `bytes` more.
    pub(crate) async fn throttle_bandwidth(&self, bytes: usize) -> S3Result {
        let too_many = || {
            s3_error!(
                SlowDown,
                "the caller has too many transfers for its limit of bytes per second"
            )
        };
        let wait = self
            .bytes
            .charge(bytes as u64, crate::memory::RUNNING_TRANSFER_TIMEOUT)
            .ok_or_else(too_many)?;

        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
        Ok(())
    }
}

#[derive(PartialEq, Eq, Hash)]
enum CallerIdentity {
    Key(KeyId),
    Address(IpAddr),
}

pub(crate) struct Callers {
    pub(crate) memory: Arc<MemoryBudget>,
    limits: Limits,
    max_running: usize,
    proxies: Vec<IpNet>,
    has_tls: bool,
    known: Mutex<HashMap<CallerIdentity, Arc<Caller>>>,
}

impl Callers {
    /// Creates the table of callers. One caller may use up to half of `connections` at once.
    pub(crate) fn new(config: &ConfigFile, connections: usize) -> Self {
        Self {
            memory: MemoryBudget::new(config.memory),
            limits: config.limits,
            max_running: connections / 2,
            proxies: config.proxies(),
            has_tls: config.tls.is_some(),
            known: Mutex::default(),
        }
    }

    pub(crate) fn origin(&self, peer: IpAddr, headers: &HeaderMap) -> RequestOrigin {
        let is_proxy = |address: IpAddr| {
            self.proxies
                .iter()
                .any(|network| network.contains(&address))
        };
        let mut address = peer.to_canonical();
        let is_proxied = is_proxy(address);
        let scheme = header(headers, "x-forwarded-proto").filter(|_| is_proxied);

        // Each proxy appends its client's address. Entries before the last untrusted address may be
        // forged.
        let values = headers.get_all("x-forwarded-for").iter().rev();
        for hop in values.flat_map(|value| value.as_bytes().rsplit(|byte| *byte == b',')) {
            let hop = String::from_utf8_lossy(hop.trim_ascii());
            match hop
                .parse()
                .or_else(|_| hop.parse().map(|socket: SocketAddr| socket.ip()))
            {
                Ok(client) if is_proxy(address) => address = client.to_canonical(),
                _ => break,
            }
        }

        RequestOrigin {
            address,
            is_https: scheme.map_or(self.has_tls, |scheme| scheme == "https"),
            is_proxied,
        }
    }

    fn get_or_create_caller(&self, key: Option<KeyId>, address: IpAddr) -> Arc<Caller> {
        let identity = match (key, address) {
            (Some(key), _) => CallerIdentity::Key(key),
            // An IPv6 subscriber gets a whole /64 network, so all addresses in it count as one
            // caller.
            (None, IpAddr::V6(address)) => {
                CallerIdentity::Address(Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into())
            }
            (None, address) => CallerIdentity::Address(address),
        };
        let limit = if key.is_some() {
            self.limits.key
        } else {
            self.limits.anonymous
        };

        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if known.len() >= MAX_CALLERS {
            known.retain(|_, caller| Arc::strong_count(caller) > 1);
        }

        let caller = known.entry(identity).or_insert_with(|| {
            Arc::new(Caller {
                memory: self.memory.new_caller_share(key.is_none()),
                running: Semaphore::new(self.max_running).into(),
                requests: RateLimiter::new(limit.requests),
                bytes: RateLimiter::new(limit.bytes),
            })
        });
        caller.clone()
    }

    /// Admits a request, which counts as running until the permit is dropped.
    pub(crate) async fn admit(
        &self,
        key: Option<KeyId>,
        address: IpAddr,
    ) -> S3Result<(Arc<Caller>, OwnedSemaphorePermit)> {
        let caller = self.get_or_create_caller(key, address);
        let Ok(running) = caller.running.clone().try_acquire_owned() else {
            return Err(s3_error!(
                SlowDown,
                "a caller is limited to {} requests at once",
                self.max_running
            ));
        };

        let Some(delay) = caller.requests.charge(1, MAX_THROTTLE_DELAY) else {
            return Err(s3_error!(
                SlowDown,
                "a caller is limited to {} requests per second",
                caller.requests.per_second
            ));
        };

        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        Ok((caller, running))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    fn callers_with_trusted_proxies() -> Callers {
        let config = crate::Config::new(
            "g".parse().unwrap(),
            "127.0.0.1:1".parse().unwrap(),
            Vec::new(),
        );
        Callers::new(
            &ConfigFile {
                trusted_proxies: vec!["10.0.0.0/8".into(), "::1".into()],
                ..config.into()
            },
            2,
        )
    }

    #[test]
    fn only_trusted_proxies_name_the_caller() {
        for (peer, forwarded, expected) in [
            ("192.0.2.1", "192.0.2.2", "192.0.2.1"),
            (
                "::ffff:10.0.0.1",
                "192.0.2.9, 192.0.2.2:80, 10.1.1.1",
                "192.0.2.2",
            ),
            ("::1", "伪造, 192.0.2.2", "192.0.2.2"),
            ("::1", "192.0.2.2, unknown", "::1"),
        ] {
            let mut headers = HeaderMap::new();
            crate::attributes::append_header(&mut headers, "x-forwarded-for", forwarded);
            assert_eq!(
                callers_with_trusted_proxies()
                    .origin(peer.parse().unwrap(), &headers)
                    .address
                    .to_string(),
                expected
            );
        }
    }

    #[test]
    fn only_trusted_proxies_add_a_path_prefix() {
        for (peer, prefix, expected) in [
            ("10.0.0.1", "/dl/", "/dl"),
            ("10.0.0.1", "/a b", ""),
            ("10.0.0.1", ".example.com", ""),
            ("192.0.2.1", "/dl", ""),
        ] {
            let mut headers = HeaderMap::new();
            crate::attributes::append_header(&mut headers, "x-forwarded-prefix", prefix);
            let origin = callers_with_trusted_proxies().origin(peer.parse().unwrap(), &headers);
            assert_eq!(origin.path_prefix(&headers), expected);
        }
    }

    #[test]
    fn ipv6_subnet_shares_one_request_limit() {
        let callers = callers_with_trusted_proxies();
        let admit = |address: &str| {
            callers
                .admit(None, address.parse().unwrap())
                .now_or_never()
                .unwrap()
        };

        let _running = admit("2001:db8::1").unwrap();
        assert!(admit("2001:db8::2").is_err());
        assert!(admit("2001:db8:0:1::1").is_ok());
    }

    #[test]
    fn rejected_amount_is_not_charged() {
        let rate = RateLimiter::new(10);
        assert_eq!(rate.charge(1000, Duration::ZERO), None);
        assert_eq!(rate.charge(10, Duration::ZERO), Some(Duration::ZERO));
        assert!(rate.charge(1000, Duration::MAX).unwrap() >= Duration::from_secs(99));
    }
}
