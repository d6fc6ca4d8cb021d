//! A bucket of an S3 service, as one side of a mirror.

use std::time::Duration;

use bytes::Bytes;
use data_encoding::BASE64;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::path::Path;
use object_store::{
    Attribute, ClientConfigKey, GetOptions, ObjectStore, ObjectStoreExt, PutPayload, RetryConfig,
};
use wmall_client_store::ClientError;
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_proto::{ErrorCode, codec};

use crate::object::{Content, Listed, Object, Result, Settings, check_keyring, cid_of, error};
use crate::s3_format::{OWN, decode_settings, encode_settings, foreign, key_of, name_of, native};
use crate::s3_responses::{Connector, Expires};

/// Bytes per request. An upload uses larger parts if it would need more than `MAX_PARTS`.
pub(crate) const PART_BYTES: u64 = 8 << 20;
const MAX_PARTS: u64 = 10_000;
/// Encoded attributes up to this size are stored as user metadata, and larger ones as an object.
const MAX_INLINE_BYTES: usize = 600;
const MAX_OWN_BYTES: u64 = 1 << 20;
const SETTINGS: &str = "bucket.json";

const CID: &str = "wmall-cid";
const CHUNK_SIZE: &str = "wmall-chunk-size";
const ATTRIBUTES: &str = "wmall-attributes";
const ATTRIBUTES_HASH: &str = "wmall-attributes-hash";

const CREDENTIALS: &str =
    "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and AWS_ENDPOINT_URL or AWS_REGION";

fn failed(why: object_store::Error) -> ClientError {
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
    error(code, format!("S3: {why}"), hint)
}

fn found<T>(result: object_store::Result<T>) -> Result<Option<T>> {
    match result {
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        result => result.map(Some).map_err(failed),
    }
}

fn damaged(what: &str) -> ClientError {
    error(
        ErrorCode::Corrupt,
        format!("{what} on the S3 service is damaged"),
        "mirror it again from a cluster",
    )
}

/// Returns the directory of another mirror, if a listed name is that of its settings.
pub(crate) fn nested_mirror(name: &str) -> Option<&str> {
    name.strip_suffix(&format!("/{OWN}/{SETTINGS}"))
}

pub(crate) struct S3Bucket {
    store: AmazonS3,
    prefix: String,
    pub(crate) label: String,
}

