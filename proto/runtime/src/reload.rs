//! Reloads the configuration on SIGHUP. Applies the settings that can change at runtime, and logs the changed
//! settings that need a restart. An invalid file changes nothing.

use std::collections::BTreeSet;

use serde::Serialize;
use tokio::signal::unix::{SignalKind, signal};
use toml::Table;

use crate::config::{ConfigError, flat};
use crate::live;

/// Spawns a task that reloads the configuration on each SIGHUP. `load` reads and validates the file that
/// `running` came from.
pub fn on_hangup<T: Serialize + Send + 'static>(
    running: T,
    load: impl Fn() -> Result<T, ConfigError> + Send + 'static,
) -> std::io::Result<()> {
    let mut hangups = signal(SignalKind::hangup())?;
    wmall_tasks::spawn(async move {
        let table = |config: &T| Table::try_from(config).unwrap_or_default();
        let mut previous = flat(&table(&running));
        while hangups.recv().await.is_some() {
            let new = match load() {
                Ok(new) => table(&new),
                Err(error) => {
                    tracing::error!(
                        name: "the_configuration_is_refused_all_goes_on_as_it_was",
                        %error,
                        "the reloaded configuration is invalid; keeping the current settings"
                    );
                    continue;
                }
            };

            live::apply_reloaded_file(&new);
            let new = flat(&new);

            // A change has taken effect only if the setting can change at runtime and is still in
            // the file. If its section was deleted, the setting keeps its old value until a
            // restart.
            let is_applied = |key: &String| {
                live::can_change_at_runtime(key) && new.iter().any(|(known, _)| known == key)
            };
            for key in changed_keys(&previous, &new)
                .into_iter()
                .filter(|key| !is_applied(key))
            {
                tracing::warn!(
                    name: "this_setting_has_changed_and_counts_from_the_next_start_on",
                    key,
                    "this setting has changed, but takes effect only after a restart"
                );
            }

            previous = new;
        }
    });
    Ok(())
}

/// Settings as pairs of dotted key and value.
type FlatSettings = Vec<(String, String)>;

/// Returns the keys that were changed, added or removed.
fn changed_keys(old: &FlatSettings, new: &FlatSettings) -> Vec<String> {
    let only = |one: &FlatSettings, other: &FlatSettings| -> Vec<String> {
        one.iter()
            .filter(|pair| !other.contains(pair))
            .map(|(key, _)| key.clone())
            .collect()
    };
    BTreeSet::from_iter(only(old, new).into_iter().chain(only(new, old)))
        .into_iter()
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_lists_added_modified_and_removed_keys() {
        let flat = |pairs: &[(&str, &str)]| {
            pairs
                .iter()
                .map(|(k, v)| (k.to_string(), v.to_string()))
                .collect()
        };
        let old: FlatSettings = flat(&[("a", "1"), ("b", "2"), ("c", "3")]);
        let new: FlatSettings = flat(&[("a", "1"), ("b", "4"), ("d", "5")]);
        assert_eq!(changed_keys(&old, &new), ["b", "c", "d"]);
    }
}
