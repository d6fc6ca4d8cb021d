//! Failures as the user sees them: a stable code, why, and what to try; and the exit codes.
//!
//! 0 ok, 1 failed, 2 usage, 3 health warning, 4 health error, 5 unsafe and refused, 6 timed out while the
//! work goes on, 69 unreachable, 77 denied, 78 bad config (the last three from sysexits.h). 128 and a number:
//! ended by that signal; 141 with nothing said, as by SIGPIPE: nobody reads stdout any more.

use std::fmt::Display;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, UNIX_EPOCH};

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;
use wmall_chain_api::Hex;
use wmall_client::{ChainError, ClientError, SendError};
use wmall_devnet::DevnetError;
use wmall_metadata_node::{InitError, RecoverError, RunError, SurvivorError};
use wmall_proto::release::MIGRATE_HINT;
use wmall_proto::{ErrorCode, RpcError};
use wmall_runtime::{ConfigError, FolderError};
use wmall_traces::RequestTag;
use wmall_transport::JoinError;

use crate::format::Format;

const FAILED: u8 = 1;
const USAGE: u8 = 2;
const WARNINGS: u8 = 3;
const ERRORS: u8 = 4;
const UNSAFE: u8 = 5;
const GOES_ON: u8 = 6;
const UNREACHABLE: u8 = 69;
const DENIED: u8 = 77;
const BAD_CONFIG: u8 = 78;
/// As shells show a process that SIGPIPE ended.
pub(crate) const STDOUT_CLOSED: u8 = by_signal(13);

/// As shells show a process that this signal ended.
pub(crate) const fn by_signal(number: i32) -> u8 {
    128 + (number as u8 & 0x7f)
}

/// Why a command failed.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(rename = "Error")]
pub(crate) struct Failure {
    code: String,
    reason: String,
    hint: String,
    exit: u8,
    /// Log lines of nodes name it, and so does the trace, if one was collected. None if nothing was asked of
    /// anybody.
    request: Option<String>,
}

impl Failure {
    fn new(code: impl Into<String>, reason: impl Into<String>, exit: u8) -> Self {
        Self { code: code.into(), reason: reason.into(), hint: String::new(), exit, request: None }
    }

