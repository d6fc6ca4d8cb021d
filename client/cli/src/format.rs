//! Output formats for results and errors.

use clap::ValueEnum;

/// Output format, as selected by `--output`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text and tables.
    #[default]
    Table,
    /// One JSON document.
    Json,
    /// JSON Lines, with one list item per line, for pipes and log collectors.
    Jsonl,
    /// One YAML document.
    Yaml,
}
