//! Keeps a name's versions, tags and locks on an S3 service, whatever features the service has.
//!
//! The current object is stored under its name. A *record* lists the versions, and the content of
//! noncurrent versions is *archived* among the mirror's internal objects. A crash loses no version:
//! content is archived and recorded before it is overwritten, and the current object counts as a
//! version even if no record lists it.

use object_store::path::Path;
use wmall_proto::ErrorCode;
use wmall_proto::versions::Properties;

use crate::object::{DestinationChange, Result, SourceReader, Version, cid_of};
use crate::s3::{S3Bucket, corruption_error};
use crate::s3_format::StoredVersion;

pub(crate) struct S3VersionHistory<'a> {
    bucket: &'a S3Bucket,
    name: &'a str,
    object_path: Path,
    /// The original write time of the version that is stored under the object's own name, if any.
    current_origin: Option<u64>,
    /// The record as last read from or written to the service.
    saved_record: Option<Vec<u8>>,
    pub(crate) versions: Vec<Version>,
}

impl<'a> S3VersionHistory<'a> {
    pub(crate) async fn of_source(bucket: &'a S3Bucket, name: &'a str) -> Result<Self> {
        let path = bucket.object_path(name)?;
        let mut current = bucket.head_object(&path).await?;

        if let Some(version) = current.as_mut().filter(|_| !bucket.is_mirror()) {
            let tags = bucket.service.tags(&path).await?;
            version.lacks_tags = tags.is_none();
            version.properties.tags = tags.unwrap_or_default();
        }
        Self::load(bucket, name, current).await
    }

    pub(crate) async fn of_destination(bucket: &'a S3Bucket, name: &'a str) -> Result<Self> {
        let current = match bucket.head_object(&bucket.object_path(name)?).await {
            Err(why) if why.code() == ErrorCode::Corrupt => None,
            shown => shown?,
        };
        Self::load(bucket, name, current).await
    }

    async fn load(
        bucket: &'a S3Bucket,
        name: &'a str,
        mut current: Option<Version>,
    ) -> Result<Self> {
        let mut this = Self {
            bucket,
            name,
            object_path: bucket.object_path(name)?,
            current_origin: current.as_ref().map(|version| version.origin),
            saved_record: None,
            versions: Vec::new(),
        };
        let record = bucket.version_record_path(name)?;
        if bucket.is_mirror() {
            this.saved_record = bucket.read_internal(&record).await?.map(Vec::from);
        }

        let invalid = || corruption_error(&format!("{record}, which must be deleted first,"));
        let entries: Vec<StoredVersion> =
            serde_json::from_slice(this.saved_record.as_deref().unwrap_or(b"[]"))
                .map_err(|_| invalid())?;
        for entry in entries {
            let mut version = entry.decode().ok_or_else(invalid)?;
            let twin = current.take_if(|shown| shown.origin == version.origin);
            match (&version.object, twin) {
                (None, _) => {}
                (Some(object), _) if entry.archived => {
                    version.object = Some(
                        object.with_s3_path(&bucket.archived_version_path(name, version.origin)?),
                    )
                }
                (Some(_), Some(twin)) => version.object = twin.object,
                // The object was replaced, or the service has expired it.
                (Some(_), None) => continue,
            }
            this.versions.push(version);
        }

        current.into_iter().for_each(|version| this.insert(version));
        if let Some(latest) = this.versions.first_mut() {
            latest.is_misplaced =
                this.current_origin != latest.object.as_ref().map(|_| latest.origin);
        }
        Ok(this)
    }

    fn insert(&mut self, version: Version) {
        self.versions.retain(|other| other.origin != version.origin);
        let position = self
            .versions
            .partition_point(|other| other.origin > version.origin);
        self.versions.insert(position, version);
    }

    fn is_archived(&self, version: &Version) -> bool {
        version
            .object
            .as_ref()
            .is_some_and(|object| object.s3_path.as_ref() != Some(&self.object_path))
    }

    /// Applies the changes in order. If a change fails, the earlier changes are still saved.
    pub(crate) async fn apply(
        mut self,
        changes: &[DestinationChange],
        keeps_history: bool,
        source: &dyn SourceReader,
    ) -> Result<()> {
        let mut result = Ok(());
        for change in changes {
            result = Box::pin(self.apply_change(change, keeps_history, source)).await;
            if result.is_err() {
                break;
            }
        }

        if result.is_ok() {
            result = Box::pin(self.publish_latest()).await;
        }
        result.and(self.save_version_record().await)
    }