    pub(crate) fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = hint.into();
        self
    }

    /// Something on this machine.
    pub(crate) fn local(what: impl Display, why: &dyn std::error::Error) -> Self {
        Self::new("local", format!("{what}: {}", chain(why)), FAILED)
    }

    /// Something could not be written to stdout.
    pub(crate) fn stdout(why: &std::io::Error) -> Self {
        match why.kind() {
            std::io::ErrorKind::BrokenPipe => Self::new("stdout_closed", why.to_string(), STDOUT_CLOSED),
            _ => Self::local("cannot write to stdout", why),
        }
    }

    /// The command line does not make sense.
    pub(crate) fn usage(why: impl Display) -> Self {
        Self::new("usage", why.to_string(), USAGE)
    }

    /// A file or an address that a configuration names cannot be used.
    pub(crate) fn bad_config(file: &Path, why: &dyn std::error::Error) -> Self {
        Self::new("bad_config", format!("{}: {}", file.display(), chain(why)), BAD_CONFIG)
    }

    /// The first release wrote this directory or file.
    pub(crate) fn old_format(path: &Path) -> Self {
        let reason = format!(
            "{} contains data from the first release (format 1); nothing was changed",
            path.display()
        );
        Self::new("old_format", reason, FAILED).hint(MIGRATE_HINT)
    }

    /// Something needs attention.
    pub(crate) fn unhealthy(errors: bool, findings: usize) -> Self {
        let (code, exit) = if errors { ("health_error", ERRORS) } else { ("health_warning", WARNINGS) };
        Self::new(code, format!("findings that need attention: {findings}"), exit)
    }

    /// The job that was waited for is still under way.
    pub(crate) fn goes_on(why: impl Into<String>) -> Self {
        Self::new("timeout", why, GOES_ON)
    }

    /// Adds that a transaction can still execute until a given time.
    pub(crate) fn in_doubt(mut self, transaction: Option<(Hex, u64)>) -> Self {
        let Some((id, until_ms)) = transaction else { return self };
        // The formatter fails beyond the year 9999, and a signed file can name any time.
        let until = UNIX_EPOCH + Duration::from_secs(until_ms.div_ceil(1000).min(253_402_300_799));
        self.reason += &format!("; it can still execute until {}", humantime::format_rfc3339_seconds(until));
        self.hint(format!("do not pay again while `wmall chain tx {id}` reports it as pending"))
    }

    /// The chain produces no blocks.
    pub(crate) fn halted(why: &str) -> Self {
        Self::new("chain_halted", format!("the chain has halted: {why}"), ERRORS)
            .hint("run `wmall health` for the finding's code, then follow its steps in docs/runbook.md")
    }

    /// A check that came out badly.
    pub(crate) fn check(code: &str, why: impl Into<String>) -> Self {
        Self::new(code, why, FAILED)
    }

    /// A step that may lose data, and was not done.
    pub(crate) fn refused(why: impl Into<String>) -> Self {
        Self::new(ErrorCode::Unsafe.as_str(), why, UNSAFE)
    }

    /// A long-running role ended with this error.
    pub(crate) fn role(role: &str, why: &dyn std::error::Error) -> Self {
        Self::new("node_stopped", format!("{role}: {}", chain(why)), FAILED)
    }

    /// A metadata node's folder was not made.
    pub(crate) fn metadata_init(why: &InitError) -> Self {
        match why.hint() {
            Some(hint) => Self::new(ErrorCode::Unsafe.as_str(), why.to_string(), UNSAFE).hint(hint),
            None => Self::role("metadata-node init", why),
        }
    }

    /// A data node ended with this error.
    pub(crate) fn data_node(why: &wmall_data_node::RunError) -> Self {
        match why {
            wmall_data_node::RunError::Replaced(error) => {
                Self::new(ErrorCode::Unsafe.as_str(), error.reason.clone(), UNSAFE).hint(error.hint.clone())
            }
            wmall_data_node::RunError::Files(error) => Self::new("bad_config", error.to_string(), BAD_CONFIG)
                .hint(
                    "raise the hard limit on open files with `ulimit -Hn`, or with LimitNOFILE= in the \
                     systemd unit",
                ),
            _ => Self::role("data-node", why),
        }
    }

    /// A validator ended with this error.
    pub(crate) fn validator(why: &wmall_chain::RunError) -> Self {
        let failure = match why {
            wmall_chain::RunError::TwoVoices(_) | wmall_chain::RunError::Resume(_) => {
                Self::refused(why.to_string())
            }
            _ => Self::role("validator", why),
        };
        failure.hint(why.hint().unwrap_or_default())
    }

    /// A metadata node ended with this error.
    pub(crate) fn metadata_node(why: &RunError) -> Self {
        match why {
            RunError::NotAMember(why) => {
                Self::new(ErrorCode::Unsafe.as_str(), why.to_string(), UNSAFE).hint(why.hint())
            }
            _ => Self::role("metadata-node", why),
        }
    }

    /// The reason alone.
    pub(crate) fn reason(&self) -> &str {
        &self.reason
    }

    /// Reports it on stderr, in the format of the answers.
    pub(crate) fn report(&self, format: Format) -> ExitCode {
        // The reader, who stopped reading, knows.
        if self.exit == STDOUT_CLOSED {
            return ExitCode::from(self.exit);
        }
        // No node has logged anything about an error that arose on this machine.
        let is_local = self.code == "local" || [USAGE, BAD_CONFIG].contains(&self.exit);
        let request = RequestTag::sent().filter(|_| !is_local).map(|id| id.to_string());
        let Self { code, reason, hint, exit, .. } = self;
        match format {
            Format::Table => {
                eprintln!("error[{code}]: {reason}");
                if !hint.is_empty() {
                    eprintln!("  try: {hint}");
                }

                if let Some(request) = request.filter(|_| ![WARNINGS, ERRORS].contains(exit)) {
                    eprintln!("  request: {request}");
                }
            }
            Format::Json | Format::Jsonl | Format::Yaml => {
                // Every line of JSON is YAML as well.
                eprintln!("{}", json!({ "error": Self { request, ..self.clone() } }));
            }
        }
        ExitCode::from(*exit)
    }
}

/// An error and its causes, in one line.
fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let next = error.to_string();
        // Transparent errors repeat their cause.
        if !text.ends_with(&next) {
            text = format!("{text}: {next}");
        }
        cause = error.source();
    }
    text
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        let code = error.code();
        let reason = match &error {
            ClientError::Cluster(error) => error.reason.clone(),
            other => chain(other),
        };
        let exit = match code {
            ErrorCode::Unreachable | ErrorCode::NoQuorum => UNREACHABLE,
            ErrorCode::Denied => DENIED,
            ErrorCode::Unsafe => UNSAFE,
            _ => FAILED,
        };
        Self::new(code.as_str(), reason, exit).hint(error.hint())
    }
}

