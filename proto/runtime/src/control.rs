//! Sends commands to a running process through a Unix socket in its data directory. File permissions on the
//! socket decide who may send them.
//!
//! A command is one line of text. The response starts with `ok` or `failed`, followed by human-readable text.

use std::fs::{File, Permissions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixListener;
use tokio::sync::Semaphore;
use wmall_tasks::SpawnBoxed;

const SOCKET_FILE_NAME: &str = "control";
/// Maximum number of commands handled concurrently.
const MAX_CONCURRENT_COMMANDS: usize = 4;
const MAX_COMMAND_BYTES: u64 = 4096;
/// Time limit for a caller to send its command. Also the delay after a failed `accept`.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);

/// The result of a command: text for the operator, or the reason it failed.
pub type Answer = Result<String, String>;
/// A future that resolves to the result of a command.
pub type Answering = Pin<Box<dyn Future<Output = Answer> + Send>>;

/// An error from sending a command to a running process.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    /// No process is listening on this directory's control socket.
    #[error("no process is running in {0}")]
    NotRunning(String),
    /// The process rejected the command, or the command failed.
    #[error("{0}")]
    Refused(String),
    /// A socket error or a timeout.
    #[error("no response from the process: {0}")]
    Io(#[from] io::Error),
}

/// Opens the directory and returns a socket path through its descriptor in `/proc/self/fd`. A socket path is
/// limited to 108 bytes, and the directory's own path may be longer.
fn socket_path(directory: &Path) -> io::Result<(File, PathBuf)> {
    let directory = File::open(directory)?;
    let path = format!("/proc/self/fd/{}/{SOCKET_FILE_NAME}", directory.as_raw_fd());
    Ok((directory, path.into()))
}

/// Sends a command to the process that has locked `folder`, and waits up to `limit` for the response.
pub fn command(folder: &Path, line: &str, limit: Duration) -> Result<String, ControlError> {
    let (_open, path) = socket_path(folder)?;
    let mut stream = UnixStream::connect(path).map_err(|error| match error.kind() {
        ErrorKind::NotFound | ErrorKind::ConnectionRefused => {
            ControlError::NotRunning(folder.display().to_string())
        }
        _ => error.into(),
    })?;

    stream.set_read_timeout(Some(limit))?;
    stream.write_all(format!("{line}\n").as_bytes())?;

    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    match answer.split_once(' ') {
        Some(("ok", text)) => Ok(text.to_string()),
        Some(("failed", why)) => Err(ControlError::Refused(why.to_string())),
        _ => Err(io::Error::from(ErrorKind::UnexpectedEof).into()),
    }
}

/// The control socket of a process that holds the lock on its data directory.
pub struct Control(UnixListener);

impl Control {
    /// Creates the control socket in `folder`, accessible only to its owner.
    pub fn bind(folder: &Path) -> io::Result<Self> {
        let (_open, path) = socket_path(folder)?;
        // Remove the socket left by the previous process.
        match std::fs::remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }

        let listener = UnixListener::bind(&path)?;
        std::fs::set_permissions(&path, Permissions::from_mode(0o600))?;
        Ok(Self(listener))
    }

    /// Serves commands with `answer` until the returned future is dropped.
    pub async fn serve(self, answer: impl Fn(String) -> Answering + Send + Sync + 'static) {
        let permits = Arc::new(Semaphore::new(MAX_CONCURRENT_COMMANDS));
        let answer = Arc::new(answer);
        let mut handlers = tokio::task::JoinSet::new();

        loop {
            let Ok(permit) = permits.clone().acquire_owned().await else {
                return;
            };
            let stream = match self.0.accept().await {
                Ok((stream, _)) => stream,
                Err(error) => {
                    tracing::warn!(
                        name: "a_command_could_not_be_heard",
                        %error,
                        "failed to accept a connection on the control socket"
                    );
                    tokio::time::sleep(COMMAND_TIMEOUT).await;
                    continue;
                }
            };

            while handlers.try_join_next().is_some() {}
            let answer = answer.clone();
            handlers.spawn_boxed(async move {
                let (read, mut write) = stream.into_split();
                let mut line = String::new();
                let mut lines = BufReader::new(read.take(MAX_COMMAND_BYTES));
                let received =
                    tokio::time::timeout(COMMAND_TIMEOUT, lines.read_line(&mut line)).await;
                if matches!(received, Ok(Ok(read)) if read > 0) {
                    let text = match answer(line.trim().to_string()).await {
                        Ok(text) => format!("ok {text}"),
                        Err(why) => format!("failed {why}"),
                    };
                    // A write error means that the caller has disconnected.
                    let _ = write.write_all(text.as_bytes()).await;
                }
                drop(permit);
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn commands_work_under_a_long_directory_path() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("long".repeat(50));
        std::fs::create_dir(&directory).unwrap();
        let ask = |line: &'static str| {
            let directory = directory.clone();
            tokio::task::spawn_blocking(move || command(&directory, line, COMMAND_TIMEOUT))
        };
        assert!(matches!(
            ask("x").await.unwrap(),
            Err(ControlError::NotRunning(_))
        ));

        for _ in 0..2 {
            let control = Control::bind(&directory).unwrap();
            let serving = tokio::spawn(control.serve(|line| {
                Box::pin(async move {
                    if line == "go" {
                        Ok("done".into())
                    } else {
                        Err(format!("no {line}"))
                    }
                })
            }));

            assert_eq!(ask("go").await.unwrap().unwrap(), "done");
            assert!(
                matches!(ask("stop").await.unwrap(), Err(ControlError::Refused(why)) if why == "no stop")
            );

            serving.abort();
            let _ = serving.await;
            assert!(matches!(
                ask("go").await.unwrap(),
                Err(ControlError::NotRunning(_))
            ));
        }
    }
}
