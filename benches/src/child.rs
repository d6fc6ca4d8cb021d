//! Runs this program as a child process, in a role that a benchmark assigns.

use std::io::{BufRead, BufReader, Lines, Write};
use std::process::{ChildStdout, Command, Stdio};

use anyhow::{Context, Result};

/// A child process, which must exit when its stdin closes. Dropping this waits for it.
pub(crate) struct Child {
    process: std::process::Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Child {
    pub(crate) fn start(args: &[&str], environment: &[(&str, &str)]) -> Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command
            .args(args)
            .envs(environment.iter().copied())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut process = command.spawn()?;
        let lines = BufReader::new(process.stdout.take().context("no stdout")?).lines();
        Ok(Self { process, lines })
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Sends an empty line as a request, and returns the numbers in the response.
    pub(crate) fn request_measurements(&mut self) -> Result<Vec<f64>> {
        writeln!(self.process.stdin.as_mut().context("no stdin")?)?;
        Ok(serde_json::from_str(
            &self
                .lines
                .next()
                .context("a child process of the benchmark exited")??,
        )?)
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        // `wait` closes the child's stdin first.
        let _ = self.process.wait();
    }
}

/// Runs in the child: responds to each line of stdin with the result of `numbers`, until stdin closes.
pub(crate) fn serve_requests(mut numbers: impl FnMut() -> Result<Vec<f64>>) -> Result<()> {
    for _ in std::io::stdin().lines() {
        println!("{}", serde_json::to_string(&numbers()?)?);
    }
    Ok(())
}
