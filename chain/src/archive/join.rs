//! Resumes archiving after a snapshot restore. The snapshot usually falls inside a segment, whose first
//! blocks the validator lacks.
//!
//! The validator asks its peers where the open segment starts, and accepts F + 1 equal responses, since at
//! least one of them is correct. Failing that, it recomputes the boundaries from the last one that it knows.
//! Either way, it fetches the missing blocks from the archive and verifies each against its hash. Meanwhile
//! it uses the persisted height as its archived height.
//!
//! The boundaries of the files in the archive are not trusted, because a hostile validator may have written
//! them.

use std::fs::File;
use std::io::BufReader;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;
use wmall_archive::{ArchiveName, SegmentReader, SegmentStart};
use wmall_rbft::{Sequence, ValidatorSet};

use super::error::ArchiveError;
use super::segments::{find_file_containing, max_segment_bytes};
use super::{ArchiveEvent, Archiver};
use crate::network::{Request, Response};

/// Timeout for asking a peer where the open segment starts. Peers are asked again before each file is
/// fetched.
const SEGMENT_QUERY_TIMEOUT: Duration = Duration::from_secs(3);

impl Archiver {
    /// Takes one step towards completing a draft that needs block `lacking`. Returns true if the next round
    /// should start immediately.
    pub(super) async fn resume_draft(&mut self, lacking: Sequence) -> Result<bool, ArchiveError> {
        let persisted = self.context.consensus.archived_height();
        if persisted > self.archived {
            self.archived = persisted;
            (self.notify)(ArchiveEvent::Archived(persisted));
        }

        self.pending = None;
        self.pending_since = None;
        self.tail = None;

        if let Some(start) = self
            .segment_start_from_peers()
            .await
            .filter(|start| start.first > lacking)
        {
            // The local chain may not have reached that height yet.
            let before = Sequence(start.first.0 - 1);
            let is_known = self
                .context
                .ledger
                .blocks
                .block_hash_matches(before, &start.parent)
                .unwrap_or(false);
            if is_known {
                self.with_draft(|draft, _| draft.restart_durably_at(start))
                    .await?;
            }
            return Ok(is_known);
        }

        let stable = Sequence(self.context.ledger.heights().stable);
        let found =
            find_file_containing(&self.buckets, &self.invalid, &self.rule, (lacking, stable))
                .await?;
        // A snapshot from a peer may be ahead of the archive.
        let Some(name) = found else { return Ok(false) };

        if let Err(error) = self.fill_draft_from_archive_file(&name).await {
            self.invalid.remember_if_error_is_permanent(&name, error)?;
        }
        Ok(true)
    }

    /// Returns the start of the open segment, if F + 1 validators report the same one.
    async fn segment_start_from_peers(&self) -> Option<SegmentStart> {
        let faulty = self
            .peers
            .message_rules()
            .validator_sets()
            .iter()
            .last()
            .map(ValidatorSet::faulty)?;

        let mut asking = JoinSet::new();
        let mut starts = Vec::new();
        for peer in self.peers.connected_validators() {
            let peers = self.peers.clone();
            asking.spawn(timeout(SEGMENT_QUERY_TIMEOUT, async move {
                peers.send_request(&peer, &Request::Segment).await
            }));
        }

        while let Some(response) = asking.join_next().await {
            if let Ok(Ok(Ok(Response::Segment(start)))) = response {
                if starts.iter().filter(|other| **other == start).count() >= faulty {
                    return Some(*start);
                }
                starts.push(start);
            }
        }
        None
    }

    /// Downloads a segment or tail, and adds the blocks that the draft lacks.
    async fn fill_draft_from_archive_file(
        &mut self,
        name: &ArchiveName,
    ) -> Result<(), ArchiveError> {
        let directory = self.context.ledger.directory.join("archive");
        let path = directory.join("joined");
        let room = wmall_runtime::volume::free_bytes(&directory)? / 2;
        let rule = self.rule;
        let interval = self.context.ledger.config.checkpoint_interval;
        self.buckets
            .download_to_file(name, &path, (max_segment_bytes(&rule, interval), room))
            .await?;

        let filling = self.with_draft(move |draft, ledger| {
            let file = File::open(&path)?;
            std::fs::remove_file(&path)?;
            // Use the file as far as it can be read. Returning an error here would discard the draft.
            let mut reader = SegmentReader::open(BufReader::new(file), &ledger.chain).ok();
            let offered = std::iter::from_fn(|| reader.as_mut()?.next_block().ok()?);
            draft.add_blocks_before_log(offered, &ledger.blocks, (&rule, interval))
        });
        let has_grown = filling.await?;
        has_grown.then_some(()).ok_or_else(|| {
            ArchiveError::NotProven("the file does not contain the chain's next blocks".into())
        })
    }
}
