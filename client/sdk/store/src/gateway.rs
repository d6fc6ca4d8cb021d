//! Calls used by gateways, and calls that manage access keys and public buckets. They require
//! feature level 5, and can fail with the [common errors](Client#errors).

mod access_keys;
mod multipart;

use std::time::Duration;

use bytes::Bytes;
use wmall_manifest::guard::GuardedBytes;
use wmall_manifest::{ChunkOfFile, Manifest, verify_slice};
use wmall_proto::challenge::LEAF;
use wmall_proto::file::ListEntry;
use wmall_proto::health::{GatewayReport, GatewayStatus};
use wmall_proto::rpc::batch::{MAX_PIECE_BYTES, ResolvedObject};
use wmall_proto::rpc::{
    DataRequest, MetadataRequest, Query, QueryReply, ReadRequest, Response, UserCommand,
};
use wmall_proto::{BucketName, ObjectName, PoolId, RpcError};

use crate::error::ClientError;
use crate::grants::{ChunkPositionInFile, attach_read_passes};
use crate::store::{Client, unexpected_response};

/// Timeout for reading one leaf, a 64 KiB part of a chunk. After a timeout, the caller falls back
/// to reading the whole chunk, which can try other disks.
const LEAF_READ_TIMEOUT: Duration = Duration::from_secs(1);

impl Client {
    /// Returns whether the cluster has reached the feature level that gateways require.
    pub async fn supports_gateways(&self) -> Result<bool, ClientError> {
        Ok(self.status().await?.feature_level >= wmall_proto::release::GATEWAYS)
    }

    /// Tells the leader that this gateway is running or, with `None`, that it has shut down. For gateways only.
    pub async fn report_gateway(&self, report: Option<GatewayReport>) -> Result<(), ClientError> {
        self.inner
            .call_leader(MetadataRequest::GatewayBeat(report))
            .await?;
        Ok(())
    }

    /// Returns the gateways that should be running, for [`gateway_health`](wmall_proto::health::gateway_health).
    pub async fn gateways(&self) -> Result<Vec<GatewayStatus>, ClientError> {
        match self.inner.call_leader(MetadataRequest::Gateways).await? {
            Response::Gateways(gateways) => Ok(gateways),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Tells the leader which release this gateway runs. A leader of an earlier release rejects the call. Internal and
    /// unstable.
    #[doc(hidden)]
    pub async fn report_release(&self) -> Result<(), ClientError> {
        let request = MetadataRequest::ReportRelease(wmall_proto::Release::own());
        self.inner.call_leader(request).await?;
        Ok(())
    }

    /// Returns the gateways that should be running, each with its release if it has reported one. Internal and unstable.
    #[doc(hidden)]
    pub async fn gateway_releases(
        &self,
    ) -> Result<Vec<(wmall_proto::NodeName, Option<wmall_proto::Release>)>, ClientError> {
        if let Ok(Response::GatewayReleases(releases)) = self
            .inner
            .call_leader(MetadataRequest::GatewayReleases)
            .await
        {
            return Ok(releases);
        }

        // A leader of an earlier release knows only the names.
        let gateways = self.traffic().await?.into_iter();
        Ok(gateways.map(|gateway| (gateway.name, None)).collect())
    }

    /// Sets whether anonymous callers of a gateway may read and list a bucket.
    pub async fn set_public(&self, bucket: BucketName, public: bool) -> Result<(), ClientError> {
        self.run_admin_command(UserCommand::SetPublic(bucket, public))
            .await
    }

    /// Returns whether a bucket is public.
    pub async fn is_public(&self, bucket: BucketName) -> Result<bool, ClientError> {
        match self.inner.read(Query::Public(bucket)).await? {
            QueryReply::Public(public) => Ok(public),
            _ => Err(unexpected_response().into()),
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
                    storage.convert_entry_size(entry);
                    *etag = etag.take().and_then(|etag| storage.decrypt_etag(etag));
                }
                Ok((entries, more))
            }
            _ => Err(unexpected_response().into()),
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
        let chunk = ChunkOfFile {
            file: file.id(),
            number,
            id: file.chunks()[number],
            length: file.chunk_length(number),
        };
        let parts = self.read_guarded_chunk(pool, chunk).await?;
        let confirmed: Result<_, RpcError> = parts.iter().map(GuardedBytes::confirm).collect();
        Ok(confirmed?)
    }

    /// Like [`Client::read_chunk_parts`], for a caller that keeps the bytes. Internal and unstable.
    #[doc(hidden)]
    pub async fn read_guarded_chunk(
        &self,
        pool: PoolId,
        chunk: ChunkOfFile,
    ) -> Result<Vec<GuardedBytes>, ClientError> {
        let length = chunk.length;
        let chunk = ChunkPositionInFile::chunk_id_and_position(chunk);
        Ok(match length as usize <= MAX_PIECE_BYTES {
            true => self.inner.fetch_small_chunk(pool, chunk, length).await?,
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
        self.read_leaf_of(pool, file.chunk(number)?, leaf).await
    }

    /// Like [`Client::read_leaf`], without a whole manifest. Internal and unstable.
    #[doc(hidden)]
    pub async fn read_leaf_of(&self, pool: PoolId, chunk: ChunkOfFile, leaf: u32) -> Option<Bytes> {
        let length = chunk.length;
        let (chunk, origin) = ChunkPositionInFile::chunk_id_and_position(chunk);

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
        let read = attach_read_passes(self.inner.read_pass_for(origin).await.ok()?, read);
        match self
            .inner
            .endpoint
            .call(&slot.target, &read, LEAF_READ_TIMEOUT)
            .await
        {
            Ok(Response::Leaf(proof)) if verify_slice(&chunk.0, length, leaf, &proof) => {
                Some(proof.bytes.into())
            }
            _ => None,
        }
    }
}
