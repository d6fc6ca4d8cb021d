//! Uploads and downloads streams of files. The files run concurrently, which lets small ones share batches.

use std::collections::VecDeque;
use std::task::{Poll, ready};

use bytes::Bytes;
use futures_util::{FutureExt, Stream, StreamExt, stream};
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument;
use wmall_proto::RpcError;

use crate::{Client, ClientError, Download, PutOptions, PutSummary, Source};

/// Maximum number of files that were started but whose results were not yet taken.
const MAX_FILES_IN_FLIGHT: usize = 256;
/// No further upload starts while the uploads whose results were not yet taken total this many
/// bytes.
const MAX_BYTES_IN_FLIGHT: usize = 32 << 20;

impl Client {
    /// Uploads many files that are in memory, and yields one result per file, in input order.
    ///
    /// Each file is uploaded as by [`Client::put`], with its own options, and fails or succeeds alone. The
    /// uploads run concurrently, so two files for the same name commit in either order.
    ///
    /// `files` is read as the results are consumed, at most 256 files or 32 MiB ahead. Dropping the stream
    /// cancels the unfinished uploads; a file whose result was not yet yielded may already be committed.
    ///
    /// # Errors
    ///
    /// Each result can fail as [`Client::put`] does.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use wmall_client_store as wmall_client;
    /// use futures_util::{StreamExt, stream};
    /// use wmall_client::PutOptions;
    ///
    /// # async fn example(client: wmall_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut files = Vec::new();
    /// for height in 0..1000 {
    ///     let object = Some(("blocks".parse()?, format!("{height:08}").parse()?));
    ///     files.push((PutOptions { object, ..PutOptions::default() }, format!("block {height}")));
    /// }
    /// let mut results = client.put_many(stream::iter(files));
    /// while let Some(stored) = results.next().await {
    ///     println!("{}", stored?.id);
    /// }
    /// # Ok(()) }
    /// ```
    pub fn put_many<S, B>(
        &self,
        files: S,
    ) -> impl Stream<Item = Result<PutSummary, ClientError>> + Unpin + use<S, B>
    where
        S: Stream<Item = (PutOptions, B)>,
        B: Into<Bytes>,
    {
        let client = self.clone();
        spawn_ordered(files.map(move |(options, content)| {
            let client = client.clone();
            let content: Bytes = content.into();
            (content.len(), async move {
                client.put(&mut &content[..], &options).await
            })
        }))
    }

    /// Starts many downloads, and yields one result per source, in input order.
    ///
    /// Each source is opened as by [`Client::get`], and fails or succeeds alone. Files of up to 128 KiB are
    /// fetched in advance. A larger file is fetched when its [`Download`] is read.
    ///
    /// `sources` is read as the results are consumed, at most 256 files ahead.
    ///
    /// # Errors
    ///
    /// Each result can fail as [`Client::get`] does. Unreadable chunks are reported by [`Download::next`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use wmall_client_store as wmall_client;
    /// use futures_util::{StreamExt, stream};
    /// use wmall_client::Source;
    ///
    /// # async fn example(client: wmall_client::Client, sources: Vec<Source>)
    /// #     -> Result<(), Box<dyn std::error::Error>> {
    /// let mut downloads = client.get_many(stream::iter(sources));
    /// while let Some(download) = downloads.next().await {
    ///     let mut content = Vec::new();
    ///     download?.copy_to(&mut content, None).await?;
    /// }
    /// # Ok(()) }
    /// ```
    pub fn get_many<S>(
        &self,
        sources: S,
    ) -> impl Stream<Item = Result<Download, ClientError>> + Unpin + use<S>
    where
        S: Stream<Item = Source>,
    {
        let client = self.clone();
        spawn_ordered(sources.map(move |source| {
            let client = client.clone();
            let opening = async move {
                let mut download = client.get(&source, None).await?;
                download.prefetch().await;
                Ok(download)
            };
            (0, opening)
        }))
    }
}

/// Runs jobs as concurrent tasks, and yields their results in order. Each job comes with its size
/// in bytes. `MAX_FILES_IN_FLIGHT` and `MAX_BYTES_IN_FLIGHT` limit how many are started ahead.
fn spawn_ordered<T, F>(
    jobs: impl Stream<Item = (usize, F)>,
) -> impl Stream<Item = Result<T, ClientError>> + Unpin
where
    T: Send + 'static,
    F: Future<Output = Result<T, ClientError>> + Send + 'static,
{
    let mut jobs = Box::pin(jobs.fuse());
    let mut running = VecDeque::new();
    let mut bytes = 0;

    stream::poll_fn(move |context| {
        while running.len() < MAX_FILES_IN_FLIGHT
            && bytes < MAX_BYTES_IN_FLIGHT
            && let Poll::Ready(Some((size, job))) = jobs.poll_next_unpin(context)
        {
            bytes += size;
            running.push_back((
                size,
                AbortOnDropHandle::new(wmall_tasks::spawn(job.in_current_span())),
            ));
        }

        let Some((size, task)) = running.front_mut() else {
            return if jobs.is_done() {
                Poll::Ready(None)
            } else {
                Poll::Pending
            };
        };

        let result = ready!(task.poll_unpin(context));
        bytes -= *size;
        running.pop_front();
        Poll::Ready(Some(
            result.unwrap_or_else(|panic| Err(RpcError::internal(panic).into())),
        ))
    })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn results_are_ordered_and_read_ahead_is_bounded() {
        for (size, window) in [
            (1, MAX_FILES_IN_FLIGHT),
            (MAX_BYTES_IN_FLIGHT / 4, 4),
            (2 * MAX_BYTES_IN_FLIGHT, 1),
        ] {
            let started = Cell::new(0);
            let job = |n: usize| {
                started.set(n + 1);
                (size, async move {
                    for _ in 0..n % 7 {
                        tokio::task::yield_now().await;
                    }
                    Ok(n)
                })
            };

            let mut results = spawn_ordered(stream::iter(0..600).map(job));
            for n in 0..600 {
                assert_eq!(results.next().await.unwrap().unwrap(), n);
                assert_eq!(started.get(), (n + window).min(600));
            }
            assert!(results.next().await.is_none());
        }
    }
}
