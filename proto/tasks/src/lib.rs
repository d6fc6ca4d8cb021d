//! Spawns boxed Tokio tasks. This crate is internal and unstable: any release may change it.
//!
//! Tokio compiles its task machinery again for each type of future or closure. Boxing leaves one
//! type of task for each result type, and one for all blocking work.

use std::any::Any;
use std::pin::Pin;

use tokio::runtime::Handle;
use tokio::task::{AbortHandle, JoinError, JoinHandle, JoinSet};

type BoxedTask<T> = Pin<Box<dyn Future<Output = T> + Send>>;
type BlockingWork = Box<dyn FnOnce() -> Box<dyn Any + Send> + Send>;

/// Like [`tokio::spawn`].
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(Box::pin(task) as BoxedTask<T>)
}

/// Adds boxed tasks to a [`JoinSet`].
pub trait SpawnBoxed<T> {
    /// Like [`JoinSet::spawn`].
    fn spawn_boxed(&mut self, task: impl Future<Output = T> + Send + 'static) -> AbortHandle;
}

impl<T: Send + 'static> SpawnBoxed<T> for JoinSet<T> {
    fn spawn_boxed(&mut self, task: impl Future<Output = T> + Send + 'static) -> AbortHandle {
        self.spawn(Box::pin(task) as BoxedTask<T>)
    }
}

/// Like [`tokio::task::spawn_blocking`]. The work starts even if the result is never awaited.
pub fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> {
    blocking_on(Handle::current(), work)
}

/// Like [`blocking`], on the threads of another runtime.
#[expect(
    clippy::expect_used,
    reason = "the task returns the value that is boxed here"
)]
pub fn blocking_on<T: Send + 'static>(
    runtime: Handle,
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> {
    let task = start_blocking(&runtime, Box::new(|| Box::new(work())));
    async {
        Ok(*task
            .await?
            .downcast()
            .expect("the result has the type of the work"))
    }
}

/// Spawns `work`. This function is not generic, so Tokio's code for blocking tasks is compiled only
/// once.
fn start_blocking(runtime: &Handle, work: BlockingWork) -> JoinHandle<Box<dyn Any + Send>> {
    runtime.spawn_blocking(work)
}
