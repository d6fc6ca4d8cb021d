//! Finds the commands that a user may have meant, in any part of the command tree.

use clap::Command;

/// Command names that users are likely to guess, each with the real commands to suggest.
const COMMAND_SYNONYMS: &[(&str, &[&str])] = &[
    ("balance", &["chain account"]),
    ("key new", &["key create"]),
    ("chain balance", &["chain account"]),
    ("pay", &["chain transfer"]),
    ("send", &["chain transfer"]),
    ("cp", &["put", "get"]),
    ("cat", &["get"]),
    ("du", &["bucket ls", "capacity"]),
    ("df", &["capacity"]),
    ("hash", &["cid"]),
    ("stat", &["file show", "status"]),
    ("rb", &["bucket rm"]),
    ("upload", &["put"]),
    ("download", &["get"]),
    ("list", &["ls"]),
    ("delete", &["rm"]),
    ("mb", &["bucket create"]),
    ("login", &["user init"]),
];
const MAX_SUGGESTIONS: usize = 5;

/// Returns every visible command below `parent`, with its path, such as `bucket create`.
pub(crate) fn all_commands(parent: &Command) -> Vec<(String, &Command)> {
    let mut all = Vec::new();
    for command in parent
        .get_subcommands()
        .filter(|one| !one.is_hide_set() && one.get_name() != "help")
    {
        let name = command.get_name();
        all.push((name.into(), command));
        all.extend(
            all_commands(command)
                .into_iter()
                .map(|(words, found)| (format!("{name} {words}"), found)),
        );
    }
    all
}

/// Returns the commands that lead to the `unknown` command or option of a command line, followed by `unknown`. For
/// example, `-o json key new` gives `key new`.
pub(super) fn typed_command(root: &Command, line: &[String], unknown: &str) -> String {
    let mut parent = root;
    let mut typed = String::new();
    for word in line.iter().take_while(|word| *word != unknown) {
        if let Some(command) = parent.find_subcommand(word) {
            parent = command;
            typed += &format!("{word} ");
        }
    }
    typed + unknown
}

/// Suggests commands in place of `typed`, which is not one.
pub(super) fn suggestions_for_unknown_command(root: &Command, typed: &str) -> Option<String> {
    let synonyms = COMMAND_SYNONYMS
        .iter()
        .filter(|(tried, _)| *tried == typed)
        .flat_map(|(_, commands)| *commands);
    let all = all_commands(root);
    let elsewhere = all
        .iter()
        .map(|(words, _)| words.as_str())
        .filter(|words| words.ends_with(&format!(" {typed}")));

    let describe = |words| {
        let about = all
            .iter()
            .find(|(known, _)| known == words)?
            .1
            .get_about()?
            .to_string();
        Some(format!("`wmall {words}`: {}", about.split(". ").next()?))
    };
    let lines = Vec::from_iter(
        synonyms
            .copied()
            .chain(elsewhere)
            .filter_map(describe)
            .take(MAX_SUGGESTIONS),
    );
    (!lines.is_empty()).then(|| lines.join("\n"))
}

#[cfg(feature = "business")]
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_hints_name_real_commands_and_options() {
        let root = crate::args::full_command_definition();
        let all = all_commands(&root);
        let quoted = wmall_chain_runtime::result_codes()
            .iter()
            .flat_map(|result| result.hint.split('`'));

        let exists = |line: &str| {
            let (words, option) = line
                .split_once(" --")
                .map_or((line, None), |(words, option)| {
                    (words, option.split(' ').next())
                });
            let has_option =
                |command: &Command| command.get_arguments().any(|arg| arg.get_long() == option);
            all.iter()
                .any(|(known, command)| known == words && (option.is_none() || has_option(command)))
        };

        let unknown = Vec::from_iter(
            quoted
                .filter_map(|text| text.strip_prefix("wmall "))
                .filter(|line| !exists(line)),
        );
        assert!(unknown.is_empty(), "{unknown:?}");
    }

    #[test]
    fn unknown_commands_point_to_existing_ones() {
        let root = crate::args::full_command_definition();
        let suggest = |line: &str| {
            let words = Vec::from_iter(line.split(' ').map(String::from));
            suggestions_for_unknown_command(
                &root,
                &typed_command(&root, &words, words.last().unwrap()),
            )
            .unwrap_or_default()
        };

        for (tried, commands) in COMMAND_SYNONYMS {
            assert!(
                commands
                    .iter()
                    .all(|command| suggest(tried).contains(&format!("`wmall {command}`"))),
                "{tried}"
            );
        }

        assert!(suggest("-o json key new").contains("`wmall chain key new`"));
        assert_eq!(suggest("frobnicate"), "");
    }
}
