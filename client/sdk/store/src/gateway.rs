//! Calls used by gateways, and calls that manage access keys and public buckets. They require
//! feature level 5, and can fail with the [common errors](Client#errors).

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use wmall_manifest::{Manifest, verify_slice};
use wmall_proto::access_key::{AccessKey, ImportedKey, KeyGrant, KeyId, Secret};
use wmall_proto::attributes::{Attributes, Multipart, Part, Purpose};
use wmall_proto::challenge::LEAF;
use wmall_proto::file::ListEntry;
use wmall_proto::health::{GatewayReport, GatewayStatus};
use wmall_proto::identity::Scope;
use wmall_proto::rpc::batch::{MAX_PIECE_BYTES, ResolvedObject};
use wmall_proto::rpc::{
    DataRequest, MetadataRequest, NameCommand, Query, QueryReply, ReadRequest, Response,
    UserCommand,
};
use wmall_proto::{BucketName, NodeName, ObjectName, PoolId, UploadId};

use crate::error::ClientError;
use crate::grants::{ChunkOrigin, attach_passes};
use crate::seal::BindingSubject;
use crate::store::{Client, unexpected};

/// Timeout for reading one leaf. The caller then reads the whole chunk, with hedging.
const LEAF_TIMEOUT: Duration = Duration::from_secs(1);

impl Client {
    /// Returns whether the cluster has reached the feature level that gateways require.
    pub async fn supports_gateways(&self) -> Result<bool, ClientError> {
        Ok(self.status().await?.feature_level >= wmall_proto::release::GATEWAYS)
    }

    /// Creates an access key for `user`, limited to `scopes` unless they are empty. The secret cannot be read later.
    pub async fn create_key(
        &self,
        user: NodeName,
        scopes: Vec<Scope>,
        ttl: Option<Duration>,
    ) -> Result<(KeyId, Secret), ClientError> {
        let id = KeyId(wmall_base::random::bytes());
        let secret = Secret(wmall_base::random::bytes());
        let ttl_ms = ttl.map(|ttl| u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX));

