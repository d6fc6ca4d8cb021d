//! The top-level help, which groups the commands by audience.

use clap::Command;

struct CommandGroup {
    title: &'static str,
    commands: &'static [&'static str],
    example: &'static str,
}

const HELP_COMMAND_GROUPS: &[CommandGroup] = &[
    CommandGroup {
        title: "For users of the store",
        commands: &[
            "put",
            "get",
            "sync",
            "snapshot",
            "cid",
            "mirror",
            "ls",
            "rm",
            "undelete",
            "share",
            "bucket",
            "seal",
            "verify",
            "file",
            "chunk",
            "proof",
            "verify-proof",
        ],
        example: "wmall put block.dat blocks/2026/",
    },
    CommandGroup {
        title: "For node operators",
        commands: &[
            "serve",
            "cluster",
            "metadata-node",
            "data-node",
            "gateway",
            "doctor",
            "config",
            "node",
            "disk",
            "layout",
            "pool",
            "pg",
            "lost",
            "repair",
            "user",
            "key",
            "meta",
            "upgrade",
            "migrate",
        ],
        example: "wmall node drain data-1 --wait",
    },
    CommandGroup {
        title: "For ops teams",
        commands: &[
            "status",
            "health",
            "capacity",
            "top",
            "dashboard",
            "events",
            "job",
            "audit",
            "support",
        ],
        example: "wmall health",
    },
    CommandGroup {
        title: "For users of the chain and validator operators",
        commands: &["chain", "asset", "explorer", "validator"],
        example: "wmall chain transfer --key alice.key $ACCOUNT 100",
    },
    CommandGroup {
        title: "For merchants and their customers",
        commands: &[
            "wallet",
            "points",
            "exchange",
            "settlement",
            "reserve",
            "currency",
            "member",
            "mall",
            "order",
            "ads",
            "growth",
            "message",
            "data",
        ],
        example: "wmall points import sales.csv --per 1.00 --key shop.key",
    },
    CommandGroup {
        title: "For holders of WMALL and members of the association",
        commands: &["equity", "market", "gov", "evm"],
        example: "wmall market buy WMALL --amount 1000 --price 0.25 --key alice.key",
    },
    CommandGroup {
        title: "For privacy",
        commands: &["channel", "bridge", "private", "credential", "hidden"],
        example: "wmall private put invoices invoice.pdf --key shop.key",
    },
    CommandGroup {
        title: "For developers",
        commands: &["devnet", "contract", "schemas", "completions", "man"],
        example: "wmall devnet up --dir net --gateway --detach",
    },
];

/// Returns the groups that have commands in this build, each with those commands.
fn groups_in_build(root: &Command) -> impl Iterator<Item = (&'static CommandGroup, Vec<&Command>)> {
    let with_commands = |group: &'static CommandGroup| {
        let commands = group
            .commands
            .iter()
            .filter_map(|name| root.find_subcommand(name));
        (group, Vec::from_iter(commands))
    };
    HELP_COMMAND_GROUPS
        .iter()
        .map(with_commands)
        .filter(|(_, commands)| !commands.is_empty())
}

/// Returns the last line of the help, which says what this build leaves out.
fn build_footer() -> String {
    crate::builds::left_out_notice().map_or_else(String::new, |notice| format!("\n{notice}"))
}

/// Replaces clap's flat list of commands with a grouped one. clap itself supports headings only for options.
pub(super) fn with_grouped_help(root: Command) -> Command {
    let heading = *root.get_styles().get_header();
    let mut text = String::new();
    for (CommandGroup { title, example, .. }, commands) in groups_in_build(&root) {
        text += &format!("{heading}{title}:{heading:#}\n");
        for command in commands {
            let name = command.get_name();
            let about = command.get_about().map(ToString::to_string);
            // Show only the first clause, so that it fits on one line. The command's own help has the rest.
            let summary = about
                .as_deref()
                .and_then(|about| about.split(['.', ';']).next())
                .unwrap_or_default();
            let summary = summary
                .split_once(": ")
                .filter(|_| summary.len() > 62)
                .map_or(summary, |(head, _)| head);
            text += &format!("  {name:<15}{summary}\n");
        }
        text += &format!("  Example: {example}\n\n");
    }

    root.help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{text}{heading}Global options:{heading:#}\n{{options}}\n\n\
         `wmall help COMMAND` describes a command.{}",
        build_footer()
    ))
}

/// Replaces the help with the commands' names alone, which fit one screen.
pub(super) fn with_short_help(root: Command) -> Command {
    const COMMANDS_PER_LINE: usize = 10;
    let heading = *root.get_styles().get_header();
    let mut text = String::new();
    for (CommandGroup { title, .. }, commands) in groups_in_build(&root) {
        text += &format!("{heading}{title}:{heading:#}\n");
        let names = Vec::from_iter(commands.into_iter().map(Command::get_name));
        text.extend(
            names
                .chunks(COMMANDS_PER_LINE)
                .map(|names| format!("  {}\n", names.join(" "))),
        );
    }

    root.help_template(format!("{{usage-heading}} {{usage}}\n\n{text}\n`wmall --help` describes these and the options; `wmall help COMMAND`, just one.{}", build_footer()))
}

#[cfg(feature = "business")]
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_help_fits_one_screen() {
        let help = with_short_help(crate::args::full_command_definition())
            .render_help()
            .to_string();
        assert!(
            help.lines().count() < 24 && help.lines().all(|line| line.len() <= 80),
            "{help}"
        );
    }

    #[test]
    fn every_command_is_in_one_group() {
        let mut root = crate::args::full_command_definition();
        let mut grouped: Vec<&str> = HELP_COMMAND_GROUPS
            .iter()
            .flat_map(|group| group.commands)
            .copied()
            .collect();
        let mut all: Vec<&str> = root.get_subcommands().map(Command::get_name).collect();
        grouped.sort_unstable();
        all.sort_unstable();
        assert_eq!(grouped, all);

        for CommandGroup { example, .. } in HELP_COMMAND_GROUPS {
            root.clone()
                .try_get_matches_from(example.replace("$ACCOUNT", &"0".repeat(64)).split(' '))
                .unwrap();
        }

        let help = root.render_help().to_string();
        assert!(
            help.split_once("Global options:")
                .unwrap()
                .1
                .contains("--config"),
            "{help}"
        );
    }
}
