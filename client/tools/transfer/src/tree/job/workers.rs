//! The pool of tasks that works on files, within limits on their number and memory.

use std::sync::Arc;

use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tracing::Instrument;
use wmall_client_store::Progress;
use wmall_proto::ErrorCode;
use wmall_tasks::SpawnBoxed;

use crate::error::TransferError;
use crate::tree::report::{FileOutcome, PassReport};

/// Maximum number of files in progress.
const MAX_CONCURRENT_FILES: usize = 256;

/// Memory budget for the files in progress, in bytes. A streamed file takes at most half of it.
const MEMORY_BUDGET_BYTES: u64 = 112 << 20;

/// Works on files concurrently, within the limits on files and memory.
pub(crate) struct FileWorkerPool {
    pub(crate) report: Arc<PassReport>,
    running: JoinSet<()>,
    memory: Arc<Semaphore>,
}

impl FileWorkerPool {
    pub(crate) fn new(report: Arc<PassReport>) -> Self {
        Self {
            report,
            running: JoinSet::new(),
            memory: Arc::new(Semaphore::new(MEMORY_BUDGET_BYTES as usize)),
        }
    }

    /// Waits for capacity, then starts the work on one file. `size` is `None` for work that the progress bar does
    /// not count. Fails if the pass has to stop.
    pub(crate) async fn start<
        F: Future<Output = Result<FileOutcome, TransferError>> + Send + 'static,
    >(
        &mut self,
        name: String,
        size: Option<u64>,
        work: impl FnOnce(String, Progress) -> F,
    ) -> Result<(), TransferError> {
        while self.running.len() >= MAX_CONCURRENT_FILES {
            self.join_one().await?;
        }
        // A small file is in memory twice: as read, and as a chunk.
        let bytes = size
            .unwrap_or(0)
            .saturating_mul(2)
            .min(MEMORY_BUDGET_BYTES / 2) as u32;
        let memory = self.memory.clone().acquire_many_owned(bytes).await;
        self.report.check_no_fatal_error()?;

        let report = self.report.clone();
        let meter = self.report.progress_callback();
        let work = work(name.clone(), meter.clone());
        let working = async move {
            report.record_file_outcome(name, work.await);
            if let Some(size) = size {
                report.count_file();
                meter(size);
            }
            drop(memory);
        };
        self.running.spawn_boxed(working.in_current_span());
        Ok(())
    }

    async fn join_one(&mut self) -> Result<(), TransferError> {
        let joined = self.running.join_next().await.transpose();
        joined
            .map(drop)
            .map_err(|error| TransferError::new(ErrorCode::Internal, error.to_string()))
    }

    /// Waits for all files in progress.
    pub(crate) async fn finish(&mut self) -> Result<(), TransferError> {
        while !self.running.is_empty() {
            self.join_one().await?;
        }
        self.report.check_no_fatal_error()
    }
}
