//! Calls for pools, buckets and object names.

use wmall_proto::file::{ListEntry, ObjectEntry, TrashEntry};
use wmall_proto::pool::{Bucket, BucketChange, BucketRules};
use wmall_proto::rpc::{
    Condition, MetadataRequest, NameCommand, Query, QueryReply, Reference, UserCommand,
};
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName, Pool, PoolName, Scheme};

use crate::error::ClientError;
use crate::store::{Client, unexpected_response};

impl Client {
    /// Creates a pool with `1 << pg_bits` placement groups.
    ///
    /// # Errors
    ///
    /// `AlreadyExists` if the name is taken, `TooFewNodes` if the cluster is too small for the scheme,
    /// `OutOfBounds` for an invalid scheme or too many pools or placement groups.
    pub async fn create_pool(
        &self,
        name: PoolName,
        scheme: Scheme,
        pg_bits: u8,
    ) -> Result<(), ClientError> {
        self.run_admin_command(UserCommand::CreatePool {
            name,
            scheme,
            pg_bits,
        })
        .await?;
        Ok(self.inner.refresh_map().await?)
    }

    /// Lists all pools.
    ///
    /// # Errors
    ///
    /// Only the [common errors](Client#errors).
    pub async fn pools(&self) -> Result<Vec<Pool>, ClientError> {
        Ok(self.status().await?.pools)
    }

    /// Creates a bucket in `pool`, or in the cluster's oldest pool if `pool` is `None`.
    ///
    /// # Errors
    ///
    /// `AlreadyExists` if the name is taken, `NotFound` if there is no such pool, `Busy` while a removed
    /// bucket of the same name is still being purged.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use wmall_client_store as wmall_client;
    /// use wmall_proto::pool::BucketRules;
    ///
    /// # async fn example(client: wmall_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let rules = BucketRules { max_bytes: Some(10 << 30), ..BucketRules::default() };
    /// client.create_bucket("reports".parse()?, None, rules).await?;
    /// # Ok(()) }
    /// ```
    pub async fn create_bucket(
        &self,
        name: BucketName,
        pool: Option<&PoolName>,
        rules: BucketRules,
    ) -> Result<(), ClientError> {
        let pool = self.inner.find_pool(pool, None).await?.name;
        self.run_admin_command(UserCommand::CreateBucket { name, pool, rules })
            .await
    }

    /// Changes a bucket's retention, undelete period or quotas.
    ///
    /// # Errors
    ///
    /// `NotFound` if the bucket does not exist, `Locked` if the change would shorten the retention.
    pub async fn change_bucket(
        &self,
        name: BucketName,
        change: BucketChange,
    ) -> Result<(), ClientError> {
        self.run_admin_command(UserCommand::ChangeBucket { name, change })
            .await
    }

    pub(crate) async fn send_namespace_command(
        &self,
        command: NameCommand,
    ) -> Result<(), ClientError> {
        self.inner
            .send_command(|request| MetadataRequest::Name { request, command })
            .await?;
        Ok(())
    }

    /// Removes an object. Unless `purge` is set, [`Client::restore`] can bring it back during the bucket's
    /// undelete period.
    ///
    /// # Errors
    ///
    /// `NotFound` if the bucket or object does not exist, `PreconditionFailed` if `condition` does not hold,
    /// `Locked` if the bucket's retention still protects the object.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use wmall_client_store as wmall_client;
    /// use wmall_proto::rpc::Condition;
    ///
    /// # async fn example(client: wmall_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let purge = false;
    /// client.remove("reports".parse()?, "2026/q1.pdf".parse()?, Condition::None, purge).await?;
    /// # Ok(()) }
    /// ```
    pub async fn remove(
        &self,
        bucket: BucketName,
        name: ObjectName,
        condition: Condition,
        purge: bool,
    ) -> Result<(), ClientError> {
        self.send_namespace_command(NameCommand::Remove {
            bucket,
            name,
            condition,
            purge,
        })
        .await
    }

