//! A bucket of a cluster, as one side of a mirror.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use wmall_client_store::{Client, ClientError, ObjectWriter, PutOptions, Source};
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::copies::{UNMONITORED_MAX_LAG_MS, VersionRecord};
use wmall_proto::health::MirrorReport;
use wmall_proto::pool::BucketRules;
use wmall_proto::release::COPY_ORIGINS_LEVEL;
use wmall_proto::rpc::Condition;
use wmall_proto::sharing::Setting;
use wmall_proto::versions::{
    LockMode, Properties, VersionChange, VersionId, VersionListing, VersionRef, Versioning,
};
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName, RpcError, codec};

use crate::object::{
    BucketSettings, ContentStream, DestinationChange, ListingEntry, MAX_COMPARED_VERSIONS, Object,
    PrepareOptions, Result, SideStatus, SourceReader, Version, check_sealed_names_unchanged,
    choose_keyring, client_error,
};
use crate::plan::PassRules;

const PAGE_SIZE: u32 = 1000;
/// A metadata restore can lose objects whose copies still exist, so the mirror protects those
/// copies. If the cluster's feature level is too low to record mirror passes, the protection ends
/// this long after the restore.
const FALLBACK_RESTORE_PROTECTION_MS: u64 = 7 * 86_400_000;

pub(crate) struct ClusterBucket {
    pub(crate) client: Client,
    pub(crate) bucket: BucketName,
    prefix: String,
    /// Whether the cluster can store the original's write time with a copy. This needs the feature
    /// level [`COPY_ORIGINS_LEVEL`], and is updated whenever the cluster's status is read.
    keeps_origins: AtomicBool,
}

fn none_if_not_found<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(why) if why.code() == ErrorCode::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Adds to a `Denied` error what the mirror needed the access for, and a hint. Other errors are
/// unchanged.
fn explain_denial(why: ClientError, need: &str, hint: &str) -> ClientError {
    if why.code() == ErrorCode::Denied {
        client_error(ErrorCode::Denied, format!("{need}: {why}"), hint)
    } else {
        why
    }
}

fn file_id_of(object: &Object) -> Result<FileId> {
    Ok(object
        .cid
        .ok_or_else(|| RpcError::internal("an object of a cluster has no CID"))?)
}

fn version_of(record: VersionRecord, is_undated: bool) -> Version {
    let object = record.content.map(|content| Object {
        size: content.object.size,
        cid: Some(content.object.file),
        chunk_size: content.chunk_size,
        attributes: content.attributes,
        s3_etag: None,
        s3_path: None,
    });
    Version {
        origin: record.origin,
        id: record.id,
        object,
        properties: record.properties,
        is_undated,
        ..Version::default()
    }
}

async fn write_content(writer: &mut ObjectWriter, mut content: ContentStream<'_>) -> Result<()> {
    while let Some(bytes) = content.try_next().await? {
        writer.write(&bytes).await?;
    }
    Ok(())
}

impl ClusterBucket {
    pub(crate) fn new(client: Client, bucket: BucketName, prefix: String) -> Self {
        Self {
            client,
            bucket,
            prefix,
            keeps_origins: false.into(),
        }
    }

    pub(crate) fn prefixed_name(&self, name: &str) -> Result<ObjectName> {
        ObjectName::new(format!("{}{name}", self.prefix)).map_err(|why| {
            client_error(ErrorCode::BadRequest, why.to_string(), "rename the object")
        })
    }

    pub(crate) async fn send_mirror_report(&self, name: &str, report: MirrorReport) -> Result<()> {
        if report.max_lag_ms == UNMONITORED_MAX_LAG_MS && !self.keeps_origins.load(Relaxed) {
            return Ok(());
        }
        self.client
            .report_mirror(self.bucket.clone(), name.into(), Some(report))
            .await
    }

    pub(crate) async fn unreconciled_before_ms(&self, mirror: Option<&str>) -> Result<u64> {
        let asking = self
            .client
            .writes_may_be_missing_before_ms(self.bucket.clone(), mirror);
        // Tolerate a missing bucket, because a dry run does not create its destination.
        let before_ms = none_if_not_found(asking.await)?.unwrap_or(0);

        let is_recent = wmall_runtime::clock::now_ms()
            < before_ms.saturating_add(FALLBACK_RESTORE_PROTECTION_MS);
        Ok(if is_recent || self.keeps_origins.load(Relaxed) {
            before_ms
        } else {
            0
        })
    }

