//! Skips the definitions of the command groups that a command line does not name. Defining all
//! commands takes longer than running many of them.

use std::cell::Cell;

use clap::{ArgMatches, Command, Error, FromArgMatches, Subcommand};

thread_local! {
    /// Whether to skip the groups that the command line does not name. This is a thread-local
    /// because clap's derived code passes no context to [`LazySubcommands`].
    static SKIP_UNNAMED: Cell<bool> = const { Cell::new(false) };
}

/// Builds the command definition with `define`, but omits the subcommands of each [`LazySubcommands`] group
/// whose name is not on this process's command line. This shortens start-up.
pub(super) fn define_only_requested_groups(define: fn() -> Command) -> Command {
    SKIP_UNNAMED.set(true);
    let command = define();
    SKIP_UNNAMED.set(false);
    command
}

/// A group of subcommands that [`define_only_requested_groups`] may skip.
#[derive(Debug)]
pub(crate) struct LazySubcommands<T>(pub(crate) T);

impl<T: Subcommand> Subcommand for LazySubcommands<T> {
    fn augment_subcommands(group: Command) -> Command {
        if SKIP_UNNAMED.get() && std::env::args_os().all(|word| word != group.get_name()) {
            return group;
        }
        T::augment_subcommands(group)
    }

    fn augment_subcommands_for_update(group: Command) -> Command {
        T::augment_subcommands_for_update(group)
    }

    fn has_subcommand(name: &str) -> bool {
        T::has_subcommand(name)
    }
}

impl<T: FromArgMatches> FromArgMatches for LazySubcommands<T> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        T::from_arg_matches(matches).map(Self)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        self.0.update_from_arg_matches(matches)
    }
}
