//! The state that all requests share, and the state of one request.

use std::ops::Range;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use bytes::Bytes;
use futures_util::stream::BoxStream;
use http::{Extensions, HeaderMap, Uri};
use s3s::auth::Credentials;
use s3s::{S3Error, S3Result, s3_error};
use tokio::sync::{Notify, OwnedSemaphorePermit};
use wmall_proto::identity::Access;
use wmall_proto::rpc::batch::ResolvedObject;
use wmall_proto::versions::{FoundVersion, VersionInfo, VersionRef};

use wmall_client_store::Client;
use wmall_proto::{BucketName, ObjectName};

use crate::arrivals::Arrivals;
use crate::callers::{Caller, Callers, RequestOrigin};
use crate::completions::Completions;
use crate::config::ConfigFile;
use crate::content::{ContentCache, MemorySource, SourceFile};
use crate::cors::Cors;
use crate::error::{IntoS3, delete_marker_error, refine_not_found};
use crate::hosts::BucketResolver;
use crate::md5_lanes::Md5Lanes;
use crate::memory::{self, MemoryLease};
use crate::objects::{ManifestCache, Object};
use crate::observe::MetricsAndAccessLog;
use crate::sessions::{Session, Sessions};

pub(crate) struct Gateway {
    pub(crate) sessions: Sessions,
    pub(crate) content: Arc<ContentCache>,
    pub(crate) manifests: ManifestCache,
    pub(crate) completions: Completions,
    pub(crate) arrivals: Arrivals,
    pub(crate) md5_lanes: Arc<Md5Lanes>,
    pub(crate) callers: Callers,
    pub(crate) cors: Cors,
    pub(crate) region: String,
    pub(crate) hosts: BucketResolver,
    pub(crate) observer: MetricsAndAccessLog,
    /// Whether the metadata nodes reject the certificate of this gateway.
    pub(crate) is_rejected: AtomicBool,
}

impl Gateway {
    pub(crate) fn new(
        store: Client,
        config: &ConfigFile,
        observer: MetricsAndAccessLog,
        connections: usize,
    ) -> Self {
        Self {
            content: Arc::new(ContentCache::new(config.cache)),
            manifests: ManifestCache::new(),
            completions: Completions::default(),
            arrivals: Arrivals::default(),
            md5_lanes: Md5Lanes::new(wmall_runtime::machine::cores() as usize),
            sessions: Sessions::new(store),
            callers: Callers::new(config, connections),
            cors: Cors::new(),
            hosts: BucketResolver::new(config.domain.as_ref().map(ToString::to_string)),
            region: config.region.clone(),
            observer,
            is_rejected: AtomicBool::new(false),
        }
    }
}

/// The state of one request. It lives until the last byte of the response is sent.
pub(crate) struct RequestContext {
    pub(crate) gateway: Arc<Gateway>,
    pub(crate) session: OnceLock<Arc<Session>>,
    /// Why the request body was rejected. `s3s` would report it as an internal error.
    pub(crate) body_error: Mutex<Option<S3Error>>,
    pub(crate) origin: RequestOrigin,
    /// Notified when the S3 operation has passed its checks and starts work that may take long.
    /// From then on, the gateway may begin the response early to keep the client from timing out.
    pub(crate) long_operation_started: Notify,
    /// Set if the request exceeded one of its caller's limits.
    pub(crate) is_throttled: AtomicBool,
    /// The HTTP status of the operation's result. A long operation may have sent 200 before its
    /// result was known.
    pub(crate) status: OnceLock<u16>,
    /// The name of the S3 operation. It is set once the request's signature has been verified.
    pub(crate) operation: OnceLock<String>,
    /// The S3 error code of the result.
    pub(crate) error_code: OnceLock<String>,
    admitted: OnceLock<(Arc<Caller>, OwnedSemaphorePermit)>,
    memory: Mutex<Vec<MemoryLease>>,
}

impl RequestContext {
    pub(crate) fn new(gateway: Arc<Gateway>, origin: RequestOrigin) -> Arc<Self> {
        Arc::new(Self {
            gateway,
            session: OnceLock::new(),
            origin,
            long_operation_started: Notify::new(),
            is_throttled: false.into(),
            status: OnceLock::new(),
            operation: OnceLock::new(),
            error_code: OnceLock::new(),
            admitted: OnceLock::new(),
            body_error: Mutex::default(),
            memory: Mutex::default(),
        })
    }

    pub(crate) fn from_extensions(extensions: &Extensions) -> S3Result<Arc<Self>> {
        extensions
            .get()
            .cloned()
            .ok_or_else(|| s3_error!(InternalError, "the request has no context"))
    }

    /// Records the key whose signature `s3s` has verified, if any, and applies the caller's limits.
    pub(crate) async fn identify_and_admit_caller(
        &self,
        credentials: Option<&Credentials>,
    ) -> S3Result {
        if let Some(credentials) = credentials {
            let _ = self
                .session
                .set(self.gateway.sessions.get(&credentials.access_key).await?);
        }

        let admitted = self
            .gateway
            .callers
            .admit(
                self.session.get().map(|session| session.id),
                self.origin.address,
            )
            .await;
        self.is_throttled
            .store(admitted.is_err(), std::sync::atomic::Ordering::Relaxed);
        let _ = self.admitted.set(admitted?);
        Ok(())
    }

    pub(crate) fn caller(&self) -> S3Result<&Arc<Caller>> {
        self.admitted
            .get()
            .map(|(caller, _)| caller)
            .ok_or_else(|| s3_error!(AccessDenied, "the request is not authenticated"))
    }

