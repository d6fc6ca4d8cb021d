//! Sends JSON-RPC requests to an EVM provider, and holds the only policy for retrying them.
//!
//! A hosted provider limits rates, loses responses, and spreads requests over replicas that lag.
//! Error messages omit its URL, which can contain an API key.

use std::time::{Duration, Instant};

use reqwest::StatusCode;
use serde_json::{Value, json};

use crate::error::{EvmError, Result, Revert, invalid_error};
use crate::fields::parse_bytes;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
const MAX_RESPONSE_BYTES: usize = 8 << 20;
/// The JSON-RPC error code of a reverted call.
const REVERTED_ERROR_CODE: i64 = 3;
/// The JSON-RPC error codes of a rate limit: that of EIP-1474, and the HTTP status, which some
/// providers repeat.
const RATE_LIMIT_ERROR_CODES: [i64; 2] = [-32005, 429];

/// The number of attempts after failures that may be permanent, such as a wrong API key.
const MAX_ATTEMPTS: u32 = 5;
/// How long a request waits for a rate limit to end, or for a replica to reach a block.
const MAX_RETRY_TIME: Duration = Duration::from_secs(60);
const INITIAL_BACKOFF: Duration = Duration::from_millis(200);
const MAX_BACKOFF: Duration = Duration::from_secs(3);

/// What an error response to a request can mean.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RequestKind {
    /// A read that every replica can answer.
    Read,
    /// A read that a replica rejects until it has reached a certain block.
    ReadOfBlock,
    /// A signed transaction. It is sent again if it may not have arrived, but not if it was rejected.
    Transaction,
}

/// A failed request.
struct FailedAttempt {
    error: EvmError,
    /// Set if the provider has reported a rate limit: how long it asks the client to wait.
    rate_limit: Option<Duration>,
}

impl From<EvmError> for FailedAttempt {
    fn from(error: EvmError) -> Self {
        Self {
            error,
            rate_limit: None,
        }
    }
}

/// The progress of one request through its retries.
struct Retries {
    kind: RequestKind,
    failures: u32,
    backoff: Duration,
}

impl Retries {
    fn new(kind: RequestKind) -> Self {
        Self {
            kind,
            failures: 0,
            backoff: INITIAL_BACKOFF,
        }
    }

    /// Returns how long to wait before the next attempt, or `None` to give up.
    fn next_delay(&mut self, failed: &FailedAttempt, elapsed: Duration) -> Option<Duration> {
        match (&failed.error, self.kind) {
            _ if failed.rate_limit.is_some() => {}
            (EvmError::Rejected(_), RequestKind::ReadOfBlock) => {}
            // A lagging replica can also lack a new contract.
            (EvmError::Rejected(_) | EvmError::NoContract, RequestKind::Read)
            | (EvmError::Unreachable(_), _) => self.failures += 1,
            _ => return None,
        }

        let delay = self.backoff.max(failed.rate_limit.unwrap_or_default());
        self.backoff = MAX_BACKOFF.min(2 * self.backoff);
        let may_retry =
            self.failures < MAX_ATTEMPTS && elapsed.saturating_add(delay) <= MAX_RETRY_TIME;
        may_retry.then_some(delay)
    }
}

#[derive(Clone)]
pub(crate) struct Provider {
    client: reqwest::Client,
    url: reqwest::Url,
}

fn unreachable(error: reqwest::Error) -> EvmError {
    let error = error.without_url();
    let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |error| {
        error.source()
    });
    EvmError::Unreachable(causes.last().map(ToString::to_string).unwrap_or_default())
}

fn result_of_response(status: StatusCode, body: &Value) -> Result<Value> {
    let error = &body["error"];
    let revert_data = parse_bytes(&error["data"]).ok();

    match (error["code"].as_i64(), revert_data) {
        (Some(_), Some(data)) if !data.is_empty() => {
            Err(EvmError::Reverted(Revert::from_revert_data(&data)))
        }
        (Some(REVERTED_ERROR_CODE), _) => Err(EvmError::Reverted(Revert::Other)),
        (Some(_), _) => Err(EvmError::Rejected(format!(
            "{:.200}",
            error["message"].as_str().unwrap_or_default()
        ))),
        (None, _) => body
            .get("result")
            .cloned()
            .ok_or_else(|| EvmError::Unreachable(format!("HTTP {status} without a result"))),
    }
}

