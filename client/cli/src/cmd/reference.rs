//! Generates the manual's reference from the definitions of the commands, the modules and the errors.

use std::collections::BTreeMap;
use std::path::Path;

use wmall_proto::ErrorCode;

use crate::areas::{Area, Business, Ledger, Store};
use crate::args::suggest::all_commands;
use crate::exit::Failure;
use crate::markdown::{markdown_table, variant_rows};

fn render_command_reference() -> String {
    let root = crate::args::full_command_definition();
    let section = |level: usize, name: String, command: &clap::Command| {
        let help = command
            .clone()
            .bin_name(&name)
            .mut_args(|arg| arg.hide_env_values(true))
            .render_long_help();
        format!("\n{} {name}\n\n```text\n{help}```\n", "#".repeat(level))
    };

    let others = all_commands(&root).into_iter().map(|(words, command)| {
        section(
            2 + words.matches(' ').count(),
            format!("wmall {words}"),
            command,
        )
    });
    section(2, "wmall".into(), &root) + &String::from_iter(others)
}

fn errors_page() -> String {
    let mut codes = [
        Store::ERROR_CODES,
        Ledger::ERROR_CODES,
        Business::ERROR_CODES,
    ]
    .concat();
    codes.sort_unstable();
    let of_cli = codes
        .into_iter()
        .map(|(code, meaning)| [format!("`{code}`"), meaning.to_string()]);
    let of_store = variant_rows(schemars::schema_for!(ErrorCode).as_value())
        .into_iter()
        .map(|[name, _, about]| [name, about]);

    format!(
        "\n## Command line\n{}\n## Store\n{}",
        markdown_table(["code", "meaning"], of_cli),
        markdown_table(["code", "meaning"], of_store)
    )
}

/// Returns the pages by title.
fn reference_pages() -> BTreeMap<&'static str, String> {
    let mut pages = BTreeMap::from([
        ("Commands", render_command_reference()),
        ("Errors", errors_page()),
    ]);

    let of_areas = [
        Store::reference_pages(),
        Ledger::reference_pages(),
        Business::reference_pages(),
    ];
    for (title, text) in of_areas.concat() {
        pages.entry(title).or_default().push_str(&text);
    }
    pages
}

pub(crate) fn write_reference_pages(directory: &Path) -> Result<(), Failure> {
    for (title, page) in reference_pages() {
        let file = directory.join(format!("{}.md", title.to_lowercase()));
        let written = std::fs::create_dir_all(directory)
            .and_then(|()| std::fs::write(&file, format!("# {title}\n{page}")));
        written.map_err(|error| Failure::local(file.display(), &error))?;
    }
    Ok(())
}

#[cfg(feature = "business")]
#[cfg(test)]
mod tests {
    use super::*;

    fn read_all_sources(path: &Path) -> String {
        match std::fs::read_dir(path) {
            Ok(entries) => entries
                .map(|entry| read_all_sources(&entry.unwrap().path()))
                .collect(),
            Err(_) => std::fs::read_to_string(path).unwrap(),
        }
    }

    #[test]
    fn reference_lists_every_literal_error_code() {
        let source = read_all_sources(Path::new("src"));
        let codes: Vec<&str> = ["Failure::new", "Self::new"]
            .iter()
            .flat_map(|constructor| source.split(constructor))
            .filter_map(|call| {
                call.strip_prefix('(')?
                    .trim_start()
                    .strip_prefix('"')?
                    .split('"')
                    .next()
            })
            .collect();
        assert!(codes.contains(&"old_format"));

        let page = &reference_pages()["Errors"];
        for code in codes {
            assert!(
                page.contains(&format!("`{code}`")),
                "add {code} to the `ERROR_CODES` of its area"
            );
        }
    }

    #[test]
    fn reference_names_every_entry() {
        let pages = reference_pages();
        assert!(pages["Commands"].contains("#### wmall chain key new\n"));
        assert!(pages["Parameters"].contains("| `mall.fee_bps` | 200 | 0 to 2000 | 3 |"));
        for (page, row) in [
            (&pages["Modules"], "| `void` | `hold` |"),
            (&pages["Errors"], "| 20 | `insufficient_balance` |"),
        ] {
            assert!(
                page.contains(row) && !page.contains("| null") && !page.contains("`]"),
                "{page}"
            );
        }
    }
}
