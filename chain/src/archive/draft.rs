//! The draft: a local file with the blocks that are in no sealed segment yet, in segment format.
//!
//! The file is derived from the block log and is rebuilt at each start. Only its starting position is
//! durable, and even that can be recomputed by cutting the whole chain into segments again.

use std::fs::{self, File};
use std::io::{BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use wmall_archive::{Open, SegmentStart, SegmentWriter, StoredBlock};
use wmall_client_store::{SEGMENT, SealKeys};
use wmall_ledger::{ArchiveRule, decode, encode};
use wmall_proto::FileId;
use wmall_rbft::{ChainId, Sequence, Time};
use wmall_runtime::folder::write_durably;

use super::error::ArchiveError;
use crate::storage::block_log::BlockLog;
use crate::storage::file_id::file_id;

/// The file that records where the draft starts.
const DRAFT_START_FILE_NAME: &str = "start";

/// The state of a draft after it has been extended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DraftStatus {
    /// The draft has all final blocks and is not full.
    Open,
    /// The draft is full, and must be sealed with this block as its last.
    Full(Sequence),
    /// The draft needs this block next, but the block log starts later.
    Lacks(Sequence),
}

/// The open segment, built in a local file.
pub(super) struct SegmentDraft {
    directory: PathBuf,
    chain: ChainId,
    file: BufWriter<File>,
    writer: SegmentWriter,
    /// The time of each block in the draft.
    times: Vec<Time>,
}

impl SegmentDraft {
    /// Starts an empty draft after the last sealed segment, or at block 1 if that position is unknown.
    pub(super) fn open(
        directory: &Path,
        chain: &ChainId,
        time: Time,
        blocks: &BlockLog,
    ) -> Result<Self, ArchiveError> {
        fs::create_dir_all(directory)?;
        let known: Option<SegmentStart> = match fs::read(directory.join(DRAFT_START_FILE_NAME)) {
            Ok(bytes) => decode(&bytes).ok(),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
            Err(error) => return Err(error.into()),
        };

        let mut start = SegmentStart::genesis(chain, time);
        if let Some(known) = known {
            // Trust the stored start position only if its parent hash matches the block log. The
            // two may have been copied from different data directories.
            if blocks
                .block_hash_matches(Sequence(known.first.0.saturating_sub(1)), &known.parent)
                .unwrap_or(false)
            {
                start = known;
            } else {
                tracing::warn!(
                    name: "the_place_of_the_last_sealed_segment_is_not_known_it_is_searched_from_block_1",
                    "the recorded end of the last sealed segment does not match the block log; recomputing \
                     segment boundaries from block 1"
                );
            }
        }

        Self::begin_empty_draft(directory, chain, start)
    }

    /// Restarts the draft at a later segment boundary, and records that durably. All earlier blocks must be
    /// in sealed segments.
    pub(super) fn restart_durably_at(&mut self, start: SegmentStart) -> Result<(), ArchiveError> {
        write_durably(
            &self.directory,
            DRAFT_START_FILE_NAME,
            &encode(&start),
            0o644,
        )?;
        *self = Self::begin_empty_draft(&self.directory, &self.chain, start)?;
        Ok(())
    }

    /// Starts an empty draft at `start`, without recording that position durably.
    pub(super) fn begin_empty_draft(
        directory: &Path,
        chain: &ChainId,
        start: SegmentStart,
    ) -> Result<Self, ArchiveError> {
        let mut file = BufWriter::new(File::create(directory.join("draft"))?);
        let (writer, head) = SegmentWriter::begin(chain, start);
        file.write_all(&head)?;

        Ok(Self {
            directory: directory.to_path_buf(),
            chain: *chain,
            file,
            writer,
            times: Vec::new(),
        })
    }

    /// Returns the position in the chain at which the draft starts.
    pub(super) fn start_position(&self) -> &SegmentStart {
        self.writer.start()
    }

    /// Returns the height at which the draft starts.
    pub(super) fn first_height(&self) -> Sequence {
        self.writer.start().first
    }

