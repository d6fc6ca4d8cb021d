//! A bucket of an S3 service, as one side of a mirror.

mod settings;

use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use data_encoding::BASE64;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::path::Path;
use object_store::{Attribute, GetOptions, ObjectStore, ObjectStoreExt, PutPayload, RetryConfig};
use wmall_client_store::ClientError;
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_proto::{ErrorCode, codec};

use crate::listing::pair_by_name;
use crate::object::{ContentStream, ListingEntry, Object, Result, Version, cid_of, client_error};
use crate::s3_foreign::{MAX_RETRIES, RETRY_TIMEOUT, RawS3Client, parse_object_lock_headers};
use crate::s3_format::{
    INTERNAL_DIRECTORY, attributes_from_s3_headers, name_to_s3_key, s3_key_to_name,
    to_native_s3_headers,
};
use crate::s3_responses::{RawHeaders, ResponseAdapterConnector};

/// Bytes per request. An upload uses larger parts if it would need more than `MAX_PARTS`.
pub(crate) const PART_BYTES: u64 = 8 << 20;
const MAX_PARTS: u64 = 10_000;
/// Encoded attributes up to this size are stored as user metadata, and larger ones as an object.
const MAX_INLINE_ATTRIBUTES_BYTES: usize = 600;
const MAX_INTERNAL_OBJECT_BYTES: usize = 32 << 20;
const MAX_KEY_BYTES: usize = 1024;
const SETTINGS_FILE: &str = "bucket.json";

// Keys of the user metadata that the mirror stores with each object.
const CID_METADATA_KEY: &str = "wmall-cid";
const ORIGIN_METADATA_KEY: &str = "wmall-origin";
const CHUNK_SIZE_METADATA_KEY: &str = "wmall-chunk-size";
const ATTRIBUTES_METADATA_KEY: &str = "wmall-attributes";
const ATTRIBUTES_HASH_METADATA_KEY: &str = "wmall-attributes-hash";

const CREDENTIALS_HINT: &str =
    "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and AWS_ENDPOINT_URL or AWS_REGION";

fn to_client_error(why: object_store::Error) -> ClientError {
    use object_store::Error as E;
    let (code, hint) = match why {
        E::PermissionDenied { .. } | E::Unauthenticated { .. } => (
            ErrorCode::Denied,
            "check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and the key's rights on the bucket",
        ),
        E::NotFound { .. } => (
            ErrorCode::NotFound,
            "create the bucket on the S3 service, if it does not exist",
        ),
        E::Precondition { .. } => (
            ErrorCode::PreconditionFailed,
            "the object changed while it was copied; run the mirror again",
        ),
        E::InvalidPath { .. } => (
            ErrorCode::BadRequest,
            "choose a prefix without `//`, control characters, and `.` or `..` as a directory",
        ),
        _ => (
            ErrorCode::Unavailable,
            "check that the service runs and has the bucket, and check AWS_REGION and AWS_ENDPOINT_URL, also its http or https",
        ),
    };
    client_error(code, format!("S3: {why}"), hint)
}

fn none_if_not_found<T>(result: object_store::Result<T>) -> Result<Option<T>> {
    match result {
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        result => result.map(Some).map_err(to_client_error),
    }
}

fn parse_s3_path(key: String) -> Result<Path> {
    Path::parse(key).map_err(|why| to_client_error(why.into()))
}

pub(crate) fn corruption_error(what: &str) -> ClientError {
    client_error(
        ErrorCode::Corrupt,
        format!("{what} on the S3 service is damaged"),
        "mirror it again from a cluster",
    )
}

/// Returns the directory of a nested mirror if `name` is that mirror's settings file.
pub(crate) fn nested_mirror_directory(name: &str) -> Option<&str> {
    name.strip_suffix(&format!("/{INTERNAL_DIRECTORY}/{SETTINGS_FILE}"))
}

pub(crate) struct S3Bucket {
    store: AmazonS3,
    prefix: String,
    /// The mirror's root directory, which is `prefix` or one of its parents. `None` if no mirror
    /// has written here.
    root: Mutex<Option<String>>,
    pub(crate) service: RawS3Client,
    pub(crate) label: String,
}

