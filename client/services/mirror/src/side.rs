//! The source or the destination of a mirror.

use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use wmall_client_store::Client;
use wmall_proto::BucketName;
use wmall_proto::health::MirrorReport;

use crate::cluster::ClusterBucket;
use crate::object::{
    ContentStream, DestinationChange, ListingEntry, Object, PrepareOptions, Result, SideStatus,
    SourceReader, Version,
};
use crate::plan::PassRules;
use crate::s3::S3Bucket;
use crate::s3_history::S3VersionHistory;

/// A bucket, or a directory in one.
pub struct Side {
    store: BucketBackend,
    pub(crate) label: String,
}

enum BucketBackend {
    Cluster(ClusterBucket),
    S3(Box<S3Bucket>),
}

fn with_trailing_slash(prefix: &str) -> String {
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
        let prefix = with_trailing_slash(prefix);
        let label = format!("{:.8}:{bucket}/{prefix}", client.status().await?.cluster);
        Ok(Self {
            store: BucketBackend::Cluster(ClusterBucket::new(client, bucket, prefix)),
            label,
        })
    }

    /// Selects a bucket of the S3 service that the `AWS_*` environment variables describe.
    ///
    /// # Errors
    ///
    /// Fails if the variables give no credentials, or an invalid endpoint.
    pub fn s3(bucket: &str, prefix: &str) -> Result<Self> {
        let side = S3Bucket::from_env(bucket, with_trailing_slash(prefix))?;
        Ok(Self {
            label: side.label.clone(),
            store: BucketBackend::S3(side.into()),
        })
    }

    pub(crate) fn is_s3(&self) -> bool {
        matches!(self.store, BucketBackend::S3(_))
    }

    pub(crate) fn cluster_bucket(&self) -> Option<&ClusterBucket> {
        match &self.store {
            BucketBackend::Cluster(side) => Some(side),
            BucketBackend::S3(_) => None,
        }
    }

    pub(crate) async fn send_mirror_report(&self, name: &str, report: MirrorReport) -> Result<()> {
        match &self.store {
            BucketBackend::Cluster(side) => side.send_mirror_report(name, report).await,
            BucketBackend::S3(_) => Ok(()),
        }
    }

    pub(crate) async fn check_restore_reviewed(&self) -> Result<()> {
        match &self.store {
            BucketBackend::Cluster(side) => side.client.ensure_metadata_restore_reviewed().await,
            BucketBackend::S3(_) => Ok(()),
        }
    }

    pub(crate) async fn unreconciled_before_ms(&self, mirror: Option<&str>) -> Result<u64> {
        match &self.store {
            BucketBackend::Cluster(side) => side.unreconciled_before_ms(mirror).await,
            BucketBackend::S3(_) => Ok(0),
        }
    }

    /// Returns the state of a source.
    pub(crate) async fn source_status(&self) -> Result<SideStatus> {
        match &self.store {
            BucketBackend::Cluster(side) => side.source_status().await,
            BucketBackend::S3(side) => side.source_status().await,
        }
    }

    /// Creates a missing bucket of a cluster, updates the keyring, and returns the state of a destination.
    pub(crate) async fn prepare_as_destination(
        &self,
        wanted: &PrepareOptions<'_>,
    ) -> Result<SideStatus> {
        match &self.store {
            BucketBackend::Cluster(side) => side.prepare_as_destination(wanted).await,
            BucketBackend::S3(side) => side.prepare_as_destination(wanted).await,
        }
    }

    pub(crate) async fn is_protected_by_versioning(&self, status: &SideStatus) -> bool {
        match &self.store {
            BucketBackend::Cluster(_) => status
                .settings
                .versioning
                .locks_new_objects(&status.settings.rules),
            BucketBackend::S3(side) => matches!(
                side.service.versioning().await,
                Ok(known) if known.versioning.locks_new_objects(&Default::default())
            ),
        }
    }

    /// Counts the noncurrent versions that a mirror cannot read. Returns `None` if the access key
    /// may not list versions.
    pub(crate) async fn count_unreadable_versions(
        &self,
        status: &SideStatus,
    ) -> Result<Option<u64>> {
        match &self.store {
            BucketBackend::S3(side) if !side.is_mirror() => {
                side.count_foreign_versions(status).await
            }
            _ => Ok(Some(0)),
        }
    }

    pub(crate) fn list(&self) -> BoxStream<'_, Result<ListingEntry>> {
        match &self.store {
            BucketBackend::Cluster(side) => side.list(),
            BucketBackend::S3(side) => side.list(),
        }
    }

    /// Returns a name's versions in a source.
    pub(crate) async fn source_versions(&self, name: &str) -> Result<Vec<Version>> {
        match &self.store {
            BucketBackend::Cluster(side) => side.object_versions(name).await,
            BucketBackend::S3(side) => Ok(S3VersionHistory::of_source(side, name).await?.versions),
        }
    }

    /// Returns a name's versions in a destination, without those whose metadata is damaged.
    pub(crate) async fn destination_versions(&self, name: &str) -> Result<Vec<Version>> {
        match &self.store {
            BucketBackend::Cluster(side) => side.object_versions(name).await,
            BucketBackend::S3(side) => {
                Ok(S3VersionHistory::of_destination(side, name).await?.versions)
            }
        }
    }

    pub(crate) async fn read(&self, object: &Object) -> Result<ContentStream<'_>> {
        match &self.store {
            BucketBackend::Cluster(side) => side.read(object).await,
            BucketBackend::S3(side) => Ok(side.read(object)),
        }
    }

    pub(crate) async fn is_damaged(&self, object: &Object) -> Result<bool> {
        match &self.store {
            BucketBackend::Cluster(side) => side.is_damaged(object).await,
            BucketBackend::S3(_) => Ok(false),
        }
    }

    /// Writes the content of a damaged copy again.
    pub(crate) async fn repair(
        &self,
        name: &str,
        origin: u64,
        copy: &Object,
        original: &Object,
        source: &Self,
    ) -> Result<()> {
        match &self.store {
            BucketBackend::Cluster(side) => side.repair(name, copy, original, source).await,
            BucketBackend::S3(side) => {
                side.write(
                    &copy.s3_path.clone().unwrap_or_default(),
                    origin,
                    original,
                    source.read(original).await?,
                )
                .await
            }
        }
    }

    pub(crate) async fn apply_changes(
        &self,
        rules: &PassRules,
        name: &str,
        changes: &[DestinationChange],
        source: &Self,
    ) -> Result<()> {
        match &self.store {
            BucketBackend::Cluster(side) => side.apply_changes(rules, name, changes, source).await,
            BucketBackend::S3(side) => {
                S3VersionHistory::of_destination(side, name)
                    .await?
                    .apply(changes, rules.destination.has_history, source)
                    .await
            }
        }
    }
}

impl SourceReader for Side {
    fn open<'a>(&'a self, object: &'a Object) -> BoxFuture<'a, Result<ContentStream<'a>>> {
        Box::pin(self.read(object))
    }
}
