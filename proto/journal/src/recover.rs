//! Recovery on open: replays the records, distinguishes a torn tail from corruption, and zeroes the torn
//! tail.
//!
//! The owner chooses whether corruption is an error or is reported and skipped. A Raft log must be complete,
//! whereas a data node can fetch individual pieces from other disks. Skipping resumes at the next valid
//! header that contains its own position, so payload bytes are never mistaken for a record.
//!
//! Unreadable bytes are handled like corruption and never as a torn tail, because they may have held an
//! acknowledged record.
//!
//! Data that a killed process wrote but did not sync looks durable to the next reader. So does data that a
//! failed sync did not write, both to reads and to later syncs, because the kernel reports the failure once
//! and then marks the pages clean. The last segment is therefore synced and evicted from the page cache
//! before it is read, so that replay sees only what is on the disk.

use std::io;
use std::sync::Arc;

use bytes::Bytes;

use crate::disk::DiskFile;
use crate::error::OpenError;
use crate::format::{
    KIND_SYNC_MARKER, MAX_META, MAX_PAYLOAD, RECORD_ALIGNMENT, SEAL_SIZE, SEGMENT_FOOTER_BYTES,
    SEGMENT_HEADER_BYTES, Salt, check_segment_header, parse_segment_name, record_size,
    segment_name,
};
use crate::io_fault::is_unreadable;
use crate::options::{MAX_BATCH_BYTES, Options};
use crate::position::Position;
use crate::retired::RetiredList;
use crate::scan::{Found, IO_BLOCK_BYTES, ScanStep, Scanner};
use crate::segment::{AppendCursor, Segment, Segments};

/// Maximum distance in bytes that a partly written batch can extend past a bad record.
const MAX_TORN_BYTES: u64 = MAX_BATCH_BYTES + record_size(MAX_META, MAX_PAYLOAD);

/// Bytes zeroed per write. A multiple of `IO_BLOCK_BYTES`.
const BYTES_ZEROED_PER_WRITE: u64 = 1 << 20;

/// Damage that a replay or a scan skipped.
#[derive(Debug)]
pub enum Damage<'a> {
    /// A record with a valid header but a corrupt or unreadable payload.
    Payload(Found<'a>),
    /// A byte range that contains no valid record.
    Gap {
        /// Number of the segment.
        segment: u64,
        /// Start offset of the range (inclusive).
        from: u64,
        /// End offset of the range (exclusive).
        to: u64,
    },
    /// The list of retired segments was damaged, for the given reason, and has been rebuilt from the existing
    /// segments. A segment whose retirement was interrupted by a crash may reappear.
    Retired(String),
}

/// The owner's callbacks for recovery.
pub(crate) struct RecoveryVisitor<'a> {
    pub(crate) replay: &'a mut dyn FnMut(Found<'_>) -> Result<(), String>,
    /// Callback for skipped damage. If `None`, damage is an error.
    pub(crate) damaged: Option<&'a mut dyn FnMut(Damage<'_>)>,
}

/// Replays all records from `options.replay_from` on. Returns the position at which the next record
/// will be written, or `None` if the journal has no segments.
pub(crate) fn recover(
    segments: &Segments,
    options: &Options,
    visitor: &mut RecoveryVisitor<'_>,
) -> Result<Option<AppendCursor>, OpenError> {
    let numbers = list_live_segments(segments, visitor)?;
    let from = options.replay_from.unwrap_or(Position {
        segment: 0,
        offset: 0,
    });

    // If the owner tolerates damage, the headers of a segment that needs no replay are read only when it is scanned.
    let sealed = &numbers[..numbers.len().saturating_sub(1)];
    let unread = match visitor.damaged {
        Some(_) => sealed.partition_point(|number| *number < from.segment),
        None => 0,
    };
    segments.add_without_reading(&numbers[..unread])?;

    let mut tail = None;
    for (i, &number) in numbers.iter().enumerate().skip(unread) {
        let file = segments.disk().open(&segment_name(number))?;
        let size = file.size()?;
        let last = i + 1 == numbers.len();

        if last {
            // Earlier segments were fully synced when they were sealed.
            file.sync_data()?;
            file.forget_cached(0, size);
        }

        let (salt, is_appendable) = read_header(&file, &options.identity, number)?;
        let segment = Segment { file, salt, size };
        segments.add(number, segment.clone());

        let Some(salt) = salt else {
            // Both copies of the header are lost, and with them the salt of the record checksums,
            // so records can be neither verified nor added.
            let size = report_lost_segment(&segment, number, visitor)?;
            let salt = Salt::of(&[0; 16]);
            tail = last.then(|| AppendCursor {
                segment: number,
                file: segment.file,
                salt,
                offset: size,
                size,
            });
            continue;
        };

        let start = match from.segment.cmp(&number) {
            std::cmp::Ordering::Less => SEGMENT_HEADER_BYTES,
            std::cmp::Ordering::Equal => from.offset.max(SEGMENT_HEADER_BYTES),
            std::cmp::Ordering::Greater if last => SEGMENT_HEADER_BYTES,
            std::cmp::Ordering::Greater => continue,
        };
        tail = replay_segment(&segment, salt, number, start, last, visitor)?;
        if let Some(tail) = tail.as_mut().filter(|_| !is_appendable) {
            // If either header copy is damaged, leave space only for the seal, so that the next append starts
            // a new segment.
            tail.size = tail.size.min(tail.offset + SEAL_SIZE);
        }
    }

    if let Some(tail) = &tail {
        tail.file.sync_data()?;
        segments.disk().sync_dir()?;
    }
    Ok(tail)
}

