//! Versions of objects, and the settings of buckets that S3 clients use. Changes require feature level 7; below it, reads
//! find no versions and no settings. All calls can fail with the [common errors](Client#errors).

use wmall_manifest::Manifest;
use wmall_proto::attributes::{Multipart, Part};
use wmall_proto::file::{ListEntry, ObjectEntry};
use wmall_proto::health::{GatewayTraffic, Traffic};
use wmall_proto::rpc::{MetadataRequest, NameCommand, Query, QueryReply, Response, UserCommand};
use wmall_proto::sharing::{Document, Permission, Setting, Sharing};
use wmall_proto::versions::{
    FoundVersion, ObjectLock, VersionChange, VersionEntry, VersionId, VersionKind, VersionListing,
    VersionOutcome, VersionRef, Versioning,
};
use wmall_proto::{BucketName, ErrorCode, ObjectName, RpcError};

use crate::error::ClientError;
use crate::get::Source;
use crate::store::{Client, unexpected_response, versions_unsupported};

impl Client {
    /// Performs a linearizable read, or returns `None` below feature level 7.
    async fn read_if_versions_supported(
        &self,
        query: Query,
    ) -> Result<Option<QueryReply>, ClientError> {
        Ok(if self.inner.supports_versions().await? {
            Some(self.inner.read(query).await?)
        } else {
            None
        })
    }

    /// Looks up a version, with the start of its chunk list; see [`Client::complete_manifest`].
    pub async fn version(
        &self,
        wanted: &VersionRef,
        with_parts: bool,
    ) -> Result<FoundVersion, ClientError> {
        self.inner.ensure_map().await?;
        let inspecting = async { Ok(self.inner.resolve_version(wanted, with_parts).await) };
        let (storage, found) =
            tokio::try_join!(self.inner.bucket_storage(&wanted.bucket), inspecting)?;
        let Ok(FoundVersion::Object(object, mut info)) = found else {
            return Ok(found?);
        };

        let (object, keys) = self
            .inner
            .decrypt_object_metadata(storage, &wanted.bucket, &wanted.name, *object)
            .await?;
        if let Some(keys) = keys?.filter(|_| !info.properties.parts.is_empty()) {
            info.properties.parts = keys.open(&info.properties.parts)?.into();
        }
        Ok(FoundVersion::Object(object.into(), info))
    }

    /// Returns a page of versions, and whether more follow.
    pub async fn versions(
        &self,
        listing: VersionListing,
    ) -> Result<(Vec<VersionEntry>, bool), ClientError> {
        let Some(QueryReply::Versions(mut entries, more)) = self
            .read_if_versions_supported(Query::Versions(listing.clone()))
            .await?
        else {
            let (entries, more) = self
                .list_tagged(
                    listing.bucket,
                    (&listing.prefix, &listing.delimiter),
                    listing.after,
                    listing.limit,
                )
                .await?;
            return Ok((
                entries
                    .into_iter()
                    .map(|(entry, etag)| null_version_entry(entry, etag))
                    .collect(),
                more,
            ));
        };

        let etags = Vec::from_iter(entries.iter().filter_map(|entry| match &entry.kind {
            VersionKind::Object { etag, .. } => etag.as_deref(),
            _ => None,
        }));
        let storage = self
            .inner
            .bucket_storage_for_etags(&listing.bucket, &etags)
            .await?;

        for entry in &mut entries {
            if let VersionKind::Object { record, etag, .. } = &mut entry.kind {
                storage.convert_to_plaintext_size(&mut record.size);
                *etag = etag.take().and_then(|etag| storage.decrypt_etag(etag));
            }
        }
        Ok((entries, more))
    }

