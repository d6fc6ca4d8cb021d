//! Defines and parses the command line.

mod examples;
mod groups;
mod lazy;
pub(crate) mod suggest;

use std::path::PathBuf;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};

use crate::cmd::chain::asset::AssetCommand;
use crate::cmd::chain::commands::ChainCommand;
use crate::cmd::cluster::audit::AuditArgs;
use crate::cmd::cluster::capacity::CapacityCommand;
use crate::cmd::cluster::events::EventsArgs;
use crate::cmd::cluster::health::HealthCommand;
use crate::cmd::cluster::identity::UserCommand;
use crate::cmd::cluster::job::JobCommand;
use crate::cmd::cluster::keys::{KeyCommand, ShareArgs};
use crate::cmd::cluster::layout::LayoutCommand;
use crate::cmd::cluster::meta::MetaCommand;
use crate::cmd::cluster::support::SupportCommand;
use crate::cmd::cluster::topology::{DiskCommand, NodeCommand, PlacementGroupCommand};
use crate::cmd::cluster::upgrade::UpgradeCommand;
use crate::cmd::equity::gov::GovCommand;
use crate::cmd::equity::growth::GrowthCommand;
use crate::cmd::equity::market::MarketCommand;
use crate::cmd::equity::shares::EquityCommand;
use crate::cmd::extensions::contract::ContractCommand;
use crate::cmd::extensions::evm::EvmCommand;
use crate::cmd::loyalty::currency::CurrencyCommand;
use crate::cmd::loyalty::exchange::ExchangeCommand;
use crate::cmd::loyalty::member::MemberCommand;
use crate::cmd::loyalty::program::PointsCommand;
use crate::cmd::loyalty::reserve::ReserveCommand;
use crate::cmd::loyalty::settlement::SettlementCommand;
use crate::cmd::mall::ads::AdsCommand;
use crate::cmd::mall::data::DataCommand;
use crate::cmd::mall::message::{MailboxArgs, MessageCommand};
use crate::cmd::mall::order::OrderCommand;
use crate::cmd::mall::shop::MallCommand;
use crate::cmd::nodes::cluster_init::ClusterCommand;
use crate::cmd::nodes::devnet::DevnetCommand;
use crate::cmd::nodes::doctor::DoctorArgs;
use crate::cmd::nodes::gateway::GatewayJoinArgs;
use crate::cmd::nodes::join::{DataJoinArgs, MetadataJoinArgs};
use crate::cmd::nodes::role::RoleCommand;
use crate::cmd::nodes::show_config::ConfigCommand;
use crate::cmd::nodes::validator::ValidatorCommand;
use crate::cmd::objects::buckets::{BucketCommand, PoolCommand};
use crate::cmd::objects::inspect::{ChunkCommand, FileCommand};
use crate::cmd::objects::list::LsArgs;
use crate::cmd::objects::migrate::MigrateArgs;
use crate::cmd::objects::proof::{ProofArgs, VerifyProofArgs};
use crate::cmd::objects::remove::{RmArgs, UndeleteArgs};
use crate::cmd::objects::seal::SealCommand;
use crate::cmd::objects::transfer::{GetArgs, PutArgs};
use crate::cmd::objects::tree::sync::SyncArgs;
use crate::cmd::objects::verify::VerifyArgs;
use crate::cmd::parse::parse_duration;
use crate::cmd::privacy::bridge::BridgeCommand;
use crate::cmd::privacy::channel::ChannelCommand;
use crate::cmd::privacy::credential::CredentialCommand;
use crate::cmd::privacy::hidden::HiddenCommand;
use crate::cmd::privacy::private::PrivateCommand;
use crate::cmd::web::{ExplorerCommand, WalletCommand};
use crate::exit::Failure;
use crate::format::Format;

pub(crate) use self::lazy::LazySubcommands;

const VERSION: &str = concat!(
    env!("CARGO_PKG_VERSION"),
    " (",
    env!("WMALL_BUILD_COMMIT"),
    ")"
);
const GLOBAL_OPTIONS_HEADING: &str = "Global options";

/// Parses this process's command line. Exits the process if it is invalid or asks for help.
pub(crate) fn parse() -> Args {
    try_parse_fast().unwrap_or_else(parse_with_help)
}

/// The fast path of parsing, which defines only the command groups that the command line names.
/// Returns `None` if the command line is invalid or asks for help.
fn try_parse_fast() -> Option<Args> {
    let command =
        allow_values_starting_with_hyphen(lazy::define_only_requested_groups(Args::command));
    Args::from_arg_matches(&command.try_get_matches().ok()?).ok()
}

