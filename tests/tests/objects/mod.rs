//! Tests of storing, reading, listing, removing and copying objects.

mod batches;
mod deletion;
mod directories;
mod erasure_coding;
pub(crate) mod lifecycle;
mod linearizability;
mod mirror;
mod real_data;
mod round_trip;
