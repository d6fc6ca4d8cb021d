//! Validators beside those of a devnet.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::{binary, wmall};

/// How long one may take to end.
const LIMIT: Duration = Duration::from_secs(180);

/// A validator that runs until this is dropped, or until it ends itself.
pub struct Beside {
    child: Child,
    log: PathBuf,
}

impl Beside {
    /// Makes and starts a validator like another one, on a port of its own and without those for users and
    /// operators. `change` has its configuration before that is written.
    pub fn like(other: &Path, config: &Path, change: impl FnOnce(&mut toml::Table)) -> Self {
        let mut raw: toml::Table = std::fs::read_to_string(other).unwrap().parse().unwrap();
        ["rpc", "ops"].iter().for_each(|section| drop(raw.remove(*section)));
        // Of the same kind as the others.
        let listen: std::net::SocketAddr = raw["listen"].as_str().unwrap().parse().unwrap();
        raw.insert("listen".into(), std::net::SocketAddr::new(listen.ip(), 0).to_string().into());
        change(&mut raw);
        std::fs::write(config, raw.to_string()).unwrap();
        assert!(wmall(&["validator", "init", "--config", &config.display().to_string()]).status.success());
        Self::run(config)
    }

    /// Starts the validator of this configuration. Its log is beside that.
    pub fn run(config: &Path) -> Self {
        Self::spawn(Command::new(binary()).args(["validator", "run", "--config"]).arg(config), config)
    }

    /// Starts it with a fault. `program` is the test's `CARGO_BIN_EXE_byzantine_node`.
    pub fn faulty(program: &str, config: &Path, fault: &[&str]) -> Self {
        Self::spawn(Command::new(program).arg(config).args(fault), config)
    }

    fn spawn(command: &mut Command, config: &Path) -> Self {
        let log = config.with_extension("log");
        let out = std::fs::File::create(&log).unwrap();
        command.stdin(Stdio::null());
        let child = command.stdout(out.try_clone().unwrap()).stderr(out).spawn().unwrap();
        Self { child, log }
    }

    /// All that it has said.
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap()
    }

    /// Whether it has ended by itself.
    pub fn has_ended(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    /// Its exit code, once it has ended.
    pub fn code(&mut self) -> i32 {
        let deadline = Instant::now() + LIMIT;
        loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                return status.code().unwrap_or(-1);
            }
            assert!(Instant::now() < deadline, "it runs on: {}", self.log());
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

impl Drop for Beside {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
