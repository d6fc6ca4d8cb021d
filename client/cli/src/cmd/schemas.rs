//! Generates docs/schemas.json, the JSON Schema of every command's `-o json` output.

use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};
use wmall_runtime::logging::LogLine;

use crate::areas::{Area, Business, Ledger, OutputSchemas, Store};
use crate::exit::Failure;

/// Builds the schema document: an object with a property for each command, `error` for a failure printed on
/// stderr, and `log` for JSON log lines.
fn schema_document() -> Value {
    let definitions = SchemaSettings::draft2020_12()
        .for_serialize()
        .into_generator();
    let mut all = OutputSchemas {
        definitions,
        by_command: Map::new(),
    };

    all.add::<Failure>(&["error"]);
    all.add::<LogLine>(&["log"]);

    let root = crate::args::full_command_definition();
    Store::add_schemas(&mut all, &root);
    Ledger::add_schemas(&mut all, &root);
    Business::add_schemas(&mut all, &root);

    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Output of wmall commands with -o json, version 1",
        "description": "One property for each command, and `log` for log lines written with [log] format = \"json\". \
             Later releases may add fields, but do not remove any.",
        "type": "object",
        "additionalProperties": false,
        "properties": all.by_command,
        "$defs": all.definitions.take_definitions(true),
    })
}

/// Formats the document with one line per command and per definition, so that diffs stay small.
pub(crate) fn schema_document_text() -> String {
    let lines = |members: &Map<String, Value>| {
        let line = |(name, value): (&String, &Value)| {
            format!("    {}: {value}", Value::from(name.as_str()))
        };
        members.iter().map(line).collect::<Vec<_>>().join(",\n")
    };
    let member = |(name, value): (&String, &Value)| {
        let text = match value {
            Value::Object(members) => format!("{{\n{}\n  }}", lines(members)),
            value => value.to_string(),
        };
        format!("  {}: {text}", Value::from(name.as_str()))
    };

    let members: Vec<String> = schema_document()
        .as_object()
        .into_iter()
        .flatten()
        .map(member)
        .collect();
    format!("{{\n{}\n}}", members.join(",\n"))
}

#[cfg(feature = "business")]
#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::full_command_definition;

    #[test]
    fn every_schema_belongs_to_a_command() {
        let document = schema_document();
        let root = full_command_definition();
        let names = document["properties"].as_object().unwrap().keys();

        for name in names.filter(|name| !["error", "log"].contains(&name.as_str())) {
            let mut found = Some(&root);
            for word in name.split(' ') {
                found = found.and_then(|command| command.find_subcommand(word));
            }
            assert!(found.is_some(), "there is no command {name}");
        }
    }

    #[test]
    fn schema_file_is_up_to_date() {
        let text = schema_document_text() + "\n";
        assert_eq!(
            serde_json::from_str::<Value>(&text).unwrap(),
            schema_document()
        );

        let known = include_str!("../../../../docs/schemas.json");
        assert!(
            text == known,
            "`wmall schemas > docs/schemas.json` writes it anew"
        );
    }
}
