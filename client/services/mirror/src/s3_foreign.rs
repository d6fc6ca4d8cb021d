//! Reads an S3 service's native tags, locks and versioning, which `object_store` does not expose.

use std::time::{Duration, Instant};

use bytes::Bytes;
use hyper::{HeaderMap, StatusCode};
use object_store::ClientOptions;
use object_store::aws::{
    AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, AwsAuthorizer, AwsCredentialProvider,
};
use object_store::client::{HttpClient, HttpConnector, HttpRequestBody};
use object_store::path::Path;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use wmall_client_store::ClientError;
use wmall_proto::ErrorCode;
use wmall_proto::versions::{DefaultRetention, LockMode, ObjectLock, Retention, Tags, Versioning};

use crate::object::{Result, client_error};
use crate::s3_responses::ResponseAdapterConnector;

const QUERY_ESCAPE_SET: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');
const PATH_ESCAPE_SET: &AsciiSet = &QUERY_ESCAPE_SET.remove(b'/');
const DAY_MS: u64 = 86_400_000;

/// Maximum number of retries of a request to an S3 service. Retries also stop after
/// [`RETRY_TIMEOUT`].
pub(crate) const MAX_RETRIES: usize = 5;
pub(crate) const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const INITIAL_BACKOFF: Duration = Duration::from_millis(100);

fn unavailable_error(why: impl std::fmt::Display) -> ClientError {
    client_error(
        ErrorCode::Unavailable,
        format!("S3: {why}"),
        "check that the service runs, and try again",
    )
}

fn parse_mode(name: &str) -> Option<LockMode> {
    [LockMode::Governance, LockMode::Compliance]
        .into_iter()
        .find(|mode| mode.as_str().eq_ignore_ascii_case(name))
}