/// Parses the command line with the complete definition, which help and usage errors need.
fn parse_with_help() -> Args {
    let wants_all = std::env::args_os().any(|word| word == "--help" || word == "help");
    let mut command = if wants_all {
        full_command_definition()
    } else {
        groups::with_short_help(full_command_definition())
    };

    let found = command.try_get_matches_from_mut(std::env::args_os());
    let args = found.and_then(|found| Args::from_arg_matches(&found));
    args.unwrap_or_else(|error| exit_with_usage(&error.format(&mut command)))
}

/// Prints the help, or a usage error in the requested output format, and exits.
fn exit_with_usage(error: &clap::Error) -> ! {
    let words = Vec::from_iter(
        std::env::args_os()
            .skip(1)
            .map(|word| word.to_string_lossy().into_owned()),
    );
    let format = requested_format(words.iter().cloned());

    if error.kind() == ErrorKind::InvalidSubcommand
        && let Some(ContextValue::String(unknown)) = error.get(ContextKind::InvalidSubcommand)
        && let Some(hint) =
            suggest::suggestions_for_unknown_command(&full_command_definition(), &words, unknown)
    {
        let hint = if format == Format::Table {
            hint.replace('\n', "\n       ")
        } else {
            hint
        };
        let _ = Failure::usage(format!("unrecognized subcommand '{unknown}'"))
            .hint(hint)
            .report(format);
        std::process::exit(error.exit_code())
    }

    if !error.use_stderr() || format == Format::Table {
        error.exit();
    }

    let text = error.to_string();
    let reason = match error.kind() {
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => "no command was given".into(),
        _ => Vec::from_iter(
            text.trim_start_matches("error: ")
                .lines()
                .map(str::trim)
                .take_while(|line| !line.is_empty()),
        )
        .join(" "),
    };
    let _ = Failure::usage(reason)
        .hint("`--help` lists the commands and options")
        .report(format);
    std::process::exit(error.exit_code())
}

/// Extracts the value of `--output` from a command line that failed to parse.
fn requested_format(words: impl Iterator<Item = String>) -> Format {
    let words: Vec<String> = words.collect();
    let value = |(at, word): (usize, &String)| match word.as_str() {
        "-o" | "--output" => words.get(at + 1).cloned(),
        word => word
            .strip_prefix("--output=")
            .or_else(|| word.strip_prefix("-o"))
            .map(String::from),
    };
    let value = words.iter().enumerate().find_map(value).unwrap_or_default();
    Format::from_str(value.trim_start_matches('='), true).unwrap_or_default()
}

/// Builds the complete command definition, including examples and grouped help.
pub(crate) fn full_command_definition() -> clap::Command {
    groups::with_grouped_help(examples::with_examples(allow_values_starting_with_hyphen(
        Args::command(),
    )))
}

/// Lets every option that requires a value accept one that starts with a hyphen, as object and file names
/// may.
fn allow_values_starting_with_hyphen(command: clap::Command) -> clap::Command {
    let any_value = |arg: clap::Arg| {
        let has_value = arg.get_action().takes_values()
            && arg.get_num_args().is_none_or(|n| n.min_values() > 0);
        if has_value && !arg.is_positional() {
            arg.allow_hyphen_values(true)
        } else {
            arg
        }
    };
    command
        .mut_args(any_value)
        .mut_subcommands(allow_values_starting_with_hyphen)
}

