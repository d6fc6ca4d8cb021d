//! `wmall completions` and `wmall man`: generate shell completions and manual pages from the command
//! definition.

use std::path::Path;

use crate::args::full_command_definition;
use crate::exit::Failure;
use crate::output::line;

/// Prints the completion script for `shell`.
pub(crate) fn print_completions(shell: clap_complete::Shell) -> Result<(), Failure> {
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut full_command_definition(), "wmall", &mut text);
    line(String::from_utf8_lossy(&text).trim_end())
}

/// Writes a manual page for each command to `dir`.
pub(crate) fn write_man_pages(dir: &Path) -> Result<(), Failure> {
    let written = std::fs::create_dir_all(dir)
        .and_then(|()| clap_mangen::generate_to(full_command_definition(), dir));
    written.map_err(|e| Failure::local(dir.display(), &e))
}