    /// Removes up to 1,000 objects, or fails with `PreconditionFailed` unless both `guards` hold. Skips objects that are
    /// absent or locked. Internal and unstable.
    #[doc(hidden)]
    pub async fn remove_guarded(
        &self,
        bucket: BucketName,
        names: Vec<ObjectName>,
        guards: [(ObjectName, Condition); 2],
        purge: bool,
    ) -> Result<(), ClientError> {
        self.send_namespace_command(NameCommand::RemoveGuarded {
            bucket,
            names,
            guards,
            purge,
        })
        .await
    }

    /// Gives up to 1,000 objects the retention that they would get if they were written now. Internal and unstable.
    #[doc(hidden)]
    pub async fn renew_retention(
        &self,
        bucket: BucketName,
        names: Vec<ObjectName>,
    ) -> Result<(), ClientError> {
        self.send_namespace_command(NameCommand::RenewRetention(bucket, names))
            .await
    }

    /// Returns whether a bucket protects new objects for a limited period, which [`Client::renew_retention`] can restart.
    /// Internal and unstable.
    #[doc(hidden)]
    pub async fn has_renewable_retention(&self, bucket: &BucketName) -> Result<bool, ClientError> {
        let retention_ms = self.bucket(bucket.clone()).await?.rules.retention_ms;
        Ok(retention_ms != wmall_proto::pool::RETAIN_FOREVER_MS
            && self.supports_guarded_removals().await?
            && self.is_protected(bucket).await?)
    }

    /// Returns whether the cluster accepts [`Client::remove_guarded`]. Internal and unstable.
    #[doc(hidden)]
    pub async fn supports_guarded_removals(&self) -> Result<bool, ClientError> {
        let level = wmall_proto::release::GUARDED_REMOVALS_LEVEL;
        Ok(self.inner.has_feature_level(level).await?.unwrap_or(true))
    }

    /// Restores a removed object from a noncurrent `version`, or from the newest one if `version` is `None`.
    ///
    /// # Errors
    ///
    /// `NotFound` if there is no such bucket or version, `AlreadyExists` if the name is in use,
    /// `QuotaExceeded` if the bucket is over its quota.
    pub async fn restore(
        &self,
        bucket: BucketName,
        name: ObjectName,
        version: Option<u64>,
    ) -> Result<(), ClientError> {
        self.send_namespace_command(NameCommand::Restore {
            bucket,
            name,
            version,
        })
        .await
    }

    /// Releases a file that was uploaded without a name. Unless `purge` is set, [`Client::repin`] can bring
    /// it back for one day.
    ///
    /// # Errors
    ///
    /// `NotFound` if the file does not exist or is not pinned.
    pub async fn unpin(&self, file: FileId, purge: bool) -> Result<(), ClientError> {
        self.send_namespace_command(NameCommand::Unpin { file, purge })
            .await
    }

    /// Undoes [`Client::unpin`].
    ///
    /// # Errors
    ///
    /// `NotFound` unless the file was unpinned within the last day and not purged.
    pub async fn repin(&self, file: FileId) -> Result<(), ClientError> {
        self.send_namespace_command(NameCommand::Repin(file)).await
    }

    /// Permanently deletes a bucket's noncurrent versions, and returns how many there were.
    ///
    /// # Errors
    ///
    /// `NotFound` if the bucket does not exist, `Unsupported` below feature level 3.
    pub async fn purge_trash(&self, bucket: BucketName) -> Result<u64, ClientError> {
        let mut count = 0;
        let mut after = None;
        loop {
            let (page, more) = self
                .trash(bucket.clone(), String::new(), after, 1000)
                .await?;
            let versions: Vec<_> = page
                .into_iter()
                .map(|entry| (entry.name, entry.version))
                .collect();
            after = versions.last().cloned();
            count += versions.len() as u64;

            if after.is_some() {
                self.purge(bucket.clone(), versions).await?;
            }
            if !more {
                return Ok(count);
            }
        }
    }

