//! Validates the JSON output of commands against docs/schemas.json, in every test that reads it.

use std::sync::LazyLock;

use boon::{Compiler, SchemaIndex, Schemas};
use serde_json::{Value, json};

/// Resource name of the document in the schema compiler. No file is read under this name.
const NAME: &str = "schemas.json";

struct Document {
    /// The commands that have a schema.
    commands: Vec<String>,
    schemas: Schemas,
    index: SchemaIndex,
}

static DOCUMENT: LazyLock<Document> = LazyLock::new(|| {
    let document: Value = serde_json::from_str(
        &std::fs::read_to_string(crate::repository().join("docs/schemas.json")).unwrap(),
    )
    .unwrap();
    let commands = document["properties"].as_object().unwrap().keys().cloned().collect();
    let (mut schemas, mut compiler) = (Schemas::new(), Compiler::new());
    compiler.add_resource(NAME, document).unwrap();
    let index = compiler.compile(NAME, &mut schemas).unwrap();
    Document { commands, schemas, index }
});

/// Panics if a command's JSON output does not match its schema.
pub fn check(args: &[&str], answer: &Value) {
    let line = args.join(" ");
    let is_in = |command: &&String| format!(" {line} ").contains(&format!(" {command} "));
    let longest = DOCUMENT.commands.iter().filter(is_in).max_by_key(|command| command.split(' ').count());
    let command = longest.unwrap_or_else(|| panic!("docs/schemas.json says nothing of {line}"));
    let (schemas, index) = (&DOCUMENT.schemas, DOCUMENT.index);
    if let Err(error) = schemas.validate(&json!({ command: answer }), index) {
        panic!("docs/schemas.json has another answer of {line}: {error:#}");
    }
}
