//! Deprecated keys from the first release, which held plain numbers. They are converted to the current keys
//! when a configuration is loaded.

use toml::{Table, Value};

use crate::human::{show_ms, warn_once};

/// Each entry is the old key, the current key, and the old unit in milliseconds.
const RENAMED_KEYS: &[(&str, &str, u64)] = &[
    ("node_certificate_ms", "node_certificate_life", 1),
    ("user_certificate_ms", "user_certificate_life", 1),
    ("suspect_after_ms", "suspect_after", 1),
    ("down_after_ms", "down_after", 1),
    ("condemned_grace_ms", "condemned_grace", 1),
    ("upload_grace_ms", "upload_grace", 1),
    ("usage_sample_ms", "usage_sample_every", 1),
    ("challenge_ms", "challenge_every", 1),
    ("backup.every_s", "backup.every", 1000),
    ("scrub_pass_ms", "scrub_pass", 1),
    ("compare_ms", "compare_every", 1),
];

/// Returns the current name of a dotted key.
pub(super) fn current_key(key: &str) -> &str {
    RENAMED_KEYS
        .iter()
        .find(|(old, ..)| *old == key)
        .map_or(key, |(_, new, _)| new)
}

/// Converts a dotted key and its value. A current key is returned unchanged.
pub(super) fn convert_deprecated_key(key: &str, value: Value) -> Result<(&str, Value), String> {
    let Some((old, new, unit)) = RENAMED_KEYS.iter().find(|(old, ..)| *old == key) else {
        return Ok((key, value));
    };

    let number = value
        .as_integer()
        .and_then(|number| u64::try_from(number).ok());
    let number = number.ok_or_else(|| {
        format!("`{old}` must be a whole number, not {value}; to give a unit, use `{new}`")
    })?;

    let duration = show_ms(number.saturating_mul(*unit));
    warn_once(format!(
        "`{old}` is deprecated; write `{new} = \"{duration}\"`"
    ));
    Ok((new, duration.into()))
}

/// Converts every old key of a file, and returns whether there was one.
pub(super) fn convert_deprecated_keys(file: &mut Table) -> Result<bool, String> {
    let mut is_changed = false;
    for (old, new, _) in RENAMED_KEYS {
        let (table, old_name, new_name) = match (old.split_once('.'), new.split_once('.')) {
            (Some((section, old)), Some((_, new))) => (
                file.get_mut(section).and_then(Value::as_table_mut),
                old,
                new,
            ),
            _ => (Some(&mut *file), *old, *new),
        };

        let Some(table) = table else { continue };
        let Some(value) = table.remove(old_name) else {
            continue;
        };

        if table
            .insert(new_name.into(), convert_deprecated_key(old, value)?.1)
            .is_some()
        {
            return Err(format!(
                "`{old}` and `{new}` are the same setting; remove `{old}`"
            ));
        }
        is_changed = true;
    }
    Ok(is_changed)
}