    async fn apply_change(
        &mut self,
        change: &DestinationChange,
        keeps_history: bool,
        source: &dyn SourceReader,
    ) -> Result<()> {
        match change {
            DestinationChange::Add(original, _) => {
                self.add(original.clone(), keeps_history, source).await?
            }
            DestinationChange::Relabel(copy, properties) => {
                for version in self
                    .versions
                    .iter_mut()
                    .filter(|version| version.origin == copy.origin)
                {
                    version.properties = properties.clone();
                }
            }
            DestinationChange::Remove(copy) if keeps_history => self.insert(Version {
                origin: copy.origin + 1,
                ..Version::default()
            }),
            DestinationChange::Remove(copy) | DestinationChange::Delete(copy) => {
                if keeps_history && copy.object.is_some() {
                    self.bucket
                        .remove(&self.bucket.archived_version_path(self.name, copy.origin)?)
                        .await?;
                }
                self.versions
                    .retain(|version| version.origin != copy.origin);
            }
        }
        Ok(())
    }

    async fn add(
        &mut self,
        mut version: Version,
        keeps_history: bool,
        source: &dyn SourceReader,
    ) -> Result<()> {
        let origin = version.origin;
        if let Some(object) = version.object.take() {
            let is_latest =
                !keeps_history || self.versions.iter().all(|other| other.origin <= origin);
            let path = if is_latest {
                self.object_path.clone()
            } else {
                self.bucket.archived_version_path(self.name, origin)?
            };
            if is_latest && keeps_history {
                self.archive_current().await?;
            }

            self.bucket
                .write(&path, origin, &object, source.open(&object).await?)
                .await?;
            version.object = Some(object.with_s3_path(&path));
            if is_latest {
                self.current_origin = Some(origin);
            }
        }

        if !keeps_history {
            self.versions.clear();
        }

        self.insert(version);
        Ok(())
    }

    /// Archives the object that is stored under the name, if its version is still in the history
    /// and not yet archived.
    async fn archive_current(&mut self) -> Result<()> {
        let shown = self.versions.iter().find(|version| {
            Some(version.origin) == self.current_origin && !self.is_archived(version)
        });
        let Some((version, object)) =
            shown.and_then(|version| Some((version.clone(), version.object.clone()?)))
        else {
            return Ok(());
        };

        let path = self
            .bucket
            .archived_version_path(self.name, version.origin)?;
        match self
            .bucket
            .write(&path, version.origin, &object, self.bucket.read(&object))
            .await
        {
            Ok(()) => self.insert(Version {
                object: Some(object.with_s3_path(&path)),
                ..version
            }),
            // The current object is corrupt. Invalidate it, so that the next pass copies that
            // version from the source again.
            Err(why)
                if why.code() == ErrorCode::Corrupt
                    && Some(cid_of(self.bucket.read(&object), object.chunk_size).await?)
                        != object.cid =>
            {
                self.bucket
                    .invalidate_damaged_copy(&self.object_path)
                    .await?;
                return Err(why);
            }
            Err(why) => return Err(why),
        }

        self.save_version_record().await
    }

    /// Writes the latest version to the object's own S3 key, or deletes that key if the latest
    /// version is a delete marker. The previous content is archived first.
    async fn publish_latest(&mut self) -> Result<()> {
        let latest = self
            .versions
            .first()
            .and_then(|version| Some((version.origin, version.object.clone()?)));
        if latest.as_ref().map(|(origin, _)| *origin) == self.current_origin {
            return Ok(());
        }

        self.archive_current().await?;
        match latest {
            Some((origin, object)) => {
                self.bucket
                    .write(
                        &self.object_path,
                        origin,
                        &object,
                        self.bucket.read(&object),
                    )
                    .await
            }
            None => self.bucket.remove(&self.object_path).await,
        }
    }

    /// Writes the JSON record that lists the object's versions, or deletes it if no version is
    /// left. No record is created for an object with only a current version and no properties, such
    /// as tags or a lock.
    async fn save_version_record(&mut self) -> Result<()> {
        let path = self.bucket.version_record_path(self.name)?;
        let is_plain = |version: &Version| {
            version.object.is_some()
                && !self.is_archived(version)
                && version.properties == Properties::default()
        };
        if self.saved_record.is_none() && self.versions.iter().all(is_plain) {
            return Ok(());
        }
        if self.versions.is_empty() {
            return self.bucket.remove(&path).await;
        }

        let entries = Vec::from_iter(
            self.versions
                .iter()
                .map(|version| StoredVersion::new(version, self.is_archived(version))),
        );
        let record = serde_json::to_vec(&entries).map_err(wmall_proto::RpcError::internal)?;
        if self.saved_record.as_ref() != Some(&record) {
            self.bucket.write_internal(&path, record.clone()).await?;
            self.saved_record = Some(record);
        }
        Ok(())
    }
}
