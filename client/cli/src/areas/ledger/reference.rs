//! The reference of the ledger's modules, parameters and result codes.

use schemars::SchemaGenerator;
use wmall_chain_runtime::{Modules, result_codes};
use wmall_ledger::Runtime;

use crate::markdown::{markdown_table, variant_rows};

pub(super) fn modules_page() -> String {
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

pub(super) fn parameters_page() -> String {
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

pub(super) fn result_codes_section() -> String {
    let rows = result_codes().iter().map(|result| {
        [
            result.code.to_string(),
            format!("`{}`", result.name),
            format!("`{}`", result.error_code),
            result.meaning.to_string(),
            result.hint.into(),
        ]
    });

    let table = markdown_table(["result", "name", "code", "cause", "what to try"], rows);
    format!(
        "\n## Ledger\n\nA receipt has the result. A JSON error has the `name` and the `code`.\n{table}"
    )
}
