//! The source or the destination of a mirror.

use futures_util::stream::BoxStream;
use wmall_client_store::Client;
use wmall_proto::health::MirrorReport;
use wmall_proto::{BucketName, PoolName};

use crate::cluster::ClusterBucket;
use crate::object::{Content, Listed, Object, Result, Settings};
use crate::s3::S3Bucket;

/// A bucket, or a directory in one.
pub struct Side {
    store: Store,
    pub(crate) label: String,
}

enum Store {
    Cluster(ClusterBucket),
    S3(S3Bucket),
}

fn directory(prefix: &str) -> String {
    if prefix.is_empty() || prefix.ends_with('/') {
        prefix.into()
    } else {
        format!("{prefix}/")
    }
}

impl Side {
    /// Selects a bucket of a cluster.
    ///
    /// # Errors
    ///
    /// Fails if the cluster is unreachable.
    pub async fn cluster(client: Client, bucket: BucketName, prefix: &str) -> Result<Self> {
        let prefix = directory(prefix);
        let label = format!("{:.8}:{bucket}/{prefix}", client.status().await?.cluster);
        Ok(Self {
            store: Store::Cluster(ClusterBucket {
                client,
                bucket,
                prefix,
            }),
            label,
        })
    }

    /// Selects a bucket of the S3 service that the `AWS_*` environment variables describe.
    ///
    /// # Errors
    ///
    /// Fails if they have no credentials, or an invalid endpoint.
    pub fn s3(bucket: &str, prefix: &str) -> Result<Self> {
        let side = S3Bucket::from_env(bucket, directory(prefix))?;
        Ok(Self {
            label: side.label.clone(),
            store: Store::S3(side),
        })
    }

    pub(crate) fn is_s3(&self) -> bool {
        matches!(self.store, Store::S3(_))
    }

    pub(crate) async fn report(&self, name: &str, report: Option<MirrorReport>) -> Result<()> {
        let Store::Cluster(side) = &self.store else {
            return Ok(());
        };
        side.client
            .report_mirror(side.bucket.clone(), name.into(), report)
            .await
    }

    pub(crate) async fn settings(&self) -> Result<Settings> {
        match &self.store {
            Store::Cluster(side) => side.source_settings().await,
            Store::S3(side) => side.source_settings().await,
        }
    }

    /// Creates a missing bucket of a cluster, and updates the keyring.
    pub(crate) async fn prepare(&self, wanted: &Settings, pool: Option<&PoolName>) -> Result<()> {
        match &self.store {
            Store::Cluster(side) => side.prepare(wanted, pool).await,
            Store::S3(side) => side.prepare(wanted).await,
        }
    }

    pub(crate) fn list(&self) -> BoxStream<'_, Result<Listed>> {
        match &self.store {
            Store::Cluster(side) => side.list(),
            Store::S3(side) => side.list(),
        }
    }

    pub(crate) async fn describe(&self, name: &str) -> Result<Option<Object>> {
        match &self.store {
            Store::Cluster(side) => side.describe(name).await,
            Store::S3(side) => side.describe(name).await,
        }
    }

    pub(crate) async fn read(&self, name: &str, object: &Object) -> Result<Content<'_>> {
        match &self.store {
            Store::Cluster(side) => side.read(object).await,
            Store::S3(side) => side.read(name, object),
        }
    }

    pub(crate) async fn write(
        &self,
        name: &str,
        object: &Object,
        content: Content<'_>,
    ) -> Result<()> {
        match &self.store {
            Store::Cluster(side) => side.write(name, object, content).await,
            Store::S3(side) => side.write(name, object, content).await,
        }
    }

    pub(crate) async fn remove(&self, name: &str) -> Result<()> {
        match &self.store {
            Store::Cluster(side) => side.remove(name).await,
            Store::S3(side) => side.remove(name).await,
        }
    }
}
