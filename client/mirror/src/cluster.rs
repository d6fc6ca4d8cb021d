//! A bucket of a cluster, as one side of a mirror.

use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use wmall_client_store::{Client, ClientError, PutOptions, Source};
use wmall_proto::attributes::Purpose;
use wmall_proto::pool::BucketRules;
use wmall_proto::rpc::Condition;
use wmall_proto::{BucketName, ErrorCode, ObjectName, PoolName, RpcError};

use crate::object::{Content, Listed, Object, Result, Settings, check_keyring, error};

pub(crate) struct ClusterBucket {
    pub(crate) client: Client,
    pub(crate) bucket: BucketName,
    pub(crate) prefix: String,
}

fn found<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(why) if why.code() == ErrorCode::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Adds to a rejection why the mirror needs that scope on the destination.
fn explained(why: ClientError, need: &str, hint: &str) -> ClientError {
    if why.code() == ErrorCode::Denied {
        error(ErrorCode::Denied, format!("{need}: {why}"), hint)
    } else {
        why
    }
}

impl ClusterBucket {
    fn name(&self, name: &str) -> Result<ObjectName> {
        ObjectName::new(format!("{}{name}", self.prefix))
            .map_err(|why| error(ErrorCode::BadRequest, why.to_string(), "rename the object"))
    }

    /// The name of a sealed object and of its bucket are authenticated with its content.
    fn check_sealed(&self, settings: &Settings) -> Result<()> {
        if settings.keyring.is_none()
            || settings.name == self.bucket.as_str() && self.prefix.is_empty()
        {
            return Ok(());
        }
        let reason = format!(
            "bucket {} is sealed, so its objects cannot be read under other names",
            settings.name
        );
        Err(error(
            ErrorCode::BadRequest,
            reason,
            "mirror the whole bucket, and give it the same name in each cluster",
        ))
    }

    pub(crate) async fn settings(&self) -> Result<Settings> {
        let (bucket, keyring) = self.client.raw_bucket(&self.bucket).await?;
        let settings = Settings {
            name: bucket.name.to_string(),
            rules: BucketRules {
                max_bytes: None,
                max_objects: None,
                ..bucket.rules
            },
            keyring,
        };
        self.check_sealed(&settings).map(|()| settings)
    }

    /// Returns the settings for a copy. An empty directory is more likely a mistyped one.
    pub(crate) async fn source_settings(&self) -> Result<Settings> {
        let settings = self.settings().await?;
        if !self.prefix.is_empty()
            && self
                .client
                .list(self.bucket.clone(), self.prefix.clone(), None, 1)
                .await?
                .0
                .is_empty()
        {
            let reason = format!("{}/{} has no objects", self.bucket, self.prefix);
            return Err(error(
                ErrorCode::NotFound,
                reason,
                "check the prefix, which must be a whole directory",
            ));
        }
        Ok(settings)
    }

    pub(crate) async fn prepare(&self, wanted: &Settings, pool: Option<&PoolName>) -> Result<()> {
        self.check_sealed(wanted)?;
        let current = found(self.settings().await)?;
        if current.is_none() {
            self.client
                .create_bucket(self.bucket.clone(), pool, wanted.rules)
                .await
                .map_err(|why| {
                    explained(
                        why,
                        &format!("cannot create bucket {} at the destination", self.bucket),
                        "have its operator create the bucket",
                    )
                })?;
        }
        let current = current.and_then(|current| current.keyring);
        check_keyring(&wanted.name, current.as_deref(), wanted.keyring.as_deref())?;
        match wanted.keyring.clone().filter(|_| wanted.keyring != current) {
            Some(keyring) => self
                .client
                .set_raw_keyring(self.bucket.clone(), current.as_deref(), keyring)
                .await
                .map_err(|why| {
                    explained(
                        why,
                        "cannot store the sealed bucket's keyring at the destination",
                        "have its operator grant that scope",
                    )
                }),
            None => Ok(()),
        }
    }

    /// A bucket that does not exist yet is empty.
    pub(crate) fn list(&self) -> BoxStream<'_, Result<Listed>> {
        let pages = stream::try_unfold(Some(None), move |after| async move {
            let Some(after) = after else {
                return Result::Ok(None);
            };
            let (page, more) = found(
                self.client
                    .list(self.bucket.clone(), self.prefix.clone(), after, 1000)
                    .await,
            )?
            .unwrap_or_default();
            let next = more.then(|| page.last().map(|entry| entry.name.clone()));
            let page = page.into_iter().map(move |entry| {
                Ok(Listed {
                    name: entry
                        .name
                        .as_str()
                        .strip_prefix(&self.prefix)
                        .unwrap_or_default()
                        .into(),
                    is_empty: entry.record.size == 0,
                    version: format!("{} {}", entry.record.file, entry.record.modified_ms),
                })
            });
            Ok(Some((stream::iter(page), next)))
        });
        pages.try_flatten().boxed()
    }

    pub(crate) async fn describe(&self, name: &str) -> Result<Option<Object>> {
        Ok(found(
            self.client
                .raw_object(&self.bucket, &self.name(name)?)
                .await,
        )?
        .map(|found| Object {
            size: found.record.size,
            cid: Some(found.record.file),
            chunk_size: found.file.record.chunk_size,
            attributes: found.attributes,
            s3_etag: None,
        }))
    }

    pub(crate) async fn read(&self, object: &Object) -> Result<Content<'_>> {
        let file = object
            .cid
            .ok_or_else(|| RpcError::internal("an object of a cluster has no CID"))?;
        let download = self.client.get(&Source::File(file), None).await?;
        Ok(stream::try_unfold(download, |mut download| async {
            Ok(download.next().await?.map(|bytes| (bytes, download)))
        })
        .boxed())
    }

    pub(crate) async fn write(
        &self,
        name: &str,
        object: &Object,
        mut content: Content<'_>,
    ) -> Result<()> {
        let options = PutOptions {
            object: Some((self.bucket.clone(), self.name(name)?)),
            chunk_size: Some(object.chunk_size),
            ..PutOptions::default()
        };
        let mut writer = self.client.raw_writer(options, object.cid).await?;
        while let Some(bytes) = content.try_next().await? {
            writer.write(&bytes).await?;
        }
        match object.attributes.clone() {
            Some(attributes) => writer.finish(Purpose::Object, attributes).await.map(drop),
            None => writer.commit().await.map(drop),
        }
    }

    pub(crate) async fn remove(&self, name: &str) -> Result<()> {
        found(
            self.client
                .remove(
                    self.bucket.clone(),
                    self.name(name)?,
                    Condition::None,
                    false,
                )
                .await,
        )
        .map(drop)
    }
}