/// Reads the salt from a segment's header, or else from the copy in its footer. Also returns whether both
/// copies are intact and the segment can be appended to.
pub(crate) fn read_header(
    file: &Arc<dyn DiskFile>,
    identity: &[u8; 16],
    number: u64,
) -> Result<(Option<Salt>, bool), OpenError> {
    let size = file.size()?;
    let mut found = [None, None];
    for (found, at) in found
        .iter_mut()
        .zip([0, size.saturating_sub(SEGMENT_FOOTER_BYTES)])
    {
        let mut header = [0u8; SEGMENT_HEADER_BYTES as usize];
        match file.read_at(&mut header, at) {
            Err(error) if is_unreadable(&error) || error.kind() == io::ErrorKind::UnexpectedEof => {
            }
            read => {
                read?;
                *found = check_segment_header(&header, identity, number)?;
            }
        }
    }
    let [first, second] = found;

    // If the block that contains the footer is unreadable, records cannot be written into it.
    let footer = size.saturating_sub(SEGMENT_FOOTER_BYTES) / IO_BLOCK_BYTES * IO_BLOCK_BYTES;
    let appendable = match file.read_vec(footer, (size - footer) as usize) {
        Err(error) if is_unreadable(&error) => false,
        read => read.map(|_| true)?,
    };

    if first.is_none() || first != second {
        tracing::error!(
            name: "a_header_of_a_segment_is_damaged",
            segment = number,
            "a segment header is damaged"
        );
    }

    Ok((
        first.or(second),
        appendable && first.is_some() && first == second,
    ))
}

/// Handles a segment that has lost both copies of its header, and returns the end offset of its
/// record area.
///
/// Fails if the visitor has no callback for damage. Otherwise reports the whole segment as a `Damage::Gap`.
fn report_lost_segment(
    segment: &Segment,
    number: u64,
    visitor: &mut RecoveryVisitor<'_>,
) -> Result<u64, OpenError> {
    let Some(damaged) = &mut visitor.damaged else {
        let position = Position {
            segment: number,
            offset: 0,
        };
        return Err(OpenError::Corrupt {
            position,
            why: "both copies of the segment header are damaged".into(),
        });
    };

    let to = segment.file.size()?.saturating_sub(SEGMENT_FOOTER_BYTES);
    damaged(Damage::Gap {
        segment: number,
        from: SEGMENT_HEADER_BYTES,
        to,
    });
    Ok(to)
}

