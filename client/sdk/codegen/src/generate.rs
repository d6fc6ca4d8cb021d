//! Writes the types and layouts of the Python and TypeScript SDKs.

use std::fmt::Write;

use serde_json::json;

use crate::sources::{Layout, Module, Schema, UNIT_TYPE_LAYOUT, pascal_case};

const GENERATED_FILE_NOTICE: &str = "Generated from the Rust types by `make codecs`. Do not edit.";

fn map_and_join<T>(
    items: impl IntoIterator<Item = T>,
    separator: &str,
    show: impl FnMut(T) -> String,
) -> String {
    Vec::from_iter(items.into_iter().map(show)).join(separator)
}

/// Formats a layout as a source literal that is valid in both Python and TypeScript.
fn layout_literal(layout: &Layout) -> String {
    let entry = |(name, layout): &(String, Layout)| format!("{name:?}: {}", layout_literal(layout));
    match layout {
        Layout::Primitive(name) => format!("{name:?}"),
        Layout::Named(name) => format!("{name:?}"),
        Layout::Fixed(length) => format!("[\"fixed\", {length}]"),
        Layout::Array(item, length) => format!("[\"array\", {}, {length}]", layout_literal(item)),
        Layout::List(item) => format!("[\"list\", {}]", layout_literal(item)),
        Layout::Option(item) => format!("[\"option\", {}]", layout_literal(item)),
        Layout::Tuple(items) => format!(
            "[\"tuple\", [{}]]",
            map_and_join(items, ", ", layout_literal)
        ),
        Layout::Struct(fields) => {
            format!("[\"struct\", {{{}}}]", map_and_join(fields, ", ", entry))
        }
        Layout::Enum(variants) if variants.is_empty() => "[\"enum\", {}]".into(),
        Layout::Enum(variants) => {
            format!(
                "[\"enum\", {{\n        {},\n    }}]",
                map_and_join(variants, ",\n        ", entry)
            )
        }
    }
}

/// Returns the entries of `LAYOUTS`, `MODULES`, `TABLES`, `RESULT_CODES` and `RESULT_NAMES`. `open`
/// and `close` are the brackets of a tuple in the target language.
fn constant_table_entries(schema: &Schema, open: char, close: char) -> [String; 5] {
    let row = |key: String, cells: String| format!("    {key}: {open}{cells}{close},\n");
    let codes = wmall_chain_runtime::result_codes();

    [
        map_and_join(&schema.types, "", |(name, layout)| {
            format!("    {name:?}: {},\n", layout_literal(layout))
        }),
        map_and_join(
            &schema.modules,
            "",
            |Module {
                 name,
                 number,
                 action,
                 event,
             }| {
                row(
                    format!("{name:?}"),
                    format!(
                        "{number}, {}, {}",
                        layout_literal(action),
                        layout_literal(event)
                    ),
                )
            },
        ),
        map_and_join(&schema.tables, "", |table| {
            let key = layout_literal(&table.key);
            let value = layout_literal(&table.value);
            row(
                format!("{:?}", schema.table_name(table)),
                format!("{}, {:?}, {key}, {value}", table.module, table.name),
            )
        }),
        map_and_join(codes, "", |one| {
            row(
                one.code.to_string(),
                format!("{:?}, {}", one.error_code, json!(one.meaning)),
            )
        }),
        map_and_join(codes, "", |one| {
            row(
                one.code.to_string(),
                format!("{:?}, {}", one.name, json!(one.hint)),
            )
        }),
    ]
}

/// Returns the unions of all modules' actions and events.
fn action_and_event_unions(schema: &Schema) -> [(String, Layout); 2] {
    // The first module is the ledger itself, which has no actions.
    let actions = schema
        .modules
        .iter()
        .skip(1)
        .map(|module| (module.name.clone(), module.action.clone()));
    let events = schema
        .modules
        .iter()
        .filter(|module| module.event != UNIT_TYPE_LAYOUT);
    let events = events.map(|module| (module.name.clone(), module.event.clone()));

    [
        ("Action".into(), Layout::Enum(actions.collect())),
        ("DecodedEvent".into(), Layout::Enum(events.collect())),
    ]
}

/// Returns the Python type annotation for `layout`. For a struct or enum, first appends its Python
/// definition to `out`, under `name`.
fn python_type(layout: &Layout, name: &str, out: &mut String) -> String {
    let definition = match layout {
        Layout::Primitive("unit") => return "None".into(),
        Layout::Primitive("string" | "account" | "id") => return "str".into(),
        Layout::Primitive("bool") => return "bool".into(),
        Layout::Primitive("bytes") | Layout::Fixed(_) => return "bytes".into(),
        Layout::Primitive(_) => return "int".into(),
        Layout::Named(name) => return name.clone(),
        Layout::Array(item, _) | Layout::List(item) => {
            return format!("list[{}]", python_type(item, name, out));
        }
        Layout::Option(item) => return format!("{} | None", python_type(item, name, out)),
        Layout::Tuple(items) => {
            return format!(
                "tuple[{}]",
                map_and_join(items, ", ", |item| python_type(item, name, out))
            );
        }
        Layout::Struct(fields) => {
            let inner = format!("{name}Fields");
            let fields = map_and_join(fields, ", ", |(key, field)| {
                format!("{key:?}: {}", python_type(field, &inner, out))
            });
            format!("TypedDict({name:?}, {{{fields}}})")
        }
        Layout::Enum(variants) => {
            let (plain, others): (Vec<_>, Vec<_>) = variants
                .iter()
                .partition(|(_, content)| *content == UNIT_TYPE_LAYOUT);
            let plain = (!plain.is_empty()).then(|| {
                format!(
                    "Literal[{}]",
                    map_and_join(plain, ", ", |(key, _)| format!("{key:?}"))
                )
            });
            let others = others.into_iter().map(|variant| {
                python_type(
                    &Layout::Struct(vec![variant.clone()]),
                    &format!("{name}_{}", pascal_case(&variant.0)),
                    out,
                )
            });
            format!(
                "(\n    {}\n)",
                map_and_join(plain.into_iter().chain(others), "\n    | ", |one| one)
            )
        }
    };

    writeln!(out, "{name} = {definition}").unwrap();
    name.into()
}

