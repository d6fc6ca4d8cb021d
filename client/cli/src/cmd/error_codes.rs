//! The error codes that the command line adds to those of the store and the ledger.

/// The command line's own error codes, each with its meaning. The reference manual lists them.
pub(super) const CLI_ERROR_CODES: &[(&str, &str)] = &[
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
    ("chain_halted", "The chain has stopped producing blocks."),
    ("cut_off", "The validator closed a subscription."),
    ("declined", "The user did not confirm the change."),
    ("devnet", "A devnet cannot be created, started or stopped."),
    (
        "evm_reverted",
        "A transfer could not be relayed to the EVM chain.",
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
    (
        "invalid_draft",
        "A draft would fail, or this key may not sign it.",
    ),
    (
        "invalid_file",
        "An imported file has an invalid row or header.",
    ),
    ("local", "A local file cannot be read or written."),
    (
        "migration_incomplete",
        "A migration from format 1 has problems left to resolve.",
    ),
    (
        "mismatch",
        "A merchant's own balances differ from the ledger.",
    ),
    (
        "name_conflict",
        "An object cannot be downloaded, because something else needs its local path.",
    ),
    (
        "node_stopped",
        "A node failed to initialise, or has stopped running.",
    ),
    ("not_on_council", "The key does not belong to the council."),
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
        "stale",
        "The validators do not show an earlier change yet. Run the command again.",
    ),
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
        "A file has unreadable chunks or corrupt pieces.",
    ),
    (
        "verify_incomplete",
        "No damage was found, but some pieces could not be checked.",
    ),
    (
        "wrong_secret",
        "The merchant's member secret is missing or wrong.",
    ),
];
