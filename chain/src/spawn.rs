//! Starts blocking work as one type of task.
//!
//! Tokio compiles its task machinery twice for each type of closure. Boxing the closure and its result leaves one type.

use std::any::Any;

use tokio::runtime::Handle;
use tokio::task::JoinError;

type Work = Box<dyn FnOnce() -> Box<dyn Any + Send> + Send>;

/// Like [`tokio::task::spawn_blocking`]. The work starts even if the result is never awaited.
pub(crate) fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> {
    blocking_on(Handle::current(), work)
}

/// Like [`blocking`], on the threads of another runtime.
#[expect(
    clippy::expect_used,
    reason = "the task returns the value that is boxed here"
)]
pub(crate) fn blocking_on<T: Send + 'static>(
    runtime: Handle,
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> {
    let work: Work = Box::new(|| Box::new(work()));
    let task = runtime.spawn_blocking(work);
    async {
        Ok(*task
            .await?
            .downcast()
            .expect("the result has the type of the work"))
    }
}
