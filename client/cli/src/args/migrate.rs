//! Arguments of `wmall migrate`.

use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub(crate) struct MigrateArgs {
    /// The `wmall` binary that the old cluster runs.
    #[arg(long, value_name = "FILE")]
    pub(crate) old_binary: PathBuf,
    /// An operator's client.toml for the old cluster. --config names the new cluster.
    #[arg(long, value_name = "FILE")]
    pub(crate) old_config: PathBuf,
    /// How many files to copy concurrently, 1 to 64.
    #[arg(long, default_value_t = 4, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=64))]
    pub(crate) jobs: u8,
    /// Report what would be migrated, and change nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Give up on this file, and on its names, if the old cluster cannot read it. Repeatable.
    #[arg(long, value_name = "CID")]
    pub(crate) skip_unreadable: Vec<wmall_proto::FileId>,
}
