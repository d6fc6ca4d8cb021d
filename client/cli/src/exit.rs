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
use std::time::{Duration, UNIX_EPOCH};

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;
use wmall_chain_api::Hex;
use wmall_client::{ChainError, ClientError, InvalidDraft, PlanError, SendError};
use wmall_devnet::DevnetError;
use wmall_mail::{MailCode, MailError};
use wmall_metadata_node::{InitError, RecoverError, RunError, SurvivorError};
use wmall_proto::marks::Mark;
use wmall_proto::release::MIGRATE_HINT;
use wmall_proto::{ErrorCode, RpcError};
use wmall_runtime::{ConfigError, FolderError};
use wmall_traces::RequestTag;
use wmall_transfer::{TransferCode, TransferError, format_error_chain};
use wmall_transport::JoinError;

use crate::format::Format;

const EXIT_FAILED: u8 = 1;
const EXIT_USAGE: u8 = 2;
const EXIT_HEALTH_WARNING: u8 = 3;
const EXIT_HEALTH_ERROR: u8 = 4;
const EXIT_UNSAFE: u8 = 5;
const EXIT_STILL_RUNNING: u8 = 6;
const EXIT_UNREACHABLE: u8 = 69;
const EXIT_DENIED: u8 = 77;
const EXIT_BAD_CONFIG: u8 = 78;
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
    fn new(code: impl Into<String>, reason: impl Into<String>, exit: u8) -> Self {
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

    /// Creates an error for a directory or file that was written by the first release.
    pub(crate) fn obsolete_data_format(path: &Path) -> Self {
        let reason = format!(
            "{} contains data from the first release (format 1); nothing was changed",
            path.display()
        );
        Self::new("old_format", reason, EXIT_FAILED).hint(MIGRATE_HINT)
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

    /// If a transaction's outcome is unknown, adds its expiry time to the reason and warns against paying
    /// twice.
    pub(crate) fn with_pending_transaction(mut self, transaction: Option<(Hex, u64)>) -> Self {
        let Some((id, until_ms)) = transaction else {
            return self;
        };

        // Cap the time at the end of the year 9999, beyond which formatting fails. A transaction
        // read from a signed file can have any expiry time.
        let until = UNIX_EPOCH + Duration::from_secs(until_ms.div_ceil(1000).min(253_402_300_799));
        self.reason += &format!(
            "; it can still execute until {}",
            humantime::format_rfc3339_seconds(until)
        );

        self.hint(format!(
            "do not pay again while `wmall chain tx {id}` reports it as pending"
        ))
    }

    /// Creates an error for a chain that has stopped producing blocks.
    pub(crate) fn chain_halted(why: &str) -> Self {
        Self::new(
            "chain_halted",
            format!("the chain has halted: {why}"),
            EXIT_HEALTH_ERROR,
        )
        .hint("run `wmall health` for the finding's code, then follow its steps in docs/runbook.md")
    }

    /// Creates a general failure (exit code 1) with the given error code.
    pub(crate) fn with_error_code(code: &str, why: impl Into<String>) -> Self {
        Self::new(code, why, EXIT_FAILED)
    }

    /// Creates an error for an action that fails on the ledger with the result code `code`.
    pub(crate) fn from_result_code(code: u16, why: impl Display) -> Self {
        let result = wmall_chain_runtime::result_code(code);
        let why = why.to_string().replace(char::is_control, " ");
        Self {
            name: Some(result.name),
            ..Self::new(result.error_code, why, EXIT_FAILED)
        }
        .hint(result.hint)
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

    /// Converts an error from initialising a metadata node's data directory.
    pub(crate) fn from_metadata_init_error(why: &InitError) -> Self {
        match why.hint() {
            Some(hint) => {
                Self::new(ErrorCode::Unsafe.as_str(), why.to_string(), EXIT_UNSAFE).hint(hint)
            }
            None => Self::node_stopped("metadata-node init", why),
        }
    }

    /// Converts the error that stopped a data node.
    pub(crate) fn from_data_node_error(why: &wmall_data_node::RunError) -> Self {
        match why {
            wmall_data_node::RunError::Replaced(error) => Self::new(
                ErrorCode::Unsafe.as_str(),
                error.reason.clone(),
                EXIT_UNSAFE,
            )
            .hint(error.hint.clone()),
            wmall_data_node::RunError::Files(error) => Self::new(
                "bad_config",
                error.to_string(),
                EXIT_BAD_CONFIG,
            )
            .hint(
                "raise the hard limit on open files with `ulimit -Hn`, or with LimitNOFILE= in the \
                     systemd unit",
            ),
            _ => Self::node_stopped("data-node", why),
        }
    }

    /// Converts the error that stopped a validator.
    pub(crate) fn from_validator_error(why: &wmall_chain::RunError) -> Self {
        let failure = match why {
            wmall_chain::RunError::TwoVoices(_) | wmall_chain::RunError::Resume(_) => {
                Self::refused_as_unsafe(why.to_string())
            }
            _ => Self::node_stopped("validator", why),
        };
        failure.hint(why.hint().unwrap_or_default())
    }

    /// Converts the error that stopped a metadata node.
    pub(crate) fn from_metadata_node_error(why: &RunError) -> Self {
        match why {
            RunError::NotAMember(why) => {
                Self::new(ErrorCode::Unsafe.as_str(), why.to_string(), EXIT_UNSAFE).hint(why.hint())
            }
            _ => Self::node_stopped("metadata-node", why),
        }
    }

    /// Converts an error from writing the output into a `TransferError`, which stops the transfer.
    pub(crate) fn into_output_error(self) -> TransferError {
        let code = match self.exit {
            EXIT_STDOUT_CLOSED => TransferCode::OutputClosed,
            _ => TransferCode::Local,
        };
        TransferError::new(code, self.reason)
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

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        TransferError::from(error).into()
    }
}

impl From<TransferError> for Failure {
    fn from(error: TransferError) -> Self {
        let exit = match error.code {
            TransferCode::Store(ErrorCode::Unreachable | ErrorCode::NoQuorum) => EXIT_UNREACHABLE,
            TransferCode::Store(ErrorCode::Denied) => EXIT_DENIED,
            TransferCode::Store(ErrorCode::Unsafe) => EXIT_UNSAFE,
            TransferCode::Usage => EXIT_USAGE,
            TransferCode::OutputClosed => EXIT_STDOUT_CLOSED,
            _ => EXIT_FAILED,
        };
        Self::new(error.code.as_str(), error.reason, exit).hint(error.hint)
    }
}

impl From<ChainError> for Failure {
    fn from(error: ChainError) -> Self {
        let why = format_error_chain(&error);
        match error {
            ChainError::NotProven(why) if error.is_unconfirmed() => Self::new(
                "unconfirmed",
                Mark::UNCONFIRMED.strip(&why),
                EXIT_FAILED,
            )
            .hint(
                "too few validators confirmed this; list more validators under `[chain]`, or see \
                     `wmall chain status`",
            ),
            ChainError::NotProven(why) if error.is_fork() => {
                Self::new("forked", why, EXIT_HEALTH_ERROR)
                    .hint("see CHAIN_FORKED in docs/runbook.md")
            }
            _ if error.is_other_chain() => Self::new("bad_config", why, EXIT_BAD_CONFIG).hint(
                "correct `genesis` or `validators` in the `[chain]` section: docs/configuration.md",
            ),
            _ if error.is_changed() => Self::new(ErrorCode::Changed.as_str(), why, EXIT_FAILED)
                .hint("ingest the file again when nothing is writing to it"),
            ChainError::Unreachable(_) => {
                Self::new(ErrorCode::Unreachable.as_str(), why, EXIT_UNREACHABLE)
                    .hint("`wmall chain status` shows which validators respond")
            }
            ChainError::Timeout { .. } => Self::still_running(why).hint(
                "check the transaction with `wmall chain tx ID`, or allow more time with --timeout",
            ),
            ChainError::Denied(_) => Self::new(ErrorCode::Denied.as_str(), why, EXIT_DENIED)
                .hint("ask the validator's operator for an access token (`wmall chain token`)"),
            ChainError::Access { .. } => Self::new("bad_config", why, EXIT_BAD_CONFIG).hint(
                "check the files listed under `access` in the `[chain]` section; see \
                     docs/configuration.md",
            ),
            ChainError::NotFound(_) => Self::new(ErrorCode::NotFound.as_str(), why, EXIT_FAILED),
            ChainError::Refused(_) => Self::new("refused", why, EXIT_FAILED),
            ChainError::NotProven(_) => Self::new(ErrorCode::Corrupt.as_str(), why, EXIT_FAILED)
                .hint("query another validator, and report this one to its operator"),
            ChainError::Genesis(_) | ChainError::Validators(_) => {
                Self::new("bad_config", why, EXIT_BAD_CONFIG)
            }
        }
    }
}

impl From<SendError> for Failure {
    fn from(failed: SendError) -> Self {
        let failure = Self::from(failed.error);
        match failed.in_doubt {
            Some((id, _)) if failed.is_result_hidden => failure.hint(format!(
                "do not draft it again; the sender's token shows the result with `wmall chain tx {id}`"
            )),
            pending => failure.with_pending_transaction(pending),
        }
    }
}

impl From<wmall_evm::EvmError> for Failure {
    fn from(error: wmall_evm::EvmError) -> Self {
        let exit = match error {
            wmall_evm::EvmError::Ledger(error) => return (*error).into(),
            wmall_evm::EvmError::Unreachable(_) => EXIT_UNREACHABLE,
            wmall_evm::EvmError::InDoubt { .. } => EXIT_STILL_RUNNING,
            _ => EXIT_FAILED,
        };
        let (code, hint) = error.code_and_hint();
        Self::new(code, error.to_string(), exit).hint(hint)
    }
}

impl From<PlanError> for Failure {
    fn from(error: PlanError) -> Self {
        match error {
            PlanError::Rejected(why) => {
                Self::from_result_code(why.code, format!("{why}; nothing was sent or charged"))
            }
            PlanError::Failed(why) => Self::from_result_code(why.code, why),
            PlanError::Draft(why) => why.into(),
            PlanError::NonceUsed(error) => Self::from(error).hint(
                "another transaction has used this draft's nonce; create and sign a new draft",
            ),
            PlanError::Send(failed) => failed.into(),
            _ => Self::with_error_code("refused", error.to_string()),
        }
    }
}

impl From<MailError> for Failure {
    fn from(error: MailError) -> Self {
        let exit = match error.kind() {
            _ if error.is_temporary() => EXIT_UNREACHABLE,
            Some(MailCode::Denied) => EXIT_DENIED,
            Some(MailCode::BadConfig) => EXIT_BAD_CONFIG,
            _ => EXIT_FAILED,
        };

        let [code, reason, hint] =
            [error.code, error.reason, error.hint].map(|text| text.replace(char::is_control, " "));
        Self::new(code, reason, exit).hint(hint)
    }
}

impl From<InvalidDraft> for Failure {
    fn from(error: InvalidDraft) -> Self {
        let failure = match error {
            InvalidDraft::NotOnCouncil | InvalidDraft::CouncilUnknown => {
                Self::with_error_code("not_on_council", error.to_string())
            }
            InvalidDraft::UnreadableAmounts => {
                Self::with_error_code("bad_proof", error.to_string())
            }
            _ => Self::usage(error),
        };

        failure.hint(match error {
            InvalidDraft::OtherChain => "choose that chain's configuration with --config",
            InvalidDraft::UnknownAction => {
                "nothing was signed; sign with the release that wrote the draft, or a later one"
            }
            InvalidDraft::Complete => "send it with `chain submit`",
            InvalidDraft::NotParty => "an asset's auditor signs with `wmall hidden audit`",
            InvalidDraft::NotOnCouncil => {
                "sign with a member's key; `wmall chain council show FILE` lists the members"
            }
            InvalidDraft::CouncilUnknown => "use --force if the key joined later",
            InvalidDraft::SpendsOwnFunds => "to allow that, use `wmall chain draft sign`",
            InvalidDraft::UnreadableAmounts => "do not sign it",
            _ => "nothing was signed; `wmall chain draft show` shows what the file does",
        })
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
            JoinError::HasIdentity(_) => Self::new(
                "already_exists",
                error.to_string(),
                EXIT_FAILED,
            )
            .hint(
                "if the identity in that directory is no longer needed, remove the directory first",
            ),
            other => Self::new("local", format_error_chain(&other), EXIT_FAILED),
        }
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        Self::new("bad_config", format_error_chain(&error), EXIT_BAD_CONFIG).hint(
            "check the file that --config or WMALL_CONFIG names; docs/configuration.md lists its settings",
        )
    }
}

impl From<DevnetError> for Failure {
    fn from(error: DevnetError) -> Self {
        match error {
            DevnetError::Client(error) => error.into(),
            other => Self::new("devnet", format_error_chain(&other), EXIT_FAILED),
        }
    }
}

impl From<SurvivorError> for Failure {
    fn from(error: SurvivorError) -> Self {
        let why = format_error_chain(&error);
        match error {
            SurvivorError::Folder(FolderError::Locked(_)) => Self::refused_as_unsafe(why).hint(
                "stop the metadata node first; to snapshot a running node, use `save --local --from \
                     NAME`",
            ),
            SurvivorError::NotInitialised(_) => Self::new(ErrorCode::NotFound.as_str(), why, EXIT_FAILED)
                .hint("check `data_dir` in the configuration"),
            SurvivorError::NeverTookPart(_) => {
                Self::refused_as_unsafe(why).hint("use a metadata node that has been a member of the cluster")
            }
            _ => Self::new("local", why, EXIT_FAILED).hint(
                "use another surviving member, or restore a backup with `wmall meta snapshot restore`; if \
                 there is neither, use `wmall meta rebuild`",
            ),
        }
    }
}

impl From<RecoverError> for Failure {
    fn from(error: RecoverError) -> Self {
        let why = format_error_chain(&error);
        match error {
            RecoverError::Survivor(error) => error.into(),
            RecoverError::NotAMember { .. } => Self::refused_as_unsafe(why).hint(
                "use a node that was not removed from the cluster; if there is none, keep this node's data \
                 with `wmall meta snapshot save --local`, then `restore`",
            ),
            RecoverError::Alone(_) => Self::refused_as_unsafe(why).hint("start it: `wmall metadata-node run`"),
            RecoverError::Exchange { folder, new, .. } => Self::new("local", why, EXIT_FAILED).hint(format!(
                "{folder} may be a mount point, or its file system may not support swapping directories: \
                 move its contents to a safe place, move the contents of {new} into it, then start the \
                 node"
            )),
            _ => Self::new("local", why, EXIT_FAILED).hint("fix the cause, then run the same command again"),
        }
    }
}
