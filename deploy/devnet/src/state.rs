//! The state file, `devnet.json`, which lists a devnet's nodes and their process ids. Commands may run
//! concurrently, so each updates the file under a lock and changes only the entry of its own node.

use std::fs::{self, File};
use std::io::Write;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_proto::{Address, NodeName};
use wmall_runtime::OutFile;

use crate::error::{DevnetError, io_error_at};
use crate::layout::NodeKind;

const STATE_FILE: &str = "devnet.json";
const LOCK_FILE: &str = "devnet.lock";
/// Timeout for acquiring the lock. It is long because `down` holds the lock while the nodes stop.
const LOCK_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between attempts to acquire the lock.
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// A node's entry in the devnet's state file.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct NodeEntry {
    /// Name of the node.
    pub name: NodeName,
    /// The node's role and role-specific settings.
    #[serde(flatten)]
    pub kind: NodeKind,
    /// Address at which the node accepts cluster traffic.
    pub address: Address,
    /// Address of the node's operations HTTP endpoint.
    pub ops: SocketAddr,
    /// Process id from the node's most recent start; 0 if it was never started.
    pub pid: u32,
}

/// Contents of the state file.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub(crate) struct State {
    version: u32,
    pub(crate) nodes: Vec<NodeEntry>,
}

impl State {
    pub(crate) fn new(nodes: Vec<NodeEntry>) -> Self {
        Self { version: 1, nodes }
    }

    /// Reads the state file in a devnet's directory.
    pub(crate) fn read(directory: &Path) -> Result<Self, DevnetError> {
        let path = directory.join(STATE_FILE);
        let Ok(text) = fs::read(&path) else {
            return Err(DevnetError::Missing(directory.display().to_string()));
        };
        serde_json::from_slice(&text)
            .map_err(|e| DevnetError::Plan(format!("{} is damaged: {e}", path.display())))
    }
}

/// Exclusive lock on a devnet's state file.
#[derive(Debug)]
pub(crate) struct StateLock {
    directory: PathBuf,
    _lock: File,
}

impl StateLock {
    /// Acquires the lock of a devnet's directory, waiting if necessary. The directory must exist.
    pub(crate) fn take(directory: &Path) -> Result<Self, DevnetError> {
        let path = directory.join(LOCK_FILE);
        let deadline = Instant::now() + LOCK_TIMEOUT;
        loop {
            let file = File::options()
                .create(true)
                .truncate(false)
                .write(true)
                .open(&path);
            let file = file.map_err(io_error_at(&path))?;
            match flock(&file, FlockOperation::NonBlockingLockExclusive) {
                // If `down` unlinked the lock file after it was opened, the lock protects nothing. Retry in
                // that case.
                Ok(()) if file.metadata().map_err(io_error_at(&path))?.nlink() > 0 => {
                    return Ok(Self {
                        directory: directory.to_path_buf(),
                        _lock: file,
                    });
                }
                Ok(()) => continue,
                Err(Errno::WOULDBLOCK | Errno::INTR) if Instant::now() < deadline => {}
                Err(Errno::WOULDBLOCK) => {
                    let why = format!(
                        "timed out after a minute waiting for another devnet command to release {}",
                        path.display()
                    );
                    return Err(DevnetError::Plan(why));
                }
                Err(error) => return Err(io_error_at(&path)(error.into())),
            }

            std::thread::sleep(LOCK_RETRY_INTERVAL);
        }
    }

    /// Returns whether the state file exists.
    pub(crate) fn exists(&self) -> bool {
        self.directory.join(STATE_FILE).exists()
    }

    pub(crate) fn read(&self) -> Result<State, DevnetError> {
        State::read(&self.directory)
    }

    pub(crate) fn write(&self, state: &State) -> Result<(), DevnetError> {
        let path = self.directory.join(STATE_FILE);
        let text = serde_json::to_vec_pretty(state).unwrap_or_default();
        let written = OutFile::create(&path).and_then(|mut out| {
            out.file().write_all(&text)?;
            out.publish()
        });
        written.map_err(io_error_at(&path))
    }

    /// Replaces one node's entry in the state file, and returns the updated state.
    pub(crate) fn update_node(&self, entry: &NodeEntry) -> Result<State, DevnetError> {
        let mut state = self.read()?;
        state
            .nodes
            .iter_mut()
            .filter(|n| n.name == entry.name)
            .for_each(|n| n.clone_from(entry));
        self.write(&state)?;
        Ok(state)
    }

    /// Removes the state file. Without it the directory no longer counts as a devnet, whatever else remains.
    pub(crate) fn remove_state(&self) -> Result<(), DevnetError> {
        let path = self.directory.join(STATE_FILE);
        fs::remove_file(&path).map_err(io_error_at(&path))
    }

    /// Removes the lock file and releases the lock.
    pub(crate) fn remove(self) {
        let _ = fs::remove_file(self.directory.join(LOCK_FILE));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data_node_entry(name: &str, pid: u32) -> NodeEntry {
        let ops: SocketAddr = "127.0.0.1:1".parse().unwrap();
        let zone = "z".parse().unwrap();
        let name = NodeName::new(name).unwrap();
        NodeEntry {
            name,
            kind: NodeKind::DataNode { zone },
            address: ops.into(),
            ops,
            pid,
        }
    }

    #[test]
    fn concurrent_commands_lose_no_pid() {
        let folder = tempfile::tempdir().unwrap();
        let names: Vec<String> = (1..=8).map(|i| format!("data-{i}")).collect();
        let state = State::new(names.iter().map(|n| data_node_entry(n, 0)).collect());
        StateLock::take(folder.path())
            .unwrap()
            .write(&state)
            .unwrap();

        std::thread::scope(|scope| {
            for (i, name) in names.iter().enumerate() {
                let folder = folder.path();
                scope.spawn(move || {
                    let lock = StateLock::take(folder).unwrap();
                    lock.update_node(&data_node_entry(name, 100 + i as u32))
                        .unwrap();
                });
            }
        });

        let pids: Vec<u32> = State::read(folder.path())
            .unwrap()
            .nodes
            .iter()
            .map(|n| n.pid)
            .collect();
        assert_eq!(pids, (100..108).collect::<Vec<_>>());
    }

    #[test]
    fn waiting_command_finds_no_devnet_after_down() {
        let folder = tempfile::tempdir().unwrap();
        let lock = StateLock::take(folder.path()).unwrap();
        lock.write(&State::new(vec![data_node_entry("data-1", 1)]))
            .unwrap();

        let waiting = std::thread::spawn({
            let folder = folder.path().to_path_buf();
            move || {
                StateLock::take(&folder)
                    .unwrap()
                    .update_node(&data_node_entry("data-1", 2))
                    .map(|_| ())
            }
        });

        lock.remove_state().unwrap();
        lock.remove();
        assert!(matches!(
            waiting.join().unwrap(),
            Err(DevnetError::Missing(_))
        ));
        assert!(!folder.path().join(STATE_FILE).exists());
    }
}
