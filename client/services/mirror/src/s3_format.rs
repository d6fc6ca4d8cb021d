//! How names, attributes and a bucket's settings are stored on an S3 service (`client/FORMAT.md`).

use data_encoding::BASE64;
use object_store::Attribute;
use serde::{Deserialize, Serialize};
use wmall_proto::attributes::Attributes;
use wmall_proto::pool::BucketRules;
use wmall_proto::versions::Versioning;
use wmall_proto::{FileId, codec};

use crate::object::{BucketSettings, Object, Version};

/// The directory of the mirror's internal objects, such as settings, records and archived versions.
pub(crate) const INTERNAL_DIRECTORY: &str = ".wmall";
const ESCAPE_PREFIX: &str = ".wmall-";
const USER_METADATA_PREFIX: &str = "x-amz-meta-";
/// Maximum total size of an object's headers that are also stored as ordinary S3 headers, for other
/// S3 clients to read. S3 allows only 2 KiB of user metadata, and the mirror needs part of that.
const MAX_NATIVE_HEADER_BYTES: usize = 900;
const CONTENT_HEADERS: [(&str, Attribute); 5] = [
    ("cache-control", Attribute::CacheControl),
    ("content-disposition", Attribute::ContentDisposition),
    ("content-encoding", Attribute::ContentEncoding),
    ("content-language", Attribute::ContentLanguage),
    ("content-type", Attribute::ContentType),
];

fn needs_escape(segment: &str) -> bool {
    matches!(
        segment.trim_start_matches(ESCAPE_PREFIX),
        "" | "." | ".." | INTERNAL_DIRECTORY
    )
}

/// Escapes the segments of a name that a URL cannot carry.
pub(crate) fn name_to_s3_key(name: &str) -> String {
    Vec::from_iter(name.split('/').map(|segment| {
        format!(
            "{}{segment}",
            if needs_escape(segment) {
                ESCAPE_PREFIX
            } else {
                ""
            }
        )
    }))
    .join("/")
}

/// Returns the name for a key by reversing `name_to_s3_key`, or `None` for a mirror's internal objects.
pub(crate) fn s3_key_to_name(key: &str) -> Option<String> {
    let segments = key.split('/').map(|segment| {
        segment
            .strip_prefix(ESCAPE_PREFIX)
            .filter(|rest| needs_escape(rest))
            .unwrap_or(segment)
    });
    (key.split('/').next() != Some(INTERNAL_DIRECTORY)).then(|| Vec::from_iter(segments).join("/"))
}

/// Selects the content headers and user metadata to store as ordinary S3 headers, so that S3
/// clients other than the mirror can read them.
pub(crate) fn to_native_s3_headers(attributes: &Attributes) -> object_store::Attributes {
    let mut all = object_store::Attributes::new();
    let mut bytes = 0;
    for (name, value) in &attributes.headers {
        let of_content = CONTENT_HEADERS
            .into_iter()
            .find(|(known, _)| known == name)
            .map(|(_, attribute)| attribute);
        let is_token = |name: &&str| {
            name.bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
        };
        let of_user = name
            .strip_prefix(USER_METADATA_PREFIX)
            .filter(is_token)
            .filter(|name| !name.starts_with("wmall-"));
        let fits = value.iter().all(|byte| (b' '..=b'~').contains(byte))
            && bytes + name.len() + value.len() <= MAX_NATIVE_HEADER_BYTES;

        if let Some(attribute) = of_content
            .or(of_user.map(|name| Attribute::Metadata(name.to_string().into())))
            .filter(|_| fits)
        {
            bytes += name.len() + value.len();
            all.insert(
                attribute,
                String::from_utf8_lossy(value).into_owned().into(),
            );
        }
    }

    all
}

/// Builds the attributes of an object that was not written by a mirror, from its ETag and its S3
/// response headers.
pub(crate) fn attributes_from_s3_headers(etag: &str, response: &hyper::HeaderMap) -> Attributes {
    let is_stored = |name: &str| {
        name == "expires"
            || name.starts_with(USER_METADATA_PREFIX)
            || CONTENT_HEADERS.iter().any(|(known, _)| *known == name)
    };
    let stored = response.iter().filter(|(name, _)| is_stored(name.as_str()));

    let mut headers =
        Vec::from_iter(stored.map(|(name, value)| (name.to_string(), value.as_bytes().to_vec())));
    headers.sort();
    Attributes {
        etag: etag.trim_matches('"').into(),
        headers,
    }
}

