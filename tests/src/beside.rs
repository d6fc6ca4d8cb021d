//! Validator processes that a test runs itself, in addition to those of a devnet.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::{wmall, wmall_binary_path};

/// Time limit for a validator to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(180);

/// A validator or gateway process that is killed on drop, unless it has already exited.
pub struct ExtraNode {
    child: Child,
    log: PathBuf,
}

impl ExtraNode {
    /// Initializes and starts a validator from a copy of the configuration `other`, with its own port and no
    /// RPC or operations endpoint. `change` may edit the copy before it is written to `config`.
    pub fn from_template(
        other: &Path,
        config: &Path,
        change: impl FnOnce(&mut toml::Table),
    ) -> Self {
        let mut raw: toml::Table = std::fs::read_to_string(other).unwrap().parse().unwrap();
        ["rpc", "ops"]
            .iter()
            .for_each(|section| drop(raw.remove(*section)));

        // Use the same address family as the other validators.
        let listen: std::net::SocketAddr = raw["listen"].as_str().unwrap().parse().unwrap();
        raw.insert(
            "listen".into(),
            std::net::SocketAddr::new(listen.ip(), 0).to_string().into(),
        );

        change(&mut raw);
        std::fs::write(config, raw.to_string()).unwrap();

        assert!(
            wmall(&[
                "validator",
                "init",
                "--config",
                &config.display().to_string()
            ])
            .status
            .success()
        );
        Self::run(config)
    }

    /// Starts a validator from this configuration. Its log is written next to the configuration.
    pub fn run(config: &Path) -> Self {
        Self::spawn(
            Command::new(wmall_binary_path())
                .args(["validator", "run", "--config"])
                .arg(config),
            config,
        )
    }

    /// Like [`Self::run`], for a gateway.
    pub fn start_gateway(config: &Path) -> Self {
        Self::spawn(
            Command::new(wmall_binary_path())
                .args(["gateway", "run", "--config"])
                .arg(config),
            config,
        )
    }

    /// Starts a validator with an injected fault.
    pub fn start_with_fault(config: &Path, fault: &[&str]) -> Self {
        Self::spawn(&mut crate::faulty_node::command(config, fault), config)
    }

    fn spawn(command: &mut Command, config: &Path) -> Self {
        let log = config.with_extension("log");
        let out = std::fs::File::create(&log).unwrap();

        command.stdin(Stdio::null());
        let child = command
            .stdout(out.try_clone().unwrap())
            .stderr(out)
            .spawn()
            .unwrap();
        Self { child, log }
    }

    /// Returns the validator's log so far.
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap()
    }

    /// Returns whether the validator has exited.
    pub fn has_exited(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    /// Waits for the validator to exit and returns its exit code.
    pub fn wait_for_exit_code(&mut self) -> i32 {
        assert!(
            crate::poll(EXIT_TIMEOUT, &mut || self.has_exited()),
            "it runs on: {}",
            self.log()
        );
        self.child.wait().unwrap().code().unwrap_or(-1)
    }
}

impl Drop for ExtraNode {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