/// Returns the lock that the headers of an object show.
pub(crate) fn parse_object_lock_headers(headers: &HeaderMap) -> ObjectLock {
    let header = |name| {
        headers
            .get(format!("x-amz-object-lock-{name}"))?
            .to_str()
            .ok()
    };
    let retention = || {
        let until = humantime::parse_rfc3339(header("retain-until-date")?).ok()?;
        Some(Retention {
            mode: parse_mode(header("mode")?)?,
            until_ms: until
                .duration_since(std::time::UNIX_EPOCH)
                .ok()?
                .as_millis() as u64,
        })
    };

    ObjectLock {
        retention: retention(),
        legal_hold: header("legal-hold") == Some("ON"),
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Tagging {
    tag_set: TagSet,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct TagSet {
    tag: Vec<Tag>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Tag {
    key: String,
    value: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct VersioningOrLockConfiguration {
    status: String,
    object_lock_enabled: String,
    rule: LockRule,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct LockRule {
    default_retention: RetentionPeriod,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct RetentionPeriod {
    mode: String,
    days: u32,
    years: u32,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct VersionPage {
    #[serde(rename = "$value")]
    items: Vec<PageItem>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ListedVersion {
    is_latest: bool,
}

#[derive(Deserialize)]
enum PageItem {
    Version(ListedVersion),
    IsTruncated(bool),
    NextKeyMarker(String),
    NextVersionIdMarker(String),
    #[serde(other)]
    Other,
}

/// A bucket's versioning settings. They may be incomplete if the S3 access key lacks permission to
/// read them.
pub(crate) struct KnownVersioning {
    pub(crate) versioning: Versioning,
    /// False if the bucket may have versions or locks that `versioning` does not show.
    pub(crate) is_complete: bool,
}

/// Sends the signed S3 requests for which `object_store` has no API.
pub(crate) struct RawS3Client {
    http: HttpClient,
    credentials: AwsCredentialProvider,
    region: String,
    bucket_url: String,
}

impl RawS3Client {
    pub(crate) fn new(
        builder: &AmazonS3Builder,
        store: &AmazonS3,
        endpoint: Option<&str>,
        bucket: &str,
    ) -> object_store::Result<Self> {
        let region = builder
            .get_config_value(&Key::Region)
            .unwrap_or("us-east-1".into());
        let is_virtual = builder
            .get_config_value(&Key::VirtualHostedStyleRequest)
            .is_some_and(|value| value == "true");
        let bucket_url = match endpoint.map(|url| url.trim_end_matches('/')) {
            Some(url) if is_virtual => url.into(),
            Some(url) => format!("{url}/{bucket}"),
            None => format!("https://s3.{region}.amazonaws.com/{bucket}"),
        };

        // The builder does not expose its HTTP client options, so read them from the environment
        // again.
        let mut options = ClientOptions::new().with_allow_http(true);
        for (name, value) in std::env::vars_os() {
            let name = name.to_string_lossy().to_lowercase();
            if name.starts_with("aws_")
                && let Ok(Key::Client(key)) = name.parse()
            {
                options = options.with_config(key, value.to_string_lossy());
            }
        }

        Ok(Self {
            http: ResponseAdapterConnector.connect(&options)?,
            credentials: store.credentials().clone(),
            region,
            bucket_url,
        })
    }

    /// Fetches and parses an XML document, with retries. Returns `None` if access is denied, and
    /// the default value if the service lacks the feature.
    async fn get<T: Default + DeserializeOwned>(&self, target: &str) -> Result<Option<T>> {
        let started = Instant::now();
        let mut response = self.send(target).await;
        for retry in 0..MAX_RETRIES {
            if response.is_ok() || started.elapsed() >= RETRY_TIMEOUT {
                break;
            }
            tokio::time::sleep(INITIAL_BACKOFF * (1 << retry)).await;
            response = self.send(target).await;
        }

        match response? {
            (StatusCode::OK, body) => quick_xml::de::from_reader(&body[..])
                .map(Some)
                .map_err(unavailable_error),
            (StatusCode::FORBIDDEN, _) => Ok(None),
            _ => Ok(Some(T::default())),
        }
    }

    /// Sends one signed GET request. A status that should be retried is returned as an error.
    async fn send(&self, target: &str) -> Result<(StatusCode, Bytes)> {
        let credential = self
            .credentials
            .get_credential()
            .await
            .map_err(unavailable_error)?;
        let mut request = hyper::Request::get(format!("{}/{target}", self.bucket_url))
            .body(HttpRequestBody::empty())
            .map_err(unavailable_error)?;
        AwsAuthorizer::new(&credential, "s3", &self.region)
            .try_authorize(&mut request, None)
            .map_err(unavailable_error)?;

        let response = self
            .http
            .execute(request)
            .await
            .map_err(unavailable_error)?;
        let status = response.status();
        let body = response
            .into_body()
            .bytes()
            .await
            .map_err(unavailable_error)?;
        match status.as_u16() {
            200 | 400..=405 | 501 => Ok((status, body)),
            _ => Err(unavailable_error(status)),
        }
    }

    /// Returns an object's tags, or `None` if the access key may not read them.
    pub(crate) async fn tags(&self, path: &Path) -> Result<Option<Tags>> {
        let target = format!(
            "{}?tagging=",
            utf8_percent_encode(path.as_ref(), PATH_ESCAPE_SET)
        );
        let Some(tagging) = self.get::<Tagging>(&target).await? else {
            return Ok(None);
        };

        let tags = tagging.tag_set.tag.into_iter();
        Ok(Some(tags.map(|tag| (tag.key, tag.value)).collect()))
    }

    pub(crate) async fn versioning(&self) -> Result<KnownVersioning> {
        let locking = self
            .get::<VersioningOrLockConfiguration>("?object-lock=")
            .await?;
        let may_have_locks = locking.is_none();
        let locking = locking.unwrap_or_default();

        if locking.object_lock_enabled == "Enabled" {
            let RetentionPeriod { mode, days, years } = locking.rule.default_retention;
            // Count a year as 365.25 days (1461 / 4) to allow for leap years, and round up.
            let period_ms =
                (u64::from(days) + (u64::from(years) * 1461).div_ceil(4)).saturating_mul(DAY_MS);
            let default = parse_mode(&mode).map(|mode| DefaultRetention { mode, period_ms });
            return Ok(KnownVersioning {
                versioning: Versioning::Locking(default),
                is_complete: true,
            });
        }

        let configuration = self
            .get::<VersioningOrLockConfiguration>("?versioning=")
            .await?;
        let versioning = configuration.map(|found| match found.status.as_str() {
            "Enabled" => Versioning::Enabled,
            "Suspended" => Versioning::Suspended,
            _ => Versioning::Off,
        });

        // Object Lock needs versioning to be enabled.
        let is_complete =
            versioning.is_some_and(|known| known != Versioning::Enabled || !may_have_locks);
        Ok(KnownVersioning {
            versioning: versioning.unwrap_or_default(),
            is_complete,
        })
    }

    /// Counts the noncurrent versions under `prefix`. Returns `None` if the access key may not list
    /// versions.
    pub(crate) async fn count_noncurrent(&self, prefix: &str) -> Result<Option<u64>> {
        let parameter =
            |name, value: &str| format!("&{name}={}", utf8_percent_encode(value, QUERY_ESCAPE_SET));
        let first = format!("?versions={}", parameter("prefix", prefix));

        let mut count = 0;
        let mut target = first.clone();
        loop {
            let Some(page) = self.get::<VersionPage>(&target).await? else {
                return Ok(None);
            };

            let mut next = first.clone();
            let mut is_truncated = false;
            for item in page.items {
                match item {
                    PageItem::Version(version) => count += u64::from(!version.is_latest),
                    PageItem::IsTruncated(more) => is_truncated = more,
                    PageItem::NextKeyMarker(key) => next += &parameter("key-marker", &key),
                    PageItem::NextVersionIdMarker(id) => {
                        next += &parameter("version-id-marker", &id)
                    }
                    PageItem::Other => {}
                }
            }

            if !is_truncated || next == target || next == first {
                return Ok(Some(count));
            }
            target = next;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    /// Reads a bucket's versioning from a mock service that responds with `statuses` in order.
    async fn read_versioning_from_mock(statuses: &[u16]) -> (Versioning, bool) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let serving = async {
            for status in statuses {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\n") {
                    request.push(stream.read_u8().await.unwrap());
                }

                let body = "<C><Status>Enabled</Status></C>";
                let response = format!("HTTP/1.1 {status} X\r\nconnection: close\r\n\r\n{body}");
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        };

        let builder = AmazonS3Builder::new()
            .with_bucket_name("b")
            .with_endpoint(&endpoint)
            .with_access_key_id("key")
            .with_secret_access_key("secret");
        let store = builder.clone().build().unwrap();
        let service = RawS3Client::new(&builder, &store, Some(&endpoint), "b").unwrap();

        let asking = async { service.versioning().await.unwrap() };
        let known = tokio::join!(asking, serving).0;
        (known.versioning, known.is_complete)
    }

    #[tokio::test]
    async fn versioning_lookup_handles_busy_and_denied() {
        assert_eq!(
            read_versioning_from_mock(&[503, 404, 429, 200]).await,
            (Versioning::Enabled, true)
        );
        assert_eq!(
            read_versioning_from_mock(&[501, 501]).await,
            (Versioning::Off, true)
        );
        assert_eq!(
            read_versioning_from_mock(&[404, 403]).await,
            (Versioning::Off, false)
        );
        assert_eq!(
            read_versioning_from_mock(&[403, 200]).await,
            (Versioning::Enabled, false)
        );
        assert_eq!(
            read_versioning_from_mock(&[403, 501]).await,
            (Versioning::Off, true)
        );
    }
}