impl From<ChainError> for Failure {
    fn from(error: ChainError) -> Self {
        let why = chain(&error);
        match error {
            ChainError::NotProven(why) if error.is_unconfirmed() => {
                Self::new("unconfirmed", why.trim_start_matches("unconfirmed: "), FAILED).hint(
                    "too few validators confirmed this; list more validators under `[chain]`, or see \
                     `wmall chain status`",
                )
            }
            ChainError::NotProven(why) if error.is_fork() => {
                Self::new("forked", why, ERRORS).hint("see CHAIN_FORKED in docs/runbook.md")
            }
            _ if error.is_other_chain() => Self::new("bad_config", why, BAD_CONFIG)
                .hint("correct `genesis` or `validators` in the `[chain]` section: docs/configuration.md"),
            _ if error.is_changed() => Self::new(ErrorCode::Changed.as_str(), why, FAILED)
                .hint("ingest the file again when nothing is writing to it"),
            ChainError::Unreachable(_) => Self::new(ErrorCode::Unreachable.as_str(), why, UNREACHABLE)
                .hint("`wmall chain status` shows which validators respond"),
            ChainError::Timeout { .. } => Self::goes_on(why)
                .hint("check the transaction with `wmall chain tx ID`, or allow more time with --timeout"),
            ChainError::Denied(_) => Self::new(ErrorCode::Denied.as_str(), why, DENIED)
                .hint("ask the validator's operator for an access token (`wmall chain token`)"),
            ChainError::Access { .. } => Self::new("bad_config", why, BAD_CONFIG).hint(
                "check the files listed under `access` in the `[chain]` section; see \
                     docs/configuration.md",
            ),
            ChainError::NotFound(_) => Self::new(ErrorCode::NotFound.as_str(), why, FAILED),
            ChainError::Refused(_) => Self::new("refused", why, FAILED),
            ChainError::NotProven(_) => Self::new(ErrorCode::Corrupt.as_str(), why, FAILED)
                .hint("query another validator, and report this one to its operator"),
            ChainError::Genesis(_) | ChainError::Validators(_) => Self::new("bad_config", why, BAD_CONFIG),
        }
    }
}

impl From<SendError> for Failure {
    fn from(failed: SendError) -> Self {
        Self::from(failed.error).in_doubt(failed.in_doubt)
    }
}

impl From<RpcError> for Failure {
    fn from(error: RpcError) -> Self {
        ClientError::from(error).into()
    }
}

impl From<JoinError> for Failure {
    fn from(error: JoinError) -> Self {
        match error {
            JoinError::Refused(error) => error.into(),
            JoinError::OtherRole { .. } | JoinError::OtherName(_) => Self::usage(error),
            JoinError::HasIdentity(_) => Self::new("already_exists", error.to_string(), FAILED)
                .hint("if the identity in that directory is no longer needed, remove the directory first"),
            other => Self::new("local", chain(&other), FAILED),
        }
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        Self::new("bad_config", chain(&error), BAD_CONFIG)
    }
}

impl From<DevnetError> for Failure {
    fn from(error: DevnetError) -> Self {
        match error {
            DevnetError::Client(error) => error.into(),
            other => Self::new("devnet", chain(&other), FAILED),
        }
    }
}

impl From<SurvivorError> for Failure {
    fn from(error: SurvivorError) -> Self {
        let why = chain(&error);
        match error {
            SurvivorError::Folder(FolderError::Locked(_)) => Self::refused(why).hint(
                "stop the metadata node first; to snapshot a running node, use `save --local --from \
                     NAME`",
            ),
            SurvivorError::NotInitialised(_) => Self::new(ErrorCode::NotFound.as_str(), why, FAILED)
                .hint("check `data_dir` in the configuration"),
            SurvivorError::NeverTookPart(_) => {
                Self::refused(why).hint("use a metadata node that has been a member of the cluster")
            }
            _ => Self::new("local", why, FAILED).hint(
                "use another surviving member, or restore a backup with `wmall meta snapshot restore`; if \
                 there is neither, use `wmall meta rebuild`",
            ),
        }
    }
}

impl From<RecoverError> for Failure {
    fn from(error: RecoverError) -> Self {
        let why = chain(&error);
        match error {
            RecoverError::Survivor(error) => error.into(),
            RecoverError::NotAMember { .. } => Self::refused(why).hint(
                "use a node that was not removed from the cluster; if there is none, keep this node's data \
                 with `wmall meta snapshot save --local`, then `restore`",
            ),
            RecoverError::Alone(_) => Self::refused(why).hint("start it: `wmall metadata-node run`"),
            RecoverError::Exchange { folder, new, .. } => Self::new("local", why, FAILED).hint(format!(
                "{folder} may be a mount point, or its file system may not support swapping directories: \
                 move its contents to a safe place, move the contents of {new} into it, then start the \
                 node"
            )),
            _ => Self::new("local", why, FAILED).hint("fix the cause, then run the same command again"),
        }
    }
}