    /// Returns the time of a block in the draft.
    pub(super) fn block_time(&self, block: Sequence) -> Option<Time> {
        let at = block.0.checked_sub(self.first_height().0)?;
        self.times.get(at as usize).copied()
    }

    fn last_height(&self) -> Sequence {
        Sequence(self.writer.end().first.0.saturating_sub(1))
    }

    /// Whether the draft ends at a multiple of `interval` and has reached the size, block count or age at which
    /// it is sealed.
    fn is_full(&self, (rule, interval): (&ArchiveRule, u64)) -> bool {
        let Some(&since) = self.times.first() else {
            return false;
        };

        let open = Open {
            bytes: self.writer.length(),
            blocks: self.writer.count(),
            since,
        };
        self.last_height().0.is_multiple_of(interval) && open.is_full(rule, self.writer.end().time)
    }

    fn add_block(&mut self, block: StoredBlock) -> Result<(), ArchiveError> {
        self.times.push(block.header.time);
        Ok(self.file.write_all(&self.writer.add(block)?)?)
    }

    /// Adds final blocks up to `last`, which must be at a checkpoint. Stops early at the first checkpoint
    /// where the draft is full.
    pub(super) fn append_final_blocks(
        &mut self,
        blocks: &BlockLog,
        last: Sequence,
        rule: (&ArchiveRule, u64),
    ) -> Result<DraftStatus, ArchiveError> {
        while !self.is_full(rule) {
            let next = self.last_height().next();
            if next < blocks.first_retained_height() {
                return Ok(DraftStatus::Lacks(next));
            }
            if next > last {
                return Ok(DraftStatus::Open);
            }
            self.add_block(blocks.read(next)?.ok_or(ArchiveError::Block(next))?)?;
        }
        Ok(DraftStatus::Full(self.last_height()))
    }

    /// Adds blocks that precede the block log, for as long as they match the log's history tree. Returns
    /// false if no block was added.
    pub(super) fn add_blocks_before_log(
        &mut self,
        offered: impl Iterator<Item = StoredBlock>,
        blocks: &BlockLog,
        rule: (&ArchiveRule, u64),
    ) -> Result<bool, ArchiveError> {
        let before = self.last_height();
        for block in offered.skip_while(|block| block.header.sequence <= before) {
            let next = self.last_height().next();
            if self.is_full(rule)
                || next >= blocks.first_retained_height()
                || !blocks.block_hash_matches(next, &block.header.hash())?
            {
                break;
            }
            self.add_block(block)?;
        }
        Ok(self.last_height() > before)
    }

    /// Writes the draft's blocks up to `last` to a separate file as a complete segment, encrypted
    /// if there is a `key`. Returns that file's path and id. The next call overwrites the file.
    pub(super) fn write_segment_file(
        &mut self,
        last: Sequence,
        key: Option<SealKeys>,
    ) -> Result<(PathBuf, FileId), ArchiveError> {
        let (end, table) = self.writer.finish(last).ok_or(ArchiveError::Block(last))?;
        self.file.flush()?;

        let path = self.directory.join("cut");
        let mut out = File::create(&path)?;
        let mut blocks = File::open(self.directory.join("draft"))?.take(end);
        let mut content = (&mut blocks).chain(&table[..]);
        match key {
            Some(key) => std::io::copy(
                &mut BufReader::with_capacity(SEGMENT, key.reader(content)?),
                &mut out,
            )?,
            None => std::io::copy(&mut content, &mut out)?,
        };

        if blocks.limit() > 0 {
            return Err(ArchiveError::Io(std::io::ErrorKind::UnexpectedEof.into()));
        }

        let file = file_id(BufReader::new(File::open(&path)?))?;
        Ok((path, file))
    }

    /// Starts a new draft after this one's last block. Call this once the archive has the sealed segment.
    pub(super) fn start_next_segment(&mut self) -> Result<(), ArchiveError> {
        self.restart_durably_at(self.writer.end().clone())
    }
}
