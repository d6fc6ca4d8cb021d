//! The command line.

mod examples;
mod groups;

use std::path::PathBuf;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};

use crate::cmd::chain::commands::ChainCommand;
use crate::cmd::cluster::audit::AuditArgs;
use crate::cmd::cluster::capacity::CapacityCommand;
use crate::cmd::cluster::events::EventsArgs;
use crate::cmd::cluster::health::HealthCommand;
use crate::cmd::cluster::identity::UserCommand;
use crate::cmd::cluster::job::JobCommand;
use crate::cmd::cluster::layout::LayoutCommand;
use crate::cmd::cluster::meta::MetaCommand;
use crate::cmd::cluster::support::SupportCommand;
use crate::cmd::cluster::topology::{DiskCommand, NodeCommand, PgCommand};
use crate::cmd::cluster::upgrade::UpgradeCommand;
use crate::cmd::nodes::cluster_init::ClusterCommand;
use crate::cmd::nodes::devnet::DevnetCommand;
use crate::cmd::nodes::doctor::DoctorArgs;
use crate::cmd::nodes::join::{DataJoinArgs, MetadataJoinArgs};
use crate::cmd::nodes::role::RoleCommand;
use crate::cmd::nodes::show_config::ConfigCommand;
use crate::cmd::nodes::validator::ValidatorCommand;
use crate::cmd::objects::buckets::{BucketCommand, PoolCommand};
use crate::cmd::objects::inspect::{ChunkCommand, FileCommand};
use crate::cmd::objects::list::LsArgs;
use crate::cmd::objects::migrate::MigrateArgs;
use crate::cmd::objects::proof::{ProofArgs, VerifyProofArgs};
use crate::cmd::objects::transfer::{GetArgs, PutArgs, RmArgs, UndeleteArgs, VerifyArgs};
use crate::cmd::parse::parse_duration;
use crate::exit::Failure;
use crate::format::Format;

const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("WMALL_BUILD_COMMIT"), ")");
const GLOBAL: &str = "Global options";

/// Reads the command line of this process; what makes no sense ends it.
pub(crate) fn parse() -> Args {
    let mut command = command();
    let found = command.try_get_matches_from_mut(std::env::args_os());
    let args = found.and_then(|found| Args::from_arg_matches(&found));
    args.unwrap_or_else(|error| refuse(&error.format(&mut command)))
}

/// Ends the process with help, or with an error in the format of the answers that were asked for.
fn refuse(error: &clap::Error) -> ! {
    let words = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
    let format = wanted_format(words);
    if !error.use_stderr() || format == Format::Table {
        error.exit();
    }
    let text = error.to_string();
    let reason = match error.kind() {
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => "no command was given",
        _ => text.lines().next().unwrap_or_default().trim_start_matches("error: "),
    };
    let _ = Failure::usage(reason).hint("`--help` lists the commands and options").report(format);
    std::process::exit(error.exit_code())
}

/// The value of `--output` on a command line that could not be read.
fn wanted_format(words: impl Iterator<Item = String>) -> Format {
    let words: Vec<String> = words.collect();
    let value = |(at, word): (usize, &String)| match word.as_str() {
        "-o" | "--output" => words.get(at + 1).cloned(),
        word => word.strip_prefix("--output=").or_else(|| word.strip_prefix("-o")).map(String::from),
    };
    let value = words.iter().enumerate().find_map(value).unwrap_or_default();
    Format::from_str(value.trim_start_matches('='), true).unwrap_or_default()
}

/// The whole command line.
pub(crate) fn command() -> clap::Command {
    groups::with_grouped_help(examples::with_examples(with_any_values(Args::command()), &[]))
}

/// Behind an option that has to have a value comes its value, also one that begins with a hyphen, as names of
/// objects and files may.
fn with_any_values(command: clap::Command) -> clap::Command {
    let any_value = |arg: clap::Arg| {
        let has_value =
            arg.get_action().takes_values() && arg.get_num_args().is_none_or(|n| n.min_values() > 0);
        if has_value && !arg.is_positional() { arg.allow_hyphen_values(true) } else { arg }
    };
    command.mut_args(any_value).mut_subcommands(with_any_values)
}

