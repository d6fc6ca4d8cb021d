//! Rewrites the files that a scan found missing from the archive.
//!
//! A segment is rebuilt from the local blocks if they have not been pruned. Otherwise its chunks are read
//! from the data nodes, which keep them after a metadata restore until an operator allows deletion.

use std::path::{Path, PathBuf};

use wmall_archive::{ArchiveName, Kind, SegmentStart};
use wmall_rbft::{Sequence, Time};

use super::draft::{DraftStatus, SegmentDraft};
use super::error::ArchiveError;
use super::proofs::put_proof;
use super::scan::{MissingArchiveItem, SealedArchive};

impl SealedArchive<'_> {
    /// Writes missing blocks, a missing certificate or a missing epoch record back to the archive.
    /// `genesis_time` is the chain's time before block 1.
    pub(super) async fn repair(
        &self,
        missing: MissingArchiveItem,
        genesis_time: Time,
    ) -> Result<(), ArchiveError> {
        match missing {
            MissingArchiveItem::Certificate(segment) => {
                put_proof(
                    &self.context.ledger,
                    self.buckets,
                    (Kind::Segment, segment.last),
                    None,
                )
                .await
            }
            MissingArchiveItem::EpochRecord(epoch, end) => {
                let record = self
                    .context
                    .ledger
                    .state()
                    .encoded_epoch_end_checkpoint(epoch)?
                    .ok_or(ArchiveError::Block(end))?;
                self.buckets.put_epoch_end(epoch, record).await
            }
            MissingArchiveItem::Blocks { first, last, known } => {
                let directory = self.context.ledger.directory.join("archive/repair");
                tokio::fs::create_dir_all(&directory).await?;
                let repaired = self
                    .repair_blocks(&directory, first, last, known, genesis_time)
                    .await;
                tokio::fs::remove_dir_all(&directory).await?;
                repaired
            }
        }
    }

    /// Restores the blocks `first..=last`. `known` is the catalogued segment that had them, if any.
    async fn repair_blocks(
        &self,
        directory: &Path,
        first: Sequence,
        last: Sequence,
        known: Option<ArchiveName>,
        genesis_time: Time,
    ) -> Result<(), ArchiveError> {
        if let Some(name) = known {
            if self.buckets.find(&name).await?.is_some() {
                return Ok(());
            }
            if first < self.context.ledger.blocks.first_retained_height() {
                let path = directory.join("salvaged");
                self.buckets
                    .download_from_data_nodes(&self.catalog.manifest(&name)?, &path)
                    .await?;
                return self.upload_segment(&name, &path).await;
            }
        }

        let mut next = first;
        let mut replaced = known;
        while next <= last {
            let (name, path) = self
                .rebuild_segment(
                    directory,
                    self.segment_start_at(next, genesis_time).await?,
                    last,
                )
                .await?;
            self.upload_segment(&name, &path).await?;
            replaced = replaced.filter(|known| *known != name);
            next = name.last.next();
        }

        Ok(replaced.map_or(Ok(()), |name| self.catalog.remove(&name))?)
    }

    pub(super) async fn segment_start_at(
        &self,
        first: Sequence,
        genesis_time: Time,
    ) -> Result<SegmentStart, ArchiveError> {
        if first < self.context.ledger.blocks.first_retained_height() {
            return Err(ArchiveError::Block(first));
        }

        let before = Sequence(first.0 - 1);
        if before.0 == 0 {
            return Ok(SegmentStart::genesis(
                &self.context.ledger.chain,
                genesis_time,
            ));
        }

        let header = self
            .reader
            .read_block(before)
            .await?
            .ok_or(ArchiveError::Block(before))?
            .header;
        let history = self.context.ledger.blocks.history_frontier_before(before)?;
        Ok(SegmentStart {
            first,
            parent: header.hash(),
            time: header.time,
            history,
        })
    }

    /// Rebuilds the segment that begins at `start` from local blocks, and writes it to a file. The
    /// segment ends when it is full according to the chain's `ArchiveRule`, or at block `last`.
    pub(super) async fn rebuild_segment(
        &self,
        directory: &Path,
        start: SegmentStart,
        last: Sequence,
    ) -> Result<(ArchiveName, PathBuf), ArchiveError> {
        let ledger = self.context.ledger.clone();
        let rule = self.rule;
        let directory = directory.to_path_buf();
        let rebuilt = wmall_tasks::blocking(move || {
            let mut draft = SegmentDraft::begin_empty_draft(&directory, &ledger.chain, start)?;
            let last = match draft.append_final_blocks(
                &ledger.blocks,
                last,
                (&rule, ledger.config.checkpoint_interval),
            )? {
                DraftStatus::Full(last) => last,
                DraftStatus::Open => last,
                DraftStatus::Lacks(block) => return Err(ArchiveError::Block(block)),
            };
            Ok((draft, last))
        });
        let (mut draft, last) = rebuilt.await.map_err(|_| ArchiveError::Ended)??;

        let first = draft.first_height();
        let key = self
            .buckets
            .encryption_key_at_height(&self.context.ledger, last)
            .await?;
        let (path, file) = wmall_tasks::blocking(move || draft.write_segment_file(last, key))
            .await
            .map_err(|_| ArchiveError::Ended)??;
        Ok((
            ArchiveName {
                kind: Kind::Segment,
                last,
                first,
                file,
            },
            path,
        ))
    }

    async fn upload_segment(&self, name: &ArchiveName, path: &Path) -> Result<(), ArchiveError> {
        let stored = self.buckets.put(name, path).await?;
        self.catalog
            .add(name, &self.buckets.verify_durable(&stored).await?)?;
        tracing::info!(
            name: "a_missing_segment_is_back_in_the_archive",
            %name,
            "restored a missing segment to the archive"
        );
        Ok(())
    }
}