impl S3Bucket {
    pub(crate) fn from_env(bucket: &str, prefix: String) -> Result<Self> {
        use AmazonS3ConfigKey as Key;
        let builder = AmazonS3Builder::from_env();

        // Fail early if no source of credentials is configured. `object_store` would fall back to
        // the cloud's instance metadata service, which takes minutes to fail outside the cloud.
        let sources = [
            Key::AccessKeyId,
            Key::WebIdentityTokenFile,
            Key::ContainerCredentialsRelativeUri,
            Key::ContainerCredentialsFullUri,
            Key::MetadataEndpoint,
        ];
        if sources
            .iter()
            .all(|key| builder.get_config_value(key).is_none())
        {
            return Err(client_error(
                ErrorCode::Denied,
                "there are no credentials for the S3 service",
                CREDENTIALS_HINT,
            ));
        }

        let endpoint = [Key::S3Endpoint, Key::Endpoint]
            .iter()
            .find_map(|key| builder.get_config_value(key));
        let is_plain = |text: &str| {
            !text.is_empty()
                && text
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || b"-_.:/[]".contains(&byte))
        };
        let host = endpoint.as_deref().map_or(Some("AWS"), |url| {
            url.strip_prefix("https://").or(url.strip_prefix("http://"))
        });
        let Some(host) = host.filter(|host| is_plain(host) && is_plain(bucket)) else {
            return Err(client_error(
                ErrorCode::BadRequest,
                "the S3 bucket's name or AWS_ENDPOINT_URL is invalid",
                "use the forms s3://BUCKET/PREFIX and https://HOST:PORT",
            ));
        };

        let label = format!("s3://{bucket}/{prefix} at {}", host.trim_end_matches('/'));
        let builder = builder
            .with_bucket_name(bucket)
            .with_http_connector(ResponseAdapterConnector)
            .with_allow_http(
                endpoint
                    .as_ref()
                    .is_some_and(|url| url.starts_with("http://")),
            )
            .with_retry(RetryConfig {
                max_retries: MAX_RETRIES,
                retry_timeout: RETRY_TIMEOUT,
                ..RetryConfig::default()
            });

        // Amazon S3 rejects an upload without a checksum if the bucket has a default retention.
        let builder = match builder.get_config_value(&Key::Checksum) {
            Some(_) => builder,
            None => builder.with_checksum_algorithm(Checksum::SHA256),
        };

