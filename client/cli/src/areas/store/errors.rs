//! The error codes, exit codes and hints of the store's errors, and of the light client's.

use std::path::Path;

use wmall_client_light::ChainError;
use wmall_client_store::ClientError;
use wmall_devnet::DevnetError;
use wmall_metadata_node::{InitError, RecoverError, RunError, SurvivorError};
use wmall_proto::marks::Mark;
use wmall_proto::release::MIGRATE_HINT;
use wmall_proto::{ErrorCode, RpcError};
use wmall_runtime::{ConfigError, FolderError};
use wmall_setup::SetupError;
use wmall_transfer::{TransferCode, TransferError, format_error_chain};
use wmall_transport::JoinError;

use crate::exit::{
    EXIT_BAD_CONFIG, EXIT_DENIED, EXIT_FAILED, EXIT_HEALTH_ERROR, EXIT_STDOUT_CLOSED,
    EXIT_UNREACHABLE, EXIT_UNSAFE, EXIT_USAGE, Failure,
};

/// The error codes that this area adds, each with its meaning.
pub(super) const ERROR_CODES: &[(&str, &str)] = &[
    (
        "bad_config",
        "The configuration is missing or invalid. The error names the file and the setting.",
    ),
    (
        "bad_name",
        "A file's name is not a valid object name, or an object's name is not a safe path.",
    ),
    (
        "cancelled",
        "The job that the command waited for was cancelled.",
    ),
    ("declined", "The user did not confirm the change."),
    (
        "devnet",
        "A devnet cannot be created, started or stopped, or a new cluster's or chain's files cannot be written.",
    ),
    ("files_failed", "Some files of a directory were not copied."),
    (
        "forked",
        "The validators have certified conflicting histories.",
    ),
    ("incomplete", "The command failed for some objects."),
    (
        "inconsistent",
        "A metadata snapshot's totals differ from its records.",
    ),
    ("local", "A local file cannot be read or written."),
    (
        "migration_incomplete",
        "A migration from format 1 has problems left to resolve.",
    ),
    (
        "name_conflict",
        "An object cannot be downloaded, because something else needs its local path.",
    ),
    (
        "node_stopped",
        "A node failed to initialise, or has stopped running.",
    ),
    (
        "not_in_build",
        "This build of the program leaves the command out. The error names the build that has it.",
    ),
    (
        "old_format",
        "The data is in format 1, and must be migrated.",
    ),
    (
        "refused",
        "A validator rejected the request, or the token may not make it.",
    ),
    ("source_failed", "A migration cannot read the old cluster."),
    (
        "stdout_closed",
        "The program that reads the output has exited.",
    ),
    (
        "unconfirmed",
        "Too few validators confirmed a response that has no proof.",
    ),
    (
        "usage",
        "An argument is missing or invalid. `--help` lists them.",
    ),
    (
        "verify_failed",
        "A file has unreadable chunks or corrupt pieces, or a directory differs from a snapshot.",
    ),
    (
        "verify_incomplete",
        "No damage was found, but some pieces could not be checked.",
    ),
];

/// Only `chain status` works without a store, but not every build has it.
const VALIDATORS_HINT: &str = if cfg!(feature = "ledger") {
    "`wmall chain status` shows which validators respond"
} else {
    "`wmall status` shows which validators respond"
};

impl Failure {
    /// Creates an error for a directory or file that was written by the first release.
    pub(crate) fn obsolete_data_format(path: &Path) -> Self {
        let reason = format!(
            "{} contains data from the first release (format 1); nothing was changed",
            path.display()
        );
        Self::new("old_format", reason, EXIT_FAILED).hint(MIGRATE_HINT)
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
        let code = match self.exit_code() {
            EXIT_STDOUT_CLOSED => TransferCode::OutputClosed,
            _ => TransferCode::Local,
        };
        TransferError::new(code, self.reason())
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
            .hint(format!(
                "too few validators confirmed this; list more validators under `[chain]`; {VALIDATORS_HINT}"
            )),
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
                    .hint(VALIDATORS_HINT)
            }
            ChainError::Timeout { .. } => Self::still_running(why).hint(
                "check the transaction with `wmall chain tx ID`, or allow more time with --timeout",
            ),
            ChainError::Denied(_) => Self::new(ErrorCode::Denied.as_str(), why, EXIT_DENIED)
                .hint("the token may be revoked, or its signer may have lost its seat; ask a member for a new one (`wmall validator token`)"),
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

impl From<SetupError> for Failure {
    fn from(error: SetupError) -> Self {
        // `cluster init` and `chain init` were released with the devnet's error code.
        DevnetError::from(error).into()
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
