//! Decides what `--delete` may remove.
//!
//! The removals are planned before anything is copied. A file that is renamed meanwhile is therefore either copied under
//! its new name, or kept under its old one.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use wmall_proto::ErrorCode;

use super::compare::{AncestorSet, LocalAndRemoteEntry, MergedListing};
use super::job::{Direction, TransferJob};
use super::walk::LocalEntry;
use crate::error::TransferError;

/// Number of removals that the default limit always allows.
const MIN_DEFAULT_DELETE_LIMIT: u64 = 10;

/// The maximum number of files that one pass may remove.
#[derive(Debug, Clone, Copy)]
pub enum DeleteLimit {
    /// Half of the destination's files, but at least `MIN_DEFAULT_DELETE_LIMIT`.
    Default,
    Files(u64),
    Percent(u64),
}

impl DeleteLimit {
    /// Parses a number of files, or a percentage.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let limit = match text.strip_suffix('%') {
            Some(percent) => percent
                .parse()
                .ok()
                .filter(|percent| *percent <= 100)
                .map(Self::Percent),
            None => text.parse().ok().map(Self::Files),
        };
        limit.ok_or("give a number of files, or a share from 0% to 100%")
    }

    fn max_removals(self, total: u64) -> u64 {
        match self {
            Self::Default => MIN_DEFAULT_DELETE_LIMIT.max(total / 2),
            Self::Files(count) => count,
            Self::Percent(percent) => total * percent / 100,
        }
    }
}

/// The names that exist only in the destination, as 64-bit hashes.
#[derive(Default)]
pub(super) struct PlannedRemovals {
    hasher: RandomState,
    names: HashSet<u64>,
    /// Number of names in the destination.
    total: u64,
}

impl PlannedRemovals {
    /// Finds the names that exist only in the destination. As a safeguard, fails if there are such
    /// names and the source has no content at all.
    pub(super) async fn plan(
        job: &Arc<TransferJob>,
        direction: Direction,
    ) -> Result<Self, TransferError> {
        let mut plan = Self::default();
        let mut comparison = MergedListing::new(job);
        let mut has_content = false;
        // Nothing is known about the files below an unreadable directory or a symbolic link, so their objects stay.
        let mut unknown = AncestorSet::default();

        while let Some(LocalAndRemoteEntry {
            name,
            local,
            remote,
        }) = comparison.next().await?
        {
            plan.total += u64::from(if direction == Direction::Upload {
                remote.is_some()
            } else {
                local.is_some()
            });

            match (direction, local, remote) {
                (_, Some(LocalEntry::Failed(failure)), _) if name.is_empty() => {
                    return Err(failure);
                }
                (Direction::Upload, Some(LocalEntry::File(stamp)), _) => {
                    has_content |= stamp.size > 0
                }
                (Direction::Upload, Some(_), _) => unknown.add(&name),
                (Direction::Upload, None, _) if unknown.ancestor_of(&name).is_some() => {}
                (Direction::Download, _, Some(object)) => has_content |= object.size > 0,
                (Direction::Upload, None, _)
                | (Direction::Download, Some(LocalEntry::File(_)), None) => {
                    plan.names.insert(plan.hasher.hash_one(name.as_str()));
                }
                (Direction::Download, _, None) => {}
            }
        }

        if !has_content && !plan.is_empty() {
            return Err(TransferError::new(ErrorCode::Unsafe,
                "the source has no content, so --delete would remove everything; nothing was changed",
            )
            .with_hint("check the path or prefix, and that the disk is mounted"));
        }
        Ok(plan)
    }

    pub(super) fn check_within_limit(&self, limit: DeleteLimit) -> Result<(), TransferError> {
        let count = self.names.len() as u64;
        let allowed = limit.max_removals(self.total);
        if count <= allowed {
            return Ok(());
        }

        let reason = format!(
            "--delete would remove {count} of {} files, but the limit is {allowed}; nothing was removed",
            self.total
        );
        Err(
            TransferError::new(ErrorCode::Unsafe, reason).with_hint(format!(
                "check that every disk is mounted; if this is intended, use --max-delete {count}"
            )),
        )
    }

    pub(super) fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    pub(super) fn includes(&self, name: &str) -> bool {
        self.names.contains(&self.hasher.hash_one(name))
    }
}
