//! Reads the tags, locks and versioning of an S3 service itself, which `object_store` cannot.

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

use crate::object::{Result, error};
use crate::s3_responses::Connector;

const IN_QUERY: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');
const IN_PATH: &AsciiSet = &IN_QUERY.remove(b'/');
const DAY_MS: u64 = 86_400_000;

fn unavailable(why: impl std::fmt::Display) -> ClientError {
    error(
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
pub(crate) fn lock_of(headers: &HeaderMap) -> ObjectLock {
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
struct Configuration {
    status: String,
    object_lock_enabled: String,
    rule: LockRule,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct LockRule {
    default_retention: Period,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Period {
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

pub(crate) struct Service {
    http: HttpClient,
    credentials: AwsCredentialProvider,
    region: String,
    bucket_url: String,
}

impl Service {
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

        // The builder does not give out the client's options that it has read.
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
            http: Connector.connect(&options)?,
            credentials: store.credentials().clone(),
            region,
            bucket_url,
        })
    }

    /// Returns the status instead if the service lacks the feature, or the key lacks the right.
    async fn get<T: DeserializeOwned>(
        &self,
        target: &str,
    ) -> Result<std::result::Result<T, StatusCode>> {
        let credential = self
            .credentials
            .get_credential()
            .await
            .map_err(unavailable)?;
        let mut request = hyper::Request::get(format!("{}/{target}", self.bucket_url))
            .body(HttpRequestBody::empty())
            .map_err(unavailable)?;
        AwsAuthorizer::new(&credential, "s3", &self.region)
            .try_authorize(&mut request, None)
            .map_err(unavailable)?;

        let response = self.http.execute(request).await.map_err(unavailable)?;
        let status = response.status();
        let body = response.into_body().bytes().await.map_err(unavailable)?;
        match status.as_u16() {
            200 => quick_xml::de::from_reader(&body[..])
                .map(Ok)
                .map_err(unavailable),
            400..=405 | 501 => Ok(Err(status)),
            _ => Err(unavailable(status)),
        }
    }

    /// Returns `None` if the key may not read the tags.
    pub(crate) async fn tags(&self, path: &Path) -> Result<Option<Tags>> {
        let target = format!("{}?tagging=", utf8_percent_encode(path.as_ref(), IN_PATH));
        let tags = match self.get::<Tagging>(&target).await? {
            Err(StatusCode::FORBIDDEN) => return Ok(None),
            tagging => tagging.unwrap_or_default().tag_set.tag,
        };
        Ok(Some(
            tags.into_iter().map(|tag| (tag.key, tag.value)).collect(),
        ))
    }

    pub(crate) async fn versioning(&self) -> Result<Versioning> {
        let locking: Configuration = self.get("?object-lock=").await?.unwrap_or_default();
        if locking.object_lock_enabled == "Enabled" {
            let Period { mode, days, years } = locking.rule.default_retention;
            let period_ms =
                (u64::from(days) + (u64::from(years) * 1461).div_ceil(4)).saturating_mul(DAY_MS);
            return Ok(Versioning::Locking(
                parse_mode(&mode).map(|mode| DefaultRetention { mode, period_ms }),
            ));
        }

        let versioning: Configuration = self.get("?versioning=").await?.unwrap_or_default();
        Ok(match versioning.status.as_str() {
            "Enabled" => Versioning::Enabled,
            "Suspended" => Versioning::Suspended,
            _ => Versioning::Off,
        })
    }

    pub(crate) async fn count_noncurrent(&self, prefix: &str) -> Result<u64> {
        let parameter =
            |name, value: &str| format!("&{name}={}", utf8_percent_encode(value, IN_QUERY));
        let first = format!("?versions={}", parameter("prefix", prefix));

        let mut count = 0;
        let mut target = first.clone();
        loop {
            let page: VersionPage = self.get(&target).await?.unwrap_or_default();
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
                return Ok(count);
            }
            target = next;
        }
    }
}
