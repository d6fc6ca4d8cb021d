//! Generates the manual's reference from the definitions of the commands, the modules and the errors.

use std::path::Path;

use schemars::SchemaGenerator;
use serde_json::Value;
use wmall_chain_runtime::{Modules, result_codes};
use wmall_ledger::Runtime;
use wmall_proto::ErrorCode;

use super::error_codes::CLI_ERROR_CODES;
use crate::args::suggest::all_commands;
use crate::exit::Failure;

/// Turns a doc comment into the text of a table cell, without its links to Rust items.
fn markdown_cell(text: &str) -> String {
    let unlink = |piece: &str| {
        piece
            .strip_prefix('(')
            .and_then(|rest| rest.split_once(')'))
            .map_or(piece, |(_, rest)| rest)
            .to_string()
    };
    Vec::from_iter(text.split("`]").map(unlink))
        .join("`")
        .replace("[`", "`")
        .replace('\n', " ")
        .replace('|', "\\|")
}

fn markdown_table<const N: usize>(
    columns: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let rows = String::from_iter(
        rows.into_iter()
            .map(|row| format!("| {} |\n", row.map(|text| markdown_cell(&text)).join(" | "))),
    );
    if rows.is_empty() {
        rows
    } else {
        format!(
            "\n| {} |\n|{}\n{rows}",
            columns.join(" | "),
            "---|".repeat(N)
        )
    }
}

/// Lists the name, fields and description of each variant in an enum's schema. A struct is listed
/// as a single unnamed variant.
fn variant_rows(schema: &Value) -> Vec<[String; 3]> {
    let keys = |object: &Value| {
        Vec::from_iter(
            object["properties"]
                .as_object()
                .into_iter()
                .flatten()
                .map(|(key, _)| format!("`{key}`")),
        )
        .join(", ")
    };
    let about = |schema: &Value| {
        schema["description"]
            .as_str()
            .unwrap_or_default()
            .to_string()
    };

    let variant = |variant_schema: &Value| match variant_schema["properties"]
        .as_object()
        .and_then(|all| all.values().next())
    {
        Some(value) if value.get("properties").is_none() => [
            keys(variant_schema),
            "one value".into(),
            about(variant_schema),
        ],
        Some(fields) => [keys(variant_schema), keys(fields), about(variant_schema)],
        None => [
            variant_schema["const"].to_string().replace('"', "`"),
            String::new(),
            about(variant_schema),
        ],
    };

    match schema["oneOf"].as_array() {
        Some(all) => all.iter().map(variant).collect(),
        None => Vec::from_iter(
            schema
                .get("properties")
                .map(|_| ["(the only one)".into(), keys(schema), about(schema)]),
        ),
    }
}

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

fn modules_page() -> String {
    let mut generator = SchemaGenerator::default();
    let schemas = wmall_chain_runtime::schemas(&mut generator);
    let mut all = Vec::from_iter(schemas["modules"].as_object().into_iter().flatten());
    all.sort_by_key(|(_, module)| module["number"].as_u64());

    let mut page = String::from(
        "\nNames and fields are those of the JSON. `rpc.discover` returns the full schemas.\n",
    );
    for (name, module) in all {
        page += &format!(
            "\n## {name}\n\nModule {}, since protocol {}.\n",
            module["number"], module["since"]
        );
        for kind in ["action", "event", "query"] {
            let named = module[kind]["$ref"]
                .as_str()
                .and_then(|path| generator.definitions().get(path.rsplit('/').next()?));
            page += &markdown_table(
                [kind, "fields", "description"],
                variant_rows(named.unwrap_or(&module[kind])),
            );
        }
    }

    page
}

fn parameters_page() -> String {
    let rows = Modules.parameters().iter().map(|parameter| {
        let (min, max) = parameter.range;
        [
            format!("`{}`", parameter.name),
            parameter.default.to_string(),
            format!("{min} to {max}"),
            parameter.since.to_string(),
            parameter.about.into(),
        ]
    });

    "\n`wmall chain council parameters` shows and changes their values. The fees and the sizes of blocks are \
     [parameters of the chain itself](../configuration.md#chaintoml).\n"
        .to_string()
        + &markdown_table(["parameter", "default", "range", "since protocol", "meaning"], rows)
}

fn errors_page() -> String {
    let of_store = variant_rows(schemars::schema_for!(ErrorCode).as_value())
        .into_iter()
        .map(|[name, _, about]| [name, about]);
    let of_ledger = result_codes().iter().map(|result| {
        [
            result.code.to_string(),
            format!("`{}`", result.name),
            format!("`{}`", result.error_code),
            result.meaning.to_string(),
            result.hint.into(),
        ]
    });

    let of_cli = markdown_table(
        ["code", "meaning"],
        CLI_ERROR_CODES
            .iter()
            .map(|(code, meaning)| [format!("`{code}`"), meaning.to_string()]),
    );
    let of_store = markdown_table(["code", "meaning"], of_store);
    let of_ledger = markdown_table(
        ["result", "name", "code", "cause", "what to try"],
        of_ledger,
    );

    format!(
        "\n## Command line\n{of_cli}\n## Store\n{of_store}\n## Ledger\n\nA receipt has the result. A JSON error has the `name` and the `code`.\n{of_ledger}"
    )
}

pub(super) fn write_reference_pages(directory: &Path) -> Result<(), Failure> {
    for (title, page) in [
        ("Commands", render_command_reference()),
        ("Modules", modules_page()),
        ("Parameters", parameters_page()),
        ("Errors", errors_page()),
    ] {
        let file = directory.join(format!("{}.md", title.to_lowercase()));
        let written = std::fs::create_dir_all(directory)
            .and_then(|()| std::fs::write(&file, format!("# {title}\n{page}")));
        written.map_err(|error| Failure::local(file.display(), &error))?;
    }
    Ok(())
}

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
        let codes: Vec<&str> = ["Failure::new", "Failure::check", "Self::new", "Self::check"]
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

        let page = errors_page();
        for code in codes {
            assert!(
                page.contains(&format!("`{code}`")),
                "add {code} to CLI_CODES"
            );
        }
    }

    #[test]
    fn reference_names_every_entry() {
        assert!(render_command_reference().contains("#### wmall chain key new\n"));
        assert!(parameters_page().contains("| `mall.fee_bps` | 200 | 0 to 2000 | 3 |"));
        for (page, row) in [
            (modules_page(), "| `void` | `hold` |"),
            (errors_page(), "| 20 | `insufficient_balance` |"),
        ] {
            assert!(
                page.contains(row) && !page.contains("| null") && !page.contains("`]"),
                "{page}"
            );
        }
    }
}