impl Provider {
    pub(crate) fn new(url: &str, allow_plain_http: bool) -> Result<Self> {
        let url = reqwest::Url::parse(url.trim())
            .map_err(|why| invalid_error(format!("the EVM node's URL is invalid: {why}")))?;
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let is_local = host == "localhost"
            || host
                .parse::<std::net::IpAddr>()
                .is_ok_and(|ip| ip.is_loopback());

        let client = reqwest::Client::builder()
            .timeout(REQUEST_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none());
        let client = match url.scheme() {
            "http" if is_local || allow_plain_http => client.no_proxy().tls_certs_only([]),
            "https" => client,
            _ => {
                return Err(invalid_error(
                    "the EVM node's URL needs https, or http with loopback or --allow-plain-http",
                ));
            }
        };

        Ok(Self {
            client: client.build().map_err(unreachable)?,
            url,
        })
    }

    async fn attempt(&self, method: &str, params: &Value) -> Result<Value, FailedAttempt> {
        let request = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
        let request = self
            .client
            .post(self.url.clone())
            .header("content-type", "application/json")
            .body(request.to_string());
        let mut response = request.send().await.map_err(unreachable)?;

        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(unreachable)? {
            body.extend(chunk);
            if body.len() > MAX_RESPONSE_BYTES {
                return Err(EvmError::Unreachable("its response exceeds 8 MiB".into()).into());
            }
        }
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();

        let code = body["error"]["code"].as_i64();
        let is_rate_limited = response.status() == StatusCode::TOO_MANY_REQUESTS
            || code.is_some_and(|code| RATE_LIMIT_ERROR_CODES.contains(&code));
        let retry_after_s = response
            .headers()
            .get("retry-after")
            .and_then(|value| value.to_str().ok()?.parse().ok());

        result_of_response(response.status(), &body).map_err(|error| FailedAttempt {
            error,
            rate_limit: is_rate_limited.then(|| Duration::from_secs(retry_after_s.unwrap_or(0))),
        })
    }

    pub(crate) async fn request_once(&self, method: &str, params: Value) -> Result<Value> {
        let result = self.attempt(method, &params).await;
        result.map_err(|failed| failed.error)
    }

    /// Sends a request that is safe to repeat, and retries it until `parse` accepts a result.
    pub(crate) async fn request<T>(
        &self,
        kind: RequestKind,
        method: &str,
        params: Value,
        parse: impl Fn(&Value) -> Result<T>,
    ) -> Result<T> {
        let started = Instant::now();
        let mut retries = Retries::new(kind);

        loop {
            let attempt = self.attempt(method, &params).await;
            let failed = match attempt.and_then(|result| Ok(parse(&result)?)) {
                Ok(parsed) => return Ok(parsed),
                Err(failed) => failed,
            };

            let Some(delay) = retries.next_delay(&failed, started.elapsed()) else {
                return Err(failed.error);
            };
            tokio::time::sleep(delay).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of attempts, and the time that they wait, if each one fails in this way.
    fn attempts(kind: RequestKind, error: EvmError, retry_after_s: Option<u64>) -> (u32, u64) {
        let failed = FailedAttempt {
            error,
            rate_limit: retry_after_s.map(Duration::from_secs),
        };
        let mut retries = Retries::new(kind);

        let mut count = 1;
        let mut elapsed = Duration::ZERO;
        while let Some(delay) = retries.next_delay(&failed, elapsed) {
            count += 1;
            elapsed += delay;
        }
        (count, elapsed.as_secs())
    }

    #[test]
    fn retries_depend_on_the_failure_and_are_bounded() {
        use RequestKind::{Read, ReadOfBlock, Transaction};
        let rejected = || EvmError::Rejected(String::new());
        let lost = || EvmError::Unreachable(String::new());

        assert_eq!(attempts(Read, rejected(), None), (5, 3));
        assert_eq!(attempts(ReadOfBlock, lost(), None), (5, 3));
        assert_eq!(attempts(ReadOfBlock, rejected(), None), (24, 60));
        assert_eq!(attempts(Transaction, rejected(), None), (1, 0));
        assert_eq!(attempts(Transaction, rejected(), Some(10)), (7, 60));
        assert_eq!(attempts(Read, lost(), Some(u64::MAX)), (1, 0));

        let reverted = EvmError::Reverted(Revert::Paused);
        assert_eq!(attempts(ReadOfBlock, reverted, None), (1, 0));
    }
}