    /// Permanently deletes the removed and overwritten versions of one object.
    ///
    /// # Errors
    ///
    /// As [`Client::purge_trash`].
    pub async fn purge_versions(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<(), ClientError> {
        self.purge_versions_of(bucket, name, None).await
    }

    /// Like [`Client::purge_versions`]. With a `file`, deletes only the versions that have this content.
    ///
    /// # Errors
    ///
    /// As [`Client::purge_trash`].
    pub async fn purge_versions_of(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
        file: Option<FileId>,
    ) -> Result<(), ClientError> {
        let mut after = None;
        loop {
            let (mut page, more) = self
                .trash(bucket.clone(), name.to_string(), after, 1000)
                .await?;
            after = page
                .last()
                .filter(|last| more && last.name == *name)
                .map(|last| (name.clone(), last.version));

            page.retain(|old| {
                old.name == *name && file.is_none_or(|file| file == old.record.object.file)
            });
            if !page.is_empty() {
                self.purge(
                    bucket.clone(),
                    page.into_iter()
                        .map(|old| (old.name, old.version))
                        .collect(),
                )
                .await?;
            }

            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// Permanently deletes up to 1,000 removed or overwritten versions. Skips those that no longer exist.
    ///
    /// # Errors
    ///
    /// As [`Client::purge_trash`].
    pub async fn purge(
        &self,
        bucket: BucketName,
        versions: Vec<(ObjectName, u64)>,
    ) -> Result<(), ClientError> {
        self.send_namespace_command(NameCommand::Purge { bucket, versions })
            .await
    }

    /// Recreates a reference to a stored file as it was in another cluster, with its original
    /// timestamps. The reference is an object name, a noncurrent version, or a pin that keeps an
    /// unnamed file.
    ///
    /// # Errors
    ///
    /// `NotFound` for an unknown bucket or a file that is not in its pool, `PreconditionFailed` if the name
    /// is taken, `Locked` if the bucket has a retention, `QuotaExceeded`, or `Unsupported` below feature
    /// level 3.
    pub async fn import(&self, file: FileId, reference: Reference) -> Result<(), ClientError> {
        self.send_namespace_command(NameCommand::Import { file, reference })
            .await
    }

    /// Returns a page of a bucket's noncurrent versions (removed or overwritten objects), and whether more
    /// follow. Paging works as in [`Client::list`].
    ///
    /// # Errors
    ///
    /// `NotFound` if the bucket does not exist.
    pub async fn trash(
        &self,
        bucket: BucketName,
        prefix: String,
        after: Option<(ObjectName, u64)>,
        limit: u32,
    ) -> Result<(Vec<TrashEntry>, bool), ClientError> {
        let storage = self.inner.bucket_storage(&bucket).await?;
        match self
            .inner
            .read(Query::Trash {
                bucket,
                prefix,
                after,
                limit,
            })
            .await?
        {
            QueryReply::Trash { mut entries, more } => {
                entries.iter_mut().for_each(|entry| {
                    storage.convert_to_plaintext_size(&mut entry.record.object.size)
                });
                Ok((entries, more))
            }
            _ => Err(unexpected_response().into()),
        }
    }

    /// Removes an empty bucket. With `purge`, also permanently deletes its noncurrent versions.
    ///
    /// # Errors
    ///
    /// `NotFound` if the bucket does not exist, `NotEmpty` if it holds objects, or holds noncurrent versions
    /// and `purge` is not set.
    pub async fn remove_bucket(&self, name: BucketName, purge: bool) -> Result<(), ClientError> {
        self.inner.buckets.forget(&name);
        self.run_admin_command(UserCommand::RemoveBucket {
            name: name.clone(),
            purge,
        })
        .await?;
        self.set_keyring_aside(&name).map(drop)
    }

    /// Lists all buckets.
    ///
    /// # Errors
    ///
    /// Only the [common errors](Client#errors).
    pub async fn buckets(&self) -> Result<Vec<Bucket>, ClientError> {
        let mut all: Vec<Bucket> = Vec::new();
        loop {
            let after = all.last().map(|b| b.name.clone());
            match self
                .inner
                .read(Query::Buckets { after, limit: 1000 })
                .await?
            {
                QueryReply::Buckets { buckets, more } => {
                    all.extend(buckets);
                    if !more {
                        return Ok(all);
                    }
                }
                _ => return Err(unexpected_response().into()),
            }
        }
    }

    /// Returns a bucket's pool, rules and usage.
    ///
    /// # Errors
    ///
    /// `NotFound` if the bucket does not exist.
    pub async fn bucket(&self, name: BucketName) -> Result<Bucket, ClientError> {
        Ok(self.inner.read_bucket(&name).await?.0)
    }

    /// Returns up to `limit` (at most 1,000) objects whose names start with `prefix`, sorted by name, and
    /// whether more follow. To get the next page, pass the last name as `after`.
    ///
    /// # Errors
    ///
    /// `NotFound` if the bucket does not exist.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use wmall_client_store as wmall_client;
    /// # async fn example(client: wmall_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut after = None;
    /// loop {
    ///     let (page, more) = client.list("reports".parse()?, "2026/".into(), after, 1000).await?;
    ///     for entry in &page {
    ///         println!("{}: {} bytes", entry.name, entry.record.size);
    ///     }
    ///     if !more {
    ///         break;
    ///     }
    ///     after = page.last().map(|entry| entry.name.clone());
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn list(
        &self,
        bucket: BucketName,
        prefix: String,
        after: Option<ObjectName>,
        limit: u32,
    ) -> Result<(Vec<ObjectEntry>, bool), ClientError> {
        let query = Query::Objects {
            bucket: bucket.clone(),
            prefix,
            after,
            limit,
        };
        let (storage, listed) =
            tokio::try_join!(self.inner.bucket_storage(&bucket), self.inner.read(query))?;

        match listed {
            QueryReply::Objects { mut entries, more } => {
                entries
                    .iter_mut()
                    .for_each(|entry| storage.convert_to_plaintext_size(&mut entry.record.size));
                Ok((entries, more))
            }
            _ => Err(unexpected_response().into()),
        }
    }

    /// Lists a bucket like a directory, with the paging of [`Client::list`]. Names that contain `delimiter` after
    /// `prefix` are grouped into one entry, which ends with that delimiter. To get the next page, pass the last
    /// entry's [name](ListEntry::name) as `after`.
    ///
    /// # Errors
    ///
    /// `NotFound` if the bucket does not exist, `OutOfBounds` if `delimiter` is empty.
    pub async fn list_delimited(
        &self,
        bucket: BucketName,
        prefix: &str,
        delimiter: &str,
        after: Option<ObjectName>,
        limit: u32,
    ) -> Result<(Vec<ListEntry>, bool), ClientError> {
        let query = Query::Delimited {
            bucket: bucket.clone(),
            prefix: prefix.into(),
            delimiter: delimiter.into(),
            after: after.clone(),
            limit,
        };
        let storage = self.inner.bucket_storage(&bucket).await?;

        match self.inner.read(query).await {
            Ok(QueryReply::Delimited { mut entries, more }) => {
                entries
                    .iter_mut()
                    .for_each(|entry| storage.convert_entry_size(entry));
                return Ok((entries, more));
            }
            Ok(_) => return Err(unexpected_response().into()),
            // An older release cannot decode the query. Scan its objects instead.
            Err(error) if error.code == ErrorCode::BadRequest && !delimiter.is_empty() => {}
            Err(error) => return Err(error.into()),
        }

        let limit = limit.clamp(1, 1000) as usize;
        let mut entries = Vec::<ListEntry>::new();
        let mut cursor = after.clone();
        loop {
            let (page, more) = self
                .list(bucket.clone(), prefix.into(), cursor, 1000)
                .await?;
            cursor = page.last().map(|object| object.name.clone());

            let page = page
                .into_iter()
                .map(|object| ListEntry::of(object, prefix, delimiter));
            entries.extend(page.filter(|entry| Some(entry.name()) > after.as_ref()));
            entries.dedup();

            if entries.len() > limit || !more {
                let more = entries.len() > limit;
                entries.truncate(limit);
                return Ok((entries, more));
            }
        }
    }
}
