//! Finds the bucket that a request addresses, by its host or by its path.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use percent_encoding::percent_decode_str;
use quick_cache::sync::Cache;
use s3s::host::{S3Host, VirtualHost};
use s3s::{S3Result, s3_error};
use wmall_client_store::Client;
use wmall_proto::{BucketName, ErrorCode};

use crate::conditions::header;
use crate::error::s3_error_from_client_error;

/// The first path component of a request for a file by its id. It is not a valid bucket name.
pub(crate) const CID_PSEUDO_BUCKET_NAME: &str = "_cid";
const MAX_CACHED_MISSING_BUCKETS: usize = 1024;
const MISSING_BUCKET_TTL: Duration = Duration::from_secs(1);

/// Resolves `BUCKET.domain`. Any other host uses path-style addressing.
#[derive(Clone)]
pub(crate) struct BucketResolver {
    domain: Option<String>,
    /// When each name was last found not to be a bucket.
    absent: Arc<Cache<BucketName, Instant>>,
}

impl BucketResolver {
    pub(crate) fn new(domain: Option<String>) -> Self {
        Self {
            domain,
            absent: Arc::new(Cache::new(MAX_CACHED_MISSING_BUCKETS)),
        }
    }

    /// Rejects an ambiguous request: its host is outside `domain` but starts with a bucket's name,
    /// and its path names another bucket. The client probably means the bucket in the host, but
    /// would be served the bucket in the path.
    pub(crate) async fn check_host_matches_path(
        &self,
        anonymous: &Client,
        headers: &http::HeaderMap,
        path: &str,
    ) -> S3Result {
        let host = header(headers, "host")
            .and_then(|host| host.split(':').next())
            .unwrap_or_default()
            .to_lowercase();
        let (addressed, _) = self.bucket_and_key(headers, path);
        let is_known = self.domain.as_ref() == Some(&host) || self.bucket_in_host(&host).is_some();
        if is_known
            || host.parse::<Ipv4Addr>().is_ok()
            || matches!(addressed.as_str(), "" | CID_PSEUDO_BUCKET_NAME)
        {
            return Ok(());
        }

        let names = Vec::from_iter(
            host.match_indices('.')
                .filter_map(|(at, _)| BucketName::new(&host[..at]).ok()),
        );
        for name in names {
            if name.as_str() == addressed
                || self
                    .absent
                    .get(&name)
                    .is_some_and(|at| at.elapsed() < MISSING_BUCKET_TTL)
            {
                continue;
            }

            let started = Instant::now();
            match anonymous.is_public(name.clone()).await {
                Err(error) if error.code() == ErrorCode::NotFound => {
                    self.absent.insert(name, started)
                }
                Err(error) if error.code() != ErrorCode::Denied => {
                    return Err(s3_error_from_client_error(&error));
                }
                _ => {
                    return Err(s3_error!(
                        InvalidRequest,
                        "the host names the bucket {name}, and the path another; use path-style addressing, or set \
                         `domain` in gateway.toml to the gateway's own host name"
                    ));
                }
            }
        }

        Ok(())
    }

    pub(crate) fn bucket_in_host(&self, host: &str) -> Option<String> {
        let host = host.split(':').next()?.to_lowercase();
        Some(
            host.strip_suffix(self.domain.as_deref()?)?
                .strip_suffix('.')?
                .into(),
        )
    }

    /// Returns the bucket that a request addresses, and the key if a slash follows the bucket. `s3s` rejects a path
    /// that is not UTF-8.
    pub(crate) fn bucket_and_key(
        &self,
        headers: &http::HeaderMap,
        path: &str,
    ) -> (String, Option<String>) {
        let path = percent_decode_str(path.strip_prefix('/').unwrap_or(path)).decode_utf8_lossy();
        match (
            header(headers, "host").and_then(|host| self.bucket_in_host(host)),
            path.split_once('/'),
        ) {
            (Some(bucket), _) => (bucket, Some(path.into())),
            (None, Some((bucket, key))) => (bucket.into(), Some(key.into())),
            (None, None) => (path.into(), None),
        }
    }
}

impl S3Host for BucketResolver {
    fn parse_host_header<'a>(&'a self, host: &'a str) -> S3Result<VirtualHost<'a>> {
        Ok(self
            .bucket_in_host(host)
            .into_iter()
            .fold(VirtualHost::new(host), VirtualHost::with_bucket))
    }
}
