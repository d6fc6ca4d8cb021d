//! Processes a long list with bounded concurrency.

use std::io;

use tokio::task::JoinSet;
use wmall_tasks::SpawnBoxed;

use super::source::snapshot_error;
use crate::error::TransferError;

/// Runs `start` for every item, at most `limit` at a time, and passes each result to `finish`. The first error
/// cancels the rest.
pub(super) async fn for_each_concurrent<
    I,
    T: Send + 'static,
    F: Future<Output = Result<T, TransferError>> + Send + 'static,
>(
    items: impl Iterator<Item = io::Result<I>>,
    limit: usize,
    start: impl Fn(I) -> F,
    mut finish: impl FnMut(T) -> Result<(), TransferError>,
) -> Result<(), TransferError> {
    let mut items = items.fuse();
    let mut running = JoinSet::new();
    loop {
        while running.len() < limit
            && let Some(item) = items.next()
        {
            running.spawn_boxed(start(item.map_err(snapshot_error)?));
        }

        let Some(joined) = running.join_next().await else {
            return Ok(());
        };
        finish(joined.map_err(|error| {
            TransferError::local_io_error("a task of the migration failed", &error)
        })??)?;
    }
}