    pub(crate) fn has_scope(&self, bucket: &BucketName, access: Access) -> bool {
        self.session.get().is_some_and(|session| {
            session
                .grant
                .scopes
                .iter()
                .any(|scope| scope.allows(Some(bucket), access))
        })
    }

    /// Returns the caller's user as the owner. Buckets and objects have no owner here, but S3
    /// clients expect one.
    pub(crate) fn owner(&self) -> Option<s3s::dto::Owner> {
        let user = self.session.get()?.grant.user.to_string();
        Some(s3s::dto::Owner {
            display_name: Some(user.clone()),
            id: Some(user),
        })
    }

    /// Returns the URL under which the caller reaches an object.
    pub(crate) fn object_url(&self, headers: &HeaderMap, bucket: &str, key: &str) -> String {
        let host = crate::conditions::header(headers, "host").unwrap_or_default();
        let path = if self.gateway.hosts.bucket_in_host(host).is_some() {
            key.into()
        } else {
            format!("{bucket}/{key}")
        };

        format!(
            "{}://{host}{}/{}",
            if self.origin.is_https {
                "https"
            } else {
                "http"
            },
            self.origin.path_prefix(headers),
            crate::presign::encode_path(&path)
        )
    }

    /// Rejects a request that has a parameter or header unknown to `operation`, or whose host and
    /// path name different buckets. Serving it could do something that the client did not intend.
    pub(crate) async fn check_unambiguous(
        &self,
        operation: &str,
        uri: &Uri,
        headers: &HeaderMap,
    ) -> S3Result {
        crate::accepted::check_parameters_and_headers(operation, uri, headers)?;
        self.gateway
            .hosts
            .check_host_matches_path(&self.gateway.sessions.anonymous, headers, uri.path())
            .await
    }

    /// Returns the client that has the caller's rights.
    pub(crate) fn client(&self) -> &Client {
        self.session
            .get()
            .map_or(&self.gateway.sessions.anonymous, |session| &session.client)
    }

    /// Looks up a version of an object. A delete marker is an error.
    pub(crate) async fn look_up_version(
        &self,
        wanted: &VersionRef,
        with_parts: bool,
    ) -> S3Result<(ResolvedObject, VersionInfo)> {
        match self
            .client()
            .version(wanted, with_parts)
            .await
            .s3()
            .map_err(|error| refine_not_found(error, wanted))?
        {
            FoundVersion::Object(object, info) => Ok((*object, info)),
            FoundVersion::Marker(id) => Err(delete_marker_error(wanted, id)),
        }
    }

    /// Looks up a version of an object, with its decryption keys, if any.
    pub(crate) async fn look_up_object(
        &self,
        wanted: &VersionRef,
        with_parts: bool,
    ) -> S3Result<Object> {
        let (
            ResolvedObject {
                record,
                pool,
                file,
                attributes,
            },
            info,
        ) = self.look_up_version(wanted, with_parts).await?;

        let keys = self
            .client()
            .seal_keys(&wanted.bucket)
            .await
            .s3()?
            .map(|keys| keys.for_object(attributes.as_ref()));

        Ok(Object {
            record,
            attributes,
            first_page: file,
            pool,
            keys,
            info,
        })
    }

    /// Loads what is needed to stream `range` of an object's content.
    pub(crate) async fn source_of(
        &self,
        object: &Object,
        range: Range<u64>,
    ) -> S3Result<SourceFile> {
        let stored = match &object.keys {
            Some(keys) => keys.opener(object.record.size, range).stored_range(),
            None => range,
        };

        let memory = &self.caller()?.memory;
        let manifests = &self.gateway.manifests;
        Ok(SourceFile {
            file: manifests
                .get_or_load(self.client(), memory, object, stored)
                .await?,
            pool: object.pool,
            keys: object.keys.clone(),
            sealed_from: 0,
        })
    }

    /// Streams a range of a file that the caller has just looked up.
    pub(crate) fn stream(
        &self,
        file: SourceFile,
        range: Range<u64>,
        budget: MemorySource,
    ) -> S3Result<BoxStream<'static, S3Result<Bytes>>> {
        self.gateway
            .content
            .stream(self.client(), self.caller()?, file, range, budget)
    }

    /// Takes `bytes` from the memory budget until the response is sent.
    pub(crate) async fn reserve_memory(&self, bytes: u64) -> S3Result {
        let lease = self
            .caller()?
            .memory
            .take(bytes, memory::NEW_REQUEST_TIMEOUT)
            .await?;
        self.memory
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(lease);
        Ok(())
    }
}

pub(crate) fn bucket_name(text: &str) -> S3Result<BucketName> {
    BucketName::new(text).map_err(|error| s3_error!(InvalidBucketName, "{error}"))
}

pub(crate) fn parse_bucket_and_key(bucket: &str, key: &str) -> S3Result<(BucketName, ObjectName)> {
    Ok((
        bucket_name(bucket)?,
        ObjectName::new(key).map_err(|error| s3_error!(InvalidArgument, "{error}"))?,
    ))
}

pub(crate) fn version_ref(bucket: &str, key: &str, version: Option<&str>) -> S3Result<VersionRef> {
    let (bucket, name) = parse_bucket_and_key(bucket, key)?;
    Ok(VersionRef {
        bucket,
        name,
        version: version
            .map(str::parse)
            .transpose()
            .map_err(|why| s3_error!(InvalidArgument, "{why}"))?,
    })
}
