//! Joining the others amid a segment: a validator that took its state there lacks the segment's first blocks.
//!
//! Until the next segment begins, the validator takes over the archived height that the others agree on. It
//! asks them where that segment begins, and accepts F + 1 equal answers: one of them is correct. Where too
//! few know, since most took their states from snapshots, all go by the newest segment of the archive.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::BufReader;

use wmall_archive::{ArchiveName, Kind, SegmentReader, SegmentStart};
use wmall_ledger::encode;
use wmall_rbft::{Sequence, ValidatorSet};

use super::draft::Draft;
use super::error::ArchiveError;
use super::segments::most_bytes;
use super::{Archiver, Own};
use crate::peers::{Answer, Question};

impl Archiver {
    /// Looks once where the next segment begins. Returns true once that is known.
    pub(super) async fn join(&mut self) -> Result<bool, ArchiveError> {
        let persisted = {
            let consensus = self.shared.consensus.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
            Sequence(consensus.persisted)
        };
        if persisted > self.archived {
            self.archived = persisted;
            // The engine is gone only when the process stops.
            let _ = self.own.send(Own::Archived(persisted));
        }
        let Some(start) = self.next_segment().await? else { return Ok(false) };
        // All of its blocks have to be here, or to come.
        let before = Sequence(start.first.0.saturating_sub(1));
        let is_here = start.first >= self.shared.blocks.first();
        if !is_here || !self.shared.blocks.is_hash_of(before, &start.parent).unwrap_or(false) {
            return Ok(false);
        }
        Draft::begin_at(&self.shared.folder.join("archive"), &start)?;
        tracing::info!(first = %start.first, "this validator archives again");
        Ok(true)
    }

    async fn next_segment(&mut self) -> Result<Option<SegmentStart>, ArchiveError> {
        let (mut starts, mut unknowing) = (BTreeMap::<Vec<u8>, (usize, SegmentStart)>::new(), 0);
        for peer in self.peers.connected() {
            match self.peers.ask(&peer, &Question::Segment).await {
                Ok(Answer::Segment(start)) => {
                    starts.entry(encode(&*start)).or_insert((0, *start)).0 += 1;
                }
                Ok(Answer::Nothing) => unknowing += 1,
                _ => {}
            }
        }
        let (faulty, quorum) = {
            let sets = self.shared.sets();
            sets.iter()
                .last()
                .map_or((usize::MAX, usize::MAX), |set: &ValidatorSet| (set.faulty(), set.quorum()))
        };
        if let Some((_, start)) = starts.into_values().find(|(count, _)| *count > faulty) {
            return Ok(Some(start));
        }
        // With this one they are a quorum, so no F + 1 correct ones are left that know.
        if unknowing + 1 < quorum { Ok(None) } else { self.behind_the_newest().await }
    }

    /// The place behind the newest segment in the archive that is of this chain, as far as the chain is here.
    /// Any older one would do as well: all later cuts follow from it.
    async fn behind_the_newest(&mut self) -> Result<Option<SegmentStart>, ArchiveError> {
        let (first, head) = (self.shared.blocks.first(), self.shared.state().head().sequence);
        let from = Sequence(first.0.saturating_sub(1).max(1));
        let fits = |name: &ArchiveName| !self.junk.has(&name.file);
        let mut found = self.shelf.between(Kind::Segment, from, head)?.newest(fits).await?;
        while let Some(name) = found.pop().map(|placed| placed.name) {
            if let Some((_, end)) = self.joined.as_ref().filter(|(known, _)| *known == name) {
                return Ok(Some(end.clone()));
            }
            let why = match self.read_through(&name).await {
                Ok(end) if self.shared.blocks.is_hash_of(name.last, &end.parent)? => {
                    self.joined = Some((name, end.clone()));
                    return Ok(Some(end));
                }
                Ok(_) => ArchiveError::NotProven("it is of another chain".into()),
                Err(error) => error,
            };
            self.junk.pass_over(&name, why)?;
        }
        Ok(None)
    }

    /// Reads a segment. Returns the place behind its last block.
    async fn read_through(&self, name: &ArchiveName) -> Result<SegmentStart, ArchiveError> {
        let (folder, chain) = (self.shared.folder.join("archive"), self.shared.chain);
        let (path, room) = (folder.join("joined"), wmall_runtime::volume::free_bytes(&folder)? / 2);
        let most = most_bytes(&self.rule, self.shared.config.checkpoint_interval);
        self.shelf.fetch(name, &path, (most, room)).await?;
        let read = tokio::task::spawn_blocking(move || {
            let file = File::open(&path)?;
            std::fs::remove_file(&path)?;
            let mut reader = SegmentReader::open(BufReader::new(file), &chain)?;
            while reader.next_block()?.is_some() {}
            Ok::<_, ArchiveError>(reader.end().clone())
        });
        read.await.map_err(|_| ArchiveError::Ended)?
    }
}