pub fn generate_python(schema: &Schema) -> String {
    let mut out = format!(
        "\"\"\"{GENERATED_FILE_NOTICE}\"\"\"\n\nfrom typing import Any, Literal, TypedDict\n\n"
    );
    for (name, layout) in schema.types.iter().chain(&action_and_event_unions(schema)) {
        python_type(layout, name, &mut out);
    }

    let [layouts, modules, tables, codes, hints] = constant_table_entries(schema, '(', ')');
    out + &format!(
        "\nLAYOUTS: dict[str, list[Any]] = {{\n{layouts}}}\n\n\
         # The number of each module, and the layouts of its actions and events.\n\
         MODULES: dict[str, tuple[int, Any, Any]] = {{\n{modules}}}\n\n\
         # The module and name of each table, and the layouts of its keys and values.\n\
         TABLES: dict[str, tuple[int, str, Any, Any]] = {{\n{tables}}}\n\n\
         # The error code and the meaning of each result code.\n\
         RESULT_CODES: dict[int, tuple[str, str]] = {{\n{codes}}}\n\n\
         # The name and the hint of each result code.\n\
         RESULT_NAMES: dict[int, tuple[str, str]] = {{\n{hints}}}\n"
    )
}

fn typescript_type(layout: &Layout) -> String {
    match layout {
        Layout::Primitive("unit") => "null".into(),
        Layout::Primitive("string" | "account" | "id") => "string".into(),
        Layout::Primitive("bool") => "boolean".into(),
        Layout::Primitive("bytes") | Layout::Fixed(_) => "Uint8Array".into(),
        Layout::Primitive("u8" | "u16" | "u32") => "number".into(),
        Layout::Primitive(_) => "bigint".into(),
        Layout::Named(name) => name.clone(),
        Layout::Array(item, _) | Layout::List(item) => format!("Array<{}>", typescript_type(item)),
        Layout::Option(item) => format!("{} | null", typescript_type(item)),
        Layout::Tuple(items) => format!("[{}]", map_and_join(items, ", ", typescript_type)),
        Layout::Struct(fields) => {
            format!(
                "{{ {} }}",
                map_and_join(fields, "; ", |(key, field)| format!(
                    "{key}: {}",
                    typescript_type(field)
                ))
            )
        }
        Layout::Enum(variants) => map_and_join(variants, "", |(key, content)| match content {
            &UNIT_TYPE_LAYOUT => format!("\n  | {key:?}"),
            _ => format!("\n  | {{ {key}: {} }}", typescript_type(content)),
        }),
    }
}

pub fn generate_typescript(schema: &Schema) -> String {
    let types = map_and_join(
        schema.types.iter().chain(&action_and_event_unions(schema)),
        "",
        |(name, layout)| {
            format!("export type {name} = {};\n", typescript_type(layout)).replace("= \n", "=\n")
        },
    );
    let names = map_and_join(&schema.types, "", |(name, _)| {
        format!("  {name}: {name};\n")
    });
    let entries = map_and_join(&schema.tables, "", |table| {
        format!(
            "  {:?}: [{}, {}];\n",
            schema.table_name(table),
            typescript_type(&table.key),
            typescript_type(&table.value)
        )
    });

    let [layouts, modules, tables, codes, hints] = constant_table_entries(schema, '[', ']');
    format!(
        "/** {GENERATED_FILE_NOTICE} */\n\n{types}\nexport interface Types {{\n{names}}}\n\n\
         /** The key and the value of each table. */\nexport interface Tables {{\n{entries}}}\n\n\
         /** The name of a primitive or of a type above, or a constructor. */\n\
         export type Layout =\n  | string\n  | [\"fixed\", number]\n  | [\"array\", Layout, number]\n  \
         | [\"list\" | \"option\", Layout]\n  | [\"tuple\", Layout[]]\n  \
         | [\"struct\" | \"enum\", {{ [name: string]: Layout }}];\n\n\
         export const LAYOUTS: Record<string, Layout> = {{\n{layouts}}};\n\n\
         /** The number of each module, and the layouts of its actions and events. */\n\
         export const MODULES: Record<string, [number, Layout, Layout]> = {{\n{modules}}};\n\n\
         /** The module and name of each table, and the layouts of its keys and values. */\n\
         export const TABLES: Record<keyof Tables, [number, string, Layout, Layout]> = {{\n{tables}}};\n\n\
         /** The error code and the meaning of each result code. */\n\
         export const RESULT_CODES: Partial<Record<number, [string, string]>> = {{\n{codes}}};\n\n\
         /** The name and the hint of each result code. */\n\
         export const RESULT_NAMES: Partial<Record<number, [string, string]>> = {{\n{hints}}};\n"
    )
}