    async fn settings(&self) -> Result<BucketSettings> {
        let (bucket, keyring) = self.client.raw_bucket(&self.bucket).await?;
        Ok(BucketSettings {
            name: bucket.name.to_string(),
            rules: BucketRules {
                max_bytes: None,
                max_objects: None,
                ..bucket.rules
            },
            keyring,
            versioning: self.client.versioning(bucket.name).await?,
        })
    }

    /// Returns the state of this side as a destination.
    async fn destination_status(&self, settings: BucketSettings) -> Result<SideStatus> {
        let cluster = self.client.status().await?;
        let keeps_origins = cluster.feature_level >= COPY_ORIGINS_LEVEL;
        self.keeps_origins.store(keeps_origins, Relaxed);

        Ok(SideStatus {
            directory: self.prefix.clone(),
            has_history: keeps_origins && settings.versioning.is_enabled(),
            stores_locks: matches!(settings.versioning, Versioning::Locking(_)),
            has_lost_chunks: cluster.chunks.lost > 0,
            has_unknown_history: false,
            settings,
        })
    }

    /// Returns the state of this side as a source. A prefix without objects is an error, because it
    /// is probably mistyped.
    pub(crate) async fn source_status(&self) -> Result<SideStatus> {
        let status = self.destination_status(self.settings().await?).await?;
        if !self.prefix.is_empty()
            && self
                .list_version_records(self.prefix.clone(), 1)
                .try_next()
                .await?
                .is_none()
        {
            let reason = format!("{}/{} has no objects", self.bucket, self.prefix);
            return Err(client_error(
                ErrorCode::NotFound,
                reason,
                "check the prefix, which must be a whole directory",
            ));
        }

        Ok(SideStatus {
            has_history: status.settings.versioning != Versioning::Off,
            ..status
        })
    }

    pub(crate) async fn prepare_as_destination(
        &self,
        wanted: &PrepareOptions<'_>,
    ) -> Result<SideStatus> {
        check_sealed_names_unchanged(wanted.source, self.bucket.as_str(), &self.prefix)?;

        let source = &wanted.source.settings;
        let current = match self.settings().await {
            Err(why) if wanted.must_exist => return Err(why),
            settings => none_if_not_found(settings)?,
        };
        let current = match current {
            Some(current) => current,
            None if wanted.is_dry_run => source.clone(),
            None => self.create_like_source(wanted).await.map_err(|why| {
                explain_denial(
                    why,
                    &format!("cannot create bucket {} at the destination", self.bucket),
                    "have its operator create the bucket",
                )
            })?,
        };

        let keyring = choose_keyring(source, current.keyring.as_deref(), wanted.keeps_newer)?;
        if keyring != current.keyring
            && !wanted.is_dry_run
            && let Some(keyring) = keyring
        {
            let stored = self
                .client
                .set_raw_keyring(self.bucket.clone(), current.keyring.as_deref(), keyring)
                .await;
            stored.map_err(|why| {
                explain_denial(
                    why,
                    "cannot store the sealed bucket's keyring at the destination",
                    "have its operator grant that scope",
                )
            })?;
        }

        self.destination_status(current).await
    }

    async fn create_like_source(&self, wanted: &PrepareOptions<'_>) -> Result<BucketSettings> {
        let source = &wanted.source.settings;
        self.client
            .create_bucket(self.bucket.clone(), wanted.pool, source.rules)
            .await?;

        let steps = match source.versioning {
            Versioning::Off => Vec::new(),
            Versioning::Enabled | Versioning::Suspended => vec![Versioning::Enabled],
            locking => vec![Versioning::Enabled, locking],
        };
        for step in steps {
            self.client
                .configure(self.bucket.clone(), Setting::Versioning(step))
                .await?;
        }

        self.settings().await
    }

    /// Lists the versions under `prefix`. The first page has up to `limit` entries, and later pages
    /// grow up to `PAGE_SIZE`. A bucket that does not exist yet is listed as empty.
    fn list_version_records(
        &self,
        prefix: String,
        limit: u32,
    ) -> BoxStream<'_, Result<VersionRecord>> {
        let first = VersionListing {
            bucket: self.bucket.clone(),
            prefix,
            delimiter: String::new(),
            after: None,
            after_version: None,
            with_history: true,
            limit,
        };

