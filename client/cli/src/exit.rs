//! User-facing errors, each with a stable code, a reason and a hint, and the process's exit codes.
//!
//! - 0: success
//! - 1: failure
//! - 2: invalid command line
//! - 3: health warning
//! - 4: health error
//! - 5: rejected as unsafe
//! - 6: timed out while the work continues
//! - 69: unreachable, 77: permission denied, 78: invalid configuration (all three from sysexits.h)
//! - 128 + N: terminated by signal N
//! - 141, with no message: stdout was closed, as with SIGPIPE

use std::fmt::Display;
use std::path::Path;
use std::process::ExitCode;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;
use wmall_proto::ErrorCode;
use wmall_traces::RequestTag;
use wmall_transfer::format_error_chain;

use crate::format::Format;

pub(crate) const EXIT_FAILED: u8 = 1;
pub(crate) const EXIT_USAGE: u8 = 2;
const EXIT_HEALTH_WARNING: u8 = 3;
pub(crate) const EXIT_HEALTH_ERROR: u8 = 4;
pub(crate) const EXIT_UNSAFE: u8 = 5;
pub(crate) const EXIT_STILL_RUNNING: u8 = 6;
pub(crate) const EXIT_UNREACHABLE: u8 = 69;
pub(crate) const EXIT_DENIED: u8 = 77;
pub(crate) const EXIT_BAD_CONFIG: u8 = 78;
/// Exit code for a closed stdout, which is what shells report for SIGPIPE.
pub(crate) const EXIT_STDOUT_CLOSED: u8 = exit_code_for_signal(13);

/// Returns the exit code that shells report for a process terminated by signal `number`.
pub(crate) const fn exit_code_for_signal(number: i32) -> u8 {
    128 + (number as u8 & 0x7f)
}

/// The error that a command failed with.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(rename = "Error")]
pub(crate) struct Failure {
    code: String,
    reason: String,
    /// The name of the ledger's result code, if an action failed or would fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<&'static str>,
    hint: String,
    exit: u8,
    /// Request id, which also appears in the nodes' logs and in the trace, if one was collected. Null if no
    /// request was sent or the error is local.
    request: Option<String>,
}

/// The result of a command, or of one of its steps.
pub(crate) type Outcome<T = ()> = Result<T, Failure>;

impl Failure {
    /// Creates an error with one of the exit codes above. Each area converts its errors with this.
    pub(crate) fn new(code: impl Into<String>, reason: impl Into<String>, exit: u8) -> Self {
        Self {
            code: code.into(),
            reason: reason.into(),
            hint: String::new(),
            exit,
            name: None,
            request: None,
        }
    }

    /// Sets the advice that is printed after `try:`.
    pub(crate) fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = hint.into();
        self
    }

    /// Sets the name of the ledger's result code.
    pub(crate) fn with_result_name(mut self, name: &'static str) -> Self {
        self.name = Some(name);
        self
    }

    /// Appends text to the reason.
    pub(crate) fn with_detail(mut self, detail: &str) -> Self {
        self.reason += detail;
        self
    }

    /// Replaces the hint if the failure has this code, or a ledger result of this name.
    pub(crate) fn hint_for(self, code: &str, hint: &str) -> Self {
        if self.code == code || self.name == Some(code) {
            self.hint(hint)
        } else {
            self
        }
    }

    /// Creates an error for a failure on this machine, such as an unreadable file.
    pub(crate) fn local(what: impl Display, why: &dyn std::error::Error) -> Self {
        Self::new(
            "local",
            format!("{what}: {}", format_error_chain(why)),
            EXIT_FAILED,
        )
    }

    /// Creates an error for a failed write to stdout.
    pub(crate) fn from_stdout_error(why: &std::io::Error) -> Self {
        match why.kind() {
            std::io::ErrorKind::BrokenPipe => {
                Self::new("stdout_closed", why.to_string(), EXIT_STDOUT_CLOSED)
            }
            _ => Self::local("cannot write to stdout", why),
        }
    }

    /// Creates an error for an invalid command line.
    pub(crate) fn usage(why: impl Display) -> Self {
        Self::new("usage", why.to_string(), EXIT_USAGE)
    }

    /// Creates an error for a configuration that refers to an unusable file or address.
    pub(crate) fn bad_config(file: &Path, why: &dyn std::error::Error) -> Self {
        Self::new(
            "bad_config",
            format!("{}: {}", file.display(), format_error_chain(why)),
            EXIT_BAD_CONFIG,
        )
    }

    /// Creates the error that reports health findings through the exit code.
    pub(crate) fn unhealthy(has_errors: bool, findings: usize) -> Self {
        let (code, exit) = if has_errors {
            ("health_error", EXIT_HEALTH_ERROR)
        } else {
            ("health_warning", EXIT_HEALTH_WARNING)
        };
        Self::new(
            code,
            format!("findings that need attention: {findings}"),
            exit,
        )
    }

    /// Creates a timeout error for a job or transaction that is still in progress.
    pub(crate) fn still_running(why: impl Into<String>) -> Self {
        Self::new("timeout", why, EXIT_STILL_RUNNING)
    }

    /// Creates a general failure (exit code 1) with the given error code.
    pub(crate) fn with_error_code(code: &str, why: impl Into<String>) -> Self {
        Self::new(code, why, EXIT_FAILED)
    }

    /// Creates an error for an operation that was rejected as unsafe.
    pub(crate) fn refused_as_unsafe(why: impl Into<String>) -> Self {
        Self::new(ErrorCode::Unsafe.as_str(), why, EXIT_UNSAFE)
    }

    /// Creates an error for a node that failed to initialise or stopped running.
    pub(crate) fn node_stopped(role: &str, why: &dyn std::error::Error) -> Self {
        Self::new(
            "node_stopped",
            format!("{role}: {}", format_error_chain(why)),
            EXIT_FAILED,
        )
    }

    pub(crate) fn exit_code(&self) -> u8 {
        self.exit
    }

    pub(crate) fn code(&self) -> &str {
        &self.code
    }

    /// Returns the reason, without the code or the hint.
    pub(crate) fn reason(&self) -> &str {
        &self.reason
    }

    /// Prints the error on stderr in the given output format, and returns the exit code.
    pub(crate) fn report(&self, format: Format) -> ExitCode {
        // The reader closed the pipe itself, so there is nothing to report.
        if self.exit == EXIT_STDOUT_CLOSED {
            return ExitCode::from(self.exit);
        }

        // Omit the request id for a local error, because no node has logged it.
        let is_local = self.code == "local" || [EXIT_USAGE, EXIT_BAD_CONFIG].contains(&self.exit);
        let request = RequestTag::sent()
            .filter(|_| !is_local)
            .map(|id| id.to_string());

        let Self {
            code,
            reason,
            hint,
            exit,
            ..
        } = self;
        match format {
            Format::Table => {
                eprintln!("error[{code}]: {reason}");
                if !hint.is_empty() {
                    eprintln!("  try: {hint}");
                }

                if let Some(request) =
                    request.filter(|_| ![EXIT_HEALTH_WARNING, EXIT_HEALTH_ERROR].contains(exit))
                {
                    eprintln!("  request: {request}");
                }
            }
            Format::Json | Format::Jsonl | Format::Yaml => {
                // A line of JSON is also valid YAML.
                eprintln!("{}", json!({ "error": Self { request, ..self.clone() } }));
            }
        }

        ExitCode::from(*exit)
    }
}
