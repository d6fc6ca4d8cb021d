//! Orders a pass so that the destination never lists a snapshot whose blocks it lacks.

use std::collections::BTreeSet;
use std::future::ready;

use futures_util::{TryStreamExt, stream};
use wmall_snapshot::layout::{self, ObjectKind};

use super::{CopyProgress, Mirror};
use crate::listing::ListingEntryPair;
use crate::object::Result;
use crate::plan::PassRules;

/// Returns the name to whose snapshots an object of the source belongs, if the object is of this `kind`.
pub(super) fn owner(pair: &ListingEntryPair, kind: ObjectKind) -> Option<&str> {
    let (owner, found) = layout::classify(&pair.0.as_ref()?.name)?;
    (found == kind).then_some(owner)
}

fn is_missing((original, copy): &ListingEntryPair) -> bool {
    let [original, copy] =
        [original, copy].map(|entry| entry.as_ref().is_some_and(|entry| entry.is_current));
    original && !copy
}

impl Mirror {
    /// Copies the log entries that the pass has held back, unless one of their blocks has failed.
    pub(super) async fn copy_snapshot_logs(
        &self,
        rules: &PassRules,
        entries: Vec<ListingEntryPair>,
        progress: &mut CopyProgress,
    ) -> Result<()> {
        let new_entries = entries.iter().filter(|pair| is_missing(pair));
        let changed_names: BTreeSet<&str> = new_entries
            .filter_map(|pair| owner(pair, ObjectKind::LogEntry))
            .filter(|name| !progress.incomplete_snapshots.contains(*name))
            .collect();

        // A publication during the pass may have stored blocks behind the listing's position.
        if !changed_names.is_empty() && !self.options.dry_run {
            let missed = self.list_both_sides().try_filter(|pair| {
                let name = owner(pair, ObjectKind::Block);
                ready(name.is_some_and(|name| changed_names.contains(name)) && is_missing(pair))
            });
            self.copy_pairs(rules, missed, progress).await?;
        }

        // One at a time and the newest first, so that the removal of an old entry leaves no gap.
        for pair in entries {
            let name = owner(&pair, ObjectKind::LogEntry).unwrap_or_default();
            if !progress.incomplete_snapshots.contains(name) {
                let single = stream::once(ready(Ok(pair)));
                self.copy_pairs(rules, single, progress).await?;
            }
        }
        Ok(())
    }
}
