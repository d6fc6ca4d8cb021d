//! Comparisons with other storage systems, which `make bench` installs.

pub(crate) mod ceph;
pub(crate) mod chart;
#[cfg(feature = "ledger")]
pub(crate) mod garage;
pub(crate) mod https;
pub(crate) mod minio;
pub(crate) mod s3;

use std::fs::File;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::net::sockopt::set_tcp_nodelay;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

/// Time limit for a system to start.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Finds a program in `PATH`.
pub(crate) fn find_program(name: &str) -> Option<PathBuf> {
    std::env::split_paths(&std::env::var_os("PATH")?)
        .map(|dir| dir.join(name))
        .find(|path| path.is_file())
}

/// Returns the first line that `program` prints when run with `argument`.
fn version(program: &Path, argument: &str) -> Result<String> {
    let output = Command::new(program).arg(argument).output()?;
    Ok(String::from_utf8_lossy(&output.stdout)
        .lines()
        .next()
        .unwrap_or_default()
        .to_owned())
}

fn run_to_end(command: &mut Command) -> Result<()> {
    let output = command
        .output()
        .with_context(|| format!("cannot start {command:?}"))?;
    ensure!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

/// Child processes that are killed on drop.
#[derive(Default)]
pub(crate) struct Processes(pub(crate) Vec<Child>);

impl Processes {
    /// Starts a process with its output redirected to `log`.
    fn start(&mut self, command: &mut Command, log: &Path) -> Result<()> {
        let log = File::create(log)?;
        let child = command.stdout(log.try_clone()?).stderr(log).spawn();
        self.0
            .push(child.with_context(|| format!("cannot start {command:?}; run `make peers`"))?);
        Ok(())
    }

    /// Sets `TCP_NODELAY` on every TCP socket of the processes. Connections that they accept later inherit it.
    fn disable_nagle(&self) -> Result<()> {
        for child in &self.0 {
            let process = pidfd_open(Pid::from_child(child), PidfdFlags::empty())?;
            let mut sockets = 0;
            for entry in std::fs::read_dir(format!("/proc/{}/fd", child.id()))? {
                let number = entry?.file_name().to_string_lossy().parse()?;
                let copy = pidfd_getfd(&process, number, PidfdGetfdFlags::empty());
                sockets += usize::from(copy.and_then(|copy| set_tcp_nodelay(copy, true)).is_ok());
            }
            ensure!(
                sockets > 0,
                "cannot set TCP_NODELAY in process {}",
                child.id()
            );
        }
        Ok(())
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        for child in &mut self.0 {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Returns `N` ports that were free at the time of the call.
fn free_ports<const N: usize>() -> Result<[u16; N]> {
    let bound: Vec<TcpListener> = (0..N)
        .map(|_| TcpListener::bind("127.0.0.1:0"))
        .collect::<Result<_, _>>()?;
    let mut ports = [0; N];
    for (port, listener) in ports.iter_mut().zip(&bound) {
        *port = listener.local_addr()?.port();
    }
    Ok(ports)
}

/// Retries `attempt` until it succeeds or `START_TIMEOUT` elapses.
pub(crate) async fn retry_until_ok<T, F: Future<Output = Result<T>>>(
    mut attempt: impl FnMut() -> F,
) -> Result<T> {
    let started = Instant::now();
    loop {
        match attempt().await {
            Ok(value) => return Ok(value),
            Err(error) if started.elapsed() > START_TIMEOUT => return Err(error),
            Err(_) => tokio::time::sleep(Duration::from_millis(200)).await,
        }
    }
}
