//! Restores the files that another program deletes while the journal is open.
//!
//! An open handle keeps a deleted file readable and writable, so nothing fails until the next start, when the records
//! are gone. Until then, the handle can supply a complete copy.

use std::collections::HashSet;
use std::io;
use std::sync::PoisonError;

use super::{Segment, Segments};
use crate::format::segment_name;
use crate::retired;

const COPY_STEP_BYTES: u64 = 1 << 20;

impl Segments {
    /// Returns the numbers of the segments that were restored.
    pub(crate) fn restore_deleted_files(&self) -> io::Result<Vec<u64>> {
        // The lock keeps segments from being retired. A new segment gets its name before it gets its number in
        // `table`, so the numbers are read first.
        let retired = self.retired.lock().unwrap_or_else(PoisonError::into_inner);
        let mut deleted = self.segment_numbers();
        let names: HashSet<String> = self.disk.list()?.into_iter().collect();
        deleted.retain(|number| !names.contains(&segment_name(*number)));

        if let Some(list) = &*retired
            && !names.contains(retired::FILE_NAME)
        {
            list.save(&*self.disk)?;
        }

        // The newest segment goes first, because new records are being acknowledged into it.
        for &number in deleted.iter().rev() {
            self.restore_segment(number)?;
        }
        Ok(deleted)
    }

    fn restore_segment(&self, number: u64) -> io::Result<()> {
        let is_tail = self.segment_numbers().last() == Some(&number);
        let _tail = is_tail.then(|| self.lock_tail());
        let Some(deleted) = self.segment(number)? else {
            return Ok(());
        };

        let file = self.create(number, deleted.size)?;
        for offset in (0..deleted.size).step_by(COPY_STEP_BYTES as usize) {
            let length = COPY_STEP_BYTES.min(deleted.size - offset);
            let bytes = deleted.file.read_vec(offset, length as usize)?;
            file.write_at(&[bytes.into()], offset)?;
        }
        file.sync_all()?;

        self.publish_segment(number, Segment { file, ..deleted })
    }
}
