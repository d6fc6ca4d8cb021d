//! Collects the JSON Schemas of the commands' outputs.

use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Map, Value, json};

/// Collects the output schemas of the commands, and the definitions that they share.
pub(crate) struct OutputSchemas {
    pub(crate) definitions: SchemaGenerator,
    /// Output schemas by command name. A command has several if its output depends on its options.
    pub(crate) by_command: Map<String, Value>,
}

impl OutputSchemas {
    /// Registers `T` as an output type of each of `commands`.
    pub(crate) fn add<T: JsonSchema>(&mut self, commands: &[&str]) {
        for command in commands {
            let schema: Value = self.definitions.subschema_for::<T>().into();
            match self.by_command.get_mut(*command) {
                None => {
                    _ = self
                        .by_command
                        .insert(command.to_string(), json!({ "anyOf": [schema] }))
                }
                Some(known) => known["anyOf"]
                    .as_array_mut()
                    .into_iter()
                    .for_each(|all| all.push(schema.clone())),
            }
        }
    }
}
