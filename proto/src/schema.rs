//! JSON Schemas for types that serialize as strings, such as ids and addresses.

/// Implements `JsonSchema` for a type that serializes as a string.
macro_rules! text_schema {
    ($name:ident, $what:literal) => {
        impl schemars::JsonSchema for $name {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                schemars::json_schema!({ "type": "string", "description": $what })
            }
        }
    };
}

pub(crate) use text_schema;
