//! Opens segments on first use, so that start-up does not grow with the journal.
//!
//! Opening a file costs a seek, and a full disk has tens of thousands of segments. Until a segment is opened, its size is
//! inferred from its neighbours: sizes change only when the journal's settings do.

use std::io;
use std::sync::PoisonError;
use std::sync::atomic::Ordering;

use super::{Segment, Segments};
use crate::format::segment_name;

/// Up to this many segments are opened at once, which takes about a second on a hard disk.
const MAX_OPENED_AT_START: usize = 128;

impl Segments {
    /// Adds segments that need no replay. `numbers` must be ascending.
    pub(crate) fn add_without_reading(&self, numbers: &[u64]) -> io::Result<()> {
        if numbers.len() <= MAX_OPENED_AT_START {
            return numbers
                .iter()
                .try_for_each(|n| self.open_and_add(*n).map(drop));
        }

        let first_size = self.open_and_add(numbers[0])?;
        let last_size = self.open_and_add(numbers[numbers.len() - 1])?;
        self.add_between(numbers, first_size, last_size)
    }

    /// Adds the segments between the first and the last of `numbers`. Bisects while the sizes at the ends differ.
    fn add_between(&self, numbers: &[u64], first_size: u64, last_size: u64) -> io::Result<()> {
        let inner = &numbers[1..numbers.len() - 1];
        if inner.is_empty() || first_size == last_size {
            let mut table = self.table.write().unwrap_or_else(PoisonError::into_inner);
            table
                .unopened
                .extend(inner.iter().map(|n| (*n, first_size)));
            self.bytes
                .fetch_add(first_size * inner.len() as u64, Ordering::Relaxed);
            return Ok(());
        }

        let middle = numbers.len() / 2;
        let middle_size = self.open_and_add(numbers[middle])?;
        self.add_between(&numbers[..=middle], first_size, middle_size)?;
        self.add_between(&numbers[middle..], middle_size, last_size)
    }

    fn open_and_add(&self, number: u64) -> io::Result<u64> {
        let segment = self.open_file(number)?;
        let size = segment.size;
        self.add(number, segment);
        Ok(size)
    }

    fn open_file(&self, number: u64) -> io::Result<Segment> {
        let file = self.disk.open(&segment_name(number))?;
        let size = file.size()?;
        Ok(Segment {
            file,
            salt: None,
            size,
        })
    }

    /// Returns a segment, and opens it if necessary. Returns `None` if the journal has no such segment. Blocking.
    pub(crate) fn segment(&self, number: u64) -> io::Result<Option<Segment>> {
        if !self.read_table().unopened.contains_key(&number) {
            return Ok(self.segment_if_open(number));
        }

        // No lock is held during the seek, so another thread may open or retire the segment meanwhile.
        let opened = self.open_file(number);
        let mut table = self.table.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(&assumed_size) = table.unopened.get(&number) {
            let segment = opened?;
            self.bytes.fetch_add(segment.size, Ordering::Relaxed);
            self.bytes.fetch_sub(assumed_size, Ordering::Relaxed);
            table.unopened.remove(&number);
            table.open.insert(number, segment);
        }
        Ok(table.open.get(&number).cloned())
    }

    /// Opens the newest unopened segment. Returns false if there is none.
    pub(crate) fn open_next(&self) -> io::Result<bool> {
        let next = self.read_table().unopened.keys().next_back().copied();
        next.map_or(Ok(false), |number| self.segment(number).map(|_| true))
    }
}
