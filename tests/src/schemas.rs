//! Validates the JSON output of commands against docs/schemas.json, in every test that reads it.

use std::collections::BTreeMap;
use std::sync::{LazyLock, Mutex, PoisonError};

use boon::{Compiler, SchemaIndex, Schemas};
use serde_json::{Map, Value, json};

/// Resource name of the document in the schema compiler. No file is read under this name.
const SCHEMA_RESOURCE_NAME: &str = "schemas.json";

static DOCUMENT: LazyLock<Value> = LazyLock::new(|| {
    let text = std::fs::read_to_string(crate::repository_root().join("docs/schemas.json")).unwrap();
    serde_json::from_str(&text).unwrap()
});
static COMPILED_SCHEMAS_BY_COMMAND: Mutex<BTreeMap<&str, (Schemas, SchemaIndex)>> =
    Mutex::new(BTreeMap::new());

/// Compiles one command's schema with the definitions that it uses. Compiling the whole document
/// would take seconds in each test.
fn compile_command_schema(command: &str) -> (Schemas, SchemaIndex) {
    let schema = &DOCUMENT["properties"][command];
    let mut used = Map::new();
    let mut pending = vec![schema];
    while let Some(value) = pending.pop() {
        if let Some(name) = value["$ref"]
            .as_str()
            .and_then(|path| path.strip_prefix("#/$defs/"))
            && used
                .insert(name.into(), DOCUMENT["$defs"][name].clone())
                .is_none()
        {
            pending.push(&DOCUMENT["$defs"][name]);
        }
        pending.extend(value.as_array().into_iter().flatten());
        pending.extend(value.as_object().into_iter().flat_map(Map::values));
    }

    let mut compiler = Compiler::new();
    let mut schemas = Schemas::new();
    let document = json!({ "$schema": DOCUMENT["$schema"], "allOf": [schema], "$defs": used });
    compiler
        .add_resource(SCHEMA_RESOURCE_NAME, document)
        .unwrap();
    let index = compiler
        .compile(SCHEMA_RESOURCE_NAME, &mut schemas)
        .unwrap();
    (schemas, index)
}

/// Panics if a command's JSON output does not match its schema.
pub fn assert_output_matches_schema(args: &[&str], output: &Value) {
    let line = args.join(" ");
    let is_in = |command: &&String| format!(" {line} ").contains(&format!(" {command} "));
    let commands = DOCUMENT["properties"].as_object().unwrap().keys();
    let longest = commands
        .filter(is_in)
        .max_by_key(|command| command.split(' ').count());
    let command = longest.unwrap_or_else(|| panic!("docs/schemas.json says nothing of {line}"));

    let mut compiled = COMPILED_SCHEMAS_BY_COMMAND
        .lock()
        .unwrap_or_else(PoisonError::into_inner);
    let (schemas, index) = compiled
        .entry(command)
        .or_insert_with(|| compile_command_schema(command));
    if let Err(error) = schemas.validate(output, *index) {
        panic!("docs/schemas.json has another answer of {line}: {error:#}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_schema_compiles_alone_and_rejects_a_wrong_type() {
        for command in DOCUMENT["properties"].as_object().unwrap().keys() {
            let (schemas, index) = compile_command_schema(command);
            assert!(schemas.validate(&json!(0.5), index).is_err(), "{command}");
        }
    }
}