        let store = builder.clone().build().map_err(to_client_error)?;
        let service = RawS3Client::new(&builder, &store, endpoint.as_deref(), bucket)
            .map_err(to_client_error)?;
        Ok(Self {
            store,
            prefix,
            root: Mutex::default(),
            service,
            label,
        })
    }

    fn root(&self) -> Option<String> {
        self.root
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    fn set_root(&self, root: Option<&str>) {
        *self.root.lock().unwrap_or_else(PoisonError::into_inner) = root.map(String::from);
    }

    pub(crate) fn is_mirror(&self) -> bool {
        self.root().is_some()
    }

    /// Returns `prefix` relative to the mirror's root directory, or an empty string if there is no
    /// mirror.
    fn prefix_within_mirror(&self) -> &str {
        self.root().map_or("", |root| &self.prefix[root.len()..])
    }

    fn internal_key(&self, name: &str) -> String {
        format!(
            "{}{INTERNAL_DIRECTORY}/{name}",
            self.root().as_ref().unwrap_or(&self.prefix)
        )
    }

    /// Returns the path of a name's current object.
    pub(crate) fn object_path(&self, name: &str) -> Result<Path> {
        parse_s3_path(format!("{}{}", self.prefix, name_to_s3_key(name)))
    }

    /// Returns the path of the record that lists a name's versions.
    pub(crate) fn version_record_path(&self, name: &str) -> Result<Path> {
        parse_s3_path(self.records_prefix() + &name_to_s3_key(name))
    }

    fn records_prefix(&self) -> String {
        self.internal_key(&format!("names/{}", self.prefix_within_mirror()))
    }

    /// Returns the path of a noncurrent version's content.
    pub(crate) fn archived_version_path(&self, name: &str, origin: u64) -> Result<Path> {
        let hash = blake3::hash(
            format!("{}{}", self.prefix_within_mirror(), name_to_s3_key(name)).as_bytes(),
        );
        parse_s3_path(self.internal_key(&format!("versions/{hash}-{origin}")))
    }

    pub(crate) async fn read_internal(&self, path: &Path) -> Result<Option<Bytes>> {
        if path.as_ref().len() > MAX_KEY_BYTES {
            return Ok(None);
        }
        match none_if_not_found(self.store.get(path).await)? {
            Some(found) => found.bytes().await.map(Some).map_err(to_client_error),
            None => Ok(None),
        }
    }

    pub(crate) async fn write_internal(&self, path: &Path, bytes: Vec<u8>) -> Result<()> {
        if bytes.len() > MAX_INTERNAL_OBJECT_BYTES {
            return Err(client_error(
                ErrorCode::OutOfBounds,
                "the copy has too many versions of this name",
                "expire old versions, and mirror with --delete",
            ));
        }

        self.store
            .put(path, bytes.into())
            .await
            .map(drop)
            .map_err(to_client_error)
    }

    fn list_under(&self, prefix: String) -> BoxStream<'_, Result<ListingEntry>> {
        let all = stream::iter([parse_s3_path(prefix.clone())])
            .map_ok(|prefix| self.store.list(Some(&prefix)).map_err(to_client_error))
            .try_flatten();
        all.try_filter_map(move |meta| {
            let name = meta
                .location
                .as_ref()
                .strip_prefix(&prefix)
                .and_then(s3_key_to_name);
            std::future::ready(Ok(name.map(|name| ListingEntry {
                name,
                is_empty: meta.size == 0,
                is_current: true,
                fingerprint: format!("{:?} {} {}", meta.e_tag, meta.size, meta.last_modified),
            })))
        })
        .boxed()
    }

    /// Lists the object names under the prefix. This includes names that have no current object,
    /// but for which the mirror has stored a list of versions.
    pub(crate) fn list(&self) -> BoxStream<'_, Result<ListingEntry>> {
        let objects = self.list_under(self.prefix.clone());
        if !self.is_mirror() {
            return objects;
        }

        let pairs = pair_by_name([objects, self.list_under(self.records_prefix())]);
        pairs
            .try_filter_map(|pair| {
                std::future::ready(Ok(match pair {
                    (Some(object), Some(record)) => Some(ListingEntry {
                        fingerprint: object.fingerprint + &record.fingerprint,
                        ..object
                    }),
                    (None, Some(record)) => Some(ListingEntry {
                        is_empty: true,
                        is_current: false,
                        ..record
                    }),
                    (object, None) => object,
                }))
            })
            .boxed()
    }

    /// Reads the metadata of the object at `location`, or returns `None` if it does not exist. The
    /// S3 service's own Object Lock settings are included only if the object was not written by a
    /// mirror.
    pub(crate) async fn head_object(&self, location: &Path) -> Result<Option<Version>> {
        let head = GetOptions {
            head: true,
            ..GetOptions::default()
        };
        let Some(head) = none_if_not_found(self.store.get_opts(location, head).await)? else {
            return Ok(None);
        };

        let user_metadata = |name: &'static str| {
            head.attributes
                .get(&Attribute::Metadata(name.into()))
                .map(|value| value.to_string())
        };
        let invalid = || corruption_error("the object's metadata");

        let stored_at = head.meta.last_modified.timestamp_micros().max(1) as u64;
        let mut version = Version {
            origin: user_metadata(ORIGIN_METADATA_KEY)
                .and_then(|text| text.parse().ok())
                .unwrap_or(stored_at),
            is_undated: user_metadata(CID_METADATA_KEY).is_some()
                && user_metadata(ORIGIN_METADATA_KEY).is_none(),
            ..Version::default()
        };
        let object = version.object.insert(Object {
            size: head.meta.size,
            cid: None,
            chunk_size: DEFAULT_CHUNK_SIZE,
            attributes: None,
            s3_etag: head.meta.e_tag.clone(),
            s3_path: Some(location.clone()),
        });

        let Some(cid) = user_metadata(CID_METADATA_KEY) else {
            let RawHeaders(headers) = head.extensions.get().cloned().unwrap_or_default();
            object.attributes = Some(attributes_from_s3_headers(
                object.s3_etag.as_deref().unwrap_or_default(),
                &headers,
            ));
            version.properties.lock = parse_object_lock_headers(&headers);
            return Ok(Some(version));
        };

        object.cid = Some(cid.parse().map_err(|_| invalid())?);
        object.chunk_size = user_metadata(CHUNK_SIZE_METADATA_KEY)
            .and_then(|size| size.parse().ok())
            .ok_or_else(invalid)?;

        let encoded = match (
            user_metadata(ATTRIBUTES_METADATA_KEY),
            user_metadata(ATTRIBUTES_HASH_METADATA_KEY),
        ) {
            (Some(text), _) => BASE64.decode(text.as_bytes()).ok(),
            (None, Some(hash)) => self
                .read_internal(&self.attributes_path(&hash)?)
                .await?
                .filter(|bytes| blake3::hash(bytes).to_string() == hash)
                .map(Vec::from),
            (None, None) => return Ok(Some(version)),
        };
        object.attributes = Some(
            encoded
                .and_then(|bytes| codec::decode(&bytes).ok())
                .ok_or_else(invalid)?,
        );
        Ok(Some(version))
    }

    fn attributes_path(&self, hash: &str) -> Result<Path> {
        parse_s3_path(self.internal_key(&format!("attributes/{hash}")))
    }

    pub(crate) fn read(&self, object: &Object) -> ContentStream<'_> {
        let Object {
            size,
            s3_etag,
            s3_path,
            ..
        } = object.clone();
        let parts = (0..size).step_by(PART_BYTES as usize).map(move |start| {
            let path = s3_path.clone().unwrap_or_default();
            let options = GetOptions {
                if_match: s3_etag.clone(),
                range: Some((start..size.min(start + PART_BYTES)).into()),
                ..GetOptions::default()
            };
            async move { self.store.get_opts(&path, options).await?.bytes().await }
        });
        stream::iter(parts)
            .buffered(2)
            .map_err(to_client_error)
            .boxed()
    }

    /// Builds the S3 metadata of a copy. Attributes that are too large for it are uploaded as a
    /// separate object.
    async fn build_object_metadata(
        &self,
        origin: u64,
        object: &Object,
    ) -> Result<object_store::Attributes> {
        let mut all = object
            .attributes
            .as_ref()
            .map(to_native_s3_headers)
            .unwrap_or_default();
        let mut set = |name: &'static str, value: String| {
            drop(all.insert(Attribute::Metadata(name.into()), value.into()))
        };
        object
            .cid
            .iter()
            .for_each(|cid| set(CID_METADATA_KEY, cid.to_string()));
        set(ORIGIN_METADATA_KEY, origin.to_string());
        set(CHUNK_SIZE_METADATA_KEY, object.chunk_size.to_string());

        match object.attributes.as_ref().map(codec::encode) {
            Some(bytes) if bytes.len() <= MAX_INLINE_ATTRIBUTES_BYTES => {
                set(ATTRIBUTES_METADATA_KEY, BASE64.encode(&bytes))
            }
            Some(bytes) => {
                let hash = blake3::hash(&bytes).to_string();
                self.write_internal(&self.attributes_path(&hash)?, bytes)
                    .await?;
                set(ATTRIBUTES_HASH_METADATA_KEY, hash);
            }
            None => {}
        }
        Ok(all)
    }

    /// Uploads an object, and reads it back to check its CID.
    pub(crate) async fn write(
        &self,
        path: &Path,
        origin: u64,
        object: &Object,
        content: ContentStream<'_>,
    ) -> Result<()> {
        let metadata = self.build_object_metadata(origin, object).await?;
        if object.size <= PART_BYTES {
            let payload = PutPayload::from_iter(content.try_collect::<Vec<_>>().await?);
            self.store
                .put_opts(path, payload, metadata.into())
                .await
                .map_err(to_client_error)?;
        } else {
            let mut upload = self
                .store
                .put_multipart_opts(path, metadata.into())
                .await
                .map_err(to_client_error)?;
            let parts = split_into_parts(
                content,
                PART_BYTES.max(object.size.div_ceil(MAX_PARTS)) as usize,
            );

            let sent = parts
                .try_for_each_concurrent(2, |part| {
                    let sending = upload.put_part(part);
                    async { sending.await.map_err(to_client_error) }
                })
                .await;
            if sent.is_err() {
                let _ = upload.abort().await;
                return sent;
            }
            upload.complete().await.map_err(to_client_error)?;
        }

        let written = object.with_s3_path(path);
        let cid = cid_of(self.read(&written), object.chunk_size).await?;
        if object.cid.is_none_or(|expected| expected == cid) {
            return Ok(());
        }

        self.invalidate_damaged_copy(path).await?;
        Err(corruption_error("the new copy"))
    }

    /// Overwrites a damaged copy with an empty object that has an invalid CID, so that it cannot
    /// pass for a good copy. The mirror may lack the right to delete it.
    pub(crate) async fn invalidate_damaged_copy(&self, path: &Path) -> Result<()> {
        let invalid = object_store::Attributes::from_iter([(
            Attribute::Metadata(CID_METADATA_KEY.into()),
            "damaged",
        )]);
        self.store
            .put_opts(path, PutPayload::new(), invalid.into())
            .await
            .map(drop)
            .map_err(to_client_error)
    }

    pub(crate) async fn remove(&self, path: &Path) -> Result<()> {
        none_if_not_found(self.store.delete(path).await).map(drop)
    }
}

/// Splits content into parts of exactly `size` bytes, as some services require. The last part may
/// be shorter.
fn split_into_parts(content: ContentStream<'_>, size: usize) -> BoxStream<'_, Result<PutPayload>> {
    stream::try_unfold(
        (content.fuse(), Bytes::new()),
        move |(mut content, mut rest)| async move {
            let mut part = Vec::with_capacity(size);
            while part.len() < size {
                if rest.is_empty() {
                    let Some(next) = content.try_next().await? else {
                        break;
                    };
                    rest = next;
                }
                part.extend_from_slice(&rest.split_to(rest.len().min(size - part.len())));
            }
            Ok((!part.is_empty()).then(|| (part.into(), (content, rest))))
        },
    )
    .boxed()
}
