//! Writes a configuration file that omits its default values.

use serde::Serialize;
use serde::de::DeserializeOwned;
use toml::{Table, Value};

use super::{ConfigError, from_table};

/// Renders a new configuration file, starting with the comment lines in `head`. Settings that equal their
/// default are omitted, except that those named in `shown` appear commented out.
pub fn to_text<T: Serialize + DeserializeOwned>(
    value: &T,
    head: &[&str],
    shown: &[&str],
) -> Result<String, ConfigError> {
    let whole = Table::try_from(value).map_err(serialize_error)?;
    let reads_the_same = |table: &Table| {
        let read: Option<T> = from_table(table).ok();
        read.and_then(|value| Table::try_from(&value).ok())
            .is_some_and(|read| read == whole)
    };

    render(&whole, &reads_the_same, head, shown)
}

fn serialize_error(error: toml::ser::Error) -> ConfigError {
    ConfigError::Write(error.to_string())
}

/// The part of [`to_text`] that does not depend on the configuration's type.
fn render(
    whole: &Table,
    reads_the_same: &dyn Fn(&Table) -> bool,
    head: &[&str],
    shown: &[&str],
) -> Result<String, ConfigError> {
    // A key holds its default if the configuration parses to the same value without it.
    let mut table = whole.clone();
    let mut omitted = Vec::new();
    for key in whole.keys() {
        let Some(value) = table.remove(key) else {
            continue;
        };
        if reads_the_same(&table) {
            omitted.push((key, value));
            continue;
        }

        table.insert(key.clone(), value);
        // Also omit defaults inside sections and inside the tables of an array.
        for at in 0..tables_under(&mut table, key).len() {
            let keys: Vec<String> = tables_under(&mut table, key)[at].keys().cloned().collect();
            for inside in keys {
                let Some(value) = tables_under(&mut table, key)[at].remove(&inside) else {
                    continue;
                };
                if !reads_the_same(&table) {
                    tables_under(&mut table, key)[at].insert(inside, value);
                }
            }
        }
    }

    let mut text: String = head.iter().map(|line| format!("# {line}\n")).collect();
    let (sections, values): (Vec<_>, Vec<_>) = whole
        .keys()
        .filter_map(|key| table.get_key_value(key))
        .partition(|(_, value)| value.is_table());
    for (key, value) in values {
        match value {
            Value::Array(items) if items.iter().any(Value::is_table) => {
                text += &format!("{key} = [\n");
                text.extend(items.iter().map(|item| format!("    {item},\n")));
                text += "]\n";
            }
            value => text += &format!("{key} = {value}\n"),
        }
    }

    // Write a section with a single value as one dotted key.
    let (short, sections): (Vec<_>, Vec<_>) = sections.into_iter().partition(|(_, section)| {
        section
            .as_table()
            .is_some_and(|section| section.len() == 1 && !section.values().any(Value::is_table))
    });
    for (key, section) in short {
        text.extend(
            section
                .as_table()
                .into_iter()
                .flatten()
                .map(|(of, value)| format!("{key}.{of} = {value}\n")),
        );
    }

    let commented = omitted
        .iter()
        .filter(|(key, _)| shown.contains(&key.as_str()));
    text.extend(commented.map(|(key, value)| format!("# {key} = {value}\n")));
    for (key, section) in sections {
        let section = Table::from_iter([(key.clone(), section.clone())]);
        text += &format!("\n{}", toml::to_string(&section).map_err(serialize_error)?);
    }
    Ok(text)
}

/// Returns the tables under `key`: the section itself, or the tables of an array.
fn tables_under<'a>(table: &'a mut Table, key: &str) -> Vec<&'a mut Table> {
    match table.get_mut(key) {
        Some(Value::Table(inside)) => vec![inside],
        Some(Value::Array(items)) => items.iter_mut().filter_map(Value::as_table_mut).collect(),
        _ => Vec::new(),
    }
}
