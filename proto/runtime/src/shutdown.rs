//! Graceful shutdown through one cancellation token that every task watches. It is triggered by a signal, by
//! the exit of the parent process, or by the program that embeds the role.

use std::pin::Pin;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::supervisor;

/// A future that runs a server, such as a data node, until shutdown is requested or a fatal error
/// occurs.
pub type Running<E> = Pin<Box<dyn Future<Output = Result<(), E>> + Send>>;

/// Time that tasks may take to finish after shutdown is requested.
pub const GRACE: Duration = Duration::from_secs(10);

/// A shutdown token, shared by all tasks of a role.
#[derive(Debug, Clone, Default)]
pub struct Shutdown(CancellationToken);

impl Shutdown {
    /// Creates a token that has not been triggered.
    pub fn new() -> Self {
        Self::default()
    }

    /// Asks all tasks to stop.
    pub fn request(&self) {
        self.0.cancel();
    }

    /// Returns whether shutdown has been requested.
    pub fn is_requested(&self) -> bool {
        self.0.is_cancelled()
    }

    /// Waits until shutdown is requested.
    pub async fn requested(&self) {
        self.0.cancelled().await;
    }

    /// Runs `work` to completion, or returns `None` if shutdown is requested first.
    pub async fn or<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        self.0.run_until_cancelled(work).await
    }

    /// Requests shutdown on SIGTERM or SIGINT.
    pub fn on_signals(&self) -> std::io::Result<()> {
        let mut term = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;

        let token = self.clone();
        wmall_tasks::spawn(async move {
            tokio::select! {
                _ = term.recv() => {}
                _ = interrupt.recv() => {}
            }
            supervisor::stopping();
            token.request();
        });
        Ok(())
    }

    /// Requests shutdown when standard input reaches end of file. This detects the exit of the parent
    /// process, which closes its end of the pipe however it dies.
    pub fn on_stdin_closed(&self) {
        let token = self.clone();
        std::thread::spawn(move || {
            use std::io::Read;
            let mut sink = [0u8; 64];
            while matches!(std::io::stdin().read(&mut sink), Ok(n) if n > 0) {}
            token.request();
        });
    }
}
