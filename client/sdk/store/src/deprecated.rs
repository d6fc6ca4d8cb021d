//! The SDK of the first release, on top of [`Client`].

#![allow(deprecated)]

use std::net::SocketAddr;
use std::ops::Deref;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncSeek};
use wmall_proto::identity::{Actor, Scope};
use wmall_proto::job::Operation;
use wmall_proto::join::JoinToken;
use wmall_proto::{BucketName, NodeName, Role};

use crate::config::ClientConfig;
use crate::error::ClientError;
use crate::put::{PutOptions, PutSummary};
use crate::store::Client;

/// The first release's client. It dereferences to [`Client`], and keeps the original signatures of
/// methods that have since changed.
#[deprecated(note = "use `Client`")]
#[derive(Clone)]
pub struct Store(Client);

impl Deref for Store {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.0
    }
}

impl From<Client> for Store {
    fn from(client: Client) -> Self {
        Self(client)
    }
}

impl Store {
    /// Connects to the cluster.
    ///
    /// # Errors
    ///
    /// Fails like [`Client::connect`].
    pub async fn connect(config: &ClientConfig) -> Result<Self, ClientError> {
        Client::connect(config).await.map(Self)
    }

    /// Uploads a file, skipping chunks that the cluster already stores.
    ///
    /// # Errors
    ///
    /// Fails like [`Client::put_seekable`].
    pub async fn put_again<R: AsyncRead + AsyncSeek + Unpin>(
        &self,
        reader: &mut R,
        options: &PutOptions,
    ) -> Result<PutSummary, ClientError> {
        self.0.put_seekable(reader, options).await
    }

    /// Checks an admin operation without running it.
    ///
    /// # Errors
    ///
    /// Fails like [`Client::dry_run`].
    pub async fn rehearse(&self, operation: Operation) -> Result<(), ClientError> {
        self.0.dry_run(operation).await
    }

    /// Removes a bucket that has no objects and no noncurrent versions.
    ///
    /// # Errors
    ///
    /// Fails like [`Client::remove_bucket`] without `purge`.
    pub async fn remove_bucket(&self, name: BucketName) -> Result<(), ClientError> {
        self.0.remove_bucket(name, false).await
    }

    /// Adds a metadata node to the cluster.
    ///
    /// # Errors
    ///
    /// Fails like [`Client::add_member`].
    pub async fn add_member(
        &self,
        id: u64,
        name: NodeName,
        address: SocketAddr,
    ) -> Result<(), ClientError> {
        self.0.add_member(id, name, address.into()).await
    }

    /// Creates a join token.
    ///
    /// # Errors
    ///
    /// Fails like [`Client::create_token`].
    pub async fn create_token(
        &self,
        role: Role,
        name: Option<NodeName>,
        scopes: Vec<Scope>,
        ttl: Duration,
    ) -> Result<JoinToken, ClientError> {
        self.0.create_token(role, name, scopes, ttl, false).await
    }

    /// Revokes the current certificates of `actor`.
    ///
    /// # Errors
    ///
    /// Fails like [`Client::revoke`].
    pub async fn revoke(&self, actor: Actor) -> Result<(), ClientError> {
        self.0.revoke(actor.name, Some(actor.role)).await.map(drop)
    }
}
