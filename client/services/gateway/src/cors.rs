//! Applies a bucket's CORS rules, which let web pages of other origins use the bucket.

use std::sync::Arc;
use std::time::{Duration, Instant};

use http::{HeaderMap, Method};
use quick_cache::sync::Cache;
use s3s::dto::{CORSConfiguration, CORSRule};
use s3s::{S3Result, s3_error};
use wmall_client_store::Client;
use wmall_proto::sharing::Document;
use wmall_proto::{BucketName, ErrorCode};

use crate::attributes::append_header;
use crate::conditions::header;
use crate::error::IntoS3;

const RULE_CACHE_TTL: Duration = Duration::from_secs(1);
const MAX_CACHED_BUCKETS: usize = 256;
/// Maximum concurrent lookups, so that invented bucket names cannot flood the metadata nodes.
const MAX_CONCURRENT_RULE_LOOKUPS: usize = 8;
const RULE_LOOKUP_WAIT_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RULES: usize = 100;
pub(crate) const REQUEST_METHOD_HEADER: &str = "access-control-request-method";

pub(crate) fn check_rules(rules: &[CORSRule]) -> S3Result {
    if !(1..=MAX_RULES).contains(&rules.len()) {
        return Err(s3_error!(
            InvalidRequest,
            "a bucket can have 1 to {MAX_RULES} CORS rules"
        ));
    }

    for rule in rules {
        if let Some(method) = rule
            .allowed_methods
            .iter()
            .find(|method| !["GET", "HEAD", "PUT", "POST", "DELETE"].contains(&method.as_str()))
        {
            return Err(s3_error!(
                InvalidRequest,
                "a CORS rule cannot allow the method {method:?}"
            ));
        }

        let mut patterns = rule.allowed_origins.iter().chain(
            rule.allowed_headers
                .iter()
                .chain(&rule.expose_headers)
                .flatten(),
        );
        if let Some(bad) = patterns.find(|text| {
            text.matches('*').count() > 1 || !text.bytes().all(|byte| byte.is_ascii_graphic())
        }) {
            return Err(s3_error!(
                InvalidRequest,
                "{bad:?} must be ASCII without spaces, and can have one wildcard"
            ));
        }
    }

    Ok(())
}

fn matches_wildcard_pattern(pattern: &str, text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    match pattern.to_ascii_lowercase().split_once('*') {
        Some((start, end)) => text
            .strip_prefix(start)
            .is_some_and(|rest| rest.ends_with(end)),
        None => pattern.eq_ignore_ascii_case(&text),
    }
}

/// Returns the response headers of the first rule that allows a request.
fn response_headers(
    rules: &[CORSRule],
    origin: &str,
    method: &str,
    requested_headers: &str,
) -> Option<HeaderMap> {
    let rule = rules.iter().find(|rule| {
        let allows_header = |name: &str| {
            name.is_empty()
                || rule
                    .allowed_headers
                    .iter()
                    .flatten()
                    .any(|pattern| matches_wildcard_pattern(pattern, name))
        };
        rule.allowed_origins
            .iter()
            .any(|pattern| matches_wildcard_pattern(pattern, origin))
            && rule.allowed_methods.iter().any(|allowed| allowed == method)
            && requested_headers
                .split(',')
                .map(str::trim)
                .all(allows_header)
    })?;

    let is_for_all = rule.allowed_origins.iter().any(|pattern| pattern == "*");
    let mut headers = HeaderMap::new();
    for (name, value) in [
        ("allow-origin", if is_for_all { "*" } else { origin }),
        ("allow-credentials", if is_for_all { "" } else { "true" }),
        ("allow-methods", &rule.allowed_methods.join(", ")),
        ("allow-headers", requested_headers),
        (
            "expose-headers",
            &rule
                .expose_headers
                .as_deref()
                .unwrap_or_default()
                .join(", "),
        ),
        (
            "max-age",
            &rule
                .max_age_seconds
                .map(|seconds| seconds.to_string())
                .unwrap_or_default(),
        ),
    ] {
        if !value.is_empty() {
            append_header(&mut headers, &format!("access-control-{name}"), value);
        }
    }

    Some(headers)
}

pub(crate) struct Cors {
    /// The rules of each bucket, and when they were requested.
    known: Cache<BucketName, (Instant, Arc<[CORSRule]>)>,
    lookups: tokio::sync::Semaphore,
}

impl Cors {
    pub(crate) fn new() -> Self {
        Self {
            known: Cache::new(MAX_CACHED_BUCKETS),
            lookups: tokio::sync::Semaphore::new(MAX_CONCURRENT_RULE_LOOKUPS),
        }
    }

    pub(crate) fn invalidate(&self, bucket: &BucketName) {
        self.known.remove(bucket);
    }

    /// Returns the CORS headers for a request, if its origin is allowed.
    pub(crate) async fn headers(
        &self,
        client: &Client,
        bucket: &str,
        method: &Method,
        request_headers: &HeaderMap,
    ) -> S3Result<Option<HeaderMap>> {
        let Some(origin) = header(request_headers, "origin") else {
            return Ok(None);
        };
        let Ok(bucket) = BucketName::new(bucket) else {
            return Ok(None);
        };

        let cached = || {
            self.known
                .get(&bucket)
                .filter(|(at, _)| at.elapsed() < RULE_CACHE_TTL)
                .map(|(_, rules)| rules)
        };

        let loading = async {
            let waiting = tokio::time::timeout(RULE_LOOKUP_WAIT_TIMEOUT, self.lookups.acquire());
            let _permit = waiting
                .await
                .map_err(|_| s3_error!(SlowDown, "the CORS rules cannot be read now"))?;
            // Another request may have loaded the rules during the wait.
            if let Some(rules) = cached() {
                return Ok(rules);
            }

            let started = Instant::now();
            let text = match client.document(bucket.clone(), Document::Cors).await {
                Err(error) if error.code() == ErrorCode::NotFound => None,
                found => found.s3()?,
            };
            let rules = text
                .as_deref()
                .map(crate::xml::parse_document::<CORSConfiguration>)
                .transpose()?;
            let rules: Arc<[CORSRule]> = rules.map(|all| all.cors_rules).unwrap_or_default().into();
            self.known.insert(bucket.clone(), (started, rules.clone()));
            S3Result::<_>::Ok(rules)
        };

        let rules = match cached() {
            Some(rules) => rules,
            None => Box::pin(loading).await?,
        };

        let method = header(request_headers, REQUEST_METHOD_HEADER).unwrap_or(method.as_str());
        Ok(response_headers(
            &rules,
            origin,
            method,
            header(request_headers, "access-control-request-headers").unwrap_or_default(),
        ))
    }
}