/// Returns the numbers of the live segments in ascending order, after cleaning up any interrupted
/// creation or retirement. Fails if a segment is missing without having been retired.
fn list_live_segments(
    segments: &Segments,
    visitor: &mut RecoveryVisitor<'_>,
) -> Result<Vec<u64>, OpenError> {
    let mut numbers = Vec::new();
    for name in segments.disk().list()? {
        if name.ends_with(".seg.new") {
            // A crash interrupted the creation of this segment. It never held a record.
            segments.disk().remove(&name)?;
        }
        numbers.extend(parse_segment_name(&name));
    }
    numbers.sort_unstable();

    let retired = match (RetiredList::load(&**segments.disk()), &mut visitor.damaged) {
        (Err(OpenError::Retired(why)), Some(damaged)) if !numbers.is_empty() => {
            let rebuilt = RetiredList::from_gaps(&numbers);
            rebuilt.save(&**segments.disk())?;
            damaged(Damage::Retired(why));
            Some(rebuilt)
        }
        (loaded, _) => loaded?,
    };

    if let Some(retired) = &retired {
        // Finish any retirement that a crash interrupted.
        for &number in numbers.iter().filter(|&&n| retired.contains(n)) {
            segments.disk().remove(&segment_name(number))?;
        }
        numbers.retain(|&n| !retired.contains(n));
    }

    let first = retired
        .as_ref()
        .map(|r| r.first)
        .or(numbers.first().copied())
        .unwrap_or(0);
    let is_retired = |n: u64| retired.as_ref().is_some_and(|r| r.contains(n));
    let mut expected = (first..).filter(|&n| !is_retired(n));

    if let Some(retired) = retired.as_ref().filter(|_| numbers.is_empty()) {
        // The newest segment is never retired, so a retired list without any segment means that segments were
        // lost.
        let position = Position {
            segment: retired.first,
            offset: 0,
        };
        return Err(OpenError::Corrupt {
            position,
            why: "all segments are missing".into(),
        });
    }

    for &number in &numbers {
        if let Some(missing) = expected.next().filter(|&n| n != number) {
            let position = Position {
                segment: missing,
                offset: 0,
            };
            return Err(OpenError::Corrupt {
                position,
                why: "the segment is missing".into(),
            });
        }
    }

    segments.set_retired(retired);
    Ok(numbers)
}

/// Replays one segment. The last segment may end in a torn batch, which is zeroed; every other segment must
/// end with a seal. If the last segment is sealed, the returned tail is full, so the next append starts a new
/// segment.
fn replay_segment(
    opened: &Segment,
    salt: Salt,
    segment: u64,
    start: u64,
    last: bool,
    visitor: &mut RecoveryVisitor<'_>,
) -> Result<Option<AppendCursor>, OpenError> {
    // Verify payload checksums only in the last segment. A payload in an earlier, sealed segment is
    // verified when it is read.
    let mut scanner = Scanner::new(opened, salt, segment, start, last)?;
    let tail = |offset, size| {
        Some(AppendCursor {
            segment,
            file: opened.file.clone(),
            salt,
            offset,
            size,
        })
    };

    loop {
        let position = Position {
            segment,
            offset: scanner.offset,
        };
        match scanner.peek()? {
            ScanStep::Record(header) => {
                if header.kind != KIND_SYNC_MARKER {
                    (visitor.replay)(scanner.describe_record(position, &header))
                        .map_err(|why| OpenError::Rejected { position, why })?;
                }
                scanner.offset += header.size();
            }
            ScanStep::Seal if last => {
                return Ok(tail(scanner.record_area_end(), scanner.record_area_end()));
            }
            ScanStep::Seal => return Ok(None),
            ScanStep::Nothing => {
                let ending = match last {
                    _ if scanner.hit_unreadable_block() => ScanStop::Unreadable,
                    true => classify_tail(&mut scanner, &*opened.file)?,
                    false => ScanStop::Rotten(position.offset),
                };

                match (ending, &mut visitor.damaged) {
                    (ScanStop::Torn(dirty_end), _) => {
                        zero_torn_tail(&opened.file, position.offset, dirty_end)?;
                        return Ok(tail(position.offset, scanner.record_area_end()));
                    }
                    (ScanStop::Rotten(_) | ScanStop::Unreadable, Some(damaged)) => {
                        skip_damage(&mut scanner, segment, damaged)?
                    }
                    (ScanStop::Rotten(witness), None) => {
                        return Err(corruption_error(position, witness));
                    }
                    (ScanStop::Unreadable, None) => {
                        return Err(OpenError::Corrupt {
                            position,
                            why: "the disk cannot read this position".into(),
                        });
                    }
                }

                // The rest of the segment has no valid record, so nothing more is appended to it.
                if scanner.offset >= scanner.record_area_end() {
                    return Ok(
                        tail(scanner.record_area_end(), scanner.record_area_end()).filter(|_| last)
                    );
                }
            }
        }
    }
}

/// The reason no valid record was found at a position.
enum ScanStop {
    /// The acknowledged records end here. The value is the offset at which the remains of a write
    /// that was interrupted by a crash end.
    Torn(u64),
    /// The invalid bytes had been synced, so they are corrupt and not merely an unfinished write.
    /// The value is the offset of a later record that proves the sync. A sealed segment needs no
    /// such proof, and there the value is the offset of the invalid bytes.
    Rotten(u64),
    /// The position is unreadable, and may have held an acknowledged record.
    Unreadable,
}