impl S3Bucket {
    pub(crate) fn from_env(bucket: &str, prefix: String) -> Result<Self> {
        use AmazonS3ConfigKey as Key;
        let builder = AmazonS3Builder::from_env();
        // The library would otherwise ask the cloud's metadata service, which takes minutes to fail elsewhere.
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
            return Err(error(
                ErrorCode::Denied,
                "there are no credentials for the S3 service",
                CREDENTIALS,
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
            return Err(error(
                ErrorCode::BadRequest,
                "the S3 bucket's name or AWS_ENDPOINT_URL is invalid",
                "use the forms s3://BUCKET/PREFIX and https://HOST:PORT",
            ));
        };
        let label = format!("s3://{bucket}/{prefix} at {}", host.trim_end_matches('/'));
        let builder = builder
            .with_bucket_name(bucket)
            .with_http_connector(Connector)
            .with_allow_http(endpoint.is_some_and(|url| url.starts_with("http://")))
            // A request carries one part, which may share a slow link with others.
            .with_config(Key::Client(ClientConfigKey::Timeout), "10m")
            .with_retry(RetryConfig {
                max_retries: 5,
                retry_timeout: Duration::from_secs(60),
                ..RetryConfig::default()
            });
        Ok(Self {
            store: builder.build().map_err(failed)?,
            prefix,
            label,
        })
    }

    fn path(&self, key: &str) -> Result<Path> {
        Path::parse(format!("{}{key}", self.prefix)).map_err(|why| failed(why.into()))
    }

    async fn read_own(&self, name: &str) -> Result<Option<Bytes>> {
        match found(self.store.get(&self.path(&format!("{OWN}/{name}"))?).await)? {
            Some(found) if found.meta.size > MAX_OWN_BYTES => Err(damaged(name)),
            Some(found) => found.bytes().await.map(Some).map_err(failed),
            None => Ok(None),
        }
    }

    async fn write_own(&self, name: &str, bytes: Vec<u8>) -> Result<()> {
        self.store
            .put(&self.path(&format!("{OWN}/{name}"))?, bytes.into())
            .await
            .map(drop)
            .map_err(failed)
    }

    /// Returns `None` if no mirror has written to this prefix.
    pub(crate) async fn settings(&self) -> Result<Option<Settings>> {
        let stored = self.read_own(SETTINGS).await?;
        stored
            .map(|bytes| decode_settings(&bytes).ok_or_else(|| damaged(SETTINGS)))
            .transpose()
    }

    /// Returns the settings for a copy. An empty source is more likely a mistyped one.
    pub(crate) async fn source_settings(&self) -> Result<Settings> {
        match self.settings().await? {
            Some(settings) => Ok(settings),
            None if self.list().try_next().await?.is_some() => Ok(Settings {
                name: String::new(),
                rules: Default::default(),
                keyring: None,
            }),
            None => Err(error(
                ErrorCode::NotFound,
                format!("{} has no objects", self.label),
                "check the bucket and the prefix",
            )),
        }
    }

    /// Rejects a prefix inside another bucket's mirror. A key that is limited to its own prefix cannot see one.
    async fn check_not_nested(&self, bucket: &str) -> Result<()> {
        let mut parent = String::new();
        for directory in self.prefix.split_inclusive('/') {
            let key = format!("{parent}{OWN}/{SETTINGS}");
            let path = Path::parse(&key).map_err(|why| failed(why.into()))?;
            let stored = match self.store.get_range(&path, 0..MAX_OWN_BYTES).await {
                Err(object_store::Error::PermissionDenied { .. }) => None,
                stored => found(stored)?,
            };
            if stored
                .and_then(|bytes| decode_settings(&bytes))
                .is_some_and(|outer| outer.name != bucket)
            {
                let hint = format!(
                    "choose a prefix outside it, or delete {key} if that mirror is retired"
                );
                return Err(error(
                    ErrorCode::AlreadyExists,
                    format!("{} lies inside another mirror", self.label),
                    &hint,
                ));
            }
            parent += directory;
        }
        Ok(())
    }

    pub(crate) async fn prepare(&self, wanted: &Settings) -> Result<()> {
        let current = self.settings().await?;
        if current.as_ref() == Some(wanted) {
            return Ok(());
        }
        if let Some(other) = current
            .as_ref()
            .filter(|current| current.name != wanted.name)
        {
            let reason = format!("{} is the mirror of bucket {}", self.label, other.name);
            return Err(error(
                ErrorCode::AlreadyExists,
                reason,
                "give each bucket a prefix of its own",
            ));
        }
        if current.is_none() {
            self.check_not_nested(&wanted.name).await?;
        }
        check_keyring(
            &wanted.name,
            current.and_then(|current| current.keyring).as_deref(),
            wanted.keyring.as_deref(),
        )?;
        self.write_own(SETTINGS, encode_settings(wanted)).await
    }

    pub(crate) fn list(&self) -> BoxStream<'_, Result<Listed>> {
        let all = stream::iter([self.path("")])
            .map_ok(|prefix| self.store.list(Some(&prefix)).map_err(failed))
            .try_flatten();
        all.try_filter_map(move |meta| async move {
            let name = meta
                .location
                .as_ref()
                .strip_prefix(&self.prefix)
                .and_then(name_of);
            Ok(name.map(|name| Listed {
                name,
                is_empty: meta.size == 0,
                version: format!("{:?} {} {}", meta.e_tag, meta.size, meta.last_modified),
            }))
        })
        .boxed()
    }

