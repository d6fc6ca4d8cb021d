//! The state that all requests share, and the state of one request.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use http::{Extensions, HeaderMap, Uri};
use s3s::auth::Credentials;
use s3s::{S3Error, S3Result, s3_error};

use wmall_client_store::Client;
use wmall_proto::{BucketName, ObjectName};

use crate::config::Config;
use crate::content::Content;
use crate::error::IntoS3;
use crate::hosts::Hosts;
use crate::memory::{self, Lease, Memory};
use crate::objects::{Manifests, Object};
use crate::observe::Observer;
use crate::sessions::{Session, Sessions};

pub(crate) struct Gateway {
    pub(crate) sessions: Sessions,
    pub(crate) content: Arc<Content>,
    pub(crate) manifests: Manifests,
    pub(crate) memory: Memory,
    pub(crate) region: String,
    pub(crate) hosts: Hosts,
    pub(crate) observer: Observer,
    /// Whether the metadata nodes reject the certificate of this gateway.
    pub(crate) is_rejected: AtomicBool,
}

impl Gateway {
    pub(crate) fn new(store: Client, config: &Config, observer: Observer) -> Self {
        let memory = Memory::new(config.memory);
        Self {
            content: Arc::new(Content::new(config.cache, memory.clone())),
            manifests: Manifests::new(memory.clone()),
            sessions: Sessions::new(store),
            memory,
            hosts: Hosts::new(config.domain.as_ref().map(ToString::to_string)),
            region: config.region.clone(),
            observer,
            is_rejected: AtomicBool::new(false),
        }
    }
}

/// One request. It lives until the last byte of the response is sent.
pub(crate) struct Call {
    pub(crate) gateway: Arc<Gateway>,
    pub(crate) session: OnceLock<Arc<Session>>,
    /// Why the request body was rejected. `s3s` would report it as an internal error.
    pub(crate) body_error: Mutex<Option<S3Error>>,
    memory: Mutex<Vec<Lease>>,
}

impl Call {
    pub(crate) fn new(gateway: Arc<Gateway>) -> Arc<Self> {
        Arc::new(Self {
            gateway,
            session: OnceLock::new(),
            body_error: Mutex::default(),
            memory: Mutex::default(),
        })
    }

    pub(crate) fn of(extensions: &Extensions) -> S3Result<Arc<Self>> {
        extensions.get().cloned().ok_or_else(|| s3_error!(InternalError, "the request has no context"))
    }

    /// Records the key whose signature `s3s` has verified.
    pub(crate) async fn sign_in(&self, credentials: Option<&Credentials>) -> S3Result {
        if let Some(credentials) = credentials {
            let _ = self.session.set(self.gateway.sessions.get(&credentials.access_key).await?);
        }
        Ok(())
    }

    /// Rejects a request that may mean something other than the operation to which it was routed.
    pub(crate) async fn check_understood(&self, operation: &str, uri: &Uri, headers: &HeaderMap) -> S3Result {
        crate::accepted::check(operation, uri, headers)?;
        self.gateway.hosts.check(&self.gateway.sessions.anonymous, headers, uri.path()).await
    }

    /// Returns the client that has the caller's rights.
    pub(crate) fn client(&self) -> &Client {
        self.session.get().map_or(&self.gateway.sessions.anonymous, |session| &session.client)
    }

    pub(crate) async fn object(&self, (bucket, name): &(BucketName, ObjectName)) -> S3Result<Object> {
        let found = self.client().describe(bucket, name).await.s3()?;
        let keys = self
            .client()
            .seal_keys(bucket)
            .await
            .s3()?
            .map(|keys| keys.for_object(found.attributes.as_ref()));
        self.gateway.manifests.complete(self.client(), found, keys).await
    }

    /// Takes `bytes` from the memory budget until the response is sent.
    pub(crate) async fn reserve(&self, bytes: u64) -> S3Result {
        let lease = self.gateway.memory.take(bytes, memory::WAIT).await?;
        self.memory.lock().unwrap_or_else(PoisonError::into_inner).push(lease);
        Ok(())
    }
}

pub(crate) fn bucket_name(text: &str) -> S3Result<BucketName> {
    BucketName::new(text).map_err(|error| s3_error!(InvalidBucketName, "{error}"))
}

pub(crate) fn place(bucket: &str, key: &str) -> S3Result<(BucketName, ObjectName)> {
    Ok((bucket_name(bucket)?, ObjectName::new(key).map_err(|error| s3_error!(InvalidArgument, "{error}"))?))
}
