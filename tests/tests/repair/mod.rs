//! Tests that the store finds and rebuilds lost pieces and lost metadata.

mod backfill;
mod failure_during_backfill;
mod metadata_rebuild;
mod scrub;
