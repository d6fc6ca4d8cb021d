//! Heals the segments whose chunks the store has lost, from the blocks that this validator has not pruned yet.
//!
//! Such a segment still has its name, and its corrupt pieces still attest, so neither a scan nor a check of its
//! durability would notice the loss.

use std::path::Path;

use tokio::io::AsyncReadExt;
use wmall_archive::CHUNK_SIZE;
use wmall_proto::PoolId;
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_rbft::Time;

use super::buckets::ArchiveBuckets;
use super::calls::with_store_timeout;
use super::candidates::StoredFile;
use super::error::ArchiveError;
use super::scan::SealedArchive;

impl ArchiveBuckets {
    async fn has_lost_chunks(&self) -> Result<bool, ArchiveError> {
        Ok(with_store_timeout(self.store.status()).await?.chunks.lost > 0)
    }

    /// Writes the chunks of a stored file to `pool` again.
    async fn write_again(
        &self,
        stored: &StoredFile,
        pool: PoolId,
        path: &Path,
    ) -> Result<(), ArchiveError> {
        let object = (
            self.bucket_of(stored.name.kind).clone(),
            stored.object.clone(),
        );
        let opening = self
            .store
            .repair_writer(stored.name.file, CHUNK_SIZE, pool, Some(object));
        let mut writer = with_store_timeout(opening).await?;

        let mut file = tokio::fs::File::open(path).await?;
        let mut buffer = vec![0; CHUNK_SIZE as usize];
        while let length @ 1.. = file.read(&mut buffer).await? {
            with_store_timeout(writer.write(&buffer[..length])).await?;
        }

        with_store_timeout(writer.finish(Purpose::Repair, Attributes::default())).await?;
        Ok(())
    }
}

impl SealedArchive<'_> {
    /// Heals each lost segment that can be rebuilt. Costs one request while nothing is lost.
    pub(super) async fn heal_lost_segments(&self, genesis_time: Time) -> Result<(), ArchiveError> {
        if !self.buckets.has_lost_chunks().await? {
            return Ok(());
        }

        let first = self.context.ledger.blocks.first_retained_height();
        let mut next = self.catalog.first_segment_ending_at_or_after(first);
        while let Some(segment) = next {
            if let Some(stored) = self.buckets.find(&segment).await?
                && let Err(error) = self.heal_if_lost(&stored, genesis_time).await
            {
                tracing::warn!(%segment, %error, "cannot heal a lost segment of the archive");
            }
            next = self
                .catalog
                .first_segment_ending_at_or_after(segment.last.next());
        }
        Ok(())
    }

    /// Fails if the segment stays lost although this validator has its blocks, which must then not be pruned.
    pub(super) async fn heal_if_lost(
        &self,
        stored: &StoredFile,
        genesis_time: Time,
    ) -> Result<(), ArchiveError> {
        let name = &stored.name;
        if name.first < self.context.ledger.blocks.first_retained_height() {
            return Ok(());
        }

        let damage = with_store_timeout(self.buckets.store.find_damaged_pools(name.file)).await?;
        if damage.is_readable {
            return Ok(());
        }
        if self.context.write_delay(name.first).is_none() {
            return Err(ArchiveError::NotProven(format!(
                "the store has lost {name}"
            )));
        }

        let directory = self.context.ledger.directory.join("archive/repair");
        tokio::fs::create_dir_all(&directory).await?;
        let healing = async {
            let start = self.segment_start_at(name.first, genesis_time).await?;
            let (_, path) = self.rebuild_segment(&directory, start, name.last).await?;
            for pool in damage.damaged_pools {
                // The writer commits only the file whose id is in the segment's name.
                self.buckets.write_again(stored, pool, &path).await?;
            }
            Ok::<(), ArchiveError>(())
        };
        let healed = Box::pin(healing).await;
        tokio::fs::remove_dir_all(&directory).await?;

        healed.inspect(|()| tracing::info!(%name, "healed a lost segment of the archive"))
    }
}