/// A storage cluster for chain data: what goes in is durable in several places and comes out proven.
#[derive(Debug, Parser)]
#[command(name = "wmall", version = VERSION, propagate_version = true, arg_required_else_help = true)]
pub(crate) struct Args {
    /// The configuration: a client's, or for the roles the node's own.
    /// [default for clients: ~/.config/wmall/client.toml]
    #[arg(long, short, global = true, help_heading = GLOBAL, env = "WMALL_CONFIG", value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// How answers are printed.
    #[arg(long, short, global = true, help_heading = GLOBAL, value_enum, default_value_t)]
    pub(crate) output: Format,
    /// No progress on stderr.
    #[arg(long, short, global = true, help_heading = GLOBAL)]
    pub(crate) quiet: bool,
    /// How long to wait for the metadata nodes, or for a transaction to become final, such as 5s.
    #[arg(long, global = true, help_heading = GLOBAL, value_parser = parse_duration, value_name = "TIME")]
    pub(crate) timeout: Option<std::time::Duration>,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Store a file; its CID is the last line on stdout.
    Put(PutArgs),
    /// Get a file, or a range of it, every byte verified.
    Get(GetArgs),
    /// List the objects of a bucket.
    Ls(LsArgs),
    /// Remove a name, or let go of a file that was put without one. It can be had back for a while.
    Rm(RmArgs),
    /// Restore a removed object or file.
    Undelete(UndeleteArgs),
    /// Show a file's chunks and redundancy.
    #[command(subcommand)]
    File(FileCommand),
    /// Show where a chunk's pieces are stored.
    #[command(subcommand)]
    Chunk(ChunkCommand),
    /// Check a file: metadata, promises, one copy of every chunk.
    Verify(VerifyArgs),
    /// Print a proof that a chunk is part of a file.
    Proof(ProofArgs),
    /// Check a proof, without a cluster.
    VerifyProof(VerifyProofArgs),
    /// Is the cluster safe?
    Status,
    /// Findings that need attention, with codes: exit code 3 for warnings, 4 for errors.
    Health {
        #[command(subcommand)]
        command: Option<HealthCommand>,
    },
    /// The status on this terminal, once a second.
    Top,
    /// Links to the dashboard for browsers. Each signs in once, within five minutes.
    Dashboard {
        /// The only action, which may be left out.
        #[arg(value_parser = ["login"])]
        action: Option<String>,
    },
    /// The configuration that --config names: of a client, a node or a validator.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// How full is it, and would it hold without its largest node?
    Capacity {
        #[command(subcommand)]
        command: Option<CapacityCommand>,
    },
    /// Looks at this machine, its disk and its way to the cluster: exit code 3 for what makes a node slow, 4
    /// for what no node should run with.
    Doctor(DoctorArgs),
    /// List the cluster's own repairs and findings, with their reasons.
    Events(EventsArgs),
    /// List, add, drain and remove nodes.
    #[command(subcommand)]
    Node(NodeCommand),
    /// Disks of data nodes.
    #[command(subcommand)]
    Disk(DiskCommand),
    /// Weights of disks: staged, looked at, applied.
    #[command(subcommand)]
    Layout(LayoutCommand),
    /// Placement groups.
    #[command(subcommand)]
    Pg(PgCommand),
    /// Jobs under way, and former ones.
    #[command(subcommand)]
    Job(JobCommand),
    /// Upgrade the cluster one process at a time: show the releases, check the cluster, finish the upgrade.
    #[command(subcommand)]
    Upgrade(UpgradeCommand),
    /// Copy the whole content of a cluster of the first release (format 1) into this one.
    Migrate(MigrateArgs),
    /// Collect diagnostics for support.
    #[command(subcommand)]
    Support(SupportCommand),
    /// Pools: how redundant data is.
    #[command(subcommand)]
    Pool(PoolCommand),
    /// Buckets: namespaces of objects.
    #[command(subcommand)]
    Bucket(BucketCommand),
    /// Users, and what they may do.
    #[command(subcommand)]
    User(UserCommand),
    /// The audit log of operators' acts, each line checked against the one before.
    Audit(AuditArgs),
    /// The metadata nodes: members, snapshots, restores.
    #[command(subcommand)]
    Meta(MetaCommand),
    /// A cluster's certificate authority and first identities.
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// The metadata node's role.
    #[command(subcommand)]
    MetadataNode(RoleCommand<MetadataJoinArgs>),
    /// The data node's role.
    #[command(subcommand)]
    DataNode(RoleCommand<DataJoinArgs>),
    /// The chain: accounts, transactions, blocks, validators.
    #[command(subcommand)]
    Chain(ChainCommand),
    /// The validator's role.
    #[command(subcommand)]
    Validator(ValidatorCommand),
    /// A whole cluster on this machine.
    #[command(subcommand)]
    Devnet(DevnetCommand),
    /// Print the completion script for a shell.
    Completions {
        /// The shell.
        #[arg(value_enum)]
        shell: clap_complete::Shell,
    },
    /// Print the JSON Schema of all that commands print with `-o json`.
    Schemas,
    /// Write a manual page for each command.
    Man {
        /// The folder, such as /usr/local/share/man/man1.
        dir: PathBuf,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        command().debug_assert();
    }

    fn parsed(line: &[&str]) -> Result<Command, clap::Error> {
        Ok(Args::from_arg_matches(&command().try_get_matches_from(line)?)?.command)
    }

    #[test]
    fn a_line_that_makes_no_sense_still_says_its_format() {
        for (line, format) in [
            ("status --nonsense", Format::Table),
            ("status --nonsense -o json", Format::Json),
            ("--output=yaml nonsense", Format::Yaml),
            ("-ojsonl nonsense", Format::Jsonl),
        ] {
            assert_eq!(wanted_format(line.split(' ').map(String::from)), format, "{line}");
        }
    }

    #[test]
    fn behind_an_option_comes_its_value_whatever_it_looks_like() {
        for name in ["--help", "-q", "--", "-", "--after"] {
            let Ok(Command::Ls(ls)) = parsed(&["wmall", "ls", "b", "--after", name, "--limit", "5"]) else {
                panic!("{name}");
            };
            assert_eq!((ls.after.unwrap().as_str(), ls.limit), (name, Some(5)));
        }
        let Ok(Command::Get(get)) = parsed(&["wmall", "get", "b/n", "-O", "-out", "--range", "0-9"]) else {
            panic!("-O");
        };
        assert_eq!((get.out, get.range), (Some("-out".into()), Some((0, Some(9)))));
        let Ok(Command::Put(put)) = parsed(&["wmall", "put", "--", "-file"]) else { panic!("put") };
        assert_eq!(put.file, PathBuf::from("-file"));
        // A value that may be left out is no value if it looks like an option.
        let Ok(Command::Node(NodeCommand::Drain { args, .. })) =
            parsed(&["wmall", "node", "drain", "data-1", "--wait", "--yes"])
        else {
            panic!("drain");
        };
        assert!(args.consent.yes && args.wait.is_some());
        assert!(parsed(&["wmall", "ls", "b", "--after"]).is_err(), "nothing follows");
        assert!(parsed(&["wmall", "ls", "b", "--nonsense"]).is_err());
    }
}
