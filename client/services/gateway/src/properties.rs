//! Converts between S3's headers and the version id, tags, lock and storage class of an object.

use http::HeaderMap;
use s3s::dto::{Tag, Timestamp, TimestampFormat};
use s3s::{S3Result, s3_error};
use wmall_proto::PoolName;
use wmall_proto::versions::{
    Expiry, LockMode, MAX_TAGS, ObjectLock, Properties, Retention, Tags, VersionId, VersionInfo,
    check_tags,
};

use crate::attributes::{append_header, system_time_from_ms};
use crate::conditions::header;
use crate::query::Query;

const TAGGING_HEADER: &str = "x-amz-tagging";
const LOCK_MODE_HEADER: &str = "x-amz-object-lock-mode";
const RETAIN_UNTIL_HEADER: &str = "x-amz-object-lock-retain-until-date";
const LEGAL_HOLD_HEADER: &str = "x-amz-object-lock-legal-hold";
/// The request headers that [`from_request`] reads.
pub(crate) const TAG_AND_LOCK_HEADERS: [&str; 4] = [
    TAGGING_HEADER,
    LOCK_MODE_HEADER,
    RETAIN_UNTIL_HEADER,
    LEGAL_HOLD_HEADER,
];
pub(crate) const DAY_MS: u64 = 86_400_000;

pub(crate) fn timestamp_to_unix_ms(at: Timestamp) -> u64 {
    u64::try_from(time::OffsetDateTime::from(at).unix_timestamp_nanos() / 1_000_000).unwrap_or(0)
}

pub(crate) fn mode_name(mode: LockMode) -> &'static str {
    if mode == LockMode::Governance {
        "GOVERNANCE"
    } else {
        "COMPLIANCE"
    }
}

pub(crate) fn parse_mode(name: &str) -> Option<LockMode> {
    [LockMode::Governance, LockMode::Compliance]
        .into_iter()
        .find(|mode| mode_name(*mode) == name)
}

pub(crate) fn parse_legal_hold_status(status: &str) -> Option<bool> {
    matches!(status, "ON" | "OFF").then_some(status == "ON")
}

/// Returns the storage class of a pool, such as `STANDARD_IA` for `standard-ia`. `None` means the
/// bucket's own pool, whose class is `STANDARD`.
pub(crate) fn storage_class(pool: Option<&PoolName>) -> String {
    pool.map_or("STANDARD".into(), |pool| {
        pool.as_str().to_uppercase().replace('-', "_")
    })
}

pub(crate) fn pool_for_storage_class(class: &str) -> S3Result<PoolName> {
    class.to_lowercase().replace('_', "-").parse().map_err(|_| {
        s3_error!(
            InvalidStorageClass,
            "the storage class {class:?} names no pool"
        )
    })
}

pub(crate) fn parse_tags(list: Vec<Tag>, limit: usize) -> S3Result<Tags> {
    let count = list.len();
    let tags = Tags::from_iter(
        list.into_iter()
            .map(|tag| (tag.key.unwrap_or_default(), tag.value.unwrap_or_default())),
    );

    if tags.len() < count {
        return Err(s3_error!(InvalidTag, "two tags have the same key"));
    }
    check_tags(&tags, limit).map_err(|error| s3_error!(InvalidTag, "{}", error.reason))?;
    Ok(tags)
}

pub(crate) fn tag_list(tags: impl IntoIterator<Item = (String, String)>) -> Vec<Tag> {
    tags.into_iter()
        .map(|(key, value)| Tag {
            key: Some(key),
            value: Some(value),
        })
        .collect()
}

pub(crate) fn from_request(headers: &HeaderMap) -> S3Result<Properties> {
    let invalid = || {
        s3_error!(
            InvalidArgument,
            "a lock needs GOVERNANCE or COMPLIANCE together with an ISO 8601 date, and a legal hold is ON or OFF"
        )
    };
    let get = |name| {
        headers
            .get(name)
            .filter(|value| !value.is_empty())
            .map(|_| header(headers, name).unwrap_or_default())
    };

    let retention = match (
        get(LOCK_MODE_HEADER).map(parse_mode),
        get(RETAIN_UNTIL_HEADER).map(|date| Timestamp::parse(TimestampFormat::DateTime, date)),
    ) {
        (None, None) => None,
        (Some(Some(mode)), Some(Ok(until))) => Some(Retention {
            mode,
            until_ms: timestamp_to_unix_ms(until),
        }),
        _ => return Err(invalid()),
    };
    let legal_hold = get(LEGAL_HOLD_HEADER)
        .map_or(Some(false), parse_legal_hold_status)
        .ok_or_else(invalid)?;

    let tagging = headers
        .get(TAGGING_HEADER)
        .map(|value| String::from_utf8_lossy(value.as_bytes()))
        .unwrap_or_default();
    Ok(Properties {
        tags: parse_tags(tag_list(Query::parse(&tagging).0), MAX_TAGS)?,
        lock: ObjectLock {
            retention,
            legal_hold,
        },
        parts: Vec::new(),
    })
}

pub(crate) fn add_version_headers(
    headers: &mut HeaderMap,
    id: Option<VersionId>,
    expiry: Option<&Expiry>,
) {
    id.into_iter()
        .for_each(|id| append_header(headers, "x-amz-version-id", id.to_string()));
    if let Some(Expiry { at_ms, rule }) = expiry {
        let date = httpdate::fmt_http_date(system_time_from_ms(at_ms.next_multiple_of(1000)));
        append_header(
            headers,
            "x-amz-expiration",
            format!(
                "expiry-date=\"{date}\", rule-id=\"{}\"",
                crate::presign::encode_path(rule)
            ),
        );
    }
}

/// Adds a download's headers for the version id, expiry, tag count, storage class and lock.
pub(crate) fn add_download_headers(headers: &mut HeaderMap, info: &VersionInfo) {
    let Properties { tags, lock, .. } = &info.properties;
    add_version_headers(headers, info.id, info.expiry.as_ref());

    if !tags.is_empty() {
        append_header(headers, "x-amz-tagging-count", tags.len().to_string());
    }
    if info.moved_to.is_some() {
        append_header(
            headers,
            "x-amz-storage-class",
            storage_class(info.moved_to.as_ref()),
        );
    }

    if let Some(retention) = lock.retention {
        let mut date = Vec::new();
        let _ = Timestamp::from(system_time_from_ms(retention.until_ms))
            .format(TimestampFormat::DateTime, &mut date);
        append_header(headers, LOCK_MODE_HEADER, mode_name(retention.mode));
        append_header(headers, RETAIN_UNTIL_HEADER, date);
    }
    if lock.legal_hold {
        append_header(headers, LEGAL_HOLD_HEADER, "ON");
    }
}
