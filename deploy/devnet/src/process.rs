//! Starts, finds and signals node processes. Pids are reused, so a process counts as a node only if its
//! command line contains that node's configuration path.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::error::{DevnetError, io_error_at};

/// Parameters for starting a node's process.
pub(crate) struct LaunchSpec<'a> {
    pub(crate) binary: &'a Path,
    pub(crate) command: &'a str,
    pub(crate) config: PathBuf,
    pub(crate) options: Vec<String>,
    pub(crate) log: PathBuf,
    /// Whether the process exits when its parent does.
    pub(crate) tied: bool,
}

impl LaunchSpec<'_> {
    /// Starts the process. If `tied` is set, dropping the returned `Child` makes it exit.
    pub(crate) fn start(&self) -> Result<Child, DevnetError> {
        use std::os::unix::process::CommandExt;

        if let Some(directory) = self.log.parent() {
            fs::create_dir_all(directory).map_err(io_error_at(directory))?;
        }
        let log = File::options()
            .create(true)
            .append(true)
            .open(&self.log)
            .map_err(io_error_at(&self.log))?;
        let errors = log.try_clone().map_err(io_error_at(&self.log))?;

        let mut command = Command::new(self.binary);
        command
            .arg(self.command)
            .arg("run")
            .arg("--config")
            .arg(&self.config)
            .args(&self.options);
        if self.tied {
            command.arg("--exit-with-parent").stdin(Stdio::piped());
        } else {
            command.stdin(Stdio::null());
        }

        // Use a separate process group, so that Ctrl-C reaches only the parent, which then stops the nodes
        // cleanly.
        command.stdout(log).stderr(errors).process_group(0);
        command.spawn().map_err(io_error_at(self.binary))
    }
}

/// Returns whether process `pid` is running and was started with `config`.
pub(crate) fn is_running(pid: u32, config: &Path) -> bool {
    // A zombie has an empty command line.
    fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| has_argument(&line, config))
}

/// Returns whether a NUL-separated command line has `config` as an argument.
fn has_argument(line: &[u8], config: &Path) -> bool {
    line.split(|&b| b == 0)
        .any(|arg| arg == config.as_os_str().as_encoded_bytes())
}

/// Sends a signal to process `pid`, if it is still running with `config`.
pub(crate) fn signal(pid: u32, config: &Path, signal: Signal) {
    if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw)
        && is_running(pid.as_raw_nonzero().get() as u32, config)
    {
        // Ignore errors: the process may have exited since the check.
        let _ = kill_process(pid, signal);
    }
}

/// Returns whether the process has fully exited and released its sockets and locks. An exiting process loses
/// its command line before it closes its files.
fn has_exited(pid: u32, config: &Path) -> bool {
    let Ok(stat) = fs::read_to_string(format!("/proc/{pid}/stat")) else {
        return true;
    };

    // The state follows the process name, which is in parentheses and may contain any character.
    let state = stat
        .rsplit_once(") ")
        .and_then(|(_, rest)| rest.chars().next());
    let Ok(line) = fs::read(format!("/proc/{pid}/cmdline")) else {
        return true;
    };

    // The main thread may exit before the others, which keep the files open.
    let threads = fs::read_dir(format!("/proc/{pid}/task")).map_or(0, Iterator::count);
    // The process is gone if it is a zombie without other threads, or if another program has reused
    // its pid. An empty command line proves neither, since files may still be open. Both tests of
    // `line` use the same read, because it can become empty at any moment.
    (matches!(state, Some('Z' | 'X')) && threads <= 1)
        || (!line.is_empty() && !has_argument(&line, config))
}

/// Waits until the process has fully exited. Returns false on timeout.
pub(crate) fn wait_for_exit(pid: u32, config: &Path, limit: Duration) -> bool {
    let deadline = Instant::now() + limit;
    while !has_exited(pid, config) {
        if Instant::now() >= deadline {
            return false;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    true
}