        let pages = stream::try_unfold(Some(first), move |listing| async move {
            let Some(mut listing) = listing else {
                return Result::Ok(None);
            };
            let (page, more) =
                none_if_not_found(self.client.version_records(listing.clone()).await)?
                    .unwrap_or_default();

            if let Some(last) = page.last() {
                listing.after = Some(last.name.clone());
                listing.after_version = Some(last.id);
                listing.limit = PAGE_SIZE.min(8 * listing.limit);
            }
            Ok(Some((stream::iter(page).map(Ok), more.then_some(listing))))
        });
        pages.try_flatten().boxed()
    }

    pub(crate) fn list(&self) -> BoxStream<'_, Result<ListingEntry>> {
        let records = self
            .list_version_records(self.prefix.clone(), PAGE_SIZE)
            .fuse();
        let names = stream::try_unfold((records, None), move |(mut records, next)| async move {
            let latest: Option<VersionRecord> = if next.is_some() {
                next
            } else {
                records.try_next().await?
            };
            let Some(latest) = latest else {
                return Ok(None);
            };

            let mut hasher = blake3::Hasher::new();
            let mut next = Some(latest.clone());
            while let Some(record) = next.take_if(|record| record.name == latest.name) {
                hasher.update(&codec::encode(&record));
                next = records.try_next().await?;
            }

            let listed = ListingEntry {
                name: latest
                    .name
                    .as_str()
                    .strip_prefix(&self.prefix)
                    .unwrap_or_default()
                    .into(),
                fingerprint: hasher.finalize().to_string(),
                is_current: latest.content.is_some(),
                is_empty: latest
                    .content
                    .is_none_or(|content| content.object.size == 0),
            };
            Ok(Some((listed, (records, next))))
        });
        names.boxed()
    }

    /// Returns an object's versions, newest first. Reads up to twice [`MAX_COMPARED_VERSIONS`], because a
    /// destination may have versions of its own between the copies.
    pub(crate) async fn object_versions(&self, name: &str) -> Result<Vec<Version>> {
        let name = self.prefixed_name(name)?;
        let mut records = self
            .list_version_records(name.to_string(), 2)
            .take(2 * MAX_COMPARED_VERSIONS);

        let mut history = Vec::new();
        while let Some(record) = records
            .try_next()
            .await?
            .filter(|record| record.name == name)
        {
            history.push(version_of(record, !self.keeps_origins.load(Relaxed)));
        }
        Ok(history)
    }

    pub(crate) async fn read(&self, object: &Object) -> Result<ContentStream<'_>> {
        let download = self
            .client
            .get(&Source::File(file_id_of(object)?), None)
            .await?;
        Ok(stream::try_unfold(download, |mut download| async {
            let next = download.next().await?;
            wmall_runtime::flips::may_flip("mirror", next.as_deref().unwrap_or_default());
            Ok(next.map(|bytes| (bytes, download)))
        })
        .boxed())
    }

    pub(crate) async fn is_damaged(&self, object: &Object) -> Result<bool> {
        let damage = self.client.find_damaged_pools(file_id_of(object)?).await?;
        Ok(!damage.damaged_pools.is_empty())
    }

    pub(crate) async fn repair(
        &self,
        name: &str,
        copy: &Object,
        original: &Object,
        source: &dyn SourceReader,
    ) -> Result<()> {
        let name = self.prefixed_name(name)?;
        let file = file_id_of(copy)?;
        let damage = self.client.find_damaged_pools(file).await?;
        let seems_intact = damage.damaged_pools.is_empty();

        // Replace the copy with a new write if it cannot be repaired in place. Either the cluster's
        // feature level is too low, or the copy seems intact and the original has no CID, so their
        // contents may really differ.
        if !self.keeps_origins.load(Relaxed) || seems_intact && original.cid.is_none() {
            let writer = self
                .upload(&name, original, Condition::Match(file), source)
                .await?;
            return commit_as_new_write(writer, original, Properties::default()).await;
        }

        // The mirror's own read may have found damage that the metadata nodes do not know of yet.
        // If they report none, repair the file in every pool that stores it.
        let pools = if seems_intact {
            damage.intact_pools
        } else {
            damage.damaged_pools
        };
        for pool in pools {
            let place = (self.bucket.clone(), name.clone());
            let mut writer = self
                .client
                .repair_writer(file, copy.chunk_size, pool, Some(place))
                .await?;
            write_content(&mut writer, source.open(original).await?).await?;
            writer
                .finish(Purpose::Repair, Attributes::default())
                .await?;
        }
        Ok(())
    }

    async fn upload(
        &self,
        name: &ObjectName,
        object: &Object,
        condition: Condition,
        source: &dyn SourceReader,
    ) -> Result<ObjectWriter> {
        let options = PutOptions {
            object: Some((self.bucket.clone(), name.clone())),
            chunk_size: Some(object.chunk_size),
            condition,
            ..PutOptions::default()
        };
        let mut writer = self.client.raw_writer(options, object.cid).await?;
        write_content(&mut writer, source.open(object).await?).await?;
        Ok(writer)
    }

    pub(crate) async fn apply_changes(
        &self,
        rules: &PassRules,
        name: &str,
        changes: &[DestinationChange],
        source: &dyn SourceReader,
    ) -> Result<()> {
        let name = &self.prefixed_name(name)?;
        let delete = |copy: &Version| VersionChange::Delete {
            condition: copy.unchanged_condition(),
            bypass: false,
        };

        for change in changes {
            match change {
                DestinationChange::Add(original, condition) => {
                    self.add_version(rules, name, original, *condition, source)
                        .await?
                }
                DestinationChange::Relabel(copy, wanted) => {
                    self.update_tags_and_lock(name, copy, wanted).await?
                }
                DestinationChange::Delete(copy) => {
                    _ = none_if_not_found(
                        self.change_version(name, Some(copy.id), delete(copy)).await,
                    )?
                }
                DestinationChange::Remove(copy) => {
                    _ = none_if_not_found(self.change_version(name, None, delete(copy)).await)?
                }
            }
        }
        Ok(())
    }

    async fn change_version(
        &self,
        name: &ObjectName,
        version: Option<VersionId>,
        change: VersionChange,
    ) -> Result<()> {
        let target = VersionRef {
            version,
            ..VersionRef::latest(&self.bucket, name)
        };
        self.client.change_version(target, change).await.map(drop)
    }

    async fn add_version(
        &self,
        rules: &PassRules,
        name: &ObjectName,
        original: &Version,
        condition: Condition,
        source: &dyn SourceReader,
    ) -> Result<()> {
        let Some(object) = &original.object else {
            return self
                .change_version(name, None, VersionChange::CopyMarker(original.origin))
                .await;
        };
        let writer = self.upload(name, object, condition, source).await?;

        // A copied retention would override the destination's default retention, which may be
        // longer.
        let mut properties = original.properties.clone();
        let versioning = rules.destination.settings.versioning;
        if let Versioning::Locking(Some(default)) = versioning
            && versioning != rules.source.settings.versioning
        {
            let default_end_ms = wmall_runtime::clock::now_ms().saturating_add(default.period_ms);
            properties.lock.retention.take_if(|own| {
                own.until_ms < default_end_ms
                    && (own.mode == default.mode || default.mode == LockMode::Compliance)
            });
        }

        if !self.keeps_origins.load(Relaxed) {
            return commit_as_new_write(writer, object, properties).await;
        }

        let purpose = Purpose::Copy {
            origin: original.origin,
            has_attributes: object.attributes.is_some(),
        };
        writer
            .finish_version(
                purpose,
                object.attributes.clone().unwrap_or_default(),
                properties,
            )
            .await
            .map(drop)
    }

    /// Updates a copy's retention and tags, and adds a legal hold. It never releases a hold.
    async fn update_tags_and_lock(
        &self,
        name: &ObjectName,
        copy: &Version,
        wanted: &Properties,
    ) -> Result<()> {
        let held = &copy.properties;
        let retention = wanted.lock.retention;
        let changes = [
            (retention != held.lock.retention).then_some(VersionChange::Retain {
                retention,
                bypass: false,
            }),
            (wanted.lock.legal_hold && !held.lock.legal_hold).then_some(VersionChange::Hold(true)),
            (wanted.tags != held.tags).then(|| VersionChange::Tags(wanted.tags.clone())),
        ];

        for change in changes.into_iter().flatten() {
            self.change_version(name, Some(copy.id), change).await?;
        }
        Ok(())
    }
}

/// Commits a copy as an ordinary write, so it does not keep the time at which the original was
/// written.
async fn commit_as_new_write(
    writer: ObjectWriter,
    object: &Object,
    properties: Properties,
) -> Result<()> {
    match (
        object.attributes.clone(),
        properties == Properties::default(),
    ) {
        (None, true) => writer.commit().await.map(drop),
        (Some(attributes), true) => writer.finish(Purpose::Object, attributes).await.map(drop),
        (attributes, false) => writer
            .finish_version(Purpose::Object, attributes.unwrap_or_default(), properties)
            .await
            .map(drop),
    }
}