        self.administer(UserCommand::CreateKey {
            id,
            secret: secret.clone(),
            user,
            scopes,
            ttl_ms,
        })
        .await?;
        Ok((id, secret))
    }

    /// Removes an access key.
    pub async fn remove_key(&self, id: KeyId) -> Result<(), ClientError> {
        self.administer(UserCommand::RemoveKey(id)).await
    }

    /// Lists all access keys, including expired ones.
    pub async fn keys(&self) -> Result<Vec<AccessKey>, ClientError> {
        let mut all: Vec<AccessKey> = Vec::new();
        loop {
            let QueryReply::Keys(page, more) = self
                .inner
                .read(Query::Keys(all.last().map(|key| key.id)))
                .await?
            else {
                return Err(unexpected().into());
            };

            all.extend(page);
            if !more {
                return Ok(all);
            }
        }
    }

    /// Returns what a key grants, or `NotFound` if it is not valid. For gateways only.
    pub async fn look_up_key(&self, id: KeyId) -> Result<KeyGrant, ClientError> {
        Ok(self.look_up_secret(id).await?.0)
    }

    /// Like [`Client::look_up_key`], but also returns the signing secret, whether it was generated
    /// or imported.
    pub async fn look_up_secret(&self, id: KeyId) -> Result<(KeyGrant, String), ClientError> {
        match self.inner.ask(MetadataRequest::LookUpKey(id)).await? {
            Response::Key(grant) => Ok((grant.clone(), grant.secret.expose())),
            Response::ImportedKey(grant, imported) => Ok((grant, imported.secret)),
            _ => Err(unexpected().into()),
        }
    }

    /// Like [`Client::create_key`], for a key of another S3 service. Requires feature level 7.
    pub async fn import_key(
        &self,
        key: ImportedKey,
        user: NodeName,
        scopes: Vec<Scope>,
        ttl: Option<Duration>,
    ) -> Result<(), ClientError> {
        let ttl_ms = ttl.map(|ttl| u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX));
        self.administer(UserCommand::ImportKey {
            key,
            user,
            scopes,
            ttl_ms,
        })
        .await
    }

    /// Returns the original access key id of each imported key, indexed by the id that
    /// [`Client::keys`] lists.
    pub async fn imported_keys(&self) -> Result<BTreeMap<KeyId, String>, ClientError> {
        let mut all = BTreeMap::new();
        loop {
            match self
                .read_if_known(Query::ImportedKeys(all.keys().next_back().copied()))
                .await?
            {
                Some(QueryReply::ImportedKeys(names)) if !names.is_empty() => {
                    all.extend(names.into_iter().map(|name| (KeyId::of_name(&name), name)))
                }
                _ => return Ok(all),
            }
        }
    }

    /// Tells the leader that this gateway is running or, with `None`, that it has shut down. For gateways only.
    pub async fn report_gateway(&self, report: Option<GatewayReport>) -> Result<(), ClientError> {
        self.inner.ask(MetadataRequest::GatewayBeat(report)).await?;
        Ok(())
    }

    /// Returns the gateways that should be running, for [`gateway_health`](wmall_proto::health::gateway_health).
    pub async fn gateways(&self) -> Result<Vec<GatewayStatus>, ClientError> {
        match self.inner.ask(MetadataRequest::Gateways).await? {
            Response::Gateways(gateways) => Ok(gateways),
            _ => Err(unexpected().into()),
        }
    }

    /// Sets whether anonymous callers of a gateway may read and list a bucket.
    pub async fn set_public(&self, bucket: BucketName, public: bool) -> Result<(), ClientError> {
        self.administer(UserCommand::SetPublic(bucket, public))
            .await
    }

    /// Returns whether a bucket is public.
    pub async fn is_public(&self, bucket: BucketName) -> Result<bool, ClientError> {
        match self.inner.read(Query::Public(bucket)).await? {
            QueryReply::Public(public) => Ok(public),
            _ => Err(unexpected().into()),
        }
    }

    /// Looks up an object, with the start of its chunk list; see [`Client::complete_manifest`]. The attributes are
    /// returned only to a client from [`Client::acting_for`].
    pub async fn describe(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<ResolvedObject, ClientError> {
        let (found, keys) = self.inner.find_object(bucket, name, false).await?;
        let attributes = self.inner.acting_for.and(found.attributes);
        if self.inner.acting_for.is_some() {
            keys?;
        }

        Ok(ResolvedObject {
            attributes,
            ..found
        })
    }

    /// Like [`Client::list_delimited`], with each object's stored ETag. An empty delimiter groups nothing.
    pub async fn list_tagged(
        &self,
        bucket: BucketName,
        (prefix, delimiter): (&str, &str),
        after: Option<ObjectName>,
        limit: u32,
    ) -> Result<(Vec<(ListEntry, Option<String>)>, bool), ClientError> {
        let query = Query::Tagged {
            bucket: bucket.clone(),
            prefix: prefix.into(),
            delimiter: delimiter.into(),
            after,
            limit,
        };

        match self.inner.read(query).await? {
            QueryReply::Tagged(mut entries, more) => {
                let etags = Vec::from_iter(entries.iter().filter_map(|(_, etag)| etag.as_deref()));
                let storage = self.inner.bucket_storage_for_etags(&bucket, &etags).await?;
                for (entry, etag) in &mut entries {
                    storage.correct_entry(entry);
                    *etag = etag.take().and_then(|etag| storage.open_etag(etag));
                }
                Ok((entries, more))
            }
            _ => Err(unexpected().into()),
        }
    }

    /// Starts a multipart upload, whose parts an [`ObjectWriter`](crate::ObjectWriter) writes.
    pub async fn begin_multipart(
        &self,
        bucket: BucketName,
        name: ObjectName,
        attributes: Attributes,
    ) -> Result<UploadId, ClientError> {
        self.inner.ensure_map_and_time().await?;
        let attributes = self.inner.bucket_storage(&bucket).await?.seal(attributes)?;

        // Lifecycle rules measure the upload's age from this time. A lagging cluster clock must not
        // make the upload expire early.
        let started_ms = self.inner.map.now_ms().max(wmall_base::clock::now_ms());
        let id = UploadId::new(started_ms, wmall_base::random::bytes());
        self.send_name_command(NameCommand::BeginMultipart(bucket, name, id, attributes))
            .await
            .map(|()| id)
    }

    /// Aborts a multipart upload.
    pub async fn abort_multipart(
        &self,
        bucket: BucketName,
        upload: Multipart,
    ) -> Result<(), ClientError> {
        self.send_name_command(NameCommand::AbortMultipart(bucket, upload.name, upload.id))
            .await
    }

    /// Returns up to 1,000 unfinished multipart uploads, and whether more follow.
    pub async fn multiparts(
        &self,
        bucket: BucketName,
        prefix: String,
        after: Option<Multipart>,
    ) -> Result<(Vec<Multipart>, bool), ClientError> {
        match self
            .inner
            .read(Query::Multiparts {
                bucket,
                prefix,
                after,
            })
            .await?
        {
            QueryReply::Multiparts(uploads, more) => Ok((uploads, more)),
            _ => Err(unexpected().into()),
        }
    }

    /// Returns an upload's attributes, up to `limit` of its parts after the number `after`, and whether more follow.
    pub async fn parts(
        &self,
        bucket: BucketName,
        upload: Multipart,
        after: u32,
        limit: u32,
    ) -> Result<(Attributes, Vec<Part>, bool), ClientError> {
        match self
            .inner
            .read(Query::Parts {
                bucket: bucket.clone(),
                upload: upload.clone(),
                after,
                limit,
            })
            .await?
        {
            QueryReply::Parts(attributes, mut parts, more) => {
                let all = parts
                    .iter()
                    .map(|part| &part.attributes)
                    .chain([&attributes]);
                let etags = Vec::from_iter(all.map(|one| one.etag.as_str()));
                let storage = self.inner.bucket_storage_for_etags(&bucket, &etags).await?;

                for part in &mut parts {
                    let subject = BindingSubject {
                        bucket: &bucket,
                        name: &upload.name,
                        purpose: Purpose::Part(upload.id, part.number),
                        file: part.file,
                    };
                    storage.correct_size(&mut part.size);
                    part.attributes =
                        storage.open(std::mem::take(&mut part.attributes), Some(subject))?;
                }
                Ok((storage.open(attributes, None)?, parts, more))
            }
            _ => Err(unexpected().into()),
        }
    }

    /// Reads and verifies a whole chunk of a file, into a buffer of its own.
    ///
    /// # Panics
    ///
    /// If the file has no chunk with this number.
    pub async fn read_chunk(
        &self,
        pool: PoolId,
        file: &Manifest,
        number: usize,
    ) -> Result<Bytes, ClientError> {
        Ok(self
            .read_chunk_parts(pool, file, number)
            .await?
            .concat()
            .into())
    }

    /// Like [`Client::read_chunk`], but returns the buffers in which the chunk arrived.
    ///
    /// # Panics
    ///
    /// If the file has no chunk with this number.
    pub async fn read_chunk_parts(
        &self,
        pool: PoolId,
        file: &Manifest,
        number: usize,
    ) -> Result<Vec<Bytes>, ClientError> {
        let chunk = ChunkOrigin::chunk(file, number);
        let length = file.chunk_length(number);
        Ok(match length as usize <= MAX_PIECE_BYTES {
            true => self.inner.fetch_small(pool, chunk, length).await?,
            false => Box::pin(self.inner.fetch_chunk(pool, chunk, length)).await?,
        })
    }

    /// Reads and verifies one 64 KiB leaf of a chunk. Makes a single attempt, and only in a replicated pool; after
    /// `None`, use [`Client::read_chunk`].
    pub async fn read_leaf(
        &self,
        pool: PoolId,
        file: &Manifest,
        number: usize,
        leaf: u32,
    ) -> Option<Bytes> {
        file.chunks().get(number)?;
        let (chunk, origin) = ChunkOrigin::chunk(file, number);
        let length = file.chunk_length(number);

        let map = &self.inner.map;
        let offset = leaf.checked_mul(LEAF as u32)?;
        let topology = map.topology();
        let scheme =
            Some(topology.pools.get(&pool)?.pool.scheme).filter(|scheme| !scheme.is_striped())?;
        let slots = map.read_targets(
            &topology,
            topology.row_of(pool, &chunk)?.1,
            scheme.first_slot(&chunk),
        );
        let slot = self
            .inner
            .nearest_first(slots)
            .await
            .into_iter()
            .find(|slot| !slot.is_unresponsive)?;

        let read = DataRequest::ReadLeaf(ReadRequest {
            pool,
            chunk,
            disk: Some(slot.disk),
            slot: None,
            offset,
            length,
        });
        let read = attach_passes(self.inner.pass(origin).await.ok()?, read);
        match self
            .inner
            .endpoint
            .call(&slot.target, &read, LEAF_TIMEOUT)
            .await
        {
            Ok(Response::Leaf(proof)) if verify_slice(&chunk.0, length, leaf, &proof) => {
                Some(proof.bytes.into())
            }
            _ => None,
        }
    }
}