#[derive(Serialize, Deserialize)]
struct StoredSettings {
    name: String,
    retention_ms: u64,
    undelete_ms: u64,
    keyring: Option<String>,
    versioning: Option<String>,
}

pub(crate) fn encode_settings(
    BucketSettings {
        name,
        rules,
        keyring,
        versioning,
    }: &BucketSettings,
) -> Vec<u8> {
    let stored = StoredSettings {
        name: name.clone(),
        retention_ms: rules.retention_ms,
        undelete_ms: rules.undelete_ms,
        keyring: keyring.as_ref().map(|bytes| BASE64.encode(bytes)),
        versioning: Some(BASE64.encode(&codec::encode(versioning))),
    };
    serde_json::to_vec(&stored).unwrap_or_default()
}

pub(crate) fn decode_settings(bytes: &[u8]) -> Option<BucketSettings> {
    let StoredSettings {
        name,
        retention_ms,
        undelete_ms,
        keyring,
        versioning,
    } = serde_json::from_slice(bytes).ok()?;
    let keyring = keyring
        .map(|text| BASE64.decode(text.as_bytes()))
        .transpose()
        .ok()?;
    Some(BucketSettings {
        name,
        rules: BucketRules {
            retention_ms,
            undelete_ms,
            ..BucketRules::default()
        },
        keyring,
        versioning: match versioning {
            Some(text) => codec::decode(&from_base64(&text)?).ok()?,
            None => Versioning::Off,
        },
    })
}

fn from_base64(text: &str) -> Option<Vec<u8>> {
    BASE64.decode(text.as_bytes()).ok()
}

/// One version of an object, as stored in the JSON record that lists the object's versions.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredVersion {
    origin: u64,
    /// `None` for a delete marker.
    content: Option<StoredContent>,
    properties: String,
    /// Whether the content is stored in the mirror's internal directory. If false, it is stored
    /// under the object's own name.
    pub(crate) archived: bool,
}

#[derive(Serialize, Deserialize)]
struct StoredContent {
    cid: Option<FileId>,
    size: u64,
    chunk_size: u32,
    attributes: String,
}

impl StoredVersion {
    pub(crate) fn new(version: &Version, archived: bool) -> Self {
        let content = version.object.as_ref().map(|object| StoredContent {
            cid: object.cid,
            size: object.size,
            chunk_size: object.chunk_size,
            attributes: BASE64.encode(&codec::encode(&object.attributes)),
        });
        Self {
            origin: version.origin,
            content,
            properties: BASE64.encode(&codec::encode(&version.properties)),
            archived,
        }
    }

    /// Returns the version, without the location of its content.
    pub(crate) fn decode(&self) -> Option<Version> {
        let object = match &self.content {
            None => None,
            Some(content) => Some(Object {
                size: content.size,
                cid: content.cid,
                chunk_size: content.chunk_size,
                attributes: codec::decode(&from_base64(&content.attributes)?).ok()?,
                s3_etag: None,
                s3_path: None,
            }),
        };
        Some(Version {
            origin: self.origin,
            object,
            properties: codec::decode(&from_base64(&self.properties)?).ok()?,
            ..Version::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_through_valid_keys() {
        for name in [
            "a/绿茶 %2F?#",
            "/a//b/",
            "../.",
            ".wmall/bucket.json",
            ".wmall-/.wmall-.wmall-..",
            ".wmall-x",
        ] {
            let key = object_store::path::Path::parse(name_to_s3_key(name)).unwrap();
            assert_eq!(s3_key_to_name(key.as_ref()).unwrap(), name);
        }

        assert_eq!(name_to_s3_key("a/.wmall-x"), "a/.wmall-x");
        assert_eq!(s3_key_to_name(".wmall/bucket.json"), None);
    }
}