/// A replicated, content-addressed storage cluster and a BFT ledger that archives its blocks in it.
#[derive(Debug, Parser)]
#[command(name = "wmall", version = VERSION, propagate_version = true, arg_required_else_help = true)]
pub(crate) struct Args {
    /// Configuration file of the client or, for commands that run or set up a node, of that node. [default
    /// for clients: ~/.config/wmall/client.toml]
    #[arg(long, short, global = true, help_heading = GLOBAL_OPTIONS_HEADING, env = "WMALL_CONFIG", value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Output format for results and errors.
    #[arg(long, short, global = true, help_heading = GLOBAL_OPTIONS_HEADING, value_enum, default_value_t)]
    pub(crate) output: Format,
    /// Do not print progress or confirmations on stderr.
    #[arg(long, short, global = true, help_heading = GLOBAL_OPTIONS_HEADING)]
    pub(crate) quiet: bool,
    /// Maximum time to wait for the metadata nodes or for a transaction to become final, such as 5s.
    /// [default: `timeout` in the configuration (15s) for metadata nodes, 30s for the chain]
    #[arg(long, global = true, help_heading = GLOBAL_OPTIONS_HEADING, value_parser = parse_duration, value_name = "TIME")]
    pub(crate) timeout: Option<std::time::Duration>,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Upload a file, several files or a directory.
    ///
    /// For one file, its content id (CID) is printed as the last line on stdout. Otherwise a summary is printed.
    /// Running an interrupted upload again sends only what is missing.
    #[command(override_usage = "wmall put [OPTIONS] <FILE> [BUCKET/NAME]\n       \
                                wmall put [OPTIONS] <FILE>... <BUCKET/PREFIX/>\n       \
                                wmall put [OPTIONS] -r <DIR> <BUCKET/PREFIX/>")]
    Put(PutArgs),
    /// Download a file, a byte range or a directory, and verify every byte.
    ///
    /// Running an interrupted download of 16 MiB or more again fetches only what is missing.
    Get(GetArgs),
    /// Make a prefix in a bucket match a directory, or a directory match a prefix.
    ///
    /// Files are compared by content, and only new and changed files are copied. Symbolic links and special files
    /// are skipped. The exit code is 1 if any file failed.
    Sync(SyncArgs),
    /// Copy a bucket to or from another cluster or an S3 service.
    ///
    /// Objects keep their CIDs and attributes, and sealed objects stay sealed. Nothing is removed without --delete. The
    /// exit code is 1 if any object failed.
    Mirror(crate::cmd::objects::mirror::MirrorArgs),
    /// List the objects in a bucket.
    Ls(LsArgs),
    /// Remove an object, all objects under a prefix, or a file that was uploaded without a name.
    ///
    /// Unless --purge is given, `wmall undelete` can restore an object during its bucket's undelete period,
    /// and an unnamed file for one day.
    Rm(RmArgs),
    /// Restore a removed object or file.
    Undelete(UndeleteArgs),
    /// Show a file's chunks and redundancy.
    #[command(subcommand)]
    File(LazySubcommands<FileCommand>),
    /// Show where a chunk's pieces are stored.
    #[command(subcommand)]
    Chunk(LazySubcommands<ChunkCommand>),
    /// Check that a file is stored intact.
    ///
    /// Verifies the file's manifest, asks each disk for a signed confirmation of its pieces, and reads every
    /// chunk once.
    Verify(VerifyArgs),
    /// Print a proof that a chunk is part of a file.
    Proof(ProofArgs),
    /// Verify a chunk's inclusion proof offline.
    VerifyProof(VerifyProofArgs),
    /// Show the state of the cluster, its nodes and its data.
    Status,
    /// Run the health checks and list the problems found.
    ///
    /// Each finding has a stable code. Exits with 3 if there are warnings, and with 4 if there are errors.
    Health {
        #[command(subcommand)]
        command: Option<HealthCommand>,
        #[command(flatten)]
        mailbox: MailboxArgs,
    },
    /// Show a live cluster status, refreshed every second.
    Top,
    /// Print sign-in links for the web dashboard.
    ///
    /// Each link works once, and expires after five minutes.
    Dashboard {
        /// Optional: `login` is the only action, and the default.
        #[arg(value_parser = ["login"])]
        action: Option<String>,
    },
    /// Inspect the configuration of a client, node or validator.
    #[command(subcommand)]
    Config(LazySubcommands<ConfigCommand>),
    /// Show how full the cluster is, and plan its growth.
    ///
    /// Reports the completeness ratio, which is the space needed at full redundancy divided by the usable
    /// capacity. Also shows what the ratio would be without the largest node or zone.
    Capacity {
        #[command(subcommand)]
        command: Option<CapacityCommand>,
    },
    /// Check whether this machine is fit to run a node.
    ///
    /// Checks the processor, system limits, clock, disk and connection to the cluster. Exits with 3 if a node
    /// would perform poorly, and with 4 if no node should run here.
    Doctor(DoctorArgs),
    /// List cluster events, such as repairs and health findings.
    Events(EventsArgs),
    /// List, drain and configure nodes, and manage join tokens.
    #[command(subcommand)]
    Node(LazySubcommands<NodeCommand>),
    /// List, drain, replace and remove the disks of data nodes.
    #[command(subcommand)]
    Disk(LazySubcommands<DiskCommand>),
    /// Stage, preview and apply changes to disk weights and zones.
    #[command(subcommand)]
    Layout(LazySubcommands<LayoutCommand>),
    /// Inspect placement groups.
    #[command(subcommand)]
    Pg(LazySubcommands<PlacementGroupCommand>),
    /// List and control drain and disk replacement jobs.
    #[command(subcommand)]
    Job(LazySubcommands<JobCommand>),
    /// Check and finalize a rolling upgrade.
    #[command(subcommand)]
    Upgrade(LazySubcommands<UpgradeCommand>),
    /// Copy a first-release (format 1) cluster into this cluster.
    ///
    /// If the migration is interrupted, run the same command again to resume it.
    Migrate(MigrateArgs),
    /// Collect diagnostics for support.
    #[command(subcommand)]
    Support(LazySubcommands<SupportCommand>),
    /// Manage pools, which set the redundancy of stored data.
    #[command(subcommand)]
    Pool(LazySubcommands<PoolCommand>),
    /// Manage buckets, the namespaces that contain objects.
    #[command(subcommand)]
    Bucket(LazySubcommands<BucketCommand>),
    /// Encrypt a bucket on the client, and manage its readers.
    #[command(subcommand)]
    Seal(LazySubcommands<SealCommand>),
    /// Manage users and their bucket permissions.
    #[command(subcommand)]
    User(LazySubcommands<UserCommand>),
    /// Show the audit log of administrative actions.
    ///
    /// The entries form a hash chain, and each one is verified against the previous one.
    Audit(AuditArgs),
    /// Manage the metadata nodes: membership, backup and recovery.
    #[command(subcommand)]
    Meta(LazySubcommands<MetaCommand>),
    /// Set up a new cluster, and issue certificates offline.
    #[command(subcommand)]
    Cluster(LazySubcommands<ClusterCommand>),
    /// Initialise, check and run a metadata node.
    #[command(subcommand)]
    MetadataNode(LazySubcommands<RoleCommand<MetadataJoinArgs>>),
    /// Initialise, check and run a data node.
    #[command(subcommand)]
    DataNode(LazySubcommands<RoleCommand<DataJoinArgs>>),
    /// Initialise, check and run an S3 and HTTP gateway.
    #[command(subcommand)]
    Gateway(LazySubcommands<RoleCommand<GatewayJoinArgs>>),
    /// Manage the access keys of S3 clients.
    #[command(subcommand)]
    Key(LazySubcommands<KeyCommand>),
    /// Print a presigned URL for an object.
    ///
    /// Signs with the key in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, for the gateway in AWS_ENDPOINT_URL.
    Share(ShareArgs),
    /// Work with accounts, transactions, blocks and governance.
    #[command(subcommand)]
    Chain(LazySubcommands<ChainCommand>),
    /// Create, issue and list the assets of the chain.
    #[command(subcommand)]
    Asset(LazySubcommands<AssetCommand>),
    /// Admit merchants and other members, and manage their staff.
    #[command(subcommand)]
    Member(LazySubcommands<MemberCommand>),
    /// Award, redeem and import a merchant's loyalty points.
    #[command(subcommand)]
    Points(LazySubcommands<PointsCommand>),
    /// Mint and withdraw POINT, and show its backing.
    #[command(subcommand)]
    Reserve(LazySubcommands<ReserveCommand>),
    /// Name the currency of POINT, list others, and post their exchange rates.
    #[command(subcommand)]
    Currency(LazySubcommands<CurrencyCommand>),
    /// Post rates, and sell, buy or convert points.
    #[command(subcommand)]
    Exchange(LazySubcommands<ExchangeCommand>),
    /// Manage a merchant's deposit and statements.
    #[command(subcommand)]
    Settlement(LazySubcommands<SettlementCommand>),
    /// Show WMALL and its income, and claim dividends and rewards.
    #[command(subcommand)]
    Equity(LazySubcommands<EquityCommand>),
    /// Trade WMALL and points for POINT.
    #[command(subcommand)]
    Market(LazySubcommands<MarketCommand>),
    /// Elect the validators, and vote on proposals.
    #[command(subcommand)]
    Gov(LazySubcommands<GovCommand>),
    /// Run a shop in the mall, and search for products.
    #[command(subcommand)]
    Mall(LazySubcommands<MallCommand>),
    /// Place, ship, return and rate orders of the mall.
    #[command(subcommand)]
    Order(LazySubcommands<OrderCommand>),
    /// Bid WMALL for banners and search keywords.
    #[command(subcommand)]
    Ads(LazySubcommands<AdsCommand>),
    /// Invite customers, earn WMALL, and read monthly statements.
    #[command(subcommand)]
    Growth(LazySubcommands<GrowthCommand>),
    /// Send and read messages that are encrypted end to end.
    #[command(subcommand)]
    Message(LazySubcommands<MessageCommand>),
    /// Export tables, analyse a shop, and trade reports.
    #[command(subcommand)]
    Data(LazySubcommands<DataCommand>),
    /// Create, join and leave chains that only their members can read.
    #[command(subcommand)]
    Channel(LazySubcommands<ChannelCommand>),
    /// Move an asset between two chains.
    #[command(subcommand)]
    Bridge(LazySubcommands<BridgeCommand>),
    /// Write, test, deploy and call contracts and voting scripts.
    #[command(subcommand)]
    Contract(LazySubcommands<ContractCommand>),
    /// Move WMALL to an EVM chain and back, and exchange POINT for a stablecoin.
    #[command(subcommand)]
    Evm(LazySubcommands<EvmCommand>),
    /// Share encrypted records, with a commitment on the chain.
    #[command(subcommand)]
    Private(LazySubcommands<PrivateCommand>),
    /// Certify attributes, and pay or vote under a pseudonym.
    #[command(subcommand)]
    Credential(LazySubcommands<CredentialCommand>),
    /// Pay amounts that the validators cannot see.
    #[command(subcommand)]
    Hidden(LazySubcommands<HiddenCommand>),
    /// Serve the chain's explorer, and sign in to one.
    #[command(subcommand)]
    Explorer(LazySubcommands<ExplorerCommand>),
    /// Open a wallet or a merchant's console in a browser.
    #[command(subcommand)]
    Wallet(LazySubcommands<WalletCommand>),
    /// Initialise, check and run a validator.
    #[command(subcommand)]
    Validator(LazySubcommands<ValidatorCommand>),
    /// Run a local development cluster on this machine.
    #[command(subcommand)]
    Devnet(LazySubcommands<DevnetCommand>),
    /// Print the completion script for a shell.
    Completions {
        /// Shell to generate the script for.
        #[arg(value_enum)]
        shell: clap_complete::Shell,
    },
    /// Print the JSON Schema of every command's `-o json` output.
    Schemas,
    /// Write a manual page for each command.
    Man {
        /// Directory to write the pages to, such as /usr/local/share/man/man1.
        dir: PathBuf,
        /// Write the manual's reference of commands, modules, parameters and errors instead.
        #[arg(long)]
        markdown: bool,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_definition_is_consistent() {
        full_command_definition().debug_assert();
    }

    fn parse_command_line(line: &[&str]) -> Result<Command, clap::Error> {
        Ok(Args::from_arg_matches(&full_command_definition().try_get_matches_from(line)?)?.command)
    }

    #[test]
    fn output_format_is_read_from_an_invalid_command_line() {
        for (line, format) in [
            ("status --nonsense", Format::Table),
            ("status --nonsense -o json", Format::Json),
            ("--output=yaml nonsense", Format::Yaml),
            ("-ojsonl nonsense", Format::Jsonl),
        ] {
            assert_eq!(
                requested_format(line.split(' ').map(String::from)),
                format,
                "{line}"
            );
        }
    }

    #[test]
    fn option_values_may_start_with_a_hyphen() {
        for name in ["--help", "-q", "--", "-", "--after"] {
            let Ok(Command::Ls(ls)) =
                parse_command_line(&["wmall", "ls", "b", "--after", name, "--limit", "5"])
            else {
                panic!("{name}");
            };
            assert_eq!((ls.after.unwrap().as_str(), ls.limit), (name, Some(5)));
        }

        let Ok(Command::Get(get)) =
            parse_command_line(&["wmall", "get", "b/n", "-O", "-out", "--range", "0-9"])
        else {
            panic!("-O");
        };
        assert_eq!(
            (get.out, get.range),
            (Some("-out".into()), Some((0, Some(9))))
        );

        let Ok(Command::Put(put)) = parse_command_line(&["wmall", "put", "--", "-file"]) else {
            panic!("put")
        };
        assert_eq!(put.file, PathBuf::from("-file"));

        // An optional value must not consume a word that looks like an option.
        let Ok(Command::Node(LazySubcommands(NodeCommand::Drain { args, .. }))) =
            parse_command_line(&["wmall", "node", "drain", "data-1", "--wait", "--yes"])
        else {
            panic!("drain");
        };
        assert!(args.consent.yes && args.wait.is_some());

        assert!(
            parse_command_line(&["wmall", "ls", "b", "--after"]).is_err(),
            "nothing follows"
        );
        assert!(parse_command_line(&["wmall", "ls", "b", "--nonsense"]).is_err());
    }
}