fn corruption_error(position: Position, witness: u64) -> OpenError {
    let why = if witness == position.offset {
        "a record in a sealed segment failed verification".into()
    } else {
        format!(
            "the record is invalid, but a later record at byte {witness} shows that it had been synced"
        )
    };
    OpenError::Corrupt { position, why }
}

/// Reports the damage at the scanner's offset and skips it. Moves to the end of the record if its header is
/// valid, otherwise to the next valid header, otherwise to the end of the segment.
pub(crate) fn skip_damage(
    scanner: &mut Scanner,
    segment: u64,
    damaged: &mut dyn FnMut(Damage<'_>),
) -> Result<(), OpenError> {
    let from = scanner.offset;
    if let Some(header) = scanner.record_at(from)? {
        let position = Position {
            segment,
            offset: from,
        };
        damaged(Damage::Payload(scanner.describe_record(position, &header)));
        scanner.offset = from + header.size();
        return Ok(());
    }

    let mut at = from + RECORD_ALIGNMENT;
    while at < scanner.record_area_end() && scanner.record_at(at)?.is_none() {
        at += RECORD_ALIGNMENT;
    }

    let to = at.min(scanner.record_area_end());
    damaged(Damage::Gap { segment, from, to });
    scanner.offset = to;
    Ok(())
}

/// Classifies an invalid position by scanning the bytes after it. A record that was written after the
/// position became durable proves corruption. Anything else is the remains of an unacknowledged batch.
fn classify_tail(scanner: &mut Scanner, file: &dyn DiskFile) -> Result<ScanStop, OpenError> {
    let tail = scanner.offset;
    let end = scanner.record_area_end().min(tail + MAX_TORN_BYTES);
    // Look up the file's next unwritten range before reading any further. After a read, the kernel
    // would report the pages that it has read ahead as written.
    let unwritten = file.next_unwritten(tail).unwrap_or_default();

    let mut dirty_end = tail;
    let mut at = tail;
    while at + RECORD_ALIGNMENT <= end {
        if unwritten.start <= at && at + RECORD_ALIGNMENT <= unwritten.end {
            at = unwritten.end / RECORD_ALIGNMENT * RECORD_ALIGNMENT;
            continue;
        }

        let word = scanner.read_bytes_at(at, RECORD_ALIGNMENT as usize)?;
        if word.is_none() {
            // Overwrite the whole unreadable block, so that the disk remaps it. Skip the last block: it
            // contains the footer, and its segment is about to be sealed anyway.
            let block_end = at / IO_BLOCK_BYTES * IO_BLOCK_BYTES + IO_BLOCK_BYTES;
            dirty_end = if block_end <= scanner.record_area_end() {
                block_end
            } else {
                dirty_end
            };
        } else if word.is_some_and(|w| w.iter().any(|&b| b != 0)) {
            dirty_end = at + RECORD_ALIGNMENT;
            // Check only the header, because the payload may be torn too.
            if scanner
                .record_at(at)?
                .is_some_and(|header| header.durable_before > tail)
            {
                return Ok(ScanStop::Rotten(at));
            }
        } else {
            // Skip runs of zeros. Most of a segment is usually unwritten, and checking it word by word would
            // add seconds to start-up.
            at += scanner.count_zero_bytes_at(at);
            continue;
        }
        at += RECORD_ALIGNMENT;
    }

    Ok(ScanStop::Torn(dirty_end))
}

/// Zeroes the remains of a torn batch, so that they cannot be mistaken for a record later.
fn zero_torn_tail(file: &Arc<dyn DiskFile>, tail: u64, dirty_end: u64) -> Result<(), OpenError> {
    if dirty_end > tail {
        let zeros = Bytes::from(vec![
            0u8;
            BYTES_ZEROED_PER_WRITE.min(dirty_end - tail) as usize
        ]);
        let mut at = tail;
        while at < dirty_end {
            // Every step after the first is block-aligned, so that an unreadable block is overwritten either
            // completely or not at all.
            let n =
                (at / IO_BLOCK_BYTES * IO_BLOCK_BYTES + BYTES_ZEROED_PER_WRITE).min(dirty_end) - at;
            file.write_at(&[zeros.slice(..n as usize)], at)?;
            at += n;
        }
        file.sync_data()?;
    }
    Ok(())
}
