//! Defines and parses the command line.

mod examples;
mod groups;
mod lazy;
pub(crate) mod suggest;

use std::path::PathBuf;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};

use crate::areas::{Area, Business, Ledger, ProcessNeeds, Store};
use crate::builds;
use crate::cmd::cluster::health::HealthCommand;
use crate::cmd::parse::parse_duration;
use crate::exit::Failure;
use crate::format::Format;

pub(crate) use self::lazy::LazySubcommands;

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
    Args::from_matches(&command.try_get_matches().ok()?).ok()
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
    let args = found.and_then(|found| Args::from_matches(&found));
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

    let root = full_command_definition();
    let unknown = [ContextKind::InvalidSubcommand, ContextKind::InvalidArg]
        .into_iter()
        .find_map(|kind| match error.get(kind) {
            Some(ContextValue::String(unknown)) => Some(unknown.as_str()),
            _ => None,
        })
        .unwrap_or_default();
    let typed = suggest::typed_command(&root, &words, unknown);

    if let Err(left_out) = builds::require_command(&typed) {
        let _ = left_out.report(format);
        std::process::exit(error.exit_code())
    }

    if error.kind() == ErrorKind::InvalidSubcommand
        && let Some(hint) = suggest::suggestions_for_unknown_command(&root, &typed)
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
#[command(name = "wmall", version = crate::builds::VERSION, propagate_version = true, arg_required_else_help = true)]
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
    /// The name of the top-level command.
    #[arg(skip)]
    pub(crate) name: String,
}

impl Args {
    fn from_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self {
            name: matches.subcommand_name().unwrap_or_default().into(),
            ..Self::from_arg_matches(matches)?
        })
    }
}

/// The commands of each area, and those that cover all areas.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    #[command(flatten)]
    Store(Store),
    #[command(flatten)]
    Ledger(Ledger),
    #[command(flatten)]
    Business(Business),
    /// Run the health checks and list the problems found.
    ///
    /// Each finding has a stable code. Exits with 3 if there are warnings, and with 4 if there are errors.
    Health {
        #[command(subcommand)]
        command: Option<HealthCommand>,
        #[command(flatten)]
        of_store: <Store as Area>::HealthOptions,
        #[command(flatten)]
        of_ledger: <Ledger as Area>::HealthOptions,
        #[command(flatten)]
        of_business: <Business as Area>::HealthOptions,
    },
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

impl Command {
    /// Returns what the command needs from its process.
    pub(crate) fn needs(&self) -> ProcessNeeds {
        match self {
            Self::Store(command) => command.needs(),
            Self::Ledger(command) => command.needs(),
            Self::Business(command) => command.needs(),
            _ => ProcessNeeds::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cmd::cluster::topology::NodeCommand;

    #[test]
    fn command_definition_is_consistent() {
        full_command_definition().debug_assert();
    }

    fn parse_command_line(line: &[&str]) -> Result<Command, clap::Error> {
        Ok(Args::from_arg_matches(&full_command_definition().try_get_matches_from(line)?)?.command)
    }

    /// A smaller build knows what it lacks only from these lists.
    #[test]
    #[cfg(feature = "business")]
    fn features_list_the_commands_of_their_areas() {
        use builds::Feature;

        let empty = || clap::Command::new("wmall");
        for (feature, area) in [
            (Feature::Ledger, Ledger::augment_subcommands(empty())),
            (Feature::Business, Business::augment_subcommands(empty())),
        ] {
            let top_level = feature
                .commands()
                .iter()
                .filter(|words| !words.contains(' '));
            assert_eq!(
                Vec::from_iter(top_level.copied()),
                Vec::from_iter(area.get_subcommands().map(clap::Command::get_name))
            );
        }

        let rewards = crate::cmd::equity::storage::RewardCommand::augment_subcommands(empty());
        for command in rewards.get_subcommands() {
            let words = format!("node {}", command.get_name());
            assert_eq!(
                Feature::of_command(&words),
                Some(Feature::Business),
                "{words}"
            );
        }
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
            let Ok(Command::Store(Store::Ls(ls))) =
                parse_command_line(&["wmall", "ls", "b", "--after", name, "--limit", "5"])
            else {
                panic!("{name}");
            };
            assert_eq!((ls.after.unwrap().as_str(), ls.limit), (name, Some(5)));
        }

        let Ok(Command::Store(Store::Get(get))) =
            parse_command_line(&["wmall", "get", "b/n", "-O", "-out", "--range", "0-9"])
        else {
            panic!("-O");
        };
        assert_eq!(
            (get.out, get.range),
            (Some("-out".into()), Some((0, Some(9))))
        );

        let Ok(Command::Store(Store::Put(put))) =
            parse_command_line(&["wmall", "put", "--", "-file"])
        else {
            panic!("put")
        };
        assert_eq!(put.file, PathBuf::from("-file"));

        // An optional value must not consume a word that looks like an option.
        let Ok(Command::Store(Store::Node(LazySubcommands(NodeCommand::Drain { args, .. })))) =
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
