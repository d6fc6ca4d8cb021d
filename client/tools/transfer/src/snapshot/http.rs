//! Reads the resources of a snapshot from untrusted HTTP servers. Each request goes to the least busy server, and moves
//! to another if that one fails or lies.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use percent_encoding::percent_decode_str;
use reqwest::{StatusCode, Url};
use wmall_proto::ErrorCode;
use wmall_snapshot::{BLOCK_BYTES, Snapshot, layout};

use crate::error::{TransferError, format_error_chain};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const READ_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_REQUEST_TIME: Duration = Duration::from_secs(3600);
/// Requests are retried until no server has delivered anything for this long.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(300);
/// The same before the first response, when a failure probably means a wrong URL.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
const MIN_BACKOFF: Duration = Duration::from_millis(250);
const MAX_BACKOFF: Duration = Duration::from_secs(10);

#[derive(Clone, Copy)]
struct ServerState {
    requests: u32,
    backoff: Duration,
    usable_at: Instant,
}

struct SharedState {
    servers: Vec<ServerState>,
    delivered_at: Option<Instant>,
}

pub(super) struct HttpSources {
    client: reqwest::Client,
    /// The URLs of the snapshots' name.
    urls: Vec<Url>,
    state: Mutex<SharedState>,
}

/// Returns the URL without credentials, for messages.
fn printable(url: &Url) -> String {
    format!("{}{}", url.origin().ascii_serialization(), url.path())
}

/// Returns whether `url` is where a gateway serves the name under which `snapshot` was published. The bucket is in the
/// path, or at the start of the host name.
pub(super) fn is_url_of(url: &Url, snapshot: &Snapshot) -> bool {
    let Snapshot { bucket, name, .. } = snapshot;
    let path = percent_decode_str(url.path()).decode_utf8_lossy();
    let host = url.domain().unwrap_or_default();

    path == format!("/{bucket}/{name}")
        || (path == format!("/{name}") && host.starts_with(&format!("{bucket}.")))
}

fn unreachable(error: reqwest::Error) -> TransferError {
    let reason = format_error_chain(&error.without_url());
    TransferError::new(ErrorCode::Unreachable, reason)
        .with_hint("check the URL and the network; the same command resumes a fetch")
}

fn status_error(status: StatusCode) -> TransferError {
    let (code, hint) = match status.as_u16() {
        401 | 403 => (
            ErrorCode::Denied,
            "the bucket must be public; with an account, write BUCKET/NAME instead of a URL",
        ),
        408 | 429 | 500.. => (
            ErrorCode::Unreachable,
            "try again later; the same command resumes a fetch",
        ),
        _ => (
            ErrorCode::NotFound,
            "if the snapshot was removed meanwhile, fetch the newest one; otherwise check that the URL is GATEWAY/BUCKET/NAME",
        ),
    };
    TransferError::new(code, format!("the server responded with {status}")).with_hint(hint)
}

impl HttpSources {
    pub(super) fn new(urls: Vec<Url>) -> Result<Self, TransferError> {
        let client = reqwest::Client::builder()
            .user_agent(concat!("wmall/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(CONNECT_TIMEOUT)
            .read_timeout(READ_TIMEOUT)
            .timeout(MAX_REQUEST_TIME)
            .build()
            .map_err(|error| TransferError::local_io_error("cannot set up HTTP", &error))?;

        let idle = ServerState {
            requests: 0,
            backoff: MIN_BACKOFF,
            usable_at: Instant::now(),
        };
        let state = Mutex::new(SharedState {
            servers: vec![idle; urls.len()],
            delivered_at: None,
        });
        Ok(Self {
            client,
            urls,
            state,
        })
    }

    fn state(&self) -> MutexGuard<'_, SharedState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns what `verify` makes of the first response that it accepts. It gets the server's URL and the body.
    pub(super) async fn get<T>(
        &self,
        resource: &str,
        verify: impl Fn(Vec<u8>) -> Result<T, TransferError>,
    ) -> Result<T, TransferError> {
        let started = Instant::now();
        let mut candidates = Vec::from_iter(0..self.urls.len());
        loop {
            let (server, usable_at) = self.start_request(&candidates);
            tokio::time::sleep_until(usable_at.into()).await;

            let url = &self.urls[server];
            let body = self.download(url, resource).await;
            let outcome = body.and_then(&verify);
            self.end_request(server, outcome.as_ref().err());
            let error = match outcome {
                Ok(value) => return Ok(value),
                Err(error) => error.about(&printable(url)),
            };

            if !error.has_code(ErrorCode::Unreachable) || self.is_outage_too_long(started) {
                candidates.retain(|other| *other != server);
            }
            if candidates.is_empty() {
                return Err(error);
            }
        }
    }

    /// Chooses a server, and returns it with the time at which its backoff ends.
    fn start_request(&self, candidates: &[usize]) -> (usize, Instant) {
        let now = Instant::now();
        let servers = &mut self.state().servers;
        let rank = |at: &usize| (servers[*at].usable_at.max(now), servers[*at].requests);
        let chosen = candidates.iter().copied().min_by_key(rank).unwrap_or(0);

        servers[chosen].requests += 1;
        (chosen, servers[chosen].usable_at)
    }

    fn end_request(&self, server: usize, error: Option<&TransferError>) {
        let now = Instant::now();
        let state = &mut *self.state();
        let server = &mut state.servers[server];
        server.requests -= 1;

        match error {
            None => {
                server.backoff = MIN_BACKOFF;
                state.delivered_at = Some(now);
            }
            // A mirror that lags may still have the other blocks.
            Some(error) if error.has_code(ErrorCode::NotFound) => {}
            // Concurrent requests that fail together count as one failure.
            Some(_) if server.usable_at > now => {}
            Some(_) => {
                server.usable_at = now + server.backoff;
                server.backoff = MAX_BACKOFF.min(server.backoff * 2);
            }
        }
    }

    fn is_outage_too_long(&self, started: Instant) -> bool {
        match self.state().delivered_at {
            Some(at) => at.max(started).elapsed() > OUTAGE_TIMEOUT,
            None => started.elapsed() > FIRST_RESPONSE_TIMEOUT,
        }
    }

    async fn download(&self, name: &Url, resource: &str) -> Result<Vec<u8>, TransferError> {
        let mut url = name.clone();
        url.set_path(&format!("{}{}{resource}", name.path(), layout::SEPARATOR));
        let mut response = self.client.get(url).send().await.map_err(unreachable)?;
        if response.status() != StatusCode::OK {
            return Err(status_error(response.status()));
        }

        let expected = response.content_length().unwrap_or(0).min(BLOCK_BYTES);
        let mut body = Vec::with_capacity(expected as usize);
        while let Some(bytes) = response.chunk().await.map_err(unreachable)? {
            if (body.len() + bytes.len()) as u64 > BLOCK_BYTES {
                let reason = "the response is larger than a block";
                return Err(TransferError::new(ErrorCode::Corrupt, reason));
            }
            body.extend_from_slice(&bytes);
        }
        Ok(body)
    }
}