    pub(crate) async fn describe(&self, name: &str) -> Result<Option<Object>> {
        let head = GetOptions {
            head: true,
            ..GetOptions::default()
        };
        let Some(head) = found(self.store.get_opts(&self.path(&key_of(name))?, head).await)? else {
            return Ok(None);
        };
        let own = |name: &'static str| {
            head.attributes
                .get(&Attribute::Metadata(name.into()))
                .map(|value| value.to_string())
        };
        let invalid = || damaged("the object's metadata");
        let mut object = Object {
            size: head.meta.size,
            cid: None,
            chunk_size: DEFAULT_CHUNK_SIZE,
            attributes: None,
            s3_etag: head.meta.e_tag.clone(),
        };
        let Some(cid) = own(CID) else {
            let expires = head.extensions.get().cloned().map(|Expires(value)| value);
            return Ok(Some(Object {
                attributes: Some(foreign(
                    object.s3_etag.as_deref().unwrap_or_default(),
                    &head.attributes,
                    expires,
                )),
                ..object
            }));
        };
        object.cid = Some(cid.parse().map_err(|_| invalid())?);
        object.chunk_size = own(CHUNK_SIZE)
            .and_then(|size| size.parse().ok())
            .ok_or_else(invalid)?;
        let encoded = match (own(ATTRIBUTES), own(ATTRIBUTES_HASH)) {
            (Some(text), _) => BASE64.decode(text.as_bytes()).ok(),
            (None, Some(hash)) => self
                .read_own(&format!("attributes/{hash}"))
                .await?
                .filter(|bytes| blake3::hash(bytes).to_string() == hash)
                .map(Vec::from),
            (None, None) => return Ok(Some(object)),
        };
        object.attributes = Some(
            encoded
                .and_then(|bytes| codec::decode(&bytes).ok())
                .ok_or_else(invalid)?,
        );
        Ok(Some(object))
    }

    pub(crate) fn read(&self, name: &str, object: &Object) -> Result<Content<'_>> {
        let path = self.path(&key_of(name))?;
        let Object { size, s3_etag, .. } = object.clone();
        let parts = (0..size).step_by(PART_BYTES as usize).map(move |start| {
            let path = path.clone();
            let options = GetOptions {
                if_match: s3_etag.clone(),
                range: Some((start..size.min(start + PART_BYTES)).into()),
                ..GetOptions::default()
            };
            async move { self.store.get_opts(&path, options).await?.bytes().await }
        });
        Ok(stream::iter(parts).buffered(2).map_err(failed).boxed())
    }

    async fn metadata(&self, object: &Object) -> Result<object_store::Attributes> {
        let mut all = object.attributes.as_ref().map(native).unwrap_or_default();
        let mut set = |name: &'static str, value: String| {
            drop(all.insert(Attribute::Metadata(name.into()), value.into()))
        };
        object.cid.iter().for_each(|cid| set(CID, cid.to_string()));
        set(CHUNK_SIZE, object.chunk_size.to_string());
        match object.attributes.as_ref().map(codec::encode) {
            Some(bytes) if bytes.len() <= MAX_INLINE_BYTES => {
                set(ATTRIBUTES, BASE64.encode(&bytes))
            }
            Some(bytes) => {
                let hash = blake3::hash(&bytes).to_string();
                self.write_own(&format!("attributes/{hash}"), bytes).await?;
                set(ATTRIBUTES_HASH, hash);
            }
            None => {}
        }
        Ok(all)
    }

    /// Uploads an object, and reads it back to check its CID.
    pub(crate) async fn write(
        &self,
        name: &str,
        object: &Object,
        content: Content<'_>,
    ) -> Result<()> {
        let path = self.path(&key_of(name))?;
        let metadata = self.metadata(object).await?;
        if object.size <= PART_BYTES {
            let payload = PutPayload::from_iter(content.try_collect::<Vec<_>>().await?);
            self.store
                .put_opts(&path, payload, metadata.into())
                .await
                .map_err(failed)?;
        } else {
            let mut upload = self
                .store
                .put_multipart_opts(&path, metadata.into())
                .await
                .map_err(failed)?;
            let parts = in_parts(
                content,
                PART_BYTES.max(object.size.div_ceil(MAX_PARTS)) as usize,
            );
            let sent = parts
                .try_for_each_concurrent(2, |part| {
                    let sending = upload.put_part(part);
                    async { sending.await.map_err(failed) }
                })
                .await;
            if sent.is_err() {
                let _ = upload.abort().await;
                return sent;
            }
            upload.complete().await.map_err(failed)?;
        }
        if Some(cid_of(self.read(name, object)?, object.chunk_size).await?) == object.cid {
            return Ok(());
        }
        // Its metadata would pass for that of a good copy, and the mirror may lack the right to delete.
        self.store
            .put(&path, PutPayload::new())
            .await
            .map_err(failed)
            .and(Err(damaged("the new copy")))
    }

    pub(crate) async fn remove(&self, name: &str) -> Result<()> {
        found(self.store.delete(&self.path(&key_of(name))?).await).map(drop)
    }
}

/// Cuts content into parts of exactly `size` bytes, as some services require, and a last one.
fn in_parts(content: Content<'_>, size: usize) -> BoxStream<'_, Result<PutPayload>> {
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