    /// Deletes, tags or locks a version. Fails with `Locked` if a lock forbids the change.
    pub async fn change_version(
        &self,
        version: VersionRef,
        change: VersionChange,
    ) -> Result<VersionOutcome, ClientError> {
        if !self.inner.supports_versions().await? {
            let (None | Some(VersionId::Null), VersionChange::Delete { condition, .. }) =
                (version.version, change)
            else {
                return Err(versions_unsupported().into());
            };
            return self
                .remove(version.bucket, version.name, condition, false)
                .await
                .map(|()| VersionOutcome::default());
        }

        let command = NameCommand::Version(version, change);
        match self
            .inner
            .send_command(|request| MetadataRequest::Name { request, command })
            .await?
        {
            Response::Version(_, outcome) => Ok(outcome),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Changes a setting of a bucket.
    pub async fn configure(&self, bucket: BucketName, setting: Setting) -> Result<(), ClientError> {
        if !self.inner.supports_versions().await? {
            return Err(versions_unsupported().into());
        }
        self.run_admin_command(UserCommand::Configure(bucket, setting))
            .await
    }

    /// Returns a bucket's versioning setting, which says whether it keeps earlier versions of its
    /// objects.
    pub async fn versioning(&self, bucket: BucketName) -> Result<Versioning, ClientError> {
        let reply = self
            .read_if_versions_supported(Query::Versioning(bucket))
            .await?;
        Ok(if let Some(QueryReply::Versioning(versioning)) = reply {
            versioning
        } else {
            Versioning::Off
        })
    }

    /// Returns whether a bucket locks each new object, by its retention or by Object Lock.
    pub async fn is_protected(&self, bucket: &BucketName) -> Result<bool, ClientError> {
        let rules = self.bucket(bucket.clone()).await?.rules;
        Ok(self
            .versioning(bucket.clone())
            .await?
            .locks_new_objects(&rules))
    }

    /// Returns the access rights that a bucket grants to users and anonymous callers. Needs the
    /// scope `admin`.
    pub async fn sharing(&self, bucket: BucketName) -> Result<Sharing, ClientError> {
        let reply = self
            .read_if_versions_supported(Query::Sharing(bucket))
            .await?;
        Ok(if let Some(QueryReply::Sharing(sharing)) = reply {
            sharing
        } else {
            Sharing::default()
        })
    }

    /// Returns a bucket setting that is stored as text, such as its CORS rules, or `None` if it is
    /// not set.
    pub async fn document(
        &self,
        bucket: BucketName,
        kind: Document,
    ) -> Result<Option<String>, ClientError> {
        let reply = self
            .read_if_versions_supported(Query::Document(bucket, kind))
            .await?;
        Ok(if let Some(QueryReply::Document(text)) = reply {
            text
        } else {
            None
        })
    }

    /// Returns whether a scope or a bucket right gives the caller a permission on an object name.
    /// Below feature level 7, returns true only for reading from a public bucket.
    pub async fn permits(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
        permission: Permission,
    ) -> Result<bool, ClientError> {
        let permits = match self
            .read_if_versions_supported(Query::Permits(bucket.clone(), name.clone(), permission))
            .await
        {
            Ok(None) if permission == Permission::Read => self.is_public(bucket.clone()).await,
            reply => reply.map(|reply| reply.is_some()),
        };

        permits.or_else(|error| {
            if error.code() == ErrorCode::Denied {
                Ok(false)
            } else {
                Err(error)
            }
        })
    }

    /// Returns the manifest of a part of a multipart upload.
    pub async fn part_manifest(
        &self,
        bucket: BucketName,
        upload: Multipart,
        part: &Part,
    ) -> Result<Manifest, ClientError> {
        match self
            .read_if_versions_supported(Query::PartFile(bucket, upload, part.number))
            .await?
        {
            Some(QueryReply::File(page)) if page.id == part.file => {
                Ok(self.complete_manifest(page, None).await?.0)
            }
            Some(_) => Err(RpcError::new(
                ErrorCode::BadRequest,
                format!("part {} was replaced meanwhile", part.number),
            )
            .into()),
            None => Ok(self.manifest(&Source::File(part.file)).await?.0),
        }
    }

    /// Tells the leader about this gateway's traffic. For gateways only.
    pub async fn report_traffic(&self, traffic: Traffic) -> Result<(), ClientError> {
        if self.inner.supports_versions().await? {
            self.inner
                .call_leader(MetadataRequest::ReportTraffic(traffic))
                .await?;
        }
        Ok(())
    }

    /// Returns the gateways that should be running, with their traffic.
    pub async fn traffic(&self) -> Result<Vec<GatewayTraffic>, ClientError> {
        let reply = self.read_if_versions_supported(Query::Traffic).await?;
        Ok(if let Some(QueryReply::Traffic(gateways)) = reply {
            gateways
        } else {
            Vec::new()
        })
    }
}

/// Presents a plain listing entry as the version `null`, for clusters below feature level 7.
fn null_version_entry(entry: ListEntry, etag: Option<String>) -> VersionEntry {
    let (name, kind) = match entry {
        ListEntry::Prefix { prefix } => (prefix, VersionKind::Prefix),
        ListEntry::Object(ObjectEntry { name, record }) => (
            name,
            VersionKind::Object {
                record,
                etag,
                lock: ObjectLock::default(),
                moved_to: None,
            },
        ),
    };

    VersionEntry {
        name,
        version: VersionId::Null,
        is_latest: kind != VersionKind::Prefix,
        kind,
    }
}
