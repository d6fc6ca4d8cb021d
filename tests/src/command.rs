//! Runs the `wmall` program, and checks how it fails.

use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

/// Returns the path of the binary under test: the one that Cargo has just built, unless `WMALL_BIN`
/// names another.
pub fn wmall_binary_path() -> PathBuf {
    let path = ["WMALL_BIN", "CARGO_BIN_EXE_wmall"]
        .into_iter()
        .find_map(std::env::var_os);
    path.expect("run the tests with `cargo test` or `cargo nextest run`")
        .into()
}

/// Runs `wmall` to completion.
pub fn wmall(args: &[&str]) -> Output {
    Command::new(wmall_binary_path())
        .args(args)
        .stdin(Stdio::null())
        .output()
        .expect("wmall does not start")
}

/// The output of a failed command.
#[derive(Debug)]
pub struct FailedCommand {
    /// Exit code, or -1 if a signal killed the command.
    pub exit: i32,
    /// Captured standard output.
    pub stdout: String,
    /// Captured standard error.
    pub stderr: String,
}

impl FailedCommand {
    pub(super) fn of(output: Output, args: &[&str]) -> Self {
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(
            !output.status.success(),
            "wmall {args:?} succeeded: {stdout}"
        );

        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        Self {
            exit: output.status.code().unwrap_or(-1),
            stdout,
            stderr,
        }
    }

    /// Asserts the exit code and the stable error code.
    pub fn expect(&self, exit: i32, code: &str) -> &Self {
        assert_eq!(self.exit, exit, "{}", self.stderr);
        assert!(
            self.stderr.contains(&format!("error[{code}]")),
            "not {code}: {}",
            self.stderr
        );
        self
    }
}

/// Runs `wmall` and expects it to fail.
pub fn wmall_fails(args: &[&str]) -> FailedCommand {
    FailedCommand::of(wmall(args), args)
}
