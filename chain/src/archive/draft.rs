//! The blocks that no sealed segment has yet, as the bytes of one, in a file of the validator's folder.
//!
//! The file is a view over the block log: it is written anew at each start. Only the place where it begins is
//! durable, and that too could be found again by cutting the whole chain once more.

use std::fs::{self, File};
use std::io::{BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use wmall_archive::{Open, SegmentStart, SegmentWriter, StoredBlock};
use wmall_ledger::{ArchiveRule, decode, encode};
use wmall_proto::FileId;
use wmall_rbft::{ChainId, Sequence, Time};
use wmall_runtime::folder::write_durably;

use super::error::ArchiveError;
use crate::storage::block_log::BlockLog;
use crate::storage::file_id::file_id;

const START: &str = "start";

/// How far a draft has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    /// It has all final blocks, and room for more.
    Open,
    /// It is to be sealed with this block.
    Full(Sequence),
    /// It needs this block next, which is older than the block log.
    Lacks(Sequence),
}

/// The draft.
pub(super) struct Draft {
    directory: PathBuf,
    chain: ChainId,
    file: BufWriter<File>,
    writer: SegmentWriter,
    /// Of each of its blocks.
    times: Vec<Time>,
}

impl Draft {
    /// Begins behind the last sealed segment, or with the chain.
    pub(super) fn open(
        directory: &Path,
        (chain, time): (&ChainId, Time),
        blocks: &BlockLog,
    ) -> Result<Self, ArchiveError> {
        fs::create_dir_all(directory)?;
        let known: Option<SegmentStart> = match fs::read(directory.join(START)) {
            Ok(bytes) => decode(&bytes).ok(),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
            Err(error) => return Err(error.into()),
        };
        let mut start = SegmentStart::genesis(chain, time);
        if let Some(known) = known {
            // A folder may have been put together of two.
            if blocks.is_hash_of(Sequence(known.first.0.saturating_sub(1)), &known.parent).unwrap_or(false) {
                start = known;
            } else {
                tracing::warn!(
                    "the recorded end of the last sealed segment does not match the block log; recomputing \
                     segment boundaries from block 1"
                );
            }
        }
        Self::begin(directory, chain, start)
    }

    /// Begins anew at a later cut: the archive has all blocks before it for good.
    pub(super) fn begin_at(&mut self, start: SegmentStart) -> Result<(), ArchiveError> {
        write_durably(&self.directory, START, &encode(&start), 0o644)?;
        *self = Self::begin(&self.directory, &self.chain, start)?;
        Ok(())
    }

    /// Starts an empty draft at `start`, without recording that position durably.
    pub(super) fn begin(
        directory: &Path,
        chain: &ChainId,
        start: SegmentStart,
    ) -> Result<Self, ArchiveError> {
        let mut file = BufWriter::new(File::create(directory.join("draft"))?);
        let (writer, head) = SegmentWriter::begin(chain, start);
        file.write_all(&head)?;
        Ok(Self { directory: directory.to_path_buf(), chain: *chain, file, writer, times: Vec::new() })
    }

    /// The chain before it.
    pub(super) fn start(&self) -> &SegmentStart {
        self.writer.start()
    }

    /// Its first block.
    pub(super) fn first(&self) -> Sequence {
        self.writer.start().first
    }

    /// The time of one of its blocks.
    pub(super) fn time_of(&self, block: Sequence) -> Option<Time> {
        let at = block.0.checked_sub(self.first().0)?;
        self.times.get(at as usize).copied()
    }

    fn last(&self) -> Sequence {
        Sequence(self.writer.end().first.0.saturating_sub(1))
    }

    /// Whether it ends with a checkpoint at which it is to be sealed.
    fn is_full(&self, (rule, interval): (&ArchiveRule, u64)) -> bool {
        let Some(&since) = self.times.first() else { return false };
        let open = Open { bytes: self.writer.length(), blocks: self.writer.count(), since };
        self.last().0.is_multiple_of(interval) && open.is_full(rule, self.writer.end().time)
    }

    fn add(&mut self, block: StoredBlock) -> Result<(), ArchiveError> {
        self.times.push(block.header.time);
        Ok(self.file.write_all(&self.writer.add(block)?)?)
    }

    /// Adds final blocks up to this one, which is at a checkpoint. Stops at the first checkpoint at which the
    /// draft is to be sealed.
    pub(super) fn extend(
        &mut self,
        blocks: &BlockLog,
        last: Sequence,
        rule: (&ArchiveRule, u64),
    ) -> Result<Extent, ArchiveError> {
        while !self.is_full(rule) {
            let next = self.last().next();
            if next < blocks.first() {
                return Ok(Extent::Lacks(next));
            }
            if next > last {
                return Ok(Extent::Open);
            }
            self.add(blocks.read(next)?.ok_or(ArchiveError::Block(next))?)?;
        }
        Ok(Extent::Full(self.last()))
    }

    /// Adds blocks that are older than the block log, as far as they have the hashes that the log remembers.
    /// Returns false if the next block is not among them.
    pub(super) fn fill(
        &mut self,
        offered: impl Iterator<Item = StoredBlock>,
        blocks: &BlockLog,
        rule: (&ArchiveRule, u64),
    ) -> Result<bool, ArchiveError> {
        let before = self.last();
        for block in offered.skip_while(|block| block.header.sequence <= before) {
            let next = self.last().next();
            if self.is_full(rule)
                || next >= blocks.first()
                || !blocks.is_hash_of(next, &block.header.hash())?
            {
                break;
            }
            self.add(block)?;
        }
        Ok(self.last() > before)
    }

    /// Writes the segment of all blocks up to this one to a file of its own. Returns that, and its name in
    /// the store.
    pub(super) fn cut(&mut self, last: Sequence) -> Result<(PathBuf, FileId), ArchiveError> {
        let (end, table) = self.writer.finish(last).ok_or(ArchiveError::Block(last))?;
        self.file.flush()?;
        let path = self.directory.join("cut");
        let mut out = File::create(&path)?;
        let copied = std::io::copy(&mut File::open(self.directory.join("draft"))?.take(end), &mut out)?;
        if copied != end {
            return Err(ArchiveError::Io(std::io::ErrorKind::UnexpectedEof.into()));
        }
        out.write_all(&table)?;
        let file = file_id(BufReader::new(File::open(&path)?))?;
        Ok((path, file))
    }

    /// Begins anew behind its last block: the archive has all of it for good.
    pub(super) fn seal(&mut self) -> Result<(), ArchiveError> {
        self.begin_at(self.writer.end().clone())
    }
}
