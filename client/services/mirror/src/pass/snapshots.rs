//! Orders a pass so that the destination never lists a snapshot whose blocks it lacks, or whose blocks lose their
//! retention first.

use std::collections::BTreeSet;
use std::future::ready;
use std::pin::pin;

use futures_util::{Stream, TryStreamExt, stream};
use wmall_snapshot::layout::{self, ObjectKind};

use super::{CopyProgress, Mirror};
use crate::listing::ListingEntryPair;
use crate::object::Result;
use crate::plan::PassRules;

const NAMES_PER_RENEWAL: usize = 256;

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
    /// Lists the blocks that the source has for the snapshots of `names`.
    fn list_blocks(&self, names: &BTreeSet<&str>) -> impl Stream<Item = Result<ListingEntryPair>> {
        self.list_both_sides().try_filter(|pair| {
            ready(owner(pair, ObjectKind::Block).is_some_and(|name| names.contains(name)))
        })
    }

    /// Protects the copy of a new snapshot for the destination's whole period, although most of its blocks are older.
    async fn renew_retention(&self, names: &BTreeSet<&str>) -> Result<()> {
        let Some(copy) = self.destination.cluster_bucket() else {
            return Ok(());
        };
        if !copy.client.has_renewable_retention(&copy.bucket).await? {
            return Ok(());
        }

        let mut batches = pin!(self.list_blocks(names).try_chunks(NAMES_PER_RENEWAL));
        while let Some(batch) = batches.try_next().await.map_err(|failed| failed.1)? {
            let originals = batch.into_iter().filter_map(|(original, _)| original);
            let current = originals.filter(|block| block.is_current);
            let blocks = current.map(|block| copy.prefixed_name(&block.name));

            let blocks = blocks.collect::<Result<_>>()?;
            copy.client
                .renew_retention(copy.bucket.clone(), blocks)
                .await?;
        }
        Ok(())
    }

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
            let blocks = self.list_blocks(&changed_names);
            let missed = blocks.try_filter(|pair| ready(is_missing(pair)));
            self.copy_pairs(rules, missed, progress).await?;
            self.renew_retention(&changed_names).await?;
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
