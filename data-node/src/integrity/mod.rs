//! Integrity checks: scrubbing pieces, comparing placement groups with the metadata, and responding to
//! challenges.

pub(crate) mod challenge;
pub(crate) mod ranges;
pub(crate) mod scrub;
mod stripes;
