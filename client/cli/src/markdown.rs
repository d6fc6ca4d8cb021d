//! Renders the Markdown tables of the manual's reference.

use serde_json::Value;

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

pub(crate) fn markdown_table<const N: usize>(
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
pub(crate) fn variant_rows(schema: &Value) -> Vec<[String; 3]> {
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
